"""Django's cache, with django-redis as its backend."""
import os

from django.conf import settings
from django.core.cache import cache


def main() -> None:
    settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": os.environ["REDIS_URL"]}})
    pages = {"page:%d" % n: {"title": "Page %d" % n} for n in range(100)}
    names = list(pages)
    cache.set_many(pages, timeout=600)
    assert cache.get_many([*names, "missing"]) == pages
    assert all(0 < cache.ttl(name) <= 600 for name in names)
    assert cache.delete_many(names[:40]) == 40
    assert list(cache.get_many(names)) == names[40:]
    cache.set("visits", 1)
    with cache.lock("counting"):
        assert cache.incr("visits") == 2
    assert cache.delete_pattern("page:*") == 60
    assert cache.keys("*") == ["visits"]


main()
