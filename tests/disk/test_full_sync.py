"""The writes during a full sync wait in a file, and the sync lasts until they are applied."""
import os
import pathlib
import shutil

import pytest
import redis
from lib import GROUP, Deployment, ReplyError, succeeds, wait_until
from lib.disk_states import SMALL_DISK, assert_values, container_of, fail_writes, fill_beyond_memory
from lib.repair import wait_until_caught_up

MB = 1 << 20
WRITES, WRITE_BYTES = 600, 100000


class Sync:
    """Its snapshot crawls until `hurry`."""

    def __init__(self, sandbox, *options, **settings):
        self.primary = sandbox.server("--repl-diskless-sync-delay", 0, "--rdb-key-save-delay", 1000000, "--repl-ping-replica-period", 1)
        self.client = self.primary.client()
        self.values = fill_beyond_memory(self.client, 10)
        self.replica = sandbox.server(*SMALL_DISK, "--maxdisk", "100mb", "--bind", "127.0.0.1", "--replicaof", self.primary.host,
                                      self.primary.port, *options, **settings)
        self.wait_for_log("receiving streamed RDB")

    def field(self, name):
        return self.replica.info("everything")[name]

    def files(self):
        return [fd for fd in pathlib.Path("/proc/%d/fd" % self.replica.pid).iterdir() if "temp-stream" in os.path.realpath(fd)]

    def write(self):
        for n in range(WRITES):
            key = "busy%d" % (n % 50)
            self.values |= {key: os.urandom(WRITE_BYTES), "writes": b"%d" % self.client.incr("writes")}
            self.client.set(key, self.values[key])

    def wait_for_log(self, text):
        wait_until(lambda: text in self.replica.log(), "the log says: " + text)

    def wait_for_writes(self):
        wait_until(lambda: self.field("replica_full_sync_buffer_size") > WRITES * WRITE_BYTES, "the writes have arrived")

    def hurry(self):
        self.client.config_set("rdb-key-save-delay", 0)

    def assert_complete(self):
        wait_until_caught_up(self.primary, self.replica)
        assert_values(self.replica.client(), self.values)
        wait_until(lambda: not self.files(), "the file is closed")


def test_a_small_buffer_limit_does_not_prevent_the_file(sandbox):
    sync = Sync(sandbox, "--replica-full-sync-buffer-limit", "1mb")
    wait_until(lambda: sync.client.set("busy", os.urandom(WRITE_BYTES)) and sync.files(), "the writes go to a file")
    sync.hurry()
    sync.assert_complete()


@pytest.mark.parametrize("event", ["nothing", "a full file", "no room", "damage", "a lost link", "a stop"])
def test_writes_do_not_fill_the_machine(sandbox, event):
    maxdisk = {"a full file": "50mb", "no room": 3 * shutil.disk_usage(sandbox.folder).free}.get(event, "100mb")
    sync = Sync(sandbox, "--maxdisk", maxdisk, machine=container_of(sandbox, 64 * MB))
    sync.write()
    if event == "no room":
        sync.wait_for_log("the primary buffers them")
    else:
        sync.wait_for_writes()
    if event == "damage":
        with open(sync.files()[0], "r+b") as file:
            os.pwrite(file.fileno(), bytes(16), 30 * MB)
    elif event == "a lost link":
        sync.client.client_kill_filter(_type="slave")
    elif event == "a stop":
        sync.replica.stop()
        sync.replica.start()
    sync.hurry()
    sync.write()
    sync.assert_complete()
    assert sync.field("used_memory_peak") < 40 * MB
    assert (sync.primary.info("stats")["sync_full"] == 1) == (event in ("nothing", "a full file"))
    assert ("cannot be read" in sync.replica.log()) == (event == "damage")


