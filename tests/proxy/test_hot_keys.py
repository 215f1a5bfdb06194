"""The proxy's hot-key cache, with real processes."""
import contextlib
import itertools
import random
import socket
import threading
import time

import pytest

from lib import Deployment, ReplyError, resp, wait_until
from lib.metrics import add_metrics_port
from lib.moves import slot_of, start_move, wait_for_plan
from lib.proxy_clients import SLOTS, all_clients, key, pipeline, running
from lib.readers import calls
from lib.scaling import CLUSTER_MODE
from lib.shards import start_shards, transactions_across

ON = ("--hot-key-cache", "yes")
# Every key is hot, and no reply grows too old during a test.
EAGER = (*ON, "--hot-key-min-reads", 1, "--hot-key-max-age", 3600000, "--request-timeout", 60000)


class Relay:
    """Stands between the proxy and a server. It swallows invalidations, and holds back replies while `flowing` is clear."""

    def __init__(self, sandbox, server):
        self.server, self.flowing = server, threading.Event()
        self.flowing.set()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = "127.0.0.1:%d" % self.listener.getsockname()[1]
        sandbox.on_close(self.close)
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.flowing.set()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                near, far = self.listener.accept()[0], socket.create_connection((self.server.host, self.server.port))
                for ends in ((near, far, False), (far, near, True)):
                    ends[1].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, target, are_replies):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if are_replies:
                    self.flowing.wait()
                if b"\r\ninvalidate\r\n" not in data:
                    target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)


def start(sandbox, address, *options):
    """Returns a proxy whose invalidation connection is ready."""
    proxy = sandbox.proxy("--shard", "one", address, "0-16383", "--health-check-interval", 0, *EAGER, *options)
    c = proxy.connect()
    warm(c, "GET", "first")
    time.sleep(0.2)  # what was read before that connection was ready is dropped at the next tick
    warm(c, "GET", "first")
    return proxy


def figure(c, name):
    lines = c.run("INFO", "hotcache").decode().split()
    return int(dict(line.split(":") for line in lines if ":" in line)["hot_cache_" + name])


def is_hit(c, *command):
    before = figure(c, "hits")
    c.run(*command)
    return figure(c, "hits") > before


def warm(c, *command):
    """Repeats the read until it comes from the cache, and returns its reply."""
    wait_until(lambda: is_hit(c, *command), "%s is cached" % (command,))
    return c.run(*command)


@pytest.fixture
def server(sandbox):
    return sandbox.server()


@pytest.fixture
def proxy(sandbox, server):
    return start(sandbox, server.address)


@pytest.fixture
def relay(sandbox, server):
    return Relay(sandbox, server)


@pytest.fixture
def deaf_proxy(sandbox, relay):
    """A proxy that gets no invalidations."""
    return start(sandbox, relay.address)


# --- load ---

def test_a_key_with_half_of_all_reads_costs_its_shard_under_two_percent(sandbox):
    """With default settings, two threads, writes to other keys, and the time that the key takes to become hot."""
    deployment = start_shards(sandbox, 3, proxy_options=ON)
    clients = [deployment.proxy.connect() for _ in range(4)]
    clients[0].run("SET", "hot", "value")
    chance, reads = random.Random(1), 0
    for c in clients * 125:
        commands = [command for _ in range(100) for command in (("GET", "hot"), ("STRLEN", "cold%d" % chance.randrange(100000)))]
        for _ in range(10):
            commands.insert(chance.randrange(len(commands)), ("SET", "cold%d" % chance.randrange(100000), 1))
        c.socket.sendall(b"".join(" ".join(map(str, command)).encode() + b"\r\n" for command in commands))
        reads += [c.read() for _ in commands].count(b"value")
    requests = sum(calls(server, command) for server in deployment.servers for command in ("get", "pttl"))
    print("%d reads of the hot key, %d requests to its shard" % (reads, requests))
    assert reads == 50000 and requests < 0.02 * reads
    assert figure(clients[0], "keys") <= 2


WASTEFUL = {
    "many fields": lambda i: [("HGET", "h", i)],
    "a write after each read": lambda i: [("GET", "k"), ("INCR", "k")],
    "errors": lambda i: [("LRANGE", "h", 0, "x")],
    "missing keys": lambda i: [("HGET", i, "f")],
    "large replies": lambda i: [("GETRANGE", "large", i, -1 if i < 40 else i)],
}


