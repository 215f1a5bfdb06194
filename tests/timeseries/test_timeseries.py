"""Time series with rules and labels, where they meet files, replicas, users and shards."""
import concurrent.futures

import pytest

from lib import ReplyError, wait_until
from lib.scaling import new_shard
from lib.series import Workload, answer, contents
from lib.shards import start_shards


def run_on_all(connections, commands):
    for command in commands:
        assert len({answer(connection, command) for connection in connections}) == 1, command


@pytest.mark.quick
def test_destinations_equal_the_aggregates_of_their_sources(sandbox, rng):
    """After late samples and deletions too. A twa also depends on its neighbours, whose changes it does not follow."""
    connection, workload = sandbox.server().connect(), Workload(rng)
    run_on_all([connection], workload.setup() + [workload.write() for _ in range(1500)])
    for key, kind in workload.destinations.items():
        if kind not in ("twa", "countnan"):
            expected = connection.run("TS.RANGE", key.split(":")[0], "-", "+", "ALIGN", 7, "AGGREGATION", kind, 150)
            assert len(expected) > 20 and connection.run("TS.RANGE", key, "-", "+", "LATEST") == expected


@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_replica_and_restart_with_other_defaults_have_the_same_series(sandbox, rng, preamble):
    primary = sandbox.server("--appendonly", "yes", "--aof-use-rdb-preamble", preamble, "--repl-diskless-sync-delay", 0)
    replica, connection, workload = sandbox.server("--ts-retention-policy", 1), primary.connect(), Workload(rng)
    run_on_all([connection], workload.setup() + [workload.write() for _ in range(500)])
    connection.run("BGREWRITEAOF")
    replica.follow(primary)
    connection.run("CONFIG", "SET", "ts-compaction-policy", "sum:2m:0")
    run_on_all([connection], [command for _ in range(300) for command in (workload.write(), ("TS.INCRBY", "hits", 1, "LABELS", "all", "yes"))])
    assert connection.run("WAIT", 1, 0) == 1
    expected = contents(primary), connection.run("DEBUG", "DIGEST")
    primary.restart()
    for server in (primary, replica):
        assert (contents(server), server.connect().run("DEBUG", "DIGEST")) == expected


def test_shards_answer_as_one_server_while_slots_move(sandbox, rng):
    """Then a backup brings the rules to another deployment."""
    single, deployment, workload = sandbox.server(), start_shards(sandbox, 2), Workload(rng)
    connections = [single.connect(), deployment.proxy.connect()]
    run_on_all(connections, workload.setup())
    for order in (("add-shard", new_shard(deployment, "added")), ("remove-shard", "shard0")):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            moving = pool.submit(deployment.order, *order)
            while not moving.done():
                run_on_all(connections, [workload.write(), workload.read(), ("MULTI",), workload.write(), workload.write(), ("EXEC",)])
        moving.result()
    assert contents(deployment.proxy) == contents(single)

    other = start_shards(sandbox, 3)
    deployment.order("backup", sandbox.folder / "backup")
    other.order("restore", sandbox.folder / "backup")
    run_on_all([connections[0], other.proxy.connect()], [workload.write() for _ in range(200)])
    assert contents(other.proxy) == contents(single)


def test_rule_between_slots_is_refused_with_the_pin_that_helps(sandbox):
    deployment = start_shards(sandbox, 3)
    proxy, rule = deployment.proxy.connect(), ("TS.CREATERULE", "cpu:raw", "cpu:max", "AGGREGATION", "max", 10)
    for key in rule[1:3]:
        proxy.run("TS.CREATE", key)
    assert "torc-ctl pin 'cpu:*'" in answer(proxy, rule)
    deployment.order("pin", "cpu:*")
    proxy.run(*rule)
    for name in "abc":
        assert "in one slot" in answer(proxy, ("RENAME", "cpu:max", name))
    script = "redis.call('TS.INCRBY', KEYS[1], 1, 'TIMESTAMP', ARGV[1]) return redis.call('MSET', 'a', 1, 'b', 1, 'c', 1)"
    for time in (1, 11, 21):
        proxy.run("EVAL", script, 1, "cpu:raw", time)
    assert proxy.run("TS.RANGE", "cpu:max", "-", "+") == [[0, b"1"], [10, b"2"]]
    assert "only one of several shards" in answer(proxy, ("EVAL", "return redis.call('TS.QUERYINDEX', 'a=b')", 0))


@pytest.mark.parametrize("count", [0, 2], ids=["server", "shards"])
def test_user_finds_only_readable_series(sandbox, count):
    connection = (start_shards(sandbox, count).proxy if count else sandbox.server()).connect()
    for key in ("mine", "other"):
        connection.run("TS.ADD", key, 1, 1, "LABELS", "all", "yes", "name", key)
    connection.run("ACL", "SETUSER", "reader", "on", ">secret", "~mine", "+@timeseries")
    connection.run("AUTH", "reader", "secret")
    assert connection.run("TS.QUERYINDEX", "all=yes") == [b"mine"]
    assert connection.run("TS.MGET", "FILTER", "name=mine") == [[b"mine", [], [1, b"1"]]]
    with pytest.raises(ReplyError, match="NOPERM"):
        connection.run("TS.MRANGE", "-", "+", "FILTER", "all=yes")


def test_index_of_many_series_is_built_in_slices_and_freed_with_them(sandbox):
    server = sandbox.server()
    connection, empty = server.connect(), server.info("memory")["used_memory"]
    connection.run("EVAL", "for i = 1, 30000 do redis.call('TS.ADD', 's' .. i, i % 3, 1, 'LABELS', 'all', 'yes', 'n', i) end", 0)
    assert connection.run("TS.MRANGE", 1, 1, "FILTER", "all=yes", "GROUPBY", "all", "REDUCE", "sum") == [[b"all=yes", [], [[1, b"10000"]]]]
    connection.run("EVAL", "for i = 2, 30000 do redis.call('PEXPIRE', 's' .. i, 1) end", 0)
    wait_until(lambda: server.info("memory")["used_memory"] < empty + 1_000_000, "the index is freed")
    assert connection.run("TS.QUERYINDEX", "all=yes") == [b"s1"]
