"""Pools with copies: writes that depend on the server leave the copies equal, and subscribers get each event once."""
import collections
import itertools
import time

import pytest

from lib import ReplyError, pools, wait_until
from lib.resp import encode, read_or_error, replies

ALGORITHMS = ("FIXED-WINDOW", "SLIDING-WINDOW", "TOKEN-BUCKET", "LEAKY-BUCKET")
DAY_MS = 86_400_000
TAGS = ["t%d" % i for i in range(12)]  # together they have keys on all servers


def start_pool(sandbox, *options, **settings):
    return pools.Pool(sandbox, "--request-timeout", 20000, "--health-check-timeout", 20000, *options, **settings)


def assert_equal_copies(pool, *read):
    pool.wait_healed()
    first, second = pool.copies(*read)
    assert first == second, read
    return first


def calls(server, command):
    return server.info("commandstats").get("cmdstat_" + command.lower(), {}).get("calls", 0)


def run_with_delay(pool, slow, commands, delay_s=0.02):
    """The commands reach one server later than the other, so that their clocks tell other times."""
    other = next(server for server in pool.homes("k") if server is not slow)
    before = calls(other, commands[0][0])
    with slow.paused():
        pool.c.socket.sendall(b"".join(map(encode, commands)))
        wait_until(lambda: calls(other, commands[0][0]) > before, "the other copy has run the command")
        time.sleep(delay_s)
    return [read_or_error(pool.c) for _ in commands]


# --- equal copies ---

@pytest.mark.quick
def test_xadd_cannot_choose_its_id_behind_any_options(sandbox):
    pool = start_pool(sandbox)
    words = [("NOMKSTREAM",), ("KEEPREF",), ("DELREF",), ("ACKED",), ("IDMP", 1, 2), ("IDMPAUTO", 1), ("MAXLEN", 9), ("MINID", "=", 0),
             ("LIMIT", 5, "MAXLEN", "~", 9)]
    syntax = pool.c.run("COMMAND", "DOCS", "XADD")
    assert tokens_in(syntax) == {str(word) for option in words for word in option if isinstance(word, str)} | {"*"}
    commands = [("XADD", "s", *first, *second, auto, "f", 1) for first, second in itertools.permutations([(), *words], 2)
                for auto in ("*", "5-*")]
    assert {"not possible in a pool with copies" in reply for reply in replies(pool.c, commands)} == {True}
    for number, option in enumerate([(), *words], 1):
        if "IDMP" not in str(option):
            assert pool.c.run("XADD", "s", *option, "%d-1" % number, "*", "*") == b"%d-1" % number
    assert_equal_copies(pool, "XRANGE", "s", "-", "+")
    with pytest.raises(ReplyError, match="each copy would choose for itself"):
        pool.c.run("SPOP", "set")


def tokens_in(docs):
    """Those of COMMAND DOCS."""
    found = {value.decode() for name, value in zip(docs, docs[1:]) if name == b"token"}
    return found.union(*(tokens_in(part) for part in docs if isinstance(part, list)))


def test_rate_limits_store_the_same_state(sandbox):
    pool = start_pool(sandbox)
    for slow in pool.homes("k"):
        requests = [("RATELIMIT", 2, "{k}" + algorithm, algorithm, 100, DAY_MS, "{k}all", "TOKEN-BUCKET", 1000, DAY_MS)
                    for algorithm in ALGORITHMS] + [("CL.THROTTLE", "{k}cell", 99, 100, 86400)]
        keys = ["{k}" + name for name in (*ALGORITHMS, "all", "cell")]
        pool.c.run("DEL", *keys)
        assert [reply[2] for reply in run_with_delay(pool, slow, requests * 3)[-5:]] == [97] * 5
        for key in keys:
            assert assert_equal_copies(pool, "GET", key) and min(pool.copies("PTTL", key)) > 0


def test_a_write_behind_a_rate_limit_is_not_undone(sandbox):
    pool = start_pool(sandbox)
    run_with_delay(pool, pool.homes("k")[1], [("RATELIMIT", 1, "{k}", "TOKEN-BUCKET", 5, DAY_MS), ("SET", "{k}", "later")])
    assert assert_equal_copies(pool, "GET", "{k}") == b"later"


