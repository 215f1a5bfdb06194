"""Compression of strings changes nothing but memory figures. A reference server that never compresses gets the same commands."""
import random

import pytest

from lib import ROUNDS, Deployment, ReplyError, wait_until
from lib.moves import start_move, wait_for_plan
from lib.sessions import session

COUNT = 12000  # enough data for a dictionary
FAR = 4102444800000  # a deadline in the year 2100
PERIOD_MS = 20  # a dictionary then lasts three minutes
OFF = ("--string-compression", "no")


def run_all(connection, commands):
    """The replies, with errors as their text."""
    replies = []
    for start in range(0, len(commands), 100):
        for words in commands[start:start + 100]:
            connection.send(*words)
        for _ in commands[start:start + 100]:
            try:
                replies.append(connection.read())
            except ReplyError as error:
                replies.append(str(error))
    return replies


@pytest.fixture(scope="module", name="sessions")
def sessions_fixture():
    """Every fiftieth is long enough to lie on the heap, or too long to be compressed."""
    rng = random.Random(1)
    return [session(rng) * (1 if i % 50 else rng.randrange(2, 10)) for i in range(COUNT)]


def store(server, values, db=0, prefix="s"):
    commands = [("SET", "%s%d" % (prefix, i), value, *(("PXAT", FAR) if i % 2 else ())) for i, value in enumerate(values)]
    assert set(run_all(server.connect(), [("SELECT", db), *commands])) == {b"OK"}


def start(sandbox, *options, period_ms=PERIOD_MS):
    server = sandbox.server(*options)
    server.run("DEBUG", "COMPRESSION-PERIOD", period_ms)
    return server


def figure(server, name):
    return server.info("memory")["compression_" + name]


def wait_for(server, name, value):
    wait_until(lambda: figure(server, name) == value, "compression_%s is %s" % (name, value))


def compressible(values):
    return sum(len(value) <= 4096 for value in values)


def compressed(sandbox, values, *options, **settings):
    server = start(sandbox, *options, **settings)
    store(server, values)
    wait_for(server, "strings", compressible(values))
    return server


def digest(server):
    return server.run("DEBUG", "DIGEST")


def reference_digest(sandbox, values):
    reference = sandbox.server(*OFF)
    store(reference, values)
    return digest(reference)


def random_command(rng, sessions):
    i = rng.randrange(COUNT)
    key, other, offset = "s%d" % i, "s%d" % rng.randrange(COUNT), rng.randrange(700)
    return rng.choice([
        ("GET", key), ("MGET", key, other), ("STRLEN", key), ("GETRANGE", key, offset, -3), ("DUMP", key), ("DIGEST", key),
        ("OBJECT", "ENCODING", key), ("TYPE", key), ("GETBIT", key, offset), ("BITCOUNT", key), ("BITPOS", key, 0, offset),
        ("BITFIELD_RO", key, "GET", "u16", offset), ("LCS", key, other, "LEN") if i % 20 == 1 else ("PEXPIRETIME", key),
        ("SORT", "ids", "BY", "s*", "ALPHA", "GET", "s*"), ("SORT", "ids", "BY", "s*"), ("DEBUG", "DIGEST-VALUE", key),
        ("EVAL", "return redis.sha1hex(redis.call('get', KEYS[1]) or '')", 1, key),
        ("INCR", key), ("INCRBYFLOAT", key, 1.5), ("PFCOUNT", key), ("PFADD", key, 1), ("LPUSH", key, 1),
        ("PEXPIREAT", key, FAR + offset), ("PERSIST", key), ("GETEX", key, "PXAT", FAR - offset), ("GETEX", key, "PERSIST"),
        ("RENAME", key, other), ("COPY", key, other, "REPLACE"), ("MOVE", key, 1), ("DEL", key), ("UNLINK", key), ("GETDEL", key),
        ("SET", key, rng.choice(sessions), "GET"), ("SET", key, offset), ("SET", key, "x" * 5000, "KEEPTTL"), ("GETSET", key, "v"),
        ("SET", key, "equal", "IFEQ", sessions[i]), ("DELEX", key, "IFEQ", sessions[i]), ("MSET", key, sessions[i], other, ""),
        ("APPEND", key, "tail"), ("SETRANGE", key, offset, "zz"), ("SETBIT", key, offset, 1),
        ("BITFIELD", key, "INCRBY", "u8", offset, 1), ("BITOP", "XOR", "s%d" % rng.randrange(COUNT), key, other, key)])


