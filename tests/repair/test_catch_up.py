"""A replica that the backlog cannot serve gets only the keys that differ."""
import pytest
from lib import Deployment, wait_until
from lib.datasets import FAR_MS, large_commands, run_all, small_commands
from lib.repair import alter, cut_off, fill, link_bytes, verify, wait_until_caught_up, wait_until_stored, writing
from lib.scaling import CLUSTER_MODE
from lib.transactions import count, send_multi, wait_until_settled

SMALL = ("--repl-catch-up-min-keys", 100)
KEYS = 5000
FOREVER_US = 600_000_000
LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"


def pair(sandbox, *replica_options, keys=KEYS):
    primary, replica = sandbox.server(*SMALL), sandbox.server(*SMALL, *replica_options)
    fill(primary, keys, 64)
    replica.follow(primary)
    return primary, replica


def syncs(primary):
    stats = primary.info("stats")
    return stats["sync_full"], stats["sync_catch_up"]


def digest(server):
    return server.run("DEBUG", "DIGEST")


def wait_for_log(server, text):
    wait_until(lambda: text in server.log(), "%s logs '%s'" % (server.name, text))


def hold_walk(server):
    """Until release_walk, a snapshot keeps the server from hashing."""
    server.client().config_set("rdb-key-save-delay", FOREVER_US)
    server.client().bgsave()
    wait_until(lambda: server.info("persistence")["rdb_bgsave_in_progress"], "the snapshot has begun")


def release_walk(server):
    server.run("BGSAVE", "CANCEL")
    server.client().config_set("rdb-key-save-delay", 0)


def stop_before_the_check(primary, replica):
    """The replica misses writes and receives them, but cannot check its other keys before release_walk."""
    with cut_off(primary, replica):
        fill(primary, KEYS, 64, step=50, salt="new")
        primary.client().config_set("rdb-key-save-delay", 20000)
    wait_for_log(primary, "Catch-up: sending")
    with primary.paused():
        hold_walk(replica)
    primary.client().config_set("rdb-key-save-delay", 0)
    wait_for_log(replica, "keys have arrived")


def stop_in_the_merge(primary, replica):
    stop_before_the_check(primary, replica)
    replica.client().config_set("key-load-delay", FOREVER_US)
    release_walk(replica)
    wait_until(lambda: replica.info("keyspace")["db0"]["keys"] < KEYS, "the merge has begun")


def test_the_check_may_outlast_repl_timeout(sandbox):
    primary, replica = pair(sandbox)
    stop_before_the_check(primary, replica)
    primary.run("CONFIG", "SET", "repl-timeout", 5)
    wait_until(lambda: primary.info("replication")["slave0"]["lag"] > 7, "the replica has acknowledged nothing for long")
    release_walk(replica)
    wait_until_caught_up(primary, replica)
    assert syncs(primary) == (1, 1) and digest(replica) == digest(primary)


@pytest.mark.parametrize("stop, full_syncs", [(stop_before_the_check, 2), (stop_in_the_merge, 1)], ids=["check", "merge"])
def test_writes_during_a_catch_up_obey_the_limit_of_the_sync_buffer(sandbox, stop, full_syncs):
    primary, replica = pair(sandbox, "--replica-full-sync-buffer-limit", "1mb")
    stop(primary, replica)
    for number in range(64):
        primary.run("SET", "large", str(number).ljust(1 << 20))
    wait_until(lambda: replica.info("replication")["replica_full_sync_buffer_peak"] > 1 << 20, "the limit is reached")
    replica.run("CONFIG", "SET", "key-load-delay", 0, "rdb-key-save-delay", 0)
    wait_until_caught_up(primary, replica)
    assert replica.info("replication")["replica_full_sync_buffer_peak"] < 16 << 20
    assert syncs(primary) == (full_syncs, 1) and digest(replica) == digest(primary)


@pytest.mark.quick
def test_one_percent_of_the_keys_costs_under_a_tenth_of_a_full_sync(sandbox):
    primary, replica = pair(sandbox, keys=20000)
    full = replica.info("stats")["total_net_repl_input_bytes"]
    with cut_off(primary, replica):
        fill(primary, 20000, 64, step=100, salt="new")
        before = link_bytes(primary, replica)
    wait_until(lambda: replica.follows(primary), "the replica is back", pause_s=0.05)
    assert link_bytes(primary, replica) - before < full / 10
    assert syncs(primary) == (1, 1) and digest(replica) == digest(primary)


