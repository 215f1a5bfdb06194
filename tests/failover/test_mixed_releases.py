"""Receipts while this release runs beside 0.5.0, whose receipts cover only workers (docs/internals/receipts.md)."""
import re
import shutil

import pytest
from lib import Counters, Deployment, wait_until
from lib.resp import read_or_error, replies
from lib.scaling import CLUSTER_MODE
from lib.shards import assert_shards_were_crossed, start_shards
from lib.transactions import key_on, send_multi

pytestmark = pytest.mark.fixed_slots

SCRIPT = "return redis.call('INCR', KEYS[1])"
REPLIES = [[b"jobs", b"first"], 1, [1]]  # to the requests of crash_during_requests


def start(sandbox, release, old):
    """One shard with `acks`, in which the processes that `old` names are of `release`."""
    deployment = Deployment(sandbox, {"a": 3}, use_ctl=True, tolerant=True, server_options=[*CLUSTER_MODE, "--appendonly", "yes"])
    for kind, node in zip(("proxy", "primary", "replicas", "replicas"), [deployment.proxy, *deployment.servers]):
        if kind in old:
            node.program = str(release / ("torc-proxy" if kind == "proxy" else "torc-server"))
    deployment.start(replicate=False).set_acks(1, "a")
    return deployment


def crash_during_requests(deployment, have_run):
    """Kills the primary while three workers await replies. Returns what each got, and how often its request has run."""
    proxy, primary = deployment.proxy, deployment.primary("a")
    popper, adder, batcher = workers = [proxy.connect() for _ in range(3)]
    ids = [worker.run("CLIENT", "ID") for worker in workers]
    for worker in workers:
        worker.run("RPUSH", "warm", "job")
        worker.run("BLPOP", "warm", 0)
    popper.run("RPUSH", "jobs", "first", "second", "third")

    def effects(connection):
        return [3 - connection.run("LLEN", "jobs"), *(int(connection.run("GET", key) or 0) for key in ("added", "batched"))]

    with Counters(deployment, prefix="load:") as counters:
        if have_run:  # the primary holds its replies back, while the replicas get the writes
            primary.run("CONFIG", "SET", "min-replicas-ack", 3, "min-replicas-ack-timeout", 60000)
        else:
            primary.run("CLIENT", "PAUSE", 60000, "WRITE")
        popper.send("BLPOP", "jobs", 0)
        adder.send("INCR", "added")
        send_multi(batcher, [["INCR", "batched"]])
        wait_until(lambda: {client["cmd"] for client in proxy.client().client_list() if int(client["id"]) in ids} == {"blpop", "incr", "exec"},
                   "the proxy has the requests")
        for replica in deployment.replicas("a") if have_run else []:
            reader = replica.connect()
            reader.run("READONLY")
            wait_until(lambda reader=reader: effects(reader) == [1, 1, 1], "a replica has the writes")
        primary.kill()
        outcomes = [read_or_error(worker) for worker in workers]
        deployment.wait_for_failover(primary)
        counters.wait_for_progress()
    counters.assert_nothing_lost()
    return outcomes, effects(proxy.connect())


@pytest.mark.parametrize("have_run", [True, False])
@pytest.mark.parametrize("old", ["proxy", "proxy primary", "proxy replicas", "primary", "primary replicas"])
def test_workers_get_their_replies_beside_the_last_release(sandbox, latest_release, old, have_run):
    assert crash_during_requests(start(sandbox, latest_release, old), have_run) == (REPLIES, [1, 1, 1])


@pytest.mark.parametrize("have_run", [True, False])
def test_a_new_proxy_doubles_no_write_if_the_successor_is_old(sandbox, latest_release, have_run):
    outcomes, effects = crash_during_requests(start(sandbox, latest_release, "replicas"), have_run)
    for outcome, reply, count in zip(outcomes, REPLIES, effects):
        assert count == 1 if outcome == reply else re.search("may have happened", str(outcome)) and count == have_run, (outcomes, effects)


