"""An automatic move costs no snapshot, and yet its keys survive crashes as they did before."""
import os
import shutil
import subprocess

import pytest

from lib import Deployment, succeeds, wait_until
from lib.datasets import run_tool
from lib.moves import slot_of, wait_for_plan
from lib.process import Process
from lib.scaling import CLUSTER_MODE, group_of

MOVING, STAYING = "b", "adehilmp"  # hash tags of "one" and of "two"


def start(sandbox, members=1, last_program=None, save="3600 1"):
    """The keys of MOVING are in the source's snapshots."""
    deployment = Deployment(sandbox, {"one": members, "two": members}, sentinels=1, use_ctl=True, tolerant=True, automatic_moves=True,
                            server_options=[*CLUSTER_MODE, "--save", save])
    if last_program:
        deployment.servers[-1].program = last_program
    deployment.start(replicate=False)
    for db in 0, 3:
        client = deployment.proxy.client(db=db)
        client.rpush("{b}list", *[os.urandom(1000) for _ in range(700)])
        client.zadd("{b}zset", {str(i): i for i in range(500)})
        client.hset("{b}hash", "field", db)
        client.set("{b}string", db, ex=10000)
    for server in deployment.groups["one"]:
        wait_until(lambda server=server: server.client(db=3).dbsize() == 4, "the member has the keys")
        server.run("SAVE")
    return deployment


def move(deployment):
    deployment.sentinels[0].run("SENTINEL", "CROSSINGS", "crossing " + ",".join(str(slot_of(tag)) for tag in MOVING + STAYING))
    wait_for_plan(deployment)
    assert group_of(deployment, MOVING) == "two"


def values(deployment):
    return [(client.lrange("{b}list", 0, -1), client.zrange("{b}zset", 0, -1), client.hgetall("{b}hash"), client.get("{b}string"),
             client.execute_command("PEXPIRETIME", "{b}string")) for client in (deployment.proxy.retrying_client(db=db) for db in (0, 3))]


def logs(server):
    return list(server.folder.glob("torc-move-*.keys"))


def saves(deployment):
    return [server.info("persistence")["rdb_saves"] for server in deployment.servers]


def crash(deployment, servers, meanwhile=lambda: None):
    epoch = deployment.epoch("two")
    for server in servers:
        server.kill()
    meanwhile()
    for server in servers:
        server.start()
    wait_until(lambda: deployment.epoch("two") > epoch, "the target has elected a primary")
    deployment.wait_until_healthy()


@pytest.mark.parametrize("latest", ["none", "primary", "replica"])
def test_moved_keys_survive_crashes_whichever_member_has_the_latest_snapshot(sandbox, latest):
    deployment = start(sandbox, members=2)
    if latest != "none":
        saver = deployment.groups["two"][latest == "replica"]
        deployment.proxy.client(db=5).set("{a}own", 1)
        wait_until(saver.client(db=5).dbsize, "the member has the key")
        saver.run("SAVE")
    before = values(deployment), saves(deployment)
    move(deployment)
    assert saves(deployment) == before[1] and all(map(logs, deployment.servers))
    for _ in range(2):
        crash(deployment, deployment.servers)
        assert values(deployment) == before[0]
        wait_until(lambda: not any(server.info("cluster")["cluster_kept_keys"] for server in deployment.servers), "no key is hidden")
    assert deployment.proxy.client(db=5).exists("{a}own") == (latest != "none")
    deployment.order("verify")


