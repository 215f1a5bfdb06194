"""The cases of the paths through a server's own files."""
from matrix import plan
from matrix.paths import files


@plan.parametrize(files)
def test_all_rows_arrive(sandbox, rng, cell):
    cell.run(sandbox, rng)
