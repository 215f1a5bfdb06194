"""FLUSHDB, FLUSHALL and SWAPDB take one moment on all shards. The shard c coordinates them, and asks a first."""
import concurrent.futures
import threading

import pytest

from lib import Deployment, ReplyError, wait_until
from lib.moves import plan_status, slot_of, start_move, wait_for_plan
from lib.resp import replies
from lib.scaling import CLUSTER_MODE
from lib.transactions import count, key_on, multi, send_multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

GROUPS = ("a", "b", "c")
SWAP = ("SWAPDB", 0, 1)
OLD, SWAPPED, EMPTY = [b"old"] * 3, [b"other"] * 3, [None] * 3
ALWAYS = ("--appendonly", "yes", "--appendfsync", "always")


class Shards:
    """Each shard has a key that is "old" in database 0, and "other" in database 1."""

    def __init__(self, sandbox, members=1, options=(), older=None):
        self.deployment = Deployment(sandbox, dict.fromkeys(GROUPS, members), use_ctl=True, tolerant=True,
                                     server_options=[*CLUSTER_MODE, "--enable-debug-command", "yes", *options])
        for (group, member), program in (older or {}).items():
            self.deployment.groups[group][member].program = program
        self.deployment.start(replicate=False)
        self.connect = self.deployment.proxy.connect
        self.keys = [key_on(self.deployment, group) for group in GROUPS]
        self.a, self.b, self.c = (self.deployment.primary(group) for group in GROUPS)
        self.fill()

    def fill(self):
        replies(self.connect(), [words for db, value in enumerate(("old", "other"))
                                 for words in (("SELECT", db), *(("SET", key, value) for key in self.keys))])

    def values(self):
        return self.connect().run("MGET", *self.keys)

    def stored(self, shard):
        return self.deployment.primary(GROUPS[shard]).connect().run("GET", self.keys[shard])

    def begin_long_command(self, group):
        """Returns a function that ends it. A transaction waits for it without a limit."""
        server, key = self.deployment.primary(group), "{%s}set" % self.keys[GROUPS.index(group)]
        union = server.connect()
        union.run("SADD", key, *range(600))
        server.run("DEBUG", "SLICES", "PAUSE")
        union.send("SUNIONSTORE", key + "2", key)
        wait_until(lambda: "waiting_for_hold" in server.info("clients"), "the union has begun")
        return lambda: (server.run("DEBUG", "SLICES", "LONG"), union.read())

    def pass_probe(self, command):
        """The probe has passed a and b, and waits at c. Returns the client, and a function that lets c go on."""
        before = {server: count(server, "transaction_prepares") for server in (self.a, self.b)}
        client, release_b = self.connect(), self.begin_long_command("b")
        client.send(*command)
        wait_until(lambda: count(self.a, "transaction_prepares") > before[self.a], "the probe has passed a")
        release_c = self.begin_long_command("c")
        release_b()
        wait_until(lambda: count(self.b, "transaction_prepares") > before[self.b], "the probe has passed b")
        return client, release_c

    def failures(self):
        return count(self.c, "transactions_failed")

    def hold_before_commit(self, *command):
        """Only a has its lock, until the attempt fails two seconds later. Returns the client, and a function that lets b go on."""
        (client, release_c), failures = self.pass_probe(command), self.failures()
        self.b.pause()
        release_c()
        wait_until(lambda: count(self.a, "transaction_locks") or self.failures() > failures, "a has its lock")
        return client, self.b.resume

    def hold_after_commit(self, *command):
        """Only a has not applied the command, until CLIENT UNPAUSE. A busy machine can need several tries."""
        failures = self.failures()
        client, release_b = self.hold_before_commit(*command)
        self.a.run("CLIENT", "PAUSE", 600000, "WRITE")
        release_b()
        wait_until(lambda: self.stored(1) != b"old" or self.failures() > failures, "b has applied the command")
        if self.failures() == failures:
            return client
        self.a.run("CLIENT", "UNPAUSE")
        client.read()
        self.fill()
        return self.hold_after_commit(*command)


@pytest.mark.quick
def test_replies_are_those_of_one_server(sandbox):
    shards = Shards(sandbox)
    client, server = shards.connect(), sandbox.server().connect()
    for words in (("FLUSHALL", "LATER"), ("FLUSHDB", "SYNC", "SYNC"), ("SWAPDB", "x", 1), ("SWAPDB", 99, "x"), ("SWAPDB", 0, 99),
                  ("SWAPDB", -1, 0)):
        assert replies(client, [words]) == replies(server, [words])
    assert shards.values() == OLD
    read = ("MGET", *shards.keys)
    assert replies(client, [SWAP, read, ("SELECT", 1), ("FLUSHDB", "ASYNC"), read, ("SELECT", 0), read, ("FLUSHALL",), read]) == [
        b"OK", SWAPPED, b"OK", b"OK", EMPTY, b"OK", SWAPPED, b"OK", EMPTY]


