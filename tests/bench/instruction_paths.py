"""The main paths of the server and the proxy, and how their instructions are counted so that the counts repeat.

A process runs under Valgrind, with epoll, steady clocks and fixed random bytes (tests/laws/counter.c). The kernel's work is not
counted. A batch is one send to a sleeping process. The figure is the lower quartile of the batches that no timer has disturbed."""
import functools
import hashlib
import itertools
import pathlib
from collections.abc import Callable, Iterator, Sequence

from laws.meter import Meter, instrument
from lib import Deployment, Sandbox, wait_until
from lib.nodes import Node
from lib.resp import encode
from lib.scaling import CLUSTER_MODE

BATCHES, PIPELINE = 32, 64
SCRIPT = "return redis.call('INCR', KEYS[1])"
VALUE = "v" * 32
LARGE = 1024  # members
# "#" stands for a number. Semicolons separate the commands of one request. Each request can be repeated at the same cost.
REQUESTS = {
    "SET": f"SET string:# {VALUE}",
    "GET": "GET string:#",
    "MGET of ten": "MGET string:# " + " ".join(f"string:{1000 + i}" for i in range(9)),
    "GET of a missing key": "GET missing:#",
    "SET and DEL": f"SET new:# {VALUE};DEL new:#",
    "SET with a TTL": f"SET expiring:# {VALUE} EX 99999",
    "GET with a TTL": "GET expiring:#",
    "INCR": "INCR counter:#",
    "HSET": "HSET hash:# plan paid",
    "HGET": "HGET hash:# plan",
    "HGETALL": "HGETALL hash:#",
    "HSET in a large hash": "HSET hash field:# value",
    "RPUSH and LPOP": "RPUSH list:# item;LPOP list:#",
    "LRANGE": "LRANGE list:# 0 -1",
    "SADD and SREM": "SADD set:# new;SREM set:# new",
    "SISMEMBER in a large set": "SISMEMBER set member:#",
    "ZADD and ZREM": "ZADD zset:# 2 new;ZREM zset:# new",
    "ZADD and ZREM in a large set": "ZADD zset #.5 new;ZREM zset new",
    "ZRANGE in a large set": "ZRANGE zset 100 104 WITHSCORES",
    "XADD": "XADD stream:# 1-* field value",
    "XRANGE": "XRANGE stream:# - + COUNT 2",
    "JSON.SET": "JSON.SET json:# $ [1]",
    "BF.ADD": "BF.ADD bloom:# item",
    "TS.ADD": "TS.ADD series:# 1 1 ON_DUPLICATE LAST",
    "PUBLISH": "PUBLISH channel:# text",
    "MULTI with two INCRs": "MULTI;INCR counter:#;INCR counter:#;EXEC",
    "EVALSHA": f"EVALSHA {hashlib.sha1(SCRIPT.encode()).hexdigest()} 1 counter:#",
}
SMALL_VALUES = ("SET counter:# 1000;HSET hash:# name Ada city London plan free;RPUSH list:# item item item;SADD set:# a b c;"
                "ZADD zset:# 1 a 2 b 3 c")
LARGE_VALUES = "HSET hash field:# value;SADD set member:#;ZADD zset # member:#"
Figures = Iterator[tuple[str, float]]


def commands_of(request: str, count: int, first: int = 1000) -> list[bytes]:
    return [encode(command.split()) for number in range(first, first + count) for command in request.replace("#", str(number)).split(";")]


def wait_for_state(node: Node, state: str) -> None:
    stat = pathlib.Path(f"/proc/{node.pid}/stat")
    wait_until(lambda: f") {state} " in stat.read_text(encoding="ascii"), f"{node.name} is in the state {state}", pause_s=0.0005)


def settled(meter: Meter) -> int:
    """One thread may have woken another while they were looked at."""
    last = meter.read()
    while (count := meter.read()) != last:
        last = count
    return count


