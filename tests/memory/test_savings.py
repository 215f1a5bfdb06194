"""Shared field names and compression bring no surprises: undoing them respects maxmemory, and deleted names are not saved."""
import json
import random
import subprocess

import pytest

from lib import Deployment, wait_until
from lib.resp import replies

COUNT = 2000
SPARE_BYTES = 100 << 10  # below maxmemory at the start
EXCESS_BYTES = 300 << 10  # for buffers, longer keys and TTLs; undoing all savings takes over 4 MB
NAMES = ["f%02d" % i + "x" * 55 for i in range(40)]
TEXT = random.Random(1).randbytes(1200).hex()
DOCUMENT = json.dumps({"text": TEXT, "n": 2, "flag": True, "list": [1, 2, 3]})
CREATE = {"hash": ("HSET", "f", 1, *(word for name in NAMES for word in (name, 1))), "string": ("SET", TEXT),
          "json": ("JSON.SET", "$", DOCUMENT)}

RUNS, STOPS = "runs for all keys", "gets OOM at the limit"
ANY_TYPE = ["RENAME KEY KEYx", "MOVE KEY 1", "EXPIRE KEY 9000", "PERSIST KEY", "DEL KEY"]
JSON_CHANGES = ["JSON.DEL KEY $.n", "JSON.FORGET KEY $.n", "JSON.CLEAR KEY $.list", "JSON.ARRPOP KEY $.list", "JSON.TOGGLE KEY $.flag",
                "JSON.ARRTRIM KEY $.list 0 0", "JSON.NUMINCRBY KEY $.n 1", "JSON.NUMMULTBY KEY $.n 2", "JSON.NUMPOWBY KEY $.n 2"]
# The type, `string-compression` once the data is compressed, what happens, and the commands.
TABLE = [
    ("hash", "auto", STOPS, ["HEXPIRE KEY 9000 FIELDS 1 f", "HPEXPIRE KEY 9000000 NX FIELDS 2 absent f", "HGETEX KEY EX 9000 FIELDS 1 f",
                             "HEXPIREAT KEY 4102444800 FIELDS 1 f", "HPEXPIREAT KEY 4102444800000 FIELDS 1 f",
                             "HSETEX KEY EX 9000 FIELDS 1 f 2", "HSET KEY KEY 1"]),
    ("hash", "auto", RUNS, ["HDEL KEY f", "HGETDEL KEY FIELDS 1 f", "HPERSIST KEY FIELDS 1 f", "HEXPIRE KEY 0 FIELDS 1 f",
                            "HEXPIRE KEY 9000 XX FIELDS 1 f", "HEXPIRE KEY 9000 FIELDS 1 absent", "HGETEX KEY FIELDS 1 f",
                            "HGETEX KEY PXAT 1 FIELDS 1 f", *ANY_TYPE]),
    ("string", "auto", STOPS, ["APPEND KEY x", "SETRANGE KEY 0 x", "SETBIT KEY 0 1", "BITOP NOT result KEY"]),
    ("string", "auto", RUNS, ["GETEX KEY EX 9000", "GETDEL KEY", "DELEX KEY IFEQ x", "DELIFEQ KEY x", *ANY_TYPE]),
    ("json", "auto", RUNS, JSON_CHANGES + ANY_TYPE),
    ("json", "no", STOPS, JSON_CHANGES),
    ("json", "no", RUNS, ["JSON.DEL KEY", "JSON.DEL KEY $", "JSON.CLEAR KEY ."]),
]
FORMS = {"plain": lambda words: [words], "script": lambda words: [("EVAL", "return redis.call(unpack(ARGV))", 0, *words)],
         "late": lambda words: [("EVAL", "redis.call('EXPIRE', ARGV[2], 9000) return redis.call(unpack(ARGV))", 0, *words)],
         "multi": lambda words: [("MULTI",), words, ("EXEC",)]}


def cases():
    """The first command of a row runs in all forms. As in Redis, a full server queues nothing in MULTI."""
    for kind, option, outcome, commands in TABLE:
        forms = ["script", "late", "multi"] if outcome == STOPS else ["script", "late"]
        for command, form in [(command, "plain") for command in commands] + [(commands[0], form) for form in forms]:
            yield pytest.param(kind, option, outcome, command, form, id="-".join((kind, option, form, *command.split())))


def errors_of(connection, commands):
    answers = [answer for at in range(0, len(commands), 30) for answer in replies(connection, commands[at:at + 30])]
    return {answer.split()[0] for answer in answers if isinstance(answer, str)}


def counted_bytes(server):
    memory = server.info("memory")
    return memory["used_memory"] - memory["mem_not_counted_for_evict"]


def fill(server, kind):
    server.run("EVAL", "for i = 1, %d do redis.call(ARGV[1], 'k' .. i, unpack(ARGV, 2)) end" % COUNT, 0, *CREATE[kind])
    if kind != "hash":
        server.run("DEBUG", "COMPRESSION-PERIOD", 5)
        wait_until(lambda: server.info("memory")["compression_strings"] == COUNT, "all values are compressed")
    server.run("DEBUG", "COMPRESSION-PERIOD", 10 ** 8)


