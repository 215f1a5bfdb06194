"""A client's pipelined transactions across shards travel together, and each keeps its own outcome."""
import itertools

import pytest

from lib import wait_until
from lib.moves import slot_of, start_move, wait_for_plan
from lib.proxy_clients import running
from lib.resp import encode, read_or_error
from lib.scaling import start_cluster
from lib.shards import COUNTER, start_shards, transactions_across

pytestmark = pytest.mark.fixed_slots

# A tag for each of three shards, well within its slots.
TAGS = [next(tag for tag in map(str, range(999)) if low <= slot_of(tag) < low + 4000) for low in (500, 6000, 12000)]
A, B, C = ("k:{%s}" % tag for tag in TAGS)


def multi(*commands):
    return [("MULTI",), *commands, ("EXEC",)]


def send(connection, commands):
    """In one piece, so that the proxy has the later commands while the first is on its way."""
    connection.socket.sendall(b"".join(map(encode, commands)))


def answers(connection, commands):
    send(connection, commands)
    return [read_or_error(connection) for _ in commands]


def outcomes(replies):
    """Without those that only open and fill a transaction."""
    return [reply for reply in replies if reply not in (b"OK", b"QUEUED")]


def commits(deployment):
    return sum(server.info("cluster")["transaction_batches"] for server in deployment.servers)


def connect(deployment):
    """The proxy's thread has met each shard."""
    c = deployment.proxy.connect()
    c.run("EXISTS", A, B, C)
    return c


@pytest.fixture
def deployment(sandbox):
    return start_shards(sandbox, 3)


@pytest.mark.quick
def test_a_pipeline_of_pushes_takes_a_few_commits(deployment):
    c, queues, queue = connect(deployment), "queues:{%s}" % TAGS[0], "queue:{%s}" % TAGS[0]
    commands, expected = [], []
    for n in range(200):
        job = "job:{%s}:%d" % (TAGS[(n + 1) % 3], n)
        commands += multi(("SADD", queues, "mail"), ("LPUSH", queue, n), ("HSET", job, "n", n)) + [("HGET", job, "n")]
        expected += [[int(n == 0), n + 1, 1], b"%d" % n]
    assert outcomes(answers(c, commands)) == expected
    assert commits(deployment) <= 12
    assert transactions_across(deployment) == 134
    assert deployment.proxy.info("commandstats")["cmdstat_exec"]["calls"] == 200
    before = commits(deployment)
    assert answers(c, [("RPOPLPUSH", queue, C)] * 200) == [b"%d" % n for n in range(200)]
    assert commits(deployment) - before <= 12


def test_strings_that_are_set_and_renamed_take_a_few_commits(deployment):
    c = connect(deployment)
    for names in ([("new%d" % n, "key%d" % n) for n in range(200)], [(A, C)] * 200):
        before = commits(deployment)
        commands = [words for n, (new, key) in enumerate(names) for words in (("SET", new, n), ("RENAME", new, key), ("GET", key))]
        assert outcomes(answers(c, commands)) == [b"%d" % n for n in range(200)]
        assert commits(deployment) - before <= 12


def random_requests(rng):
    def key(kind):
        return "%s:{%s}" % (kind, rng.choice(TAGS))

    def command():
        return rng.choice([
            ("INCR", key("n")), ("GET", key("n")), ("DEL", key("n")), ("MSETNX", key("n"), 1, key("n"), 2), ("MGET", key("n"), key("n")),
            ("RPUSH", key("l"), rng.randrange(9)), ("LMOVE", key("l"), key("l"), "LEFT", "RIGHT"), ("LREM", key("l"), 1, 3),
            ("LRANGE", key("l"), 0, -1), ("RENAME", key("l"), key("l")), ("SADD", key("s"), 1), ("SMOVE", key("s"), key("s"), 1),
            ("SET", key("n"), rng.randrange(9)), ("RENAME", key("n"), key("n")),
            ("INCR", key("l")), ("HSET", key("h"), "f", 1), ("HGETALL", key("h")), ("LMPOP", 2, key("l"), key("l"), "LEFT")])

    rare = [[("SELECT", 1)], [("SELECT", 0)], multi(), multi(("INCR", A), ("GET",)), [("MULTI",), ("INCR", A), ("DISCARD",)], [("EXEC",)],
            [("WATCH", A, B), ("INCR", B), *multi(("INCR", C))], [("EVAL", "return redis.call('incr', KEYS[2])", 2, A, C)], [("PING",)],
            multi(("INCR", A), ("PING",), ("BLPOP", "none:" + A, "none:" + C, 0)), [("BLPOP", "none:" + A, "none:" + C, 0.001)],
            multi(("SET", "large:" + A, "x" * 100_000), ("INCR", B)), [("UNKNOWN",)]]
    for _ in range(1000):
        kind = rng.random()
        yield from rng.choice(rare) if kind < 0.05 else [command()] if kind < 0.5 else multi(*(command() for _ in range(rng.randint(1, 4))))


@pytest.mark.parametrize("protocol", [2, 3])
def test_a_random_pipeline_is_answered_as_by_one_server(sandbox, deployment, rng, protocol):
    commands, results = list(random_requests(rng)), []
    for c in (connect(deployment), sandbox.server().connect()):
        c.run("HELLO", protocol)
        results.append([str(reply) for at in range(0, len(commands), 500) for reply in answers(c, commands[at:at + 500])])
    assert results[0] == results[1]
    assert commits(deployment) < transactions_across(deployment)


