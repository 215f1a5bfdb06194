"""The cases of the bill, and how one is measured."""
import contextlib
import shutil
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import NamedTuple

from lib import Disks, ReplyError, Sandbox

from ..clients import together
from ..failures import SLOT_0_KEY
from . import meters
from .meters import ByteMeter, Costs
from .systems import SYSTEMS, Programs, System
from .troubles import TROUBLES, Trouble
from .workloads import WORKLOADS, Application

Bill = dict[str, Costs]  # by workload, or by mix
CHANNEL = "bystanders"
BYSTANDERS = {"reader": ("GET", "{%s}settings" % SLOT_0_KEY), "publisher": ("PUBLISH", CHANNEL, "hello"),
              "writer": ("INCR", "{%s}visits" % SLOT_0_KEY)}
LONE_REQUESTS = {"set": ("SET", "page", "v" * 273), "get": ("GET", "page")}
ROUNDS = 10


class Mix(NamedTuple):
    """Workloads that run together, with payloads that are large enough to show in memory."""
    workloads: list[str]
    bystanders: list[str]
    payload_bytes: int


MIXES = {
    "all": Mix(list(WORKLOADS), list(BYSTANDERS), 16_000),
    "messages": Mix([name for name, workload in WORKLOADS.items() if not workload.writes], ["reader", "publisher"], 500_000),
}


class Case(NamedTuple):
    system: str
    trouble: str = "healthy"
    mix: str = "all"  # of MIXES, or "lone" for LONE_REQUESTS

    def __str__(self) -> str:
        return "-".join(self[:2] if self.mix == "all" else self)


HEALTHY = [Case("server"), Case("machines"), Case("shards")]
CASES = [*HEALTHY, *(case._replace(mix="lone") for case in HEALTHY),
         Case("server", "stalled_disk"), Case("cache", "slow_reader"),
         Case("machines", "stalled_disk"), Case("machines", "stalled_disk", "messages"),
         Case("machines", "silent_replica"), Case("machines", "silent_replica", "messages"),
         Case("machines", "slow_reader"), Case("shards", "dead_shard")]


def run_each(system: System) -> Bill:
    """One workload after the other, so that each has its own counts."""
    bill: Bill = {"all": {}}
    with meters.bystanders(system, {"reader": BYSTANDERS["reader"]}, bill["all"]):
        for name, workload in WORKLOADS.items():
            app = Application(system, workload, workload.payload_bytes)
            meter = ByteMeter(system)
            for number in range(workload.operations):
                workload.operate(app, number)
            bill[name] = meter.read(workload.operations)
            if workload.payload_bytes:
                bill[name]["payload"] = meters.machines_with(system, [app.marker])
    bill["all"].update(meters.memory(system))
    return bill


def run_rounds(system: System, trouble: Trouble, apps: list[Application]) -> None:
    """A round waits for the replicas and files. So only the trouble fills buffers, and not a process that lacks a core."""
    def run_round(app: Application, turn: int) -> None:
        count = app.workload.operations
        try:
            for number in range(turn * count // ROUNDS, (turn + 1) * count // ROUNDS):
                app.workload.operate(app, number)
        except (ReplyError, ConnectionError, AssertionError):  # a pop also fails by its timeout
            if not trouble.fails_requests:
                raise
            running.remove(app)

    running = list(apps)
    for turn in range(ROUNDS):
        together(*[partial(run_round, app, turn) for app in running])
        if not trouble.fails_requests:
            (meters.wait_for_replicas if trouble.needs_disks else meters.wait_for_files)(system)


def run_mix(system: System, trouble: Trouble, mix: Mix) -> Costs:
    trouble.prepare(system)
    apps = [Application(system, WORKLOADS[name], mix.payload_bytes) for name in mix.workloads]
    system.connect(-1).run("SUBSCRIBE", CHANNEL)
    costs: Costs = {}
    meter = ByteMeter(system)
    with contextlib.ExitStack() as lasting:
        with meters.bystanders(system, {name: BYSTANDERS[name] for name in mix.bystanders}, costs), ThreadPoolExecutor(1) as pool:
            lasting.enter_context(trouble.during(system))
            work = pool.submit(run_rounds, system, trouble, apps)
            if trouble.lasts_s:
                time.sleep(trouble.lasts_s)
                lasting.close()
            work.result()
        if not trouble.fails_requests:
            costs.update(meter.read(sum(app.workload.operations for app in apps)))
        costs.update(meters.memory(system))
        costs["payload"] = meters.machines_with(system, [app.marker for app in apps if not app.workload.writes])
    return costs


def measure(outer: Sandbox, programs: Programs, case: Case) -> Bill:
    """On new processes. Their folder stays in that of `outer` only if this fails."""
    trouble, folder = TROUBLES.get(case.trouble), tempfile.mkdtemp(prefix=programs.name + ".", dir=outer.folder)
    with Sandbox(folder, programs.server.parent, outer.engine, str(programs.server)) as sandbox:
        system = System(sandbox, programs, Disks(sandbox) if trouble and trouble.needs_disks else None)
        SYSTEMS[case.system](system)
        if case.mix == "lone":
            bill = {name: meters.lone_request(system, command) for name, command in LONE_REQUESTS.items()}
        else:
            bill = {case.mix: run_mix(system, trouble, MIXES[case.mix])} if trouble else run_each(system)
        system.target.kill()
    shutil.rmtree(folder)
    return bill
