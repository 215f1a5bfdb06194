"""The history of a deployment: one cut across its shards."""
import json
import re
from datetime import datetime

import pytest

from lib import Deployment, Operator, page_blocks, succeeds, wait_until
from lib.file_deployment import FileDeployment
from lib.history import HISTORY, next_moment, refusal, rewrite, strings_as_of, wait_for_history
from lib.manual import Block
from lib.scaling import CLUSTER_MODE, events, fill, new_shard
from lib.transactions import count, key_on, send_multi

pytestmark = pytest.mark.fixed_slots


def start(sandbox, members=1, names=("one", "two")):
    deployment = Deployment(sandbox, dict.fromkeys(names, members), use_ctl=True, tolerant=True, server_options=CLUSTER_MODE + HISTORY)
    deployment.start(replicate=False)
    wait_for_history(*deployment.servers)
    next_moment()
    return deployment


def test_a_late_part_of_a_transaction_belongs_to_its_commit(sandbox):
    """The participant applies its part seconds after the commit, behind other writes and a rewrite."""
    deployment, target = start(sandbox, members=2), sandbox.server()
    deployment.set_acks(1, "two")
    here, there, other = key_on(deployment, "two"), key_on(deployment, "one"), key_on(deployment, "one", "other")
    c, worker, before = deployment.proxy.connect(), deployment.primary("one").connect(), next_moment()
    worker.send("BLPOP", there, 0)
    with deployment.replicas("two")[0].paused():
        send_multi(c, [("SET", here, 1), ("RPUSH", there, "job")])
        wait_until(lambda: count(deployment.primary("two"), "transaction_commit_records"), "it is committed")
        committed = next_moment()
        deployment.primary("one").run("SET", other, 1)
        rewrite(deployment.primary("one"), *deployment.replicas("one"))
    c.read()
    assert worker.read()[1] == b"job"
    assert strings_as_of(sandbox, deployment, before, target) == {}
    assert strings_as_of(sandbox, deployment, committed, target) == {here: "1", there: None}  # a list, whose job is taken later


def test_a_damaged_member_is_passed_over(sandbox):
    deployment, target = start(sandbox, members=2, names=["one"]), sandbox.server()
    deployment.proxy.run("SET", "key", "value")
    moment = next_moment()
    deployment.proxy.run("FLUSHALL")
    replica, = deployment.replicas("one")
    wait_until(lambda: replica.info("persistence")["history_floor"] >= moment, "the replica has the moment")
    rewrite(deployment.primary("one"))
    for path in sorted((deployment.primary("one").folder / "appendonlydir").glob("*.incr.aof"))[:-1]:
        path.write_bytes(path.read_bytes().replace(b"value", b"VALUE"))
    assert strings_as_of(sandbox, deployment, moment, target) == {"key": "value"}


def test_an_emptied_shard_serves_its_past_until_it_is_removed(sandbox):
    deployment, target = start(sandbox), sandbox.server()
    data = {key.decode(): value.decode() for key, value in fill(deployment, 400).items()}
    moment = next_moment()
    deployment.order("move", "one", deployment.record().slots["two"])
    assert strings_as_of(sandbox, deployment, moment, target) == data
    assert not [event for event in events(deployment.order("--json", "backup", "--as-of", "list")) if "time" in event]
    assert "takes its history along" in deployment.order("remove-shard", "two")
    deployment.primary("one").run("SET", "later", 1)
    data["later"], later = "1", next_moment()
    assert "The nearest moment that it has is" in refusal(sandbox, deployment, moment)
    assert strings_as_of(sandbox, deployment, later, target) == data


def test_check_notices_a_member_without_the_option(sandbox):
    deployment = start(sandbox, members=2, names=["one"])
    deployment.replicas("one")[0].run("CONFIG", "SET", "history", 0)
    wait_until(lambda: "keeps 0 seconds of history" in deployment.ctl("check").output, "check names it")
    assert deployment.ctl("check").status == 1


def test_no_slot_moves_to_a_shard_without_the_option(sandbox):
    deployment = start(sandbox, names=["one"])
    status, output = deployment.ctl("--yes", "add-shard", new_shard(deployment, "two", options=("--appendonly", "yes")))
    assert status == 1 and "no slot has moved" in output and "keeps 0 seconds of history" in output


def test_trimmed_slots_do_not_stop_a_rebuild(sandbox):
    deployment, target = start(sandbox), sandbox.server()
    key, slots = key_on(deployment, "two"), deployment.record().slots["two"].split("-")
    deployment.proxy.run("SET", key, 1)
    deployment.order("slots", "one", "0-16383", "--force")
    wait_until(lambda: succeeds(deployment.primary("two").run, "TRIMSLOTS", "RANGES", 1, *slots), "the slots are trimmed")
    deployment.wait_for_writes()
    next_moment()
    assert strings_as_of(sandbox, deployment, next_moment(), target) == {}


def test_the_backup_names_the_keys_that_must_stay_in_a_site(sandbox):
    server = sandbox.server("--import-mode", "yes")
    server.run("TRANSFER", "REBUILT", "east eu:*")
    server.run("SAVE")
    assert re.search(rb"torc-only-home.east eu:\*", (server.folder / "dump.rdb").read_bytes(), re.S)


