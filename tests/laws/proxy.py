"""The proxy is one server: three shards give the replies, data, events and invalidations that one server gives."""
import collections
import itertools
import random
import time
from collections.abc import Sequence
from typing import Any, NamedTuple, Optional

from bench.rowlib import Row
from lib import TIMEOUT_S, Connection, Sandbox
from lib.moves import plan_status, slot_of, start_move, wait_for_plan
from lib.nodes import Node
from lib.scaling import slot_ranges
from lib.shards import start_shards
from matrix.row import pairs

from . import forms
from .ledger import Case, Ledger
from .subjects import Sample, Step, Subject, name_of, specs_of
from .table import Spec

SIZE, KEYS, STEPS_AFTER_MOVE = 10, 3, 10
FLUSHES_IN_A_MOVE = 2  # after a command with a random effect. Each aborts the copy, and five aborts fail the plan (a known problem)
FORMS = ("plain", "short", "multi", "script", "multi-across", "script-across", "function-across", "undeclared")
OPTIONS = ("--notify-keyspace-events", "KA", "--search-timeout", "0")
BARRIERS = [anchor + b":barrier" for anchor in forms.ANCHORS]
# Types whose DUMP differs between equal values. Sketches that draw random numbers show only their shape.
CONTENTS = {b"hash": ("HGETALL",), b"set": ("SMEMBERS",), b"zset": ("ZRANGE", 0, -1, "WITHSCORES"), b"list": ("LRANGE", 0, -1),
            b"stream": ("XRANGE", "-", "+"), b"vectorset": ("VRANGE", "-", "+"), b"TSDB-TYPE": ("TS.RANGE", "-", "+"),
            b"TopK-TYPE": ("TOPK.INFO",)}
# Two single servers answer these differently too, though their specs have no such tip.
VARYING = {"memory|usage", "json.debug|memory", "ft.info", "ft.profile", "ft.hybrid", "hpttl", "httl", "hexpiretime", "hpexpiretime",
           "expiretime", "pexpiretime", "vlinks", "vinfo"}


class Outcome(NamedTuple):
    replies: list
    data: dict[bytes, Any]
    events: dict[bytes, list]  # by channel
    invalidated: set[bytes]


def comparable(answers: list, specs: Sequence[Spec]) -> list:
    tips = {tip for spec in specs for tip in spec.tips}
    if "nondeterministic_output" in tips or any(spec.name in VARYING for spec in specs):
        return forms.errors(answers)
    return sorted(forms.leaves(answers), key=repr) if "nondeterministic_output_order" in tips else answers


class Side:
    """A client of one server or of the proxy, with a subscriber and a client that caches all keys."""

    def __init__(self, node: Node) -> None:
        self.node, self.client = node, forms.connect(node)
        self.subscriber, self.cache = node.connect(), tracking_client(node)
        self.subscriber.run("PSUBSCRIBE", "*")
        self.keys: list[bytes] = []

    def data(self) -> dict[bytes, Any]:
        self.client.run(0, [("GET", anchor) for anchor in forms.ANCHORS])  # waits for a transaction's end on each shard
        self.keys = [key for key in self.client.run(0, [("KEYS", "*")])[0] if b"anchor" not in key]
        facts = self.client.run(0, [(name, key) for key in self.keys for name in ("TYPE", "TTL")])
        reads = [CONTENTS.get(kind, ("DUMP",)) for kind in facts[::2]]
        values = self.client.run(0, [(read[0], key, *read[1:]) for key, read in zip(self.keys, reads)])
        orders: dict = {b"hash": pairs, b"set": sorted, b"stream": lambda entries: [fields for _, fields in entries]}
        return {key: (kind, ttl > 0, orders[kind](value) if kind in orders else value)
                for key, kind, ttl, value in zip(self.keys, facts[::2], facts[1::2], values)}

    def notifications(self, cached: list[bytes]) -> tuple[dict[bytes, list], set[bytes]]:
        """All since the last call. A write on each shard marks their end."""
        self.client.run(0, [("SET", key, 1) for key in BARRIERS])
        events, invalidated = collections.defaultdict(list), set()
        while not all(b"__keyspace@0__:" + key in events for key in BARRIERS):
            _, _, channel, message = self.subscriber.read()
            events[channel].append(message)
        events.pop(b"__torc__:hello", None)  # the sentinels' announcements, which Redis Sentinel has too
        while not invalidated.issuperset(BARRIERS):
            invalidated.update(self.cache.next_push()[1] or cached)
        return dict(events), invalidated & set(cached)

    def play(self, step: Step, form: str, specs: Sequence[Spec]) -> Outcome:
        cached = [*self.keys, *BARRIERS]
        self.cache.run("EXISTS", *cached)
        self.cache.pushes.clear()
        requests = [step.commands[0][:-1]] if form == "short" else forms.wrap(form, step.commands)
        self.client.ask(0, step.before)
        answers, data = self.client.ask(0, requests), self.data()
        self.client.ask(0, step.after)
        return Outcome(comparable(answers, specs), data, *self.notifications(cached))

    def load(self, sample: Sample) -> None:
        self.client.run(0, [("FLUSHALL", "SYNC")])
        sample.load(self.client, flush=False)
        self.cache.close()  # a flush invalidates everything, once for each shard
        self.cache = tracking_client(self.node)
        self.play(Step([], [], []), "plain", [])


