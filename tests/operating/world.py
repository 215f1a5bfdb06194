"""What the operator has: machines with their own network and disk, the deployment file, and torc-ctl."""
import concurrent.futures
import contextlib
import copy
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time

import redis
import yaml

from lib import TIMEOUT_S, Certificates, Network, Sites, wait_until
from lib.file_deployment import running_in
from lib.network import run
from lib.record import Record

SHAPES = {"one-machine": ["eu"], "three-machines": ["eu"] * 3, "two-sites": ["eu", "eu", "us", "us"]}
PROXY_PORT = 6379
DISK_MB, COLD_DISK_MB = 64, 256  # of a machine; in a cold world each write takes a block of its own
UP = ("up", "--detach", "--timeout", 15)


class Violation(AssertionError):
    """A broken promise. Two failures are the same for shrinking if their `promise` is."""

    def __init__(self, promise, details):
        super().__init__("%s: %s" % (promise, details))
        self.promise = promise


def require(condition, promise, details):
    if not condition:
        raise Violation(promise, details)


class Machine:
    def __init__(self, world, site):
        self.world, self.site, self.net = world, site, world.sites.add_machine(site)
        self.home = world.sandbox.folder / ("machine-%d" % self.net.number)
        self.disk = self.home / "disk"
        self.folder = self.disk / "torc"
        self.disk.mkdir(parents=True)
        run("mount", "-t", "tmpfs", "-o", "size=%dm" % world.disk_mb, "tmpfs", self.disk)
        world.sandbox.on_close(self.close)

    @property
    def host(self):
        return self.net.address

    def ctl(self, *words, interrupt_after_s=None):
        """Returns the exit code and the output. An interrupted command is killed, and has the code None."""
        command = [*self.net.prefix(), self.world.sandbox.program("torc-ctl"), "-f", "deployment.yaml", *map(str, words)]
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            try:
                code = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd=self.home,
                                      timeout=interrupt_after_s or 3 * TIMEOUT_S, check=False).returncode
            except subprocess.TimeoutExpired:
                code = None
                self.world.has_interrupted_down |= "down" in words
            output.seek(0)
            text = output.read()
        line = "%s$ torc-ctl %s" % (self.host, " ".join(map(str, words)))
        if words != ("export",) or code != 0:
            self.world.note("%s  -> %s\n%s" % (line, code, text))
            self.world.messages += text
        require(code in (0, 1) or (code is None and interrupt_after_s), "a command ends", "%s has the code %s" % (line, code))
        if code == 0 and "down" in words:
            require(self.programs() <= {"torc-ctl"}, "down has its whole effect", self.programs())
        return code, text

    def must(self, *words):
        code, text = self.ctl(*words)
        require(code == 0, "a procedure works", "torc-ctl %s: %s" % (" ".join(map(str, words)), text))
        return text

    def ports(self, kind):
        """Of the processes of this kind that run."""
        names = [name for name in running_in(self.folder) if name.startswith(kind)]
        return sorted(PROXY_PORT if name == "proxy" else int(name.split("-")[1]) for name in names)

    def pids(self):
        """Of all processes in its network namespace, including the parent that `up` leaves."""
        namespace, found = os.readlink("/proc/%d/ns/net" % self.net.holder.pid), set()
        for path in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if os.readlink(path / "ns/net") == namespace:
                    found.add(int(path.name))
        return found - {self.net.holder.pid}

    def programs(self):
        """The names of those processes."""
        names = set()
        for pid in self.pids():
            with contextlib.suppress(OSError):
                names.add(pathlib.Path("/proc/%d/comm" % pid).read_text(encoding="utf-8").strip())
        return names

    def signal(self, number, pids):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        return pids

    def crash(self):
        self.signal(signal.SIGSTOP, self.pids())
        wait_until(lambda: not self.signal(signal.SIGKILL, self.pids()), "the machine's processes have ended")

    def shut_down(self):
        """As an operating system does it."""
        self.world.note(self.host + " gets SIGTERM")
        self.signal(signal.SIGTERM, self.pids() - set(running_in(self.folder).values()))
        wait_until(lambda: not self.pids(), "the machine's processes have ended")

    def close(self):
        self.crash()
        shutil.copytree(self.disk, self.home / "last-state", ignore=shutil.ignore_patterns("filler"))
        run("umount", "--lazy", self.disk)


