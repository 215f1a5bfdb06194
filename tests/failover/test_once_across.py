"""A request across shards runs once through a failure of its coordinator or a participant, and gets its reply
(docs/internals/transactions.md).

A primary that wants more acknowledgements than it has replicas holds its replies and messages back, while the replicas get the writes."""
import concurrent.futures
import itertools
import operator
import random
import threading

import pytest
from lib import Deployment, wait_until
from lib.resp import encode, read_or_error, replies
from lib.scaling import CLUSTER_MODE
from lib.transactions import count, key_on, multi, send_multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

AOF = (*CLUSTER_MODE, "--appendonly", "yes")
TRANSFER = "return {redis.call('DECR', KEYS[1]), redis.call('INCR', KEYS[2])}"
SHA = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"  # of "return 1"


def start(sandbox, groups, older=(), release=None, tolerant=True):
    """`older` has the group and the position of each server that runs `release`. Unless `tolerant`, the proxy has its default timeout."""
    deployment = Deployment(sandbox, groups, use_ctl=True, server_options=AOF, tolerant=tolerant)
    for group, position in older:
        deployment.groups[group][position] = sandbox.server(*AOF, program=release / "torc-server", start=False)
    deployment.start(replicate=False)
    for group, servers in deployment.groups.items():
        deployment.set_down_after(10000, group)
        if len(servers) > 1:
            deployment.set_acks(1, group)
    return deployment


def send(connection, *words):
    connection.send(*words)
    return connection


def hold(primary):
    """Returns the function that ends the hold."""
    acks = primary.client().config_get("min-replicas-ack")["min-replicas-ack"]
    primary.run("CONFIG", "SET", "min-replicas-ack", 3, "min-replicas-ack-timeout", 60000)
    return lambda: primary.run("CONFIG", "SET", "min-replicas-ack", acks)


def wait_until_all_count(servers, field, number):
    for server in servers:
        wait_until(lambda s=server: count(s, field) == number, "%s has %d %s" % (server.name, number, field))


def rewrite_file(server):
    server.run("BGREWRITEAOF")
    wait_until(lambda: not any(server.info("persistence")[field] for field in ("aof_rewrite_in_progress", "aof_rewrite_scheduled")),
               "the append-only file is rewritten")


def kept_replies(server):
    server.run("SAVE")
    return (server.folder / "dump.rdb").read_bytes().count(b"torc-txn-replies")


class NamingClient:
    """Speaks to a coordinator as a proxy of release 0.5.0 does."""

    def __init__(self, coordinator, sender):
        self.connection, self.sender, self.number = coordinator.connect(), sender, 0
        for verb in "torc-shard-by-tag", "torc-coordinate":
            self.connection.run("CLIENT", "CAPA", verb, "")

    def send_multi(self, *commands):
        self.number += 1
        self.connection.run("CLIENT", "CAPA", "torc-name", "%s %d" % (self.sender, self.number))
        send_multi(self.connection, commands)
        return self.connection

    def inquire(self, server):
        def answer():
            reply = read_or_error(send(server.connect(), "CLIENT", "CAPA", "torc-receipt", "%s %d" % (self.sender, self.number)))
            return isinstance(reply, bytes) and reply

        return wait_until(answer, "the inquiry is answered")


@pytest.mark.parametrize("file", ["history", "rewritten"])
def test_a_participant_has_its_replies_after_a_restart(sandbox, file):
    deployment = start(sandbox, {"a": 1, "b": 1})
    a, b = map(deployment.primary, "ab")
    x, y, z = key_on(deployment, "a", "x"), key_on(deployment, "b", "y"), key_on(deployment, "a", "z")
    client, release = NamingClient(b, "sender"), hold(b)
    client.connection.run("HELLO", 3)
    client.send_multi(["MSET", x, 1, y, 2], ["INCR", x], ["MGET", z, y, x], ["EXISTS", x, y, z, x], ["XREAD", "STREAMS", z, y, 0, 0],
                      ["DEL", x, y, z], ["XREAD", "STREAMS", z, y, 0, 0], ["INCR", z])
    wait_until_all_count([b], "transaction_commit_records", 1)
    hold(a)
    release()
    wait_until_all_count([a], "transaction_locks", 0)
    if file == "rewritten":
        rewrite_file(a)
    a.kill()
    deployment.recover()
    assert client.inquire(b) == (b"*8\r\n+OK\r\n:2\r\n*3\r\n_\r\n$1\r\n2\r\n$1\r\n2\r\n:3\r\n"
                                 b"-WRONGTYPE Operation against a key holding the wrong kind of value\r\n:2\r\n_\r\n:1\r\n")