class Client:
    """A connection to a node. `shards` are the servers behind a proxy."""

    def __init__(self, sandbox: Sandbox, node: Node, shards: Sequence[Node] = ()) -> None:
        self.connection, self.shards = node.connect(), shards
        self.new_meter = functools.partial(Meter, sandbox, [node])

    def run(self, commands: list[bytes]) -> None:
        self.connection.socket.sendall(b"".join(commands))
        for _ in commands:
            self.connection.read()

    def count_batch(self, meter: Meter, commands: list[bytes]) -> int:
        """The shards answer one after the other, each to a sleeping proxy, which therefore always takes the same turns."""
        for shard in self.shards:
            shard.pause()
            wait_for_state(shard, "T")
        before = settled(meter)
        self.connection.socket.sendall(b"".join(commands))
        for shard in self.shards:
            settled(meter)
            shard.resume()
            wait_for_state(shard, "S")
        for _ in commands:
            self.connection.read()
        return settled(meter) - before

    def undisturbed_counts(self, commands: list[bytes]) -> Iterator[int]:
        """A timer's turn adds to one batch, and takes work from the next: the completion of the last send."""
        self.run(commands)
        meter = self.new_meter()  # that batch may have started a thread
        before_previous = None
        while True:
            wakeups = meter.timer_wakeups()
            count = self.count_batch(meter, commands)
            if meter.timer_wakeups() == before_previous:
                yield count
            before_previous = wakeups

    def count(self, names: Sequence[str], pipeline: int = PIPELINE) -> Figures:
        for name in names:
            counts = sorted(itertools.islice(self.undisturbed_counts(commands_of(REQUESTS[name], pipeline)), BATCHES))
            yield name + (", no pipeline" if pipeline == 1 else ""), counts[BATCHES // 4] / pipeline


def start_server(sandbox: Sandbox, *options: str) -> Client:
    return Client(sandbox, instrument(sandbox, sandbox.server("--hash-seed", "fixed", *options, start=False), steady=True).start())


def plain(sandbox: Sandbox) -> Figures:
    client = start_server(sandbox)
    client.run([encode(["SCRIPT", "LOAD", SCRIPT]), *commands_of(SMALL_VALUES, PIPELINE), *commands_of(LARGE_VALUES, LARGE)])
    yield from client.count(["SET", "GET"], 1)
    yield from client.count(list(REQUESTS))


def with_slots(sandbox: Sandbox) -> Figures:
    client = start_server(sandbox, "--cluster-enabled", "yes")
    client.connection.run("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_until(lambda: b"cluster_state:ok" in client.connection.run("CLUSTER", "INFO"), "the slots are served")
    yield from client.count(["SET", "GET", "SET with a TTL"])


def with_aof(sandbox: Sandbox) -> Figures:
    """The batches are longer, because the helper thread that writes may or may not cause another turn."""
    yield from start_server(sandbox, "--appendonly", "yes").count(["SET", "SET with a TTL", "HSET"], 4 * PIPELINE)


def with_receipts(sandbox: Sandbox) -> Figures:
    """A server with an append-only file, on a connection that is numbered like a proxy's."""
    client = start_server(sandbox, "--appendonly", "yes")
    client.connection.run("CLIENT", "CAPA", "torc-sender", "1 1")
    yield from client.count(["SET", "GET"], 1)
    yield from client.count(["SET", "GET"])


def proxy(sandbox: Sandbox) -> Figures:
    """Only the proxy is counted."""
    deployment = Deployment(sandbox, dict.fromkeys("ab", 1), sentinels=1, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE,
                            proxy_options=("--threads", 1))
    instrument(sandbox, deployment.proxy, steady=True)
    client = Client(sandbox, deployment.start(replicate=False).proxy, deployment.servers)
    yield from client.count(["SET", "GET"], 1)
    yield from client.count(["SET", "GET", "MGET of ten"])


def bytes_per_key(sandbox: Sandbox) -> Figures:
    """Of used_memory. It includes buffers, so it is not steady enough to be recorded."""
    keys, batch = 20000, 100
    for request in (*SMALL_VALUES.split(";"), *(REQUESTS[name] for name in ("SET", "SET with a TTL", "XADD", "JSON.SET", "BF.ADD", "TS.ADD"))):
        server = sandbox.server()
        client, before = Client(sandbox, server), server.info("memory")["used_memory"]
        for first in range(0, keys, batch):
            client.run(commands_of(request, batch, first))
        yield request.replace(VALUE, "value"), (server.info("memory")["used_memory"] - before) / keys
        server.stop()


Part = Callable[[Sandbox], Figures]
PARTS: dict[str, Part] = {"server": plain, "hash slots": with_slots, "AOF": with_aof, "receipts": with_receipts,
                          "proxy": proxy}
