"""read-policy fresh and read-max-lag, with real servers."""
import contextlib
import itertools
import random

import pytest

from lib import ReplyError, wait_until
from lib.moves import slot_of, start_move, wait_for_plan
from lib.proxy_clients import pipeline, running
from lib.scaling import start_cluster
from lib.transactions import key_on, multi

FRESH = ("--read-policy", "fresh")
GET_SCRIPT = "return redis.call('GET', KEYS[1])"


class Shard:
    """A primary and its replicas, behind a proxy with a configured map."""

    def __init__(self, sandbox, *proxy_options, replicas=2, program=None):
        self.primary = sandbox.server("--repl-diskless-sync-delay", "0", program=program)
        self.replicas = [sandbox.server(program=program) for _ in range(replicas)]
        options = ["--shard", "one", self.primary.address, "0-16383"]
        for replica in self.replicas:
            replica.follow(self.primary)
            options += ["--replica", "one", replica.address]
        self.proxy = sandbox.proxy(*options, *proxy_options)


def gets(server):
    return server.info("commandstats").get("cmdstat_get", {"calls": 0})["calls"]


@contextlib.contextmanager
def lagging(*replicas):
    """The replicas answer reads, but apply nothing."""
    for replica in replicas:
        replica.run("CLIENT", "PAUSE", 600000, "WRITE")
    try:
        yield
    finally:
        for replica in replicas:
            replica.run("CLIENT", "UNPAUSE")


def read_until_replicas_serve(proxy, connection, *keys):
    def served():
        before = proxy.info("reads")["fresh_reads_from_replicas"]
        for key in keys:
            connection.run("GET", key)
        return proxy.info("reads")["fresh_reads_from_replicas"] >= before + len(keys)

    wait_until(served, "replicas serve the reads")


@pytest.mark.quick
def test_a_client_reads_what_it_wrote_and_others_stay_on_replicas(sandbox):
    shard = Shard(sandbox, *FRESH)
    writer, reader = shard.proxy.connect(), shard.proxy.connect()
    writer.run("SET", "k", "old")
    assert writer.run("WAIT", 2, 0) == 2
    read_until_replicas_serve(shard.proxy, writer, "k")
    read_until_replicas_serve(shard.proxy, reader, "k")
    with lagging(*shard.replicas):
        writer.run("SET", "k", "new")
        assert [reader.run("GET", "k") for _ in range(4)] == [b"old"] * 4
        assert [writer.run("GET", "k") for _ in range(20)] == [b"new"] * 20
        assert writer.run("MGET", "k", "other") == [b"new", None]
        assert shard.proxy.info("reads")["fresh_reads_diverted"] > 0
    read_until_replicas_serve(shard.proxy, writer, "k")


def test_a_client_never_reads_behind_what_it_saw(sandbox):
    shard = Shard(sandbox, *FRESH)
    direct = shard.primary.connect()

    def at_primary(c):
        c.run("READWRITE")
        value = c.run("GET", "k")
        c.run("READONLY")
        return value

    def at_other_replica(c):
        return wait_until(lambda: (value := c.run("GET", "k")) == direct.run("GET", "k") and value, "it sees the new value")

    ways = [at_primary, at_other_replica, lambda c: c.run("EVAL", GET_SCRIPT, 1, "k"), lambda c: multi(c, ["GET", "k"])[0],
            lambda c: c.run("BLPOP", "jobs", 0)[1]]
    for number, see in enumerate(ways):
        c, value = shard.proxy.connect(), b"%d" % number
        read_until_replicas_serve(shard.proxy, c, "k", "k")
        with lagging(shard.replicas[0]):
            multi(direct, ["SET", "k", value], ["DEL", "jobs"], ["RPUSH", "jobs", value])
            assert see(c) == value
            assert [c.run("GET", "k") for _ in range(10)] == [value] * 10, number


