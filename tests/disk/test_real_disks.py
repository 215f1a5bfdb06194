"""The disks of lib/disks.py do what other tests rely on, and leave nothing behind."""
import concurrent.futures
import errno
import os
import pathlib
import subprocess
import sys
import time

import pytest
from lib import ROOT, wait_until
from lib.disks import MB

pytestmark = pytest.mark.soak

HANGS_AND_WAITS = """
import subprocess, sys
from lib import Disks, Sandbox
disk = Disks(Sandbox(sys.argv[1], ".")).mount(sys.argv[1] + "/data", 32)
disk.hang()
writer = subprocess.Popen(["dd", "if=/dev/zero", "of=%s/file" % disk.folder, "count=1", "conv=fsync"])
print(disk.device, disk.group, flush=True)
writer.wait()
"""


def write_and_sync(disk, size_bytes):
    with open(disk.folder / "file", "wb") as file:
        file.write(bytes(size_bytes))
        file.flush()
        os.fsync(file.fileno())


def test_a_filled_disk_refuses_writes(sandbox, disks):
    disk = disks.mount(sandbox.folder / "data", 32)
    disk.fill(leave_bytes=2 * MB)
    write_and_sync(disk, MB)
    with pytest.raises(OSError) as refusal:
        write_and_sync(disk, 3 * MB)
    assert refusal.value.errno == errno.ENOSPC
    disk.unfill()
    write_and_sync(disk, 20 * MB)
    assert disk.written_bytes() >= disk.used_bytes() >= 20 * MB


def test_a_sync_ends_only_after_the_release(sandbox, disks):
    disk = disks.mount(sandbox.folder / "data", 32)
    disk.hang()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        sync = pool.submit(write_and_sync, disk, MB)
        has_ended = concurrent.futures.wait([sync], timeout=1).done
        disk.release()
        sync.result()
    assert not has_ended


def test_a_slow_disk_keeps_its_speed(sandbox, slow_disks):
    disk = slow_disks.mount(sandbox.folder / "data", 32)
    disk.slow_down(4 * MB)
    start_s = time.monotonic()
    write_and_sync(disk, 6 * MB)
    assert time.monotonic() - start_s > 1


@pytest.mark.usefixtures("slow_disks")
def test_a_killed_test_leaves_nothing(sandbox):
    test = sandbox.spawn("test", sys.executable, "-B", "-c", HANGS_AND_WAITS, sandbox.folder, cwd=ROOT / "tests", stdout=subprocess.PIPE)
    device, group = test.popen.stdout.readline().decode().split()
    image = pathlib.Path("/sys/dev/block", device, "loop/backing_file")
    assert str(sandbox.folder) in image.read_text(encoding="utf-8")
    test.kill()
    wait_until(lambda: not image.exists() and not os.path.exists(group), "the loop device and the control group are gone")
