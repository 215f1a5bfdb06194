"""Applications cannot tell that values are on disk."""
import pytest

from laws.ledger import Ledger
from laws.proxy import OPTIONS, Comparison, ProxyLaw
from laws.reads import ReadsLaw
from laws.subjects import choose
from lib.cold import ALL_COLD, fetched_values
from lib.shards import assert_shards_were_crossed

pytestmark = [pytest.mark.fixed_slots,
              pytest.mark.parametrize("share", [pytest.param(0.2, id="share"), pytest.param(1, id="whole", marks=pytest.mark.soak)])]


def test_a_cold_server_equals_a_warm_one(sandbox, rng, share):
    ledger, subjects, server = Ledger(), choose("proxy", rng, share), sandbox.server(*OPTIONS, env=ALL_COLD)
    ledger.audit(Comparison(sandbox, ledger, server).examine, subjects)
    assert fetched_values([server]) > sum(len(subject.rows) for subject in subjects)


def test_cold_shards_equal_a_warm_server(sandbox, rng, share):
    """Also while their slots move."""
    ledger, subjects = Ledger.of("proxy"), choose("proxy", rng, share)
    law = ProxyLaw(sandbox, ledger, ALL_COLD)
    ledger.audit(law.examine, subjects)
    counts = [law.run_while_slots_move(subject, rng) for subject in subjects]
    ledger.check([])
    assert any(counts), "no request met a move"
    assert_shards_were_crossed(law.deployment)
    assert fetched_values(law.deployment.servers) > sum(len(subject.rows) for subject in subjects)


def test_a_cold_read_harms_nothing(sandbox, rng, share):
    """The data is smaller than that of the known violations, so these need not occur."""
    law = ReadsLaw(sandbox, Ledger.of("reads"), is_cold=True)
    for subject in choose("reads", rng, share):
        law.examine(subject)
    law.ledger.check([])
    assert law.fetched
