"""A backup names what it leaves out, and saves the rest."""
import json

import pytest

from lib.datasets import run_tool, sharded


def left_out(output):
    events = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
    return [(event["what"], event.get("group", event["reason"])) for event in events if event["event"] == "left_out"]


def test_a_group_without_slots(sandbox):
    deployment, jobs = sharded(sandbox, 2), sandbox.server()
    deployment.order("create", "jobs=" + jobs.address)
    assert "leaves out the group jobs" in deployment.order("--dry-run", "backup", sandbox.folder / "all")
    output = deployment.order("--json", "backup", sandbox.folder / "all")
    assert left_out(output) == [("group", "jobs")] and "leaves out the group jobs" in output
    assert not left_out(deployment.order("--json", "backup", "--group", "jobs", sandbox.folder / "jobs"))


@pytest.mark.parametrize("options, rules, expected", [
    (["--rename-command", "CONFIG", ""], [], [("options", "CONFIG is disabled or renamed on the server")]),
    (["--rename-command", "ACL", "hidden"], [], [("users", "ACL is disabled or renamed on the server")]),
    ([], ["-config", "-acl"], [("users", "the user may not run ACL LIST"), ("options", "the user may not run CONFIG GET")]),
], ids=["config", "acl", "forbidden"])
def test_users_or_options_that_cannot_be_read(sandbox, options, rules, expected):
    source, target, folder = sandbox.server(*options), sandbox.server(), sandbox.folder / "backup"
    source.run("SET", "order", "paid")
    if rules:
        source.run("ACL", "SETUSER", "default", *rules)
    status, output = run_tool(sandbox, "torc-ctl", "--server", source.address, "--json", "backup", folder)
    assert status == 0 and left_out(output) == expected, output
    status, output = run_tool(sandbox, "torc-check", folder)
    assert status == 0 and all("The backup has no %s." % what in output for what, _ in expected)
    assert run_tool(sandbox, "torc-ctl", "--server", target.address, "--yes", "restore", folder).status == 0
    assert target.run("GET", "order") == "paid"
