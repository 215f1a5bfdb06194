"""The proxy says why a client waits, and makes none wait without a reason (docs/internals/waiting.md)."""
import re
import select
import time

import pytest
from lib import Deployment, wait_until
from lib.resp import encode, read_or_error
from lib.scaling import CLUSTER_MODE
from lib.transactions import count, key_on, send_multi

pytestmark = pytest.mark.fixed_slots


def start(sandbox, groups=None):
    """The proxy's only thread has a connection to each shard."""
    deployment = Deployment(sandbox, groups or dict.fromkeys("abc", 1), use_ctl=True, server_options=CLUSTER_MODE,
                            proxy_options=["--threads", 1]).start(replicate=False)
    deployment.proxy.run("DBSIZE")
    return deployment


def send(deployment, *commands):
    connection = deployment.proxy.connect()
    connection.id = connection.run("CLIENT", "ID")
    connection.socket.sendall(b"".join(map(encode, commands)))
    return connection


def waits_of(deployment, connection):
    return " ".join(re.findall(r" (wait(?:-shard)?=\S+)", deployment.proxy.connect().run("CLIENT", "LIST", "ID", connection.id).decode()))


def test_an_operator_sees_why_a_client_waits(sandbox):
    deployment = start(sandbox)
    job, other = key_on(deployment, "b", "rq"), key_on(deployment, "a", "rq")
    with deployment.primary("b").paused():
        client = send(deployment, ["SET", job, 1], ["DEL", other], ["DBSIZE"])
        wait_until(lambda: waits_of(deployment, client) == "wait=reply,signal,order wait-shard=b", "the pipeline waits")
        deployment.primary("b").kill()
    wait_until(lambda: re.fullmatch(r"wait=signal,inquiry\S* wait-shard=b", waits_of(deployment, client)), "the reply is lost")
    late = send(deployment, ["GET", job])
    wait_until(lambda: waits_of(deployment, late) == "wait=shard wait-shard=b", "the read waits for the shard")
    assert deployment.proxy.info("clients")["waiting_for_shard"] == "clients=1"
    assert waits_of(deployment, send(deployment)) == ""
    assert b"wait" not in deployment.proxy.connect().run("CLIENT", "INFO")


def test_a_bystander_is_found_behind_large_jobs(sandbox):
    deployment = start(sandbox)
    queue, session = key_on(deployment, "b"), key_on(deployment, "a")
    deployment.primary("b").kill()
    for _ in range(2):
        assert read_or_error(send(deployment, ["GET", queue])).startswith("CLUSTERDOWN")
    job = ["EVAL", "return redis.call('RPUSH', KEYS[1] .. '', ARGV[1])", 1, queue, "x" * 100000]
    client = send(deployment, job, job, job)
    time.sleep(0.5)  # so that the read is no part of their pipeline
    client.send("GET", session)
    began = time.monotonic()
    assert all(read_or_error(client).startswith(("CLUSTERDOWN", "ERR shard")) for _ in range(3))
    assert client.read() is None and time.monotonic() - began < 4


def test_a_script_with_an_undeclared_key_holds_up_no_healthy_shard(sandbox):
    deployment = start(sandbox)
    hidden, session = key_on(deployment, "b"), key_on(deployment, "c")
    script = "return redis.call('INCR', ARGV[1])"
    victim = deployment.primary("b")
    victim.kill()
    for _ in range(2):
        assert read_or_error(send(deployment, ["GET", hidden])).startswith("CLUSTERDOWN")
    job = key_on(deployment, "a", "rq")
    worker, client = send(deployment, ["EVAL", script, 1, job, hidden]), send(deployment, ["EVAL", script, 1, session, hidden])
    time.sleep(0.5)  # so that the read is no part of a pipeline
    client.send("GET", session)
    began = time.monotonic()
    assert read_or_error(client).startswith("CLUSTERDOWN")
    assert client.read() is None and time.monotonic() - began < 4
    wait_until(lambda: waits_of(deployment, worker).endswith("wait-shard=b"), "the worker waits for the shard of its undeclared key")
    victim.start()
    assert worker.read() == 1


def test_a_long_hold_does_not_count_against_a_redirect(sandbox):
    deployment = start(sandbox)
    key = key_on(deployment, "a")
    deployment.primary("a").run("CLIENT", "PAUSE", 7000, "WRITE")  # longer than request-timeout
    plain, queued = send(deployment, ["INCR", key]), send(deployment, ["MULTI"], ["INCR", "{%s}:other" % key], ["EXEC"])
    status, output = deployment.ctl("--yes", "move", "b", "--slot-of", key)
    assert status == 0, output
    assert plain.read() == 1
    assert [queued.read() for _ in range(3)][-1] == [1]


def test_config_get_hides_no_outage(sandbox):
    deployment = start(sandbox, {"a": 1})
    deployment.primary("a").kill()
    assert read_or_error(send(deployment, ["CONFIG", "GET", "maxmemory-policy"])).startswith(("CLUSTERDOWN", "ERR shard"))
    assert send(deployment, ["CONFIG", "GET", "request-time*"]).read() == [b"request-timeout", b"0"]


