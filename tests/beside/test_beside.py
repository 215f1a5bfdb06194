"""With default settings, Torc is never worse than one Redis. See README.md."""
import itertools
import random

import pytest

from beside.judge import CASES, SERVER_COLUMNS, Case, check, perform, violations
from beside.known import KNOWN
from beside.targets import Target, one_server
from lib import ROUNDS

TRIES = 30  # for a known violation to show itself, since some depend on timing


def share(seed):
    """Each round has every condition once, and every work and target at least once."""
    rng = random.Random(seed)
    cases = set()
    for _ in range(ROUNDS):
        columns = [itertools.cycle(rng.sample(column, len(column))) for column in SERVER_COLUMNS]
        cases.update(itertools.islice(map(Case, *columns), max(map(len, SERVER_COLUMNS))))
    return cases


def all_pairs(seed):
    """A third of the cases, with every pair of a work, a condition and a target."""
    rng = random.Random(seed)
    works, conditions, targets = (rng.sample(column, len(column)) for column in SERVER_COLUMNS)
    return {Case(work, condition, targets[(i + j) % len(targets)]) for i, work in enumerate(works) for j, condition in enumerate(conditions)}


def pytest_generate_tests(metafunc):
    if "case" in metafunc.fixturenames:
        quick, pairs = share(metafunc.config.option.seed), all_pairs(metafunc.config.option.seed)
        metafunc.parametrize("case", [
            pytest.param(case, id=str(case), marks=[pytest.mark.quick] * (case in quick) + [pytest.mark.soak] * (case not in pairs))
            for case in CASES])


def test_case(sandbox, redis_server, case, seed):
    check(sandbox, redis_server, case, seed)


def test_known_violations_still_occur(sandbox, redis_server, seed):
    def occurs(entry):
        cases = itertools.cycle(filter(entry.matches, CASES))
        return any(entry.judgement in dict(violations(sandbox, redis_server, case, f"{seed}/{i}")) for i, case in zip(range(TRIES), cases))

    assert not [entry for entry in KNOWN if not occurs(entry)], "these no longer occur, so remove them from known.txt"


@pytest.mark.soak
def test_a_lost_save_is_noticed(sandbox, redis_server, seed, monkeypatch):
    monkeypatch.setattr(Target, "save", lambda target: None)
    assert "loss" in dict(perform(sandbox, one_server, redis_server, Case("sessions", "crash", "server"), seed).violations)
