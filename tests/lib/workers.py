"""Workers that pop jobs in several ways during a test, to detect lost and repeated jobs."""
import concurrent.futures
import contextlib
import itertools
import threading
import time

import redis

from .wait import TIMEOUT_S, wait_until

QUEUES = ["{a}", "{b}"]  # on different shards, if there are two


def pops(prefix=""):
    """All but the last one block."""
    a, b = (prefix + queue for queue in QUEUES)
    return [("BLPOP", a, 0), ("BRPOP", b, 0), ("BLPOP", a, b, 0), ("BLMOVE", a, a + "taken", "LEFT", "LEFT", 0), ("LPOP", b)]


def run_with_resends(client, *words):
    deadline_s = time.monotonic() + TIMEOUT_S
    while True:
        try:
            return client.execute_command(*words)
        except (redis.ConnectionError, redis.ResponseError) as error:
            if isinstance(error, redis.ResponseError) and "slot not served" not in str(error):  # of a proxy that has just started
                raise
            assert time.monotonic() < deadline_s, "the proxy does not return"
            time.sleep(0.01)


@contextlib.contextmanager
def busy_workers(connect, run=run_with_resends, prefix="", pause_s=0.001):
    """Twenty workers and two producers, which send their commands with `run`. Yields a function that waits for further jobs.
    Afterwards, each job must have reached a worker once. `prefix` precedes the names of the queues.
    A producer pauses for pause_s after ten jobs, and so does a worker that polls in vain."""
    def produce(queue):
        client = connect()
        while not ending.is_set():
            time.sleep(pause_s)
            if len(pushed) - len(done) > 100:  # so that workers often find their queue empty, and block
                continue
            jobs = [b"%d" % next(numbers) for _ in range(10)]
            pushed.extend(jobs)
            run(client, "RPUSH", queue, *jobs)
        run(client, "RPUSH", queue, *["end"] * 20)

    def work(pop):
        client = connect()
        while True:
            reply = run(client, *pop)
            job = reply[1] if isinstance(reply, tuple) else reply
            if job == b"end":
                return
            if job is None:
                assert pop[0] == "LPOP"
                time.sleep(pause_s)
            else:
                done.append(job)

    def wait_for_jobs():
        goal = len(done) + 300
        wait_until(lambda: len(done) > goal or any(task.done() for task in tasks), "the workers get jobs")

    pushed, done, numbers, ending = [], [], itertools.count(), threading.Event()
    with concurrent.futures.ThreadPoolExecutor(22) as pool:
        tasks = [pool.submit(produce, prefix + queue) for queue in QUEUES] + [pool.submit(work, pop) for pop in pops(prefix) * 4]
        try:
            wait_for_jobs()
            yield wait_for_jobs
        finally:
            ending.set()
    for task in tasks:
        task.result()
    assert sorted(done) == sorted(pushed)