def test_the_page(sandbox):
    """Three machines, a FLUSHALL and a later rewrite."""
    line, listing, backup, restore = page_blocks("history.md")[:4]
    deployment = FileDeployment(sandbox, shards=2)
    deployment.up()
    for machine in deployment.machines:
        machine.file.write_text(machine.file.read_text() + line.commands)
    deployment[0].ctl("apply", "--yes")
    servers = [machine.client(deployment.settings["ports"]["server"] + i) for machine in deployment.machines for i in range(2)]
    wait_until(lambda: all(server.info("persistence").get("history_reach_seconds") for server in servers), "the history has begun")
    client, data = deployment[1].client(), {b"key:%d" % i: b"%d" % i for i in range(1000)}
    client.mset(data)
    next_moment()
    client.flushall()
    client.set("later", 1)
    for server in servers:
        rewrites = server.info("persistence")["aof_rewrites"]
        server.bgrewriteaof()
        wait_until(lambda s=server, n=rewrites: s.info("persistence")["aof_rewrites"] > n, "the rewrite has ended")
    operator = Operator(sandbox)
    operator.variables.update(deployment[2].env, BACKUP=str(sandbox.folder / "backup"))

    def run(block, **settings):
        return operator.run(Block(None, block.commands.replace("torc-ctl", "torc-ctl --machine " + deployment[2].host)), **settings)

    operator.variables["TIME"] = re.search(r"(\S+)  FLUSHALL", run(listing))[1]
    assert "The moment is " + operator.variables["TIME"] in run(backup)
    run(restore, answer="yes\n")
    assert client.mget([*data, "later"]) == [*data.values(), b"1"]
    assert "The history of the shards reaches back" in deployment[0].ctl("status").stdout
    wait_until(lambda: deployment[0].ctl("check", check=False).returncode == 0, "check passes")


@pytest.mark.parametrize("edit", [{"history": "1h"}, {"history": 0}, {"shards": 1}], ids=str)
def test_apply_asks_before_it_gives_up_history(sandbox, edit):
    deployment = FileDeployment(sandbox, machines=1, shards=2, history="6h")
    deployment.up()
    deployment.settings.update(edit)
    deployment.write()
    assert "add --shrink" in deployment[0].ctl("apply", "--yes", check=False).stdout


@pytest.mark.parametrize("edit", [{"history": "1s"}, {}], ids=["shorter", "deleted"])
def test_a_restart_keeps_the_history_until_apply_has_accepted_the_edit(sandbox, edit):
    deployment = FileDeployment(sandbox, machines=1, shards=1, history="6h")
    deployment.up()
    machine = deployment[0]
    server = machine.client(deployment.settings["ports"]["server"])
    wait_until(lambda: server.info("persistence")["history_reach_seconds"], "the history has begun")
    moment = next_moment()
    del deployment.settings["history"]
    deployment.settings.update(edit)
    deployment.write()
    for _ in range(2):
        deployment.down()
        assert "apply" in deployment.up()[0]
    machine.ctl("backup", sandbox.folder / "backup", "--as-of", moment)
    assert "add --shrink" in machine.ctl("apply", "--yes", check=False).stdout
    machine.ctl("apply", "--yes", "--shrink")
    deployment.down()
    deployment.up()
    server.connection_pool.disconnect()
    assert server.config_get("history") == {"history": edit.get("history", "0")}


def test_apply_asks_before_the_last_server_with_the_history_leaves(sandbox):
    deployment = FileDeployment(sandbox, shards=1, replicas=2, history="6h")
    deployment.up()
    server = deployment[0].client(deployment.settings["ports"]["server"])
    wait_until(lambda: server.info("persistence")["history_reach_seconds"], "the history has begun")
    new = [deployment.add_machine() for _ in range(3)]
    deployment.write()
    deployment.up(*new)
    machines = deployment.settings["machines"]
    for machine in machines[:3]:
        machine["run"] = ["sentinel"]
    deployment.write()
    output = new[0].ctl("apply", "--dry-run", check=False).stdout
    assert "that no remaining server has" in output, output


def test_a_history_that_was_off_claims_no_earlier_moment(sandbox):
    deployment, target = start(sandbox), sandbox.server()
    for server in deployment.servers:
        server.run("CONFIG", "SET", "history", 0)
    next_moment()
    off = next_moment()
    for server in deployment.servers:
        server.run("CONFIG", "SET", "history", "1h")
        next_moment()
    wait_for_history(*deployment.servers)
    moments, = (event for event in events(deployment.order("--json", "backup", "--as-of", "list")) if event["event"] == "moments")
    first = int(datetime.fromisoformat(moments["first"]).timestamp())
    assert first > off and strings_as_of(sandbox, deployment, first, target) == {}


def test_the_file_refuses_a_history_without_the_append_only_file(sandbox):
    for settings, error in [({"history": "6h", "options": {"appendonly": "no"}}, "needs the append-only file"), ({"history": 6}, "must be a time")]:
        path = sandbox.folder / "deployment.yaml"
        path.write_text(json.dumps({"machines": ["127.0.0.1"], "folder": "data", **settings}))
        assert error in Deployment(sandbox).ctl("-f", path, "up").output
