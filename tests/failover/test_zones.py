"""Zones in the record, the proof of `torc-ctl check`, and `acks … --other-zone`."""
import json

import pytest
import redis

from lib import Counters, Deployment, wait_until
from lib.deployment import GROUP
from lib.scaling import CLUSTER_MODE, assert_holds, fill
from lib.wait import succeeds


def in_zones(sandbox, servers, sentinels="abc", **settings):
    """One group, not started yet. Each letter is the zone of a process, and "-" is none."""
    deployment = Deployment(sandbox, {GROUP: len(servers)}, sentinels=len(sentinels), use_ctl=True, **settings)
    for node, zone in zip(deployment.servers + deployment.sentinels, servers + sentinels):
        node.options += [] if zone == "-" else ["--availability-zone", zone]
    return deployment


def wait_for_zones(deployment, zones):
    wait_until(lambda: sorted(deployment.record().zones.values()) == sorted(zones), "the record has the zones " + zones)


def wait_for_check(deployment, status, *texts):
    def agrees():
        result = deployment.ctl("check")
        return result.status == status and all(text in result.output for text in texts)

    wait_until(agrees, "check exits with %d and says %s" % (status, texts))


def move(deployment, server, zone):
    server.run("CONFIG", "SET", "availability-zone", zone)
    wait_until(lambda: "%s  zone %s" % (server.address, zone) in deployment.ctl("status").output, "the record has the new zone")


def test_check_names_the_group_and_the_zone(sandbox):
    deployment = in_zones(sandbox, "aabc", tolerant=True).start()
    wait_for_zones(deployment, "aabcabc")
    status = json.loads(deployment.order("--json", "status"))
    assert {m["port"]: m["zone"] for m in status["groups"][0]["members"]} == {s.port: z for s, z in zip(deployment.servers, "aabc")}
    assert sorted(s["zone"] for s in status["sentinels"]) == list("abc")
    overview = json.loads(deployment.order("--json", "top"))
    assert sorted(s["zone"] for s in overview["shards"][0]["servers"] + overview["sentinels"]) == sorted("aabcabc")
    assert "\nsentinel-zone " in deployment.order("export")
    wait_for_check(deployment, 0, "would survive the loss of any one zone, but a group with acks 0")

    deployment.order("acks", GROUP, 1)
    wait_for_check(deployment, 1, GROUP + " would not survive the loss of the zone a: the remaining servers might lack", "--other-zone")
    deployment.order("acks", GROUP, 1, "--other-zone")
    wait_for_check(deployment, 0, "would survive the loss of any one zone.")
    assert "wait for 1 of its replicas in other zones" in deployment.order("status")
    for node in deployment.servers[3], deployment.sentinels[2]:
        node.stop()
        wait_for_check(deployment, 1, node.address)
        assert "would survive" not in deployment.ctl("check").output
        node.start()
        wait_for_check(deployment, 0, "would survive the loss of any one zone.")

    move(deployment, deployment.servers[3], "b")
    wait_for_check(deployment, 1, "would not survive the loss of the zone a: too few replicas would remain")
    move(deployment, deployment.servers[3], "c")
    deployment.sentinels[2].run("SENTINEL", "CONFIG", "SET", "availability-zone", "b")
    wait_for_check(deployment, 1, "The loss of the zone b would leave 1 of 3 sentinels")
    deployment.sentinels[2].run("SENTINEL", "CONFIG", "SET", "availability-zone", "")
    wait_for_check(deployment, 1, "The zone of %s is not known" % deployment.sentinels[2].address)


@pytest.mark.parametrize("zones, notice", [("--", "Everything runs on the machine 127.0.0.1"), ("aa", "the loss of the zone a")])
def test_without_zones_on_the_sentinels_it_is_a_notice(sandbox, zones, notice):
    """Servers may have zones only for their clients."""
    deployment = in_zones(sandbox, zones, "---", tolerant=True).start()
    wait_for_check(deployment, 0, notice)
    status, output = deployment.ctl("acks", GROUP, 1, "--other-zone")
    assert status == 1 and ("needs an availability-zone" if zones == "--" else "would wait forever") in output, output


def test_only_other_zones_acknowledge(sandbox):
    deployment = in_zones(sandbox, "aab", tolerant=True, server_options=["--min-replicas-ack-timeout", 500]).start()
    primary, near, far = deployment.servers
    deployment.order("acks", GROUP, 1, "--other-zone")
    assert "in other zones than the primary's" in deployment.ctl("--yes", "remove", GROUP, far.address).output
    with far.paused():
        with pytest.raises(redis.ResponseError, match="UNCONFIRMED"):
            primary.client().set("key", 1)
        wait_until(lambda: near.client().get("key") == b"1", "the replica in the same zone has the write")
        primary.run("CONFIG", "SET", "min-replicas-ack-timeout", 60000)
        move(deployment, near, "c")
        assert primary.client().set("key", 2)
    wait_until(lambda: "not confirmed" not in deployment.ctl("check").output, "the primary has confirmed the new zones")


