"""Real programs go through failures together, both idle and busy, and none is restarted.

`torc-ctl up` runs three machines. Each queue and Socket.IO have a process at two of the proxies."""
import collections
import contextlib
import itertools
import pathlib
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib import LEASE_S, javascript, wait_until
from lib.failures import down, kill, paused, shards_of
from lib.file_deployment import FileDeployment
from lib.jobs import Jobs

pytestmark = pytest.mark.usefixtures("npm_packages", "npm_applications")

FOLDER = pathlib.Path(__file__).parent
FEW, MANY = 8, 30  # jobs, visits or messages; MANY take about a second
FAILURES = 20
OUTAGE_S = 12
USUAL_OUTPUT = re.compile(r"(added|sent|sockets) .*\n")


def numbers_in(file, batch):
    return [number for number in map(int, file.read_text().split("\n")[:-1]) if number in batch]


class Application:
    """Each batch of numbers enters at the next producer."""
    pace = 1  # numbers in the time of one job

    def __init__(self, name, producers, workers=()):
        self.name, self.producers, self.processes = name, itertools.cycle(producers), [*producers, *workers]
        self.producer, self.batch = None, range(0)

    def begin(self):
        self.producer, self.batch = next(self.producers), range(self.batch.stop, self.batch.stop)

    def add(self, count):
        first, self.batch = self.batch.stop, range(self.batch.start, self.batch.stop + count * self.pace)
        self.producer.popen.stdin.write(b"%d %d\n" % (first, self.batch.stop))

    def wait_until(self, condition, what):
        def holds():
            for process in self.processes:
                assert process.is_running(), process.log_tail(40)
            return condition()

        return wait_until(holds, what, pause_s=0.02)

    def wait_for_producer(self, word="added"):
        self.wait_until(lambda: "%s %d\n" % (word, self.batch.stop) in self.producer.log(), "the batch is " + word)

    def wait_for_each_once(self, numbers):
        self.wait_until(lambda: set(numbers()) == set(self.batch), "each number of %s has arrived" % self.batch)
        assert not [number for number, count in collections.Counter(numbers()).items() if count > 1], "these have arrived twice"

    def finish(self, may_lose):
        raise NotImplementedError

    def assert_all_work(self):
        self.begin()
        self.add(FEW)
        self.finish(False)


class Queue(Application):
    def __init__(self, deployment, name, addresses, **env):
        self.jobs = [Jobs(deployment.sandbox, name, address, REALISTIC="1", **env) for address in addresses]
        super().__init__(" ".join([name, *env]), [jobs.producer for jobs in self.jobs], [jobs.start_workers(1)[0] for jobs in self.jobs])

    def runs(self):
        return [number for jobs in self.jobs for number in numbers_in(jobs.file, self.batch)]

    def finish(self, may_lose):
        """A lost push loses its job, and a lost pop hands its job out again."""
        self.wait_for_producer()
        if not may_lose:
            self.wait_for_each_once(self.runs)

    def assert_all_work(self):
        """A worker can stop taking jobs without exiting."""
        first = self.batch.stop

        def all_have_worked():
            Application.assert_all_work(self)
            return all(numbers_in(jobs.file, range(first, self.batch.stop)) for jobs in self.jobs)

        self.wait_until(all_have_worked, "each worker has done a job")


class Counters(Application):
    pace = 3

    def __init__(self, deployment, name, address, **env):
        self.client, self.file = deployment[0].client(), deployment.sandbox.folder / ("messages-" + name)
        self.file.touch()
        command = [sys.executable, FOLDER / "counters_app.py"] if name == "redis-py" else ["node", FOLDER / "counters_app.js"]
        env.update(REDIS_URL="redis://" + address, DONE=str(self.file), NODE_PATH=javascript.NODE_PATH)
        super().__init__(name, [deployment.sandbox.spawn(name, *command, name, env=env, stdin=subprocess.PIPE, bufsize=0)])
        self.total = 0

    def finish(self, may_lose):
        self.wait_for_producer()
        keys = [f"{self.name}:{kind}:{number}" for number in self.batch for kind in ("limit", "views", "orders", "payments")]
        assert not {key: count for key, count in zip(keys, self.client.mget(keys)) if count != b"1" and (count or not may_lose)}
        before, self.total = self.total, int(self.client.get(self.name + ":total"))
        if may_lose:
            assert self.total - before <= len(self.batch)
            assert len(messages := numbers_in(self.file, self.batch)) == len(set(messages))
        else:
            assert self.total - before == len(self.batch)
            self.wait_for_each_once(lambda: numbers_in(self.file, self.batch))


class Sockets(Application):
    pace = 3

    def __init__(self, deployment, addresses):
        sandbox = deployment.sandbox
        self.files = [sandbox.folder / f"{address}-{client}" for address in addresses for client in range(3)]
        super().__init__("socketio", [
            javascript.start_script(sandbox, FOLDER / "socketio_app.js", {"REDIS_URL": "redis://" + at, "DONE": str(sandbox.folder / at)},
                                    stdin=subprocess.PIPE, bufsize=0) for at in addresses])

    def reaches_all_sockets(self, server):
        start = len(server.log())
        server.popen.stdin.write(b"count\n")
        counts = self.wait_until(lambda: re.search("sockets (.*)\n", server.log()[start:]), "the server has counted")[1]
        return counts.split() == 2 * [str(len(self.files))]

    def finish(self, may_lose):
        self.wait_for_producer("sent")
        for file in self.files:
            if not may_lose:
                self.wait_for_each_once(lambda f=file: numbers_in(f, self.batch))
            assert (numbers := numbers_in(file, self.batch)) == sorted(set(numbers))

    def assert_all_work(self):
        for server in self.processes:
            self.wait_until(lambda s=server: self.reaches_all_sockets(s), "the server reaches all sockets")
        super().assert_all_work()


