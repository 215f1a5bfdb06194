"""Scripts that use keys without declaring them. They run once and whole, or not at all."""
import concurrent.futures
import json

import pytest
from lib import ReplyError, wait_until
from lib.random_scripts import COMMANDS, RUN_ALL, UNREPEATABLE, fill, heard, random_commands, start, state, total
from lib.scaling import new_shard
from lib.transactions import multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

ADD_JOB = "local id = redis.call('incr', KEYS[1]) redis.call('hset', 'job:' .. id, 'data', ARGV[1]) redis.call('lpush', KEYS[2], id) return id"
TAKE_JOB = """local id = redis.call('rpop', KEYS[1]) if not id then return false end
local data = redis.call('hget', 'job:' .. id, 'data') redis.call('del', 'job:' .. id) return data"""


def test_random_scripts_run_once_or_leave_no_trace(sandbox, rng):
    options = ["--notify-keyspace-events", "KAn", "--stream-node-max-entries", "10", "--hash-max-listpack-entries", "128",
               "--cluster-databases", "16"]
    deployment, tags = start(sandbox, 2, [*options, "--appendonly", "yes"])
    reference = sandbox.server(*options, "--enable-debug-command", "local")
    home, tag = deployment.primary("b"), tags[1]
    nodes = [deployment.proxy, reference]
    connections, clients, listeners = [n.connect() for n in nodes], [home.client(), reference.client()], [home.connect(), reference.connect()]
    for listener in listeners:
        listener.run("PSUBSCRIBE", "__keyspace@*:" + tag + "*")
        listener.run("PSUBSCRIBE", "news")

    def streams():
        direct = home.connect()
        keys = [tag + "stream%d" % i for i in range(4)]
        return [direct.run("XINFO", "STREAM", key, "FULL", "COUNT", 0) for key in keys if direct.run("TYPE", key) in ("stream", b"stream")]

    for turn in range(120):
        if turn % 4 == 0:
            for listener, client in zip(listeners, clients):
                fill(client, tag)
                heard(listener, client)
        commands = random_commands(rng, tag, COMMANDS + UNREPEATABLE * 2) + [["FLUSHALL"]]
        before = home.run("DEBUG DIGEST"), state(home, tag), streams()
        with pytest.raises(ReplyError, match="would cover only one of several shards"):
            connections[0].run("EVAL", RUN_ALL, 1, tag, json.dumps(commands))
        assert (home.run("DEBUG DIGEST"), state(home, tag), streams()) == before, commands

        commands = [words for words in random_commands(rng, tag, COMMANDS) if words[0] != "PUBLISH"] + [["INCR", rng.choice(tags[::2])]]
        script = ["EVAL", "redis.call('publish', 'news', 'once') " + RUN_ALL, 1, tag, json.dumps(commands)]
        replies = [multi(c, ["INCR", tag], script, ["GET", tag]) if turn % 3 == 0 else c.run(*script) for c in connections]
        assert replies[0] == replies[1], commands
        assert state(home, tag) == state(reference, tag), commands
        assert heard(listeners[0], clients[0]) == heard(listeners[1], clients[1]), commands

    wait_until_settled(deployment)
    written = home.run("DEBUG DIGEST")
    wait_until(lambda: deployment.replicas("b")[0].run("DEBUG DIGEST") == written, "the replica has the same data")
    home.run("DEBUG LOADAOF")
    assert home.run("DEBUG DIGEST") == written


def test_workers_share_a_queue_that_is_never_copied(sandbox):
    """The queue is on the first shard, so its coordinator is not the last. It is too large to be borrowed."""
    deployment, (tag, _, _) = start(sandbox, options=["--transaction-max-bytes", "4kb"])
    client = deployment.proxy.client()
    client.rpush(tag + "wait", *(["backlog"] * 5000))

    def add(worker):
        pipeline = client.pipeline(transaction=False)
        for i in range(25):
            pipeline.eval(ADD_JOB, 2, tag + "id", tag + "wait", worker * 25 + i)
        return pipeline.execute()

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        ids = list(pool.map(add, range(8)))
        assert all(own == sorted(own) for own in ids) and sorted(sum(ids, [])) == list(range(1, 201))
        assert total(deployment, "script_trial_copies") == 0
        client.ltrim(tag + "wait", 0, 199)
        assert sorted(map(int, pool.map(lambda _: client.eval(TAKE_JOB, 1, tag + "wait"), range(200)))) == list(range(200))
    assert client.keys() == [tag.encode() + b"id"]

    many = "for i = 1, 300 do redis.call('incr', 'many:' .. i) end return redis.call('exists', 'many:1', 'many:2', 'many:300')"
    assert client.eval(many, 0) == 3
    assert set(client.mget(["many:%d" % i for i in range(1, 301)])) == {b"1"}


