"""The manual's configuration of HAProxy, and what its page says about each library when a machine is lost.

    programs ─► Tap ─► HAProxy ─► the proxies of three machines

The tap chooses the moment of the loss: it drops the replies that the machine would not have sent any more."""
import contextlib
import re
import shutil
import socket
import subprocess
import sys
import threading
import time

import pytest
import redis
import yaml

from lib import TIMEOUT_S, javascript, page_blocks, succeeds, wait_until
from lib.applications import FOLDER, Place, Queue, Sockets, numbers_in
from lib.file_deployment import FileDeployment

pytestmark = pytest.mark.usefixtures("npm_packages", "npm_applications")

PORT, PASSWORD = 6379, "secret"


class Tap:
    """Each pattern silences the first connection on which it matches. The requests and the close of that connection still pass."""

    def __init__(self, sandbox):
        self.patterns, self.lock = {"requests": [], "replies": []}, threading.Lock()
        listener = socket.create_server(("127.0.0.1", sandbox.port()))
        self.address = "%s:%d" % listener.getsockname()
        sandbox.on_close(listener.close)
        sandbox.on_close(listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=self.accept, args=(listener,), daemon=True).start()

    def accept(self, listener):
        with contextlib.suppress(OSError):
            while True:
                program, balancer, silenced = listener.accept()[0], socket.create_connection(("127.0.0.1", PORT)), threading.Event()
                for ends in (program, balancer, "requests"), (balancer, program, "replies"):
                    threading.Thread(target=self.forward, args=(*ends, silenced), daemon=True).start()

    def forward(self, source, target, kind, silenced):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 20):
                with self.lock:
                    if not silenced.is_set() and (found := [one for one in self.patterns[kind] if re.search(one, data, re.I | re.S)]):
                        self.patterns[kind].remove(found[0])
                        silenced.set()
                if kind == "requests" or not silenced.is_set():
                    target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    @contextlib.contextmanager
    def silencing(self, kind, *patterns):
        self.patterns[kind] = left = list(patterns)
        yield
        wait_until(lambda: not left, "all of %s have matched" % left)


class Balanced:
    """Three machines behind HAProxy."""

    def __init__(self, sandbox, network):
        haproxy = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin") or pytest.skip("run deps/install applications")
        block, options = page_blocks("load-balancer.md")
        self.deployment = FileDeployment(sandbox, password=PASSWORD, network=network, shards=1, replicas=2, acks=1,
                                         ports={"proxy": PORT, "sentinel": 26379}, proxy_options=yaml.safe_load(options.commands)["proxy-options"])
        self.deployment.up()
        (sandbox.folder / "haproxy.cfg").write_text(re.sub(r"10\.0\.0\.(\d)", lambda at: self.deployment[int(at[1]) - 1].host, block.commands))
        self.haproxy = sandbox.spawn("haproxy", haproxy, "-db", "-dW", "-f", sandbox.folder / "haproxy.cfg")  # -dW refuses warnings
        sandbox.on_close(self.haproxy.kill)
        wait_until(lambda: succeeds(self.client().get, "probe"), "HAProxy serves")

    @staticmethod
    def client():
        return redis.Redis("127.0.0.1", PORT, password=PASSWORD, socket_timeout=TIMEOUT_S)

    def machine(self):
        """That of the proxy which all clients get, because they have one address."""
        host = self.client().client_info()["laddr"].split(":")[0]
        return next(machine for machine in self.deployment.machines if machine.host == host)

    def lose_machine(self):
        """Returns once HAProxy has closed its connections, and another proxy serves."""
        machine, idle = self.machine(), self.client().pubsub()
        idle.subscribe("idle")
        assert idle.get_message(timeout=TIMEOUT_S)
        machine.net.disconnect()
        machine.net.crash()
        with pytest.raises(redis.ConnectionError):
            idle.get_message(timeout=TIMEOUT_S)
        assert self.machine() is not machine and self.client().set("probe", 1)


class Library:
    def __init__(self, sandbox, name, address):
        command = ["node", FOLDER / "reconnect_app.js"] if name in ("ioredis", "node-redis") else [sys.executable, FOLDER / "reconnect_app.py"]
        self.name, self.process = name, sandbox.spawn(name, *command, name, stdin=subprocess.PIPE, bufsize=0,
                                                      env={"REDIS_URL": "redis://" + address, "NODE_PATH": javascript.NODE_PATH})

    def increment(self, key):
        self.process.popen.stdin.write(f"{self.name}:{key}\n".encode())

    def outcome(self, key):
        return wait_until(lambda: re.search(f"(reply|failed) {self.name}:{key} (.*)\n", self.process.log()), self.name + " has ended").groups()

    def wait_until_subscribed(self, client, message):
        wait_until(lambda: client.publish(self.name, message) and f"message {message}\n" in self.process.log(), self.name + " gets messages")


