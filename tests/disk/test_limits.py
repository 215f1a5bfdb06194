"""Neither a lower shared maxdisk nor a failing disk costs keys or unbounded memory, on any member."""
import os
import resource
import shutil

import pytest
from lib import Deployment, ReplyError, succeeds, wait_until
from lib.disk_states import SMALL_DISK, assert_values, container_of, damage_values, fail_writes, fill_beyond_memory, write_batch
from lib.process import Process
from lib.repair import wait_until_caught_up
from lib.scaling import CLUSTER_MODE, group_of

MB = 1 << 20
OPTIONS = [*SMALL_DISK, "--maxdisk", "100mb"]
WAITS = "Memory is full while the disk fails"


def field(server, name):
    return server.info("everything").get(name, 0)


def start_caches(sandbox):
    """Returns also the server that takes shared changes, the other one, and the values that only that one has."""
    options = [*OPTIONS, "--maxmemory-policy", "allkeys-lru", "--appendonly", "yes"]
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, tolerant=True, server_options=options).start()
    first, second = deployment.servers
    return deployment, first, second, fill_beyond_memory(second.client(), 25)


def share(server, *pairs):
    """Returns the reply, or the text of the error."""
    def reply():
        try:
            return server.connect().run("GUARD", "SHARE", "CONFIG", "SET", *pairs)
        except ReplyError as error:
            return not str(error).startswith(("TRYAGAIN", "NOTSHARED")) and str(error)

    return str(wait_until(reply, "changes are taken"))


def wait_for_maxdisk(deployment, size):
    wait_until(lambda: all((field(s, "maxdisk"), field(s, "shared_maxdisk"), field(s, "shared_file_status")) == (size, size, "ok")
                           for s in deployment.servers), "all servers have stored that maxdisk")


def test_a_shared_maxdisk_that_one_server_refuses_is_undone(sandbox):
    deployment, first, second, values = start_caches(sandbox)
    for size in (0, "8mb"):
        assert "would fit neither" in share(first, "maxdisk", size)
        wait_for_maxdisk(deployment, 100 * MB)
    second.restart()
    wait_until(lambda: succeeds(second.client().set, "more", 1), "it takes writes")
    assert_values(second.client(), values)
    wait_until(lambda: "OK" in share(first, "maxmemory", "64mb", "maxdisk", 0), "it is accepted with more memory")
    wait_for_maxdisk(deployment, 0)
    assert_values(second.client(), values)


def test_a_server_that_was_down_checks_a_lower_maxdisk_after_its_load(sandbox):
    deployment, first, second, values = start_caches(sandbox)
    second.stop()
    assert share(first, "maxdisk", 0).startswith("UNCONFIRMED")
    second.options += ["--key-load-delay", 2000]
    second.start()
    wait_for_maxdisk(deployment, 100 * MB)
    wait_until(lambda: succeeds(second.client().set, "more", 1), "it takes writes")
    assert_values(second.client(), values)


def follow(replica, primary):
    replica.run("REPLICAOF", primary.host, primary.port)


def in_the_stream(sandbox, source):
    replica = sandbox.server(*OPTIONS)
    follow(replica, source)
    wait_until_caught_up(source, replica)
    fail_writes(replica)
    return replica, fill_beyond_memory(source.client(), 50)


def in_a_full_sync(sandbox, source):
    replica, values = sandbox.server(*OPTIONS), fill_beyond_memory(source.client(), 50)
    fail_writes(replica)
    follow(replica, source)
    return replica, values


def in_a_load(sandbox, source):
    values = fill_beyond_memory(source.client(), 50)
    source.run("SAVE")
    source.stop()
    Process.start(source, cwd=source.folder,  # it will answer PING with LOADING
                  preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (MB, resource.RLIM_INFINITY)))
    return source, values


def in_a_load_of_the_aof(sandbox, source):
    source.stop()
    source.options += ["--appendonly", "yes"]
    return in_a_load(sandbox, source.start())


