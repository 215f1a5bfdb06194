"""A deployment is stopped cleanly or loses power, and is started again."""
import shutil

import pytest
import redis

from lib import GROUP, ROOT, Counters, Deployment, succeeds, wait_until


def offset(server):
    return server.info("replication")["master_repl_offset"]


def test_aof_ends_at_the_offset_of_a_clean_shutdown(sandbox):
    """PINGs advance the replication stream without a write. A server whose files ended before them would count as crashed."""
    primary, replica = sandbox.server("--repl-ping-replica-period", 1), sandbox.server("--appendonly", "yes")
    replica.follow(primary)
    wait_until(lambda: not any(replica.info("persistence")["aof_rewrite_" + state] for state in ("in_progress", "scheduled")),
               "the replica has its AOF")
    primary.client().set("key", "value")
    wait_until(lambda: replica.client().get("key"), "the replica has the key")
    written = offset(replica)
    wait_until(lambda: offset(replica) > written, "a PING has arrived")
    primary.kill()
    wait_until(lambda: not replica.follows(primary), "the link is down")
    before = offset(replica)
    assert replica.stop() == 0
    replica.options += ["--replicaof", primary.host, primary.port]
    assert offset(replica.start()) == before


def test_cold_start_takes_one_failover(sandbox):
    """A second one would cost the replicas a full sync, and make them keep their data aside for no reason."""
    deployment = Deployment(sandbox, server_options=["--appendonly", "yes"], tolerant=True).start()
    deployment.set_acks(1)
    deployment.proxy.client().set("key", "value")
    epoch = deployment.epoch()
    for node in deployment.sentinels + deployment.servers:
        assert node.stop() == 0
    deployment.recover()
    deployment.wait_for_writes()
    assert deployment.proxy.client().get("key") == b"value"
    assert deployment.epoch() == epoch + 1
    assert "possible-loss" not in deployment.record().settings[GROUP]
    assert [server.info("replication")["discarded_files"] for server in deployment.servers] == [0, 0, 0]


def test_primary_stops_waiting_when_all_others_have_gone(sandbox):
    deployment = Deployment(sandbox, server_options=["--shutdown-timeout", 600], tolerant=True).start()
    primary = deployment.primary()
    others = deployment.sentinels + deployment.replicas()
    for sentinel in deployment.sentinels:
        sentinel.pause()
    primary.popen.terminate()
    wait_until(lambda: "asked to hand the role" in primary.log(), "the primary waits for a handover")
    for node in others:
        node.kill()
    assert primary.wait() == 0


@pytest.mark.parametrize("options", [["--save", "3600 1"], ["--appendonly", "yes"]], ids=["snapshots", "aof"])
def test_signal_to_all_at_once_loses_no_write(sandbox, options):
    deployment = Deployment(sandbox, server_options=options, tolerant=True).start()
    primary, nodes = deployment.primary(), deployment.servers + deployment.sentinels
    with Counters(deployment, pause_s=0) as counters:
        for node in nodes:
            node.popen.terminate()
        assert [node.wait() for node in nodes] == [0] * len(nodes)
        for node in sorted(nodes, key=lambda node: node is primary):
            node.start()
        counters.wait_for_progress()
    counters.assert_nothing_lost()


@pytest.mark.parametrize("options", [["--save", "3600 1"], ["--appendonly", "yes"]], ids=["snapshots", "aof"])
def test_stopping_one_after_another_sets_nothing_aside(sandbox, options):
    """Each stop begins an epoch, so the first server returns with a replication id that is several promotions old."""
    deployment = Deployment(sandbox, server_options=[*options, "--repl-diskless-sync-delay", 0], tolerant=True).start()
    with Counters(deployment) as counters:
        for _ in deployment.servers:
            counters.wait_for_progress()
            assert deployment.primary().stop() == 0
        deployment.recover()
        counters.wait_for_progress()
    counters.assert_nothing_lost()
    assert not list(sandbox.folder.rglob("discarded-*.rdb"))
    assert "possible-loss" not in deployment.record().settings[GROUP]