def commands_sent(server, c, commands):
    """How many the server runs for these, which are sent in small pipelines."""
    server.run("CONFIG", "RESETSTAT")
    for first in range(0, len(commands), 20):
        resp.replies(c, commands[first:first + 20])
    return server.info("stats")["total_commands_processed"]


def test_reads_that_do_not_pay_are_not_cached(sandbox, server):
    """A shard's allowance is 64 commands, and 8 more each second."""
    pipeline(server.connect(), [("HSET", "h", "f", 1), ("SET", "large", "x" * 300000)])
    for name, make in WASTEFUL.items():
        c = sandbox.proxy("--shard", "one", server.address, "0-16383", "--threads", 1, "--hot-key-cache-size", "1mb", *EAGER).connect()
        commands, started_s = [command for i in range(1500) for command in make(i)], time.monotonic()
        extra = commands_sent(server, c, commands) - len(commands) - calls(server, "client|capa")  # the verbs of a handshake
        assert extra <= 64 + 18 + 12 * (time.monotonic() - started_s) and figure(c, "declined") > 0, name


def test_a_popular_field_is_cached_among_fields_that_are_read_once(server, proxy):
    c = proxy.connect()
    c.run("HSET", "h", "popular", 1)
    assert commands_sent(server, c, [("HGET", "h", field) for i in range(1500) for field in ("popular", i)]) < 1900


def test_simultaneous_misses_become_one_request(server, relay, deaf_proxy):
    c, readers = deaf_proxy.connect(), [deaf_proxy.connect() for _ in range(20)]
    c.run("SET", "k", "v")
    before = calls(server, "get")
    relay.flowing.clear()
    for reader in readers:
        reader.send("GET", "k")
    wait_until(lambda: figure(c, "shared_misses") == 19, "all wait")
    readers.pop(0).close()
    relay.flowing.set()
    assert [reader.read() for reader in readers] == [b"v"] * 19
    assert calls(server, "get") == before + 1


def test_memory_is_bounded_and_large_replies_pass(sandbox, server):
    c = start(sandbox, server.address, "--hot-key-cache-size", "1mb").connect()
    for i in range(40):
        c.run("SET", i, b"x" * 100000)
        assert warm(c, "GET", i) == b"x" * 100000
        assert figure(c, "bytes") <= 1 << 20
    assert figure(c, "evictions") >= 30
    c.run("SET", "large", b"y" * 300000)
    assert [c.run("GET", "large") for _ in range(3)] == [b"y" * 300000] * 3 and not is_hit(c, "GET", "large")
    wait_until(lambda: figure(c, "keys") == figure(c, "bytes") == 0, "keys that are not read cool down")


# --- writes ---

@pytest.mark.quick
def test_a_client_sees_its_own_writes_without_invalidations(deaf_proxy):
    c = deaf_proxy.connect()
    c.run("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('up', function(k) return redis.call('incr', k[1]) end)")
    many = [word for i in range(100) for word in ("other%d" % i, i)]
    writes = [([("SET", "k", 2)], b"2"), ([("DEL", "k")], None), ([("MSET", *many, "k", 2)], b"2"), ([("MOVE", "k", 1)], None),
              ([("SET", "from", 2), ("RENAME", "from", "k")], b"2"), ([("EVAL", "redis.call('incr', 'k')", 0)], b"2"),
              ([("FCALL", "up", 1, "k")], b"2"), ([("MULTI",), ("INCR", "k"), ("PING",), ("EXEC",)], b"2"),
              ([("WATCH", "k"), ("MULTI",), ("INCR", "k"), ("EXEC",)], b"2"), ([("FLUSHALL",)], None), ([("FLUSHDB",)], None),
              ([("SWAPDB", 0, 5)], None), ([("MULTI",), ("FLUSHDB",), ("EXEC",)], None), ([("PEXPIRE", "k", -1)], None),
              ([("SELECT", 2), ("SET", "k", 2), ("COPY", "k", "k", "DB", 0, "REPLACE"), ("SELECT", 0)], b"2")]
    for (commands, expected), pipelined in itertools.product(writes, (True, False)):
        pipeline(c, [("FLUSHALL",), ("SET", "k", 1)])
        assert warm(c, "GET", "k") == b"1"
        commands = [("GET", "k"), *commands, ("GET", "k")]
        replies = pipeline(c, commands) if pipelined else [c.run(*command) for command in commands]
        assert (replies[0], replies[-1], warm(c, "GET", "k")) == (b"1", expected, expected), commands


