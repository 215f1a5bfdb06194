"""Reads that go to replicas."""

import os
import signal
import tempfile
import time

import pytest
import redis

from proxy.checks import equal, refused
from proxy.world import PATIENCE_S, Process, free_ports, wait_until


class Replicated:
    """A primary with two replicas, all Redis or all Torc, and a proxy of one thread before them."""

    def __init__(self, world, server, folder, *options):
        if server == "torc-server":
            server = os.path.join(os.path.dirname(world.proxy.command[0]), server)
        ports = free_ports(4)
        self.nodes = []
        for i in range(3):
            where = os.path.join(folder, str(i))
            os.mkdir(where)
            command = [server, "--port", str(ports[i]), "--dir", where, "--save", "", "--repl-diskless-sync-delay", "0"]
            if i:
                command += ["--replicaof", "127.0.0.1", str(ports[0])]
            self.nodes.append(Process("server%d" % i, command, ports[i], folder))
        self.servers = [redis.Redis(port=p) for p in ports[:3]]
        wait_until(lambda: all(s.info("replication").get("master_link_status") == "up" for s in self.servers[1:]),
                   "the replicas are in step")
        command = [world.proxy.command[0], "--port", str(ports[3]), "--bind", "127.0.0.1", "--io-engine", world.engine,
                   "--shard", "only", "127.0.0.1:%d" % ports[0], "0-16383",
                   "--replica", "only", "127.0.0.1:%d" % ports[1], "3", "--replica", "only", "127.0.0.1:%d" % ports[2], "1",
                   "--health-check-interval", "50", "--health-check-timeout", "200", *options]
        self.proxy = Process("replicated-proxy", command, ports[3], folder)
        self.nodes.append(self.proxy)
        self.port = ports[3]
        self.r = self.client()

    def client(self):
        return redis.Redis(port=self.port, socket_timeout=PATIENCE_S, single_connection_client=True)

    def reads(self, count, r=None):
        """How many of `count` GETs each server got."""
        r = r or self.r
        for s in self.servers:
            s.config_resetstat()
        for _ in range(count):
            equal(r.get("k"), b"v")
        return [s.info("commandstats").get("cmdstat_get", {"calls": 0})["calls"] for s in self.servers]

    def state(self, number):
        return self.r.info("shards")["%s%d" % ("replica" if number else "shard", number)]["state"]

    def end(self):
        for node in reversed(self.nodes):
            node.process.send_signal(signal.SIGCONT)
            node.end()


with_each_server = pytest.mark.parametrize("server", ["redis-server", "torc-server"])


@with_each_server
def test_reads_are_spread_by_policy(world, server):
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        set_ = Replicated(world, server, folder)
        try:
            r = set_.r
            r.set("k", "v")
            wait_until(lambda: all(s.get("k") == b"v" for s in set_.servers), "the replicas have it")
            equal(set_.reads(30), [30, 0, 0])
            r.execute_command("READONLY")
            equal(set_.reads(30), [0, 15, 15])
            r.execute_command("READWRITE")
            r.config_set("read-policy", "replicas-first")
            equal(set_.reads(30), [30, 0, 0])
            other = set_.client()
            equal(set_.reads(30, other), [0, 15, 15])
            r.config_set("read-policy", "round-robin")
            equal(set_.reads(30, other), [10, 10, 10])
            r.config_set("read-policy", "weighted")
            seen = set_.reads(500, other)
            assert 60 < seen[0] < 150 and 240 < seen[1] < 360 and 60 < seen[2] < 150, seen
            r.config_set("read-policy", "least-outstanding")
            equal(sum(set_.reads(30, other)), 30)
            r.config_set("read-policy", "client-address")
            other = set_.client()
            equal(sorted(set_.reads(30, other)), [0, 0, 30])
            r.config_set("read-policy", "nearest")
            equal(sum(set_.reads(30, other)), 30)
            equal(other.set("k", "w"), True)
            equal(set_.servers[0].get("k"), b"w")
            refused("argument", r.config_set, "read-policy", "whatever")
        finally:
            set_.end()


@with_each_server
def test_a_replica_that_stops_is_ejected_and_readmitted(world, server):
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        set_ = Replicated(world, server, folder, "--read-policy", "replicas-first")
        try:
            r = set_.r
            r.set("k", "v")
            wait_until(lambda: all(s.get("k") == b"v" for s in set_.servers), "the replicas have it")
            equal(set_.reads(20), [0, 10, 10])
            set_.nodes[1].process.send_signal(signal.SIGSTOP)
            wait_until(lambda: set_.state(1) == "ejected", "the one that stopped is ejected")
            begin = time.monotonic()
            equal([r.get("k") for _ in range(50)], [b"v"] * 50)
            assert time.monotonic() - begin < 2, "reads wait for it"
            set_.nodes[1].process.send_signal(signal.SIGCONT)
            wait_until(lambda: set_.state(1) == "up", "it is readmitted")
            equal(set_.reads(20), [0, 10, 10])
            set_.nodes[2].end(signal.SIGKILL)
            equal([r.get("k") for _ in range(50)], [b"v"] * 50)
            set_.nodes[1].end(signal.SIGKILL)
            equal([r.get("k") for _ in range(50)], [b"v"] * 50)
            set_.nodes[0].process.send_signal(signal.SIGSTOP)
            wait_until(lambda: set_.state(0) == "ejected", "the primary is ejected")
            begin = time.monotonic()
            refused("CLUSTERDOWN", r.set, "k", 1)
            assert time.monotonic() - begin < 2, "the error waits"
            set_.nodes[0].process.send_signal(signal.SIGCONT)
            wait_until(lambda: set_.state(0) == "up", "the primary is back")
            equal(r.set("k", "x"), True)
            set_.nodes[1].start()
            set_.nodes[2].start()
        finally:
            set_.end()