@pytest.mark.parametrize("appendonly, has_old_folder", [("no", False), ("yes", False), ("yes", True)])
def test_last_primary_sets_aside_only_confirmed_writes(sandbox, appendonly, has_old_folder):
    options = ["--save", "3600 1", "--appendonly", appendonly, "--repl-diskless-sync-delay", 0]
    deployment = Deployment(sandbox, {GROUP: 2}, server_options=options, tolerant=True).start()
    deployment.set_acks(1)
    primary, (replica,) = deployment.primary(), deployment.replicas()
    primary.run("SET", "first", 1)
    assert replica.stop() == 0
    old_folder = shutil.copytree(replica.folder, sandbox.folder / "old")
    replica.start()
    wait_until(lambda: succeeds(lambda: primary.run("SET", "confirmed", 1)), "the replica confirms writes")
    wait_until(lambda: replica.info("replication")["takeover_ready"], "the replica is ready")
    assert replica.stop() == 0
    primary.client().config_set("min-replicas-ack-timeout", 10)
    with pytest.raises(redis.ResponseError, match="UNCONFIRMED"):
        primary.run("SET", "unconfirmed", 1)
    assert primary.stop() == 0
    if has_old_folder:
        shutil.rmtree(replica.folder)
        old_folder.rename(replica.folder)
    replica.start()
    wait_until(lambda: replica.info("replication")["role"] == "master", "the replica is promoted")
    primary.start()
    wait_until(lambda: primary.follows(replica), "the last primary follows")
    assert replica.client().exists("confirmed") != has_old_folder
    assert primary.info("replication")["discarded_files"] == has_old_folder


@pytest.mark.parametrize("appendonly, ending", [("no", "return"), ("yes", "return"), ("yes", "timeout"), ("no", "force")])
def test_group_waits_for_the_newest_files_after_a_power_cut(sandbox, appendonly, ending):
    deployment = Deployment(sandbox, {GROUP: 2}, server_options=["--save", "3600 1", "--appendonly", appendonly], tolerant=True).start()
    primary, (replica,) = deployment.primary(), deployment.replicas()
    wait_until(lambda: replica.client().get("probe") and succeeds(replica.client().save), "the replica has saved data")
    replica.kill()
    primary.client().mset({number: "saved" for number in range(1000)})
    primary.client().save()
    for node in [*deployment.sentinels, primary]:
        node.kill()
    for node in [*deployment.sentinels, replica]:
        node.start()
    wait_until(lambda: "waits for %s, which may have the newest" % primary.address in deployment.ctl("status").output, "the wait is shown")
    if ending == "return":
        primary.start()
    elif ending == "timeout":
        deployment.sentinel().execute_command("SENTINEL", "SET", GROUP, "failover-timeout", 1)
    else:
        deployment.order("failover", GROUP, "--force")
    deployment.wait_for_writes()
    assert deployment.proxy.client().exists(999) == (ending == "return")
    notice = {"return": "best available copy", "timeout": "not all were back in time", "force": "was forced"}[ending]
    wait_until(lambda: notice in deployment.ctl("status").output, "the notice names the cause")


@pytest.mark.parametrize("ending", ["return", "timeout", "force", "cache"])
def test_replica_that_was_cut_off_waits_for_the_files_of_its_primary(sandbox, ending):
    """Sentinels that restart during the wait keep to it. A cache has no files to wait for."""
    options = ["--save", "", "--appendonly", "no" if ending == "cache" else "yes"]
    deployment = Deployment(sandbox, {GROUP: 2}, server_options=options, tolerant=True).start()
    primary, (replica,) = deployment.primary(), deployment.replicas()
    wait_until(lambda: replica.client().get("probe"), "the replica has data")
    primary.run("ACL", "SETUSER", "default", "-psync", "-sync")
    primary.run("CLIENT", "KILL", "TYPE", "replica")
    primary.run("SET", "later", 1)
    written = primary.info("server")["uptime_in_seconds"]
    wait_until(lambda: primary.info("server")["uptime_in_seconds"] > written + 3, "the write is old")
    primary.kill()
    if ending != "cache":
        wait_until(lambda: "awaited" in deployment.record().settings.get(GROUP, {}), "the wait is recorded")
        for sentinel in deployment.sentinels:
            sentinel.kill()
            sentinel.start()
        wait_until(lambda: "waits for %s, which may" % primary.address in deployment.ctl("status").output, "the wait is shown")
    if ending == "return":
        primary.start()
    elif ending == "timeout":
        deployment.sentinel().execute_command("SENTINEL", "SET", GROUP, "failover-timeout", 1)
    elif ending == "force":
        deployment.order("failover", GROUP, "--force")
    deployment.wait_for_writes()
    assert deployment.proxy.client().exists("later") == (ending == "return")
    if notice := {"timeout": "not all were back in time", "force": "was forced"}.get(ending):
        wait_until(lambda: notice in deployment.ctl("status").output, "the notice names the cause")


