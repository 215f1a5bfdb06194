"""Restarts, a move, a crash and an upgrade with 2 GB of data, under a counted load. Each step waits only for its exit code.

    pytest-3 tests/operations/test_real_sizes.py -m soak -s      needs 12 GB of memory and 30 GB of disk"""
import concurrent.futures
import os
import pathlib
import shutil
import signal
import subprocess
import time
import types

import pytest

from lib import wait_until
from lib.bulk import MB, Bulk
from lib.counters import Counter
from lib.file_deployment import FileDeployment

pytestmark = pytest.mark.soak

DATA_BYTES = int(os.environ.get("TORC_TEST_DATA_MB", "2048")) * MB
STEP_S = 900


def on_each(machines, *words):
    """Runs torc-ctl on the machines at once, with its default timeouts."""
    def run(machine):
        done = subprocess.run(machine.command(*words), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=STEP_S, check=False)
        assert done.returncode == 0, done.stdout + done.stderr

    began_s = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(machines)) as pool:
        list(pool.map(run, machines))
    print("%4.0f s  %s on %s" % (time.monotonic() - began_s, " ".join(words), ", ".join(m.host for m in machines)), flush=True)


def crash(machines):
    pids = {pid for machine in machines for pid in machine.pids().values()}
    parents = {int(pathlib.Path("/proc/%d/stat" % pid).read_text("ascii").split()[3]) for pid in pids}
    assert {pathlib.Path("/proc/%d/comm" % pid).read_text("ascii") for pid in parents} == {"torc-ctl\n"}
    for number in (signal.SIGSTOP, signal.SIGKILL):
        for pid in (*pids, *parents):
            os.kill(pid, number)
    wait_until(lambda: not any(machine.pids() for machine in machines), "all processes have ended")


def proxy_of(machine):
    return types.SimpleNamespace(name="the proxy", host=machine.host, port=machine.deployment.settings["ports"]["proxy"])


class Application:
    """Strings and hashes, half of the bytes as text and half random, and counters whose acknowledged values are known."""

    def __init__(self, machine):
        self.counters = []
        self.data = [Bulk(DATA_BYTES // 2 // size, size, prefix=b"%d:" % size, is_text=is_text).write(proxy_of(machine))
                     for size, is_text in ((1500, True), (8000, False))]
        machine.deployment.sandbox.on_close(self.stop)

    def count_at(self, machine):
        """Returns the new counters."""
        new = [Counter(machine.client(), "count:%d" % (len(self.counters) + i), 0.02) for i in range(8)]
        self.counters += new
        for counter in new:
            counter.start()
        wait_until(lambda: all(counter.value for counter in new), "the counters advance")
        return new

    def stop(self):
        for counter in self.counters:
            counter.stopping = True
        for counter in self.counters:
            counter.join()

    def assert_is_whole(self, machine):
        self.stop()
        for counter in self.counters:
            assert counter.value <= int(machine.client().get(counter.key)) <= counter.value + counter.uncertain, counter.key
            assert counter.wrong == []
        for part in self.data:
            part.assert_is_at(proxy_of(machine))
        assert machine.client().dbsize() == len(self.counters) + sum(part.count for part in self.data)
        print("All keys and %d acknowledged writes are there" % sum(counter.value for counter in self.counters), flush=True)


def start(sandbox, machines, replicas):
    sandbox.on_close(lambda: [path.unlink() for kind in ("*.rdb", "*.aof") for path in sandbox.folder.rglob(kind)])
    deployment = FileDeployment(sandbox, machines, password=None, shards=3, replicas=replicas, options={"protected-mode": "no"})
    on_each(deployment.machines, "up", "--detach")
    return deployment, Application(deployment[0])


def test_rolling_restart_then_a_move_then_a_crash_of_all(sandbox):
    deployment, application = start(sandbox, machines=3, replicas=1)
    old = list(deployment.machines)
    for i, machine in enumerate(old):
        counters = application.count_at(old[i - 1])
        on_each([machine], "down")
        on_each([machine], "up", "--detach")
        application.stop()
        assert {error for counter in counters for error in counter.errors} == set()

    new = [deployment.add_machine() for _ in old]
    deployment.write()
    on_each(old + new, "up", "--detach")
    counters = application.count_at(new[0])
    on_each(old[:1], "--yes", "apply")
    del deployment.settings["machines"][:len(old)]
    deployment.write()
    on_each(new, "up", "--detach")
    on_each(new[:1], "--yes", "apply", "--shrink")
    assert {error for counter in counters for error in counter.errors} == set()

    crash(old + new)
    application.stop()
    on_each(new, "up", "--detach")
    application.assert_is_whole(new[0])


@pytest.mark.parametrize("machines, replicas", [(1, 0), (3, 1)])
def test_upgrade_and_back(sandbox, latest_release, machines, replicas):
    def install(folder):
        for name in ("torc-server", "torc-sentinel", "torc-proxy", "torc-ctl"):
            (sandbox.build / name).unlink(missing_ok=True)
            shutil.copy(folder / name, sandbox.build)

    def commits():
        return {machine.client(int(name.split("-")[1])).info("server")["redis_git_sha1"]
                for machine in deployment.machines for name in machine.pids() if name.startswith("server")}

    build, sandbox.build = sandbox.build, sandbox.folder / "bin"
    sandbox.build.mkdir()
    install(latest_release)
    deployment, application = start(sandbox, machines, replicas)
    wait_until(lambda: not replicas or deployment[0].ctl("check", check=False).returncode == 0, "the replicas have caught up", STEP_S, 1)
    for folder in (build, latest_release):
        before = commits()
        application.count_at(deployment[0])
        install(folder)
        on_each(deployment.machines[:1], "--yes", "upgrade", *([] if replicas else ["--force"]))
        assert not commits() & before
    application.assert_is_whole(deployment[0])