def test_scripts_that_use_time_or_chance_are_repaired_and_others_are_not(sandbox):
    pool = start_pool(sandbox)
    members = ["member:%d" % i for i in range(300)]
    bodies = {"redis.call('set', KEYS[1], math.random(1e9))": ("GET",),
              "redis.call('set', KEYS[1], table.concat(redis.call('time')))": ("GET",),
              "redis.call('set', KEYS[1], math.random(1e9)) error('failed')": ("GET",),
              "redis.call('xadd', KEYS[1], '*', 'f', 1)": ("XRANGE", "-", "+"),
              "redis.call('ratelimit', 1, KEYS[1], 'token-bucket', 5, 1e8)": ("GET",),
              "redis.call('sadd', KEYS[1], unpack(ARGV)) redis.call('spop', KEYS[1], 150)": ("SMISMEMBER", *members)}
    slow = pool.homes("k")[1]
    pool.c.run("EVAL", "return", 1, "{k}")  # the servers begin to compute digests
    for number, (body, (read, *words)) in enumerate(bodies.items()):
        key = "{k}%d" % number
        run_with_delay(pool, slow, [("EVAL", body, 1, key, *members)])
        assert_equal_copies(pool, read, key, *words)
    pool.c.run("FUNCTION", "LOAD", "#!lua name=dice\nredis.register_function('roll', function(keys) "
               "redis.call('rpush', keys[1], math.random(1e9)) end)")
    replies(pool.c, [("FCALL", "roll", 1, "{k}rolls")] * 50)
    assert len(assert_equal_copies(pool, "LRANGE", "{k}rolls", 0, -1)) == 50

    repairs = pool.info()["pool_hints_replayed"]
    script = "redis.call('time') redis.call('rpush', KEYS[1], ARGV[1])"
    assert replies(pool.c, [("EVAL", script, 1, "{k}plain", i) for i in range(50)]) == [None] * 50
    assert len(assert_equal_copies(pool, "LRANGE", "{k}plain", 0, -1)) == 50
    assert pool.info()["pool_hints_replayed"] == repairs


