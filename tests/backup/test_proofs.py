"""Each way of replacing the data meets each obstacle, and refuses while the target still has its own data."""
import os
import shutil
import signal
import subprocess
import tempfile

import pytest

from lib import wait_until
from lib.datasets import FAR_MS, LIBRARY, contents, run_all, run_tool, sharded, small_commands, wait_for_output
from lib.imports import cut_over, start_import, type_line
from lib.network import FakeContainer

SYNC_AT_ONCE = ("--repl-diskless-sync-delay", 0)
DOCUMENT = ("JSON.SET", "doc", "$", "{}")
INDEX = ("FT.CREATE", "index", "SCHEMA", "title", "TEXT")
KEY = ("SET", "key", 1)


def ctl(sandbox, server, *words):
    return run_tool(sandbox, "torc-ctl", "--yes", "--server", server.address, *words)


def ways_in(sandbox, commands):
    source, folder = sandbox.server(*SYNC_AT_ONCE), sandbox.folder / "backup"
    run_all(source.client(), commands)
    assert ctl(sandbox, source, "backup", folder).status == 0
    return {"restore": ["restore", folder, "--data-only"], "file": ["import", folder / "shard-1.rdb"],
            "psync": ["import", source.address, "--no-follow"], "scan": ["import", source.address, "--no-follow", "--scan"]}


def assert_all_refused(sandbox, target, ways, message):
    for name, words in ways.items():
        status, output = ctl(sandbox, target, *words)
        assert status == 1 and message in output and "Nothing was changed" in output, (name, output)
        assert target.run("KEYS", "*") == ["mine"] and not target.info("persistence")["data_incomplete"], name


def server_with_a_key(sandbox, *options):
    target = sandbox.server(*SYNC_AT_ONCE, *options)
    target.run("SET", "mine", 1)
    return target


# The data, a command that sets the target's obstacle up, the message, and the ways that are left out.
OBSTACLES = {
    "acks": ([KEY], "CONFIG SET min-replicas-ack 1", "Fewer replicas answer", "file psync scan"),
    "promise": ([KEY], ("CONFIG", "SET", "promise", "order:* replicas 1"), "Fewer replicas answer", "restore file scan"),
    "full-and-no-replicas": ([KEY], "CONFIG SET maxmemory 1 min-replicas-to-write 1", "NOREPLICAS", ""),
    "memory": ([("SETRANGE", "large", 9_000_000, "x")], "CONFIG SET maxmemory 8mb string-compression no", "would need about", ""),
    "long-value": ([("RPUSH", "list", "x" * 1_100_000)], "CONFIG SET proto-max-bulk-len 1mb", "proto-max-bulk-len", ""),
    "long-library": ([("FUNCTION", "LOAD", LIBRARY + " " * 1_100_000)], "CONFIG SET proto-max-bulk-len 1mb", "proto-max-bulk-len", ""),
    "right-to-indexes": ([INDEX], "ACL SETUSER default -_ft._createifnx", "refuses _FT._CREATEIFNX", "scan"),
    "right-to-compare": ([KEY], "ACL SETUSER default -psync -dump", " refuses ", "restore"),
}


@pytest.mark.parametrize("name", OBSTACLES)
def test_an_obstacle_at_the_primary(sandbox, name):
    data, setup, message, left_out = OBSTACLES[name]
    ways, target = ways_in(sandbox, data), server_with_a_key(sandbox)
    target.run(*(setup.split() if isinstance(setup, str) else setup))
    assert_all_refused(sandbox, target, {way: words for way, words in ways.items() if way not in left_out}, message)


@pytest.mark.parametrize("data, message", [([DOCUMENT], "the key 'doc': UPGRADE"), ([INDEX], "definition 'index': UPGRADE"),
                                           ([("HSET", "h", "f", 1), ("HPEXPIREAT", "h", FAR_MS, "FIELDS", 1, "f")], "fields with a TTL")],
                         ids=["type", "index", "field-ttl"])
