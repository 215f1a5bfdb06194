"""Orderly stops lose no acknowledged write, and a shard that has lost its files says so."""
import contextlib
import os
import resource
import shutil
import signal

import pytest
import redis

from lib import wait_until
from lib.counters import Counter
from lib.file_deployment import FileDeployment
from lib.stops import PERSISTENCE, forget_limits, have_ended, parent_of, start_without_service, wait_for_finding, with_included_persistence


def advance(counters):
    before = [counter.value for counter in counters]
    wait_until(lambda: all(counter.value > value + 5 for counter, value in zip(counters, before)), "all counters advance")


@contextlib.contextmanager
def counting(client):
    counters = [Counter(client, "count:%d" % i, 0.002) for i in range(4)]
    for counter in counters:
        counter.start()
    try:
        advance(counters)
        yield counters
    finally:
        for counter in counters:
            counter.stopping = True
        for counter in counters:
            counter.join()


def assert_all_there(machine, counters):
    assert not [counter.key for counter in counters if counter.wrong or int(machine.client().get(counter.key) or 0) < counter.value]
    assert "may have lost" not in machine.ctl("status", check=False).stdout


def primary_folder(deployment):
    record = deployment.record()
    primary = next(line[5] for line in record if line[0] == "group")
    host, port = next(line[3] for line in record if line[0] == "member" and line[2] == primary).split(":")
    return deployment.sandbox.folder / host / "data" / ("server-" + port)


@pytest.mark.parametrize("persistence", PERSISTENCE)
def test_the_last_to_stop_is_the_first_to_lead(sandbox, persistence):
    deployment = FileDeployment(sandbox, shards=1, replicas=2, options=PERSISTENCE[persistence])
    deployment.up()
    first, second, last = deployment.machines
    with counting(last.client()) as counters:
        first.ctl("down")
        advance(counters)
        second.ctl("down")
        last.ctl("down")
    start_without_service(first, second)
    wait_for_finding(first, "shard-1 waits for " + last.host)
    last.up()
    assert_all_there(last, counters)


@pytest.mark.parametrize("persistence", PERSISTENCE)
def test_down_all_stops_at_one_point_although_the_file_was_edited(sandbox, persistence):
    """All copies are then equal, so any two machines can serve."""
    deployment = FileDeployment(sandbox, shards=2, replicas=1, options=PERSISTENCE[persistence])
    deployment.up()
    pids = [machine.pids() for machine in deployment.machines]
    assert deployment[1].ctl("down", "--all", check=False).returncode == 1  # it asks first
    assert [machine.pids() for machine in deployment.machines] == pids
    (sandbox.folder / "other").write_text("another password\n")
    deployment[1].file.write_text(deployment[1].file.read_text().replace("../password", "../other").replace(deployment[2].host, "127.0.0.9"))
    with counting(deployment[2].client()) as counters:
        deployment[1].ctl("--yes", "down", "--all")
    wait_until(lambda: not any(machine.pids() for machine in deployment.machines), "all processes have ended")
    deployment.write()
    deployment.up(deployment[1], deployment[2])
    deployment[0].up()
    assert_all_there(deployment[2], counters)


def test_a_replica_that_has_crashed_waits_for_a_primary_that_stopped_without_a_majority(sandbox):
    deployment = FileDeployment(sandbox, shards=1, replicas=1, options=PERSISTENCE["aof"])
    deployment.up()
    last, crashed, voter = deployment.machines
    assert primary_folder(deployment).parent == last.folder
    (name,) = [name for name in crashed.pids() if name.startswith("server")]
    with counting(last.client()) as counters:
        (crashed.folder / "wanted" / name).unlink()
        os.kill(crashed.pids()[name], signal.SIGKILL)
        advance(counters)
        wait_for_finding(voter, crashed.host)
        for machine in crashed, voter, last:
            machine.ctl("down")
    start_without_service(crashed, voter)
    wait_for_finding(voter, "shard-1 waits for " + last.host)
    last.up()
    assert_all_there(last, counters)


def test_a_halt_needs_the_internal_password_and_ends_replaced_proxies_too(sandbox):
    (sandbox.folder / "applications").write_text("theirs\n")
    deployment = FileDeployment(sandbox, shards=1, replicas=1, proxy_password_file="../applications")
    deployment.up()
    machine = deployment[1]
    client, old = machine.client(password="theirs"), machine.pids()["proxy"]
    with pytest.raises(redis.exceptions.NoPermissionError):
        client.execute_command("SHUTDOWN", "HALT")
    client.execute_command("WATCH", "key")
    os.kill(parent_of(old), signal.SIGKILL)  # which would end the old process itself
    os.kill(old, signal.SIGUSR2)
    wait_until(lambda: "Received SIGQUIT" in (machine.folder / "proxy.log").read_text(), "the proxy is replaced")
    assert not have_ended(old)
    deployment[0].ctl("--yes", "down", "--all")
    wait_until(lambda: have_ended(old), "the old process has ended")


