"""A deployment that the last release has started from a file goes to this build and back."""
import concurrent.futures
import contextlib
import os
import shutil
import types

import pytest
import redis

from lib import ROOT, Counters, Deployment, wait_until
from lib.file_deployment import FileDeployment
from lib.releases import VERSION
from lib.scaling import CLUSTER_MODE
from lib.workers import busy_workers

PROGRAMS = ["torc-server", "torc-sentinel", "torc-proxy", "torc-ctl"]
KEYS = {b"key:%d" % i: b"%d" % i for i in range(200)}


def running_versions(deployment):
    ports = deployment.settings["ports"]
    return {machine.client(ports.get(name) or int(name.split("-")[1])).info("server")["torc_version"]
            for machine in deployment.machines for name in machine.pids() if name.startswith(tuple(ports))}


def install(sandbox, folder):
    for name in PROGRAMS:
        (sandbox.build / name).unlink(missing_ok=True)
        shutil.copy(folder / name, sandbox.build)


def counters_at(sandbox, machine):
    """Clients stay with the proxy process that accepted them, so each release needs new ones."""
    target = types.SimpleNamespace(sandbox=sandbox, proxy=machine, wait_for_writes=lambda: None)
    return Counters(target, 4, machine.host + ":", pause_s=0.02)


def test_upgrade_and_rollback_lose_nothing_and_disturb_no_client(sandbox, released):
    """With `acks` 0, the default. Before the rollback, this build rewrites the configuration files."""
    def add_clients(machine, running):
        loads.append(running.enter_context(counters_at(sandbox, machine)))
        for load in loads:
            load.wait_for_progress()

    build, sandbox.build, loads = sandbox.build, sandbox.folder / "bin", []
    sandbox.build.mkdir()
    install(sandbox, released)
    deployment = FileDeployment(sandbox, shards=2, replicas=1, down_after_milliseconds=10000)
    deployment.up()
    wait_until(lambda: deployment[0].ctl("check", check=False).returncode == 0, "the replicas have synced", pause_s=0.2)
    (old_version,) = running_versions(deployment)
    assert old_version != VERSION
    deployment[0].client().mset(KEYS)

    with contextlib.ExitStack() as running, contextlib.ExitStack() as until_upgraded:
        add_clients(deployment[0], until_upgraded)
        install(sandbox, build)
        deployment[0].ctl("--yes", "upgrade")
        assert running_versions(deployment) == {VERSION}
        add_clients(deployment[1], running)
        until_upgraded.close()  # in the rollback, they would meet a handover in which all programs are of the last release
        loads.pop(0).assert_undisturbed()

        deployment.settings["options"] = {"maxmemory-samples": 9}
        deployment.write()
        deployment[0].ctl("--yes", "apply")
        for output in deployment.up():
            assert "Ready" in output, output

        install(sandbox, released)
        deployment[0].ctl("--yes", "upgrade")
        assert running_versions(deployment) == {old_version}
        add_clients(deployment[2], running)
    for load in loads:
        load.assert_undisturbed()
    deployment[0].ctl("check")
    assert deployment[0].client().mget(list(KEYS)) == list(KEYS.values())
    assert deployment[0].client().config_get("maxmemory-samples") == {"maxmemory-samples": "9"}


def test_a_rollback_is_refused_until_the_history_is_off(sandbox, latest_release):
    build, sandbox.build = sandbox.build, sandbox.folder / "bin"
    sandbox.build.mkdir()
    install(sandbox, build)
    deployment = FileDeployment(sandbox, shards=2, replicas=1, history="1h", down_after_milliseconds=10000)
    deployment.up()
    wait_until(lambda: deployment[0].ctl("check", check=False).returncode == 0, "the replicas have synced", pause_s=0.2)
    deployment[0].client().mset(KEYS)
    install(sandbox, latest_release)
    refused = deployment[0].ctl("--yes", "upgrade", check=False)
    assert refused.returncode and "history" in refused.stdout and running_versions(deployment) == {VERSION}
    install(sandbox, build)
    del deployment.settings["history"]
    deployment.settings["options"] = {"appendonly": "yes"}
    deployment.write()
    deployment[0].ctl("--yes", "apply", "--shrink")
    install(sandbox, latest_release)
    deployment[0].ctl("--yes", "upgrade")
    assert VERSION not in running_versions(deployment)
    assert deployment[1].client().mget(list(KEYS)) == list(KEYS.values())
    wait_until(lambda: deployment[0].ctl("check", check=False).returncode == 0, "check passes", pause_s=0.2)


@pytest.mark.parametrize("acks", [0, 1])
def test_counters_and_jobs_stay_exact_from_the_latest_release_and_back(sandbox, latest_release, acks):
    """The clients never resend, and stay to the end. So each release's proxy meets the other's servers, and its handovers."""
    def add_clients(machine):
        loads.append(running.enter_context(counters_at(sandbox, machine)))
        jobs.append(running.enter_context(busy_workers(machine.client, redis.Redis.execute_command, machine.host, pause_s=0.1)))
        for load, wait_for_jobs in zip(loads, jobs):
            load.wait_for_progress()
            wait_for_jobs()

    build, sandbox.build, loads, jobs = sandbox.build, sandbox.folder / "bin", [], []
    sandbox.build.mkdir()
    install(sandbox, latest_release)
    deployment = FileDeployment(sandbox, shards=2, replicas=2, acks=acks, options={"appendonly": "yes"}, down_after_milliseconds=10000)
    deployment.up()
    wait_until(lambda: deployment[0].ctl("check", check=False).returncode == 0, "the replicas have synced", pause_s=0.2)
    (old_version,) = running_versions(deployment)
    with contextlib.ExitStack() as running:
        add_clients(deployment[0])
        for machine, programs, version in (deployment[1], build, VERSION), (deployment[2], latest_release, old_version):
            install(sandbox, programs)
            machine.ctl("--yes", "upgrade")
            assert running_versions(deployment) == {version}
            add_clients(machine)
    for load in loads:
        load.assert_undisturbed()
    deployment[0].ctl("check")


@pytest.mark.parametrize("old", ["servers", "proxy"])
def test_handover_to_a_successor_with_a_slow_disk_gives_no_error(sandbox, released, old):
    """The proxy connects to it, and the former primary redirects to it, while it still stores its new role."""
    deployment = Deployment(sandbox, {"one": 2}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE,
                            proxy_options=["--health-check-interval", 0])
    for node in deployment.servers if old == "servers" else [deployment.proxy]:
        node.program = str(released / os.path.basename(node.program))
    slow, library = sandbox.folder / "slow", sandbox.preload_library(ROOT / "tests/failover/slow_disk.c")
    for server, delay_ms in zip(deployment.servers, ("100", "400")):
        server.env.update(LD_PRELOAD=library, TORC_TEST_SLOW_DISK=str(slow), TORC_TEST_SLOW_DISK_MS=delay_ms)
    deployment.start(replicate=False)
    connections, sent = [deployment.proxy.connect() for _ in range(200)], 0
    slow.touch()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        handover = pool.submit(deployment.hand_over, "one")
        while concurrent.futures.wait([handover], 0.003).not_done:
            connections[sent % 200].send("INCR", sent)
            sent += 1
    slow.unlink()
    assert handover.result() is deployment.servers[1]
    assert [connections[i % 200].read() for i in range(sent)] == [1] * sent