def test_a_pipeline_in_one_piece_waits_for_a_lost_shard(sandbox):
    """It does not matter that its client once sent a command behind a slow one."""
    deployment = start(sandbox)
    queue, other = key_on(deployment, "b"), key_on(deployment, "a")
    victim = deployment.primary("b")
    with victim.paused():
        client = send(deployment, ["GET", queue])
        time.sleep(0.5)  # so that the next read is no part of a pipeline
        client.send("GET", other)
        wait_until(lambda: "cmdstat_get" in deployment.primary("a").info("commandstats"), "the second read has run")
    assert [client.read(), client.read(), client.run("GET", other)] == [None] * 3
    victim.kill()
    for _ in range(2):
        assert read_or_error(send(deployment, ["GET", queue])).startswith("CLUSTERDOWN")
    client.socket.sendall(encode(["RPUSH", queue, 1]) + encode(["SADD", other, 1]))
    victim.start()
    assert [client.read(), client.read()] == [1, 1]


def test_a_pipeline_that_has_outlasted_an_outage_runs_after_its_client_has_closed(sandbox):
    deployment = start(sandbox)
    first, counter, queue = (key_on(deployment, group, "rq") for group in "bac")
    victim = deployment.primary("b")
    victim.kill()
    client = send(deployment, ["GET", first], ["BLPOP", queue, 0.5], ["INCR", counter], ["DBSIZE"], ["INCR", counter])
    wait_until(lambda: "shard" in waits_of(deployment, client), "the pipeline has met the outage")
    victim.start()
    assert client.read() is None
    with deployment.primary("a").paused():
        assert client.read() is None
        client.socket.shutdown(1)
        assert not select.select([client.socket], [], [], 0.1)[0]
    assert [client.read(), client.read() > 0, client.read()] == [1, True, 2]


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_a_coordinator_locks_nothing_while_a_participant_fails(sandbox, fault):
    """This proxy checks no health, so it makes attempts."""
    deployment = start(sandbox)
    deployment.proxy.run("CONFIG", "SET", "health-check-interval", 0)
    commands, coordinator = [["INCR", key_on(deployment, group)] for group in "abc"], deployment.primary("c")
    first, second = deployment.proxy.connect(), deployment.proxy.connect()
    send_multi(first, commands)
    assert first.read() == [1, 1, 1]
    getattr(deployment.primary("b"), fault)()
    for client in first, second:
        batches = count(coordinator, "transaction_batches")
        send_multi(client, commands)
        assert read_or_error(client).startswith(("CLUSTERDOWN", "TRYAGAIN"))
    assert count(coordinator, "transaction_batches") == batches
    (deployment.primary("b").resume if fault == "pause" else deployment.primary("b").start)()
    wait_until(lambda: send_multi(first, commands) or isinstance(read_or_error(first), list), "a transaction succeeds")


def test_a_coordinator_goes_on_asking_a_busy_participant(sandbox):
    """Otherwise a transaction would miss the participant's next turn, and its time could run out."""
    deployment = start(sandbox)
    coordinator, first, second = deployment.primary("c"), deployment.proxy.connect(), deployment.proxy.connect()
    commands = {client: [["INCR", key_on(deployment, group, str(n))] for group in "abc"] for n, client in enumerate((first, second))}
    with deployment.primary("b").paused():
        send_multi(first, commands[first])
        time.sleep(0.6)  # the length of a slow command
        batches = count(coordinator, "transaction_batches")
        send_multi(second, commands[second])
        wait_until(lambda: count(coordinator, "transaction_batches") > batches, "the second transaction has begun", timeout_s=3)
    assert [first.read(), second.read()] == [[1, 1, 1]] * 2


def test_a_transaction_that_only_reads_waits_for_no_other_key(sandbox):
    deployment = start(sandbox)
    written, read = key_on(deployment, "a"), key_on(deployment, "b")
    with deployment.primary("a").paused():
        send(deployment, ["SET", written, 1], ["MULTI"], ["PTTL", read], ["EXEC"])
        wait_until(lambda: "cmdstat_pttl" in deployment.primary("b").info("commandstats"), "the transaction has run", timeout_s=3)


def test_a_reading_transaction_that_times_out_calls_no_shard_down(sandbox):
    deployment = start(sandbox, {"a": 1})
    deployment.proxy.run("CONFIG", "SET", "request-timeout", 500)
    client = deployment.proxy.connect()
    send_multi(client, [["GET", "key"]])
    assert client.read() == [None]
    with deployment.primary("a").paused():
        send_multi(client, [["GET", "key"]])
        assert "did not reply" in read_or_error(client)


def test_scripts_that_publish_are_pipelined_on_one_shard(sandbox):
    deployment = start(sandbox, {"a": 2})
    script = "redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'news', 1)"
    with deployment.primary("a").paused():
        client = send(deployment, *(["EVAL", script, 1, n] for n in range(10)))
        assert wait_until(lambda: waits_of(deployment, client), "the proxy has the pipeline") == "wait=reply wait-shard=a"
