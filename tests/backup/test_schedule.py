"""torc-ctl backup --every."""
import calendar
import json
import os
import pathlib
import resource
import shutil
import signal
import struct
import subprocess
import time

import pytest
import redis

from lib import ROOT, TIMEOUT_S, Certificates, Deployment, Operator, page_blocks, wait_until
from lib.datasets import run_tool, sharded, wait_for_output
from lib.metrics import add_metrics_port


def schedule(sandbox, place, *options, folder="backups", **settings):
    """`place` is a server or a deployment."""
    where = ["-s", place.sentinel_addresses()] if isinstance(place, Deployment) else ["--server", place.address]
    return sandbox.spawn("scheduler", sandbox.program("torc-ctl"), *where, "backup", sandbox.folder / folder, *options, **settings)


def backups(sandbox, pattern="*", folder="backups"):
    """The good ones, oldest first."""
    return sorted((mark.parent for mark in (sandbox.folder / folder).glob(pattern + "[0-9]/good")), key=number_of)


def number_of(backup):
    return int(backup.name.rsplit("-", 1)[1])


def report(server):
    return {name.removeprefix("backup_"): value for name, value in server.info("persistence").items()
            if name.startswith("backup_") and name != "backup_in_progress"}  # that field is about the command BACKUP


def wait_for_report(server, field, text=""):
    wait_until(lambda: field in (now := report(server)) and text in str(now[field]), "backup_%s has %r" % (field, text))


def far_from_now():
    """The options of a schedule whose next backup is twelve hours away."""
    return "--every", "1d", "--at", time.strftime("%H:%M", time.gmtime(time.time() + 12 * 3600))


def has_ended(pid_file):
    try:
        return pathlib.Path("/proc/%d/stat" % int(pid_file.read_text())).read_text().rsplit(")", 1)[1].split()[0] == "Z"
    except (FileNotFoundError, ProcessLookupError):
        return True


@pytest.mark.quick
def test_one_server(sandbox):
    """With TLS and a password. The folder's name would be dangerous as shell text."""
    tls, folder, copies = Certificates(sandbox.folder / "tls", "ec"), "a $(b) 'c'", sandbox.folder / "copies"
    server = sandbox.server(password="secret", tls=tls, start=False)
    port = add_metrics_port(sandbox, server)
    server.start()
    server.run("SET", "key", "value")
    command = 'test -z "$TORC_SERVER_PASSWORD" && cp -r "$TORC_BACKUP" "%s/$TORC_BACKUP_NAME"' % copies
    copies.mkdir()
    schedule(sandbox, server, *far_from_now(), "--command", command, *tls.cli_options(), folder=folder, env={"TORC_SERVER_PASSWORD": "secret"})
    wait_for_report(server, "last_good", folder)
    (backup,) = backups(sandbox, folder=folder)
    assert "sound: 1 keys" in run_tool(sandbox, "torc-check", copies / backup.name).output
    metrics = port.metrics()
    assert metrics["torc_backup_status"] == 1 and metrics["torc_backup_age_seconds"] < metrics["torc_backup_max_age_seconds"] == 129600
    top = run_tool(sandbox, "torc-ctl", "--server", server.address, *tls.cli_options(), "--server-password", "secret", "top", "--count", 1)
    assert "The last good backup of this server is" in top.output


def test_pruning_spares_what_the_schedule_did_not_make(sandbox):
    server, other, folder = sandbox.server(), sandbox.server(), sandbox.folder / "backups"
    scheduler = schedule(sandbox, other, *far_from_now())
    wait_for_report(other, "last_good")
    scheduler.stop()
    (foreign,) = backups(sandbox)
    manual = folder / "server-20200101T000000Z-2"
    assert run_tool(sandbox, "torc-ctl", "--server", server.address, "backup", manual).status == 0
    (folder / "server-20200101T000000Z-3.partial").symlink_to(manual)
    scheduler = schedule(sandbox, server, "--every", "1s", "--keep", 2)
    wait_for_output(scheduler, "is good")
    kept = shutil.copytree(backups(sandbox)[1], folder / "keep-this")
    wait_for_output(scheduler, "is good", 4)
    scheduler.stop()
    assert len(backups(sandbox)) in (3, 4) and number_of(backups(sandbox)[1]) >= 6, "it may have been stopped before pruning"
    assert all(run_tool(sandbox, "torc-check", backup).status == 0 for backup in (foreign, manual, kept))


