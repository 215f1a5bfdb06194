"""Real disks that can fill up, hang and be slow. Needs root and loop devices; a slow disk also needs the control group blkio.

    a folder of the test --- ext4 --- loop device --- a file in a second ext4, the backing --- loop device --- a deleted file

A disk hangs while its backing is frozen. As on a network volume, writes then still reach the page cache, but no sync ends. The test
itself must not write to a hung disk, and a process that waits for one does not end before the release, even after SIGKILL.

A speed limit belongs to a control group with the test and all that it starts after Disks(). It covers what those processes sync or
write directly, and not what the kernel writes back by itself, which it does after 30 seconds."""
import contextlib
import os
import pathlib
import shlex
import shutil
import subprocess
import tempfile

from .network import CLONE_NEWNS, run, system_call
from .wait import TIMEOUT_S

MB = 1 << 20
BLKIO = pathlib.Path("/sys/fs/cgroup/blkio")
SPEED_LIMITS = "blkio.throttle.write_bps_device"


class Undo:
    """A process that runs shell commands, last one first, when it is closed or the test's process is gone. A frozen file system
    would otherwise outlive a killed test, and block every `sync` on the machine."""

    def __init__(self):
        # pylint: disable-next=consider-using-with
        self.shell = subprocess.Popen(["sh", "-c", "trap '' HUP INT TERM; tac | sh"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
                                      stderr=subprocess.DEVNULL, bufsize=0, cwd="/", start_new_session=True)

    def add(self, command, *paths):
        self.shell.stdin.write((command % tuple(shlex.quote(str(path)) for path in paths) + "\n").encode())

    def close(self):
        self.shell.communicate(timeout=TIMEOUT_S)


def own_control_group():
    """The folder of this process's control group blkio, or None."""
    for line in pathlib.Path("/proc/self/cgroup").read_text(encoding="utf-8").splitlines():
        _, controllers, path = line.split(":", 2)
        if controllers == "blkio" and os.access(BLKIO / path[1:] / SPEED_LIMITS, os.W_OK):
            return BLKIO / path[1:]
    return None


class Disks:
    """Make it before the threads and processes that use its disks: the calling thread gets private mounts, and keeps those.
    The sandbox releases every disk before it stops a process, and removes the disks afterwards."""

    @staticmethod
    def obstacle(slow=False):
        """Why no disk, or no slow one, can be made here, or None."""
        if os.geteuid() != 0:
            return "it needs root"
        for program in ("mkfs.ext4", "losetup", "fsfreeze", "mount", "unshare"):
            if not shutil.which(program):
                return program + " is not installed"
        done = subprocess.run(["unshare", "--mount", "losetup", "--find"], capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        if done.returncode or not os.access(done.stdout.strip(), os.W_OK):
            return "there is no loop device, or no mount namespace"
        return "there is no writable control group blkio (version 1)" if slow and not own_control_group() else None

    def __init__(self, sandbox):
        self.sandbox, self.group = sandbox, None
        self.removals = contextlib.ExitStack()
        sandbox.on_close(self.removals.close)
        system_call("unshare", CLONE_NEWNS)
        run("mount", "--make-rprivate", "/")
        outer = own_control_group()
        if outer:
            undo = self.undo()
            self.group = pathlib.Path(tempfile.mkdtemp(prefix="torc-test.", dir=outer))
            undo.add("for try in $(seq 50); do for task in $(cat %s); do echo $task >%s; done; rmdir %s && break; sleep 0.1; done",
                     self.group / "tasks", outer / "tasks", self.group)
            (self.group / "cgroup.procs").write_text(str(os.getpid()))

    def undo(self):
        undo = Undo()
        self.removals.callback(undo.close)
        return undo

    def mount(self, folder, size_mb):
        """Moves a folder, such as that of a node that has not started yet, to a new disk."""
        disk = Disk(self, pathlib.Path(folder), size_mb)
        self.sandbox.before_close(disk.release)
        return disk


class Disk:
    """About 5 MB and 2% of its size go to ext4 itself. The folder is a subfolder of the disk, so it has only the test's files."""

    def __init__(self, disks, folder, size_mb):
        self.folder, self.group, self.is_hung, self.is_slow = folder, disks.group, False, False
        home = pathlib.Path(tempfile.mkdtemp(prefix="disk.", dir=disks.sandbox.folder))
        self.backing, self.root = home / "backing", home / "root"
        undo = disks.undo()
        undo.add("rmdir %s %s %s", self.backing, self.root, home)
        # The backing passes no sync on, so the machine's own disk adds no delay.
        make_file_system(undo, home / "image", size_mb + size_mb // 16 + 32, self.backing, "loop,nobarrier")
        make_file_system(undo, self.backing / "image", size_mb, self.root, "loop,noatime")
        folder.mkdir(parents=True, exist_ok=True)
        shutil.copytree(folder, self.root / "folder", symlinks=True)
        undo.add("umount --lazy %s", folder)
        run("mount", "--bind", self.root / "folder", folder)
        undo.add("fsfreeze --unfreeze %s", self.backing)
        device = folder.stat().st_dev
        self.device = "%d:%d" % (os.major(device), os.minor(device))
        if self.group:
            undo.add("echo %s 0 >%s", self.device, self.group / SPEED_LIMITS)

    def hang(self):
        self.is_hung = True
        run("fsfreeze", "--freeze", self.backing)

    def slow_down(self, bytes_per_s):
        assert self.group, Disks.obstacle(slow=True)
        self.is_slow = True
        (self.group / SPEED_LIMITS).write_text("%s %d" % (self.device, bytes_per_s))

    def release(self):
        """Ends a hang and a speed limit."""
        if self.is_hung:
            run("fsfreeze", "--unfreeze", self.backing)
        if self.is_slow:
            self.slow_down(0)
        self.is_hung = self.is_slow = False

    def fill(self, leave_bytes=0):
        """Takes all free space but `leave_bytes`, as another program would. That can need several files: ext4 refuses a file
        the last free blocks if it would need one more block to list them."""
        while (rest := self.free_bytes() - leave_bytes) > 0:
            with tempfile.NamedTemporaryFile(prefix="ballast.", dir=self.root, delete=False) as ballast, contextlib.suppress(OSError):
                os.posix_fallocate(ballast.fileno(), 0, rest)

    def unfill(self):
        for ballast in self.root.glob("ballast.*"):
            ballast.unlink()

    def free_bytes(self):
        return shutil.disk_usage(self.root).free

    def used_bytes(self):
        """Counts a file with two names once, and includes deleted files that are still open."""
        return shutil.disk_usage(self.root).used

    def written_bytes(self):
        """What has reached the device, including ext4's journal."""
        return 512 * int(pathlib.Path("/sys/dev/block", self.device, "stat").read_text(encoding="utf-8").split()[6])


def bytes_below(folder):
    """The disk space of its files, which may come and go meanwhile. A file with two names counts once."""
    blocks = {}
    for path, _, names in os.walk(folder):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                status = os.lstat(os.path.join(path, name))
                blocks[status.st_ino] = status.st_blocks
    return 512 * sum(blocks.values())


def make_file_system(undo, image, size_mb, folder, mount_options):
    """The image is deleted at once, so its space and its loop device are free when the last user of the mount is gone."""
    folder.mkdir()
    try:
        with open(image, "wb") as file:
            file.truncate(size_mb * MB)
        run("mkfs.ext4", "-q", "-m", 0, "-b", 4096, "-N", 2048, "-J", "size=4", "-O", "^resize_inode", "-E", "lazy_itable_init=0", image)
        undo.add("umount --lazy %s", folder)
        run("mount", "-o", mount_options, image, folder)
    finally:
        image.unlink()
