"""The cases of the paths between shards."""
import pytest

from matrix import plan
from matrix.paths import shards

pytestmark = pytest.mark.fixed_slots


@plan.parametrize(shards)
def test_all_rows_arrive(sandbox, rng, cell):
    cell.run(sandbox, rng)
