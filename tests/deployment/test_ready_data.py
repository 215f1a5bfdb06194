"""`up` does not say Ready while the data is incomplete or too large."""
from deployment.test_lending import TOTAL, deploy, fill
from deployment.test_ready import edit, is_ready


def test_a_restart_names_what_is_wrong_with_the_data(sandbox):
    d, machine = deploy(sandbox)
    fill(machine, "b", 0.5)
    server = machine.client(min(int(name.split("-")[1]) for name in machine.pids() if name.startswith("server")))
    server.execute_command("TRANSFER", "MARK", "restore", "torc-ctl restore monday")
    machine.ctl("down")
    output = machine.up()
    assert not is_ready(output) and "a restore was interrupted" in output
    machine.ctl("--yes", "abandon")
    assert is_ready(machine.up())

    edit(d, memory=TOTAL // 2)
    machine.ctl("--yes", "apply", "--shrink", check=False)
    machine.ctl("down")
    output = machine.ctl("up", "--detach", "--timeout", "30", check=False).stdout
    assert not is_ready(output) and "writes" in output
    edit(d, memory=2 * TOTAL)
    machine.ctl("down")
    assert is_ready(machine.up())
