"""Clients of a server whose real disk is slow, while it writes files in the background."""
import os
import select
import time

import pytest

from lib import ROOT, wait_until

MB = 1 << 20
DATA_MB, SPEED = 24, 6 * MB
AOF = ("--appendonly", "yes", "--auto-aof-rewrite-percentage", 0, "--rdbcompression", "no")
NOISE_S = 1  # a step of 32 MB would take five seconds


def fill(server):
    client, value = server.client(), os.urandom(MB // 4)
    for i in range(4 * DATA_MB):
        client.set("image:%d" % i, value)
    return client


def is_busy(server):
    state = server.info("default")
    names = "rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled"
    return any(state[name] for name in names) or state.get("master_link_status") == "down"


def longest_wait_s(sandbox, disks, program, work):
    """Of the SETs of one client during the work. In a full sync, a second server writes to the same disk."""
    server = sandbox.server(*AOF, "--aof-use-rdb-preamble", "no" if work == "commands" else "yes", program=program, start=False)
    disk = disks.mount(server.folder, 8 * DATA_MB)
    client = fill(server.start())
    client.execute_command("WAITAOF", 1, 0, 0)
    worker = server
    if work == "sync":
        (server.folder / "replica").mkdir()
        worker = sandbox.server(*AOF, "--dir", server.folder / "replica", program=program)
    disk.slow_down(SPEED)
    worker.run(*{"snapshot": ["BGSAVE"], "sync": ["REPLICAOF", server.host, server.port]}.get(work, ["BGREWRITEAOF"]))
    waits = []

    def write():
        began = time.monotonic()
        client.set("cart", len(waits))
        waits.append(time.monotonic() - began)
        return len(waits) % 20 == 0 and not is_busy(worker)

    wait_until(write, "the work has ended", pause_s=0.01)
    disk.release()
    return max(waits)


@pytest.mark.parametrize("work", ["snapshot", "rewrite", "commands", "sync"])
def test_background_work_delays_no_write_longer_than_on_redis(sandbox, slow_disks, redis8, work):
    torc, redis = (longest_wait_s(sandbox, slow_disks, program, work) for program in (None, redis8.server))
    print("%s: the longest wait is %.3f s, and %.3f s on Redis" % (work, torc, redis))
    assert torc < redis + NOISE_S


def test_replies_leave_although_no_sync_catches_up(sandbox):
    """Each sync outlasts the two seconds for which acknowledged writes may be unsynced, and a pipeline goes on writing."""
    slow = sandbox.folder / "slow"
    server = sandbox.server(*AOF, "--io-engine", "epoll", env={
        "LD_PRELOAD": sandbox.preload_library(ROOT / "tests/failover/slow_disk.c"), "TORC_TEST_SLOW_DISK": str(slow),
        "TORC_TEST_SLOW_DISK_MS": "2200"})
    writer, late = server.connect(), server.connect()
    slow.touch()

    def write_until(condition, what):
        wait_until(lambda: writer.send("INCR", "busy") or condition(), what, pause_s=0.02)

    write_until(lambda: server.info("persistence")["aof_delayed_fsync"], "replies are held")
    late.send("INCR", "late")
    write_until(lambda: select.select([late.socket], [], [], 0)[0], "a held reply leaves")
    slow.unlink()
    assert late.read() == 1
