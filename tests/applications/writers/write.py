"""Writes items with Django or Celery: write.py KIND COUNT. See tests/bench/library_memory."""
import datetime
import decimal
import os
import pydoc_data.topics
import random
import sys

import celery
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache
from django.http import HttpResponse

URL = os.environ["REDIS_URL"]
PROSE = " ".join(" ".join(pydoc_data.topics.topics.values()).split())
app = celery.Celery("shop", broker=URL, backend=URL)
settings.configure(SECRET_KEY="none", CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URL, "TIMEOUT": 86400}})


def text(median: int) -> str:
    start = random.randrange(len(PROSE))
    return PROSE[start:start + round(median * random.lognormvariate(0, 0.8))]


def write_session(number: int) -> None:
    session = SessionStore()
    session.update({"_auth_user_id": str(number), "_auth_user_backend": "django.contrib.auth.backends.ModelBackend",
                    "_auth_user_hash": random.randbytes(32).hex(), "cart": random.sample(range(99999), random.randrange(6))})
    session.save()


def write_cached(number: int) -> None:
    if number % 5:
        cache.set(f"product:{number}", {"id": number, "name": text(25), "description": text(300), "changed": datetime.datetime.now(),
                                        "price": decimal.Decimal(random.randrange(9999)) / 100})
    else:
        cache.set("views.decorators.cache.cache_page..GET." + random.randbytes(32).hex(), HttpResponse(text(5000)))


def write_task(number: int) -> None:
    """One task in four waits, and the others have left their results."""
    if number % 4:
        app.backend.store_result(celery.uuid(), {"order": number, "receipt": random.randbytes(12).hex()}, "SUCCESS")
    else:
        app.send_task("shop.tasks.send_receipt", [number], {"to": f"user{number}@example.com"}, ignore_result=True)


random.seed(1)
for item in range(int(sys.argv[2])):
    {"sessions": write_session, "cache": write_cached, "tasks": write_task}[sys.argv[1]](item)
