"""Reassigning slots: a slot never has two owners that take writes."""
import pytest
import redis

from lib import Deployment, succeeds, wait_until
from lib.resp import read_or_error

KEY = "foo"  # slot 12182, which belongs to the group "two" at first
ALL_SLOTS = "0-16383"


@pytest.fixture
def deployment(sandbox):
    """Groups of one server, whose leases never run out."""
    return Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, tolerant=True,
                      server_options=("--cluster-enabled", "yes")).start(replicate=False)


def write(server):
    """Returns "OK" or the error."""
    try:
        server.client().set(KEY, server.name)
    except redis.ResponseError as error:
        return str(error)
    return "OK"


def redirects(server, target):
    return write(server).endswith("12182 " + target.address)


def wait_for_record(deployment, server):
    version = int(deployment.record().text.split()[1])
    wait_until(lambda: server.info("replication")["guard_record_version"] >= version, server.name + " has the record")


@pytest.mark.quick
def test_a_group_that_gave_away_all_its_slots_redirects(deployment):
    """It also does so after a restart, and serves the slots that it gets back."""
    one, two = deployment.servers
    wait_until(lambda: write(two) == "OK", "the first owner serves the slot")
    deployment.order("slots", "one", ALL_SLOTS)
    wait_until(lambda: write(one) == "OK", "the new owner serves the slot")
    assert redirects(two, one)
    two.restart()
    wait_until(lambda: redirects(two, one), "the restarted server redirects")
    deployment.order("slots", "two", "12182")
    wait_until(lambda: write(two) == "OK", "the slot has returned")
    assert redirects(one, two)
    wait_until(lambda: succeeds(deployment.proxy.client().set, KEY, "proxied"), "the proxy serves the slot")
    assert two.client().get(KEY) == b"proxied"


@pytest.mark.quick
def test_the_new_owner_waits_for_the_former_one(deployment):
    one, two = deployment.servers
    with two.paused():
        deployment.sentinel().execute_command("SENTINEL", "SLOTS", "one", ALL_SLOTS)
        wait_for_record(deployment, one)
        assert redirects(one, two)
    wait_until(lambda: write(one) == "OK", "the new owner serves the slot")
    assert redirects(two, one)


def test_the_proxy_waits_for_an_owner_that_lacks_the_record(deployment):
    """A stopped server reads the request before it can fetch the record that gives it the slot."""
    one, two = deployment.servers
    deployment.order("slots", "two", "")
    wait_until(lambda: "not served" in write(one) and "not served" in write(two), "the slot has no owner")
    wait_until(lambda: deployment.proxy.info("shards")["proxy_state"] == "partial", "the proxy knows that")
    connection = deployment.proxy.connect()
    connection.send("GET", "bar")  # opens the proxy's connection to the group "one"
    assert "CLUSTERDOWN" in str(read_or_error(connection))
    with one.paused():
        deployment.sentinel().execute_command("SENTINEL", "SLOTS", "one", ALL_SLOTS)
        wait_until(lambda: deployment.proxy.info("shards")["proxy_state"] == "ok", "the proxy has the record")
        connection.send("SET", KEY, "value")
        deployment.proxy.run("PING")
    assert connection.read() == b"OK"


def test_removing_a_dead_former_owner_frees_its_slots(deployment):
    one, two = deployment.servers
    two.kill()
    assert "has not released its slots" in deployment.order("slots", "one", ALL_SLOTS)
    assert "two has not released" in deployment.ctl("check").output
    assert redirects(one, two)
    deployment.order("remove", "two")
    wait_until(lambda: write(one) == "OK", "the new owner serves the slot")


def test_a_group_can_trade_slots_for_as_many_others(deployment):
    """No group's number of slots changes, yet its servers must get the new map."""
    one = deployment.primary("one")
    deployment.order("slots", "two", "")
    deployment.order("slots", "one", "8192-16383")
    wait_until(lambda: [entry[:2] for entry in one.run("CLUSTER", "SLOTS")] == [[8192, 16383]], "it has the new slots")


@pytest.mark.quick
def test_a_change_that_fails_at_once_is_answered_once(sandbox):
    """A sentinel outside any deployment rejects the change while it is still running the command."""
    pipeline = sandbox.sentinel().client().pipeline(transaction=False)
    pipeline.execute_command("SENTINEL", "SLOTS", "one", ALL_SLOTS)
    pipeline.ping()
    error, pong = pipeline.execute(raise_on_error=False)
    assert isinstance(error, redis.ResponseError) and "deployment" in str(error)
    assert pong is True
