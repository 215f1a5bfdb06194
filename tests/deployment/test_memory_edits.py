"""Without --shrink, no edit of a machine's memory evicts a key, at once or after a restart."""
import pytest

from deployment.test_lending import MB, TOTAL, deploy, fill, infos
from deployment.test_ready import edit, is_ready
from lib import wait_until

TOO_SMALL = {"more shards": {"shards": 6}, "replicas": {"replicas": 1}, "less memory": {"memory": 45 * MB},
             "the share as maxmemory": {"maxmemory": TOTAL // 3}, "a higher maxmemory": {"maxmemory": TOTAL // 2}}


def has_stored_loan(machine):
    ledgers = [path.read_text().split() for path in machine.folder.glob("*/torc.memory")]
    return len(ledgers) == 3 and all(max(map(int, words[3::4])) > 0.65 * TOTAL for words in ledgers)


@pytest.mark.parametrize("change", TOO_SMALL.values(), ids=TOO_SMALL)
def test_too_little_memory_needs_shrink(sandbox, change):
    d, machine = deploy(sandbox, "allkeys-lru")
    fill(machine, "b", 0.7)
    members = machine.client().zcard("b")
    wait_until(lambda: has_stored_loan(machine), "the loan is stored")
    if "maxmemory" in change:
        del d.settings["memory"]
        change = {"options": {**d.settings["options"], **change}}
    edit(d, **change)
    for _ in range(2):
        result = machine.ctl("--yes", "apply", check=False)
        assert result.returncode and "--shrink" in result.stdout, result.stdout
        machine.ctl("down")
        assert not is_ready(machine.up())
    fill(machine, "b", 0.02, as_keys=True)
    assert machine.client().zcard("b") == members


def test_a_shared_maxmemory_does_not_come_back(sandbox):
    d, machine = deploy(sandbox)
    machine.ctl("config", "set", "maxmemory", "12mb")
    edit(d, memory=2 * TOTAL, shards=4)
    assert "shared option" not in machine.ctl("--yes", "apply").stdout
    machine.ctl("down")
    assert is_ready(machine.up())
    assert [info["maxmemory"] for info in infos(machine)] == [TOTAL // 2] * 4
