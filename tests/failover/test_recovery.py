"""The register is rebuilt from the servers. tests/manual/test_recovery.py covers `torc-ctl recover`."""
import re

import pytest
import redis

from lib import Counters, Deployment, wait_until

DURABLE = ["--appendonly", "yes"]


def stored_text(server):
    return (server.folder / "torc.guard").read_text()


def test_all_machines_restart_and_the_sentinels_are_empty(sandbox):
    """The data, the settings and the deployment's id survive, although the configured primary is a replica by then."""
    deployment = Deployment(sandbox, server_options=DURABLE, tolerant=True).start()
    deployment.hand_over()
    deployment.set_acks(1)
    deployment.proxy.client().set("key", "value")
    old_id, old_epoch = deployment.record().deployment_id, deployment.epoch()
    for node in deployment.sentinels + deployment.servers:
        node.kill()
    for sentinel in deployment.sentinels:
        sentinel.wipe()
        sentinel.start()
    for server in deployment.servers:
        server.start()
    deployment.wait_until_rebuilt()
    assert deployment.proxy.client().get("key") == b"value"
    assert deployment.record().deployment_id == old_id
    assert deployment.epoch() > old_epoch
    assert deployment.record().groups["mymaster"].acks == 1


def test_two_of_three_sentinels_are_emptied_under_load(sandbox):
    """The survivor joins the new register, no write is lost, and failover works again."""
    deployment = Deployment(sandbox).start()
    deployment.set_acks(1)
    with Counters(deployment, 2) as counters:
        deployment.empty_sentinels(deployment.sentinels[1:])
        deployment.wait_until_rebuilt()
        old = deployment.primary()
        old.kill()
        deployment.wait_for_failover(old)
        counters.wait_for_progress()
    counters.assert_nothing_lost()
    for sentinel in deployment.sentinels:
        assert len(sentinel.run("SENTINEL", "SENTINELS", "mymaster")) == 2


def test_a_group_that_no_sentinel_is_configured_for_is_found(sandbox):
    """The servers' backup leads to a group without slots, whose state then comes from its own servers."""
    deployment = Deployment(sandbox, {"one": 2}, tolerant=True).start()
    other = sandbox.server()
    other.client().set("key", "value")
    deployment.proxy.kill()
    deployment.sentinel().execute_command("SENTINEL", "MONITOR", "two", other.host, other.port, 2)
    wait_until(lambda: all(re.search(r"^#backup .*group two ", stored_text(s), re.M) for s in deployment.servers), "the backup is stored")
    deployment.sentinel().execute_command("SENTINEL", "SET", "two", "parallel-syncs", 7)
    wait_until(lambda: re.search(r"^record .*parallel-syncs 7", stored_text(other), re.M), "the setting is stored")
    deployment.empty_sentinels()
    wait_until(lambda: deployment.record().generation and other.info("replication")["guard_epoch"] > 2, "the second group has failed over")
    assert deployment.record().settings["two"]["parallel-syncs"] == "7"
    wait_until(lambda: other.info("replication")["guard_state"] == "leading", "it serves")
    assert other.retrying_client().get("key") == b"value"


def test_a_server_promises_only_after_silence_and_then_keeps_its_word(sandbox):
    """The promise outlasts a restart, and torc.guard has only lines that older releases accept."""
    deployment = Deployment(sandbox, tolerant=True).start()
    server, record = deployment.replicas()[0], deployment.record()
    member = next(member.id for member in record.members if member.port == server.port)
    with pytest.raises(redis.ResponseError, match="TRYAGAIN|recently heard"):
        server.run("GUARD", "PROMISE", member, "2-5")
    with pytest.raises(redis.ResponseError, match="another generation"):
        deployment.primary().run("REPLCONF", "generation", "2-5")
    with pytest.raises(redis.ResponseError, match="does not name"):
        deployment.primary().run("REPLCONF", "member", "f" * 40, "group", "mymaster")
    for sentinel in deployment.sentinels:
        sentinel.kill()
    wait_until(lambda: "0" == dict(zip(*[iter(server.run("GUARD", "REPORT"))] * 2))["wait-ms"], "the server would promise")
    server.run("GUARD", "PROMISE", member, "2-5")
    server.restart()
    for words in (["PROMISE", member, "2-4"], ["ADOPT", member, record.text], ["REFUSE", "mymaster", 9], ["DETACH", "mymaster", 9, "1-9"]):
        with pytest.raises(redis.ResponseError, match="GENERATION 2-5"):
            server.run("GUARD", *words)
    lines = [line for line in stored_text(server).splitlines() if line and not line.startswith("#")]
    assert {line.split()[0] for line in lines} <= {"member", "refused", "led", "synced", "clean", "founding", "record"}
    assert any(line.startswith('record "version 2000000000\\n') for line in lines)
    for sentinel in deployment.sentinels:
        sentinel.start()
    wait_until(lambda: deployment.record().generation > 2, "the sentinels have rebuilt above the promise")
    deployment.wait_until_rebuilt()


@pytest.mark.parametrize("program", [None, "redis-server"])
def test_sentinels_start_while_the_primary_is_dead(sandbox, program):
    """They meet on a replica and promote one. The old primary returns as a replica."""
    deployment = Deployment(sandbox, server_program=program)
    primary, *replicas = (server.start() for server in deployment.servers)
    for replica in replicas:
        replica.follow(primary)
    primary.client().set("key", "value")
    wait_until(lambda: all(replica.client().get("key") for replica in replicas), "the replicas have the key")
    primary.kill()
    for sentinel in deployment.sentinels:
        sentinel.options += deployment.monitor_options() + ["--sentinel", "down-after-milliseconds", "mymaster", 1000]
        for replica in replicas:
            sentinel.options += ["--sentinel", "known-replica", "mymaster", replica.host, replica.port]
        sentinel.start()
    wait_until(lambda: any(replica.info("replication")["role"] == "master" for replica in replicas), "a replica is promoted")
    deployment.recover()
    wait_until(lambda: primary.retrying_client().get("key") == b"value", "the old primary has the key again")
