"""The proxy is one server."""
import pytest

from laws import delays, planted
from laws.ledger import Ledger
from laws.proxy import BARRIERS, ProxyLaw
from laws.subjects import choose
from lib import Connection
from lib.nodes import TRANSPORT_OPTIONS
from lib.shards import assert_shards_were_crossed, start_shards

pytestmark = pytest.mark.fixed_slots


def test_the_proxy_is_one_server(sandbox, rng):
    ledger = Ledger.of("proxy")
    law = ProxyLaw(sandbox, ledger)
    ledger.audit(law.examine, choose("proxy", rng, 0.2 if TRANSPORT_OPTIONS else 1))  # the run over TCP is a second one
    assert_shards_were_crossed(law.deployment)


@pytest.mark.parametrize("share", [pytest.param(0.2, id="share"), pytest.param(1, id="whole", marks=pytest.mark.soak)])
def test_while_slots_move(sandbox, rng, share):
    ledger = Ledger.of("proxy")
    law = ProxyLaw(sandbox, ledger)
    counts = [law.run_while_slots_move(subject, rng) for subject in choose("proxy", rng, share)]
    print("steps during each move:", counts)
    ledger.check([])
    assert any(counts), "no request met a move"


def test_while_a_shard_is_late(sandbox):
    ledger = Ledger.of("proxy")
    delays.examine(sandbox.server(), start_shards(sandbox, 3), ledger)
    ledger.check([delays.SUBJECT])


@pytest.mark.soak
def test_planted_differences_are_found(sandbox, monkeypatch):
    """A wrong reply, a wrong write with the right reply, a lost invalidation and a lost event."""
    ledger = Ledger()
    law = ProxyLaw(sandbox, ledger)
    client, mistakes = law.sides[1].client, {b"LLEN": b"EXISTS", b"LPUSHX": b"RPUSHX"}
    ask, run = client.ask, Connection.run

    def run_without_tracking(connection, *words):
        return run(connection, *(("EXISTS", *BARRIERS) if connection is law.sides[1].cache else words))

    monkeypatch.setattr(client, "ask", lambda db, commands: ask(db, [(mistakes.get(name, name), *rest) for name, *rest in commands]))
    law.examine(planted.only("list", "LLEN", "LPUSHX", "LINDEX"))
    with monkeypatch.context() as patch:
        patch.setattr(Connection, "run", run_without_tracking)
        law.examine(planted.only("hash", "HINCRBY"))
    for server in law.deployment.servers:
        server.client().config_set("notify-keyspace-events", "K$")
    law.examine(planted.only("list", "LSET"))
    found = {(case.command, evidence.partition(":")[0]) for case, evidence in ledger.found.items() if case.form == "plain"}
    assert found == {("LLEN", "replies"), ("LPUSHX", "data"), ("HINCRBY", "invalidated"), ("LSET", "events")}
