"""Writers do not wait for the reader of a snapshot while disk or memory can hold what it has not read.

The readers here are stopped processes, so a writer that waited for one would never finish."""
import concurrent.futures
import os
import pathlib
import shutil
import subprocess

import pytest

from lib import TIMEOUT_S, wait_until
from lib.datasets import contents, run_all, sharded
from lib.disk_states import container_of, fail_writes
from lib.repair import wait_until_caught_up

MB = 1 << 20
VALUE_BYTES, BATCH = 20000, 50  # a batch is about a megabyte
OPTIONS = ("--rdbcompression", "no", "--string-compression", "no", "--repl-timeout", 1000, "--repl-backlog-size", "64kb")
SMALL_BUFFER = ("--snapshot-buffer-max", "8mb", "--client-output-buffer-limit", "replica 24mb 0 0")
WRITES = {
    "SET": lambda i: ("SET", i, os.urandom(VALUE_BYTES)),
    "EXPIRE": lambda i: ("EXPIRE", i, 100000),
    "DEL": lambda i: ("DEL", i),
    "HSET": lambda i: ("HSET", f"hash{i % 2}", i, os.urandom(VALUE_BYTES)),
    "new keys": lambda i: ("SET", f"new{i}", os.urandom(VALUE_BYTES)),
}


def write(server, kind, megabytes):
    client = server.client()
    for first in range(0, megabytes * BATCH, BATCH):
        run_all(client, [WRITES[kind](i) for i in range(first, first + BATCH)])


def files(server):
    return [fd for fd in pathlib.Path(f"/proc/{server.pid}/fd").iterdir() if "temp-unread" in link_target(fd)]


def link_target(path):
    try:
        return os.readlink(path)
    except FileNotFoundError:
        return ""


def peak_bytes(server):
    return int(pathlib.Path(f"/proc/{server.pid}/status").read_text(encoding="ascii").split("VmHWM:")[1].split()[0]) << 10


class Reader:
    """Is stopped after its snapshot has begun. `source` is the address that it is given."""

    def __init__(self, sandbox, server, kind, source=None):
        self.sandbox, self.server, self.expected = sandbox, server, contents([server])
        self.folder, self.is_replica, source = sandbox.folder / "copy", kind.endswith("-server"), source or server
        server.run("CONFIG", "SET", "rdb-key-save-delay", 1000000)
        if self.is_replica:
            self.process = sandbox.server("--repl-timeout", 1000, "--replicaof", source.host, source.port, program=kind)
        elif kind == "backup":
            self.process = sandbox.spawn("ctl", sandbox.program("torc-ctl"), "-s", source.address, "backup", self.folder)
        else:
            self.folder.mkdir()
            self.process = sandbox.spawn("cli", "redis-cli", "-p", source.port, "--rdb", self.folder / "all.rdb")
        wait_until(lambda: server.info("persistence")["rdb_bgsave_in_progress"], "the snapshot has begun")
        server.run("DEL", "absent")  # a backup holds writes until all shards have begun
        self.process.pause()
        server.run("CONFIG", "SET", "rdb-key-save-delay", 0)

    def assert_completes(self, syncs=1):
        self.process.resume()
        if self.is_replica:
            write(self.server, "SET", 5)
            wait_until(lambda: self.process.follows(self.server), "the replica has loaded the snapshot")
            self.server.run("CONFIG", "SET", "maxmemory", 0)  # or the comparison's own pipeline could evict keys
            wait_until_caught_up(self.server, self.process)
            assert contents([self.process]) == contents([self.server])
            assert self.server.info("stats")["sync_full"] == syncs
        else:
            assert self.process.wait(TIMEOUT_S) == 0
            copy = self.sandbox.server(start=False)
            next(self.folder.rglob("*.rdb")).rename(copy.folder / "dump.rdb")
            assert contents([copy.start()]) == self.expected
        wait_until(lambda: not files(self.server), "the files are closed")


def stopped_reader(sandbox, server, kind):
    return Reader(sandbox, server, sandbox.program(kind) if kind == "torc-server" else kind)


@pytest.mark.parametrize("kind, writes", [("redis-cli", "EXPIRE"), ("redis-cli", "DEL"), ("redis-cli", "HSET"),
                                          ("torc-server", "SET"), ("redis-server", "SET")])
