"""A case of the plan finds each bug of planted/planted.c."""
import pytest

from matrix import plan, registry
from matrix.case import Case
from matrix.client import Fault
from matrix.paths import commands, files

pytestmark = pytest.mark.soak

# The path and a condition of the case that must find it, and its message.
BUGS = {
    "skips-compression": (commands.dump_restore, plan.COMPRESSED, "the data does not fit"),
    "skips-feed": (files.aof_rewrite_rdb, plan.FULL, "the change feed of .* is wrong: .*key 'm:"),
    "drops-ttl": (files.snapshot, plan.FULL, "has the deadline -1 instead of"),
}


@pytest.mark.parametrize("bug", BUGS)
def test_a_planted_bug_is_found(sandbox, rng, bug):
    if not registry.is_debug(sandbox.build):
        pytest.skip("bugs are planted only in a debug build")
    path, condition, message = BUGS[bug]
    cell = next(cell for cell in plan.CELLS if cell.path is path and condition in cell.conditions)
    case = Case(sandbox, rng, cell.conditions, sandbox.program("torc-server-planted"), {"TORC_PLANTED": bug})
    with pytest.raises(Fault, match=message):
        case.run(path)
