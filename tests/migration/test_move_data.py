"""What arrives at the target of a slot move. The same commands go to the cluster and to a reference server, which must end up
with the same data."""
import os
import contextlib
import shutil
import threading
import time

import pytest
import redis

from lib import Certificates, ReplyError, succeeds, wait_until
from lib.moves import FollowingClient, plan_status, slot_of, start_move, wait_for_copy, wait_for_move, wait_for_plan

SLOTS = "0-511"  # few enough for one move
TAGS = [tag for tag in map(str, range(1300)) if slot_of(tag) < 512]
FAR = 4102444800000  # a deadline in the year 2100
FILL = "for i = 1, tonumber(ARGV[2]) do %s end"
LARGE = {
    "zset": FILL % "redis.call('zadd', KEYS[1], i / 7, 'm' .. i)",
    "hash": FILL % "redis.call('hset', KEYS[1], 'm' .. i, i)",
    "set": FILL % "redis.call('sadd', KEYS[1], 'm' .. i)",
    "list": FILL % "redis.call('rpush', KEYS[1], string.rep('x', 60) .. i)",
    "stream": FILL % "redis.call('xadd', KEYS[1], i .. '-1', 'f', i)",
    "string": FILL % "redis.call('append', KEYS[1], string.rep('y', 100) .. i)",
}


class Twins:
    """Sends each command to the cluster and to the reference, and compares the replies."""

    def __init__(self, sandbox, deployment):
        self.reference = sandbox.server()
        self.client, self.plain = FollowingClient(deployment.primary("one")), self.reference.connect()
        deployment.proxy.client().delete("probe")

    def select(self, db):
        self.client.select(db)
        self.plain.run("SELECT", db)

    def run(self, *words):
        replies = []
        for client in (self.client, self.plain):
            try:
                replies.append(client.run(*words))
            except ReplyError as error:
                replies.append(str(error))
        assert replies[0] == replies[1], words
        return replies[0]

    def assert_equal_to(self, servers):
        digest = self.reference.run("DEBUG", "DIGEST")
        for server in servers:
            wait_until(lambda s=server: s.run("DEBUG", "DIGEST") == digest, server.name + " has the reference's data")


def assert_empty(servers):
    for server in servers:
        wait_until(lambda s=server: s.run("DEBUG", "DIGEST") == "0" * 40, server.name + " has no keys")


def fill_small(twins):
    for db in (0, 3):
        twins.select(db)
        for tag in TAGS:
            for words in (("SET", "string", "v" * 300), ("SET", "number", 7, "PXAT", FAR), ("HSET", "hash", "m1", 1, "m2", 2),
                          ("HPEXPIREAT", "hash", FAR, "FIELDS", 1, "m1"), ("SADD", "set", "m1", "m2"), ("RPUSH", "list", 1, 2, 3),
                          ("ZADD", "zset", "-inf", "m1", 0.1, "m2"), ("XADD", "stream", "1-1", "f", 1), ("PFADD", "hll", 1, 2)):
                twins.run(words[0], "{%s}%s" % (tag, words[1]), *words[2:])
    twins.select(0)


def fill_large(twins, tag, count):
    for kind, script in LARGE.items():
        twins.run("DEL", "{%s}%s" % (tag, kind))
        twins.run("EVAL", script, 1, "{%s}%s" % (tag, kind), 0, count)
        twins.run("PEXPIREAT", "{%s}%s" % (tag, kind), FAR + 1)
    twins.run("HPEXPIREAT", "{%s}hash" % tag, FAR + 2, "FIELDS", 2, "m5", "m6")


def add_group(twins, key):
    """Its pending entries include one that was deleted from the stream."""
    twins.run("XGROUP", "CREATE", key, "workers", 0)
    twins.run("XREADGROUP", "GROUP", "workers", "ann", "COUNT", 3, "STREAMS", key, ">")
    twins.run("XGROUP", "CREATECONSUMER", key, "workers", "idle")
    twins.run("XDEL", key, "1-1")


