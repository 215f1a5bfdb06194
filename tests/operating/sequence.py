"""Draws a sequence of actions from a seed, runs it, and shrinks one that fails."""
import dataclasses
import functools
import random
import re
import shutil
import tempfile
import traceback

from lib import Sandbox, succeeds, wait_until

from . import disks, promises  # pylint: disable=unused-import
from .actions import ACTIONS, PowerCut, Step, cut_power, fill_cache
from .conditions import CONDITIONS
from .load import KEYS, Load
from .world import World

WEIGHTS = {"stop": 3, "edit": 6, "mistake": 2, "address": 2, "crash": 2, "outage": 1, "fault": 3, "site": 5, "command": 3, "transfer": 1,
           "disk": 2}
LENGTH = 3
# Two sites cost as much CPU time as five plain deployments, so they are the rarest shape. The second row is cold.
SHAPE_OF_SEED = ("plain", "three-machines", "two-sites", "one-machine", "three-machines", "plain",
                 "plain", "three-machines", "one-machine", "one-machine", "three-machines", "two-sites")
SETUPS = len(SHAPE_OF_SEED)
TWO_SITES_COST = 3  # when actions are dealt, a step on two sites counts as so many
CONDITION_CHANCE = 0.3
MEETING_CHANCE = 0.35  # that a step is drawn from the actions that meet one of the conditions


@dataclasses.dataclass
class Sequence:
    """The seed alone decides the shape and the settings. A step is "action/seed"."""
    seed: int
    steps: list
    conditions: list

    @property
    def shape(self):
        return SHAPE_OF_SEED[self.seed % SETUPS]

    @property
    def is_safe(self):
        return self.seed % 2 == 1

    @property
    def is_cold(self):
        return self.seed // 6 % 2 == 1

    @property
    def disk_steps(self):
        return [step for step in self.steps if ACTIONS[step.split("/")[0]][1] == "disk"]

    def suits(self, name):
        return (self.shape in ACTIONS[name][2] and (self.is_cold or "maxdisk" not in name) and
                not any(re.search(CONDITIONS[condition].excludes, name) for condition in self.conditions))

    def with_steps(self, steps):
        return dataclasses.replace(self, steps=steps)

    def __str__(self):
        settings = ("safe settings" if self.is_safe else "defaults") + ", cold" * self.is_cold
        words = [str(self.seed), "--conditions", *self.conditions, "--steps", *self.steps]
        return "%s, %s: tests/operating/run %s" % (self.shape, settings, " ".join(words))


def begin(seed, conditions=None):
    """A sequence without steps. Unless they are given, its conditions are drawn."""
    rng, sequence = random.Random("conditions %d" % seed), Sequence(seed, [], [])
    for name, condition in CONDITIONS.items():
        is_wanted = rng.random() < CONDITION_CHANCE if conditions is None else name in conditions
        if is_wanted and condition.suits(sequence):
            sequence.conditions.append(name)
    return sequence


def draw(seed, length=LENGTH, conditions=None):
    rng, sequence = random.Random(seed), begin(seed, conditions)
    while len(sequence.steps) < length:
        if sequence.conditions and rng.random() < MEETING_CHANCE:
            pattern = CONDITIONS[rng.choice(sequence.conditions)].meets
            names = [name for name in ACTIONS if re.search(pattern, name) and sequence.suits(name)]
        else:
            (family,) = rng.choices(list(WEIGHTS), WEIGHTS.values())
            names = [name for name, row in ACTIONS.items() if row[1] == family and sequence.suits(name)]
        if names:
            sequence.steps.append("%s/%d" % (rng.choice(names), rng.randrange(100)))
    return sequence


def cost_of(sequence: Sequence) -> int:
    return len(sequence.steps) * (TWO_SITES_COST if sequence.shape == "two-sites" else 1)


