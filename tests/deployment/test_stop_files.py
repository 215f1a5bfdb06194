"""A stop keeps the data although the folders or the options of persistence have changed, or says that it does not."""
import copy
import os
import re
import shlex
import shutil
import signal
import subprocess

import pytest

from lib import wait_until
from lib.file_deployment import FileDeployment
from lib.stops import PERSISTENCE, forget_limits, have_ended, parent_of, start_without_service, wait_for_finding, with_included_persistence

CACHE = {"save": ""}
RENAMED = {"dbfilename": "other.rdb", "appenddirname": "other", "appendfilename": "other.aof"}


def start(sandbox, **settings):
    machine = FileDeployment(sandbox, **{"machines": 1, "shards": 1, "replicas": 0, **settings})[0]
    machine.up()
    machine.client().set("key", "value")
    return machine


def edit(machine, **settings):
    machine.deployment.settings.update(settings)
    machine.deployment.write()


def server_folder(machine, number=0):
    return machine.folder / ("server-%d" % (machine.deployment.settings["ports"]["server"] + number))


def terminate(parent):
    os.kill(parent, signal.SIGTERM)
    wait_until(lambda: have_ended(parent), "the parent has ended")


def follow_refusal(machine, *words):
    done = machine.ctl(*words, check=False)
    assert done.returncode == 1, done.stdout
    for command in re.findall(r"'((?:torc-ctl down|mv|cp|mkdir)[^']*)'", done.stdout):
        subprocess.run(machine.command("down") if command == "torc-ctl down" else shlex.split(command), check=True)


@pytest.mark.parametrize("before", ["nothing", "down --all", "copy", "move"])
def test_the_data_follows_an_edit_of_the_folder(sandbox, before):
    machine = start(sandbox)
    pids, new = machine.pids(), machine.home / "new one"
    edit(machine, folder=new.name)
    try:
        if before == "copy":
            shutil.copytree(machine.folder, new)
        if before == "move":
            machine.folder.rename(new)
            follow_refusal(machine, "down")
        elif before != "nothing":
            machine.ctl("--yes", "down", "--all")
            assert have_ended(*pids.values())
        follow_refusal(machine, "up", "--detach")
        assert have_ended(*pids.values()) and "Ready" in machine.up() and machine.client().get("key") == b"value"
    finally:
        machine.ctl("down")


def test_an_outdated_folder_does_not_replace_the_latest_data(sandbox):
    machine = start(sandbox)
    machine.ctl("down")
    note, ports = next(machine.home.glob("*.created-*")), machine.deployment.settings["ports"]
    outdated = note.read_text()
    shutil.copytree(machine.folder, machine.home / "new")
    edit(machine, folder="new", ports={**ports, "server": ports["server"] + 1})
    try:
        machine.up()
        machine.client().set("key", "later")
        machine.ctl("down")
        note.write_text(outdated)
        assert "Ready" in machine.up() and machine.client().get("key") == b"later"
        edit(machine, folder="data")
        follow_refusal(machine, "up", "--detach")
        assert "Ready" in machine.up() and machine.client().get("key") == b"later"
    finally:
        machine.ctl("down")


def test_down_leaves_another_deployment_at_its_ports_alone(sandbox):
    machine = start(sandbox)
    machine.ctl("down")
    other = copy.copy(machine)
    other.file = machine.home / "other.yaml"
    other.file.write_text(machine.file.read_text().replace("folder: data", "folder: other"))
    try:
        other.up()
        machine.ctl("down")
        for words in ["status"], ["--yes", "down", "--all"]:
            assert "another deployment" in machine.ctl(*words, check=False).stdout
        assert other.client().set("key", "value")
    finally:
        other.ctl("down")


def test_down_fails_if_it_cannot_find_the_folder_of_running_processes(sandbox):
    machine = start(sandbox)
    next(machine.home.glob("*.created-*")).write_text("")
    edit(machine, folder="new")
    for words in ["down"], ["--yes", "down", "--all"]:
        done = machine.ctl(*words, check=False)
        assert done.returncode == 1 and "keeps running" in done.stdout, done.stdout


@pytest.mark.parametrize("persistence, pattern, way", [
    ("snapshots", "data/server-*[0-9]", "up"), ("aof", "data/server-*[0-9]", "down"), ("aof", "data/server-*[0-9]", "signal"),
    ("aof", "data/server-*/*", "down"), ("snapshots", "data/*.pid", "down"), ("snapshots", "data", "down")])