def test_one_refusal_stops_all_shards(sandbox):
    shards = Shards(sandbox)
    for server in (shards.b, shards.c):
        server.run("CONFIG", "SET", "min-replicas-to-write", 1)
        for command in (SWAP, ("FLUSHALL",)):
            with pytest.raises(ReplyError, match="^NOREPLICAS"):
                shards.connect().run(*command)
        server.run("CONFIG", "SET", "min-replicas-to-write", 0)
    assert shards.values() == OLD


def test_concurrent_transactions_are_whole(sandbox):
    """The counters of a database stay equal, so no transaction is cut, and no reader sees half of a flush or swap."""
    shards, stop = Shards(sandbox), threading.Event()
    shards.connect().run("FLUSHALL")

    def repeat(*commands):
        client, seen = shards.connect(), set()
        while not stop.is_set():
            values = multi(client, *commands)
            assert len(set(values)) == 1, values
            seen.add(values[0])
        return seen

    def change(command):
        client = shards.connect()
        for _ in range(40):
            multi(client, *increments)
            assert client.run(*command) == b"OK"

    increments = [["INCR", key] for key in shards.keys]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        others = [pool.submit(repeat, *commands) for commands in (increments, increments, [["GET", key] for key in shards.keys])]
        try:
            list(pool.map(change, [SWAP, ("FLUSHDB",), ("FLUSHALL",)]))
        finally:
            stop.set()
        assert all(other.result() for other in others)
    wait_until_settled(shards.deployment)


@pytest.mark.parametrize("command, after", [(("FLUSHDB",), None), (SWAP, b"other")])
def test_a_shard_that_is_late_shows_no_old_data(sandbox, command, after):
    shards = Shards(sandbox)
    client, key = shards.hold_after_commit(*command), shards.keys[0]
    expected = {("GET", key): after, ("KEYS", key): [key.encode()] if after else [], ("DBSIZE",): 3 if after else 0,
                ("EVAL_RO", "return redis.call('GET', ARGV[1])", 0, key): after}
    readers = {words: shards.connect() for words in expected}
    for words, reader in readers.items():
        reader.send(*words)
    transaction = shards.connect()
    send_multi(transaction, [["DBSIZE"]])
    wait_until(lambda: count(shards.a, "transaction_lock_waits") >= len(readers), "the readers wait")
    shards.a.run("CLIENT", "UNPAUSE")
    assert {words: reader.read() for words, reader in readers.items()} == expected
    assert (transaction.read(), client.read()) == ([expected[("DBSIZE",)]], b"OK")


@pytest.mark.parametrize("group", ["b", "c"])
def test_a_shard_that_cannot_write_locks_no_other(sandbox, group):
    """It has no replica to acknowledge its writes. The flush ends when that is back."""
    shards = Shards(sandbox, members=2)
    shards.deployment.set_acks(1, group)
    client = shards.connect()
    with shards.deployment.replicas(group)[0].paused():
        client.send("FLUSHALL")
        wait_until(lambda: shards.stored(0) != b"old" or count(shards.c, "transactions_failed"), "an attempt has failed")
        assert (shards.stored(0), count(shards.a, "transaction_lock_waits")) == (b"old", 0)
    assert (client.read(), shards.values()) == (b"OK", EMPTY)


def flush_while_full(shards):
    for server in shards.deployment.servers:
        server.run("CONFIG", "SET", "maxmemory", 1)
    read = ("MGET", *shards.keys)
    commands = [SWAP, read, ("FLUSHDB",), read, ("FLUSHALL",), ("SELECT", 1), read]
    assert replies(shards.connect(), commands) == [b"OK", SWAPPED, b"OK", EMPTY, b"OK", b"OK", EMPTY]


def test_full_shards_are_flushed(sandbox):
    shards = Shards(sandbox)
    flush_while_full(shards)
    assert count(shards.c, "transactions_committed") == 3


def test_a_full_coordinator_of_the_latest_release_is_flushed(sandbox, latest_release):
    flush_while_full(Shards(sandbox, older={("c", 0): latest_release / "torc-server"}))