def test_a_replica_that_lacks_a_feature(sandbox, redis7, data, message):
    ways, target = ways_in(sandbox, data), server_with_a_key(sandbox)
    sandbox.server(program=redis7.server).follow(target)
    if INDEX in data:
        del ways["scan"]
    assert_all_refused(sandbox, target, ways, message)


def test_a_folder_that_takes_no_snapshot(sandbox):
    folder = sandbox.folder / "gone"
    folder.mkdir()
    target = server_with_a_key(sandbox, "--dir", folder, "--save", "3600 1")
    shutil.rmtree(folder)
    assert_all_refused(sandbox, target, ways_in(sandbox, [KEY]), "No file can be written")
    target.run("CONFIG", "SET", "save", "")


@pytest.mark.parametrize("resource", ["memory", "disk"])
@pytest.mark.parametrize("places, message", [("aa", "and 1 more server would"), ("ab", None), ("ac", "{replica} would")],
                         ids=["shared", "apart", "small-replica"])
def test_the_resources_of_all_servers(network, resource, places, message):
    """The data fits once into each of a and b, and not into c."""
    sandbox, megabytes, servers = network.sandbox, {"a": 36, "b": 36, "c": 10}, []
    ways = ways_in(sandbox, [("SETRANGE", "large", 20_000_000, "x")])
    for place in places:
        folder, options = sandbox.folder / place, [*SYNC_AT_ONCE, "--string-compression", "no", "--repl-backlog-size", "1mb"]
        if resource == "memory":
            container = FakeContainer(folder)
            (folder / "memory.max").write_text(str(megabytes[place] << 20))
            servers.append(sandbox.server(*options, machine=container))
            continue
        if not folder.exists():
            folder.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%dm" % megabytes[place], "tmpfs", folder], check=True)
            sandbox.on_close(subprocess.run, ["umount", "--lazy", folder])
        servers.append(sandbox.server(*options, "--appendonly", "yes", "--dir", tempfile.mkdtemp(dir=folder)))
    target, replica = servers
    target.run("SET", "mine", 1)
    replica.follow(target)
    if message:
        assert_all_refused(sandbox, target, {"restore": ways["restore"]}, message.format(replica=replica.address))
    else:
        status, output = ctl(sandbox, target, *ways["restore"])
        assert status == 0, output
    for server in servers:
        server.kill()


def test_an_old_replica_cannot_join_the_emptied_target(sandbox, redis7):
    """The level stays reserved from the check until the tool ends."""
    ways, target = ways_in(sandbox, [DOCUMENT]), server_with_a_key(sandbox)
    tool = sandbox.spawn("ctl", sandbox.program("torc-ctl"), "--server", target.address, *ways["restore"], stdin=subprocess.PIPE)
    sandbox.on_close(tool.popen.stdin.close)
    wait_for_output(tool, "Continue?")
    sandbox.server("--replicaof", "127.0.0.1", target.port, program=redis7.server)
    wait_until(lambda: "is refused: UPGRADE" in target.log(), "the replica is refused")
    type_line(tool, "y")
    assert tool.wait() == 0 and target.run("DEL", "doc") == 1, tool.log()
    wait_until(lambda: target.info("replication")["feature_level_data"] == 0, "the level is free again")


def test_a_later_shard_changes_during_the_question(sandbox):
    ways, target = ways_in(sandbox, [KEY]), sharded(sandbox, 2)
    target.proxy.client().mset(dict.fromkeys("abcd", 1))
    tool = sandbox.spawn("ctl", target.ctl_program, "-s", target.sentinel_addresses(), *ways["restore"], stdin=subprocess.PIPE)
    sandbox.on_close(tool.popen.stdin.close)
    wait_for_output(tool, "Continue?")
    target.servers[1].run("CONFIG", "SET", "min-replicas-to-write", 1)
    type_line(tool, "y")
    assert tool.wait() == 1 and "Nothing was changed" in tool.log() and target.proxy.client().exists(*"abcd") == 4, tool.log()


def test_a_replica_that_drops_keys_is_no_success(sandbox, redis7):
    ways, target = ways_in(sandbox, [KEY]), server_with_a_key(sandbox)
    sandbox.server("--rename-command", "RESTORE", "", program=redis7.server).follow(target)
    status, output = ctl(sandbox, target, *ways["restore"])
    assert status == 1 and "has only 0 of the 1 keys" in output and "The primaries have all the data" in output, output


