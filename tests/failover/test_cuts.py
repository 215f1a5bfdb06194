"""Each server shares a machine with a sentinel. Links are cut, disks fill up, and machines lose their power or their address.

The machines are network namespaces (tests/lib/network.py). These tests are skipped where none can be made."""
import contextlib
import subprocess

import pytest

from lib import GROUP, ROUNDS, TIMEOUT_S, Counters, Deployment, wait_until


@pytest.fixture
def deployment(sandbox, network):
    """Set up with torc-ctl, as the manual describes. The first server and the first sentinel have disks of one megabyte."""
    deployment = Deployment(sandbox, machines=network.add_machines(3), use_ctl=True,
                            proxy_options=("--request-timeout", int(2000 * TIMEOUT_S)))  # longer than any client waits
    network.mount_small_disk(deployment.servers[0])
    network.mount_small_disk(deployment.sentinels[0])
    return deployment.start()


@contextlib.contextmanager
def cut_off(server):
    """The server's machine neither sends nor receives anything."""
    server.machine.disconnect()
    yield
    server.machine.reconnect()


@contextlib.contextmanager
def muted(server, deployment):
    """The server's machine receives from the other machines but cannot send to them. Clients still reach it."""
    others = [other.machine for other in deployment.servers if other is not server]
    server.machine.drop_packets_to(others)
    yield
    server.machine.allow_packets_to(others)


@contextlib.contextmanager
def full_disks(*nodes):
    for node in nodes:
        with open(node.folder / "filler", "wb", buffering=0) as filler:
            for size in (65536, 1):
                with contextlib.suppress(OSError):
                    while True:
                        filler.write(b"x" * size)
    yield
    for node in nodes:
        (node.folder / "filler").unlink()


def test_isolated_primary_is_replaced(deployment):
    """It becomes a replica when its link is back."""
    old = deployment.primary()
    with Counters(deployment) as counters:
        with cut_off(old):
            deployment.wait_for_failover(old)
            counters.wait_for_progress()
        deployment.wait_until_healthy()


def test_write_that_waits_for_a_connection_goes_to_the_new_primary(deployment):
    """The proxy has no connection for database 5 yet, so the write was never sent and needs no error."""
    client = deployment.proxy.client(db=5)
    client.ping()
    with cut_off(deployment.primary()):
        assert client.set("key", "value") is True
    deployment.wait_until_healthy()


def test_isolated_primary_acknowledges_nothing(deployment):
    """A client on the primary's own machine gets no OK after the failover, and its write is not applied."""
    old = deployment.primary()
    with cut_off(old):
        deployment.wait_for_failover(old)
        command = [*old.machine.prefix(), "timeout", "2", "redis-cli", "-h", old.host, "-p", str(old.port), "SET", "lost", "1"]
        assert "OK" not in subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False).stdout
    deployment.wait_until_healthy()
    assert deployment.proxy.client().get("lost") is None


def test_primary_that_cannot_send_to_the_others_is_replaced(deployment):
    """With acks 0, what clients write to it until its lease ends may be lost."""
    old = deployment.primary()
    with Counters(deployment) as counters:
        with muted(old, deployment):
            deployment.wait_for_failover(old)
            counters.wait_for_progress()
        deployment.wait_until_healthy()


def test_isolated_replica_disturbs_nothing(deployment):
    """It is reported down, but there is no failover and clients see no error."""
    epoch = deployment.epoch()
    with Counters(deployment) as counters:
        with cut_off(deployment.replicas()[0]):
            counters.wait_for_progress()
            wait_until(lambda: any(r["is_sdown"] for r in deployment.sentinel().sentinel_slaves(GROUP)), "it is reported down")
            counters.wait_for_progress()
        deployment.wait_until_healthy()
    assert deployment.epoch() == epoch
    counters.assert_undisturbed()


def test_check_fails_while_a_primary_is_cut_off_from_its_replicas(sandbox, network):
    """The sentinels reach every server, and the links look connected until repl-timeout. But no write is acknowledged."""
    *machines, third = network.add_machines(3)
    deployment = Deployment(sandbox, {GROUP: 2}, sentinels=0, machines=machines, use_ctl=True, tolerant=True)
    deployment.sentinels += [sandbox.sentinel(start=False, machine=third) for _ in range(3)]
    deployment.start()
    deployment.set_acks(1)
    deployment.wait_until_check_passes()
    with muted(deployment.primary(), deployment):
        wait_until(lambda: "has acknowledged nothing" in deployment.ctl("check").output, "check names the silent link", 30)
        status, output = deployment.ctl("check")
        assert status == 1 and "takes no writes" in output
    deployment.wait_until_check_passes()


def test_full_disks_on_one_machine_do_not_block_failovers(deployment):
    """A server and a sentinel that cannot store their state take no part, and the others are a majority. The disks are full
    once on the primary's machine, and once on a replica's."""
    for _ in range(2):
        old = deployment.primary()
        with full_disks(deployment.servers[0], deployment.sentinels[0]), Counters(deployment) as counters:
            old.kill()
            deployment.wait_for_failover(old)
            counters.wait_for_progress()
        deployment.recover()


def test_primary_that_cannot_store_its_next_epoch_is_replaced(deployment):
    """A handover completes although the primary's disk is full."""
    old = deployment.primary()
    assert old is deployment.servers[0]
    with full_disks(old):
        deployment.hand_over()
    deployment.recover()


def test_primary_that_rejects_writes_after_a_failed_save_is_replaced(deployment):
    """A primary that answers MISCONF is replaced. It can rejoin when its disk has space again."""
    old = deployment.primary()
    assert old is deployment.servers[0]
    old.client().config_set("save", "3600 1")
    with full_disks(old):
        old.client().bgsave()
        deployment.wait_for_failover(old)
    deployment.recover()
    old.kill()
    deployment.recover()


def test_acknowledged_writes_survive_cuts(deployment):
    """With acks 1, nothing acknowledged is lost, whether the primary is cut off in both directions or in one."""
    deployment.set_acks(1)
    with Counters(deployment) as counters:
        for both_directions in (True, False) * ROUNDS:
            old = deployment.primary()
            with cut_off(old) if both_directions else muted(old, deployment):
                deployment.wait_for_failover(old)
                counters.wait_for_progress()
            deployment.wait_until_healthy()
    counters.assert_nothing_lost()


def test_machine_is_monitored_again_after_a_power_loss(deployment):
    """Its kernel has forgotten all connections without closing any, so the peers have to notice that themselves."""
    deployment.set_acks(1)
    old = deployment.primary()
    with Counters(deployment) as counters:
        old.machine.power_off()
        deployment.wait_for_failover(old)
        old.machine.power_on()
        deployment.recover()
        counters.wait_for_progress()
    deployment.wait_until_check_passes()
    counters.assert_nothing_lost()


def test_machine_changes_its_address_while_running(deployment):
    """The record gets the new address of both its server and its sentinel."""
    deployment.set_acks(1)
    machine = deployment.primary().machine
    with Counters(deployment) as counters:
        machine.change_address(10 + machine.number)
        wait_until(lambda: deployment.ctl("export").output.count(machine.address) == 2, "the record has the new address twice")
        deployment.wait_until_healthy()
        counters.wait_for_progress()
    counters.assert_nothing_lost()
