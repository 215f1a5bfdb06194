"""Cost follows the work: ten times the data, the arguments or the definitions changes the instructions only as declared."""
import functools
import itertools
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from bench.rowlib import Row
from lib import Deployment, Sandbox
from lib.nodes import Node
from lib.scaling import CLUSTER_MODE

from . import forms, table
from .ledger import Case, Ledger
from .meter import Meter, instrument
from .subjects import Sample, Step, Subject, name_of, specs_of

FACTOR = 10
SIZES, ARGUMENTS, LIST_ITEMS, DEFINITIONS = (1000, 10000), (100, 1000), (400, 4000), (100, 1000)
# A cost may exceed the allowed growth by this factor. The gap between the two keeps a verdict from changing with the compiler.
TOLERANCE, TOLERANCE_IF_KNOWN = 3.0, 1.4
RUNS_MAX, AGREEMENT = 4, 1.15  # a measurement ends when its two cheapest runs agree
MEASUREMENTS_MAX = 4
DATABASES = (4, 5)  # of the two sizes; rows name lower ones
ON_ONE_SERVER = ("plain", "multi", "script", "function")
ON_SHARDS = ("routed", "function-routed", "multi-across", "script-across", "undeclared")
OPTIONS = ("--search-timeout", "0", "--string-compression", "no", "--activedefrag", "no", "--slowlog-log-slower-than", "-1",
           "--hash-max-listpack-entries", "128", "--busy-reply-threshold", "600000")


class Cost(NamedTuple):
    instructions: int
    traffic_bytes: int  # of the request and its reply


class Refused(Exception):
    """An error reply, which leaves nothing to measure."""


class Rig:
    """Instrumented processes, with a client of the first."""

    def __init__(self, sandbox: Sandbox, nodes: Sequence[Node]) -> None:
        self.client, self.meter = forms.connect(nodes[0]), Meter(sandbox, nodes)

    def measure(self, db: int, steps: Iterator[Step], form: str) -> Cost:
        """The cheapest of several runs, because timers and first uses only add."""
        counts: list[int] = []
        for run, step in enumerate(itertools.islice(steps, 4 * RUNS_MAX)):
            self.client.run(db, step.before)
            requests = forms.wrap(form, step.commands)
            start = self.meter.read()
            replies = self.client.ask(db, requests)
            count = self.meter.read() - start
            self.client.ask(db, step.after)
            if any(error.startswith(("TRYAGAIN", "CLUSTERDOWN", "UNCONFIRMED")) for error in forms.errors(replies)):
                continue  # instrumented shards can miss a deadline
            if forms.errors(replies):
                assert form != "plain", "%.200r is refused: %s" % (requests, forms.errors(replies))
                raise Refused(forms.errors(replies)[0])
            if run > 0 or form != "plain":  # a row's very first run may insert what the later ones replace
                counts = sorted([*counts, count])
            if len(counts) == RUNS_MAX or (len(counts) > 1 and counts[1] <= AGREEMENT * counts[0]):
                words = forms.leaves([step.commands, replies])
                return Cost(counts[0], sum(8 + len(word) if isinstance(word, bytes) else 8 for word in words))
        raise AssertionError("the shards keep missing their deadlines")


def definitions(count: int) -> Iterator[tuple]:
    """Indexes, series, functions and scripts that no row uses."""
    for i in range(count):
        yield "FT.CREATE", f"unused{i}", "PREFIX", 1, f"unused{i}:", "SCHEMA", "state", "TAG"
    for i in range(count):  # only now, or each index would have to scan these keys
        yield "TS.CREATE", f"unused-series{i}", "LABELS", "site", f"unused{i}"
        yield "FUNCTION", "LOAD", f"#!lua name=unused{i}\nredis.register_function('unused{i}', function() end)"
        yield "SCRIPT", "LOAD", f"return {i}"


def widened(sample: Sample, row: Row, count: int) -> Iterator[Step]:
    """Steps whose list has so many items. It is a list within an argument, or else the last arguments of several steps."""
    steps, tail = sample.steps(row, count), table.repeated_tail(specs_of(row)[0])
    if "<<" in row.text or not tail:
        yield from steps
        return
    width, is_counted = tail
    while True:
        parts = list(itertools.islice(steps, count))
        head = parts[0].commands[0][:-width]
        if is_counted:
            items = next(n for n in itertools.count(1) if head[-1 - (n - 1) * width] == b"%d" % n)
            head[-1 - (items - 1) * width] = b"%d" % (items - 1 + count)
        yield Step([command for part in parts for command in part.before],
                   [head + [word for part in parts for word in part.commands[0][-width:]]],
                   [command for part in parts for command in part.after])


def applies(form: str, row: Row) -> bool:
    """Leaves out what a shard runs as one server does: a command for one key, and a function that has nothing to undo."""
    specs = specs_of(row)
    if name_of(row) in ("DEL", "UNLINK") and row.data.elements > 1:
        return False  # a collection is freed at some later time, which no measurement is sure to include
    if all(spec.key_single and (form == "routed" or form == "function-routed" and "readonly" in spec.flags) for spec in specs):
        return False
    return forms.allows(form, specs)


def is_known_refusal(case: Case) -> bool:
    """Whether the proxy's law lists the case. All its forms are routed, so two have other names there."""
    form = {"routed": "plain", "function-routed": "script"}.get(case.form, case.form)
    return case.form in ON_SHARDS and Ledger.of("proxy").lists(case._replace(form=form))


