"""The operator test's table is complete."""
import re
import subprocess

import pytest

from operating.actions import ACTIONS
from operating.commands import COMMANDS
from operating.sequence import SETUPS, deal

HAVE_OWN_ACTIONS = {"up", "down", "apply", "check", "export", "backup", "restore", "import", "compare"}


@pytest.mark.quick
def test_each_command_has_an_action(sandbox):
    usage = subprocess.run([sandbox.program("torc-ctl"), "--help"], capture_output=True, text=True, check=True).stdout
    assert set(re.findall(r"^  ([a-z][a-z-]*)", usage, re.M)) == HAVE_OWN_ACTIONS | set(COMMANDS)


def test_each_action_is_dealt_once(rng):
    first = SETUPS * rng.randrange(1000)
    assert sorted(step.split("/")[0] for i in range(SETUPS) for step in deal(first + i).steps) == sorted(ACTIONS)