def random_write(rng, tag, serial):
    def key(name):
        return "{%s}%s" % (tag, name)

    member = "m%d" % rng.randrange(12000)
    return rng.choice([
        ("INCR", key("number")), ("SETRANGE", key("string"), rng.randrange(300), "zz"), ("APPEND", key("string"), serial),
        ("HINCRBY", key("hash"), member, 1), ("HDEL", key("hash"), member), ("SADD", key("set"), serial), ("SREM", key("set"), member),
        ("ZINCRBY", key("zset"), 1.5, member), ("ZREM", key("zset"), member), ("ZPOPMIN", key("zset")), ("LPOP", key("list")),
        ("RPUSH", key("list"), serial), ("LMOVE", key("list"), key("other"), "RIGHT", "LEFT"), ("PFADD", key("hll"), serial),
        ("XADD", key("stream"), "%d-1" % (10**6 + serial), "f", serial), ("XDEL", key("stream"), "%d-1" % rng.randrange(12000)),
        ("XREADGROUP", "GROUP", "workers", "bob", "COUNT", 1, "STREAMS", key("stream"), ">"),
        ("ZRANGESTORE", key("best"), key("zset"), 0, 3), ("RENAME", key("best"), key("former")), ("MOVE", key("former"), 5),
        ("PEXPIREAT", key("other"), FAR + serial), ("DEL", key("other")),
        ("EVAL", "redis.call('incr', KEYS[1]) return redis.call('rpush', KEYS[2], 1)", 2, key("number"), key("list"))])


@pytest.mark.quick
def test_all_types_and_databases_move(sandbox, shards):
    """With their deadlines and stream groups, to the target's replica too. Nothing stays in the source's group."""
    deployment = shards(members=2)
    twins = Twins(sandbox, deployment)
    fill_small(twins)
    fill_large(twins, TAGS[1], 10000)
    streams = ["{%s}stream" % tag for tag in TAGS[:2]]
    for key in streams:
        add_group(twins, key)
    before = [twins.client.run("XINFO", "STREAM", key, "FULL", "COUNT", 5) for key in streams]
    start_move(deployment, "two", SLOTS)
    wait_for_plan(deployment)
    twins.assert_equal_to(deployment.groups["two"])
    assert_empty(deployment.groups["one"])
    for key, info in zip(streams, before):
        after = twins.client.run("XINFO", "STREAM", key, "FULL", "COUNT", 5)
        assert after[:2] + after[6:] == info[:2] + info[6:]  # all but the numbers of nodes
    for tag in TAGS[:2]:
        twins.run("HPEXPIRETIME", "{%s}hash" % tag, "FIELDS", 3, "m1", "m2", "m5")
        for name in ("number", *LARGE):
            twins.run("PEXPIRETIME", "{%s}%s" % (tag, name))
    assert deployment.primary("two").info("cluster")["migration_slots_received"] == 512


def test_idempotent_ids_and_released_entries_move(shards):
    """Of a small and of a large stream. The target's replica has them too."""
    deployment = shards(members=2)
    client, keys = FollowingClient(deployment.primary("one")), {"{%s}small" % TAGS[0]: 5, "{%s}large" % TAGS[0]: 8000}
    ids, before = {}, {}
    for key, count in keys.items():
        client.run("EVAL", LARGE["stream"], 1, key, 0, count)
        ids[key] = client.run("XADD", key, "IDMP", "producer", "first", "*", "f", 1)
        client.run("XGROUP", "CREATE", key, "workers", 0)
        client.run("XREADGROUP", "GROUP", "workers", "ann", "COUNT", 3, "STREAMS", key, ">")
        client.run("XNACK", key, "workers", "FAIL", "IDS", 1, "2-1")
        before[key] = client.run("XINFO", "STREAM", key, "FULL", "COUNT", 3)[6:]
    start_move(deployment, "two", SLOTS)
    wait_for_plan(deployment)
    client = FollowingClient(deployment.hand_over("two"))
    for key in keys:
        assert client.run("XINFO", "STREAM", key, "FULL", "COUNT", 3)[6:] == before[key]
        assert client.run("XADD", key, "IDMP", "producer", "first", "*", "f", 1) == ids[key]


