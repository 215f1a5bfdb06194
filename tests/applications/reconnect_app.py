"""As reconnect_app.js, with redis-py. Under the name "retrying", it retries after a lost connection."""
import os
import sys

import redis

NAME = sys.argv[1]
client = redis.Redis.from_url(os.environ["REDIS_URL"], retry_on_error=[redis.ConnectionError] if NAME == "retrying" else [])


def show(text: str) -> None:
    os.write(1, text.encode() + b"\n")


subscriber = client.pubsub()
subscriber.subscribe(**{NAME: lambda message: show("message " + message["data"].decode())})
subscriber.run_in_thread(sleep_time=60, daemon=True, exception_handler=lambda *_: None)
for key in map(str.strip, sys.stdin):
    try:
        show(f"reply {key} {client.incr(key)}")
    except redis.RedisError as error:
        show(f"failed {key} {type(error).__name__}")
