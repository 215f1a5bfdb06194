"""RQ's jobs, a worker, and a client that checks their results."""
import os

import redis
from rq import Queue, Worker, get_current_job

from lib.wait import wait_until

connection = redis.Redis.from_url(os.environ["REDIS_URL"])
high, low = Queue("high", connection=connection), Queue("low", connection=connection)


def square(number: int) -> int:
    return number * number


def add_one_to_dependency() -> int:
    return int(get_current_job().dependency.result) + 1


def fail_once() -> str:
    if connection.incr("tries") == 1:
        raise RuntimeError("the first try fails")
    return "done"


def work() -> None:
    Worker([high, low], connection=connection).work()


def main() -> None:
    jobs = [(high if n % 2 else low).enqueue(square, n) for n in range(10)]
    dependent = high.enqueue(add_one_to_dependency, depends_on=jobs[8])
    failing = low.enqueue(fail_once)
    wait_until(lambda: failing.id in low.failed_job_registry, "the job has failed")
    low.failed_job_registry.requeue(failing.id)
    wait_until(lambda: all(job.is_finished for job in [*jobs, dependent, failing]), "all jobs are finished")
    assert [job.result for job in jobs] == [n * n for n in range(10)]
    assert (dependent.result, failing.result) == (65, "done")
    assert (len(high), len(low), len(low.failed_job_registry)) == (0, 0, 0)
    assert len(high.finished_job_registry) + len(low.finished_job_registry) == 12
