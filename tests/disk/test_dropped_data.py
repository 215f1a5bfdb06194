"""A replica drops its old data for a full sync only if it must, and its files outlive a failure of that sync."""
import os

import pytest
import redis
from lib import GROUP, ROOT, TIMEOUT_S, Deployment, succeeds, wait_until
from lib.disk_states import SMALL_DISK, assert_values, container_of, fail_writes, fill_beyond_memory
from lib.repair import wait_until_caught_up

OPTIONS = (*SMALL_DISK, "--maxdisk", "40mb", "--repl-diskless-sync-delay", 0)
CURRENT = {"snapshot": ("--save", "3600 1"), "aof": ("--appendonly", "yes")}
FILES = CURRENT | {"older snapshot": ("--save", "3600 1", "--stop-writes-on-bgsave-error", "no"), "none": ()}


def spoil_saves(server, files):
    """Returns a function that brings the last snapshot back, and makes a save point due."""
    if files != "older snapshot":
        return lambda: None
    server.run("SAVE")
    snapshot = server.folder / "dump.rdb"
    aside = snapshot.rename(server.folder / "aside")
    snapshot.mkdir()
    succeeds(server.run, "SET", "unsaved", 1)
    return lambda: (snapshot.rmdir(), aside.rename(snapshot), server.run("CONFIG", "SET", "save", "1 0"))


def crash_after_the_drop(primary, replica, order=("VERIFY", "RESYNC")):
    drops = replica.log().count("old data is dropped")
    replica.run("CONFIG", "SET", "repl-diskless-load", "flushdb")
    primary.run("CONFIG", "SET", "rdb-key-save-delay", 100000)
    replica.run(*order)
    wait_until(lambda: replica.log().count("old data is dropped") > drops, "the replica has dropped its data")
    primary.kill()
    wait_until(lambda: not replica.info("replication")["master_sync_in_progress"], "the sync has failed")


def wait_for_aof(server):
    fields = "aof_rewrite_in_progress", "aof_rewrite_scheduled"
    wait_until(lambda: not any(map(server.info("persistence").get, fields)), "the AOF is complete")


def test_two_copies_of_the_keys_may_exceed_maxmemory(sandbox):
    primary, replica = (sandbox.server(*OPTIONS, "--maxdisk", "100mb") for _ in range(2))
    for server in primary, replica:
        for _ in range(100):
            server.client().mset({os.urandom(300): os.urandom(500) for _ in range(180)})
    replica.follow(primary)
    wait_until_caught_up(primary, replica)
    assert "old data is dropped" not in replica.log()
    assert replica.run("DEBUG", "DIGEST") == primary.run("DEBUG", "DIGEST")


@pytest.mark.parametrize("event", ["a crash before the end", "a crash after the end", "a failing disk"])
def test_a_snapshot_that_does_not_fit_waits_on_disk(sandbox, event):
    primary = sandbox.server("--repl-diskless-sync-delay", 0)
    replica = sandbox.server("--bind", "127.0.0.1", machine=container_of(sandbox, 40 << 20))
    new, old = (fill_beyond_memory(server.client(), 20) for server in (primary, replica))
    if event == "a failing disk":
        fail_writes(replica)
        replica.follow(primary)
    elif event == "a crash before the end":
        primary.run("CONFIG", "SET", "rdb-key-save-delay", 100000)
        replica.run("REPLICAOF", primary.host, primary.port)
        wait_until(lambda: "waits in a temporary file" in replica.log(), "the new data does not fit")
    else:
        replica.run("CONFIG", "SET", "key-load-delay", 1000000)
        replica.run("REPLICAOF", primary.host, primary.port)
        wait_until(lambda: "old data is dropped" in replica.log(), "all has arrived")
        with pytest.raises(redis.BusyLoadingError):
            replica.run("REPLICAOF", "NO", "ONE")
    primary.kill()
    replica.run("CONFIG", "SET", "key-load-delay", 0)
    wait_until(lambda: succeeds(replica.run, "REPLICAOF", "NO", "ONE"), "it is promoted")
    assert_values(replica.client(), old if event == "a crash before the end" else new)


@pytest.mark.parametrize("moment", ["during the sync", "after it"])
@pytest.mark.parametrize("policy, name_bytes, value_bytes", [("allkeys-lru", 300, 500), ("noeviction", 300, 500), ("volatile-lru", 8, 1500)])
def test_the_second_copy_costs_a_promoted_replica_no_key(sandbox, moment, policy, name_bytes, value_bytes):
    primary, replica = (sandbox.server(*OPTIONS, "--maxmemory-policy", policy) for _ in range(2))
    for server in primary, replica:
        for _ in range(160):
            pipeline = server.client().pipeline(transaction=False)
            for _ in range(100):
                pipeline.set(os.urandom(name_bytes), os.urandom(value_bytes), ex=100000)
            pipeline.execute()
    client = replica.client()
    client.replicaof(primary.host, primary.port)
    wait_until(lambda: replica.follows(primary) or (moment != "after it" and client.info("memory")["used_memory"] > 15 << 20), moment)
    assert client.pipeline(transaction=False).replicaof("no", "one").set("first", "write").execute()
    fill_beyond_memory(client, 1)
    assert client.dbsize() == 16051


