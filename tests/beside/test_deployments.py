"""The same works and conditions on deployments. See README.md."""
import itertools
import random
import shutil
import tempfile

import pytest

from beside.conditions import CONDITIONS
from beside.judge import DEPLOYMENTS, Case, check
from beside.targets import TARGETS
from beside.works import WORKS
from lib import ROUNDS, Network, Sandbox

# These pairs are cheap, and the most likely to show a wrong order.
ALWAYS = list(itertools.product(["locks", "databases", "messages", "tracking", "drawn"], ["timeout", "stall"]))
CRASHES = [name for name, condition in CONDITIONS.items() if condition.crashes]
FAILURES = [name for name, condition in CONDITIONS.items() if condition.needs_proxy]
MAIN_TARGETS = ["up", "machines"]


def covering_set(seed, target):
    """Each round has every condition once, and every work at least once. As many rounds as there are works have all pairs."""
    works = random.Random(f"{seed}/{target}").sample(list(WORKS), len(WORKS))
    pairs = {(works[(i + turn) % len(works)], condition) for turn in range(ROUNDS) for i, condition in enumerate(CONDITIONS)}
    pairs.update(ALWAYS)
    if target in MAIN_TARGETS:
        pairs.update(itertools.product(WORKS, CRASHES), itertools.product(["shared"], FAILURES))
    left_out = {"sentinel": FAILURES, "one": ["down"]}.get(target, ())  # they need a proxy, or a second shard
    cases = sorted(Case(work, condition, target) for work, condition in pairs if condition not in left_out)
    return sorted(cases, key=lambda case: (case.condition in CRASHES + FAILURES, CONDITIONS[case.condition].evicts))


def repeated_crashes(seed):
    """Without these, each work still meets each kind of crash, and a crash on each main target."""
    works = random.Random(seed).sample(list(WORKS), len(WORKS))
    return {Case(work, crash, MAIN_TARGETS[(i + j) % len(MAIN_TARGETS)]) for i, work in enumerate(works) for j, crash in enumerate(CRASHES)}


def pytest_generate_tests(metafunc):
    seed = metafunc.config.option.seed
    repeated = repeated_crashes(seed)
    metafunc.parametrize("case", [pytest.param(case, id=str(case), marks=[pytest.mark.soak] * (case in repeated))
                                  for target in DEPLOYMENTS for case in covering_set(seed, target)])


class Reused:
    """One deployment at a time. It serves consecutive cases with the same target and options."""

    def __init__(self):
        self.box = self.key = self.target = None

    def get(self, name, sandbox, program, options):
        if self.key == (name, options):
            self.target.clear()
            return self.target
        self.close()
        if name == "up" and (obstacle := Network.obstacle()):
            pytest.skip("network namespaces cannot be made here: " + obstacle)
        self.box = Sandbox(tempfile.mkdtemp(prefix="torc-test."), sandbox.build, sandbox.engine)
        if name == "up":
            Network(self.box)
        self.target, self.key = TARGETS[name].torc(self.box, program, options), (name, options)
        return self.target

    def close(self, keeps_folder=False):
        box, target = self.box, self.target
        self.box = self.key = self.target = None
        if box:
            with box:
                if target:
                    target.kill()
            if keeps_folder:
                print("the deployment's data and logs are kept in", box.folder)
            else:
                shutil.rmtree(box.folder)


@pytest.fixture(scope="module")
def reused():
    deployment = Reused()
    yield deployment
    deployment.close()


def test_case(sandbox, redis_server, reused, case, seed):
    try:
        check(sandbox, redis_server, case, seed, lambda *arguments: reused.get(case.target, *arguments))
    except BaseException as outcome:
        reused.close(keeps_folder=not isinstance(outcome, pytest.skip.Exception))
        raise
    if case.condition in CRASHES + FAILURES:  # each further restart of a server would begin later
        reused.close()
