"""Many clients, and some who mean no good: memory stays bounded, and nobody gets what is not his."""

import os
import random
import resource
import socket
import tempfile
import threading

import pytest
import redis

from proxy.checks import equal, read_exactly
from proxy.world import PATIENCE_S, Process, free_ports, listening, wait_until


@pytest.mark.quick
def test_many_clients_get_their_own_replies(world):
    failures = []

    def work(number):
        try:
            r = world.client()
            for round_ in range(30):
                p = r.pipeline(transaction=False)
                for i in range(20):
                    p.set("c:%d:%d" % (number, i), "%d-%d-%d" % (number, round_, i))
                    p.get("c:%d:%d" % (number, i))
                wanted = []
                for i in range(20):
                    wanted += [True, b"%d-%d-%d" % (number, round_, i)]
                equal(p.execute(), wanted)
        except Exception as e:  # told by the main thread
            failures.append(e)

    threads = [threading.Thread(target=work, args=(i,)) for i in range(40)]
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    if failures:
        raise failures[0]


@pytest.mark.quick
def test_one_who_reads_nothing_costs_little(world):
    r = world.client()
    r.set("fat", "x" * 10000)
    before = r.info("memory")["proxy_used_memory"]
    s = world.raw()
    s.settimeout(60)
    # Ten gigabytes of replies. The proxy must take the requests, because redis-py reads only after a whole pipeline.
    s.sendall(b"*2\r\n$3\r\nGET\r\n$3\r\nfat\r\n" * 1000000)
    used = r.info("memory")["proxy_used_memory"] - before
    assert used < 64 << 20, "%d MiB are held for it" % (used >> 20)
    equal(r.get("fat"), b"x" * 10000)
    r.client_kill("%s:%d" % s.getsockname())  # after a close, its requests would still run
    s.close()


@pytest.mark.quick
def test_replies_before_their_turn_count_as_unread(world):
    r = world.client()
    slow = "slow"
    large = next("large:%d" % i for i in range(100) if world.owner(r, "large:%d" % i) is not world.owner(r, slow))
    r.set(large, "x" * 1000000)
    r.config_set("client-output-buffer-limit", "normal 20mb 0 0")
    try:
        with world.owner(r, slow).stopped(), world.raw() as s:
            s.settimeout(PATIENCE_S)
            s.sendall(b"GET slow\r\n" + b"GET %s\r\n" % large.encode() * 200)
            equal(s.recv(1), b"")  # while the first reply is not there
    finally:
        r.config_set("client-output-buffer-limit", "normal 0 0 0")


@pytest.mark.quick
def test_a_burst_of_replies_leaves_little_behind(world):
    r = world.client()
    slow = "slow"
    other = next("other:%d" % i for i in range(100) if world.owner(r, "other:%d" % i) is not world.owner(r, slow))
    r.set(other, "x" * 3000)
    before = r.info("memory")["proxy_used_memory"]
    busy = socket.create_connection(("127.0.0.1", world.owner(r, slow).port))
    busy.sendall(b"DEBUG SLEEP 1\r\n")
    crowd = [world.raw() for _ in range(50)]
    for s in crowd:
        s.sendall(b"GET slow\r\n" + b"GET %s\r\n" % other.encode() * 500)
    for s in crowd:
        read_exactly(s, 5 + 500 * 3009)
        s.close()
    busy.close()
    wait_until(lambda: r.info("memory")["proxy_used_memory"] < before + (20 << 20), "memory is given back")


