"""A deployment without clear text: servers, sentinels, the proxy, torc-ctl and clients use only TLS."""
import json

import pytest
import redis

from lib import Certificates, Counters, Deployment


@pytest.fixture
def deployment(sandbox):
    return Deployment(sandbox, tls=Certificates(sandbox.folder / "certificates")).start()


def test_killed_primary_is_replaced(deployment):
    """Writes resume, and the old primary rejoins."""
    old = deployment.primary()
    with Counters(deployment) as counters:
        old.kill()
        deployment.wait_for_failover(old)
        counters.wait_for_progress()
    deployment.recover()


def test_planned_handover_is_invisible_to_clients(deployment):
    """It loses no write and causes no error."""
    with Counters(deployment) as counters:
        deployment.hand_over()
        counters.wait_for_progress()
        deployment.wait_until_healthy()
    counters.assert_undisturbed()


def test_ctl_connects_with_tls(deployment):
    """It lists all members, and prints nothing but the JSON."""
    status, output = deployment.ctl("--json", "status")
    assert status == 0, output
    assert len(json.loads(output)["groups"][0]["members"]) == 3


def test_client_without_a_certificate_is_rejected(deployment):
    """Server, sentinel and proxy serve neither clear text nor TLS without a client certificate."""
    for node in (deployment.servers[0], deployment.sentinels[0], deployment.proxy):
        for options in ({"ssl": False}, {"ssl_certfile": None, "ssl_keyfile": None}):
            with pytest.raises(redis.ConnectionError):
                node.client(**options).ping()