@pytest.mark.quick
def test_replies_and_snapshots_are_the_same(sandbox, sessions, rng):
    """While sweeps and snapshots run."""
    server, reference = compressed(sandbox, sessions), sandbox.server(*OFF)
    store(reference, sessions)
    connections = server.connect(), reference.connect()
    for connection in connections:
        connection.run("RPUSH", "ids", *range(0, 500, 25))
    for _ in range(3 * ROUNDS):
        commands = [random_command(rng, sessions) for _ in range(1500)]
        saved = digest(reference)
        server.run("BGSAVE")
        for words, ours, theirs in zip(commands, *(run_all(connection, commands) for connection in connections)):
            assert ours == theirs, words
        assert digest(server) == digest(reference)
        wait_until(lambda: not server.info("persistence")["rdb_bgsave_in_progress"], "the snapshot is written")
    server.kill()
    server.start()
    wait_until(lambda: not server.info("persistence")["loading"], "the snapshot is loaded")
    assert digest(server) == saved


def test_sessions_take_less_than_half_the_memory(sandbox, sessions):
    server, reference = compressed(sandbox, sessions), sandbox.server(*OFF)
    store(reference, sessions)
    memory = server.info("memory")
    assert memory["compression_state"] == "on"
    assert memory["compression_original_bytes"] == sum(len(value) for value in sessions if len(value) <= 4096)
    assert memory["compression_saved"] == memory["compression_original_bytes"] - memory["compression_stored_bytes"]
    assert memory["compression_stored_bytes"] < memory["compression_original_bytes"] / 3
    assert reference.info("memory")["used_memory"] - memory["used_memory"] > 0.8 * memory["compression_saved"]
    assert server.run("MEMORY", "USAGE", "s1") < reference.run("MEMORY", "USAGE", "s1") / 2


def test_compressing_is_no_write_and_a_sliding_ttl_does_not_decompress(sandbox, sessions):
    server = start(sandbox, *OFF)
    store(server, sessions)
    watcher, changes = server.connect(), server.info("persistence")["rdb_changes_since_last_save"]
    watcher.run("WATCH", "s1")
    server.run("CONFIG", "SET", "string-compression", "auto")
    wait_for(server, "strings", compressible(sessions))
    assert run_all(watcher, [("MULTI",), ("EXEC",)])[1] == []
    assert server.info("persistence")["rdb_changes_since_last_save"] == changes

    server.run("DEBUG", "COMPRESSION-PERIOD", 10**7)
    for words in (("EXPIRE", "s2", 1000), ("GETEX", "s3", "EX", 1000), ("PERSIST", "s5"), ("RENAME", "s4", "renamed"), ("GET", "s6")):
        watcher.run(*words)
        assert figure(server, "strings") == compressible(sessions), words
    watcher.run("SET", "s2", sessions[2])
    assert figure(server, "strings") == compressible(sessions) - 1


def test_a_hyperloglog_that_was_set_as_a_string_stays_plain(sandbox):
    """PFCOUNT would unpack it, also in a full server."""
    reference = sandbox.server(*OFF).connect()
    reference.run("PFADD", "h", *range(400))
    value = reference.run("GET", "h")
    server = start(sandbox)
    store(server, [value] * 100 + [b"x" + value] * COUNT)
    wait_for(server, "strings", COUNT)
    connection = server.connect()
    assert connection.run("PFCOUNT", "s1") == connection.run("PFCOUNT", "s2", "s3") == reference.run("PFCOUNT", "h")
    assert connection.run("PFADD", "s4", "new") == reference.run("PFADD", "h", "new")
    assert connection.run("GET", "s4")[16:] == reference.run("GET", "h")[16:]  # the header has a cached count
    assert figure(server, "strings") == COUNT


def test_full_sync_and_append_only_file(sandbox, sessions):
    expected = reference_digest(sandbox, sessions)
    primary, replica = compressed(sandbox, sessions), compressed(sandbox, sessions[::-1])
    replica.follow(primary)
    assert digest(replica) == expected
    wait_until(lambda: figure(replica, "trainings") > 1 and figure(replica, "dictionaries") == 1, "the old data's dictionary is gone")
    wait_for(replica, "strings", compressible(sessions))
    assert digest(replica) == expected

    for preamble in ("yes", "no"):
        server = compressed(sandbox, sessions, "--appendonly", "yes", "--aof-use-rdb-preamble", preamble)
        server.run("BGREWRITEAOF")
        wait_until(lambda s=server: not s.info("persistence")["aof_rewrite_in_progress"], "the file is rewritten")
        server.restart()
        wait_until(lambda s=server: not s.info("persistence")["loading"], "the file is loaded")
        assert digest(server) == expected


def test_slots_move(sandbox, sessions):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, tolerant=True,
                            server_options=("--cluster-enabled", "yes")).start(replicate=False)
    deployment.proxy.client().delete("probe")
    source, target, reference = deployment.primary("one"), deployment.primary("two"), sandbox.server(*OFF)
    for server in (source, reference):
        store(server, sessions, prefix="{b}")  # slot 3300
    for server in (source, target):
        server.run("DEBUG", "COMPRESSION-PERIOD", PERIOD_MS)
    wait_for(source, "strings", compressible(sessions))
    start_move(deployment, "two", "3300")
    wait_for_plan(deployment)
    assert digest(target) == digest(reference)
    wait_for(target, "strings", compressible(sessions))
    assert digest(target) == digest(reference)
    wait_for(source, "dictionaries", 0)


