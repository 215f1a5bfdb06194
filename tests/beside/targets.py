"""The table of targets: what the clients connect to."""
import itertools
import pathlib
import random
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import yaml

from lib import TIMEOUT_S, Sandbox, succeeds, wait_until
from lib.failures import Shard, kill, shards_of
from lib.file_deployment import FileDeployment
from lib.nodes import Node, Server

from .deployed import Child, children_in, kill_with_parents
from .known import Allowed, allowed_with

DOWN_AFTER_MS = 10000  # neither a stall nor a busy machine must cause a failover
STRICT_OPTIONS = ("strict-order yes", "atomic-multikey yes")


@dataclass
class Target:
    """Running processes. A target that saves or restarts in another way overrides those methods."""
    entries: Sequence[Node]  # clients take them in turn
    primaries: Sequence[Server]
    replicas: Sequence[Server] = ()  # each must end with all the data
    is_sharded: bool = False
    allowed: Allowed = Allowed.NOTHING
    keeps_acknowledged = False  # in a crash

    @property
    def serving(self) -> set[Node]:
        return {*self.entries, *self.primaries}

    @property
    def awaited(self) -> set[Node]:
        """The processes for which a reply may wait."""
        return self.serving

    def address_of(self, node: Node) -> tuple[str, int]:
        return node.host, node.port

    def end_case(self) -> None:
        self.kill()

    def save(self) -> None:
        for server in self.primaries:
            server.run("BGSAVE")
        wait_until(lambda: not any(server.info("persistence")["rdb_bgsave_in_progress"] for server in self.primaries), "all is saved")

    def kill(self) -> None:
        for node in (*self.serving, *self.replicas):
            node.kill()

    def draw_victim(self, _rng: random.Random) -> Node:
        """Only for the control, which is one process."""
        return self.entries[0]

    def is_only_copy(self, _node: Node) -> bool:
        """Whether it is the primary of a shard without replicas."""
        return False

    def kill_one(self, victim: Node) -> None:
        victim.kill()

    def start(self) -> None:
        for node in (*self.serving, *self.replicas):
            node.start()

    def wait_for_replicas(self) -> None:
        if self.replicas:
            self.entries[0].client().set("replicated", 1)
            wait_until(lambda: all(replica.answers() and replica.follows(self.primaries[0]) and replica.client().get("replicated")
                                   for replica in self.replicas), "the replicas have all writes")

    def activity(self) -> tuple[float, bool]:
        """The CPU seconds of the serving processes, and whether all awaited threads sleep. One that waits for a core does not."""
        cpu_s, sleeps, serving = 0.0, True, self.serving
        for node in self.awaited:
            try:
                for task in pathlib.Path(f"/proc/{node.pid}/task").iterdir():
                    fields = (task / "stat").read_text().rpartition(")")[2].split()
                    if node in serving:
                        cpu_s += int(fields[11]) / 100  # only user time: the cost of page faults depends on the machine's state
                    sleeps &= fields[0] == "S"
            except OSError:  # a thread has ended
                sleeps = False
        return cpu_s, sleeps


class Deployed(Target):
    """Several shards behind proxies, which may serve many cases. `up` returns when clients are served."""
    keeps_acknowledged = True

    def __init__(self, children: Sequence[Child], up: Callable[[], object], options: Sequence[str]) -> None:
        self.children, self.up = children, up
        self.servers, self.proxies = self.named("server"), self.named("proxy")
        super().__init__(self.proxies, (), is_sharded=True, allowed=allowed_with())
        self.find_roles()
        if options:
            self.proxies[0].client().execute_command("CONFIG", "SET", *(word.removeprefix("--") for word in options))

    @property
    def awaited(self) -> set[Node]:
        return {*self.entries, *self.servers}

    def named(self, kind: str) -> list[Child]:
        return [child for child in self.children if child.name.startswith(kind)]

    def find_roles(self) -> None:
        self.primaries = [server for server in self.servers if server.info("replication")["role"] == "master"]

    def end_case(self) -> None:
        """The processes stay for the next case."""

    def clear(self) -> None:
        self.wait_for_requests()
        self.proxies[0].client().flushall()

    def save(self) -> None:
        self.proxies[0].client().save()

    def kill(self) -> None:
        kill_with_parents(self.children)

    def draw_victim(self, rng: random.Random) -> Node:
        return rng.choice(self.primaries if rng.random() < 0.7 else self.children)

    def is_only_copy(self, node: Node) -> bool:
        return node in self.primaries and self.primaries == self.servers

    def kill_one(self, victim: Node) -> None:
        kill([victim.pid])

    def shards(self) -> list[Shard]:
        return shards_of(self.named("sentinel")[0].client())

    def wait_for_recovery(self) -> None:
        wait_until(lambda: all(succeeds(sentinel.client().ping) for sentinel in self.named("sentinel")), "the sentinels run")
        for shard in self.shards():
            shard.wait_until_whole()
        self.find_roles()

    def start(self) -> None:
        """Requests that have outlived the crash must end before the data is read."""
        self.up()
        self.wait_for_requests()

    def wait_for_requests(self) -> None:
        self.find_roles()
        wait_until(lambda: all(proxy.info("clients")["connected_clients"] == 1 for proxy in self.proxies), "the clients have left")
        wait_until(lambda: not any(server.info("cluster")["transaction_locks"] for server in self.servers), "no key is locked")


