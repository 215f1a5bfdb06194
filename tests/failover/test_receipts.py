"""A write through the proxy runs exactly once through a failure, and gets its reply (docs/internals/receipts.md).

A primary that wants more acknowledgements than it has replicas holds its replies back, while the replicas get the writes."""
import concurrent.futures
import random
import threading
import time

import pytest
from lib import Deployment, ReplyError, wait_until
from lib.resp import encode, read_or_error, replies
from lib.scaling import CLUSTER_MODE
from lib.transactions import block, count, key_on, multi, send_multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

DOUBT = "may have happened|^UNCONFIRMED"


def start(sandbox, groups=None, options=()):
    deployment = Deployment(sandbox, groups or {"a": 3}, use_ctl=True, tolerant=True, server_options=(*CLUSTER_MODE, *options))
    deployment.start(replicate=False)
    for group, servers in deployment.groups.items():
        if len(servers) > 1:
            deployment.set_acks(1, group)
    return deployment


def hold_replies(primary):
    primary.run("CONFIG", "SET", "min-replicas-ack", 3, "min-replicas-ack-timeout", 60000)


def wait_until_replicas_show(deployment, group, *expectations):
    for replica in deployment.replicas(group):
        connection = replica.connect()
        connection.run("READONLY")
        for *words, value in expectations:
            wait_until(lambda c=connection, w=words, v=value: c.run(*w) == v, "a replica has the write to %s" % words[1])


def send(connection, *words):
    connection.send(*words)
    return connection


class Requests:
    """Each kind of request on one shard, on a connection of its own."""

    def __init__(self, deployment):
        self.deployment, self.client = deployment, deployment.proxy.connect()
        for key in "popped", "blocked", "{m}from":
            self.client.run("RPUSH", key, "first", "second")
        self.client.run("ZADD", "sorted", 1, "first", 2, "second")
        self.workers = [deployment.proxy.connect() for _ in range(2)]
        self.pending = []

    def send_all(self):
        connect = self.deployment.proxy.connect
        resp3, celery = connect(), connect()
        resp3.run("HELLO", 3)
        send_multi(self.workers[1], [["INCR", "{t}count"], ["RPUSH", "{t}started", "job"]])
        send_multi(celery, [["ZADD", "{c}unacked_index", 1, "tag"], ["HSET", "{c}unacked", "tag", "job"]])
        self.pending += [(send(connect(), "LPOP", "popped"), b"first"),
                         (send(connect(), "BLPOP", "blocked", 0), [b"blocked", b"first"]),
                         (send(connect(), "LMOVE", "{m}from", "{m}to", "LEFT", "LEFT"), b"first"),
                         (send(resp3, "ZMPOP", 1, "sorted", "MIN"), [b"sorted", [[b"first", b"1"]]]),
                         (send(self.workers[0], "INCR", "count"), 1), (self.workers[1], [1, 1]), (celery, [1, 1]),
                         (send(connect(), "EVAL", "return {redis.call('INCR', KEYS[1]), 'text'}", 1, "script"), [1, b"text"]),
                         (send(connect(), "EVAL", "redis.call('INCR', KEYS[1]) return {err = 'MOVED 1 a:1'}", 1, "failed"), "MOVED 1 a:1")]
        pipeline = connect()
        pipeline.socket.sendall(b"".join(encode(words) for words, _ in self.PIPELINE))
        self.pending += [(pipeline, reply) for _, reply in self.PIPELINE]

    # The reads, and the writes that change nothing, must not see the writes behind them.
    PIPELINE = ((["GET", "k"], None), (["INCR", "k"], 1), (["MGET", "k", "{k}2"], [b"1", None]), (["SETNX", "k", 5], 0),
                (["GETDEL", "k"], b"1"), (["APPEND", "k", "x" * 100], 100), (["GET", "k"], b"x" * 100), (["APPEND", "k", "y"], 101))

    EFFECTS = (["LLEN", "popped", 1], ["LLEN", "blocked", 1], ["LLEN", "{m}to", 1], ["ZCARD", "sorted", 1], ["GET", "count", b"1"],
               ["LLEN", "{t}started", 1], ["HLEN", "{c}unacked", 1], ["GET", "script", b"1"], ["GET", "failed", b"1"],
               ["STRLEN", "k", 101])

    def assert_each_ran_once(self):
        assert [read_or_error(connection) for connection, _ in self.pending] == [reply for _, reply in self.pending]
        assert [self.client.run(*words) for *words, _ in self.EFFECTS] == [effect[-1] for effect in self.EFFECTS]


