"""Clients that block on keys of several shards: what their waiting costs, and which of them is woken."""
import time

import pytest

from lib import Deployment, succeeds, wait_until
from lib.moves import slot_of, start_move, wait_for_plan
from lib.proxy_clients import pipeline
from lib.resp import ReplyError, replies
from lib.scaling import CLUSTER_MODE
from lib.shards import start_shards, transactions_across
from lib.transactions import block, count, key_on

pytestmark = pytest.mark.fixed_slots


@pytest.fixture
def deployment(sandbox):
    return start_shards(sandbox, 3, proxy_options=("--threads", 3))


def keys(deployment, name="queue"):
    """One key on each shard."""
    return [key_on(deployment, group, name).encode() for group in deployment.groups]


def create_group(deployment, group, *streams):
    pipeline(deployment.proxy.connect(), [("XGROUP", "CREATE", key, group, "$", "MKSTREAM") for key in streams])


def read_group(group, consumer, *streams, options=("COUNT", 1), timeout=0):
    return ("XREADGROUP", "GROUP", group, consumer, *options, "BLOCK", timeout, "STREAMS", *streams, *">" * len(streams))


def batches(deployment):
    return sum(count(server, "transaction_batches") for server in deployment.servers)


def calls(deployment, command):
    return sum(server.info("commandstats").get("cmdstat_" + command, {"calls": 0})["calls"] for server in deployment.servers)


def test_waiting_takes_no_lock_and_writes_nothing(deployment):
    c, (a, b, last), streams = deployment.proxy.connect(), keys(deployment), keys(deployment, "stream")
    create_group(deployment, "g", *streams)
    c.run("XADD", streams[0], "1-1", "f", "v")
    c.run(*read_group("g", "first", *streams))
    assert c.run(*read_group("g", "idle", *streams, timeout=1)) is None
    for stream in streams:
        assert b"idle" in [consumer[1] for consumer in c.run("XINFO", "CONSUMERS", stream, "g")]

    def costs():
        return batches(deployment), [server.info("persistence")["rdb_changes_since_last_save"] for server in deployment.servers]

    before = costs()
    waits = [("BLPOP", a, b, 0.001), ("BRPOP", a, b, last, 0.02), ("BLMPOP", 0.001, 2, a, last, "left", "COUNT", 3),
             ("BZPOPMIN", a, b, 0.001), ("BZMPOP", 0.001, 2, a, b, "MAX"), ("BLMOVE", a, b, "LEFT", "RIGHT", 0.001),
             ("BRPOPLPUSH", last, a, 0.001), ("XREAD", "BLOCK", 1, "STREAMS", *streams, "$", "$", 0),
             ("XREAD", "BLOCK", 1, "STREAMS", streams[0], a, "1-1", "+"), read_group("g", "idle", *streams, timeout=1)]
    assert pipeline(c, waits * 3) == [None] * len(waits) * 3
    assert costs() == before

    worker = block(deployment.proxy, "BRPOP", a, b, last, 0)
    began, checks = time.monotonic(), calls(deployment, "llen")
    assert c.run("BRPOP", a, b, last, 0.5) is None
    assert calls(deployment, "llen") - checks <= 3 * (time.monotonic() - began + 5)
    worker.close()


def test_the_shortest_wait_sees_earlier_writes_and_errors_are_those_of_one_server(sandbox, deployment):
    (a, b, last), (s, t, _) = keys(deployment), keys(deployment, "stream")
    commands = [*[("BRPOP", a, b, 0.001), ("RPUSH", b, "job"), ("BRPOP", a, b, 0.001)] * 20,
                ("SET", b, 1), ("BRPOP", a, b, 0), ("BZPOPMIN", a, b, 0), ("BLMOVE", a, b, "LEFT", "LEFT", 0.001),
                ("BLMOVE", b, a, "LEFT", "LEFT", 0), ("BLMOVE", a, last, "UP", "LEFT", 0), ("BLMPOP", 0, 2, a, last, "MIN"),
                ("BLMPOP", 0, 2, a, last, "LEFT", "COUNT", 0), ("BZMPOP", 0, 2, a, last, "MIN", "COUNT"),
                ("XREAD", "BLOCK", 0, "STREAMS", a, b, 0, 0), ("XREAD", "BLOCK", 0, "STREAMS", a, last, 0, ">"),
                ("XREAD", "BLOCK", -1, "STREAMS", a, last, 0, 0), ("XREAD", "NOACK", "BLOCK", 0, "STREAMS", a, last, 0, 0),
                ("XGROUP", "CREATE", s, "g", "$", "MKSTREAM"), read_group("g", "me", s, t), ("XINFO", "CONSUMERS", s, "g"),
                ("XGROUP", "CREATE", t, "g", "$", "MKSTREAM"), read_group("other", "me", s, t),
                ("XREADGROUP", "GROUP", "g", "me", "BLOCK", 0, "STREAMS", s, t, 0, ">"),
                ("XADD", t, "5-1", "f", "v"), read_group("g", "me", s, t, timeout=1),
                ("XREAD", "BLOCK", 1, "STREAMS", s, t, "$", 5), ("XREAD", "BLOCK", 1, "STREAMS", s, t, "$", "+")]
    assert replies(deployment.proxy.connect(), commands) == replies(sandbox.server().connect(), commands)


