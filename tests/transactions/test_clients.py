"""What applications do with keys of several shards, through the proxy of a deployment."""
import itertools
import os
import signal
import socket
import urllib.request

import pytest

from lib import Deployment, wait_until
from lib.moves import slot_of, start_move, wait_for_plan
from lib.proxy_clients import pipeline, running
from lib.resp import ReplyError, replies
from lib.scaling import CLUSTER_MODE
from lib.shards import start_shards, transactions_across
from lib.transactions import block

pytestmark = pytest.mark.fixed_slots

# A tag for each of three shards, well within its slots.
TAGS = [next(tag for tag in map(str, range(999)) if low <= slot_of(tag) < low + 4000) for low in (500, 6000, 12000)]


def keys(name):
    """One key on each shard."""
    return [("%s:{%s}" % (name, tag)).encode() for tag in TAGS]


A, B, C = keys("k")
URGENT, NORMAL, LOW = QUEUES = keys("queue")


@pytest.fixture
def deployment(sandbox):
    return start_shards(sandbox, 3)


@pytest.mark.quick
def test_a_pipeline_is_answered_as_by_one_server(sandbox, deployment):
    move = "return redis.call('rpush', KEYS[2], redis.call('lpop', KEYS[1]))"
    commands = [
        ("MSETNX", A, 1, B, 2), ("INCR", A), ("RENAME", A, C), ("INCR", C), ("COPY", C, A), ("MGET", A, B, C), ("RENAME", "missing", B),
        ("MULTI",), ("DEL", A, B, C), ("SADD", A, "x"), ("RPUSH", B, 1, 2, 3, 4), ("PUBLISH", C, "done"), ("PING",), ("EXEC",),
        ("EVAL", move, 2, B, C), ("LMOVE", B, C, "LEFT", "RIGHT"), ("BLMOVE", B, C, "LEFT", "RIGHT", 1), ("LRANGE", C, 0, -1),
        ("BRPOP", A, B, 1), ("BRPOP", URGENT, C, B, 1), ("BLMPOP", 1, 2, URGENT, C, "LEFT", "COUNT", 5), ("BRPOP", URGENT, LOW, 0.01),
        ("BLMOVE", URGENT, LOW, "LEFT", "LEFT", 0.01), ("BRPOP", URGENT, LOW, -1), ("BRPOP", URGENT, LOW, "soon"),
        ("XREAD", "BLOCK", 10, "STREAMS", URGENT, LOW, "$", "$"), ("XREAD", "BLOCK", 0, "STREAMS", A, LOW, "$", "$"),
        ("MULTI",), ("SET", A, 1), ("SET", C), ("EXEC",), ("MULTI",), ("SET", A, 1), ("SET", C, 1), ("DISCARD",), ("TYPE", A),
        ("MULTI",), ("BRPOP", URGENT, LOW, 0), ("EXEC",),
        ("SELECT", 3), ("ZADD", A, 1, "ann"), ("ZADD", C, 2, "ann"), ("ZUNIONSTORE", B, 2, A, C), ("BZPOPMIN", URGENT, B, C, 1),
    ]
    assert replies(deployment.proxy.connect(), commands) == replies(sandbox.server().connect(), commands)
    assert transactions_across(deployment) >= 15
    with pytest.raises(ReplyError, match="CROSSSLOT"):
        deployment.primary("shard2").connect().run("RENAME", A, C)


def test_messages_of_a_transaction_arrive_and_monitor_shows_it(deployment):
    c, listener, monitor = (deployment.proxy.connect() for _ in range(3))
    listener.run("SUBSCRIBE", *keys("events"))
    monitor.run("MONITOR")
    wait_until(lambda: b"flags=O" in c.run("CLIENT", "LIST"), "the monitor is there")
    assert [listener.read()[0] for _ in range(2)] == [b"subscribe"] * 2
    for channel in keys("events"):
        pipeline(c, [("MULTI",), ("INCR", A), ("INCR", B), ("PUBLISH", channel, "done"), ("EXEC",)])
        assert listener.read() == [b"message", channel, b"done"]
    pipeline(c, [("RENAME", A, C), ("ECHO", "end")])
    seen = b"".join(itertools.takewhile(lambda line: b'"end"' not in line, iter(monitor.read, None)))
    assert (seen.count(b'"INCR"'), seen.count(b'"RENAME"')) == (6, 1)