@pytest.mark.parametrize("fault", ["kill", "hang", "handover"])
def test_lost_replies_are_recovered(sandbox, fault):
    deployment = start(sandbox)
    primary, proxy, requests = deployment.primary("a"), deployment.proxy, Requests(deployment)
    reader = deployment.proxy.connect()
    woken, idle = send(proxy.connect(), "BRPOP", "woken", 0), send(proxy.connect(), "BZPOPMIN", "idle", 0)
    wait_until(lambda: primary.info("clients")["blocked_clients"] == 2, "two workers wait")
    hold_replies(primary)
    requests.send_all()
    producer = send(proxy.connect(), "RPUSH", "woken", "first", "second")
    wait_until_replicas_show(deployment, "a", *requests.EFFECTS, ["LLEN", "woken", 1])
    requests.pending += [(woken, [b"woken", b"second"]), (send(reader, "GET", "count"), b"1")]

    if fault == "kill":
        primary.kill()
    elif fault == "hang":
        primary.pause()
        deployment.set_down_after(1000, "a")
    else:
        deployment.request_handover("a")
    requests.assert_each_ran_once()
    assert producer.read() == 2
    assert requests.client.run("LRANGE", "woken", 0, -1) == [b"first"]
    requests.client.run("ZADD", "idle", 1, "late")
    assert idle.read() == [b"idle", b"late", b"1"]
    assert proxy.info("stats")["proxy_replies_recovered"] >= len(requests.EFFECTS)
    if fault == "hang":
        primary.kill()


@pytest.mark.parametrize("fault", ["restart", "rewrite and restart", "lost connections"])
def test_a_server_without_replicas_recovers_replies(sandbox, fault):
    deployment = start(sandbox, {"a": 1}, ("--appendonly", "yes"))
    primary, requests = deployment.primary("a"), Requests(deployment)
    primary.run("CONFIG", "RESETSTAT")
    hold_replies(primary)
    requests.send_all()
    wait_until(lambda: [primary.info("commandstats").get("cmdstat_" + name, {}).get("calls") for name in
                        ("lpop", "blpop", "lmove", "zmpop", "exec", "eval", "append", "incr")] == [1, 1, 1, 1, 2, 2, 2, 5], "all have run")
    if fault == "rewrite and restart":
        primary.run("BGREWRITEAOF")
    wait_until(lambda: not any(primary.info("persistence")[field] for field in
                               ("aof_rewrite_in_progress", "aof_rewrite_scheduled", "aof_buffer_length")), "the file has them")
    if fault == "lost connections":
        primary.run("CLIENT", "KILL", "LIB-NAME", "torc-proxy")
        primary.run("CONFIG", "SET", "min-replicas-ack", 0)
    else:
        primary.kill()
        primary.start()
    requests.assert_each_ran_once()


def test_a_long_read_beside_a_write_keeps_the_error(sandbox):
    deployment = start(sandbox)
    primary, client = deployment.primary("a"), deployment.proxy.connect()
    client.run("SET", "{k}large", "v" * (2 << 20))
    hold_replies(primary)
    send_multi(client, [["INCR", "{k}count"], ["GET", "{k}large"]])
    wait_until_replicas_show(deployment, "a", ["GET", "{k}count", b"1"])
    primary.kill()
    with pytest.raises(ReplyError, match=DOUBT):
        client.read()
    assert client.run("GET", "{k}count") == b"1"


@pytest.mark.parametrize("size", [1, 10000])
def test_a_postponed_read_before_a_script_is_recovered(sandbox, size):
    """The read waits for the replicas for so long that the server takes its reply out of the output. Other clients then write."""
    deployment = start(sandbox)
    primary, client, page = deployment.primary("a"), deployment.proxy.connect(), b"v" * size
    script, others = ("EVAL", "return redis.call('INCR', KEYS[1])", 1, "views"), [deployment.proxy.connect() for _ in range(8)]
    client.run(*script)
    hold_replies(primary)
    client.socket.sendall(b"".join(map(encode, [("SET", "page", page), ("GET", "page"), script])))
    wait_until_replicas_show(deployment, "a", ["GET", "views", b"2"])
    time.sleep(0.5)  # replies are postponed after 100 to 200 ms
    for other in others:
        other.send("INCR", "count")
    wait_until_replicas_show(deployment, "a", ["GET", "count", b"%d" % len(others)])
    primary.kill()
    assert [read_or_error(client) for _ in range(3)] == [b"OK", page, 2]


def test_requests_that_have_not_run_are_resent(sandbox):
    deployment = start(sandbox)
    primary, proxy, requests = deployment.primary("a"), deployment.proxy, Requests(deployment)
    primary.run("CLIENT", "PAUSE", 60000, "WRITE")
    requests.send_all()
    wait_until(lambda: proxy.info("stats")["proxy_detours"] >= 6, "the held requests have left the shared connections")
    wait_until(lambda: sum(client["cmd"] in ("blpop", "lpop", "lmove", "zmpop", "incr", "exec") and "b" in client["flags"]
                           for client in primary.client().client_list()) >= 3, "requests are held on three connections")
    primary.kill()
    requests.assert_each_ran_once()
    assert proxy.info("stats")["proxy_writes_resent"] >= 3


