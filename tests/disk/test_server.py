"""One server with values on disk: its options, which values stay in memory, its space, and a disk that is full or slow."""
import concurrent.futures
import hashlib
import pathlib
import resource
import subprocess
import threading

import pytest
import redis
from lib import GROUP, TIMEOUT_S, Deployment, ReplyError, succeeds, wait_until
from lib.shards import assert_shards_were_crossed, start_shards

MB = 1 << 20
SEGMENT_BYTES = 256 << 10
SMALL = ("--maxmemory", "8mb", "--disk-segment-bytes", SEGMENT_BYTES)
KEYS = 30000


def value(number, version=0):
    return hashlib.shake_128(b"%d %d" % (number, version)).digest(1000)


def batches(numbers):
    numbers = list(numbers)
    return (numbers[at:at + 100] for at in range(0, len(numbers), 100))


def fill(client, numbers=range(KEYS), version=0):
    for batch in batches(numbers):
        client.mset({"k%d" % n: value(n, version) for n in batch})


def assert_values(client, numbers=range(KEYS), version=0):
    for batch in batches(numbers):
        assert client.mget("k%d" % n for n in batch) == [value(n, version) for n in batch]


def fill_until_refused(client):
    """Returns the number of keys that were written."""
    for batch in batches(range(20 * KEYS)):
        try:
            fill(client, batch)
        except redis.ResponseError as error:
            assert "maxmemory" in str(error)
            return batch[0]
    raise AssertionError("no write was refused")


def field(client, name):
    return client.info("everything")[name]


def values_file(server):
    paths = pathlib.Path("/proc/%d/fd" % server.pid).iterdir()
    return next((path for path in paths if "torc-values" in str(path.resolve())), None)


def allocated_bytes(server):
    return values_file(server).stat().st_blocks * 512


def stalling_server(sandbox, *options):
    library = sandbox.preload_library(pathlib.Path(__file__).with_name("stalled_disk.c"))
    server = sandbox.server(*options, env={"LD_PRELOAD": library}, start=False)
    server.engine = "epoll"
    server.start()
    for sign in ("reads-stall", "writes-stall"):
        sandbox.on_close((server.folder / sign).unlink, True)
    return server


@pytest.mark.parametrize("engine", [pytest.param("auto", marks=pytest.mark.quick), "epoll"])
def test_whole_life(sandbox, engine):
    """Turned on at run time, lowered, and turned off. A limit that is too low is refused."""
    sandbox.engine = engine
    server = sandbox.server(*SMALL, "--maxmemory-policy", "allkeys-lru")
    client = server.client()
    assert "maxdisk" not in client.info("memory") and not values_file(server)
    client.config_set("maxdisk", "100mb")
    fill(client)
    assert_values(client)
    assert values_file(server).stat().st_mode & 0o777 == 0o600 and not list(server.folder.iterdir())
    for limit in ("16mb", 0):
        with pytest.raises(redis.ResponseError, match="Raise maxmemory first"):
            client.config_set("maxdisk", limit)
    assert field(client, "maxdisk") == 100 * MB

    client.execute_command("CONFIG", "SET", "maxmemory", "32mb", "maxdisk", "16mb")
    wait_until(lambda: values_file(server).stat().st_size <= 16 * MB, "the file has shrunk")
    assert_values(client)
    client.execute_command("CONFIG", "SET", "maxmemory", "64mb", "maxdisk", 0)
    wait_until(lambda: field(client, "disk_status") == "off", "all values are back")
    assert_values(client)
    assert [field(client, name) for name in ("disk_keys", "evicted_keys", "disk_blocking_reads")] == [0, 0, 0]
    assert not values_file(server)


def test_lower_maxdisk_compacts_the_file_within_maxmemory(sandbox):
    """Every segment is more than half full, so none is free below the new limit."""
    server = sandbox.server(*SMALL, "--maxmemory", "12mb", "--maxdisk", "300mb")
    client, kept = server.client(), [n for n in range(4 * KEYS) if n % 5 > 1]
    fill(client, range(4 * KEYS))
    for batch in batches(n for n in range(4 * KEYS) if n % 5 <= 1):
        client.delete(*("k%d" % n for n in batch))
    peak = field(client, "used_memory_peak")
    client.config_set("maxdisk", "94mb")
    wait_until(lambda: values_file(server).stat().st_size <= 94 * MB, "the file has shrunk")
    assert field(client, "used_memory_peak") < peak + 4 * MB
    assert_values(client, kept)


@pytest.mark.parametrize("option", ["maxdisk", "maxmemory"])
def test_lowest_accepted_limits_cost_no_key(sandbox, option):
    """Four of these values fill a segment to four fifths."""
    client = sandbox.server(*SMALL, "--maxdisk", "200mb", "--maxmemory-policy", "allkeys-lru").client()
    for n in range(600):
        client.set(n, value(n) * 53)
    others = ("maxdisk", 0) if option == "maxmemory" else ()
    assert any(succeeds(client.config_set, option, "%dmb" % size, *others) for size in range(20, 100))
    wait_until(lambda: field(client, "disk_status") != "shrinking", "the file has shrunk")
    assert all(client.get(n) == value(n) * 53 for n in range(600)) and client.dbsize() == 600


def test_reads_of_large_strings_from_a_nearly_full_file_cost_no_key(sandbox):
    client = sandbox.server("--maxmemory", "32mb", "--maxdisk", "400mb", "--maxmemory-policy", "allkeys-lru").client()
    pipeline = client.pipeline(transaction=False)
    for n in range(151):
        client.set(n, value(n) * 1040)
        pipeline.get(n)
    assert any(succeeds(client.config_set, "maxdisk", "%dmb" % size) for size in range(100, 200))
    assert all(pipeline.execute()) and client.dbsize() == 151


def test_bad_options_are_refused(sandbox):
    other = sandbox.folder / "other"
    server = sandbox.server("--enable-protected-configs", "yes", "--disk-dir", other)
    client = server.client()
    with pytest.raises(redis.ResponseError, match="Create that folder"):
        client.config_set("maxdisk", "1gb")
    other.mkdir()
    with pytest.raises(redis.ResponseError, match="maxdisk must be 0, or between"):
        client.config_set("maxdisk", "1mb")
    client.config_set("maxdisk", "1gb")
    assert str(values_file(server).resolve()).startswith(str(other))
    with pytest.raises(redis.ResponseError, match="set maxdisk to 0 first"):
        client.config_set("disk-dir", str(sandbox.folder))

    server.stop()
    other.rmdir()
    done = subprocess.run([str(word) for word in server.command() + ["--maxdisk", "1gb"]], capture_output=True, text=True,
                          timeout=TIMEOUT_S, check=False)
    assert done.returncode == 1 and "Create that folder" in done.stdout


