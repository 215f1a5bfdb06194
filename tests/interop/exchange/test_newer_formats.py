"""The files, payloads and streams of Redis 8.10, Valkey 9.2 and later servers, as encoder.py writes them."""
import random
import subprocess

import pytest

from interop.exchange.encoder import (NO_EVICT, envelope, hash_by_template, hash_with_names, key, listpack, pairs, path_hash, payload,
                                      snapshot, string, template)
from interop.exchange.mock_primary import MockPrimary
from interop.exchange.test_samples import check, log_of_failed_start, server_with
from lib import ReplyError, wait_until
from lib.datasets import run_tool
from lib.imports import start_import
from lib.resp import encode

USER = {7: -1, b"age": 42, b"name": b"x" * 30, b"email": b""}
WIDE = {b"f%d" % i: b"v%d" % i for i in range(600)}
HUGE = {b"f%d" % i: random.Random(i).randbytes(3000) * 10 for i in range(80)}  # spans several blocks of the loader
SELECT, TEXT = b"\xfe\x00", key(b"text", b"\x00" + string(b"value"))
NOTICE = "is newer than this release"


def has_hash(name, fields):
    """A command, and its expected reply."""
    return [(("HMGET", name, *fields), [b"%d" % v if isinstance(v, int) else v for v in fields.values()]), (("HLEN", name), len(fields))]


TEMPLATES = [template(0, USER), template(70000, WIDE), SELECT, key(b"a", hash_by_template(0, USER, True)),
             key(b"b", hash_by_template(70000, WIDE, False)), key(b"c", hash_by_template(70000, WIDE, True))]
HASHES = has_hash("a", USER) + has_hash("b", WIDE) + has_hash("c", WIDE)
HIMPORT = ("RESTORE", "imported", 0, payload(hash_with_names(USER, True, True), 15, checksum=False), "REPLACE")
VALKEY = snapshot(b"VALKEY081", SELECT, TEXT, key(b"huge", b"\x04" + pairs(HUGE)),
                  key(b"routes", path_hash({b"": {b"to": 1}, b"/api": {b"to": b"api", b"ttl": 5}})), checksum=False)

# A snapshot, what it holds, the writes that follow it, and what they leave.
SOURCES = {
    "redis-15": (snapshot(b"REDIS0015", *TEMPLATES), HASHES,
                 [HIMPORT, ("RPUSH", "from", 1, 2, 3), ("LMOVEM", "from", "to", "LEFT", "RIGHT", "COUNT", 2, "BULK")],
                 has_hash("imported", USER) + [(("LRANGE", "to", 0, -1), [b"1", b"2"])]),
    "redis-16": (snapshot(b"REDIS0016", template(1, HUGE), *TEMPLATES, b"\xfc" + (1 << 42).to_bytes(8, "little"), NO_EVICT,
                          key(b"huge", hash_by_template(1, HUGE, False)), NO_EVICT, TEXT, checksum=False),
                 HASHES + has_hash("huge", HUGE) + [(("PEXPIRETIME", "huge"), 1 << 42), (("BLESS", "GET", "a"), [])] +
                 [(("BLESS", "GET", name), [b"NO-EVICT"]) for name in ("huge", "text")],
                 [HIMPORT, ("BLESS", "SET", "imported", "NO-EVICT")], [(("BLESS", "GET", "imported"), [b"NO-EVICT"])]),
    "valkey": (VALKEY, has_hash("huge", HUGE) + [(("PHGET", "routes", "/api", "to"), [b"api"])],
               [("PHSET", "routes", "/new", "FIELDS", 1, "to", "new"), ("SELECT", 1), ("SET", "text", "moved"),
                ("MOVE", "text", 0, "REPLACE")],
               [(("PHGET", "routes", "/new", "to"), [b"new"]), (("GET", "text"), b"moved")]),
}


def assert_has(server, expected):
    connection = server.connect()
    for command, reply in expected:
        assert connection.run(*command) == reply, command[:3]


def file_of(sandbox, data):
    (sandbox.folder / "made.rdb").write_bytes(data)
    return sandbox.folder / "made.rdb"


def folder_of(sandbox, base, commands):
    folder = sandbox.folder / "made"
    folder.mkdir()
    (folder / "base.rdb").write_bytes(base)
    (folder / "incr.aof").write_bytes(b"".join(map(encode, commands)))
    (folder / "appendonly.aof.manifest").write_text("file base.rdb seq 1 type b\nfile incr.aof seq 1 type i\n")
    return folder


