"""One case of the matrix: all rows take one path, under some conditions.

    fill the source ─► path ─► check ─► restart ─► lagging replica ─► failover ─► writes ─► check
                        │                 └──── each only as a condition, with a check ────┘
                        └─ calls begin() just before the data leaves, and meanwhile() while it is on its way

A check compares the destination's primary and replica with the model, and looks at their memory and their change feed."""
import enum
import random
from collections.abc import Callable, Collection, Sequence
from typing import Optional

from lib import Sandbox, wait_until
from lib.cold import ALL_COLD
from lib.nodes import Node, Server
from lib.process import Process

from . import groups, indexes, registry
from .client import Client, Fault
from .dataset import CLOCK_SLACK_MS, PREFIX, Dataset, Life, listed_keys, now_ms
from .groups import Group
from .row import FAR_MS


class Condition(enum.Enum):
    COMPRESSED = "compressed"  # memory is nearly full, and the data fits only because it is compressed
    FULL = "full"              # memory is nearly full, and compression is off
    EXPIRING = "expiring"      # keys and parts of values expire on the way
    WRITES = "writes"          # every row is written on the way
    RESTRICTED = "restricted"  # clients, servers and tools log in as users with few rights
    RESTART = "restart"        # the destination crashes afterwards
    LAGGING = "lagging"        # the destination's replica falls behind, and is read
    FAILOVER = "failover"      # the destination's replica takes over
    COLD = "cold"              # every value that may leave memory is on disk


FILLERS = 1300  # keys of a row that compresses: just enough for a dictionary
FILLERS_COMPRESSED = 4500
SPARE_BYTES = 5 << 19  # between the source's data and maxmemory: for writes, replies of huge values, and replication
COLD_SPARE_BYTES = 1 << 20  # for the record of a huge value
BACKLOG_BYTES = 256 << 10  # counts towards maxmemory
ROUNDS_MAX = 20  # of writes in one call of meanwhile()
PASSWORD = "secret"
USERS = {
    "default": ("nopass", "+@all", "&*", "~probe"),  # for the test's own control, and for sentinels
    "app": (">" + PASSWORD, "+@all", "-@admin", "~%s*" % PREFIX.decode()),
    "member": (">" + PASSWORD, "+psync", "+replconf", "+ping", "+cluster|fetchslots", "+cluster|transaction"),
    "importer": (">" + PASSWORD, "+psync", "+replconf", "+ping", "+info", "+cluster|nodes"),
    "scanner": (">" + PASSWORD, "+ping", "+info", "+select", "+scan", "+dump", "+pttl", "+pexpiretime", "+bless|get", "%R~*"),
    "operator": (">" + PASSWORD, "+@all", "&*", "~*"),
}