def test_a_participant_drops_replies_that_are_needless(sandbox):
    deployment = start(sandbox, {"a": 2, "b": 1})
    x, y = key_on(deployment, "a"), key_on(deployment, "b")
    client = NamingClient(deployment.primary("b"), "sender")
    for n in range(1, 50):
        assert client.send_multi(["INCR", x], ["DECR", y]).read() == [n, -n]
    wait_until_settled(deployment)
    assert [kept_replies(server) for server in deployment.groups["a"]] == [1, 1]


@pytest.mark.parametrize("older", [[("a", 0)], [("a", 1), ("a", 2)], [("b", 0)]], ids=["participant", "replicas", "coordinator"])
def test_replies_pass_between_releases(sandbox, latest_release, older):
    deployment = start(sandbox, {"a": 3, "b": 1}, older, latest_release)
    a, b = map(deployment.primary, "ab")
    client, release = NamingClient(b, "sender"), hold(b)
    client.send_multi(["INCRBY", key_on(deployment, "a"), 5], ["INCR", key_on(deployment, "b")])
    wait_until_all_count([b], "transaction_commit_records", 1)
    hold(a)
    release()
    wait_until_all_count(deployment.groups["a"], "transaction_locks", 0)
    a.kill()
    assert client.inquire(b) == b"*2\r\n:5\r\n:1\r\n"


class Requests:
    """Each kind of request with the participant a and the coordinator c, on a connection and with keys of its own."""

    def __init__(self, deployment):
        self.deployment, self.client, self.pending, self.effects = deployment, deployment.proxy.connect(), [], {}
        self.client.run("FUNCTION", "LOAD", "#!lua name=bank\nredis.register_function('transfer', function(KEYS) %s end)" % TRANSFER)
        self.client.run("SET", self.keys("large")[0], "v" * 100000)
        self.client.run("SET", self.keys("renamed")[0], 7)
        self.client.run("RPUSH", self.keys("moved")[0], "first", "second")
        self.watcher = deployment.proxy.connect()

    def keys(self, prefix, groups="ac"):
        return [key_on(self.deployment, group, prefix) for group in groups]

    def expect(self, connection, expected, *effects):
        self.pending.append((connection, expected))
        self.effects.update(effects)

    def send_each(self):
        """Yields after each request."""
        connect = self.deployment.proxy.connect
        x, y = self.keys("split")
        send_multi(connection := connect(), [["INCR", x], ["EXISTS", x, y], ["MSET", y, 5, x, 2], ["MGET", y, x], ["DEL", y, x], ["INCR", y]])
        yield self.expect(connection, [[1, 1, b"OK", [b"5", b"2"], 2, 1]], (x, None), (y, b"1"))
        x, y = self.keys("read")
        send_multi(connection := connect(), [["GET", x], ["INCR", y]])
        yield self.expect(connection, [[None, 1]], (y, b"1"))
        x, y = self.keys("script")
        yield self.expect(send(connect(), "EVAL", TRANSFER, 2, x, y), [[-1, 1]], (x, b"-1"), (y, b"1"))
        x, y = self.keys("function")
        yield self.expect(send(connect(), "FCALL", "transfer", 2, x, y), [[-1, 1]], (x, b"-1"), (y, b"1"))
        x, y = self.keys("failing")
        script = "redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2]) return redis.error_reply('TRYAGAIN later')"
        yield self.expect(send(connect(), "EVAL", script, 2, x, y), ["TRYAGAIN later"], (x, b"1"), (y, b"1"))
        x, y = self.keys("large")  # it stays at its shard, and is called in rounds
        script = "return redis.call('INCRBY', KEYS[2], redis.call('APPEND', KEYS[1], 'w'))"
        yield self.expect(send(connect(), "EVAL", script, 2, x, y), [100001], (x, b"v" * 100000 + b"w"), (y, b"100001"))
        x, y = self.keys("renamed")
        yield self.expect(send(connect(), "RENAME", x, y), [b"OK"], (x, None), (y, b"7"))
        yield self.expect(send(connect(), "BLMOVE", *self.keys("moved"), "LEFT", "LEFT", 0), [b"first"])
        (x, y), first = self.keys("joined"), self.keys("first", "ab")  # the first goes alone, and does not need c
        connection, transactions = connect(), [first, (x, y), (x, y)]
        connection.socket.sendall(b"".join(encode(words) for keys in transactions
                                           for words in (["MULTI"], *(["INCR", key] for key in keys), ["EXEC"])) + encode(["INCR", y]))
        queued = [b"OK", b"QUEUED", b"QUEUED"]
        wait_until(lambda: self.client.run("GET", first[0]), "the first transaction has run")
        yield self.expect(connection, [*queued, [1, 1], *queued, [1, 1], *queued, [2, 2], 3], (x, b"2"), (y, b"3"))

    def send_watching(self):
        x, y = self.keys("watched")
        self.watcher.run("WATCH", x, y)
        send_multi(self.watcher, [["INCR", x], ["INCR", y]])
        self.expect(self.watcher, [[1, 1]], (x, b"1"), (y, b"1"))

    def assert_each_ran_once(self):
        assert [[read_or_error(c) for _ in expected] for c, expected in self.pending] == [expected for _, expected in self.pending]
        assert {key: self.client.run("GET", key) for key in self.effects} == self.effects
        assert [self.client.run("LRANGE", key, 0, -1) for key in self.keys("moved")] == [[b"second"], [b"first"]]