class Scene:
    """A deployment and its applications."""

    def __init__(self, sandbox, shards, acks):
        self.deployment = deployment = FileDeployment(sandbox, password=None, shards=shards, replicas=2, acks=acks,
                                                      down_after_milliseconds=1000, options={"protected-mode": "no"})
        deployment.up()
        self.shards = shards_of(deployment[0].client(deployment.settings["ports"]["sentinel"]))
        self.addresses = itertools.cycle("%s:%d" % (machine.host, deployment.settings["ports"]["proxy"]) for machine in deployment.machines)
        self.applications = [*(Queue(deployment, name, self.two_addresses()) for name in ("celery", "rq", "sidekiq", "bullmq")),
                             Queue(deployment, "celery", self.two_addresses(), KEY_PREFIX="shop:"), Sockets(deployment, self.two_addresses())]

    def two_addresses(self):
        return [next(self.addresses), next(self.addresses)]

    def each(self, method, *arguments):
        """Calls the method of all applications at once, and reports all that fail."""
        with ThreadPoolExecutor(len(self.applications)) as pool:
            calls = {one.name: pool.submit(getattr(one, method), *arguments) for one in self.applications}
        if failed := [f"{name}: {call.exception()}" for name, call in calls.items() if call.exception()]:
            pytest.fail("\n".join(failed))

    def connections(self):
        """RQ opens a connection for each job, so only those count that outlast some work."""
        def listed():
            return {(machine.host, one["id"]): one for machine in self.deployment.machines for one in machine.client().client_list()}

        before = listed()
        self.each("assert_all_work")
        return {key: one for key, one in listed().items() if key in before}

    def errors(self, may_lose):
        """The proxies' counts of error replies, and the programs' logs. A worker may complain that a write of its job was lost.
        Libraries answer NOSCRIPT by sending the script, at its first use or once the servers that had it have restarted."""
        return {**{machine.host: machine.client().info("errorstats") | {"errorstat_NOSCRIPT": None} for machine in self.deployment.machines},
                **{process.name: USUAL_OUTPUT.sub("", process.log()) for one in self.applications for process in one.processes
                   if not (may_lose and isinstance(one, Queue))}}

    def begin(self, is_busy):
        for shard in self.shards:
            shard.wait_until_whole()
        self.each("begin")
        if is_busy:
            self.each("add", MANY)
            first_queue = self.applications[0]
            first_queue.wait_until(first_queue.runs, "the first job is done")


@contextlib.contextmanager
def failed_primary(scene, shard, is_silent, stops_replicas):
    """The primary hangs first, so that requests are in flight. If its replicas stop before it, writes have run but are unanswered.
    A silent primary returns only after the block."""
    old, (primary, *replicas) = shard.primary(), shard.pids()
    with contextlib.ExitStack() as stops:
        first_stop = stops.enter_context(contextlib.ExitStack())
        first_stop.enter_context(paused(replicas if stops_replicas else [primary]))
        scene.each("add", FEW)
        time.sleep(LEASE_S / 2)
        if is_silent:
            stops.enter_context(paused([primary]))
        else:
            kill([primary])
        if stops_replicas:
            first_stop.close()
        shard.wait_for_failover(old)
        yield


@pytest.mark.parametrize("acks", [1, 0])
def test_failovers_are_pauses(sandbox, acks):
    """No program sees an error or a close, and nothing counts twice. With `acks`, and in a planned failover, nothing is lost either."""
    scene = Scene(sandbox, 3, acks)
    scene.applications += [Counters(scene.deployment, name, next(scene.addresses), **({} if acks else {"MAY_LOSE": "1"}))
                          for name in ("ioredis", "node-redis", "redis-py")]
    scene.each("assert_all_work")
    connections, errors = scene.connections(), scene.errors(not acks)
    for shard in scene.shards:
        scene.begin(True)
        wait_until(lambda s=shard: scene.deployment[0].ctl("failover", s.name, check=False).returncode == 0,
                   "no automatic move prevents the failover", pause_s=0.1)
        scene.each("finish", False)
    for number, shard in zip(range(FAILURES), itertools.cycle(scene.shards)):
        is_silent, stops_replicas, is_busy = number % 2 == 1, number % 4 >= 2, number % 5 != 4
        print(f"failure {number}: {shard.name}, {is_silent=}, {stops_replicas=}, {is_busy=}")
        scene.begin(is_busy)
        with failed_primary(scene, shard, is_silent, stops_replicas):
            scene.each("finish", not acks)
            if not acks:
                scene.each("assert_all_work")
        assert not {name: seen for name, seen in scene.errors(not acks).items() if seen != errors[name]}
    remaining = scene.connections()
    assert not [one for key, one in connections.items() if key not in remaining], "these connections were closed"


def test_workers_outlast_an_outage(sandbox):
    """With the default of `wait-for-keys`, they survive while a shard stays down for much longer than other requests wait."""
    scene = Scene(sandbox, 2, 1)
    scene.each("assert_all_work")
    for is_busy, shard in itertools.product((True, False), scene.shards):
        print(f"outage of {shard.name}, {is_busy=}")
        scene.begin(is_busy)
        if is_busy:
            for queue in scene.applications[:-1]:
                queue.wait_for_producer()
        with down(shard):
            if is_busy:
                scene.applications[-1].add(FEW)
            time.sleep(OUTAGE_S)
        if is_busy:
            scene.each("finish", False)
        scene.each("assert_all_work")