def test_a_zone_with_the_primary_and_a_replica_is_cut_off(sandbox, network):
    """The usual quorum would need that replica. The two still reach each other, and clients reach them."""
    machines = network.add_machines(4)
    deployment = in_zones(sandbox, "abca", machines=machines).start()
    deployment.order("acks", GROUP, 1, "--other-zone")
    wait_for_check(deployment, 0, "would survive the loss of any one zone or machine.")
    old, inside, outside = deployment.primary(), [machines[0], machines[3]], machines[1:3]
    assert old.machine in inside
    with Counters(deployment) as counters:
        for machine in machines:
            machine.drop_packets_to(outside if machine in inside else inside)
        assert deployment.wait_for_failover(old).machine in outside
        counters.wait_for_progress()
        for machine in machines:
            machine.allow_packets_to(outside if machine in inside else inside)
        deployment.wait_until_healthy()
    counters.assert_nothing_lost()
    assert "possible-loss" not in deployment.record().text
    wait_for_check(deployment, 0, "would survive the loss of any one zone or machine.")


def test_the_second_release_is_refused(sandbox, second_release):
    """Its sentinels and proxies carry the zones along, and its servers never lead a group that demands another zone."""
    deployment = in_zones(sandbox, "abc", tolerant=True)
    server, sentinel = deployment.servers[2], deployment.sentinels[0]
    programs = {node: node.program for node in (server, sentinel)}
    server.program, sentinel.program = str(second_release / "torc-server"), str(second_release / "torc-sentinel")
    deployment.proxy.program = str(second_release / "torc-proxy")
    deployment.start()
    wait_for_zones(deployment, "abcbc")
    sentinel.run("SENTINEL", "SET", GROUP, "parallel-syncs", 2)
    wait_until(lambda: "parallel-syncs 2" in sentinel.run("SENTINEL", "RECORD"), "the older sentinel has written the record")
    assert len(deployment.record().zones) == 5
    deployment.wait_until_check_passes()

    for node in sentinel, server:
        for asked in deployment.sentinels:
            result = deployment.ctl("-s", asked.address, "acks", GROUP, 1, "--other-zone")
            assert result.status == 1 and "cannot demand another zone" in result.output, result
        node.program = programs[node]
        node.restart()
        deployment.wait_until_check_passes()
    deployment.order("acks", GROUP, 1, "--other-zone")

    server.program = str(second_release / "torc-server")
    server.options += ["--replica-priority", 1]
    server.restart()
    wait_for_check(deployment, 1, "which the release of %s cannot do" % server.address)
    deployment.wait_until_healthy()
    assert deployment.hand_over() is deployment.servers[1]


def test_a_new_shard_gets_the_demand(sandbox):
    """Its keys arrive although only one of its replicas counts."""
    deployment = in_zones(sandbox, "abc", tolerant=True, server_options=CLUSTER_MODE).start(replicate=False)
    deployment.order("acks", GROUP, 1, "--other-zone")
    data = fill(deployment, 200)
    servers = [sandbox.server(*CLUSTER_MODE, "--availability-zone", zone) for zone in "aab"]
    deployment.order("add-shard", "new=" + ",".join(server.address for server in servers))
    assert [group["acks_zone"] for group in json.loads(deployment.order("--json", "status"))["groups"]] == ["other", "other"]
    assert servers[2].client().dbsize() > 0
    assert_holds(deployment, data)


def test_an_older_server_that_wins_the_election_takes_no_write(sandbox, second_release):
    deployment = in_zones(sandbox, "ab", tolerant=True).start()
    primary, older = deployment.servers
    deployment.order("acks", GROUP, 1, "--other-zone")
    older.stop()
    older.program = str(second_release / "torc-server")
    older.start()
    deployment.wait_until_healthy()
    wait_until(lambda: succeeds(primary.client().set, "key", 1), "the older server acknowledges writes")
    primary.kill()
    wait_until(lambda: deployment.primary() is older, "the record names the only server")
    wait_for_check(deployment, 1, "is not allowed to become the primary")
    assert older.info("replication")["role"] == "slave"
    deployment.sentinel().execute_command("SENTINEL", "ACKS", GROUP, 0)
    deployment.wait_for_writes()
    assert deployment.proxy.client().get("key") == b"1"
