"""Failovers and timeouts, and clients without the proxy."""
import contextlib
import pathlib
import re
import socket
import subprocess
import threading
import time

import pytest
import redis.cluster
from failover.test_once_across import hold, wait_until_all_count
from known.problem import expect, problem
from known.setups import ONE, TWO, has_input, reply, second_proxy, send, send_until_answered_or_held, start
from lib import TIMEOUT_S, Deployment, javascript, wait_until
from lib.datasets import wait_for_output
from lib.imports import type_line
from lib.moves import slot_of, start_move, wait_for_plan
from lib.network import ADDRESS, run
from lib.repair import wait_until_caught_up
from lib.resp import read_or_error, replies
from lib.scaling import CLUSTER_MODE, stored_keys
from lib.transactions import multi, send_multi, wait_until_settled
from proxy.test_signals import abandon, stalled

pytestmark = pytest.mark.fixed_slots
SESSION = ONE + "session"


@problem("While one shard stalls")
def test_a_closed_client_blocks_no_key_of_a_healthy_shard(sandbox):
    deployment = start(sandbox)
    with stalled(deployment.primary("two")):
        abandon(deployment.proxy, [("SET", TWO, 1), ("DEL", SESSION)])
        expect(has_input(send_until_answered_or_held(deployment.proxy, "GET", SESSION)), right=True, known=False)


def session_after_a_retry(deployment, writes, proxy):
    """A client gives up on a deletion behind these writes for a stalled shard, and logs in again at `proxy`."""
    with stalled(deployment.primary("two")):
        abandon(deployment.proxy, [*writes, ("DEL", SESSION)])
        retry = send_until_answered_or_held(proxy, "SET", SESSION, "new")
    assert retry.read() == b"OK"
    observer = deployment.proxy.connect()
    wait_until(lambda: not re.search(b"cmd=(incr|del) ", observer.run("CLIENT", "LIST")), "the proxy has ended the closed client")
    return observer.run("GET", SESSION)


@problem("If a client times out and retries at another proxy")
def test_an_abandoned_write_does_not_undo_a_retry_at_another_proxy(sandbox):
    deployment = start(sandbox)
    expect(session_after_a_retry(deployment, [("INCR", TWO)], second_proxy(deployment)), right=b"new", known=None)


@problem("An abandoned write can also run after a retry at the same proxy")
def test_a_long_abandoned_pipeline_does_not_undo_a_retry(sandbox):
    deployment = start(sandbox)
    expect(session_after_a_retry(deployment, [("INCR", TWO)] * 5000, deployment.proxy), right=b"new", known=None)


@problem("Without `acks`, one shard's part of a transaction")
def test_a_finished_transaction_that_its_coordinator_loses_is_not_repeated(sandbox):
    """The coordinator starts again from a file that lacks the transaction, as after a power cut."""
    deployment = start(sandbox, server_options=("--appendonly", "yes"), proxy_options=("--request-timeout", 60000))
    coordinator, client = deployment.primary("two"), deployment.proxy.connect()
    increments = [("INCR", ONE), ("INCR", TWO)]
    assert multi(client, *increments) == [1, 1]
    wait_until_settled(deployment)
    other = second_proxy(deployment, "--request-timeout", 60000).connect()
    (file,) = coordinator.folder.rglob("*.incr.aof")
    synced, release = file.read_bytes(), hold(coordinator)
    send_multi(client, increments)
    wait_until_all_count([coordinator], "transaction_commit_records", 1)
    with stalled(deployment.proxy):
        for connection in coordinator.client().client_list():
            if connection["lib-name"] == "torc-proxy":
                coordinator.run("CLIENT", "KILL", "ID", connection["id"])
        release()
        wait_until_settled(deployment)
        multi(other, ("INCR", ONE + "other"), ("INCR", TWO + "other"))  # lets the participant forget the first
        wait_until_settled(deployment)
        coordinator.kill()
        file.write_bytes(synced)
        deployment.recover()
    read_or_error(client)
    expect(client.run("GET", ONE), right=b"2", known=b"3")


