"""Each long operation is killed at each of its steps."""
import pytest

from lib.operations import HALF_WRITTEN, LIVE, OPERATIONS, Stage
from lib.relay import Step


def kill_and_repeat(stage, operation, step):
    """Returns whether the kill has left the data marked."""
    stage.fill(LIVE)
    words, expected = operation.prepare(stage), operation.result(LIVE)
    tool = stage.run_until(words, step)
    if tool.is_running():
        tool.kill()
    assert tool.wait() in (0, -9), (step, tool.log())
    stage.relays.begin_run()
    stage.wait_until_idle()

    is_marked = stage.is_marked()
    if is_marked:
        status, output = stage.deployment.ctl("check")
        assert status == 1 and operation.noun + " was interrupted" in output and " %s " % words[0] in output, (step, output)
        status, output = stage.deployment.ctl("backup", stage.new_folder())
        assert status == 1 and operation.noun + " has not finished" in output, (step, output)
    else:
        assert stage.data() in (LIVE, expected), step
    if words[0] != "backup" or not (words[1] / "manifest").exists():
        again = stage.spawn(words, relayed=True)
        assert again.wait() == 0, (step, again.log())
    assert stage.data() == expected and operation.check(stage, words, expected) and not stage.is_marked(), step
    return is_marked


def test_restore_at_three_steps(sandbox):
    stage = Stage(sandbox)
    steps = [Step("shard1", "TRANSFER CLAIM", 1), Step("shard1", "FLUSHALL", 1), HALF_WRITTEN]
    assert [kill_and_repeat(stage, OPERATIONS["restore"], step) for step in steps] == [False, True, True]
    stage.deployment.wait_until_check_passes()


@pytest.mark.soak
@pytest.mark.parametrize("name", OPERATIONS)
def test_at_each_step(sandbox, name):
    stage, operation = Stage(sandbox), OPERATIONS[name]
    stage.fill(LIVE)
    stage.relays.begin_run()
    whole = stage.spawn(operation.prepare(stage), relayed=True)
    assert whole.wait() == 0, whole.log()
    steps = stage.relays.steps()
    assert len(steps) >= 3
    marks = [kill_and_repeat(stage, operation, step) for step in steps]
    print("%d steps, %d of which left the data marked" % (len(steps), sum(marks)))
    assert any(marks) == (operation.result(LIVE) != LIVE)
    stage.deployment.order("verify")
    stage.deployment.wait_until_check_passes()


@pytest.mark.soak
@pytest.mark.parametrize("crashing", range(4))
def test_upgrade_at_each_step(sandbox, released, crashing):
    """A rollback and then an upgrade. In each, one server is killed instead of stopped."""
    stage = Stage(sandbox)
    stage.fill(LIVE)
    for program in str(released / "torc-server"), sandbox.server_program:
        for number, server in enumerate(stage.upgrade_order()):
            stage.restart(server, program, crashes=number == crashing)
            stage.deployment.wait_until_check_passes()
            assert stage.data() == LIVE
    stage.deployment.order("verify")
