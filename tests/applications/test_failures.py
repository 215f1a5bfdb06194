"""Real programs go through failures together, both idle and busy, and none is restarted.

`torc-ctl up` runs three machines. Each queue and Socket.IO have a process at two of the proxies."""
import contextlib
import itertools
import time

import pytest

from lib import LEASE_S, wait_until
from lib.applications import FEW, Place, Scene
from lib.failures import down, kill, paused
from lib.file_deployment import FileDeployment

pytestmark = pytest.mark.usefixtures("npm_packages", "npm_applications")

FAILURES = 20
OUTAGE_S = 12


def start_scene(sandbox, shards, acks):
    deployment = FileDeployment(sandbox, password=None, shards=shards, replicas=2, acks=acks, down_after_milliseconds=1000,
                                options={"protected-mode": "no"})
    deployment.up()
    port = deployment.settings["ports"]["proxy"]
    return Scene(deployment, [Place(machine.host, "%s:%d" % (machine.host, port), machine.client()) for machine in deployment.machines])


@contextlib.contextmanager
def failed_primary(scene, shard, is_silent, stops_replicas):
    """The primary hangs first, so that requests are in flight. If its replicas stop before it, writes have run but are unanswered.
    A silent primary returns only after the block."""
    old, (primary, *replicas) = shard.primary(), shard.pids()
    with contextlib.ExitStack() as stops:
        first_stop = stops.enter_context(contextlib.ExitStack())
        first_stop.enter_context(paused(replicas if stops_replicas else [primary]))
        scene.each("add", FEW)
        time.sleep(LEASE_S / 2)
        if is_silent:
            stops.enter_context(paused([primary]))
        else:
            kill([primary])
        if stops_replicas:
            first_stop.close()
        shard.wait_for_failover(old)
        yield


@pytest.mark.parametrize("acks", [1, 0])
def test_failovers_are_pauses(sandbox, acks):
    """No program sees an error or a close, and nothing counts twice. With `acks`, and in a planned failover, nothing is lost either."""
    scene = start_scene(sandbox, 3, acks)
    scene.add_counters(**({} if acks else {"MAY_LOSE": "1"}))
    scene.each("assert_all_work")
    connections, errors = scene.connections(), scene.errors(not acks)
    for shard in scene.shards:
        scene.begin(True)
        wait_until(lambda s=shard: scene.deployment[0].ctl("failover", s.name, check=False).returncode == 0,
                   "no automatic move prevents the failover", pause_s=0.1)
        scene.each("finish", False)
    for number, shard in zip(range(FAILURES), itertools.cycle(scene.shards)):
        is_silent, stops_replicas, is_busy = number % 2 == 1, number % 4 >= 2, number % 5 != 4
        print(f"failure {number}: {shard.name}, {is_silent=}, {stops_replicas=}, {is_busy=}")
        scene.begin(is_busy)
        with failed_primary(scene, shard, is_silent, stops_replicas):
            scene.each("finish", not acks)
            if not acks:
                scene.each("assert_all_work")
        assert not {name: seen for name, seen in scene.errors(not acks).items() if seen != errors[name]}
    remaining = scene.connections()
    assert not [one for key, one in connections.items() if key not in remaining], "these connections were closed"


def test_workers_outlast_an_outage(sandbox):
    """With the default of `wait-for-keys`, they survive while a shard stays down for much longer than other requests wait."""
    scene = start_scene(sandbox, 2, 1)
    scene.each("assert_all_work")
    for is_busy, shard in itertools.product((True, False), scene.shards):
        print(f"outage of {shard.name}, {is_busy=}")
        scene.begin(is_busy)
        if is_busy:
            for queue in scene.applications[:-1]:
                queue.wait_for_producer()
        with down(shard):
            if is_busy:
                scene.applications[-1].add(FEW)
            time.sleep(OUTAGE_S)
        if is_busy:
            scene.each("finish", False)
        scene.each("assert_all_work")
