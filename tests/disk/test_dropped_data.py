"""A replica drops its old data for a full sync only if it must, and its files outlive a failure of that sync."""
import os

import pytest
import redis
from lib import GROUP, Deployment, wait_until
from lib.disk_states import SMALL_DISK, assert_values, fill_beyond_memory
from lib.repair import wait_until_caught_up

OPTIONS = (*SMALL_DISK, "--maxdisk", "40mb", "--repl-diskless-sync-delay", 0)
FILES = {"snapshot": ("--save", "3600 1"), "aof": ("--appendonly", "yes"), "none": ()}


def crash_after_the_drop(primary, replica):
    replica.run("CONFIG", "SET", "repl-diskless-load", "flushdb")
    primary.run("CONFIG", "SET", "rdb-key-save-delay", 100000)
    replica.run("VERIFY", "RESYNC")
    wait_until(lambda: "old data is dropped" in replica.log(), "the replica has dropped its data")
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


@pytest.mark.parametrize("event", ["a restart", "a crash", "another primary", "an empty primary", "a promotion"])
@pytest.mark.parametrize("files", FILES)
def test_after_a_failed_sync(sandbox, files, event):
    primary, replica = sandbox.server(*OPTIONS), sandbox.server(*OPTIONS, *FILES[files])
    values = fill_beyond_memory(primary.client(), 15)
    replica.follow(primary)
    wait_for_aof(replica)
    if files == "snapshot":
        replica.run("SAVE")
        replica.run("CONFIG", "SET", "save", "1 0")
    crash_after_the_drop(primary, replica)
    wait_until(lambda: replica.info("replication")["master_current_sync_attempts"] > 3, "a save point is due")
    with pytest.raises(redis.BusyLoadingError):
        replica.run("GET", next(iter(values)))

    if event == "another primary":
        other = sandbox.server(*OPTIONS)
        values = fill_beyond_memory(other.client(), 15)
        replica.follow(other)
        assert_values(replica.client(), values)
        wait_for_aof(replica)
    elif event == "an empty primary":
        primary.start()
        wait_until(lambda: replica.follows(primary) if files == "none" else "Restart it first" in replica.log(), "it has decided")
    elif event == "a promotion" and files == "none":
        replica.run("REPLICAOF", "NO", "ONE")
        assert replica.client().set("key", "value")
    elif event == "a promotion":
        with pytest.raises(redis.BusyLoadingError, match="restart this replica"):
            replica.run("REPLICAOF", "NO", "ONE")
    (replica.kill if event == "a crash" else replica.stop)()
    assert_values(replica.start().client(), dict.fromkeys(values) if files == "none" else values)


@pytest.mark.parametrize("files", ["snapshot", "aof"])
def test_acknowledged_writes_survive_a_crash_of_the_primary(sandbox, files):
    deployment = Deployment(sandbox, {GROUP: 2}, tolerant=True, server_options=(*OPTIONS, *FILES[files])).start()
    primary, (replica,) = deployment.primary(), deployment.replicas()
    deployment.set_acks(1)
    values = fill_beyond_memory(primary.client(), 1)
    primary.run("SAVE")
    values |= fill_beyond_memory(primary.client(), 15)
    crash_after_the_drop(primary, replica)
    primary.start()
    if files == "snapshot":
        wait_until(lambda: deployment.sentinel().sentinel_master(GROUP).get("guard-state") == "fenced", "the primary is back")
        wait_until(lambda: "restart that replica" in str(deployment.ctl("check")), "the check names the remedy")
        replica.restart()
    deployment.wait_until_healthy()
    assert_values(deployment.proxy.client(), values)
