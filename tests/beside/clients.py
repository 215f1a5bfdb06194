"""The clients of one run, and the record of what they saw. Concurrent clients are threads."""
import contextlib
import itertools
import math
import random
import socket
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from lib import Connection, ReplyError, wait_until
from lib.nodes import Node
from lib.resp import ErrorText, encode, read_or_error

from .history import UNKNOWN, Request
from .known import Allowed
from .model import Command
from .targets import Target

Action = Callable[[], Any]
Item = tuple | list[tuple]  # a command, or the commands of a transaction
SECOND_PREFIX, SECOND_DATABASE = "second:", 2  # a request whose first key has this prefix runs in this database
RECEIVE_BYTES = 256 << 10  # fixed, or the kernel would take many megabytes of replies for a client that does not read


class Ended(Exception):
    """The work cannot go on. The run has recorded why."""


@dataclass
class Wait:
    what: object
    began_s: float | None = None  # on the clock of judge.py


def as_command(words: tuple) -> Command:
    return tuple(word if isinstance(word, bytes) else str(word).encode() for word in words)


def together(*actions: Action) -> None:
    with ThreadPoolExecutor(len(actions)) as pool:
        for future in [pool.submit(action) for action in actions]:
            future.result()


class Client:
    """Only clients of database 0 are in the history. The others are bystanders, which FLUSHDB must not affect.
    A client pipelines SELECT where a request needs another database, as StackExchange.Redis does."""

    def __init__(self, run: "Run", role: str, node: Node, database: int) -> None:
        self.run, self.role, self.node, self.database = run, role, node, database
        self.watched: Command = ()
        self.wait: Wait | None = None
        self.connect()

    def connect(self) -> None:
        self.name = f"{self.role}-{next(self.run.numbers)}"
        self.selected = self.database
        with self.waiting("a connection"):
            self.connection = Connection(*self.run.target.address_of(self.node), buffer_bytes=64 << 10)
            self.connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BYTES)
            self.connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self.node.password:
                self.connection.run("AUTH", self.node.password)
            self.connection.run(*(("SELECT", self.database) if self.database else ("PING",)))

    def reconnect(self) -> None:
        self.connection.close()
        self.connect()

    @contextlib.contextmanager
    def waiting(self, what: object) -> Iterator[Wait]:
        if self.run.has_ended:
            raise Ended
        self.wait = wait = Wait(what)
        try:
            yield wait
        except (OSError, ReplyError) as error:
            self.run.violate("error", f"{wait.what}: {error}")
            self.run.end()
            raise Ended from error
        finally:
            self.wait = None

    def requests(self, items: Sequence[Item]) -> list[Request]:
        requests = []
        for item in items:
            if isinstance(item, list):
                requests.append(Request(self.name, list(map(as_command, item)), is_transaction=True, watched=self.watched))
                self.watched = ()
            else:
                requests.append(Request(self.name, [as_command(item)]))
                if item[0] == "WATCH":
                    self.watched += as_command(item[1:])
        return requests

    def database_of(self, request: Request) -> int:
        return SECOND_DATABASE if b"".join(request.commands[0][1:2]).startswith(SECOND_PREFIX.encode()) else self.database

    def send(self, requests: list[Request]) -> None:
        """Sends all before it reads anything, as redis-py does. The history has only a request's first attempt."""
        data = bytearray()
        for request in requests:
            if not request.began:
                request.began, request.entry = time.monotonic_ns(), self.node.host
                if self.database == 0:
                    self.run.history.append(request)
            request.follows_select = self.database_of(request) != self.selected
            if request.follows_select:
                self.selected = self.database_of(request)
                data += encode(("SELECT", self.selected))
            for command in [(b"MULTI",), *request.commands, (b"EXEC",)] if request.is_transaction else request.commands:
                data += encode(command)
            if len(data) > 64 << 10 or request is requests[-1]:
                with self.waiting(f"{self.name}: sending {len(requests)} requests"):
                    self.connection.socket.sendall(data)
                data.clear()

    def receive(self, requests: list[Request]) -> None:
        """This is one wait, so that many short delays add up."""
        with self.waiting(self.name) as wait:
            for request in requests:
                wait.what = request
                self.read_reply(request)

    def read_reply(self, request: Request) -> None:
        """Raises an error only after the request's last reply, so that the connection stays usable."""
        replies = [read_or_error(self.connection) for _ in range(request.follows_select + len(request.commands) + 2 * request.is_transaction)]
        if self.run.has_ended:  # the reply may be cut short
            raise Ended
        if errors := [reply for reply in replies if isinstance(reply, ErrorText)]:
            raise ReplyError(errors[0])
        request.replies, request.ended = replies[-1] if request.is_transaction else replies[-1:], time.monotonic_ns()

    def exchange(self, deliver: "Delivery", items: Sequence[Item], meanwhile: Action | None) -> list:
        def after_arrival() -> None:
            if meanwhile:
                self.run.wait_for_arrival()
                meanwhile()

        requests = self.requests(items)
        deliver(self, requests, after_arrival)
        return [request.replies if request.is_transaction or request.replies is UNKNOWN else request.replies[0] for request in requests]

    def pipeline(self, *items: Item, meanwhile: Action | None = None) -> list:
        """Returns a reply for each item. `meanwhile` runs when the items have arrived, and before their replies are read."""
        return self.exchange(promptly, items, meanwhile)

    def batch(self, *items: Item, meanwhile: Action | None = None) -> list:
        """A pipeline under the case's condition. So its replies may be UNKNOWN, and the connection may be a new one afterwards."""
        self.run.before_batch()
        return self.exchange(self.run.deliver, items, meanwhile)

    def __call__(self, *words: object) -> Any:
        return self.pipeline(words)[0]