class World:
    """`settings` has the file's keys, except for the machines. write() copies the file and the passwords to all machines."""

    def __init__(self, sandbox, shape, is_safe, is_cold, round_trip_ms):
        self.sandbox, self.shape, self.began_s = sandbox, shape, time.monotonic()
        self.is_cold, self.disk_mb = is_cold, COLD_DISK_MB if is_cold else DISK_MB
        self.sites = Sites(Network(sandbox))
        self.sites.shape(round_trip_ms=round_trip_ms)
        self.certificates = Certificates(sandbox.folder / "certificates", "ec")
        self.machines = [Machine(self, site) for site in SHAPES[shape]]
        self.passwords, self.used_passwords = ["first-password"], set()
        self.next_address = 100
        self.has_interrupted_down = False  # its servers may end only after the next `up`
        self.messages = ""  # all that torc-ctl has printed in this step
        # Only the time until a failover differs from the defaults, because the tests share a busy machine.
        self.settings = {"folder": "disk/torc", "password-file": "password", "shards": 2, "down-after-milliseconds": 2000,
                         "replicas": len(self.machines) - 1, "options": {}, "proxy-options": {}}
        if shape == "two-sites":
            self.settings["standby"] = "us"
        if is_safe:
            self.settings.update(acks=1, replicas=max(2, self.settings["replicas"]))
            self.settings["options"].update(appendonly="yes", appendfsync="always")
        if is_cold:
            self.settings["maxdisk"] = "1gb"
            self.settings["options"].update({"disk-spill-all": "yes", "disk-segment-bytes": "16384"})
        self.write()

    def note(self, text):
        with open(self.sandbox.folder / "transcript", "a", encoding="utf-8") as file:
            file.write("[%.1f] %s\n" % (time.monotonic() - self.began_s, text.rstrip()))

    def write(self):
        machines = [{"host": m.host, "site": m.site} if self.shape == "two-sites" else m.host for m in self.machines]
        text = yaml.safe_dump({"machines": machines, **self.settings}, default_flow_style=None)
        self.used_passwords = self.used_passwords | set(self.passwords)
        self.note("the passwords are %s, and the file is:\n%s" % (self.passwords, text))
        for machine in self.machines:
            (machine.home / "deployment.yaml").write_text(text)
            (machine.home / "password").write_text("\n".join(self.passwords) + "\n")

    def undoer(self):
        """Returns a function that puts the present files back."""
        saved = copy.deepcopy(self.settings), list(self.passwords)

        def undo():
            self.settings, self.passwords = saved
            self.write()
        return undo

    def change_address(self, machine):
        self.next_address += 1
        self.sites.change_address(machine.net, self.next_address)

    def on_all(self, *words, machines=None):
        """Runs torc-ctl on the machines at once, and returns the result of each."""
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            return list(pool.map(lambda machine: machine.ctl(*words), machines or self.machines))

    def client(self, machine=None, port=PROXY_PORT, tls=None, **options):
        """By default with the file's password and TLS."""
        if tls or (tls is None and "tls" in self.settings):
            options.update(self.certificates.client_options())
        return redis.Redis((machine or self.machines[0]).host, port,
                           **{"password": self.passwords[-1], "socket_timeout": 20, "decode_responses": True, **options})

    def clients(self, kind, **options):
        return {"%s:%d" % (m.host, port): self.client(m, port, **options) for m in self.machines for port in m.ports(kind)}

    def record(self):
        return Record(self.machines[0].must("export"))

    def at(self, site):
        return [machine for machine in self.machines if machine.site == site]
