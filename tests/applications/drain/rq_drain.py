"""RQ's part in test_drain.py."""
import os
import sys

import redis
from rq import Queue, SimpleWorker

connection = redis.Redis.from_url(os.environ["REDIS_URL"])
queues = [Queue(name, connection=connection) for name in ("high", "low")]


def record(number: int) -> None:
    with open(os.environ["DONE"], "a", encoding="ascii") as done:
        done.write("%d\n" % number)


def enqueue(count: int) -> None:
    for first in range(0, count, 100):
        numbers = range(first, min(first + 100, count))
        queues[first // 100 % 2].enqueue_many([Queue.prepare_data("__main__.record", [number], result_ttl=0) for number in numbers])


if sys.argv[1] == "work":
    SimpleWorker(queues, connection=connection, log_job_description=False).work(logging_level="WARNING")
else:
    enqueue(int(sys.argv[1]))
