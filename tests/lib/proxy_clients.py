"""Clients of the proxy that check every reply while slots move. Each is a generator that yields after a round."""
import contextlib
import itertools
import threading
from collections.abc import Callable, Iterator

from .moves import slot_of
from .nodes import Proxy
from .resp import Connection
from .wait import wait_until

SLOTS = "0-255"  # few enough for one move
TAGS = [tag for tag in map(str, range(2000)) if slot_of(tag) < 256][:12]
OTHER_TAGS = [tag for tag in map(str, range(12)) if slot_of(tag) >= 256]
Rounds = Iterator[None]


def key(name: str, i: int = 0) -> str:
    return "{%s}%s" % (TAGS[i % len(TAGS)], name)


def pipeline(connection: Connection, commands: list) -> list:
    for command in commands:
        connection.send(*command)
    return [connection.read() for _ in commands]


def counters(c: Connection, name: str = "n") -> Rounds:
    """A deep pipeline on moving and staying keys, with split commands in between."""
    keys = [key(name, i) for i in range(3)] + ["{%s}%s" % (tag, name) for tag in OTHER_TAGS[:3]]
    copies = [k + "-copy" for k in keys]
    for first in itertools.count(1, 20):
        commands, expected = [], []
        for n in range(first, first + 20):
            commands += [("INCR", k) for k in keys] + [("MGET", *keys), ("MSET", *(w for k in copies for w in (k, n))), ("DEL", *copies)]
            expected += [n] * len(keys) + [[b"%d" % n] * len(keys), b"OK", len(copies)]
        assert pipeline(c, commands) == expected
        yield


def restricted_counters(c: Connection) -> Rounds:
    """A user with few rights, in another database."""
    c.run("AUTH", "app", "secret")
    c.run("SELECT", 3)
    for n, _ in enumerate(counters(c, "app"), 1):
        assert c.run("EVAL", "return redis.call('incr', KEYS[1])", 1, key("app-script")) == n
        yield


def transactions(c: Connection) -> Rounds:
    k = key("multi", 1)
    for n in itertools.count(0, 15):
        replies = pipeline(c, [("MULTI",), ("INCR", k), ("INCR", k), ("EXEC",), ("INCR", k)] * 5)
        assert replies == [r for i in range(n, n + 15, 3) for r in (b"OK", b"QUEUED", b"QUEUED", [i + 1, i + 2], i + 3)]
        yield


def watched_counter(c: Connection) -> Rounds:
    """Several of these share one counter. A missed change would make INCR return another value."""
    k = key("watched", 2)
    while True:
        c.run("WATCH", k)
        value = int(c.run("GET", k) or 0)
        assert pipeline(c, [("MULTI",), ("INCR", k), ("EXEC",)])[2] in (None, [value + 1])
        yield


def scripts(c: Connection) -> Rounds:
    sha = c.run("SCRIPT", "LOAD", "return redis.call('incrby', KEYS[1], 1)")
    c.run("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('up', function(k) return redis.call('incr', k[1]) end)")
    k = key("script", 3)
    for n in itertools.count(1, 10):
        assert pipeline(c, [("EVALSHA", sha, 1, k), ("FCALL", "up", 1, k)] * 5) == list(range(n, n + 10))
        yield


def fill(c: Connection, db: int) -> list[bytes]:
    c.run("SELECT", db)
    keys = [("{%s}%d" % (tag, i)).encode() for tag in TAGS + OTHER_TAGS for i in range(12)]
    c.run("MSET", *(word for k in keys for word in (k, 1)))
    return sorted(keys)


def whole_database(c: Connection) -> Rounds:
    keys = fill(c, 1)
    while True:
        size, found, random = pipeline(c, [("DBSIZE",), ("KEYS", "*"), ("RANDOMKEY",)])
        assert size == len(keys) and sorted(found) == keys and random in keys
        yield


def scan(c: Connection, cursor: bytes = b"0", count: int = 10) -> set[bytes]:
    found = set()
    for _ in range(5000):
        cursor, keys = c.run("SCAN", cursor, "COUNT", count)
        assert int(cursor) < 2 ** 53
        found.update(keys)
        if cursor == b"0":
            return found
    raise AssertionError("the scan does not end")