@pytest.mark.parametrize("policy", ["noeviction", "allkeys-lfu"])
@pytest.mark.parametrize("flood", ["reads", "dumps", "snapshot", "writes"])
def test_hot_values_stay(sandbox, policy, flood):
    """The hot keys take a quarter of the memory, and are not read during the flood."""
    client = sandbox.server(*SMALL, "--maxdisk", "200mb", "--maxmemory-policy", policy, "--lfu-log-factor", 1).client()
    hot = range(0, KEYS, 20)

    def fetches_of_hot_keys():
        before = field(client, "disk_fetched_values")
        assert_values(client, hot)
        return field(client, "disk_fetched_values") - before

    fill(client)
    wait_until(lambda: fetches_of_hot_keys() == 0 and client.object("freq" if "lfu" in policy else "idletime", "k1") > 2,
               "the hot values are in memory, and the others are older")
    wait_until(lambda: "lfu" in policy or client.object("idletime", "k%d" % hot[-1]) > 0, "a further use falls into a later second")
    for _ in range(5):
        assert_values(client, hot)
    if flood == "reads":
        assert_values(client, (n for n in range(KEYS) if n % 20))
    elif flood == "dumps":
        assert all(client.dump("k%d" % n) for n in range(KEYS) if n % 20)
    elif flood == "snapshot":
        client.save()
    else:
        fill(client, range(KEYS, 2 * KEYS))
    assert fetches_of_hot_keys() < len(hot) / 10


def test_reading_writes_nothing(sandbox):
    client = sandbox.server(*SMALL, "--maxdisk", "200mb").client()
    fill(client)
    assert_values(client)
    before = field(client, "disk_written_bytes")
    assert_values(client)
    assert field(client, "disk_written_bytes") - before < KEYS * 1000 / 4


DECLINES = {
    "deleted": lambda client, numbers: client.delete(*("k%d" % n for n in numbers)),
    "expired": lambda client, numbers: client.eval("for _, k in ipairs(KEYS) do redis.call('PEXPIRE', k, 1) end", len(numbers),
                                                   *("k%d" % n for n in numbers)),
    "shrunk": lambda client, numbers: client.mset({"k%d" % n: "short" for n in numbers}),
}


@pytest.mark.parametrize("decline", DECLINES)
def test_space_returns(sandbox, decline):
    """Nine values of ten go, spread over the whole file. Then the rest do."""
    server = sandbox.server(*SMALL, "--maxdisk", "200mb")
    client = server.client()
    fill(client)
    full = allocated_bytes(server)
    for batch in batches(n for n in range(KEYS) if n % 10):
        DECLINES[decline](client, batch)
    wait_until(lambda: allocated_bytes(server) < full / 3, "the space has returned")
    assert_values(client, range(0, KEYS, 10))
    client.flushall()
    wait_until(lambda: allocated_bytes(server) <= SEGMENT_BYTES, "the file is empty")


def test_fields_expire_in_cold_hashes(sandbox):
    """Four times the memory expires within moments. Every tenth hash keeps a field."""
    primary, replica = (sandbox.server(*SMALL, "--maxdisk", "200mb") for _ in range(2))
    replica.follow(primary)
    client, deadline_ms = primary.client(), 4102444800000  # the year 2100

    def for_all(*command):
        for batch in batches(range(KEYS)):
            pipeline = client.pipeline(transaction=False)
            for n in batch:
                pipeline.execute_command(command[0], "k%d" % n, *(word(n) if callable(word) else word for word in command[1:]))
            pipeline.execute()

    for_all("HSETEX", "PXAT", deadline_ms, "FIELDS", 1, "brief", value)
    for n in range(0, KEYS, 10):
        client.hset("k%d" % n, "lasting", value(n, 1))
    assert field(client, "disk_keys") > KEYS / 2
    assert client.execute_command("HPEXPIRETIME", "k1", "FIELDS", 1, "brief") == [deadline_ms]
    for_all("HEXPIRE", 5, "FIELDS", 1, "brief")
    wait_until(lambda: field(client, "expired_subkeys") == KEYS and replica.client().dbsize() == KEYS / 10, "all have expired")
    for reader in client, replica.client():
        assert all(reader.hgetall("k%d" % n) == {b"lasting": value(n, 1)} for n in range(0, KEYS, 10))
        assert field(reader, "used_memory_peak") < 28 * MB and field(reader, "disk_blocking_reads") == 0


@pytest.mark.parametrize("active_expiry", [0, 1])
def test_hashes_with_brief_fields_leave_memory(sandbox, active_expiry):
    """That holds while such a field lives, once it has expired, and while the AOF is loaded."""
    server = sandbox.server(*SMALL, "--maxdisk", "200mb", "--maxmemory-policy", "allkeys-lru", "--appendonly", "yes",
                            "--auto-aof-rewrite-percentage", 0)
    client, keys = server.client(), ["k%d" % n for n in range(4000)]
    client.execute_command("DEBUG", "SET-ACTIVE-EXPIRE", active_expiry)
    for n, key in enumerate(keys):
        client.pipeline().hset(key, "body", value(n) * 10).execute_command("HSETEX", key, "PX", 500, "FIELDS", 1, "lock", 1).execute()
    assert client.exists(*keys) == len(keys) and field(client, "used_memory_peak") < 28 * MB
    server.stop()
    client = server.start().client()
    wait_until(lambda: all(client.hkeys(key) == [b"body"] for key in keys), "only the brief fields have gone")
    assert field(client, "used_memory_peak") < 28 * MB


@pytest.mark.parametrize("shards", [1, 2])
def test_cold_hash_is_absent_once_its_fields_have_expired(sandbox, shards):
    deployment = start_shards(sandbox, shards, ("--maxdisk", "1gb", "--disk-spill-all", "yes"))
    client, keys = deployment.proxy.client(), ["k%d" % n for n in range(20)]
    servers = [server.client() for server in deployment.servers]
    for server in servers:
        server.execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    for key in keys:
        client.execute_command("HSETEX", key, "PX", 100, "FIELDS", 1, "item", TEXT)
    wait_until(lambda: sum(field(server, "disk_keys") for server in servers) == len(keys), "all values are on disk")
    wait_until(lambda: client.exists(*keys[10:]) == 0, "the later keys are absent")
    assert client.delete(*keys[:10]) == 0


def test_overwrites_stay_below_maxdisk(sandbox, rng):
    server = sandbox.server(*SMALL, "--maxdisk", "36mb")
    client = server.client()
    for version in range(4):
        for batch in batches(rng.sample(range(KEYS), KEYS)):
            fill(client, batch, version)
            assert values_file(server).stat().st_size <= 36 * MB
    assert_values(client, version=3)
    assert field(client, "disk_cleaned_bytes") > 0


