"""Data for the tests of backup, restore and import, and ways to compare it."""
import pathlib
import subprocess

import redis
from redis.crc import key_slot

from .deployment import CtlResult, Deployment
from .nodes import Node, Server
from .process import Process
from .sandbox import Sandbox
from .wait import TIMEOUT_S, succeeds, wait_until

LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)"
FAR_MS = 4102444800000  # the year 2100
LARGE = 12000  # elements of a value that is too large for one RESTORE


def small_commands(count: int) -> list[tuple]:
    """Commands with one key each, which make `count` keys of each type."""
    commands: list[tuple] = []
    for i in range(count):
        commands += [("SET", "string:%d" % i, "value %d" % i), ("SET", "timed:%d" % i, i, "PXAT", FAR_MS + i),
                     ("RPUSH", "list:%d" % i, "a", i), ("SADD", "set:%d" % i, "a", i), ("HSET", "hash:%d" % i, "a", i),
                     ("ZADD", "zset:%d" % i, i + 0.25, "a", "inf", "b"), ("XADD", "stream:%d" % i, "1-1", "a", i),
                     ("PFADD", "visitors:%d" % i, "a", i)]
    return commands


def large_commands() -> list[tuple]:
    """A large value of each type, with a TTL. The stream has a group, pending entries, and deleted entries."""
    names = ["element:%020d" % i for i in range(LARGE)]
    commands: list[tuple] = [("SET", "large:string", "0123456789" * 70000), ("RPUSH", "large:list", *names), ("SADD", "large:set", *names),
                             ("HSET", "large:hash", *(word for name in names for word in (name, "v"))),
                             ("ZADD", "large:zset", *(word for i, name in enumerate(names) for word in (i / 3, name)))]
    commands += [("XADD", "large:stream", "%d-1" % (i + 1), "text", "x" * 1000) for i in range(300)]
    commands += [("XGROUP", "CREATE", "large:stream", "workers", 0),
                 ("XREADGROUP", "GROUP", "workers", "ann", "COUNT", 5, "STREAMS", "large:stream", ">"),
                 ("XDEL", "large:stream", "2-1", "300-1")]
    return commands + [("PEXPIREAT", "large:" + kind, FAR_MS) for kind in ("string", "list", "set", "hash", "zset", "stream")]


def run_all(client: redis.Redis, commands: list[tuple]) -> None:
    """Runs the commands in one pipeline."""
    pipeline = client.pipeline(transaction=False)
    for command in commands:
        pipeline.execute_command(*command)
    pipeline.execute()


def contents(servers: list[Server], db: int = 0) -> dict[bytes, tuple]:
    """Key -> (digest of its value, deadline) over all the servers. No key may be on two of them."""
    found: dict[bytes, tuple] = {}
    for server in servers:
        client = server.client(db=db)
        keys = client.keys()
        pipeline = client.pipeline(transaction=False)
        for key in keys:
            pipeline.execute_command("DEBUG", "DIGEST-VALUE", key).execute_command("PEXPIRETIME", key)
        replies = pipeline.execute()
        assert not found.keys() & set(keys)
        found.update(zip(keys, zip(replies[::2], replies[1::2])))
    return found


def sharded(sandbox: Sandbox, shards: int, members: int = 1, options: tuple = ("--cluster-enabled", "yes")) -> Deployment:
    """A running deployment with one sentinel."""
    groups = {"shard%d" % i: members for i in range(shards)}
    return Deployment(sandbox, groups, sentinels=1, use_ctl=True, tolerant=True, server_options=options).start(replicate=False)


def primaries(deployment: Deployment) -> list[Server]:
    """The current primary of each group."""
    return [deployment.primary(group) for group in deployment.groups]


def run_tool(sandbox: Sandbox, program: str, *words: object, answer: str = "") -> CtlResult:
    """Runs one of Torc's programs to its end. The output includes stderr."""
    done = subprocess.run([sandbox.program(program), *map(str, words)], input=answer, text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=2 * TIMEOUT_S, check=False)
    return CtlResult(done.returncode, done.stdout)


def fetch_rdb(node: Node, path: pathlib.Path, *options: str, flag: str = "--rdb") -> subprocess.CompletedProcess:
    """Runs redis-cli to its end."""
    return subprocess.run(["redis-cli", "-h", node.host, "-p", str(node.port), *options, flag, str(path)], text=True, capture_output=True,
                          timeout=TIMEOUT_S, check=False)


def wait_for_output(process: Process, text: str, count: int = 1) -> None:
    """Waits until the process has printed `text` so many times. Fails at once if it ends without that."""
    def has_printed() -> bool:
        is_running = process.is_running()
        assert is_running or process.log().count(text) >= count, process.log()
        return process.log().count(text) >= count

    wait_until(has_printed, "%s prints %r" % (process.name, text))


class PeerCluster:
    """A Redis or Valkey Cluster of three primaries. Its slots alternate in ranges of 1000, unlike any layout of Torc's."""

    def __init__(self, sandbox: Sandbox, program: str) -> None:
        bus_ports = [sandbox.port() for _ in range(3)]
        self.servers = [sandbox.server("--cluster-enabled", "yes", "--cluster-port", port, program=program) for port in bus_ports]
        for first in range(0, 16384, 1000):
            self.servers[first // 1000 % 3].run("CLUSTER", "ADDSLOTSRANGE", first, min(first + 999, 16383))
        for i, server in enumerate(self.servers):
            server.run("CLUSTER", "SET-CONFIG-EPOCH", i + 1)
        for server in self.servers[1:]:
            server.run("CLUSTER", "MEET", self.servers[0].host, self.servers[0].port, bus_ports[0])
        wait_until(lambda: all("cluster_state:ok" in server.run("CLUSTER", "INFO") for server in self.servers), "the cluster is up")
        self.clients = [server.client() for server in self.servers]
        wait_until(lambda: all(succeeds(self.run, "DEL", key) for key in "abcdefgh"), "all shards accept writes")

    def run(self, *command: object) -> object:
        """Sends a command with one key to that key's owner."""
        key = command[-2] if command[0] == "XREADGROUP" else command[2] if command[0] == "XGROUP" else command[1]
        return self.clients[key_slot(str(key).encode()) // 1000 % 3].execute_command(*command)
