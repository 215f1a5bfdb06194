"""Money moves between accounts on different shards, under faults and changes. Every moment must show a state that the bank had."""
import random
import struct
import threading
import time
from dataclasses import dataclass

import pytest

from lib import ROOT, Deployment, wait_until
from lib.history import HISTORY, rewrite, strings_as_of, wait_for_history
from lib.moves import start_move, wait_for_plan
from lib.scaling import CLUSTER_MODE, new_shard, slot_ranges

pytestmark = pytest.mark.fixed_slots

ACCOUNTS = ["bank%d:%d" % (i % 2, i) for i in range(40)]
TRANSFER = "redis.call('DECRBY', KEYS[1], ARGV[1]) redis.call('INCRBY', KEYS[2], ARGV[1]) return redis.call('INCR', KEYS[3])"


@dataclass
class Transfer:
    source: str
    target: str
    amount: int
    begun: float
    acknowledged: float = 0


class Teller(threading.Thread):
    """Its key counts its transfers, so a backup tells which of them it has."""

    def __init__(self, deployment, number, seed):
        super().__init__(daemon=True)
        self.client, self.key, self.rng = deployment.proxy.client(), "teller:%d" % number, random.Random(seed)
        self.transfers, self.stops, self.error = [], threading.Event(), None

    def run(self):
        try:
            while not self.stops.wait(0.01):
                t = Transfer(*self.rng.sample(ACCOUNTS, 2), self.rng.randrange(1, 1000), time.time())
                if self.rng.random() < 0.5:
                    number = self.client.eval(TRANSFER, 3, t.source, t.target, self.key, t.amount)
                else:
                    number = self.client.pipeline().decrby(t.source, t.amount).incrby(t.target, t.amount).incr(self.key).execute()[2]
                t.acknowledged = time.time()
                self.transfers.append(t)
                assert number == len(self.transfers)
        except Exception as error:  # pylint: disable=broad-except
            self.error = error


class Bank:
    def __init__(self, sandbox, rng, skew_s):
        self.sandbox, self.rng, self.skew_s, self.pins = sandbox, rng, skew_s, set()
        self.library = sandbox.preload_library(ROOT / "tests/failover/clock.c")
        self.deployment = Deployment(sandbox, dict.fromkeys(("one", "two", "three"), 3), use_ctl=True, tolerant=True,
                                     server_options=CLUSTER_MODE + HISTORY)
        for server in self.deployment.servers:
            server.env = self.shifted_clock()
        self.deployment.start(replicate=False)
        for group in self.deployment.groups:
            self.deployment.set_acks(1, group)
        self.deployment.proxy.client().mset(dict.fromkeys(ACCOUNTS, 0))
        wait_for_history(*self.deployment.servers)

    def shifted_clock(self):
        shift_s = self.rng.randint(-self.skew_s, self.skew_s)
        path = self.sandbox.folder / ("clock%d" % shift_s)
        if not path.exists():
            path.write_bytes(struct.pack("q", shift_s))
        return {"LD_PRELOAD": self.library, "TORC_TEST_CLOCK": str(path)}

    def any_group(self):
        return self.rng.choice(sorted(self.deployment.groups))

    def crash(self):
        group = self.any_group()
        primary = self.deployment.primary(group)
        self.deployment.set_down_after(1000, group)
        primary.kill()
        self.deployment.wait_for_failover(primary)
        self.deployment.set_down_after(10000, group)
        self.deployment.recover()

    def hand_over(self):
        self.deployment.hand_over(self.any_group())

    def restart(self):
        self.rng.choice(self.deployment.replicas(self.any_group())).restart()

    def lose_folder(self):
        """Of one shard only, whose other members keep theirs."""
        server = self.deployment.groups["one"][2]
        if server is not self.deployment.primary("one"):
            server.kill()
            server.wipe()
            self.deployment.recover()

    def rewrite(self):
        rewrite(*self.rng.sample(self.deployment.servers, 4))

    def move(self):
        source, target = self.rng.sample(sorted(self.deployment.groups), 2)
        slots = max(slot_ranges(self.deployment)[source], key=len)
        start_move(self.deployment, target, "%d-%d" % (slots[0], slots[len(slots) // 2]))
        wait_for_plan(self.deployment)

    def change_pin(self):
        pin = "bank%d:*" % self.rng.randrange(2)
        self.deployment.order("unpin" if pin in self.pins else "pin", pin, "--max-wait", "20")
        self.pins ^= {pin}

    def add_shard(self):
        self.deployment.order("add-shard", new_shard(self.deployment, "four", 3, HISTORY, env=self.shifted_clock()))
        self.deployment.set_acks(1, "four")


def check_moment(data, tellers, moment, skew_s):
    expected = dict.fromkeys(ACCOUNTS, 0)
    for teller in tellers:
        count = int(data.pop(teller.key, 0))
        assert all(t.begun < moment + skew_s for t in teller.transfers[:count])
        assert all(t.acknowledged >= moment - skew_s for t in teller.transfers[count:])
        for t in teller.transfers[:count]:
            expected[t.source] -= t.amount
            expected[t.target] += t.amount
    assert data == {account: str(balance) for account, balance in expected.items()}


@pytest.mark.parametrize("skew_s", [0, 3])
def test_every_moment_is_one_cut(sandbox, rng, skew_s):
    """With equal clocks a moment is exact. Otherwise it is off by at most the shift of one clock, and still has whole transfers."""
    bank, target = Bank(sandbox, rng, skew_s), sandbox.server()
    first = int(time.time()) + skew_s + 1
    tellers = [Teller(bank.deployment, number, rng.random()) for number in range(3)]
    for teller in tellers:
        teller.start()
    steps = [bank.add_shard, bank.lose_folder, *[bank.crash, bank.hand_over, bank.restart] * 2, *[bank.move, bank.change_pin, bank.rewrite] * 4]
    rng.shuffle(steps)
    for step in steps:
        begun = time.time()
        step()
        bank.deployment.wait_until_healthy()
        wait_until(lambda t=begun: time.time() > t + 2.6, "a few moments have passed")
    wait_until(lambda: time.time() > first + 50, "there are enough moments")
    for teller in tellers:
        teller.stops.set()
        teller.join()
        assert teller.error is None and len(teller.transfers) > 100
    for moment in rng.sample(range(first, int(time.time())), 50):
        check_moment(strings_as_of(sandbox, bank.deployment, moment, target), tellers, moment, skew_s)
    bank.deployment.wait_until_check_passes()
