"""Input that could delay other clients takes linear work, runs in slices, or is refused."""
import json
import random

import pytest

from lib import ReplyError, wait_until


@pytest.fixture(name="c")
def connection_fixture(sandbox):
    c = sandbox.server("--search-timeout", 0, "--search-default-dialect", 2, "--save", "").connect()
    c.run("FT.CREATE", "i", "SCHEMA", "t", "TEXT", "NOSTEM")
    return c


def test_a_long_wildcard_against_a_long_word(c):
    c.run("HSET", "k", "t", "a" * 100_000 + "b")
    assert c.run("FT.SEARCH", "i", "w'*a?b'", "NOCONTENT") == [1, b"k"]
    with pytest.raises(ReplyError, match="limit of comparisons"):
        c.run("FT.SEARCH", "i", "w'*%sb'" % ("a" * 1000))


def test_nested_brackets_do_not_copy_their_words(c):
    """The expansion of the prefix checks the memory of the tree."""
    c.run("HSET", "k", "t", "oak desk")
    c.run("CONFIG", "SET", "search-max-query-memory", "20mb")
    assert c.run("FT.SEARCH", "i", "desk (" * 250 + "oak " * 30_000 + "de*" + ")" * 250, "VERBATIM", "NOCONTENT") == [1, b"k"]
