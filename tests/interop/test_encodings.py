"""The types that the peers have, at each size where an encoding changes, travel both ways by file, DUMP and replication."""
import shutil
import subprocess

import pytest

from lib import wait_until
from lib.resp import ErrorText, replies


def around(*limits):
    return sorted({limit + step for limit in limits for step in (-1, 0, 1)})


TWO_FORMS = 16378  # the shortest string whose back length differs between versions
# Of compression, embedded strings, the heads and back lengths of listpacks, list nodes, and the lengths of RDB.
LENGTHS = around(1, 7, 20, 44, 64, 126, 254, 4096, 8192, TWO_FORMS, 16384, 65536, 2097146)
NUMBERS = around(0, *(sign << bits for sign in (1, -1) for bits in (7, 12, 15, 23, 31, 63)))
COUNTS = around(2, 12, 24, 64, 100, 128, 512)
CONTENTS = {
    **{"length %d" % n: ["a", "x" * n, "z"] for n in LENGTHS},
    **{"number %d" % n: [5, n, 6] for n in NUMBERS},
    **{"%d texts" % n: ["e%d" % i for i in range(n)] for n in COUNTS},
    **{"%d numbers" % n: list(range(n)) for n in COUNTS},
    "several of two forms": [letter * TWO_FORMS for letter in "abc"],
    "imitation of two forms": [b"\xf0\xfa\x3f\0\0" + b"x" * TWO_FORMS + b"\x7f\xff"],
}


def doubled(items):
    return [word for item in items for word in (item, item)]