Delivery = Callable[[Client, list[Request], Action], None]


def promptly(client: Client, requests: list[Request], meanwhile: Action) -> None:
    client.send(requests)
    meanwhile()
    client.receive(requests)


class Run:
    """One work under one condition, on Torc or on the control."""

    def __init__(self, target: Target, seed: str, data_bytes: int, deliver: Delivery) -> None:
        self.target, self.data_bytes, self.deliver = target, data_bytes, deliver
        self.rng = random.Random(seed)  # only for the work's main thread
        self.noise = self.rng.randbytes(1 << 20)
        self.numbers, self.serials = itertools.count(), itertools.count()
        self.entries = itertools.cycle(target.entries)
        self.clients: list[Client] = []
        self.history: list[Request] = []
        self.violations: list[tuple[str, str]] = []  # the judgement, and the evidence
        self.repeats: list[str] = []  # a name for each piece of work that a client had to do again
        self.abandoned: list[tuple[Node, int, list[Request]]] = []  # the proxy, id and unfinished requests of closed clients
        self.batch_hooks: list[Action] = []
        self.has_ended = False
        self.saved_between: tuple[int, int] | None = None  # after a crash: the times of the save's start and of the crash
        self.failed_at = math.inf  # the time of a failure that the proxies must hide
        self.may_lose_messages = False  # a shard without replicas has crashed
        self.batches_left = itertools.count(self.rng.randrange(3), -1)  # until that failure
        self.first_time = threading.Semaphore()  # for what a condition does only once
        self.hook_lock, self.probe_lock = threading.Lock(), threading.Lock()
        self.probes = [self.client("probe", node, 1) for node in target.entries]

    def client(self, role: str, node: Node | None = None, database: int = 0) -> Client:
        client = Client(self, role, node or next(self.entries), database)
        self.clients.append(client)
        return client

    def value(self, size: int = 12) -> bytes:
        """A value that is unique, and hard to compress."""
        serial = next(self.serials)
        start = serial * 7919 % (len(self.noise) - size)
        return (b"value-%06d" % serial).ljust(20)[:size] + self.noise[start + 20:start + size]

    def before_batch(self) -> None:
        with self.hook_lock:
            for hook in self.batch_hooks:
                hook()

    def wait_for_arrival(self) -> None:
        """Returns when the entries have seen the short requests and disconnects so far. The first probe may share a turn with them.
        CLIENT LIST visits each thread of a proxy."""
        with self.probe_lock:
            for probe in 2 * self.probes:
                probe(*(("CLIENT", "LIST", "ID", 1) if self.target.is_sharded else ("PING",)))

    def allows(self, violation: Allowed) -> bool:
        return violation in self.target.allowed

    def wait_for_abandoned(self) -> None:
        """Returns when the abandoned requests of all proxies have run. Without Allowed.ABANDONED it does nothing."""
        probes = dict(zip(self.target.entries, self.probes))
        with self.probe_lock:
            while self.abandoned:
                node, number, requests = self.abandoned.pop(0)
                wait_until(lambda: not probes[node]("CLIENT", "LIST", "ID", number), "the closed client has left its proxy")
                for request in requests:
                    request.ended = time.monotonic_ns()

    def violate(self, judgement: str, evidence: str) -> None:
        if not self.has_ended:
            self.violations.append((judgement, evidence))

    def judge_counts(self, what: str, counts: list[tuple[Request, int]]) -> None:
        """Each request comes with how often it took effect. Only an unanswered one may have had none."""
        if repeated := [request for request, count in counts if count > 1]:
            self.violate("count", f"{len(repeated)} of {len(counts)} {what} took effect more than once, such as {repeated[0]}")
        if missing := [request for request, count in counts if count == 0 and request.ended < math.inf]:
            self.violate("count", f"{len(missing)} of {len(counts)} {what} had no effect, such as {missing[0]}")

    def end(self) -> None:
        """Makes all clients raise Ended."""
        self.has_ended = True
        for client in self.clients:
            with contextlib.suppress(OSError):
                client.connection.socket.shutdown(socket.SHUT_RDWR)
