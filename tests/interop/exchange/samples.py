#!/usr/bin/python3
"""Has Redis 8.8 and Valkey 9.1 write the files in data/, and makes seeds for the fuzzers from them.

    tests/interop/exchange/samples.py [path of a redis-server 8.6]

Redis 8.6 is the only writer of RDB version 13. Its files are left as they are unless it is named. test_samples.py compares what
Torc loads from these files with the result of the same commands, so run this after a change to the commands below."""
import json
import pathlib
import shutil
import sys
import tempfile
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2]))
from lib import ROOT, Connection, Sandbox, find_peer, wait_until  # noqa: E402  pylint: disable=wrong-import-position

Command = tuple[Any, ...]

DATA = pathlib.Path(__file__).parent / "data"
SEEDS = ROOT / "tests/fuzz/seeds"
FAR_MS = 4102444800000
LONG = "x" * 70  # too long for a listpack

# All writers know these.
FIRST: list[Command] = [
    ("SET", "string", "text", "PXAT", FAR_MS), ("SET", "number", 12345), ("SET", "compressed", "abc" * 40),
    ("RPUSH", "list", "a", 2, LONG), ("SADD", "set:ints", 1, 2, 3), ("SADD", "set:small", "a", "b"), ("SADD", "set:large", "a", LONG),
    ("ZADD", "zset:small", 1.5, "a"), ("ZADD", "zset:large", 1.5, "a", -2, LONG), ("PFADD", "counted", "a", "b"),
    ("HSET", "hash:small", "a", 1), ("HSET", "hash:large", "a", LONG),
    ("HSET", "ttls:small", "a", 1, "b", 2), ("HPEXPIREAT", "ttls:small", FAR_MS, "FIELDS", 1, "a"),
    ("HSET", "ttls:large", "a", 1, "b", LONG, "c", 3), ("HPEXPIREAT", "ttls:large", FAR_MS + 1, "FIELDS", 1, "b"),
    ("HPEXPIREAT", "ttls:large", FAR_MS + 2, "FIELDS", 1, "c"),
    ("XADD", "stream", "1-1", "a", 1), ("XADD", "stream", "2-1", "a", 2), ("XADD", "stream", "3-1", "b", 3),
    ("XGROUP", "CREATE", "stream", "g", 0), ("XREADGROUP", "GROUP", "g", "c", "COUNT", 2, "STREAMS", "stream", ">"),
    ("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)"),
]
# These follow the rewrite of the append-only file. Both peers write some of them in forms that Redis 7.2 does not have.
LATER: list[Command] = [
    ("HINCRBY", "ttls:small", "a", 5), ("HINCRBYFLOAT", "ttls:large", "c", 1.5), ("SET", "number", 6, "IFEQ", 12345),
    ("HSETEX", "ttls:new", "PXAT", FAR_MS, "FIELDS", 1, "a", 1), ("MSETEX", 2, "m1", 1, "m2", 2, "PXAT", FAR_MS),
    ("MULTI",), ("INCR", "number"), ("HGETDEL", "hash:small", "FIELDS", 1, "a"), ("EXEC",),
]
# Only Redis 8.8 has these.
STREAM_STATE: list[Command] = [
    ("XADD", "jobs", "1-1", "a", 1), ("XCFGSET", "jobs", "IDMP-DURATION", 86400, "IDMP-MAXSIZE", 50),
    ("XGROUP", "CREATE", "jobs", "g", 0), ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "jobs", ">"),
    ("XNACK", "jobs", "g", "FAIL", "IDS", 1, "1-1"),
]
ARRAY: list[Command] = [("ARINSERT", "array", "cursor"), ("ARSET", "array", 1, 7, 1.5, LONG), ("ARSET", "array", 10000, "far"),
                        ("PEXPIREAT", "array", FAR_MS)]
VECTOR_SET: list[Command] = [("VADD", "vectors", "VALUES", 2, 1, 0, "a"), ("VADD", "vectors", "VALUES", 2, 0, 1, "b")]


def run_all(connection: Connection, commands: list[Command]) -> None:
    for command in commands:
        connection.run(*command)


