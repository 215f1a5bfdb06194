"""The cases of the paths between shards."""
from matrix import plan
from matrix.paths import shards


@plan.parametrize(shards)
def test_all_rows_arrive(sandbox, rng, cell):
    cell.run(sandbox, rng)
