"""Monitoring tells the truth: each failure shows in `torc-ctl check` with its fix, and in the commands that probes use."""
import concurrent.futures
import json
import shutil
import subprocess

import pytest
import redis

from lib import Deployment, wait_until
from lib.deployment import GROUP

CLUSTER = ("--cluster-enabled", "yes")


def started(sandbox, groups=None, **settings):
    deployment = Deployment(sandbox, groups or {GROUP: 2}, tolerant=True, **settings).start(replicate=not settings.get("use_ctl"))
    wait_until_well(deployment)
    return deployment


def wait_until_well(deployment):
    wait_until(lambda: deployment.ctl("check").status == 0, "check passes")


def wait_for_problem(deployment, kind, text, fix):
    def found():
        status, output = deployment.ctl("--json", "check")
        report = json.loads(output)
        assert all(f["fix"] for f in report["findings"] if f["kind"] != "notice")
        return status == 1 and any(f["kind"] == kind and text in f["text"] and fix in f["fix"] for f in report["findings"])

    wait_until(found, "check reports '%s'" % text, pause_s=0.1)


def error_of(node, *words):
    """The error that the command gets, or ""."""
    try:
        node.client().execute_command(*words)
    except redis.RedisError as error:
        return str(error)
    return ""


def assert_sentinel_reports(sentinel, status, reason):
    assert reason in error_of(sentinel, "SENTINEL", "CKQUORUM", GROUP)
    wait_until(lambda: sentinel.info("sentinel")["master0"]["status"] == status, "INFO has status=" + status)


def test_no_record_is_a_failure(sandbox):
    deployment = Deployment(sandbox, {GROUP: 1}, sentinels=1)
    sentinel = deployment.sentinels[0].start()
    wait_for_problem(deployment, "no-failover", "monitors no group", "torc-ctl create")
    sentinel.run("SENTINEL", "MONITOR", GROUP, "127.0.0.1", deployment.servers[0].port, 1)
    wait_for_problem(deployment, "not-serving", "does not answer", "torc-ctl recover")
    assert_sentinel_reports(sentinel, "sdown", "NOQUORUM")


def test_hanging_sentinels_are_skipped_and_missed(sandbox):
    deployment = started(sandbox)
    first, second, third = deployment.sentinels
    assert third.run("SENTINEL", "CKQUORUM", GROUP).startswith("OK 3 usable")
    wait_until(lambda: third.info("sentinel")["master0"]["status"] == "ok", "INFO has status=ok")
    with first.paused():
        wait_for_problem(deployment, "problem", first.address + " does not answer", "SENTINEL FORGET")
        with second.paused():
            assert_sentinel_reports(third, "nofailover", "reach the majority")
            wait_for_problem(deployment, "no-failover", "Only 1 of 3", "torc-ctl recover")
    wait_until_well(deployment)


def test_folders_that_cannot_be_written(sandbox):
    """Root ignores permissions, so the test takes the folders away."""
    deployment = started(sandbox)
    shutil.rmtree(deployment.replicas()[0].folder)
    wait_for_problem(deployment, "problem", "cannot write its state file", "writable")
    assert_sentinel_reports(deployment.sentinels[0], "nofailover", "no replica that works")
    for sentinel in deployment.sentinels[1:]:
        shutil.rmtree(sentinel.folder)
    wait_for_problem(deployment, "problem", deployment.sentinels[2].address + " cannot write its state", "writable")
    wait_for_problem(deployment, "no-failover", "Only 1 of 3", "torc-ctl recover")
    for node in deployment.sentinels[1:] + deployment.replicas():
        node.kill()


def test_replicas_that_cannot_be_promoted(sandbox):
    deployment = started(sandbox, {GROUP: 3})
    for replica in deployment.replicas():
        replica.client().config_set("replica-priority", 0)
    wait_for_problem(deployment, "no-failover", "replica-priority 0", "CONFIG SET replica-priority")
    assert_sentinel_reports(deployment.sentinels[0], "nofailover", "replica-priority 0")
    deployment.set_acks(1)
    wait_until_well(deployment)
    deployment.replicas()[0].kill()
    wait_for_problem(deployment, "no-failover", "needs 2 replicas, and only 1 works", "torc-ctl remove")
    deployment.replicas()[1].kill()
    wait_for_problem(deployment, "not-serving", "takes no writes", "torc-ctl acks")


