"""A proxy reads in its own site, and has patience with the others."""
from lib import wait_until


def test_reads_stay_in_the_proxys_site(sites):
    sites.shape(round_trip_ms=80)
    deployment = sites.deployment({"one": "eu us asia"}, "eu us asia", proxies="eu us", tolerant=True).start()

    def sites_that_answer(client):
        before = [server.info("stats")["keyspace_misses"] for server in deployment.servers]
        for _ in range(6):
            client.run("GET", "missing")
        return {sites.site_of(server) for server, count in zip(deployment.servers, before) if server.info("stats")["keyspace_misses"] > count}

    wait_until(lambda: "round-trip" in deployment.record().text, "the record has round trips")
    for policy in "fresh", "replicas-first", "least-outstanding", "round-robin":
        for site, proxy in deployment.proxies.items():
            proxy.run("CONFIG", "SET", "read-policy", policy)
            client = proxy.connect()
            wait_until(lambda c=client, s=site: sites_that_answer(c) == {s}, "%s reads stay in %s" % (policy, site))

    proxy = deployment.proxies["us"]
    proxy.run("CONFIG", "SET", "health-check-timeout", 10, "health-check-interval", 50, "health-check-failures", 1)
    deployment.servers[1].kill()
    wait_until(lambda: "is left out" in proxy.log(), "the proxy misses its replica")
    assert [proxy.run("GET", "probe") for _ in range(8)] == ["1"] * 8
    assert all(server.address + " is left out" not in proxy.log() for server in deployment.servers[::2])