def test_a_reply_that_another_client_cached_during_a_write_is_not_used(deaf_proxy):
    c, other = deaf_proxy.connect(), deaf_proxy.connect()
    pipeline(c, [("SET", "k", 1), ("MULTI",), ("INCR", "k")])
    assert warm(other, "GET", "k") == b"1"
    assert pipeline(c, [("EXEC",), ("GET", "k")]) + [c.run("GET", "k")] == [[2], b"2", b"2"]
    c.send("BLMOVE", "from", "to", "LEFT", "LEFT", 0)
    wait_until(lambda: deaf_proxy.info("clients")["blocked_clients"], "it blocks")
    assert warm(other, "LLEN", "to") == 0
    other.run("RPUSH", "from", "job")
    assert c.read() == b"job" and c.run("LLEN", "to") == 1


def own_counter(c, name, apart):
    """Each read, before or after a write in one pipeline, sees exactly the writes before it."""
    c.run("SET", name, 0)
    for n in itertools.count(0, 4):
        replies = pipeline(c, [("GET", name), ("INCR", name), ("GET", name), ("MULTI",), ("INCR", apart), ("INCR", name), ("EXEC",),
                               ("GET", name), ("EVAL", "redis.call('incr', KEYS[2])", 2, apart, name), ("GET", name),
                               ("MSET", apart, 0, name, n + 4)])
        replies = [replies[i] for i in (0, 2, 7, 9)] + [c.run("GET", name) for _ in range(2)]
        assert replies == [b"%d" % (n + i) for i in (0, 1, 2, 3, 4, 4)]
        yield


def reader(c, name):
    while True:
        pipeline(c, [("GET", name)] * 5)
        yield


@pytest.mark.fixed_slots
def test_clients_notice_nothing_across_shards_and_while_slots_move(sandbox):
    deployment = start_shards(sandbox, 2, server_options=("--notify-keyspace-events", "Ks"), proxy_options=EAGER)
    proxy, name = deployment.proxy, key("own")
    apart = next(k for k in map(str, range(99)) if slot_of(k) > 9000)
    clients = {**all_clients(proxy), "own": own_counter(proxy.connect(), name, apart)}
    clients.update({"reader %d" % i: reader(proxy.connect(), name) for i in range(4)})
    with running(clients) as wait_for_rounds:
        wait_for_rounds()
        start_move(deployment, "shard1", SLOTS)  # only once: a slot that soon moves back may lose messages
        wait_for_plan(deployment)
        wait_for_rounds()
    assert transactions_across(deployment) > 0 and figure(proxy.connect(), "hits") > 0


def test_random_pipelines_are_answered_as_by_one_server(sandbox, server):
    """Other clients read the same keys meanwhile, and so fill the cache in the middle of the writes."""
    proxy, chance, names = start_shards(sandbox, 3, proxy_options=EAGER).proxy, random.Random(1), "abc"  # one on each shard

    def step():
        k, other = chance.sample(names, 2)
        if chance.random() < 0.85:
            return [chance.choice([("GET", k), ("GET", k), ("STRLEN", k), ("MGET", k)])]
        n = chance.randrange(10000)
        return chance.choice([[("SET", k, n)], [("INCR", k)], [("DEL", k, other)], [("MSET", k, n, other, n)], [("COPY", k, other, "REPLACE")],
                              [("MULTI",), ("INCR", k), ("GET", k), ("INCR", other), ("EXEC",)], [("SELECT", n % 2)], [("SWAPDB", 0, 1)],
                              [("EVAL", "return redis.call('incr', KEYS[2])", 2, k, other)], [("FLUSHDB",)]])

    c, direct = proxy.connect(), server.connect()
    with running({"%s %d" % (name, i): reader(proxy.connect(), name) for name in names for i in range(2)}):
        for _ in range(200):
            commands = [command for _ in range(chance.choice((1, 3, 30))) for command in step()]
            assert pipeline(c, commands) == pipeline(direct, commands), commands
    assert figure(c, "hits") > 0


