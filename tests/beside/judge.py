"""Runs a case, and compares Torc with the control."""
import collections
import contextlib
import itertools
import reprlib
import threading
import time
from dataclasses import dataclass, field
from typing import NamedTuple

import pytest

from lib import Sandbox
from lib.nodes import Node

from .clients import SECOND_PREFIX, Ended, Run, together
from .conditions import CONDITIONS, FULL_CACHE, Condition, add_bystander, add_filler
from .history import Request, Undecided, unexplained
from .known import KNOWN, Allowed
from .model import SPECS, WHOLE_READS, keys_of
from .sharded import unexplained_on_shards
from .targets import TARGETS, Start
from .works import WORKS

# A figure is a violation if it exceeds both its floor and FACTOR times the control's figure.
FACTOR = 10
REPEATS_FLOOR, CPU_FLOOR_S, WAIT_FLOOR_S = 6, 10, 2
TICK_S = 0.1
GIVE_UP_S = 8


class Case(NamedTuple):
    work: str
    condition: str
    target: str

    def __str__(self) -> str:
        return "-".join(self)


DEPLOYMENTS = [name for name, row in TARGETS.items() if row.is_deployment]
SERVER_CONDITIONS = [name for name, condition in CONDITIONS.items() if name != "crash_of_one" and not condition.needs_proxy]
SERVER_COLUMNS = list(WORKS), SERVER_CONDITIONS, [name for name in TARGETS if name not in DEPLOYMENTS]
CASES = [Case(*names) for names in itertools.product(*SERVER_COLUMNS)]


class Figure(NamedTuple):
    amount: float
    floor: float = 0
    detail: str = ""


@dataclass
class Outcome:
    violations: list[tuple[str, str]]
    figures: dict[str, Figure] = field(default_factory=dict)


class ControlFailed(Exception):
    """Redis fails the case too, so the case says nothing about Torc."""


def measure(run: Run, is_done: threading.Event, figures: dict[str, Figure]) -> None:
    """A wait counts the servers' CPU time, and the ticks at which they and the clients all slept. A busy machine adds to neither."""
    clients_cpu_s = clock_s = longest_s = 0.0
    cpu_s = start_s = run.target.activity()[0]
    while not is_done.wait(TICK_S):
        total_s, sleeps = run.target.activity()
        before_s, clients_cpu_s = clients_cpu_s, time.process_time() - time.thread_time()
        clock_s += max(total_s - cpu_s, TICK_S * (sleeps and clients_cpu_s - before_s < TICK_S / 50))
        cpu_s = max(cpu_s, total_s)
        figures["CPU seconds"] = Figure(cpu_s - start_s, CPU_FLOOR_S)
        for wait in filter(None, [client.wait for client in run.clients]):
            if wait.began_s is None:
                wait.began_s = clock_s
            elif clock_s - wait.began_s > longest_s:
                longest_s = clock_s - wait.began_s
                figures["seconds of the longest wait"] = Figure(longest_s, WAIT_FLOOR_S, str(wait.what))
                if longest_s > GIVE_UP_S:
                    run.violate("cost", f"{wait.what}: no answer")
                    run.end()


def read_everything(run: Run, node: Node) -> Request:
    """Reads each key that the work may have written. Returns that as one request, which is not in the history."""
    types = {key: SPECS[command[0]].creates for request in run.history for command in request.commands
             if command[0] in SPECS and SPECS[command[0]].creates for key in keys_of(command)}
    client, length = run.client("all data of " + node.name, node), len(run.history)
    present = client("KEYS", "*") + client("KEYS", SECOND_PREFIX + "*")
    client.pipeline(*(read for key in present if key in types for read in WHOLE_READS[types[key]](key)))
    listing, _, *reads = run.history[length:]
    del run.history[length:]
    missing = sorted(types.keys() - set(present))
    return Request(client.name, [read.commands[0] for read in reads] + [(b"EXISTS", key) for key in missing], listing.began,
                   replies=[read.replies[0] for read in reads] + [0] * len(missing))


