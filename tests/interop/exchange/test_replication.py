"""Torc and Debian's Redis, Redis 8.8 or Valkey 9.1 as primary and replica of each other.

Every test ends when all servers have the same offset, the same DEBUG DIGEST and the same functions."""
import pytest

from interop.exchange.values import fill, fill_streams
from lib import GROUP, wait_until

CUTS = 20
BOTH_DIRECTIONS = [("redis", "torc"), ("torc", "redis")]
WITH_PEERS = [pair for kind in ("redis8", "valkey") for pair in ((kind, "torc"), ("torc", kind))]
QUICK_AND_WITH_PEERS = [*(pytest.param(*pair, marks=pytest.mark.quick) for pair in BOTH_DIRECTIONS), *WITH_PEERS]


class Peer:
    """A server, and one connection to it."""

    def __init__(self, node):
        self.node, self.connection = node, node.connect()

    def reconnect(self):
        self.connection.close()
        self.connection = self.node.connect()

    def run(self, *words):
        return self.connection.run(*words)

    def info(self, name):
        return self.connection.info(name)

    def is_linked(self):
        return self.info("master_link_status") == "up"


@pytest.fixture
def start(request, sandbox, redis_server):
    """start("torc", "redis", "redis8" or "valkey", *options) returns a Peer."""
    programs = {"torc": sandbox.server_program, "redis": redis_server}
    # A PING that only the old primary has in its stream would force a full sync when that server becomes a replica.
    return lambda kind, *options: Peer(sandbox.server("--repl-ping-replica-period", 3600, *options,
                                                      program=programs.get(kind) or request.getfixturevalue(kind).server))


def fill_for(rng, *kinds):
    return fill(rng, short_scores=bool({"redis8", "valkey"} & set(kinds)))


def write(server, commands):
    """Pipelines a list of (key, command), in which None stands for the key."""
    for key, (name, *rest) in commands:
        server.connection.send(name, *(key if word is None else word for word in rest))
    for _ in commands:
        server.connection.read()


SCRIPT = """redis.call('spop', KEYS[1])
if redis.call('incr', KEYS[2]) % 3 == 0 then redis.call('expire', KEYS[2], 1000) end
return redis.pcall('lpush', KEYS[2], 'x').err"""
LIBRARY = """#!lua name=counts
redis.register_function('count%d', function(keys) return {redis.call('incr', keys[1]), redis.call('del', 'nosuch')} end)"""


def change(rng, server, expiring=True):
    """Writes to every type, in a transaction, by a script and by a function, and sets keys that expire soon."""
    server.run("SELECT", rng.choice((0, 9)))
    server.run("MULTI")
    for i in range(5):
        server.run("INCRBYFLOAT", "float", rng.choice((0.1, 2.5)))
        server.run("SPOP", b"set:%d" % rng.choice((100, 500, 3000)), rng.randrange(1, 4))
        server.run("XADD", "stream:100", "MAXLEN", "~", 50, "*", "f", i)
    server.run("EXEC")
    for i in range(20):
        if expiring:
            server.run("SET", "short:%d" % rng.randrange(50), i, "PX", rng.randrange(1, 80))
        server.run("HINCRBY", "hash:new", "f%d" % rng.randrange(5), i)
        server.run("LMOVE", "list:3000", "list:moved", "LEFT", "RIGHT")
        server.run("ZADD", "zset:129", "INCR", 1.5, "more%d" % (i % 3))
        server.run("GETEX", "string:3", "EX", 1000 + i)
    server.run("EVAL", SCRIPT, 2, "set:500", "by scripts")
    number = rng.randrange(3)
    server.run("FUNCTION", "LOAD", "REPLACE", LIBRARY % number)
    server.run("FCALL", "count%d" % number, 1, "by functions")
    server.run("COPY", "hash:129", "hash:copied", "REPLACE")
    server.run("UNLINK", "set:%d" % rng.choice((1, 2, 3)))


def wait_until_same(primary, *replicas):
    def same():
        offset = primary.info("master_repl_offset")
        return (all(r.info("master_repl_offset") == offset for r in replicas) and
                len({s.run("DEBUG", "DIGEST") for s in (primary, *replicas)}) == 1 and
                len({repr(s.run("FUNCTION", "LIST", "WITHCODE")) for s in (primary, *replicas)}) == 1)

    wait_until(same, "all servers have the same data")


@pytest.mark.parametrize("primary_kind, replica_kind", QUICK_AND_WITH_PEERS)
def test_full_sync_and_stream(start, rng, primary_kind, replica_kind):
    """One full sync brings the replica the earlier data, the writes during the sync, and all later ones."""
    primary, replica = start(primary_kind), start(replica_kind)
    write(primary, fill_for(rng, primary_kind, replica_kind) + fill_streams(rng))
    replica.run("SET", "only on the replica", "is discarded")
    replica.run("REPLICAOF", "127.0.0.1", primary.node.port)
    wait_until(lambda: change(rng, primary) or replica.is_linked(), "the link is up", pause_s=0)
    for _ in range(5):
        change(rng, primary)
    wait_until_same(primary, replica)
    primary.run("FLUSHALL")
    write(primary, fill_for(rng, primary_kind, replica_kind))
    wait_until_same(primary, replica)
    assert primary.info("sync_full") == "1"