def test_a_pipeline_that_is_lost_on_a_side_connection_keeps_its_order(sandbox):
    """The read needs no inquiry, so it is ready to be resent before the write."""
    deployment = start(sandbox, {"a": 1})
    primary, client = deployment.primary("a"), deployment.proxy.connect()
    client.run("SET", "count", 0)
    primary.run("CLIENT", "PAUSE", 60000, "WRITE")
    client.socket.sendall(encode(["INCR", "count"]) + encode(["GET", "count"]))
    wait_until(lambda: deployment.proxy.info("stats")["proxy_detours"] == 1, "the pipeline has left the shared connection")
    wait_until(lambda: any("b" in peer["flags"] for peer in primary.client().client_list()), "it waits on a side connection")
    primary.run("CLIENT", "KILL", "LIB-NAME", "torc-proxy")
    wait_until(lambda: deployment.proxy.info("stats")["proxy_writes_resent"] == 1, "the write is resent")
    primary.run("CLIENT", "UNPAUSE")
    assert [client.read(), client.read()] == [1, b"1"]


def test_the_job_of_a_worker_that_has_left_is_put_back(sandbox):
    """A timeout ends the hold on the reply, and the inquiry waits for the replicas in turn."""
    deployment = start(sandbox)
    primary, client = deployment.primary("a"), deployment.proxy.connect()
    client.run("RPUSH", "jobs", "first", "second")
    primary.run("CONFIG", "SET", "min-replicas-ack", 3, "min-replicas-ack-timeout", 50)
    primary.run("CONFIG", "RESETSTAT")
    leaver = send(deployment.proxy.connect(), "BLPOP", "jobs", 0)
    wait_until(lambda: primary.info("commandstats").get("cmdstat_client|capa", {"calls": 0})["calls"] >= 6, "the proxy keeps inquiring")
    for replica in deployment.replicas("a"):
        wait_until(lambda r=replica: "cmdstat_lpop" in r.info("commandstats"), "the replica has the pop")
    leaver.close()
    primary.kill()
    wait_until(lambda: deployment.proxy.info("stats")["proxy_given_back"], "the job is put back")
    assert client.run("LRANGE", "jobs", 0, -1) == [b"first", b"second"]


def test_a_full_sync_carries_the_receipts(sandbox):
    deployment = start(sandbox)
    primary, client = deployment.primary("a"), deployment.proxy.connect()
    client.run("RPUSH", "jobs", "first", "second")
    primary.run("CONFIG", "SET", "repl-backlog-size", "16kb")
    hold_replies(primary)
    with deployment.replicas("a")[0].paused(), deployment.replicas("a")[1].paused():
        primary.run("CLIENT", "KILL", "TYPE", "replica")
        primary.run("CONFIG", "RESETSTAT")
        client.send("LPOP", "jobs")
        wait_until(lambda: "cmdstat_lpop" in primary.info("commandstats"), "the pop has run")
        filler = send(primary.connect(), "SET", "filler", "v" * (4 << 20))
        wait_until(lambda: primary.info("replication")["repl_backlog_first_byte_offset"] > 1 << 20, "the backlog has lost the receipt")
    deployment.wait_until_healthy()
    wait_until_replicas_show(deployment, "a", ["EXISTS", "filler", 1])
    primary.kill()
    filler.close()
    assert client.read() == b"first"
    assert client.run("LRANGE", "jobs", 0, -1) == [b"second"]


def test_pops_across_shards(sandbox):
    """The coordinator b dies after the commit, which it has not told a."""
    deployment = start(sandbox, {"a": 1, "b": 3})
    proxy, coordinator = deployment.proxy, deployment.primary("b")
    jobs, empty, source, target = (key_on(deployment, group, prefix) for group, prefix in zip("abab", ("jobs", "empty", "from", "to")))
    client = proxy.connect()
    client.run("RPUSH", source, "first", "second")
    waiter = block(proxy, "BRPOP", empty, jobs, 0)
    hold_replies(coordinator)
    client.run("RPUSH", jobs, "first", "second")
    mover = send(proxy.connect(), "LMOVE", source, target, "LEFT", "LEFT")
    for replica in deployment.replicas("b"):
        wait_until(lambda r=replica: count(r, "transaction_commit_records") == 2, "a replica has both commit records")
    coordinator.kill()
    assert [waiter.read(), mover.read()] == [[jobs.encode(), b"second"], b"first"]
    wait_until_settled(deployment)
    assert [client.run("LRANGE", key, 0, -1) for key in (jobs, source, target)] == [[b"first"], [b"second"], [b"first"]]


