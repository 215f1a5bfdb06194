"""What the commands of the work do when they run one at a time. A real Redis must pass the test too, which checks this model.

Values are immutable: bytes for a string, a tuple for a list, and a frozenset of pairs for a hash or a sorted set."""
from collections.abc import Callable
from typing import Any, NamedTuple

Command = tuple[bytes, ...]
OK = b"OK"
SHORT_TTL_MS = 600_000  # a longer one cannot end during a case

# A crowd makes a sorted set large. Its scores are negative and never read, so one member of the model stands for all of it.
CROWD, CROWD_SIZE = b"crowd", 20_000
ADD_CROWD = b"for i = 1, %d do redis.call('ZADD', KEYS[1], '-' .. i, 'crowd:' .. i) end" % CROWD_SIZE
UNLOCK = b"return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0"
COUNT = b"return redis.call('INCR', KEYS[1])"


class Store:
    """A database whose changes can be undone. Beside each key it may hold ("volatile", key) and ("watchers", key)."""

    def __init__(self, evicts: bool) -> None:
        self.evicts = evicts
        self.entries: dict[Any, Any] = {}
        self.changes: list[tuple[Any, Any]] = []
        self.digest = 0

    def get(self, key: Any, default: Any = None) -> Any:
        return self.entries.get(key, default)

    def pairs(self, key: bytes) -> dict[bytes, Any]:
        return dict(self.get(key, ()))

    def keys(self) -> list[bytes]:
        return [key for key in self.entries if isinstance(key, bytes)]

    def exchange(self, key: Any, value: Any) -> Any:
        old = self.entries.pop(key, None)
        if old:
            self.digest ^= hash((key, old))
        if value:
            self.entries[key] = value
            self.digest ^= hash((key, value))
        return old

    def note(self, key: Any, value: Any) -> None:
        if value or key in self.entries:
            self.changes.append((key, self.exchange(key, value)))

    def undo(self, length: int) -> None:
        while len(self.changes) > length:
            self.exchange(*self.changes.pop())

    def write(self, key: bytes, value: Any) -> None:
        """An empty value deletes the key."""
        if value or key in self.entries:
            self.note(key, frozenset(value.items()) if isinstance(value, dict) else value)
            self.note(("watchers", key), None)
        if not value:
            self.note(("volatile", key), None)


def delete(store: Store, *keys: bytes) -> int:
    present = {key for key in keys if store.get(key)}
    for key in present:
        store.write(key, None)
    return len(present)


def flush(store: Store) -> bytes:
    delete(store, *store.keys())
    return OK


def expire(store: Store, key: bytes, ttl_ms: bytes) -> int:
    if not store.get(key):
        return 0
    store.note(("volatile", key), store.evicts or int(ttl_ms) <= SHORT_TTL_MS)
    return 1


def copy(store: Store, source: bytes, destination: bytes, _replace: bytes) -> int:
    if not store.get(source):
        return 0
    store.write(destination, store.get(source))
    return 1


def set_string(store: Store, key: bytes, value: bytes, *options: bytes) -> bytes | None:
    if b"NX" in options and store.get(key):
        return None
    delete(store, key)
    store.write(key, value)
    if b"PX" in options:
        expire(store, key, options[-1])
    return OK


def increment(store: Store, key: bytes) -> int:
    store.write(key, b"%d" % (int(store.get(key, 0)) + 1))
    return int(store.get(key))


def push(store: Store, key: bytes, *elements: bytes) -> int:
    store.write(key, store.get(key, ()) + elements)
    return len(store.get(key))


def pop(store: Store, key: bytes) -> bytes | None:
    elements = store.get(key, (None,))
    store.write(key, elements[1:])
    return elements[0]


def move(store: Store, source: bytes, destination: bytes, *options: bytes) -> bytes | None:
    assert options[:2] == (b"LEFT", b"RIGHT")
    element = pop(store, source)
    if element:
        push(store, destination, element)
    return element


def list_range(store: Store, key: bytes, first: bytes, last: bytes) -> list[bytes]:
    return list(store.get(key, ())[int(first):int(last) + 1 or None])


def trim(store: Store, key: bytes, first: bytes, last: bytes) -> bytes:
    store.write(key, tuple(list_range(store, key, first, last)))
    return OK


def add_to_field(store: Store, key: bytes, field: bytes, amount: bytes) -> int:
    fields = store.pairs(key)
    fields[field] = fields.get(field, 0) + int(amount)
    store.write(key, fields)
    return fields[field]


def set_field(store: Store, key: bytes, field: bytes, number: bytes) -> int:
    fields = store.pairs(key)
    store.write(key, {**fields, field: int(number)})
    return int(field not in fields)


