"""The stream commands of Redis 8, against the running peers: replies, replication both ways, and files."""
import pytest

from lib import wait_until
from lib.resp import ReplyError

FUTURE_MS = 9_000_000_000_000  # the last id is ahead of the clock, so `*` gives the same ids on every server
NEVER_IDLE_MS = 1_000_000_000
UNUSED = {b"idmp-duration": 100, b"idmp-maxsize": 100, b"pids-tracked": 0, b"iids-tracked": 0, b"iids-added": 0,
          b"iids-duplicates": 0, b"nacked-count": 0}
OPTIONS = ("--stream-node-max-entries", 4, "--repl-diskless-sync-delay", 0, "--enable-debug-command", "yes")
ROUNDS, STEPS = 8, 150


def run(connection, *words):
    try:
        return connection.run(*words)
    except ReplyError as error:
        return str(error)


def as_dict(flat):
    return dict(zip(flat[::2], flat[1::2]))


def state(connection, key, ignored=()):
    """XINFO STREAM FULL without times, and without the fields of features that the stream does not use."""
    def keep(fields):
        return {name: value for name, value in fields.items()
                if name not in ignored and not name.startswith(b"radix") and UNUSED.get(name) != value}

    stream = as_dict(connection.run("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    groups = [as_dict(group) for group in stream[b"groups"]]
    for group in groups:
        group[b"pending"] = [(entry, owner, count) for entry, owner, _, count in group[b"pending"]]
        group[b"consumers"] = [(c[b"name"], [p[0] for p in c[b"pending"]]) for c in map(as_dict, group[b"consumers"])]
    return {**keep(stream), b"groups": [keep(group) for group in groups]}


def entry_ids(connection, key):
    return {entry[0] for entry in connection.run("XRANGE", key, "-", "+")}


def without_idle_times(words, reply):
    if words[0] != "XREADGROUP" or not isinstance(reply, list):
        return reply
    return [entry[:2] + entry[3:] for entry in reply[0][1]]


def commands(rng, key, portable):
    """Random commands on one stream. `portable`: only those whose effect older commands can express."""
    yield "XADD", key, f"{FUTURE_MS}-0", "f", 0
    for group in "gh":
        yield "XGROUP", "CREATE", key, group, 0
        yield "XREADGROUP", "GROUP", group, "a", "CLAIM", 0, "STREAMS", key, ">"
    added = 0
    for _ in range(STEPS):
        group, consumer, refs = rng.choice("gh"), rng.choice("ab"), rng.choice(("KEEPREF", "DELREF", "ACKED", "ACKED"))
        ids = [f"{FUTURE_MS}-{max(added - rng.randrange(12), 0)}" for _ in range(rng.randrange(1, 5))]
        listed = ("IDS", len(ids), *ids)
        by = rng.choice((("MAXLEN", rng.randrange(4, 16)), ("MINID", f"{FUTURE_MS}-{max(added - rng.randrange(4, 16), 0)}")))
        trim = rng.choice((by, (by[0], "~", by[1]), (by[0], "~", by[1], "LIMIT", rng.randrange(2, 9))))
        read = ("XREADGROUP", "GROUP", group, consumer, "COUNT", rng.randrange(1, 6))
        choices = [
            (10, ("XADD", key, "*", "f", added)),
            (1, ("XADD", key, refs, *trim, "*", "f", added)),
            (2, ("XTRIM", key, *trim, refs)),
            (4, (*read, "STREAMS", key, ">")),
            (2, (*read, *rng.choice(((), ("NOACK",))), "CLAIM", rng.choice((0, NEVER_IDLE_MS)), "STREAMS", key, ">")),
            (5, ("XACK", key, group, *ids)),
            (1, ("XDELEX", key, refs, *listed)),
            (2, ("XACKDEL", key, group, refs, *listed)),
            (1, ("XAUTOCLAIM", key, group, consumer, rng.choice((0, NEVER_IDLE_MS)), 0, "COUNT", 2)),
            (1, ("XREAD", "STREAMS", key, "+")),
        ]
        if not portable:
            producer = rng.choice("pq")
            choices += [
                (2, ("XNACK", key, group, rng.choice(("SILENT", "FAIL", "FATAL")), *listed,
                     *rng.choice(((), (), ("FORCE",), ("RETRYCOUNT", 3))))),
                (2, ("XADD", key, "IDMP", producer, rng.randrange(6), "*", "f", added)),
                (1, ("XADD", key, "IDMPAUTO", producer, "*", "f", rng.randrange(3))),
                (0.3, ("XCFGSET", key, "IDMP-MAXSIZE", rng.randrange(2, 5))),
            ]
        words = rng.choices([words for _, words in choices], [weight for weight, _ in choices])[0]
        added += words[0] == "XADD" and "IDMP" not in words and "IDMPAUTO" not in words
        yield words


def follow(sandbox, primary, program=None):
    replica = sandbox.server(*OPTIONS, program=program).connect()
    replica.run("REPLICAOF", "127.0.0.1", primary.port)
    wait_until(lambda: replica.info("master_link_status") == "up", "the replica is linked")
    return replica


def assert_follows(primary, replica, keys, ignored=()):
    primary.run("INCR", "mark")
    wait_until(lambda: replica.run("GET", "mark") == primary.run("GET", "mark"), "the replica has all writes")
    for key in keys:
        assert state(replica, key, ignored) == state(primary, key, ignored)


def test_replies_are_those_of_redis(sandbox, redis8, rng):
    torc, redis = sandbox.server(*OPTIONS).connect(), sandbox.server(*OPTIONS, program=redis8.server).connect()
    for key in range(ROUNDS):
        for words in commands(rng, key, portable=False):
            ours, theirs = (without_idle_times(words, run(server, *words)) for server in (torc, redis))
            if {"MAXLEN", "ACKED"} <= set(words) and (left := entry_ids(redis, key) - entry_ids(torc, key)):  # see the next test
                assert torc.run("XLEN", key) >= next(word for word in words[words.index("MAXLEN"):] if isinstance(word, int)), words
                assert redis.run("XDELEX", key, "ACKED", "IDS", len(left), *left) == [1] * len(left), words
                assert entry_ids(torc, key) == entry_ids(redis, key), words
                break  # XDELEX has changed max-deleted-entry-id
            assert ours == theirs and state(torc, key) == state(redis, key), words
        for source, target in ((redis, torc), (torc, redis)):
            target.run("RESTORE", "copy", 0, source.run("DUMP", key), "REPLACE")
            assert state(target, "copy") == state(source, key)


def test_a_trim_reaches_its_limit_behind_pending_entries(sandbox, redis8):
    """Redis stops in the node in which the trim would end without pending entries."""
    for program, length in (None, 9), (redis8.server, 11):
        server = sandbox.server(*OPTIONS, program=program).connect()
        for number in range(1, 13):
            server.run("XADD", "key", number, "f", 0)
        server.run("XGROUP", "CREATE", "key", "g", 0)
        server.run("XREADGROUP", "GROUP", "g", "a", "STREAMS", "key", ">")
        server.run("XACK", "key", "g", 1, *range(5, 13))
        assert server.run("XTRIM", "key", "MAXLEN", 9, "ACKED") == 12 - length and server.run("XLEN", "key") == length


def test_torc_follows_redis(sandbox, redis8, rng):
    node = sandbox.server(*OPTIONS, program=redis8.server)
    redis, torc, redis_replica = node.connect(), follow(sandbox, node), follow(sandbox, node, redis8.server)
    for key in range(ROUNDS):
        for words in commands(rng, key, portable=False):
            if not {"MAXLEN", "~", "ACKED"} <= set(words):  # Redis's replica may trim less than its primary and Torc do
                run(redis, *words)
    assert_follows(redis, follow(sandbox, node), range(ROUNDS))
    # What Redis propagates does not always reproduce its data (MINID ~ with ACKED), so its own replica is the reference.
    for replica in (torc, redis_replica):
        assert_follows(redis, replica, ())
    for key in range(ROUNDS):
        assert state(torc, key) == state(redis_replica, key)


def test_torc_loads_the_commands_of_a_rewritten_aof(sandbox, redis8, rng):
    redis = sandbox.server(*OPTIONS, "--aof-use-rdb-preamble", "no", program=redis8.server).connect()
    for key in range(ROUNDS):
        for words in commands(rng, key, portable=False):
            run(redis, *words)
    redis.run("CONFIG", "SET", "appendonly", "yes")
    wait_until(lambda: redis.info("aof_rewrite_in_progress") == redis.info("aof_rewrite_scheduled") == "0", "it is rewritten")
    redis.run("DEBUG", "LOADAOF")
    expected = [state(redis, key) for key in range(ROUNDS)]
    redis.run("CONFIG", "SET", "appendonly", "no")
    torc = sandbox.server(*OPTIONS, "--appendonly", "yes", "--dir", redis.run("CONFIG", "GET", "dir")[1].decode()).connect()
    assert [state(torc, key) for key in range(ROUNDS)] == expected


@pytest.mark.parametrize("portable", (True, False))
def test_the_peers_follow_torc(sandbox, redis7, redis8, valkey, rng, portable):
    node = sandbox.server(*OPTIONS, "--appendonly", "yes")
    torc = node.connect()
    programs = [None, redis8.server] + ([redis7.server, valkey.server] if portable else [])
    replicas = [follow(sandbox, node, program) for program in programs]
    for key in range(ROUNDS):
        for words in commands(rng, key, portable):
            run(torc, *words)
    replicas += [follow(sandbox, node, program) for program in programs]
    ignored = (b"iids-duplicates", b"lag")  # duplicates are not propagated; Valkey's lag counts trimmed entries
    for replica in replicas:
        assert_follows(torc, replica, range(ROUNDS), ignored)
    before = [state(torc, key, ignored[:1]) for key in range(ROUNDS)]
    torc.run("DEBUG", "LOADAOF")
    assert [state(torc, key, ignored[:1]) for key in range(ROUNDS)] == before


@pytest.mark.quick
def test_the_proxy_routes_them(sandbox, rng):
    shards = [sandbox.server(*OPTIONS) for _ in range(2)]
    proxy = sandbox.proxy("--shard", "a", shards[0].address, "0-8191", "--shard", "b", shards[1].address, "8192-16383")
    proxied, direct = proxy.connect(), sandbox.server(*OPTIONS).connect()
    for key in ("a", "b"):  # one on each shard
        for words in commands(rng, key, portable=False):
            assert without_idle_times(words, run(proxied, *words)) == without_idle_times(words, run(direct, *words)), words
        assert state(proxied, key) == state(direct, key)

    entry = proxied.run("XADD", "jobs", "*", "f", "v")
    proxied.run("XGROUP", "CREATE", "jobs", "g", "$")
    waiter = proxy.connect()
    waiter.send("XREADGROUP", "GROUP", "g", "a", "CLAIM", NEVER_IDLE_MS, "BLOCK", 0, "STREAMS", "jobs", ">")
    wait_until(lambda: proxied.run("XINFO", "CONSUMERS", "jobs", "g"), "the reader waits")
    assert proxied.run("XNACK", "jobs", "g", "FAIL", "IDS", 1, entry, "FORCE") == 1
    assert waiter.read()[0][1][0][0] == entry
