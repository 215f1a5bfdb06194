"""Vector sets: recall, equal replicas, snapshots under writes, and the exchange with Redis. data/ was written by Redis 8.8."""
import json
import pathlib
import random
import shutil

import pytest

from lib import wait_until
from lib.resp import ErrorText, replies

DATA = pathlib.Path(__file__).parent / "data"
DIMENSIONS = 14


def vector(rng):
    return "VALUES", DIMENSIONS, *(rng.gauss(0, 1) for _ in range(DIMENSIONS))


def write(server, rng, count, *options, reduce=(), removes_first=False):
    """Adds, replaces and removes elements with up to `count` names."""
    commands = []
    for n in rng.choices(range(count), k=count):
        adds = rng.random() < 0.8
        if removes_first or not adds:
            commands.append(("VREM", "v", n))
        if adds:
            commands.append(("VADD", "v", *reduce, *vector(rng), n, "M", 8, "EF", 30, "SETATTR", json.dumps({"n": n}), *options))
    assert set(replies(server.connect(), commands)) == {0, 1}


def elements(server):
    connection = server.connect()
    names = connection.run("VRANGE", "v", "-", "+")
    vectors = [(data, *map(float, scales)) for _, data, *scales in replies(connection, [("VEMB", "v", name, "RAW") for name in names])]
    return names, vectors, replies(connection, [("VGETATTR", "v", name) for name in names])


def links(server):
    connection = server.connect()
    return replies(connection, [("VLINKS", "v", name) for name in connection.run("VRANGE", "v", "-", "+")])


def recall(server, rng, *options):
    """By scores, since elements may tie."""
    connection, found = server.connect(), 0
    for _ in range(30):
        query = "VSIM", "v", *vector(rng), "WITHSCORES", "EF", 30, *options
        lowest = float(connection.run(*query, "TRUTH")[-1])
        found += sum(float(score) >= lowest for score in connection.run(*query)[1::2])
    return found / 300


@pytest.mark.parametrize("quantization", ["NOQUANT", "Q8", "BIN"])
def test_recall(sandbox, quantization):
    server, rng = sandbox.server(), random.Random(1)
    write(server, rng, 3000, quantization)
    assert recall(server, rng) >= 0.95
    assert recall(server, rng, "FILTER", ".n % 5 == 0") >= 0.95


@pytest.mark.quick
def test_replica_builds_the_same_graph(sandbox):
    primary, replica, rng = sandbox.server(), sandbox.server(), random.Random(2)
    write(primary, rng, 600, "BIN")  # many distances tie
    replica.follow(primary)
    write(primary, rng, 600, "BIN")
    primary.run("SET", "done", 1)
    wait_until(lambda: replica.run("EXISTS", "done"), "the replica has all writes")
    assert (elements(replica), links(replica)) == (elements(primary), links(primary))


@pytest.mark.parametrize("neighbours", [(), (0, "low")], ids=["isolated", "with a lower neighbour"])
def test_next_entry_of_a_graph_in_parts_does_not_depend_on_ids(sandbox, neighbours):
    """A replica numbers the elements in another order. A new element can link only to the part that has the entry."""
    run = sandbox.server().connect().run
    for key in ("ab", "ba"):
        for name, level, *its_links in [("low", 0), ("entry", 2, *neighbours), (key[0], 1), (key[1], 1)]:
            run("VLOAD", key, 1, 2, 4, "", name, "", "xy", 0, level, *its_links)
        run("VREM", key, "entry")
        run("VADD", key, "VALUES", 2, 1, 0, "new", "M", 4)
        assert run("VLINKS", key, "new")[-1] == [b"a"]


