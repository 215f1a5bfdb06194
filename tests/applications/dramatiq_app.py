"""Dramatiq returns the jobs of a killed worker to the queue, in a script that calls KEYS."""
# pylint: disable=import-error
import os
import signal
import subprocess
import sys
import threading

import dramatiq
from dramatiq.brokers.redis import MAINTENANCE_SCALE, RedisBroker

from lib.wait import TIMEOUT_S

JOBS, THREADS = 300, 4  # the worker's first request fetches all the jobs that it may hold
broker = RedisBroker(url=os.environ["REDIS_URL"])
dramatiq.set_broker(broker)
is_doomed = sys.argv[1:] == ["doomed"]
all_busy = threading.Barrier(THREADS, lambda: os.kill(os.getpid(), signal.SIGKILL))
done: list[int] = []


def work(number: int) -> None:
    if is_doomed:
        all_busy.wait()
    done.append(number)


actor = dramatiq.actor(work)


def work_until_empty() -> None:
    worker = dramatiq.Worker(broker, worker_threads=THREADS, worker_timeout=100)
    worker.start()
    broker.join(actor.queue_name, timeout=int(1000 * TIMEOUT_S))
    worker.stop()


def main() -> None:
    for number in range(JOBS):
        actor.send(number)
    assert subprocess.run([sys.executable, __file__, "doomed"], check=False).returncode == -signal.SIGKILL
    assert broker.client.llen("dramatiq:default") <= JOBS - THREADS

    # By default, one request in a thousand looks for workers that have been silent for a minute.
    impatient = RedisBroker(url=os.environ["REDIS_URL"], maintenance_chance=MAINTENANCE_SCALE, heartbeat_timeout=0)
    impatient.enqueue(actor.message(JOBS))
    assert broker.client.llen("dramatiq:default") == JOBS + 1
    work_until_empty()
    assert sorted(done) == list(range(JOBS + 1))


if is_doomed:
    work_until_empty()
else:
    main()