@pytest.mark.parametrize("victims", ["a", "ac"])
def test_transactions_across_shards(sandbox, victims):
    """The participant a has applied its part, and dies before it has told the coordinator c its replies."""
    deployment = start(sandbox, {"a": 3, "b": 1, "c": 3})
    keys, (a, b, c) = [key_on(deployment, group) for group in "abc"], map(deployment.primary, "abc")
    client = deployment.proxy.connect()
    b.run("CLIENT", "PAUSE", 60000, "WRITE")
    send_multi(client, [["INCRBY", key, n + 1] for n, key in enumerate(keys * 2)])
    wait_until(lambda: any(peer["cmd"] == "cluster|transaction" for peer in b.client().client_list()), "a has voted")
    hold_replies(a)
    b.run("CLIENT", "UNPAUSE")
    wait_until_replicas_show(deployment, "a", ["GET", keys[0], b"5"])
    for victim in victims:
        {"a": a, "c": c}[victim].kill()
    assert client.read() == [1, 2, 3, 5, 7, 9]
    assert client.run("MGET", *keys) == [b"5", b"7", b"9"]


def test_names_and_inquiries(sandbox, redis8):
    """The protocol, as a proxy of release 0.5.0 speaks it."""
    deployment = start(sandbox, {"a": 2})
    primary, replica = deployment.primary("a"), deployment.replicas("a")[0]
    primary.run("CONFIG", "SET", "appendonly", "yes")
    wait_until(lambda: not any(primary.info("persistence")[field] for field in ("aof_rewrite_in_progress", "aof_rewrite_scheduled")),
               "the append-only file is in use")
    foreign = sandbox.server(program=redis8.server)
    foreign.follow(primary)
    primary.run("ACL", "SETUSER", "lists", "on", "nopass", "~*", "+@list", "+client|capa", "+guard|status")
    connection, inquirer = primary.connect(), primary.connect()

    def name(number):
        assert connection.run("CLIENT", "CAPA", "torc-name", "sender %d" % number) == b"OK"

    def inquire(number):
        return inquirer.run("CLIENT", "CAPA", "torc-receipt", "sender %d" % number)

    name(1)
    assert multi(connection, ["RPUSH", "jobs", "x", "y", "z"], ["LPOP", "jobs"]) == [3, b"x"]
    assert connection.run("LPOP", "jobs") == b"y"  # it has no name
    assert inquire(1) == b"*2\r\n:3\r\n$1\r\nx\r\n"
    name(2)
    connection.run("SET", "large", "v" * (2 << 20))
    name(3)
    connection.run("GETDEL", "large")
    assert [inquire(2), inquire(3)] == [b"UNKNOWN"] * 2

    connection.run("AUTH", "lists", "any")
    assert inquire(4).startswith(b"ABSENT ")
    name(4)
    with pytest.raises(ReplyError, match="withdrawn"):
        connection.run("LPOP", "jobs")
    name(5)
    connection.send("BLPOP", "empty", 0)
    wait_until(lambda: primary.info("clients")["blocked_clients"], "the pop waits")
    assert inquire(5).startswith(b"ABSENT ")
    inquirer.run("RPUSH", "empty", "job")
    with pytest.raises(ReplyError, match="withdrawn"):
        connection.read()
    assert [inquirer.run("LLEN", key) for key in ("jobs", "empty")] == [1, 1]
    wait_until(lambda: foreign.run("LLEN", "empty"), "Redis has applied the stream")
    assert foreign.run("LRANGE", "jobs", 0, -1) == ["z"] and foreign.info("stats")["unexpected_error_replies"] == 0

    connection = primary.connect()  # a halt ends the name
    connection.run("CLIENT", "CAPA", "torc-halt", "waits")
    inquirer.run("CLIENT", "PAUSE", 60000, "WRITE")
    name(6)
    connection.send("DEL", "jobs")
    assert connection.run("CLIENT", "CAPA", "torc-resume", "") == b"OK" and connection.take_pushes() == [[b"halt"]]
    inquirer.run("CLIENT", "UNPAUSE")
    assert connection.run("LPOP", "jobs") == b"z" and inquire(6).startswith(b"ABSENT ")

    with pytest.raises(ReplyError, match="^TRYAGAIN"):
        replica.connect().run("CLIENT", "CAPA", "torc-receipt", "sender 1")
    inquirer.run("SAVE")
    files = [path.read_bytes() for path in primary.folder.rglob("*") if path.suffix in (".aof", ".rdb")]
    assert any(b"RPUSH" in data for data in files) and not any(b"torc-receipt" in data for data in files)


