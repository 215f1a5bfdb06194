"""The register is rebuilt from the servers: automatically, and with `torc-ctl recover`."""
import pathlib
import re
import shlex
import shutil

import pytest
import redis

from lib import Counters, Deployment, wait_until
from lib.record import Record

PAGE = pathlib.Path(__file__).parents[2] / "docs/operations/recovery.md"
DURABLE = ["--appendonly", "yes"]


def generation(deployment):
    found = re.search(r"^generation (\d+) ", deployment.record().text or "", re.M)
    return int(found[1]) if found else 0


def deployment_id(deployment):
    return re.search(r"^deployment (\w+)", deployment.record().text, re.M)[1]


def stored_text(server):
    return (server.folder / "torc.guard").read_text()


def empty(sentinels):
    for sentinel in sentinels:
        sentinel.kill()
    for sentinel in sentinels:
        sentinel.wipe()
        sentinel.start()


def wait_until_rebuilt(deployment):
    wait_until(lambda: all("\ngeneration " in (s.run("SENTINEL", "RECORD") or "") for s in deployment.sentinels),
               "all sentinels have the rebuilt record")
    deployment.wait_until_healthy()
    deployment.wait_for_writes()


def printed_command(heading):
    """The words after `torc-ctl -s $SENTINELS` in the first such command of that section of the manual."""
    section = PAGE.read_text().split("## " + heading + "\n")[1]
    return shlex.split(re.search(r"^    torc-ctl -s \$SENTINELS (.*)", section, re.M)[1])


def test_all_machines_restart_and_the_sentinels_are_empty(sandbox):
    """The data, the settings and the deployment's id survive, although the configured primary is a replica by then."""
    deployment = Deployment(sandbox, server_options=DURABLE, tolerant=True).start()
    deployment.hand_over()
    deployment.set_acks(1)
    deployment.proxy.client().set("key", "value")
    old_id, old_epoch = deployment_id(deployment), deployment.epoch()
    for node in deployment.sentinels + deployment.servers:
        node.kill()
    for sentinel in deployment.sentinels:
        sentinel.wipe()
        sentinel.start()
    for server in deployment.servers:
        server.start()
    wait_until_rebuilt(deployment)
    assert deployment.proxy.client().get("key") == b"value"
    assert deployment_id(deployment) == old_id
    assert deployment.epoch() > old_epoch
    assert deployment.record().groups["mymaster"].acks == 1


def test_two_of_three_sentinels_are_emptied_under_load(sandbox):
    """The survivor joins the new register, no write is lost, and failover works again."""
    deployment = Deployment(sandbox).start()
    deployment.set_acks(1)
    with Counters(deployment, 2) as counters:
        empty(deployment.sentinels[1:])
        wait_until_rebuilt(deployment)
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
    empty(deployment.sentinels)
    wait_until(lambda: generation(deployment) and other.info("replication")["guard_epoch"] > 2, "the second group has failed over")
    assert deployment.record().settings["two"]["parallel-syncs"] == "7"
    wait_until(lambda: other.info("replication")["guard_state"] == "leading", "it serves")
    assert other.retrying_client().get("key") == b"value"


def test_recover_without_a_server_that_is_missing(sandbox):
    """Nothing is rebuilt automatically. The command names the risk and asks, and the server rejoins when it returns."""
    deployment = Deployment(sandbox, tolerant=True).start()
    deployment.set_acks(1)
    deployment.proxy.client().set("key", "value")
    lost = deployment.replicas()[0]
    lost.kill()
    empty(deployment.sentinels)
    wait_until(lambda: "torc-ctl recover" in deployment.sentinels[0].log(), "the log names the way out")
    words = printed_command("Servers that never return")
    status, output = deployment.ctl(*words, answer="n\n")
    assert status == 1 and lost.address + " does not answer" in output and "AT RISK" in output
    assert not any("promised" in stored_text(server) for server in deployment.servers)
    status, output = deployment.ctl(*words, answer="y\n")
    assert status == 0, output
    deployment.wait_for_writes()
    assert deployment.proxy.client().get("key") == b"value"
    assert [member.port for member in deployment.record().members if "away" in member.flags] == [lost.port]
    deployment.recover()


def test_recover_with_one_sentinel_left(sandbox):
    """The two others had only been paused. They join the new register when they resume."""
    deployment = Deployment(sandbox, tolerant=True).start()
    deployment.proxy.client().set("key", "value")
    survivor, *others = deployment.sentinels
    with others[0].paused(), others[1].paused():
        output = deployment.order("-s", survivor.address, *printed_command("Two of three sentinels are lost"))
        assert "Nothing is at risk" in output
        assert len(Record(survivor.run("SENTINEL", "RECORD")).sentinels) == 1
    wait_until_rebuilt(deployment)
    assert deployment.proxy.client().get("key") == b"value"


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
    wait_until(lambda: generation(deployment) > 2, "the sentinels have rebuilt above the promise")
    wait_until_rebuilt(deployment)


def test_recover_a_group_of_redis(sandbox):
    """The surviving sentinel's record is used, and the primary stays."""
    deployment = Deployment(sandbox, server_program="redis-server", tolerant=True).start()
    primary = deployment.primary()
    empty(deployment.sentinels[1:])
    assert "runs Redis" in deployment.order(*printed_command("Groups of Redis servers"))
    wait_until_rebuilt(deployment)
    assert deployment.primary() is primary


def test_a_clone_gets_a_new_id(sandbox):
    """The clone has the copied data and the shared options, and the original is not touched."""
    original = Deployment(sandbox, {"mymaster": 2}, server_options=DURABLE, tolerant=True).start()
    original.proxy.client().set("key", "value")
    original.primary().run("WAITAOF", 1, 0, 0)
    wait_until(lambda: original.ctl("config", "set", "maxmemory-samples", 9).status == 0, "the option is shared")
    clone = Deployment(sandbox, {"mymaster": 2}, server_options=DURABLE, use_ctl=True)
    epoch = original.epoch()
    wait_until(lambda: all((s.folder / f"torc-{s.port}.shared").exists() for s in original.servers), "the option is stored")
    for source, target in zip(original.servers, clone.servers):
        shutil.copytree(source.folder, target.folder, dirs_exist_ok=True)
        (target.folder / f"torc-{source.port}.shared").rename(target.folder / f"torc-{target.port}.shared")
    for node in clone.servers + clone.sentinels:
        node.start()
    words = printed_command("Clone a deployment")
    clone.order(*words[:words.index("$CLONES")], *(server.address for server in clone.servers))
    clone.wait_until_healthy()
    assert clone.primary().retrying_client().get("key") == b"value"
    wait_until(lambda: clone.ctl("config", "set", "lfu-log-factor", 9).status == 0, "the clone shares options")
    server = clone.replicas()[0]
    server.restart()
    assert server.client().config_get("maxmemory-samples") == {"maxmemory-samples": "9"}
    assert deployment_id(clone) != deployment_id(original)
    assert original.is_healthy() and (generation(original), original.epoch()) == (0, epoch)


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