def test_claims_by_idle_time_give_the_same_owners(sandbox):
    """The entry has been idle for long enough on the second copy only."""
    pool = start_pool(sandbox)
    second = pool.homes("k")[1]
    for claim in (("XCLAIM", "{k}", "g", "bob", DAY_MS, "1-1"), ("XAUTOCLAIM", "{k}", "g", "bob", DAY_MS, 0),
                  ("XREADGROUP", "GROUP", "g", "bob", "CLAIM", DAY_MS, "STREAMS", "{k}", ">")):
        replies(pool.c, [("DEL", "{k}"), ("XADD", "{k}", "1-1", "f", 1), ("XGROUP", "CREATE", "{k}", "g", 0),
                         ("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "{k}", ">")])
        pool.wait_healed()
        second.run("XCLAIM", "{k}", "g", "ann", 0, "1-1", "IDLE", 2 * DAY_MS, "JUSTID")
        replies(pool.c, [("XADD", "{k}", "2-1", "f", 1), claim])
        assert [b"ann", b"1"] in assert_equal_copies(pool, "XPENDING", "{k}", "g")[3]


def test_what_depends_on_the_layout_of_a_value_is_the_same(sandbox):
    pool = start_pool(sandbox)
    pool.homes("k")[1].run("CONFIG", "SET", "stream-node-max-entries", 2)
    replies(pool.c, [("XADD", "{k}added", "MAXLEN", "~", 5, "%d-1" % i, "f", 1) for i in range(1, 30)])
    replies(pool.c, [*(("XADD", "{k}trimmed", "%d-1" % i, "f", 1) for i in range(1, 30)), ("XTRIM", "{k}trimmed", "MAXLEN", "~", 5)])
    pool.c.run("SADD", "{k}set", *("member:%d" % i for i in range(300)))
    pool.wait_healed()
    assert pool.c.run("SORT", "{k}set", "BY", "{k}missing:*", "ALPHA", "STORE", "{k}sorted") == 300
    for read in (("XRANGE", "{k}added", "-", "+"), ("XRANGE", "{k}trimmed", "-", "+"), ("LRANGE", "{k}sorted", 0, -1)):
        assert assert_equal_copies(pool, *read)


def test_a_ttl_that_began_late_on_one_copy_is_repaired(sandbox):
    pool = start_pool(sandbox)
    pool.c.run("HSET", "{k}hash", "f", 1)
    run_with_delay(pool, pool.homes("k")[0], [("HEXPIRE", "{k}hash", 1000, "FIELDS", 1, "f"), ("SET", "{k}timed", 1, "EX", 1000),
                                             ("SET", "{k}lasting", 1)], 1)
    assert_equal_copies(pool, "HPEXPIRETIME", "{k}hash", "FIELDS", 1, "f")
    assert pool.info()["pool_hints_replayed"] == 2


QUORUMS = ("--pool-write-quorum", 2, "--pool-read-quorum", 2)
RANDOM_PUSH = ("EVAL", "return redis.call('rpush', KEYS[1], math.random(1e9))", 1, "{k}list")


def test_a_quorum_waits_for_the_repair_of_a_copy_that_differs(sandbox):
    pool = start_pool(sandbox, *QUORUMS)
    clients = pool.on_both_threads()
    for length, c in enumerate(clients * 10, 1):
        assert (c.run(*RANDOM_PUSH), c.run("LLEN", "{k}list")) == (length, length)
    assert replies(pool.c, [RANDOM_PUSH, RANDOM_PUSH, ("LLEN", "{k}list")] * 10)[2::3] == list(range(22, 42, 2))
    assert len(assert_equal_copies(pool, "LRANGE", "{k}list", 0, -1)) == 40
    assert pool.info()["pool_hints_replayed"] >= 20 and pool.info()["pool_quorum_failures"] == 0


def test_a_quorum_fails_if_the_repair_does(sandbox):
    pool = start_pool(sandbox, *QUORUMS)
    second = pool.homes("k")[1]
    pool.wait_healed()
    second.run("ACL", "SETUSER", "default", "-restore")
    assert pool.c.run(*RANDOM_PUSH) == 1
    with pytest.raises(ReplyError, match="CLUSTERDOWN 1 current copies"):
        pool.c.run(*RANDOM_PUSH)
    second.run("ACL", "SETUSER", "default", "+@all")
    assert len(assert_equal_copies(pool, "LRANGE", "{k}list", 0, -1)) == 1


def test_broadcast_tracking_obeys_no_touch(sandbox):
    pool = start_pool(sandbox)
    first = pool.homes("k")[0].connect()
    first.run("SET", "{k}", 1)
    first.run("RESTORE", "{k}", 0, first.run("DUMP", "{k}"), "REPLACE", "IDLETIME", 1000)
    c = pool.proxy.connect()
    c.run("HELLO", 3)
    c.run("CLIENT", "NO-TOUCH", "ON")
    c.run("CLIENT", "TRACKING", "ON", "BCAST")
    assert c.run("GET", "{k}") == b"1" and first.run("OBJECT", "IDLETIME", "{k}") > 900
    c.run("CLIENT", "NO-TOUCH", "OFF")
    assert c.run("GET", "{k}") == b"1" and first.run("OBJECT", "IDLETIME", "{k}") < 900


# --- events ---

class Listener:
    """Subscribes to patterns. A message from each server is the barrier behind that server's events."""

    def __init__(self, pool, *patterns, events="KEA"):
        self.pool, self.c = pool, pool.proxy.connect()
        for server in pool.servers.values():
            server.options += ["--notify-keyspace-events", events]
            server.run("CONFIG", "SET", "notify-keyspace-events", events)
        self.c.run("HELLO", 3)
        self.c.send("PSUBSCRIBE", "barrier:*", *patterns)
        for _ in range(1 + len(patterns)):
            self.c.next_push()
        self.barriers = itertools.count()

    def take(self, without=None):
        """The channels and payloads so far."""
        messages = []
        for server in self.pool.servers.values():
            if server is without:
                continue
            wait_until(lambda s=server: s.run("PUBSUB", "NUMPAT"), "the proxy has subscribed")
            name = self.channel_of(server)
            server.run("PUBLISH", name, "")
            while (push := self.c.next_push())[2] != name:
                messages.append((push[2].decode(), push[3].decode()))
        return messages

    def channel_of(self, server):
        """A channel whose first server this is."""
        while True:
            name = b"barrier:%d" % next(self.barriers)
            before = calls(server, "SPUBLISH")
            replies(self.pool.c, [("SPUBLISH", name, "")])
            if calls(server, "SPUBLISH") > before:
                return name


def write_all_tags(pool, listener, without=None):
    replies(pool.c, [command for tag in TAGS for command in (("INCR", tag), ("INCR", tag), ("DEL", tag), ("SET", tag, 1))])
    by_key = collections.defaultdict(list)
    for channel, event in listener.take(without):
        by_key[channel.split(":")[1]].append(event)
    assert by_key == {tag: ["incrby", "incrby", "del", "set"] for tag in TAGS}


@pytest.mark.parametrize("copies", [2, 3])
def test_each_event_comes_once_while_a_server_fails_and_heals(sandbox, copies):
    pool = start_pool(sandbox, copies=copies)
    listener = Listener(pool, "__keyspace@0__:*")
    write_all_tags(pool, listener)
    pool.c.run("MSET", *(word for i in range(300) for word in ("other:%d" % i, i)))
    pool.servers["b"].run("SAVE")
    assert len(listener.take()) == 300

    pool.servers["b"].kill()
    write_all_tags(pool, listener, without=pool.servers["b"])
    pool.c.run("DEL", *("other:%d" % i for i in range(150)))
    assert len(listener.take(without=pool.servers["b"])) == 150
    pool.servers["b"].start()
    wait_until(lambda: pool.info()["pool_rebuilds"] and pool.is_healed(), "the pool has healed")
    assert listener.take() == []

    pool.servers["a"].kill()
    write_all_tags(pool, listener, without=pool.servers["a"])


def test_events_come_before_a_silent_server_is_noticed(sandbox):
    pool = start_pool(sandbox)
    first = pool.homes("k")[0]
    listener = Listener(pool, "__keyevent@0__:expired", "__keyevent@0__:set")
    with first.paused():
        pool.c.send("SET", "{k}", 1, "PX", 1)
        assert [listener.c.next_push()[2] for _ in range(2)] == [b"__keyevent@0__:set", b"__keyevent@0__:expired"]
    assert pool.c.read() == b"OK"
    wait_until(lambda: not pool.copies("GET", "{k}"), "the key has expired")
    assert listener.take() == []


def test_all_kinds_of_events_and_messages_come_once(sandbox):
    pool = start_pool(sandbox, "--pool-read-quorum", 2)
    first, second = pool.homes("k")
    pool.wait_healed()
    listener = Listener(pool, "__sub*", "__keyevent@0__:evicted", "__keyevent@0__:keymiss", "news*", events="EhemSTIV")
    replies(pool.c, [("HSET", "{k}|:", "f", 1), ("GET", "{k}missing"), ("PUBLISH", "news", "direct"),
                     ("EVAL", "redis.call('publish', 'news{k}', 'scripted')", 1, "{k}|:")])
    pool.wait_healed()
    assert sorted(channel.split("@")[0] for channel, _ in listener.take()) == [
        "__keyevent", "__subkeyevent", "__subkeyspace", "__subkeyspaceevent", "__subkeyspaceitem", "news", "news{k}"]
    for server, events in ((second, []), (first, [("__keyevent@0__:evicted", "{k}|:")])):
        server.run("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", 1)
        wait_until(lambda s=server: not s.run("DBSIZE"), "the key is evicted")
        server.run("CONFIG", "SET", "maxmemory", 0)
        assert listener.take() == events


def test_a_script_reaches_subscribers_while_the_first_server_is_rebuilt(sandbox):
    pool = start_pool(sandbox)
    first, second = pool.homes("k")
    c = pool.proxy.connect()
    c.run("SUBSCRIBE", "{k}news")

    def assert_each_comes_once():
        for number in range(2):
            pool.c.run("EVAL", "redis.call('publish', '{k}news', ARGV[1])", 1, "{k}", number)
            assert c.read()[2] == b"%d" % number
        pool.c.run("PUBLISH", "{k}news", "direct")
        assert c.read()[2] == b"direct"

    pool.c.run("SET", "{k}", 1)
    first.run("ACL", "SETUSER", "default", "-scan")  # the rebuild cannot end, because the server has a key
    pool.c.run("DEBUG", "POOL-REBUILD", next(name for name, server in pool.servers.items() if server is first))
    wait_until(lambda: second.run("PUBSUB", "CHANNELS"), "the proxy has subscribed at the second copy")
    assert_each_comes_once()
    first.run("ACL", "SETUSER", "default", "+@all")
    wait_until(lambda: not second.run("PUBSUB", "CHANNELS"), "the first is trusted again")
    assert_each_comes_once()


@pytest.mark.parametrize("mode", [(), ("NOLOOP",)])
def test_a_broadcast_invalidation_comes_once(sandbox, mode):
    pool = start_pool(sandbox)
    first, _ = pool.homes("k")
    c = pool.proxy.connect()
    c.run("HELLO", 3)
    c.run("CLIENT", "TRACKING", "ON", "BCAST", *mode)

    def invalidated_by_writes():
        keys = []
        for name in (*TAGS, *("{%s}end" % tag for tag in TAGS)):
            pool.c.run("SET", name, 1)
            while name.encode() not in keys:
                keys += c.next_push()[1] or []
        return keys
    assert set(collections.Counter(invalidated_by_writes()).values()) == {1}

    first.run("CONFIG", "SET", "maxmemory", 1)
    assert pool.c.run("SET", "{k}", "only on the second") == b"OK"
    while c.next_push()[1] not in (None, [b"{k}"]):
        pass
    first.kill()
    wait_until(lambda: pool.info()["pool_servers_in"] == 2, "the server is ejected")
    c.take_pushes()
    assert set(collections.Counter(invalidated_by_writes()).values()) == {1}