def test_a_command_that_fails_or_hangs(sandbox):
    """Such runs displace no good backup, and do not fill the disk."""
    server, script, child = sandbox.server(), sandbox.folder / "script", sandbox.folder / "child"

    def set_command(text):
        script.with_suffix(".new").write_text(text)
        script.with_suffix(".new").replace(script)

    set_command("true")
    scheduler = schedule(sandbox, server, "--every", 1, "--keep", 1, "--timeout", 2, "--command", ". %s" % script)
    wait_for_report(server, "last_good")
    set_command("exit 3")
    wait_for_report(server, "failure", "the command exited with 3")
    good = backups(sandbox)
    wait_for_output(scheduler, "exited with 3", 3)
    set_command("sleep 600 & echo $! >%s.new; mv %s.new %s; wait" % (child, child, child))
    wait_until(child.exists, "the command hangs")
    first = child.rename(sandbox.folder / "first")
    assert backups(sandbox) == good and len(good) == 1 and len(list(good[0].parent.glob("server-*"))) == 3
    wait_for_report(server, "failure", "did not end within 2 s")
    wait_until(lambda: has_ended(first), "the command's child is killed")
    assert report(server)["status"] == "err" and str(good[0]) in report(server)["last_good"]
    wait_until(child.exists, "the command hangs again")
    scheduler.stop()
    wait_until(lambda: has_ended(child), "the command ends with the scheduler")
    set_command("true")
    scheduler.start()
    wait_for_report(server, "status", "ok")


def test_a_killed_run_is_cleaned_up(sandbox):
    server = sandbox.server("--rdb-key-save-delay", 100000)
    server.client().mset({i: i for i in range(1000)})
    scheduler = schedule(sandbox, server, "--every", "10s")
    (partial,) = wait_until(lambda: list(sandbox.folder.glob("backups/*.partial/shard-1.rdb")), "the backup has begun")
    scheduler.kill()
    server.run("CONFIG", "SET", "rdb-key-save-delay", 0)
    scheduler.start()
    wait_for_report(server, "last_good")
    assert not partial.parent.exists() and "sound: 1000 keys" in run_tool(sandbox, "torc-check", backups(sandbox)[0]).output


def limit_file_size():
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (200_000, 200_000))


def test_a_scheduler_that_cannot_write_leaves_the_work_to_another(sandbox, rng):
    server = sandbox.server()
    server.client().set("large", rng.randbytes(300_000))
    schedule(sandbox, server, "--every", "2s", folder="small", preexec_fn=limit_file_size)
    wait_for_report(server, "failure", "shard-1.rdb: File too large")
    schedule(sandbox, server, "--every", "2s")
    wait_for_report(server, "last_good", "/backups/")
    assert not backups(sandbox, folder="small")


def test_a_full_disk(sandbox, network, rng):
    """The last good backup stays, also with --keep 1."""
    server, disk = sandbox.server(), sandbox.server(start=False)
    network.mount_small_disk(disk)
    folder = disk.folder.relative_to(sandbox.folder)
    schedule(sandbox, server, "--every", 1, "--keep", 1, folder=folder)
    wait_for_report(server, "last_good")
    server.client().set("large", rng.randbytes(2_000_000))
    wait_for_report(server, "failure", "shard-1.rdb: No space left on device")
    (backup,) = backups(sandbox, folder=folder)
    assert run_tool(sandbox, "torc-check", backup).status == 0


def test_an_unfinished_restore_is_not_saved(sandbox):
    server = sandbox.server()
    server.run("TRANSFER", "MARK", "restore", "torc-ctl restore folder")
    schedule(sandbox, server, "--every", 1)
    wait_for_report(server, "failure", "incomplete")
    assert not backups(sandbox)
    server.run("TRANSFER", "UNMARK")
    wait_for_report(server, "last_good")