def test_a_stop_writes_deleted_files_again(sandbox, persistence, pattern, way):
    machine = start(sandbox, options=PERSISTENCE[persistence])
    pids, parent = machine.pids(), parent_of(machine.pids()["proxy"])
    if persistence == "aof":
        server = machine.client(machine.deployment.settings["ports"]["server"])
        server.set("key", "value")
        server.execute_command("WAITAOF", 1, 0, 0)  # so that no later sync notices the loss
    subprocess.run(["rm", "-r", *machine.home.glob(pattern)], check=True)
    {"up": lambda: follow_refusal(machine, "up", "--detach"), "down": lambda: machine.ctl("down"), "signal": lambda: terminate(parent)}[way]()
    assert have_ended(*pids.values())
    wait_until(lambda: have_ended(parent), "the parent has ended")
    assert "Ready" in machine.up() and machine.client().get("key") == b"value"


@pytest.mark.parametrize("way", ["edit, down", "down, edit", "edit, up, signal"])
def test_each_change_of_persistence_keeps_the_latest_data_or_none(sandbox, way):
    """The walk has each pair of different kinds, and the files get other names at every second step."""
    kinds = {"c": CACHE, "s": PERSISTENCE["snapshots"], "a": PERSISTENCE["aof"]}
    walk = "cascsacc"
    machine = start(sandbox, options=with_included_persistence(sandbox, CACHE))
    for number, (old, new) in enumerate(zip(walk, walk[1:])):
        machine.client().set("key", number)
        keeps = old != "c" or (new != "c" and way != "down, edit")
        for step in way.split(", "):
            if step == "edit":
                edit(machine, options={**with_included_persistence(sandbox, kinds[new]), **(RENAMED if number % 4 > 1 else {})})
            elif step == "down":
                said = machine.ctl("--yes", "down", *["--all"] * (number % 2)).stdout
                assert ("data stays" in said, "shard-1 is lost" in said) == (keeps, not keeps), said
                forget_limits(machine)
            elif step == "up":
                machine.up()
            else:
                terminate(parent_of(machine.pids()["proxy"]))
        machine.up()
        assert machine.client().get("key") == (b"%d" % number if keeps else None), (old, new)


def test_a_cache_loads_only_a_snapshot_that_was_asked_for(sandbox):
    machine = start(sandbox)
    folder, server = server_folder(machine), machine.client(machine.deployment.settings["ports"]["server"])
    server.save()
    edit(machine, options=CACHE)
    machine.ctl("--yes", "apply", "--shrink")
    wait_until(lambda: "#current 3" in (folder / "torc.guard").read_text(), "the server has noted that its files are outdated")
    os.kill(machine.pids()[folder.name], signal.SIGKILL)
    wait_until(lambda: list(folder.glob("dump.rdb.old-*")), "the snapshot is set aside")
    machine.up()
    assert machine.client().getset("key", "saved") is None and server.save()
    machine.ctl("down")
    assert "Ready" in machine.up() and machine.client().get("key") == b"saved"


@pytest.mark.parametrize("persistence, name", [("snapshots", "dump.rdb"), ("aof", "appendonlydir")])
def test_the_files_of_another_shard_do_not_count(sandbox, persistence, name):
    machine = start(sandbox, shards=2, options=PERSISTENCE[persistence])
    one, other, spare = server_folder(machine) / name, server_folder(machine, 1) / name, machine.home / "spare"
    for is_swapped in True, False:
        machine.ctl("down")
        for source, target in (one, spare), (other, one), (spare, other):
            source.rename(target)
        if is_swapped:
            start_without_service(machine)
            wait_for_finding(machine, "shard-1 has lost data")
            wait_for_finding(machine, "shard-2 has lost data")
    assert "Ready" in machine.up() and machine.client().get("key") == b"value"


@pytest.mark.parametrize("appendonly, current, name", [("no", 1, "dump.rdb"), ("yes", 2, "appendonlydir")])
def test_an_older_file_of_the_other_kind_does_not_hide_a_loss_at_a_crash(sandbox, appendonly, current, name):
    machine = start(sandbox, options=with_included_persistence(sandbox, {"appendonly": "yes"}))
    folder = server_folder(machine)
    machine.ctl("down")
    edit(machine, options=with_included_persistence(sandbox, {"appendonly": appendonly}))
    forget_limits(machine)
    machine.up()
    machine.client().set("key", "later")
    if appendonly == "no":
        machine.client(machine.deployment.settings["ports"]["server"]).save()
    wait_until(lambda: "#files yes\n#current %d" % current in (folder / "torc.guard").read_text(), "the server has noted its files")
    pid = machine.pids()[folder.name]
    os.kill(pid, signal.SIGSTOP)
    (folder / name).rename(machine.home / name)
    os.kill(pid, signal.SIGKILL)
    wait_for_finding(machine, "shard-1 has lost data")
    machine.ctl("--yes", "failover", "shard-1", "--force")
    assert "Ready" in machine.up() and machine.client().get("key") == b"value"
