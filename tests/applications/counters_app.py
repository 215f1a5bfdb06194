"""As counters_app.js, with redis-py and without retries. Even visits send one request at a time, and odd visits a pipeline."""
import os
import sys
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

NAME = sys.argv[1]
client = redis.Redis.from_url(os.environ["REDIS_URL"], retry=Retry(NoBackoff(), 0))
count = client.register_script("return redis.call('INCR', KEYS[1])")


def record(message: dict) -> None:
    with open(os.environ["DONE"], "ab") as done:
        done.write(message["data"] + b"\n")


def visit(number: int) -> None:
    limit, views, orders, payments = (f"{NAME}:{kind}:{number}" for kind in ("limit", "views", "orders", "payments"))
    assert client.pipeline().incr(orders).incr(payments).execute() == [1, 1]
    sender = client.pipeline(transaction=False) if number % 2 else client
    replies = [count([limit], client=sender), sender.incr(views), sender.get(views), sender.incr(NAME + ":total"),
               sender.publish(NAME + ":news", number)]
    if number % 2:
        replies = sender.execute()
    assert replies[:3] == [1, 1, b"1"] or ("MAY_LOSE" in os.environ and replies[:3] == [1, 1, None]), replies


subscriber = client.pubsub()
subscriber.psubscribe(**{NAME + ":*": record})
assert subscriber.get_message(timeout=60)["type"] == "psubscribe"
subscriber.run_in_thread(sleep_time=60, daemon=True)
for line in sys.stdin:
    for visitor in range(*map(int, line.split())):
        visit(visitor)
        time.sleep(0.005)
    print("added", line.split()[1], flush=True)
