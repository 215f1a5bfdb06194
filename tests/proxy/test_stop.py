"""A proxy that is stopped in order answers every request that has run."""
import concurrent.futures
import contextlib
import itertools
import select
import signal
import socket
import ssl
import time

import pytest
import redis
from lib import ROUNDS, TIMEOUT_S, Certificates, Deployment, ReplyError, wait_until
from lib.file_deployment import FileDeployment
from lib.resp import encode
from lib.shards import assert_shards_were_crossed, start_shards
from lib.workers import busy_workers, pops


def start(sandbox):
    server = sandbox.server()
    return server, sandbox.proxy("--shard", "one", server.address, "0-16383", "--threads", 1)


def begin_stop(proxy):
    def is_refused():
        with socket.socket() as probe:
            return probe.connect_ex((proxy.host, proxy.port)) != 0

    proxy.signal(signal.SIGTERM)
    wait_until(is_refused, "the proxy accepts no clients")


@pytest.mark.quick
@pytest.mark.fixed_slots
def test_busy_workers_get_each_job_once(sandbox):
    deployment = start_shards(sandbox, 2)
    with busy_workers(deployment.proxy.client) as wait_for_jobs:
        for _ in range(5 * ROUNDS):
            assert deployment.proxy.stop() == 0
            deployment.proxy.start()
            wait_for_jobs()
    assert_shards_were_crossed(deployment)


@pytest.mark.parametrize("down", [["down"], ["--yes", "down", "--all"]], ids=["machine", "all"])
@pytest.mark.parametrize("is_replaced", [False, True])
def test_so_do_those_of_a_deployment_that_goes_down(sandbox, down, is_replaced):
    """After a restart of the proxy, the workers are still connected to its former process."""
    deployment = FileDeployment(sandbox, machines=1, shards=2, replicas=0)
    machine = deployment[0]
    machine.up()
    with busy_workers(machine.client) as wait_for_jobs:
        if is_replaced:
            former = machine.pids()["proxy"]
            machine.client().execute_command("SHUTDOWN RESTART")
            wait_until(lambda: machine.pids().get("proxy", former) != former, "another process serves")
        machine.ctl(*down)
        machine.up()
        wait_for_jobs()


class SharedConnection:
    """Like ioredis, it sends without awaiting replies, gives up its unread replies when a send fails, and resends what is unanswered."""

    def __init__(self, proxy):
        self.proxy, self.answered, self.is_ending = proxy, 0, False

    def connect(self):
        connection = self.proxy.client().connection_pool.make_connection()
        connection.connect()
        return connection

    def converse(self, link):
        unanswered, received = 0, b""
        while unanswered or not self.is_ending:
            if unanswered < 500 and not self.is_ending:
                for _ in range(5):
                    link.sendall(encode(("INCR", "count")) * 10)
                    unanswered += 10
            if unanswered < 500 and not self.is_ending and not select.select([link], [], [], 0)[0]:
                continue
            more = link.recv(1 << 16)
            if not more:
                return
            *lines, received = (received + more).split(b"\r\n")
            assert lines == [b":%d" % (self.answered + 1 + i) for i in range(len(lines))]
            self.answered += len(lines)
            unanswered -= len(lines)

    def run(self):
        while not self.is_ending:
            with contextlib.suppress(ConnectionError, ssl.SSLError, redis.ConnectionError):
                connection = self.connect()
                try:
                    self.converse(connection._sock)  # pylint: disable=protected-access
                finally:
                    connection.disconnect()
            time.sleep(0.01)


@pytest.mark.parametrize("engine, has_tls", [("auto", False), ("epoll", False), ("auto", True)])
def test_a_connection_that_resends_counts_nothing_twice(sandbox, engine, has_tls):
    tls = Certificates(sandbox.folder) if has_tls else None
    server = sandbox.server(tls=tls)
    proxy = sandbox.proxy("--shard", "one", server.address, "0-16383", "--io-engine", engine, tls=tls)
    shared = SharedConnection(proxy)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        task = pool.submit(shared.run)
        try:
            for _ in range(10 * ROUNDS):
                goal = shared.answered + 2000
                wait_until(lambda goal=goal: shared.answered > goal or task.done(), "the client counts")
                assert proxy.stop() == 0
                proxy.start()
        finally:
            shared.is_ending = True
    task.result()
    assert int(server.client().get("count")) == shared.answered


@pytest.mark.quick
@pytest.mark.fixed_slots
def test_a_blocked_client_sees_only_a_close(sandbox):
    deployment = start_shards(sandbox, 2)
    proxy, waits = deployment.proxy, [*pops()[:-1], ("XREAD", "BLOCK", 0, "STREAMS", "stream", "$")]
    clients = []
    for wait, is_first in itertools.product(waits, (False, True)):
        clients.append(proxy.connect())
        assert is_first or clients[-1].run("PING") == b"PONG"
        clients[-1].socket.sendall(encode(wait) + encode(("SET", "behind", 1)))
    wait_until(lambda: proxy.info("clients")["blocked_clients"] == len(clients), "all clients wait")
    assert proxy.stop() == 0
    assert [client.file.read() for client in clients] == [b""] * len(clients)
    assert [server.client().dbsize() for server in deployment.servers] == [0, 0]