@pytest.mark.parametrize("form", ["%d", "id-%d"])
def test_keys_named_by_random_members(sandbox, form):
    deployment, _ = start(sandbox)
    client = deployment.proxy.client()
    client.sadd("ids", *(form % i for i in range(500)))
    script = "local ids = redis.call('spop', KEYS[1], 10) for _, id in ipairs(ids) do redis.call('incr', 'job:' .. id) end return ids"
    taken = [member for _ in range(5) for member in client.eval(script, 1, "ids")]
    assert client.mget(b"job:" + member for member in taken) == [b"1"] * 50
    assert (client.scard("ids"), client.dbsize()) == (450, 51)


PAGES = "local at = '0' repeat local page = call('scan', at, 'match', 'p:*') at = page[1] local keys = page[2] %s until at == '0'"
LISTINGS = [PAGES, "local keys = call('keys', 'p:*') %s", "local keys = call('lrange', 'index', 0, -1) %s"]
USES = ["for _, k in ipairs(keys) do %s end" % body for body in (
    "n = n + cjson.decode(call('get', k)).id",
    "n = n + math.min(1, call('memory', 'usage', k))",
    "call('rename', k, 'old:' .. k)",
    "if call('exists', k) == 0 then return -1 end call('del', k)",
    "n = n + call('get', 'next:' .. cjson.decode(call('get', k)).id)",
    "n = n + call('hget', 'h:' .. k, 'count') + cjson.decode(call('hget', 'h:' .. k, 'list'))[1]",
)] + ["local values = #keys > 0 and call('mget', unpack(keys)) for i = 1, #keys do n = n + #values[i] end"]
# The most attempts that each may take, and the script. In the last one, each name comes from the value before it.
NEED_VALUES = [(16, listing % use) for listing in LISTINGS for use in USES] + [
    (16, "while call('exists', 'p:' .. n) == 1 do n = n + 1 end"),
    (200, "for i = 1, 200 do n = call('get', 'next:' .. n) + 0 end")]


def test_scripts_that_cannot_go_on_with_absent_keys(sandbox):
    deployment, _ = start(sandbox)
    clients = [deployment.proxy.client(), sandbox.server().client()]
    documents = {"p:%d" % i: json.dumps({"id": i}) for i in range(500)}
    for client in clients:
        pipeline = client.pipeline(transaction=False).rpush("index", *documents)
        for i, key in enumerate(documents):
            pipeline.set("next:%d" % i, i + 1).hset("h:" + key, mapping={"count": i, "list": "[%d]" % i})
        pipeline.execute()

    def outcome(client, script):
        client.mset(documents)
        reply = client.eval("local call, n = redis.call, 0 %s return n" % script, 0)
        renamed = ["old:" + key for key in documents]
        return reply, client.mget(*documents, *renamed), client.delete(*renamed), client.dbsize()

    for most_attempts, script in NEED_VALUES:
        before = total(deployment, "transaction_retries")
        assert outcome(clients[0], script) == outcome(clients[1], script), script
        assert total(deployment, "transaction_retries") - before <= most_attempts, script


def test_a_script_without_declared_keys_returns_its_own_error(sandbox):
    deployment, tags = start(sandbox)
    script = "for _, key in ipairs(ARGV) do redis.call('incr', key) end return redis.error_reply('MOVED away')"
    with pytest.raises(ReplyError, match="^MOVED away"):
        deployment.proxy.connect().run("EVAL", script, 0, *tags)
    assert deployment.proxy.client().mget(tags) == [b"1"] * 3


def test_a_union_sees_what_an_earlier_script_wrote_to_an_undeclared_key(sandbox):
    """A union of large sets is otherwise computed before the transaction runs."""
    deployment, (a, b, c) = start(sandbox)
    deployment.proxy.client().zadd(a, {"member-%d" % n: n for n in range(20000)})
    add = ["EVAL", "return redis.call('zadd', ARGV[1], 1, 'late')", 0, b]
    assert multi(deployment.proxy.connect(), add, ["ZUNIONSTORE", c, 2, a, b], ["EVAL", "return 1", 0]) == [1, 20001, 1]


