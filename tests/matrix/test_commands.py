"""The cases of the paths on which a client carries the data."""
from matrix import plan
from matrix.paths import commands


@plan.parametrize(commands)
def test_all_rows_arrive(sandbox, rng, cell):
    cell.run(sandbox, rng)