@pytest.mark.parametrize("persistence", ["snapshot", "append-only"])
def test_data_that_fits_only_compressed_survives_a_restart(sandbox, sessions, persistence):
    options = ("--appendonly", "yes") if persistence == "append-only" else ()
    server = start(sandbox, "--maxmemory", "20mb", "--maxmemory-policy", "allkeys-lru", *options)
    server.run("CONFIG", "SET", "maxmemory", 0)
    for prefix in "abcd":
        store(server, sessions, prefix=prefix)
    assert server.info("memory")["used_memory"] + figure(server, "saved") > 28 << 20
    expected = digest(server)
    busy = "aof_rewrite_in_progress" if options else "rdb_bgsave_in_progress"
    wait_until(lambda: not server.info("persistence")[busy], "no file is being written")
    server.run("BGREWRITEAOF" if options else "BGSAVE")
    wait_until(lambda: not server.info("persistence")[busy], "the file is written")
    server.restart()
    wait_until(lambda: not server.info("persistence")["loading"], "the file is loaded")
    assert server.info("memory")["used_memory_peak"] < 20 << 20
    assert digest(server) == expected


def shaped_records(rng, count):
    names = [rng.randbytes(6).hex() for _ in range(120)]
    return [",".join('"%s":%d' % (name, i * j % 3) for j, name in enumerate(names)) + str(i) for i in range(count)]


def wait_until_fitted(server):
    """Polling makes the server look for keys to evict."""
    wait_until(lambda: not server.info("persistence")["loading"], "the data is loaded")

    def fits():
        memory = server.info("memory")
        return memory["used_memory"] < memory["maxmemory"]

    wait_until(fits, "the data fits")
    assert server.info("stats")["evicted_keys"] == 0


@pytest.mark.parametrize("source", ["snapshot", "commands", "full sync"])
def test_loading_evicts_nothing_that_compression_can_keep(sandbox, rng, source):
    """Each database has another shape of record, and hashes that do not compress come last. Ordinary sweeps come too late."""
    limit = ("--maxmemory", "12mb", "--maxmemory-policy", "allkeys-lru")
    options = ("--appendonly", "yes", "--auto-aof-rewrite-percentage", 0) if source == "commands" else ()
    server = sandbox.server(*limit, *options)
    server.run("CONFIG", "SET", "maxmemory", 0)
    for db in range(4):
        store(server, shaped_records(rng, 3000), db=db)
    run_all(server.connect(), [("SELECT", 4), *(("HSET", i, "f", rng.randbytes(2000)) for i in range(1500))])
    expected = digest(server)
    if source == "full sync":
        primary, server = server, sandbox.server(*limit, "--replica-ignore-maxmemory", "no")
        server.follow(primary)
        server.run("REPLICAOF", "NO", "ONE")
    else:
        server.run("SAVE")
        server.restart()
    wait_until_fitted(server)
    assert digest(server) == expected


def test_data_that_does_not_fit_after_all_is_evicted(sandbox, rng):
    server = sandbox.server("--maxmemory", "6mb", "--maxmemory-policy", "allkeys-lru")
    server.run("CONFIG", "SET", "maxmemory", 0)
    store(server, [rng.randbytes(1000) for _ in range(COUNT)])
    server.run("SAVE")
    server.restart()
    wait_until(lambda: "The loaded data exceeds maxmemory" in server.log(), "the log warns")
    wait_until(lambda: (memory := server.info("memory"))["used_memory"] - memory["mem_not_counted_for_evict"] < 6.5 * 2**20,
               "keys are evicted")


def test_turning_it_off_brings_warnings_before_and_after_a_restart(sandbox, sessions):
    server = start(sandbox, "--maxmemory", "7mb", *OFF)
    server.run("CONFIG", "SET", "maxmemory", 0, "string-compression", "yes")
    store(server, sessions)
    wait_for(server, "strings", compressible(sessions))
    server.run("CONFIG", "SET", "maxmemory", "7mb", "string-compression", "no")
    wait_until(lambda: "can then evict keys" in server.log(), "the log warns beforehand")
    server.run("SAVE")
    server.restart()
    wait_until(lambda: "String compression is off. Raise maxmemory" in server.log(), "the log warns at the start")
    assert figure(server, "strings") == 0


def test_debug_object_does_not_show_compression(sandbox, sessions):
    assert b"serializedlength:%d " % len(sessions[1]) in compressed(sandbox, sessions).connect().run("DEBUG", "OBJECT", "s1")


