"""Through the proxy, keys of one shard work together whatever their slots, and no script sees a part for the whole."""
import itertools

import pytest

from lib import Deployment, wait_until
from lib.moves import slot_of
from lib.proxy_clients import pipeline
from lib.resp import ReplyError, encode, replies
from lib.transactions import multi

CLUSTER = ("--cluster-enabled", "yes")
HERE = [name for name in ("k%d" % i for i in range(60)) if slot_of(name) < 8192]
THERE = [name for name in ("k%d" % i for i in range(60)) if slot_of(name) >= 8192]
A, B, C, D = HERE[:4]
COMMANDS = [
    ("MSETNX", A, 1, B, 2), ("MSETNX", B, 3, C, 4), ("MSETEX", 2, C, 5, D, 6, "NX", "EX", 100), ("RENAME", A, B), ("COPY", B, A),
    ("MULTI",), ("MGET", A, B, C), ("MSET", A, 7, D, 8), ("DEL", A, B, C, D), ("EXEC",),
    ("RPUSH", B, 1, 2, 3), ("BLPOP", A, B, 1), ("LMOVE", B, A, "LEFT", "LEFT"), ("BLMOVE", B, A, "LEFT", "RIGHT", 1),
    ("SORT", A, "DESC", "STORE", C), ("LRANGE", C, 0, -1),
    ("WATCH", A, B), ("WATCH", C), ("MULTI",), ("UNLINK", A, C), ("SADD", D, "x"), ("EXEC",),
    ("WATCH", A, B), ("SADD", B, "y"), ("MULTI",), ("DEL", D), ("EXEC",), ("SUNIONSTORE", A, B, D),
    ("EVAL", "return redis.call('smove', KEYS[1], KEYS[2], 'x')", 2, A, C),
    ("EVAL", "#!lua\nreturn {redis.call('scard', KEYS[1]), redis.call('scard', KEYS[2])}", 2, A, C),
]
SEARCHES = ["'keys', '*'", "'scan', 0", "'dbsize'"]
FOR_ALL_KEYS = ["'flushdb'", "'flushall'", "'swapdb', 0, 1"]


def error_of(connection, *command):
    with pytest.raises(ReplyError) as caught:
        connection.run(*command)
    return str(caught.value)


def static_proxy(sandbox, *options, program=None, ranges=("0-8191", "8192-16383")):
    shards = [("--shard", "s%d" % i, sandbox.server(program=program).address, slots) for i, slots in enumerate(ranges)]
    return sandbox.proxy(*itertools.chain(*shards), *options)


def deploy(sandbox, groups, options=CLUSTER, **settings):
    return Deployment(sandbox, groups, use_ctl=True, tolerant=True, server_options=options, **settings).start(replicate=False)


def assert_as_one_server(sandbox, proxy, commands):
    assert replies(proxy.connect(), commands) == replies(sandbox.server().connect(), commands)


@pytest.mark.quick
def test_servers_in_cluster_mode(sandbox):
    deployment = deploy(sandbox, {"one": 1, "two": 1})
    assert_as_one_server(sandbox, deployment.proxy, COMMANDS)
    c, direct = deployment.proxy.connect(), deployment.primary("one").connect()
    assert error_of(direct, "RENAME", A, B).startswith("CROSSSLOT")

    assert c.run("EVAL", "#!lua\nreturn redis.call('incr', ARGV[1])", 1, A, HERE[5]) == 1
    foreign = next(name for name in ("job:%d" % i for i in range(99)) if slot_of(name) >= 8192)
    assert c.run("EVAL", "return redis.call('incr', ARGV[1])", 1, A, foreign) == c.run("DEL", foreign) == 1
    for words in FOR_ALL_KEYS:
        assert "only one of several shards" in error_of(c, "EVAL", "return redis.call(%s)" % words, 0)
    assert direct.run("EVAL", "return redis.call('dbsize')", 0) == c.run("DBSIZE") > 0

    listener = deployment.proxy.connect()
    listener.run("SUBSCRIBE", THERE[0])
    wait_until(lambda: c.run("PUBLISH", THERE[0], "first"), "the subscription is there")
    assert pipeline(c, [("MULTI",), ("SET", A, 1), ("PUBLISH", THERE[0], "done"), ("EXEC",)])[3][0] == b"OK"
    assert [listener.read()[2] for _ in range(2)] == [b"first", b"done"]


