"""The file's `maxdisk` is divided among a machine's servers. No edit, restart or rollback leaves values without room."""
import itertools
import os
import pathlib
import subprocess
import tempfile

import pytest

from deployment.test_lending import MB, TOTAL, fill, infos, total_used, used
from deployment.test_ready import edit, install, is_ready, start
from lib import Deployment, succeeds, wait_until
from lib.disk_states import assert_values, fill_beyond_memory
from lib.file_deployment import FileDeployment

OPTIONS = {"repl-backlog-size": "128kb"}


def deploy(sandbox, **settings):
    d, machine = start(sandbox, **{"shards": 2, "memory": 32 * MB, "maxdisk": "240mb", "options": OPTIONS, **settings})
    return d, machine, fill_beyond_memory(machine.client(), 50)


def limits(machine):
    return [info.get("maxdisk", 0) // MB for info in infos(machine)]


def folders_of_values(machine):
    links = [os.path.realpath(fd) for pid in machine.pids().values() for fd in pathlib.Path("/proc/%d/fd" % pid).iterdir()]
    return [os.path.dirname(link) for link in links if "torc-values" in link]


def restart(machine):
    machine.ctl("down")
    return machine.up()


def test_apply_changes_it_at_run_time(sandbox):
    d, machine = start(sandbox, shards=2, memory=160 * MB, options=OPTIONS)
    values, pids = fill_beyond_memory(machine.client(), 50), machine.pids()
    for change, shares in (({"maxdisk": "240mb", "memory": 32 * MB}, [120] * 2), ({"maxdisk": "200mb"}, [100] * 2),
                           ({"maxdisk": "300mb"}, [150] * 2), ({"maxdisk": 0, "memory": 170 * MB}, [0] * 2)):
        edit(d, **change)
        machine.ctl("--yes", "apply")
        assert limits(machine) == shares and machine.pids() == pids
        wait_until(lambda: all(bool(info["disk_keys"]) == bool(info["maxdisk"]) for info in infos(machine)), "the values have moved")
        assert_values(machine.client(), values)
    assert is_ready(restart(machine)) and limits(machine) == [0] * 2


def test_apply_removes_a_maxdisk_that_only_a_restart_has_put_in_force(sandbox):
    d, machine = start(sandbox, shards=2, memory=160 * MB)
    edit(d, maxdisk="240mb")
    assert is_ready(restart(machine)) and limits(machine) == [120] * 2
    d.settings.pop("maxdisk")
    edit(d)
    machine.ctl("--yes", "apply")
    assert limits(machine) == [0] * 2


def test_a_new_shard_gets_its_share(sandbox):
    d, machine, values = deploy(sandbox, memory=42 * MB)
    edit(d, shards=3)
    machine.ctl("--yes", "apply")
    assert limits(machine) == [80] * 3
    assert is_ready(restart(machine)) and limits(machine) == [80] * 3
    assert_values(machine.client(), values)


def test_less_memory_for_a_cache_needs_shrink(sandbox):
    d, machine, values = deploy(sandbox, memory=48 * MB, options={**OPTIONS, "maxmemory-policy": "allkeys-lru"})
    edit(d, memory=32 * MB)
    said = machine.ctl("--yes", "apply", check=False).stdout
    assert "values go to its disk" in said and "--shrink" in said, said
    machine.ctl("--yes", "apply", "--shrink")
    assert_values(machine.client(), values)


def test_a_disk_does_not_excuse_too_little_memory_for_the_keys(sandbox):
    d, machine = start(sandbox, memory=64 * MB, maxdisk="240mb", options=OPTIONS)
    for first in range(0, 200_000, 10_000):
        machine.client().mset(dict.fromkeys(range(first, first + 10_000), "a short value"))
    edit(d, memory=6 * MB)
    result = machine.ctl("--yes", "apply", check=False)
    assert result.returncode and "--shrink" in result.stdout, result.stdout


@pytest.mark.parametrize("maxdisk", ["64mb", None])
def test_too_little_disk_is_refused_and_a_restart_keeps_the_former(sandbox, maxdisk):
    d, machine = start(sandbox, shards=2, memory=24 * MB, maxdisk="240mb", options=OPTIONS)
    values = fill_beyond_memory(machine.client(), 70)
    d.settings.pop("maxdisk")
    edit(d, **({"maxdisk": maxdisk} if maxdisk else {}))
    result = machine.ctl("--yes", "apply", "--shrink", check=False)
    assert result.returncode and "would fit neither" in result.stdout, result.stdout
    assert not is_ready(restart(machine)) and limits(machine) == [120] * 2
    assert_values(machine.client(), values)


def test_a_shared_maxdisk_does_not_come_back(sandbox):
    _, machine = start(sandbox, shards=2, maxdisk="240mb")
    machine.client().config_set("maxdisk", "64mb")
    wait_until(lambda: limits(machine) == [64] * 2, "all servers have it")
    assert "Withdraw the maxdisk" in machine.ctl("--yes", "apply").stdout
    assert is_ready(restart(machine)) and limits(machine) == [120] * 2


@pytest.mark.parametrize("parent", ["/dev/shm", "/var/tmp"])
def test_up_and_check_warn_of_a_disk_dir_in_memory(sandbox, parent):
    is_in_memory = subprocess.check_output(["stat", "-f", "-c", "%T", parent], text=True).strip() in ("tmpfs", "ramfs")
    with tempfile.TemporaryDirectory(dir=parent) as folder:
        _, machine = start(sandbox, shards=1, maxdisk="40mb", disk_dir=folder)
        said = restart(machine)
        assert is_ready(said) and ("tmpfs" in said) == is_in_memory
        wait_until(lambda: ("tmpfs" in machine.ctl("check", check=False).stdout) == is_in_memory, "check agrees")


def test_disk_dir_is_created_and_changes_by_restarts(sandbox):
    d, machine, values = deploy(sandbox, disk_dir="fast/values")
    assert folders_of_values(machine) == [str(machine.home / "fast/values")] * 2
    d.settings["machines"][0]["disk-dir"] = "faster"
    d.write()
    assert "to change disk-dir" in machine.ctl("--yes", "apply", "--force").stdout
    assert folders_of_values(machine) == [str(machine.home / "faster")] * 2
    del d.settings["machines"][0]["disk-dir"], d.settings["disk-dir"]
    d.write()
    machine.ctl("--yes", "apply", "--force")
    assert {os.path.dirname(folder) for folder in folders_of_values(machine)} == {str(machine.folder)}
    assert_values(machine.client(), values)


@pytest.mark.parametrize("settings, message", [
    ({"maxdisk": "50%"}, "must be a size"), ({"maxdisk": "60mb", "shards": 2}, "only 30 MB"),
    ({"maxdisk": "1gb", "options": {"maxdisk": "1gb"}}, "either here"), ({"options": {"maxdisk": "1mb"}}, "maxdisk must be 0, or between"),
    ({"options": {"disk-dir": "/mnt"}}, "the key 'disk-dir'"), ({"maxdisk": "1gb", "disk_dir": "../password/x"}, "cannot create the folder")])
def test_mistakes_are_named_before_a_process_starts(sandbox, settings, message):
    machine = FileDeployment(sandbox, machines=1, **settings)[0]
    result = machine.ctl("up", "--detach", "--timeout", 10, check=False)
    assert result.returncode and message in result.stdout and not machine.pids(), result.stdout


def start_lenders(sandbox, policy, replicas=0):
    options = {**OPTIONS, "maxmemory-policy": policy, "disk-segment-bytes": "256kb"}
    _, machine = start(sandbox, shards=3, replicas=replicas, memory=TOTAL * (1 + replicas), maxdisk="1200mb", options=options)
    wait_until(lambda: all(info.get("machine_maxmemory") == TOTAL for info in infos(machine)), "all servers lend")
    return machine


@pytest.mark.parametrize("policy", ["noeviction", "allkeys-lru"])
def test_a_shard_borrows_memory_only_for_what_cannot_go_to_its_disk(sandbox, policy):
    machine = start_lenders(sandbox, policy)
    assert fill(machine, "b", 0.6, as_keys=True) >= 0.6 and used(infos(machine)[0]) < 1.02 * TOTAL / 3
    assert fill(machine, "b", 0.6) >= 0.6 and used(infos(machine)[0]) > 0.6 * TOTAL
    # The lenders are left with less than their shares, and use their disks earlier.
    values = fill_beyond_memory(machine.client(), 60)
    assert_values(machine.client(), values)
    assert total_used(machine) < 1.02 * TOTAL and [info["evicted_keys"] for info in infos(machine)] == [0] * 3
    machine.ctl("down")
    machine.up()
    assert_values(machine.client(), values)
    assert machine.client().zcard("b") and [info["evicted_keys"] for info in infos(machine)] == [0] * 3


def test_a_borrower_runs_scripts_on_cold_values_and_repairs_them(sandbox):
    machine = start_lenders(sandbox, "noeviction", replicas=1)
    client, values = machine.client(), {"{b}%d" % n: os.urandom(20000) for n in range(100)}
    client.mset(values)
    assert fill(machine, "b", 0.7) >= 0.7
    borrower = next(info for info in infos(machine) if info["role"] == "master" and info["disk_keys"])
    assert client.eval("return redis.call('GET', '{b}0')", 1, "b") == values["{b}0"]
    (file,) = [fd for fd in pathlib.Path("/proc/%d/fd" % borrower["process_id"]).iterdir() if "torc-values" in os.path.realpath(fd)]
    os.truncate(file, 0)
    wait_until(lambda: succeeds(client.mget, values), "the values are repaired")
    assert_values(client, values)
    assert machine.client(borrower["tcp_port"]).info()["disk_repaired_keys"]


def test_a_rollback_waits_until_maxdisk_is_off(sandbox, released):
    install(sandbox, current := sandbox.build)
    d, machine, values = deploy(sandbox, disk_dir="fast")
    install(sandbox, released)
    del d.settings["maxdisk"], d.settings["disk-dir"]  # which the older torc-ctl would refuse to read
    d.write()
    said = machine.ctl("--yes", "upgrade", "--force", check=False).stdout
    assert "nothing was restarted" in said and "disk" in said, said
    install(sandbox, current)
    edit(d, memory=170 * MB)
    machine.ctl("--yes", "apply", "--force")
    wait_until(lambda: all(info["disk_status"] == "off" for info in infos(machine)), "all values are in memory")
    install(sandbox, released)
    machine.ctl("--yes", "upgrade", "--force")
    machine.ctl("--yes", "apply")
    assert "maxdisk" not in machine.ctl("status").stdout
    assert_values(machine.client(), values)


def test_a_maxdisk_that_was_set_at_run_time_stops_a_rollback_too(sandbox, released):
    install(sandbox, current := sandbox.build)
    _, machine = start(sandbox)
    machine.ctl("config", "set", "maxdisk", "64mb")
    install(sandbox, released)
    said = machine.ctl("--yes", "upgrade", "--force", check=False).stdout
    assert "nothing was restarted" in said and "turn maxdisk off" in said, said
    install(sandbox, current)
    machine.ctl("config", "set", "maxdisk", 0)
    wait_until(lambda: infos(machine)[0]["disk_status"] == "off", "the disk is off")
    install(sandbox, released)
    machine.ctl("--yes", "upgrade", "--force")
    assert "maxdisk" not in machine.ctl("status").stdout


def test_no_shared_option_that_the_last_release_lacks_hinders_a_rollback(sandbox, released):
    known = sandbox.server(program=released / "torc-server").client().config_get("*")
    install(sandbox, current := sandbox.build)
    _, machine = start(sandbox, replicas=1)
    server = machine.client(infos(machine)[0]["tcp_port"])
    options = {name: value for name, value in server.config_get("*").items() if name not in known}
    wanted = {"working-memory": "77000000", "maxmemory-samples": "7"}
    machine.ctl("config", "set", *itertools.chain(*wanted.items()))
    shared = [name for name, value in {**options, **wanted}.items() if succeeds(server.execute_command, "GUARD", "SHARE", "CONFIG", "SET", name, value)]
    assert len(shared) > 15
    for programs in released, current:
        install(sandbox, programs)
        machine.ctl("--yes", "upgrade", "--force")
        assert "shared option" not in machine.ctl("check", check=False).stdout
        for info in infos(machine):
            client = machine.client(info["tcp_port"])
            assert client.acl_users() == ["default"]
            assert client.config_get(*wanted) == (wanted if programs is current else {"maxmemory-samples": "7"})


def test_no_option_that_release_0_4_lacks_is_shared(sandbox, fourth_release):
    known = sandbox.server(program=fourth_release / "torc-server").client().config_get("*")
    _, machine = start(sandbox, replicas=1)
    server = machine.client(infos(machine)[0]["tcp_port"])
    options = {name: value for name, value in server.config_get("*").items() if name not in known or name == "maxmemory-samples"}
    shared = [name for name, value in options.items() if succeeds(server.execute_command, "GUARD", "SHARE", "CONFIG", "SET", name, value)]
    assert shared == ["maxmemory-samples"]
    assert machine.client().config_set("rdb-reader", "newer")


def test_servers_of_the_last_release_must_be_upgraded_first(sandbox, released):
    current = sandbox.build
    install(sandbox, released)
    d, machine = start(sandbox, shards=2, memory=64 * MB)
    install(sandbox, current)
    assert "matches the file" in machine.ctl("--yes", "apply").stdout
    edit(d, maxdisk="240mb")
    result = machine.ctl("--yes", "apply", check=False)
    assert result.returncode and "'maxdisk'. Upgrade it first" in result.stdout, result.stdout
    machine.ctl("--yes", "upgrade", "--force")
    machine.ctl("--yes", "apply")
    assert limits(machine) == [120] * 2


def test_maxdisk_is_not_shared_with_a_member_of_the_last_release(sandbox, released):
    deployment = Deployment(sandbox, {"one": 2}, use_ctl=True, tolerant=True)
    deployment.servers[1].program = str(released / "torc-server")
    deployment.start()
    wait_until(lambda: "Upgrade all servers" in deployment.ctl("--yes", "config", "set", "maxdisk", "64mb").output, "it is refused")
    assert "maxdisk" not in deployment.primary("one").info("memory")