def test_moved_keys_survive_a_snapshot_between_the_election_and_the_replay(sandbox):
    """A new primary may not write before it has a lease. A pause prolongs that moment, in which its replica can already sync."""
    deployment = start(sandbox, members=2)
    targets, sentinel, expected = deployment.groups["two"], deployment.sentinels[0], values(deployment)
    move(deployment)
    epoch = deployment.epoch("two")
    sentinel.pause()
    for server in targets:
        server.kill()
    for server in targets:
        server.start()
        server.run("CLIENT", "PAUSE", 600000, "WRITE")
    sentinel.resume()
    wait_until(lambda: deployment.epoch("two") > epoch, "the target has elected a primary")
    synced = "has all that its primary had, in epoch %d" % deployment.epoch("two")
    wait_until(lambda: any(synced in server.log() for server in targets), "the replica has synced")
    for server in targets:
        wait_until(lambda server=server: succeeds(server.client().save), "the member has saved data of the new epoch")
        assert not server.info("keyspace")
    crash(deployment, targets)
    assert values(deployment) == expected


def test_a_log_outlasts_an_earlier_snapshot_and_yields_to_a_later_one(sandbox):
    deployment = start(sandbox)
    source, target = deployment.servers
    target.client().mset({"{a}%d" % i: i for i in range(100)})
    target.run("CONFIG", "SET", "rdb-key-save-delay", 10 ** 6)
    target.run("BGSAVE")
    expected = values(deployment)
    move(deployment)
    target.run("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_until(lambda: saves(deployment)[1], "the snapshot has ended")
    crash(deployment, [target])
    assert values(deployment) == expected

    log, content = logs(target)[0], logs(target)[0].read_bytes()
    deployment.proxy.client().delete("{b}list")
    expected = values(deployment)
    target.run("SAVE")
    wait_until(lambda: not logs(target), "the log is deleted")
    for leftover in content, b"damaged":
        crash(deployment, [target], lambda leftover=leftover: log.write_bytes(leftover))
        assert values(deployment) == expected and not target.info("cluster")["transaction_findings"]
    source.stop()
    assert not logs(source)


def refusal(server):
    """What the server says when it refuses to start."""
    earlier = len(server.log())
    assert Process.start(server).wait() == 1
    return server.log()[earlier:]


@pytest.mark.parametrize("fault", ["missing", "damaged head", "damaged commands", "older release"])
def test_no_server_starts_without_the_keys_of_a_log(sandbox, released, fault):
    deployment = start(sandbox)
    target, expected = deployment.primary("two"), values(deployment)
    move(deployment)
    log, content, program = logs(target)[0], logs(target)[0].read_bytes(), target.program

    def try_to_start():
        if fault == "older release":
            target.program = released / "torc-server"
        elif fault == "missing":
            log.unlink()
        else:
            log.write_bytes(content[1:] if fault == "damaged head" else content[:5000] + content[5001:])
        for _ in range(2):
            assert ("torc.guard, cannot be read" if fault == "older release" else log.name + " is missing or damaged") in refusal(target)
        target.program = program
        log.write_bytes(content)

    crash(deployment, [target], try_to_start)
    assert values(deployment) == expected


def test_a_source_starts_without_its_log(sandbox):
    deployment = start(sandbox)
    source, expected = deployment.primary("one"), values(deployment)
    move(deployment)
    crash(deployment, deployment.servers, lambda: logs(source)[0].write_bytes(b"damaged"))
    assert values(deployment) == expected


@pytest.mark.parametrize("step", ["delete torc.guard", "torc-check --fix", "lower databases", "save by hand"])
def test_moved_keys_survive_an_operators_step_after_a_crash(sandbox, step):
    deployment = start(sandbox, save="" if step == "save by hand" else "3600 1")
    target, expected = deployment.primary("two"), values(deployment)
    target.run("SET", "{a}own", 1)
    target.run("SAVE")
    move(deployment)

    def take_step():
        if step == "delete torc.guard":
            (target.folder / "torc.guard").unlink()
        elif step == "torc-check --fix":
            assert "is valid" in run_tool(sandbox, "torc-check", "--fix", logs(target)[0], answer="y\n").output
        elif step == "lower databases":
            assert "needs 16 databases" in run_tool(sandbox, "torc-server", *target.command()[1:], "--cluster-databases", 2).output

    crash(deployment, [target], take_step)
    assert values(deployment) == expected


def test_files_from_before_the_move_are_reported(sandbox):
    deployment = start(sandbox)
    target = deployment.primary("two")
    target.run("SET", "{a}own", 1)
    target.run("SAVE")
    move(deployment)
    crash(deployment, [target], lambda: [path.unlink() for path in (*logs(target), target.folder / "torc.guard")])
    wait_until(lambda: "the slots %d may have lost" % slot_of(MOVING) in deployment.ctl("transactions").output, "the loss is reported")


def test_an_import_refuses_a_snapshot_that_a_log_continues(sandbox):
    deployment = start(sandbox)
    target = deployment.primary("two")
    target.run("SAVE")
    move(deployment)
    link = sandbox.folder / "discarded-host"
    link.symlink_to(target.folder)
    for folder in target.folder, link:
        assert "lacks the slot moves" in deployment.ctl("import", folder / "dump.rdb").output
    assert "lacks the slot moves" in deployment.ctl("restore", target.folder / "dump.rdb", "--match", "*").output


def test_a_log_that_is_given_up_or_comes_too_late_is_reported(sandbox):
    deployment = start(sandbox)
    target = deployment.primary("two")
    move(deployment)
    log, content = logs(target)[0], logs(target)[0].read_bytes()
    crash(deployment, [target], lambda: log.write_bytes(b""))
    assert not target.client().keys("{b}*")
    wait_until(lambda: "two has found transactions or slot moves of which a part was lost" in deployment.ctl("check").output, "the shard is named")
    assert "On two, some slots may have lost their keys" in deployment.ctl("transactions").output
    wait_until(lambda: saves(deployment)[1], "the report is saved")
    target.run("SET", "{b}string", "newer")
    target.run("SAVE")
    crash(deployment, [target], lambda: log.write_bytes(content))
    assert target.client().get("{b}string") == b"newer" and "has gone on without it" in deployment.ctl("transactions").output


def test_a_log_does_not_overwrite_a_snapshot_from_elsewhere(sandbox):
    deployment, other = start(sandbox), sandbox.server()
    target = deployment.primary("two")
    move(deployment)
    other.run("SET", "{b}restored", 1)
    other.run("SAVE")
    crash(deployment, [target], lambda: shutil.copy(other.folder / "dump.rdb", target.folder))
    assert target.client().keys("{b}*") == [b"{b}restored"]


def test_a_snapshot_replaces_the_logs_that_a_new_member_lacks(sandbox):
    deployment = start(sandbox)
    target, expected = deployment.primary("two"), values(deployment)
    move(deployment)
    newcomer = sandbox.server(*CLUSTER_MODE, "--save", "3600 1", "--replica-priority", 1)
    deployment.groups["two"].append(newcomer)
    deployment.order("add", "two", newcomer.address)
    deployment.hand_over("two")
    wait_until(lambda: not logs(target), "a snapshot has the move")
    crash(deployment, deployment.groups["two"])
    assert values(deployment) == expected


def test_a_primary_saves_a_snapshot_if_a_replica_keeps_no_log(sandbox, released):
    deployment = start(sandbox, members=2, last_program=released / "torc-server")
    expected, before = values(deployment), saves(deployment)
    move(deployment)
    assert saves(deployment)[:3] == [*before[:2], before[2] + 1]
    primary = deployment.primary("two")
    wait_until(lambda: "move-logs" not in (primary.folder / "torc.guard").read_text(), "it has stored that it needs no log")
    primary.program = released / "torc-server"
    crash(deployment, deployment.groups["two"])
    assert values(deployment) == expected


def test_moved_hashes_still_share_their_names(sandbox):
    """Each has lost other fields, so the target and its replica cannot learn the names from the keys."""
    def shared(server):
        return server.info("stats")["hash_template_keys"]

    deployment = start(sandbox, members=2)
    source, targets = deployment.primary("one"), deployment.groups["two"]
    with source.client().pipeline(transaction=False) as pipeline:
        for i in range(1, 200):
            pipeline.hset("{b}%d" % i, mapping=dict.fromkeys("abcdefgh", i))
            pipeline.hdel("{b}%d" % i, *[name for bit, name in enumerate("abcdefgh") if i >> bit & 1])
        pipeline.execute()
    before = shared(source)
    assert before > 170
    move(deployment)
    wait_until(lambda: min(map(shared, targets)) >= before, "the moved hashes share their names")
    crash(deployment, targets)
    wait_until(lambda: min(map(shared, targets)) >= before, "the hashes from the log share their names")


def test_a_log_does_not_undo_a_flush(sandbox):
    deployment = start(sandbox)
    target = deployment.primary("two")
    move(deployment)
    log, content = logs(target)[0], logs(target)[0].read_bytes()
    deployment.proxy.client().flushall()
    crash(deployment, deployment.servers, lambda: log.write_bytes(content))
    assert deployment.proxy.retrying_client().keys() == []


def test_an_orderly_rollback_keeps_the_moved_keys(sandbox, released):
    deployment = start(sandbox)
    target, expected = deployment.primary("two"), values(deployment)
    move(deployment)
    crash(deployment, [target])
    assert values(deployment) == expected
    target.stop()
    target.program = released / "torc-server"
    target.start()
    assert values(deployment) == expected


def start_with_manual_snapshots(sandbox, program=None):
    deployment = start(sandbox, save="", last_program=program)
    target = deployment.primary("two")
    target.run("SET", "{a}own", 1)
    target.run("SAVE")
    move(deployment)
    return deployment, target


def lists_logs(server):
    return "move-logs" in (server.folder / "torc.guard").read_text()


def test_a_rollback_without_save_points_needs_a_snapshot(sandbox, released):
    program, current = sandbox.folder / "torc-server", sandbox.build / "torc-server"

    def install(source):
        program.unlink(missing_ok=True)
        shutil.copy(source, program)

    def objects():
        return "Run SAVE" in str(target.run("SHUTDOWN RESTART", "CHECK"))

    install(current)
    deployment, target = start_with_manual_snapshots(sandbox, program)
    expected = values(deployment)
    assert not objects()
    install(released / "torc-server")
    assert objects()
    target.stop()
    assert "torc.guard, cannot be read" in refusal(target)

    install(current)
    target.start()
    assert values(deployment) == expected
    install(released / "torc-server")
    target.run("SAVE")
    wait_until(lambda: not objects(), "the snapshot has ended the logs")
    target.stop()
    target.start()
    assert values(deployment) == expected


def test_a_log_that_is_set_aside_is_not_needed_without_save_points(sandbox):
    (deployment, target), other = start_with_manual_snapshots(sandbox), sandbox.server()
    other.run("SET", "{b}restored", 1)
    other.run("SAVE")
    crash(deployment, [target], lambda: shutil.copy(other.folder / "dump.rdb", target.folder))
    wait_until(lambda: not logs(target) and not lists_logs(target), "the log is given up")
    crash(deployment, [target])
    assert target.client().keys("{b}*") == [b"{b}restored"]


def test_a_list_that_cannot_be_written_causes_one_warning(sandbox):
    _, target = start_with_manual_snapshots(sandbox)
    state, warning = target.folder / "torc.guard", "cannot be kept on the disk"
    wait_until(lambda: state.unlink() or subprocess.call(["mkdir", state]) == 0, "a folder is in the file's place")
    target.run("SAVE")
    wait_until(lambda: warning in target.log(), "a write has failed")
    assert target.client().blpop("{a}absent", 0.4) is None  # each tick tries again
    state.rmdir()
    wait_until(lambda: state.exists() and not lists_logs(target), "the list is written")
    assert target.log().count(warning) == 1
