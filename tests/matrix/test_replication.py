"""The cases of the paths from a primary to its replica."""
from matrix import plan
from matrix.paths import replication


@plan.parametrize(replication)
def test_all_rows_arrive(sandbox, rng, cell):
    cell.run(sandbox, rng)
