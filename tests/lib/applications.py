"""Real programs that work together on a deployment, and the checks that they have lost and repeated nothing."""
import collections
import contextlib
import itertools
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from . import javascript
from .failures import shards_of
from .jobs import Jobs
from .sandbox import ROOT
from .wait import wait_until

FOLDER = ROOT / "tests/applications"
FEW, MANY = 8, 30  # jobs, visits or messages; MANY take about a second
USUAL_OUTPUT = re.compile(r"(added|sent|sockets) .*\n")

# Where programs run, and their proxy.
#     address   follows redis:// in their URL
#     client    a redis-py client of that proxy, for the checks
#     entered   returns a context in which processes start at that place
Place = collections.namedtuple("Place", "name address client entered", defaults=[contextlib.nullcontext])


def started_at(places, start):
    """Returns the result of start(place) for each."""
    def at(place):
        with place.entered():
            return start(place)

    return [at(place) for place in places]


def numbers_in(file, batch):
    return [number for number in map(int, file.read_text().split("\n")[:-1]) if number in batch]


class Application:
    """Each batch of numbers enters at the next producer."""
    pace = 1  # numbers in the time of one job

    def __init__(self, name, producers, workers=()):
        self.name, self.producers, self.workers = name, producers, list(workers)
        self.producer, self.batch, self.turns = None, range(0), itertools.count()

    @property
    def processes(self):
        return self.producers + self.workers

    def forget_last_place(self):
        """Its machine is lost."""
        del self.producers[-1], self.workers[-1:]

    def begin(self):
        self.producer, self.batch = self.producers[next(self.turns) % len(self.producers)], range(self.batch.stop, self.batch.stop)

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
    def __init__(self, sandbox, name, places, **env):
        def start(place):
            jobs = Jobs(sandbox, name, place.address, REALISTIC="1", **env)
            return jobs, *jobs.start_workers(1)

        self.jobs, workers = map(list, zip(*started_at(places, start)))
        super().__init__(" ".join([name, *env]), [jobs.producer for jobs in self.jobs], workers)

    def forget_last_place(self):
        super().forget_last_place()
        del self.jobs[-1]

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

    def __init__(self, sandbox, name, place, **env):
        self.client, self.file = place.client, sandbox.folder / ("messages-" + name)
        self.file.touch()
        command = [sys.executable, FOLDER / "counters_app.py"] if name == "redis-py" else ["node", FOLDER / "counters_app.js"]
        env.update(REDIS_URL="redis://" + place.address, DONE=str(self.file), NODE_PATH=javascript.NODE_PATH)
        with place.entered():
            super().__init__(name, [sandbox.spawn(name, *command, name, env=env, stdin=subprocess.PIPE, bufsize=0)])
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
    clients = 3  # of each server

    def __init__(self, sandbox, places):
        self.files = [sandbox.folder / f"sockets-{place.name}-{client}" for place in places for client in range(self.clients)]
        super().__init__("socketio", started_at(places, lambda place: javascript.start_script(
            sandbox, FOLDER / "socketio_app.js", {"REDIS_URL": "redis://" + place.address, "DONE": f"{sandbox.folder}/sockets-{place.name}"},
            stdin=subprocess.PIPE, bufsize=0)))

    def forget_last_place(self):
        super().forget_last_place()
        del self.files[-self.clients:]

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
    """The applications of a running deployment. Each queue and Socket.IO have a process at two of the places."""

    def __init__(self, deployment, places):
        self.deployment, self.places, self.turns, sandbox = deployment, places, itertools.cycle(places), deployment.sandbox
        self.shards = shards_of(deployment[0].client(deployment.settings["ports"]["sentinel"]))
        self.applications = [*(Queue(sandbox, name, self.two_places()) for name in ("celery", "rq", "sidekiq", "bullmq")),
                             Queue(sandbox, "celery", self.two_places(), KEY_PREFIX="shop:"), Sockets(sandbox, self.two_places())]

    def two_places(self):
        return [next(self.turns), next(self.turns)]

    def add_counters(self, **env):
        self.applications += [Counters(self.deployment.sandbox, name, next(self.turns), **env)
                              for name in ("ioredis", "node-redis", "redis-py")]

    def each(self, method, *arguments):
        """Calls the method of all applications at once, and reports all that fail."""
        with ThreadPoolExecutor(len(self.applications)) as pool:
            calls = {one.name: pool.submit(getattr(one, method), *arguments) for one in self.applications}
        if failed := [f"{name}: {call.exception()}" for name, call in calls.items() if call.exception()]:
            pytest.fail("\n".join(failed))

    def listed_connections(self):
        return {(place.name, one["id"]): one for place in self.places for one in place.client.client_list()}

    def connections(self):
        """RQ opens a connection for each job, so only those count that outlast some work."""
        before = self.listed_connections()
        self.each("assert_all_work")
        return {key: one for key, one in self.listed_connections().items() if key in before}

    def errors(self, may_lose):
        """The proxies' counts of error replies, and the programs' logs. A worker may complain that a write of its job was lost.
        Libraries answer NOSCRIPT by sending the script, at its first use or once the servers that had it have restarted."""
        return {**{place.name: place.client.info("errorstats") | {"errorstat_NOSCRIPT": None} for place in self.places},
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