def scans(c: Connection) -> Rounds:
    keys = fill(c, 2)
    while True:
        assert sorted(scan(c)) == keys
        yield


def messages(c: Connection, listener: Connection, subscribe: str, publish: str, name: str, batch: int = 5) -> Rounds:
    """Each message arrives once and in order, and nothing else arrives."""
    channel = key(name, 4)
    listener.run(subscribe, "*" + name if subscribe == "PSUBSCRIBE" else channel)
    for first in itertools.count(0, batch):
        pipeline(c, [(publish, channel, n) for n in range(first, first + batch)])
        for n in range(first, first + batch):
            heard = listener.read()[-2:]
            assert heard == [channel.encode(), b"%d" % n], "%s instead of %d" % (heard, n)
        yield


def key_events(c: Connection, listener: Connection) -> Rounds:
    k = key("events", 5)
    listener.run("SUBSCRIBE", "__keyspace@0__:" + k)
    while True:
        pipeline(c, [("SADD", k, 1), ("SREM", k, 1)])
        assert [listener.read()[2] for _ in range(2)] == [b"sadd", b"srem"]
        yield


def queue(c: Connection, consumer: Connection) -> Rounds:
    k = key("queue", 6)
    for n in itertools.count():
        consumer.send("BLPOP", k, 0)
        c.run("RPUSH", k, n)
        assert consumer.read() == [k.encode(), b"%d" % n]
        yield


def cache(c: Connection, reader: Connection, listener: Connection, mode: tuple) -> Rounds:
    """After each change of a cached key, an invalidation that covers it must come."""
    k = key("cached%d" % len(mode), 7)
    target = listener.run("CLIENT", "ID")
    listener.run("SUBSCRIBE", "__redis__:invalidate")
    reader.run("CLIENT", "TRACKING", "ON", "REDIRECT", target, *mode)
    for n in itertools.count():
        value = reader.run("GET", k)
        c.run("SET", k, n)
        while value != b"%d" % n:
            keys = listener.read()[2]
            if keys is None or k.encode() in keys:
                value = reader.run("GET", k)
        yield


def all_clients(proxy: Proxy) -> dict[str, Rounds]:
    """The servers need notify-keyspace-events Ks."""
    connect = proxy.connect
    connect().run("ACL", "SETUSER", "app", "on", ">secret", "~*app*", "+@string", "+del", "+eval", "+select")
    return {"counters": counters(connect()), "restricted": restricted_counters(connect()), "transactions": transactions(connect()),
            "watch 1": watched_counter(connect()), "watch 2": watched_counter(connect()), "scripts": scripts(connect()),
            "keys": whole_database(connect()), "scan": scans(connect()),
            "channel": messages(connect(), connect(), "SUBSCRIBE", "PUBLISH", "channel"),
            "pattern": messages(connect(), connect(), "PSUBSCRIBE", "PUBLISH", "pattern"),
            "sharded": messages(connect(), connect(), "SSUBSCRIBE", "SPUBLISH", "sharded"),
            "events": key_events(connect(), connect()), "queue": queue(connect(), connect()),
            "cache": cache(connect(), connect(), connect(), ()),
            "broadcast": cache(connect(), connect(), connect(), ("BCAST", "PREFIX", key("cached", 7)))}


@contextlib.contextmanager
def running(clients: dict[str, Rounds]) -> Iterator[Callable[[], None]]:
    """Runs each client in a thread. Yields a function that waits until each has done two more rounds."""
    rounds, failures, stop = dict.fromkeys(clients, 0), {}, threading.Event()

    def run(name: str) -> None:
        try:
            for _ in clients[name]:
                rounds[name] += 1
                if stop.wait(0.002):
                    return
        except Exception as error:  # raised again in the test's thread
            failures[name] = error

    def check() -> None:
        for name, error in list(failures.items()):
            raise AssertionError("%s failed; all that failed: %s" % (name, sorted(failures))) from error

    def wait_for_rounds() -> None:
        for name, count in dict(rounds).items():
            wait_until(lambda n=name, c=count: failures or rounds[n] > c + 1, name + " goes on")
        check()

    for name in clients:
        threading.Thread(target=run, args=(name,), daemon=True).start()
    try:
        wait_for_rounds()
        yield wait_for_rounds
        wait_for_rounds()
    finally:
        stop.set()
