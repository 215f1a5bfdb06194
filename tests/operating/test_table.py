"""The operator test's table is complete."""
import re
import subprocess

import pytest

from operating.actions import ACTIONS
from operating.commands import COMMANDS
from operating.conditions import CONDITIONS
from operating.sequence import SETUPS, deal, draw

HAVE_OWN_ACTIONS = {"up", "down", "apply", "check", "export", "backup", "restore", "import", "compare"}
USE_NO_DEPLOYMENT = {"assess"}
RUN_ON_OTHER_MACHINES = {"attach", "detach"}  # tests/deployment/test_attach.py has them


@pytest.mark.quick
def test_each_command_has_an_action(sandbox):
    usage = subprocess.run([sandbox.program("torc-ctl"), "--help"], capture_output=True, text=True, check=True).stdout
    assert set(re.findall(r"^  ([a-z][a-z-]*)", usage, re.M)) == HAVE_OWN_ACTIONS | USE_NO_DEPLOYMENT | RUN_ON_OTHER_MACHINES | set(COMMANDS)


@pytest.mark.parametrize("name", CONDITIONS)
def test_each_condition_meets_its_actions(name):
    steps = [step for sequence in map(draw, range(200)) if name in sequence.conditions for step in sequence.steps]
    assert any(re.search(CONDITIONS[name].meets, step.split("/")[0]) for step in steps)


def test_each_action_is_dealt_once(rng):
    first = SETUPS * rng.randrange(1000)
    assert sorted(step.split("/")[0] for i in range(SETUPS) for step in deal(first + i).steps) == sorted(ACTIONS)
