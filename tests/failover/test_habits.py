"""What configuration files and tools that were written for Redis Sentinel rely on."""
import os
import signal
import subprocess

import pytest
import redis

from lib import GROUP, Deployment, wait_until
from lib.record import Record
from lib.wait import TIMEOUT_S


def primary_port(sentinel):
    address = sentinel.run("SENTINEL", "GET-MASTER-ADDR-BY-NAME", GROUP)
    return address and int(address[1])


def down_after(sentinel):
    return sentinel.client().sentinel_master(GROUP)["down-after-milliseconds"]


def point_at(sentinels, primary):
    """What a Kubernetes operator sends to each sentinel in turn."""
    for sentinel in sentinels:
        sentinel.run("SENTINEL", "REMOVE", GROUP)
        sentinel.run("SENTINEL", "MONITOR", GROUP, primary.host, primary.port, 2)
        sentinel.run("SENTINEL", "SET", GROUP, "failover-timeout", 7000)


def test_remove_concerns_one_sentinel_until_all_are_told(sandbox):
    deployment = Deployment(sandbox, {GROUP: 2}, tolerant=True).start()
    *others, told = deployment.sentinels
    primary = deployment.primary()
    told.run("SENTINEL", "REMOVE", GROUP)
    wait_until(lambda: "removed-by" in Record(told.run("SENTINEL", "RECORD")).settings[GROUP], "the record lists it")
    del told.options[:len(deployment.monitor_options())]
    for restarts in (False, True):
        if restarts:
            told.restart()
        wait_until(lambda: primary_port(told) is None and told.info("sentinel")["sentinel_members"] == 3, "it hides the group")
        assert told.run("SENTINEL", "MASTERS") == [] and told.run("ROLE") == ["sentinel", []]
        assert told.info("sentinel")["sentinel_masters"] == 0
        assert [primary_port(other) for other in others] == [primary.port] * 2
        wait_until(lambda: "SENTINEL REMOVE" in deployment.ctl("-s", told.address, "check").output, "check names the cause")
    with pytest.raises(redis.ResponseError, match="Quorum must be 1"):
        told.run("SENTINEL", "MONITOR", GROUP, primary.host, primary.port, 0)
    for other in others:
        other.run("SENTINEL", "REMOVE", GROUP)
    wait_until(lambda: not deployment.record().groups, "the group leaves the record")
    wait_until(lambda: primary.info("replication").get("guard_state", "free") == "free", "the primary runs on its own")


def test_remove_monitor_set_leaves_the_group_undisturbed(sandbox):
    deployment = Deployment(sandbox, {GROUP: 2}, tolerant=True).start()
    deployment.set_acks(1)
    before, primary = deployment.record(), deployment.primary()
    deployment.sentinels[0].run("SENTINEL", "REMOVE", GROUP)
    wait_until(lambda: "removed-by" in deployment.record().settings[GROUP], "the record lists the first sentinel")
    deployment.sentinels[0].run("SENTINEL", "MONITOR", GROUP, primary.host, primary.port, 2)
    point_at(deployment.sentinels, primary)
    expected = {**before.settings[GROUP], "failover-timeout": "7000"}
    wait_until(lambda: deployment.record().settings[GROUP] == expected, "only the new setting remains")
    assert (deployment.record().groups, deployment.record().members) == (before.groups, before.members)
    assert [primary_port(sentinel) for sentinel in deployment.sentinels] == [primary.port] * 3


def test_remove_monitor_set_moves_the_group_to_another_primary(sandbox):
    deployment = Deployment(sandbox, {GROUP: 2}, tolerant=True).start()
    for server in deployment.servers:
        server.pause()
    for server in deployment.servers:
        server.kill()
    deployment.groups[GROUP] = primary, replica = [sandbox.server(), sandbox.server()]
    replica.follow(primary)
    point_at(deployment.sentinels, primary)
    deployment.wait_until_healthy()
    wait_until(lambda: all(primary_port(sentinel) == primary.port for sentinel in deployment.sentinels), "all name the new primary")
    wait_until(lambda: deployment.record().settings[GROUP].get("failover-timeout") == "7000", "the setting has moved too")


def test_lines_may_come_in_any_order(sandbox):
    primary = sandbox.server()
    lines = ["sentinel down-after-milliseconds %s 4000" % GROUP, "sentinel monitor %s localhost %d 1" % (GROUP, primary.port),
             "sentinel down-after-milliseconds %s 5000" % GROUP]
    assert down_after(sandbox.sentinel(config=lines + ["sentinel resolve-hostnames yes"])) == 5000
    done = subprocess.run([sandbox.program("torc-sentinel"), "-"], input="\n".join(lines), text=True, capture_output=True,
                          cwd=sandbox.folder, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 1 and "resolve-hostnames yes" in done.stderr


def test_daemonizes_if_no_supervisor_is_found(sandbox):
    sentinel = sandbox.sentinel("--daemonize", "yes", "--supervised", "auto", "--pidfile", "pid", start=False)
    env = {name: value for name, value in os.environ.items() if name not in ("NOTIFY_SOCKET", "UPSTART_JOB")}
    subprocess.run(list(map(str, sentinel.command())), env=env, timeout=TIMEOUT_S, check=True)
    pidfile = sentinel.folder / "pid"
    pid = int(wait_until(lambda: pidfile.exists() and pidfile.read_text(), "the pid file is written"))
    try:
        assert sentinel.info("server")["process_id"] == pid
    finally:
        os.kill(pid, signal.SIGTERM)
    wait_until(lambda: not pidfile.exists(), "the pid file is removed")


def test_default_down_after_follows_the_kind_of_primary(sandbox, redis_server):
    """A value that was set stays, even if it is the default for Torc."""
    deployment = Deployment(sandbox, {GROUP: 2}, server_program=redis_server).start(info_period_ms=100)
    old = deployment.primary()
    assert [down_after(sentinel) for sentinel in deployment.sentinels] == [30000] * 3
    old.run("DEBUG", "SLEEP", 1.5)
    assert deployment.primary() is old and not any("+sdown master" in sentinel.log() for sentinel in deployment.sentinels)
    deployment.set_down_after(300)
    assert [down_after(sentinel) for sentinel in deployment.sentinels] == [300] * 3
    torc = sandbox.server()
    assert down_after(sandbox.sentinel("--sentinel", "monitor", GROUP, torc.host, torc.port, 1)) == 300