def test_a_name_of_the_last_release_outlasts_a_halt(sandbox, latest_release):
    """The long command halts the shared connection, so the proxy queues the other clients' writes again."""
    deployment = start(sandbox, latest_release, "primary replicas")
    proxy, primary = deployment.proxy, deployment.primary("a")
    slow, *adders = [proxy.connect() for _ in range(8)]
    keys = ["count%d" % number for number in range(len(adders))]
    for client in slow, *adders:
        client.run("SET", "warm", 1)
    slow.run("SADD", "{s}1", *range(100000))
    primary.run("CONFIG", "SET", "min-replicas-ack", 3, "min-replicas-ack-timeout", 60000)
    with primary.paused():
        for client, words in [(slow, ("SUNIONSTORE", "{s}2", "{s}1")), *((c, ("INCR", key)) for c, key in zip(adders, keys))]:
            name = client.run("CLIENT", "ID")
            client.send(*words)
            wait_until(lambda name=name, words=words: words[0].lower() in proxy.run("CLIENT", "LIST", "ID", name), "the proxy has it")
    for replica in deployment.replicas("a"):
        reader = replica.connect()
        reader.run("READONLY")
        wait_until(lambda reader=reader: all(reader.run("GET", key) for key in keys), "a replica has the writes")
    primary.kill()
    assert [read_or_error(client) for client in adders] == [1] * len(adders)


@pytest.mark.parametrize("reader", ["latest_release", "redis7", "redis8"])
def test_other_servers_ignore_the_receipts_in_streams_and_files(sandbox, request, reader):
    def write():
        """Adds 100 to the counter, and 20 to the list."""
        commands = [("INCR", count), ("SETNX", count, 0), ("RPUSH", jobs, 1, 2), ("BLPOP", jobs, 0), ("PUBLISH", "news", "text"),
                    ("EVAL", SCRIPT, 1, count), ("MULTI",), ("INCR", count), ("INCR", count), ("EXEC",)]
        assert not [reply for reply in replies(client, commands * 20) if isinstance(reply, str)]
        for _ in range(20):
            send_multi(client, [["INCR", count], ["INCR", elsewhere]])
            assert len(client.read()) == 2

    def contents(server):
        return server.client().get(count), server.client().llen(jobs), server.client().dbsize()

    def assert_loads(name, *options):
        other = sandbox.server(*options, program=program, start=False)
        (shutil.copytree if options else shutil.copy)(primary.folder / name, other.folder / name)
        assert any(b"torc-run" in path.read_bytes() for path in other.folder.rglob("*") if path.is_file())
        assert contents(other.start()) == contents(primary)
        assert "critical" not in other.log().lower()
        other.stop()

    found = request.getfixturevalue(reader)
    program = found / "torc-server" if reader == "latest_release" else found.server
    deployment = start_shards(sandbox, 2, ["--appendonly", "yes", "--appendfsync", "always"])
    primary, client, subscriber = deployment.primary("shard0"), deployment.proxy.connect(), deployment.proxy.connect()
    count, jobs, elsewhere = key_on(deployment, "shard0"), key_on(deployment, "shard0", "jobs"), key_on(deployment, "shard1")
    subscriber.run("SUBSCRIBE", "news")
    write()
    assert_loads("appendonlydir", "--appendonly", "yes")
    primary.client().save()
    assert_loads("dump.rdb")
    for has_preamble in "yes", "no":
        primary.run("CONFIG", "SET", "aof-use-rdb-preamble", has_preamble)
        primary.client().bgrewriteaof()
        wait_until(lambda: not any(map(primary.info("persistence").get, ("aof_rewrite_in_progress", "aof_rewrite_scheduled"))),
                   "the rewrite has ended")
        write()
        assert_loads("appendonlydir", "--appendonly", "yes")

    follower = sandbox.server(program=program)
    follower.follow(primary)
    write()
    wait_until(lambda: contents(follower)[:2] == (b"400", 80), "the replica has all writes")
    assert contents(follower) == contents(primary) and primary.info("stats")["sync_full"] == 1
    assert follower.info("commandstats")["cmdstat_ping"]["calls"] > 20 and follower.info("stats")["unexpected_error_replies"] == 0
    assert_shards_were_crossed(deployment)