def cause(fault, deployment, groups):
    """Lets the primaries of these groups fail."""
    for group, primary in [(group, deployment.primary(group)) for group in groups]:
        if fault == "hang":
            primary.pause()
            deployment.set_down_after(1000, group)
        else:
            primary.kill()
    if fault == "restart":
        deployment.recover()


FAULTS = [("kill", "a"), ("kill", "c"), ("kill", "ac"), ("hang", "a"), ("hang", "c"), ("restart", "a"), ("restart", "ac")]


def start_for(sandbox, fault, victims):
    return start(sandbox, {group: 3 if group in victims and fault != "restart" else 1 for group in "abc"})


@pytest.mark.parametrize(("fault", "victims"), FAULTS)
def test_committed_requests_get_their_replies(sandbox, fault, victims):
    """If a is a victim, it has applied its parts, and has not told c its replies."""
    deployment = start_for(sandbox, fault, victims)
    a, c, requests = deployment.primary("a"), deployment.primary("c"), Requests(deployment)
    release = hold(c)
    requests.send_watching()
    wait_until_all_count(deployment.groups["c"], "transaction_commit_records", 1)
    for _ in requests.send_each():
        wait_until_all_count(deployment.groups["c"], "transaction_commit_records", len(requests.pending))
    if "a" in victims:
        hold(a)
        release()
        wait_until_all_count(deployment.groups["a"], "transaction_locks", 0)
    cause(fault, deployment, victims)
    requests.assert_each_ran_once()
    for victim in victims if fault == "hang" else "":
        {"a": a, "c": c}[victim].kill()


@pytest.mark.parametrize(("fault", "victim"), [("kill", "a"), ("kill", "c"), ("hang", "a"), ("restart", "c")])
def test_aborted_requests_are_repeated(sandbox, fault, victim):
    """No vote of a leaves it."""
    deployment = start_for(sandbox, fault, victim)
    a, failing, requests = deployment.primary("a"), deployment.primary(victim), Requests(deployment)
    sending = requests.send_each()
    release = hold(a)
    for _ in itertools.islice(sending, 8):
        wait_until(lambda: count(a, "transaction_locks") >= len(requests.pending), "a has locked the keys")
    cause(fault, deployment, victim)
    if victim != "a":
        release()
    requests.assert_each_ran_once()
    failing.kill()


def test_an_unconfirmed_transaction_gets_its_reply(sandbox):
    """The participant a is silent for so long that the coordinator gives up waiting."""
    deployment = start(sandbox, {"a": 3, "b": 1}, tolerant=False)
    (a, b), client = map(deployment.primary, "ab"), deployment.proxy.connect()
    release = hold(b)
    send_multi(client, [["INCR", key_on(deployment, group)] for group in "aab"])
    wait_until_all_count([b], "transaction_commit_records", 1)
    a.pause()
    release()
    wait_until(lambda: count(b, "transactions_unconfirmed"), "the coordinator has answered UNCONFIRMED")
    deployment.set_down_after(1000, "a")
    assert client.read() == [1, 2, 1]
    a.kill()


def test_a_lost_commit_record_doubles_nothing(sandbox):
    """The coordinator b has no replica, and starts again from a file that lacks the transaction, as after a power cut."""
    deployment = start(sandbox, {"a": 1, "b": 1})
    (a, b), client = map(deployment.primary, "ab"), deployment.proxy.connect()
    x, y = key_on(deployment, "a"), key_on(deployment, "b")
    assert multi(client, ["INCR", x], ["INCR", y]) == [1, 1]
    wait_until_settled(deployment)
    (file,) = b.folder.rglob("*.incr.aof")
    synced, release = file.read_bytes(), hold(b)
    send_multi(client, [["INCR", x], ["INCR", y]])
    wait_until_all_count([b], "transaction_commit_records", 1)
    release_a = hold(a)
    release()
    wait_until_all_count([a], "transaction_locks", 0)
    b.kill()
    file.write_bytes(synced)
    release_a()
    deployment.recover()
    assert "may have happened" in read_or_error(client)
    assert client.run("MGET", x, y) == [b"2", b"1"]