def test_a_stop_outlasts_a_failover(sandbox):
    deployment = Deployment(sandbox, use_ctl=True, tolerant=True).start(replicate=False)
    deployment.set_acks(1)
    proxy, primary, replicas = deployment.proxy, deployment.primary(), deployment.replicas()
    busy, idle = proxy.connect(), proxy.connect()
    busy.run("RPUSH", "jobs", "first", "second")
    primary.run("CONFIG", "SET", "min-replicas-ack", 3, "min-replicas-ack-timeout", 60000)  # holds the reply back
    idle.send("BLPOP", "empty", 0)
    busy.send("BLPOP", "jobs", 0)
    wait_until(lambda: all(replica.run("LLEN", "jobs") == 1 for replica in replicas), "the replicas have the pop")
    primary.kill()
    proxy.signal(signal.SIGTERM)
    assert busy.read() == [b"jobs", b"first"] and busy.file.read() == idle.file.read() == b""
    assert proxy.wait() == 0


def test_what_has_arrived_runs_and_what_comes_later_does_not(sandbox):
    server, proxy = start(sandbox)
    client = proxy.connect()
    server.run("CLIENT", "PAUSE", 60000, "WRITE")
    client.socket.sendall(b"".join(map(encode, [("RPUSH", "a", "job"), ("BLPOP", "a", 0), ("INCR", "count")])))
    wait_until(lambda: server.info("clients")["blocked_clients"] == 1, "the server holds the push")
    begin_stop(proxy)
    client.send("INCR", "count")
    server.run("CLIENT", "UNPAUSE")
    assert [client.read() for _ in range(3)] == [1, [b"a", b"job"], 1] and client.file.read() == b""
    client.close()
    assert proxy.wait() == 0 and server.run("GET", "count") == "1"


@pytest.mark.parametrize("size", [500_000, 20_000_000], ids=["in_the_kernel", "in_the_proxy"])
def test_input_does_not_reset_the_connection_of_a_slow_reader(sandbox, size):
    server, proxy = start(sandbox)
    server.client().rpush("a", b"x" * size)
    client = proxy.connect()
    client.send("LPOP", "a")
    wait_until(lambda: proxy.info("commandstats").get("cmdstat_lpop") and not server.client().exists("a"), "the job is popped")
    begin_stop(proxy)
    time.sleep(0.5)  # longer than the proxy keeps a client that has got everything
    client.send("PING")
    assert len(client.read()) == size and client.file.read() == b""
    client.close()
    assert proxy.wait() == 0


def test_a_silent_shard_and_a_client_that_never_reads_delay_the_stop_by_seconds(sandbox):
    one, two = sandbox.server(), sandbox.server()
    proxy = sandbox.proxy("--shard", "one", one.address, "0-8191", "--shard", "two", two.address, "8192-16383",
                          "--request-timeout", 600000, "--health-check-timeout", 600000)
    proxy.client().mset({"{a}": 1, "{b}large": "x" * 20_000_000})
    deaf, writer, reader = proxy.connect(), proxy.connect(), proxy.connect()
    deaf.send("GET", "{b}large")
    assert reader.run("GET", "{a}") == b"1"
    with two.paused():
        reader.send("GET", "{a}")
        writer.socket.sendall(b"".join(map(encode, [("INCR", "{a}"), ("INCR", "{b}"), ("GET", "{a}")])))
        wait_until(lambda: one.client().exists("{b}"), "the second write has run")
        proxy.signal(signal.SIGTERM)
        with pytest.raises(ReplyError, match="may have happened"):
            writer.read()
        assert writer.read() == 1 and writer.file.read() == reader.file.read() == b""
        assert proxy.wait(20) == 0


def test_a_slow_reader_keeps_a_reply_that_was_sent_in_place(sandbox):
    """The reply is the connection's first, and goes to the kernel without being copied into the proxy's output."""
    server, proxy = start(sandbox)
    job = b"x" * 20_000
    server.client().rpush("a", job)
    with socket.socket() as client:
        client.settimeout(TIMEOUT_S)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
        client.connect((proxy.host, proxy.port))
        client.sendall(b"LPOP a\r\n")
        client.recv(1, socket.MSG_PEEK)
        begin_stop(proxy)
        time.sleep(0.5)
        client.sendall(b"PING\r\n")
        with client.makefile("rb") as replies:
            assert replies.read() == b"$%d\r\n%s\r\n" % (len(job), job)
    assert proxy.wait() == 0
