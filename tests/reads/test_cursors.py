"""A scan through the proxy returns every element, whichever servers could answer it."""
import pytest

from lib import wait_until
from lib.proxy_clients import pipeline
from lib.readers import calls, pool_proxy, replica_of, shard_proxy
from lib.repair import wait_until_caught_up

ITEMS = {b"item%d" % i for i in range(600)}
SCANS = ("HSCAN", "SSCAN", "ZSCAN")


def fill(c):
    """Each scan has a key of its name."""
    pipeline(c, [("HSET", "HSCAN", *(word for item in ITEMS for word in (item, 1))), ("SADD", "SSCAN", *ITEMS),
                 ("ZADD", "ZSCAN", *(word for item in ITEMS for word in (1, item)))])


def step(c, scan, cursor, count=50):
    cursor, found = c.run(scan, *([] if scan == "SCAN" else [scan]), cursor, "COUNT", count)
    assert int(cursor) < 1 << 53
    return cursor, found if scan in ("SCAN", "SSCAN") else found[::2]


def rest(c, scan, cursor=0):
    found = []
    while cursor != b"0":
        cursor, more = step(c, scan, cursor)
        found += more
    return found


def test_no_read_policy_spreads_a_scan(sandbox):
    primary = sandbox.server()
    fill(primary.connect())
    proxy = shard_proxy(sandbox, primary, [replica_of(sandbox, primary) for _ in range(2)])
    for policy in ("primary", "replicas-first", "round-robin", "weighted", "least-outstanding", "client-address", "nearest", "fresh"):
        c = proxy.connect()
        pipeline(c, [("CONFIG", "SET", "read-policy", policy), ("READONLY",)])
        for scan in SCANS:
            assert sorted(rest(c, scan)) == sorted(ITEMS), policy


def scan_across_servers(sandbox, program=None):
    """The second proxy has the first one's replica as its primary, as after a failover."""
    primary = sandbox.server(program=program)
    replica = replica_of(sandbox, primary, program=program)
    before, after = (shard_proxy(sandbox, server, []).connect() for server in (primary, replica))
    fill(before)
    before.run("MSET", *(word for item in ITEMS for word in (item, 1)))
    wait_until_caught_up(primary, replica)
    for scan in (*SCANS, "SCAN"):
        cursor, found = step(before, scan, 0, 300)
        assert set(found + rest(after, scan, cursor)) >= ITEMS, scan
    cursor, found = step(before, "SSCAN", 0, 300)
    cursor, more = pipeline(before, [("MULTI",), ("SSCAN", "SSCAN", cursor), ("EXEC",)])[-1][0]
    assert sorted(found + more + rest(before, "SSCAN", cursor)) == sorted(ITEMS)


def test_a_scan_begins_again_at_another_primary(sandbox):
    scan_across_servers(sandbox)


def test_other_servers_take_the_cursors_too(sandbox, peer):
    scan_across_servers(sandbox, peer.server)


@pytest.mark.parametrize("quorum", [1, 2])
def test_a_scan_in_a_pool_uses_one_copy_at_a_time(sandbox, quorum):
    servers = [sandbox.server() for _ in range(3)]
    proxy = pool_proxy(sandbox, servers, "--pool-read-quorum", quorum, "--health-check-interval", 50)
    c = proxy.connect()
    fill(c)
    assert sorted(rest(c, "HSCAN")) == sorted(ITEMS)
    first, = (server for server in servers if calls(server, "hscan"))

    cursor, found = step(c, "HSCAN", 0, 300)
    first.kill()
    wait_until(lambda: proxy.info("pool")["pool_servers_in"] == 2, "the server is ejected")
    assert set(found + rest(c, "HSCAN", cursor)) == ITEMS
