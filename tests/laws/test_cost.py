"""Cost follows the work."""
import pytest

from laws import forms, planted
from laws.cost import CostLaw
from laws.ledger import Ledger
from laws.subjects import choose
from matrix.registry import is_debug

pytestmark = [pytest.mark.fixed_slots, pytest.mark.no_save_points]  # a snapshot would add its instructions to those of a command


def test_cost_follows_the_work(sandbox, rng):
    if not is_debug(sandbox.build):
        pytest.skip("the known violations are those of the debug build")
    ledger = Ledger.of("cost")
    ledger.audit(CostLaw(sandbox, ledger).examine, choose("cost", rng, 1))


@pytest.mark.soak
def test_a_planted_walk_and_a_planted_refusal_are_found(sandbox, monkeypatch):
    planted.implement(monkeypatch, "matrix.client", b"HLEN", "return #redis.call('HKEYS', KEYS[1])")
    monkeypatch.setattr(forms, "SCRIPT", b"assert(ARGV[2] ~= 'HGET') " + forms.SCRIPT)
    ledger = Ledger()
    CostLaw(sandbox, ledger).grow_data(planted.only("hash", "HLEN", "HGET", "HKEYS"), with_shards=False)
    assert set(ledger.found) == {("hash", "plain", "HLEN"), ("hash", "script-refused", "HGET")}
