"""Transfers between accounts on different shards, through the proxy, while processes die and slots move.

Every reader must see the right sum. Each transfer also counts itself, so a lost or repeated one shows too."""
import random
import threading
import time

import pytest

from lib import ROUNDS, TIMEOUT_S, Deployment, ReplyError, wait_until
from lib.moves import slot_of, start_move, wait_for_plan
from lib.scaling import CLUSTER_MODE
from lib.transactions import key_on, multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

GROUPS = ("a", "b", "c")  # "c" always coordinates, "a" always participates, and "b" does both
BALANCE = 1000
TRANSFER_SCRIPT = """
redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]) - ARGV[1])
redis.call('SET', KEYS[2], redis.call('GET', KEYS[2]) + ARGV[1])
return redis.call('INCR', KEYS[3])"""
WITHOUT_EFFECT = ("TRYAGAIN", "CLUSTERDOWN")


class Client(threading.Thread):
    """Repeats step() until it is stopped, and reconnects whenever that is needed."""

    def __init__(self, bank, seed):
        super().__init__(daemon=True)
        self.bank, self.rng = bank, random.Random(seed)
        self.successes, self.wrong, self.errors = 0, [], set()

    def step(self, connection):
        raise NotImplementedError

    def failed(self, may_have_run):
        pass

    def run(self):
        connection = None
        while not self.bank.stopping:
            try:
                connection = connection or self.bank.deployment.proxy.connect()
                self.successes += self.step(connection)
                time.sleep(0.001)
            except (ReplyError, OSError) as error:
                self.errors.add(str(error))
                self.failed(not str(error).startswith(WITHOUT_EFFECT))
                if connection:
                    connection.close()
                connection = None
                time.sleep(0.005)
        if connection:
            connection.close()


class Writer(Client):
    """Its counter must be above the last one that it saw by one, and by at most the transfers with an unknown outcome more."""

    def __init__(self, bank, seed, method):
        super().__init__(bank, seed)
        self.method, self.counter = method, "transfers:%d" % seed
        self.seen = self.uncertain = 0

    def failed(self, may_have_run):
        self.uncertain += may_have_run

    def by_multi(self, connection, source, target, amount):
        return multi(connection, ["DECRBY", source, amount], ["INCRBY", target, amount], ["INCR", self.counter])[2]

    def by_script(self, connection, source, target, amount):
        return connection.run("EVAL", TRANSFER_SCRIPT, 3, source, target, self.counter, amount)

    def by_watch(self, connection, source, target, amount):
        connection.run("WATCH", source, target)
        old = [int(connection.run("GET", key)) for key in (source, target)]
        replies = multi(connection, ["SET", source, old[0] - amount], ["SET", target, old[1] + amount], ["INCR", self.counter])
        return replies and replies[2]

    def by_move(self, connection, source, target, _):
        return multi(connection, ["LMOVE", "coins:{%s}" % source, "coins:{%s}" % target, "LEFT", "RIGHT"], ["INCR", self.counter])[1]

    def step(self, connection):
        value = self.method(self, connection, *self.rng.sample(self.bank.accounts, 2), self.rng.randint(1, 50))
        if value is None:
            return False
        if self.bank.loses_no_write and not self.seen < value <= self.seen + 1 + self.uncertain:
            self.wrong.append("%s went from %d to %d" % (self.counter, self.seen, value))
        self.uncertain -= max(0, value - self.seen - 1)
        self.seen = value
        return True


class Mover(Client):
    """Moves coins by single commands."""

    def step(self, connection):
        name, *words = self.rng.choice([["RENAMENX"], ["LMOVE", "LEFT", "RIGHT"], ["BLMOVE", "LEFT", "RIGHT", 0.01]])
        connection.run(name, *("coins:{%s}" % account for account in self.rng.sample(self.bank.accounts, 2)), *words)
        return True


class Reader(Client):
    def step(self, connection):
        self.wrong += self.bank.audit(connection)
        time.sleep(0.003)
        return True