@pytest.mark.parametrize("options", [(), CLUSTER], ids=["plain", "cluster"])
def test_a_single_group_through_a_failover(sandbox, options):
    deployment = deploy(sandbox, {"mymaster": 2}, options)
    commands = [("FLUSHALL",), *COMMANDS, ("RENAME", A, THERE[0]), ("RPUSH", "ids", 1, 2), ("MSET", "w1", 9, "w2", 3), ("SORT", "ids", "BY", "w*"),
                ("EVAL", "return {redis.call('dbsize'), redis.call('keys', 'w1'), redis.call('get', 'w2')}", 0),
                ("MULTI",), ("DBSIZE",), ("SELECT", 2), ("SET", A, "two"), ("EXEC",), ("GET", A), ("SELECT", 0), ("GET", A),
                ("MULTI",), ("FLUSHALL",), ("KEYS", "*"), ("EXEC",)]
    assert_as_one_server(sandbox, deployment.proxy, commands)
    c = deployment.proxy.connect()
    c.run("SET", A, 0)
    rounds = [("INCR", A), ("RENAME", A, THERE[0]), ("INCR", THERE[0]), ("RENAME", THERE[0], A)] * 300
    deployment.request_handover()
    for command in rounds:
        c.send(*command)
    assert [c.read() for _ in rounds][::2] == list(range(1, 601))
    deployment.wait_until_healthy()
    assert c.run("GETDEL", A) == b"600"
    assert_as_one_server(sandbox, deployment.proxy, commands)


@pytest.mark.parametrize("groups", [{"one": 1}, {"one": 1, "two": 1}], ids=len)
def test_a_command_for_one_shard_arrives_whole(sandbox, groups):
    """With two shards, the deletion is held behind a write for the other one."""
    deployment = deploy(sandbox, groups)
    commands = [("MSET", A, 1, B, 2), ("MGET", A, B), ("MSETEX", 2, C, 3, D, 4, "EX", 100), ("EXISTS", A, C), ("TOUCH", B, D),
                ("SET", THERE[0], 1), ("DEL", A, B), ("SET", B, 5), ("UNLINK", C, D), ("MGET", A, B, C), ("MSET", A, 1, B)]
    monitor = deployment.primary("one").connect()
    monitor.run("MONITOR")
    assert_as_one_server(sandbox, deployment.proxy, commands)
    deployment.proxy.run("GET", HERE[5])
    lines = itertools.takewhile(lambda line: HERE[5].encode() not in line, iter(monitor.read, None))
    seen = [line.partition(b"] ")[2].decode().replace('"', "").split() for line in lines]
    expected = [list(map(str, command)) for command in commands[:-1] if THERE[0] not in command]
    assert [words for words in seen if words in expected] == expected
    assert deployment.proxy.info("stats")["proxy_split"] == 0


def test_a_pipeline_keeps_its_order_through_a_handover(sandbox):
    """The replica's MONITOR shows what it copies, and later what it runs."""
    deployment = deploy(sandbox, {"mymaster": 2})
    c, monitor, successor = deployment.proxy.connect(), deployment.replicas()[0].connect(), deployment.replicas()[0]
    monitor.run("MONITOR")
    deployment.request_handover()
    count, rounds_left = 0, 3
    while rounds_left:
        rounds_left -= successor.info("replication")["role"] == "master"
        assert set(replies(c, [("SET", HERE[n % 7], n) for n in range(count, count + 500)])) == {b"OK"}
        count += 500
    writes = (line for line in iter(monitor.read, None) if b'"SET" "k' in line)
    assert [int(next(writes).split(b'"')[-2]) for _ in range(count)] == list(range(count))


