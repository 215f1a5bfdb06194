"""A read harms nothing."""
import pytest

from laws import planted
from laws.ledger import Ledger
from laws.reads import ReadsLaw
from laws.subjects import choose

pytestmark = pytest.mark.fixed_slots


def test_a_read_harms_nothing(sandbox, rng):
    ledger = Ledger.of("reads")
    ledger.audit(ReadsLaw(sandbox, ledger).examine, choose("reads", rng, 1))


@pytest.mark.soak
def test_a_planted_copy_that_stays_is_found(sandbox, monkeypatch):
    """One copy fits, and those of a crowd do not."""
    planted.implement(monkeypatch, "laws.reads", b"HLEN",
                      "redis.call('COPY', KEYS[1], redis.call('INCR', 'copies')) return redis.call('HLEN', KEYS[1])")
    ledger = Ledger()
    ReadsLaw(sandbox, ledger).examine(planted.only("hash", "HLEN", "HGET"))
    assert list(ledger.found) == [("hash", "crowd", "HLEN")]


@pytest.mark.soak
def test_a_planted_peak_of_memory_is_found(sandbox, monkeypatch):
    """The memory is free again before the next write, so only the peak shows it."""
    planted.implement(monkeypatch, "laws.reads", b"HLEN",
                      "redis.call('SETRANGE', 'peak', 64e6, 'x') redis.call('BITOP', 'NOT', 'peak', 'peak') "
                      "return redis.call('DEL', 'peak')")
    ledger = Ledger()
    ReadsLaw(sandbox, ledger).examine(planted.only("hash", "HLEN"))
    assert ledger.found["hash", "alone", "HLEN"].startswith("a server took")
