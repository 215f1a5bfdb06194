"""A primary and its replica, where the data of a case ends up: what can be done to them, with or without sentinels."""
import contextlib
from collections.abc import Callable, Iterator
from typing import Optional

from lib import Deployment, wait_until
from lib.nodes import Server
from lib.repair import wait_until_caught_up
from lib.wait import TIMEOUT_S

NEVER_MS = 10 ** 8


def set_compression_period(server: Server, period_ms: int = NEVER_MS) -> None:
    """Ordinary sweeps take tens of seconds. By default they never come, so they cannot hide a path that does not compress."""
    server.retrying_client().execute_command("DEBUG", "COMPRESSION-PERIOD", period_ms)


def start(server: Server) -> Server:
    """Returns when it has loaded its files."""
    server.start()
    wait_until(lambda: not server.info("persistence")["loading"], server.name + " has loaded its files")
    set_compression_period(server)
    return server


def is_writing_files(server: Server) -> bool:
    state = server.info("persistence")
    return bool(state["rdb_bgsave_in_progress"] or state["aof_rewrite_in_progress"] or state["aof_rewrite_scheduled"])


def wait_for_files(server: Server) -> None:
    wait_until(lambda: not is_writing_files(server), server.name + " has written its files")


class Group:
    """Is managed by hand. It has no replica after a failover."""

    def __init__(self, primary: Server, replica: Server) -> None:
        self.primary = primary
        self.replica: Optional[Server] = replica

    @property
    def servers(self) -> list[Server]:
        return [self.primary, self.replica] if self.replica else [self.primary]

    def connect(self) -> "Group":
        """Starts the full sync, and does not wait for it."""
        self.replica.options += ["--replicaof", self.primary.host, self.primary.port]
        self.replica.run("REPLICAOF", self.primary.host, self.primary.port)
        return self

    def settle(self) -> "Group":
        if self.replica:
            wait_until(lambda: self.replica.follows(self.primary), "the replica is connected")
            wait_until_caught_up(self.primary, self.replica, TIMEOUT_S)
        return self

    @contextlib.contextmanager
    def link_cut(self) -> Iterator[None]:
        """The replica cannot log in to its primary during the block."""
        client = self.replica.retrying_client(decode_responses=True)
        password = client.config_get("masterauth")["masterauth"]
        client.config_set("masterauth", "wrong")
        client.client_kill_filter(_type="master")
        yield
        client.config_set("masterauth", password)

    def crash(self) -> None:
        """The replica is shut down in order, because it has promised nothing about its files."""
        for server in self.servers:
            wait_for_files(server)
        self.replica.stop()
        self.primary.kill()

    def restart(self, check: Callable[[Server], None]) -> None:
        """Each server is checked before the other one can give it any data."""
        self.crash()
        for server in (self.replica, self.primary):
            check(start(server))

    def fail_over(self) -> None:
        self.primary.kill()
        self.primary, self.replica = self.replica, None
        self.primary.run("REPLICAOF", "NO", "ONE")


class ManagedGroup(Group):
    """A shard of a deployment."""

    def __init__(self, deployment: Deployment, name: str) -> None:
        self.deployment, self.name = deployment, name
        super().__init__(deployment.primary(name), *deployment.replicas(name))

    def find_roles(self) -> None:
        self.deployment.wait_until_healthy()
        self.deployment.wait_for_writes()
        self.primary, self.replica = self.deployment.primary(self.name), *self.deployment.replicas(self.name)
        wait_until(lambda: self.primary.info("everything")["guard_state"] == "leading", "the primary serves")

    def restart(self, check: Callable[[Server], None]) -> None:
        self.crash()
        for server in self.servers:
            start(server)
        self.find_roles()
        check(self.primary)

    def fail_over(self) -> None:
        self.deployment.hand_over(self.name)
        self.find_roles()
