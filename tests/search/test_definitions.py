"""Search definitions between servers, releases and products. The matrix test takes them along the ordinary paths."""
import contextlib
import http.client
import json
import pathlib
import shutil
import signal
import subprocess
import tempfile

import pytest

from lib import Deployment, wait_until
from lib.levels import refused
from lib.moves import start_move, wait_for_copy, wait_for_plan
from lib.resp import replies
from lib.scaling import CLUSTER_MODE

# What Redis 8.8 with RediSearch 8.0.2 saved after DEFINITIONS.
SAMPLE = pathlib.Path(__file__).with_name("definitions.rdb")
DEFINITIONS = [
    "FT.CREATE full PREFIX 2 a: b: FILTER @n>1 LANGUAGE german LANGUAGE_FIELD l SCORE 0.5 SCORE_FIELD s PAYLOAD_FIELD p "
    "STOPWORDS 2 die Der NOHL NOFREQS SCHEMA t TEXT WEIGHT 2.5 NOSTEM WITHSUFFIXTRIE INDEXEMPTY SORTABLE UNF "
    "g AS tags TAG SEPARATOR | CASESENSITIVE INDEXMISSING n NUMERIC SORTABLE at GEO NOINDEX "
    "v VECTOR HNSW 10 TYPE FLOAT64 DIM 3 DISTANCE_METRIC COSINE M 7 EF_CONSTRUCTION 50",
    "FT.CREATE brief TEMPORARY 100000 PREFIX 1 c: STOPWORDS 0 SCHEMA t TEXT",
    "FT.ALTER brief SCHEMA ADD v VECTOR FLAT 6 TYPE FLOAT16 DIM 2 DISTANCE_METRIC IP",
    "FT.ALIASADD live brief", "FT.ALIASUPDATE live full", "FT.ALIASADD old full", "FT.ALIASDEL old",
    "FT.SYNUPDATE full 1 Sofa couch", "FT.SYNUPDATE full 2 sofa bett", "FT.DICTADD words eins zwei drei", "FT.DICTDEL words zwei",
    "HSET a:1 n 2 t sofa", "HSET a:2 n 1", "FT.CREATE gone PREFIX 1 d: SCHEMA t TAG", "HSET d:1 t x", "FT.DROPINDEX gone DD",
]


def define(server):
    for command in DEFINITIONS:
        server.run(*command.split())
    return server


def pairs(reply):
    return dict(zip(reply[::2], reply[1::2]))


def described(server):
    """All that DEFINITIONS leave, in a form that is the same for Torc and Redis."""
    wait_until(lambda: not pairs(server.run("FT.INFO", "live"))["indexing"], "the index is built")
    infos = [server.run("FT.INFO", name) for name in sorted(server.run("FT._LIST"))]
    return ([(info[:10], sorted(pairs(info)["stopwords_list"])) for info in infos], pairs(server.run("FT.SYNDUMP", "live")),
            sorted(server.run("FT.DICTDUMP", "words")), sorted(server.run("KEYS", "*")))


def version(server):
    return server.info("search")["search_definitions_version"]


def catch_up(primary, replica):
    primary.run("SET", "mark", 1)
    wait_until(lambda: replica.run("GET", "mark"), "the replica has all writes")


