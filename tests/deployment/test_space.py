"""Free disk space, on real file systems: the warnings, and docs/operations/space.md's way out of a full disk."""
import itertools
import os
import re

import pytest
import redis

from lib import Deployment, Host, Operator, page_blocks, succeeds, wait_until
from lib.file_deployment import FileDeployment
from lib.sessions import session

MB = 1 << 20
VALUE_BYTES = 100_000
SMALL_AOF = ("--appendonly", "yes", "--auto-aof-rewrite-min-size", "1mb")
RECLAIM, RECLAIM_BY_FORCE = page_blocks("space.md", "Recover from a full disk")


def store(client, count):
    values = {b"key:%d" % number: os.urandom(VALUE_BYTES) for number in range(count)}
    for key, value in values.items():
        client.set(key, value)
    return values


def overwrite_until_refused(client, values):
    """Notes the acknowledged writes in `values`."""
    for key in list(values) * 20:
        value = os.urandom(VALUE_BYTES)
        try:
            client.set(key, value)
        except redis.ResponseError as error:
            assert "MISCONF" in str(error) or "No space left" in str(error)
            del values[key]  # it has either value
            return
        values[key] = value
    pytest.fail("the disk does not fill up")


def assert_has(client, values):
    assert [key for key, value in values.items() if client.get(key) != value] == []


def figures(server, index=0):
    return wait_until(lambda: server.info("persistence").get("file_system%d" % index), "the server has measured its disk")


def check(sandbox, server):
    """Its exit status and output."""
    process = sandbox.spawn("ctl", sandbox.program("torc-ctl"), "--server", server.address, "check")
    return process.wait(), process.log()


def on_disk(sandbox, disks, size_mb, *options):
    server = sandbox.server(*options, start=False)
    disk = disks.mount(server.folder, size_mb)
    server.start()
    return server, disk


# --- warnings ---

def test_check_warns_while_writes_still_work(sandbox, disks):
    server, disk = on_disk(sandbox, disks, 48, *SMALL_AOF, "--save", "3600 1")
    store(server.client(), 50)
    wait_until(lambda: succeeds(server.run, "SAVE"), "a snapshot is saved")
    wait_until(lambda: 18 * MB < figures(server)["peak"] < 24 * MB, "the peak is four times the data")
    assert check(sandbox, server)[0] == 0 and "short of space" not in server.log()

    (server.folder / "discarded-12345678-0000000000001.rdb").write_bytes(bytes(2 * MB))
    disk.fill(leave_bytes=6 * MB)
    wait_until(lambda: "short of space" in server.log(), "the server warns")
    status, output = check(sandbox, server)
    assert status == 1 and "short of space" in output and "only you may delete, take 2.00M" in output
    assert server.client().set("key", "value")
    disk.unfill()
    wait_until(lambda: check(sandbox, server)[0] == 0, "check passes again")


def test_the_estimate_follows_the_files_and_not_the_memory(sandbox):
    server = sandbox.server("--save", "3600 1")
    server.run("DEBUG", "POPULATE", 200, "zeros", VALUE_BYTES)
    wait_until(lambda: figures(server)["next_file"] > 19 * MB, "new data counts in full")
    server.run("SAVE")
    wait_until(lambda: figures(server)["next_file"] < 2 * MB, "the snapshot has shown how well it compresses")
    server.restart()
    assert figures(server)["next_file"] < 2 * MB


def test_compressed_strings_count_with_their_full_size(sandbox, rng):
    server = sandbox.server("--save", "3600 1000000")
    server.run("DEBUG", "COMPRESSION-PERIOD", 10)
    server.client().mset({"session:%d" % number: session(rng) for number in range(20000)})
    wait_until(lambda: server.info("memory")["compression_strings"] > 19000, "the sessions are compressed")
    wait_until(lambda: figures(server)["next_file"] > server.info("memory")["used_memory"], "the estimate exceeds the memory")
    estimate = figures(server)["next_file"]
    server.run("SAVE")
    assert (server.folder / "dump.rdb").stat().st_size < estimate


def test_a_server_without_files_reports_no_file_system(sandbox):
    server = sandbox.server("--save", "3600 1")
    figures(server)
    server.run("CONFIG", "SET", "save", "")
    wait_until(lambda: "file_system0" not in server.info("persistence"), "the field is gone")


def test_values_count_on_the_disk_that_holds_them(sandbox, disks):
    disks.mount(sandbox.folder / "values", 40)
    server = sandbox.server("--save", "3600 1", "--maxmemory", "32mb", "--maxdisk", "64mb", "--disk-dir", sandbox.folder / "values")
    files, values = figures(server), figures(server, 1)
    assert files["id"] != values["id"] and files["values"] == values["peak"] == 0
    assert server.info("memory")["disk_shortfall_bytes"] == values["values"] - values["free"] > 24 * MB