def test_what_others_see_of_a_script_that_is_undone(sandbox):
    deployment, (a, b, c) = start(sandbox)
    connection, watcher = deployment.proxy.connect(), deployment.proxy.connect()
    watcher.run("WATCH", a)
    for call in ("redis.pcall('flushall')", "pcall(redis.call, 'swapdb', 0, 1)", "coroutine.resume(coroutine.create(redis.call), 'flushdb')",
                 "redis.call('get', ARGV[1]) redis.pcall('pubsub', 'channels')"):
        with pytest.raises(ReplyError, match="^ERR Script attempted to run .* several shards"):
            connection.run("EVAL", "redis.call('set', KEYS[1], 1) %s return 'caught'" % call, 1, a, c)
    with pytest.raises(ReplyError, match="^EXECABORT .* several shards"):
        multi(connection, ["SET", a, 1], ["EVAL", "return redis.call('flushdb')", 0])
    assert multi(watcher, ["GET", a]) == [None]

    endless = "local n = redis.call('incr', KEYS[1]) while not redis.call('get', ARGV[1]) do end return n"
    connection.run("SET", c, 1)
    assert connection.run("EVAL", endless, 1, a, c) == 1  # it would never end on the stand-in for its key
    connection.run("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function(k, v) redis.call('incr', k[1]) "
                                       "return redis.call('rename', k[1], v[1]) end)")
    connection.run("FCALL", "f", 1, a, b)
    assert connection.run("MGET", a, b) == [None, b"2"]
    assert connection.run("EVAL_RO", "return redis.call('get', ARGV[1])", 1, a, b) == b"2"

    connection.run("WATCH", a)
    assert multi(connection, ["INCR", a], ["EVAL", "return redis.call('incr', ARGV[1])", 1, a, b]) == [1, 3]
    with pytest.raises(ReplyError, match="after 64 attempts.* torc-ctl pin 'fresh:\\*'"):
        connection.run("EVAL", "for i = 1, 40 do local t = redis.call('time') redis.call('set', 'fresh:' .. t[1] .. t[2] .. i, 1) end", 1, a)
    assert connection.run("KEYS", "fresh:*") == []
    for rights in "-memory|hotkeys", "+memory|hotkeys":
        deployment.proxy.run("ACL", "SETUSER", "watcher", "on", ">secret", "+info", rights)
        connection.run("AUTH", "watcher", "secret")
        assert any(b"fresh:" in connection.run("INFO", "SHARD", name, "cluster") for name in deployment.groups) == (rights[0] == "+")


@pytest.mark.quick
def test_only_scripts_that_may_use_other_keys_run_on_trial(sandbox):
    deployment, (a, b, _) = start(sandbox)
    client = deployment.proxy.client()
    for script in ("return redis.call('incr', KEYS[1])", "local key = KEYS[1] redis.call('set', key, ARGV[1]) return redis.pcall('get', key)",
                   "for i = 1, #KEYS do redis.call('del', KEYS[i], KEYS[1]) end redis.call('publish', ARGV[1], 'x')"):
        client.eval(script, 1, a, b)
    assert total(deployment, "script_trials") == 0
    scripts = ["redis.call('incr', ARGV[1])", "KEYS[1] = ARGV[1] redis.call('incr', KEYS[1])", "KEYS[1], KEYS[2] = ARGV[1] redis.call('incr', KEYS[1])",
               "local KEYS = ARGV redis.call('incr', KEYS[1])", "table.insert(KEYS, 1, ARGV[1]) redis.call('incr', KEYS[1])",
               "local k = KEYS[1] k = ARGV[1] redis.call('incr', k)", "local k = KEYS[1] and ARGV[1] redis.call('incr', k)",
               "local k = KEYS[1] local function f(k) redis.call('incr', k) end f(ARGV[1])", "redis.call('incr', KEYS[1] and ARGV[1])",
               "local k = KEYS[1] pcall(function() k = ARGV[1] end) redis.call('incr', k)", "local call = redis.call call('incr', ARGV[1])",
               "local k = KEYS[1] for _, k in ipairs(ARGV) do redis.call('incr', k) end", "redis['call']('incr', ARGV[1])",
               "_G['red' .. 'is'].call('incr', ARGV[1])", "server.call('in' .. 'cr', ARGV[1])", "redis.call('mset', KEYS[1], 1, ARGV[1], 16)"]
    for number, script in enumerate(scripts, 1):
        client.eval(script, 1, a, b)
        assert int(client.get(b)) == number, script


def test_scripts_find_their_keys_while_slots_move(sandbox):
    deployment, _ = start(sandbox)
    client = deployment.proxy.client()
    script = "redis.call('incr', KEYS[1]) redis.call('rename', KEYS[1], ARGV[1]) redis.call('incr', ARGV[1]) redis.call('rename', ARGV[1], KEYS[1])"
    address = new_shard(deployment, "d")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        growing, rounds = pool.submit(deployment.order, "add-shard", address), 0
        while not growing.done():
            for i in range(20):
                client.eval(script, 1, "counter:%d" % i, "aside:%d" % i)
            rounds += 1
        growing.result()
    assert {key: int(client.get(key)) for key in client.keys()} == {b"counter:%d" % i: 2 * rounds for i in range(20)}


def test_check_proposes_a_pin_for_scripts_that_are_often_repeated(sandbox):
    deployment, (a, _, _) = start(sandbox)
    connection = deployment.proxy.connect()

    def is_proposed_after(jobs):
        for _ in range(jobs):
            connection.run("EVAL", ADD_JOB, 2, "job:id" + a, "job:queue" + a, "data")
        return "torc-ctl pin 'job:*'" in deployment.ctl("check").output

    assert not is_proposed_after(50)
    wait_until(lambda: is_proposed_after(200), "check proposes the pin")
