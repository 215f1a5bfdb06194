"""What commands across shards do, through the proxy: replies, data, deadlines and events are those of one Redis, and replicas and
append-only files get the same data. tests/unit/transaction has the random requests."""
import collections
import re

import pytest
import redis
from lib import Deployment, ReplyError, wait_until
from lib.resp import read_or_error
from lib.scaling import CLUSTER_MODE
from lib.transactions import key_on, multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

GROUPS = ("a", "b", "c")  # c coordinates
DEADLINE_MS = 4102444800000
MOVE_ONE = "local v = redis.call('rpop', KEYS[1]) redis.call('zadd', KEYS[2], 7, v) return {v, redis.call('incr', KEYS[3])}"
LIBRARY = "#!lua name=swap\nredis.register_function('swap', function(k) redis.call('rename', k[1], k[2]) return redis.call('ttl', k[1]) end)"

# X, Y and Z are keys of three shards, W is another key of X's shard. Each line begins without keys.
CASES = [
    "SET X 1 PXAT %d; RENAME X Y; COPY Y Z; RENAMENX Z Y; RENAME X Y; COPY Y X DB 1" % DEADLINE_MS,
    "HSET X f 1 g 2; PEXPIREAT X %d; RPUSH Y 1; RENAME X Y; COPY Y Z; SET X 1; COPY X Z REPLACE" % DEADLINE_MS,
    "MSETNX X 1 Y 2; MSETNX Y 3 Z 4; LCS X Y; BITOP XOR Z X Y; BITOP NOT W Z; BITOP AND X Z W",
    "PFADD X a b; PFADD Y b c; PFCOUNT X Y Z; PFMERGE Z X Y; PFCOUNT Z",
    "RPUSH X 3 1 2; SORT X DESC STORE Y; LMOVE X Z LEFT RIGHT; RPOPLPUSH Y Z; BLMOVE X Y RIGHT LEFT 0; BRPOPLPUSH X W 0",
    "RPUSH Y 1 2 3 4 5; BLPOP X Y Z 0; BRPOP X Y 0; LMPOP 2 X Y RIGHT COUNT 2; BLMPOP 0 2 Z Y LEFT COUNT 9; SET X 1; LMPOP 2 Z X LEFT",
    "SADD X 1 2 3; SADD Y 2 3 4; SINTER X Y; SDIFF X Y; SINTERCARD 2 X Y; SUNIONSTORE Z X Y; SDIFFSTORE W Z X; SINTERSTORE Z X W",
    "SADD X 1 2; SADD Y 2; SMOVE X Y 2; SMOVE X Z 1; SMOVE X Z 1; SET X 1; SMOVE Y X 2",
    "ZADD X 1 a 2 b; SADD Y b c; ZUNION 2 X Y WITHSCORES; ZINTER 2 X Y; ZDIFF 2 X Y; ZINTERCARD 2 X Y; ZUNIONSTORE Z 2 X Y WEIGHTS 2 3; "
    "ZINTERSTORE W 2 Z Y AGGREGATE MAX; ZDIFFSTORE Y 2 Z X; ZRANGESTORE X Z 1 -1",
    "ZADD Y 1 a 2 b 3 c 4 d; BZPOPMIN X Y 0; BZPOPMAX Z Y 0; ZMPOP 2 X Y MAX; BZMPOP 0 2 X Y MIN COUNT 5",
    "GEOADD X 13 38 a 15 37 b; GEOSEARCHSTORE Y X FROMLONLAT 15 37 BYRADIUS 300 km; GEORADIUS X 15 37 9 km STORE Z; "
    "GEORADIUSBYMEMBER Y a 9 km STORE W",
    "XADD X 1-1 f 1; XADD Y 2-1 f 2; XREAD STREAMS Z Y X 0 0 0; XGROUP CREATE X g 0; XREADGROUP GROUP g me STREAMS X Y > >; "
    "XGROUP CREATE Y g 0; XREADGROUP GROUP g me STREAMS Y X > >; XPENDING X g; RENAME X Z; XPENDING Z g",
    "MULTI; MSET X 1 Y 2 Z 3; INCR X; LPUSH Y 1; MGET Z W X; EXISTS X Y W; TOUCH Y Z; RENAME X Y; INCR Y; UNLINK X Z; DEL X Y; EXEC",
    "MULTI; RPUSH X 1 2; LMOVE X Y LEFT LEFT; LLEN X; PING; ZADD Z 1 a; ZUNIONSTORE W 1 Z; RENAME W Y; ZCARD Y; EXEC",
    "RPUSH X 1 2; PEXPIREAT X %d; EVAL MOVE_ONE 3 X Y Z; MULTI; EVAL MOVE_ONE 3 X Y Z; ZCARD Y; EXEC; FCALL swap 2 Y Z" % DEADLINE_MS,
]


