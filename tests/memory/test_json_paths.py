"""A JSON path is refused if its reply is many times as large as all data."""
import json

import pytest

from lib import ReplyError
from lib.resp import encode


def test_long_reply_is_whole_or_refused(sandbox):
    run = sandbox.server().connect().run
    document = {"text": "a\n" * 50_000, "rows": [{"n": n} for n in range(9000)]}
    compact = json.dumps(document, separators=(",", ":")).encode()
    run("JSON.SET", "d", "$", compact)
    run("CONFIG", "SET", "maxmemory", 1, "working-memory", "1mb")
    repeated = "$[%s]" % ",".join(["'text'"] * 2000)
    for command in [("JSON.GET", "d", repeated), ("JSON.RESP", "d", repeated), ("JSON.GET", "d", "INDENT", " " * 5000),
                    ("JSON.MGET", *"d" * 1000, "$"), ("JSON.DEL", "d", "$['rows','rows','rows']..*"),
                    ("EVAL_RO", "return #redis.call('JSON.GET', KEYS[1], ARGV[1])", 1, "d", repeated)]:
        with pytest.raises(ReplyError, match="working memory"):
            run(*command)
    with pytest.raises(ReplyError, match="at position"):
        run("JSON.GET", "d", "$", "$[")
    assert run("JSON.MGET", "d", "none", "d", ".") == [compact, None, compact]
    assert run("EVAL", "return redis.call('JSON.GET', KEYS[1])", 1, "d") == compact
    assert run("JSON.GET", "d", "INDENT", " ", "SPACE", " ", "NEWLINE", "\n") == json.dumps(document, indent=1).encode()


def test_replayed_write_is_not_refused(sandbox):
    """Neither for its many matches, nor for an invalid expression, which RedisJSON passes over."""
    server = sandbox.server("--appendonly", "yes", "--maxmemory", 1, "--working-memory", "200kb", start=False)
    writes = [("JSON.SET", "d", "$", json.dumps(["a"] + [0] * 9000)), ("JSON.DEL", "d", '$[?(@ =~ "(" || @ == 0)]')]
    (server.folder / "appendonly.aof").write_bytes(b"".join(map(encode, writes)))
    assert server.start().connect().run("JSON.GET", "d") == b'["a"]'