def test_a_replica_of_debians_redis_gets_all_keys(sandbox):
    """Redis 7.0 reads only older payloads."""
    ways, target, replica = ways_in(sandbox, small_commands(1)), server_with_a_key(sandbox), sandbox.server(program="redis-server")
    replica.follow(target)
    target.run("CONFIG", "SET", "min-replicas-ack", 1, "min-replicas-ack-timeout", 10000)
    for words in ways.values():
        status, output = ctl(sandbox, target, *words)
        assert status == 0 and replica.run("DBSIZE") == 8, output


def test_keys_are_counted_without_a_comparison(sandbox):
    source, target = server_with_a_key(sandbox), sandbox.server()
    tool = start_import(sandbox, "--server", target.address, source.address, "--no-compare", "--quiet-for", 0)
    target.run("DEL", "mine")
    tool.signal(signal.SIGUSR1)
    assert tool.wait() == 1 and "only 0 of the 1 keys" in tool.log(), tool.log()


def test_a_source_deployment_moves_no_slots(sandbox):
    source = sharded(sandbox, 2)
    tool = start_import(sandbox, "--server", sandbox.server().address, source.servers[0].address, "--quiet-for", 0)
    source.servers[0].run("CLIENT", "KILL", "ID", source.servers[0].info("persistence")["operation0"]["client"])
    wait_until(lambda: all(server.info("persistence")["operations_running"] == 1 for server in source.servers), "the claim is renewed")
    status, output = source.ctl("--yes", "rebalance", "--weights", "shard0=2")
    assert status == 1 and "an import into another deployment is running" in output, output
    cut_over(tool)


def test_append_only_files(sandbox, redis7, monkeypatch):
    """The original stays as it is, also if its last command is cut off, and no copy is left."""
    source, target = sandbox.server("--appendonly", "yes", program=redis7.server), server_with_a_key(sandbox)
    monkeypatch.setenv("TMPDIR", str(sandbox.folder))
    run_all(source.client(), small_commands(2))
    expected, folder, single = contents([source]), source.folder / "appendonlydir", sandbox.folder / "old.aof"
    source.stop()
    base, increment, manifest = sorted(folder.iterdir())
    commands = increment.read_bytes() + b"*2\r\n$3\r\nDEL"
    increment.write_bytes(commands)
    single.write_bytes(commands.replace(b"*3", b"?3", 1))
    for path, message in [(single, "could not be loaded"), (increment, "name its folder"), (base, "name its folder"),
                          (source.folder, "has 0 files")]:
        assert_all_refused(sandbox, target, {"file": ["import", path]}, message)
    single.write_bytes(base.read_bytes() + commands)
    for path in folder, manifest, single:
        status, output = ctl(sandbox, target, "import", path)
        assert status == 0 and "has logged" in output and contents([target]) == expected, output
    assert increment.read_bytes() == commands and not list(sandbox.folder.glob("torc-import-*"))


@pytest.mark.parametrize("kill, number", [(os.killpg, signal.SIGTERM), (os.kill, signal.SIGKILL)])
def test_an_interrupted_import_leaves_no_copy(sandbox, monkeypatch, kill, number):
    path = sandbox.folder / "slow.aof"
    path.write_bytes(b"*3\r\n$4\r\nEVAL\r\n$17\r\nwhile true do end\r\n$1\r\n0\r\n")
    monkeypatch.setenv("TMPDIR", str(sandbox.folder))
    with subprocess.Popen([sandbox.program("torc-ctl"), "--yes", "--server", sandbox.server().address, "import", path],
                          start_new_session=True) as tool:
        try:
            wait_until(lambda: list(sandbox.folder.glob("torc-import-*/socket")), "the temporary server runs")
        finally:
            kill(tool.pid, number)
    assert tool.returncode == -number
    wait_until(lambda: not list(sandbox.folder.glob("torc-import-*")), "the copy is deleted")