def test_pipelined_commands_keep_their_order(sandbox):
    shard = Shard(sandbox, *FRESH)
    c, rng = shard.proxy.connect(), random.Random(1)
    c.run("SET", "k", 0)
    for lags in ([], shard.replicas[:1], shard.replicas):
        with lagging(*lags):
            writes = [rng.random() < 0.1 for _ in range(1000)]
            expected = list(itertools.accumulate(writes, initial=int(c.run("GET", "k"))))[1:]
            assert [int(reply) for reply in pipeline(c, [("INCR" if write else "GET", "k") for write in writes])] == expected
    assert shard.proxy.info("reads")["fresh_reads_from_replicas"] > 0


def test_the_scope_proxy_covers_the_clients_of_all_threads(sandbox):
    shard = Shard(sandbox, *FRESH, "--threads", "4")
    pool = [shard.proxy.connect() for _ in range(16)]
    assert len({c.run("CLIENT", "ID") % 4 for c in pool}) > 1
    pool[0].run("CONFIG", "SET", "fresh-reads-scope", "proxy")
    for c in pool:
        read_until_replicas_serve(shard.proxy, c, "k")
    with lagging(*shard.replicas):
        for number, writer in enumerate(pool, 1):
            assert (writer.run("INCR", "k") if number % 2 else multi(writer, ["INCR", "k"])[0]) == number
            assert {int(c.run("GET", "k")) for c in [*pool, shard.proxy.connect()]} == {number}


def test_the_hot_key_cache_stays_off(sandbox):
    shard = Shard(sandbox, "--hot-key-cache", "yes", replicas=1)
    c = shard.proxy.connect()
    wait_until(lambda: shard.proxy.info("hotcache")["hot_cache_threads"] == 1, "the cache is in use")
    c.run("CONFIG", "SET", "read-policy", "fresh")
    assert shard.proxy.info("hotcache")["hot_cache_threads"] == 0


def test_a_replica_that_hangs_or_dies_costs_no_error(sandbox):
    shard = Shard(sandbox, *FRESH, replicas=1)
    c = shard.proxy.connect()
    c.run("SET", "k", "v")
    read_until_replicas_serve(shard.proxy, c, "k")
    with shard.replicas[0].paused():
        assert [c.run("GET", "k") for _ in range(50)] == [b"v"] * 50
    read_until_replicas_serve(shard.proxy, c, "k")
    shard.replicas[0].kill()
    assert [c.run("GET", "k") for _ in range(50)] == [b"v"] * 50


@pytest.mark.parametrize("policy", ["fresh", "replicas-first"])
def test_read_max_lag_takes_a_replica_out_until_it_has_caught_up(sandbox, policy):
    shard = Shard(sandbox, "--read-policy", policy, "--read-max-lag", "500", replicas=1)
    c, replica = shard.proxy.connect(), shard.replicas[0]
    with pytest.raises(ReplyError, match="at least 200"):
        c.run("CONFIG", "SET", "read-max-lag", 10)

    def replica_serves():
        before = gets(replica)
        c.run("GET", "k")
        return gets(replica) > before

    wait_until(replica_serves, "the replica serves reads")
    with lagging(replica):
        shard.primary.run("SET", "k", "new")
        wait_until(lambda: c.run("GET", "k") == b"new", "the primary serves the read")
        assert not replica_serves()
        assert shard.proxy.info("reads")["lagging_replicas_skipped"] > 0
    wait_until(replica_serves, "the replica serves reads again")


def assert_only_the_primary_is_read(sandbox, program):
    shard = Shard(sandbox, *FRESH, replicas=1, program=program)
    c = shard.proxy.connect()
    for number in range(1, 50):
        assert [c.run("INCR", "k"), int(c.run("GET", "k")), int(shard.proxy.connect().run("GET", "k"))] == [number] * 3
    c.run("CONFIG", "SET", "read-policy", "replicas-first", "read-max-lag", 1000)
    wait_until(lambda: c.run("GET", "k") and shard.proxy.log().count("does not tell its replication offset") == 2, "the log names both")
    assert gets(shard.replicas[0]) == 0


