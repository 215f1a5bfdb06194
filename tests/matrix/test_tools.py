"""The cases of the paths through torc-ctl."""
from matrix import plan
from matrix.paths import tools


@plan.parametrize(tools)
def test_all_rows_arrive(sandbox, rng, cell):
    cell.run(sandbox, rng)