@pytest.mark.parametrize("policy", ["allkeys-lru", "noeviction"])
def test_old_values_of_a_snapshot_cost_no_key(sandbox, rng, policy):
    server = sandbox.server(*SMALL, "--maxdisk", "42mb", "--maxmemory-policy", policy, "--rdb-key-save-delay", 2000, "--save", "")
    client = server.client()
    for n in range(1400):
        client.set(n, value(n) * 20)
    client.bgsave()
    for n in rng.sample(range(1400), 1400):
        client.set(n, value(n, 1) * 20)
    assert all(client.get(n) == value(n, 1) * 20 for n in range(1400)) and field(client, "used_memory_peak") < 16 * MB
    wait_until(lambda: not field(client, "rdb_bgsave_in_progress"), "the snapshot has ended")
    server.kill()
    client = server.start().client()
    assert all(client.get(n) == value(n) * 20 for n in range(1400))


@pytest.mark.parametrize("policy", ["allkeys-lru", "noeviction"])
def test_reads_of_a_slow_snapshot_keep_no_segment_from_the_cleaner(sandbox, rng, policy):
    """The snapshot reads more old values ahead than the file has segments."""
    server = sandbox.server(*SMALL, "--disk-segment-bytes", MB, "--maxdisk", "42mb", "--maxmemory-policy", policy,
                            "--rdb-key-save-delay", 3000, "--save", "")
    client = server.client()
    for n in range(1400):
        client.set(n, value(n) * 20)
    client.bgsave()
    pipeline = client.pipeline(transaction=False)
    for n in rng.sample(range(1400), 1400):
        if len(pipeline.set(n, value(n, 1) * 20)) == 20:
            pipeline.execute()
    assert all(client.get(n) == value(n, 1) * 20 for n in range(1400))
    wait_until(lambda: not field(client, "rdb_bgsave_in_progress"), "the snapshot has ended")
    server.kill()
    client = server.start().client()
    assert all(client.get(n) == value(n) * 20 for n in range(1400))


@pytest.mark.parametrize("flushes", [False, True])
def test_stalled_snapshot_gives_its_space_to_writers(sandbox, flushes):
    server = sandbox.server(*SMALL, "--maxdisk", "42mb", "--rdb-key-save-delay", 1000000000, "--save", "")
    client = server.client()
    fill(client)
    client.bgsave()
    if flushes:
        client.flushdb()
    fill(client, version=1)
    assert_values(client, version=1)
    assert ("flushed keys" if flushes else "its old values") + " fill maxdisk" in server.log()


def test_full_file_refuses_or_evicts_as_the_policy_says(sandbox):
    client = sandbox.server(*SMALL, "--maxdisk", "16mb").client()
    written = fill_until_refused(client)
    state = client.info("memory")
    assert state["disk_status"] == "full" and state["disk_used_bytes"] > 0.98 * state["disk_capacity_bytes"]
    assert_values(client, range(written))
    assert field(client, "used_memory") - field(client, "mem_not_counted_for_evict") < 10 * MB
    client.config_set("maxmemory-policy", "allkeys-lru")
    fill(client, range(written, written + KEYS))
    assert field(client, "evicted_keys") > 0 and client.dbsize() > 0.8 * written


