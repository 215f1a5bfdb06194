"""What the operator has: machines with their own network and disk, the deployment file, and torc-ctl."""
import concurrent.futures
import contextlib
import copy
import functools
import math
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import threading
import time

import redis
import yaml

from lib import TIMEOUT_S, Certificates, Disks, Network, Sites, wait_until
from lib.file_deployment import running_in
from lib.network import run
from lib.record import Record

SHAPES = {"plain": ["eu"], "one-machine": ["eu"], "three-machines": ["eu"] * 3, "two-sites": ["eu", "eu", "us", "us"]}
SEVERAL = ("three-machines", "two-sites")
PROXY_PORT = 6379
TMPFS_MB, REAL_DISK_MB = 1024, 2048  # of a machine; `check` wants room for the append-only files of up to nine servers
LAG_S = 6
SOCKET_BUFFER_BYTES = 65536  # where replicas lag, so that a small burst of writes does not fit into the kernel's buffers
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
        self.world, self.site = world, site
        self.net = world.sites.add_machine(site) if world.sites else world.network.add_machines(1)[0]
        self.is_on_loopback = world.shape == "plain"
        self.home = world.sandbox.folder / ("machine-%d" % self.net.number)
        self.disk = self.home / "disk"
        self.folder = self.disk / "torc"
        self.disk.mkdir(parents=True)
        if world.disks:
            self.device = world.disks.mount(self.disk, REAL_DISK_MB)
        else:
            run("mount", "-t", "tmpfs", "-o", "size=%dm" % TMPFS_MB, "tmpfs", self.disk)
            world.sandbox.on_close(run, "umount", "--lazy", self.disk)
        world.sandbox.on_close(self.close)
        if world.has("lagging-replicas"):
            with self.net.entered():
                for name in ("tcp_rmem", "tcp_wmem"):
                    pathlib.Path("/proc/sys/net/ipv4", name).write_text("4096 16384 %d" % SOCKET_BUFFER_BYTES, encoding="ascii")

    @property
    def host(self):
        return "127.0.0.1" if self.is_on_loopback else self.net.address

    def ctl(self, *words, interrupt_after_s=None):
        """Returns the exit code and the output. An interrupted command is killed, and has the code None."""
        command = [*self.net.prefix(), self.world.sandbox.program("torc-ctl"), "-f", "deployment.yaml", *map(str, words)]
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            try:
                code = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd=self.home,
                                      timeout=interrupt_after_s or 4 * TIMEOUT_S, check=False).returncode
            except subprocess.TimeoutExpired:
                code = None
                self.world.expects_restarts |= "down" in words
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

    def down(self, *flags):
        """While the replicas are not ready, `down` may wait or refuse."""
        with self.world.lag(self) as is_lagging:
            if is_lagging and self.ctl(*flags, "down")[0] == 0:
                return
        self.must(*flags, "down")

    def ports(self, kind):
        """Of the processes of this kind that run."""
        names = [name for name in running_in(self.folder) if name.startswith(kind)]
        return sorted(PROXY_PORT if name == "proxy" else int(name.split("-")[1]) for name in names)

    def pid_of(self, server_port):
        return running_in(self.folder)["server-%d" % server_port]

    def programs(self):
        """The names of its processes, including the parent that `up` leaves."""
        names = set()
        for pid in self.net.pids():
            with contextlib.suppress(OSError):
                names.add(pathlib.Path("/proc/%d/comm" % pid).read_text(encoding="utf-8").strip())
        return names

    def signal(self, number, pids):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        return pids

    def crash(self):
        self.net.crash()

    def shut_down(self):
        """As an operating system does it."""
        self.world.note(self.host + " gets SIGTERM")
        self.signal(signal.SIGTERM, self.net.pids() - set(running_in(self.folder).values()))
        wait_until(lambda: not self.net.pids(), "the machine's processes have ended")

    def close(self):
        self.crash()
        shutil.copytree(self.disk, self.home / "last-state", ignore=shutil.ignore_patterns("filler", "*.sock"))


@functools.cache
def local_connection_class(base, machine):
    class LocalConnection(base):
        def _connect(self):
            with machine.net.entered():
                return super()._connect()
    return LocalConnection