class SentinelMode(Deployed):
    """One shard. For each connection, a client asks one of the sentinels for the primary."""

    def __init__(self, children: Sequence[Child], up: Callable[[], object], options: Sequence[str]) -> None:
        super().__init__(children, up, options)
        self.is_sharded, self.allowed = False, Allowed.NOTHING
        self.sentinels = itertools.cycle([sentinel.client() for sentinel in self.named("sentinel")])

    def find_roles(self) -> None:
        super().find_roles()
        self.entries = self.primaries

    def address_of(self, node: Node) -> tuple[str, int]:
        return next(self.sentinels).sentinel_get_master_addr_by_name("shard-1")


def one_server(sandbox: Sandbox, program: str, options: Sequence[str]) -> Target:
    server = sandbox.server(*options, program=program)
    return Target([server], [server])


def with_replica(sandbox: Sandbox, program: str, options: Sequence[str]) -> Target:
    primary = sandbox.server(*options, program=program)
    replica = sandbox.server(*options, "--replicaof", primary.host, primary.port, program=program)
    wait_until(lambda: replica.follows(primary), "the replica follows")
    return Target([primary], [primary], [replica])


def with_maxdisk(sandbox: Sandbox, program: str, options: Sequence[str]) -> Target:
    """A cache fills its disk too. Without a limit no value would leave, so there each one is sent to disk as soon as it may."""
    disk = ("--maxdisk", "32mb") if "--maxmemory" in options else ("--maxdisk", "4gb", "--disk-spill-all", "yes")
    return one_server(sandbox, program, options if pathlib.Path(program).name == "redis-server" else (*options, *disk))


def plain_up(sandbox: Sandbox, _program: str, options: Sequence[str]) -> Target:
    """As on six cores, with three shards and three threads. It takes the default ports, so it needs a network of its own."""
    def ctl(*words: str) -> None:
        subprocess.run([sandbox.program("torc-ctl"), *words], cwd=sandbox.folder, stdin=subprocess.DEVNULL, timeout=2 * TIMEOUT_S, check=True)

    sandbox.on_close(ctl, "down")
    ctl("up", "--detach", "--shards", "3")
    file = sandbox.folder / "torc-data" / "deployment.yaml"
    settings = yaml.safe_load(file.read_text())
    settings["proxy-options"]["threads"] = 3
    ctl("down")
    file.write_text(yaml.safe_dump(settings))
    ctl("up", "--detach")
    return Deployed(children_in(file.parent, "127.0.0.1", 6379), lambda: ctl("up", "--detach"), options)


def start_machines(sandbox: Sandbox, **settings: object) -> tuple[list[Child], FileDeployment]:
    """The file in docs/operations/deployment.md."""
    deployment = FileDeployment(sandbox, zones="abc", replicas=2, acks=1, options={"maxmemory": "4gb"},
                                down_after_milliseconds=DOWN_AFTER_MS, **settings)
    deployment.up()
    port = deployment.settings["ports"]["proxy"]
    return [child for one in deployment.machines for child in children_in(one.folder, one.host, port, deployment.password)], deployment


def three_machines(sandbox: Sandbox, _program: str, options: Sequence[str]) -> Target:
    children, deployment = start_machines(sandbox, shards=6)
    return Deployed(children, deployment.up, options)


def strict_machines(sandbox: Sandbox, _program: str, options: Sequence[str]) -> Target:
    """With each setting that removes a known violation from several shards."""
    children, deployment = start_machines(sandbox, shards=3, proxy_options=dict(map(str.split, STRICT_OPTIONS)))
    deployment[0].ctl("colocate", "off")
    target = Deployed(children, deployment.up, options)
    target.allowed = allowed_with(*STRICT_OPTIONS, "torc-ctl colocate off")
    return target


def one_shard(sandbox: Sandbox, _program: str, options: Sequence[str]) -> Target:
    children, deployment = start_machines(sandbox, shards=1, proxy_options={"threads": 2})
    target = Deployed(children, deployment.up, options)
    target.allowed = allowed_with("shards: 1")
    return target


def sentinel_mode(sandbox: Sandbox, _program: str, options: Sequence[str]) -> Target:
    children, deployment = start_machines(sandbox, shards=1)
    return SentinelMode(children, deployment.up, options)


Start = Callable[[Sandbox, str, Sequence[str]], Target]  # gets the server's program, and the condition's options


class Row(NamedTuple):
    torc: Start
    control: Start = one_server
    is_deployment: bool = False


TARGETS = {
    "server": Row(one_server),
    "replica": Row(with_replica, with_replica),
    "maxdisk": Row(with_maxdisk),
    "up": Row(plain_up, is_deployment=True),
    "machines": Row(three_machines, is_deployment=True),
    "strict": Row(strict_machines, is_deployment=True),
    "one": Row(one_shard, is_deployment=True),
    "sentinel": Row(sentinel_mode, is_deployment=True),
}