@pytest.mark.parametrize("options", [(), CLUSTER], ids=["plain", "cluster"])
@pytest.mark.parametrize("event", ["handover", "crash"])
def test_the_messages_of_a_pipeline_keep_their_order_through_a_failover(sandbox, event, options):
    deployment = deploy(sandbox, {"mymaster": 2}, options)
    deployment.set_down_after(3000)
    c, listener, successor = deployment.proxy.connect(), deployment.proxy.connect(), deployment.replicas()[0]
    listener.run("SUBSCRIBE", "news")
    script = "redis.call('incr', KEYS[1]) redis.call('publish', 'news', ARGV[1])"
    count, rounds_left = 0, 3
    while rounds_left:
        rounds_left -= successor.info("replication")["role"] == "master"
        for n in range(count, count + 60):
            c.send(*(("EVAL", script, 1, HERE[n % 7], n) if n % 3 else ("PUBLISH", "news", n)))
        if count == 0:
            (deployment.request_handover if event == "handover" else deployment.primary().kill)()
        assert {c.read() for _ in range(60)} <= {None, 0, 1}
        count += 60
    c.run("PUBLISH", "news", "end")
    heard = [int(text) for text in iter(lambda: listener.read()[2], b"end")]
    assert heard == sorted(set(heard)) and heard[-60:] == list(range(count - 60, count))


def test_a_read_follows_the_unsent_write_before_it_to_the_successor(sandbox):
    """Other clients fill the connection to the paused primary, so the pipeline behind them is never sent there."""
    deployment = deploy(sandbox, {"mymaster": 2}, proxy_options=("--threads", 1))
    deployment.set_down_after(3000)
    c, *others = (deployment.proxy.connect() for _ in range(100))
    assert c.run("SET", A, "old") == b"OK"
    with deployment.primary().paused():
        for other in others * 8:
            other.send("SET", B, "x" * 8000)
        deployment.proxy.run("PING")
        c.socket.sendall(encode(("SET", A, "new")) + encode(("GET", A)))
        assert [c.read(), c.read()] == [b"OK", b"new"]


def test_waiting_requests_keep_their_order_when_their_probe_is_dropped(sandbox):
    """With two shards each key has its own probe, so each is a chance for a second push to pass the first."""
    deployment = deploy(sandbox, {"one": 1, "two": 1}, proxy_options=("--threads", 1))
    proxy, primary = deployment.proxy, deployment.primary("one")
    leaving, staying = ({key: proxy.connect() for key in HERE} for _ in range(2))
    primary.stop()
    for key in HERE:
        leaving[key].send("LLEN", key)
        proxy.run("PING")
        staying[key].send("RPUSH", key, "first")
        proxy.run("PING")
    for left, key in enumerate(HERE, 1):
        leaving[key].close()
        wait_until(lambda: proxy.info("clients")["connected_clients"] <= 2 * len(HERE) + 1 - left, "the proxy has dropped the client")
    for key in HERE:
        staying[key].send("RPUSH", key, "second")
    primary.start()
    assert [(c.read(), c.read()) for c in staying.values()] == [(1, 2)] * len(HERE)


