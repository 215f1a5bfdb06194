"""torc-ctl add-shard, remove-shard, rebalance, move, watch and cancel."""
import contextlib
import json
import os
import re
import subprocess
import termios
import threading

import pytest

from lib import Counters, succeeds, wait_until
from lib.moves import plan_status, sentinels_paused, slot_of, wait_for_copy, wait_for_move
from lib.resp import ReplyError
from lib.scaling import CLUSTER_MODE, assert_holds, events, fill, new_shard, slot_counts, start_cluster, stored_keys


def refusal(deployment, *words, status=1):
    result = deployment.ctl("--yes", *words)
    assert result.status == status, result.output
    return result.output


def migration(deployment):
    return json.loads(deployment.order("--json", "status"))["migration"]


@pytest.mark.quick
def test_the_plan_comes_first_and_is_carried_out(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    data = fill(deployment, 3000)
    shard = new_shard(deployment, "three")
    assert migration(deployment) is None
    record = deployment.record().slots

    assert "Move 5461 slots" in deployment.order("add-shard", shard, "--dry-run")
    assert deployment.ctl("add-shard", shard, answer="n\n").status == 1
    assert deployment.record().slots == record and "three" not in deployment.record().groups

    plan, *progress, end = events(deployment.order("--json", "add-shard", shard))
    assert (plan["event"], plan["slots"]) == ("plan", 5461)
    assert [(step["source"], step["target"]) for step in plan["steps"]] == [("one", "three"), ("two", "three")]
    assert plan["keys"] == end["keys_done"] == stored_keys(deployment.primary("three")) > 900
    assert progress[-1]["done"] == progress[-1]["total"] == end["bytes_done"] > 0
    assert (end["state"], end["slots_done"]) == ("done", 5461)
    assert migration(deployment)["id"] == end["id"]
    assert "last migration: done" in deployment.order("status")
    assert "No slot needs to move" in deployment.order("rebalance")

    deployment.order("remove-shard", "one")
    assert slot_counts(deployment) == {"two": 8192, "three": 8192}
    assert "one" not in deployment.record().groups
    assert_holds(deployment, data)


def test_wrong_requests_change_nothing(sandbox):
    deployment = start_cluster(sandbox, ("one",), members=2)
    deployment.set_acks(1, "one")
    empty, plain, used = sandbox.server(*CLUSTER_MODE), sandbox.server(), sandbox.server(*CLUSTER_MODE)
    used.run("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    used.run("SET", "key", "value")
    record = deployment.record()

    assert "not in cluster mode" in refusal(deployment, "add-shard", "two=%s,%s" % (empty.address, plain.address))
    assert "holds keys" in refusal(deployment, "add-shard", "two=%s,%s" % (empty.address, used.address))
    assert "named twice" in refusal(deployment, "add-shard", "two=%s,%s" % (empty.address, empty.address))
    assert "is a member of one" in refusal(deployment, "add-shard", "two=" + deployment.replicas("one")[0].address)
    assert "cannot be asked" in refusal(deployment, "add-shard", "two=127.0.0.1:%d" % sandbox.port())
    assert "lower --acks" in refusal(deployment, "add-shard", "two=" + empty.address)
    assert "torc-ctl add" in refusal(deployment, "add-shard", "one=" + empty.address)
    assert "no shard is left" in refusal(deployment, "remove-shard", "one")
    assert "no group 'other'" in refusal(deployment, "move", "other", "5")
    assert "no group 'other'" in refusal(deployment, "rebalance", "--weights", "other=2")
    assert "no requests" in refusal(deployment, "rebalance", "--by", "load", "--sample", 1)
    for words in (["add-shard", "two"], ["move", "one", "16384"], ["move", "one"], ["rebalance", "--by", "keys"],
                  ["rebalance", "--weights", "one=-1"], ["rebalance", "--bandwidth", "fast"], ["rebalance", "--sample", 5]):
        assert "Usage" in refusal(deployment, *words, status=2)
    assert "No migration is running" in deployment.order("cancel")
    assert "No migration is running" in deployment.order("watch")
    assert (deployment.record().slots, deployment.record().members) == (record.slots, record.members)


def test_a_new_shard_gets_the_settings_and_users_of_the_others(sandbox):
    deployment = start_cluster(sandbox, ("one",), members=2, server_password="servers", sentinel_password="sentinels")
    deployment.set_acks(1, "one")
    login = ["--server-password", "servers"]
    deployment.order(*login, "user", "set", "app", "on", ">secret", "~*", "+@all")
    servers = [sandbox.server(*CLUSTER_MODE, "--masterauth", "servers", "--sentinel-password", "sentinels", password="servers")
               for _ in range(2)]
    deployment.groups["two"] = servers
    shard = "two=" + ",".join(server.address for server in servers)
    assert "--server-password" in refusal(deployment, "add-shard", shard)

    deployment.order("-s", deployment.sentinels[0].address, *login, "add-shard", shard)
    record = deployment.record()
    assert record.groups["two"].acks == 1
    assert record.settings["two"]["down-after-milliseconds"] == record.settings["one"]["down-after-milliseconds"]
    assert all(server.client(username="app", password="secret").ping() for server in servers)
    deployment.wait_until_check_passes()


def test_no_slot_moves_before_the_new_replicas_have_synced(sandbox):
    deployment = start_cluster(sandbox, ("one",))
    primary, replica = (sandbox.server(*CLUSTER_MODE, "--repl-diskless-sync-delay", 1000) for _ in range(2))
    ctl = sandbox.spawn("ctl", deployment.ctl_program, "-s", deployment.sentinel_addresses(), "--yes", "add-shard",
                        "two=%s,%s" % (primary.address, replica.address))
    wait_until(lambda: "Waiting for the replicas" in ctl.log(), "torc-ctl waits")
    assert plan_status(deployment)["state"] == "none"
    primary.run("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    assert ctl.wait() == 0 and replica.follows(primary)


def test_rebalance_by_weights_and_by_memory(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    data = fill(deployment, 4000, 500)
    deployment.order("rebalance", "--weights", "one=3")
    assert slot_counts(deployment) == {"one": 12288, "two": 4096}

    deployment.proxy.client().set("bar", b"x" * 1000000)
    assert slot_of("bar") < 8192
    plan = events(deployment.order("--json", "rebalance", "--by", "memory"))[0]
    assert 800000 < plan["bytes"] < 1500000
    used = [sum(map(client.memory_usage, client.keys())) for client in (server.client() for server in deployment.servers)]
    assert max(used) < 1.1 * min(used)
    assert_holds(deployment, data)


def test_rebalance_by_load_separates_hot_keys(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    fill(deployment, 1000)
    hot, stopping = ["bar", "hello"], threading.Event()
    assert all(slot_of(key) < 8192 for key in hot)

    def read():
        connection = deployment.primary("one").client().connection_pool.make_connection()
        batch = connection.pack_commands([("GET", key) for key in hot * 500])
        while not stopping.is_set():
            connection.send_packed_command(batch)
            for _ in range(1000):
                connection.read_response()

    reader = threading.Thread(target=read)
    reader.start()
    try:
        plan = events(deployment.order("--json", "rebalance", "--by", "load", "--sample", 2, "--dry-run"))[0]
    finally:
        stopping.set()
        reader.join()
    one, two = plan["shards"]
    assert two["before"]["requests_per_second"] == 0
    assert 0.3 < two["after"]["requests_per_second"] / one["before"]["requests_per_second"] < 0.7
    moving = {int(slot) for step in plan["steps"] for piece in step["ranges"].split(",")
              for slot in range(int(piece.split("-")[0]), int(piece.split("-")[-1]) + 1)}
    assert len(moving & set(map(slot_of, hot))) == 1


def test_a_hot_key_gets_a_shard_of_its_own(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    data = fill(deployment, 100)
    deployment.order("add-shard", new_shard(deployment, "hot"), "--slot-of", "key:7")
    assert deployment.record().slots["hot"] == str(slot_of("key:7"))
    assert "hot is reserved" in deployment.order("rebalance")
    deployment.order("remove-shard", "two")
    assert slot_counts(deployment) == {"one": 16383, "hot": 1}
    assert "torc-ctl move" in deployment.ctl("slots", "hot", "0-16383").output
    deployment.order("move", "one", "--slot-of", "key:7")
    assert slot_counts(deployment) == {"one": 16384}
    assert_holds(deployment, data)


def test_closing_watching_and_cancelling(sandbox):
    """The plan outlives torc-ctl and the sentinel that a watcher uses. A cancelled add-shard can be repeated."""
    deployment = start_cluster(sandbox, ("one",))
    data = fill(deployment, 4000, 1000)
    shard = new_shard(deployment, "two")
    ctl = [deployment.ctl_program, "-s", deployment.sentinels[0].address]
    with Counters(deployment, 2, prefix="load:", pause_s=0.005) as counters:
        first = sandbox.spawn("ctl", *ctl, "--yes", "add-shard", shard, "--bandwidth", "10k", stdin=subprocess.DEVNULL)
        wait_for_copy(deployment.groups["two"][0])
        first.kill()
        assert "migration: running" in deployment.order("status")
        running = migration(deployment)
        assert (running["state"], running["bandwidth"], running["move"]["target"]) == ("running", 10000, "two")
        assert "torc-ctl watch" in refusal(deployment, "rebalance")

        watcher = sandbox.spawn("ctl", *ctl, "--json", "watch")
        wait_until(lambda: any(event["seconds_left"] for event in events(watcher.log())), "it shows the remaining time")
        deployment.sentinels[0].kill()
        assert "was cancelled" in deployment.order("cancel")
        assert watcher.wait() == 1 and events(watcher.log())[-1]["state"] == "cancelled"

        deployment.order("add-shard", shard, "--no-wait")
        assert "Done." in deployment.order("watch")
    counters.assert_undisturbed()
    assert slot_counts(deployment) == {"one": 8192, "two": 8192}
    assert_holds(deployment, data)


def test_a_refused_move_fails_the_command(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    deployment.proxy.client().set("bar", b"x" * 20000000)
    target = deployment.primary("two")
    target.run("CONFIG", "SET", "maxmemory", target.info("memory")["used_memory"] + 5000000)
    assert "memory" in refusal(deployment, "move", "two", "--slot-of", "bar").splitlines()[-1]
    assert migration(deployment)["state"] == "failed"


def test_cancel_by_force_returns_the_slots_of_a_lost_target(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    data = {key: value for key, value in fill(deployment, 2000, 1000).items() if slot_of(key.decode()) < 8192}
    target = deployment.primary("two")
    deployment.order("move", "two", "0-499", "--bandwidth", "30k", "--no-wait")
    wait_for_copy(target)
    with sentinels_paused(deployment):
        wait_for_move(target, phase="ready")
        target.pause()
    wait_until(lambda: plan_status(deployment)["slots-done"] == 500, "the target owns the slots")
    target.kill()
    assert "--force" in refusal(deployment, "cancel")
    assert deployment.ctl("cancel", "--force", answer="n\n").status == 1
    assert plan_status(deployment)["state"] == "cancelling"
    assert "was cancelled" in deployment.order("cancel", "--force")
    assert slot_counts(deployment) == {"one": 8192, "two": 8192}

    deployment.order("slots", "one", "0-16383")
    deployment.order("remove", "two")
    wait_until(lambda: succeeds(deployment.proxy.client().mget, list(data)), "the source serves the slots again")
    assert_holds(deployment, data)


def test_add_shard_says_why_a_replica_does_not_follow(sandbox):
    deployment = start_cluster(sandbox, ("one",))
    primary, replica = sandbox.server(*CLUSTER_MODE), sandbox.server(*CLUSTER_MODE, "--masteruser", "typo", "--masterauth", "typo")
    ctl = sandbox.spawn("ctl", deployment.ctl_program, "-s", deployment.sentinel_addresses(), "--yes", "add-shard",
                        "two=%s,%s" % (primary.address, replica.address))
    wait_until(lambda: "masterauth" in ctl.log(), "torc-ctl names the cause")
    replica.run("CONFIG", "SET", "masteruser", "", "masterauth", "")
    assert ctl.wait() == 0


def test_the_total_of_a_plan_with_one_large_key(sandbox):
    """The key is in the first move, which has a tenth of the slots."""
    deployment = start_cluster(sandbox, ("one", "two"))
    size = 1_500_000
    deployment.primary("one").run("SET", "b", os.urandom(size))
    output = deployment.order("--json", "move", "two", "%d-8191" % slot_of("b"), "--bandwidth", "600k")
    totals = [event["total"] for event in events(output) if event["event"] == "progress"]
    assert len(totals) > 1 and all(0.9 * size < total < 1.5 * size for total in totals), totals


@pytest.mark.parametrize("columns", [30, 60])
def test_the_progress_bar_fits_the_terminal(sandbox, columns):
    deployment = start_cluster(sandbox, ("one", "two"))
    deployment.primary("one").run("SET", "b", os.urandom(300_000))
    ours, theirs = os.openpty()
    termios.tcsetwinsize(theirs, (20, columns))
    output = b""
    ctl = deployment.sandbox.spawn("ctl", deployment.ctl_program, "-s", deployment.sentinel_addresses(), "--yes", "move", "two",
                                   "--slot-of", "b", "--bandwidth", "400k", stdout=theirs)
    os.close(theirs)
    with open(ours, "rb", buffering=0) as terminal, contextlib.suppress(OSError):  # EIO at the end
        while piece := terminal.read(4096):
            output += piece
    assert ctl.wait() == 0
    lines = re.findall(r"\r(Moving .*?)\033", output.decode())
    assert lines and max(map(len, lines)) < columns, lines


def test_migrateslots_follows_a_plan_that_its_server_hears_of_late(sandbox):
    deployment = start_cluster(sandbox)
    data = fill(deployment, 300, 1000)
    late, target_id = deployment.primary("one"), deployment.primary("two").connect().run("CLUSTER", "MYID")
    connection = late.connect()
    connection.run("PING")
    late.pause()
    connection.send("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 99, "NODE", target_id)
    deployment.order("move", "two", "16000-16383", "--no-wait")
    wait_until(lambda: plan_status(deployment)["state"] == "done", "the other plan has ended")
    late.resume()
    assert connection.read() == b"OK"
    wait_until(lambda: slot_counts(deployment)["one"] == 5361 and plan_status(deployment)["state"] == "done", "the slots have moved")
    assert_holds(deployment, data)

    deployment.order("move", "two", "11000-15999", "--bandwidth", "1k", "--no-wait")
    with pytest.raises(ReplyError, match="being moved already"):
        connection.run("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 100, 199, "NODE", target_id)


def test_valkey_cli_rebalances_and_a_reshard_is_told_our_commands(sandbox, valkey):
    deployment = start_cluster(sandbox)
    data = fill(deployment, 300)
    one, two = deployment.primary("one"), deployment.primary("two")
    one_id, two_id = (server.connect().run("CLUSTER", "MYID").decode() for server in (one, two))

    def cli(command, *words):
        return subprocess.run([valkey.tool("cli"), "--cluster", command, one.address, *words], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=60, check=False)

    refused = cli("reshard", "--cluster-from", one_id, "--cluster-to", two_id, "--cluster-slots", "1", "--cluster-yes")
    assert "'torc-ctl move' or 'torc-ctl rebalance'" in refused.stdout, refused.stdout
    done = cli("rebalance", "--cluster-weight", one_id + "=2", "--cluster-use-atomic-slot-migration")
    assert done.returncode == 0, done.stdout
    assert abs(slot_counts(deployment)["one"] - 8192) <= 2
    assert_holds(deployment, data)