class Case:
    """`program` and `env` replace the servers' program and add to their environment."""

    def __init__(self, sandbox: Sandbox, rng: random.Random, conditions: Collection[Condition], program: Optional[str] = None,
                 env: Optional[dict[str, str]] = None) -> None:
        self.sandbox, self.rng, self.conditions, self.program = sandbox, rng, conditions, program
        self.is_debug = registry.is_debug(sandbox.build)
        self.is_cold = Condition.COLD in conditions
        self.env = {"TORC_CHECK_FEED": "1", **(ALL_COLD if self.is_cold else {}), **(env or {})}
        self.rows = registry.find_rows(self.is_debug) + indexes.ROWS
        self.servers: list[Server] = []
        self.maxmemory = 0
        self.data: Dataset = None  # what the destination must hold in the end
        self.writer: Callable[[], Client] = None  # connects to where clients write during the path
        self.proxy: Optional[Node] = None  # of several shards, which take queries only from it

    def run(self, path: Callable[["Case"], Group]) -> None:
        try:
            self.follow(path)
        except Fault:
            for server in self.servers:
                if server.is_running():
                    check_no_eviction(server)  # the likely cause
            raise

    def follow(self, path: Callable[["Case"], Group]) -> None:
        group = path(self)
        self.check(group, "after the path")
        if Condition.RESTART in self.conditions:
            group.restart(lambda server: self.check_server(server, "after a restart"))
        if Condition.LAGGING in self.conditions:
            self.read_lagging_replica(group)
            self.check(group, "after the replica has lagged")
        if Condition.FAILOVER in self.conditions:
            group.settle().fail_over()
        if {Condition.COMPRESSED, Condition.RESTRICTED, Condition.EXPIRING} <= set(self.conditions):
            # Such a server compresses only what must fit, so plain strings may have taken the room of the expired keys.
            self.maxmemory += self.maxmemory // 2
            for server in group.servers:
                set_maxmemory(server, self.maxmemory)
        with self.client(group.primary) as client:
            self.data.change(client)
        self.check(group, "at the end", reads_all=True)
        for server in self.servers:
            if server.is_running() and server not in group.servers:
                self.check_feed(server, "at the end")

    # --- servers and clients ---

    def options(self) -> list:
        """Those of all servers. A write never waits for a snapshot that a path holds."""
        options = [word for words in dict.fromkeys(row.options for row in self.rows) for word in words]
        options += ["--snapshot-buffer-max", "1gb", "--maxmemory", self.maxmemory, "--shutdown-timeout", 0,
                    "--repl-backlog-size", BACKLOG_BYTES]
        if Condition.COMPRESSED in self.conditions:
            options += ["--maxmemory-policy", "allkeys-lru"]
        if Condition.RESTART in self.conditions:
            options += ["--appendonly", "yes", "--auto-aof-rewrite-percentage", 0]
        if Condition.RESTRICTED in self.conditions:
            options += [word for name, rules in USERS.items() for word in ("--user", name, "on", *rules)]
            options += ["--masteruser", "member", "--masterauth", PASSWORD]
        return options + (["--string-compression", "no"] if Condition.FULL in self.conditions else [])

    def server(self, *options: object, start: bool = True) -> Server:
        server = self.sandbox.server(*self.options(), *options, program=self.program, env=self.env, start=False)
        self.servers.append(server)
        return groups.start(server) if start else server

    def group(self, *options: object) -> Group:
        """An empty primary and its replica."""
        return self.with_replica(self.server(*options), *options).settle()

    def with_replica(self, primary: Server, *options: object) -> Group:
        return Group(primary, self.server(*options)).connect()

    def login(self, user: str) -> tuple[str, ...]:
        """Its name and password; nothing unless users are restricted."""
        return (user, PASSWORD) if Condition.RESTRICTED in self.conditions else ()

    def client(self, node: Node) -> Client:
        return Client(node, self.login("app"))

    def ctl_login(self) -> tuple[str, ...]:
        return ("--server-user", "operator", "--server-password", PASSWORD) if self.login("operator") else ()

    def start_ctl(self, *words: object) -> Process:
        return self.sandbox.spawn("ctl", self.sandbox.program("torc-ctl"), "--yes", *self.ctl_login(), *words)

    def finish(self, tool: Process) -> None:
        """Waits for torc-ctl, which must succeed."""
        if tool.wait():
            raise Fault("torc-ctl fails: " + tool.log_tail(3))

    # --- what paths call ---

    def fill(self, source: Server, tags: Sequence[str] = ("a",), buffer_bytes: int = 0) -> Server:
        """Creates all keys on the source, and waits for their compression. Where memory is to be nearly full, all servers
        then get the maxmemory that makes it so, with `buffer_bytes` for the connections of the path."""
        self.data = self.new_dataset(tags)
        self.write_all(source)
        if Condition.COMPRESSED in self.conditions or Condition.FULL in self.conditions:
            memory = self.memory_with_active_keys(source) if self.is_cold else source.info("memory")
            self.maxmemory = counted_memory(memory) + SPARE_BYTES + buffer_bytes + COLD_SPARE_BYTES * self.is_cold
            plain_bytes = counted_memory(memory) + memory["compression_saved"]
            assert Condition.FULL in self.conditions or self.is_cold or plain_bytes > 1.5 * self.maxmemory, "the data would fit anyway"
            for server in self.servers:
                set_maxmemory(server, self.maxmemory)
        return source

    def memory_with_active_keys(self, server: Server) -> dict:
        """Only the fillers can stay on disk for certain: a value that is written during a held snapshot cannot leave again."""
        server.run("CONFIG", "SET", "disk-spill-all", "no")
        with self.client(server) as client:
            for key in self.data.active:
                client.run(key.db, [("OBJECT", "ENCODING", key.name)])
        memory = server.info("memory")
        server.run("CONFIG", "SET", "disk-spill-all", "yes")
        self.check_cold(server, "before the path")
        return memory

    def new_dataset(self, tags: Sequence[str] = ("a",)) -> Dataset:
        lives = [life for life in Life if life is not Life.BRIEF or Condition.EXPIRING in self.conditions]
        return Dataset(self.rows, lives, FILLERS_COMPRESSED if Condition.COMPRESSED in self.conditions else FILLERS, tags, self.rng)

    def define_indexes(self, server: Server) -> None:
        """For the source, and for the destination of a path that carries only keys."""
        with self.client(server) as client:
            indexes.define(client, only_documents=self.is_cold)

    def write_all(self, server: Server) -> None:
        """A client creates all keys. New strings take their full size until a sweep, so maxmemory is lifted until then."""
        self.writer = lambda: self.client(server)
        set_maxmemory(server, 0)
        self.define_indexes(server)
        if self.is_cold:  # until the strings are compressed
            server.run("CONFIG", "SET", "disk-spill-all", "no")
        with self.writer() as client:
            self.data.create(client)
            self.data.check_encodings(client)
        if Condition.FULL not in self.conditions:
            self.compress(server)
        if self.is_cold:
            server.run("CONFIG", "SET", "disk-spill-all", "yes")
            self.check_cold(server, "before the path")
        set_maxmemory(server, self.maxmemory)

    def compress(self, server: Server) -> None:
        count = sum(key.row.compresses for key in self.data.keys)
        groups.set_compression_period(server, 10)
        server.run("CONFIG", "SET", "string-compression", "yes")  # as if restricted users had come later
        wait_until(lambda: server.info("memory")["compression_strings"] >= count - server.info("memory").get("disk_keys", 0),
                   server.name + " has compressed the strings that it has in memory")
        groups.set_compression_period(server)
        server.run("CONFIG", "SET", "string-compression", "auto")

    def begin(self) -> None:
        """The data is about to leave."""
        if Condition.EXPIRING in self.conditions:
            with self.writer() as client:
                self.data.expire_soon(client)

    def meanwhile(self, is_over: Callable[[], object] = lambda: True, data: Optional[Dataset] = None) -> None:
        """The data is on its way. Writes and expiry happen at least once, and go on until is_over(). `data` is the source's
        model, if the destination does not get these writes."""
        data = data or self.data
        with self.writer() as client:
            for count in range(ROUNDS_MAX if Condition.WRITES in self.conditions else 0):
                data.change(client)
                data.wait_for_deadlines()
                if count and is_over():
                    return
        data.wait_for_deadlines()
        wait_until(is_over, "the data has arrived")

    # --- the lagging replica ---

    def read_lagging_replica(self, group: Group, read_more: Callable[[Dataset], None] = lambda stale: None) -> None:
        """Deadlines are renewed and keys are written while the replica hears nothing. It is read after the old deadlines.
        Those follow the speed of the machine. If the renewal comes too late, all is repeated with new values and more time."""
        for factor in (2, 4, 8, 16, 32):
            with self.client(group.settle().primary) as client:
                start_ms = now_ms()
                self.data.change(client)  # creates expired keys now, which would overflow the backlog later
                group.settle()
                deadline_ms = now_ms() + factor * (100 + min(now_ms() - start_ms, 2000))
                self.data.expire_at(client, deadline_ms)
                group.settle()
                stale = self.data.frozen()
                stale.last_deadline_ms = deadline_ms
                syncs = group.primary.info("stats")["sync_full"]
                with group.link_cut():
                    self.data.expire_at(client, FAR_MS)
                    is_renewed = now_ms() < deadline_ms - CLOCK_SLACK_MS
                    if is_renewed:
                        self.data.change(client)
                        self.check_server(group.replica, "while it lags", stale)
                        read_more(stale)
                if is_renewed:
                    assert group.settle().primary.info("stats")["sync_full"] == syncs, "a full sync would hide what the reads did"
                    return
                for key in self.data.active:
                    client.run(key.db, [("DEL", key.name)])
                self.data.create(client, self.data.active)
        raise AssertionError("no renewal came in time")

    # --- checks ---

    def check(self, group: Group, when: str, reads_all: bool = False) -> None:
        for server in group.settle().servers:
            self.check_server(server, when, reads_all=reads_all)
        if self.proxy:
            with self.client(self.proxy) as client:
                indexes.check_queries(client, self.data, when)

    def check_server(self, server: Server, when: str, data: Optional[Dataset] = None, reads_all: bool = False) -> None:
        self.check_memory(server, when)
        if self.is_cold:
            self.check_cold(server, when)
        with self.client(server) as client:
            client.ask(0, [("READONLY",)])  # an error without cluster mode
            (data or self.data).compare(client, when, reads_all)
            indexes.check_counts(client, data or self.data, when)
            if not self.proxy:
                indexes.check_queries(client, data or self.data, when)
        self.check_feed(server, when)

    def check_emptied(self, source: Server) -> None:
        with self.client(source) as client:
            wait_until(lambda: not listed_keys(client), source.name + " has none of the keys that moved")

    def check_cold(self, server: Server, when: str) -> None:
        """Some rows stay in memory: time series, indexed documents, and values that are huge or have parts with deadlines."""
        least = len(self.data.fillers) + len(self.data.active) // 4
        wait_until(lambda: server.info("memory")["disk_keys"] >= least, "%s has %d values on disk %s" % (server.name, least, when))

    def check_memory(self, server: Server, when: str) -> None:
        """The data must come to fit without eviction, also on a replica. A training that the path began may still run. What
        a server does not count while it compresses must go too."""
        def fits() -> bool:
            memory = server.info("memory")
            check_no_eviction(server)
            return (counted_memory(memory) <= self.maxmemory
                    and memory["used_memory"] - memory.get("disk_buffer_bytes", 0) < 1.5 * self.maxmemory)

        try:
            wait_until(lambda: not self.maxmemory or fits(), "it fits")
        except AssertionError as error:
            raise Fault("the data does not fit %s %s: it takes %d KB of %d" % (
                server.name, when, server.info("memory")["used_memory"] >> 10, self.maxmemory >> 10)) from error

    def check_feed(self, server: Server, when: str) -> None:
        if self.is_debug:
            with Client(server) as client:
                reply = client.ask(0, [("DEBUG", "FEED-CHECK")])[0]
            if reply != b"OK":
                raise Fault("%s, the change feed of %s is wrong: %s" % (when, server.name, reply))


def counted_memory(info: dict) -> int:
    """What counts towards maxmemory."""
    return info["used_memory"] - info["mem_not_counted_for_evict"]


def check_no_eviction(server: Server) -> None:
    evicted = server.info("stats")["evicted_keys"]
    if evicted:
        raise Fault("the data does not fit %s: it has evicted %d keys" % (server.name, evicted))


def set_maxmemory(server: Server, limit: int) -> None:
    """Now and after a restart."""
    server.options += ["--maxmemory", limit]
    if server.is_running():
        server.run("CONFIG", "SET", "maxmemory", limit)
