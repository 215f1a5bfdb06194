"""Cluster clients against three servers with one slot map: ioredis, node-redis, redis-py, redis-cli and redis-benchmark,
each in its cluster mode, straight to the servers."""
import pathlib
import re
import subprocess

import pytest
import redis
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException

from lib import javascript
from proxy.checks import equal

CLIENT_TIMEOUT_S = 90
SLOTS = ("0-5460", "5461-10922", "10923-16383")


@pytest.fixture(name="servers")
def servers_with_a_map(sandbox):
    servers = [sandbox.server("--cluster-enabled", "yes") for _ in SLOTS]
    text = "epoch 1\n" + "".join("shard s%d 127.0.0.1:%d %s\n" % (i, s.port, SLOTS[i]) for i, s in enumerate(servers))
    for server in servers:
        equal(server.connect().run("CLUSTER", "SETMAP", text), b"OK")
    return servers


# ---- redis-py ----


def test_redis_py(servers):
    r = RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", s.port) for s in servers], socket_timeout=20)
    equal(len(r.get_primaries()), 3)
    r.flushall(target_nodes=RedisCluster.PRIMARIES)
    names = ["py:%d" % i for i in range(1000)]
    r.mset_nonatomic({name: name for name in names})
    equal(r.mget_nonatomic(names), [name.encode() for name in names])
    equal(r.dbsize(target_nodes=RedisCluster.PRIMARIES), 1000)
    equal(sorted(r.scan_iter(count=100)), sorted(name.encode() for name in names))
    equal(sorted(r.keys(target_nodes=RedisCluster.PRIMARIES)), sorted(name.encode() for name in names))
    pipe = r.pipeline()
    for name in names:
        pipe.append(name, "!")
    equal(pipe.execute(), [len(name) + 1 for name in names])
    equal(r.delete(*names[:100]), 100)
    equal(r.cluster_countkeysinslot(r.cluster_keyslot("py:500")), 1)
    equal(r.cluster_get_keys_in_slot(r.cluster_keyslot("py:500"), 10), ["py:500"])
    try:
        r.mget("py:200", "py:201")
        raise AssertionError("several slots are not refused")
    except (redis.RedisError, RedisClusterException):
        pass
    r.close()


# ---- messages ----


def hears_each_once(clients, listeners):
    """What anybody publishes, everybody hears once: by the channel's name, and by a pattern."""
    channels = ["news:%d" % n for n in range(6)]  # of several slots' owners
    for p in listeners:
        p.subscribe(*channels)
        p.psubscribe("new*")
        for _ in range(len(channels) + 1):
            p.get_message(timeout=20)
    for turn in range(3):  # what came twice in one is too much in the next
        wanted = []
        for i, client in enumerate(clients):
            for name in channels:
                client.publish(name, "%d %d" % (turn, i))
                wanted += [(kind, name.encode(), b"%d %d" % (turn, i)) for kind in ("message", "pmessage")]
        for p in listeners:
            heard = []
            while len(heard) < len(wanted):
                message = p.get_message(timeout=20)
                assert message, "only %r came" % heard
                heard.append((message["type"], message["channel"], message["data"]))
            equal(sorted(heard), sorted(wanted))


def test_messages(servers):
    clients = [redis.Redis(port=s.port) for s in servers]
    hears_each_once(clients, [c.pubsub() for c in clients])


def test_messages_by_proxy(sandbox, servers):
    slots = [word for i, s in enumerate(servers) for word in ("--shard", "s%d" % i, s.address, SLOTS[i])]
    proxy = sandbox.proxy("--threads", "2", *slots)
    clients = [proxy.client() for _ in range(3)] + [s.client() for s in servers]
    hears_each_once(clients, [c.pubsub() for c in clients])


# ---- redis-cli ----


def cli(port, *words):
    done = subprocess.run(["redis-cli", "-p", str(port), *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=CLIENT_TIMEOUT_S)
    return done.returncode, done.stdout.decode(errors="replace")


def test_redis_cli(servers):
    for n in range(50):
        equal(cli(servers[n % 3].port, "-c", "set", "cli:%d" % n, str(n)), (0, "OK\n"))
    for n in range(50):
        equal(cli(servers[0].port, "-c", "get", "cli:%d" % n), (0, "%d\n" % n))
    moved = [n for n in range(50) if "MOVED" in cli(servers[0].port, "get", "cli:%d" % n)[1]]
    assert 20 < len(moved) < 45, moved


def test_redis_cli_check(servers):
    status, text = cli(servers[1].port, "--cluster", "check", "127.0.0.1:%d" % servers[1].port)
    equal(status, 0)
    for words in ("[OK] All nodes agree about slots configuration.", "[OK] All 16384 slots covered.", "in 3 masters."):
        assert words in text, text
    status, text = cli(servers[1].port, "--cluster", "info", "127.0.0.1:%d" % servers[0].port)
    equal(status, 0)
    equal(len(re.findall(r"\| \d+ slots \| 0 slaves", text)), 3)
    status, text = cli(servers[1].port, "--cluster", "call", "127.0.0.1:%d" % servers[0].port, "dbsize")
    equal(status, 0)
    equal(len(re.findall(r"^127\.0\.0\.1:\d+: \d+", text, re.M)), 3)


def test_redis_benchmark(servers):
    done = subprocess.run(["redis-benchmark", "--cluster", "-p", str(servers[2].port), "-n", "3000", "-r", "1000", "-P", "8",
                           "-c", "12", "--csv", "-t", "set,get,incr,lpush,hset"], stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=CLIENT_TIMEOUT_S)
    text = done.stdout.decode(errors="replace")
    equal(done.returncode, 0)
    assert "MOVED" not in text and "rror" not in text, text
    equal(len(re.findall(r'^"[^"]+","[0-9.]+"', text, re.M)), 5)


# ---- clients of npm ----


@pytest.mark.parametrize("name", ["ioredis.cjs", "node_redis.cjs"])
def test_npm_client(sandbox, npm_packages, servers, name):
    ports = {"TORC_PORT": str(servers[0].port), "TORC_PORTS": " ".join(str(s.port) for s in servers)}
    javascript.run_checks(sandbox, pathlib.Path(__file__).parent / name, ports)