def tracking_client(node: Node) -> Connection:
    connection = node.connect()
    connection.run("HELLO", 3)
    connection.run("CLIENT", "TRACKING", "ON")
    return connection


def first_difference(one: Any, other: Any) -> str:
    if isinstance(one, dict) and isinstance(other, dict):
        key = next(key for key in sorted({*one, *other}) if one.get(key) != other.get(key))
        return f"{key!r}: {first_difference(one.get(key), other.get(key))}"
    if isinstance(one, (list, tuple)) and isinstance(other, (list, tuple)) and len(one) == len(other):
        return next(first_difference(*pair) for pair in zip(one, other) if pair[0] != pair[1])
    return "%.150r, but %.150r on one ordinary server" % (other, one)


def applies(form: str, row: Row) -> bool:
    return len(specs_of(row)) == 1 and " " in row.text if form == "short" else forms.allows(form, specs_of(row))


class Comparison:
    """One server beside another node, which must behave the same."""

    def __init__(self, sandbox: Sandbox, ledger: Ledger, other: Node) -> None:
        self.ledger, self.sides = ledger, [Side(sandbox.server(*OPTIONS)), Side(other)]
        self.loads = 0

    def load(self, sample: Sample) -> None:
        self.loads += 1
        for side in self.sides:
            side.load(sample)

    def compare(self, sample: Sample, row: Row, step: Step, form: str) -> Optional[str]:
        """Returns the difference, if there is one. Both sides have the same data afterwards."""
        one, shards = (side.play(step, form, specs_of(row)) for side in self.sides)
        if one[:3] != shards[:3]:
            self.load(sample)
        if any(spec.copies == "refused" or spec.copies == "values" and "nondeterministic_output" in spec.tips for spec in specs_of(row)):
            shards = shards._replace(data=one.data)  # each server chooses what it writes
        shards = shards._replace(invalidated=shards.invalidated & one.invalidated)  # a needless invalidation is harmless
        return next((f"{name}: {first_difference(*pair)}, in {row.text}" for name, *pair in zip(Outcome._fields, one, shards)
                     if pair[0] != pair[1]), None)

    def examine(self, subject: Subject) -> None:
        """Each row in each form, on keys of different shards. Nothing here is left to chance."""
        sample = Sample(subject, SIZE, KEYS)
        self.load(sample)
        for row in subject.rows:
            for form in [form for form in FORMS if applies(form, row)]:
                for _, step in zip(range(KEYS if form == "plain" else 1), sample.steps(row)):
                    if difference := self.compare(sample, row, step, form):
                        self.ledger.add(Case(subject.name, form, name_of(row)), difference)
                        break


class ProxyLaw(Comparison):
    """The other node is the proxy of a deployment, whose servers get `env`."""

    def __init__(self, sandbox: Sandbox, ledger: Ledger, env: Optional[dict[str, str]] = None) -> None:
        self.deployment = start_shards(sandbox, 3, OPTIONS, env=env)
        super().__init__(sandbox, ledger, self.deployment.proxy)

    def run_while_slots_move(self, subject: Subject, rng: random.Random) -> int:
        """A random program of the commands without a known violation. Returns how many of its steps began during the move."""
        sample, during_move = Sample(subject, SIZE, KEYS), 0
        rows = [row for row in subject.rows if not any(self.ledger.lists(Case(subject.name, form, name_of(row))) for form in FORMS)]
        # The sample's entries are older than their duration. Their idempotent ids last only a moment, which a move ends.
        rows = [row for row in rows if not row.text.startswith("XIDMPRECORD")]
        choices = [(row, sample.steps(row), form) for row in rows for form in FORMS if applies(form, row)]
        self.load(sample)
        slots = {slot_of(key.decode()) for key in self.sides[0].keys} - {slot_of(anchor.decode()) for anchor in forms.ANCHORS}
        if not slots or not choices:
            return 0
        owners = {slot: name for name, ranges in slot_ranges(self.deployment).items() for piece in ranges for slot in slots if slot in piece}
        target = rng.choice([name for name in self.deployment.groups if set(owners.values()) != {name}])
        start_move(self.deployment, target, ",".join(str(slot) for slot in sorted(slots) if owners[slot] != target))
        deadline_s, last_load = time.monotonic() + 4 * TIMEOUT_S, self.loads + FLUSHES_IN_A_MOVE
        for count in itertools.takewhile(lambda _: self.loads < last_load, itertools.count()):
            if plan_status(self.deployment)["state"] == "running":
                assert time.monotonic() < deadline_s, "the move does not end"
                during_move += 1
            elif count >= during_move + STEPS_AFTER_MOVE:
                break
            row, steps, form = rng.choice(choices)
            if difference := self.compare(sample, row, next(steps), form):
                self.ledger.add(Case(subject.name, form + "-moving", name_of(row)), difference)
                break
        wait_for_plan(self.deployment)
        return during_move
