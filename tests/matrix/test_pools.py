"""The cases of the paths in a pool with copies."""
from matrix import plan
from matrix.paths import pools


@plan.parametrize(pools)
def test_all_rows_arrive(sandbox, rng, cell):
    cell.run(sandbox, rng)