def test_commands_that_the_proxy_answers_work_in_multi(sandbox):
    commands = [("CLIENT", "GETNAME"), ("SET", A, 1), ("CLIENT", "SETNAME", "worker"), ("CLIENT", "SETNAME", "no good"), ("CLIENT", "GETNAME"),
                ("INCR", A), ("ACL", "WHOAMI"), ("COMMAND", "GETKEYS", "GET", A), ("OBJECT", "HELP"), ("CLIENT", "NO-TOUCH", "ON"), ("GET", A),
                ("SELECT", 16), ("INCR", A), ("SELECT", 1), ("SELECT", "x"), ("INCR", A), ("SELECT", 0)]
    discarded = [("MULTI",), ("CLIENT", "SETNAME", "other"), ("DISCARD",), ("WATCH", A), ("INCR", A), ("MULTI",), ("CLIENT", "SETNAME", "other"), ("EXEC",)]
    commands = [("MULTI",), *commands, ("EXEC",), *discarded, ("MULTI",), ("CLIENT", "GETNAME"), ("EXEC",)]
    assert str(replies(deploy(sandbox, {"one": 1}).proxy.connect(), commands)) == str(replies(sandbox.server().connect(), commands))


def test_settings_of_the_connection_work_in_multi(sandbox):
    def conversation(node):
        c, writer = node.connect(), node.connect()
        seen = [*multi(c, ("HELLO", 3), ("HSET", A, "f", 1), ("HGETALL", A))[1:]]
        seen += multi(c, ("CLIENT", "TRACKING", "ON", "OPTIN"), ("AUTH", "default", "any"), ("CLIENT", "CACHING", "YES"), ("GET", B))
        seen += [*multi(c, ("CLIENT", "CACHING", "YES")), c.run("GET", C), writer.run("MSET", B, 1, C, 1), c.take_pushes()]
        seen += multi(c, ("PUBLISH", "news", 1), ("SUBSCRIBE", "news"), ("GET", B))[1:]
        seen += [writer.run("PUBLISH", "news", 2), c.take_pushes()[-1]]
        seen += [*multi(c, ("UNSUBSCRIBE", "news"), ("PUBLISH", "news", 3), ("CLIENT", "UNBLOCK", 987654321)), c.take_pushes()]
        return seen + replies(c, [("MULTI",), ("SUBSCRIBE", "news"), ("DISCARD",), ("PUBLISH", "news", 4)])

    assert conversation(deploy(sandbox, {"one": 1}).proxy) == conversation(sandbox.server())


def test_a_pattern_gets_own_messages_after_their_replies_and_none_of_the_sentinels(sandbox):
    deployment = deploy(sandbox, {"one": 1})
    c, direct = deployment.proxy.connect(), deployment.primary("one").connect()
    c.run("HELLO", 3)
    c.send("PSUBSCRIBE", "*")
    c.next_push()
    direct.run("SUBSCRIBE", "__torc__:hello")
    direct.read()
    for command in [("PUBLISH", "news", 1), ("EVAL", "return redis.call('publish', 'news', 1)", 0)] * 50:
        c.send(*command)
        assert [c.read_any(), c.read_any()] == [1, [b"pmessage", b"*", b"news", b"1"]]


def test_a_failed_transaction_leaves_no_subscription(sandbox):
    deployment = deploy(sandbox, {"one": 1})
    c, commands = deployment.proxy.connect(), [("MULTI",), ("SUBSCRIBE", "news"), ("SET", A, 1), ("EXEC",)]
    assert "Send it outside the transaction" in replies(c, [("WATCH", A), *commands])[-1]
    between = [("MULTI",), ("PUBLISH", "news", 1), ("UNSUBSCRIBE", "news"), ("SET", A, 1), ("EXEC",)]
    assert "between these commands" in replies(c, between)[-1]
    assert replies(c, [("PUBLISH", "news", 1), ("GET", A), ("PUBSUB", "CHANNELS")]) == [0, None, []]
    deployment.primary("one").run("CONFIG", "SET", "maxmemory", 1)
    assert "OOM" in replies(c, commands)[-1]
    with pytest.raises(ConnectionError):
        c.read()


def test_a_queued_subscription_needs_its_right_at_exec(sandbox):
    proxy = deploy(sandbox, {"one": 1}).proxy
    c, admin = proxy.connect(), proxy.connect()
    admin.run("ACL", "SETUSER", "reader", "on", ">secret", "+@all", "&news")
    assert replies(c, [("AUTH", "reader", "secret"), ("MULTI",), ("SUBSCRIBE", "news")])[-1] == b"QUEUED"
    admin.run("ACL", "SETUSER", "reader", "resetchannels")
    assert error_of(c, "EXEC").startswith("NOPERM")
    assert admin.run("PUBLISH", "news", 1) == 0


