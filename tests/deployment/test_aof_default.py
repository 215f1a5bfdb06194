"""A new deployment has the append-only file on, and an existing one keeps its settings."""
import os
import shutil
import signal

import pytest

from lib import Deployment, wait_until
from lib.file_deployment import FileDeployment
from lib.stops import have_ended, parent_of

NOTICE = "has no append-only file"


def start(sandbox, **settings):
    deployment = FileDeployment(sandbox, machines=1, shards=1, replicas=0, sentinels=1, down_after_milliseconds=10000, **settings)
    deployment.up()
    deployment[0].client().set("key", "value")
    return deployment, deployment[0]


def has_aof(machine):
    return machine.client(machine.deployment.settings["ports"]["server"]).info("persistence")["aof_enabled"]


def apply(deployment, *flags, **settings):
    deployment.settings.update(settings)
    deployment.write()
    return deployment[0].ctl("--yes", "apply", *flags).stdout


def crash(machine):
    pids = [parent_of(machine.pids()["proxy"]), *machine.pids().values()]
    for number in signal.SIGSTOP, signal.SIGKILL:
        for pid in pids:
            os.kill(pid, number)
    wait_until(lambda: have_ended(*pids), "all processes have ended")


@pytest.mark.parametrize("line, expected", [("save 60 1", True), ("appendonly no", False), ('save ""', False)])
def test_an_included_file_may_say_otherwise(sandbox, line, expected):
    (sandbox.folder / "redis.conf").write_text(line)
    deployment, machine = start(sandbox, options={"include": str(sandbox.folder / "redis.conf")})
    assert "==>" not in apply(deployment) and has_aof(machine) == expected


def test_the_default_holds_whenever_the_file_leaves_it_open(sandbox):
    deployment, machine = start(sandbox, options={"appendonly": "yes"})
    steps = [({}, True), ({"save": ""}, False), ({}, True), ({"appendonly": "no"}, False), ({}, True)]
    for number, (options, expected) in enumerate(steps):
        said = apply(deployment, *["--shrink"] * (not expected), options={**options, "timeout": 1000 + number})
        assert has_aof(machine) == expected and NOTICE not in said, options
    crash(machine)
    assert "Ready" in machine.up() and has_aof(machine) and machine.client().get("key") == b"value"


def test_the_default_outlives_the_sentinels_folders(sandbox):
    deployment, machine = start(sandbox)
    machine.ctl("down")
    shutil.rmtree(next(machine.folder.glob("sentinel-*[0-9]")))
    machine.up()
    apply(deployment)
    machine.ctl("down")
    assert "Ready" in machine.up() and has_aof(machine)


@pytest.mark.parametrize("creator", ["this", "fourth_release", "released"])
def test_later_machines_and_lost_folders_follow_the_creation(sandbox, request, creator):
    current, is_new = sandbox.build, creator == "this"
    sandbox.build = current if is_new else request.getfixturevalue(creator)
    deployment, first = start(sandbox)
    first.ctl("down")
    sandbox.build = current
    said = first.up()
    assert "Ready" in said and (NOTICE in said) != is_new
    second = deployment.add_machine()
    deployment.settings["replicas"] = 1
    deployment.write()
    second.up()
    assert has_aof(second) == is_new
    apply(deployment)
    second.ctl("down")
    shutil.rmtree(second.folder)
    second.up()
    assert has_aof(first) == has_aof(second) == is_new
    assert NOTICE not in apply(deployment, options={"appendonly": "yes"}) and has_aof(first) and has_aof(second)


@pytest.mark.parametrize("release", ["fourth_release", "released"])
def test_an_earlier_release_starts_with_the_latest_data(sandbox, request, release):
    """Its `up` turns the append-only file off, beside an outdated snapshot. On the way back, the append-only file is the outdated one."""
    current, earlier = sandbox.build, request.getfixturevalue(release)
    _, machine = start(sandbox)
    machine.client().save()
    (snapshot,), (increment,) = machine.folder.glob("*/dump.rdb"), machine.folder.glob("*/appendonlydir/*.incr.aof")
    wait_until(lambda: machine.client().set("key", "after the snapshot") and increment.stat().st_mtime > snapshot.stat().st_mtime,
               "the times of the files, which advance in ticks, show that the snapshot is outdated")
    crash(machine)
    sandbox.build = earlier
    machine.up()
    assert machine.client().getset("key", "rolled back") == b"after the snapshot"
    machine.ctl("down")
    sandbox.build = current
    assert "Ready" in machine.up() and machine.client().get("key") == b"rolled back" and has_aof(machine)


@pytest.mark.parametrize("options, warns", [((), True), (("--appendonly", "yes"), False), (("--save", ""), False)])
def test_create_warns_of_shards_with_snapshots_alone(sandbox, options, warns):
    deployment = Deployment(sandbox, {"a": 1, "b": 1}, sentinels=1, server_options=("--cluster-enabled", "yes", *options))
    for node in deployment.servers + deployment.sentinels:
        node.start()
    said = deployment.order("--dry-run", "create", *(name + "=" + server.address for name, (server,) in deployment.groups.items()))
    assert ("snapshots alone" in said) == warns


def test_the_default_outlives_an_apply_of_an_earlier_release(sandbox, fourth_release):
    current = sandbox.build
    deployment, machine = start(sandbox)
    sandbox.build = fourth_release
    apply(deployment, "--no-local", options={"timeout": 1000})
    sandbox.build = current
    assert "aof-default" not in machine.ctl("export").stdout
    machine.ctl("down")
    assert "Ready" in machine.up() and has_aof(machine)
    apply(deployment)
    wait_until(lambda: "aof-default" in machine.ctl("export").stdout, "the record has the default again")


def test_up_keeps_and_names_a_snapshot_that_it_does_not_load(sandbox):
    _, machine = start(sandbox)
    machine.ctl("down")
    (snapshot,) = machine.folder.glob("*/dump.rdb")
    earlier = snapshot.read_bytes()
    snapshot.write_bytes(earlier)  # as in a copied folder
    assert "not loaded" not in machine.up()
    machine.client().flushall()
    crash(machine)
    assert "not loaded" not in machine.up()
    machine.ctl("down")
    snapshot.write_bytes(earlier)
    machine.ctl("down")
    output = machine.up()
    (kept,) = snapshot.parent.glob("not-loaded-*.rdb")
    assert "not loaded" in output and "import %s" % kept in output
    machine.ctl("down")
    assert "not loaded" not in machine.up()
    machine.ctl("--yes", "import", str(kept))
    assert machine.client().get("key") == b"value"
