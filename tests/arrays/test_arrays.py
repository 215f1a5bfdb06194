"""Arrays: events, rights and damaged payloads; and replies, payloads and memory beside Redis 8.8."""
import random

import pytest

from lib import wait_until
from lib.resp import ErrorText, replies

TOP = (1 << 64) - 2
TEXTS = ["", "a", "Foo bar", "a\nb", "a\\b", "x]y", "a\0b", "long " * 60, "-0.0", "0.0", "2.0", "1.50", "1e3", ".5", "007", "inf", "0x10",
         "0.000001", "100000000000000000000.0", (1 << 61) - 1, 1 << 61, -1 << 61, (1 << 63) - 1, 1 << 63]
PATTERNS = {"EXACT": ["a", "", "foo BAR", 7], "MATCH": ["", "O", "0.", "\0"], "GLOB": ["*", "f*", "?", "*[1-3]"],
            "RE": ["a.b", r"\<bar\>", r"[\d]", r"^\d+$", "[]x]y", "^[^]a]", "[[:upper:]]", "^(foo|a)", "0{2,3}", "^$", r"\.5$", "[:a:]",
                   r"\Q[a\E|\<bar", r"\Q\1\E|y"]}


def random_command(rng):
    def index():
        return rng.choice([0] * 12 + [4085, 8000, 1 << 40, TOP - 19]) + rng.randrange(20)

    def value():
        return rng.choice([rng.choice(TEXTS), rng.randrange(-9, 99), round(rng.uniform(-99, 99), rng.randrange(17))])

    values = [value() for _ in range(rng.randrange(1, 9))]
    predicates = [word for kind in rng.sample(list(PATTERNS), rng.randrange(1, 3)) for word in (kind, rng.choice(PATTERNS[kind]))]
    name, *words = rng.choice([
        ("ARSET", index(), *values), ("ARMSET", index(), value(), index(), value()), ("ARINSERT", *values),
        ("ARRING", rng.choice([5, 12, 12, 30]), *values), ("ARSEEK", index()), ("ARDEL", index(), index()),
        ("ARDELRANGE", index(), index()), ("ARMGET", index(), index()), ("ARGETRANGE", rng.randrange(30), rng.randrange(30)),
        ("ARSCAN", index(), index(), "LIMIT", rng.randrange(30)), ("ARLASTITEMS", rng.randrange(30), *["REV"][:rng.randrange(2)]),
        ("AROP", index(), index(), rng.choice(["SUM", "MIN", "MAX", "AND", "OR", "XOR", "USED"])), ("AROP", 0, TOP, "MATCH", value()),
        ("ARGREP", *rng.sample(["-", "+", index()], 2), *predicates, *rng.sample(["AND", "OR", "NOCASE", "WITHVALUES"], 2)),
        (rng.choice(["ARLEN", "ARCOUNT", "ARNEXT"]),), ("DUMP",)])
    return name, rng.choice("ab"), *words


def test_replies_and_payloads_are_those_of_redis(sandbox, redis8):
    rng, options = random.Random(1), ("--rdbcompression", "no")
    torc, redis = sandbox.server(*options).connect(), sandbox.server(*options, program=redis8.server).connect()
    commands = [random_command(rng) for _ in range(15000)]
    for command, ours, theirs in zip(commands, replies(torc, commands), replies(redis, commands)):
        assert ours == theirs, command


def test_decimals_keep_their_text_both_ways(sandbox, redis8, rng):
    """RDB holds some of them as doubles."""
    numbers = [rng.uniform(-1, 1) * 10 ** rng.choice([rng.randrange(5), rng.randrange(-7, 26)]) for _ in range(20000)]
    numbers += [2.0 ** n for n in range(-25, 90)]
    texts = [text for n in numbers for text in (b"%r" % n, b"%.17g" % n, b"%.*f" % (rng.randrange(1, 9), n))]
    torc, redis = sandbox.server().connect(), sandbox.server(program=redis8.server).connect()
    for source, target in (torc, redis), (redis, torc):
        source.run("ARSET", "original", 0, *texts)
        target.run("RESTORE", "copy", 0, source.run("DUMP", "original"))
        assert target.run("ARGETRANGE", "copy", 0, len(texts) - 1) == texts