def test_a_refused_transaction_does_not_change_the_others(deployment):
    c = connect(deployment)
    for n, (full, refused, other) in enumerate([("shard0", A, [B, C]), ("shard2", C, [A, B])]):
        c.run("DEL", A, B, C)
        deployment.primary(full).run("CONFIG", "SET", "maxmemory", 1)
        good = multi(*(("INCR", key) for key in other))
        commands = good * 2 + multi(("INCR", B), ("INCR", refused)) + [("GET", refused), ("INCR", refused)] + good + [("GET", B)]
        got = [reply.split()[0] if isinstance(reply, str) else reply for reply in outcomes(answers(c, commands))]
        assert got == [[1, 1], [2, 2], "OOM", None, "OOM", [3, 3], b"3"]
        assert transactions_across(deployment) == 4 * (n + 1)
        deployment.primary(full).run("CONFIG", "SET", "maxmemory", 0)


def test_joining_makes_no_shard_copy_a_queue(sandbox):
    deployment = start_shards(sandbox, 3, server_options=("--transaction-max-bytes", 1024))
    c = connect(deployment)
    c.run("RPUSH", A, *range(5000))
    assert answers(c, [("LMOVE", A, C, "LEFT", "LEFT"), ("LREM", A, 1, 4999), ("LMOVE", A, C, "LEFT", "LEFT")]) == [b"0", 1, b"1"]
    assert deployment.primary("shard2").info("cluster")["transactions_failed"] == 0


def test_a_restricted_user_keeps_its_rights(sandbox):
    deployment = start_cluster(sandbox, server_password="servers")
    admin, c = deployment.proxy.connect(), deployment.proxy.connect()
    admin.run("ACL", "SETUSER", "app", "on", ">secret", "~k:*", "+multi", "+exec", "+incr", "+exists")
    admin.run("ACL", "SETUSER", "plain", "on", ">secret", "~k:*", "+incr", "+msetnx")
    c.run("AUTH", "app", "secret")
    c.run("EXISTS", A, B, C)
    good = multi(("INCR", A), ("INCR", C))
    got = outcomes(answers(c, good * 2 + multi(("INCR", A), ("INCR", "other")) + [("GET", A), ("INCR", A)] + good * 20))
    assert [reply.split()[0] for reply in got[2:5]] == ["NOPERM", "EXECABORT", "NOPERM"]
    assert got[:2] + got[5:] == [[1, 1], [2, 2], 3, *([n + 1, n] for n in range(3, 23))]
    assert commits(deployment) <= 6
    c.run("AUTH", "plain", "secret")
    assert answers(c, [("MSETNX", A, 1, C, 1), ("INCR", C)] * 2) == [0, 23, 0, 24]


def test_a_server_user_without_multi(sandbox):
    """The last release needed it only for the clients' own transactions."""
    deployment = start_cluster(sandbox)
    for server in deployment.servers:
        server.run("ACL", "SETUSER", "default", "-multi", "-exec")
    c = deployment.proxy.connect()
    assert answers(c, [("MSETNX", A, 1, C, 1), ("INCR", C)] * 3) == [1, 2, 0, 3, 0, 4]


def test_a_batch_whose_connection_is_lost_runs_once(deployment):
    c, coordinator = connect(deployment), deployment.primary("shard2")
    c.run("MSETNX", "link:" + A, 1, "link:" + C, 1)
    before = coordinator.info("cluster")["transaction_batches"]
    blocker = deployment.primary("shard0")
    with blocker.paused():  # the first transaction does not need this shard
        commands = multi(("INCR", B), ("INCR", C)) + multi(("INCR", A), ("INCR", C)) * 3
        send(c, commands)
        wait_until(lambda: coordinator.info("cluster")["transaction_batches"] >= before + 2, "the joined transaction is on its way")
        for line in coordinator.run("CLIENT", "LIST").splitlines():
            if "cmd=exec" in line:
                coordinator.run("CLIENT", "KILL", "ID", line.split()[0][3:])
    assert outcomes([read_or_error(c) for _ in commands]) == [[1, 1], [1, 2], [2, 3], [3, 4]]
    assert c.run("MGET", A, C) == [b"3", b"4"]


def test_a_batch_ends_with_its_client_and_with_the_proxy(deployment):
    killed, stays = connect(deployment), connect(deployment)
    victim = killed.run("CLIENT", "ID")
    with deployment.primary("shard0").paused():
        for c in (killed, stays):
            send(c, multi(("INCR", A), ("INCR", C)) * 5)
        wait_until(lambda: deployment.proxy.info("transactions")[COUNTER] == 10, "the proxy has them all")
        assert deployment.proxy.run("CLIENT", "KILL", "ID", victim) == 1
    assert [len(reply) for reply in outcomes([stays.read() for _ in range(20)])] == [2] * 5
    with deployment.primary("shard0").paused():
        send(stays, multi(("INCR", A), ("INCR", C)) * 5)
        wait_until(lambda: deployment.proxy.info("transactions")[COUNTER] == 15, "the proxy has them all")
        assert deployment.proxy.stop() == 0


def counting(c, name):
    keys = ["%s:{%s}" % (name, tag) for tag in TAGS]
    for first in itertools.count(1, 20):
        commands = (multi(("INCR", keys[0]), ("INCR", keys[2])) + [("INCR", keys[1])]) * 20
        assert outcomes(answers(c, commands)) == [reply for n in range(first, first + 20) for reply in ([n, n], n)]
        yield


def test_batches_keep_their_order_through_moves_and_handovers(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"), members=2)
    with running({name: counting(connect(deployment), name) for name in "ab"}) as wait_for_rounds:
        for target in ("two", "one"):  # the keys meet on one shard, and part again
            start_move(deployment, target, str(slot_of(TAGS[0])))
            wait_for_plan(deployment)
            wait_for_rounds()
        for group in deployment.groups:
            deployment.hand_over(group)
            wait_for_rounds()