def start(sandbox, members=1, options=()):
    deployment = Deployment(sandbox, dict.fromkeys(GROUPS, members), use_ctl=True, tolerant=True,
                            server_options=[*CLUSTER_MODE, "--enable-debug-command", "local", *options]).start(replicate=False)
    deployment.proxy.client().flushall()
    return deployment, [key_on(deployment, group) for group in GROUPS]


def reply_or_error(connection, words):
    """Errors within EXEC become texts too."""
    connection.send(*words)
    if words != ["EXEC"]:
        return read_or_error(connection)
    return [read_or_error(connection) for _ in range(int(connection.file.readline()[1:]))]


def content(client, key):
    read = {b"none": lambda _: None, b"string": client.get, b"list": lambda k: client.lrange(k, 0, -1), b"set": client.smembers,
            b"zset": lambda k: client.zrange(k, 0, -1, withscores=True), b"hash": client.hgetall, b"stream": client.xrange}
    return read[client.type(key)](key), client.execute_command("PEXPIRETIME", key)


def run_cases(node, names, keys):
    """Returns the replies and the data after each case, and the events of each key."""
    connection, client, listener = node.connect(), node.client(), node.connect()
    listener.run("PSUBSCRIBE", "__keyspace@*")
    connection.run("FUNCTION", "LOAD", "REPLACE", LIBRARY)
    results = []
    for case in CASES:
        for key in keys:
            client.delete(key)
        for command in case.split("; "):
            results.append((command, reply_or_error(connection, [names.get(word, word) for word in command.split()])))
        results.append((case, [content(client, key) for key in keys]))
    for key in keys:
        client.setbit(key + ":end", 0, 0)
    events, ends = collections.defaultdict(list), 0
    while ends < len(keys):
        _, _, channel, event = listener.read()
        events[channel].append(event)
        ends += channel.endswith(b":end") and event == b"setbit"
    return results, events


def test_multi_key_commands_act_as_on_one_redis(sandbox, redis7):
    events = ["--notify-keyspace-events", "KAn"]
    deployment, _ = start(sandbox, 2, [*events, "--appendonly", "yes"])
    tags = ["{%s}" % key_on(deployment, group) for group in GROUPS]
    for turn in range(len(GROUPS)):  # each key is the coordinator's once
        keys = [tags[(turn + i) % len(tags)] + str(turn) + name for i, name in enumerate("XYZW")]
        names = {**dict(zip("XYZW", keys)), "MOVE_ONE": MOVE_ONE}
        expected = run_cases(sandbox.server(*events, program=redis7.server), names, keys)
        for got, wanted in zip(run_cases(deployment.proxy, names, keys), expected):
            assert got == wanted
        connection = deployment.proxy.connect()
        for number, case in enumerate(CASES):  # with keys that stay, for the digests
            for command in case.split("; "):
                reply_or_error(connection, [names[w] + str(number) if w in "XYZW" else names.get(w, w) for w in command.split()])

    wait_until_settled(deployment)
    primaries = [deployment.primary(group) for group in GROUPS]
    written = [server.run("DEBUG DIGEST") for server in primaries]
    wait_until(lambda: [deployment.replicas(group)[0].run("DEBUG DIGEST") for group in GROUPS] == written, "the replicas have the same data")
    for server in primaries:
        server.run("DEBUG LOADAOF")
    assert [server.run("DEBUG DIGEST") for server in primaries] == written


@pytest.mark.quick
def test_scripts_rights_and_wake_ups(sandbox):
    deployment, (x, y, z) = start(sandbox)
    client, connection, waiter = deployment.proxy.client(), deployment.proxy.connect(), deployment.proxy.connect()

    connection.run("EVAL", "redis.call('incr', KEYS[1]) redis.call('get', 'other')", 2, x, z)
    assert client.get(x) == b"1"
    with pytest.raises(ReplyError, match="would cover only one of several shards"):
        connection.run("EVAL", "return redis.call('pubsub', 'channels')", 2, x, z)

    waiter.run("SUBSCRIBE", "news")
    connection.run("EVAL", "redis.call('publish', 'news', redis.call('get', KEYS[1]))", 2, x, y)
    multi(connection, ["INCR", x], ["PUBLISH", "news", "second"], ["DEL", y])
    assert [waiter.read()[2], waiter.read()[2]] == [b"1", b"second"]
    waiter.run("UNSUBSCRIBE")

    client.delete(x)
    waiter.send("BLPOP", x, 0)
    wait_until(lambda: deployment.primary("a").info("clients")["blocked_clients"], "a client waits")
    client.rpush(y, "job")
    client.rename(y, x)
    assert waiter.read() == [x.encode(), b"job"]

    waiter.run("WATCH", x)
    client.sadd(y, 1)
    client.sunionstore(x, [y, z])
    assert multi(waiter, ["DEL", x]) is None

    connection.run("ACL", "SETUSER", "app", "on", ">secret", "+@all", "-incr", "~" + x, "%R~" + y)
    user = deployment.proxy.client(username="app", password="secret")
    wait_until(lambda: all(server.run("ACL", "GETUSER", "app") for server in deployment.servers), "all shards have the user")
    assert user.sunionstore(x, [y]) == 1
    with pytest.raises(redis.exceptions.NoPermissionError):
        user.rename(x, y)
    connection.run("ACL", "SETUSER", "app", "~" + y)
    wait_until(lambda: all("%R" not in str(s.run("ACL", "GETUSER", "app")) for s in deployment.servers), "all shards have the new rule")
    with pytest.raises(redis.ResponseError, match="ACL failure in script"):
        user.eval("redis.call('del', KEYS[1]) return redis.call('incr', KEYS[1])", 2, x, y)
    assert client.exists(x) == 0


