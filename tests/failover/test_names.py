"""Sentinels and the proxy are configured with host names, and the DNS fails. names.c simulates the DNS."""
import pathlib

import pytest

from lib import GROUP, Counters, Deployment, wait_until


class NamedDeployment(Deployment):
    """Every name that ends in .test resolves to the address in the file `dns`. Without that file, lookups time out."""

    def __init__(self, sandbox):
        self.dns = sandbox.folder / "dns"
        self.start_dns()
        library = sandbox.preload_library(pathlib.Path(__file__).with_name("names.c"))
        super().__init__(sandbox, env={"LD_PRELOAD": library, "TORC_TEST_NAMES": str(self.dns)})

    def start_dns(self, address="127.0.0.1"):
        self.dns.write_text(address, encoding="ascii")

    def stop_dns(self):
        self.dns.unlink()

    def monitor_options(self):
        return ["--sentinel", "resolve-hostnames", "yes", "--sentinel", "announce-ip", "sentinel.test",
                "--sentinel", "monitor", GROUP, "db.test", self.servers[0].port, 2]

    def sentinel_addresses(self):
        return ",".join("%s.test:%d" % (sentinel.name, sentinel.port) for sentinel in self.sentinels)


@pytest.fixture
def deployment(sandbox):
    deployment = NamedDeployment(sandbox).start()
    yield deployment
    deployment.start_dns()  # a node does not exit while a lookup hangs


def test_sentinels_reconnect_to_each_other_without_dns(deployment):
    """They can still change the record after all their connections were closed."""
    deployment.stop_dns()
    for sentinel in deployment.sentinels:
        sentinel.run("CLIENT", "KILL", "USER", "default", "SKIPME", "yes")
    deployment.set_acks(1)
    deployment.set_acks(0)


def test_primary_is_replaced_without_dns(deployment):
    """Neither the failover nor the proxy waits for a lookup."""
    old = deployment.primary()
    deployment.stop_dns()
    with Counters(deployment) as counters:
        old.kill()
        deployment.wait_for_failover(old)
        counters.wait_for_progress()


def test_restarted_server_rejoins_without_dns(deployment):
    """A planned handover works too, and the group stays healthy when the DNS returns."""
    old = deployment.primary()
    deployment.stop_dns()
    old.kill()
    deployment.wait_for_failover(old)
    deployment.recover()
    with Counters(deployment) as counters:
        deployment.hand_over()
        counters.wait_for_progress()
    deployment.start_dns()
    deployment.wait_until_healthy()


def test_all_nodes_move_at_once_and_meet_through_the_sentinels_names(deployment):
    """After the move, the sentinels' names are the only valid addresses that any node has."""
    for node in deployment.sentinels + deployment.servers:
        node.kill()
        node.host = "127.0.0.2"
    for server in deployment.servers:
        server.options += ["--replica-announce-ip", server.host]
    deployment.start_dns("127.0.0.2")
    deployment.recover()
    deployment.wait_for_writes()


def test_status_knows_a_replica_that_was_added_by_name(deployment, sandbox):
    """The record has its name, although the sentinels give clients its address."""
    server = sandbox.server(env=deployment.env)
    deployment.order("add", GROUP, "new.test:%d" % server.port)
    wait_until(lambda: "new.test:%d  lag" % server.port in deployment.ctl("status").output, "status shows the replica's lag")
    assert "does not answer" not in deployment.ctl("status").output
