"""FT.SUGADD, FT.SUGGET, FT.SUGDEL and FT.SUGLEN."""
import math
import pathlib

import pytest

from lib.resp import TextConnection, replies

REDIS_DUMP = pathlib.Path(__file__).parents[1] / "fuzz/seeds/restore_fuzz/redisearch-8.0-suggestions"


@pytest.fixture(name="run")
def run_fixture(sandbox):
    server = sandbox.server()
    return TextConnection(server.host, server.port, 2).run


def test_add_get_and_delete(run):
    assert [run("FT.SUGADD", "s", *words) for words in (("hello", 4, "PAYLOAD", "p"), ("Help!", 2), ("hello", 2, "INCR"))] == [1, 2, 2]
    assert run("FT.SUGGET", "s", "HE", "WITHSCORES", "WITHPAYLOADS") == ["hello", "3", "p", "Help!", "1", None]
    assert run("FT.SUGGET", "s", "hello", "WITHSCORES") == ["hello", "2147483648"]
    assert run("FT.SUGGET", "s", "help", "FUZZY") == ["Help!", "hello"]
    assert run("FT.SUGADD", "s", "hex", 0.01) == 3
    assert run("FT.SUGGET", "s", "he", "TRIM") == run("FT.SUGGET", "s", "he", "MAX", 2) == ["hello", "Help!"]
    assert run("COPY", "s", "copy") == 1 and run("TYPE", "copy") == "trietype0"
    assert [run("FT.SUGDEL", "s", text) for text in ("help!", "", "Help!", "hello", "hex", "hex")] == [0, 0, 1, 1, 1, 0]
    assert (run("EXISTS", "s"), run("FT.SUGLEN", "s"), run("FT.SUGGET", "s", "h"), run("FT.SUGLEN", "copy")) == (0, 0, [], 3)


def test_bad_input_changes_nothing(run):
    run("FT.SUGADD", "s", "a", "inf")
    run("ZADD", "z", 0, "a")
    before = run("DUMP", "s")
    for error, *words in [("invalid score", "FT.SUGADD", "s", "b", "x"), ("NaN", "FT.SUGADD", "s", "a", "-inf", "INCR"),
                          *(("1 to 255", "FT.SUGADD", "s", text, 1) for text in ("", "a\0b", "x" * 256)),
                          ("Invalid payload", "FT.SUGADD", "s", "b", 1, "PAYLOAD"), ("`NX`", "FT.SUGADD", "s", "b", 1, "NX"),
                          ("bounds", "FT.SUGGET", "s", "a", "MAX", 0), ("Unrecognized", "FT.SUGGET", "s", "a", "ALL"),
                          ("query length", "FT.SUGGET", "s", "a" * 200), ("WRONGTYPE", "FT.SUGGET", "z", "a"),
                          ("WRONGTYPE", "ZADD", "s", 1, "b"), ("WRONGTYPE", "ZUNION", 1, "s")]:
        assert error in run(*words), words
    assert run("DUMP", "s") == before


def test_the_best_are_those_of_a_scan(run, rng):
    scores = {"".join(rng.choices("abcAB", k=rng.randrange(4, 8))): rng.uniform(-1, 9) for _ in range(600)}
    for text, score in scores.items():
        run("FT.SUGADD", "s", text, score)
    for prefix in ("", "a", "cb", "abc", "ccc", "bxa"):
        near = tuple(prefix[:i] + letter + prefix[i + cut:] for i in range(len(prefix)) for letter in ("", *"abc") for cut in (0, 1))
        for options, starts in (((), prefix), (("FUZZY",), (prefix, *near))):
            wanted = [score * (1 if text.lower().startswith(prefix) else math.exp(-2)) / math.sqrt(1 + len(text) - len(prefix))
                      for text, score in scores.items() if text.lower().startswith(starts)]
            found = run("FT.SUGGET", "s", prefix, "MAX", 30, "WITHSCORES", *options)
            assert [float(score) for score in found[1::2]] == pytest.approx(sorted(wanted, reverse=True)[:30])


def test_a_dump_of_redis_loads(run):
    assert run("RESTORE", "s", 0, REDIS_DUMP.read_bytes()) == "OK"
    assert run("FT.SUGGET", "s", "he", "WITHSCORES", "WITHPAYLOADS") == ["hello", "3", "p", "Help!", "1", None]


def test_version_2_with_counts_of_documents_loads(run):
    head, tail = "0781b6b89eb72a5ed0020202", "000b00cb8e19fc5e61c5d6"
    entries = "05026100040000000000000040050270000200 050262000400000000000000400501000200"  # made by hand: text, score, payload, count
    assert run("RESTORE", "s", 0, bytes.fromhex(head + entries + tail)) == "OK"
    assert run("FT.SUGGET", "s", "", "WITHPAYLOADS") == ["a", "p", "b", None]


def test_redis_loads_our_dump_and_answers_alike(sandbox, redis8_with):
    theirs, ours = redis8_with("FT.SUGADD").connect(), sandbox.server().connect()
    replies(ours, [("FT.SUGADD", "s", text, i + 1.3, "PAYLOAD", "p" * i) for i, text in enumerate(["hello", "Hello world", "Äpfel"])])
    theirs.run("RESTORE", "s", 0, ours.run("DUMP", "s"))
    reads = [("FT.SUGGET", "s", *words, "WITHSCORES", "WITHPAYLOADS") for words in (["he"], ["hello"], ["äp"], ["hallo", "FUZZY"])]
    assert replies(ours, reads) == replies(theirs, reads)
