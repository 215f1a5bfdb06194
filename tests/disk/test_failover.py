"""A replica has its own cold set, and keeps in memory what is read at its primary."""
import random

import pytest
from lib import Certificates, Deployment, ReplyError, wait_until
from lib.repair import wait_until_caught_up

SMALL = ("--maxmemory", "8mb", "--maxdisk", "128mb", "--disk-segment-bytes", "256kb")
KEYS = 30000
HOT = range(8000, 28000, 20)


def value(number):
    return random.Random(number).randbytes(1000)


def fill(client):
    for first in range(0, KEYS, 100):
        client.mset({"k%d" % n: value(n) for n in range(first, first + 100)})


def read(client, numbers):
    for at in range(0, len(numbers), 100):
        assert client.mget("k%d" % n for n in numbers[at:at + 100]) == [value(n) for n in numbers[at:at + 100]]


def field(server, name):
    return server.info("everything")[name]


def fetches_for_hot_keys(server):
    before = field(server, "disk_fetched_values") - field(server, "disk_warmed_values")
    read(server.client(), HOT)
    return field(server, "disk_fetched_values") - field(server, "disk_warmed_values") - before


def read_until_warm(client, replicas, rounds=4):
    """Reads the hot keys until the replicas have fetched most of them, and have then asked for some more rounds."""
    def reads_until(condition, what):
        wait_until(lambda: read(client, HOT) or condition(), what, pause_s=0.05)

    reads_until(lambda: all(field(replica, "disk_warmed_values") >= len(HOT) / 2 for replica in replicas), "the replicas are warm")
    since_s = field(replicas[0], "uptime_in_seconds")
    reads_until(lambda: field(replicas[0], "uptime_in_seconds") >= since_s + rounds, "more rounds have passed")


def askers(server):
    return [client for client in server.client().client_list() if client["cmd"] == "replconf" and "S" not in client["flags"]]


@pytest.mark.parametrize("policy", ["noeviction", "allkeys-lfu"])
def test_after_a_failover_the_hot_keys_are_in_memory(sandbox, policy):
    deployment = Deployment(sandbox, tolerant=True, server_password="secret", server_options=(*SMALL, "--maxmemory-policy", policy)).start()
    old, client = deployment.primary(), deployment.proxy.client()
    fill(old.client())
    read_until_warm(client, deployment.replicas())
    deployment.hand_over()
    new = deployment.primary()
    assert new is not old and field(new, "disk_keys") > KEYS / 2
    assert fetches_for_hot_keys(new) < len(HOT) / 5


def test_hints_pass_down_a_chain_over_tls_and_leave_the_stream_alone(sandbox):
    tls = Certificates(sandbox.folder / "tls")
    servers = [sandbox.server(*SMALL, "--repl-ping-replica-period", 3600, tls=tls) for _ in range(3)]
    for primary, replica in zip(servers, servers[1:]):
        replica.follow(primary)
    fill(servers[0].client())
    wait_until_caught_up(servers[0], servers[2])
    offset = field(servers[0], "master_repl_offset")
    read_until_warm(servers[0].client(), servers[1:])
    assert field(servers[0], "master_repl_offset") == offset
    servers[2].client().replicaof("no", "one")
    assert fetches_for_hot_keys(servers[2]) < len(HOT) / 5
    wait_until(lambda: not askers(servers[1]), "a primary asks no longer")


def test_a_scan_of_cold_keys_at_the_primary_does_not_cool_the_replica(sandbox):
    primary, replica = sandbox.server(*SMALL), sandbox.server(*SMALL)
    replica.follow(primary)
    client = primary.client()
    fill(client)
    wait_until_caught_up(primary, replica)
    read_until_warm(client, [replica])
    # The last keys written are still in the primary's memory. A fast scan would make them look as recently used as the hot keys.
    resident_at_most = 6000
    for first in range(0, KEYS - resident_at_most, 1000):
        read(client, range(first, first + 1000))
        read(client, HOT)
    assert fetches_for_hot_keys(replica) < len(HOT) / 5


def test_only_a_replica_with_values_on_disk_asks(sandbox):
    primary, plain, roomy, small = (sandbox.server(*options) for options in (SMALL, (), ("--maxdisk", "128mb"), SMALL))
    for replica in plain, roomy, small:
        replica.follow(primary)
    fill(primary.client())
    read_until_warm(primary.client(), [small])
    assert len(askers(primary)) == 1


def test_a_primary_without_hints_is_asked_once(sandbox, released):
    primary, replica = sandbox.server(program=released / "torc-server"), sandbox.server(*SMALL)
    replica.follow(primary)
    fill(primary.client())
    wait_until(lambda: "does not tell which keys it reads" in replica.log_tail(50), "the replica has asked")
    wait_until(lambda: not askers(primary), "it has left")
    wait_until_caught_up(primary, replica)
    assert field(primary, "sync_full") == 1
    read(replica.client(), HOT)


def test_a_request_for_hints_is_checked_and_bounded(sandbox):
    server = sandbox.server()
    fill(server.client())
    connection = server.connect()
    for words in (-1, 0, 0), (0, "x", 0), (0, 0, 2**64):
        with pytest.raises(ReplyError, match="^ERR"):
            connection.run("REPLCONF", "hot-keys", *words)
    assert connection.run("REPLCONF", "hot-keys", 100, 2**31 - 1, 5)[1:] == [0, 0, b""]
    for cursor in 0, 2**63 - 1:
        assert len(connection.run("REPLCONF", "hot-keys", 100, 0, cursor)[3]) < 20000


def test_an_offer_of_values_needs_the_right_to_sync(sandbox):
    server = sandbox.server()
    words = "REPLCONF", "repair", b"torc-repair @short", "site", ""
    assert server.connect().run(*words) == b""
    server.run("ACL", "SETUSER", "default", "-psync")
    with pytest.raises(ReplyError, match="^NOPERM"):
        server.connect().run(*words)


@pytest.mark.parametrize("words, lacking, enough", [
    (("REPLCONF", "hot-keys", 100, 0, 0), ("~app:*", "+replconf"), "+psync"),
    (("VERIFY", "DAMAGED"), ("~app:*", "+verify"), "~*"),
])
def test_lists_of_keys_need_a_right_to_all_keys(sandbox, words, lacking, enough):
    server = sandbox.server()
    server.run("ACL", "SETUSER", "user", "on", ">secret", *lacking)
    connection = server.connect()
    connection.run("AUTH", "user", "secret")
    with pytest.raises(ReplyError, match="^NOPERM"):
        connection.run(*words)
    server.run("ACL", "SETUSER", "user", enough)
    assert isinstance(connection.run(*words), list)