def test_numbered_connections(sandbox, redis8):
    """The protocol, as a proxy speaks it."""
    deployment = start(sandbox, {"a": 2}, ("--appendonly", "yes"))
    primary, foreign = deployment.primary("a"), sandbox.server(program=redis8.server)
    foreign.follow(primary)
    inquirer = primary.connect()

    def numbered(sender):
        connection = primary.connect()
        assert connection.run("CLIENT", "CAPA", "torc-sender", "%d 1" % sender) == b"UNDERSTOOD"
        return connection

    def inquire(sender, number, fenced=0, age_ms=1):
        return inquirer.run("CLIENT", "CAPA", "torc-outcome", "%d %d %d %d" % (sender, number, age_ms, fenced))

    def repeat(sender, number, *words):
        second.run("CLIENT", "CAPA", "torc-repeat", "%d %d 1" % (sender, number))
        return read_or_error(send(second, *words))

    first, second = numbered(11), numbered(12)
    assert [first.run("GET", "n"), first.run("DEL", "n"), first.run("INCR", "n"), first.run("INCR", "n")] == [None, 0, 1, 2]
    assert [inquire(11, number) for number in range(2, 7)] == [b"ABSENT passed", b":0\r\n", b":1\r\n", b":2\r\n", b"ABSENT"]
    first.run("CLIENT", "CAPA", "torc-received", 4)
    assert [inquire(11, 4), inquire(11, 5), inquire(13, 1), inquire(13, 1, age_ms=86400000)] == [b"UNKNOWN", b":2\r\n", b"ABSENT", b"UNKNOWN"]

    first.send("BLPOP", "jobs", 0)
    wait_until(lambda: primary.info("clients")["blocked_clients"], "the pop waits")
    assert inquire(11, 7, fenced=11) == b"ABSENT"
    inquirer.run("RPUSH", "jobs", "x", "y")
    with pytest.raises(ConnectionError):
        first.read()
    assert repeat(11, 7, "BLPOP", "jobs", 0) == [b"jobs", b"x"]
    assert repeat(11, 7, "BLPOP", "jobs", 0).startswith("UNCONFIRMED") and repeat(11, 5, "INCR", "n").startswith("UNCONFIRMED")
    assert inquire(11, 7) == b"*2\r\n$4\r\njobs\r\n$1\r\nx\r\n"
    for verb, argument in ("sender", "12 1"), ("sender", "x"), ("received", 1), ("repeat", "1 2 3"):
        assert read_or_error(send(primary.connect(), "CLIENT", "CAPA", "torc-" + verb, argument)).startswith("ERR")

    stranger = primary.connect()
    inquirer.run("ACL", "SETUSER", "stranger", "on", ">password")
    stranger.run("AUTH", "stranger", "password")
    assert read_or_error(send(stranger, "CLIENT", "CAPA", "torc-sender", "14 1")).startswith("ERR")

    wait_until(lambda: foreign.run("LRANGE", "jobs", 0, -1) == ["y"], "Redis has applied the stream")
    assert foreign.run("GET", "n") == "2" and foreign.info("stats")["unexpected_error_replies"] == 0
    inquirer.run("DEBUG", "RELOAD")
    assert inquire(11, 5) == b":2\r\n"


def test_receipts_stay_small(sandbox):
    """The proxy confirms replies, and a read that was answered before a write of its key is not replicated."""
    deployment = start(sandbox, {"a": 2})
    primary, client, value = deployment.primary("a"), deployment.proxy.connect(), "v" * 1000

    def receipt_bytes():
        primary.run("SAVE")
        return (primary.folder / "dump.rdb").stat().st_size

    primary.run("CONFIG", "SET", "rdbcompression", "no")
    client.run("SET", "session", value)
    offset = primary.info("replication")["master_repl_offset"]
    for _ in range(200):
        client.run("SET", "session", client.run("GET", "session"))
    assert primary.info("replication")["master_repl_offset"] - offset < 200 * 1200
    for _ in range(20):
        replies(client, [("GETSET", "session", value)] * 10 + [("INCR", "n")] * 500)
    assert receipt_bytes() < 50000