@pytest.mark.parametrize("sentinels", ["running", "restarted"])
def test_replica_that_was_cut_off_still_waits_when_its_primary_crashes_again(sandbox, sentinels):
    """The second crash comes before the sentinels have seen the primary lead for a second."""
    deployment = Deployment(sandbox, {GROUP: 2}, server_options=["--save", "", "--appendonly", "yes"], tolerant=True).start()
    primary, (replica,) = deployment.primary(), deployment.replicas()
    wait_until(lambda: replica.client().get("probe"), "the replica has data")
    replica.run("CONFIG", "SET", "masteruser", "unknown", "masterauth", "wrong")
    primary.run("CLIENT", "KILL", "TYPE", "replica")
    primary.run("SET", "later", 1)
    written = primary.info("server")["uptime_in_seconds"]
    wait_until(lambda: primary.info("server")["uptime_in_seconds"] > written + 3, "the write is old")
    for crash in range(2):
        primary.kill()
        if sentinels == "restarted":
            wait_until(lambda: "awaited" in deployment.record().settings.get(GROUP, {}), "the wait is recorded")
            for sentinel in deployment.sentinels:
                sentinel.kill()
                sentinel.start()
        if crash or sentinels == "restarted":
            wait_until(lambda: "waits for %s, which may" % primary.address in deployment.ctl("status").output, "the wait is shown")
        primary.start()
        deployment.wait_for_writes()
    assert deployment.proxy.client().exists("later")


def test_replica_that_had_crashed_waits_for_a_primary_that_has_stopped(sandbox):
    deployment = Deployment(sandbox, {GROUP: 2}, server_options=["--save", "3600 1"], tolerant=True).start()
    primary, (replica,) = deployment.primary(), deployment.replicas()
    replica.client().save()
    replica.kill()
    primary.client().set("key", "value")
    assert primary.stop() == 0
    replica.start()
    wait_until(lambda: "waits for %s:%d" % (primary.host, primary.port) in deployment.ctl("status").output, "the primary is named")
    deployment.recover()
    deployment.wait_for_writes()
    assert deployment.proxy.client().get("key") == b"value"


def test_promotion_during_the_last_snapshot_is_no_loss_of_files(sandbox):
    """The signal comes while the successor stores its new role, so its snapshot is of the previous epoch."""
    deployment = Deployment(sandbox, {GROUP: 2}, server_options=["--save", "3600 1"], tolerant=True)
    successor, slow = deployment.servers[1], sandbox.folder / "slow"
    successor.env.update(LD_PRELOAD=sandbox.preload_library(ROOT / "tests/failover/slow_disk.c"), TORC_TEST_SLOW_DISK=str(slow))
    deployment.start()
    deployment.proxy.client().set("key", "value")
    wait_until(lambda: successor.client().get("key"), "the replica has the key")
    slow.touch()
    deployment.servers[0].kill()
    wait_until(lambda: "\nled " in (successor.folder / "torc.guard").read_text(), "only the folder's sync is left")
    assert successor.stop() == 0
    slow.unlink()
    successor.start()
    deployment.wait_for_writes()
    assert deployment.proxy.client().get("key") == b"value"