def read_final_data(run: Run) -> list[Request]:
    """What remains after a crash must be the data of one moment between the start of the save and the crash.
    A deployment must keep every acknowledged write."""
    if run.saved_between:
        run.target.start()
        run.has_ended = False
    run.wait_for_abandoned()
    reads = [read_everything(run, run.target.entries[0])]
    run.target.wait_for_replicas()
    reads += [read_everything(run, replica) for replica in run.target.replicas]
    if run.saved_between and not run.target.keeps_acknowledged:
        for read in reads:
            read.began, read.ended = run.saved_between
    return reads


def perform(sandbox: Sandbox, start: Start, program: str, case: Case, seed: str) -> Outcome:
    condition = CONDITIONS[case.condition]
    target = start(sandbox, program, FULL_CACHE if condition.evicts else ())
    if condition.needs_proxy and not target.is_sharded:
        condition = Condition(condition.data_bytes)
    run = Run(target, f"{seed}/{case}", condition.data_bytes, condition.deliver)
    outcome, is_done = Outcome(run.violations), threading.Event()
    final_reads: list[Request] = []

    def work() -> None:
        try:
            with contextlib.suppress(Ended):
                if condition.evicts:
                    add_filler(run)
                if not condition.needs_proxy:  # its wait would hold all batches back until the failure is over
                    add_bystander(run)
                condition.surround(run, lambda: WORKS[case.work](run))
            with contextlib.suppress(Ended):
                final_reads.extend(read_final_data(run))
        finally:
            is_done.set()

    def unexplained_with(*reads: Request) -> str:
        if Allowed.ALL_KEYS not in target.allowed:  # there is one shard
            return unexplained([*run.history, *reads], condition.evicts)
        try:
            return unexplained_on_shards(run.history, reads, target.allowed, condition.evicts)
        except Undecided as reason:  # the known violations can allow very many orders
            return "" if run.violations else pytest.skip(str(reason))

    together(work, lambda: measure(run, is_done, outcome.figures))
    target.end_case()
    for client in run.clients:
        client.connection.close()
    for name, count in collections.Counter(() if run.allows(Allowed.TIMING) else run.repeats).items():
        outcome.figures["repeats of " + name] = Figure(count, REPEATS_FLOOR)
    # A watch ends with its server, as on Redis.
    run.history[:] = [request for request in run.history if request.replies is not None or request.ended < run.failed_at]
    if final_reads and (evidence := unexplained_with(*final_reads)):
        is_loss = run.saved_between and not unexplained_with()
        outcome.violations.append(("loss" if is_loss else "order", evidence))
        lines = (f"{one.began} {one.ended} {one} -> {reprlib.repr(one.replies)}\n" for one in run.history + final_reads)
        (sandbox.folder / (target.entries[0].name + ".history")).write_text("".join(lines), encoding="utf-8")
    run.history.clear()  # it is large, and a cycle with the clients keeps the run alive
    return outcome


def violations(sandbox: Sandbox, control_program: str, case: Case, seed: str, start: Start | None = None) -> list[tuple[str, str]]:
    """Pairs of a judgement and its evidence. The control runs only if Torc's outcome is in doubt. `start` replaces the target's."""
    row = TARGETS[case.target]
    torc = perform(sandbox, start or row.torc, sandbox.server_program, case, seed)
    print(case, {name: round(figure.amount, 2) for name, figure in torc.figures.items()})
    high = {name: figure for name, figure in torc.figures.items() if figure.amount > figure.floor}
    if not torc.violations and not high:
        return []
    control = perform(sandbox, row.control, control_program, case, seed)
    if control.violations:
        raise ControlFailed(f"Redis fails {case} too: {control.violations[0]}")
    for name, figure in high.items():
        usual = control.figures.get(name, Figure(0)).amount
        if figure.amount > FACTOR * usual:
            torc.violations.append(("cost", f"{name}: {figure.amount:.3g}, and {usual:.3g} on Redis. {figure.detail}"))
    return torc.violations


def check(sandbox: Sandbox, control_program: str, case: Case, seed: str, start: Start | None = None) -> None:
    """Fails the test at a violation that is not known."""
    try:
        found = violations(sandbox, control_program, case, seed, start)
    except ControlFailed as failure:
        pytest.skip(str(failure))
    known = {entry.judgement for entry in KNOWN if entry.matches(case)}
    new = [f"violation: {case}: {judgement}: {evidence}" for judgement, evidence in found if judgement not in known]
    if new:
        pytest.fail("\n".join(new), pytrace=False)