@pytest.mark.parametrize(("pipeline", "bytes_max"), [(1, 85), (16, 25)])
def test_the_bytes_that_a_receipt_adds_to_the_stream(sandbox, pipeline, bytes_max):
    deployment = start(sandbox, {"a": 2})
    deployment.set_acks(0, "a")  # requests for acknowledgements are in the stream too
    primary, client, words = deployment.primary("a"), deployment.proxy.connect(), ("SET", "k", "v")
    client.run(*words)
    offset = primary.info("replication")["master_repl_offset"]
    for _ in range(1600 // pipeline):
        replies(client, [words] * pipeline)
    added = (primary.info("replication")["master_repl_offset"] - offset) / 1600 - len(encode(words))
    print("%.0f bytes for each SET" % added)
    assert added < bytes_max


def test_a_session_is_not_replicated_when_it_is_read_and_renewed(sandbox):
    deployment = start(sandbox)
    primary, client, value = deployment.primary("a"), deployment.proxy.connect(), b"v" * 50000
    client.run("SET", "session", value, "EX", 1000)
    get, renew = ("GET", "session"), ("EXPIRE", "session", 1000)
    script = ("EVAL", "redis.call('EXPIRE', KEYS[1], 1000) return redis.call('GET', KEYS[1])", 1, "session")
    reads = [("GETEX", "session", "EX", 1000), get, renew, ("MULTI",), get, renew, ("EXEC",), script]
    offset = primary.info("replication")["master_repl_offset"]
    replies(client, 20 * reads)
    assert primary.info("replication")["master_repl_offset"] - offset < len(value)

    hold_replies(primary)
    requests = [*reads[:3], script, ("GETEX", "session", "EX", 2000), ("APPEND", "session", "x")]
    client.socket.sendall(b"".join(map(encode, requests)))
    wait_until_replicas_show(deployment, "a", ["STRLEN", "session", len(value) + 1])
    primary.kill()
    assert [client.read() for _ in requests] == [value, value, 1, value, value, len(value) + 1]


def test_reads_beside_small_writes_add_little_to_the_stream(sandbox):
    deployment = start(sandbox)
    primary, client, value = deployment.primary("a"), deployment.proxy.connect(), b"v" * 100000
    client.run("HSET", "{s}ession", "data", value)
    read, script = ("HGET", "{s}ession", "data"), "redis.call('INCR', KEYS[2]) return redis.call('HGET', KEYS[1], 'data')"
    requests = [("HGETEX", "{s}ession", "EX", 1000, "FIELDS", 1, "data"), read, ("HSET", "{s}ession", "seen", 1),
                ("MULTI",), read, ("INCR", "{s}hits"), ("EXEC",), ("EVAL", script, 2, "{s}ession", "{s}hits")]
    offset, began = primary.info("replication")["master_repl_offset"], time.monotonic()
    replies(client, 200 * requests)  # 80 MB
    assert primary.info("replication")["master_repl_offset"] - offset < (2 + time.monotonic() - began) * 2**20


def test_a_batch_that_is_read_and_trimmed_is_recovered(sandbox):
    """Its reply is the only copy, so no allowance limits it."""
    deployment = start(sandbox)
    primary, jobs = deployment.primary("a"), [b"%03d" % number * 170000 for number in range(12)]
    workers = [deployment.proxy.connect() for _ in jobs]
    workers[0].run("RPUSH", "jobs", *jobs)
    hold_replies(primary)
    for worker in workers:
        send_multi(worker, [["LRANGE", "jobs", 0, 0], ["LTRIM", "jobs", 1, -1]])
    wait_until_replicas_show(deployment, "a", ["LLEN", "jobs", 0])
    primary.kill()
    assert sorted(worker.read()[0][0] for worker in workers) == jobs


@pytest.mark.parametrize("acks, fault, is_doubtful", [(0, "kill", True), (0, "hang", True), (0, "handover", False), (1, "kill", False)])
def test_wait_confirms_no_write_that_a_failover_may_have_lost(sandbox, acks, fault, is_doubtful):
    deployment = start(sandbox)
    deployment.set_acks(acks, "a")
    deployment.set_down_after(2000, "a")
    primary = deployment.primary("a")
    unconfirmed, confirmed, paused = (deployment.proxy.connect() for _ in range(3))
    unconfirmed.run("SET", "order", 1)
    assert replies(confirmed, [("SET", "earlier", 1), ("WAIT", 2, 0)]) == [b"OK", 2]
    if fault == "handover":
        deployment.hand_over("a")
    else:
        {"kill": primary.kill, "hang": primary.pause}[fault]()
    if fault == "hang":
        unconfirmed.send("GET", "order")  # an idle thread of the proxy notices no silence
    paused.run("SET", "during", 1)
    assert fault != "hang" or unconfirmed.read() == b"1"
    assert confirmed.run("WAIT", 1, 0) >= 1 and paused.run("WAIT", 1, 0) >= 1
    if is_doubtful:
        assert unconfirmed.run("WAIT", 1, 0) == 0
    assert unconfirmed.run("WAIT", 1, 0) >= 1


def test_a_replaced_primary_announces_no_expiry(sandbox):
    """It wakes without a lease, and with keys that are due, which its successor may have renewed."""
    deployment = start(sandbox, options=("--notify-keyspace-events", "Ex"))
    deployment.set_down_after(1000, "a")
    primary, client = deployment.primary("a"), deployment.proxy.connect()
    keys = ["key:%d" % number for number in range(100)]
    replies(client, [("SET", key, 1, "EX", 3) for key in keys])
    began = time.monotonic()
    with primary.paused():
        deployment.wait_for_failover(primary)
        wait_until(lambda: time.monotonic() > began + 3, "the keys are due")
    wait_until(lambda: primary.info("replication")["role"] == "slave", "it is a replica")
    assert primary.info("stats")["expired_keys"] == 0


def test_a_backup_has_no_value_that_was_just_removed(sandbox):
    deployment = start(sandbox, options=("--rdbcompression", "no"))
    client = deployment.proxy.connect()
    replies(client, [("SET", "kept", "a public value"), ("SET", "token", "a secret value"), ("GETDEL", "token")])
    deployment.proxy.kill()  # so it confirms no reply, and the receipt stays
    deployment.order("backup", sandbox.folder / "backup")
    contents = b"".join(path.read_bytes() for path in (sandbox.folder / "backup").glob("*.rdb"))
    assert b"a public value" in contents and b"a secret value" not in contents


def test_many_large_pops_are_recovered(sandbox):
    deployment = start(sandbox)
    primary, jobs = deployment.primary("a"), [b"%03d" % number * 170000 for number in range(80)]
    workers = [deployment.proxy.connect() for _ in jobs]
    for worker, job in zip(workers, jobs):
        worker.run("RPUSH", "jobs", job)
    hold_replies(primary)
    for worker in workers:
        worker.send("LPOP", "jobs")
    wait_until_replicas_show(deployment, "a", ["LLEN", "jobs", 0])
    primary.kill()
    assert sorted(worker.read() for worker in workers) == jobs


def test_finished_jobs_leave_the_servers(sandbox):
    """More workers leave than the proxy keeps connections for."""
    deployment = start(sandbox, {"a": 2}, ("--rdbcompression", "no"))
    primary, producer = deployment.primary("a"), deployment.proxy.connect()
    workers = [send(deployment.proxy.connect(), "BLPOP", "jobs", 0) for _ in range(300)]
    wait_until(lambda: primary.info("clients")["blocked_clients"] == len(workers), "the workers wait")
    producer.run("RPUSH", "jobs", *["a secret of some length"] * (len(workers) + 1))
    for worker in workers:
        worker.read()
        worker.close()
    producer.run("LPOP", "jobs")
    for server in deployment.servers:
        wait_until(lambda s=server: s.run("SAVE") and b"secret" not in (s.folder / "dump.rdb").read_bytes(), "a snapshot has no job")


@pytest.mark.parametrize("command, reply", [(("KEYS", "j*"), [b"job"]), (("SCAN", 0, "MATCH", "j*", "COUNT", 99999), [b"0", [b"job"]])])
def test_a_read_of_all_keys_is_repeated_after_unconfirmed(sandbox, command, reply):
    deployment = start(sandbox)
    primary = deployment.primary("a")
    primary.run("CONFIG", "SET", "min-replicas-ack", 3, "min-replicas-ack-timeout", 50)
    assert read_or_error(send(primary.connect(), "SET", "job", 1)).startswith("UNCONFIRMED")
    reader = send(deployment.proxy.connect(), *command)
    wait_until(lambda: primary.info("errorstats")["errorstat_UNCONFIRMED"] != "count=1", "the read is refused too")
    primary.run("CONFIG", "SET", "min-replicas-ack", 0)
    assert reader.read() == reply


def test_watch_is_repeated_after_unconfirmed(sandbox):
    deployment = start(sandbox)
    primary, watcher = deployment.primary("a"), deployment.proxy.connect()
    primary.run("CONFIG", "SET", "min-replicas-ack", 3, "min-replicas-ack-timeout", 50)
    assert read_or_error(send(primary.connect(), "SET", "job", 1)).startswith("UNCONFIRMED")
    watcher.send("WATCH", "job")
    wait_until(lambda: primary.info("errorstats")["errorstat_UNCONFIRMED"] != "count=1", "WATCH is refused too")
    primary.run("CONFIG", "SET", "min-replicas-ack", 0)
    assert watcher.read() == b"OK"
    deployment.proxy.run("SET", "job", 2)
    assert multi(watcher, ["GET", "job"]) is None


def test_a_batch_outlasts_a_crash_before_its_first_command(sandbox):
    """A batch waits for the reply to its MULTI if no earlier batch has used the connection."""
    deployment = start(sandbox, {"a": 1, "b": 1, "c": 3})
    a, b, c = (key_on(deployment, group) for group in "abc")
    client, coordinator = deployment.proxy.connect(), deployment.primary("c")
    assert multi(client, ["GET", b], ["GET", c]) == [None, None]
    wait_until_settled(deployment)
    coordinator.pause()
    client.socket.sendall(b"".join(encode(words) for key in (b, c, c) for words in (["MULTI"], ["INCR", a], ["INCR", key], ["EXEC"])))
    assert [client.read() for _ in range(4)][3] == [1, 1]
    coordinator.kill()
    assert [read_or_error(client) for _ in range(8)][3::4] == [[2, 1], [3, 2]]


def test_an_inquiry_delays_no_other_key(sandbox):
    """While replicas are missing, only the keys with unconfirmed writes wait for them."""
    deployment = start(sandbox)
    primary, client = deployment.primary("a"), deployment.proxy.connect()
    client.run("RPUSH", "jobs", "first")
    client.run("SET", "other", "value")
    primary.run("CONFIG", "SET", "min-replicas-ack", 3, "min-replicas-ack-timeout", 50)
    popper = send(deployment.proxy.connect(), "BLPOP", "jobs", 0)
    wait_until(lambda: primary.info("errorstats").get("errorstat_UNCONFIRMED"), "the proxy inquires")
    for reader in primary.connect(), client, deployment.proxy.connect():
        seen = primary.info("commandstats")["cmdstat_client|capa"]["calls"]
        wait_until(lambda r=reader, n=seen: r.run("GET", "other") == b"value" and
                   primary.info("commandstats")["cmdstat_client|capa"]["calls"] > n + 1, "two more inquiries have come")
    primary.run("CONFIG", "SET", "min-replicas-ack", 0)
    assert popper.read() == [b"jobs", b"first"]


def test_without_acks_a_waiting_worker_gets_its_reply(sandbox):
    """tests/failover/test_clients.py has the requests that have not run."""
    deployment = Deployment(sandbox, {"a": 3}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE).start(replicate=False)
    primary, client = deployment.primary("a"), deployment.proxy.connect()
    client.run("RPUSH", "{m}from", "first", "second")
    hold_replies(primary)
    client.send("BLMOVE", "{m}from", "{m}to", "LEFT", "LEFT", 0)
    wait_until_replicas_show(deployment, "a", ["LLEN", "{m}to", 1])
    primary.kill()
    assert [client.read(), client.run("LRANGE", "{m}to", 0, -1)] == [b"first", [b"first"]]


def test_a_name_during_a_busy_script(sandbox):
    server = sandbox.server("--busy-reply-threshold", 1)
    connection = server.connect()
    script = send(server.connect(), "EVAL", "while true do end", 0)
    wait_until(lambda: read_or_error(send(connection, "GET", "key")), "the script is busy")
    connection.run("CLIENT", "CAPA", "torc-name", "sender 1")
    assert connection.run("UNWATCH") == b"OK"
    connection.run("SCRIPT", "KILL")
    assert "killed" in read_or_error(script)


@pytest.mark.soak
def test_workers_under_faults(sandbox):
    """Each worker passes numbers around between three shards and counts each step, while primaries fail and slots move."""
    deployment = start(sandbox, dict.fromkeys("abc", 3))
    queues, counters = ([key_on(deployment, group, prefix) for group in "abc"] for prefix in ("queue", "count"))
    client, is_over, rounds = deployment.proxy.connect(), threading.Event(), [0] * 6
    client.run("RPUSH", queues[0], *range(4))

    def work(number):
        connection, rng = deployment.proxy.connect(), random.Random(number)
        while not is_over.is_set():
            popped = connection.run("BRPOP", *rng.sample(queues, rng.randint(1, 3)), 0.01)
            if popped:
                assert connection.run("HINCRBY", counters[0], number, 1) == rounds[number] + 1
                assert multi(connection, *(["HINCRBY", key, number, 1] for key in counters[1:])) == [rounds[number] + 1] * 2
                assert connection.run("HGET", counters[2], number) == b"%d" % (rounds[number] + 1)
                connection.run("LPUSH", rng.choice(queues), popped[1])
                rounds[number] += 1

    with concurrent.futures.ThreadPoolExecutor(len(rounds)) as executor:
        workers = [executor.submit(work, number) for number in range(len(rounds))]
        try:
            for step, group in enumerate("abc" * 6):
                goal = sum(rounds) + 50
                wait_until(lambda g=goal: sum(rounds) > g or [w.result() for w in workers if w.done()], "the workers go on")
                if step % 4 == 3:
                    deployment.hand_over(group)
                    deployment.order("move", "--slot-of", random.choice(queues + counters), group)
                else:
                    primary = deployment.primary(group)
                    primary.kill()
                    deployment.wait_for_failover(primary)
                deployment.recover()
        finally:
            is_over.set()
    for future in workers:
        future.result()
    assert sorted(job for queue in queues for job in client.run("LRANGE", queue, 0, -1)) == [b"0", b"1", b"2", b"3"]
    stats = deployment.proxy.info("stats")
    assert stats["proxy_replies_recovered"] and stats["proxy_writes_resent"]