def test_redis_is_read_at_the_primary(sandbox, redis_server):
    assert_only_the_primary_is_read(sandbox, redis_server)


def test_valkey_is_read_at_the_primary(sandbox, valkey):
    assert_only_the_primary_is_read(sandbox, valkey.server)


@pytest.mark.soak
def test_the_first_release_is_read_at_the_primary(sandbox, first_release):
    assert_only_the_primary_is_read(sandbox, first_release / "torc-server")


@pytest.mark.parametrize("scope", ["client", "proxy"])
def test_the_primary_serves_under_a_fifth_of_the_reads(sandbox, scope, capsys):
    shard = Shard(sandbox, *FRESH, "--fresh-reads-scope", scope, "--threads", "2")

    def client(number):
        c, rng, count = shard.proxy.connect(), random.Random(number), 0
        while True:
            for _ in range(100):
                if rng.random() < 0.05:
                    count = c.run("INCR", "k%d" % number)
                else:
                    assert int(c.run("GET", "k%d" % number) or 0) == count
            yield

    with running({str(number): client(number) for number in range(8)}) as wait_for_rounds:
        for _ in range(3):
            wait_for_rounds()
    counts = shard.proxy.info("reads")
    reads = counts["fresh_reads_from_replicas"] + counts["fresh_reads_from_primaries"]
    share = gets(shard.primary) / reads
    with capsys.disabled():
        print("\nfresh-reads-scope %s, 95 %% reads, two replicas: the primary served %.1f %% of %d reads" % (scope, 100 * share, reads))
    assert share < 0.2


@pytest.mark.fixed_slots
def test_no_client_reads_backwards_through_lag_failovers_and_moves(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"), members=3, proxy_options=(*FRESH, "--threads", "2"))
    for group in deployment.groups:
        deployment.set_acks(1, group)
    keys = [key_on(deployment, "one", "stays"), key_on(deployment, "two", "stays"), key_on(deployment, "one", "moves")]

    def client(number):
        c, rng, floors = deployment.proxy.connect(), random.Random(number), dict.fromkeys(keys, 0)
        while True:
            pair = rng.sample(keys, 2)
            steps = [lambda: [c.run("GET", pair[0])], lambda: c.run("MGET", *pair), lambda: pipeline(c, [("GET", key) for key in pair])]
            if number % 2:
                steps += [lambda: [c.run("INCR", pair[0])], lambda: multi(c, *[("INCR", key) for key in pair]),
                          lambda: [c.run("EVAL", GET_SCRIPT, 1, pair[0])]]
            try:
                for key, value in zip(pair, rng.choice(steps)()):
                    assert int(value or 0) >= floors[key], key
                    floors[key] = int(value or 0)
            except ReplyError:  # during a failover; replies of a pipeline may be left unread
                c.send("ECHO", "end")
                while not is_end(c):
                    pass
            yield

    def is_end(c):
        with contextlib.suppress(ReplyError):
            return c.read() == b"end"
        return False

    def wait_for_replica_reads():
        goal = deployment.proxy.info("reads")["fresh_reads_from_replicas"] + 100
        wait_until(lambda: wait_for_rounds() or deployment.proxy.info("reads")["fresh_reads_from_replicas"] > goal, "replicas serve reads")

    with running({str(number): client(number) for number in range(4)}) as wait_for_rounds:
        wait_for_replica_reads()
        with lagging(deployment.replicas("one")[0], deployment.replicas("two")[0]):
            wait_for_replica_reads()
        for target in ("two", "one"):
            start_move(deployment, target, str(slot_of(keys[2])))
            wait_for_plan(deployment)
            wait_for_replica_reads()
        deployment.hand_over("two")
        wait_for_replica_reads()
        old = deployment.primary("one")
        old.kill()
        deployment.wait_for_failover(old)
        wait_for_replica_reads()
        deployment.recover()
        wait_for_replica_reads()
    assert deployment.proxy.info("transactions")["transactions_across_shards"] > 0