def import_into(sandbox, target, path, status=0):
    result, output = run_tool(sandbox, "torc-ctl", "--yes", "--server", target.address, "import", path)
    assert result == status, output
    return output


@pytest.mark.parametrize("source, codec", [("redis-15", None), pytest.param("redis-16", None, marks=pytest.mark.quick), ("valkey", None),
                                           pytest.param("valkey", "lz4", marks=pytest.mark.quick), ("valkey", "zstd")])
def test_files(sandbox, source, codec):
    data, held, commands, written = SOURCES[source]
    data = envelope(codec, data) if codec else data
    path, folder, copy = file_of(sandbox, data), folder_of(sandbox, data, commands), sandbox.folder / "copy.rdb"
    assert NOTICE not in check(sandbox, path) + check(sandbox, folder / "appendonly.aof.manifest")
    assert_has(server_with(sandbox, folder).start(), held + written)
    server = server_with(sandbox, path).start()
    assert_has(server, held)
    server.run("FLUSHALL")
    import_into(sandbox, server, path)
    assert_has(server, held)
    if source == "redis-15":
        check(sandbox, "--output", copy, path)
        server.run("SAVE")
        assert copy.read_bytes()[:9] == (server.folder / "dump.rdb").read_bytes()[:9] == b"REDIS0010"


@pytest.mark.parametrize("source", SOURCES)
def test_streams(sandbox, source):
    data, held, commands, written = SOURCES[source]
    primary = MockPrimary(sandbox, data, [("SELECT", 0), *commands, ("SELECT", 0), ("SET", "last", 1)])
    replica, target = sandbox.server(), sandbox.server()
    replica.run("REPLICAOF", primary.host, primary.port)
    process = start_import(sandbox, "--server", target.address, primary.address)
    wait_until(lambda: replica.follows(primary) and replica.run("EXISTS", "last") and target.run("EXISTS", "last"), "the stream is applied")
    for server in replica, target:
        assert_has(server, held + written)
    process.kill()
    assert {value for name, value in primary.settings if name == b"version"} == {b"9.2.0"}
    assert not primary.settings & {(b"capa", name) for name in (b"lz4", b"zstd", b"inband-repl")}


@pytest.mark.quick
def test_payloads(sandbox):
    server = sandbox.server()
    run = server.connect().run
    for version, form in (15, (True, True)), (15, (True, False)), (16, (False, True)), (17, (False, False)):
        run("RESTORE", "k", 0, payload(hash_with_names(USER, *form), version), "REPLACE")
        assert_has(server, has_hash("k", USER))
    paths, user = path_hash({b"/": {b"to": b"root"}}), hash_with_names(USER, True, True)
    run("RESTORE", "paths", 0, payload(paths, 81))
    assert run("PHGET", "paths", "/", "to") == [b"root"]
    for value, version in [(paths, 16), (user, 81), (user, 10), (user[:-1], 15), (hash_by_template(0, USER, True), 15),
                           (hash_with_names({}, True, True), 15), (hash_with_names({}, False, False), 15),
                           (hash_with_names({1: 1, b"1": 2}, True, False), 15), (b"\x1d\x00" + listpack([1, 2]) + listpack([0, 1]), 15)]:
        with pytest.raises(ReplyError, match="Bad data format"):
            run("RESTORE", "bad", 0, payload(value, version))
    with pytest.raises(ReplyError, match="unknown value type 60"):
        run("RESTORE", "bad", 0, payload(b"\x3c\x00", 82))
    run("CONFIG", "SET", "rdb-version-check", "strict")
    with pytest.raises(ReplyError, match="version or checksum"):
        run("RESTORE", "bad", 0, payload(user, 17))


@pytest.mark.parametrize("codec", ["lz4", "zstd"])
def test_damaged_envelope(sandbox, codec):
    whole, target = envelope(codec, VALKEY), sandbox.server()
    for data, words in [(b"VCS\x01\x03" + whole[5:], "compression is unknown"), (whole[:9], "frame is damaged"),
                        (envelope(codec, VALKEY + b"more"), "more bytes after"), (whole[:-1], "ends too early"),
                        (whole[:99999] + b"x" + whole[100000:], "frame is damaged"), (whole[:99999], "ends too early")]:
        path = file_of(sandbox, data)
        for said in log_of_failed_start(server_with(sandbox, path)), check(sandbox, path, status=1), import_into(sandbox, target, path, 1):
            assert words in said
    check(sandbox, "--fix", path)
    assert server_with(sandbox, path).start().run("KEYS", "*") == ["text"]


