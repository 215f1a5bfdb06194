"""A private network of machines whose links can be cut. Needs root.

    test, proxy --- bridge "hub" (10.9.0.254) --- cable1 --- machine 1 (10.9.0.1)
                                              \\-- cable2 --- machine 2 (10.9.0.2) ...

Each machine, and the test itself, has its own network namespace. The namespaces have no names, so parallel runs cannot collide,
and the kernel removes them when their processes have ended."""
import contextlib
import ctypes
import os
import shutil
import signal
import subprocess

from .wait import TIMEOUT_S, wait_until

ADDRESS = "10.9.0.%d"
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
libc = ctypes.CDLL(None, use_errno=True)


def system_call(name, *arguments):
    if getattr(libc, name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), "%s: %s" % (name, os.strerror(ctypes.get_errno())))


def run(*words):
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 0, "%s: %s" % (" ".join(done.args), done.stderr)


class Network:
    """Moves the calling thread into the network until the sandbox is closed. Threads and processes that it starts are inside
    too. The thread also gets private mounts, and keeps those."""

    @staticmethod
    def obstacle():
        """Why no network can be made here, or None."""
        for program in ("ip", "unshare", "nsenter", "mount"):
            if not shutil.which(program):
                return program + " is not installed"
        done = subprocess.run(["unshare", "-nm", "ip", "link", "add", "hub", "type", "bridge"], capture_output=True, text=True,
                              timeout=TIMEOUT_S, check=False)
        return (done.stderr.strip() or "unshare failed") if done.returncode else None

    def __init__(self, sandbox):
        self.sandbox, self.machines = sandbox, []
        outside = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        sandbox.on_close(os.close, outside)
        system_call("unshare", CLONE_NEWNET | CLONE_NEWNS)
        sandbox.on_close(system_call, "setns", outside, CLONE_NEWNET)
        run("mount", "--make-rprivate", "/")
        run("ip", "link", "set", "lo", "up")
        run("ip", "link", "add", "hub", "address", "02:00:00:00:00:fe", "type", "bridge")
        run("ip", "addr", "add", ADDRESS % 254 + "/24", "dev", "hub")
        run("ip", "link", "set", "hub", "up")

    def add_machines(self, count):
        added = [Machine(self.sandbox, len(self.machines) + 1 + i) for i in range(count)]
        self.machines += added
        return added

    def mount_small_disk(self, node, size="1m", kind="tmpfs"):
        """Gives a node that has not started yet a disk that a test can fill."""
        def unmount():
            if node.is_running():
                node.stop()
            run("umount", "--lazy", node.folder)

        run("mount", "-t", kind, "-o", "size=" + size, kind, node.folder)
        self.sandbox.on_close(unmount)


class Machine:
    """A network namespace with a link to the bridge. An idle process keeps the namespace alive."""

    def __init__(self, sandbox, number):
        self.sandbox, self.number, self.address, self.cable = sandbox, number, ADDRESS % number, "cable%d" % number
        self.neighbours = {}  # machine -> the hardware address that gets its packets
        self.holder = sandbox.spawn("machine", "unshare", "--net", "sleep", "infinity")
        # plug_in() points this descriptor at the namespace, so pids() still works after an interrupt has ended the holder.
        self.namespace = os.open(os.devnull, os.O_RDONLY)
        sandbox.on_close(os.close, self.namespace)
        self.plug_in()

    def plug_in(self):
        bridge_namespace = os.readlink("/proc/thread-self/ns/net")
        wait_until(lambda: os.readlink("/proc/%d/ns/net" % self.holder.pid) != bridge_namespace, "the namespace exists")
        with open("/proc/%d/ns/net" % self.holder.pid, "rb") as namespace:
            os.dup2(namespace.fileno(), self.namespace, inheritable=False)
        run("ip", "link", "add", self.cable, "type", "veth", "peer", "name", "eth0", "address", "02:00:00:00:00:%02x" % self.number,
            "netns", self.holder.pid)
        run("ip", "link", "set", self.cable, "master", "hub", "up")
        self.ip("addr", "add", self.address + "/24", "dev", "eth0")
        self.ip("link", "set", "eth0", "up")
        self.ip("link", "set", "lo", "up")
        for other, hardware_address in self.neighbours.items():
            self.send_through(hardware_address, other)

    def send_through(self, hardware_address, other):
        self.neighbours[other] = hardware_address
        self.ip("neigh", "replace", other.address, "lladdr", hardware_address, "dev", "eth0", "nud", "permanent")

    def prefix(self):
        """The words that make a command run on this machine."""
        return ["nsenter", "--net=/proc/%d/ns/net" % self.holder.pid]

    @contextlib.contextmanager
    def entered(self):
        """Moves the calling thread to this machine. Processes and connections that it starts stay there."""
        with open("/proc/thread-self/ns/net", "rb") as outside, open("/proc/%d/ns/net" % self.holder.pid, "rb") as inside:
            system_call("setns", inside.fileno(), CLONE_NEWNET)
            try:
                yield
            finally:
                system_call("setns", outside.fileno(), CLONE_NEWNET)

    def pids(self):
        """Of all processes on this machine, including daemons and forked children."""
        namespace, found = os.readlink("/proc/self/fd/%d" % self.namespace), set()
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                if os.readlink("/proc/%s/ns/net" % pid) == namespace:
                    found.add(int(pid))
        return found - {self.holder.pid, os.getpid()}

    def crash(self):
        """Kills all those processes. None of them sees another one end."""
        def send(number):
            for pid in (pids := self.pids()):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, number)
            return pids

        send(signal.SIGSTOP)
        wait_until(lambda: not send(signal.SIGKILL), "the machine's processes have ended")

    def ip(self, *words):
        run(*self.prefix(), "ip", *words)

    def disconnect(self):
        run("ip", "link", "set", self.cable, "down")

    def reconnect(self):
        run("ip", "link", "set", self.cable, "up")

    def drop_packets_to(self, machines):
        """A cut in one direction: this machine still receives what the others send."""
        for other in machines:
            self.ip("route", "add", "blackhole", other.address + "/32")

    def allow_packets_to(self, machines):
        for other in machines:
            self.ip("route", "del", "blackhole", other.address + "/32")

    def change_address(self, last_byte):
        self.ip("addr", "flush", "dev", "eth0")
        self.address = ADDRESS % last_byte
        self.ip("addr", "add", self.address + "/24", "dev", "eth0")

    def power_off(self):
        """Kills its nodes. The link goes first, so no peer learns that its connections are closed."""
        run("ip", "link", "del", self.cable)
        for process in self.sandbox.processes:
            if getattr(process, "machine", None) is self and process.is_running():
                process.kill()
        self.holder.kill()

    def power_on(self):
        """The new namespace knows none of the old connections. The nodes are not started."""
        self.holder.start()
        self.plug_in()


class FakeContainer:
    """A mount namespace in which a folder of the test takes the place of /sys/fs/cgroup."""

    address = "127.0.0.1"

    def __init__(self, folder):
        self.folder = folder
        folder.mkdir(exist_ok=True)

    def prefix(self):
        return ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount --bind "$0" /sys/fs/cgroup && exec "$@"', str(self.folder)]
