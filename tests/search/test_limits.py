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


def test_a_word_reads_only_its_own_groups_of_synonyms(c):
    c.run("HSET", "k", "t", "couch")
    c.run("FT.SYNUPDATE", "i", "large", *range(40_000))
    for group in range(20):
        c.run("FT.SYNUPDATE", "i", group, "sofa", "couch")
    assert c.run("FT.SEARCH", "i", "sofa " * 1500, "NOCONTENT") == [1, b"k"]
    with pytest.raises(ReplyError, match="limit of 65536 synonyms"):
        c.run("FT.SEARCH", "i", "sofa " * 2000)


def test_a_spell_check_reads_dictionaries_in_slices(c):
    words = [b"word%05d" % i for i in range(100_000)]
    c.run("FT.DICTADD", "d", *words)
    check = ("FT.SPELLCHECK", "i", "word99999 wordx1234", "TERMS", "EXCLUDE", "d", *["TERMS", "INCLUDE", "d"] * 10)
    before = int(c.info("eventloop_cycles"))
    assert c.run(*check) == [[b"TERM", b"wordx1234", [[b"0", word] for word in words[1234::10_000]]]]
    assert int(c.info("eventloop_cycles")) - before > 20


def test_a_prefix_of_too_many_suggestions(c):
    c.run("EVAL", "for i = 1, 201000 do redis.call('FT.SUGADD', KEYS[1], 's' .. i, i) end", 1, "s")
    assert c.run("FT.SUGGET", "s", "s19", "MAX", 2) == [b"s19", b"s199999"]
    for words in (["s"], ["sx", "FUZZY"]):
        with pytest.raises(ReplyError, match="limit of 200000 suggestions"):
            c.run("FT.SUGGET", "s", *words)


@pytest.mark.parametrize("replacement", [0, 1000], ids=["removed", "replaced"])
def test_many_vectors_of_one_document_leave_the_graph_in_the_background(c, replacement):
    def write(key, count):
        c.run("JSON.SET", key, "$", json.dumps([[rng.random(), rng.random()] for _ in range(count)]))

    rng = random.Random(1)
    c.run(*"FT.CREATE v ON JSON SCHEMA $[*] AS v VECTOR HNSW 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 EF_CONSTRUCTION 16".split())
    write("large", 1000)
    wait_until(lambda: not int(c.info("search_vectors_unlinked")), "the vectors are linked")
    nearest = ("FT.SEARCH", "v", "*=>[KNN 5 @v $v]", "PARAMS", 2, "v", bytes(8), "LIMIT", 0, 0)
    c.run("MULTI")
    write("large", replacement)
    write("small", 1)
    c.run(*nearest)
    c.run("INFO", "search")
    *_, found, info = c.run("EXEC")
    held = int(info.split(b"search_used_memory_indexes:")[1].split()[0])
    wait_until(lambda: int(c.info("search_used_memory_indexes")) < held - 100_000, "the old vectors are freed")
    assert c.run(*nearest) == found == [2 if replacement else 1]