def test_envelope_without_a_snapshot_is_not_unpacked(sandbox):
    path = file_of(sandbox, envelope("zstd", bytes(8 << 20)))
    done = subprocess.run(["prlimit", "--fsize=1000000", sandbox.program("torc-check"), path], capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "Wrong signature" in done.stdout


def test_compressed_snapshot_becomes_a_base_that_commands_can_follow(sandbox):
    """The string takes several steps to measure."""
    data = envelope("zstd", snapshot(b"VALKEY081", key(b"long", b"\x00" + string(bytes(20 << 20))), checksum=False))
    for name, tail in ("dump.rdb", b""), ("appendonly.aof", encode(["SET", "count", 1])):
        server = sandbox.server("--appendonly", "yes", start=False)
        (server.folder / name).write_bytes(data + tail)
        server.start().run("INCR", "count")
        server.stop()
        assert_has(server.start(), [(("STRLEN", "long"), 20 << 20), (("GET", "count"), b"2" if tail else b"1")])


@pytest.mark.parametrize("header", [pytest.param(b"REDIS0017", marks=pytest.mark.quick), b"REDIS0080", b"VALKEY082"])
def test_newer_version_is_refused_only_for_its_types(sandbox, header):
    path = file_of(sandbox, snapshot(header, SELECT, TEXT))
    server = server_with(sandbox, path).start()
    assert server.run("GETDEL", "text") == "value"
    assert all(NOTICE in said for said in (server.log(), check(sandbox, path), import_into(sandbox, server, path)))
    strict = sandbox.server("--rdb-version-check", "strict", start=False)
    path.rename(strict.folder / "dump.rdb")
    assert "rdb-version-check relaxed" in log_of_failed_start(strict)

    data = snapshot(header, SELECT, key(b"odd", b"\x3c\x00"), TEXT)
    path, primary = file_of(sandbox, data), MockPrimary(sandbox, data, [])
    for said in (log_of_failed_start(server_with(sandbox, path)), check(sandbox, "--fix", path, status=1),
                 import_into(sandbox, server, path, 1)):
        assert "key 'odd'" in said and "unknown value type 60" in said
    server.run("REPLICAOF", primary.host, primary.port)
    wait_until(lambda: "key 'odd': unknown value type 60" in server.log(), "the replica names the key")


def test_check_lists_every_obstacle(sandbox):
    values = {b"bits": b"\x21\x08\x01x", b"few": b"\x22" + bytes(8) + listpack([1, 0]), b"many": b"\x23" + bytes(8) + b"\x01\x00\x01m",
              b"rate": b"\x24\x05"}
    data = snapshot(b"REDIS0017", *TEMPLATES, *(NO_EVICT + key(*item) for item in values.items()), TEXT)
    folder = folder_of(sandbox, data, [("FUTURE", "k"), ("LATER", "k")])
    assert "key 'bits': it is a Roaring bitmap" in log_of_failed_start(server_with(sandbox, folder))
    said = check(sandbox, folder / "appendonly.aof.manifest", status=1)
    assert all("'%s'" % name.decode() in said for name in (*values, b"FUTURE", b"LATER"))
    check(sandbox, "--fix", folder / "appendonly.aof.manifest")
    assert_has(server_with(sandbox, folder).start(), HASHES + [(("DBSIZE",), 4), (("BLESS", "GET", "text"), [])])
    forkless = snapshot(b"VALKEY081", TEXT, b"\xf2" + encode(["DEL", "text"]))
    assert "forkless full sync" in check(sandbox, "--fix", file_of(sandbox, forkless), status=1)


@pytest.mark.quick
def test_options(sandbox):
    server = sandbox.server("--rdbcompression", "zstd", "--repl-compression", "lz4", "--forkless-policy", "prefer-forkless",
                            "--hash-min-template-entries", 2, "--cluster-replica-no-failover", "if-empty", "--maxmemory-scripts", 0)
    assert server.client().config_get("rdbcompression") == {"rdbcompression": "yes"} and "repl-compression" in server.log()
