"""The plan covers every pair that can occur. A case that is known to fail covers only the pair of its fault."""
import itertools
import random

import pytest

from lib import ROOT
from matrix import plan, registry
from matrix.case import Case, Condition

pytestmark = pytest.mark.quick


def test_every_pair_occurs(sandbox):
    rows = [row.name for row in registry.find_rows(registry.is_debug(sandbox.build))]
    covered = set()
    for cell in plan.CELLS:
        data = Case(sandbox, random.Random(), cell.conditions).new_dataset()
        names = set() if cell.fault else {key.row.name for key in data.active}
        covered |= set(map(frozenset, itertools.combinations([cell.path, *cell.conditions], 2)))
        covered |= set(map(frozenset, itertools.product(names, [cell.path, *cell.conditions])))
    wanted = set(map(frozenset, itertools.chain(
        itertools.product(rows, [*plan.PATHS, *Condition]), itertools.product(plan.PATHS, Condition),
        itertools.combinations(Condition, 2))))
    assert wanted - covered == set(plan.IMPOSSIBLE)


def test_every_path_is_run_by_a_test_file():
    for path in plan.PATHS:
        assert (ROOT / "tests" / "matrix" / ("test_%s.py" % path.__module__.rsplit(".", 1)[1])).exists()


@pytest.mark.parametrize("folder", registry.type_folders(True), ids=lambda folder: folder.name)
def test_rows_keep_the_rules_of_a_model(folder, rng):
    """Otherwise a case would prove less than it seems to."""
    rows = registry.rows_of(folder)
    assert rows and len({row.name for row in rows}) == len(rows)
    for row in rows:
        value = row.make(rng)
        assert value.create(b"key") and value.reads(b"key")
        before = repr(value.contents())
        assert value.change(b"key", rng) and repr(value.contents()) != before, row.name