def deploy_on_disk(sandbox, disks, size_mb, **settings):
    d = FileDeployment(sandbox, machines=1, replicas=0, **settings)
    return d, d[0], disks.mount(d[0].folder, size_mb)


def test_shards_that_share_a_disk_are_added_up(sandbox, disks):
    """Each shard's share of maxdisk would fit, and so would its append-only file of 64 MB."""
    d, machine, _ = deploy_on_disk(sandbox, disks, 100, shards=2, memory="64mb", maxdisk="128mb")
    output = machine.up()
    assert "Warning: The servers on %s may hold" % machine.host in output and "Ready" in output
    done = wait_until(lambda: (done := machine.ctl("check", check=False)).stdout.count("and 1 more server") == 2 and done, "check adds up")
    assert done.returncode == 1 and "is short of space" in done.stdout and "exceeds the room in its file system" in done.stdout
    assert machine.ctl("check", "--ignore-placement").returncode == 0
    assert "short of space" in machine.ctl("--yes", "apply").stdout
    for port in d.settings["ports"]["server"], d.settings["ports"]["server"] + 1:
        figure = machine.client(port).info("persistence")["file_system0"]
        assert max(figure["peak"], figure["values"]) < figure["free"]


def test_up_compares_the_memory_limit_with_the_disk(sandbox, disks):
    d, machine, _ = deploy_on_disk(sandbox, disks, 400, shards=1, memory="64mb")
    assert "Warning" not in machine.ctl("--dry-run", "up").stdout
    d.settings["memory"] = "128mb"
    d.write()
    assert re.search(r"may hold 128.00M of data, whose files need about 56\d", machine.ctl("--dry-run", "up").stdout)
    d.settings["options"] = {"save": ""}
    d.write()
    assert "Warning" not in machine.ctl("--dry-run", "up").stdout


# --- the way out ---

class FullServer:
    """A single server of the manual, whose disk the test fills."""

    def __init__(self, sandbox, disks, *options):
        self.server = sandbox.server(*options, start=False)
        self.operator = Operator(sandbox, [Host(self.server)])
        self.disk = disks.mount(self.server.folder, 40)
        self.server.start()
        self.client = self.server.client()
        self.values = store(self.client, 60)

    def run(self, block, **expectations):
        return self.operator.run(block._replace(commands=block.commands.rstrip() + " --server " + self.server.address + "\n"), **expectations)

    def assert_recovered(self):
        self.client.set("after", "recovery")
        self.server.kill()
        self.server.start()
        assert_has(self.server.client(), self.values)


@pytest.mark.parametrize("policy", ["everysec", "always"])
def test_a_server_gives_up_its_snapshot(sandbox, disks, policy):
    full = FullServer(sandbox, disks, "--appendonly", "yes", "--appendfsync", policy, "--save", "3600 1")
    full.client.save()
    full.client.delete(*[full.values.popitem()[0] for _ in range(3)])
    overwrite_until_refused(full.client, full.values)
    full.run(RECLAIM)
    assert full.disk.free_bytes() > 20 * MB and "Deleting %s/appendonlydir" % full.server.folder not in full.server.log()
    full.assert_recovered()
    assert full.server.client().get("after") == b"recovery"


def test_a_server_deletes_its_only_copy_by_force_alone(sandbox, disks):
    full = FullServer(sandbox, disks, "--appendonly", "yes", "--save", "3600 1")
    overwrite_until_refused(full.client, full.values)
    full.client.bgsave()
    wait_until(lambda: full.server.info("persistence")["rdb_last_bgsave_status"] == "err", "the snapshot fails too")
    files = set(full.server.folder.rglob("*.aof"))
    assert "repeat this command with --force" in full.run(RECLAIM, expected_status=1)
    full.run(RECLAIM_BY_FORCE, answer="no\n", expected_status=1)
    assert set(full.server.folder.rglob("*.aof")) == files
    full.run(RECLAIM_BY_FORCE, answer="yes\n")
    full.assert_recovered()
    assert full.server.client().get("after") == b"recovery"


def test_a_server_with_only_snapshots_recovers(sandbox, disks):
    full = FullServer(sandbox, disks, "--save", "3600 1")
    full.client.save()
    full.disk.fill(leave_bytes=MB)
    full.client.bgsave()
    wait_until(lambda: not succeeds(full.client.ping), "writes are refused")
    full.run(RECLAIM, expected_status=1)
    assert (full.server.folder / "dump.rdb").exists()
    full.run(RECLAIM_BY_FORCE, answer="yes\n")
    full.assert_recovered()
    full.disk.unfill()


def test_a_crash_after_the_deletion_is_no_empty_start(sandbox):
    server = sandbox.server("--appendonly", "yes", "--rdb-key-save-delay", 100_000_000)
    server.run("MSET", "a", 1, "b", 2)
    server.run("BGSAVE", "RECLAIM", "FORCE")
    wait_until(lambda: server.info("persistence")["aof_rewrite_in_progress"] and not list(server.folder.rglob("*.1.incr.aof")), "it rewrites")
    with pytest.raises(redis.ResponseError, match="MISCONF"):
        server.client().set("c", 3)
    server.kill()
    again = sandbox.spawn("server", *server.command())
    assert again.wait() == 1 and "base.rdb" in again.log()


