"""Celery's producer and worker; see tests/lib/jobs.py."""
import os
import sys
import time

from celery import Celery

REALISTIC = "REALISTIC" in os.environ
app = Celery("drain", broker=os.environ["REDIS_URL"])
if not REALISTIC:
    app.conf.update(task_acks_late=True, task_ignore_result=True, broker_transport_options={"visibility_timeout": 5})
if "KEY_PREFIX" in os.environ:
    app.conf.broker_transport_options["global_keyprefix"] = os.environ["KEY_PREFIX"]


@app.task(name="record")
def record(number: int) -> None:
    if REALISTIC:
        time.sleep(0.04)
    with open(os.environ["DONE"], "a", encoding="ascii") as done:
        done.write("%d\n" % number)


def enqueue(numbers: range) -> None:
    with app.producer_or_acquire() as producer:
        for number in numbers:
            record.apply_async([number], queue="high" if number % 2 else "low", producer=producer)


if sys.argv[1:] == ["work"]:
    OPTIONS = "--concurrency 1" if REALISTIC else "--pool solo --without-gossip --without-mingle --without-heartbeat"
    app.worker_main(["worker", "--queues", "high,low", "--hostname", "worker%d" % os.getpid(), "--loglevel", "WARNING", *OPTIONS.split()])
else:
    for line in sys.stdin:
        enqueue(range(*map(int, line.split())))
        print("added", line.split()[1], flush=True)