@pytest.mark.parametrize("form", ["%d", "a text with %d"])
def test_no_more_memory_than_redis(sandbox, redis8, form):
    connections = sandbox.server().connect(), sandbox.server(program=redis8.server).connect()
    replies(connections[0], [("SET", n, n) for n in range(100)])  # MEMORY USAGE includes a share of the table of keys
    for count, stride in (1, 1), (10, 1), (100, 1), (1000, 1), (20000, 1), (5000, 5), (2000, 100), (2000, 500), (2000, 5000), (200, 1 << 40):
        commands = [("DEL", "a"), ("ARMSET", "a", *(word for i in range(count) for word in (i * stride, form % i))), ("MEMORY", "USAGE", "a")]
        ours, theirs = (replies(connection, commands)[-1] for connection in connections)
        print(count, "elements,", stride, "apart:", ours, "bytes, and in Redis", theirs)
        assert 8 * count < ours <= theirs


@pytest.mark.quick
def test_page_shrinks_to_its_last_elements(sandbox):
    commands = [("ARSET", "a", 0, *range(100)), ("ARDELRANGE", "a", 4, 99), ("ARSET", "b", 0, *range(4))]
    *_, shrunk, fresh = replies(sandbox.server().connect(), commands + [("MEMORY", "USAGE", key) for key in "ab"])
    assert shrunk == fresh


@pytest.mark.quick
def test_damaged_payloads_are_refused_or_usable(sandbox):
    connection = sandbox.server().connect()
    replies(connection, [("ARINSERT", "a", 1, 1.5, "short", "a longer text"), ("ARSET", "a", TOP, ""),
                         ("DEBUG", "SET-SKIP-CHECKSUM-VALIDATION", 1)])
    payload, refused = connection.run("DUMP", "a"), 0
    for at in range(1, len(payload) - 10):
        assert isinstance(replies(connection, [("RESTORE", "cut", 0, payload[:at] + payload[-10:])])[0], ErrorText)
        for bit in 1, 4, 64, 128:
            damaged = payload[:at] + bytes([payload[at] ^ bit]) + payload[at + 1:]
            answer, elements, count, existed = replies(connection, [("RESTORE", "b", 0, damaged), ("ARSCAN", "b", 0, TOP),
                                                                    ("ARCOUNT", "b"), ("DEL", "b")])
            assert len(elements) == count and bool(count) == bool(existed) != isinstance(answer, ErrorText)
            refused += not existed
    assert refused > 30


@pytest.mark.quick
@pytest.mark.parametrize("classes", ["Kag", "KA"])
def test_events(sandbox, classes):
    server = sandbox.server("--notify-keyspace-events", classes)
    listener = server.connect()
    listener.run("SUBSCRIBE", "__keyspace@0__:a")
    commands = [("ARSET", "a", 0, 1), ("ARMSET", "a", 5, 1), ("ARINSERT", "a", 1), ("ARRING", "a", 2, 1), ("ARSEEK", "a", 1),
                ("ARDEL", "a", 0), ("ARDELRANGE", "a", 0, 9)]
    replies(server.connect(), [("ARSEEK", "a", 1), ("ARDEL", "a", 0), *commands])
    assert [listener.read()[2].decode() for _ in range(8)] == [command[0].lower() for command in commands] + ["del"]


@pytest.mark.quick
def test_category(sandbox):
    answers = replies(sandbox.server().connect(), [("ACL", "SETUSER", "default", "-@array", "+arlen"), ("ARSET", "a", 0, 1), ("ARLEN", "a")])
    assert "NOPERM" in str(answers[1]) and answers[2] == 0


def test_valkey_replica_is_never_sent_an_array(sandbox, valkey):
    primary = sandbox.server("--redis-replicas-have-modules", "yes", "--repl-diskless-sync-delay", 0)
    replica = sandbox.server(program=valkey.server).connect()
    replica.run("REPLICAOF", "127.0.0.1", primary.port)
    wait_until(lambda: replica.info("master_link_status") == "up", "the replica is linked")
    assert "UPGRADE" in str(replies(primary.connect(), [("ARSET", "a", 0, 1)])[0])