def deal(seed, conditions=None):
    """The seeds 0 to 11 share all actions between them, as do 12 to 23, and so on."""
    first = seed - seed % SETUPS
    rng, sequences = random.Random(first), [begin(first + i, conditions) for i in range(SETUPS)]
    for name in rng.sample(list(ACTIONS), len(ACTIONS)):
        cheapest = min((sequence for sequence in sequences if sequence.suits(name)), key=cost_of)
        cheapest.steps.append("%s/%d" % (name, rng.randrange(100)))
    return sequences[seed - first]


def promise_of(error):
    return getattr(error, "promise", type(error))


@dataclasses.dataclass
class Failure:
    sequence: Sequence  # up to the step that failed
    errors: list  # the first breach of each promise
    folder: str

    @property
    def promise(self):
        return promise_of(self.errors[-1])

    def __str__(self):
        return "%s\n  %s\n  see %s/transcript" % (self.sequence, "\n  ".join(str(error).strip()[:1000] for error in self.errors), self.folder)


def run(sequence, build, keeps_going=False):
    """Returns a Failure, or None."""
    folder, begun = tempfile.mkdtemp(prefix="torc-operator."), []
    with Sandbox(folder, build) as sandbox:
        world = World(sandbox, sequence, keeps_going)
        try:
            load = set_up(world)
            for text in sequence.steps:
                begun.append(text)
                run_step(sequence, world, load, *text.split("/"))
        except Exception as error:  # pylint: disable=broad-except  # a fault of the test is reported with its sequence too
            world.note(traceback.format_exc())
            world.breaches.append(error)
    if world.breaches:
        firsts = {}
        for error in world.breaches:
            firsts.setdefault(promise_of(error), error)
        return Failure(sequence.with_steps(begun), list(firsts.values()), folder)
    shutil.rmtree(folder)
    return None


def set_up(world):
    for name in world.conditions:
        CONDITIONS[name].prepare(world)
    world.write()
    promises.follow_advice(world)
    load = Load(world)
    world.client().mset(dict.fromkeys(KEYS, ""))
    load.write(world.client(), 20)
    for server in world.clients("server").values() if world.has("slow-loads") else []:
        if server.info("persistence")["aof_enabled"]:  # only the keys of its base file load slowly
            wait_until(functools.partial(succeeds, server.bgrewriteaof), "a rewrite begins")
    load.start()
    return load


def raise_power_cut():
    raise PowerCut


def run_step(sequence, world, load, name, seed=0):
    world.note("=== " + name)
    world.messages, world.may_shrink = "", False
    if world.has("full-cache"):
        fill_cache(world)
    if world.has("lagging-replicas"):
        world.plan_lag()
    step, (function, family, _) = Step(sequence, world, load, int(seed)), ACTIONS[name]
    if world.has("power-cuts"):
        step.save_everywhere()
        world.on_done = raise_power_cut
    try:
        function(step)
        promises.follow_advice(world, step.accepts_loss)
    except PowerCut:
        world.on_done = lambda: None
        cut_power(step)
        promises.follow_advice(world, step.accepts_loss)
    if step.is_cut:
        step.risks_latest_writes()
    promises.check_values_are_cold(world)
    promises.check_writes(step)
    if step.is_orderly and family != "fault":
        promises.check_orderly(step)
    promises.check_no_crash(world)
    if ballast := world.client().keys("ballast:*"):
        world.client().delete(*ballast)


def without_one(items):
    return [items[:i] + items[i + 1:] for i in range(len(items))]


def shrink(failure, build):
    """Leaves out all earlier steps, or else one step or condition at a time, as long as the same promise breaks."""
    sequence, steps = failure.sequence, failure.sequence.steps
    shorter = [sequence.with_steps(fewer) for fewer in [steps[-1:]] * (len(steps) > 2) + without_one(steps)[:-1]]
    for candidate in shorter + [dataclasses.replace(sequence, conditions=fewer) for fewer in without_one(sequence.conditions)]:
        again = run(candidate, build)
        if again and again.promise == failure.promise:
            shutil.rmtree(failure.folder)
            return shrink(again, build)
    return failure
