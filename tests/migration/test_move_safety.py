"""A move leaves keys as safe as they were: on the target's replicas and in its files, and not in the source's files."""
import pytest

from lib import succeeds, wait_until
from lib.moves import plan_status, slot_of, start_move, wait_for_plan
from lib.scaling import assert_holds, fill
from lib.transactions import key_on

SLOTS = "0-4000"  # two moves
SAVE_POINTS = ("--save", "3600 1")


def wait_for_reason(deployment, text):
    wait_until(lambda: text in str(plan_status(deployment)), "the move waits because " + text)


def moved_part(data):
    return {key: value for key, value in data.items() if slot_of(key.decode()) <= 4000}


def assert_serves(server, data):
    for key, value in data.items():
        wait_until(lambda k=key: succeeds(server.run, "EXISTS", k), "the slot is served")
        assert server.run("GET", key) == value.decode()


@pytest.mark.parametrize("fault", ["down", "stalled"])
def test_a_move_waits_for_every_replica_of_the_target(shards, fault):
    """Without acks, any of them may be promoted. The source serves the slots meanwhile."""
    deployment = shards(members=2)
    data = fill(deployment, 200)
    source, target, (replica,) = deployment.primary("one"), deployment.primary("two"), deployment.replicas("two")
    stop, go_on = (replica.kill, replica.start) if fault == "down" else (replica.pause, replica.resume)
    stop()
    start_move(deployment, "two", SLOTS)
    wait_for_reason(deployment, "replica %s is down" % replica.address)
    assert replica.address + " is down or does not follow" in deployment.ctl("status").output
    assert_serves(source, moved_part(data))
    go_on()
    assert wait_for_plan(deployment)["retries"] == 0
    target.kill()
    wait_until(lambda: deployment.primary("two") is replica, "the replica is promoted")
    assert_serves(replica, moved_part(data))


def test_a_move_hands_over_no_write_that_a_crash_of_the_source_would_undo(shards):
    """The write has used a slot that moves and one that stays, so the target would keep half of it."""
    deployment = shards(options=("--appendonly", "yes"))
    source, client = deployment.primary("one"), deployment.proxy.client()
    jobs, running = (key_on(deployment, "one", name) for name in ("jobs", "running"))
    client.rpush(jobs, "job")
    source.run("DEBUG", "AOF-FLUSH-SLEEP", 600_000_000)
    worker = deployment.proxy.connect()
    worker.send("LMOVE", jobs, running, "LEFT", "RIGHT")
    wait_until(lambda: "cmdstat_lmove" in source.info("commandstats"), "the job has moved in memory")
    start_move(deployment, "two", str(slot_of(jobs)))
    wait_until(lambda: "waits for its disk" in str(plan_status(deployment)) or deployment.record().slots["one"] != "0-8191",
               "the move waits or has committed")
    source.kill()
    source.start()
    wait_for_plan(deployment)
    wait_until(lambda: succeeds(client.exists, jobs, running), "both slots are served")
    assert client.llen(jobs) + client.llen(running) == 1


def test_removing_the_absent_replica_lets_the_move_go_on(shards):
    deployment = shards(members=2)
    data = fill(deployment, 200)
    replica, = deployment.replicas("two")
    replica.kill()
    start_move(deployment, "two", SLOTS)
    wait_for_reason(deployment, "torc-ctl remove")
    deployment.order("remove", "two", replica.address)
    wait_for_plan(deployment)
    assert_holds(deployment, data)


@pytest.mark.quick
def test_both_snapshots_are_current_when_a_plan_is_done(shards):
    deployment = shards(options=SAVE_POINTS)
    data = fill(deployment, 200)
    source, target = deployment.primary("one"), deployment.primary("two")
    for server in source, target:
        server.run("SAVE")
    start_move(deployment, "two", SLOTS)
    wait_for_plan(deployment)
    staying = source.run("DBSIZE")
    for server in source, target:
        server.kill()
    for server in source, target:
        server.start()
    assert_serves(target, moved_part(data))
    wait_until(lambda: source.info("persistence")["rdb_last_load_keys_loaded"] == staying, "the source has loaded only its own keys")


def test_a_target_that_dies_before_it_has_saved_fetches_the_keys_again(shards):
    deployment = shards(options=SAVE_POINTS)
    data = fill(deployment, 200)
    source, target = deployment.primary("one"), deployment.primary("two")
    target.run("SAVE")
    target.run("CONFIG", "SET", "rdb-key-save-delay", 1_000_000)
    start_move(deployment, "two", SLOTS)
    wait_for_reason(deployment, "the target saves a snapshot")
    wait_until(lambda: source.info("cluster")["cluster_kept_keys"] > 0, "the source knows of the commit, and keeps the keys")
    target.kill()
    target.start()
    wait_for_plan(deployment)
    assert_serves(target, moved_part(data))


@pytest.mark.no_save_points
def test_keys_from_an_older_file_are_deleted_or_safely_reported(shards):
    """The record proves that they are outdated as long as it has the plan that moved them."""
    deployment = shards()
    data = fill(deployment, 200)
    source = deployment.primary("one")
    source.run("SAVE")

    def move_and_restart(slots):
        start_move(deployment, "two", slots)
        wait_for_plan(deployment)
        source.kill()
        source.start()
        wait_until(lambda: source.info("persistence")["rdb_last_load_keys_loaded"], "the old file is loaded")

    move_and_restart(SLOTS)
    wait_until(lambda: source.info("cluster")["cluster_kept_keys"] == 0, "the keys of both moves are deleted")
    move_and_restart("4001")
    wait_until(lambda: "TRIMSLOTS RANGES 1 FIRST LAST" in deployment.ctl("check").output, "check advises to delete the keys")
    wait_until(lambda: succeeds(source.run, "TRIMSLOTS", "RANGES", 1, 0, 4001), "the keys are deleted")
    wait_until(lambda: "does not own" not in deployment.ctl("check").output, "check no longer reports them")
    assert_holds(deployment, data)