@pytest.mark.parametrize("files", CURRENT)
@pytest.mark.parametrize("past", ["a primary", "a stop", "a crash", "another failed sync"])
def test_the_files_are_loaded_again_after_any_past(sandbox, files, past):
    primary, replica = sandbox.server(*OPTIONS, "--save", "3600 1"), sandbox.server(*OPTIONS, *FILES[files], "--appendfsync", "always")
    fill_beyond_memory(primary.client(), 12)
    primary.run("SAVE")
    if past != "a primary":
        replica.follow(primary)
        wait_for_aof(replica)
        replica.run("REPLICAOF", "NO", "ONE")
    values = fill_beyond_memory(replica.client(), 2)
    if past in ("a stop", "a crash"):
        replica.run("SAVE")
        (replica.stop if past == "a stop" else replica.kill)()
        replica.start()
    for _ in range(2 if past == "another failed sync" else 1):
        crash_after_the_drop(primary, replica, ("REPLICAOF", primary.host, primary.port))
        wait_until(lambda: succeeds(replica.run, "REPLICAOF", "NO", "ONE"), "it has loaded its files")
        assert_values(replica.client(), values)
        primary.start()


def test_a_snapshot_with_an_expired_key_is_saved_again(sandbox):
    primary, replica = sandbox.server(*OPTIONS), sandbox.server(*OPTIONS, *FILES["snapshot"])
    _, values = (fill_beyond_memory(server.client(), 12) for server in (primary, replica))
    replica.run("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    replica.run("SET", "expired", 1, "PX", 5)
    replica.stop()
    assert replica.start().info("persistence")["rdb_last_load_keys_expired"] == 1
    crash_after_the_drop(primary, replica, ("REPLICAOF", primary.host, primary.port))
    wait_until(lambda: succeeds(replica.run, "REPLICAOF", "NO", "ONE"), "it has loaded its files")
    assert_values(replica.client(), values)


def test_the_drop_awaits_a_rewrite(sandbox):
    primary, replica = sandbox.server(*OPTIONS), sandbox.server(*OPTIONS, *FILES["aof"], "--rdb-key-save-delay", 7000)
    values = fill_beyond_memory(primary.client(), 12)
    replica.follow(primary)
    replica.run("BGREWRITEAOF")
    crash_after_the_drop(primary, replica)
    wait_until(lambda: succeeds(replica.run, "REPLICAOF", "NO", "ONE"), "it has loaded its files")
    assert_values(replica.client(), values)


@pytest.mark.parametrize("sync_ms", [0, 300])
def test_an_aof_whose_rewrite_fails_is_kept(sandbox, sync_ms):
    """With slow syncs, the base fails before the new increment is there."""
    slow = sandbox.folder / "slow"
    env = {"LD_PRELOAD": sandbox.preload_library(ROOT / "tests/failover/slow_disk.c"), "TORC_TEST_SLOW_DISK": str(slow),
           "TORC_TEST_SLOW_DISK_MS": str(sync_ms)}
    primary, replica = sandbox.server(*OPTIONS), sandbox.server(*OPTIONS, *FILES["aof"], "--appendfsync", "always", env=env)
    _, values = (fill_beyond_memory(server.client(), 12) for server in (primary, replica))
    obstacle = replica.folder / "appendonlydir" / f"temp-rewriteaof-bg-{replica.info('server')['process_id']}.aof"
    obstacle.mkdir()
    slow.touch()
    replica.follow(primary)
    slow.unlink()
    crash_after_the_drop(primary, replica)
    obstacle.rmdir()
    with pytest.raises(redis.BusyLoadingError, match="restart this replica"):
        replica.run("REPLICAOF", "NO", "ONE")
    replica.stop()
    assert_values(replica.start().client(), values)


@pytest.mark.parametrize("files", ["snapshot", "older snapshot"])
@pytest.mark.parametrize("is_saving", [False, True])
def test_a_long_save_does_not_hold_up_the_primary(sandbox, files, is_saving):
    primary, replica = sandbox.server(*OPTIONS, "--maxdisk", "100mb"), sandbox.server(*OPTIONS, *FILES[files], "--maxdisk", "100mb")
    values, old = fill_beyond_memory(primary.client(), 60), fill_beyond_memory(replica.client(), 12)
    spoil_saves(replica, files)
    replica.run("CONFIG", "SET", "repl-diskless-load", "flushdb", "rdb-key-save-delay", 1000000)
    if is_saving:
        replica.run("CONFIG", "SET", "save", "1 1")
        wait_until(lambda: replica.info("persistence")["rdb_bgsave_in_progress"], "a save point is reached")
        replica.run("SET", "later", 1)
    replica.run("REPLICAOF", primary.host, primary.port)
    wait_until(lambda: "begins again" in replica.log() and not primary.info("replication")["connected_slaves"], "the sync is postponed")
    assert_values(replica.client(), old)
    replica.run("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_until_caught_up(primary, replica)
    assert_values(replica.client(), values)
    assert primary.info("stats")["sync_full"] == 2 and replica.log().count("old data is dropped") == 1
    assert is_saving or replica.log().split("old data is dropped")[0].count("Background saving started") == 1
    replica.kill()


@pytest.mark.parametrize("files", FILES)
@pytest.mark.parametrize("policy", ["noeviction", "allkeys-lru"])
def test_a_full_disk_costs_only_data_that_is_saved_or_a_cache(sandbox, files, policy):
    primary, replica = sandbox.server(*OPTIONS), sandbox.server(*OPTIONS, *FILES[files], "--maxmemory-policy", policy)
    values, _ = (fill_beyond_memory(server.client(), 28) for server in (primary, replica))
    spoil_saves(replica, files)
    replica.follow(primary)
    assert ("old data is dropped" in replica.log()) == (files in CURRENT or policy == "allkeys-lru")
    assert_values(replica.client(), values)
    replica.kill()


@pytest.mark.parametrize("event", ["a restart", "a crash", "another primary", "an empty primary", "a promotion"])
@pytest.mark.parametrize("files", FILES)
def test_after_a_failed_sync(sandbox, files, event):
    primary, replica = sandbox.server(*OPTIONS), sandbox.server(*OPTIONS, *FILES[files])
    values = fill_beyond_memory(primary.client(), 12)
    replica.follow(primary)
    wait_for_aof(replica)
    mend_saves = spoil_saves(replica, files)
    primary.run("FUNCTION", "LOAD", "#!lua name=f\nredis.register_function('f', function() return 1 end)")
    primary.run("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    primary.run("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    primary.client().pipeline().hset("document", "n", 1).set("expired", 1, px=50).execute()
    wait_until_caught_up(primary, replica)
    crash_after_the_drop(primary, replica)
    mend_saves()
    if files in CURRENT:
        wait_until(lambda: succeeds(replica.run, "DBSIZE"), "it has loaded its files")
        assert_values(replica.client(), values)
        assert replica.run("FUNCTION", "LIST") and replica.run("FT.SEARCH", "i", "*")[0] == 1
    else:
        wait_until(lambda: replica.info("replication")["master_current_sync_attempts"] > 2, "it has tried again")
        for command in ("GET", "key"), ("DEBUG", "RELOAD"):
            with pytest.raises(redis.BusyLoadingError):
                replica.run(*command)

    if event == "another primary":
        other = sandbox.server(*OPTIONS)
        values = fill_beyond_memory(other.client(), 12)
        replica.follow(other)
        assert_values(replica.client(), values)
        wait_for_aof(replica)
    elif event == "an empty primary":
        primary.start()
        wait_until(lambda: replica.follows(primary) if files == "none" else "KEEPS" in replica.log(), "it has decided")
    elif event == "a promotion" and files == "older snapshot":
        with pytest.raises(redis.BusyLoadingError, match="restart this replica"):
            replica.run("REPLICAOF", "NO", "ONE")
    elif event == "a promotion":
        replica.run("REPLICAOF", "NO", "ONE")
        values |= fill_beyond_memory(replica.client(), 1)
    (replica.kill if event == "a crash" else replica.stop)()
    assert_values(replica.start().client(), dict.fromkeys(values) if files == "none" else values)


@pytest.mark.parametrize("members, acks, returns", [(2, 0, True), (2, 0, False), (2, 1, True), (2, 1, False), (3, 1, False)])
@pytest.mark.parametrize("files", CURRENT)
def test_a_crash_of_the_primary_needs_no_operator(sandbox, files, members, acks, returns):
    deployment = Deployment(sandbox, {GROUP: members}, tolerant=True, server_options=(*OPTIONS, *FILES[files])).start()
    primary, replicas = deployment.primary(), deployment.replicas()
    deployment.set_acks(acks)
    values = fill_beyond_memory(primary.client(), 1)
    primary.run("SAVE")
    values |= fill_beyond_memory(primary.client(), 12)
    for replica in replicas:
        wait_until_caught_up(primary, replica)
    epoch = deployment.epoch()
    crash_after_the_drop(primary, replicas[0])
    if returns:
        primary.start()
    else:
        deployment.set_down_after(1000)
        deployment.sentinel().execute_command("SENTINEL", "SET", GROUP, "failover-timeout", 1000)  # the wait for newer files
    wait_until(lambda: deployment.epoch() > epoch, "there is a new primary")
    deployment.set_down_after(int(1000 * TIMEOUT_S))
    deployment.recover()
    assert_values(deployment.proxy.client(), values)
