"""The append-only file costs no more than on one Redis: in waits on a slow disk, in disk space, and at a start. See README.md."""
import os
import time

import pytest

from beside.deployed import children_in
from beside.judge import WAIT_FLOOR_S
from beside.targets import Target, one_server
from lib import TIMEOUT_S, wait_until
from lib.disks import MB, bytes_below
from lib.file_deployment import FileDeployment
from lib.process import peak_memory_bytes

DATA_MB, DISK_MB_PER_S = 32, 4
VALUE_BYTES = 64 << 10
AOF = ("--appendonly", "yes")


def overwrite(client, megabytes):
    pipeline = client.pipeline(transaction=False)
    for number in range(int(megabytes * MB) // VALUE_BYTES):
        pipeline.set(f"report:{number}", os.urandom(VALUE_BYTES))
    pipeline.execute()


def has_written_files(server):
    info = server.info("persistence")
    return not any(info[name] for name in ("rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled"))


# --- waits on a slow disk. An event starts some work for the disk, and returns a function that tells whether that has ended. ---

def snapshot(_sandbox, target):
    for server in target.primaries:
        server.client().bgsave()
    return lambda: all(map(has_written_files, target.primaries))


def rewrite(_sandbox, target):
    for server in target.primaries:
        server.client().bgrewriteaof()
    return lambda: all(map(has_written_files, target.primaries))


def full_sync(sandbox, target):
    """The replica has the same disk."""
    (primary,) = target.primaries
    (primary.folder / "replica").mkdir()
    replica = sandbox.server(*AOF, "--dir", primary.folder / "replica", program=primary.program)
    replica.client().replicaof(primary.host, primary.port)
    return lambda: replica.follows(primary) and has_written_files(replica)


def lower_limit(_sandbox, target):
    """Torc moves the excess to disk, and Redis evicts it."""
    def counted_bytes():
        info = server.info("memory")
        return info["used_memory"] - info["mem_not_counted_for_evict"]

    (server,) = target.primaries
    client, limit = server.client(), counted_bytes() - DATA_MB * MB * 3 // 4
    client.config_set(*(("maxdisk", 4 * DATA_MB * MB) if server.is_torc else ("maxmemory-policy", "allkeys-lru")))
    client.config_set("maxmemory", limit)
    return lambda: counted_bytes() < limit + MB


def server_on_disk(sandbox, disks, program):
    server = sandbox.server(*AOF, "--maxmemory", 4 * DATA_MB * MB, program=program, start=False)
    disk = disks.mount(server.folder, 10 * DATA_MB)
    return Target([server.start()], [server]), disk


def shards_on_disk(sandbox, disks, _program):
    deployment = FileDeployment(sandbox, machines=1, shards=2, replicas=0)
    disk = disks.mount(deployment[0].folder, 32 * DATA_MB)
    deployment.up()
    proxy, _, *servers = children_in(disk.folder, deployment[0].host, deployment.settings["ports"]["proxy"], deployment.password)
    return Target([proxy], servers), disk


def longest_wait_s(sandbox, target, disk, event):
    client, waits = target.entries[0].client(), []
    overwrite(client, DATA_MB)
    for path in disk.folder.rglob("*.aof"):  # the data itself must not wait for the slow disk
        with open(path, "rb") as file:
            os.fsync(file.fileno())
    disk.slow_down(DISK_MB_PER_S * MB)
    has_ended = event(sandbox, target)

    def write():
        began_s = time.monotonic()
        client.set(f"cart:{len(waits) % 16}", 1)
        waits.append(time.monotonic() - began_s)
        return has_ended()

    wait_until(write, "the disk has done its work", 2 * TIMEOUT_S)
    disk.release()
    return max(waits)


@pytest.mark.parametrize("start, event", [(server_on_disk, snapshot), (server_on_disk, rewrite), (server_on_disk, full_sync),
                                          (server_on_disk, lower_limit), (shards_on_disk, snapshot)])
def test_a_slow_disk_delays_no_client_longer(sandbox, slow_disks, redis_server, start, event):
    wait_s = longest_wait_s(sandbox, *start(sandbox, slow_disks, sandbox.server_program), event)
    print(f"the longest wait: {wait_s:.2f} s")
    if wait_s > WAIT_FLOOR_S:
        usual_s = longest_wait_s(sandbox, *server_on_disk(sandbox, slow_disks, redis_server), event)
        assert wait_s <= usual_s, f"a SET waited {wait_s:.1f} s, and {usual_s:.1f} s on Redis"


# --- a long history on little data ---

@pytest.mark.parametrize("end", ["kill", "stop"])
def test_the_files_stay_bounded_across_restarts(sandbox, redis_server, end):
    """Between two starts, less is written than the files have."""
    def peak_bytes(program):
        (server,) = one_server(sandbox, program, (*AOF, "--save", "3600 1", "--auto-aof-rewrite-min-size", "1mb")).primaries
        overwrite(server.client(), 2)
        sizes = []
        for _ in range(10):
            overwrite(server.client(), 1.5)
            wait_until(lambda: not is_rewrite_due(server) and has_written_files(server), "the files are written")
            getattr(server, end)()
            sizes.append(bytes_below(server.folder))
            server.start()
        return max(sizes)

    def is_rewrite_due(server):
        info = server.info("persistence")
        return info["aof_current_size"] > 2 * info["aof_base_size"] + VALUE_BYTES

    assert peak_bytes(sandbox.server_program) <= peak_bytes(redis_server) + 2 * MB  # the two rewrite at different moments


def cost_of_start(server):
    """CPU seconds, and bytes."""
    server.start()
    return Target([server], [server]).activity()[0], peak_memory_bytes(server.pid)


@pytest.mark.parametrize("end", ["kill", "stop"])
def test_the_cost_of_a_start_follows_from_the_data(sandbox, end):
    """Redis replays its history too, so the control is the same server before that history. A crash comes after a snapshot."""
    def restart():
        if end == "kill":
            client.save()
        client.incr("restarts")
        getattr(server, end)()
        return cost_of_start(server)

    server = sandbox.server(*AOF, "--save", "3600 1")
    client = server.retrying_client()
    overwrite(client, 2)
    for day in range(2):
        client.zadd(f"day:{day}", {f"player:{number}": number for number in range(day, 20_000)})
    fresh_s, fresh_bytes = restart()
    overwrite(client, 48)
    client.delete(*(f"report:{number}" for number in range(2 * MB // VALUE_BYTES, 48 * MB // VALUE_BYTES)))
    target = Target([server], [server])
    wait_until(lambda: client.zunionstore("week", ["day:0", "day:1"]) and target.activity()[0] > 2 * fresh_s + 1.5, "the history is long",
               5 * TIMEOUT_S, pause_s=0)
    cpu_s, peak_bytes = restart()
    assert (client.get("restarts"), client.zcard("week")) == (b"2", 20_000)
    assert cpu_s < 2 * fresh_s + 0.5 and peak_bytes < fresh_bytes + 20 * MB, (
        f"{cpu_s:.1f} s and {peak_bytes // MB} MB, but {fresh_s:.1f} s and {fresh_bytes // MB} MB before the history")
