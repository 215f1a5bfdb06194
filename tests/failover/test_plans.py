"""The sentinels carry out a plan of slot moves: SENTINEL MIGRATE, and the commands of Valkey and Redis that start one."""
import time

import pytest
import redis

from lib import Deployment, succeeds, wait_until

KEYS = 2000
CLUSTER = ("--cluster-enabled", "yes")
SLOW = ("BANDWIDTH", 2000)  # the first move then takes several seconds


def start(sandbox, groups, **settings):
    deployment = Deployment(sandbox, groups, use_ctl=True, server_options=CLUSTER, **settings).start(replicate=False)
    wait_until(lambda: succeeds(fill, deployment), "the proxy serves all slots")
    return deployment


@pytest.fixture
def deployment(sandbox):
    """The group "one" owns slots 0-8191, and "two" the others."""
    return start(sandbox, {"one": 1, "two": 1}, tolerant=True)


def fill(deployment):
    return deployment.proxy.client().mset({f"key{i}": f"{i:0200}" for i in range(KEYS)})


def assert_keys_are_intact(deployment):
    expected = [f"{i:0200}".encode() for i in range(KEYS)]
    assert deployment.proxy.client().mget([f"key{i}" for i in range(KEYS)]) == expected


def as_dict(pairs):
    return dict(zip(pairs[::2], pairs[1::2]))


def migrate(deployment, *words):
    return deployment.sentinel().execute_command("SENTINEL", "MIGRATE", *words)


def status(deployment):
    return as_dict(migrate(deployment, "STATUS"))


def wait_for_end(deployment):
    return wait_until(lambda: (now := status(deployment))["state"] not in ("running", "cancelling") and now, "the plan ends")


def wait_for_copy(deployment):
    wait_until(lambda: (move := status(deployment)["move"]) and as_dict(move)["source-phase"] == "copying", "a copy runs")


def slot_findings(deployment):
    findings = deployment.sentinel().execute_command("SENTINEL", "HEALTH")
    return [(kind, text) for kind, _, text, _ in findings if "slot" in text.lower()]


def error_of(function, *arguments):
    with pytest.raises(redis.ResponseError) as caught:
        function(*arguments)
    return str(caught.value)


def cluster(server, *words):
    return server.client(decode_responses=True).execute_command("CLUSTER", *words)


@pytest.mark.quick
def test_a_plan_empties_and_removes_a_group(deployment):
    events = deployment.sentinel().pubsub()
    events.psubscribe("*plan*", "*move*")
    assert status(deployment)["state"] == "none"
    keys = deployment.proxy.client().dbsize()
    plan = migrate(deployment, "START", "MOVE", "one", "8192-16383", "REMOVE", "two")
    end = wait_for_end(deployment)
    assert (end["id"], end["state"], end["slots-done"], end["slots-total"]) == (plan, "done", 8192, 8192)
    assert KEYS / 3 < end["keys-done"] < KEYS * 2 / 3 and end["bytes-done"] > 0
    assert len(end["recent"]) > 1 and all(as_dict(move)["outcome"] == "done" for move in end["recent"])
    assert list(deployment.record().groups) == ["one"]
    assert [server.client().dbsize() for server in deployment.servers] == [keys, 0]
    assert_keys_are_intact(deployment)
    names = []
    wait_until(lambda: names.append((events.get_message(timeout=0.1) or {}).get("channel")) or "+plan-end" in names, "the event")
    assert [name for name in names if name and name[0] == "+"][:4] == ["+plan-start", "+move-start", "+move-commit", "+move-end"]
    assert slot_findings(deployment) == []


def test_bad_plans_are_refused(deployment):
    for words, error in [((), "the plan is empty"),
                         (("MOVE", "three", "1"), "there is no group 'three'"),
                         (("MOVE", "two", "16384"), "not a list of slots"),
                         (("MOVE", "two", ""), "not a list of slots"),
                         (("MOVE", "one", "1"), "belongs to group 'one' already"),
                         (("MOVE", "two", "1-5", "MOVE", "two", "5"), "slot 5 is named twice"),
                         (("MOVE", "two", "0-8190", "REMOVE", "one"), "would still own slot 8191"),
                         (("MOVE", "two", "1", "REMOVE", "two"), "cannot both receive slots and be removed"),
                         (("MOVE", "two"), "syntax error"),
                         (("BANDWIDTH", "-1", "MOVE", "two", "1"), "BANDWIDTH must be")]:
        assert error in error_of(migrate, deployment, "START", *words)
    assert status(deployment)["state"] == "none"
    assert migrate(deployment, "CANCEL") == 0


