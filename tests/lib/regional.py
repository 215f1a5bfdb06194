"""What the tests of regional counters share."""
from .wait import wait_until

REGIONAL = ("--regional-keys", "n:* rate:*")
ALGORITHMS = ("FIXED-WINDOW", "SLIDING-WINDOW", "TOKEN-BUCKET", "LEAKY-BUCKET")


def figure(proxy, name):
    return proxy.info("regional")["regional_" + name]


def wait_until_settled(*proxies):
    wait_until(lambda: not any(figure(proxy, "unsettled_keys") for proxy in proxies), "all regional keys are settled")