@problem("Without `acks`, two failovers of one shard")
def test_a_promoted_replica_that_has_missed_a_move_drops_its_keys(sandbox):
    deployment = start(sandbox, members=3)
    first, (second, absent) = deployment.primary("two"), deployment.replicas("two")
    deployment.proxy.run("SET", TWO, 1)
    for replica in second, absent:
        wait_until_caught_up(first, replica)
    deployment.set_down_after(1000, "two")
    absent.run("CONFIG", "SET", "replica-priority", 0, "masteruser", "unknown", "masterauth", "wrong")
    absent.run("CLIENT", "KILL", "TYPE", "master")
    second.run("CLIENT", "PAUSE", 60000, "WRITE")
    start_move(deployment, "one", str(slot_of(TWO)))
    wait_until(lambda: stored_keys(first) == 0, "the move waits for a replica to drop the key")
    first.kill()
    second.run("CLIENT", "UNPAUSE")
    deployment.wait_for_failover(first)
    wait_for_plan(deployment)
    absent.run("CONFIG", "SET", "replica-priority", 100)  # it must not win the first election
    start_move(deployment, "one", str(slot_of(TWO) + 1))  # the record knows only the latest move
    wait_for_plan(deployment)
    second.kill()
    wait_until(lambda: deployment.sentinel().sentinel_master("two")["is_sdown"], "the sentinel has noticed")
    deployment.order("failover", "two", "--force")
    wait_until(lambda: absent.info("replication")["role"] == "master", "the last member is the primary")
    deadline_s = time.monotonic() + 3
    wait_until(lambda: stored_keys(absent) == 0 or time.monotonic() > deadline_s, "it has had time to drop the key")
    expect(stored_keys(absent), right=0, known=1)


@problem("Right after a failover, even a planned one")
def test_a_transaction_writes_the_first_document_right_after_a_failover(sandbox):
    """The former primary stays away, which keeps the moment after the failover from passing."""
    deployment = start(sandbox, members=2)
    old = deployment.primary("one")
    wait_until_caught_up(old, deployment.replicas("one")[0])
    deployment.set_down_after(1000, "one")
    old.kill()
    deployment.wait_for_failover(old)
    seen = replies(deployment.proxy.connect(), [("MULTI",), ("JSON.SET", ONE, "$", "{}"), ("INCR", TWO), ("EXEC",)])[-1]
    expect(seen, right=[b"OK", 1], known="UPGRADE")


