"""Reads of time series within the working memory, and what they mean for eviction."""
import concurrent.futures

import pytest

from lib import wait_until
from lib.resp import replies
from lib.series import answer
from lib.shards import start_shards

FILL = "for i = 1, ARGV[1] do redis.call('TS.ADD', KEYS[1], i, 1, 'LABELS', 'all', 'yes') end"
QUERY = "TS.MRANGE", "-", "+", "FILTER", "all=yes"


@pytest.mark.parametrize("shards", [0, 1], ids=["server", "proxy"])
def test_groups_fit_where_their_samples_do_not(sandbox, shards):
    """The samples take 6 MB. The readers together need more than the budget, so they wait for each other."""
    deployment = start_shards(sandbox, shards) if shards else None
    server = deployment.servers[0] if deployment else sandbox.server()
    connection, *readers = [(deployment.proxy if deployment else server).connect() for _ in range(13)]
    replies(connection, [("EVAL", FILL, 1, "{a}", 2000), *(("COPY", "{a}", f"{{a}}{n}") for n in range(199)),
                         ("TS.ADD", "gap", 0, 1, "LABELS", "gap", "yes"), ("TS.ADD", "gap", 200000, 1)])
    server.run("CONFIG", "SET", "working-memory", "1mb")
    for reader in readers:
        reader.send(*QUERY, "GROUPBY", "all", "REDUCE", "sum")
    for reader in readers:
        assert reader.read() == [[b"all=yes", [], [[time, b"200"] for time in range(1, 2001)]]]
    empty = "-", "+", "AGGREGATION", "max", 1, "EMPTY"
    for command in QUERY, ("TS.MRANGE", *empty, "FILTER", "gap=yes"):
        assert "working memory" in answer(connection, command)
    assert "working memory" in str(replies(connection, [("MULTI",), QUERY, ("EXEC",)]))
    wait_until(lambda: server.info("memory")["working_memory_bytes"] == 0, "all is released")
    assert server.info("memory")["working_memory_peak_bytes"] < 2 << 20


def test_queries_that_barely_fit_alone_succeed_together(sandbox):
    server, query = sandbox.server(), ("TS.MGET", "FILTER", "all=yes")
    connection, *readers = [server.connect() for _ in range(5)]
    connection.run("EVAL", "for i = 1, 6000 do redis.call('TS.CREATE', string.rep('s', 500) .. i, 'LABELS', 'all', 'yes') end", 0)
    expected = connection.run(*query)
    server.run("CONFIG", "SET", "working-memory", server.info("memory")["working_memory_peak_bytes"] + 700_000)
    with server.paused():
        for reader in readers:
            reader.send(*query)
    with concurrent.futures.ThreadPoolExecutor(len(readers)) as pool:
        assert all(pool.map(lambda reader: reader.read() == expected, readers))


def test_reads_by_label_are_uses(sandbox):
    run = sandbox.server("--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", 0, "--lfu-decay-time", 0).connect().run
    run("EVAL", FILL, 1, "a", 1)
    for command, uses in ((QUERY, 1), (("TS.MGET", *QUERY[3:]), 1), (("TS.QUERYINDEX", "all=yes"), 0), (("CLIENT", "NO-TOUCH", "on"), 0),
                          (QUERY, 0)):
        before = run("OBJECT", "FREQ", "a")
        run(*command)
        assert run("OBJECT", "FREQ", "a") == before + uses, command


def test_limited_server_builds_the_index_before_any_query(sandbox):
    """The keys take 2 MB, and their index more than 10 MB."""
    def expect_index(node, db=0):
        wait_until(lambda: node.info("memory")["used_memory"] > empty + 12_000_000, "the index is built")
        assert replies(node.connect(), [("SELECT", db), ("TS.QUERYINDEX", "a=7")])[1] == [b"7".rjust(2000)]

    server, replica = sandbox.server("--repl-diskless-sync-delay", 0), sandbox.server("--maxmemory", "100mb")
    empty = server.info("memory")["used_memory"]
    fill = [("TS.CREATE", str(n).rjust(2000), "LABELS", *(word for name in "abcdef" for word in (name, n))) for n in range(1000)]
    replies(server.connect(), [*fill, ("CONFIG", "SET", "maxmemory", "100mb")])
    expect_index(server)
    replica.follow(server)
    expect_index(replica)
    replica.run("SAVE")
    replica.stop()
    replica.start()
    expect_index(replica)
    server.run("FLUSHALL")
    wait_until(lambda: server.info("memory")["used_memory"] < empty + 6_000_000, "the index is freed")
    replies(server.connect(), [("SELECT", 3), *fill])
    expect_index(server, 3)