def test_large_and_unusual_requests(sandbox, deployment):
    many = ["key%d" % i for i in range(20_000)]
    commands = [("MSETNX", A, "x" * 2_000_000, C, "y" * 300_000), ("MULTI",), ("APPEND", A, "z" * 300_000), ("STRLEN", C), ("EXEC",),
                ("WATCH", *many[:500]), ("MULTI",), ("DEL", *many, A, C), ("UNWATCH",), ("SPUBLISH", B, 1), ("EXEC",),
                ("RPUSH", A, 2, 1), ("SORT", A, "STORE", C), ("SORT", A, "BY", A + b"*"), ("SORT", A, "BY", "w*"), ("SORT", A, "BY", C + b"*"),
                ("MSET", A, 1, C, 2, B),
                ("MULTI",), ("PFMERGE", B), ("GET", LOW), ("EXEC",)]
    c = deployment.proxy.connect()
    assert replies(c, commands) == replies(sandbox.server().connect(), commands)
    c.socket.sendall(b"BLPOP %s %s 1\r\n" % (URGENT, C))
    assert c.read() == [C, b"1"]


def test_evalsha_and_fcall(deployment):
    c = deployment.proxy.connect()
    body = "return redis.call('incr', KEYS[1]) + redis.call('incr', KEYS[2])"
    sha = deployment.primary("shard0").run("SCRIPT", "LOAD", body)  # the coordinator lacks it
    assert c.run("EVALSHA", sha, 2, A, C) == 2
    assert replies(c, [("EVALSHA", "0" * 40, 2, A, C)])[0].startswith("NOSCRIPT")
    c.run("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('up', function(KEYS) %s end)" % body)
    assert c.run("FCALL", "up", 2, A, C) == 4
    failing = "redis.call('incr', KEYS[1]) return redis.error_reply('CLUSTERDOWN made up')"
    assert replies(c, [("EVAL", failing, 2, A, C), ("GET", A)]) == ["CLUSTERDOWN made up", b"3"]


# --- WATCH ---

@pytest.mark.quick
def test_watch_sees_a_change_on_any_shard(deployment):
    c, other = deployment.proxy.connect(), deployment.proxy.connect()
    for watched in ([A], [C], [A, B], [C, B, A]):
        for written in ([], [B], [A, B]):
            transaction = [("MULTI",), *(("INCR", key) for key in written), ("EXEC",)]
            for changed in (None, A, B, C):
                pipeline(c, [("WATCH", *watched[:2]), ("WATCH", watched[-1])])
                if changed:
                    other.run("INCR", changed)
                assert (pipeline(c, transaction)[-1] is None) == (changed in watched), (watched, written, changed)
    for ending in ([("UNWATCH",)], [("MULTI",), ("DISCARD",)], [("RESET",)]):
        pipeline(c, [("WATCH", A, B, C), *ending])
        other.run("MSET", A, 0, B, 0, C, 0)
        assert pipeline(c, [("WATCH", *QUEUES), ("MULTI",), ("INCR", A), ("INCR", C), ("EXEC",)])[-1] == [1, 1]


def test_a_lost_watch_counts_as_a_change(deployment):
    c = deployment.proxy.connect()
    for group in deployment.groups:
        c.run("WATCH", A, B, C)
        server = deployment.primary(group).connect()
        for line in server.run("CLIENT", "LIST").splitlines():
            if b"cmd=watch" in line:
                server.run("CLIENT", "KILL", "ID", line.split()[0][3:])
        assert pipeline(c, [("MULTI",), ("INCR", A), ("EXEC",)])[-1] is None


def test_a_client_may_block_while_it_watches_another_shard(deployment):
    c = deployment.proxy.connect()
    c.run("WATCH", A)
    c.send("BLPOP", LOW, 0)
    wait_until(lambda: deployment.proxy.info("clients")["blocked_clients"] == 1, "it waits")
    deployment.proxy.run("RPUSH", LOW, "job")
    assert c.read() == [LOW, b"job"]
    assert pipeline(c, [("MULTI",), ("INCR", A), ("EXEC",)])[-1] == [1]


def transfers(c, source, target):
    while True:
        c.run("WATCH", source, target)
        have, has = (int(value) for value in c.run("MGET", source, target))
        pipeline(c, [("MULTI",), ("SET", source, have - 1), ("SET", target, has + 1), ("EXEC",)])
        assert sum(map(int, pipeline(c, [("MULTI",), ("MGET", A, B, C), ("EXEC",)])[2][0])) == 0
        yield


