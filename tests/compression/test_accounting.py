"""used_memory returns to where it was after work whose buffers pass between threads."""
import pytest

from lib import wait_until

KEYS, VALUE_BYTES = 4000, 1800
SLACK = 128 << 10
ROUNDS = 4


def filled(sandbox, rng, *options):
    server = sandbox.server("--repl-diskless-sync-delay", 0, "--string-compression", "no", *options)
    pipeline = server.client().pipeline(transaction=False)
    for i in range(KEYS):
        pipeline.set(i, rng.randbytes(VALUE_BYTES // 2) * 2)
    pipeline.execute()
    return server


def assert_no_drift(server, work):
    def used():
        server.run("MEMORY", "PURGE")
        return server.info("memory")["used_memory"]

    work()  # creates what stays, such as the backlog
    before = used()
    for _ in range(ROUNDS):
        work()
    wait_until(lambda: used() < before + SLACK, "used_memory is back at %d" % before)
    assert used() > KEYS * VALUE_BYTES


@pytest.mark.parametrize("diskless", [pytest.param("yes", marks=pytest.mark.quick), "no"])
def test_full_syncs(sandbox, rng, diskless):
    primary = filled(sandbox, rng, "--repl-diskless-sync", diskless)

    def sync():
        replica = sandbox.server()
        replica.follow(primary)
        replica.kill()
        wait_until(lambda: primary.info("replication")["connected_slaves"] == 0, "the replica is gone")

    assert_no_drift(primary, sync)


@pytest.mark.parametrize("command, preamble", [("BGSAVE", "yes"), ("BGREWRITEAOF", "yes"), ("BGREWRITEAOF", "no")])
def test_snapshots(sandbox, rng, command, preamble):
    server = filled(sandbox, rng, "--aof-use-rdb-preamble", preamble)

    def save():
        server.run(command)
        busy = "rdb_bgsave_in_progress" if command == "BGSAVE" else "aof_rewrite_in_progress"
        wait_until(lambda: not server.info("persistence")[busy], "the file is written")

    assert_no_drift(server, save)