def test_a_file_that_was_damaged_on_the_disk_is_not_good(sandbox):
    server = sandbox.server("--rdb-key-save-delay", 100000)
    server.client().mset({i: os.urandom(1000) for i in range(1000)})
    schedule(sandbox, server, *far_from_now())
    (path,) = wait_until(lambda: list(sandbox.folder.glob("backups/*.partial/shard-1.rdb")), "the backup has begun")
    with open(path, "r+b") as file:
        file.seek(5_000_000)
        file.write(b"x")
    server.run("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_for_report(server, "failure", "shard-1.rdb is damaged")
    assert not list(sandbox.folder.glob("backups/server-*"))


def test_restarts_and_clocks_cause_no_further_backup(sandbox):
    """The interval is a year, so a tenth of it is far beyond this test."""
    server, offset = sandbox.server(), sandbox.folder / "clock"
    offset.write_bytes(struct.pack("q", 0))
    clock = {"LD_PRELOAD": sandbox.preload_library(ROOT / "tests/failover/clock.c"), "TORC_TEST_CLOCK": str(offset)}
    scheduler = schedule(sandbox, server, "--every", "365d", env=clock)
    wait_for_report(server, "last_good")
    before = report(server)
    scheduler.stop()
    wait_until(lambda: any("last_good" in path.read_text() for path in server.folder.glob("*.backups")), "the report is stored")
    server.restart()
    assert report(server)["last_good"] == before["last_good"] and report(server)["age_seconds"] >= before["age_seconds"] - 0.01
    for days, wipes in ((800, False), (-800, False), (0, True)):
        offset.write_bytes(struct.pack("q", days * 86400))
        if wipes:
            server.kill()
            server.wipe()
            server.start()
        server.run("CONFIG", "RESETSTAT")
        scheduler.start()
        wait_until(lambda: "cmdstat_transfer|schedule" in server.info("commandstats"), "the scheduler has begun a round")
        wait_until(lambda: "cmd=transfer" not in server.connect().run("CLIENT", "LIST").decode(), "it has ended the round")
        scheduler.stop()
        assert scheduler.log().count("Taking a backup") == 1 and report(server)["last_good"] == before["last_good"]

    offset.write_bytes(struct.pack("q", -800 * 86400))
    server.run("TRANSFER", "SCHEDULE", "")
    scheduler.start()
    wait_for_report(server, "last_good")
    newer, older = sorted(backups(sandbox))
    assert (number_of(older), number_of(newer)) == (1, 2), "a backup from the future has no known age, and the number gives the order"


def test_two_schedulers_of_a_deployment(sandbox):
    """They cover all groups, and take each backup once. The work goes on without a sentinel, a primary and a scheduler."""
    deployment = Deployment(sandbox, {"one": 2, "two": 1}, use_ctl=True, tolerant=True, server_options=["--cluster-enabled", "yes"])
    deployment.start(replicate=False)
    jobs = sandbox.server()
    deployment.order("create", "jo/bs=" + jobs.address)
    wait_until(lambda: jobs.client().set("job", 1), "the group serves")
    command = 'cd %s; set=${TORC_BACKUP_NAME%%%%-2*}; mkdir $set || touch clash; sleep 0.3; rmdir $set' % sandbox.folder
    schedulers = [schedule(sandbox, deployment, "--every", "3s", "--keep", 100, "--command", command, folder=name)
                  for name in ("first", "second")]

    def planned_times(pattern):
        names = [backup.name for folder in ("first", "second") for backup in backups(sandbox, pattern, folder)]
        return [calendar.timegm(time.strptime(name.split("-")[-2], "%Y%m%dT%H%M%SZ")) // 3 for name in names]

    for pattern in ("shards-*", "group-jo%2Fbs-*"):
        times = wait_until(lambda p=pattern: len(found := planned_times(p)) >= 3 and found, "there are backups of " + pattern)
        assert len(set(times)) == len(times) and not (sandbox.folder / "clash").exists()
    output = deployment.order("status")
    assert "The last good backup of the shards is" in output and "The last good backup of jo/bs is" in output

    old = deployment.primary("one")
    deployment.hand_over("one")
    for process in (schedulers[0], deployment.sentinels[0], old):
        process.kill()
    enough = len(backups(sandbox, "shards-*", "second")) + 2
    wait_until(lambda: len(backups(sandbox, "shards-*", "second")) >= enough, "the other scheduler carries on")
    (backup,) = backups(sandbox, "group-*", "second")[-1:]
    assert "sound: 1 keys" in run_tool(sandbox, "torc-check", backup).output


def test_check_shows_failed_and_overdue_backups(sandbox):
    deployment = sharded(sandbox, 1, members=2)

    def problems():
        return " ".join(json.loads(deployment.ctl("--json", "check").output)["problems"])

    scheduler = schedule(sandbox, deployment, "--every", 1, "--command", "exit 7")
    wait_until(lambda: "the command exited with 7" in problems(), "check names the failure")
    scheduler.stop()
    scheduler = schedule(sandbox, deployment, "--every", 1)
    wait_for_report(deployment.servers[1], "status", "ok")
    scheduler.stop()
    wait_until(lambda: "The next one is overdue." in problems(), "the backup is overdue")
    assert "The last good backup of the shards" in problems() and "exited with" not in problems()
    deployment.order("backup", "--unschedule")
    assert "backup" not in problems()


def test_the_manuals_commands(sandbox):
    """A script stands in for rclone."""
    deployment, operator = sharded(sandbox, 1), Operator(sandbox)
    rclone, remote = sandbox.folder / "bin/rclone", sandbox.folder / "remote:torc"
    rclone.write_text('#!/bin/sh\ncp -r "$2" "$3"\n')
    rclone.chmod(0o755)
    remote.mkdir()
    operator.variables.update(SENTINELS=deployment.sentinel_addresses(), BACKUPS=str(sandbox.folder / "backups"))
    (start,), (end,) = (page_blocks("backup.md", heading) for heading in ("Schedule backups", "End the schedule"))
    start, end = (block._replace(commands=block.commands.replace("torc-ctl ", "torc-ctl -s $SENTINELS ")) for block in (start, end))  # no deployment file
    path = os.pathsep.join([str(rclone.parent), str(sandbox.build), os.environ["PATH"]])
    scheduler = sandbox.spawn("scheduler", "sh", "-c", "exec " + start.commands, env={**operator.variables, "PATH": path}, cwd=sandbox.folder)
    wait_for_report(deployment.servers[0], "last_good")
    scheduler.stop()
    (copy,) = remote.iterdir()
    deployment.order("restore", copy)
    operator.run(end)
    assert not report(deployment.servers[0])


def test_the_lease(sandbox):
    server = sandbox.server()
    first, second = server.connect(), server.connect()
    assert first.run("TRANSFER", "LEASE", 600000, 0) == 1 and second.run("TRANSFER", "LEASE", 600000, 0) == 0
    assert first.run("TRANSFER", "LEASE", 1, 0) == 1
    wait_until(lambda: second.run("TRANSFER", "LEASE", 600000, 0), "the lease has run out")
    second.close()
    wait_until(lambda: first.run("TRANSFER", "LEASE", 1, 0), "the lease has ended with its connection")
    first.close()
    assert server.run("TRANSFER", "LEASE", 600000, 600000) == 0, "the pause has not passed"
    with pytest.raises(redis.ResponseError, match="Invalid report"):
        server.run("TRANSFER", "SCHEDULE", "backup_interval_seconds:5")


@pytest.mark.parametrize("words, message", [
    ("--every 0", "give a time"), ("--every 1w", "give a time"), ("--every 1d --keep 0", "from 1 to"), ("--every 1d --at 25:00", "UTC"),
    ("--keep 3", "need --every"), ("--every 1d --dry-run", "no --dry-run"), ("--unschedule", "Usage")])
def test_wrong_options(sandbox, words, message):
    status, output = run_tool(sandbox, "torc-ctl", "--server", "127.0.0.1:%d" % sandbox.port(), "backup", sandbox.folder / "new", *words.split())
    assert status == 2 and message in output and not (sandbox.folder / "new").exists()


def test_with_the_second_release(sandbox, second_release):
    """Its server is saved, and its tools take the backup, although that has no options."""
    server = sandbox.server("--rename-command", "CONFIG", "", program=str(second_release / "torc-server"))
    target = sandbox.server(program=str(second_release / "torc-server"))
    server.run("SET", "key", "value")
    scheduler = schedule(sandbox, server, *far_from_now())
    wait_for_output(scheduler, "is good")
    assert "older release" in scheduler.log() and "leaves out the options" in scheduler.log()
    for program, *words in (["torc-check"], ["torc-ctl", "--server", target.address, "--yes", "restore"]):
        subprocess.run([second_release / program, *words, backups(sandbox)[0]], check=True, timeout=TIMEOUT_S)
    assert target.run("GET", "key") == "value"