def test_writes_of_others_are_seen_after_their_invalidation(sandbox, server, proxy):
    c, other = proxy.connect(), start(sandbox, server.address).connect()
    for write, expected in ((("SET", "k", 1), b"1"), (("INCR", "k"), b"2"), (("FLUSHALL",), None), (("SET", "k", 3), b"3")):
        warm(c, "GET", "k")
        other.run(*write)
        wait_until(lambda e=expected: c.run("GET", "k") == e, "the write is seen")
    warm(c, "GET", "k")
    flushes = figure(c, "flushes")
    pipeline(server.connect(), [("CLIENT", "KILL", "TYPE", "normal"), ("SET", "k", 4)])
    wait_until(lambda: figure(c, "flushes") > flushes, "the lost connections empty the cache")

    def sees_it():
        with contextlib.suppress(ReplyError):
            return c.run("GET", "k") == b"4"

    wait_until(sees_it, "it reads again")


def test_the_bound_holds_when_invalidations_hang(server, deaf_proxy):
    c = deaf_proxy.connect()
    warm(c, "GET", "k")
    server.run("SET", "k", 1)
    assert c.run("GET", "k") is None
    c.run("CONFIG", "SET", "hot-key-max-age", 200)
    for n in range(2, 5):
        warm(c, "GET", "k")
        server.run("SET", "k", n)
        time.sleep(0.2)
        assert c.run("GET", "k") == b"%d" % n


def test_a_primary_that_hangs_is_not_answered_for_beyond_the_bound(sandbox):
    deployment = Deployment(sandbox, {"one": 2}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE,
                            proxy_options=EAGER).start(replicate=False)
    c = deployment.proxy.connect()
    c.run("SET", "k", 1)
    warm(c, "GET", "k")
    deployment.hand_over("one")
    deployment.primary("one").run("SET", "k", 2)
    wait_until(lambda: c.run("GET", "k") == b"2", "the new primary's write is seen")
    c.run("CONFIG", "SET", "hot-key-max-age", 200)
    assert warm(c, "GET", "k") == b"2"
    other = deployment.proxy.connect()
    with deployment.primary("one").paused():
        time.sleep(0.2)
        hits, misses = figure(other, "hits"), figure(other, "misses")
        c.send("GET", "k")
        wait_until(lambda: figure(other, "misses") > misses, "the read waits for the primary")
        assert figure(other, "hits") == hits
    assert c.read() == b"2"


# --- what a reply depends on ---

def test_keys_and_fields_expire_without_invalidations(deaf_proxy):
    c = deaf_proxy.connect()
    pipeline(c, [("SET", "k", 1, "PX", 1500), ("HSET", "h", "a", 1, "b", 2), ("HPEXPIRE", "h", 1500, "FIELDS", 1, "a")])
    expired = time.monotonic() + 1.502
    reads = {("GET", "k"): None, ("HGET", "h", "a"): None, ("HMGET", "h", "b", "a"): [b"2", None], ("HEXISTS", "h", "a"): 0,
             ("HGETALL", "h"): [b"b", b"2"], ("HKEYS", "h"): [b"b"], ("HGET", "h", "b"): b"2"}
    while time.monotonic() < expired:
        pipeline(c, list(reads))
        time.sleep(0.05)
    assert pipeline(c, list(reads)) == list(reads.values())
    assert all(warm(c, *read) == reply for read, reply in reads.items())


def test_a_read_after_the_expiry_does_not_share_an_earlier_miss(server, relay, deaf_proxy):
    c, early, late = (deaf_proxy.connect() for _ in range(3))
    c.run("SET", "k", 1, "PX", 500)
    before = calls(server, "get")
    relay.flowing.clear()
    early.send("GET", "k")
    wait_until(lambda: calls(server, "get") > before and not server.run("EXISTS", "k"), "the key has expired")
    late.send("GET", "k")
    wait_until(lambda: figure(c, "shared_misses"), "it waits")
    relay.flowing.set()
    assert late.read() is None


@pytest.mark.quick
def test_replies_are_those_of_the_server_in_each_database_and_protocol(server, proxy):
    reads = ["GET s", "get s", "MGET s", "GETRANGE s 0 0", "GETRANGE s 0 1", "GET none", "GET h", "HGETALL h", "HGETALL none", "HKEYS h",
             "HMGET h f x", "ZSCORE z m", "ZRANGE z 0 -1 WITHSCORES", "SMEMBERS t", "LRANGE l 0 -1", "LRANGE l x y", "ECHO end"]

    def exchange(node, db, protocol):
        c = node.connect()
        c.socket.sendall(("HELLO %d\r\nSELECT %d\r\nECHO end\r\n" % (protocol, db)).encode())
        list(iter(c.file.readline, b"end\r\n"))
        rounds = []
        for _ in range(3):
            c.socket.sendall("".join(read + "\r\n" for read in reads).encode())
            rounds.append(b"".join(iter(c.file.readline, b"end\r\n")))
        return rounds

    for db in (0, 1):
        pipeline(server.connect(), [("SELECT", db), ("SET", "s", "v%d" % db), ("HSET", "h", "f", db), ("ZADD", "z", db + 0.5, "m"),
                                    ("SADD", "t", db), ("RPUSH", "l", db)])
    for db, protocol in itertools.product((0, 1), (2, 3)):
        assert exchange(proxy, db, protocol) == exchange(server, db, protocol)
    assert figure(proxy.connect(), "hits") >= 80