def test_the_disk_holds_what_is_unread(sandbox, kind, writes):
    server = sandbox.server(*OPTIONS, *SMALL_BUFFER)
    write(server, "HSET" if writes == "HSET" else "SET", 50)
    write(server, "SET", 1)
    reader = stopped_reader(sandbox, server, kind)
    write(server, writes, 50)
    assert files(server) and not list(server.folder.glob("temp-*"))
    reader.assert_completes()


@pytest.mark.parametrize("kind", ["redis-cli", "backup"])
def test_readers_of_a_deployment(sandbox, kind):
    deployment = sharded(sandbox, 1, options=(*OPTIONS, *SMALL_BUFFER))
    server = deployment.servers[0]
    write(server, "SET", 70)
    reader = Reader(sandbox, server, kind, deployment.sentinels[0] if kind == "backup" else deployment.proxy)
    write(server, "SET", 70)
    assert files(server)
    reader.assert_completes()


@pytest.mark.parametrize("kind, folder", [("redis-cli", "full"), ("redis-cli", "unwritable"), ("redis-server", "unwritable"), ("torc-server", "full")])
def test_spare_memory_holds_what_the_disk_refuses(sandbox, kind, folder):
    server = sandbox.server(*OPTIONS, machine=container_of(sandbox, 4096 * MB))
    write(server, "SET", 160)
    if folder == "full":
        fail_writes(server)
    else:
        shutil.rmtree(server.folder)  # permissions would not stop root
    reader = stopped_reader(sandbox, server, kind)
    write(server, "EXPIRE", 160)
    write(server, "SET", 40)
    assert "waits in memory" in server.log()
    reader.assert_completes()


def full_cache(sandbox):
    """Returns the server, and the number of keys that it can hold."""
    server = sandbox.server(*OPTIONS, "--maxmemory", "96mb", "--maxmemory-policy", "allkeys-lru", machine=container_of(sandbox, 160 * MB))
    write(server, "SET", 110)
    keys = server.client().keys()
    server.client().delete(*keys[:100])  # so that nothing is evicted before the snapshot begins
    return server, len(keys)


@pytest.mark.parametrize("kind", ["redis-cli", "torc-server", "redis-server"])
def test_a_full_cache_keeps_its_keys_and_its_size(sandbox, kind):
    if subprocess.check_output(["stat", "-f", "-c", "%T", sandbox.folder], text=True).strip() == "tmpfs":
        pytest.skip("the folder is in memory")
    server, keys = full_cache(sandbox)
    reader = stopped_reader(sandbox, server, kind)
    write(server, "new keys", 110)
    assert server.run("DBSIZE") > 0.98 * keys
    reader.assert_completes()
    assert peak_bytes(server) < 160 * MB


@pytest.mark.parametrize("kind", ["redis-cli", "torc-server", "redis-server"])
def test_writers_wait_when_neither_has_room(sandbox, kind):
    server, _ = full_cache(sandbox)
    fail_writes(server)
    reader = stopped_reader(sandbox, server, kind)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write, server, "new keys", 110)
        wait_until(lambda: "waits in memory" in server.log(), "the disk is full")
        assert not concurrent.futures.wait([writer], timeout=2).done
        assert peak_bytes(server) < 160 * MB
        reader.process.resume()
        writer.result()
    reader.assert_completes()


@pytest.mark.parametrize("event", ["damage", "a lost reader", "a stop"])
def test_a_sync_with_files_is_cut_short(sandbox, event):
    server = sandbox.server(*OPTIONS, *SMALL_BUFFER)
    write(server, "SET", 40)
    reader = stopped_reader(sandbox, server, "torc-server")
    write(server, "SET", 40)
    if event == "damage":
        for path in files(server):
            os.truncate(path, 0)
        reader.assert_completes(syncs=2)
    elif event == "a lost reader":
        reader.process.kill()
        wait_until(lambda: not files(server) and not server.info("persistence")["rdb_bgsave_in_progress"], "the sync has ended")
    else:
        server.run("CONFIG", "SET", "shutdown-timeout", 0)
        assert server.stop() == 0
