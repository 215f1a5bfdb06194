"""Clients that disconnect, move large values or block must not harm other clients."""

import itertools
import os
import signal
import socket
import threading

import pytest
import redis

from proxy.checks import equal, read_exactly
from proxy.world import PATIENCE_S, proxy_of, wait_until


@pytest.mark.quick
def test_elements_popped_for_a_disconnected_client_are_requeued(world):
    """The proxy learns of the disconnect and of the popped element at the same time."""
    server = world.servers[0]
    with proxy_of(world, "--shard", "a", "127.0.0.1:%d" % server.port, "0-16383") as proxy:
        r, direct = proxy.client(), server.client()
        direct.flushall()
        waits = (["BLPOP", "l", 0], ["BRPOP", "l", 0], ["BLMPOP", 0, 2, "{l}none", "l", "LEFT", "COUNT", 10],
                 ["BZPOPMIN", "z", 0], ["BZPOPMAX", "z", 0], ["BZMPOP", 0, 1, "z", "MIN"])
        refusals = (None, ("maxmemory", "OOM"), ("min-replicas-to-write", "NOREPLICAS"))
        for words, refusal in itertools.product(waits, refusals):
            given = r.info("stats")["proxy_given_back"]
            waiting = socket.create_connection(("127.0.0.1", proxy.port))
            waiting.sendall(" ".join(map(str, words)).encode() + b"\r\n")
            wait_until(lambda: direct.info("clients")["blocked_clients"] == 1, "it waits")
            proxy.process.send_signal(signal.SIGSTOP)
            os.waitpid(proxy.process.pid, os.WUNTRACED)  # until all its threads have stopped
            waiting.close()
            if "l" in words:
                direct.rpush("l", "first", "second")
            else:
                direct.zadd("z", {"member": 1.5})
            wait_until(lambda: direct.info("clients")["blocked_clients"] == 0, "the element is on its way")
            if refusal:
                direct.config_resetstat()
                direct.config_set(refusal[0], 1)
            proxy.process.send_signal(signal.SIGCONT)
            if refusal:
                wait_until(lambda: "errorstat_" + refusal[1] in direct.info("errorstats"), "the push is refused")
                direct.config_set(refusal[0], 0)
            wait_until(lambda: r.info("stats")["proxy_given_back"] > given, "it goes back")
            equal((r.lrange("l", 0, -1), r.zrange("z", 0, -1, withscores=True)),
                  ([b"first", b"second"], []) if "l" in words else ([], [(b"member", 1.5)]))
            r.delete("l", "z")


@pytest.mark.quick
def test_large_values_do_not_stall_other_clients(world):
    """Other clients get many replies while one large value passes, in either direction."""
    r = world.client(single_connection_client=True)
    keys = ["large:%d" % i for i in range(100)]
    small = keys[0]
    large = next(k for k in keys if world.owner(r, k) is not world.owner(r, small))
    r.set(small, 1)
    size = 150_000_000
    answered = [0]
    over = threading.Event()

    def ask(me):
        while not over.is_set():
            equal(me.get(small), b"1")
            answered[0] += 1

    others = [threading.Thread(target=ask, args=(world.client(single_connection_client=True),)) for _ in range(4)]
    for t in others:
        t.start()
    try:
        with world.raw() as s:
            before = answered[0]
            s.sendall(b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n" % (len(large), large.encode(), size))
            piece = b"x" * 1_000_000
            for _ in range(size // len(piece)):
                s.sendall(piece)
            s.sendall(b"\r\n")
            equal(read_exactly(s, 5), b"+OK\r\n")
            coming = answered[0] - before
            s.sendall(b"GET %s\r\n" % large.encode())
            before = answered[0]
            head = b"$%d\r\n" % size
            equal(read_exactly(s, len(head)), head)
            left = size + 2
            while left:
                left -= len(s.recv(min(left, 1 << 20)))
            going = answered[0] - before
    finally:
        over.set()
        for t in others:
            t.join()
        r.delete(large)
    assert coming > 50 and going > 50, "%d and %d commands were answered meanwhile" % (coming, going)


@pytest.mark.quick
def test_memory_is_released_while_idle(world):
    """Writes pile up for a stalled server and their clients leave. The memory is released without further traffic."""
    def resident(process):
        with open("/proc/%d/statm" % process.pid) as f:
            return int(f.read().split()[1]) * 4096

    if "jemalloc" not in world.client().info("memory")["mem_allocator"]:
        return  # sanitizers hold on to freed memory
    server = world.servers[0]
    with proxy_of(world, "--shard", "a", "127.0.0.1:%d" % server.port, "0-16383", "--health-check-interval", "0") as proxy:
        message = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100000\r\n" + b"x" * 100000 + b"\r\n"
        before = resident(proxy.process)
        server.process.send_signal(signal.SIGSTOP)
        clients = [socket.create_connection(("127.0.0.1", proxy.port)) for _ in range(200)]
        try:
            for s in clients:
                s.setblocking(False)

            def piles_up():
                for s in clients:
                    try:
                        s.send(message)
                    except BlockingIOError:
                        pass
                return resident(proxy.process) > before + (30 << 20)

            wait_until(piles_up, "much is held")
        finally:
            server.process.send_signal(signal.SIGCONT)
            for s in clients:
                s.close()
        wait_until(lambda: resident(proxy.process) < before + (15 << 20), "it went back", 3 * PATIENCE_S)


@pytest.mark.quick
def test_all_clients_may_block_at_once(world):
    """Each blocked client needs its own server connection, and maxclients allows for that."""
    with proxy_of(world, "--shard", "a", "127.0.0.1:%d" % world.servers[0].port, "0-16383",
                  under=("prlimit", "--nofile=400:400")) as proxy:
        r = proxy.client(single_connection_client=True)
        most = int(r.config_get("maxclients")["maxclients"])
        workers = [socket.create_connection(("127.0.0.1", proxy.port)) for _ in range(most - 1)]
        for i, s in enumerate(workers):
            s.settimeout(PATIENCE_S)
            s.sendall(b"BLPOP queue:%03d 0\r\n" % i)
        wait_until(lambda: r.info("clients")["blocked_clients"] == most - 1, "all wait")
        for i, s in enumerate(workers):
            r.rpush("queue:%03d" % i, "job")
            equal(read_exactly(s, 28), b"*2\r\n$9\r\nqueue:%03d\r\n$3\r\njob\r\n" % i)
            s.close()
        try:
            equal(proxy.client().ping(), True)
        except redis.RedisError as e:
            raise AssertionError("a new client is refused") from e