def test_a_halt_that_is_overtaken_by_nosave_is_not_confirmed(sandbox):
    deployment = FileDeployment(sandbox, machines=1, shards=1, replicas=1)
    deployment.up()
    machine, primary = deployment[0], primary_folder(deployment).name
    (replica,) = [pid for name, pid in machine.pids().items() if name.startswith("server") and name != primary]
    pool = machine.client(int(primary.split("-")[1])).connection_pool
    halting, other = pool.make_connection(), pool.make_connection()
    os.kill(replica, signal.SIGSTOP)
    try:
        halting.send_command("SHUTDOWN", "HALT")
        wait_until(lambda: "requested shutdown" in (machine.folder / (primary + ".log")).read_text(), "the halt waits for the replica")
        other.send_command("SHUTDOWN", "NOSAVE", "NOW")
        with pytest.raises(redis.RedisError):
            halting.read_response()
    finally:
        os.kill(replica, signal.SIGCONT)


def test_down_asks_before_it_ends_an_import(sandbox):
    deployment = FileDeployment(sandbox, machines=1, shards=1, replicas=0)
    deployment.up()
    machine = deployment[0]
    pids = machine.pids()
    (port,) = [int(name.split("-")[1]) for name in pids if name.startswith("server")]
    tool = redis.Redis(machine.host, port, password=machine.client().get_connection_kwargs()["password"])
    tool.execute_command("TRANSFER", "CLAIM", "import")
    for words in ["down"], ["down", "--all"]:
        done = machine.ctl(*words, check=False)
        assert done.returncode == 1 and "an import is running on shard-1" in done.stdout and machine.pids() == pids
    machine.ctl("--yes", "down")


def test_down_all_names_what_it_cannot_reach(sandbox):
    deployment = FileDeployment(sandbox, shards=1, replicas=1)
    deployment.up()
    proxy = deployment[2].pids()["proxy"]
    os.kill(proxy, signal.SIGSTOP)
    done = deployment[0].ctl("--yes", "down", "--all", check=False)
    os.kill(proxy, signal.SIGCONT)
    assert done.returncode == 1 and "proxy %s:%d cannot be reached" % (deployment[2].host, deployment.settings["ports"]["proxy"]) in done.stdout
    wait_until(lambda: [list(machine.pids()) for machine in deployment.machines] == [[], [], ["proxy"]], "all others have ended")


def test_down_spares_the_machine_that_has_taken_its_former_address(sandbox):
    deployment = FileDeployment(sandbox, shards=1, replicas=2)
    deployment.up()
    moved, other = deployment[0], deployment[1]
    pids = other.pids()
    for conf in moved.folder.glob("*/torc.conf"):
        conf.write_text(conf.read_text().replace(moved.host, other.host))
    moved.ctl("down")
    assert not moved.pids() and other.pids() == pids


def test_down_fails_if_the_end_of_the_append_only_file_cannot_be_written(sandbox):
    options = {**PERSISTENCE["aof"], "enable-debug-command": "yes"}
    deployment = FileDeployment(sandbox, machines=1, shards=1, replicas=0, options=options)
    deployment.up()
    machine = deployment[0]
    server, pid = machine.client(deployment.settings["ports"]["server"]), machine.pids()[primary_folder(deployment).name]
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (100_000, resource.RLIM_INFINITY))
    server.execute_command("DEBUG", "AOF-FLUSH-SLEEP", 3_000_000)
    writer = server.connection_pool.make_connection()
    writer.send_command("SET", "key", "x" * 200_000)
    done = machine.ctl("down", check=False)
    assert done.returncode == 1 and "cannot save its data" in done.stdout, done.stdout
    server.execute_command("DEBUG", "AOF-FLUSH-SLEEP", 0)
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    wait_until(lambda: server.info()["aof_last_write_status"] == "ok", "the file is written again")
    machine.ctl("down")
    assert "Ready" in machine.up() and machine.client().strlen("key") == 200_000


def replace(folder, source):
    shutil.rmtree(folder)
    shutil.copytree(source, folder)


MISHAPS = {
    "no folder": ("snapshots", lambda folder, older: shutil.rmtree(folder)),
    "older folder": ("snapshots", replace),
    "older snapshot": ("snapshots", lambda folder, older: shutil.copy(older / "dump.rdb", folder)),
    "no append-only file": ("aof", lambda folder, older: shutil.rmtree(folder / "appendonlydir")),
}


