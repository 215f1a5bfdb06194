"""The table of targets: what the clients connect to."""
import pathlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from lib import Sandbox, wait_until
from lib.nodes import Node, Server


@dataclass
class Target:
    """Running processes. A target that saves or restarts in another way overrides those methods."""
    entries: Sequence[Node]  # clients take them in turn
    primaries: Sequence[Server]
    replicas: Sequence[Server] = ()  # each must end with all the data

    @property
    def serving(self) -> set[Node]:
        return {*self.entries, *self.primaries}

    def save(self) -> None:
        for server in self.primaries:
            server.run("BGSAVE")
        wait_until(lambda: not any(server.info("persistence")["rdb_bgsave_in_progress"] for server in self.primaries), "all is saved")

    def kill(self) -> None:
        for node in (*self.serving, *self.replicas):
            node.kill()

    def start(self) -> None:
        for node in (*self.serving, *self.replicas):
            node.start()

    def wait_for_replicas(self) -> None:
        if self.replicas:
            self.entries[0].client().set("replicated", 1)
            wait_until(lambda: all(replica.answers() and replica.follows(self.primaries[0]) and replica.client().get("replicated")
                                   for replica in self.replicas), "the replicas have all writes")

    def activity(self) -> tuple[float, bool]:
        """The CPU seconds of the serving processes, and whether all their threads sleep. One that waits for a core does not."""
        cpu_s, sleeps = 0.0, True
        for node in self.serving:
            try:
                for task in pathlib.Path(f"/proc/{node.pid}/task").iterdir():
                    fields = (task / "stat").read_text().rpartition(")")[2].split()
                    cpu_s += int(fields[11]) / 100  # only user time: the cost of page faults depends on the machine's state
                    sleeps &= fields[0] == "S"
            except OSError:  # a thread has ended
                sleeps = False
        return cpu_s, sleeps


def one_server(sandbox: Sandbox, program: str, options: Sequence[str]) -> Target:
    server = sandbox.server(*options, program=program)
    return Target([server], [server])


def with_replica(sandbox: Sandbox, program: str, options: Sequence[str]) -> Target:
    primary = sandbox.server(*options, program=program)
    replica = sandbox.server(*options, "--replicaof", primary.host, primary.port, program=program)
    wait_until(lambda: replica.follows(primary), "the replica follows")
    return Target([primary], [primary], [replica])


Start = Callable[[Sandbox, str, Sequence[str]], Target]  # gets the server's program, and the condition's options


class Row(NamedTuple):
    torc: Start
    control: Start = one_server


TARGETS = {
    "server": Row(one_server),
    "replica": Row(with_replica, with_replica),
}
