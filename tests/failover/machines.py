"""Three machines, each with a server and a sentinel, in network namespaces that nothing else can reach. Clients and the proxy
are on a fourth."""
import os
import subprocess
import sys

import redis

from deployment import GROUP, Deployment, wait_until

INSIDE = "TORC_TEST_INSIDE"
NET = "10.9.0.%d"
ADDRESSES = {i: NET % i for i in (1, 2, 3)}  # of each machine, now


def ip(*words):
    subprocess.run(["ip", *words], check=True, capture_output=True, timeout=30)


def make_machine(i):
    ip("netns", "add", "m%d" % i)
    ip("link", "add", "cable%d" % i, "type", "veth", "peer", "name", "eth0", "address", "02:00:00:00:00:0%d" % i, "netns", "m%d" % i)
    ip("link", "set", "cable%d" % i, "master", "hub", "up")
    ip("-n", "m%d" % i, "addr", "add", ADDRESSES[i] + "/24", "dev", "eth0")
    ip("-n", "m%d" % i, "link", "set", "eth0", "up")
    ip("-n", "m%d" % i, "link", "set", "lo", "up")


def make_network():
    os.makedirs("/run/netns", exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run/netns"], check=True, timeout=30)
    ip("link", "set", "lo", "up")
    ip("link", "add", "hub", "address", "02:00:00:00:00:fe", "type", "bridge")
    ip("addr", "add", NET % 254 + "/24", "dev", "hub")
    ip("link", "set", "hub", "up")
    for i in (1, 2, 3):
        make_machine(i)


def enter():
    """Runs this program again in a network, and with mounts, of its own: all of it is gone when that ends. False: none can be made."""
    if INSIDE not in os.environ:
        if subprocess.run(["unshare", "-nm", "true"], capture_output=True, check=False).returncode:
            return False
        os.execvpe("unshare", ["unshare", "-nm", sys.executable, *sys.argv], dict(os.environ, **{INSIDE: "1"}))
    make_network()
    return True


class Machines(Deployment):
    def begin(self):
        self.ports, self.sentinel_ports, self.port = [7001, 7002, 7003], [26001, 26002, 26003], 6379
        super().begin()

    def host(self, port):
        return "127.0.0.1" if port == self.port else ADDRESSES[port % 10]

    def bound(self, port):
        return "*"

    def sentinel_options(self, port):
        """As in the manual: they know of no server, and so not of their own addresses, until torc-ctl tells them."""
        return []

    def found(self):
        code, said = self.ctl("--yes", "create", GROUP + "=" + ",".join("%s:%d" % (self.host(p), p) for p in self.ports))
        assert code == 0, said

    def under(self, port):
        return [] if port == self.port else ["ip", "netns", "exec", "m%d" % (port % 10)]

    def with_majority(self):
        """The ports of sentinels that have the others' word."""
        for port in self.sentinel_ports:
            client = redis.Redis(host=self.host(port), port=port, decode_responses=True, socket_timeout=0.5)
            try:
                if client.info("sentinel").get("sentinel_majority") == "ok":
                    yield port
            except redis.RedisError:
                pass

    def sentinel(self):
        found = []
        wait_until(lambda: found or found.extend(self.with_majority()), "a sentinel has a majority")
        return self.client(found[0], decode_responses=True)


def cut(port):
    ip("link", "set", "cable%d" % (port % 10), "down")


def heal(port):
    ip("link", "set", "cable%d" % (port % 10), "up")


def mute(port, others, how="add"):
    """It hears the others, and they do not hear it."""
    for other in others:
        ip("-n", "m%d" % (port % 10), "route", how, "blackhole", ADDRESSES[other % 10] + "/32")