def test_missing_rights(sandbox):
    deployment = started(sandbox)

    def set_rule(rule):
        for server in deployment.servers:
            server.run("ACL", "SETUSER", "default", rule)

    for rule in ("-guard|refuse", "-guard"):
        set_rule(rule)
        wait_for_problem(deployment, "no-failover", "denies the sentinel", "ACL SETUSER default +guard")
        set_rule("+guard")
        wait_until_well(deployment)


def test_endless_script(sandbox):
    deployment = started(sandbox, server_options=("--busy-reply-threshold", 100))
    stuck = deployment.primary().client().connection_pool.get_connection("EVAL")
    stuck.send_command("EVAL", "while true do end", 0)
    wait_for_problem(deployment, "not-serving", "script that does not end", "SCRIPT KILL")
    assert_sentinel_reports(deployment.sentinels[0], "unavailable", "BUSY")
    deployment.primary().run("SCRIPT", "KILL")
    wait_until_well(deployment)


def test_wrong_passwords_are_named(sandbox):
    deployment = Deployment(sandbox, {GROUP: 2}, use_ctl=True, server_password="servers", sentinel_password="sentinels")
    for node in deployment.servers + deployment.sentinels:
        node.start()
    plan = GROUP + "=" + ",".join(server.address for server in deployment.servers)
    status, output = deployment.ctl("-a", "wrong", "status")
    assert status == 1 and "password is wrong" in output
    status, output = deployment.ctl("--yes", "--server-password", "wrong", "create", plan)
    assert status == 1 and "password is wrong (--server-password" in output
    wait_for_problem(deployment, "no-failover", "password is wrong", "auth-pass")
    deployment.servers[1].client().config_set("masterauth", "wrong")
    deployment.order("--server-password", "servers", "create", plan)
    wait_for_problem(deployment, "problem", "masterauth password is wrong", "CONFIG SET masterauth")
    deployment.servers[1].retrying_client().config_set("masterauth", "servers")
    wait_until_well(deployment)


@pytest.mark.parametrize("options", [CLUSTER, ()], ids=["cluster", "plain"])
def test_slots_refuses_to_hide_keys(sandbox, options):
    """The key foo is in slot 12182. One group in cluster mode gets all slots from `create`."""
    deployment = started(sandbox, use_ctl=True, server_options=options)
    deployment.proxy.client().set("foo", 1)
    status, output = deployment.ctl("slots", GROUP, "0-12181,12183-16383")
    assert status == 1 and "such as slot 12182" in output and "--force" in output
    assert deployment.ctl("slots", GROUP, "1-16383").status == 0
    wait_for_problem(deployment, "not-serving", "1 slot belongs to no group", "torc-ctl slots")
    assert deployment.ctl("slots", GROUP, "0-12181", "--force").status == 0
    if options:
        wait_for_problem(deployment, "problem", "keys in slots that it does not own", "torc-ctl slots")
    assert deployment.ctl("slots", GROUP, "0-16383").status == 0
    wait_until_well(deployment)


def test_a_restarted_proxy_reports_no_health_from_its_stored_map(sandbox):
    deployment = started(sandbox)
    wait_until(lambda: deployment.proxy.info("shards")["proxy_state"] == "ok", "the proxy has checked the primary")
    deployment.proxy.stop()
    with deployment.primary().paused(), deployment.replicas()[0].paused():
        assert deployment.proxy.start().info("shards")["proxy_state"] == "fail"
    wait_until(lambda: deployment.proxy.info("shards")["proxy_state"] == "ok", "a primary answers")


def test_ping_fails_where_clients_are_not_served(sandbox):
    deployment = started(sandbox)
    primary, replica = deployment.primary(), deployment.replicas()[0]
    wait_until(lambda: deployment.proxy.info("shards")["proxy_state"] == "ok", "the proxy has checked the primary")
    with replica.paused():
        for sentinel in deployment.sentinels:
            sentinel.kill()
        wait_until(lambda: "holds all commands" in error_of(primary, "PING"), "the primary without a lease fails PING")
        assert primary.info("replication")["guard_serving"] == 0 and primary.info("replication")["guard_lease"] == "expired"
        wait_until(lambda: "reaches no primary" in error_of(deployment.proxy, "PING"), "the proxy fails PING")
        wait_until(lambda: deployment.proxy.info("shards")["proxy_state"] == "fail", "the proxy's INFO reports it")
    wait_until(lambda: error_of(primary, "PING") == "", "the replica renews the lease")
    wait_until(lambda: error_of(deployment.proxy, "PING") == "", "the proxy answers PING")
    primary.kill()
    assert "has restarted" in error_of(primary.start(), "PING")


