"""Reads that a replica, a pool's copy or the hot-key cache serves count as uses where eviction is decided."""
import struct

from lib import wait_until
from lib.proxy_clients import pipeline
from lib.readers import calls, pool_proxy, replica_of, shard_proxy
from lib.repair import wait_until_caught_up

# OBJECT FREQ then counts each use, from NEW on.
COUNTING = ("--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", 0, "--lfu-decay-time", 0)
NEW = 5
CACHE = ("--hot-key-cache", "yes", "--hot-key-min-reads", 1, "--hot-key-max-age", 3600000)


def uses(server, name, db=0):
    return server.client(db=db).object("freq", name) - NEW


def wait_for_uses(server, name, count, db=0):
    wait_until(lambda: uses(server, name, db) >= count, "%s counts the uses of %s" % (server.name, name))
    assert uses(server, name, db) == count


def wait_for_reports(primary, replica):
    """Returns when the replica has begun to report, and has all keys."""
    primary.run("SET", "probe", 1)
    received, c = primary.info("stats")["replica_uses_received"], replica.connect()
    wait_until(lambda: c.run("GET", "probe") and primary.info("stats")["replica_uses_received"] > received, "the replica reports")


def test_reads_at_replicas_reach_the_primary(sandbox):
    """Also through a chain, by a user with a replica's usual rights, and after a promotion."""
    login = ("--user", "member", "on", ">pw", "+psync", "+replconf", "+ping", "--masteruser", "member", "--masterauth", "pw")
    primary = sandbox.server(*COUNTING, *login, "--repl-ping-replica-period", 1)
    replica = replica_of(sandbox, primary, *COUNTING, *login)
    last = replica_of(sandbox, replica, *login)
    pipeline(primary.connect(), [("MSET", "read", 1, "quiet", 1, "script", 1, "far", 1, "source", 1), ("SELECT", 3), ("SET", "read", 1)])
    wait_for_reports(primary, last)

    primary.run("COPY", "source", "target")
    primary.run("SADD", "sliced", *range(20000))
    wait_until_caught_up(primary, replica)
    replica.run("SINTERCARD", 1, "sliced")
    pipeline(replica.connect(), [("EXISTS", "quiet"), ("CLIENT", "NO-TOUCH", "ON"), ("GET", "quiet"), ("TOUCH", "read")])
    pipeline(replica.connect(), [*[("GET", "read")] * 50, ("EVAL_RO", "return redis.call('GET', 'script')", 0)])
    pipeline(replica.connect(), [("SELECT", 3), ("MGET", "read", "read", "missing")])
    pipeline(last.connect(), [("GET", "far")] * 7)
    wait_for_uses(primary, "far", 7)
    wait_for_uses(primary, "sliced", 1)
    assert [uses(primary, name) for name in ("read", "quiet", "script", "source")] == [51, 0, 1, 1] and uses(primary, "read", 3) == 2

    replica.run("REPLICAOF", "NO", "ONE")
    assert uses(replica, "far") == 7
    wait_for_reports(replica, last)