@pytest.mark.parametrize("primary_kind, replica_kind", [*BOTH_DIRECTIONS, *WITH_PEERS, ("torc", "torc")])
def test_broken_link_resumes_with_a_partial_sync(start, rng, primary_kind, replica_kind):
    """The link is cut again and again from either side, and only the missed writes are sent."""
    primary, replica = start(primary_kind, "--repl-backlog-size", "64mb"), start(replica_kind)
    write(primary, fill_for(rng, primary_kind, replica_kind))
    replica.node.follow(primary.node)
    for _ in range(CUTS):
        if rng.randrange(2):
            primary.run("CLIENT", "KILL", "TYPE", "replica")
        else:
            replica.run("CLIENT", "KILL", "TYPE", "master")
        change(rng, primary)
        wait_until(replica.is_linked, "the link is up")
        change(rng, primary)
    wait_until_same(primary, replica)
    assert primary.info("sync_full") == "1"
    assert int(primary.info("sync_partial_ok")) >= CUTS // 2


def test_slowly_loading_redis_needs_only_one_full_sync(start, rng):
    """Redis reads nothing while it loads the snapshot. Clients keep writing, more than the replica's output buffer may hold."""
    primary = start("torc", "--client-output-buffer-limit", "replica 24mb 0 0")
    replica = start("redis", "--key-load-delay", "100")
    write(primary, [("key:%d" % i, ("SET", None, i)) for i in range(40000)])
    replica.run("REPLICAOF", "127.0.0.1", primary.node.port)
    value, written = b"x" * 10000, 0

    def write_and_check():
        nonlocal written
        write(primary, [("large:%d" % rng.randrange(100), ("SET", None, value)) for _ in range(200)])
        written += 200 * len(value)
        return b"state=online" in primary.run("INFO", "replication")

    wait_until(write_and_check, "the replica is online", pause_s=0)
    wait_until_same(primary, replica)
    assert primary.info("sync_full") == "1"
    assert written >= 12 << 20, "the writes were stalled"


@pytest.mark.parametrize("outer_kind, middle_kind", QUICK_AND_WITH_PEERS)
def test_chain_changes_roles_without_a_full_sync(start, rng, outer_kind, middle_kind):
    """In a chain of three servers the middle one is promoted, and the old primary becomes its replica."""
    top, middle, bottom = start(outer_kind), start(middle_kind), start(outer_kind)
    write(top, fill_for(rng, outer_kind, middle_kind))
    middle.node.follow(top.node)
    bottom.node.follow(middle.node)
    change(rng, top, expiring=False)  # a DEL that only the old primary has would force a full sync too
    wait_until_same(top, middle, bottom)
    middle.run("REPLICAOF", "NO", "ONE")
    change(rng, middle)
    top.node.follow(middle.node)
    change(rng, middle)
    wait_until_same(middle, top, bottom)
    assert middle.info("sync_full") == "1"
    assert int(middle.info("sync_partial_ok")) >= 1
    assert middle.run("WAIT", 2, 5000) == 2


def test_redis_sentinel_fails_over_a_group_of_torc(sandbox, start, rng, redis_server):
    """It promotes a replica while the primary is paused, and makes the old primary a replica when it resumes."""
    old, *others = (start("torc") for _ in range(3))
    write(old, fill(rng))
    for replica in others:
        replica.node.follow(old.node)
    wait_until_same(old, *others)  # DEBUG DIGEST can block for so long that Sentinel would fail over
    config = ["sentinel monitor %s 127.0.0.1 %d 1" % (GROUP, old.node.port), "sentinel down-after-milliseconds %s 500" % GROUP,
              "sentinel failover-timeout %s 5000" % GROUP]
    sentinel_node = sandbox.sentinel(program=redis_server, config=config)
    sentinel = sentinel_node.client()
    wait_until(lambda: sentinel.sentinel_master(GROUP)["num-slaves"] == 2, "Sentinel knows both replicas")
    with old.node.paused():
        wait_until(lambda: sentinel.sentinel_master(GROUP)["port"] != old.node.port, "Sentinel names a new primary")
    new = next(server for server in others if server.node.port == sentinel.sentinel_master(GROUP)["port"])
    replicas = [server for server in (old, *others) if server is not new]
    for replica in replicas:
        wait_until(lambda r=replica: r.node.follows(new.node), "the replica follows the new primary")
    sentinel_node.stop()
    for server in (new, *replicas):
        server.reconnect()  # Sentinel disconnects the clients of every server that it reconfigures
    change(rng, new)
    wait_until_same(new, *replicas)
