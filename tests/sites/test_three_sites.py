"""Three sites with acks from another site, on lossy and narrow links: any one can be cut off."""
import json
import time
import urllib.request

import pytest

from lib import ports, wait_until
from lib.counters import Counter
from lib.site_links import wait_for_round_trips

NAMES = ["eu", "us", "asia"]
GROUP = "shop"


def site_states(deployment, asked):
    output = deployment.order("-s", deployment.sentinels[NAMES.index(asked)].address, "--json", "status")
    return {site["name"]: site for site in json.loads(output)["sites"]}


def wait_for_writes(writers, count):
    before = {writer: writer.value for writer in writers}
    wait_until(lambda: all(writer.value >= value + count for writer, value in before.items()), "the writers advance")


@pytest.mark.parametrize("round_trip_ms, servers", [(80, "eu eu us asia"), (200, "eu us asia")])
def test_any_site_is_cut_off(sites, round_trip_ms, servers):
    deployment = sites.deployment({GROUP: servers}, " ".join(NAMES), proxies=" ".join(NAMES)).start()
    deployment.order("acks", GROUP, 1, "--other-site")
    sites.shape(round_trip_ms=round_trip_ms)
    wait_for_round_trips(deployment, round_trip_ms)
    sites.shape(loss=0.005, bytes_per_s=1e6)
    writers = {site: Counter(proxy.client(), "count:" + site, 0.002) for site, proxy in deployment.proxies.items()}
    for writer in writers.values():
        sites.sandbox.on_close(setattr, writer, "stopping", True)
        writer.start()
    epoch = deployment.epoch(GROUP)
    wait_for_writes(writers.values(), 8)
    assert deployment.epoch(GROUP) == epoch

    remaining = set(NAMES)
    while remaining:
        wait_until(lambda: deployment.ctl("check").status == 0, "the deployment is healthy")
        lost = min(remaining, key=lambda site: site != deployment.primary_site(GROUP))
        remaining.remove(lost)
        sites.cut(lost)
        wait_for_writes([writers[site] for site in NAMES if site != lost], 5)
        sites.heal()
        wait_for_writes(writers.values(), 2)

    for writer in writers.values():
        writer.stopping = True
        writer.join()
        assert not writer.wrong and int(deployment.proxy.client().get(writer.key)) >= writer.value
    assert "possible-loss" not in deployment.record().text


def test_round_trips_and_lag_are_shown(sites):
    deployment = sites.deployment({GROUP: "eu us asia"}, " ".join(NAMES), tolerant=True)
    [port] = ports.claim(1)
    sites.sandbox.on_close(ports.release, port)
    sentinel = deployment.sentinels[0]
    sentinel.options += ["--metrics-port", port, "--metrics-bind", sentinel.host]
    deployment.start()
    sites.shape(round_trip_ms=80)
    wait_for_round_trips(deployment, 80, at_most_ms=120)
    wait_until(lambda: "would survive the loss of any one site, zone or machine" in deployment.ctl("status").output, "status says so")

    sites.cut("asia")
    began_s = time.monotonic()
    deployment.proxy.client().set("key", "x" * 50000)
    wait_until(lambda: site_states(deployment, "eu")["asia"]["lag_ms"] > 1000, "the site falls behind")
    states = site_states(deployment, "eu")
    assert states["asia"]["lag_bytes"] > 50000 > states["us"]["lag_bytes"]
    assert states["asia"]["lag_ms"] < 1000 * (time.monotonic() - began_s + 1)
    assert (states["eu"]["primaries"], states["eu"]["round_trip_ms"]) == (1, 0) and states["us"]["round_trip_ms"] >= 60

    def metric(name):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open("http://%s:%d/metrics" % (sentinel.host, port)) as page:
            return float(dict(line.rsplit(" ", 1) for line in page.read().decode().splitlines())[name])

    assert metric('torc_site_lag_seconds{site="asia"}') > 1 and metric('torc_site_lag_bytes{site="asia"}') > 50000
    wait_until(lambda: 0.06 <= metric('torc_site_round_trip_seconds{site="us"}') <= 0.12, "the metric has the round trip")
    sites.heal()
    wait_until(lambda: site_states(deployment, "eu")["asia"]["lag_ms"] == 0, "the site catches up")
    assert "us  1 of 1 servers up, 0 primaries  round trip" in deployment.order("top")
    assert [site["name"] for site in json.loads(deployment.order("--json", "top"))["sites"]] == sorted(NAMES)