def test_an_endless_script_can_be_killed(sandbox):
    deployment, (x, _, z) = start(sandbox, options=["--busy-reply-threshold", 20])
    client, connection, coordinator = deployment.proxy.client(), deployment.proxy.connect(), deployment.primary("c").connect()
    client.set(x, "kept")
    connection.send("EVAL", "redis.call('get', KEYS[1]) while true do end", 2, x, z)
    wait_until(lambda: reply_or_error(coordinator, ["SCRIPT", "KILL"]) == b"OK", "the script is killed")
    with pytest.raises(ReplyError, match="killed by user"):
        connection.read()
    assert client.get(x) == b"kept"
    wait_until_settled(deployment)


def test_a_snapshot_under_way_sees_no_borrowed_key(sandbox):
    deployment, (x, _, z) = start(sandbox)
    client, coordinator = deployment.proxy.client(), deployment.primary("c")
    client.mset({"{%s}%d" % (z, i): i for i in range(2000)})
    client.sadd(x, *("x%d" % i for i in range(3000)))
    client.zadd(z, {"z%d" % i: i for i in range(3000)})
    coordinator.run("CONFIG", "SET", "rdb-key-save-delay", 10000)
    coordinator.run("BGSAVE")
    before = coordinator.run("DEBUG DIGEST")

    swap = "redis.call('sadd', KEYS[1], 1) redis.call('rename', KEYS[1], KEYS[3]) "
    swap += "redis.call('rename', KEYS[2], KEYS[1]) redis.call('zpopmin', KEYS[1], 9)"
    client.eval(swap, 3, x, z, "{%s}new" % z)
    assert (client.zcard(x), client.scard("{%s}new" % z)) == (2991, 3001)
    assert coordinator.info("persistence")["rdb_bgsave_in_progress"]
    coordinator.run("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_until(lambda: not coordinator.info("persistence")["rdb_bgsave_in_progress"], "the snapshot is complete")
    wait_until_settled(deployment)
    coordinator.run("DEBUG RELOAD", "NOSAVE")
    assert coordinator.run("DEBUG DIGEST") == before


def test_the_limit_spares_pops_and_moves(sandbox):
    deployment, (x, y, z) = start(sandbox, options=["--transaction-max-bytes", "16kb"])
    client, connection = deployment.proxy.client(), deployment.proxy.connect()
    for key in (x, y):
        client.rpush(key, *("%0100d" % i for i in range(1000)))
    with pytest.raises(ReplyError, match=re.compile(r"^ERR values too large to cross shards.*\{tag\}.*pin")):
        connection.run("RENAME", x, z)
    assert multi(connection, ["LPUSH", x, "new"], ["LMOVE", x, y, "LEFT", "RIGHT"], ["LLEN", y]) == [1001, b"new", 1001]
    assert connection.run("BRPOP", z, y, x, 0) == [y.encode(), b"new"]
    wait_until_settled(deployment)


def test_seven_daily_boards_are_united_in_slices(sandbox):
    """Each board has 100,000 players, and each day 1,000 of them are new."""
    players = 100000
    deployment, _ = start(sandbox)
    client = deployment.proxy.client()
    boards = [key_on(deployment, GROUPS[day % len(GROUPS)], "board:%d" % day) for day in range(7)]
    fill = "for i = ARGV[1], ARGV[1] + 9999 do redis.call('zadd', KEYS[1], i * 7919 % 1009, 'player:' .. i) end"
    for day, board in enumerate(boards):
        for first in range(0, players, 10000):
            client.eval(fill, 1, board, day * 1000 + first)
    scratch, week = key_on(deployment, "b", "board:new"), key_on(deployment, "a", "board:week")
    for server in deployment.servers:
        server.run("CONFIG RESETSTAT")

    assert client.zunionstore(scratch, boards) == players + 6000
    assert client.rename(scratch, week)
    longest_us = max(server.info("stats")["turn_max_cpu_usec"] for server in deployment.servers)
    assert client.zscore(week, "player:70001") == 7 * (70001 * 7919 % 1009)
    assert client.exists(scratch) == 0

    local = ["{%s}%d" % (week, day) for day in range(7)]  # the same union on one shard, in one turn
    for board, copy in zip(boards, local):
        client.copy(board, copy)
    server = deployment.primary("a")
    server.run("DEBUG SLICES NONE")
    server.run("CONFIG RESETSTAT")
    client.zunionstore("{%s}week" % week, local)
    at_once_us = server.info("stats")["turn_max_cpu_usec"]
    print("longest turn: %d us across shards, %d us on one shard" % (longest_us, at_once_us))
    assert server.run("DEBUG DIGEST-VALUE", week) == server.run("DEBUG DIGEST-VALUE", "{%s}week" % week)
    assert longest_us < at_once_us / 2


def test_a_full_shard_takes_no_data_from_others(sandbox):
    deployment, keys = start(sandbox)
    c = deployment.proxy.connect()
    for full in (0, 2):  # a participant, and the coordinator
        source, target = keys[1], keys[full]
        c.run("SADD", source, "x")
        deployment.primary(GROUPS[full]).run("CONFIG", "SET", "maxmemory", 1)
        for words in (["RENAME", source, target], ["RENAMENX", source, target], ["SMOVE", source, target, "x"],
                      ["EVAL", "return redis.call('rename', KEYS[1], KEYS[2])", 2, source, target]):
            assert reply_or_error(c, words).startswith("OOM"), words
        deployment.primary(GROUPS[full]).run("CONFIG", "SET", "maxmemory", 0)
        c.run("RENAME", source, target)
        deployment.primary(GROUPS[full]).run("CONFIG", "SET", "maxmemory", 1)
        assert c.run("RENAME", target, source) == b"OK"  # this makes room
        deployment.primary(GROUPS[full]).run("CONFIG", "SET", "maxmemory", 0)


def test_scripts_read_and_delete_on_a_full_shard(sandbox):
    deployment, keys = start(sandbox)
    c = deployment.proxy.connect()
    for full in ("a", "c"):
        c.run("MSET", keys[0], 1, keys[1], 2, keys[2], 3)
        deployment.primary(full).run("CONFIG", "SET", "maxmemory", 1)
        assert c.run("EVAL", "return redis.call('mget', unpack(KEYS))", 3, *keys) == [b"1", b"2", b"3"]
        for script in ("return redis.call('set', KEYS[1], 9)", "#!lua\nreturn 1"):
            assert reply_or_error(c, ["EVAL", script, 3, *keys]).startswith("OOM")
        assert c.run("EVAL", "return redis.call('del', unpack(KEYS))", 3, *keys) == 3
        deployment.primary(full).run("CONFIG", "SET", "maxmemory", 0)
    wait_until_settled(deployment)


def test_a_script_does_not_take_one_shard_for_all(sandbox):
    deployment, keys = start(sandbox)
    c = deployment.proxy.connect()
    for declared in (keys[:1], keys):
        def run(script, declared=declared):
            return reply_or_error(c, ["EVAL", script, len(declared), *declared])

        for words in ("'pubsub', 'channels'", "'pubsub', 'shardchannels'", "'info'", "'info', 'server', 'KEYSPACE'"):
            assert "outside the script" in run("return redis.call(%s)" % words)
        assert b"redis_version" in run("return redis.call('info', 'server')")
        assert run("#!lua flags=no-cluster\nreturn 1") == 1
    c.run("SET", keys[0], "moved")
    assert run("return redis.call('move', KEYS[1], 1)") == 1
    assert c.run("EXISTS", keys[0]) == 0
    c.run("SELECT", 1)
    assert c.run("GET", keys[0]) == b"moved"
    with pytest.raises(ReplyError, match="no-cluster"):
        deployment.primary("a").connect().run("EVAL", "#!lua flags=no-cluster\nreturn 1", 0)


def test_the_coordinator_counts_and_logs_requests(sandbox):
    deployment, (x, _, z) = start(sandbox, options=["--slowlog-log-slower-than", "0"])
    c, coordinator = deployment.proxy.connect(), deployment.primary("c")
    multi(c, ["SET", x, 1], ["SET", z, 2])
    c.run("RENAME", x, z)
    stats = coordinator.info("commandstats")
    assert [stats["cmdstat_" + name]["calls"] for name in ("exec", "rename")] == [1, 1]
    logged = [entry[3] for entry in coordinator.connect().run("SLOWLOG", "GET", -1) if entry[3][0] in (b"EXEC", b"RENAME")]
    assert logged == [[b"RENAME", x.encode(), z.encode()], [b"EXEC"]]