def test_a_scan_goes_on_inside_and_outside_multi(sandbox):
    c, keys = deploy(sandbox, {"one": 1}).proxy.connect(), {b"key:%d" % i for i in range(300)}
    c.run("MSET", *itertools.chain.from_iterable((key, 1) for key in keys))
    for is_in_multi in itertools.repeat(True), itertools.cycle((True, False)), itertools.cycle((False, True)):
        cursor, found = 0, set()
        while cursor != b"0":
            cursor, page = multi(c, ("SCAN", cursor))[0] if next(is_in_multi) else c.run("SCAN", cursor)
            found.update(page)
        assert found >= keys


@pytest.mark.quick
def test_servers_without_cluster_mode(sandbox):
    proxy = static_proxy(sandbox, "--pin", "bull:*")
    assert_as_one_server(sandbox, proxy, COMMANDS)
    c = proxy.connect()
    for command in [("RENAME", A, THERE[0]), ("BLPOP", A, THERE[0], 1), ("WATCH", A, THERE[0]), ("EVAL", "return 1", 2, A, THERE[0])]:
        assert all(word in error_of(c, *command) for word in ("CROSSSLOT", "{tag}", "torc-ctl pin"))
    incr, publish = "return redis.call('incr', ARGV[1])", "return redis.call('publish', ARGV[1], 1)"
    assert "Pass it in KEYS" in error_of(c, "EVAL", incr, 1, A, THERE[0])
    assert "Pass it in KEYS" in error_of(c, "EVAL", incr, 12, *HERE[:12], THERE[0])
    assert "Pass it in KEYS" in error_of(c, "EVAL", incr, 1, "{x}", "bull:{x}")
    for declared, used in [([A], "{%s}n" % A), (HERE[:12], HERE[11]), (["bull:wait"], "bull:17")]:
        assert c.run("EVAL", incr, len(declared), *declared, used) == int(c.run("GET", used)) == 1
    assert "subscribers may be on another shard" in error_of(c, "EVAL", publish, 1, A, THERE[0])
    assert c.run("EVAL", publish, 1, A, "news:{%s}" % A) == 0
    assert "another shard" in error_of(c, "EVAL", "return redis.call('sort', KEYS[1], 'by', 'w*')", 1, "ids")
    for words in [*SEARCHES, "'randomkey'", *FOR_ALL_KEYS]:
        assert "only one of several shards" in error_of(c, "EVAL", "return redis.call(%s)" % words, 0)
    assert replies(c, [("MULTI",), ("SET", A, 1), ("PUBLISH", THERE[0], 1), ("EXEC",)])[2].startswith("CROSSSLOT")


def test_digests_of_keys_on_several_shards(sandbox):
    debug = ("--enable-debug-command", "yes")
    shards = [("--shard", "s%d" % i, sandbox.server(*debug).address, slots) for i, slots in enumerate(["0-8191", "8192-16383"])]
    commands = [("MSET", A, 1, THERE[0], 2, B, 3), ("DEBUG", "DIGEST-VALUE", A, THERE[0], "missing", B)]
    assert pipeline(sandbox.proxy(*itertools.chain(*shards)).connect(), commands) == pipeline(sandbox.server(*debug).connect(), commands)


def test_redis_servers(sandbox, redis8):
    proxy = static_proxy(sandbox, program=redis8.server)
    assert_as_one_server(sandbox, proxy, COMMANDS)
    assert "does not check scripts" in proxy.log()


