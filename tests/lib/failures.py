"""Makes the shards of a deployment fail. The servers are children of `torc-ctl up`, which restarts them."""
import contextlib
import os
import signal
from collections.abc import Iterator, Sequence

import redis

from .record import Record
from .stops import have_ended, parent_of
from .wait import TIMEOUT_S, succeeds, wait_until

Address = tuple[str, int]


def kill(pids: Sequence[int]) -> None:
    """None of them sees another one end."""
    for number in signal.SIGSTOP, signal.SIGKILL:
        for pid in pids:
            os.kill(pid, number)
    wait_until(lambda: have_ended(*pids), "the killed processes have ended")


@contextlib.contextmanager
def paused(pids: Sequence[int]) -> Iterator[None]:
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


class Shard:
    """`sentinel` is a client of one sentinel, whose password is also the servers'."""

    def __init__(self, sentinel: redis.Redis, name: str) -> None:
        self.sentinel, self.name = sentinel, name

    def client(self, server: Address) -> redis.Redis:
        return redis.Redis(*server, password=self.sentinel.connection_pool.connection_kwargs["password"], socket_timeout=TIMEOUT_S)

    def primary(self) -> Address:
        host, port = self.sentinel.sentinel_get_master_addr_by_name(self.name)
        return host.decode(), port

    def replicas(self) -> list[Address]:
        return [(replica["ip"], replica["port"]) for replica in self.sentinel.sentinel_slaves(self.name)]

    def pids(self) -> list[int]:
        """The primary's is the first."""
        return [self.client(server).info("server")["process_id"] for server in (self.primary(), *self.replicas())]

    def owns(self, key: str) -> bool:
        return succeeds(self.client(self.primary()).exists, key)

    def is_whole(self) -> bool:
        """Whether the primary serves, and each replica follows it and can take over."""
        primary = self.primary()
        try:
            states = [self.client(server).info("replication") for server in self.replicas()]
            self.client(primary).dbsize()
        except redis.RedisError:
            return False
        return (all((one.get("master_host"), one.get("master_port"), one.get("master_link_status")) == (*primary, "up") for one in states)
                and not any(member.flags for member in Record(self.sentinel.execute_command("SENTINEL", "RECORD").decode()).members))

    def wait_until_whole(self) -> None:
        wait_until(self.is_whole, self.name + " has all its servers", pause_s=0.05)

    def wait_for_failover(self, old: Address) -> None:
        wait_until(lambda: self.primary() != old, "a replica of %s has taken over" % self.name, pause_s=0.02)


def shards_of(sentinel: redis.Redis) -> list[Shard]:
    return [Shard(sentinel, name) for name in sorted(sentinel.sentinel_masters())]


@contextlib.contextmanager
def down(*shards: Shard) -> Iterator[None]:
    """Kills all their servers, which start again only after the block."""
    pids = [pid for shard in shards for pid in shard.pids()]
    with paused(list(set(map(parent_of, pids)))):
        kill(pids)
        yield
