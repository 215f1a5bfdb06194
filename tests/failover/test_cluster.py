"""Two groups share the slots. torc-ctl makes them out of running servers, and cluster clients and the proxy use them."""
import pathlib
import struct
import time

import pytest
import redis.cluster

from lib import TIMEOUT_S, Deployment, wait_until

GROUPS = {"one": 2, "two": 2}
KEYS = ["key:%d" % i for i in range(200)]


def start_cluster(sandbox, **settings):
    deployment = Deployment(sandbox, GROUPS, use_ctl=True, server_options=("--cluster-enabled", "yes"), **settings)
    deployment.start(replicate=False)
    deployment.wait_until_check_passes()
    return deployment


@pytest.fixture
def deployment(sandbox, request):
    return start_cluster(sandbox, tolerant=request.node.get_closest_marker("quick") is not None)


def cluster_client(server):
    return redis.cluster.RedisCluster(host=server.host, port=server.port, socket_timeout=TIMEOUT_S)


def write_keys(client, value):
    for key in KEYS:
        client.set(key, value)


def write_and_read_keys(client, value):
    write_keys(client, value)
    assert {client.get(key) for key in KEYS} == {value}


@pytest.mark.quick
def test_slots_are_split_between_the_groups(deployment):
    """Keys of both groups can be used by a cluster client and through the proxy."""
    assert deployment.record().slots == {"one": "0-8191", "two": "8192-16383"}
    write_and_read_keys(cluster_client(deployment.servers[0]), b"direct")
    write_and_read_keys(deployment.proxy.client(), b"proxied")


def test_cluster_clients_find_the_new_primary(deployment):
    """After a failover, CLUSTER SLOTS names it on every server."""
    old = deployment.primary("one")
    write_keys(cluster_client(old), b"before")
    old.kill()
    wait_until(lambda: deployment.primary("one") is not old, "another server is primary")
    primaries = {deployment.primary(group).port for group in GROUPS}
    for server in set(deployment.servers) - {old}:  # Debian's redis-py fails on a slot map that names a dead primary
        wait_until(lambda s=server: {entry[2][1] for entry in s.run("CLUSTER", "SLOTS")} == primaries, "CLUSTER SLOTS names it")
    write_and_read_keys(cluster_client(deployment.groups["two"][0]), b"after")
    old.start()
    deployment.wait_until_check_passes()


def test_published_message_reaches_every_subscriber_once(deployment):
    """Every server and the proxy has a subscriber and a publisher."""
    nodes = [*deployment.servers, deployment.proxy]
    subscriptions = [node.client().pubsub() for node in nodes]
    for subscription in subscriptions:
        subscription.subscribe("news")
        assert subscription.get_message(timeout=TIMEOUT_S)["type"] == "subscribe"
    for node in nodes:
        node.client().publish("news", node.port)
    for subscription in subscriptions:
        received = [int(subscription.get_message(timeout=TIMEOUT_S)["data"]) for _ in nodes]
        assert sorted(received) == sorted(node.port for node in nodes)
        assert subscription.get_message(timeout=0.2) is None


def test_handover_causes_no_error_through_the_proxy(deployment):
    """A client writes to both groups after one of them has changed its primary."""
    client, old = deployment.proxy.client(), deployment.primary("two")
    client.ping()
    deployment.order("failover", "two")
    for _ in range(20):
        write_keys(client, b"during")
    wait_until(lambda: deployment.primary("two") is not old, "another server is primary")
    write_and_read_keys(client, b"after")


def test_jumping_wall_clock_causes_no_failover(sandbox):
    """clock.c shifts the clocks of all nodes by an hour in each direction. A key with two hours to live survives."""
    offset_file = sandbox.folder / "clock"
    offset_file.write_bytes(struct.pack("q", 0))
    library = sandbox.preload_library(pathlib.Path(__file__).with_name("clock.c"))
    deployment = start_cluster(sandbox, env={"LD_PRELOAD": library, "TORC_TEST_CLOCK": str(offset_file)})
    epochs = [deployment.epoch(group) for group in GROUPS]
    client, primary = deployment.proxy.client(), deployment.primary("one")
    client.set("stays", "here", ex=7200)
    for offset_s in (3600, -3600, 0):
        with open(offset_file, "r+b") as file:  # the nodes have mapped it, so it must not be truncated
            file.write(struct.pack("q", offset_s))
        wait_until(lambda s=offset_s: abs(primary.client().time()[0] - time.time() - s) < 60, "the clock has jumped")
        write_and_read_keys(client, b"%d" % offset_s)
    assert [deployment.epoch(group) for group in GROUPS] == epochs
    assert client.get("stays") == b"here"
