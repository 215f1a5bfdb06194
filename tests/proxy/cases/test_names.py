"""Servers that are configured by host name instead of by address."""

import os
import subprocess
import tempfile

import pytest
import redis

from proxy.checks import equal, refused
from proxy.world import free_ports, proxy_of, server_of, wait_until

LONG = ".".join(["redis-cluster-headless-of-a-long-name-%020d" % i for i in range(4)] + ["invalid"])


def key_of(r, low):
    """Returns a key in the lower or the upper half of the slots."""
    return next(k for k in map(str, range(1000)) if (r.execute_command("CLUSTER", "KEYSLOT", k) < 8192) == low)


@pytest.mark.quick
def test_moved_may_contain_a_host_name(world):
    """The servers' map has host names and the proxy's map is stale. The client never sees MOVED."""
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        a, b = free_ports(2)
        path = os.path.join(folder, "slots.map")
        with open(path, "w") as f:
            f.write("epoch 1\nshard one localhost:%d 0-8191\nshard two localhost:%d 8192-16383\n" % (a, b))
        slotted = "--cluster-enabled", "yes", "--cluster-map", path
        with server_of(world, *slotted, port=a), server_of(world, *slotted, port=b), \
             proxy_of(world, "--shard", "one", "localhost:%d" % a, "8192-16383",
                      "--shard", "two", "localhost:%d" % b, "0-8191") as proxy:
            r = proxy.client()
            keys = ["moved:%d" % i for i in range(50)]
            equal([r.set(k, k) for k in keys], [True] * len(keys))
            equal(r.mget(keys), [k.encode() for k in keys])
            assert r.info("stats")["proxy_redirected"]


@pytest.mark.quick
def test_an_unresolvable_name_does_not_affect_other_shards(world):
    """That includes a name of 253 characters, the most that DNS allows."""
    name = ("x" * (253 - len(LONG) - 1)) + "." + LONG
    equal(len(name), 253)
    for way in (("--shard", "one", "127.0.0.1:%d" % world.servers[0].port, "0-8191", "--shard", "two", name + ":6379", "8192-16383"),
                ("--pool", "one", "127.0.0.1:%d" % world.servers[0].port, "--pool", "two", name + ":6379")):
        with proxy_of(world, *way) as proxy:
            r = proxy.client()
            told = {}
            for i in range(40):
                try:
                    told[r.set("known:%d" % i, 1)] = i
                except redis.ResponseError as e:
                    told["refused"] = str(e)
            assert told.get(True) and "two" in told["refused"], told


@pytest.mark.quick
def test_a_name_may_resolve_to_a_new_address(world):
    """/etc/hosts changes, as DNS does when a container is replaced. The test needs mount namespaces."""
    if subprocess.run(["unshare", "-m", "true"], stderr=subprocess.DEVNULL, check=False).returncode:
        return
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        hosts, port = os.path.join(folder, "hosts"), free_ports(1)[0]

        def lies_at(address):
            with open(hosts, "w") as f:
                f.write("127.0.0.1 localhost\n%s cache-one\n" % address)

        def server_name(r):
            try:
                return r.get("name")
            except redis.ResponseError:
                return None

        inside = "unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts
        at = "cache-one:%d" % port
        lies_at("127.0.0.1")
        with server_of(world, port=port) as first, \
             proxy_of(world, "--pool", "one", at, "--pool-retry-timeout", "100", under=inside) as pool, \
             proxy_of(world, "--shard", "one", at, "0-16383", under=inside) as map_:
            first.client().set("name", "first")
            clients = [p.client(single_connection_client=True) for p in (pool, map_)]
            equal([server_name(r) for r in clients], [b"first"] * 2)
            first.end()
            lies_at("127.0.0.2")
            with server_of(world, host="127.0.0.2", port=port) as second:
                second.client().set("name", "second")
                wait_until(lambda: [server_name(r) for r in clients] == [b"second"] * 2, "the new address is used")


@pytest.mark.quick
def test_a_name_without_a_port_is_refused(world):
    with proxy_of(world, "--shard", "one", "127.0.0.1:%d" % world.servers[0].port, "0-16383") as proxy:
        for wrong in "host", "host:0", "host:70000", ":1", "x" * 260 + ":1":
            refused("host:port", proxy.client().execute_command, "CONFIG", "SET", "shard", "one %s 0-16383" % wrong)