@pytest.mark.parametrize("has_run", [True, False], ids=["run", "not-run"])
@pytest.mark.parametrize(("words", "reply", "check", "found"), [
    (["SWAPDB", 0, 1], b"OK", ["DBSIZE"], 0),
    (["FLUSHDB"], b"OK", ["DBSIZE"], 0),
    (["FLUSHALL"], b"OK", ["DBSIZE"], 0),
    (["SCRIPT", "LOAD", "return 1"], SHA.encode(), ["SCRIPT", "EXISTS", SHA], [1]),
    (["FT.CREATE", "memos", "SCHEMA", "text", "TEXT"], b"OK", ["FT._LIST"], [b"memos"]),
    (["FUNCTION", "LOAD", "#!lua name=one\nredis.register_function('one', function() return 1 end)"], b"one", ["FCALL", "one", 1, "{x}"], 1),
    (["DEL", *range(20)], 20, ["DBSIZE"], 1),
], ids=["SWAPDB", "FLUSHDB", "FLUSHALL", "SCRIPT", "FT.CREATE", "FUNCTION", "DEL"])
def test_a_write_to_several_shards(sandbox, words, reply, check, found, has_run):
    deployment = start(sandbox, {"a": 3, "b": 1})
    primary, client = deployment.primary("a"), deployment.proxy.connect()
    client.run("MSET", *(word for key in range(20) for word in (key, "value")))
    primary.run("CONFIG", "SET", "save", "3600 1")  # FLUSHALL then waits for its snapshot
    if has_run:
        hold(primary)
        dirty = primary.info("persistence")["rdb_changes_since_last_save"]
        client.send(*words)
        wait_until(lambda: primary.info("persistence")["rdb_changes_since_last_save"] != dirty or "cmdstat_script|load" in primary.info("commandstats"),
                   "the primary has run it")
        offset = primary.info("replication")["master_repl_offset"]
        for replica in deployment.replicas("a"):
            wait_until(lambda r=replica: r.info("replication")["slave_repl_offset"] >= offset, "the replica has it")
        primary.kill()
    else:
        primary.kill()
        client.send(*words)
    assert [read_or_error(client), client.run(*check)] == [reply, found]


def commit_and_kill_coordinator(deployment, start_request):
    """The only server of b has committed a request, and has not told a."""
    hold(b := deployment.primary("b"))
    start_request()
    wait_until_all_count([b], "transaction_commit_records", 1)
    b.kill()


def test_requests_for_locked_keys_wait_for_the_coordinator(sandbox):
    deployment = start(sandbox, {"a": 1, "b": 1, "c": 1}, tolerant=False)
    a, (x, y, z) = deployment.primary("a"), (key_on(deployment, group) for group in "abc")
    holder, pipeline, transaction, across, leaver = (deployment.proxy.connect() for _ in range(5))
    commit_and_kill_coordinator(deployment, lambda: send_multi(holder, [["SADD", y, 1], ["RPUSH", x, "holder"]]))
    pipeline.socket.sendall(b"".join(encode(["RPUSH", x, n]) for n in range(5)))
    send_multi(transaction, [["RPUSH", x, "transaction"]])
    send_multi(across, [["RPUSH", x, "across"], ["INCR", z]])
    leaver.send("RPUSH", x, "leaver")
    wait_until(lambda: count(a, "transaction_lock_timeouts") > 20, "the server keeps refusing them")
    clients = deployment.proxy.info("clients")["connected_clients"]
    leaver.close()
    wait_until(lambda: deployment.proxy.info("clients")["connected_clients"] < clients, "the proxy has noticed")
    deployment.recover()
    assert holder.read() == [1, 1]
    assert sorted([*(pipeline.read() for _ in range(5)), transaction.read()[0], across.read()[0]]) == list(range(2, 9))
    assert [word for word in holder.run("LRANGE", x, 0, -1) if word not in (b"transaction", b"across")] == b"holder 0 1 2 3 4".split()


