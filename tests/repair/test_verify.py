"""`torc-ctl verify`, with real servers."""
import pytest
from lib import Deployment, wait_until
from lib.datasets import FAR_MS, large_commands, run_all, run_tool, small_commands
from lib.repair import alter, named_keys, verify, wait_until_caught_up, wait_until_stored, writing

LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return %d end)"


def pair(sandbox, *replica_options):
    primary, replica = sandbox.server(), sandbox.server(*replica_options)
    replica.follow(primary)
    return primary, replica


@pytest.mark.quick
def test_a_replica_with_other_encodings_is_equal_under_load(sandbox):
    primary, replica = pair(sandbox, "--hash-max-listpack-entries", 0, "--set-max-listpack-entries", 0, "--set-max-intset-entries", 0,
                            "--zset-max-listpack-entries", 0, "--list-max-listpack-size", 1, "--list-compress-depth", 1,
                            "--stream-node-max-entries", 3)
    run_all(primary.client(), small_commands(100) + large_commands() + [
        ("SADD", "numbers", 1, 2), ("ZADD", "zero", "-0", "a"), ("HPEXPIREAT", "hash:1", FAR_MS, "FIELDS", 1, "a"),
        ("FUNCTION", "LOAD", LIBRARY % 1)])
    wait_until_caught_up(primary, replica)
    replica.client().pfcount("visitors:1")
    with writing(primary):
        for _ in range(5):
            status, events = verify(sandbox, primary)
            assert (status, named_keys(events)) == (0, set())
            assert events[-1]["result"] == "equal" and events[-1]["keys"] > 700