def test_one_job_wakes_the_oldest_worker_of_all_threads(deployment):
    proxy, (a, b, last) = deployment.proxy, keys(deployment)
    sets, streams = keys(deployment, "set"), keys(deployment, "stream")
    create_group(deployment, "g", *streams)
    for command, push in [(lambda n: ("BRPOP", a, b, last, 0), lambda n: ("LPUSH", (a, b, last)[n % 3], n)),
                          (lambda n: ("BZPOPMIN", *sets, 0), lambda n: ("ZADD", sets[n % 3], 1, n)),
                          (lambda n: read_group("g", n, *streams), lambda n: ("XADD", streams[n % 3], "*", "job", n))]:
        workers = [block(proxy, *command(n)) for n in range(10)]
        before = batches(deployment)
        for n, worker in enumerate(workers):
            proxy.run(*push(n))
            assert worker.read()
        assert batches(deployment) - before == len(workers)


def test_an_entry_wakes_each_group_and_every_reader(deployment):
    proxy, streams = deployment.proxy, keys(deployment, "stream")
    for group in "gh":
        create_group(deployment, group, *streams)
    first, second = ([block(proxy, *read_group(group, name, *streams)) for group in "gh"] for name in ("first", "second"))
    readers = [block(proxy, "XREAD", "BLOCK", 0, "STREAMS", *streams, "$", "$", "$") for _ in range(3)]
    proxy.run("XADD", streams[1], "1-1", "f", "v")
    assert [c.read() for c in first + readers] == [[[streams[1], [[b"1-1", [b"f", b"v"]]]]]] * 5
    claimer = block(proxy, *read_group("g", "claimer", *streams, options=("CLAIM", 3_600_000)))
    proxy.run("XCLAIM", streams[1], "g", "first", 0, "1-1", "IDLE", 3_599_900)
    assert claimer.read()[0][1][0][0] == b"1-1"
    proxy.run("FLUSHALL")
    for c in second:
        with pytest.raises(ReplyError, match="NOGROUP"):
            c.read()


def test_a_backlog_wakes_the_oldest_workers_at_once(deployment):
    proxy, (a, _, last) = deployment.proxy, keys(deployment)
    workers, producer = [block(proxy, "BLPOP", a, last, 0) for _ in range(12)], proxy.connect()
    with deployment.primary("shard2").paused():
        producer.run("RPUSH", a, *range(8))
        wait_until(lambda: proxy.info("transactions")["transactions_across_shards"] == 8, "eight pops are on their way")
    assert sorted(int(worker.read()[1]) for worker in workers[:8]) == list(range(8))
    assert transactions_across(deployment) == 8


def test_a_worker_that_fails_or_takes_another_job_passes_its_turn_on(deployment):
    proxy, (a, b, last) = deployment.proxy, keys(deployment)
    proxy.run("SET", last, "no list")
    failing, other = block(proxy, "BRPOPLPUSH", a, last, 0), block(proxy, "BRPOP", b, a, 0)
    proxy.run("LPUSH", a, "job")
    with pytest.raises(ReplyError, match="WRONGTYPE"):
        failing.read()
    assert other.read() == [a, b"job"]
    both, one = block(proxy, "BRPOP", b, a, 0), block(proxy, "BRPOP", a, keys(deployment, "empty")[2], 0)
    pipeline(proxy.connect(), [("MULTI",), ("LPUSH", a, 1), ("LPUSH", b, 2), ("EXEC",)])
    assert [both.read(), one.read()] == [[b, b"2"], [a, b"1"]]