class Bank:
    """Each account has a balance, and a list of coins in the same slot."""

    def __init__(self, sandbox, rng, replicas=2, acks=1, options=(), movers=0, **settings):
        self.loses_no_write = acks or not replicas
        self.deployment = Deployment(sandbox, dict.fromkeys(GROUPS, 1 + replicas), use_ctl=True, server_options=(*CLUSTER_MODE, *options),
                                     **settings).start(replicate=False)
        for group in GROUPS:
            self.deployment.set_acks(acks, group)
        self.accounts = [key_on(self.deployment, group, "account%d" % i) for group in GROUPS for i in range(3)]
        self.coins = sorted(b"%s/%d" % (account.encode(), i) for account in self.accounts for i in range(2))
        client = self.deployment.proxy.client()
        for account in self.accounts:
            client.set(account, BALANCE)
            client.rpush("coins:{%s}" % account, account + "/0", account + "/1")
        methods = [Writer.by_multi] * 3 + [Writer.by_script, Writer.by_watch, Writer.by_move]
        self.writers = [Writer(self, rng.getrandbits(32), method) for method in methods]
        self.clients = self.writers + [Reader(self, 0), Reader(self, 1)] + [Mover(self, rng.getrandbits(32)) for _ in range(movers)]
        self.stopping = False
        sandbox.on_close(self.request_stop)
        for thread in self.clients:
            thread.start()
        self.wait_for_progress()

    def audit(self, connection):
        """Reads everything in one transaction. Returns what is wrong."""
        balances, *lists = multi(connection, ["MGET", *self.accounts], *(["LRANGE", "coins:{%s}" % a, 0, -1] for a in self.accounts))
        is_right = sum(map(int, balances)) == BALANCE * len(self.accounts) and sorted(sum(lists, [])) == self.coins
        return [] if is_right else [(balances, lists)]

    def wait_for_progress(self):
        before = [client.successes for client in self.clients]

        def advanced():
            assert all(client.is_alive() for client in self.clients)
            assert [client.wrong for client in self.clients if client.wrong] == []
            return all(client.successes >= old + 3 for client, old in zip(self.clients, before))

        wait_until(advanced, "all clients advance")

    def request_stop(self):
        self.stopping = True

    def close(self):
        """Checks the final state, and returns the errors that clients have seen."""
        self.wait_for_progress()
        self.request_stop()
        for client in self.clients:
            client.join(TIMEOUT_S)
            assert not client.is_alive() and client.wrong == []
        wait_until_settled(self.deployment)
        connection = self.deployment.proxy.connect()
        assert self.audit(connection) == []
        for writer in self.writers if self.loses_no_write else ():
            assert writer.seen <= int(connection.run("GET", writer.counter)) <= writer.seen + writer.uncertain
        errors = {error for client in self.clients for error in client.errors}
        assert not [error for error in errors if error.startswith(("CROSSSLOT", "MOVED"))]
        return errors

    def kill_primaries(self, *groups):
        victims = [self.deployment.primary(group) for group in groups]
        for victim in victims:
            victim.kill()
        for victim in victims:
            self.deployment.wait_for_failover(victim)
        self.wait_for_progress()
        self.deployment.recover()

    def crash(self, nodes):
        """They end at one moment, and start again at once."""
        for node in nodes:
            node.pause()
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start_listening()
        self.wait_for_progress()
        self.deployment.wait_until_healthy()

    def start_moving(self, rng):
        """Moves the slot of some account to a group that does not have it."""
        account, target = rng.choice(self.accounts), rng.choice(GROUPS)
        bounds = [piece.split("-") for piece in self.deployment.record().slots[target].split(",")]
        if any(int(piece[0]) <= slot_of(account) <= int(piece[-1]) for piece in bounds):
            self.start_moving(rng)
        else:
            start_move(self.deployment, target, str(slot_of(account)))


def test_primaries_and_the_proxy_die(sandbox, rng):
    bank = Bank(sandbox, rng)
    for _ in range(ROUNDS):
        for groups in ("c", "a", "b", "ac"):
            bank.kill_primaries(*groups)
        bank.deployment.proxy.kill()
        bank.deployment.proxy.start()
        bank.wait_for_progress()
    bank.close()


def test_replaced_primaries_wake_up(sandbox, rng):
    """A stalled primary still has its connections and its transactions when it runs again."""
    bank = Bank(sandbox, rng)
    for group in GROUPS * ROUNDS:
        old = bank.deployment.primary(group)
        with old.paused():
            wait_until(lambda: bank.deployment.primary(group) is not old, "the stalled primary is replaced")
        bank.wait_for_progress()
        bank.deployment.wait_until_healthy()
    bank.close()


def test_planned_handovers(sandbox, rng):
    """No outcome is unknown."""
    bank = Bank(sandbox, rng, tolerant=True)
    for group in GROUPS * 2 * ROUNDS:
        bank.deployment.hand_over(group)
        bank.wait_for_progress()
        bank.deployment.wait_until_healthy()
    assert [error for error in bank.close() if not error.startswith("TRYAGAIN")] == []


def test_slots_move(sandbox, rng):
    """No outcome is unknown."""
    bank = Bank(sandbox, rng, tolerant=True)
    for _ in range(6 * ROUNDS):
        bank.start_moving(rng)
        wait_for_plan(bank.deployment)
        bank.wait_for_progress()
    assert [error for error in bank.close() if not error.startswith("TRYAGAIN")] == []


def test_primaries_die_while_slots_move(sandbox, rng):
    bank = Bank(sandbox, rng)
    for group in GROUPS * ROUNDS:
        bank.start_moving(rng)
        time.sleep(rng.uniform(0, 0.1))  # chooses the step of the move
        bank.kill_primaries(group)
        wait_for_plan(bank.deployment)
    bank.close()


@pytest.mark.parametrize("replicas", [0, 1])
def test_any_process_or_all_crash_with_the_defaults_of_a_new_deployment(sandbox, rng, replicas):
    """With an append-only file, automatic moves take the same steps as these."""
    bank = Bank(sandbox, rng, replicas, acks=0, options=("--appendonly", "yes"), movers=2, tolerant=True)
    deployment = bank.deployment
    everything = [*deployment.servers, *deployment.sentinels, deployment.proxy]
    for victim in (*GROUPS, "any", "all", "all") * ROUNDS:
        nodes = {"any": [rng.choice(everything)], "all": rng.sample(everything, len(everything))}.get(victim) or [deployment.primary(victim)]
        bank.start_moving(rng)
        time.sleep(rng.uniform(0, 0.1))  # chooses the step of the move
        bank.crash(nodes)
        wait_for_plan(deployment)
    bank.close()