@pytest.mark.parametrize("reconnects", [False, True])
@pytest.mark.parametrize("maxdisk", ["100mb", 0])
def test_replica_is_in_sync_only_after_the_writes(sandbox, maxdisk, reconnects):
    sync = Sync(sandbox, "--maxdisk", maxdisk)
    sync.client.config_set("repl-backlog-size", "100mb")
    sync.write()
    sync.wait_for_writes()
    sync.replica.run("CLIENT", "PAUSE", 600000, "WRITE")
    sync.replica.run("CONFIG", "SET", "replica-serve-stale-data", "no")
    sync.hurry()
    sync.wait_for_log("Finished with success")
    if reconnects:
        sync.replica.client().client_kill_filter(_type="master")
        sync.wait_for_log("Successful partial")
    if maxdisk:
        with pytest.raises(redis.ResponseError, match="still being loaded"):
            sync.replica.run("CONFIG", "SET", "maxdisk", "90mb")
    assert (sync.field("master_link_status"), sync.field("master_sync_in_progress")) == ("down", 1)
    assert sync.field("not_ready_reason") != "none" and sync.replica.client().role()[3] == b"sync"
    with pytest.raises(redis.ResponseError, match="MASTERDOWN"):
        sync.replica.run("GET", "writes")
    sync.replica.run("CONFIG", "SET", "replica-serve-stale-data", "yes")
    with pytest.raises(redis.ResponseError, match="NOMASTERLINK"):
        sync.replica.run("PSYNC", "?", -1)
    sync.replica.run("CLIENT", "UNPAUSE")
    wait_until(lambda: sync.field("master_link_status") == "up", "it is in sync")
    assert sync.replica.client().get("writes") == b"%d" % WRITES
    sync.assert_complete()


@pytest.mark.parametrize("recovers", [False, True])
def test_hung_file(sandbox, recovers):
    sandbox.engine = "epoll"
    sync = Sync(sandbox, "--repl-timeout", 1000, env={"LD_PRELOAD": sandbox.preload_library(pathlib.Path(__file__).with_name("stalled_disk.c"))})
    sign = sync.replica.folder / "writes-stall"
    sandbox.on_close(sign.unlink, True)
    sign.touch()
    sync.write()
    sync.wait_for_writes()
    if not recovers:
        sync.replica.run("CONFIG", "SET", "repl-timeout", 10)
        sync.wait_for_log("hangs. Check the disk")
    sign.unlink()
    sync.hurry()
    sync.assert_complete()
    assert (sync.primary.info("stats")["sync_full"] == 1) == recovers


def test_applying_the_writes_may_outlast_the_links_timeout(sandbox):
    sync = Sync(sandbox, "--maxdisk", 0, "--maxmemory", 0)
    sync.write()
    sync.wait_for_writes()
    sync.replica.run("CLIENT", "PAUSE", 600000, "WRITE")
    sync.hurry()
    sync.wait_for_log("Finished with success")
    connection = sync.replica.connect()
    sync.replica.client().pipeline().client_unpause().config_set("repl-timeout", 5).execute()
    for _ in range(14):
        connection.run("DEBUG", "SLEEP", 0.5)
    sync.replica.run("CONFIG", "SET", "repl-timeout", 60)
    sync.assert_complete()
    assert "MASTER timeout" not in sync.replica.log()


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_maxdisk_can_only_grow_meanwhile(sandbox, is_interrupted):
    sync = Sync(sandbox)
    if is_interrupted:
        sync.primary.run("ACL", "SETUSER", "default", "-psync", "-sync")
        sync.client.client_kill_filter(_type="slave")
        wait_until(lambda: not sync.field("master_sync_in_progress"), "the attempt has ended")
    with pytest.raises(redis.ResponseError, match="still being loaded"):
        sync.replica.run("CONFIG", "SET", "maxdisk", 0)
    sync.replica.run("CONFIG", "SET", "maxdisk", "200mb")
    sync.primary.run("ACL", "SETUSER", "default", "+@all")
    sync.hurry()
    sync.assert_complete()
    sync.replica.run("CONFIG", "SET", "maxdisk", "100mb")


def test_the_last_snapshot_does_not_wait_for_a_sync(sandbox):
    primary = sandbox.server(*SMALL_DISK, "--maxdisk", "200mb", "--save", "3600 1", "--shutdown-timeout", 0, "--repl-timeout", 1000)
    values = fill_beyond_memory(primary.client(), 80)
    replica = primary.connect()
    replica.run("REPLCONF", "capa", "eof", "no-delay", 1)
    replica.send("PSYNC", "?", -1)
    assert b"FULLRESYNC" in replica.file.read(MB)
    primary.stop()
    assert_values(primary.start().client(), values)