def test_a_worker_whose_shard_hangs_or_is_down_delays_no_other(deployment):
    proxy, (a, b, last) = deployment.proxy, keys(deployment)
    proxy.run("CONFIG", "SET", "request-timeout", 60_000)
    stuck = [block(proxy, "BRPOPLPUSH", a, last, 0) for _ in range(5)]
    healthy, producer = block(proxy, "BRPOPLPUSH", a, b, 0), proxy.connect()
    with deployment.primary("shard2").paused():
        producer.run("LPUSH", a, "first")
        assert healthy.read() == b"first"
    producer.run("LPUSH", a, *range(len(stuck)))
    assert sorted(int(worker.read()) for worker in stuck) == list(range(len(stuck)))

    deployment.primary("shard2").kill()
    producer.run("CONFIG", "SET", "request-timeout", 500)
    assert replies(producer, [("BRPOP", a, last, 0.001)])[0].startswith("CLUSTERDOWN")
    assert pipeline(producer, [("LPUSH", a, "second"), ("BRPOP", b, a, 0), ("BRPOP", b, a, 0)])[1:] == [[b, b"first"], [a, b"second"]]


def test_request_timeout_ends_the_wait_of_a_worker_that_is_passed_over(deployment):
    proxy, (a, _, last) = deployment.proxy, keys(deployment)
    proxy.run("CONFIG", "SET", "request-timeout", 1000)
    worker = block(proxy, "BRPOPLPUSH", a, last, 0)
    deployment.primary("shard2").kill()
    proxy.run("LPUSH", a, "job")
    with pytest.raises(ReplyError, match="CLUSTERDOWN"):
        worker.read()
    assert proxy.run("LRANGE", a, 0, -1) == ["job"]
    assert worker.run("BRPOP", last, a, 0) == [a, b"job"]
    with pytest.raises(ReplyError, match="CLUSTERDOWN"):
        worker.run("BRPOP", last, a, 0)


def test_workers_outlast_the_shard_of_one_queue_and_get_each_job_once(sandbox):
    deployment = Deployment(sandbox, {"shard%d" % i: 1 for i in range(3)}, use_ctl=True, server_options=(*CLUSTER_MODE, "--appendonly", "yes"))
    deployment.start(replicate=False)
    proxy, (a, b, last) = deployment.proxy, keys(deployment)
    workers, producer = [block(proxy, "BRPOP", last, a, b, 0) for _ in range(8)], proxy.connect()
    victim = deployment.primary("shard2")
    victim.kill()
    pipeline(producer, [("LPUSH", a, *range(100)), ("LPUSH", b, *range(100, 200))])
    jobs = [int(worker.read()[1]) for worker in workers]
    rest = [int(workers[0].run("BRPOP", last, a, b, 0)[1]) for _ in range(200 - len(workers))]
    assert sorted(jobs) + rest == list(range(200))
    waiting = block(proxy, "BRPOP", last, a, b, 0)
    victim.start()
    deployment.wait_until_healthy()
    wait_until(lambda: succeeds(producer.run, "LPUSH", last, "back"), "the shard takes a job")
    assert waiting.read() == [last, b"back"]


def test_workers_follow_their_slots_to_one_shard_and_back(deployment):
    proxy, (a, _, last), server = deployment.proxy, keys(deployment), deployment.primary("shard2")
    worker = block(proxy, "BRPOP", a, last, 0)
    start_move(deployment, "shard2", str(slot_of(a.decode())))
    wait_for_plan(deployment)
    wait_until(lambda: server.info("clients")["blocked_clients"] == 1, "the worker waits at the server")
    start_move(deployment, "shard0", str(slot_of(a.decode())))
    wait_for_plan(deployment)
    wait_until(lambda: proxy.info("transactions")["transactions_blocked"] == 2, "it waits in the proxy again")
    began = time.monotonic()
    limited = block(proxy, "BRPOP", a, last, 3)
    start_move(deployment, "shard2", str(slot_of(a.decode())))
    assert limited.read() is None
    assert time.monotonic() - began >= 2.99
    proxy.run("LPUSH", a, "job")
    assert worker.read() == [a, b"job"]


def test_a_server_user_that_may_not_count(deployment):
    """The last release needed none of these commands."""
    for server in deployment.servers:
        server.run("ACL", "SETUSER", "default", "-llen", "-zcard", "-xinfo", "-xpending")
    c, queues, streams = deployment.proxy.connect(), keys(deployment), keys(deployment, "stream")
    create_group(deployment, "g", *streams)
    c.run("XADD", streams[0], "1-1", "f", "v")
    c.run(*read_group("g", "first", *streams))
    assert c.run("BRPOP", *queues, 0.01) is None and c.run(*read_group("g", "idle", *streams, timeout=10)) is None
    workers = [block(deployment.proxy, "BRPOP", *queues, 0) for _ in range(3)]
    reader = block(deployment.proxy, *read_group("g", "second", *streams))
    c.run("RPUSH", queues[1], 1, 2, 3)
    c.run("XADD", streams[0], "2-1", "f", "v")
    assert sorted(worker.read()[1] for worker in workers) == [b"1", b"2", b"3"]
    assert reader.read() == [[streams[0], [[b"2-1", [b"f", b"v"]]]]]
