"""Deletions give space back on a file system that has no free block, and writes go on."""
import contextlib
import os
import pathlib
import shutil

import pytest
from lib import wait_until
from lib.disk_states import SMALL_DISK, VALUE_BYTES, assert_values, fail_writes, fill_beyond_memory, fill_until_refused

OPTIONS = [*SMALL_DISK, "--maxdisk", "100mb"]


def field(server, name):
    return server.info("memory")[name]


def has_stopped_cleaning(server):
    before = server.info("memory")
    wait_until(lambda: field(server, "disk_write_errors") > before["disk_write_errors"] + 1, "the writes were tried again")
    return field(server, "disk_file_bytes") == before["disk_file_bytes"]


def take_free_space(folder):
    with open(folder / "other", "ab", buffering=0) as file, contextlib.suppress(OSError):
        while file.write(bytes(1 << 20)):
            pass


@pytest.mark.parametrize("quarters", [1, 3])
def test_scattered_deletions_free_space(sandbox, network, quarters):
    disk = sandbox.server(start=False)
    network.mount_small_disk(disk, "60m")
    server = sandbox.server(*OPTIONS, "--disk-dir", disk.folder)
    client = server.client()
    # These fill a segment less than the later values do, so one emptied segment is too little for a write.
    values = {"old%d" % number: os.urandom(VALUE_BYTES + 2000) for number in range(2200)}
    for key, value in values.items():
        client.set(key, value)
    values |= fill_beyond_memory(client, 8)
    take_free_space(disk.folder)
    fill_until_refused(client)
    deleted = [key for number, key in enumerate(values) if number % 4 < quarters]
    client.delete(*deleted)
    for key in deleted:
        del values[key]
    wait_until(lambda: shutil.disk_usage(disk.folder).free > len(deleted) * VALUE_BYTES // 2, "space has returned")
    wait_until(lambda: field(server, "disk_status") == "ok", "the disk takes writes")
    assert_values(client, {**values, **fill_beyond_memory(client, 3)})


@pytest.mark.parametrize("fits", [True, False])
def test_the_cleaner_uses_free_memory_if_other_files_take_the_space(sandbox, fits):
    server = sandbox.server(*OPTIONS, env={"LD_PRELOAD": sandbox.preload_library(pathlib.Path(__file__).with_name("stalled_disk.c"))})
    client = server.client()
    values = dict(list(fill_beyond_memory(client, 40).items())[::16 if fits else 3])
    (server.folder / "writes-fail").touch()
    fill_until_refused(client)
    client.delete(*{key.decode() for key in client.keys()} - set(values))
    wait_until(lambda: field(server, "disk_file_bytes") < (4 if fits else 25) << 20, "space has returned")
    wait_until(lambda: has_stopped_cleaning(server), "the cleaner has stopped")
    values |= fill_beyond_memory(client, 1)
    assert_values(client, values)
    (server.folder / "writes-fail").unlink()
    wait_until(lambda: field(server, "disk_status") == "ok", "the disk takes writes")
    assert_values(client, values | fill_beyond_memory(client, 20))


def test_empty_segments_return_while_the_cleaner_cannot_write(sandbox):
    server = sandbox.server(*OPTIONS)
    client = server.client()
    keys = list(fill_beyond_memory(client, 50))
    fail_writes(server)
    fill_until_refused(client)
    reads = field(server, "disk_reads")
    client.delete(*(key for number, key in enumerate(keys[:2000]) if number % 4))
    wait_until(lambda: field(server, "disk_reads") > reads, "the cleaner has begun")
    before = field(server, "disk_file_bytes")
    client.delete(*keys[1000:1400])
    wait_until(lambda: field(server, "disk_file_bytes") < before - 300 * VALUE_BYTES, "space has returned")