# For each type: the commands that store these items, and those that read them. The key is inserted as the second word.
STREAM_READS = [("XRANGE", "-", "+"), ("XREVRANGE", "+", "-"), ("XLEN",)]
TYPES = {
    "string": (lambda items: [("SET", items[len(items) // 2])], [("GET",)]),
    "list": (lambda items: [("RPUSH", *items)], [("LRANGE", 0, -1), ("LINDEX", -3)]),
    "set": (lambda items: [("SADD", *items)], [("SMEMBERS",)]),
    "zset": (lambda items: [("ZADD", item if isinstance(item, int) and abs(item) < 1 << 53 else 1.5, item) for item in items],
             [("ZRANGE", 0, -1, "WITHSCORES"), ("ZREVRANGE", 0, -1)]),
    "hash": (lambda items: [("HSET", *doubled(items))], [("HGETALL",)]),
    "hyperloglog": (lambda items: [("PFADD", *items, *range(4 * len(items)))], [("PFCOUNT",)]),
    "stream": (lambda items: [("XADD", number, "f", item) for number, item in enumerate(items, 1)], STREAM_READS),
    "stream fields": (lambda items: [("XADD", 1, *doubled(items))], STREAM_READS),
}
REDIS_8_TYPES = {
    "hash with a TTL": (lambda items: [("HSET", "f", 1, *doubled(items)), ("HEXPIREAT", 1 << 33, "FIELDS", 1, "f")],
                        [("HGETALL",), ("HEXPIRETIME", "FIELDS", 1, "f")]),
    "array": (lambda items: [("ARSET", 4090, *items)], [("ARGETRANGE", 4089, 4700)]),
}
LIMITS = {
    "default": [],
    "raised": ["--list-max-listpack-size", -5, "--stream-node-max-bytes", 0,
               *(word for kind in ("hash", "set", "zset") for word in ("--%s-max-listpack-value" % kind, 1 << 22))],
}
PEERS = ["redis7", "redis8", "valkey", "released"]
NEWER = {"redis8", "valkey"}
# The first leaves a node with only deleted entries, and the second has a live node behind that.
EMPTIED = [("XADD", 100, "n", 1), ("XADD", 300, "n", 2), ("XDEL", 300), ("XTRIM", "MINID", 200)]
TRIMMED = {"emptied": EMPTIED, "refilled": [*EMPTIED, ("XADD", 400, "n", "x" * 5000)]}


def run_on(connection, key, commands):
    results = replies(connection, [(name, key, *rest) for name, *rest in commands])
    assert not [result for result in results if isinstance(result, ErrorText)], key
    return [sorted(result) if command[0] in ("SMEMBERS", "HGETALL") else result for command, result in zip(commands, results)]


def start_peer(request, name, *options, **settings):
    found = request.getfixturevalue(name)
    program = str(found / "torc-server") if name == "released" else found.server
    return request.getfixturevalue("sandbox").server("--sanitize-dump-payload", "yes", *options, program=program, **settings)


def restart_on(server, snapshot):
    server.stop()
    shutil.copy(snapshot, server.folder / "dump.rdb")
    server.start()


def by_replication(source, target, _):
    target.follow(source)
    target.run("REPLICAOF", "NO", "ONE")


def by_file(source, target, _):
    source.run("SAVE")
    restart_on(target, source.folder / "dump.rdb")


def by_dump(source, target, keys):
    reader, writer = source.connect(), target.connect()
    for key in keys:
        writer.run("RESTORE", key, 0, reader.run("DUMP", key))


def by_migrate(source, target, keys):
    source.connect().run("MIGRATE", target.host, target.port, "", 0, 60000, "COPY", "KEYS", *keys)


@pytest.mark.parametrize("limits", LIMITS)
@pytest.mark.parametrize("direction", ["from", "to"])
@pytest.mark.parametrize("name", PEERS)
def test_every_size_travels(request, sandbox, name, direction, limits):
    ours = sandbox.server(*LIMITS[limits], "--redis-replicas-have-modules", "yes")  # for arrays
    theirs = start_peer(request, name, *LIMITS[limits])
    source, target = (ours, theirs) if direction == "to" else (theirs, ours)
    types = {**TYPES, **(REDIS_8_TYPES if name == "redis8" else {})}
    rows = {"%s: %s" % (kind, label): (store(items), reads) for kind, (store, reads) in types.items() for label, items in CONTENTS.items()}
    rows.update({key: (writes, STREAM_READS) for key, writes in TRIMMED.items()})
    connection = source.connect()
    expected = {key: run_on(connection, key, writes + reads)[len(writes):] for key, (writes, reads) in rows.items()}
    for way in by_replication, by_file, by_dump, by_migrate:
        if way is by_file and name in NEWER:  # only a replica says what it is
            ours.run("CONFIG", "SET", "rdb-reader", "newer")
        way(source, target, list(rows))
        connection = target.connect()
        assert [key for key, (_, reads) in rows.items() if run_on(connection, key, reads) != expected[key]] == [], way.__name__
        connection.run("FLUSHALL")


def test_hashes_and_sets_need_no_option(sandbox, peer):
    ours, theirs = sandbox.server(*LIMITS["raised"]), sandbox.server("--sanitize-dump-payload", "yes", program=peer.server)
    ours.run("CONFIG", "SET", "rdb-version", 11)
    for kind in "hash", "set", "zset":
        store, reads = TYPES[kind]
        run_on(ours.connect(), kind, store(CONTENTS["several of two forms"]))
        by_dump(ours, theirs, [kind])
        assert run_on(theirs.connect(), kind, reads) == run_on(ours.connect(), kind, reads)


def test_replicas_of_both_kinds_follow_one_primary(request, sandbox):
    """They wait for a full sync together, and then get a RESTORE."""
    ours = sandbox.server(*LIMITS["raised"], "--repl-diskless-sync-delay", 3600)
    connection = ours.connect()
    for kind, row in TYPES.items():
        store, _ = row
        run_on(connection, kind, store(CONTENTS["several of two forms"]))
    replicas = [start_peer(request, name, "--replicaof", ours.host, ours.port) for name in PEERS]
    wait_until(lambda: ours.info("replication")["connected_slaves"] == len(PEERS), "all have asked for the data")
    ours.run("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    wait_until(lambda: all(replica.follows(ours) for replica in replicas), "all follow")
    for kind in TYPES:
        connection.run("SET", "restored " + kind, "replaced")
        connection.run("RESTORE", "restored " + kind, 1 << 43, connection.run("DUMP", kind), "ABSTTL", "REPLACE")
    assert connection.run("WAIT", len(PEERS), 0) == len(PEERS)
    for replica in replicas:
        for kind, (_, reads) in TYPES.items():
            for key in kind, "restored " + kind:
                assert run_on(replica.connect(), key, [*reads, ("PEXPIRETIME",)]) == run_on(connection, key, [*reads, ("PEXPIRETIME",)])


@pytest.mark.parametrize("name, flags", [("redis7", ""), ("redis8", "--reader newer"), ("valkey", "--for valkey"),
                                         ("redis7", "--for valkey --reader older")])
def test_a_file_of_an_earlier_release_is_converted(request, sandbox, name, flags):
    """It has empty nodes, and a group that has read more than was added."""
    old, theirs = start_peer(request, "released"), start_peer(request, name)
    streams = {**TRIMMED, "long": [("XADD", 1, "f", "x" * TWO_FORMS), ("XSETID", 1, "ENTRIESADDED", 9)]}
    connection, copy = old.connect(), sandbox.folder / "copy.rdb"
    for key, writes in streams.items():
        run_on(connection, key, writes)
    connection.run("XGROUP", "CREATE", "long", "g", "$", "ENTRIESREAD", 9)
    connection.run("XSETID", "long", 1, "ENTRIESADDED", 1)
    connection.run("SAVE")
    output = subprocess.check_output([sandbox.program("torc-check"), *flags.split(), "--output", copy, old.folder / "dump.rdb"], text=True)
    assert ("Key 'long' is written for" in output) == ("--reader" not in flags)
    restart_on(theirs, copy)
    for key in streams:
        assert run_on(theirs.connect(), key, STREAM_READS) == run_on(connection, key, STREAM_READS)
    assert theirs.client().xinfo_groups("long")[0]["entries-read"] == (1 if name in NEWER else 9)


@pytest.mark.quick
def test_a_lower_count_of_added_entries_leaves_no_negative_lag(sandbox):
    ours, replica = sandbox.server(), sandbox.server()
    replica.follow(ours)
    connection = ours.connect()
    run_on(connection, "s", [("XADD", number, "f", "v") for number in range(1, 6)])
    connection.run("XGROUP", "CREATE", "s", "g", 4, "ENTRIESREAD", 4)
    connection.run("XTRIM", "s", "MAXLEN", 2)
    for command in "XSETID s 5 ENTRIESADDED 2", "XREADGROUP GROUP g c STREAMS s >":
        connection.run(*command.split())
        connection.run("WAIT", 1, 0)
        for server in ours, replica:
            group = server.client().xinfo_groups("s")[0]
            assert (group["entries-read"], group["lag"]) == (2, 0)


def test_a_counter_of_an_older_primary_shows_no_negative_lag(sandbox):
    primary, replica = sandbox.server("--redis-version", "7.2.6"), sandbox.server()
    replica.follow(primary)
    connection = primary.connect()
    for command in "XADD s 1 f v", "XSETID s 1 ENTRIESADDED 9", "XGROUP CREATE s g 1 ENTRIESREAD 9", "XSETID s 1 ENTRIESADDED 1", "WAIT 1 0":
        connection.run(*command.split())
    assert [server.client().xinfo_groups("s")[0]["lag"] for server in (primary, replica)] == [-8, 0]
