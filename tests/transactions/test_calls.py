"""Calls that go to the shard of a large value, and searches over all shards. The shard c coordinates a request that names its key."""
import concurrent.futures
import json

import pytest
from lib import Deployment, ReplyError, wait_until
from lib.random_scripts import COMMANDS, GROUPS, RUN_ALL, UNREPEATABLE, fill, heard, random_commands, start, state, total
from lib.scaling import CLUSTER_MODE, new_shard
from lib.transactions import count, key_on, multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

READS = """
list LRANGE K 0 N; LLEN K; LPOS K M; SORT K ALPHA LIMIT 0 3
zset ZRANGE K 0 N WITHSCORES; ZSCORE K M; ZINTERCARD 2 K L
set SINTERCARD 2 K L; SISMEMBER K M; SUNIONCARD 2 K L; SDIFFCARD 2 K L
stream XREAD COUNT 2 STREAMS K L I I; XREAD COUNT 2 MAXCOUNT 3 STREAMS K L I I
any EXISTS K L K; TYPE K; MGET K L; PEXPIRETIME K; DBSIZE
"""
HEAD = "local call, list, zset, set, other = redis.call, unpack(ARGV) "
# The most rounds that each may take, and the script. All four values are too large to be copied.
SCRIPTS = [
    (1, "return call('llen', list) + call('zcard', zset) + call('rpush', other, 'x')"),
    (0, "return 1"),
    (2, "call('lpush', KEYS[1], ('x'):rep(1000)) redis.pcall('get', list) return call('lpop', KEYS[1])"),
    (12, "for i = 1, 1000 do call('zadd', zset, i, 'new' .. i) end return call('zcard', zset)"),
    (14, "for i = 1, 500 do if not call('rpoplpush', list, other) then break end end return call('lrange', other, 0, 600)"),
    (24, "local n = 0 while n < 300 do local id = call('lpop', list) if not id then break end n = n + call('incr', 'job:' .. id) end return n"),
    (45, "for i = 1, 20 do call('zrem', zset, call('zrange', zset, 0, 0)[1]) end return call('zrange', zset, 0, 0)"),
    (2, "local t = call('time') call('zadd', zset, t[1], t[2] .. math.random()) return call('zcard', zset)"),
    (3, "local m = call('spop', set) return {call('sismember', set, m), call('sadd', set, m), call('scard', set)}"),
    (3, "local seen, n = {}, 0 for i = 1, 9 do seen[call('srandmember', set) or 0] = 1 end for _ in pairs(seen) do n = n + 1 end return n > 1"),
    (2, "redis.setresp(3) return {call('zscore', zset, 'id-77').double, redis.pcall('get', zset).err}"),
    (8, "call('rename', list, list .. 'aside') call('rename', list .. 'aside', list) return call('llen', list)"),
    (3, "return {call('zrangestore', KEYS[1], zset, 5, 9), call('zrangestore', set, zset, 0, 2), call('zrange', set, 0, -1)}"),
    (2, "return {call('del', list, zset, other, 'absent'), call('exists', list, set)}"),
]
SCAN_ALL = """local cursor, found = 0, {}
repeat
  local page = redis.call('scan', cursor, 'match', ARGV[1])
  for _, key in ipairs(page[2]) do found[#found + 1] = key end
  cursor = tonumber(page[1])
until cursor == 0
return found"""


def fill_large(client, keys):
    ids = ["id-%d" % i for i in range(10000)]
    client.pipeline(transaction=False).rpush(keys[0], *ids).zadd(keys[1], dict(zip(ids, range(10000)))).sadd(keys[2], *ids).rpush(keys[3], *ids).execute()


def test_scripts_on_values_that_cannot_be_copied(sandbox):
    deployment, (a, b, c) = start(sandbox, options=["--transaction-max-bytes", "32kb"])
    keys, nodes = [a + "list", a + "zset", b + "set", b + "other"], [deployment.proxy, sandbox.server()]
    for node in nodes:
        fill_large(node.client(), keys)
    for most_rounds, script in SCRIPTS:
        before = total(deployment, "transaction_call_rounds")
        got, expected = (node.connect().run("EVAL", HEAD + script, 5, c, *keys, *keys) for node in nodes)
        assert got == expected, script
        # A participant that is short of processor time answers fewer questions in a round.
        assert total(deployment, "transaction_call_rounds") - before <= 3 * most_rounds, script