def test_transfers_under_watch_lose_no_update_while_a_slot_moves(deployment):
    deployment.proxy.run("MSET", A, 0, B, 0, C, 0)
    clients = {str(pair): transfers(deployment.proxy.connect(), *pair) for pair in itertools.permutations([A, B, C], 2)}
    with running(clients) as wait_for_rounds:
        for target in ("shard2", "shard0"):
            start_move(deployment, target, str(slot_of(TAGS[0])))
            wait_for_plan(deployment)
            wait_for_rounds()
    assert deployment.proxy.run("MGET", A, B, C) != [b"0"] * 3


# --- blocking commands ---

@pytest.mark.quick
def test_a_worker_gets_the_first_queue_that_has_a_job(deployment):
    proxy, c = deployment.proxy, deployment.proxy.connect()
    for order in itertools.permutations(QUEUES):
        worker = block(proxy, "BRPOP", *order, 0)
        worker.send("PING")
        pipeline(c, [("MULTI",), *(("LPUSH", queue, "job") for queue in order[:0:-1]), ("EXEC",)])
        assert [worker.read(), worker.read()] == [[order[1], b"job"], b"PONG"]
        assert worker.run("BRPOP", *order, 0) == [order[2], b"job"]


def test_each_kind_of_blocking_command_wakes_up(deployment):
    proxy, c = deployment.proxy, deployment.proxy.connect()
    entry = [[A, [[b"2-0", [b"f", b"v"]]]]]
    for command, wake, expected in [
        (("BLMPOP", 0, 2, C, A, "LEFT", "COUNT", 2), ("RPUSH", A, 1, 2), [A, [b"1", b"2"]]),
        (("BRPOPLPUSH", A, B, 0), ("RPUSH", A, "x"), b"x"),
        (("BLPOP", A, C, 0), ("RENAME", B, A), [A, b"x"]),
        (("BZPOPMAX", C, A, 0), ("ZADD", A, 1, "x"), [A, b"x", b"1"]),
        (("BZMPOP", 0, 2, A, C, "MIN"), ("ZADD", C, 1, "x"), [C, [[b"x", b"1"]]]),
    ]:
        waiter = block(proxy, *command)
        c.run(*wake)
        assert waiter.read() == expected
    c.run("XADD", A, 1, "old", "v")
    pipeline(c, [("XGROUP", "CREATE", key, "g", "$", "MKSTREAM") for key in (A, C)])
    readers = [block(proxy, "XREAD", "BLOCK", 0, "STREAMS", B, A, "$", "$") for _ in range(3)]
    group = [block(proxy, "XREADGROUP", "GROUP", "g", "me", "BLOCK", 0, "STREAMS", C, A, ">", ">")]
    c.run("XADD", A, 2, "f", "v")
    assert [reader.read() for reader in readers + group] == [entry] * 4
    reader = block(proxy, "XREADGROUP", "GROUP", "g", "me", "BLOCK", 0, "STREAMS", C, A, ">", ">")
    c.run("XGROUP", "DESTROY", A, "g")
    with pytest.raises(ReplyError, match="NOGROUP"):
        reader.read()
    waiter = block(proxy, "BLPOP", URGENT, LOW, 0)
    pipeline(c, [("SELECT", 1), ("RPUSH", LOW, "swapped"), ("SWAPDB", 0, 1)])
    assert waiter.read() == [LOW, b"swapped"]


def test_no_job_is_lost_when_a_worker_leaves(deployment):
    proxy, c = deployment.proxy, deployment.proxy.connect()
    block(proxy, "BRPOP", *QUEUES, 0).close()
    wait_until(lambda: proxy.info("clients")["blocked_clients"] == 0, "the proxy has noticed")
    c.run("RPUSH", URGENT, 1, 2, 3)
    c.run("BRPOPLPUSH", URGENT, LOW, 0)  # the servers' links are open now
    for n, command in enumerate([("BRPOP", *QUEUES, 0), ("BLMPOP", 0, 3, *QUEUES, "LEFT", "COUNT", 2)], 1):
        worker, sent = proxy.connect(), transactions_across(deployment)
        deployment.primary("shard2").pause()
        worker.send(*command)
        wait_until(lambda s=sent: proxy.info("transactions")["transactions_across_shards"] > s, "the pop is on its way")
        worker.close()
        wait_until(lambda: b"flags=b" not in c.run("CLIENT", "LIST"), "the proxy has noticed")
        deployment.primary("shard2").resume()
        wait_until(lambda n=n: proxy.info("stats")["proxy_given_back"] == n, "the job is put back")
        assert c.run("LRANGE", URGENT, 0, -1) == [b"1", b"2"]