def test_snapshot_has_the_graph_of_its_start(sandbox):
    server, rng = sandbox.server("--rdb-key-save-delay", "1000000"), random.Random(3)
    write(server, rng, 600)
    before = elements(server), links(server)
    replies(server.connect(), [("SET", "first", 1), ("BGSAVE",), ("DEL", "first")])  # the snapshot rests after that key
    write(server, rng, 100)
    server.run("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_until(lambda: not server.info("persistence")["rdb_bgsave_in_progress"], "the snapshot is written")
    server.kill()
    server.start()
    assert (elements(server), links(server)) == before


def test_compaction_changes_nothing(sandbox):
    server = sandbox.server("--activedefrag", "no", "--active-defrag-ignore-bytes", 1, "--active-defrag-threshold-lower", 0)
    rng, names = random.Random(5), [b"%0200d" % n for n in range(1500)]
    replies(server.connect(), [("VADD", "v", *vector(rng), name, "M", 4, "EF", 4, "SETATTR", name) for name in names])
    replies(server.connect(), [("VREM", "v", name) for name in rng.sample(names, 1000)])
    before = elements(server), links(server)
    server.run("CONFIG", "SET", "activedefrag", "yes")
    wait_until(lambda: server.info("stats")["active_defrag_hits"] > 500, "nodes and texts have moved")
    assert (elements(server), links(server)) == before


def comparable(reply):
    if isinstance(reply, list):
        return [comparable(item) for item in reply]
    if isinstance(reply, dict):
        return bytes.fromhex(reply["hex"])
    return reply.encode() if isinstance(reply, str) else reply


@pytest.mark.quick
def test_sample_of_redis(sandbox):
    """It loads with Redis's answers, and its commands give the same bytes here."""
    sample, loaded, written = json.loads((DATA / "vectorset.json").read_text()), sandbox.server(), sandbox.server()
    loaded.kill()
    shutil.copy(DATA / "vectorset.rdb", loaded.folder / "dump.rdb")
    connection = loaded.start().connect()
    for command, expected in sample["reads"]:
        found, expected = comparable(connection.run(*command)), comparable(expected)
        if command[0] == "VINFO":
            assert found[:-4] == expected[:-4]
        elif "WITHSCORES" in command:
            assert dict(zip(found[::2], map(float, found[1::2]))) == pytest.approx(dict(zip(expected[::2], map(float, expected[1::2]))))
        else:
            assert found == expected
    replies(written.connect(), sample["writes"])
    assert written.run("DEBUG", "DIGEST") == loaded.run("DEBUG", "DIGEST")


def test_damaged_payloads_are_refused_or_usable(sandbox):
    connection = sandbox.server().connect()
    replies(connection, [("VADD", "v", "VALUES", 2, n, 1, n) for n in range(4)] + [("DEBUG", "SET-SKIP-CHECKSUM-VALIDATION", 1)])
    payload, refused = connection.run("DUMP", "v"), 0
    for at in range(len(payload) - 10):
        damaged = payload[:at] + bytes([payload[at] ^ 1]) + payload[at + 1:]
        answers = replies(connection, [("RESTORE", "w", 0, damaged, "REPLACE"), ("VSIM", "w", "ELE", 0), *(("VREM", "w", n) for n in range(4))])
        refused += isinstance(answers[0], ErrorText)
    assert len(payload) / 3 < refused < len(payload) - 30


@pytest.mark.parametrize("quantization, reduce", [("NOQUANT", ()), ("Q8", ("REDUCE", 7)), ("BIN", ())])
def test_moves_in_from_redis_and_back(sandbox, redis8, quantization, reduce):
    """Each of the two goes on changing the other's graph."""
    other = sandbox.server("--repl-diskless-sync-delay", "0", program=redis8.server)
    server, rng = sandbox.server("--redis-replicas-have-modules", "yes"), random.Random(4)
    write(other, rng, 1000, quantization, reduce=reduce)
    for source, target in (other, server), (server, other):
        target.run("FLUSHALL")  # forces a full sync
        target.follow(source)
        assert [list(map(sorted, layers)) for layers in links(target)] == [list(map(sorted, layers)) for layers in links(source)]
        write(source, rng, 500, quantization, reduce=reduce, removes_first=source is other)  # Redis replicates no replacement
        assert replies(source.connect(), [("SET", "done", 1), ("WAIT", 1, 0)])[1] == 1
        assert elements(target) == elements(source)
        assert recall(target, rng) >= 0.95
        target.run("REPLICAOF", "NO", "ONE")


@pytest.mark.parametrize("is_chained", [False, True])
def test_redis_replica_syncs_in_full_after_writes_that_it_lacks(sandbox, redis8_with, is_chained):
    options = "--redis-replicas-have-modules", "yes", "--repl-diskless-sync-delay", 0
    primary, replica, redis = sandbox.server(*options), sandbox.server(*options), redis8_with("VADD")
    upstream = replica if is_chained else primary
    replica.follow(primary)
    redis.follow(upstream)
    full_syncs = upstream.info("stats")["sync_full"]
    for key, command in [("a", ("VLOAD", "a", 1, 2, 4, "", "x", "", "xy", 0, 0)), ("b", ("COPY", "a", "b")),
                         ("c", ("VADD", "c", "VALUES", 1, 1, "x"))]:
        primary.connect().run(*command)
        wait_until(lambda key=key: replies(redis.connect(), [("VCARD", key)]) == [1], "Redis has the set")
    assert upstream.info("stats")["sync_full"] == full_syncs + 2 and redis.info("stats")["unexpected_error_replies"] == 0
