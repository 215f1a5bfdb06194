"""The operator test's table is complete."""
import re
import subprocess

import pytest

from operating.commands import COMMANDS

HAVE_OWN_ACTIONS = {"up", "down", "apply", "check", "export", "backup", "restore", "import", "compare"}


@pytest.mark.quick
def test_each_command_has_an_action(sandbox):
    usage = subprocess.run([sandbox.program("torc-ctl"), "--help"], capture_output=True, text=True, check=True).stdout
    assert set(re.findall(r"^  ([a-z][a-z-]*)", usage, re.M)) == HAVE_OWN_ACTIONS | set(COMMANDS)
