"""Draws a sequence of actions from a seed, runs it, and shrinks one that fails."""
import dataclasses
import random
import shutil
import tempfile
import traceback

import redis

from lib import Sandbox

from . import promises
from .actions import ACTIONS, Step
from .load import Load
from .world import SHAPES, World

WEIGHTS = {"stop": 3, "edit": 7, "address": 2, "fault": 3, "site": 5, "command": 3, "transfer": 1}
LENGTH = 4
SETUPS = 12  # so many seeds in a row have each shape with each of the settings


@dataclasses.dataclass
class Sequence:
    """The seed alone decides the shape and the settings. A step is "action/seed"."""
    seed: int
    steps: list

    @property
    def shape(self):
        return list(SHAPES)[self.seed % len(SHAPES)]

    @property
    def is_safe(self):
        return self.seed % 2 == 1

    @property
    def is_cold(self):
        return self.seed // 6 % 2 == 1

    def suits(self, name):
        return self.shape in ACTIONS[name][2] and (self.is_cold or "maxdisk" not in name)

    def __str__(self):
        settings = ("safe settings" if self.is_safe else "defaults") + ", cold" * self.is_cold
        return "%s, %s: tests/operating/run %d --steps %s" % (self.shape, settings, self.seed, " ".join(self.steps))


def draw(seed, length=LENGTH):
    rng, sequence = random.Random(seed), Sequence(seed, [])
    while len(sequence.steps) < length:
        (family,) = rng.choices(list(WEIGHTS), WEIGHTS.values())
        names = [name for name, row in ACTIONS.items() if row[1] == family and sequence.suits(name)]
        if names:
            sequence.steps.append("%s/%d" % (rng.choice(names), rng.randrange(100)))
    return sequence


def deal(seed):
    """The seeds 0 to 11 share all actions between them, as do 12 to 23, and so on."""
    first = seed - seed % SETUPS
    rng, sequences = random.Random(first), [Sequence(first + i, []) for i in range(SETUPS)]
    for name in rng.sample(list(ACTIONS), len(ACTIONS)):
        shortest = min((sequence for sequence in sequences if sequence.suits(name)), key=lambda sequence: len(sequence.steps))
        shortest.steps.append("%s/%d" % (name, rng.randrange(100)))
    return sequences[seed - first]


@dataclasses.dataclass
class Failure:
    sequence: Sequence  # up to the step that failed
    error: Exception
    folder: str

    @property
    def promise(self):
        return getattr(self.error, "promise", type(self.error))

    def __str__(self):
        return "%s\n  %s\n  see %s/transcript" % (self.sequence, str(self.error).strip()[:1000], self.folder)


def run(sequence, build):
    """Returns a Failure, or None."""
    folder, begun = tempfile.mkdtemp(prefix="torc-operator."), []
    with Sandbox(folder, build) as sandbox:
        world = World(sandbox, sequence.shape, sequence.is_safe, sequence.is_cold, round_trip_ms=60 if sequence.seed % 5 == 0 else 6)
        load = Load(world)
        try:
            promises.follow_advice(world)
            for _ in range(20):
                load.write(world.client())
            load.start()
            for text in sequence.steps:
                begun.append(text)
                run_step(world, load, *text.split("/"))
        except (AssertionError, redis.RedisError) as error:
            world.note(traceback.format_exc())
            return Failure(Sequence(sequence.seed, begun), error, folder)
    shutil.rmtree(folder)
    return None


def run_step(world, load, name, seed=0):
    world.note("=== " + name)
    world.messages = ""
    step = Step(world, load, int(seed))
    ACTIONS[name][0](step)
    promises.follow_advice(world, step.accepts_loss)
    if step.is_cut:
        step.risks_latest_writes()
    promises.check_values_are_cold(world)
    promises.check_writes(world, load, step.at_risk, step.loss_names)
    promises.check_no_crash(world)


def shrink(failure, build):
    """Leaves out all earlier steps, or else one at a time, as long as the same promise breaks."""
    seed, steps = failure.sequence.seed, failure.sequence.steps
    shorter = [steps[-1:]] * (len(steps) > 2) + [steps[:i] + steps[i + 1:] for i in range(len(steps) - 1)]
    for candidate in shorter:
        again = run(Sequence(seed, candidate), build)
        if again and again.promise == failure.promise:
            shutil.rmtree(failure.folder)
            return shrink(again, build)
    return failure