def test_cluster_commands_report_failed_members(sandbox):
    deployment = started(sandbox, {"one": 2, "two": 2}, use_ctl=True, server_options=CLUSTER)
    witness = deployment.primary("one")

    def text(subcommand):
        return subprocess.check_output(["redis-cli", "-p", str(witness.port), "CLUSTER", subcommand], text=True)

    wait_until(lambda: "cluster_state:ok" in text("INFO") and "fail" not in text("NODES"), "all members are online")
    deployment.replicas("two")[0].kill()
    wait_until(lambda: "slave,fail" in text("NODES"), "the dead replica is flagged")
    assert "cluster_state:ok" in text("INFO") and text("SHARDS").split().count("fail") == 1
    with deployment.primary("two").paused():
        wait_until(lambda: "master,fail" in text("NODES"), "the hanging primary is flagged")
        assert "cluster_state:fail" in text("INFO") and "cluster_slots_fail:8192" in text("INFO")
    deployment.recover()
    wait_until(lambda: "cluster_state:ok" in text("INFO") and "fail" not in text("NODES"), "all members are back")


def test_a_silent_primary_fails_the_check_before_it_counts_as_down(sandbox):
    deployment = Deployment(sandbox, tolerant=True).start()
    deployment.wait_until_check_passes()
    with deployment.primary().paused():
        wait_until(lambda: "has sent no heartbeat" in deployment.ctl("check").output, "the check reports the silence")
    deployment.wait_until_check_passes()


def test_a_large_cluster_reports_failures_and_forwards_messages_without_standing_links(sandbox):
    deployment = started(sandbox, {"one": 7, "two": 7}, use_ctl=True, server_options=CLUSTER)
    witness, *others = [deployment.primary("one"), *deployment.replicas("one"), deployment.primary("two"), *deployment.replicas("two")]

    def text(subcommand):
        return subprocess.check_output(["redis-cli", "-p", str(witness.port), "CLUSTER", subcommand], text=True)

    wait_until(lambda: text("NODES").count(" connected") == 14 and "fail" not in text("NODES"), "all members are online")
    wait_until(lambda: witness.info("clients")["cluster_connections"] == 1, "one link is left")
    others.pop().kill()
    wait_until(lambda: text("NODES").count("slave,fail") == 1, "the dead replica is flagged")
    assert "cluster_state:ok" in text("INFO") and text("SHARDS").split().count("fail") == 1
    subscribers = [server.client().pubsub() for server in others]
    for subscriber in subscribers:
        subscriber.subscribe("news")
        assert subscriber.get_message(timeout=30)["type"] == "subscribe"
    witness.run("PUBLISH", "news", "text")
    assert [subscriber.get_message(timeout=30)["data"] for subscriber in subscribers] == [b"text"] * len(others)


def test_a_handover_waits_for_the_indexes_of_its_successor(sandbox):
    deployment = started(sandbox)
    primary, (replica,) = deployment.primary(), deployment.replicas()
    primary.run("HSET", "k", "v", "ab")
    replica.run("DEBUG", "PAUSE-CRON", 1)  # so its vector stays unlinked
    sandbox.on_close(lambda: replica.run("DEBUG", "PAUSE-CRON", 0))
    primary.run(*"FT.CREATE i SCHEMA v VECTOR HNSW 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2".split())
    sentinel = deployment.sentinels[0]
    wait_until(lambda: any("indexes_not_ready" in text and "role:slave" in text
                           for _, text in sentinel.run("SENTINEL", "INFO-CACHE", GROUP)[1]),
               "the sentinel knows of the build")
    wait_until(lambda: "search indexes" in error_of(sentinel, "SENTINEL", "FAILOVER", GROUP), "it refuses")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        handover = pool.submit(deployment.ctl, "failover", GROUP)
        wait_for_problem(deployment, "indexing", f"{replica.address} of {GROUP} is still building its search indexes (50.00 %", "Wait")
        replica.run("DEBUG", "PAUSE-CRON", 0)
        assert "NOGOODSLAVE" not in handover.result()[1]
    wait_until_well(deployment)
