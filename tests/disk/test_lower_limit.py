"""A lower maxmemory takes effect for writers as values leave for the disk. Where the disk cannot help, it holds at once, as in Redis."""
import pytest
import redis

from deployment.test_lending import MB, infos
from deployment.test_ready import edit
from lib import wait_until
from lib.disk_states import SMALL_DISK, assert_values, fill_beyond_memory, fill_unmovable, write_batch
from lib.file_deployment import FileDeployment

LARGE = [*SMALL_DISK, "--maxmemory", "100mb", "--maxdisk", "200mb"]
SPEED = 8 * MB


def cold_mb(info):
    return info.get("disk_used_bytes", 0) // MB


def start_slow(sandbox, slow_disks, *options):
    server = sandbox.server(*LARGE, *options, start=False)
    slow_disks.mount(server.folder, 256).slow_down(SPEED)
    client = server.start().client()
    return client, fill_beyond_memory(client, 60)


@pytest.mark.parametrize("options", [[], ["--maxmemory-policy", "allkeys-lru"], ["--maxdisk", "0"]], ids=["store", "cache", "new-disk"])
def test_small_writes_go_on_during_the_move(sandbox, slow_disks, options):
    client, values = start_slow(sandbox, slow_disks, *options)
    client.execute_command("CONFIG", "SET", "maxdisk", "200mb", "maxmemory", "10mb")
    stages = set()
    wait_until(lambda: client.incr("counter") and stages.add(cold_mb(client.info()) // 10) or 4 in stages, "40 MB have moved")
    assert stages >= {1, 2, 3}, "a write has waited while 10 MB moved"
    assert_values(client, values)


def test_the_move_ends_although_writers_outrun_the_disk(sandbox, slow_disks):
    client, _ = start_slow(sandbox, slow_disks)
    client.config_set("maxmemory", "30mb")
    written = 0
    while client.info()["used_memory"] > 35 * MB:
        write_batch(client)
        written += 1
        assert written < 60, "the writers get all the room that the move makes"
    assert written > 5


def test_a_limit_that_the_disk_cannot_reach_refuses_writes(sandbox):
    server = sandbox.server(*LARGE)
    client = server.client()
    fill_unmovable(server, 0.1)
    values = fill_beyond_memory(client, 10)
    wait_until(lambda: client.info()["disk_unmovable_bytes"] > 5 * MB, "the server has measured the set")
    client.config_set("maxmemory", "5mb")
    with pytest.raises(redis.ResponseError, match="maxmemory"):
        client.set("new", 1)
    assert_values(client, values)


def test_shards_that_share_their_memory_go_on_too(sandbox, slow_disks):
    folder = sandbox.folder / "values"
    disk = slow_disks.mount(folder, 400)
    d = FileDeployment(sandbox, machines=1, shards=2, sentinels=1, memory="200mb", maxdisk="256mb", disk_dir=str(folder),
                       down_after_milliseconds=10000, options={"appendonly": "no", "save": ""})
    d.up()
    client, stages = d[0].client(), set()
    fill_beyond_memory(client, 120)
    disk.slow_down(SPEED)
    edit(d, memory="40mb")
    applying = d[0].spawn("--yes", "apply", "--shrink")
    wait_until(lambda: client.mset({"a": 1, "b": 1}) and stages.add(sum(map(cold_mb, infos(d[0]))) // 20) or 4 in stages, "80 MB have moved")
    assert stages >= {1, 2, 3}, "a write has waited while 20 MB moved"
    assert applying.wait() == 0
