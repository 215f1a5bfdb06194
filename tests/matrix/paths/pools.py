"""Paths between the servers of a pool with copies."""
from collections.abc import Sequence

from lib import wait_until
from lib.nodes import Node

from ..case import PASSWORD, Case
from ..client import Client
from ..dataset import CLOCK_SLACK_MS, Life, now_ms
from ..groups import Group
from ..row import Command

PATIENCE_MS = 60_000
INPUT_BYTES = 2 << 20  # a batch of RESTOREs waits in input buffers, which count towards maxmemory


class PoolClient(Client):
    """The proxy refuses XADD with `*`, so a script runs that."""

    def write(self, db: int, key: bytes, commands: Sequence[Command]) -> None:
        self.run(db, [("EVAL", "return redis.call(unpack(ARGV))", 1, key, *command) if command[0] == "XADD" and "*" in command
                      else command for command in commands])


def is_rebuilt(proxy: Node) -> bool:
    pool = proxy.info("pool")
    return pool["pool_rebuilds"] > 0 and pool["pool_hints"] == pool["pool_servers_untrusted"] == 0


def pool_repair(case: Case) -> Group:
    """The proxy rebuilds an empty server from the other copy. It sends the time that a key has left, so the deadline moves by
    as long as that takes."""
    source = case.fill(case.server(), buffer_bytes=INPUT_BYTES)
    group = case.group()
    case.define_indexes(group.primary)
    login = ("--server-user", "operator", "--server-password", PASSWORD) if case.login("operator") else ()
    proxy = case.sandbox.proxy("--pool", "source", source.address, "--pool", "target", group.primary.address, "--pool-copies", 2,
                               "--request-timeout", PATIENCE_MS, "--health-check-timeout", PATIENCE_MS, "--threads", 1, *login)
    case.begin()
    start_ms = now_ms()
    proxy.run("DEBUG", "POOL-REBUILD", "target")
    case.writer = lambda: PoolClient(proxy, case.login("app"))
    case.meanwhile(lambda: is_rebuilt(proxy))
    wait_until(lambda: is_rebuilt(proxy), "the pool has healed")
    took_ms = now_ms() - start_ms + CLOCK_SLACK_MS
    proxy.stop()

    with case.client(group.primary) as target:
        brief = [("EXISTS", key.name) for key in case.data.active if key.life is Life.BRIEF and key.deadline_ms >= 0]
        wait_until(lambda: not any(target.run(0, brief)), "the brief keys have expired")
        for batch in case.data.batches([key for key in case.data.keys if key.life is Life.TIMED]):
            for key, deadline_ms in zip(batch, target.run(batch[0].db, [("PEXPIRETIME", key.name) for key in batch])):
                if -CLOCK_SLACK_MS <= deadline_ms - key.deadline_ms <= took_ms:
                    key.deadline_ms = deadline_ms
    return group