def test_a_long_command_after_the_probe_locks_no_other_shard(sandbox):
    shards = Shards(sandbox)
    client, release_c = shards.pass_probe(["FLUSHALL"])
    release_b = shards.begin_long_command("b")
    release_c()
    wait_until(shards.failures, "the attempt has failed")
    assert shards.stored(0) == b"old"
    release_b()
    assert (client.read(), shards.values()) == (b"OK", EMPTY)


def test_a_shard_that_is_down_stops_the_flush_but_no_other_shard(sandbox):
    shards = Shards(sandbox, options=ALWAYS)
    client = shards.connect()
    with shards.b.paused():
        client.send("FLUSHALL")
        wait_until(lambda: shards.stored(0) != b"old" or count(shards.c, "transactions_failed"), "an attempt has failed")
        assert (shards.stored(0), count(shards.a, "transaction_lock_waits")) == (b"old", 0)
    assert (client.read(), shards.values()) == (b"OK", EMPTY)


@pytest.mark.parametrize("members", [1, 2], ids=["restart", "failover"])
@pytest.mark.parametrize("victim", ["a", "c"], ids=["participant", "coordinator"])
@pytest.mark.parametrize("is_committed", [False, True], ids=["locked", "committed"])
def test_a_swap_runs_once_through_a_crash(sandbox, members, victim, is_committed):
    """A second swap would undo the first."""
    shards = Shards(sandbox, members, ALWAYS if members == 1 else ())
    server = shards.deployment.primary(victim)
    client, release = (shards.hold_after_commit(*SWAP), None) if is_committed else shards.hold_before_commit(*SWAP)
    server.kill()
    if members == 1:
        server.start()
    else:
        wait_until(lambda: shards.deployment.primary(victim) is not server, "the primary is replaced")
    if release:
        release()
    elif victim == "c":
        shards.a.run("CLIENT", "UNPAUSE")
    assert client.read() == b"OK"
    wait_until_settled(shards.deployment)
    assert shards.values() == SWAPPED


def test_a_late_flush_spares_later_writes_that_move_to_its_shard(sandbox):
    """After its restart, a has the lock, and the coordinator cannot send its COMMIT again."""
    shards = Shards(sandbox, options=ALWAYS)
    client, key = shards.hold_after_commit("FLUSHALL"), shards.keys[1]
    shards.b.run("SET", key, "later")
    with shards.c.paused():
        shards.a.kill()
        shards.a.start()
        start_move(shards.deployment, "a", str(slot_of(key)))
        wait_until(lambda: any(plan_status(shards.deployment)[name] for name in ("retries", "slots-done")), "a move has ended")
    assert client.read() == b"OK"
    wait_for_plan(shards.deployment)
    assert shards.values() == [None, b"later", None]


def test_no_crash_brings_flushed_keys_back_from_a_snapshot(sandbox):
    shards = Shards(sandbox, options=("--appendonly", "no", "--save", "3600 1"))
    servers = shards.deployment.servers
    for server in servers:
        server.run("SAVE")
    assert shards.connect().run("FLUSHALL") == b"OK"
    assert [server.info("persistence")["rdb_saves"] for server in servers] == [2] * 3
    for server in servers:
        server.kill()
    for server in servers:
        server.start()
    shards.deployment.wait_until_healthy()
    assert shards.values() == EMPTY


@pytest.mark.parametrize("right", ["multi", "cluster|transaction"])
def test_servers_without_a_right_are_swapped_one_by_one(sandbox, right):
    shards = Shards(sandbox)
    for server in shards.deployment.servers:
        server.run("ACL", "SETUSER", "default", "-" + right)
    assert (shards.connect().run(*SWAP), shards.values()) == (b"OK", SWAPPED)


@pytest.mark.parametrize("older", [("a", 0), ("c", 0), ("a", 1), ("c", 1)], ids=str)
def test_with_a_server_of_the_latest_release_the_shards_act_one_by_one(sandbox, latest_release, older):
    shards = Shards(sandbox, members=1 + older[1], older={older: latest_release / "torc-server"})
    client = shards.connect()
    assert replies(client, [SWAP, ("MGET", *shards.keys), ("FLUSHALL",), ("DBSIZE",)]) == [b"OK", SWAPPED, b"OK", 0]
    assert count(shards.c, "transactions_committed") == 0


def test_the_latest_release_loads_the_journal(sandbox, latest_release):
    shards = Shards(sandbox, options=ALWAYS)
    shards.connect().run(*SWAP)
    wait_until_settled(shards.deployment)
    for server in shards.deployment.servers:
        server.kill()
        server.program = latest_release / "torc-server"
        server.start()
    shards.deployment.wait_until_healthy()
    assert shards.values() == SWAPPED