@pytest.mark.parametrize("old", [None, "a", "c"], ids=["current", "old-participant", "old-coordinator"])
def test_the_small_input_of_an_intersection_travels(sandbox, request, old):
    """Only with a server of release 0.4.0 does the limit let the large values be copied."""
    options = [*CLUSTER_MODE, "--transaction-max-bytes", "64mb" if old else "32kb"]
    deployment = Deployment(sandbox, dict.fromkeys("abc", 1), use_ctl=True, tolerant=True, server_options=options)
    if old:
        deployment.groups[old][0].program = request.getfixturevalue("fourth_release") / "torc-server"
    deployment.start(replicate=False)
    queue, board, online, other = keys = [key_on(deployment, "a", name) for name in ("queue", "board", "online", "other")]
    few, many, result = key_on(deployment, "c", "few"), key_on(deployment, "b", "many"), key_on(deployment, "c", "result")
    script = "return redis.call(unpack(ARGV))"

    def program(node):
        fill_large(node.client(), keys)
        connection = node.connect()
        connection.run("SADD", few, *("id-%d" % (i * 250) for i in range(50)))
        connection.run("SADD", many, *("id-%d" % (i * 15) for i in range(800)))
        for command in (["SINTER", online, few], ["SDIFF", few, online], ["ZINTER", 3, board, many, few, "WITHSCORES"], ["ZDIFF", 2, many, board],
                        ["ZINTERSTORE", result, 2, many, board], ["SINTERSTORE", other, few, online]):
            yield connection.run(*command)
            yield multi(connection, ["ZINCRBY", board, 1, "id-0"], command, ["ZRANGE", result, 0, 9, "WITHSCORES"])
            yield connection.run("EVAL", script, 1, result, *command)
        yield connection.run("EVAL", script, 2, queue, "{%s}list" % few, "RPOPLPUSH", queue, "{%s}list" % few)

    assert list(program(deployment.proxy)) == list(program(sandbox.server()))


def test_a_value_is_copied_if_rounds_cost_more_or_lead_nowhere(sandbox):
    deployment, (a, _, c) = start(sandbox)
    client = deployment.proxy.client()
    client.hset(a, mapping={i: i + 1 for i in range(3000)})
    chain = "local at = 0 for i = 1, 3000 do at = redis.call('hget', KEYS[1], at) end return at"
    assert client.eval(chain, 2, a, c) == b"3000"
    assert client.eval("return redis.call('hset', KEYS[1], 'info', redis.call('info', 'stats'))", 2, a, c) == 1
    assert 0 < total(deployment, "transaction_call_rounds") < 60
    before = total(deployment, "transaction_call_rounds")
    assert client.eval("local stop = os.clock() + 0.2 repeat until os.clock() > stop " + chain, 2, a, c) == b"3000"
    assert total(deployment, "transaction_call_rounds") - before < 8


def test_long_replies_of_many_keys_share_rounds(sandbox):
    deployment, (a, _, c) = start(sandbox, options=["--transaction-max-bytes", "32kb"])
    client, keys = deployment.proxy.client(), [a + str(i) for i in range(300)]
    client.mset(dict.fromkeys(keys, "x" * 17000))
    script = "redis.call('exists', unpack(ARGV)) local n = 0 for _, key in ipairs(ARGV) do n = n + #redis.call('get', key) end return n"
    assert client.eval(script, 1, c, *keys) == 300 * 17000
    assert total(deployment, "transaction_call_rounds") < len(keys) / 3


def test_a_slow_script_gets_time_to_lock_the_keys_that_it_finds(sandbox):
    """In the first attempt the undeclared key seems absent, so the second loop is endless."""
    deployment, (a, b, c) = start(sandbox)
    client = deployment.proxy.client()
    client.set(a, "found")
    script = "local stop = os.clock() + 2.1 repeat until os.clock() > stop local value = redis.call('get', ARGV[1]) repeat until value return value"
    assert client.eval(script, 2, b, c, a) == b"found"