def test_replicas_report_only_while_reads_decide_on_eviction(sandbox):
    primary = sandbox.server("--maxmemory-policy", "allkeys-lru")
    replica = replica_of(sandbox, primary)
    primary.run("SET", "k", 1)
    primary.run("CONFIG", "SET", "maxmemory", "100mb")
    wait_for_reports(primary, replica)
    primary.connect().run("RESTORE", "idle", 0, primary.connect().run("DUMP", "k"), "IDLETIME", 1000)
    wait_until(lambda: replica.run("GET", "idle"), "the replica has the key")
    wait_until(lambda: primary.client().object("idletime", "idle") < 1000, "the read is a use")

    pings = calls(replica, "ping")
    pipeline(primary.connect(), [("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "repl-ping-replica-period", 1)])
    wait_until(lambda: calls(replica, "ping") > pings, "the primary has told its replica")
    replica.run("CONFIG", "RESETSTAT")
    wait_until(lambda: replica.run("GET", "k") and calls(replica, "ping") > 0, "a second has passed")
    assert replica.info("stats")["replica_uses_sent"] <= 1  # one report may have been on its way


def test_a_damaged_report_does_no_harm(sandbox):
    primary = sandbox.server(*COUNTING)
    primary.run("SET", "k", 1)
    link = primary.connect()
    link.run("REPLCONF", "listening-port", 1)
    link.run("PSYNC", "?", -1)
    wait_until(lambda: primary.info("replication")["slave0"]["state"] != "wait_bgsave", "the snapshot is sent")
    for db, length in ((99999, 1), (1, 1), (0, 2), (0, 0xffffffff), (0, 1)):
        link.send("REPLCONF", "ACK", 0, "USED", struct.pack("<III", db, 0xffffffff, length) + b"k")
    wait_for_uses(primary, "k", 255 - NEW)
    assert primary.info("stats")["replica_uses_received"] == 3


def test_the_second_release_works_as_either_side(sandbox, second_release):
    """It neither reports nor counts."""
    primary = sandbox.server(*COUNTING, "--repl-ping-replica-period", 1)
    old = replica_of(sandbox, primary, program=second_release / "torc-server")
    behind_old, beside_old = replica_of(sandbox, old), replica_of(sandbox, primary)
    wait_for_reports(primary, beside_old)
    wait_until(lambda: behind_old.run("GET", "probe") and behind_old.info("stats")["replica_uses_sent"], "it reports to the old server")
    primary.run("SET", "after", 1)
    wait_until(lambda: behind_old.run("GET", "after"), "the chain works")
    assert [old.info("stats")[name] for name in ("sync_full", "sync_partial_ok", "total_error_replies")] == [1, 0, 0]


def test_the_proxy_passes_on_touch_and_no_touch(sandbox):
    primary = sandbox.server(*COUNTING)
    replica = replica_of(sandbox, primary)
    proxy = shard_proxy(sandbox, primary, [replica])
    wait_for_reports(primary, replica)
    for policy in ("primary", "replicas-first", "fresh"):
        c = proxy.connect()
        pipeline(c, [("CONFIG", "SET", "read-policy", policy), ("MSET", policy, 1, "{%s}2" % policy, 1)])
        wait_until_caught_up(primary, replica)
        assert [c.run("TOUCH", policy), c.run("OBJECT", "FREQ", policy)] == [1, NEW + 1]
        c.run("CLIENT", "NO-TOUCH", "ON")
        before = calls(replica, "get")
        wait_until(lambda c=c, p=policy, b=before: c.run("GET", p) and (p == "primary" or calls(replica, "get") > b), "it is read")
        pipeline(c, [("CLIENT", "NO-TOUCH", "OFF"), ("GET", "{%s}2" % policy)])
        wait_for_uses(primary, "{%s}2" % policy, 1)
        assert uses(primary, policy) == 1


def test_a_read_in_a_pool_counts_at_all_copies(sandbox):
    servers = [sandbox.server(*COUNTING) for _ in range(3)]
    proxy = pool_proxy(sandbox, servers, "--threads", 1)
    c, app = proxy.connect(), proxy.connect()
    names = ["key%d" % i for i in range(600)]
    pipeline(c, [("SELECT", 2), *(("SET", name, 1) for name in (*names, "quiet", "touched", "often")),
                 ("ACL", "SETUSER", "app", "on", ">pw", "+get", "+select", "~none")])
    pipeline(app, [("AUTH", "app", "pw"), ("SELECT", 2)])
    app.send("GET", "quiet")
    assert app.file.readline().startswith(b"-NOPERM")
    pipeline(c, [("TTL", "quiet"), ("CLIENT", "NO-TOUCH", "ON"), ("GET", "quiet"), ("TOUCH", "touched"), ("CLIENT", "NO-TOUCH", "OFF"),
                 *[("GET", "often")] * 9, ("MGET", *names)])
    for server in servers:
        wait_for_uses(server, names[-1], 1, db=2)
        assert [uses(server, name, 2) for name in (names[0], "quiet", "touched", "often")] == [1, 0, 1, 9]
        assert calls(server, "touch") < 10


def test_hits_of_the_hot_key_cache_count_at_the_primary(sandbox):
    """A server that evicts nothing gets no TOUCH."""
    servers = [sandbox.server(*COUNTING), sandbox.server()]
    c = sandbox.proxy("--shard", "a", servers[0].address, "0-8000", "--shard", "b", servers[1].address, "8001-16383", *CACHE).connect()
    c.run("MSET", "b", 1, "a", 1)
    wait_until(lambda: pipeline(c, [("GET", "a"), ("GET", "b")] * 5) and calls(servers[0], "touch"), "the hits are reported")
    assert calls(servers[0], "touch") + calls(servers[0], "get") < 8 < uses(servers[0], "b")
    assert calls(servers[1], "touch") == 0