def test_rights_are_checked_for_cached_replies(proxy):
    c, app = proxy.connect(), proxy.connect()
    pipeline(c, [("MSET", "app:1", 1, "secret", 2), ("ACL", "SETUSER", "app", "on", ">pw", "~app:*", "+get")])
    app.run("AUTH", "app", "pw")
    for read in (("GET", "app:1"), ("GET", "secret"), ("STRLEN", "app:1")):
        warm(c, *read)
    hits = figure(c, "hits")
    assert app.run("GET", "app:1") == b"1" and figure(c, "hits") == hits + 1
    c.run("ACL", "SETUSER", "app", "resetkeys", "~other")
    for read in (("GET", "app:1"), ("GET", "secret"), ("STRLEN", "app:1")):
        with pytest.raises(ReplyError, match="NOPERM"):
            app.run(*read)


def test_watch_tracking_and_readwrite_bypass_the_cache(server, deaf_proxy):
    c = deaf_proxy.connect()
    for command in (("WATCH", "k"), ("CLIENT", "TRACKING", "ON"), ("CLIENT", "TRACKING", "ON", "BCAST"), ("READWRITE",)):
        other = deaf_proxy.connect()
        other.run(*command)
        cached = warm(c, "GET", "k")
        value = server.run("INCR", "k")
        assert other.run("GET", "k") == b"%d" % value != cached


def test_a_client_with_tracking_is_told_of_changes_to_a_cached_key(proxy):
    c, tracker, listener = (proxy.connect() for _ in range(3))
    target = listener.run("CLIENT", "ID")
    listener.run("SUBSCRIBE", "__redis__:invalidate")
    tracker.run("CLIENT", "TRACKING", "ON", "REDIRECT", target)
    warm(c, "GET", "k")
    tracker.run("GET", "k")
    c.run("SET", "k", 1)
    assert listener.read()[2] == [b"k"] and tracker.run("GET", "k") == b"1"


# --- switching it ---

def test_it_is_off_by_default_and_can_be_switched_at_any_time(sandbox, server):
    proxy = sandbox.proxy("--shard", "one", server.address, "0-16383", "--hot-key-min-reads", 1, "--health-check-interval", 0, start=False)
    port = add_metrics_port(sandbox, proxy)
    c = proxy.start().connect()
    pipeline(c, [("GET", "k")] * 300)
    assert (calls(server, "get"), calls(server, "pttl"), figure(c, "threads")) == (300, 0, 0)
    with running({"own": own_counter(proxy.connect(), "n", "m"), "reader": reader(proxy.connect(), "n")}) as wait_for_rounds:
        for state in ("yes", "no") * 5 + ("yes",):
            c.run("CONFIG", "SET", "hot-key-cache", state)
            wait_for_rounds()
    warm(c, "GET", "k")
    assert port.metrics()["torc_proxy_hot_cache_hits_total"] >= 1 and port.metrics()["torc_proxy_hot_cache_threads"] == 1
    c.run("CONFIG", "SET", "hot-key-cache", "no")
    assert figure(c, "bytes") == 0
    wait_until(lambda: server.info("clients")["tracking_clients"] == 0, "its connections have closed")


def test_a_pool_is_cached_unless_it_has_copies(sandbox):
    servers = [word for name in "ab" for word in ("--pool", name, sandbox.server().address)]
    c = sandbox.proxy(*servers, *EAGER).connect()
    for name in map(str, range(8)):
        c.run("SET", name, name)
        assert warm(c, "GET", name) == name.encode()
    c = sandbox.proxy(*servers, "--pool-copies", 2, *EAGER).connect()
    assert not any(is_hit(c, "GET", "k") for _ in range(5)) and figure(c, "threads") == 0