class CostLaw:
    """Its processes start when they are first needed."""

    def __init__(self, sandbox: Sandbox, ledger: Ledger) -> None:
        self.sandbox, self.ledger = sandbox, ledger

    def start_server(self, definition_count: int) -> Rig:
        rig = Rig(self.sandbox, [instrument(self.sandbox, self.sandbox.server(*OPTIONS, start=False)).start()])
        rig.client.run(0, list(definitions(definition_count)))
        return rig

    @functools.cached_property
    def server(self) -> Rig:
        return self.start_server(0)

    @functools.cached_property
    def servers_with_definitions(self) -> list[Rig]:
        return list(map(self.start_server, DEFINITIONS))

    @functools.cached_property
    def shards(self) -> Rig:
        deployment = Deployment(self.sandbox, dict.fromkeys("abc", 1), sentinels=1, use_ctl=True, tolerant=True,
                                server_options=CLUSTER_MODE + OPTIONS)
        nodes = [instrument(self.sandbox, node) for node in (deployment.proxy, *deployment.servers)]
        deployment.start(replicate=False)
        return Rig(self.sandbox, nodes)

    def judge(self, case: Case, row: Row, sides: Sequence[tuple[Rig, int, Iterator[Step]]], allowed: float) -> float:
        """Returns the growth from the first side to the second. It may always be that of the request and its reply.
        A verdict that contradicts the file stands only if the least counts of further measurements confirm it."""
        if self.ledger.is_settled(case) and case.form != "plain":
            return 1
        is_known, pairs = self.ledger.lists(case), []
        for _ in range(MEASUREMENTS_MAX):
            try:
                pairs.append([rig.measure(db, steps, case.form) for rig, db, steps in sides])
            except Refused as error:
                if not is_known_refusal(case):  # with a form of its own, so that an entry about cost does not excuse it
                    self.ledger.add(case._replace(form=case.form + "-refused"), f"{error}, in {row.text}")
                return 1
            small, large = (min(costs) for costs in zip(*pairs))
            growth = large.instructions / small.instructions
            excess = growth / max(1, allowed, large.traffic_bytes / small.traffic_bytes)
            violates = excess > (TOLERANCE_IF_KNOWN if is_known else TOLERANCE)
            if violates == is_known:
                break
        if violates:
            self.ledger.add(case, f"{excess:.1f} times the allowed growth, from {small.instructions} to {large.instructions} "
                                  f"instructions, in {row.text}")
        return growth

    def grow_data(self, subject: Subject, with_shards: bool = True) -> None:
        """The plain command must follow its declaration, and each other form must follow the plain command."""
        samples = [Sample(subject, size, tagged=True, db=db) for size, db in zip(SIZES, DATABASES)]
        allowed = {row.text: FACTOR ** max(map(table.degree, specs_of(row))) for row in subject.rows}
        for rig, names in [(self.server, ON_ONE_SERVER), *([(self.shards, ON_SHARDS)] if with_shards else [])]:
            rig.client.run(0, [("FLUSHALL", "SYNC")])
            for row in subject.rows:
                for sample in samples:
                    if row is subject.rows[0] or sample.has_shrunk(rig.client):
                        sample.load(rig.client)
                for form in [form for form in names if applies(form, row)]:
                    if form != "plain" and allowed[row.text] >= FACTOR:
                        break  # the command itself walks the value, so a copy would not show
                    sides = [(rig, sample.db, sample.steps(row)) for sample in samples]
                    growth = self.judge(Case(subject.name, form, name_of(row)), row, sides, allowed[row.text])
                    if form == "plain":
                        allowed[row.text] = max(growth, min(FACTOR, growth ** 2))  # the fixed cost hides part of a cheap linear term

    def grow_arguments(self, subject: Subject) -> None:
        loaded = None
        small, large = (Sample(subject, size, tagged=True) for size in (10, SIZES[0]))
        for row in subject.rows:
            spec, *others = specs_of(row)
            if "<<" in row.text or (not others and table.repeated_tail(spec) and not row.text.startswith(("BITOP NOT", "HIMPORT SET"))):
                sample = small if any(run.last or run.first for run in spec.keys) else large  # each key may bring its whole value
                if sample is not loaded:
                    sample.load(self.server.client)
                    loaded = sample
                sides = [(self.server, 0, widened(sample, row, count)) for count in (LIST_ITEMS if "<<" in row.text else ARGUMENTS)]
                self.judge(Case(subject.name, "arguments", name_of(row)), row, sides, FACTOR * 1.5)  # N log N

    def grow_definitions(self, subject: Subject) -> None:
        samples = {rig: Sample(subject, 100, tagged=True) for rig in self.servers_with_definitions}
        for rig, sample in samples.items():
            for listing, removal in ((("FT._LIST",), "FT.DROPINDEX"), (("KEYS", "*"), "DEL")):
                rig.client.run(0, [(removal, name) for name in rig.client.run(0, [listing])[0] if not name.startswith(b"unused")])
            sample.load(rig.client, flush=False)
            # A query completes its index.
            indexes = rig.client.run(0, [("FT._LIST",)])[0]
            rig.client.run(0, [("FT.SEARCH", name, "*") for name in indexes if not name.startswith(b"unused")])
        for row in subject.rows:
            walks_keys = any("all_keys" in spec.cost for spec in specs_of(row))  # series are keys
            walks_keys |= "all_keys_without_filter" in specs_of(row)[0].cost and "FILTER" not in row.text
            sides = [(rig, 0, sample.steps(row)) for rig, sample in samples.items()]
            self.judge(Case(subject.name, "definitions", name_of(row)), row, sides, FACTOR if walks_keys else 1)

    def examine(self, subject: Subject) -> None:
        self.grow_data(subject)
        if not subject.name.endswith("-of-1k"):  # the cost of a megabyte depends on the pieces in which it arrives
            self.grow_arguments(subject)
        self.grow_definitions(subject)
