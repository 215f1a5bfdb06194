"""Order across shards and connections: a signal follows its data, and an abandoned write comes before later ones."""
import contextlib
import os
import random
import socket
import struct

import pytest
from lib import wait_until
from lib.resp import encode, read_or_error, replies
from lib.shards import start_shards

pytestmark = pytest.mark.fixed_slots
DATA, LIST, MARK = "{a}data", "{b}list", "{c}mark"  # the last two are on one shard
PUSH = "return redis.call('RPUSH', KEYS[1], 1)"
WRITE = ("SET", DATA, 1)
# The kinds of signal alternate, and only the last one, a deletion, needs the shard of DATA.
ALTERNATION = [("MSET", "{b}x", 1, "{c}x", 1), *6 * [("DEL", "{c}x"), ("RPUSH", "{c}items", 1)], ("DEL", DATA)]
# The last request of each would change LIST.
PIPELINES = {
    "deletion": [WRITE, ("DEL", LIST)],
    "split deletion": [WRITE, ("UNLINK", LIST, "{c}other")],
    "push": [WRITE, ("LPUSH", LIST, 1)],
    "rename": [WRITE, ("RENAME", LIST, "{b}other")],
    "script": [WRITE, ("EVAL", PUSH, 1, LIST)],
    "transaction": [WRITE, ("MULTI",), ("LPOP", LIST), ("EXEC",)],
    "write behind a signal": [WRITE, ("RPUSH", LIST, 1), ("LPOP", LIST)],
    "write of another key behind a signal": [WRITE, ("RPUSH", "{c}items", 1), ("LPOP", LIST)],
    "after a push": [("RPUSH", DATA, 1), ("DEL", LIST)],
    "after a replacement": [("SET", "{c}other", 1), ("DEL", DATA), ("HSET", DATA, "f", 1), ("DEL", LIST)],
    "after a transaction": [("MULTI",), WRITE, ("EXEC",), ("EVAL", PUSH, 1, LIST)],
    "split write behind a signal": [WRITE, ("RPUSH", "{c}items", 1), ("MGET", LIST, MARK), ("MSET", "{b}x", 1, "{c}x", 1), ("LPOP", LIST)],
    "deletion that replaces one of its keys": [WRITE, ("DEL", "{b}x", LIST), ("SET", "{b}x", 1)],
    "after another database": [*3 * [("SELECT", 1), WRITE, ("SELECT", 0)], ("DEL", LIST)],
    "strict": [("GET", DATA), ("LPOP", LIST)],
}
OLD = ("SET", "{b}session", "old")
ABANDONED = {
    "transaction": [("MULTI",), OLD, WRITE, ("EXEC",)],
    "behind KEYS": [("KEYS", "*"), OLD],
    "behind DBSIZE": [("DBSIZE",), OLD],
    "behind a script": [("EVAL", "return redis.call('GET', ARGV[1])", 1, DATA, DATA), OLD],
    "held": [WRITE, ("DEL", OLD[1])],
    "held in parts": [WRITE, ("DEL", OLD[1], DATA)],
    "held transaction": [WRITE, ("MULTI",), OLD, ("EXEC",)],
}


def start(sandbox, threads):
    """The proxy, the server of DATA, and the other server."""
    deployment = start_shards(sandbox, 2, (), ("--threads", threads, "--request-timeout", 60000, "--health-check-timeout", 60000))
    deployment.proxy.run(*WRITE)
    return deployment.proxy, *sorted(deployment.servers, key=lambda server: -server.run("DBSIZE"))


@contextlib.contextmanager
def stalled(server):
    with server.paused():
        os.waitpid(server.popen.pid, os.WUNTRACED)
        yield


def send(c, commands):
    c.socket.sendall(b"".join(map(encode, commands)))


def test_a_signal_follows_its_data(sandbox):
    proxy, slow, _ = start(sandbox, 1)
    c, other = proxy.connect(), proxy.connect()
    for name, commands in PIPELINES.items():
        replies(c, [("CONFIG", "SET", "strict-order", "yes" if name == "strict" else "no"), ("DEL", DATA, LIST), ("RPUSH", LIST, 0)])
        with stalled(slow):
            send(c, [("GET", MARK), *commands])
            c.read()
            assert other.run("LRANGE", LIST, 0, -1) == [b"0"], name
        for _ in commands:
            c.read()
        assert other.run("LRANGE", LIST, 0, -1) != [b"0"], name