@pytest.mark.parametrize("mishap", MISHAPS)
def test_a_shard_that_has_lost_its_files_waits_for_them_or_for_the_operator(sandbox, mishap):
    persistence, damage = MISHAPS[mishap]
    deployment = FileDeployment(sandbox, machines=1, shards=1, replicas=0, options=PERSISTENCE[persistence])
    machine = deployment[0]
    for age in "older", "latest":
        machine.up()
        machine.client().set("key", age)
        folder = primary_folder(deployment)
        machine.ctl("down")
        shutil.copytree(folder, sandbox.folder / age)
    for brings_back in True, False:
        damage(folder, sandbox.folder / "older")
        start_without_service(machine)
        wait_for_finding(machine, "shard-1 has lost data")
        if brings_back:
            machine.ctl("down")
            replace(folder, sandbox.folder / "latest")
        else:
            machine.ctl("--yes", "failover", "shard-1", "--force")
        assert "Ready" in machine.up() and (machine.client().get("key") == b"latest") == brings_back
        machine.ctl("down")


def test_a_snapshot_that_is_missing_after_a_crash_is_named(sandbox):
    deployment = FileDeployment(sandbox, machines=1, shards=1, replicas=0, options=PERSISTENCE["snapshots"])
    deployment.up()
    machine, folder = deployment[0], primary_folder(deployment)
    machine.client(deployment.settings["ports"]["server"]).save()
    wait_until(lambda: "#files yes" in (folder / "torc.guard").read_text(), "the server has noted its snapshot")
    (folder / "dump.rdb").unlink()
    os.kill(machine.pids()[folder.name], signal.SIGKILL)
    wait_for_finding(machine, "shard-1 has lost data")


@pytest.mark.parametrize("settings, value", [({"replicas": 0, "options": {"save": ""}}, None), ({"replicas": 1}, b"value")], ids=["cache", "replica"])
def test_a_lost_folder_that_costs_no_data_needs_no_operator(sandbox, settings, value):
    deployment = FileDeployment(sandbox, machines=1, shards=1, **settings)
    deployment.up()
    machine, folder = deployment[0], primary_folder(deployment)
    machine.client().set("key", "value")
    machine.ctl("down")
    shutil.rmtree(folder)
    assert "Ready" in machine.up() and machine.client().get("key") == value


@pytest.mark.parametrize("way", ["down", "signal"])
def test_up_serves_again_after_the_last_snapshot_has_failed(sandbox, way):
    deployment = FileDeployment(sandbox, machines=1, shards=1, replicas=0)
    machine = deployment[0]
    parent = machine.spawn("up", "--foreground")
    wait_until(lambda: "Ready: " in parent.log_path.read_text(), "clients are served")
    machine.client().set("key", "value")
    folder = primary_folder(deployment)
    (folder / "dump.rdb/obstacle").mkdir(parents=True)
    if way == "down":
        done = machine.ctl("down", check=False)
        assert done.returncode == 1 and "of shard-1 cannot save its data" in done.stdout and "Is a directory" in done.stdout, done.stdout
    else:
        parent.popen.terminate()
        wait_until(lambda: "can't exit" in parent.log_path.read_text(), "the server has refused to end")
    shutil.rmtree(folder / "dump.rdb")
    (machine.folder / (folder.name + ".pid")).write_text("")  # as a full disk leaves it
    assert "Ready" in machine.up() and machine.client().getset("key", "next") == b"value"
    machine.ctl("down")
    assert parent.wait() == 0


def test_intact_files_are_never_called_lost(sandbox):
    """The stream's position survives each change of the kind of file, although messages and expiry move it too."""
    deployment = FileDeployment(sandbox, machines=1, shards=1, replicas=0)
    machine = deployment[0]
    steps = [{}, {"appendonly": "yes"}, {"appendonly": "yes", "aof-use-rdb-preamble": "no"}, {"appendonly": "yes"}, {}]
    for number, options in enumerate(steps):
        deployment.settings["options"] = with_included_persistence(sandbox, options)
        forget_limits(machine)
        deployment.write()
        machine.ctl("up", "--detach", "--timeout", 20)
        server = machine.client(deployment.settings["ports"]["server"])
        assert server.incr("starts") == number + 1 and server.set("brief", 1, px=300)
        if "aof-use-rdb-preamble" in options:
            server.bgrewriteaof()
            wait_until(lambda server=server: not server.info()["aof_rewrite_in_progress"], "the file is rewritten")
        server.publish("channel", "message")
        machine.ctl("down")