@pytest.mark.quick
def test_ten_thousand_clients(world):
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    count = min(10000, hard - 1000)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        port = free_ports(1)[0]
        command = [world.proxy.command[0], "--port", str(port), "--bind", "127.0.0.1", "--threads", "2", "--io-engine",
                   world.engine, "--maxclients", str(count + 1)]
        for server, slots in zip(world.servers, ("0-5460", "5461-10922", "10923-16383")):
            command += ["--shard", server.name, "127.0.0.1:%d" % server.port, slots]
        proxy = Process("crowd-proxy", command, port, folder)
        sockets = []
        try:
            r = redis.Redis(port=port, socket_timeout=PATIENCE_S, single_connection_client=True)
            before = r.info("memory")["proxy_used_memory"]
            for _ in range(count):
                s = socket.create_connection(("127.0.0.1", port))
                s.settimeout(PATIENCE_S)
                sockets.append(s)
            wait_until(lambda: r.info("clients")["connected_clients"] > count, "all are there")
            for round_ in range(2):
                for i, s in enumerate(sockets):
                    text = b"%d.%d" % (round_, i)
                    s.sendall(b"SET crowd:%d %s\r\nGET crowd:%d\r\nECHO %s\r\n" % (i, text, i, text))
                for i, s in enumerate(sockets):
                    text = b"%d.%d" % (round_, i)
                    bulk = b"$%d\r\n%s\r\n" % (len(text), text)
                    equal(read_exactly(s, 5 + 2 * len(bulk)), b"+OK\r\n" + bulk + bulk)
            s = socket.create_connection(("127.0.0.1", port))
            s.settimeout(PATIENCE_S)
            assert s.recv(100).startswith(b"-ERR max number of clients"), "one too many was let in"
            s.close()
            used = r.info("memory")["proxy_used_memory"] - before
            assert used < count * 4096, "%d bytes a client" % (used // count)
        finally:
            for s in sockets:
                s.close()
            proxy.end()


def mutated(rng, text):
    """Bytes that were a reply or a request."""
    data = bytearray(text)
    for _ in range(rng.randrange(4)):
        kind, at = rng.randrange(5), rng.randrange(len(data) + 1)
        if kind == 0 and at < len(data):
            data[at] = rng.randrange(256)
        elif kind == 1:
            data[at:at] = bytes(rng.choice(b"\r\n$*:+-%~>_,#(0123456789-") for _ in range(rng.randrange(6)))
        elif kind == 2:
            del data[at:at + rng.randrange(8)]
        elif kind == 3:
            data = data[:at]
        else:
            data += data[rng.randrange(len(data) + 1):]
    return bytes(data)


def is_served(client, value):
    """On a busy machine a healthy server can miss a short timeout, too."""
    try:
        equal(client.set("{good1}a", value), True)
        equal(client.get("{good1}a"), b"%d" % value)
    except redis.ResponseError as error:
        if "shard 'good'" not in str(error):
            raise
        return False
    return True


def test_hostile_servers_and_clients_do_no_harm(world):
    """Broken replies to every kind of request, broken requests: the proxy goes on, and a healthy shard is served."""
    rng = random.Random(int(os.environ.get("TORC_TEST_SEED", "5")))
    replies = [b"+OK\r\n", b"$3\r\nabc\r\n", b"*2\r\n$1\r\na\r\n$-1\r\n", b":12\r\n", b"-ERR no\r\n", b"*0\r\n", b"$-1\r\n",
               b"-MOVED 5 127.0.0.1:1\r\n", b"-ASK 5 127.0.0.1:1\r\n", b"-MOVED 99999 x\r\n", b"*2\r\n$1\r\n0\r\n*0\r\n", b"_\r\n",
               b"%1\r\n+a\r\n:1\r\n", b">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n", b"*-1\r\n", b"$1000000000\r\n", b"+PONG\r\n"]
    requests = [b"GET a\r\n", b"MGET a b c d\r\n", b"MSET a 1 b 2 c 3\r\n", b"SCAN 0\r\n", b"DBSIZE\r\n", b"KEYS *\r\n", b"INFO\r\n",
                b"MULTI\r\nSET a 1\r\nEXEC\r\n", b"WATCH a\r\nMULTI\r\nGET a\r\nEXEC\r\n", b"BLPOP a 0.01\r\n", b"SUBSCRIBE c\r\n",
                b"HELLO 3\r\nGET a\r\n", b"CONFIG GET *\r\n", b"DEBUG DIGEST\r\n", b"SELECT 3\r\nGET a\r\n", b"PUBSUB NUMSUB a b\r\n",
                b"*2\r\n$3\r\nGET\r\n$1\r\na\r\n", b"CLIENT REPLY SKIP\r\nGET a\r\nGET b\r\n", b"RANDOMKEY\r\n", b"FLUSHALL\r\n"]

    def answer(s):
        try:
            s.settimeout(PATIENCE_S)
            while True:
                if not s.recv(65536):
                    break
                s.sendall(b"".join(mutated(rng, rng.choice(replies)) for _ in range(rng.randrange(1, 4))))
                if rng.randrange(10) == 0:
                    break
        except OSError:
            pass
        s.close()

    with listening(answer) as fake, tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        port = free_ports(1)[0]
        proxy = Process("hostile-proxy", [world.proxy.command[0], "--port", str(port), "--bind", "127.0.0.1", "--threads", "2",
                                          "--io-engine", world.engine, "--request-timeout", "100",
                                          "--health-check-interval", "20", "--health-check-timeout", "20",
                                          "--shard", "bad", "127.0.0.1:%d" % fake, "0-8191",
                                          "--shard", "good", "127.0.0.1:%d" % world.servers[0].port, "8192-16383"],
                        port, folder)
        try:
            healthy = redis.Redis(port=port, socket_timeout=PATIENCE_S)
            for round_ in range(150):
                s = socket.create_connection(("127.0.0.1", port))
                s.settimeout(0.02)
                try:
                    for _ in range(rng.randrange(1, 5)):
                        s.sendall(rng.choice(requests) if rng.randrange(3) else mutated(rng, rng.choice(requests)))
                    while s.recv(65536):
                        pass
                except OSError:
                    pass
                s.close()
                if round_ % 30 == 0:
                    wait_until(lambda value=round_: is_served(healthy, value), "the healthy shard is served")
        finally:
            proxy.end()