def test_a_signal_does_not_inherit_the_error_of_its_data(sandbox):
    proxy, busy, _ = start(sandbox, 1)
    c, script, probe = proxy.connect(), busy.connect(), busy.connect()
    replies(c, [("RPUSH", LIST, 0), ("CONFIG", "SET", "busy-reply-threshold", 10)])
    script.send("EVAL", "while true do end", 0)
    wait_until(lambda: "BUSY" in str(replies(probe, [("GET", DATA)])), "the script runs")
    for name, commands in PIPELINES.items():
        if name != "strict":
            send(c, commands)
            got = [read_or_error(c) for _ in commands]
            assert "BUSY" in str(got) and not isinstance(got[-1], str), (name, got)
            replies(c, [("DEL", LIST), ("RPUSH", LIST, 0)])
    probe.run("SCRIPT", "KILL")


def test_a_pipeline_goes_on_behind_signals(sandbox):
    proxy, slow, _ = start(sandbox, 1)
    c, other = proxy.connect(), proxy.connect()
    signals = [WRITE, ("SELECT", 0), *3 * [("DEL", LIST), ("PUBLISH", "news", 1), ("RPUSH", LIST, 1)], ("SET", MARK, 1)]
    for commands in (signals, [WRITE, *6 * [("DEL", LIST, "{f}other")], ("SET", MARK, 1)]):  # two slots of one shard
        other.run("DEL", MARK)
        with stalled(slow):
            send(c, commands)
            wait_until(lambda: other.run("EXISTS", MARK), "the last write has run")
        for _ in commands:
            c.read()

    rng, alone = random.Random(1), sandbox.server().connect()
    forms = [("DEL",), ("RPUSH", 1), ("RPUSH", 2), ("LPOP",), ("LTRIM", 0, 2), ("LRANGE", 0, -1), ("LSET", 0, 3), ("SADD", 1)] * 5
    commands = [(name, "k%d" % rng.randrange(12), *rest) for name, *rest in rng.choices([*forms, ("EXISTS", "k0"), *[("DEL", "k%d" % i) for i in range(4)]], k=1500)]
    assert list(map(str, replies(c, commands))) == list(map(str, replies(alone, commands)))


def test_mixed_pipelines_go_on(sandbox):
    proxy, slow, _ = start(sandbox, 1)
    c, other = proxy.connect(), proxy.connect()
    for commands in ([("PUBLISH", "news", 1)], [("DEL", LIST, "{c}x")], [("DEL", LIST), ("MGET", LIST, DATA), ("MGET", "{c}x", DATA)],
                     [("DEL", LIST), ("MSET", "{b}x", 1, DATA, 1)], [("MULTI",), ("RPUSH", LIST, 1), ("EXEC",)],
                     [("EVAL", PUSH, 1, LIST), ("PUBLISH", "news", 1)], [("SELECT", 1), ("GET", LIST), ("SELECT", 0)],
                     [("SELECT", 1), ("PUBLISH", "news", 1), ("SELECT", 0)]):
        pipeline = [*8 * [WRITE, *commands], ("SET", "{f}mark", 1)]
        with stalled(slow):
            send(c, pipeline)
            wait_until(lambda: other.run("DEL", "{f}mark"), "the write behind %s has run" % commands)
        for _ in pipeline:
            c.read()


def test_a_signal_follows_its_data_in_another_database_of_its_shard(sandbox):
    proxy, slow, fast = start(sandbox, 1)
    c = proxy.connect()
    commands = [("SELECT", 1), WRITE, *4 * [("SELECT", 1), ("SELECT", 0)], ("DEL", DATA), ("SET", MARK, 1)]
    before = proxy.info("stats")["proxy_forwarded"]
    slow.run("CLIENT", "PAUSE", 60000, "WRITE")
    send(c, commands)
    wait_until(lambda: fast.run("EXISTS", MARK), "the last write has run")
    assert proxy.info("stats")["proxy_forwarded"] - before == 2
    slow.run("CLIENT", "UNPAUSE")
    assert [c.read() for _ in commands][-2] == 1


def test_a_long_alternation_ends_at_other_requests(sandbox):
    proxy, slow, fast = start(sandbox, 1)
    c, push = proxy.connect(), ("RPUSH", LIST, 1)
    for commands in ([*ALTERNATION, ("MULTI",), push, ("EXEC",)], [*ALTERNATION, ("MGET", "{b}x", "{f}x"), push],
                     [("SELECT", 1), *6 * [("SELECT", 0), ("DEL", "{c}x"), ("SELECT", 1), push], ("DEL", DATA), ("SELECT", 0), push]):
        slow.run("CLIENT", "PAUSE", 60000, "WRITE")
        send(c, commands)
        wait_until(lambda: slow.info("clients")["blocked_clients"], "the deletion has arrived")
        assert not proxy.run("EXISTS", LIST), commands
        slow.run("CLIENT", "UNPAUSE")
        for _ in commands:
            c.read()
        assert fast.run("DEL", LIST)


