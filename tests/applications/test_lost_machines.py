"""Real programs go through the loss of whole machines. Each of two application machines has a local proxy, and three others run Torc.

A lost machine closes no connection: its link is cut first."""
import contextlib
import time

import pytest
import redis

from lib import LEASE_S, wait_until
from lib.applications import FEW, Counters, Place, Scene
from lib.file_deployment import FileDeployment
from lib.local_proxy import LocalProxy

pytestmark = pytest.mark.usefixtures("npm_packages", "npm_applications")

NOTICE_S = 3  # within which a server notices a silent proxy


def attach(deployment, net):
    class FromThatMachine(redis.Connection):
        def _connect(self):
            with net.entered():
                return super()._connect()

    proxy = LocalProxy(deployment)
    with net.entered():
        assert "Ready" in proxy.start()
    deployment.sandbox.before_close(net.crash)
    client = proxy.client()
    client.connection_pool.connection_class = FromThatMachine
    return Place(net.address, ":%s@127.0.0.1:%d" % (deployment.password, proxy.port), client, net.entered)


def replicas_at(shard, offset):
    """How many have acknowledged that offset."""
    state = shard.client(shard.primary()).info("replication")
    return sum(state["slave%d" % number]["offset"] >= offset for number in range(state["connected_slaves"]))


class Machines(Scene):
    """The deployment file of the manual, with its ports and timeouts."""

    def __init__(self, sandbox, network, shards):
        deployment = FileDeployment(sandbox, zones="abc", password="secret", network=network, shards=shards, replicas=2, acks=1,
                                    ports={"sentinel": 26379, "proxy": 6379})
        del deployment.settings["down-after-milliseconds"]
        deployment.write()
        deployment.up()
        self.application_nets = network.add_machines(2)
        super().__init__(deployment, [attach(deployment, net) for net in self.application_nets])
        self.add_counters()
        self.each("assert_all_work")

    def begin(self, is_busy):
        """After a cut, TCP can pause for seconds on a link that both ends call up. A loss in that time would be a second failure."""
        for shard in self.shards:
            shard.wait_until_whole()
            offset = shard.client(shard.primary()).info("replication")["master_repl_offset"]
            wait_until(lambda s=shard, o=offset: replicas_at(s, o) == 2, "both replicas have caught up", pause_s=0.05)
        for machine in self.deployment.machines:
            sentinel = machine.client(self.deployment.settings["ports"]["sentinel"])
            wait_until(lambda s=sentinel: not any(other["is_sdown"] for other in s.sentinel_sentinels(self.shards[0].name)),
                       "the sentinels reach each other", pause_s=0.05)
        super().begin(is_busy)

    def machine_with(self, server):
        return next(machine for machine in self.deployment.machines if machine.host == server[0])

    def watch(self):
        """Returns a function that fails if a program has since seen an error, or lost a connection."""
        def assert_undisturbed():
            assert not {name: seen for name, seen in self.errors(False).items() if seen != errors[name]}
            remaining = self.listed_connections()
            assert not (closed := [one for key, one in connections.items() if key not in remaining]), "closed: %s" % closed

        connections, errors = self.connections(), self.errors(False)
        return assert_undisturbed

    @contextlib.contextmanager
    def lost(self, machine, loses_power, misses_acks):
        """The machine returns after the block: with a new boot, or with the processes and connections that it had.
        If it misses its replicas' acknowledgements first, writes have run and reached them, but are unanswered."""
        unheard = [other.net for other in self.deployment.machines if misses_acks and other is not machine]
        for other in unheard:
            other.drop_packets_to([machine.net])
        if misses_acks:
            self.each("add", FEW)
            time.sleep(LEASE_S / 2)
        machine.net.disconnect()
        if loses_power:
            machine.net.crash()
        self.each("add", FEW)
        yield
        for other in unheard:
            other.allow_packets_to([machine.net])
        if loses_power:
            self.boot(machine)
        else:
            machine.net.reconnect()

    def boot(self, machine):
        machine.net.power_off()
        machine.net.power_on()
        machine.up()
        self.shards[0].sentinel.connection_pool.disconnect()  # the test's own connection may have been to this machine


@pytest.mark.parametrize("shards, losses", [(1, 4), *(pytest.param(shards, 20, marks=pytest.mark.soak) for shards in (1, 3))])
def test_lost_torc_machines_and_a_rolling_reboot_are_pauses(sandbox, network, shards, losses):
    """No program sees an error or a close, and every counter, job and message counts once, while the machine is still away."""
    scene = Machines(sandbox, network, shards)
    assert_undisturbed = scene.watch()
    for number in range(losses):
        loses_power, misses_acks, is_busy, has_primary = number % 2 == 0, number % 4 >= 2, number % 5 != 4, number % 7 != 6
        scene.begin(is_busy)
        shard = scene.shards[number % shards]
        machine = scene.machine_with(shard.primary() if has_primary else shard.replicas()[0])
        print(f"loss {number}: {machine.host}, {loses_power=}, {misses_acks=}, {is_busy=}, {has_primary=}")
        with scene.lost(machine, loses_power, misses_acks):
            scene.each("finish", False)
            scene.each("assert_all_work")
        assert_undisturbed()
    for machine in scene.deployment.machines:
        print("reboot of " + machine.host)
        scene.begin(True)
        machine.ctl("down")
        scene.each("add", FEW)
        scene.boot(machine)
        scene.each("finish", False)
        assert_undisturbed()


def test_lost_application_machine_takes_no_later_job(sandbox, network):
    """Its workers were waiting for jobs. Socket.IO no longer waits for the answer of its server either."""
    scene = Machines(sandbox, network, 1)
    scene.applications = [one for one in scene.applications if not isinstance(one, Counters)]
    lost, net = scene.places.pop(), scene.application_nets.pop()
    wait_until(lambda: any("b" in one["flags"] and int(one["idle"]) >= 2 for one in lost.client.client_list()), "RQ's worker is idle")
    errors = scene.errors(False)
    net.disconnect()
    net.crash()
    scene.each("forget_last_place")
    time.sleep(NOTICE_S)
    scene.each("begin")
    scene.each("add", FEW)
    scene.each("finish", False)
    scene.each("assert_all_work")
    assert not {name: seen for name, seen in scene.errors(False).items() if seen != errors[name]}