def test_all_kinds_of_data_arrive_under_load_and_are_stored(sandbox):
    primary, replica = pair(sandbox, "--appendonly", "yes")
    run_all(primary.client(), small_commands(30) + large_commands())
    primary.client(db=5).set("gone", 1)
    wait_until_caught_up(primary, replica)
    watcher = replica.connect()
    watcher.run("WATCH", "key:1")
    with writing(primary):
        for round_number in range(3):
            with cut_off(primary, replica):
                run_all(primary.client(), [("DEL", "key:%d" % round_number), ("FUNCTION", "LOAD", "REPLACE", LIBRARY),
                                           ("HPEXPIREAT", "hash:25", FAR_MS + round_number, "FIELDS", 1, "a")])
                primary.client(db=5).flushdb()
                primary.client(db=6).set("new", round_number)
            wait_until_caught_up(primary, replica)
    assert syncs(primary) == (1, 3) and verify(sandbox, primary)[0] == 0
    watcher.run("MULTI")
    assert watcher.run("EXEC") is None

    primary.client().delete("large:hash", *("brief:%d" % i for i in range(20)))  # they still expire
    wait_until_caught_up(primary, replica)
    wait_until_stored(replica)
    replica.restart()
    wait_until(lambda: digest(replica) == digest(primary), "the merged data is loaded")


def test_two_replicas_and_a_new_one_are_all_served(sandbox):
    primary, first = pair(sandbox)
    second, third = sandbox.server(*SMALL), sandbox.server(*SMALL)
    second.follow(primary)
    for replica in (first, second):
        replica.client().replicaof("no", "one")
        replica.client().set("own", replica.port)
    for replica in (first, second, third):
        replica.client().replicaof(primary.host, primary.port)
    for replica in (first, second, third):
        wait_until_caught_up(primary, replica)
        assert digest(replica) == digest(primary)
    assert syncs(primary) == (3, 2)


def test_a_repair_of_functions_is_a_catch_up(sandbox):
    primary, replica = pair(sandbox)
    alter(replica, ("FUNCTION", "LOAD", LIBRARY))
    assert verify(sandbox, primary, "--repair")[0] == 0
    assert syncs(primary) == (1, 1) and replica.run("FUNCTION", "LIST") == []


# --- trouble ---

def test_too_many_differences_lead_to_a_full_sync(sandbox):
    primary, replica = pair(sandbox)
    with cut_off(primary, replica):
        fill(primary, KEYS, 64, step=2, salt="new")
    wait_until_caught_up(primary, replica)
    assert syncs(primary) == (2, 0) and digest(replica) == digest(primary)
    assert "too many keys differ" in primary.log()


@pytest.mark.parametrize("command, expected", [(("SWAPDB", 0, 1), (2, 0)), (("CLIENT", "KILL", "TYPE", "replica"), (2, 0)),
                                               (("DEBUG", "POPULATE", 5, "late"), (1, 1)), (("DEL", "key:7", "key:8"), (1, 1))])
def test_events_during_the_comparison(sandbox, command, expected):
    primary, replica = pair(sandbox)
    hold_walk(replica)
    with cut_off(primary, replica):
        primary.client().set("missed", 1)
    wait_for_log(replica, "Catch-up: comparing")
    primary.run(*command)
    release_walk(replica)
    wait_until_caught_up(primary, replica)
    assert syncs(primary) == expected and digest(replica) == digest(primary)


def test_kept_keys_that_differ_fail_the_proof(sandbox):
    primary, replica = pair(sandbox)
    stop_before_the_check(primary, replica)
    alter(replica, *(("APPEND", "key:%d" % i, "x") for i in range(1, 20)))
    release_walk(replica)
    wait_until_caught_up(primary, replica)
    assert "keys that the primary left out differ here" in replica.log()
    assert syncs(primary)[0] == 2 and digest(replica) == digest(primary)


