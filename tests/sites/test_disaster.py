"""Two sites under transfers across shards: a drill, a switch and back, a disaster, a takeover and the old site's return."""
import concurrent.futures
import contextlib
import dataclasses
import itertools
import os
import pathlib
import random
import shutil
import threading
import time

import pytest
from lib import wait_until
from lib.repair import wait_until_caught_up
from lib.takeover import TwoSites, findings
from lib.transactions import key_on, multi

pytestmark = pytest.mark.fixed_slots

CLIENTS = 3
OLD_KEYS, OLD_KEY_BYTES = 9000, 1000


@dataclasses.dataclass
class Transfer:
    number: int
    amounts: dict  # by group
    acknowledged_ms: float


class Bank:
    """Each shard has an account. A transfer changes two balances, and leaves a receipt with its amount beside each."""

    def __init__(self, deployment):
        self.balances = {group: key_on(deployment, group, "balance") for group in deployment.groups}
        self.transfers, self.numbers, self.clients = [], itertools.count(), []

    def receipt(self, group, number):
        return "{%s}%d" % (self.balances[group], number)

    def pay(self, connection, stop):
        while not stop.wait(0.03):
            number = next(self.numbers)
            rng = random.Random(number)
            amount = rng.randint(1, 1000)
            amounts = dict(zip(rng.sample(list(self.balances), 2), (amount, -amount)))
            replies = multi(connection, *(("INCRBY", key, change) for group, change in amounts.items()
                                          for key in (self.receipt(group, number), self.balances[group])))
            assert replies[::2] == [amount, -amount]
            self.transfers.append(Transfer(number, amounts, time.time() * 1000))

    @contextlib.contextmanager
    def load(self, proxy):
        """Any error of a client fails the test."""
        stop = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            self.clients = [pool.submit(self.pay, proxy.connect(), stop) for _ in range(CLIENTS)]
            try:
                self.wait_for_progress()
                yield
                self.wait_for_progress()
            finally:
                stop.set()
            for client in self.clients:
                client.result()

    def wait_for_progress(self):
        goal = len(self.transfers) + 25
        wait_until(lambda: len(self.transfers) >= goal or any(client.done() for client in self.clients), "the transfers go on")

    def missing(self, client, group):
        """The transfers that the account lacks. Its balance must be the sum of the others."""
        own = [transfer for transfer in self.transfers if group in transfer.amounts]
        balance, *receipts = client.mget([self.balances[group], *(self.receipt(group, transfer.number) for transfer in own)])
        assert int(balance) == sum(transfer.amounts[group] for transfer, receipt in zip(own, receipts) if receipt)
        return [transfer for transfer, receipt in zip(own, receipts) if not receipt]


def check_takeover(bank, client, printed):
    """Nothing is lost from before the announced times, and exactly the half transfers are named."""
    bounds = {event["group"]: event["complete_until_ms"] for event in printed if event["event"] == "possible_loss"}
    missing = {group: bank.missing(client, group) for group in bank.balances}
    for group, lost in missing.items():
        first_lost_ms = min(transfer.acknowledged_ms for transfer in lost)
        assert bounds[group] <= first_lost_ms < bounds[group] + 10000
    half = [transfer for transfer in bank.transfers if sum(transfer in missing[group] for group in transfer.amounts) == 1]
    named = {key for _, keys in findings(printed) for key in keys} - set(bank.balances.values())
    assert half and named == {bank.receipt(group, transfer.number) for transfer in half for group in transfer.amounts}
    assert sum(map(int, client.mget(bank.balances.values()))) == sum(int(value or 0) for value in client.mget(named))
    print("%d transfers, %d parts lost, %d half and named" % (len(bank.transfers), sum(map(len, missing.values())), len(half)))


def check_return(sandbox, pair, bank):
    """Each old primary has kept every transfer in a file that `check` names, and now equals the new primary."""
    for group, old in pair.main.items():
        path = wait_until(lambda old=old: old.info("replication").get("discarded_last_file"), "the diverged data is saved")
        wait_until(lambda path=path: path in pair.deployment.ctl("check").output, "check names the file")
        reader = sandbox.server(start=False)
        shutil.copy(path, reader.folder / "dump.rdb")
        reader.start()
        assert bank.missing(reader.client(), group) == []
    assert "could take over" in pair.deployment.order("drill")


@pytest.mark.parametrize("is_alive", [True, pytest.param(False, marks=pytest.mark.soak)], ids=["cut off", "crashed"])
def test_switch_disaster_takeover_and_return(sandbox, sites, is_alive):
    pair = TwoSites(sites, server_options=["--appendonly", "no" if is_alive else "yes"])
    deployment, bank = pair.deployment, Bank(pair.deployment)
    for first in range(0, OLD_KEYS, 100):
        deployment.proxy.client().mset({"{old%d}%d" % (first, i): os.urandom(OLD_KEY_BYTES) for i in range(100)})
    pair.catch_up(*pair.main)
    sites.shape(round_trip_ms=80)

    with bank.load(deployment.proxy):
        for site in ("us", "eu"):
            deployment.wait_until_healthy()
            deployment.order("drill")
            deployment.order("switch", site)
            assert {deployment.primary_site(group) for group in pair.main} == {site}
            bank.wait_for_progress()
    assert not any(bank.missing(deployment.proxy.client(), group) for group in pair.main)
    wait_until(lambda: "No transaction is stuck." in deployment.ctl("transactions").output, "the audit has found nothing")

    with bank.load(deployment.proxy):
        for group in ("shard1", "shard3"):
            pair.stall(group)
            bank.wait_for_progress()
        sites.cut("eu")
    pair.end_stalls()
    if not is_alive:
        pair.destroy_main_site()
    printed = pair.take_over()
    check_takeover(bank, deployment.proxy.client(), printed)

    sent_before = sites.link("us", "eu").bytes
    for node in deployment.nodes_at("eu"):
        if not node.is_running():
            node.start()
    sites.heal()
    for group, new in pair.copies.items():
        wait_until(lambda group=group, new=new: pair.main[group].follows(new), "the old primary follows the new one")
        wait_until_caught_up(new, pair.main[group])
        assert new.info("stats")["sync_catch_up"] == 1
    sent = sites.link("us", "eu").bytes - sent_before
    print("the return took %d bytes, for %d of data" % (sent, OLD_KEYS * OLD_KEY_BYTES))
    assert sent < OLD_KEYS * OLD_KEY_BYTES / 3
    check_return(sandbox, pair, bank)


def test_every_server_of_a_live_old_site_keeps_its_later_writes(sites):
    """With two servers at each site, `acks 1` and a password. The old site takes a write after the takeover."""
    pair = TwoSites(sites, ("shard1",), "eu eu us us", server_password="secret", sentinel_password="secret")
    deployment, old_proxy = pair.deployment, pair.deployment.proxy
    deployment.set_acks(1, "shard1")
    deployment.order("drill")
    sites.cut("eu")
    assert findings(pair.take_over()) == []
    old_proxy.client().set("late", "diverged")
    sites.heal()
    for old in deployment.servers[:2]:
        path = wait_until(lambda old=old: old.info("replication").get("discarded_last_file"), "the diverged data is saved")
        assert b"diverged" in pathlib.Path(path).read_bytes()
    deployment.wait_until_healthy()
    deployment.order("drill")
    assert deployment.proxy.client().get("late") is None