def test_the_proxy_can_refuse_scripts_on_servers_that_do_not_check_them(sandbox, redis8):
    redis, torc = sandbox.server(program=redis8.server), sandbox.server()
    options = ("--require-script-checks", "yes", "--health-check-interval", 0, "--threads", 1)
    c = sandbox.proxy("--shard", "redis", redis.address, "0-8191", "--shard", "torc", torc.address, "8192-16383", *options).connect()
    incr = "return redis.call('incr', KEYS[1])"
    c.run("SELECT", 1)  # the first script waits for a handshake, and the others find the connection open
    assert "require-script-checks" in error_of(c, "EVAL", incr, 1, A)
    sha = c.run("SCRIPT", "LOAD", incr)
    c.run("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('up', function(k) return redis.call('incr', k[1]) end)")
    c.run("SET", A, 0)
    for script in [("EVAL", incr), ("EVALSHA", sha), ("FCALL", "up")]:
        before, refused, after = replies(c, [("GET", A), (*script, 1, A), ("GET", A)])
        assert "require-script-checks" in refused and before == after == b"0"
        assert "require-script-checks" in replies(c, [("MULTI",), (*script, 1, A), ("EXEC",)])[2]
        assert c.run(*script, 1, THERE[0]) > 0
    assert c.run("GET", A) == b"0"
    assert sandbox.proxy("--shard", "only", redis.address, "0-16383", *options).connect().run("EVAL", incr, 1, B) == 1


@pytest.mark.soak
def test_servers_of_the_first_release_refuse_several_slots_whole(sandbox, first_release):
    deployment = deploy(sandbox, {"one": 1, "two": 1}, server_program=first_release / "torc-server")
    c = deployment.proxy.connect()
    for commands in ([("MSETNX", A, 1, B, 2)], [("MULTI",), ("SET", A, 1), ("SET", B, 2), ("EXEC",)],
                     [("MULTI",), ("MSET", A, 1, B, 2), ("EXEC",)], [("BLPOP", A, B, 1)]):
        assert all(word in replies(c, commands)[-1] for word in ("CROSSSLOT", "{tag}", "upgrade"))
    far = THERE[0]
    for commands in ([("MSETNX", A, 1, far, 2)], [("MULTI",), ("SET", A, 1), ("SET", far, 2), ("EXEC",)], [("BLPOP", A, far, 0)],
                     [("WATCH", A, far), ("MULTI",), ("SET", A, 1), ("EXEC",)]):
        assert all(word in replies(c, commands)[-1] for word in ("CROSSSLOT", "{tag}", "torc-ctl pin", "upgrade"))
    assert pipeline(c, [("MGET", A, B), ("MSET", A, 1, B, 2), ("EVAL", "return redis.call('get', KEYS[1])", 1, B)]) == [[None, None], b"OK", b"2"]


@pytest.mark.quick
def test_monitor_memory_stats_and_info_within_multi(sandbox):
    proxy = static_proxy(sandbox, "--threads", 1)
    c, monitor = proxy.connect(), proxy.connect()
    c.run("MSET", A, 1, THERE[0], 2, THERE[1], 3)
    stats = c.run("MEMORY", "STATS")
    assert stats[stats.index(b"keys.count") + 1] == 3
    *_, results, after = pipeline(c, [("MULTI",), ("INFO", "server"), ("INCR", A), ("INFO", "keyspace"), ("SET", A, 9), ("EXEC",), ("GET", A)])
    assert b"torc_role:proxy" in results[0] and b"db0:keys=3," in results[2]
    assert (results[1], results[3:], after) == (2, [b"OK"], b"9")
    assert "several shards" in replies(c, [("MULTI",), ("DBSIZE",), ("DISCARD",)])[1]

    monitor.run("MONITOR")
    wait_until(lambda: b"flags=O" in c.run("CLIENT", "LIST"), "the monitor is there")
    pipeline(c, [("EVAL", "return 1", 0), ("ECHO", "end")])
    assert any(b'"EVAL"' in line for line in itertools.takewhile(lambda line: b'"end"' not in line, iter(monitor.read, None)))