@pytest.mark.parametrize("recovers", [True, False])
def test_a_stopping_proxy_waits_to_put_a_job_back(sandbox, recovers):
    """It waits no longer than request-timeout."""
    server = sandbox.server()
    proxy = sandbox.proxy("--shard", "one", server.address, "0-16383", "--request-timeout", 60000 if recovers else 1000)
    worker = proxy.connect()
    worker.send("BLPOP", "jobs", 0)
    wait_until(lambda: server.info("clients")["blocked_clients"] == 1, "the worker waits")
    with proxy.paused():  # it learns of the disconnect and of the job at once
        os.waitpid(proxy.popen.pid, os.WUNTRACED)
        worker.close()
        replies(server.connect(), [("RPUSH", "jobs", "job"), ("CONFIG", "SET", "min-replicas-to-write", 1)])

    def refusals():
        return server.info("commandstats").get("cmdstat_lpush", {}).get("rejected_calls", 0)

    wait_until(refusals, "the push is refused")
    proxy.signal(signal.SIGTERM)
    if recovers:
        before = refusals()
        wait_until(lambda: refusals() > before + 8 or not proxy.is_running(), "the proxy keeps trying")
        server.run("CONFIG", "SET", "min-replicas-to-write", 0)
    assert proxy.wait() == 0 and server.run("LLEN", "jobs") == recovers


def test_client_unblock(deployment):
    c = deployment.proxy.connect()
    for mode, expected in [("TIMEOUT", None), ("ERROR", "UNBLOCKED client unblocked via CLIENT UNBLOCK")]:
        worker = block(deployment.proxy, "BRPOP", *QUEUES, 0)
        line = next(line for line in c.run("CLIENT", "LIST").splitlines() if b"flags=b" in line)
        assert c.run("CLIENT", "UNBLOCK", line.split()[0][3:], mode) == 1
        if expected is None:
            assert worker.read() is None
        else:
            with pytest.raises(ReplyError, match=expected):
                worker.read()


def jobs(producer, worker, queues):
    for n in itertools.count():
        worker.send("BRPOP", *queues, 0)
        producer.run("LPUSH", queues[n % len(queues)], n)
        assert worker.read() == [queues[n % len(queues)], b"%d" % n]
        yield


def test_workers_go_on_through_moves_and_failovers(sandbox):
    deployment = Deployment(sandbox, {"one": 2, "two": 2}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE).start(replicate=False)
    proxy, connect = deployment.proxy, deployment.proxy.connect
    sleeper = block(proxy, "BLPOP", A, C, 0)
    with running({"jobs": jobs(connect(), connect(), [URGENT, LOW])}) as wait_for_rounds:
        for target in ("two", "one"):  # the queues meet on one shard, and part again
            start_move(deployment, target, str(slot_of(TAGS[0])))
            wait_for_plan(deployment)
            wait_for_rounds()
    for group in deployment.groups:
        deployment.hand_over(group)
        worker = block(proxy, "BRPOP", URGENT, LOW, 0)
        proxy.run("LPUSH", URGENT, group)
        assert worker.read() == [URGENT, group.encode()]
    proxy.run("RPUSH", A, "late")
    assert sleeper.read() == [A, b"late"]


def test_xread_keeps_the_meaning_of_the_dollar_when_its_slots_part(deployment):
    proxy, reader = deployment.proxy, deployment.proxy.connect()
    stays = next(name for name in ("s%d" % i for i in range(99)) if slot_of(name) < 400)
    proxy.run("XADD", A, 1, "f", "old")
    reader.send("XREAD", "BLOCK", 0, "STREAMS", stays, A, "$", "$")
    wait_until(lambda: deployment.primary("shard0").info("clients")["blocked_clients"] == 1, "it waits")
    with proxy.paused():
        start_move(deployment, "shard2", str(slot_of(TAGS[0])))
        wait_for_plan(deployment)
        deployment.primary("shard2").run("XADD", A, 2, "f", "new")
    assert reader.read() == [[A, [[b"2-0", [b"f", b"new"]]]]]