def tool(sandbox, name, *words):
    done = subprocess.run([sandbox.program(name), *map(str, words)], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def on_file(sandbox, path):
    """The options of a server that starts on a copy of this snapshot."""
    folder = pathlib.Path(tempfile.mkdtemp(dir=sandbox.folder))
    shutil.copy(path, folder / "dump.rdb")
    return "--dir", folder


# --- Redis ---

def test_a_file_of_redis_is_loaded_converted_and_imported(sandbox):
    expected, copy, target = described(define(sandbox.server())), sandbox.folder / "copy.rdb", sandbox.server()
    assert described(sandbox.server(*on_file(sandbox, SAMPLE))) == expected
    tool(sandbox, "torc-check", "--output", copy, SAMPLE)
    assert described(sandbox.server(*on_file(sandbox, copy))) == expected
    target.run("FT.CREATE", "full", "SCHEMA", "replaced", "TAG")
    tool(sandbox, "torc-ctl", "--yes", "--server", target.address, "import", SAMPLE)
    assert described(target) == expected


def file_with_field(sandbox, record_version, *field):
    """A snapshot with one index on the field `v`. The layouts of versions 25 to 28 follow RediSearch's source."""
    def item(value):
        if isinstance(value, str):
            return bytes([5, len(value) + 1]) + value.encode() + b"\0"
        return b"\4\0\0\0\0\0\0\xf0\x3f" if isinstance(value, float) else b"\2\x80" + value.to_bytes(4, "big")

    sample = SAMPLE.read_bytes()
    head = sample[sample.index(b"\xf7\x81\x7e"):][:9] + bytes([record_version])
    items = [1, 1, "i", 0x53, 1, "v", 0, *field, "HASH", 1, "", 0, 0, 0, 0, 1.0, 0, *[0] * (record_version >= 24), 0, 0]
    path = sandbox.folder / "made.rdb"
    path.write_bytes(b"REDIS0010" + head + b"".join(map(item, items)) + b"\0\xff" + bytes(8))
    return path


@pytest.mark.parametrize("record_version, algorithm, graph", [
    (21, [1], [1024, 7, 50, 10]), (22, [2, 1, 0], [1024, 7, 50, 10]), (25, [2, 1, 0], [7, 50, 10, 1.0]),
    (26, [2, 1, 0], [7, 50, 10, 1.0]), (27, [2, 1, 0], [7, 50, 10, 1.0, 1]), (28, [2, 1, 0], [7, 50, 10, 1.0, 0, 0, 1]),
    (28, [2, 1, 0], [7, 50, 10, 1.0, 1, 10240, 1]), (99, [2, 1, 0], [7, 50, 10, 1.0, 0, 0, 1])])
def test_other_versions_of_the_record(sandbox, record_version, algorithm, graph):
    path = file_with_field(sandbox, record_version, 16, 0, 0, 12, *algorithm, 0, 3, 1, 0, *graph)
    attribute = sandbox.server(*on_file(sandbox, path)).run("FT.INFO", "i")[7][0]
    assert attribute[7::2] == ["HNSW", "FLOAT32", 3, "IP", 7, 50]


@pytest.mark.parametrize("tail", [[0, 0], [0, 0, 0, 0], [0, 0, 1.0]])
def test_a_newer_record_with_another_layout_is_refused(sandbox, tail):
    with pytest.raises(AssertionError, match="search indexes of a newer version"):
        tool(sandbox, "torc-check", file_with_field(sandbox, 99, 16, 0, 0, 12, 2, 1, 0, 0, 3, 1, 0, 7, 50, 10, 1.0, *tail))


@pytest.mark.parametrize("record_version", [25, 27, 28])
def test_svs_vamana_in_the_record(sandbox, record_version):
    path = file_with_field(sandbox, record_version, 16, 0, 0, 256, 2, 3, 2048, 0, 64, 1, 0, 0x10804, 40, 50, 16, 0, 1.0)
    first = define(sandbox.server(*on_file(sandbox, path)))
    first.run("SAVE")
    saved = pathlib.Path(first.run("CONFIG", "GET", "dir")[1], "dump.rdb").read_bytes()
    assert b"torc-search" in saved
    path.write_bytes(saved.replace(b"torc-search", b"some-search")[:-8] + bytes(8))  # leaves only the record for Redis
    second = sandbox.server(*on_file(sandbox, path))
    assert second.run("FT.INFO", "i")[7][0][7::2] == ["SVS-VAMANA", "FLOAT32", 64, "IP", 40, 50, "LeanVec4x8", 2048, 16, "HNSW", 4]
    assert all(second.run("FT.INFO", name)[:8] == first.run("FT.INFO", name)[:8] for name in ("full", "brief"))


@pytest.mark.parametrize("record_version, reason", [(24, "search index 'i': a field has an unknown type"), (19, "Save it with a newer Redis"),
                                                    (99, "search indexes of a newer version")])
def test_an_index_that_torc_lacks_is_named(sandbox, record_version, reason):
    with pytest.raises(AssertionError, match=reason):
        tool(sandbox, "torc-check", file_with_field(sandbox, record_version, 64, 0, 0, 0))


@pytest.mark.parametrize("by_stream", [False, True])
@pytest.mark.parametrize("to_redis", [False, True])
def test_replication_with_redis(sandbox, redis8_with, to_redis, by_stream):
    redis, torc = redis8_with("FT.CREATE", "--repl-diskless-sync-delay", 0), sandbox.server("--redis-replicas-have-modules", "yes")
    primary, replica = (torc, redis) if to_redis else (redis, torc)
    if by_stream:
        replica.follow(primary)
    define(primary)
    replica.follow(primary)
    catch_up(primary, replica)
    assert described(replica) == described(primary)
    assert primary.info("stats")["sync_full"] == 1


def test_skipinitialscan_of_redis_is_followed(sandbox, redis8_with):
    redis, by_stream, by_file = redis8_with("FT.CREATE", "--repl-diskless-sync-delay", 0), sandbox.server(), sandbox.server()
    commands = [text.split() for text in ("FT.CREATE i SKIPINITIALSCAN SCHEMA t TEXT", "FT.ALTER i SKIPINITIALSCAN SCHEMA ADD u TEXT",
                                          "FT.SYNUPDATE i 1 SKIPINITIALSCAN sofa couch")]
    by_stream.follow(redis)
    replies(redis.connect(), [("HSET", "k", "u", "sofa"), *commands])
    by_file.follow(redis)
    for replica in (by_stream, by_file):
        catch_up(redis, replica)
        assert replica.run("FT.SEARCH", "i", "couch", "NOCONTENT") == [1, "k"]


def test_redis_finds_each_alias_at_its_index(sandbox, redis8_with):
    redis8_with("FT.CREATE")
    torc, aliases = sandbox.server("--dir", sandbox.folder), {"a": "z", "b": "x", "c": "z", "d": "x"}
    replies(torc.connect(), [*(("FT.CREATE", name, "SCHEMA", "t", "TAG") for name in "xyz"),
                             *(("FT.ALIASADD", *pair) for pair in aliases.items()), ("SAVE",)])
    redis = redis8_with("FT.CREATE", *on_file(sandbox, sandbox.folder / "dump.rdb"))
    assert {alias: redis.run("FT.INFO", alias)[1] for alias in aliases} == aliases


@pytest.mark.parametrize("from_redis", [False, True])
def test_a_drop_in_a_stream_deletes_only_the_documents_of_its_source(sandbox, redis8_with, from_redis):
    """An import of a cluster relies on this: by then, its target may have newer documents from another shard."""
    source = redis8_with("FT.CREATE", "--repl-diskless-sync-delay", 0) if from_redis else sandbox.server()
    target = sandbox.server("--replica-read-only", "no")
    target.follow(source)
    target.run("HSET", "newer", "t", 1)
    replies(source.connect(), [("FT.CREATE", "i", "TEMPORARY", 1000, "SCHEMA", "t", "TAG"), ("HSET", "old", "t", 1),
                               ("FT.DROPINDEX", "i", "DD")])
    catch_up(source, target)
    assert sorted(target.run("KEYS", "*")) == ["mark", "newer"]


def test_redis_loads_a_base_of_commands(sandbox, redis8_with):
    redis8_with("FT.CREATE")  # skips the test; without the module, Redis would not start on this file
    options = ("--appendonly", "yes", "--dir", sandbox.folder)
    torc = define(sandbox.server(*options, "--aof-use-rdb-preamble", "no"))
    expected = described(torc)
    torc.run("BGREWRITEAOF")
    wait_until(lambda: any(b"_CREATEIFNX" in path.read_bytes() for path in sandbox.folder.glob("*/*.base.aof"))
               and not torc.info("persistence")["aof_rewrite_in_progress"], "the base is written")
    torc.stop()
    assert described(redis8_with("FT.CREATE", *options)) == expected


# --- Torc ---

def test_a_temporary_index_expires_with_its_documents(sandbox):
    primary, replica = sandbox.server("--appendonly", "yes"), sandbox.server()
    replica.follow(primary)
    define(primary).run("EVAL", "for i = 1, 200 do redis.call('HSET', 't:' .. i, 'n', i) end", 0)
    primary.run("FT.CREATE", "soon", "PREFIX", 1, "t:", "TEMPORARY", 1, "SCHEMA", "n", "NUMERIC")
    before = version(primary)
    wait_until(lambda: primary.run("DBSIZE") == replica.run("DBSIZE") == 2, "the documents are deleted")
    assert version(replica) == before and replica.run("FT._LIST") == ["brief", "full"]
    expected = described(replica)
    primary.stop()
    primary.start()
    assert version(primary) == before and described(primary) == expected


def test_verify_finds_other_definitions_on_a_replica(sandbox):
    primary, replica = define(sandbox.server()), sandbox.server("--replica-read-only", "no")
    replica.follow(primary)
    tool(sandbox, "torc-ctl", "--server", primary.address, "verify")
    replica.run("FT.ALIASDEL", "live")
    with pytest.raises(AssertionError, match="differs +the search definitions"):
        tool(sandbox, "torc-ctl", "--server", primary.address, "verify")
    tool(sandbox, "torc-ctl", "--yes", "--server", primary.address, "verify", "--repair")
    assert described(replica) == described(primary)


def test_many_documents_are_deleted_over_several_turns(sandbox):
    server, count = sandbox.server(), 20_000
    server.run("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    server.run("EVAL", "for i = 1, ARGV[1] do redis.call('HSET', i, 'n', i) end", 0, count)
    pipeline = server.client().pipeline(transaction=False)
    before, _, after, keys = pipeline.info("stats").execute_command("FT.DROPINDEX", "i", "DD").info("stats").dbsize().execute()
    assert keys == 0 and after["eventloop_cycles"] - before["eventloop_cycles"] > 2


def test_a_restore_counts_the_memory_of_indexes(sandbox):
    source, target, folder = sandbox.server(), sandbox.server(), sandbox.folder / "backup"
    source.run("FT.CREATE", "i", "SCHEMA", "t", "TAG")
    replies(source.connect(), [("HSET", i, "t", ",".join(f"{i}.{k}" for k in range(200))) for i in range(400)])
    tool(sandbox, "torc-ctl", "--server", source.address, "backup", folder)
    used, index_bytes = source.info("memory")["used_memory"], source.info("search")["search_used_memory_indexes"]
    target.run("CONFIG", "SET", "maxmemory", used - index_bytes // 2)
    with pytest.raises(AssertionError, match="(?s)would need about.*Nothing was changed"):
        tool(sandbox, "torc-ctl", "--yes", "--server", target.address, "restore", folder)
    target.run("CONFIG", "SET", "maxmemory", used + index_bytes // 4)
    tool(sandbox, "torc-ctl", "--yes", "--server", target.address, "restore", folder)


def test_an_import_follows_changes_into_all_shards(sandbox):
    source, deployment = sandbox.server(), start_shards(sandbox)
    importer = sandbox.spawn("ctl", sandbox.program("torc-ctl"), "--yes", "-s", deployment.sentinel_addresses(), "import",
                             source.address, "--quiet-for", 1)
    wait_until(lambda: "Following the source" in importer.log(), "the import follows")
    define(source)
    wait_until(lambda: all(version(server) == version(source) for server in deployment.servers), "all shards have the changes")
    importer.signal(signal.SIGUSR1)
    assert importer.wait() == 0, importer.log()


@pytest.mark.parametrize("kind", [pytest.param("second_release", marks=pytest.mark.soak), "redis7"])
def test_an_older_replica_gets_no_index(sandbox, request, kind):
    peer = request.getfixturevalue(kind)
    primary, old = define(sandbox.server()), sandbox.server(program=peer / "torc-server" if kind == "second_release" else peer.server)
    old.run("REPLICAOF", primary.host, primary.port)
    wait_until(lambda: "Upgrade the replica" in old.log(), "the sync is refused")
    primary.run("FLUSHALL")
    catch_up(primary, old)
    assert "Retrying with SYNC" not in old.log()
    with refused(old.address):
        define(primary)


def start_shards(sandbox):
    return Deployment(sandbox, {"one": 1, "two": 1}, sentinels=1, use_ctl=True, tolerant=True,
                      server_options=CLUSTER_MODE).start(replicate=False)


def test_a_move_carries_a_definition_that_changes_meanwhile(sandbox):
    deployment = start_shards(sandbox)
    source, target = deployment.primary("one"), deployment.primary("two")
    source.run("_FT._CREATEIFNX", "i", "PREFIX", 1, "{b}kept", "SCHEMA", "n", "NUMERIC")
    source.run("_FT._CREATEIFNX", "gone", "PREFIX", 1, "{b}gone", "SCHEMA", "n", "NUMERIC")
    source.run("EVAL", "for i = 1, 300 do for _, name in ipairs{'kept', 'gone'} do "
               "redis.call('HSET', KEYS[1] .. name .. i, 'n', i, 'pad', string.rep('x', 1000)) end end", 1, "{b}")
    start_move(deployment, "two", "0-8191", 300_000)
    wait_for_copy(target)
    source.run("_FT._ALTERIFNX", "i", "SCHEMA", "ADD", "m", "TAG")
    source.run("_FT._DROPINDEXIFX", "gone", "DD")
    wait_for_plan(deployment)
    wait_until(lambda: pairs(target.run("FT.INFO", "i"))["num_docs"] == 300, "the target has indexed the keys")
    assert len(target.run("FT.INFO", "i")[7]) == 2 and target.run("FT._LIST") == ["i"] and not target.run("KEYS", "{b}gone*")
    wait_until(lambda: version(source) == 0, "the shard without slots has dropped its definitions")


def test_indexes_are_in_the_metrics_and_the_view(sandbox):
    port = sandbox.port()
    server = define(sandbox.server("--metrics-port", port))
    server.run("FT.CREATE", 'a,"\n', "SCHEMA", "t", "NUMERIC")
    with contextlib.closing(http.client.HTTPConnection(server.host, port, timeout=60)) as connection:
        connection.request("GET", "/metrics")
        page = connection.getresponse().read().decode()
    assert 'torc_search_index_documents{index="full",db="0"} 1\n' in page
    assert 'torc_search_index_failures_total{index="a%2C%22%0A",db="0"} 1\n' in page
    rows = json.loads(tool(sandbox, "torc-ctl", "--json", "--server", server.address, "top"))["indexes"]["rows"]
    assert [(row["name"], row["documents"], row["building"]) for row in rows[1:]] == [("brief", 0, False), ("full", 1, False)]