def test_a_replica_that_is_short_of_memory_compresses_while_it_syncs(sandbox, sessions):
    """Its own sweeps never come, and the delay leaves time for the training."""
    primary = sandbox.server(*OFF)
    for prefix in "ab":
        store(primary, sessions, prefix=prefix)
    replica = start(sandbox, "--maxmemory", "12mb", "--key-load-delay", 100, period_ms=10**8)
    replica.follow(primary)
    assert figure(replica, "strings") > COUNT / 2
    assert digest(replica) == digest(primary)


def test_data_that_does_not_compress_is_left_alone(sandbox, sessions, rng):
    server = start(sandbox)
    store(server, sessions[:2000], prefix="few")
    assert figure(server, "state") == "too-little-data"
    server.run("FLUSHALL")
    store(server, [rng.randbytes(1000) for _ in range(COUNT)])
    wait_for(server, "state", "incompressible")
    assert (figure(server, "strings"), figure(server, "dictionaries")) == (0, 0)
    store(server, sessions)
    wait_until(lambda: figure(server, "strings") > 0.9 * COUNT, "the sessions are compressed")


def test_a_new_kind_of_data_gets_a_new_dictionary(sandbox, sessions):
    server = compressed(sandbox, sessions)
    others = [value.swapcase()[::-1] for value in sessions]
    store(server, others, prefix="other")

    def is_recompressed():
        memory = server.info("memory")
        return (memory["compression_strings"] == 2 * compressible(sessions) and memory["compression_dictionaries"] == 1 and
                memory["compression_stored_bytes"] < memory["compression_original_bytes"] * 0.4)

    wait_until(is_recompressed, "one dictionary compresses both kinds")
    assert run_all(server.connect(), [("GET", "s7"), ("GET", "other7")]) == [sessions[7], others[7]]


def test_an_old_dictionary_is_retired(sandbox, sessions):
    """Here too little data is left for another one, so the last string is decompressed."""
    server = compressed(sandbox, sessions)
    run_all(server.connect(), [("DEL", *("s%d" % i for i in range(2, COUNT)), "s0")])
    assert (figure(server, "strings"), figure(server, "dictionaries")) == (1, 1)
    server.run("DEBUG", "COMPRESSION-PERIOD", 1)
    wait_until(lambda: figure(server, "dictionaries") == 0, "the dictionary is gone", pause_s=0.1)
    assert server.connect().run("GET", "s1") == sessions[1]


def test_flushing_drops_the_dictionary(sandbox, sessions):
    server = compressed(sandbox, sessions)
    connection = server.connect()
    run_all(connection, [("SELECT", 1), ("SET", "k", "v"), ("FLUSHDB",), ("SELECT", 0), ("MOVE", "s1", 1)])
    assert figure(server, "state") == "on"  # it has nothing of that database
    connection.run("FLUSHDB", "ASYNC")
    wait_for(server, "dictionaries", 0)
    assert run_all(connection, [("SELECT", 1), ("GET", "s1")])[1] == sessions[1]

    store(server, sessions)
    wait_for(server, "state", "on")
    connection.run("FLUSHALL")
    wait_for(server, "dictionaries", 0)


def test_users_that_are_restricted_to_other_keys_turn_it_off(sandbox, sessions):
    server = compressed(sandbox, sessions)
    expected = digest(server)
    for rules, state in ((["+ping"], "on"), (["%R~*", "%W~a:*"], "on"), (["~a:*", "(~*)"], "on"), (["%W~*"], "restricted-users"),
                         (["~*", "db=1"], "restricted-users"), (["~a:*"], "restricted-users")):
        server.run("ACL", "SETUSER", "app", "reset", "on", *rules)
        assert figure(server, "state") == state, rules
    wait_for(server, "dictionaries", 0)
    assert figure(server, "strings") == 0 and "restricted to certain keys" in server.log()
    server.run("CONFIG", "SET", "string-compression", "yes")
    wait_for(server, "strings", compressible(sessions))
    assert digest(server) == expected


def test_turning_it_off_decompresses_as_far_as_memory_allows(sandbox, sessions):
    server = compressed(sandbox, sessions)
    expected = digest(server)
    server.run("CONFIG", "SET", "maxmemory", server.info("memory")["used_memory"] + (2 << 20), "maxmemory-policy", "allkeys-lru",
               "string-compression", "no")
    wait_until(lambda: "Raise maxmemory" in server.log(), "the log says that memory is short")
    assert figure(server, "state") == "off" and 0 < figure(server, "strings") < compressible(sessions)
    assert digest(server) == expected
    server.run("CONFIG", "SET", "maxmemory", 0)
    wait_for(server, "dictionaries", 0)
    assert digest(server) == expected