@pytest.mark.parametrize("shards, strict", [(1, "no"), (2, "yes")])
def test_exact_order_holds_across_databases(sandbox, shards, strict):
    deployment = start_shards(sandbox, shards, (), ("--strict-order", strict))
    c = deployment.proxy.connect()
    c.run(*WRITE)
    monitor = next(server for server in deployment.servers if server.run("DBSIZE")).connect()
    monitor.run("MONITOR")
    replies(c, [words for n in range(40) for words in (("SELECT", n % 3), ("SET", DATA, n))])
    writes = (line for line in iter(monitor.read, None) if DATA.encode() in line)
    assert [int(next(writes).split(b'"')[-2]) for _ in range(40)] == list(range(40))


def test_messages_keep_their_order_across_databases(sandbox, rng):
    proxy, _, _ = start(sandbox, 1)
    subscriber = proxy.connect()
    subscriber.run("SUBSCRIBE", "news")
    replies(proxy.connect(), [words for n in range(100) for words in
                              (("SELECT", 2), WRITE, ("SELECT", int(rng.random() < 0.2)), ("PUBLISH", "news", n))])
    assert [int(subscriber.read()[2]) for _ in range(100)] == list(range(100))


def test_a_short_pipeline_keeps_its_order_across_databases(sandbox):
    proxy, slow, _ = start(sandbox, 1)
    c = proxy.connect()
    with stalled(slow):
        send(c, [("GET", MARK), ("SELECT", 1), ("GET", DATA), ("SELECT", 0), ("SET", MARK, 1), ("SELECT", 2)])
        c.read()
        assert not proxy.run("EXISTS", MARK)
    assert [c.read() for _ in range(5)] == [b"OK", None, b"OK", b"OK", b"OK"] and proxy.run("EXISTS", MARK)


def abandon(proxy, commands, resets=0):
    old, other = proxy.connect(), proxy.connect()
    send(old, [("PING",), *commands])
    old.read()
    old.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", resets, 0))
    old.close()
    for _ in range(2):
        other.run("CLIENT", "LIST")  # each thread takes a turn


def test_an_abandoned_write_comes_before_later_ones(sandbox):
    proxy, slow, _ = start(sandbox, 2)
    other = proxy.connect()
    for name, commands in ABANDONED.items():
        for resets in (0, 1):
            new = proxy.connect()
            new_id = new.run("CLIENT", "ID")
            with stalled(slow):
                abandon(proxy, commands, resets)
                new.send("SET", OLD[1], "new")
                wait_until(lambda new_id=new_id: b"flags=b" in other.run("CLIENT", "LIST", "ID", new_id), name + ": the later write waits")
                other.run("SET", MARK, 1)
            new.read()
            assert new.run("GET", OLD[1]) == b"new", name

    for n in range(1, 21):
        c = proxy.connect()
        c.run("SUBSCRIBE", "news")
        send(c, [("UNSUBSCRIBE",), ("SET", DATA, -n)])
        c.close()
        wait_until(lambda n=n: other.run("GET", DATA) == b"%d" % -n, "the write behind UNSUBSCRIBE has run")


@pytest.mark.parametrize("verb", ["RPUSH", "PUBLISH"])
def test_a_client_that_gives_up_again_and_again_keeps_its_order(sandbox, verb):
    proxy, slow, _ = start(sandbox, 2)
    subscriber, numbers = proxy.connect(), [b"%d" % n for n in range(8)]
    subscriber.run("SUBSCRIBE", LIST)
    with stalled(slow):
        for i, number in enumerate(numbers):
            command = (verb, LIST, number)
            forms = [[("MULTI",), WRITE, command, ("EXEC",)], [command], [WRITE, command], [command]]
            abandon(proxy, forms[i % 4], resets=i // 4)
    assert (proxy.connect().run("LRANGE", LIST, 0, -1) if verb == "RPUSH" else [subscriber.read()[2] for _ in numbers]) == numbers


def test_a_closed_client_reserves_nothing_that_it_has_written(sandbox):
    proxy, slow, _ = start(sandbox, 2)
    with stalled(slow):
        abandon(proxy, [("MSET", LIST, 1, MARK, 1), ("GET", DATA)])
        assert proxy.run("GET", MARK) == "1"


def test_a_long_line_of_closed_clients_is_served_together(sandbox):
    """The second client of the line stays stuck on the other shard, and does not hold up the rest."""
    proxy, slow, other_shard = start(sandbox, 2)
    with stalled(slow):
        with stalled(other_shard):
            abandon(proxy, [("INCR", MARK)])
            abandon(proxy, [("INCR", MARK), WRITE])
            for _ in range(60):
                abandon(proxy, [("INCR", MARK)])
        wait_until(lambda: int(other_shard.run("GET", MARK) or 0) > 30, "the line moves")
    wait_until(lambda: proxy.run("GET", MARK) == "62", "all writes have run")