@pytest.mark.quick
def test_each_kind_of_difference_is_named_and_repaired(sandbox):
    primary, replica = pair(sandbox)
    run_all(primary.client(), small_commands(10) + [("XGROUP", "CREATE", "stream:%d" % i, "g", 0) for i in range(10)] + [
        ("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "stream:2", ">"), ("HPEXPIREAT", "hash:2", FAR_MS, "FIELDS", 1, "a")])
    primary.client(db=7).set("other", 1)
    wait_until_caught_up(primary, replica)
    changes = [("SET", "string:1", "value 2"), ("PEXPIREAT", "timed:1", FAR_MS), ("PERSIST", "timed:2"), ("LSET", "list:1", 0, "b"),
               ("LMOVE", "list:2", "list:2", "LEFT", "RIGHT"), ("SADD", "set:1", "b"), ("HSET", "hash:1", "a", "b"),
               ("HPEXPIREAT", "hash:2", FAR_MS + 1, "FIELDS", 1, "a"), ("ZINCRBY", "zset:1", 1, "a"), ("XDEL", "stream:1", "1-1"),
               ("XACK", "stream:2", "g", "1-1"), ("XSETID", "stream:3", "9-9"), ("PFADD", "visitors:1", "b"), ("SET", "set:2", "a")]
    alter(replica, *changes, ("XGROUP", "SETID", "stream:4", "g", "1-1"), ("DEL", "string:2"), ("SET", b"new\xff", 1))
    alter(replica, ("MOVE", "other", 8), db=7)
    expected = {("differs", 0, change[1]) for change in changes} | {
        ("differs", 0, "stream:4"), ("missing", 0, "string:2"), ("extra", 0, "new\\xff"), ("missing", 7, "other"), ("extra", 8, "other")}
    digest = primary.run("DEBUG", "DIGEST")

    status, events = verify(sandbox, primary)
    assert (status, named_keys(events)) == (1, expected)
    assert replica.run("DEBUG", "DIGEST") != digest and replica.info("replication")["verify_status"] == "differs"
    assert 'missing  db 0  "string:2"' in run_tool(sandbox, "torc-ctl", "--server", primary.address, "verify").output

    status, events = verify(sandbox, primary, "--repair")
    assert (status, events[-1]["repaired_keys"], events[-1]["resynced"]) == (0, len(expected), False)
    assert replica.run("DEBUG", "DIGEST") == primary.run("DEBUG", "DIGEST") == digest
    assert replica.info("replication")["verify_status"] == "equal"


def test_a_repair_undoes_no_concurrent_write_and_is_stored(sandbox):
    primary, replica = pair(sandbox, "--appendonly", "yes")
    with writing(primary, lambda rng: ("INCR", "count:%d" % rng.randrange(50))):
        alter(replica, *(("INCRBY", "count:%d" % i, 1000) for i in range(50)))
        status, events = verify(sandbox, primary, "--repair")
    assert (status, events[-1]["repaired_keys"]) == (0, 50)
    wait_until_caught_up(primary, replica)
    wait_until_stored(replica)
    replica.restart()
    wait_until(lambda: replica.run("DEBUG", "DIGEST") == primary.run("DEBUG", "DIGEST"), "the repaired data is loaded")


@pytest.mark.parametrize("change", [("FUNCTION", "LOAD", "REPLACE", LIBRARY % 2), ("SETRANGE", "huge", 1000000, "x")])
def test_functions_and_large_values_are_repaired_by_a_sync(sandbox, change):
    primary, replica = pair(sandbox)
    run_all(primary.client(), [("FUNCTION", "LOAD", LIBRARY % 1), ("SET", "huge", "h" * 3000000)])
    wait_until_caught_up(primary, replica)
    alter(replica, change)
    assert verify(sandbox, primary)[0] == 1
    status, events = verify(sandbox, primary, "--repair")
    assert (status, events[-1]["resynced"]) == (0, True)
    assert replica.client().get("huge") == b"h" * 3000000
    assert "return 1" in str(replica.run("FUNCTION", "LIST", "WITHCODE"))


def test_nothing_is_called_equal_without_proof(sandbox):
    primary = sandbox.server()
    assert verify(sandbox, primary) == (1, [{"event": "left_out", "group": primary.address, "reason": "has no replica"}])
    replica = sandbox.server()
    replica.follow(primary)
    assert verify(sandbox, replica) == (1, [])
    run_all(primary.client(), small_commands(10))
    wait_until_caught_up(primary, replica)
    replica.client().config_set("rdb-key-save-delay", 10000000)
    replica.client().bgsave()
    status, events = verify(sandbox, primary, "--timeout", 1)
    assert (status, events[-1]["result"]) == (1, "failed") and "busy" in events[-1]["error"]
    assert replica.info("replication")["verify_status"] == "failed"
    replica.client().config_set("rdb-key-save-delay", 0)
    assert verify(sandbox, primary)[0] == 0


def test_check_reports_the_result_for_all_shards(sandbox):
    deployment = Deployment(sandbox, {"shard0": 2, "shard1": 2}, use_ctl=True, tolerant=True,
                            server_options=("--cluster-enabled", "yes")).start(replicate=False)
    deployment.order("pin", "pinned:*")
    run_all(deployment.proxy.client(), small_commands(20) + [("SET", "pinned:1", 1), ("RENAME", "string:1", "string:2")])
    deployment.wait_until_check_passes()
    assert "verified" not in deployment.order("check")
    assert deployment.order("verify").count("equals its primary:") == 2
    assert deployment.order("check").count("1 of 1 replicas") == 2

    replica = deployment.replicas("shard1")[0]
    replica.run("DEBUG", "POPULATE", 1, "stray")
    status, output = deployment.ctl("verify")
    assert status == 1 and 'extra    db 0  "stray:0"' in output
    status, output = deployment.ctl("check")
    assert status == 1 and replica.address + " differed" in output and "verify --group shard1 --repair" in output
    deployment.order("verify", "--group", "shard1", "--repair")
    deployment.order("check")

    replica.restart()
    deployment.wait_until_check_passes()
    assert "0 of 1 replicas of shard1" in deployment.order("check")


def test_a_schedule_repairs_and_its_end_is_noticed(sandbox):
    deployment = Deployment(sandbox, use_ctl=True, tolerant=True).start(replicate=False)
    replica = deployment.replicas()[0]
    schedule = sandbox.spawn("verify", deployment.ctl_program, "-s", deployment.sentinel_addresses(), "verify", "--repair", "--every", 1)
    wait_until(lambda: "Every replica equals" in schedule.log(), "the first pass has ended")
    alter(replica, ("SET", "stray", 1))
    wait_until(lambda: "has sent 1 key" in schedule.log() and not replica.client().exists("stray"), "a later pass repairs")
    schedule.kill()
    assert replica.info("replication")["verify_valid_seconds"] >= 2
    replica.run("VERIFY", "RECORD", "equal", 0, 1)  # the same with a shorter time
    wait_until(lambda: "scheduled verification" in deployment.ctl("check").output, "check reports it", pause_s=0.2)
    assert deployment.ctl("check").status == 1
