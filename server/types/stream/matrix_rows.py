"""The rows of streams in the matrix test (tests/matrix/README.md)."""
import random

from matrix.row import AWKWARD, FAR_MS, Command, Row, Value, batches, pairs, text

NODES = ("--stream-node-max-entries", 4)  # so that a stream of little data has many nodes
DELIVERED_MS = 1700000000000


def entry_id(number: int) -> bytes:
    """Ids lie in the future, so the id that `*` chooses is known: the next one."""
    return b"%d-%d" % (FAR_MS, number)


class Stream(Value):
    """Entries are numbered from 1."""

    type_name = "stream"

    def __init__(self, rng: random.Random, count: int) -> None:
        self.entries = {n: [b"text", text(rng, 200 if count < 1000 else 50)] for n in range(1, count + 1)}
        self.entries[2] = list(AWKWARD)
        self.added, self.max_deleted = count, 0

    def create(self, key: bytes) -> list[Command]:
        return [("XADD", key, entry_id(n), *fields) for n, fields in self.entries.items()]

    def add(self, key: bytes, rng: random.Random, *options: object) -> Command:
        self.added += 1
        self.entries[self.added] = [b"note", text(rng, 10)]
        return ("XADD", key, *options, "*", *self.entries[self.added])

    def delete(self, key: bytes, number: int) -> Command:
        del self.entries[number]
        self.max_deleted = max(self.max_deleted, number)
        return ("XDEL", key, entry_id(number))

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        return [self.add(key, rng), self.delete(key, rng.choice(list(self.entries)))]

    def reads(self, key: bytes) -> list[Command]:
        return [("XINFO", "STREAM", key, "FULL", "COUNT", 0)]

    def parse(self, replies: list) -> object:
        info = pairs(replies[0])
        return {**{name: info.get(name) for name in self.head()}, b"groups": list(map(parse_group, info[b"groups"]))}

    def head(self) -> dict[bytes, object]:
        """The fields of XINFO STREAM that are compared, except for the groups."""
        return {b"length": len(self.entries), b"last-generated-id": entry_id(self.added), b"entries-added": self.added,
                b"max-deleted-entry-id": entry_id(self.max_deleted) if self.max_deleted else b"0-0",
                b"entries": [[entry_id(n), fields] for n, fields in self.entries.items()]}

    def groups(self) -> list[tuple]:
        """Each in the form of parse_group."""
        return []

    def contents(self) -> object:
        return self.head() | {b"groups": self.groups()}


def parse_group(reply: list) -> tuple:
    """The name, last id, count of reads, pending entries, and each consumer's pending ids. A group that has read by itself
    may have lost count, so only the parked group's count is kept."""
    group = pairs(reply)
    consumers = {c[b"name"]: [pending[0] for pending in c[b"pending"]] for c in map(pairs, group[b"consumers"])}
    reads = group[b"entries-read"] if group[b"name"] == b"parked" else None
    return group[b"name"], group[b"last-delivered-id"], reads, group[b"pending"], consumers


class Emptied(Stream):
    """Has no entry, but remembers its ids."""

    def create(self, key: bytes) -> list[Command]:
        return super().create(key) + [self.delete(key, n) for n in list(self.entries)]


class Grouped(Stream):
    """The workers have read every entry. One pending entry was deleted, and `releases` gives another one back."""

    def __init__(self, rng: random.Random, count: int, releases: bool = False) -> None:
        super().__init__(rng, count)
        self.releases = releases
        self.pending: dict[int, tuple[bytes, int, int]] = {}  # consumer, time and count of the delivery

    def claim(self, key: bytes, numbers: list[int], consumer: bytes, deliveries: int) -> list[Command]:
        self.pending |= dict.fromkeys(numbers, (consumer, DELIVERED_MS + deliveries, deliveries))
        return [(*command, "TIME", DELIVERED_MS + deliveries, "RETRYCOUNT", deliveries, "JUSTID")
                for command in batches(("XCLAIM", key, "workers", consumer, 0), [(entry_id(n),) for n in numbers])]

    def create(self, key: bytes) -> list[Command]:
        commands = super().create(key) + [
            ("XGROUP", "CREATE", key, "parked", entry_id(2), "ENTRIESREAD", 2), ("XGROUP", "CREATE", key, "workers", 0),
            ("XGROUP", "CREATECONSUMER", key, "workers", "idle"), ("XREADGROUP", "GROUP", "workers", "ann", "STREAMS", key, ">"),
            *self.claim(key, list(self.entries), b"ann", 1), *self.claim(key, [2, 4], b"bob", 5), self.delete(key, 4)]
        if self.releases:
            self.pending[3] = (b"", 0, 1)
            commands.append(("XNACK", key, "workers", "FAIL", "IDS", 1, entry_id(3)))
        return commands

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        done = rng.choice([n for n in self.pending if n > 4])
        del self.pending[done]
        return [("XACK", key, "workers", entry_id(done)), self.delete(key, done), self.add(key, rng),
                ("XREADGROUP", "GROUP", "workers", "ann", "STREAMS", key, ">"),
                *self.claim(key, [self.added], b"bob", rng.randrange(2, 9))]

    def groups(self) -> list[tuple]:
        pending = sorted(self.pending.items())
        consumers = {name: [entry_id(n) for n, delivery in pending if delivery[0] == name] for name in (b"ann", b"bob", b"idle")}
        return [(b"parked", entry_id(2), 2, [], {}),
                (b"workers", entry_id(self.added), None, [[entry_id(n), *delivery] for n, delivery in pending], consumers)]


class Idempotent(Stream):
    """Each change repeats an earlier XADD too, which must add nothing."""

    def __init__(self, rng: random.Random, count: int) -> None:
        super().__init__(rng, count)
        self.sent = [self.add(b"", rng, "IDMP", "shop", i)[2:] for i in range(3)]  # the arguments behind the key

    def create(self, key: bytes) -> list[Command]:
        return [*super().create(key)[:-len(self.sent)], ("XCFGSET", key, "IDMP-DURATION", 86400, "IDMP-MAXSIZE", 10000),
                *(("XADD", key, *words) for words in self.sent)]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        self.sent.append(self.add(key, rng, "IDMP", "shop", len(self.sent))[2:])
        return [("XADD", key, *words) for words in (self.sent[-1], rng.choice(self.sent[:-1]))]

    def head(self) -> dict[bytes, object]:
        return {**super().head(), b"idmp-duration": 86400, b"idmp-maxsize": 10000, b"pids-tracked": 1,
                b"iids-tracked": len(self.sent)}


ROWS = [
    Row("small", lambda rng: Stream(rng, 15), "stream", NODES),
    Row("empty", lambda rng: Emptied(rng, 2), "stream", NODES),
    Row("groups", lambda rng: Grouped(rng, 30), "stream", NODES),
    Row("released", lambda rng: Grouped(rng, 8, releases=True), "stream", NODES),
    Row("idempotent", lambda rng: Idempotent(rng, 2), "stream", NODES),
    Row("huge-groups", lambda rng: Grouped(rng, 2100, releases=True), "stream", NODES),
    Row("huge-idempotent", lambda rng: Idempotent(rng, 700), "stream", NODES),
]