def test_writes_during_the_copy_arrive(sandbox, shards, rng):
    """They hit slots that are copied, being copied and not yet copied, and large values in the middle of their transfer.
    The client gets the reference's replies throughout, and one MOVED."""
    deployment = shards(members=2)
    twins = Twins(sandbox, deployment)
    fill_small(twins)
    large = sorted(TAGS, key=slot_of)[len(TAGS) // 2]
    fill_large(twins, large, 12000)
    add_group(twins, "{%s}stream" % large)
    start_move(deployment, "two", SLOTS, bandwidth=1_500_000)
    serial = 0
    while serial % 100 or plan_status(deployment)["state"] == "running":
        serial += 1
        if serial % 50 == 0:
            twins.select(rng.choice([0, 0, 0, 3]))
        twins.run(*random_write(rng, rng.choice([large, rng.choice(TAGS)]), serial))
    assert wait_for_plan(deployment)["retries"] == 0
    twins.select(0)
    twins.run("XPENDING", "{%s}stream" % large, "workers")
    twins.assert_equal_to(deployment.groups["two"])
    assert_empty(deployment.groups["one"])
    assert twins.client.redirections == 1


def test_snapshots_rewrites_and_full_syncs_go_on(sandbox, shards):
    """On both sides, in the middle of a large value. Afterwards every server restarts with the same data."""
    deployment = shards(members=2, options=("--appendonly", "yes"))
    twins = Twins(sandbox, deployment)
    fill_small(twins)
    for tag in TAGS[:3]:
        fill_large(twins, tag, 6000)
    source, target = deployment.primary("one"), deployment.primary("two")
    start_move(deployment, "two", SLOTS, bandwidth=2_000_000)
    wait_for_copy(target)

    def is_idle(server):
        info = server.info("persistence")
        return not (info["rdb_bgsave_in_progress"] or info["aof_rewrite_in_progress"] or info["aof_rewrite_scheduled"])

    for group, server in (("two", target), ("one", source)):
        syncs = server.info("stats")["sync_full"]
        replica, = deployment.replicas(group)
        replica.kill()
        shutil.rmtree(replica.folder / "appendonlydir")
        replica.start()
        wait_until(lambda s=server, n=syncs: s.info("stats")["sync_full"] > n, "a full sync begins")
        wait_until(lambda r=replica, s=server: r.follows(s), "the full sync has ended")
        for command in ("BGREWRITEAOF", "BGSAVE"):
            wait_until(lambda s=server: is_idle(s), "no snapshot is under way")
            server.run(command)
    assert wait_for_plan(deployment)["retries"] == 0
    for server in (source, target):
        wait_until(lambda s=server: is_idle(s), "no snapshot is under way")
        info = server.info("persistence")
        assert (info["rdb_last_bgsave_status"], info["aof_last_bgrewrite_status"]) == ("ok", "ok")
    twins.assert_equal_to(deployment.groups["two"])
    for server in deployment.servers:
        server.kill()
    deployment.recover()
    twins.assert_equal_to(deployment.groups["two"])
    assert_empty(deployment.groups["one"])


def test_a_full_sync_does_not_wait_for_a_large_slot(sandbox, shards):
    """The source begins the slot again afterwards, and the move does not fail."""
    deployment = shards()
    source, target = deployment.servers
    twins = Twins(sandbox, deployment)
    fill_large(twins, TAGS[0], 10000)
    start_move(deployment, "two", SLOTS, bandwidth=800_000)
    wait_for_copy(target)
    twins.run("RPUSH", "{%s}list" % TAGS[0], "once")
    listener = source.connect()
    listener.send("SYNC")
    wait_until(lambda: "Starting BGSAVE for SYNC" in source.log_tail(100), "the full sync begins")
    listener.close()
    assert wait_for_plan(deployment)["retries"] == 0
    twins.assert_equal_to([target])
    assert "is copied again" in source.log_tail(100)


def test_the_copy_is_hidden_and_only_the_source_expires(shards):
    """A key whose deadline passes in the copy is still there when the source has made it persistent. Later the target expires."""
    deployment = shards()
    source, target = deployment.servers
    first, *_, last = sorted(TAGS, key=slot_of)
    deployment.proxy.client().delete("probe")
    target.run("CONFIG", "SET", "notify-keyspace-events", "KEA")
    events = target.connect()
    events.run("PSUBSCRIBE", "__keyspace*")
    source.run("SET", "{%s}ballast" % last, "x" * 3_000_000)
    source.run("MSET", "{%s}kept" % first, 1, "{%s}late" % first, 1)
    start_move(deployment, "two", SLOTS, bandwidth=1_000_000)
    wait_until(lambda: target.info("cluster")["cluster_kept_keys"] >= 2, "the first slot is copied")
    with pytest.raises(ReplyError, match="being moved"):
        target.connect().run("TRIMSLOTS", "RANGES", 1, 0, 511)
    assert (target.run("DBSIZE"), target.run("KEYS", "*"), target.run("RANDOMKEY")) == (0, [], None)
    # The source sees both commands at one time. The target's clock is beyond the deadline when it gets the first.
    source.run("EVAL", "redis.call('pexpire', KEYS[1], 1) redis.call('persist', KEYS[1])", 1, "{%s}kept" % first)
    source.run("PEXPIRE", "{%s}late" % first, 5000)
    wait_for_plan(deployment)
    assert target.run("TTL", "{%s}kept" % first) == -1
    assert events.read()[2:] == [b"__keyspace@0__:{%s}late" % first.encode(), b"expired"]


def test_functions_and_scripts_follow(shards):
    deployment = shards(members=2)
    source, key = deployment.primary("one"), "{%s}k" % TAGS[0]
    source.run("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('seven', function() return 7 end)")
    loaded = source.client().script_load("return 8")
    start_move(deployment, "two", SLOTS)
    wait_for_plan(deployment)
    for _ in range(2):
        target = deployment.primary("two")
        wait_until(lambda t=target: t.info("replication")["role"] == "master", "the target is a primary")
        assert (target.run("FCALL", "seven", 1, key), target.run("EVALSHA", loaded, 1, key)) == (7, 8)
        deployment.hand_over("two")


def test_a_function_that_was_deleted_meanwhile_does_not_return_with_an_emptied_shard(shards):
    deployment = shards(members=2)
    deployment.primary("one").run("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('seven', function() return 7 end)")
    deployment.order("move", "two", deployment.record().slots["one"])
    deployment.primary("two").run("FUNCTION", "DELETE", "lib")
    deployment.order("move", "one", SLOTS)
    wait_until(lambda: not any(server.run("FUNCTION", "LIST") for server in deployment.servers), "no server has the library")


@pytest.mark.parametrize("flushed", ["source", "target"])
def test_a_flush_during_the_copy_restarts_it(shards, flushed):
    """Flushing the source removes the keys for good, and flushing the target removes none of them."""
    deployment = shards()
    source, target = deployment.servers
    for tag in TAGS:
        source.run("SET", "{%s}k" % tag, "x" * 40_000)
    start_move(deployment, "two", SLOTS, bandwidth=1_000_000)
    wait_until(lambda: target.info("cluster")["cluster_kept_keys"], "a key is copied")
    {"source": source, "target": target}[flushed].run("FLUSHALL")
    assert wait_for_plan(deployment)["keys-done"] == (len(TAGS) if flushed == "target" else 0)
    assert len(target.run("KEYS", "*k")) == (len(TAGS) if flushed == "target" else 0)
    assert target.info("cluster")["migration_failed_imports"] == 1


def test_a_flushed_slot_stays_empty_after_its_move(shards):
    """The target refuses to flush what it receives. The source refuses only while it copies that very slot."""
    deployment = shards()
    source, target = deployment.servers
    tag = min(TAGS, key=slot_of)
    slot = slot_of(tag)
    source.run("MSET", *(word for i in range(100) for word in ("{%s}%d" % (tag, i), "x" * 4000)))
    for other in TAGS:
        source.run("SET", "{%s}k" % other, "x" * 20_000)
    kept = sum(slot_of(other) != slot for other in TAGS)
    start_move(deployment, "two", SLOTS, bandwidth=400_000)
    wait_until(lambda: target.info("cluster")["cluster_kept_keys"], "a key is copied")
    for command in ("CLUSTER", "FLUSHSLOT", slot), ("TRIMSLOTS", "RANGES", 1, slot, slot):
        with pytest.raises(redis.ResponseError, match="is being moved"):
            target.run(*command)
    wait_until(lambda: succeeds(source.run, "CLUSTER", "FLUSHSLOT", slot), "the source has flushed the slot")
    wait_for_plan(deployment)
    assert target.run("CLUSTER", "COUNTKEYSINSLOT", slot) == 0
    assert len(target.run("KEYS", "*k")) == kept


def test_the_bandwidth_is_obeyed_and_a_cancelled_copy_is_deleted(shards):
    deployment = shards(members=2)
    source, target = deployment.primary("one"), deployment.primary("two")
    deployment.proxy.client().delete("probe")
    for tag in TAGS:
        source.run("SET", "{%s}k" % tag, "x" * 200_000)
    began = time.monotonic()
    start_move(deployment, "two", SLOTS, bandwidth=200_000)
    wait_until(lambda: target.info("cluster")["cluster_kept_keys"] >= 2, "two keys are copied")
    assert source.info("cluster")["migration_bytes_done"] <= 200_000 * (time.monotonic() - began + 1.5)
    deployment.sentinel().execute_command("SENTINEL", "MIGRATE", "CANCEL")
    wait_for_plan(deployment, "cancelled")
    assert_empty(deployment.groups["two"])
    wait_for_move(source, role="none", buffer_bytes=0)
    assert source.run("DBSIZE") == len(TAGS)


def test_a_stalled_target_slows_writes_to_copied_slots(shards):
    """So the source's buffers stay bounded. Other writes go on, and nothing is lost."""
    deployment = shards(options=("--snapshot-buffer-max", "1mb"))
    source, target = deployment.servers
    first, *_, last = sorted(TAGS, key=slot_of)
    source.run("SET", "{%s}ballast" % last, "x" * 2_000_000)
    source.run("SET", "{%s}log" % first, "")
    start_move(deployment, "two", SLOTS, bandwidth=1_000_000)
    wait_until(lambda: target.info("cluster")["cluster_kept_keys"], "the first slot is copied")
    writer, count = source.connect(), 200
    with target.paused():
        sender = threading.Thread(target=lambda: [writer.send("APPEND", "{%s}log" % first, "y" * 100_000) for _ in range(count)])
        sender.start()
        wait_until(lambda: source.info("cluster")["migration_buffer_bytes"] > 5 << 20, "the buffers are full")
        assert source.run("SET", "bar", 1)
        assert source.info("cluster")["migration_buffer_bytes"] < 10 << 20
        assert source.run("STRLEN", "{%s}log" % first) < count * 100_000
    acknowledged = 0
    for _ in range(count):
        with contextlib.suppress(ReplyError):  # MOVED
            acknowledged = writer.read()
    sender.join()
    wait_for_plan(deployment)
    assert target.run("STRLEN", "{%s}log" % first) == acknowledged


def test_a_target_that_runs_out_of_memory_gives_up(shards):
    deployment = shards()
    source, target = deployment.servers
    for tag in TAGS:
        source.run("SET", "{%s}k" % tag, "x" * 400_000)
    start_move(deployment, "two", SLOTS, bandwidth=2_000_000)
    wait_for_copy(target)
    target.run("CONFIG", "SET", "maxmemory", target.info("memory")["used_memory"] + 500_000)
    assert "reached maxmemory" in wait_for_plan(deployment, "failed")["reason"]
    wait_until(lambda: target.info("cluster")["cluster_kept_keys"] == 0, "the copy is deleted")
    assert len(source.run("KEYS", "*k")) == len(TAGS)


def test_a_target_without_memory_refuses_before_it_starts(shards):
    deployment = shards()
    source, target = deployment.servers
    source.run("SET", "{%s}k" % TAGS[0], "x" * 20_000_000)
    target.run("CONFIG", "SET", "maxmemory", target.info("memory")["used_memory"] + 10_000_000)
    received = target.info("memory")["used_memory_peak"]
    start_move(deployment, "two", SLOTS)
    reason = wait_for_plan(deployment, "failed")["reason"]
    assert "not enough memory" in reason and "Raise maxmemory" in reason
    assert target.info("memory")["used_memory_peak"] < received + 5_000_000
    target.run("CONFIG", "SET", "maxmemory", 0)
    start_move(deployment, "two", SLOTS)
    wait_for_plan(deployment)


def test_the_link_uses_tls_and_needs_its_own_right(sandbox, shards):
    """No category grants the right, and the operator is told which one is missing."""
    deployment = shards(tls=Certificates(sandbox.folder / "certificates", "ec"), server_password="secret")
    source, target = deployment.servers
    key = "{%s}k" % TAGS[0]
    source.run("SET", key, "v")
    source.run("ACL", "SETUSER", "link", "on", ">pass", "+@admin", "+@dangerous", "+@slow", "+@read", "~*")
    target.run("CONFIG", "SET", "masteruser", "link", "masterauth", "pass")
    start_move(deployment, "two", SLOTS)
    assert "+cluster|fetchslots" in wait_for_plan(deployment, "failed")["reason"]
    source.run("ACL", "SETUSER", "link", "+cluster|fetchslots")
    start_move(deployment, "two", SLOTS)
    wait_for_plan(deployment)
    assert target.run("GET", key) == "v"


def test_keys_that_are_sent_early_do_not_use_up_the_bandwidth(shards):
    """A write makes the source send its key at once. At this limit, making up for those keys would take 80 seconds."""
    deployment = shards()
    source, target = deployment.primary("one"), deployment.primary("two")
    tag = next(tag for tag in map(str, range(1000)) if slot_of(tag) < 512)
    keys, client = ["{%s}%d" % (tag, i) for i in range(1000)], FollowingClient(source)
    for key in keys:
        client.run("SET", key, os.urandom(2000))
    start_move(deployment, "two", SLOTS, bandwidth=25_000)
    wait_for_copy(source)
    for key in keys:
        client.run("SET", key, "new")
    wait_for_plan(deployment)
    assert target.run("MGET", *keys) == ["new"] * len(keys)