def read_field(store: Store, key: bytes, field: bytes) -> bytes | None:
    number = store.pairs(key).get(field)
    return None if number is None else b"%d" % number


def cardinality(store: Store, key: bytes) -> int:
    return sum(CROWD_SIZE if member == CROWD else 1 for member in store.pairs(key))


def unite(store: Store, destination: bytes, _count: bytes, *sources: bytes) -> int:
    scores: dict[bytes, int] = {}
    for source in sources:
        for member, score in store.get(source, ()):
            scores[member] = scores.get(member, 0) + score
    store.write(destination, scores)
    return cardinality(store, destination)


def leaders(key: bytes | str) -> tuple:
    """The command that reads a sorted set without its crowd."""
    return ("ZRANGEBYSCORE", key, 1, "+inf", "WITHSCORES")


def read_leaders(store: Store, key: bytes, *_: bytes) -> list[bytes]:
    ranking = sorted((score, member) for member, score in store.get(key, ()) if member != CROWD)
    return [word for score, member in ranking for word in (member, b"%d" % score)]


def evaluate(store: Store, script: bytes, _count: bytes, key: bytes, *arguments: bytes) -> int | None:
    if script == UNLOCK:
        return delete(store, key) if store.get(key) == arguments[0] else 0
    if script == COUNT:
        return increment(store, key)
    assert script == ADD_CROWD
    store.write(key, {**store.pairs(key), CROWD: 0})
    return None


class Spec(NamedTuple):
    run: Callable[..., Any]
    writes: bool = True
    keys: Callable[[Command], Command] | None = lambda command: command[1:2]  # None: all keys
    creates: str = ""  # the type of its keys, if it can create one


SPECS = {
    b"EXISTS": Spec(lambda store, key: int(key in store.entries), False),
    b"KEYS": Spec(lambda store, pattern: sorted(key for key in store.keys() if key.startswith(pattern[:-1])), False, None),
    b"DEL": Spec(delete, keys=lambda command: command[1:]),
    b"FLUSHDB": Spec(flush, keys=None),
    b"PEXPIRE": Spec(expire),
    b"WATCH": Spec(lambda store, key: OK),  # history.py knows the connection, and does the rest
    b"EVAL": Spec(evaluate, keys=lambda command: command[3:4]),
    b"GET": Spec(Store.get, False),
    b"MGET": Spec(lambda store, *keys: [store.get(key) for key in keys], False, lambda command: command[1:]),
    b"SET": Spec(set_string, creates="string"),
    b"INCR": Spec(increment, creates="string"),
    b"LLEN": Spec(lambda store, key: len(store.get(key, ())), False),
    b"LRANGE": Spec(list_range, False),
    b"RPUSH": Spec(push, creates="list"),
    b"LPOP": Spec(pop),
    b"LTRIM": Spec(trim),
    b"LMOVE": Spec(move, keys=lambda command: command[1:3], creates="list"),
    b"BLMOVE": Spec(move, keys=lambda command: command[1:3], creates="list"),
    b"HGET": Spec(read_field, False),
    b"HVALS": Spec(lambda store, key: sorted(b"%d" % number for _, number in store.get(key, ())), False),
    b"HINCRBY": Spec(add_to_field, creates="hash"),
    b"HSET": Spec(set_field, creates="hash"),
    b"ZADD": Spec(lambda store, key, score, member: set_field(store, key, member, score), creates="zset"),
    b"ZSCORE": Spec(read_field, False),
    b"ZCARD": Spec(cardinality, False),
    b"ZRANGEBYSCORE": Spec(read_leaders, False),
    b"ZINCRBY": Spec(lambda store, key, amount, member: b"%d" % add_to_field(store, key, member, amount), creates="zset"),
    b"ZUNIONSTORE": Spec(unite, keys=lambda command: command[1:2] + command[3:], creates="zset"),
    b"COPY": Spec(copy, keys=lambda command: command[1:3], creates="zset"),
}
UNORDERED_REPLIES = {b"KEYS", b"HVALS"}
WITHOUT_DATA = {b"HELLO", b"CLIENT", b"PING", b"ECHO", b"PUBLISH", b"SUBSCRIBE", b"PSUBSCRIBE"}
WHOLE_READS: dict[str, Callable[[bytes], list[tuple]]] = {
    "string": lambda key: [("GET", key)],
    "list": lambda key: [("LRANGE", key, 0, -1)],
    "hash": lambda key: [("HVALS", key)],
    "zset": lambda key: [("ZCARD", key), leaders(key)],
}


def keys_of(command: Command) -> Command:
    """The keys that it names."""
    find = SPECS[command[0]].keys
    return find(command) if find else ()