class World:
    """`settings` has the file's keys, except for the machines. write() copies the file and the passwords to all machines."""

    def __init__(self, sandbox, sequence, keeps_going):
        shape = sequence.shape
        self.sandbox, self.shape, self.began_s = sandbox, shape, time.monotonic()
        self.conditions, self.is_cold = sequence.conditions, sequence.is_cold
        self.keeps_going, self.breaches = keeps_going, []
        self.network = Network(sandbox)
        self.disks = Disks(sandbox) if sequence.disk_steps else None
        self.sites = Sites(self.network) if shape == "two-sites" else None
        if self.sites:
            self.sites.shape(round_trip_ms=60 if sequence.seed % 5 == 0 else 6)
        self.machines = [Machine(self, site) for site in SHAPES[shape]]
        self.passwords, self.used_passwords = [] if shape == "plain" else ["first-password"], set()
        self.next_address = 100
        self.expects_restarts = False  # a server was killed, or may end only after the next `up` because `down` was interrupted
        self.may_shrink = False        # this step reduces capacity or safety
        self.laggards = []             # the machine and a client of each server, until the replicas have lagged in this step
        self.burst_clients = {}
        self.on_done = lambda: None    # runs when a command is done, and when all machines are ready
        self.messages = ""  # all that torc-ctl has printed in this step
        # Only the time until a failover differs from the defaults, because the tests share a busy machine.
        self.settings = {"folder": "disk/torc", "shards": 2, "down-after-milliseconds": 2000,
                         "replicas": len(self.machines) - 1, "options": {}, "proxy-options": {}}
        if shape == "two-sites":
            self.settings["standby"] = "us"
        if shape == "plain":  # what `up` writes when it has no file
            self.settings.update({"memory": "75%", "proxy-options": {"bind": "* -::*"}})
        if sequence.is_safe:
            if shape != "plain":
                self.settings.update(acks=1, replicas=max(2, self.settings["replicas"]))
            self.settings["options"].update(appendonly="yes", appendfsync="always")
        if self.is_cold:
            self.settings["maxdisk"] = "1gb"
            self.settings["options"].update({"disk-spill-all": "yes", "disk-segment-bytes": "16384"})

    @functools.cached_property
    def certificates(self):
        return Certificates(self.sandbox.folder / "certificates", "ec")

    def has(self, condition):
        return condition in self.conditions

    def expect(self, condition, promise, details):
        """Like require(), for a promise after whose breach the sequence can go on."""
        require(condition or self.keeps_going, promise, details)
        if not condition:
            self.breaches.append(Violation(promise, details))
            self.note("BROKEN: %s" % self.breaches[-1])

    def note(self, text):
        with open(self.sandbox.folder / "transcript", "a", encoding="utf-8") as file:
            file.write("[%.1f] %s\n" % (time.monotonic() - self.began_s, text.rstrip()))

    def write(self):
        machines = [{"host": m.host, "site": m.site} if self.shape == "two-sites" else m.host for m in self.machines]
        password = {"password-file": "password"} if self.passwords else {}
        text = yaml.safe_dump({"machines": machines, **password, **self.settings}, default_flow_style=None)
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
        machine.is_on_loopback = False
        if self.sites:
            self.sites.change_address(machine.net, self.next_address)
        else:
            machine.net.change_address(self.next_address)

    @contextlib.contextmanager
    def lag(self, machine):
        """Once in a step, the replicas on the other machines stand still for a while, and miss a burst of writes."""
        pids = []
        while self.laggards:
            other, client = self.laggards.pop()
            with contextlib.suppress(redis.RedisError):
                if other is not machine and (info := client.info())["role"] == "slave":
                    pids.append(info["process_id"])
        if not pids:
            yield False
            return
        self.note("the replicas lag, except on " + machine.host)
        timer = threading.Timer(LAG_S, machine.signal, [signal.SIGCONT, machine.signal(signal.SIGSTOP, pids)])
        timer.start()
        try:
            with contextlib.suppress(redis.RedisError):  # with `acks`, there is no reply
                client = self.burst_clients.get(machine) or self.client(machine, socket_timeout=0.5)  # the step may have added it
                burst = client.pipeline(transaction=False)
                for key in ("burst:%d" % i for i in range(12)):
                    burst.set(key, bytes(SOCKET_BUFFER_BYTES)).delete(key)
                burst.execute()
            yield True
        finally:
            timer.join()

    def plan_lag(self):
        """Before the action, because an edit of the passwords or of TLS locks new clients out."""
        self.burst_clients = {machine: self.client(machine, socket_timeout=0.5) for machine in self.machines}
        self.laggards = [(machine, self.client(machine, port, socket_timeout=1))
                         for machine in self.machines for port in machine.ports("server")]

    def on_all(self, *words, machines=None):
        """Runs torc-ctl on the machines at once, and returns the result of each."""
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            return list(pool.map(lambda machine: machine.ctl(*words), machines or self.machines))

    def client(self, machine=None, port=PROXY_PORT, tls=None, **options):
        """By default with the file's password and TLS."""
        if tls or (tls is None and "tls" in self.settings):
            options.update(self.certificates.client_options())
        machine, password = machine or self.machines[0], self.passwords[-1] if self.passwords else None
        client = redis.Redis(machine.host, port, **{"password": password, "socket_timeout": 20, "decode_responses": True, **options})
        if machine.is_on_loopback:
            client.connection_pool.connection_class = local_connection_class(client.connection_pool.connection_class, machine)
        return client

    def clients(self, kind, **options):
        return {"%s:%d" % (m.host, port): self.client(m, port, **options) for m in self.machines for port in m.ports(kind)}

    def servers_per_machine(self):
        """At most, according to the file."""
        return math.ceil(self.settings["shards"] * (self.settings["replicas"] + 1) / len(self.machines))

    def record(self):
        return Record(self.machines[0].must("export"))

    def at(self, site):
        return [machine for machine in self.machines if machine.site == site]
