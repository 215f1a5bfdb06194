"""The writes during a full sync wait in a file, and the sync lasts until they are applied."""
import os
import pathlib
import shutil

import pytest
import redis
from lib import wait_until
from lib.disk_states import SMALL_DISK, assert_values, container_of, fill_beyond_memory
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


def test_maxdisk_can_only_grow_meanwhile(sandbox):
    sync = Sync(sandbox)
    with pytest.raises(redis.ResponseError, match="still being loaded"):
        sync.replica.run("CONFIG", "SET", "maxdisk", 0)
    sync.replica.run("CONFIG", "SET", "maxdisk", "200mb")
    sync.hurry()
    sync.assert_complete()