def test_a_request_for_a_key_that_stays_locked_fails(sandbox):
    deployment = start(sandbox, {"a": 1, "b": 1}, tolerant=False)
    (x, y), holder, reader = (key_on(deployment, group) for group in "ab"), deployment.proxy.connect(), deployment.proxy.connect()
    commit_and_kill_coordinator(deployment, lambda: send_multi(holder, [["INCR", x], ["INCR", y]]))
    reader.send("GET", x)
    assert deployment.proxy.connect().run("INCR", "{%s}same-slot" % x) == 1
    assert read_or_error(reader).startswith("TRYAGAIN A key is locked")
    assert "may have happened" in read_or_error(holder)


def test_pops_end_at_their_own_timeout_and_lose_nothing(sandbox):
    deployment = start(sandbox, {"a": 1, "b": 1}, tolerant=False)
    (jobs, empty), client = (key_on(deployment, group) for group in "ab"), deployment.proxy.connect()
    client.run("RPUSH", jobs, "first", "second")
    commit_and_kill_coordinator(deployment, lambda: client.send("BLPOP", empty, jobs, 1))
    assert client.read() is None
    assert client.run("BLPOP", empty, key_on(deployment, "a", "other"), 0.1) is None
    patient = send(deployment.proxy.connect(), "BLPOP", late := key_on(deployment, "a", "late"), empty, 0)
    deployment.recover()
    wait_until(lambda: deployment.proxy.info("stats")["proxy_given_back"], "the job is put back")
    assert client.run("LRANGE", jobs, 0, -1) == [b"first", b"second"]
    client.run("RPUSH", late, "job")
    assert patient.read() == [late.encode(), b"job"]


def test_transfers_through_crashes(sandbox):
    """Each client moves units between its own accounts on three shards, in every way, and knows each reply in advance."""
    deployment = start(sandbox, dict.fromkeys("abc", 3), tolerant=False)
    client, is_over = deployment.proxy.connect(), threading.Event()
    client.run("FUNCTION", "LOAD", "#!lua name=bank\nredis.register_function('transfer', function(KEYS) %s end)" % TRANSFER)
    accounts = [{key_on(deployment, group, "account%d" % n): 0 for group in "abc"} for n in range(6)]
    queues, steps = [key_on(deployment, group, "queue") for group in "abc"], [0] * len(accounts)
    client.run("RPUSH", queues[0], *range(4))

    def work(number):
        connection, rng, balances = deployment.proxy.connect(), random.Random(number), accounts[number]
        connection.run("MSET", *itertools.chain(*balances.items()))

        def transfer():
            x, y = rng.sample(sorted(balances), 2)
            balances[x], balances[y] = balances[x] - 1, balances[y] + 1
            return x, y, [balances[x], balances[y]]

        while not is_over.is_set():
            for call in ("EVAL", TRANSFER), ("FCALL", "transfer"):
                x, y, expected = transfer()
                assert connection.run(*call, 2, x, y) == expected
            x, y, expected = transfer()
            assert multi(connection, ["DECR", x], ["INCR", y], ["MGET", x, y]) == [*expected, [b"%d" % n for n in expected]]
            x, y, expected = transfer()
            while connection.run("WATCH", x, y) and (reply := multi(connection, ["DECR", x], ["INCR", y])) is None:
                pass
            assert reply == expected
            pipeline = [transfer() for _ in range(4)]
            answers = replies(connection, [words for x, y, _ in pipeline for words in (["MULTI"], ["DECR", x], ["INCR", y], ["EXEC"])])
            assert answers[3::4] == [expected for *_, expected in pipeline]
            assert connection.run("DEL", *balances) == 3
            assert connection.run("MSET", *itertools.chain(*balances.items())) == b"OK"
            assert connection.run("MGET", *balances) == [b"%d" % n for n in balances.values()]
            if popped := connection.run("BRPOP", *rng.sample(queues, 2), 0.01):
                connection.run("LPUSH", rng.choice(queues), popped[1])
            connection.run("BLMOVE", *rng.sample(queues, 2), "LEFT", "RIGHT", 0.01)
            steps[number] += 1

    with concurrent.futures.ThreadPoolExecutor(len(accounts)) as executor:
        workers = [executor.submit(work, number) for number in range(len(accounts))]
        try:
            for group in "cabcba":
                before = list(steps)
                wait_until(lambda b=before: all(map(operator.gt, steps, b)) or [w.result() for w in workers if w.done()], "all clients go on")
                primary = deployment.primary(group)
                primary.kill()
                deployment.wait_for_failover(primary)
                deployment.recover()
        finally:
            is_over.set()
    for future in workers:
        future.result()
    assert [{key: int(client.run("GET", key)) for key in balances} for balances in accounts] == accounts
    assert sorted(job for queue in queues for job in client.run("LRANGE", queue, 0, -1)) == [b"0", b"1", b"2", b"3"]
    wait_until_settled(deployment)