def contents(connection: Connection) -> dict[Any, Any]:
    """The selected database and the function libraries, in a form that is the same on all servers."""
    run = connection.run
    found: dict[Any, Any] = {None: sorted(library[-1] for library in run("FUNCTION", "LIST", "WITHCODE"))}
    for key in run("KEYS", "*"):
        kind = run("TYPE", key)
        if kind == b"hash":
            fields = sorted(run("HKEYS", key))
            value = [fields, run("HMGET", key, *fields), run("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)]
        elif kind == b"stream":
            groups = [group[1] for group in run("XINFO", "GROUPS", key)]
            value = [run("XRANGE", key, "-", "+"), groups,
                     [[(entry[0], entry[1], entry[3]) for entry in run("XPENDING", key, group, "-", "+", 10000)] for group in groups]]
        elif kind == b"zset":
            value = [(member, float(run("ZSCORE", key, member))) for member in run("ZRANGE", key, 0, -1)]
        elif kind == b"vectorset":
            value = [(name, run("VEMB", key, name, "RAW")) for name in run("VRANGE", key, "-", "+")]
        elif kind == b"array":
            value = [run("ARSCAN", key, 0, run("ARLEN", key) - 1), run("ARNEXT", key)]
        elif kind == b"set":
            value = sorted(run("SMEMBERS", key))
        else:
            value = run("LRANGE", key, 0, -1) if kind == b"list" else run("GET", key)
        found[key] = (kind, run("PEXPIRETIME", key), value)
    return found


def write_snapshot(sandbox: Sandbox, program: str, commands: list[Command], path: pathlib.Path) -> None:
    """Writes the snapshot, and beside it the DUMP payload of each key."""
    server = sandbox.server(program=program)
    connection = server.connect()
    run_all(connection, commands + [("SAVE",)])
    shutil.copy(server.folder / "dump.rdb", path)
    payloads = {key.decode(): [max(connection.run("PEXPIRETIME", key), 0), connection.run("DUMP", key).hex()]
                for key in connection.run("KEYS", "*")}
    payloads[""] = [0, connection.run("FUNCTION", "DUMP").hex()]
    lines = ",\n".join("%s: %s" % (json.dumps(key), json.dumps(payloads[key])) for key in sorted(payloads))
    path.with_suffix(".json").write_text("{\n%s\n}\n" % lines)


def write_folder(sandbox: Sandbox, program: str, first: list[Command], later: list[Command], path: pathlib.Path) -> None:
    """The base is a snapshot, unless the folder's name ends in "commands"."""
    preamble = "no" if path.name.endswith("commands") else "yes"
    server = sandbox.server("--appendonly", "yes", "--aof-use-rdb-preamble", preamble, program=program)
    connection = server.connect()
    run_all(connection, first + [("BGREWRITEAOF",)])
    wait_until(lambda: connection.info("aof_rewrite_in_progress") == "0", "the rewrite ends")
    run_all(connection, later)
    server.stop()
    shutil.copytree(server.folder / "appendonlydir", path)


def write_samples(sandbox: Sandbox, name: str, program: str) -> None:
    folder = DATA / name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    write_snapshot(sandbox, program, FIRST + LATER, folder / "common.rdb")
    if name == "redis-8.6":
        return
    write_folder(sandbox, program, FIRST, LATER, folder / "aof-preamble")
    write_folder(sandbox, program, FIRST, LATER, folder / "aof-commands")
    if name == "redis-8.8":
        write_snapshot(sandbox, program, STREAM_STATE, folder / "stream-state.rdb")
        write_folder(sandbox, program, STREAM_STATE, [], folder / "stream-state-commands")
        write_snapshot(sandbox, program, FIRST + LATER + ARRAY + VECTOR_SET, folder / "types.rdb")
        write_folder(sandbox, program, FIRST + VECTOR_SET, ARRAY + LATER, folder / "types-aof")


def write_seeds() -> None:
    """The first bytes of a seed of rdb_fuzz say how it is read: see tests/fuzz/rdb_fuzz.c."""
    for fuzzer in "rdb_fuzz", "restore_fuzz":
        (SEEDS / fuzzer).mkdir(exist_ok=True)
    for path in DATA.glob("*/*.rdb"):
        writer = path.parent.name
        (SEEDS / "rdb_fuzz" / ("%s-%s" % (writer, path.stem))).write_bytes(b"\x07F" + path.read_bytes())
        for key, (_, digits) in json.loads(path.with_suffix(".json").read_text()).items():
            if key in ("ttls:large", "stream", "jobs", "array", "vectors"):
                name, payload = "%s-%s" % (writer, key.replace(":", "-")), bytes.fromhex(digits)
                (SEEDS / "restore_fuzz" / name).write_bytes(payload)
                (SEEDS / "rdb_fuzz" / name).write_bytes((b"\x07V" if writer.startswith("valkey") else b"\x07") + payload[:-10])


def main() -> None:
    programs = {"redis-8.8": find_peer("redis8").server, "valkey-9.1": find_peer("valkey").server}
    if len(sys.argv) > 1:
        programs["redis-8.6"] = sys.argv[1]
    with tempfile.TemporaryDirectory() as folder, Sandbox(folder, ROOT / "build") as sandbox:
        for name, program in programs.items():
            write_samples(sandbox, name, program)
    write_seeds()


if __name__ == "__main__":
    main()