class LateLink:
    """A relay to a server. It breaks the connection that carries `marker`, and delivers that request only in deliver()."""

    def __init__(self, sandbox, server, marker):
        self.server, self.marker, self.late = server, marker, None
        self.listener = socket.create_server((server.host, sandbox.port()))
        self.address = "%s:%d" % self.listener.getsockname()
        sandbox.on_close(self.listener.close)
        sandbox.on_close(self.listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                ends = self.listener.accept()[0], socket.create_connection((self.server.host, self.server.port))
                for pair in ends, ends[::-1]:
                    threading.Thread(target=self.forward, args=pair, daemon=True).start()

    def forward(self, source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if self.marker in data and not self.late:
                    self.late = source, target, data
                    return
                target.sendall(data)

    def cut(self):
        self.late[0].shutdown(socket.SHUT_RDWR)

    def deliver(self):
        """Returns when the server has closed that connection."""
        _, target, data = self.late
        address = "%s:%d" % target.getsockname()
        with contextlib.suppress(OSError):
            target.sendall(data)
            target.shutdown(socket.SHUT_WR)
        wait_until(lambda: all(client["addr"] != address for client in self.server.client().client_list()), "the server has read it")


@problem("Later commands can overtake a timed-out write")
def test_a_write_on_a_broken_connection_does_not_undo_a_later_one(sandbox):
    server = sandbox.server()
    link = LateLink(sandbox, server, b"first value")
    client = sandbox.proxy("--shard", "one", link.address, "0-16383", "--threads", 1, "--request-timeout", 1000).connect()
    assert "did not reply" in replies(client, [("SET", "key", "first value")])[0]
    link.cut()
    wait_until(lambda: replies(client, [("SET", "key", "second value")]) == [b"OK"], "the proxy has a new connection")
    link.deliver()
    expect(client.run("GET", "key"), right=b"second value", known=b"first value")


@problem("If a proxy crashes, an unanswered write can be missing")
def test_a_crash_of_the_proxy_leaves_no_gap_in_a_pipeline(sandbox):
    """The row "Crash" of tests/beside/known.txt."""
    deployment = start(sandbox, server_options=["--appendonly", "yes"])
    one, two = deployment.primary("one"), deployment.primary("two")
    two.kill()
    client = send(deployment.proxy, ("SET", TWO + "first", 1), ("SET", ONE + "second", 1))
    wait_until(lambda: one.run("EXISTS", ONE + "second"), "the later write has run")
    assert not has_input(client)
    deployment.proxy.restart()
    two.start()
    deployment.wait_until_healthy()
    expect(deployment.proxy.run("EXISTS", TWO + "first"), right=1, known=0)


def lost_read_before_a_write(sandbox, network, written):
    """The primary's machine sends nothing to the proxy for a moment, and then crashes. Returns the reply to a read of SESSION, which
    the primary had sent before its client wrote another key."""
    machines, hub = network.add_machines(3), ADDRESS % 254
    run("ip", "route", "add", machines[0].address, "dev", "hub", "rto_min", "60s")  # the proxy keeps sending without acknowledgements
    deployment = Deployment(sandbox, {"one": 3}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE, machines=machines)
    deployment.start(replicate=False).set_acks(1, "one")
    primary, client = deployment.primary("one"), deployment.proxy.connect()
    client.run("SET", SESSION, "value")
    with primary.machine.entered():
        observer = primary.connect()
    observer.run("CONFIG", "RESETSTAT")
    primary.machine.ip("route", "add", "blackhole", hub)
    client.send("GET", SESSION)
    wait_until(lambda: b"cmdstat_get:" in observer.run("INFO", "commandstats"), "the primary has answered the read")
    client.send("INCR", written)
    wait_until(lambda: observer.run("GET", written) == b"1", "the write has run")
    assert observer.run("SET", "barrier", 1) == b"OK"  # so a replica has that write too
    primary.machine.power_off()
    deployment.sentinel().execute_command("SENTINEL", "SET", "one", "down-after-milliseconds", 1000)
    seen = read_or_error(client)
    assert client.read() == 1 and client.run("GET", written) == b"1"
    return "did not reply" if "did not reply" in str(seen) else seen


def test_a_lost_read_is_repeated_after_a_write_to_another_slot(sandbox, network):
    """The control of the next test."""
    assert lost_read_before_a_write(sandbox, network, TWO + "count") == b"value"


@problem("If a reply is lost in a crash")
def test_a_lost_read_is_repeated_after_a_write_to_another_key_of_its_slot(sandbox, network):
    expect(lost_read_before_a_write(sandbox, network, ONE + "count"), right=b"value", known="did not reply")


# --- clients without the proxy ---

@problem("In cluster mode with one shard, node-redis")
@pytest.mark.usefixtures("npm_packages")
def test_node_redis_gets_no_error_in_a_planned_failover(sandbox):
    deployment = start(sandbox, shards=1, members=2)
    script = javascript.start_script(sandbox, pathlib.Path(__file__).with_name("node_redis_handover.cjs"),
                                     {"SERVER": deployment.primary("one").address}, stdin=subprocess.PIPE)
    sandbox.on_close(script.popen.stdin.close)
    wait_for_output(script, "connected")
    new = deployment.hand_over("one")
    count = new.run("GET", "count")
    wait_until(lambda: new.run("GET", "count") != count or "failed" in script.log(), "a write reaches the new primary, or fails")
    type_line(script, "end")
    assert script.wait() == 0, script.log()
    expect(script.log().splitlines()[-1], right="no error", known="failed: Socket closed unexpectedly")


@problem("With one shard, the former primary briefly answers reads")
def test_a_reader_gets_no_moved_in_a_planned_failover(sandbox):
    """The former primary cannot catch up at once, which keeps that moment from passing."""
    deployment = start(sandbox, shards=1, members=2)
    old, (new,) = deployment.primary("one"), deployment.replicas("one")
    new.run("ACL", "SETUSER", "default", "-psync", "-sync")
    deployment.hand_over("one")
    wait_until(lambda: old.info("replication")["role"] == "slave", "the former primary is a replica")
    reader = send(old, ("GET", "probe"))
    has_input(reader, 2)
    new.run("ACL", "SETUSER", "default", "+@all")
    expect(read_or_error(reader), right=b"1", known="MOVED")


@problem("After a failover with one shard, a cluster client that only reads")
def test_a_cluster_client_that_only_reads_leaves_the_former_primary(sandbox):
    deployment = start(sandbox, shards=1, members=2)
    old = deployment.primary("one")
    client = redis.cluster.RedisCluster(old.host, old.port, socket_timeout=TIMEOUT_S)
    client.get("key")
    client.get_node_from_key("key").redis_connection.connection_pool.disconnect()  # as a pool does with idle connections
    new = deployment.hand_over("one")
    wait_until(lambda: reply(old, "GET", "probe") == b"1", "the former primary answers reads")
    for _ in range(20):
        client.get("key")
    expect(client.get_node_from_key("key").port, right=new.port, known=old.port)