def test_the_shard_with_most_keys_coordinates_a_script(sandbox):
    """The two scripts lock in opposite orders."""
    deployment, (a, _, c) = start(sandbox)

    def run(most, other, times):
        client = deployment.proxy.client()
        for _ in range(times):
            assert client.eval("return redis.call('incr', KEYS[1]) - redis.call('incr', KEYS[2])", 6, other, *(most + "x" * i for i in range(5))) == 0

    run(a, c, 1)
    assert count(deployment.primary("a"), "transactions_committed") == 1
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(run, 4 * [a, c], 4 * [c, a], 8 * [40]))
    assert deployment.proxy.client().mget(a, c) == [b"321", b"321"]


def test_a_call_stores_nothing_of_an_expired_value(sandbox):
    deployment, (a, _, c) = start(sandbox)
    deployment.primary("a").run("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    client = deployment.proxy.client()
    client.pipeline().sadd(a, "kept").sadd(a + "due", *range(10000)).pexpire(a + "due", 1).execute()
    client.set(a + "later", 1, px=2)
    wait_until(lambda: not client.exists(a + "later"), "the set is due")
    assert client.eval("return redis.call('sunionstore', KEYS[1], KEYS[1], KEYS[2])", 3, a, a + "due", c) == client.scard(a) == 1
    assert total(deployment, "transaction_call_rounds") == 1


def test_a_library_keeps_no_guessed_reply(sandbox):
    deployment, (a, _, c) = start(sandbox)
    run = deployment.proxy.connect().run
    run("RPUSH", a, *range(10000))
    run("FUNCTION", "LOAD", """#!lua name=lengths
        local first, calls = nil, 0
        local function length(keys) return keys[1] and redis.call('llen', keys[1]) or length({'default'}) end
        local function cached(keys) calls = calls + 1 first = first or length(keys) return {first, calls} end
        redis.register_function('cached', function(keys) return cached(keys) end)
        redis.register_function('plain', function(keys) return length(keys) end)""")
    assert run("FCALL", "cached", 2, a, c) == [10000, 1]
    assert run("FCALL", "plain", 2, a, c) == 10000
    assert total(deployment, "transaction_call_rounds") == 1


def test_random_scripts_act_as_on_one_server(sandbox, rng):
    options = ["--notify-keyspace-events", "KAn", "--stream-node-max-entries", "10", "--hash-max-listpack-entries", "128",
               "--cluster-databases", "16", "--list-max-listpack-size", "4", "--transaction-max-bytes", "128kb"]
    deployment, tags = start(sandbox, 2, options)
    reference = sandbox.server(*options, "--enable-debug-command", "local")
    nodes = [deployment.proxy, reference]
    connections, clients, listeners = [n.connect() for n in nodes], [n.client() for n in nodes], [n.connect() for n in nodes]

    def draw(table):
        """Deadlines in the past are left out, because a read does not delete a key that is locked."""
        commands = [words for words in random_commands(rng, "TAG", table) if words[0] != "PUBLISH" and words[-2:] != ["PXAT", "1"]]
        return [[word.replace("TAG", rng.choice(tags[:1] + tags)) for word in words] for words in commands]

    for turn in range(100):
        if turn % 10 == 0:
            for listener, client in zip(listeners, clients):
                listener.close()
                for tag in tags:
                    fill(client, tag)
            listeners = [n.connect() for n in nodes]
            for listener in listeners:
                listener.run("PSUBSCRIBE", "__keyspace@*")
                listener.run("PSUBSCRIBE", "news")
        commands = draw(COMMANDS + READS)
        script = ["EVAL", "for i = 1, 3 do redis.call('incr', KEYS[i]) end " + RUN_ALL, 3, *tags, json.dumps(commands)]
        push = ["LPUSH", tags[0] + "list1", "x"]
        try:
            replies = [multi(c, push, script, push) if turn % 10 == 0 else c.run(*script) for c in connections]
        except ReplyError as error:
            if "too large to cross" in str(error):
                continue
            with pytest.raises(ReplyError, match="WRONGTYPE") as same:  # the script has replaced the list
                multi(connections[1], push, script, push)
            replies = [error, same.value]
        assert repr(replies[0]) == repr(replies[1]), commands
        assert heard(listeners[0], clients[0]) == heard(listeners[1], clients[1]), commands
        if turn % 5 == 4:
            assert [state(deployment.primary(g), tag) for g, tag in zip(GROUPS, tags)] == [state(reference, tag) for tag in tags]
    for _ in range(10):
        connections[0].run("EVAL", RUN_ALL, 3, *tags, json.dumps(draw(UNREPEATABLE)))
    assert total(deployment, "transaction_call_rounds") > 100
    wait_until(lambda: all(deployment.replicas(g)[0].run("DEBUG DIGEST") == deployment.primary(g).run("DEBUG DIGEST") for g in GROUPS),
               "the replicas have the same data")


def test_a_waiting_script_delays_no_other_client_and_shows_nothing(sandbox):
    deployment, (a, b, c) = start(sandbox)
    first, second, last = map(deployment.primary, GROUPS)
    client, connection = deployment.proxy.client(), deployment.proxy.connect()
    client.rpush(a, *range(10000))
    digests = [first.run("DEBUG DIGEST"), last.run("DEBUG DIGEST")]
    second.run("CLIENT", "PAUSE", 60000, "WRITE")
    connection.send("EVAL", "redis.call('incr', KEYS[3]) return redis.call('lpop', KEYS[1])", 3, a, b, c)
    wait_until(lambda: count(first, "transaction_locks"), "a has locked its key")
    first.run("CLIENT", "PAUSE", 60000, "WRITE")
    second.run("CLIENT", "UNPAUSE")
    wait_until(lambda: count(last, "transaction_call_rounds"), "the script waits for its call")
    assert last.run("EVAL", "return 7", 0) == 7
    assert [first.run("DEBUG DIGEST"), last.run("DEBUG DIGEST")] == digests
    with pytest.raises(ReplyError, match="^TRYAGAIN A shard did not answer"):
        connection.read()
    first.run("CLIENT", "UNPAUSE")
    wait_until_settled(deployment)
    assert [first.run("DEBUG DIGEST"), last.run("DEBUG DIGEST")] == digests


def test_searches_and_patterns_see_all_shards(sandbox):
    deployment, (a, b, c) = start(sandbox, options=["--cluster-databases", "16"])
    nodes = [deployment.proxy, sandbox.server()]
    clear = "for _, key in ipairs(redis.call('keys', ARGV[1])) do redis.call('del', key) end return {redis.call('keys', ARGV[1]), redis.call('dbsize')}"
    sort = ["SORT", b, "BY", "weight:*", "GET", "#", "GET", "name:*->first"]

    def scan_by_turns(connection):
        forms = [lambda at: connection.run("EVAL_RO", "return redis.call('scan', ARGV[1])", 0, at), lambda at: connection.run("SCAN", at),
                 lambda at: multi(connection, ["SCAN", at, "COUNT", 50])[0]]
        cursor, found = 0, []
        while cursor != b"0":
            cursor, keys = forms[0](cursor)
            found, forms = found + keys, forms[1:] + forms[:1]
        return sorted(found)

    def program(node):
        connection = node.connect()
        connection.run("SELECT", 3)
        connection.run("MSET", *(word for i in range(300) for word in ("weight:%d" % i, i * 7 % 300)))
        connection.run("RPUSH", b, *range(40))
        for i in range(6):
            connection.run("HSET", "name:%d" % i, "first", i, "photo", "x" * 20000)
        return [multi(connection, ["DBSIZE"]), multi(connection, ["DBSIZE"], ["SET", a, 1], ["KEYS", a], ["SET", c, 1], ["DBSIZE"], ["DEL", a]),
                sorted(connection.run("EVAL", SCAN_ALL, 0, "weight:*")), scan_by_turns(connection),
                connection.run("EVAL", "return {redis.pcall('scan', 'x').err, redis.pcall('scan', 0, 'count', 0).err, redis.pcall('scan', 0, 'a', 1).err}", 0),
                connection.run(*sort), multi(connection, ["MSET", "weight:1", -1, "weight:2", -2], [*sort, "STORE", a], ["LRANGE", a, 0, -1]),
                connection.run("EVAL", "redis.call('del', 'weight:9') return redis.call(unpack(ARGV))", 1, c, *sort),
                connection.run("SET", a + "7", "old"), connection.run("SORT", b, "GET", a + "*", "STORE", a + "7"), connection.run("LINDEX", a + "7", 7),
                connection.run("EVAL", clear, 1, b, "weight:1*"), connection.run("EVAL", clear, 0, "name:*")]

    for got, expected in zip(*map(program, nodes)):
        assert got == expected


@pytest.mark.parametrize("others", [5000, 40000])
def test_new_keys_do_not_multiply_the_scans_of_a_flush(sandbox, others):
    deployment, _ = start(sandbox)
    client = deployment.proxy.client()
    client.mset({"other:%d" % i: 1 for i in range(others)})
    flush = SCAN_ALL.replace("found[#found + 1] = key", "redis.call('incrby', 'deleted', redis.call('del', key))")
    old = ["group:old:%d" % i for i in range(100)]

    def rounds_of_flush():
        client.mset(dict.fromkeys(old, 1))
        before = total(deployment, "transaction_call_rounds")
        client.eval(flush, 0, "group:*")
        assert client.exists(*old) == 0
        return total(deployment, "transaction_call_rounds") - before

    alone = rounds_of_flush()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        flushing = pool.submit(rounds_of_flush)
        written = sum(client.set("group:%d" % i, 1) for i, _ in enumerate(iter(flushing.done, True)))
    assert flushing.result() <= 2 * alone * (1 + written / others)
    assert int(client.get("deleted")) + len(client.keys("group:*")) == 2 * len(old) + written

    client.mset(dict.fromkeys(old, 1))
    ahead = SCAN_ALL.replace("cursor = tonumber", "if cursor == 0 then found = {} redis.call('del', unpack(ARGV, 2)) end cursor = tonumber")
    assert client.eval(ahead, 0, "group:old:*", *old) == []


def test_searches_while_slots_move_and_keys_come(sandbox):
    deployment, _ = start(sandbox)
    client = deployment.proxy.client()
    keys = sorted(b"old:%d" % i for i in range(200))
    client.mset(dict.fromkeys(keys, 1))
    address = new_shard(deployment, "d")
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        growing = pool.submit(deployment.order, "add-shard", address)
        writing = pool.submit(lambda: [client.set("new:%d" % i, 1) for i, _ in enumerate(iter(growing.done, True))])
        while not growing.done():
            assert sorted(client.eval("return redis.call('keys', 'old:*')", 0)) == sorted(client.eval(SCAN_ALL, 0, "old:*")) == keys
            client.eval("for _, key in ipairs(redis.call('keys', 'new:*')) do redis.call('del', key) end", 0)
        growing.result()
        writing.result()


@pytest.mark.parametrize("old", ["a", "b"], ids=["participant", "coordinator"])
def test_a_shard_of_the_last_release(sandbox, released, old):
    deployment = Deployment(sandbox, {"a": 1, "b": 1}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    deployment.groups[old][0].program = released / "torc-server"
    deployment.start(replicate=False)
    connection, a, b = deployment.proxy.connect(), key_on(deployment, "a"), key_on(deployment, "b")
    connection.run("RPUSH", a, *range(10000))
    assert connection.run("EVAL", "redis.call('rpoplpush', KEYS[1], KEYS[2]) return redis.call('llen', KEYS[1])", 2, a, b) == 9999
    with pytest.raises(ReplyError, match="^UPGRADE" if old == "a" else "not allowed across shards"):
        multi(connection, ["DEL", b], ["DBSIZE"])
    assert connection.run("LLEN", b) == 1
    mostly_at_a = [b, a, *("{%s}%d" % (a, i) for i in range(4))]
    assert connection.run("EVAL", "return redis.call('llen', KEYS[1]) + redis.call('llen', KEYS[2])", 6, *mostly_at_a) == 10000
