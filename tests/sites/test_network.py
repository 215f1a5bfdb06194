"""The test network itself (lib/sites.py): the other tests of sites prove nothing unless its links are as they say."""
import time

import pytest
import redis


@pytest.mark.soak
def test_links_delay_limit_lose_and_count(sandbox, sites):
    near, far = sandbox.server("--rdbcompression", "no", machine=sites["eu"]), sandbox.server(machine=sites["us"])

    def seconds_to_send(size, timeout_ms=30000):
        near.client().set("key", bytes(size))
        start = time.monotonic()
        near.client().migrate(far.host, far.port, "key", 0, timeout_ms, replace=True)
        return time.monotonic() - start

    sites.shape(round_trip_ms=80)
    assert 0.08 <= min(seconds_to_send(1) for _ in range(5)) < 0.16
    sites.shape("eu", "us", bytes_per_s=200_000)
    assert seconds_to_send(200_000) >= 1
    assert sites.link("us", "eu").bytes < 200_000 < sites.link("eu", "us").bytes < 300_000

    dropped = sites.link("eu", "us").dropped
    sites.shape("us", round_trip_ms=2, bytes_per_s=0, loss=0.03)
    seconds_to_send(1_000_000)
    assert sites.link("eu", "us").dropped > dropped

    sites.cut("us")
    with pytest.raises(redis.ResponseError, match="IOERR"):
        seconds_to_send(1, timeout_ms=300)
    assert far.client().delete("key") == 1
    sites.heal()
    seconds_to_send(1)
    assert far.client().exists("key")


def test_a_deployment_spans_sites(sites):
    sites.shape(round_trip_ms=80)
    deployment = sites.deployment({"one": "eu us"}, "eu us asia", proxies="eu us", named=False, tolerant=True).start()
    start = time.monotonic()
    deployment.proxies["us"].client().set("key", "value")
    assert time.monotonic() - start >= 0.08
    assert (deployment.primary_site("one"), deployment.proxy.client().get("key")) == ("eu", b"value")