def test_a_running_plan_refuses_conflicting_orders_and_can_be_cancelled(deployment):
    before = [server.client().dbsize() for server in deployment.servers]
    migrate(deployment, "START", *SLOW, "MOVE", "two", "0-8191")
    wait_for_copy(deployment)
    order = deployment.sentinel().execute_command
    assert "being moved already" in error_of(migrate, deployment, "START", "MOVE", "one", "9000")
    assert "being moved" in error_of(order, "SENTINEL", "SLOTS", "one", "0-16383")
    assert "is moving slots" in error_of(order, "SENTINEL", "DROP-GROUP", "two")
    assert [as_dict(step)["slots"] for step in status(deployment)["pending"]] == ["512-8191"]
    assert slot_findings(deployment) == [("notice", "Slots are being moved: 0 of 8192 are done.")]
    assert migrate(deployment, "CANCEL") == 1
    end = wait_for_end(deployment)
    assert (end["state"], end["slots-done"], as_dict(end["recent"][0])["outcome"]) == ("cancelled", 0, "aborted")
    assert [server.client().dbsize() for server in deployment.servers] == before
    assert_keys_are_intact(deployment)
    wait_until(lambda: slot_findings(deployment) == [], "no keys are left over")


def test_a_plan_outlives_a_sentinel_and_a_primary(sandbox):
    deployment = start(sandbox, {"one": 2, "two": 1})
    deployment.wait_until_healthy()
    primary = deployment.primary("one")
    wait_until(lambda: deployment.replicas("one")[0].client().dbsize() == primary.client().dbsize(), "the replica has the keys")
    migrate(deployment, "START", "BANDWIDTH", 6000, "MOVE", "two", "0-511")
    wait_for_copy(deployment)
    primary.kill()
    deployment.sentinels[0].kill()
    end = wait_for_end(deployment)
    assert end["state"] == "done" and end["retries"] >= 1
    assert any(as_dict(move)["outcome"] == "aborted" and as_dict(move)["reason"] for move in end["recent"])
    assert_keys_are_intact(deployment)


def test_a_source_that_missed_the_move_keeps_slots_that_were_given_back(deployment):
    """The source restarts from a snapshot from before the move, while the record still has the finished move."""
    source = deployment.servers[0]
    source.run("SAVE")
    snapshot = (source.folder / "dump.rdb").read_bytes()
    migrate(deployment, "START", "MOVE", "two", "0-511")
    assert wait_for_end(deployment)["state"] == "done"
    source.kill()
    (source.folder / "dump.rdb").write_bytes(snapshot)
    deployment.sentinel().execute_command("SENTINEL", "SLOTS", "one", "0-8191")
    source.start()
    wait_until(lambda: succeeds(deployment.proxy.client().mget, [f"key{i}" for i in range(KEYS)]), "all slots are served")
    assert_keys_are_intact(deployment)


def test_a_refusal_ends_the_plan(deployment):
    target = deployment.servers[1].client()
    target.config_set("maxmemory", 1)
    migrate(deployment, "START", "MOVE", "two", "0-8191")
    end = wait_for_end(deployment)
    assert end["state"] == "failed" and "two: " in end["reason"] and "memory" in end["reason"]
    assert_keys_are_intact(deployment)


def test_redis_cannot_take_part(sandbox):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, server_program="redis-server").start(replicate=False)
    deployment.sentinel().execute_command("SENTINEL", "SLOTS", "one", "0-16383")
    if succeeds(migrate, deployment, "START", "MOVE", "two", "1"):  # the sentinel had not heard from the servers yet
        assert "runs Redis" in wait_for_end(deployment)["reason"]
    assert "runs Redis" in error_of(migrate, deployment, "START", "MOVE", "two", "1")


def test_an_unsharded_group_becomes_a_shard_while_it_serves(sandbox):
    deployment = Deployment(sandbox, {"one": 2}, use_ctl=True).start(replicate=False)
    client, acknowledged = deployment.proxy.client(), [0]

    def write():
        acknowledged[0] += 1
        assert client.incr("counter") == acknowledged[0]
        return True

    fill(deployment)
    assert "torc-ctl slots one 0-16383" in error_of(migrate, deployment, "START", "MOVE", "two", "0-8191")
    deployment.order("slots", "one", "0-16383")
    new = sandbox.server(*CLUSTER)
    deployment.groups["two"] = [new]
    for sentinel in deployment.sentinels:
        sentinel.run("SENTINEL", "MONITOR", "two", new.host, new.port, 2)
    wait_until(lambda: write() and "two" in deployment.record().groups, "the new group is recorded")
    assert "cluster-enabled yes" in error_of(migrate, deployment, "START", "MOVE", "two", "0-8191")
    for server in [*deployment.replicas("one"), deployment.primary("one")]:
        server.options += CLUSTER
        server.restart()
        wait_until(lambda: write() and server.info("replication").get("guard_state") == "following", "it has rejoined")
    wait_until(lambda: write() and succeeds(migrate, deployment, "START", "MOVE", "two", "0-8191"), "the plan starts")
    wait_until(lambda: write() and status(deployment)["state"] == "done", "the plan ends")
    assert new.client().dbsize() > KEYS / 3
    assert_keys_are_intact(deployment)