def test_half_merged_data_is_neither_served_nor_stored(sandbox):
    primary, replica = pair(sandbox, "--appendonly", "yes", "--save", "1 1")
    wait_until(lambda: "aof_current_size" in (state := replica.info("persistence")) and state["aof_current_size"] > 64 * KEYS and
               not state["aof_rewrite_in_progress"] and not state["rdb_changes_since_last_save"], "the files are complete")
    old = digest(replica)
    stop_in_the_merge(primary, replica)
    with pytest.raises(Exception, match="loading"):
        replica.client().get("key:1")
    replica.kill()
    replica.start()
    wait_until(lambda: digest(replica) == old, "the old data is loaded")
    replica.follow(primary)
    assert digest(replica) == digest(primary)


def test_a_merge_outlasts_its_link(sandbox):
    primary, replica = pair(sandbox)
    stop_in_the_merge(primary, replica)
    expected = digest(primary)
    primary.kill()
    replica.client().config_set("key-load-delay", 0)
    wait_until(lambda: not replica.info("persistence")["loading"], "the merge has ended")
    assert digest(replica) == expected
    primary.start()
    wait_until(lambda: replica.info("replication")["master_refused_empty"], "the replica has connected again")


# --- with sentinels ---

def managed(sandbox, groups, *options):
    return Deployment(sandbox, groups, use_ctl=True, tolerant=True, server_options=(*SMALL, *options)).start(replicate=False)


def test_a_promotion_finishes_the_merge_first(sandbox):
    deployment = managed(sandbox, {"main": 2})
    primary, (replica,) = deployment.primary("main"), deployment.replicas("main")
    fill(primary, KEYS, 64)
    wait_until_caught_up(primary, replica)
    stop_in_the_merge(primary, replica)
    expected = digest(primary)
    deployment.set_down_after(500, "main")
    primary.kill()
    wait_until(lambda: replica.info("replication")["role"] == "master", "the replica is promoted")
    assert digest(replica) == expected


def assert_equal_trees(primary, replica):
    run = primary.run("VERIFY", "BEGIN")
    wait_until(lambda: all("state:done" in server.run("VERIFY", "STATUS", run) for server in (primary, replica)), "both have hashed")
    assert replica.run("VERIFY", "STATUS", run) == primary.run("VERIFY", "STATUS", run)


def test_locks_pins_and_move_marks_arrive(sandbox):
    deployment = managed(sandbox, {"one": 2, "two": 1}, *CLUSTER_MODE, "--appendonly", "yes")
    primary, (middle,), coordinator = deployment.primary("one"), deployment.replicas("one"), deployment.primary("two")
    replica = sandbox.server(*SMALL, *CLUSTER_MODE)  # a replica's replica, because moves and pins wait for members
    replica.follow(middle)
    run_all(deployment.proxy.client(), small_commands(100) + [("SET", "a", 100), ("SET", "b", 100)])
    wait_until_caught_up(primary, replica)
    full = syncs(middle)[0]
    with cut_off(primary, replica, middle):
        coordinator.run("DEBUG", "AOF-FLUSH-SLEEP", FOREVER_US)
        sandbox.on_close(coordinator.run, "DEBUG", "AOF-FLUSH-SLEEP", 0)
        connection = deployment.proxy.connect()
        send_multi(connection, [["DECRBY", "b", 30], ["INCRBY", "a", 30]])
        wait_until(lambda: count(coordinator, "transaction_commit_records"), "the transfer has committed")
    wait_until_caught_up(primary, replica)
    assert syncs(middle) == (full, 1) and count(replica, "transaction_locks") == 1
    coordinator.run("DEBUG", "AOF-FLUSH-SLEEP", 0)
    wait_until_settled(deployment)
    assert_equal_trees(primary, replica)

    with cut_off(primary, replica, middle):
        deployment.order("move", "one", "16000-16100")
    wait_until_caught_up(primary, replica)
    assert syncs(middle) == (full, 2)
    assert_equal_trees(primary, replica)

    with cut_off(primary, replica, middle):
        deployment.order("pin", "pinned:*")
    wait_until_caught_up(primary, replica)
    assert "the pins have changed" in replica.log()
    assert_equal_trees(primary, replica)