def test_a_request_waits_for_the_failover_of_its_shards(sandbox):
    deployment = Deployment(sandbox, {"one": 2, "two": 2}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE).start(replicate=False)
    c = deployment.proxy.connect()
    for n, group in enumerate(deployment.groups, 1):
        deployment.primary(group).kill()
        wait_until(lambda g=group: any(state in c.run("INFO", "shards").split(b"name=%s," % g.encode())[1].split(b"\n")[0]
                                       for state in (b"state=down", b"state=ejected")) or deployment.epoch(g) > 1, "the proxy has noticed")
        assert pipeline(c, [("MULTI",), ("INCR", A), ("INCR", C), ("EXEC",)])[3] == [n, n]


# --- users, caching, options and figures ---

def test_a_restricted_user(sandbox):
    deployment = Deployment(sandbox, {"shard%d" % i: 1 for i in range(3)}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE,
                            server_password="servers").start(replicate=False)
    admin, c = deployment.proxy.connect(), deployment.proxy.connect()
    admin.run("ACL", "SETUSER", "app", "on", ">secret", "~k:*", "+multi", "+exec", "+watch", "+incr", "+rename", "+eval", "+brpop")
    c.run("AUTH", "app", "secret")
    for n in (1, 2):
        assert pipeline(c, [("WATCH", A, B), ("MULTI",), ("INCR", A), ("INCR", C), ("EXEC",)])[-1] == [n, n]
    assert replies(c, [("RENAME", A, LOW)])[0].startswith("NOPERM")
    assert "permission" in replies(c, [("WATCH", A, B), ("MULTI",), ("EVAL", "return redis.call('del', KEYS[1])", 2, A, C), ("EXEC",)])[-1]
    c.send("BRPOP", B, keys("k:other")[2], 0)
    admin.run("LPUSH", B, "job")
    assert c.read() == [B, b"job"]
    assert admin.run("MGET", A, C) == [b"2", b"2"]


@pytest.mark.parametrize("mode", [(), ("NOLOOP",)], ids=["default", "noloop"])
def test_every_key_that_was_read_is_tracked(deployment, mode):
    reader, listener, writer = (deployment.proxy.connect() for _ in range(3))
    target = listener.run("CLIENT", "ID")
    listener.run("SUBSCRIBE", "__redis__:invalidate")
    reader.run("CLIENT", "TRACKING", "ON", "REDIRECT", target, *mode)
    for n, read in enumerate([lambda k: [("SUNION", *k)], lambda k: [("MULTI",), *(("SCARD", key) for key in k), ("EXEC",)]]):
        names = keys("cached%d" % n)
        pipeline(reader, read(names))
        for key in reversed(names):  # an invalidation without a change would come in another order
            writer.run("SADD", key, 1)
            assert listener.read()[2] == [key]


def test_wait_asks_every_shard_that_was_written(sandbox):
    deployment = Deployment(sandbox, {"one": 1, "two": 2}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE).start(replicate=False)
    c = deployment.proxy.connect()
    assert pipeline(c, [("SET", C, 1), ("WAIT", 1, 0), ("RENAME", C, A), ("WAIT", 1, 10)]) == [b"OK", 1, b"OK", 0]


def test_atomic_multikey(deployment):
    c = deployment.proxy.connect()
    commands = [("MSET", A, 1, C, 1), ("MGET", A, B, C), ("EXISTS", A, C, C), ("DEL", A, B, C)]
    for option, count in [("no", 0), ("yes", 4)]:
        c.run("CONFIG", "SET", "atomic-multikey", option)
        assert pipeline(c, commands) == [b"OK", [b"1", None, b"1"], 3, 2]
        assert transactions_across(deployment) == count

    def rounds(client, name):
        for n in itertools.count():
            client.run("MSET", *(word for key in (A, B, C) for word in (key, "%s%d" % (name, n))))
            assert len(set(client.run("MGET", A, B, C))) == 1
            yield

    with running({name: rounds(deployment.proxy.connect(), name) for name in "abcd"}) as wait_for_rounds:
        for _ in range(5):
            wait_for_rounds()


def test_connections_are_reused_and_the_figures_name_what_to_pin(sandbox):
    port = sandbox.port()
    deployment = start_shards(sandbox, 3, proxy_options=("--metrics-port", port, "--metrics-key-names", "yes"))
    proxy, coordinator = deployment.proxy, deployment.primary("shard2")
    clients = [proxy.connect() for _ in range(40)]
    before = coordinator.info("stats")["total_connections_received"]
    for _ in range(10):
        for c in clients:
            c.send("SUNION", URGENT, LOW)
        assert [c.read() for c in clients] == [[]] * len(clients)
    assert coordinator.info("stats")["total_connections_received"] - before <= len(clients) + 10
    clients[0].run("SUNION", TAGS[0], TAGS[2])
    info = clients[0].run("INFO", "transactions").decode()
    assert "transactions_across_shards:401\r\n" in info
    assert 'crossing_prefix0:db=0,transactions=400,prefix="queue:*"' in info and 'transactions=1,prefix="*"' in info
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open("http://127.0.0.1:%d/metrics" % port, timeout=30) as page:
        metrics = page.read().decode()
    assert "torc_proxy_transactions_across_shards_total 401\n" in metrics
    assert "\ntorc_proxy_transactions_retried_total " in metrics and "\ntorc_proxy_transactions_blocked_total " in metrics
    assert 'torc_proxy_crossing_prefix_transactions{prefix="queue:*",db="0"} 400\n' in metrics


