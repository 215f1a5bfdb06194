"""Torc's sentinels monitor servers of Redis: events, notification scripts, and the options that only such a group needs."""
import os

import pytest

from lib import GROUP, Deployment, Events, wait_until


class Script:
    """A notification script that appends its arguments to a file, and exits with status 3."""

    def __init__(self, folder):
        self.path, self.output = folder / "script", folder / "calls"
        self.path.write_text('#!/bin/sh\necho "$@" >>%s\nexit 3\n' % self.output, encoding="ascii")
        self.path.chmod(0o700)
        self.output.touch()

    def calls(self, prefix):
        return sorted(line for line in self.output.read_text(encoding="ascii").splitlines() if line.startswith(prefix))


@pytest.fixture
def script(sandbox):
    return Script(sandbox.folder)


@pytest.fixture
def deployment(sandbox, redis_server, script):
    """Four servers of Redis. Sentinels disconnect their clients with every role change, so the tests use retrying clients."""
    deployment = Deployment(sandbox, {GROUP: 4}, server_program=redis_server, sentinel_options=(
        "--sentinel", "client-reconfig-script", GROUP, script.path, "--sentinel", "notification-script", GROUP, script.path,
        "--sentinel", "down-after-milliseconds", GROUP, 2000))
    return deployment.start(info_period_ms=100)


def test_failover_is_reported_to_subscribers_and_scripts(deployment, script):
    """Events and script arguments are those of Redis Sentinel, also when the old primary returns."""
    old = deployment.primary()
    with Events(*deployment.sentinels) as events:
        old.kill()
        events.wait_for("+failover-end", "master %s 127.0.0.1 %d" % (GROUP, old.port))
        new = deployment.primary()
        events.wait_for("+promoted-slave", "slave %s 127.0.0.1 %d @ %s 127.0.0.1 %d" % (new.address, new.port, GROUP, old.port))
        events.wait_for("+config-update-from")
        events.wait_for("-script-error", "%s 0 3" % script.path)
        wait_until(lambda: len(script.calls(GROUP)) == 3, "each sentinel has called its script")
        assert script.calls(GROUP) == ["%s %s start 127.0.0.1 %d 127.0.0.1 %d" % (GROUP, role, old.port, new.port)
                                       for role in ("leader", "observer", "observer")]
        assert (len(script.calls("+failover-end")), script.calls("+slave")) == (1, [])
        deployment.recover()
        events.wait_for("+reboot")
        events.wait_for("+convert-to-slave")


def test_replica_of_the_wrong_server_is_reconfigured(deployment):
    """The sentinels point it back at the primary, and publish +fix-slave-config."""
    one, other = deployment.replicas()[:2]
    with Events(*deployment.sentinels) as events:
        one.retrying_client().replicaof(other.host, other.port)
        events.wait_for("+fix-slave-config")
    deployment.wait_until_healthy()


def test_parallel_syncs_applies_until_the_failover_timeout(deployment):
    """A wrong password keeps the first replica from finishing its sync, so the second is reconfigured only at the timeout."""
    old, replicas = deployment.primary(), deployment.replicas()
    for replica in replicas:
        replica.retrying_client().config_set("masterauth", "wrong")
    with Events(*deployment.sentinels) as events:
        old.kill()
        events.wait_for("+slave-reconf-inprog")
        new = next(replica for replica in replicas if replica.info("replication")["role"] == "master")
        wait_until(lambda: deployment.sentinel().sentinel_get_master_addr_by_name(GROUP)[1] == new.port, "clients are told")

        def reconfigured():
            return sum(replica.info("replication").get("master_port") == new.port for replica in replicas)

        assert reconfigured() == 1
        deployment.sentinel().execute_command("SENTINEL", "SET", GROUP, "failover-timeout", "100")
        events.wait_for("+set", "master %s 127.0.0.1 %d failover-timeout 100" % (GROUP, new.port))
        events.wait_for("+failover-end-for-timeout")
        wait_until(lambda: reconfigured() == 2, "the second replica is reconfigured")
    for replica in replicas:
        replica.retrying_client().config_set("masterauth", "")
    deployment.recover()


def test_primary_that_loads_for_too_long_is_replaced(deployment):
    """master-reboot-down-after-period limits how long it may answer LOADING."""
    old = deployment.primary()
    client = old.retrying_client()
    deployment.sentinel().execute_command("SENTINEL", "SET", GROUP, "master-reboot-down-after-period", "100")
    client.mset({"key:%d" % i: os.urandom(1024) for i in range(1000)})
    client.config_set("key-load-delay", 100000, "loading-process-events-interval-bytes", 1024)  # longer than the test waits
    loader = old.connect()
    loader.send("DEBUG", "RELOAD")
    deployment.wait_for_failover(old)
    old.kill()


def test_group_migrates_from_redis_to_torc(deployment, sandbox):
    """A Torc server joins the group and takes over with its data. The servers of Redis become its replicas."""
    deployment.proxy.client().set("from", "Redis")
    torc = sandbox.server("--replica-priority", 1, program=sandbox.program("torc-server"))
    deployment.groups[GROUP].append(torc)
    deployment.order("add", GROUP, torc.address)
    deployment.wait_until_healthy()
    deployment.wait_until_check_passes()
    status, output = deployment.ctl("failover", GROUP)
    assert (status, deployment.primary()) == (0, torc), output
    deployment.wait_until_healthy()
    deployment.wait_for_writes()
    assert deployment.proxy.client().get("from") == b"Redis"