def test_a_snapshot_that_was_never_loaded_stays(sandbox):
    server, other = sandbox.server("--appendonly", "yes", "--save", "3600 1"), sandbox.server()
    other.run("SAVE")
    foreign = (other.folder / "dump.rdb").read_bytes()
    (server.folder / "dump.rdb").write_bytes(foreign)
    server.run("BGSAVE", "RECLAIM", "FORCE")
    wait_until(lambda: server.info("persistence")["reclaim_status"] == "ok", "it is done")
    assert (server.folder / "dump.rdb").read_bytes() == foreign


def test_a_server_that_waits_for_its_sentinels_reclaims(sandbox):
    deployment = Deployment(sandbox, {"a": 2}, sentinels=1, use_ctl=True, server_options=SMALL_AOF).start()
    server, = deployment.replicas("a")
    for node in deployment.sentinels[0], deployment.primary("a"), server:
        node.kill()
    server.start()
    with pytest.raises(redis.BusyLoadingError, match="has restarted"):
        server.client().bgsave()
    assert sandbox.spawn("ctl", sandbox.program("torc-ctl"), "--server", server.address, "reclaim").wait() == 0
    assert server.info("persistence")["reclaim_status"] == "ok"


def follow(block, machine, sandbox, answer=""):
    operator = Operator(sandbox)
    operator.variables.update(machine.env)
    return operator.run(block, answer=answer)


def test_a_deployment_recovers(sandbox, disks):
    """Two shards and the sentinel share the disk."""
    _, machine, disk = deploy_on_disk(sandbox, disks, 40, shards=2)
    machine.up()
    values = store(machine.client(), 60)
    for key in itertools.takewhile(lambda _: disk.free_bytes() > MB, list(values) * 20):
        assert machine.client().set(key, values[key])
    # Fill the disk before any write fails. A server that retries a write holds the last free blocks for a moment, and then frees them.
    disk.fill()
    overwrite_until_refused(machine.client(), values)
    wait_until(lambda: "Recover from a full disk" in machine.ctl("check", check=False).stdout, "check names the procedure")
    assert "torc-ctl reclaim" in machine.ctl("down", check=False).stdout
    assert "Ready" not in machine.ctl("up", "--detach", "--timeout", 3, check=False).stdout
    follow(RECLAIM_BY_FORCE, machine, sandbox, answer="yes\n")
    assert "Ready" in machine.up()
    values |= store(machine.client(), 5)
    machine.ctl("down")
    machine.up()
    assert_has(machine.client(), values)


def test_down_and_up_without_room_for_a_snapshot(sandbox, disks):
    _, machine, disk = deploy_on_disk(sandbox, disks, 40, shards=1)
    machine.up()
    values = store(machine.client(), 60)
    disk.fill(leave_bytes=MB)
    machine.ctl("down")
    output = machine.up()
    assert "Ready" not in output and "no room for its next snapshot" in output
    assert_has(machine.client(), values)
    disk.unfill()
    assert "Ready" in machine.up()


def test_a_deployment_that_is_down_on_a_full_disk(sandbox, disks):
    _, machine, disk = deploy_on_disk(sandbox, disks, 40, shards=1)
    machine.up()
    values = store(machine.client(), 60)
    machine.ctl("down")
    disk.fill()
    output = machine.ctl("up", "--detach", "--timeout", 10, check=False).stdout
    assert "Ready" not in output and "No space left" in output
    for snapshot in machine.folder.glob("*/dump.rdb"):
        snapshot.unlink()
    machine.up()
    assert_has(machine.client(), values)


def test_a_machine_recovers_beside_its_replicas(sandbox, disks):
    """Its server is the primary at first, and follows another one afterwards."""
    d = FileDeployment(sandbox, shards=1, replicas=2, acks=1, options={"auto-aof-rewrite-min-size": "1gb"})
    disk = disks.mount(d[0].folder, 40)
    d.up()
    own = d[0].client(d.settings["ports"]["server"])
    assert own.info("replication")["role"] == "master"
    values = store(d[1].client(), 60)
    disk.fill(leave_bytes=8 * MB)
    for key in list(values) * 3:
        values[key] = os.urandom(VALUE_BYTES)
        wait_until(lambda key=key: succeeds(d[1].client().set, key, values[key]), "the write succeeds, if need be after a failover")
    assert not succeeds(own.ping)
    d[0].ctl("--yes", "reclaim", "--force")
    wait_until(lambda: d[0].ctl("check", "--ignore-placement", check=False).returncode == 0, "the shard is healthy again")
    d[0].ctl("verify")
    assert_has(d[0].client(), values)
    disk.unfill()
