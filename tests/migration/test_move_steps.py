"""A slot move at each of its steps: what clients see, and what follows when a primary dies there."""
import contextlib
import select

import pytest

from lib import Deployment, ReplyError, succeeds, wait_until
from lib.moves import FollowingClient, plan_status, sentinels_paused, slot_of, start_move, wait_for_copy, wait_for_move, wait_for_plan

SLOTS = "0-511"  # few enough for one move
TAGS = [tag for tag in map(str, range(1000)) if slot_of(tag) < 512]
TAG, SLOT = TAGS[0], slot_of(TAGS[0])
STAYING = next(key for key in map(str, range(99)) if 512 <= slot_of(key) < 8192)
VALUES = {"{%s}k" % tag: tag * (30_000 // len(tag)) for tag in TAGS}
BANDWIDTH = 600_000  # the copy takes over a second


def begin(deployment):
    """Returns the source and the target, in the middle of the copy."""
    source, target = deployment.primary("one"), deployment.primary("two")
    for key, value in VALUES.items():
        source.run("SET", key, value)
    start_move(deployment, "two", SLOTS, BANDWIDTH)
    wait_for_copy(target)
    return source, target


def wait_until_ready(source, target):
    wait_for_move(source, phase="frozen")
    wait_for_move(target, phase="ready")


@contextlib.contextmanager
def held_before_commit(deployment, source, target):
    """Afterwards the sentinels commit the move without a further report."""
    with sentinels_paused(deployment, spares_first=True):
        wait_until_ready(source, target)
        wait_until(lambda: "ready" in plan_status(deployment)["move"], "a sentinel has the target's report")
        yield


def has_reply(connection):
    return bool(select.select([connection.socket], [], [], 0)[0])


def error_of(connection):
    with pytest.raises(ReplyError) as error:
        connection.read()
    return str(error.value)


def assert_moved(deployment, values):
    """All members of the target's group have these keys, and none of the source's has any."""
    wait_for_plan(deployment)
    deployment.wait_until_healthy()
    target = deployment.primary("two")
    assert {key: target.retrying_client(decode_responses=True).get(key) for key in values} == values
    slots = sorted({slot_of(key) for key in values})
    for group, expected in (("one", 0), ("two", len(values))):
        for server in deployment.groups[group]:
            def count(s=server):
                connection = s.connect()
                return sum(connection.run("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots)

            wait_until(lambda c=count, n=expected: c() == n, "%s has %d keys in the slots" % (server.name, expected))


@pytest.mark.quick
def test_clients_wait_in_the_freeze_and_get_one_moved(shards):
    """Readers, writers, transactions, scripts and blocked clients. WATCH fails, and subscribers and caches are told."""
    deployment = shards()
    source, target = begin(deployment)
    key, moved = "{%s}k" % TAG, "MOVED %d %s" % (SLOT, target.address)
    reader, writer, transaction, script, blocked, watcher, subscriber, cache, listener, flusher = (source.connect() for _ in range(10))
    early = target.connect()
    blocked.send("BLPOP", "{%s}list" % TAG, 0)
    watcher.run("WATCH", key)
    subscriber.run("SSUBSCRIBE", key)
    cache.run("CLIENT", "TRACKING", "ON", "REDIRECT", listener.run("CLIENT", "ID"))
    listener.run("SUBSCRIBE", "__redis__:invalidate")
    cache.run("GET", key)
    with sentinels_paused(deployment):
        wait_until_ready(source, target)
        reader.send("GET", key)
        writer.send("DEL", key)
        transaction.run("MULTI")
        transaction.run("GET", key)
        transaction.send("EXEC")
        script.send("EVAL", "return redis.call('del', KEYS[1])", 1, key)
        flusher.send("SWAPDB", 0, 1)
        early.send("STRLEN", key)
        other = source.connect()
        assert other.run("SET", STAYING, 1) == b"OK"
        other.send("EVAL", "return redis.call('del', ARGV[1])", 1, STAYING, key)
        assert error_of(other).startswith("TRYAGAIN")
        assert target.run("PING")
        assert not any(map(has_reply, (reader, writer, transaction, script, blocked, flusher, early)))
    assert [error_of(client) for client in (reader, writer, transaction, script, blocked)] == [moved] * 5
    assert early.read() == len(VALUES[key])
    assert flusher.read() == b"OK"
    assert subscriber.read() == [b"sunsubscribe", key.encode(), 0]
    assert listener.read()[2] == [key.encode()]
    watcher.run("MULTI")
    watcher.run("GET", STAYING)
    assert watcher.run("EXEC") is None
    assert_moved(deployment, VALUES)
    assert source.info("cluster")["cluster_kept_keys"] == 0


def test_the_source_redirects_without_waiting_for_the_target(shards):
    """As soon as the record names the new owner. FLUSHALL waits longer, because the target may still need the keys."""
    deployment = shards()
    source, target = begin(deployment)
    reader, flusher = source.connect(), source.connect()
    with held_before_commit(deployment, source, target):
        reader.send("GET", "{%s}k" % TAG)
        flusher.send("FLUSHALL")
        target.pause()
    assert error_of(reader) == "MOVED %d %s" % (SLOT, target.address)
    assert source.info("cluster")["cluster_kept_keys"] == len(VALUES)
    assert not has_reply(flusher)
    target.resume()
    assert flusher.read() == b"OK"
    assert_moved(deployment, VALUES)


def test_frozen_keys_neither_expire_nor_are_evicted(shards):
    """The key that became due meanwhile then expires on the target."""
    deployment = shards()
    source, target = begin(deployment)
    with sentinels_paused(deployment):
        source.run("SET", "{%s}due" % TAG, 1, "PX", 3000)
        source.run("SET", STAYING, 1, "PX", 3100)
        wait_until_ready(source, target)
        held = source.run("CLUSTER", "COUNTKEYSINSLOT", SLOT)
        wait_until(lambda: source.run("CLUSTER", "COUNTKEYSINSLOT", slot_of(STAYING)) == 0, "a later deadline has passed")
        source.run("KEYS", "*")
        source.run("SCAN", 0, "COUNT", 1000)
        source.run("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", 1)
        assert not succeeds(source.run, "SET", STAYING, 1)
        source.run("CONFIG", "SET", "maxmemory", 0)
        assert source.run("CLUSTER", "COUNTKEYSINSLOT", SLOT) == held
        assert source.run("DBSIZE") == len(VALUES) + held - 1
    assert_moved(deployment, VALUES)


def hold_at(step, deployment, source, target):
    """Brings the move to this step, by pausing the process that would end it."""
    if step == "copy":
        return
    with held_before_commit(deployment, source, target):
        {"moved": target, "drop": source}[step].pause()
    wait_until(lambda: " %s " % step in next(line for line in deployment.record().text.splitlines() if line.startswith("move ")),
               "the record says " + step)


@pytest.mark.parametrize("victim", ["source", "target"])
@pytest.mark.parametrize("step", ["copy", "frozen", "moved", "drop"])
def test_a_primary_dies(shards, step, victim):
    """With acks 1 the move completes, after an abort if need be, with every acknowledged write and no leftover."""
    deployment = shards(members=2)
    for group in deployment.groups:
        deployment.set_acks(1, group)
    source, target = begin(deployment)
    killed, survivor = (source, target) if victim == "source" else (target, source)
    values = {**VALUES, "{%s}late" % TAG: "written during the copy"}
    FollowingClient(source).run("SET", "{%s}late" % TAG, "written during the copy")
    if step == "frozen":
        with sentinels_paused(deployment):
            wait_until_ready(source, target)
            killed.kill()
    else:
        hold_at(step, deployment, source, target)
        killed.kill()
        survivor.resume()
    wait_until(lambda: killed not in map(deployment.primary, deployment.groups), "the dead primary is replaced")
    killed.start()
    assert_moved(deployment, values)


@pytest.mark.parametrize("files", ["none", "aof", "aof-commands", "rdb"])
def test_a_target_restarts_after_the_commit(shards, files):
    """It goes live from a complete copy in its files. Without one it fetches the slots again before it serves them."""
    deployment = shards(options=("--appendonly", "yes") if "aof" in files else ())
    source, target = begin(deployment)
    with held_before_commit(deployment, source, target):
        if files == "rdb":
            target.run("SAVE")
        if files == "aof-commands":
            target.run("CONFIG", "SET", "aof-use-rdb-preamble", "no")
            target.run("BGREWRITEAOF")
            wait_until(lambda: list(target.folder.glob("*/*.base.aof")) and not target.info("persistence")["aof_rewrite_in_progress"],
                       "the file is rewritten")
        target.pause()
    wait_for_move(source, state="moved")
    target.kill()
    target.start()
    key = "{%s}k" % TAGS[-1]
    wait_until(lambda: succeeds(target.run, "EXISTS", key), "the target serves the slots")
    assert target.run("GET", key) == VALUES[key]
    assert_moved(deployment, VALUES)
    assert target.log_tail(1000).count("fetching 512 slots") == (2 if files == "none" else 1)


@pytest.mark.no_save_points
def test_restarts_from_older_files_leave_nothing_behind(shards):
    """The target's file has a partial copy of a cancelled move. Later the source's file has keys that have moved away."""
    deployment = shards()
    source, target = begin(deployment)
    with sentinels_paused(deployment):
        wait_until(lambda: target.info("cluster")["cluster_kept_keys"], "a key is copied")
        target.run("SAVE")
        source.run("SAVE")
        target.kill()
    deployment.sentinel().execute_command("SENTINEL", "MIGRATE", "CANCEL")
    target.start()
    wait_for_plan(deployment, "cancelled")
    wait_until(lambda: target.info("persistence")["rdb_last_load_keys_loaded"], "the old file is loaded")
    wait_until(lambda: target.info("cluster")["cluster_kept_keys"] == 0, "the target has deleted the copy")
    start_move(deployment, "two", SLOTS)
    assert_moved(deployment, VALUES)
    source.kill()
    source.start()
    wait_until(lambda: source.info("persistence")["rdb_last_load_keys_loaded"] >= len(VALUES), "the old file is loaded")
    assert_moved(deployment, VALUES)


def test_an_unsharded_group_becomes_a_shard(sandbox):
    """It is given all slots, and its members restart in cluster mode one by one. Then it can give slots to a new group."""
    deployment = Deployment(sandbox, {"one": 2}, use_ctl=True, tolerant=True).start(replicate=False)
    client = deployment.proxy.client(decode_responses=True)
    client.mset(VALUES)
    deployment.order("slots", "one", "0-16383")
    for _ in range(2):
        replica, = deployment.replicas("one")
        replica.options += ["--cluster-enabled", "yes"]
        replica.restart()
        deployment.wait_until_healthy()
        deployment.hand_over("one")
        deployment.wait_until_healthy()
        assert client.mget(VALUES) == list(VALUES.values())
    new = sandbox.server("--cluster-enabled", "yes")
    deployment.groups["two"] = [new]
    deployment.sentinel().execute_command("SENTINEL", "MONITOR", "two", new.host, new.port, 2)
    start_move(deployment, "two", SLOTS)
    assert_moved(deployment, VALUES)
    assert client.mget(VALUES) == list(VALUES.values())


def test_a_replica_serves_sharded_channels_until_their_slot_moves(shards):
    deployment = shards(members=2)
    source, (replica,) = deployment.primary("one"), deployment.replicas("one")
    subscriber = replica.connect()
    wait_until(lambda: replica.follows(source), "the replica has synced")
    assert subscriber.run("SSUBSCRIBE", TAG) == [b"ssubscribe", TAG.encode(), 1]
    source.run("SPUBLISH", TAG, "once")
    assert subscriber.read() == [b"smessage", TAG.encode(), b"once"]
    start_move(deployment, "two", SLOTS)
    assert subscriber.read() == [b"sunsubscribe", TAG.encode(), 0]
    subscriber.send("SSUBSCRIBE", TAG)
    assert error_of(subscriber) == "MOVED %d %s" % (SLOT, deployment.primary("two").address)
