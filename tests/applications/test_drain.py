"""Real workers drain a backlog through three shards with `acks 1`, while the queue's primary is killed and a shard is added.

Each job appends its number to a file. `pytest-3 tests/applications/test_drain.py -m soak -s` prints the rates.
DRAIN_JOBS sets the number of jobs."""
import collections
import concurrent.futures
import os
import time

import pytest

from lib import wait_until
from lib.jobs import Jobs
from lib.scaling import group_of, new_shard, slot_counts, start_cluster

JOBS = int(os.environ.get("DRAIN_JOBS", "100000"))
QUIET_S = 15  # without a finished job: longer than Laravel reserves one
QUEUES = {"sidekiq": "queue:high", "celery": "high", "rq": "rq:queue:high", "laravel": "laravel_database_queues:default"}


class Drain:
    """Enqueues the jobs, and starts the workers. A worker that exits is started again, as a service manager would."""

    def __init__(self, sandbox, name, node, jobs):
        self.jobs, self.restarts, self.folder = jobs, 0, sandbox.folder
        application = Jobs(sandbox, name, node.address)
        application.add(jobs)
        application.producer.popen.stdin.close()
        assert application.producer.wait(60 + jobs / 100) == 0, application.producer.log()
        self.file, self.workers = application.file, application.start_workers()
        wait_until(self.file.read_bytes, "the first job is done")
        self.begun = self.progressed = time.monotonic()
        self.read_bytes, self.runs = 0, collections.Counter()

    def poll(self):
        with self.file.open("rb") as file:
            file.seek(self.read_bytes)
            lines = file.read().rpartition(b"\n")
        if lines[1]:
            self.read_bytes += len(lines[0]) + 1
            self.runs.update(map(int, lines[0].split()))
            self.progressed = time.monotonic()
        for worker in self.workers:
            if not worker.is_running():
                worker.wait()
                worker.start(cwd=self.folder)
                self.restarts += 1

    def work_until(self, share):
        """Returns when that share of the jobs is done, or when no more come."""
        while len(self.runs) < share * self.jobs and time.monotonic() - self.progressed < QUIET_S:
            time.sleep(0.05)
            self.poll()

    def finish(self):
        """Returns the jobs per second."""
        self.work_until(1)
        for worker in self.workers:
            worker.kill()
        return len(self.runs) / (self.progressed - self.begun)


def drain_under_faults(sandbox, name, jobs):
    deployment = start_cluster(sandbox, members=3, automatic_moves=True)
    for group in deployment.groups:
        deployment.set_acks(1, group)
    newcomer = new_shard(deployment, "four", members=3)
    drain = Drain(sandbox, name, deployment.proxy, jobs)
    drain.work_until(0.1)
    with concurrent.futures.ThreadPoolExecutor() as executor:
        adding = executor.submit(deployment.order, "add-shard", newcomer)
        while not adding.done():
            drain.work_until(min(1, (len(drain.runs) + 1) / jobs))
            concurrent.futures.wait([adding], 0.05)
        adding.result()
    assert slot_counts(deployment)["four"] > 0
    drain.work_until(0.4)
    deployment.primary(group_of(deployment, QUEUES[name])).kill()
    drain.poll()
    assert len(drain.runs) < jobs, "the workers had finished before the primary was killed"
    rate = drain.finish()
    assert not set(drain.runs) ^ set(range(jobs)), "jobs were lost"
    return drain, rate, deployment.proxy.info("stats")


def test_a_short_drain(sandbox):
    drain_under_faults(sandbox, "sidekiq", 20000)


@pytest.mark.soak
@pytest.mark.parametrize("name", QUEUES)
def test_no_job_is_lost(sandbox, name):
    drain, rate, stats = drain_under_faults(sandbox, name, JOBS)
    print("\n%s: %.0f jobs a second, none lost, %d run twice, %d restarts of workers; %d replies recovered, %d writes resent"
          % (name, rate, drain.runs.total() - JOBS, drain.restarts, stats["proxy_replies_recovered"], stats["proxy_writes_resent"]))