@pytest.mark.quick
def test_the_commands_of_valkey(deployment):
    source, target = deployment.servers
    source_id, target_id = cluster(source, "MYID"), cluster(target, "MYID")
    for words, error in [(("SLOTSRANGE", 9000, 9001, "NODE", target_id), "Slots are not served by this node."),
                         (("SLOTSRANGE", 1, 2, "NODE", source_id), "Target node can not be this node."),
                         (("SLOTSRANGE", 1, 2, "NODE", "x"), "Invalid node name: x"),
                         (("SLOTSRANGE", 1, 2, "NODE", "a" * 40), "Invalid node name: " + "a" * 40),
                         (("SLOTSRANGE", 5, 1, "NODE", target_id), "Start slot number 5 is greater than end slot number 1."),
                         (("SLOTSRANGE", 5, "NODE", target_id), "syntax error")]:
        assert error_of(cluster, source, "MIGRATESLOTS", *words) == error
    assert error_of(cluster, source, "CANCELSLOTMIGRATIONS") == "No migrations ongoing"
    assert "torc-ctl import" in error_of(cluster, source, "SYNCSLOTS", "ESTABLISH")
    assert cluster(source, "MIGRATESLOTS", "SLOTSRANGE", 0, 1000, 2000, 3000, "NODE", target_id) == "OK"
    for server, operation in ((source, "EXPORT"), (target, "IMPORT")):
        wait_until(lambda: [as_dict(job)["state"] for job in cluster(server, "GETSLOTMIGRATIONS")] == ["success"], "it succeeds")
        job = as_dict(cluster(server, "GETSLOTMIGRATIONS")[0])
        assert (job["operation"], job["slot_ranges"]) == (operation, "0-1000 2000-3000")
        assert (job["source_node"], job["target_node"]) == (source_id, target_id)
    assert_keys_are_intact(deployment)

    migrate(deployment, "START", *SLOW, "MOVE", "two", "4000-8000")
    wait_for_copy(deployment)
    assert cluster(source, "CANCELSLOTMIGRATIONS") == "OK"
    assert as_dict(cluster(source, "GETSLOTMIGRATIONS")[0])["state"] == "cancelled"


def test_the_command_of_redis(deployment):
    source, target = deployment.servers
    for words, error in [(("IMPORT", 9000, 9001), "this node is already the owner of the slot range"),
                         (("IMPORT", 5, 1), "start slot number 5 is greater than end slot number 1"),
                         (("IMPORT", 5000, 12000), "slots belong to different source nodes"),
                         (("IMPORT", 0, 16384), "Invalid or out of range slot"),
                         (("IMPORT", 1), "wrong number of arguments for 'cluster|migration' command")]:
        assert error_of(cluster, target, "MIGRATION", *words) == error
    task = cluster(target, "MIGRATION", "IMPORT", 0, 1000)
    assert wait_for_end(deployment)["id"] == task
    wait_until(lambda: as_dict(cluster(target, "MIGRATION", "STATUS", "ID", task)[0])["state"] == "completed", "it completes")
    shown = as_dict(cluster(source, "MIGRATION", "STATUS", "ALL")[0])
    assert (shown["slots"], shown["operation"]) == ("0-1000", "migrate")
    assert abs(shown["create_time"] / 1000 - time.time()) < 600
    assert cluster(target, "MIGRATION", "STATUS", "ID", "x") == []
    assert_keys_are_intact(deployment)

    task = migrate(deployment, "START", *SLOW, "MOVE", "two", "4000-8000")
    wait_for_copy(deployment)
    assert error_of(cluster, target, "MIGRATION", "IMPORT", 2000, 2001) == "another ASM task is already in progress"
    assert cluster(target, "MIGRATION", "CANCEL", "ID", "x") == 0
    assert cluster(target, "MIGRATION", "CANCEL", "ID", task) == 1
    assert cluster(target, "MIGRATION", "CANCEL", "ALL") == 0


def test_a_plan_that_stands_still_is_reported_and_continues(deployment):
    target = deployment.servers[1]
    with target.paused():
        migrate(deployment, "START", "MOVE", "two", "0-99")
        wait_until(lambda: status(deployment)["recent"], "the move times out")
        assert "no progress" in as_dict(status(deployment)["recent"][0])["reason"]
        wait_until(lambda: status(deployment)["stuck"], "the plan counts as stuck")
        assert [kind for kind, text in slot_findings(deployment) if "two has no serving primary" in text] == ["problem"]
    assert wait_for_end(deployment)["state"] == "done"
    assert_keys_are_intact(deployment)