@pytest.mark.parametrize("end", ["mended", "stopped"])
@pytest.mark.parametrize("case", [in_the_stream, in_a_full_sync, in_a_load, in_a_load_of_the_aof])
def test_data_stays_unread_while_the_disk_fails(sandbox, case, end):
    server, values = case(sandbox, sandbox.server(*OPTIONS, "--repl-diskless-sync-delay", 0))
    wait_until(lambda: WAITS in server.log(), "it says that it waits")
    errors = field(server, "disk_write_errors")
    wait_until(lambda: field(server, "disk_write_errors") > errors, "it has tried again")
    assert field(server, "used_memory") < 32 * MB and server.log().count(WAITS) == 1
    if end == "stopped":
        server.stop()
        assert server.popen.returncode == 0
        return
    resource.prlimit(server.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    wait_until(lambda: succeeds(server.client().dbsize) and server.client().dbsize() == len(values), "it has all keys")
    assert_values(server.client(), values)


def test_a_full_replica_of_a_cache_is_a_problem_once_it_grows(sandbox):
    deployment = Deployment(sandbox, {"one": 2}, use_ctl=True, tolerant=True,
                            server_options=[*OPTIONS, "--maxmemory-policy", "allkeys-lru"]).start()
    (replica,) = deployment.replicas("one")
    replica.run("CONFIG", "SET", "maxdisk", "8mb")
    fill_beyond_memory(deployment.primary("one").client(), 30)
    wait_until(lambda: "has reached maxdisk, so its memory fills up" in deployment.ctl("check").output, "check reports it")


def test_a_replica_with_a_failing_disk_is_promoted_last(sandbox):
    deployment = Deployment(sandbox, {"one": 3}, use_ctl=True, tolerant=True, server_options=OPTIONS).start()
    primary, (failing, sound) = deployment.primary("one"), deployment.replicas("one")
    failing.run("CONFIG", "SET", "replica-priority", 1)
    fail_writes(failing)
    wait_until(lambda: write_batch(primary.client()) and field(failing, "disk_status") == "failing", "its disk fails", pause_s=0.1)
    failing.run("CONFIG", "SET", "maxmemory", "100mb")
    wait_until_caught_up(primary, failing)
    for sentinel in deployment.sentinels:
        wait_until(lambda: "cannot write values" in str(sentinel.run("SENTINEL", "HEALTH")), "each sentinel knows it")
    deployment.hand_over("one")
    assert deployment.primary("one") is sound


def test_a_move_says_that_a_damaged_key_stops_it(sandbox):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, tolerant=True,
                            server_options=[*OPTIONS, *CLUSTER_MODE, "--disk-spill-all", "yes"]).start(replicate=False)
    source = deployment.primary(group_of(deployment, "{tag}"))
    keys = ["{tag}%d" % n for n in range(40)]
    source.client().mset({key: os.urandom(50_000) for key in keys})
    damage_values(source, keys)
    target = "two" if source is deployment.primary("one") else "one"
    status, output = deployment.ctl("--yes", "move", target, source.run("CLUSTER", "KEYSLOT", "{tag}"))
    assert status != 0 and "the source interrupted the copy: a value cannot be read" in output, output
    assert deployment.proxy.client().exists(*keys) == len(keys)


def test_a_move_says_that_the_disk_of_its_target_fails(sandbox):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, tolerant=True,
                            server_options=[*OPTIONS, *CLUSTER_MODE]).start(replicate=False)
    source = deployment.primary(group_of(deployment, "{tag}"))
    for n in range(600):
        source.run("SET", "{tag}%d" % n, os.urandom(50_000))
    target = "two" if source is deployment.primary("one") else "one"
    fail_writes(deployment.primary(target))
    status, output = deployment.ctl("--yes", "move", target, source.run("CLUSTER", "KEYSLOT", "{tag}"))
    assert status != 0 and "Its disk takes no writes" in output, output
    assert source.run("DBSIZE") == 600


@pytest.mark.parametrize("way", ["stream", "full sync", "full sync over old data", "snapshot", "append-only file"])
def test_data_beyond_maxdisk_and_maxmemory_waits_before_it_fills_the_machine(sandbox, way):
    options = [*SMALL_DISK, "--bind", "127.0.0.1", "--appendonly", "yes" if way == "append-only file" else "no"]
    source = sandbox.server(*options, "--maxmemory", 0, "--maxdisk", 0, "--repl-diskless-sync-delay", 0)
    server = sandbox.server(*options, "--maxmemory-policy", "allkeys-lru", machine=container_of(sandbox, 64 * MB))
    if way == "stream":
        server.follow(source)
    if way == "full sync over old data":
        fill_beyond_memory(server.client(), 15)
    values = fill_beyond_memory(source.client(), 70)
    if "sync" in way:
        follow(server, source)
    elif way != "stream":
        source.run("SAVE")
        source.stop()
        server.stop()
        for name in "dump.rdb", "appendonlydir":
            shutil.rmtree(server.folder / name, ignore_errors=True)
            if (source.folder / name).exists():
                (source.folder / name).rename(server.folder / name)
        Process.start(server, cwd=server.folder)  # it will answer PING with LOADING
    wait_until(lambda: "waits until you raise maxdisk" in server.log(), "it says that it waits")
    uptime = field(server, "uptime_in_seconds")
    wait_until(lambda: field(server, "uptime_in_seconds") > uptime + 1, "it has had time to go on")
    assert field(server, "disk_halts_loading") and field(server, "used_memory_peak") < 48 * MB
    assert server.log().count("waits until you") == 1 and "memory grows beyond maxmemory" in server.log()
    server.run("CONFIG", "SET", "maxdisk", "200mb")
    wait_until(lambda: succeeds(server.client().dbsize) and server.client().dbsize() == len(values), "it has all keys")
    assert_values(server.client(), values)
    assert not field(server, "disk_halts_loading")


def test_check_reports_a_replica_that_waits_for_room(sandbox):
    deployment = Deployment(sandbox, {"one": 2}, use_ctl=True, tolerant=True, server_options=[*OPTIONS, "--bind", "127.0.0.1"]).start()
    (replica,) = deployment.replicas("one")
    replica.stop()
    replica.machine = container_of(sandbox, 64 * MB)
    replica.options += ["--maxdisk", "8mb"]
    replica.start()
    fill_beyond_memory(deployment.primary("one").client(), 45)
    wait_until(lambda: "has stopped loading or replicating" in deployment.ctl("check").output, "check reports it")


def test_a_disk_does_not_excuse_a_full_sync_beyond_the_memory_of_the_machine(sandbox):
    container = container_of(sandbox, 40 * MB)
    primary = sandbox.server("--repl-diskless-sync-delay", 0)
    replica = sandbox.server(*OPTIONS, "--maxmemory", "200mb", "--bind", "127.0.0.1", machine=container)
    fill_beyond_memory(replica.client(), 20)
    values = fill_beyond_memory(primary.client(), 20)
    follow(replica, primary)
    wait_until_caught_up(primary, replica)
    assert "does not fit into memory beside what is served" in replica.log()
    assert_values(replica.client(), values)