def test_failing_disk_refuses_writes_and_loses_nothing(sandbox):
    server = sandbox.server(*SMALL, "--maxdisk", "200mb", "--maxmemory-policy", "allkeys-lru")
    client = server.client()
    resource.prlimit(server.pid, resource.RLIMIT_FSIZE, (10 * MB, resource.RLIM_INFINITY))
    written = fill_until_refused(client)
    assert field(client, "disk_status") == "failing"
    wait_until(lambda: not succeeds(client.append, "more", "x" * 10000) and "cannot write" in str(field(client, "not_ready_reason")), "it is not ready")
    assert_values(client, range(written))
    assert field(client, "used_memory") - field(client, "mem_not_counted_for_evict") < 10 * MB
    resource.prlimit(server.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    wait_until(lambda: field(client, "disk_status") == "ok" and succeeds(client.set, "again", 1), "the disk takes writes again")
    fill(client, range(written, KEYS))
    assert_values(client)
    assert field(client, "evicted_keys") == 0


@pytest.mark.parametrize("kind", ["tmpfs", "ramfs"])
def test_file_system_in_memory_is_warned_of_while_it_is_in_use(sandbox, network, kind):
    server = sandbox.server(start=False)
    network.mount_small_disk(server, kind=kind)
    client = server.start().client()
    assert "is in memory" not in server.log()
    client.config_set("maxdisk", "100mb")
    assert field(client, "disk_in_memory") == 1 and "is in memory" in server.log()
    client.config_set("maxdisk", 0)
    wait_until(lambda: field(client, "disk_in_memory") == 0, "the file is closed")


def test_file_system_without_direct_io(sandbox, network):
    server = sandbox.server(*SMALL, "--maxdisk", "100mb", start=False)
    network.mount_small_disk(server, kind="ramfs")
    client = server.start().client()
    fill(client)
    assert_values(client)
    assert field(client, "disk_direct_io") == 0 and "refuses O_DIRECT" in server.log_tail(50)


def test_stalled_writes_hold_only_writers(sandbox):
    server = stalling_server(sandbox, *SMALL, "--maxdisk", "200mb")
    client = server.client()
    fill(client)
    (server.folder / "writes-stall").touch()
    writer = threading.Thread(target=fill, args=(server.client(), range(KEYS, 2 * KEYS)))
    writer.start()
    wait_until(lambda: field(client, "blocked_clients") == 1, "the writer waits")
    assert_values(client, range(100))
    (server.folder / "writes-stall").unlink()
    writer.join()
    assert_values(client, range(2 * KEYS))


def test_write_whose_value_was_read_is_not_starved_by_a_later_writer(sandbox):
    server = stalling_server(sandbox, *SMALL, "--maxdisk", "200mb")
    client, appender = server.client(), server.connect()
    fill(client)
    for sign in ("reads-stall", "writes-stall"):
        (server.folder / sign).touch()
    appender.send("APPEND", "k0", "x")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(fill, server.client(), range(KEYS, 2 * KEYS))
        wait_until(lambda: field(client, "blocked_clients") == 1, "the later writer waits")
        (server.folder / "reads-stall").unlink()
        assert appender.read() == 1001
        (server.folder / "writes-stall").unlink()
        writing.result()


UNDECLARED = "redis.call('INCR', 'runs') return redis.call('GET', 'cold:' .. redis.call('HGET', 'cold:hash', 'next'))"
TEXT = b"x" * 100
WAITERS = {
    "GET": ([("GET", "cold:1")], TEXT),
    "MGET": ([("MGET", "cold:1", "cold:2")], [TEXT, TEXT]),
    "a write": ([("APPEND", "cold:1", "y")], 101),
    "MULTI": ([("MULTI",), ("HGET", "cold:hash", "next"), ("GET", "cold:2"), ("EXEC",)], [b"1", TEXT]),
    "a declared key": ([("EVAL", "return redis.call('GET', KEYS[1])", 1, "cold:1")], TEXT),
    "undeclared keys": ([("EVAL", UNDECLARED, 0), ("GET", "runs")], b"1"),
    "a function": ([("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() %s end)" % UNDECLARED),
                    ("FCALL", "f", 0)], TEXT),
    "a function that keeps a C function": ([("FUNCTION", "LOAD", "#!lua name=l\nlocal decode redis.register_function('f', function(_, args)"
                                             " decode = cjson.decode if args[1] then %s end end)" % UNDECLARED),
                                            ("FCALL", "f", 0), ("FCALL", "f", 0, "read")], TEXT),
    "a script in MULTI": ([("MULTI",), ("EVAL", UNDECLARED, 0), ("EXEC",)], [TEXT]),
    "a script after WATCH": ([("WATCH", "hot"), ("MULTI",), ("EVAL", UNDECLARED, 0), ("EXEC",)], [TEXT]),
    "SORT's patterns": ([("RPUSH", "ids", 2, 1), ("SORT", "ids", "GET", "cold:*")], [TEXT, TEXT]),
    "SORT in MULTI": ([("MULTI",), ("RPUSH", "ids", 2, 1), ("SORT", "ids", "GET", "cold:*", "STORE", "to"), ("LRANGE", "to", 0, -1), ("EXEC",)],
                      [2, 2, [TEXT, TEXT]]),
    "SORT without slices": ([("DEBUG", "SLICES", "NONE"), ("RPUSH", "ids", 2, 1), ("SORT", "ids", "GET", "cold:*", "STORE", "to"),
                             ("LRANGE", "to", 0, -1)], [TEXT, TEXT]),
    "a new index in MULTI": ([("MULTI",), ("FT.CREATE", "i", "PREFIX", 1, "cold:", "SCHEMA", "next", "NUMERIC"), ("EXEC",)], [b"OK"]),
    "a script after its query": ([("FT.CREATE", "i", "PREFIX", 1, "none:", "SCHEMA", "next", "NUMERIC"),
                                  ("EVAL", "redis.call('FT.SEARCH', 'i', '*') " + UNDECLARED, 0)], TEXT),
    "BLPOP": ([("BLPOP", "cold:list", 0)], [b"cold:list", TEXT]),
    "a new index": ([("FT.CREATE", "i", "PREFIX", 1, "cold:", "SCHEMA", "next", "NUMERIC")], b"OK"),
}


def with_cold_keys(server, client):
    client.mset({"cold:1": TEXT, "cold:2": TEXT, "cold:other": TEXT})
    client.hset("cold:hash", mapping={"next": 1, "text": TEXT})
    client.rpush("cold:list", TEXT, TEXT)
    direct = server.client()
    direct.config_set("disk-spill-all", "yes")
    wait_until(lambda: field(direct, "disk_keys") >= 5 and field(direct, "disk_written_bytes") and field(direct, "disk_buffer_bytes") == 0,
               "all values are on disk")
    direct.config_set("disk-spill-all", "no")
    (server.folder / "reads-stall").touch()


@pytest.mark.parametrize("waiter", WAITERS)
def test_stalled_read_delays_no_other_client(sandbox, waiter):
    server = stalling_server(sandbox, "--maxdisk", "100mb")
    client, connection = server.client(), server.connect()
    with_cold_keys(server, client)
    requests, last_reply = WAITERS[waiter]
    for request in requests:
        connection.send(*request)
    wait_until(lambda: field(client, "disk_reads"), "a read has begun")
    assert client.set("other", 1) and client.type("cold:other") == b"string" and client.ttl("cold:other") == -1
    (server.folder / "reads-stall").unlink()
    assert [connection.read() for _ in requests][-1] == last_reply
    assert field(client, "disk_blocking_reads") == 0


CREATE, SEARCH = ("FT.CREATE", "i", "PREFIX", 1, "cold:", "SCHEMA", "next", "TAG"), ("FT.SEARCH", "i", "*", "NOCONTENT")
# Commands that need all documents, and how their replies begin.
INDEX_READERS = {SEARCH: "[1, b'cold:hash']", ("FT.TAGVALS", "i", "next"): "[b'1']", ("FT.DROPINDEX", "i", "DD"): "b'OK'",
                 ("FT.AGGREGATE", "i", "*", "LOAD", 1, "next", "WITHCURSOR"): "[[1, [b'next', b'1']]"}
# The reply to the last request is 1, the command's reply, and 2.
ATOMIC = {"MULTI": lambda command: [("MULTI",), ("INCR", "runs"), command, ("INCR", "runs"), ("EXEC",)],
          "script": lambda command: [("EVAL", "return {redis.call('INCR', 'runs'), redis.pcall(unpack(ARGV)), redis.call('INCR', 'runs')}",
                                      0, *command)]}


@pytest.mark.parametrize("form", ATOMIC)
@pytest.mark.parametrize("command", INDEX_READERS, ids=lambda command: command[0])
def test_atomic_request_waits_for_its_index(sandbox, command, form):
    server = stalling_server(sandbox, "--maxdisk", "100mb", "--search-timeout", 0)
    client, connection, requests = server.client(), server.connect(), ATOMIC[form](command)
    with_cold_keys(server, client)
    client.execute_command(*CREATE)
    for request in requests:
        connection.send(*request)
    wait_until(lambda: "waiting_for_hold" in client.info("clients"), "the request waits")
    assert client.set("other", 1)
    (server.folder / "reads-stall").unlink()
    before, reply, after = [connection.read() for _ in requests][-1]
    assert (before, after, field(client, "disk_blocking_reads")) == (1, 2, 0) and repr(reply).startswith(INDEX_READERS[command])


def test_atomic_query_keeps_its_time_limit(sandbox):
    server = stalling_server(sandbox, "--maxdisk", "100mb", "--search-timeout", 0)
    client = server.client()
    with_cold_keys(server, client)
    client.execute_command(*CREATE)
    runs, error = client.pipeline().incr("runs").execute_command(*SEARCH, "TIMEOUT", 20).execute(raise_on_error=False)
    assert runs == 1 and "still being built" in str(error)


@pytest.mark.parametrize("form", ATOMIC)
def test_atomic_query_across_shards_waits_for_its_index(sandbox, form):
    deployment = start_shards(sandbox, 2, ("--maxdisk", "100mb", "--disk-spill-all", "yes"))
    connection, requests = deployment.proxy.connect(), ATOMIC[form]((*SEARCH, "LIMIT", 0, 0))
    for n in range(20):
        connection.run("HSET", "cold:%d" % n, "next", n, "text", TEXT)
    for server in deployment.servers:
        wait_until(lambda s=server: field(s.client(), "disk_keys") and not field(s.client(), "disk_buffer_bytes"), "its values are on disk")
        server.run("DEBUG", "PAUSE-CRON", 1)
    connection.run(*CREATE)
    with pytest.raises(ReplyError, match="TRYAGAIN The index is still being built"):
        for request in requests:
            connection.run(*request)
    for server in deployment.servers:
        server.run("DEBUG", "PAUSE-CRON", 0)
    assert connection.run(*SEARCH, "LIMIT", 0, 0) == [20] and [connection.run(*request) for request in requests][-1] == [1, [20], 2]
    assert not any(field(server.client(), "disk_blocking_reads") for server in deployment.servers)


def test_sort_on_a_replica_delays_no_other_client(sandbox):
    """That holds for a client's SORT, and for the result of the primary's."""
    primary, replica = sandbox.server("--maxdisk", "100mb"), stalling_server(sandbox, "--maxdisk", "100mb")
    replica.follow(primary)
    writer, client, connection = primary.client(), replica.client(), replica.connect()
    writer.rpush("ids", 2, 1)
    with_cold_keys(replica, writer)
    writer.sort("ids", get="cold:*", store="to")
    wait_until(lambda: client.lrange("to", 0, -1) == [TEXT, TEXT], "the replica has the result")
    connection.send("SORT_RO", "ids", "GET", "cold:*")
    wait_until(lambda: field(client, "blocked_clients"), "the request waits")
    (replica.folder / "reads-stall").unlink()
    assert connection.read() == [TEXT, TEXT] and field(client, "disk_blocking_reads") == 0


@pytest.mark.fixed_slots
def test_commands_across_shards_read_no_needless_value(sandbox):
    deployment = start_shards(sandbox, 2, ("--maxdisk", "100mb", "--disk-spill-all", "yes"))
    client, keys = deployment.proxy.client(), ["k%d" % n for n in range(20)]

    def total(name):
        return sum(field(server.client(), name) for server in deployment.servers)

    def expire_all():
        transaction = client.pipeline()
        for key in keys:
            transaction.expire(key, 1000)
        return sum(transaction.execute())

    for request, reply in ((lambda: client.mset(dict.fromkeys(keys, TEXT)), True), (expire_all, 20),
                           (lambda: client.exists(*keys), 20), (lambda: client.delete(*keys), 20)):
        fill(client, range(20))
        wait_until(lambda: total("disk_keys") == 20, "all values are on disk")
        assert request() == reply and total("disk_fetched_values") == 0
    assert_shards_were_crossed(deployment)


@pytest.mark.parametrize("tags", ["a", "b", "ab"])
def test_script_across_shards_goes_through_more_keys_than_fit(sandbox, tags):
    deployment = start_shards(sandbox, 2, (*SMALL, "--maxdisk", "200mb", "--maxmemory-policy", "allkeys-lru"))
    client, lists = deployment.proxy.client(), ["{a}", "{b}"]
    keys = ["{%s}%d" % (tag, n) for tag in tags for n in range(300)]
    fill(client, range(100))
    client.sadd("{a}", *keys)
    client.sadd("{b}", *keys)
    for key in keys:
        client.set(key, value(0) * 100)
    each = "local n = 0 for i = 3, #KEYS do n = n + redis.call(%s) end return n"
    assert client.eval(each % "'EXPIRE', KEYS[i], 1000", 2 + len(keys), *lists, *keys) == len(keys)
    assert all(client.ttl(key) > 0 and client.strlen(key) == 100000 for key in keys)
    replace = "for i = 3, #KEYS, 2 do redis.call('DEL', KEYS[i]) redis.call('RPUSH', KEYS[i], i) end"
    fetched = sum(field(server.client(), "disk_fetched_values") for server in deployment.servers)
    client.eval(replace, 2 + len(keys), *lists, *keys)
    assert sum(field(server.client(), "disk_fetched_values") for server in deployment.servers) < fetched + 50
    assert client.lrange(keys[200], 0, -1) == [b"203"]
    clear = ("local keys = redis.call('SMEMBERS', KEYS[1]) redis.call('SREM', KEYS[1], unpack(keys)) "
             "redis.call('SREM', KEYS[2], unpack(keys)) return redis.call('DEL', unpack(keys))")
    assert client.eval(clear, 2, *lists) == len(keys) and client.dbsize() == 100
    for server in deployment.servers:
        assert field(server.client(), "used_memory_peak") < 20 * MB and field(server.client(), "disk_blocking_reads") == 0


def test_writer_of_a_watched_key_waits_behind_a_script(sandbox):
    server = stalling_server(sandbox, "--maxdisk", "100mb")
    client, connection = server.client(), server.connect()
    with_cold_keys(server, client)
    requests, _ = WAITERS["a script after WATCH"]
    for request in requests:
        connection.send(*request)
    wait_until(lambda: field(client, "disk_reads"), "a read has begun")
    writer = server.connect()
    writer.send("SET", "hot", "changed")
    wait_until(lambda: field(client, "blocked_clients") == 2, "the later write waits")
    (server.folder / "reads-stall").unlink()
    assert [connection.read() for _ in requests][-1] == [TEXT] and writer.read() == b"OK"


def test_stalled_read_delays_no_other_client_of_a_proxy(sandbox):
    deployment = Deployment(sandbox, {GROUP: 1}, sentinels=1, tolerant=True, server_options=("--maxdisk", "100mb"))
    server = deployment.servers[0]
    server.engine = "epoll"
    server.env = {"LD_PRELOAD": sandbox.preload_library(pathlib.Path(__file__).with_name("stalled_disk.c"))}
    deployment.start()
    sandbox.on_close((server.folder / "reads-stall").unlink, True)
    client, connection = deployment.proxy.client(), deployment.proxy.connect()
    with_cold_keys(server, client)
    connection.send("GET", "cold:1")
    wait_until(lambda: field(server.client(), "disk_reads"), "the read has begun")
    assert [deployment.proxy.client().incr("hot") for _ in range(20)] == list(range(1, 21))
    (server.folder / "reads-stall").unlink()
    assert connection.read() == TEXT


def test_client_that_waits_for_the_disk_is_not_listed_as_blocked(sandbox):
    """A proxy would drop the commands behind its pop if that client left."""
    server = stalling_server(sandbox, "--maxdisk", "100mb")
    client = server.client()
    with_cold_keys(server, client)
    server.connect().send("BLPOP", "cold:list", 0)
    wait_until(lambda: field(client, "disk_reads"), "the read has begun")
    assert {listed["flags"] for listed in client.client_list()} == {"N"}


def test_index_over_cold_keys_is_complete(sandbox):
    client = sandbox.server(*SMALL, "--maxdisk", "200mb").client()
    for n in range(1000):
        client.hset("doc:%d" % n, mapping={"n": n, "body": value(n)})
    fill(client)
    client.execute_command("FT.CREATE", "docs", "PREFIX", 1, "doc:", "SCHEMA", "n", "NUMERIC")
    wait_until(lambda: client.execute_command("FT.SEARCH", "docs", "*", "LIMIT", 0, 0) == [1000], "all documents are indexed")
    fill(client, version=1)
    assert client.execute_command("FT.SEARCH", "docs", "@n:[7 7]", "RETURN", 1, "body") == [1, b"doc:7", [b"body", value(7)]]
    assert field(client, "disk_blocking_reads") == 0


def test_index_that_exceeds_maxmemory(sandbox):
    """A primary refuses it, and a replica builds all of it."""
    primary, replica = (sandbox.server(*SMALL, "--maxdisk", "200mb") for _ in range(2))
    replica.follow(primary)
    client, create = primary.client(), ("FT.CREATE", "docs", "SCHEMA", "n", "NUMERIC")
    for n in range(1000):
        client.hset("doc:%d" % n, mapping={"n": n, "body": value(n) * 20})
    with pytest.raises(redis.ResponseError, match="Raise it first"):
        client.execute_command(*create)
    primary.client(db=1).execute_command(*create)
    with pytest.raises(redis.ResponseError, match="Raise it first"):
        client.swapdb(0, 1)
    client.config_set("maxmemory", "40mb")
    client.execute_command(*create)
    client.wait(1, 0)
    for reader in client, replica.client():
        assert reader.execute_command("FT.SEARCH", "docs", "*", "LIMIT", 0, 0, "TIMEOUT", 0) == [1000]


@pytest.mark.parametrize("tag", ["a", "b"])
def test_any_shard_refuses_such_an_index(sandbox, tag):
    proxy = start_shards(sandbox, 2, (*SMALL, "--maxdisk", "200mb")).proxy
    client, schema = proxy.client(), ("SCHEMA", "n", "NUMERIC")
    client.mset({"{a}": 1, "{b}": 1})
    for n in range(1000):
        client.hset("{%s}%d" % (tag, n), mapping={"n": n, "body": value(n) * 20})
    proxy.client(db=1).execute_command("FT.CREATE", "docs", *schema)
    for request in ("FT.CREATE", "docs", *schema), ("FT.CREATE", "docs", "SKIPINITIALSCAN", *schema), ("SWAPDB", 0, 1):
        with pytest.raises(redis.ResponseError, match="Raise it first"):
            client.execute_command(*request)
    assert client.pipeline(transaction=False).dbsize().swapdb(0, 2).exists("{a}", "{b}").execute() == [1002, True, 0]


def test_few_large_documents_among_many_keys_must_fit(sandbox):
    client = sandbox.server("--maxmemory", "32mb", "--maxdisk", "300mb").client()
    client.execute_command("DEBUG", "POPULATE", 100000)
    for n in range(200):
        client.hset("doc:%d" % n, mapping={"n": n, "body": value(n) * 500})
    with pytest.raises(redis.ResponseError, match="Raise it first"):
        client.execute_command("FT.CREATE", "docs", "SCHEMA", "n", "NUMERIC")


def test_indexes_of_all_databases_must_fit_together(sandbox):
    server = sandbox.server(*SMALL, "--maxdisk", "200mb")
    first, second, create = server.client(), server.client(db=1), ("FT.CREATE", "docs", "SCHEMA", "n", "NUMERIC")
    for client in first, second:
        for n in range(500):
            client.hset("doc:%d" % n, mapping={"n": n, "body": value(n) * 10})
    fill(first, range(5000))
    first.execute_command(*create)
    with pytest.raises(redis.ResponseError, match="Raise it first"):
        second.execute_command(*create)


@pytest.mark.parametrize("way", ["read again", "grown"])
def test_few_large_values_among_many_keys_leave_before_any_eviction(sandbox, rng, way):
    """The keys leave more than the quarter of the memory that popular values may take."""
    client = sandbox.server("--maxmemory", "28mb", "--maxdisk", "1gb", "--maxmemory-policy", "allkeys-lru").client()
    client.execute_command("DEBUG", "POPULATE", 400000)
    for n in range(300 if way == "grown" else 60):
        client.set("large%d" % n, "")
        client.append("large%d" % n, value(n) * 500)
    for _ in range(0 if way == "grown" else 1000):
        assert client.getrange("large%d" % rng.randrange(60), 0, 0) and client.set("small", 1)
    assert field(client, "evicted_keys") == 0


def test_hot_large_value_outlasts_small_keys(sandbox):
    client = sandbox.server(*SMALL, "--maxdisk", "200mb", "--maxmemory-policy", "allkeys-lfu").client()
    fill(client, range(2000))
    client.zadd("board", {"player%d" % n: n for n in range(6000)})
    for batch in batches(range(120000)):
        client.mset({"small%d" % n: "x" * 40 for n in batch})
        assert client.zscore("board", "player1") == 1
    assert field(client, "evicted_keys") > 10000


@pytest.mark.parametrize("shards", [0, 2])
@pytest.mark.parametrize("is_atomic", [False, True])
def test_requests_that_fill_the_memory_evict_nothing(sandbox, shards, is_atomic):
    options = (*SMALL, "--maxdisk", "200mb", "--maxmemory-policy", "allkeys-lru")
    node = start_shards(sandbox, shards, options).proxy if shards else sandbox.server(*options)
    fill(node.client())

    def write(number):
        pipeline = node.client().pipeline(transaction=is_atomic)
        for n in range(16):
            pipeline.set("%d:%d" % (number, n), value(n) * 60)
        return all(pipeline.execute())

    with concurrent.futures.ThreadPoolExecutor(40) as pool:
        assert all(pool.map(write, range(40)))
    assert node.client().dbsize() == KEYS + 40 * 16


@pytest.mark.parametrize("read, position", [(("XREAD",), "$"), (("XREADGROUP", "GROUP", "g", "c"), ">")])
@pytest.mark.parametrize("cause", ["XADD", "SWAPDB"])
def test_streams_of_idle_readers_leave_memory(sandbox, read, position, cause):
    server = sandbox.server(*SMALL, "--maxdisk", "200mb")
    client, other, readers = server.client(), server.client(db=1), [server.connect() for _ in range(100)]
    for n in range(300):
        for writer in client, other:
            writer.pipeline().xadd(n, {"text": value(n) * 100}, "1-1").xgroup_create(n, "g").execute()
    for n, reader in enumerate(readers):
        reader.send(*read, "BLOCK", 0, "STREAMS", n, n + 100, n + 200, *[position] * 3)
    wait_until(lambda: client.info("clients").get("waiting_for_key", {}).get("clients") == 100, "all readers wait")
    fill(client, range(10000))
    for n in range(100):
        if cause == "XADD":  # the reader is served between these two, although its other streams are cold
            client.pipeline(transaction=False).xadd(n + 100, {"new": n}, "2-1").delete(n + 100).execute()
        else:
            other.xadd(n + 100, {"new": n}, "2-1")
    if cause == "SWAPDB":
        client.swapdb(0, 1)
    for n, reader in enumerate(readers):
        assert reader.read() == [[b"%d" % (n + 100), [[b"2-1", [b"new", b"%d" % n]]]]]
    assert field(client, "used_memory_peak") < 24 * MB and field(client, "disk_blocking_reads") == 0


def test_unread_replies_make_no_room_for_data(sandbox):
    server = sandbox.server("--maxmemory", "16mb", "--maxdisk", "200mb")
    client, readers, large = server.client(), [server.connect() for _ in range(8)], value(0) * 2000
    client.set("large", large)
    for reader in readers * 10:
        reader.send("GET", "large")
    assert sum(bool(succeeds(client.rpush, n, large)) for n in range(30)) < 10


def test_collections_are_freed_as_they_leave(sandbox):
    client = sandbox.server(*SMALL, "--maxdisk", "200mb").client()
    client.hset("hash", mapping={n: value(n)[:100] for n in range(600)})
    pipeline = client.pipeline(transaction=False)
    for n in range(1000):
        pipeline.copy("hash", n)
    assert all(pipeline.execute()) and field(client, "used_memory_peak") < 12 * MB and field(client, "lazyfreed_objects") == 0


def test_debug_populate_stays_within_maxmemory(sandbox):
    client = sandbox.server(*SMALL, "--maxdisk", "200mb").client()
    client.execute_command("DEBUG", "POPULATE", 10000, "key", 5000)
    assert client.dbsize() == 10000 and client.get("key:1").startswith(b"value:1") and field(client, "used_memory_peak") < 12 * MB


def test_large_filter_fits_beside_values_that_can_leave(sandbox):
    client = sandbox.server(*SMALL, "--maxdisk", "200mb").client()
    fill(client)
    assert client.execute_command("BF.RESERVE", "filter", 0.01, 1500000)


def test_index_gives_errors_until_its_documents_can_be_read(sandbox):
    server = sandbox.server("--maxdisk", "100mb")
    client, search = server.client(), ("FT.SEARCH", "i", "*", "NOCONTENT")
    with_cold_keys(server, client)
    contents = values_file(server).read_bytes()
    values_file(server).write_bytes(b"")
    client.execute_command("FT.CREATE", "i", "SCHEMA", "next", "NUMERIC")
    for request in search, ("EVAL", "return redis.call(unpack(ARGV))", 0, *search), ("FT.DROPINDEX", "i", "DD"):
        with pytest.raises(redis.ResponseError, match="IOERR.*cold:hash"):
            client.execute_command(*request)
    values_file(server).write_bytes(contents)
    wait_until(lambda: succeeds(client.execute_command, *search), "the document is indexed")
    assert client.execute_command(*search) == [1, b"cold:hash"]


def test_unreadable_document_is_listed_once_until_it_is_deleted(sandbox):
    server = sandbox.server("--maxdisk", "100mb")
    client = server.client()
    with_cold_keys(server, client)
    values_file(server).write_bytes(b"")
    client.execute_command(*CREATE)
    expire = client.register_script("for i = 1, ARGV[1] do redis.call('EXPIRE', 'cold:hash', 1000) end")
    expire(args=[1])
    used = field(client, "used_memory")
    expire(args=[50000])
    wait_until(lambda: field(client, "used_memory") < used + MB, "the script's memory is free")
    with pytest.raises(redis.ResponseError, match="IOERR"):
        client.execute_command("FT.DROPINDEX", "i", "DD")
    assert client.pipeline(transaction=False).delete("cold:hash").execute_command(*SEARCH).execute() == [1, [0]]
    assert field(client, "disk_blocking_reads") == 0


@pytest.mark.parametrize("iterator", ["string.gmatch('12', '.')", "coroutine.wrap(function() coroutine.yield('1') return '2' end)"])
def test_function_advances_its_iterator_once(sandbox, iterator):
    server = sandbox.server("--maxdisk", "100mb")
    client = server.client()
    with_cold_keys(server, client)
    client.function_load("#!lua name=l\nlocal ids redis.register_function('init', function() ids = %s end)"
                         " redis.register_function('f', function() return {ids(), redis.call('GET', 'cold:1')} end)" % iterator)
    client.fcall("init", 0)
    assert client.fcall("f", 0) == [b"1", TEXT]


def test_damaged_keys_count_once(sandbox):
    server = sandbox.server("--maxdisk", "100mb")
    client = server.client()
    with_cold_keys(server, client)
    values_file(server).write_bytes(b"")
    with pytest.raises(redis.ResponseError, match="IOERR"):
        client.get("cold:1")
    assert field(client, "disk_keys") == 5 and field(client, "disk_damaged_keys") >= 1


LARGE_KEYS, LARGE_BYTES = 800, 100000
ALL_LARGE = ["k%d" % n for n in range(LARGE_KEYS)]
EACH_KEY = "for i = 0, %d do %%s end return 1" % (LARGE_KEYS - 1)
CHAINED = ("local n = 0 for i = ARGV[1], ARGV[1] + 39 do n = n + redis.call('HSTRLEN', 'k' .. i, 'text') end "
           "return redis.call('HEXISTS', 'k' .. (n > 0 and 799 or 798), 'text')")
SORT = ("SORT", "ids", "BY", "k*->rank", "LIMIT", 0, 1)
# The requests of as many clients, and the reply to each.
GREEDY = {
    "too many keys": ([("SUNION", *ALL_LARGE)], "OOM"),
    "a script that deletes all": ([("EVAL", "return redis.call('DEL', unpack(KEYS))", LARGE_KEYS, *ALL_LARGE)], LARGE_KEYS),
    "a script that declares and reads all": ([("EVAL", EACH_KEY % "redis.call('HEXISTS', KEYS[i + 1], 'text')", LARGE_KEYS, *ALL_LARGE)], 1),
    "one key many times": ([("EVAL", "return 1", 1000, *["k0"] * 1000)], 1),
    "a script that reads all": ([("EVAL", EACH_KEY % "redis.call('HEXISTS', 'k' .. i, 'text')", 0)], 1),
    "a script that changes all": ([("EVAL", EACH_KEY % "redis.call('HINCRBY', 'k' .. i, 'rank', 1)", 0)], 1),
    "many scripts": ([("EVAL", CHAINED, 0, first) for first in range(0, LARGE_KEYS, 40)], 1),
    "SORT": ([SORT], [b"0"]),
    "SORT that copies all": ([("SORT", "ids", "BY", "k*->text", "ALPHA", "LIMIT", 0, 1)], "OOM"),
    "SORT that returns all": ([("SORT", "ids", "GET", "k*->text")], "OOM"),
    "SORT that stores all": ([("SORT", "ids", "GET", "k*->text", "STORE", "to")], "OOM"),
    "SORT in a script": ([("EVAL", "return redis.call(unpack(ARGV))", 0, *SORT)], [b"0"]),
}


@pytest.mark.parametrize("greedy", GREEDY)
def test_no_request_loads_all_values(sandbox, greedy):
    server = sandbox.server(*SMALL, "--maxdisk", "300mb", "--busy-reply-threshold", 0)
    client = server.client()
    for n in range(LARGE_KEYS):
        client.hset("k%d" % n, mapping={"rank": n, "text": value(n) * (LARGE_BYTES // 1000)})
    client.rpush("ids", *range(LARGE_KEYS))
    requests, expected = GREEDY[greedy]
    connections = [server.connect() for _ in requests]
    for connection, request in zip(connections, requests):
        connection.send(*request)
    for connection in connections:
        if expected == "OOM":
            with pytest.raises(ReplyError, match="Name fewer keys"):
                connection.read()
        else:
            assert connection.read() == expected
    assert field(client, "used_memory_peak") < (34 if greedy.startswith("SORT that") else 24) * MB  # a buffer of copies doubles


def test_sort_may_copy_values_that_are_in_memory(sandbox):
    client = sandbox.server("--maxmemory", "64mb", "--maxdisk", "100mb", "--disk-spill-all", "yes").client()
    client.set("cold", TEXT)
    client.hset("large:1", "field", value(0) * 2000)
    client.rpush("ids", *[1] * 12)
    wait_until(lambda: field(client, "disk_keys") == 2, "the small values are on disk")
    assert client.sort("ids", get="large:*->field", store="to") == 12


def test_no_replayed_transaction_loads_all_values(sandbox):
    options = (*SMALL, "--maxdisk", "300mb", "--busy-reply-threshold", 0)
    primary, replica = sandbox.server(*options, "--appendonly", "yes", "--auto-aof-rewrite-percentage", 0), sandbox.server(*options)
    replica.follow(primary)
    client = primary.client()
    for n in range(LARGE_KEYS):
        client.set("k%d" % n, value(n) * (LARGE_BYTES // 1000))
        client.wait(1, 0)
    client.eval(EACH_KEY % "redis.call('SETRANGE', 'k' .. i, 0, 'new')", 0)
    client.wait(1, 0)
    primary.stop()
    for reader in replica.client(), primary.start().client():
        assert all(reader.getrange("k%d" % n, 0, 5) == b"new" + value(n)[3:6] for n in range(LARGE_KEYS))
        assert field(reader, "used_memory_peak") < 32 * MB


def test_large_sort_on_a_paused_server_reads_hashes_with_expired_fields(sandbox):
    client = sandbox.server(*SMALL, "--maxdisk", "300mb").client()
    client.execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    for n in range(LARGE_KEYS):
        client.hset("k%d" % n, mapping={"rank": n, "text": value(n) * (LARGE_BYTES // 1000)})
        client.execute_command("HSETEX", "k%d" % n, "PX", 1, "FIELDS", 1, "lock", 1)
    client.rpush("ids", *range(LARGE_KEYS))
    client.execute_command("CLIENT", "PAUSE", 3600000, "WRITE")
    assert client.execute_command("SORT_RO", *SORT[1:]) == [b"0"]
    assert field(client, "used_memory_peak") < 13 * MB


def test_repeated_script_is_tracked(sandbox):
    server = sandbox.server("--maxdisk", "100mb")
    client, connection = server.client(), server.connect()
    with_cold_keys(server, client)
    for request in ("HELLO", 3), ("CLIENT", "TRACKING", "ON", "OPTIN"), ("CLIENT", "CACHING", "YES"):
        connection.run(*request)
    assert connection.run("EVAL_RO", "return redis.call('GET', 'cold:' .. (redis.call('HGET', 'cold:hash', 'next') or ''))", 0) == TEXT
    client.set("cold:1", "new")
    assert connection.next_push() == [b"invalidate", [b"cold:1"]]


def test_largest_keys_include_cold_ones(sandbox):
    client = sandbox.server("--maxdisk", "100mb", "--disk-spill-all", "yes").client()
    client.set("large", value(0) * 500)
    wait_until(lambda: field(client, "disk_keys") == 1, "the value is on disk")
    assert "large" in str(client.execute_command("MEMORY", "BIGKEYS"))


def test_blocked_reader_notices_that_the_group_of_a_cold_stream_was_set_back(sandbox):
    server = sandbox.server("--maxdisk", "100mb", "--disk-spill-all", "yes")
    client, reader = server.client(), server.connect()
    for name in "ab":
        client.xadd(name, {"field": TEXT})
        client.xgroup_create(name, "g")
    reader.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "a", "b", ">", ">")
    wait_until(lambda: field(client, "total_blocking_keys") == 2, "the reader waits")
    client.xgroup_setid("a", "g", 0)
    wait_until(lambda: field(client, "disk_keys") == 2, "both streams are on disk")
    client.xadd("b", {"field": TEXT})
    assert [name for name, _ in reader.read()] == [b"a", b"b"]


def test_workers_that_compete_for_cold_jobs_block_no_other_client(sandbox):
    server = sandbox.server(*SMALL, "--maxdisk", "100mb")
    client, workers = server.client(), [server.connect() for _ in range(100)]
    fill(client)
    client.rpush("queue", *range(len(workers)))
    client.execute_command("CLIENT", "PAUSE", 3600000, "WRITE")
    for worker in workers:
        worker.send("EVAL", "return redis.call('GET', 'k' .. redis.call('LPOP', KEYS[1]))", 1, "queue")
    wait_until(lambda: field(client, "blocked_clients") == len(workers), "all workers wait")
    client.client_unpause()
    assert {worker.read() for worker in workers} == set(map(value, range(len(workers))))
    assert field(client, "disk_blocking_reads") == 0


def test_pipeline_of_many_short_arguments_goes_on_in_full_memory(sandbox):
    """Parsed, they take more than the margin below maxmemory."""
    client = sandbox.server(*SMALL, "--maxdisk", "100mb").client()
    fill(client)
    pipeline = client.pipeline(transaction=False)
    for n in range(1000):
        pipeline.rpush(n, *"x" * 500)
    assert pipeline.execute() == [500] * 1000


def test_short_commands_that_build_large_values_stay_within_maxmemory(sandbox):
    options = ("--maxmemory", "16mb", "--maxdisk", "600mb")
    primary, replica = sandbox.server(*options, "--appendonly", "yes"), sandbox.server(*options)
    replica.follow(primary)
    client = primary.client()
    client.set("template", value(0) * 1000)
    replica.pause()
    pipeline = client.pipeline(transaction=False)
    for n in range(250):
        pipeline.copy("template", n)
    pipeline.execute()
    assert field(client, "used_memory_peak") < 40 * MB
    replica.resume()
    client.wait(1, 0)
    primary.restart()
    for reader in replica.client(), primary.client():
        assert reader.dbsize() == 251 and field(reader, "used_memory_peak") < 64 * MB
