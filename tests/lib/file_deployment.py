"""A deployment that `torc-ctl up` runs from a file, on machines that are the loopback addresses 127.0.0.2, 127.0.0.3, ...,
or on the machines of a Network."""
import contextlib
import os
import pathlib
import signal
import subprocess

import redis
import yaml

from . import ports
from .stops import parent_of
from .wait import TIMEOUT_S

SERVERS_MAX = 8  # on one machine


def running_in(folder):
    found = {}
    for path in folder.glob("*.pid"):
        with contextlib.suppress(OSError, ValueError):
            pid = int(path.read_text())
            if os.path.samefile("/proc/%d/cwd" % pid, folder / path.stem):
                found[path.stem] = pid
    return found


def kill_with_parent(pid):
    """A detached `torc-ctl up` would start the process again, and outlive the test."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        parent = parent_of(pid)
        if pathlib.Path("/proc/%d/comm" % parent).read_text(encoding="utf-8") == "torc-ctl\n":
            os.kill(parent, signal.SIGKILL)
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


class Machine:
    """It has a folder with its own copy of the file, as /etc/torc is, and its data in the folder `data` there."""

    def __init__(self, deployment, host, net=None):
        self.deployment, self.host, self.net = deployment, host, net
        self.home = deployment.sandbox.folder / host
        self.file, self.folder = self.home / "deployment.yaml", self.home / "data"
        self.env = {"TORC_DEPLOYMENT": str(self.file)}  # as with a file in /etc/torc, advice needs no -f
        self.home.mkdir()
        deployment.sandbox.on_close(self.close)

    def command(self, *words):
        return [*(self.net.prefix() if self.net else []), self.deployment.sandbox.program("torc-ctl"), "-f", str(self.file),
                "--machine", self.host, *map(str, words)]

    def ctl(self, *words, check=True):
        """Returns the CompletedProcess, whose `stdout` has the errors too."""
        done = subprocess.run(self.command(*words), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env={**os.environ, **self.env}, text=True, timeout=2 * TIMEOUT_S, check=False)
        assert not check or done.returncode == 0, done.stdout
        return done

    def spawn(self, *words):
        """Runs torc-ctl in the background, and returns its Process."""
        return self.deployment.sandbox.spawn("ctl", *self.command(*words), env=self.env)

    def up(self):
        """Returns its output once clients are served."""
        return self.ctl("up", "--detach", "--timeout", int(TIMEOUT_S)).stdout

    def pids(self):
        """The processes that run, by name, such as "server-10001" or "proxy"."""
        return running_in(self.folder)

    def client(self, port=None, **options):
        """Of the proxy, unless a port is given."""
        options = {"password": self.deployment.password, "socket_timeout": TIMEOUT_S, **options}
        return redis.Redis(self.host, port or self.deployment.settings["ports"]["proxy"], **options)

    def close(self):
        """Works whatever a test has done to the file."""
        if self.net:
            self.net.crash()
        elif self.folder.exists():
            self.file.write_text(yaml.safe_dump({"machines": [self.host], "folder": "data", "options": {"protected-mode": "no"}}))
            done = self.ctl("down", "--force", check=False)
            if done.returncode == 2:  # releases up to 0.4.0 have no --force
                done = self.ctl("down", check=False)
            for pid in self.pids().values():
                kill_with_parent(pid)
            assert done.returncode == 0, done.stdout


class FileDeployment:
    """`settings` are the file's keys, with _ for -. Change `self.settings` and call write() to edit the file. Nothing runs until
    up(), and everything ends with the sandbox."""

    def __init__(self, sandbox, machines=3, zones="", password="a secret", sites="", *, network=None, **settings):
        self.sandbox, self.network, self.password, self.machines = sandbox, network, password, []
        claimed = ports.claim(4 + SERVERS_MAX)
        sandbox.on_close(ports.release, *claimed)
        self.settings = {"machines": [], "folder": "data", "down-after-milliseconds": 2000,
                         "ports": {"proxy": claimed[0], "sentinel": claimed[1], "server": claimed[4]},
                         **{key.replace("_", "-"): value for key, value in settings.items()}}
        if password:
            (sandbox.folder / "password").write_text(password + "\n")
            self.settings["password-file"] = "../password"
        for i in range(machines):
            self.add_machine(zones[i] if zones else None)
        for machine, site in zip(self.settings["machines"], sites.split()):
            machine["site"] = site
        self.write()

    def __getitem__(self, index):
        return self.machines[index]

    def add_machine(self, zone=None):
        """Adds it to `settings`, and returns it."""
        net = self.network and self.network.add_machines(1)[0]
        self.machines.append(Machine(self, net.address if net else "127.0.0.%d" % (len(self.machines) + 2), net))
        self.settings["machines"].append({"host": self.machines[-1].host, **({"zone": zone} if zone else {})})
        return self.machines[-1]

    def write(self, *machines):
        """Puts the file on these machines, or on all."""
        for machine in machines or self.machines:
            machine.file.write_text(yaml.safe_dump(self.settings))

    def up(self, *machines):
        """Runs `up` on these machines, or on all, at once. Returns their outputs once clients are served."""
        runs = [machine.spawn("up", "--detach", "--timeout", int(TIMEOUT_S)) for machine in machines or self.machines]
        codes = [run.wait(2 * TIMEOUT_S) for run in runs]
        outputs = [run.log_path.read_text() for run in runs]
        assert not any(codes), outputs
        return outputs

    def down(self):
        for machine in self.machines:
            machine.ctl("down")

    def record(self, machine=0):
        """The record's lines, each as a list of words."""
        return [line.split() for line in self[machine].ctl("export").stdout.splitlines()]