class Programs:
    """All have worked once, so their connections exist."""

    def __init__(self, sandbox, balanced):
        self.tap, self.client = Tap(sandbox), balanced.client()
        places = [Place(name, f":{PASSWORD}@{self.tap.address}", None) for name in "ab"]
        self.libraries = [Library(sandbox, name, places[0].address) for name in ("ioredis", "node-redis", "redis-py", "retrying")]
        self.queues = {name: Queue(sandbox, name, places[:1]) for name in ("celery", "sidekiq", "rq", "bullmq")}
        self.sockets = Sockets(sandbox, places)
        self.sockets.pace = 1
        self.applications = [*self.queues.values(), self.sockets]
        self.assert_all_work("first")

    def assert_all_work(self, word):
        for library in self.libraries:
            library.wait_until_subscribed(self.client, word)
            library.increment(word)
            assert library.outcome(word) == ("reply", "1")
        for application in self.applications:
            application.assert_all_work()

    def add_one(self):
        """Returns a function that tells how often each application's number has arrived, for Socket.IO at the other server."""
        for application in self.applications:
            application.begin()
            application.add(1)
        files = {name: queue.jobs[0].file for name, queue in self.queues.items()}
        files["socketio"] = self.sockets.files[-1 if self.sockets.producer is self.sockets.producers[0] else 0]
        batches = {application.name: application.batch for application in self.applications}
        return lambda: {name: len(numbers_in(file, batches[name])) for name, file in files.items()}


def test_jobs_and_messages_on_their_way_are_lost(sandbox, network):
    """Only BullMQ's job is kept. All programs go on at another proxy."""
    balanced = Balanced(sandbox, network)
    programs = Programs(sandbox, balanced)
    with programs.tap.silencing("replies", b'"task": "record"', b'"class":"Record"', b"rq:queue:", b'"number"',
                                *2 * [b"pmessage.*socket.io#"], *len(programs.libraries) * [b"message.*in flight"]):
        arrivals = programs.add_one()
        for library in programs.libraries:
            programs.client.publish(library.name, "in flight")
    for queue in programs.queues.values():
        queue.wait_for_producer()
    balanced.lose_machine()
    programs.assert_all_work("later")
    wait_until(lambda: arrivals()["bullmq"], "BullMQ has found its stalled job", 3 * TIMEOUT_S)
    assert arrivals() == {"celery": 0, "sidekiq": 0, "rq": 0, "bullmq": 1, "socketio": 0}
    assert not [library.name for library in programs.libraries if "in flight" in library.process.log()]


def test_writes_without_a_reply_fail_or_run_twice(sandbox, network):
    """RQ's worker also gets no reply, when it reports that it has taken the job. Socket.IO's other server may subscribe again
    only after the second broadcast, so a subscriber at another proxy counts the broadcasts."""
    balanced = Balanced(sandbox, network)
    programs = Programs(sandbox, balanced)
    lost = balanced.machine()
    witness = next(machine for machine in balanced.deployment.machines if machine is not lost).client().pubsub()
    witness.psubscribe("socket.io#*")
    assert witness.get_message(timeout=TIMEOUT_S)
    keys, rq = [library.name + ":unanswered" for library in programs.libraries], programs.queues["rq"]
    sidekiq = b"sadd\r\n.6\r\nqueues"  # the first command of its pipeline: after any reply, redis-rb repeats nothing
    with programs.tap.silencing("requests", b'lpush.*"task": "record"', sidekiq, b"rpush.*rq:queue:", b'"number"',
                                b"publish.*socket.io#", b"hset.*rq:worker:.*busy", *(b"incr.*" + key.encode() for key in keys)):
        arrivals = programs.add_one()
        for library in programs.libraries:
            library.increment("unanswered")
    wait_until(lambda: all((arrivals() | {"rq": 1}).values()) and all(programs.client.mget(keys)), "each write has run")
    balanced.lose_machine()
    assert [library.outcome("unanswered") for library in programs.libraries] == [
        ("reply", "2"), ("failed", "Socket closed unexpectedly"), ("failed", "ConnectionError"), ("reply", "2")]
    assert rq.producer.wait() and "ConnectionError" in rq.producer.log()
    rq.workers[0].wait()
    wait_until(lambda: arrivals().items() >= {"celery": 2, "sidekiq": 2, "rq": 0, "bullmq": 2}.items(), "the writes have run again")
    first, second = (witness.get_message(timeout=TIMEOUT_S) for _ in range(2))
    assert first and first == second


@pytest.mark.parametrize("outage_s", [5, 10])
def test_machine_that_returns_takes_no_jobs(sandbox, network, outage_s):
    """HAProxy has closed the workers, but its resets have not reached their proxy."""
    balanced = Balanced(sandbox, network)
    d, machine = balanced.deployment, balanced.machine()
    other = next(one for one in d.machines if one is not machine)

    def primary():
        servers = [one.client(7001) for one in d.machines]
        return next(server for server in servers if server.info()["role"] == "master")

    while primary().connection_pool.connection_kwargs["host"] == machine.host:
        other.ctl("--yes", "failover", "shard-1")
    server, workers = primary(), [balanced.client().connection_pool.make_connection() for _ in range(5)]
    for worker in workers:
        worker.send_command("BRPOP", "jobs", 0)
    wait_until(lambda: server.info()["blocked_clients"] == len(workers), "the workers wait")
    machine.net.disconnect()
    returns = time.monotonic() + outage_s
    for worker in workers:
        with pytest.raises(redis.ConnectionError):
            worker.read_response()
    time.sleep(max(0, returns - time.monotonic()))
    machine.net.reconnect()
    wait_until(lambda: succeeds(machine.client().get, "probe") and not server.info()["silent_proxies"], "the proxy is back")
    for job in range(10):
        other.client().lpush("jobs", job)
    assert other.client().llen("jobs") == 10