@pytest.mark.parametrize("rewrite", ["ends first", "is slow", "fails"])
@pytest.mark.parametrize("command", [("SET", "last", "write"), ("EVAL", "return redis.call('set', 'last', 'write')", 0)], ids=["set", "script"])
def test_appendfsync_always_holds_after_a_sync(sandbox, rewrite, command):
    """A base of commands is written from memory, so it can be slowed."""
    sync = Sync(sandbox, "--appendonly", "yes", "--appendfsync", "always", "--aof-use-rdb-preamble", "no")
    replica, writer = sync.replica, sync.replica.connect()
    wait_until(lambda: not sync.field("aof_rewrite_in_progress"), "the empty AOF is complete")
    replica.run("CONFIG", "SET", "rdb-key-save-delay", 100000)
    sync.hurry()
    sync.wait_for_log("Finished with success")
    assert sync.field("master_link_status") == "down"
    if rewrite == "ends first":
        replica.run("CONFIG", "SET", "rdb-key-save-delay", 0)
        wait_until(lambda: replica.follows(sync.primary), "the sync has ended")
    replica.run("REPLICAOF", "NO", "ONE")
    sync.primary.kill()
    writer.send(*command)
    if rewrite != "ends first":
        wait_until(lambda: sync.field("blocked_clients"), "the write waits")
    mend = fail_writes(replica) if rewrite == "fails" else None
    replica.run("CONFIG", "SET", "rdb-key-save-delay", 0)
    if mend:
        with pytest.raises(ReplyError, match="^MISCONF"):
            writer.read()
        mend()
        wait_until(lambda: succeeds(replica.run, "SET", "last", "write"), "a rewrite has succeeded")
    else:
        assert writer.read() == b"OK"
    replica.kill()
    assert_values(replica.start().client(), sync.values | {"last": b"write"})


def resync_until_the_writes(primary, replica, restarts):
    """Leaves the replica with a new snapshot, and without the write that followed it."""
    client = primary.client()
    client.config_set("rdb-key-save-delay", 1000000)
    begun, finished = (replica.log().count(text) for text in ("receiving streamed RDB", "Finished with success"))
    if restarts:
        replica.kill()
        replica.start()
    else:
        replica.run("CLIENT", "PAUSE", 600000, "WRITE")
        client.set("early", "moves the snapshot's offset beyond the replica's")
        replica.run("VERIFY", "RESYNC")
    wait_until(lambda: replica.log().count("receiving streamed RDB") > begun, "the sync has begun")
    replica.run("CLIENT", "PAUSE", 600000, "WRITE")
    client.set("late", "x" * 10000)
    wait_until(lambda: replica.info("replication")["replica_full_sync_buffer_size"] > 10000, "the write has arrived")
    client.config_set("rdb-key-save-delay", 0)
    wait_until(lambda: replica.log().count("Finished with success") > finished, "the snapshot is loaded")


def test_a_replica_counts_for_a_failover_once_it_has_the_snapshot(sandbox):
    deployment = Deployment(sandbox, tolerant=True, server_options=(*SMALL_DISK, "--maxdisk", "100mb")).start()
    primary, (syncing, other) = deployment.primary(), deployment.replicas()
    values = fill_beyond_memory(primary.client(), 10) | {"late": b"x" * 10000}
    deployment.set_acks(1)
    resync_until_the_writes(primary, syncing, restarts=True)
    deployment.set_down_after(1000)
    primary.kill()
    wait_until(lambda: deployment.primary() is other, "the other replica is promoted")
    syncing.run("CLIENT", "UNPAUSE")
    deployment.wait_for_writes()
    assert_values(deployment.proxy.client(), values)


def test_a_handover_waits_for_the_writes(sandbox):
    options = (*SMALL_DISK, "--maxdisk", "100mb", "--replica-read-only", "no")  # a writable replica gets no catch-up
    deployment = Deployment(sandbox, {GROUP: 2}, tolerant=True, server_options=options).start()
    primary, (replica,) = deployment.primary(), deployment.replicas()
    fill_beyond_memory(primary.client(), 10)
    resync_until_the_writes(primary, replica, restarts=False)
    sentinel, offset = deployment.sentinel(), replica.info("replication")["slave_repl_offset"]
    wait_until(lambda: sentinel.sentinel_slaves(GROUP)[0]["slave-repl-offset"] >= offset, "the sentinel knows of the sync")
    with pytest.raises(redis.ResponseError, match="not in sync"):
        sentinel.execute_command("SENTINEL", "FAILOVER", GROUP)
    replica.run("CLIENT", "UNPAUSE")
    assert deployment.hand_over().client().exists("late")