def test_the_proxy_shuts_down_cleanly_with_waiting_clients(deployment):
    proxy = deployment.proxy
    clients = [block(proxy, "BRPOP", *QUEUES, 0), *(proxy.connect() for _ in range(3))]
    clients[1].run("WATCH", A, B, C)
    deployment.primary("shard2").pause()
    clients[2].send("BRPOP", *QUEUES, 0)
    clients[3].send("XREAD", "BLOCK", 0, "STREAMS", A, C, "$", "$")
    wait_until(lambda: proxy.connect().run("CLIENT", "LIST").count(b"flags=b") == 3, "all three wait")
    assert proxy.stop() == 0


def send_and_leave(proxy, commands, how):
    """Returns when the proxy has closed the client."""
    client = proxy.connect()
    client.run("CLIENT", "SETNAME", "leaving")
    client.socket.sendall(b"".join(b" ".join(word if isinstance(word, bytes) else str(word).encode() for word in words) + b"\r\n"
                                   for words in commands))
    if how == "half-close":
        client.socket.shutdown(socket.SHUT_WR)
    else:
        client.close()
    wait_until(lambda: b"name=leaving" not in proxy.connect().run("CLIENT", "LIST"), "the client is closed")


@pytest.mark.parametrize("how", ["close", "half-close"])
def test_a_pipeline_runs_after_its_client_has_left_unless_it_blocks(deployment, how):
    c = deployment.proxy.connect()
    for runs, commands in [
        (True, [("SET", A, 1), ("RENAME", A, B), ("RENAME", B, C), ("RENAME", C, A)]),
        (True, [("MULTI",), ("INCR", A), ("INCR", B), ("EXEC",)] * 5),
        (True, [("RPUSH", B, 1, 2), ("BLPOP", A, B, 0), ("BLMOVE", B, C, "LEFT", "LEFT", 0)]),
        (True, [("RPUSH", B, 1, 2), ("BLPOP", B, 0), ("WAIT", 0, 0), ("BRPOP", B, 0)]),
        (False, [("PING",), ("BLPOP", A, B, 0)]),
        (False, [("PING",), ("BLPOP", B, 0)]),
        (False, [("SET", A, 1), ("WAIT", 1, 0)]),
    ]:
        c.run("FLUSHALL")
        send_and_leave(deployment.proxy, [*commands, ("SET", "last", 1)], how)
        assert (c.run("EXISTS", "last"), c.run("TYPE", B) == b"list") == (runs, False), commands


def test_workers_and_watchers_reuse_their_connections(sandbox):
    deployment = start_shards(sandbox, 1, proxy_options=("--threads", 1))
    server, workers = deployment.servers[0].client(), [deployment.proxy.connect() for _ in range(40)]

    def ids(command):
        return {client["id"] for client in server.client_list() if client["cmd"] == command}

    used = set()
    for _ in range(5):
        for c in workers:
            c.send("BRPOP", LOW, 0)
        wait_until(lambda: server.info("clients")["blocked_clients"] == len(workers), "all workers wait")
        used |= ids("brpop")
        server.rpush(LOW, *["job"] * len(workers))
        assert [c.read() for c in workers] == [[LOW, b"job"]] * len(workers)
    for ending in [["UNWATCH"], ["MULTI", "DISCARD"]]:
        workers[0].run("WATCH", A)
        watcher = ids("watch")
        assert {workers[0].run(command) for command in ending} == {b"OK"}
        wait_until(lambda watcher=watcher: watcher & ids("unwatch"), "the connection is kept")
        server.incr(A)
        assert [workers[1].run(*words) for words in (["WATCH", B], ["MULTI"], ["EXEC"])] == [b"OK", b"OK", []]
    assert len(used) <= 3 * len(workers)  # an unused one is closed after two seconds