@pytest.mark.parametrize("kind, option, outcome, command, form", cases())
def test_no_write_takes_a_server_past_its_limit(sandbox, kind, option, outcome, command, form):
    server = sandbox.server()
    fill(server, kind)
    limit = counted_bytes(server) + SPARE_BYTES
    server.run("CONFIG", "SET", "maxmemory", limit if outcome == STOPS else limit // 2, "string-compression", option)
    commands = [words for i in range(COUNT, 0, -1) for words in FORMS[form](command.replace("KEY", "k%d" % i).split())]
    assert errors_of(server.connect(), commands) - {"EXECABORT"} == ({"OOM"} if outcome == STOPS else set())
    assert counted_bytes(server) < limit + EXCESS_BYTES


@pytest.mark.quick
def test_the_table_has_each_write_that_a_full_redis_runs(sandbox):
    specs = sandbox.server().connect().run("COMMAND")
    writes = {spec[0].decode().upper() for spec in specs
              if b"write" in spec[2] and b"denyoom" not in spec[2] and {b"@hash", b"@string", b"@bitmap", b"@json"} & set(spec[6])}
    assert "HDEL" in writes and not writes - {command.split()[0] for row in TABLE for command in row[-1]}


@pytest.mark.quick
def test_a_full_server_renews_field_ttls_and_a_cache_makes_room_for_new_ones(sandbox):
    server = sandbox.server()
    fill(server, "hash")
    connection, commands = server.connect(), [("HEXPIRE", "k%d" % i, 9000, "FIELDS", 1, "f") for i in range(COUNT, 0, -1)]
    connection.run(*commands[0])
    limit = counted_bytes(server) + SPARE_BYTES
    server.run("CONFIG", "SET", "maxmemory", 1)
    assert connection.run(*commands[0]) == [1]
    assert errors_of(connection, commands[1:2]) == {"OOM"} and errors_of(connection, [(*commands[1], "surplus")]) == {"ERR"}
    assert server.info("stats")["total_error_replies"] == 2
    server.run("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-lru")
    assert not errors_of(connection, commands)
    wait_until(lambda: counted_bytes(server) < limit + EXCESS_BYTES, "keys have been evicted")


def test_a_transaction_across_shards_asks_the_shard_of_the_hash(sandbox):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, sentinels=1, use_ctl=True, tolerant=True,
                            server_options=("--cluster-enabled", "yes")).start(replicate=False)
    connection = deployment.proxy.connect()
    assert not errors_of(connection, [("HSET", "{%s}%d" % (tag, i), "f", 1, "g", 1) for tag in "ab" for i in range(30)])
    deployment.primary("two").run("CONFIG", "SET", "maxmemory", 1)
    script = "for _, key in ipairs{KEYS[2], KEYS[1]} do redis.call('HEXPIRE', key, 9000, 'FIELDS', 1, 'f') end"
    keys = ("{b}29", "{a}29")
    for commands in ([("MULTI",), *(("HEXPIRE", key, 9000, "FIELDS", 1, "f") for key in keys), ("EXEC",)], [("EVAL", script, 2, *keys)]):
        assert "OOM" in replies(connection, commands)[-1]
        assert [connection.run("HTTL", key, "FIELDS", 1, "f") for key in keys] == [[-1], [-1]]


def copies(sandbox, server):
    """What a snapshot, a rewritten append-only file, a full sync and DUMP contain."""
    def is_idle():
        state = server.info("persistence")
        return not state["aof_rewrite_in_progress"] and not state["aof_rewrite_scheduled"] and not state["rdb_bgsave_in_progress"]

    wait_until(is_idle, "no file is being written")
    server.run("SAVE")
    yield (server.folder / "dump.rdb").read_bytes()
    server.run("BGREWRITEAOF")
    wait_until(is_idle, "the rewrite has ended")
    folder = server.folder / "appendonlydir"
    parts = [line.split() for line in (folder / "appendonly.aof.manifest").read_text().splitlines()]
    yield b"".join((folder / part[1]).read_bytes() for part in parts if part[5] != "h")
    subprocess.run(["redis-cli", "-p", str(server.port), "--rdb", sandbox.folder / "sync.rdb"], check=True, capture_output=True, timeout=60)
    yield (sandbox.folder / "sync.rdb").read_bytes()
    yield b"".join(replies(server.connect(), [("DUMP", i) for i in range(30)]))


@pytest.mark.parametrize("deletion", [pytest.param("HDEL KEY NAME", marks=pytest.mark.quick), "HGETDEL KEY FIELDS 1 NAME",
                                      "HEXPIRE KEY 0 FIELDS 1 NAME"])
def test_a_deleted_name_leaves_the_next_copy(sandbox, deletion):
    server = sandbox.server("--rdbcompression", "no", "--appendonly", "yes", "--repl-diskless-sync-delay", 0)
    names = ["ada@example.org", "bob@example.org", "eve@example.org"]
    assert not errors_of(server.connect(), [("HSET", i, *(word for name in names for word in (name, 1))) for i in range(30)])
    shared = server.info("stats")["hash_template_keys"]
    while len(names) > 1:
        name = names.pop()
        deletions = [deletion.replace("KEY", str(i)).replace("NAME", name).split() for i in range(30)]
        assert not errors_of(server.connect(), [("COPY", 29, "copy"), *deletions, ("DEL", "copy")])
        for copy in copies(sandbox, server):
            assert name.encode() not in copy and names[0].encode() in copy
        server.restart()
        wait_until(lambda: not server.info("persistence")["loading"], "the data is loaded")
        assert server.info("stats")["hash_template_keys"] >= shared > 15
