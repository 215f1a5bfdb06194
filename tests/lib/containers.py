"""What a container engine gives its containers, for tests that run them on the machines of a Network. Needs root.

A container has its own mounts and process ids, made by bubblewrap, and always no-new-privileges. Its image is this machine's /usr,
with the programs under test and packaging/container in /usr/local, and the users, folders, variables and commands that the Dockerfile names."""
import collections
import contextlib
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess

import pytest
import yaml

from .debian_tree import image_instructions
from .network import run
from .nodes import Node
from .process import Process
from .sandbox import ROOT
from .wait import TIMEOUT_S, wait_until

IMAGE = dict(image_instructions("programs"))
USERS = {"root": 0, **{name: int(uid) for uid, name in re.findall(r"useradd --uid (\d+) --gid (\w+)", IMAGE["RUN"])}}
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
DEFAULT_CAPABILITIES = ("CHOWN", "DAC_OVERRIDE", "FOWNER", "KILL", "NET_BIND_SERVICE", "SETGID", "SETPCAP", "SETUID")
WRITABLE = ("/data", "/config", "/values", "/var/lib/torc")
PUBLIC = yaml.safe_load((ROOT / "tests/containers/services.yaml").read_text())

# folders: (owner, mode) for each path
Image = collections.namedtuple("Image", "programs user entrypoint command folders environment scripts shell",
                               defaults=[{}, ROOT / IMAGE["COPY"].split()[0], "/usr/bin/bash"])


def built_image(sandbox, target=None):
    settings = dict(image_instructions(target))
    owner, mode, paths = re.search(r"install -d -o (\w+) -g \w+ -m (\d+) (.*)", settings["RUN"]).groups()
    image = Image(sandbox.build, settings.get("USER"), json.loads(settings["ENTRYPOINT"]), json.loads(settings["CMD"]),
                  {path: (USERS[owner], int(mode, 8)) for path in paths.split()}, dict([settings["ENV"].split("=")]))
    return image._replace(shell=image.scripts / re.search(r"ln -sf \S+/(\S+) /bin/sh", IMAGE["RUN"])[1])


def released_image(programs):
    """That of release 0.2.0."""
    return Image(programs, "6379:6379", [], ["torc-server", "--appendonly", "yes"], {"/data": (USERS["torc"], 0o755)})


def sixth_image(sandbox, target=None):
    """That of release 0.6.0, but with the programs under test."""
    run("sh", "-c", 'git -C "$0" archive e734f8e4 packaging/container | tar -x -C "$1"', ROOT, sandbox.folder)
    now = built_image(sandbox, target)
    return Image(now.programs, now.user, now.entrypoint, now.command, {"/data": (USERS[target or "torc"], 0o775)},
                 scripts=sandbox.folder / "packaging/container")


def mounted_files(sandbox, name):
    """Writes the files of a service of PUBLIC. Returns the source for each target."""
    mounts = {}
    for target, text in PUBLIC[name].get("files", {}).items():
        mounts[target] = sandbox.folder / sandbox.unique_name("mounted")
        mounts[target].write_text(text)
    return mounts


def run_block(block, run_command):
    """Runs a block of the manual. `run_command(words, standard input)` does the work of docker or kubectl, and returns the output."""
    for line in block.commands.replace("\\\n", "").splitlines():
        output = b""
        for command in line.split(" | "):
            output = run_command(shlex.split(command), output)


class Names:
    """A private /etc/hosts in place of the engine's DNS."""

    def __init__(self, sandbox):
        self.path = sandbox.folder / "hosts"
        for name, text in (("hosts", ""), ("nsswitch.conf", "hosts: files\n")):
            (sandbox.folder / name).write_text(text)
            run("mount", "--bind", sandbox.folder / name, "/etc/" + name)
            sandbox.on_close(run, "umount", "/etc/" + name)

    def publish(self, addresses):
        """`addresses` maps each name that resolves from now on to its address."""
        lines = ["%s %s\n" % (address, name) for name, address in addresses.items()]
        with open(self.path, "r+", encoding="ascii") as hosts:  # in place, and never empty
            hosts.write("".join(["127.0.0.1 localhost\n", *lines]).ljust(16000))


def as_user(user):
    """The words that run a command as "name", "id" or "user:group"."""
    if user is None:
        return []
    name, _, group = str(user).partition(":")
    return ["setpriv", "--reuid", name, "--regid", group or name, "--clear-groups", "--"]


def child_of(pid):
    with contextlib.suppress(OSError, IndexError):
        return int(pathlib.Path("/proc/{0}/task/{0}/children".format(pid)).read_text().split()[0])
    return None


class Container(Node):
    """Its folder is the volume /data, unless `mounts` (target -> source) has another. Mounts are read-only, except at WRITABLE.
    The other attributes are those of a Compose service."""

    def __init__(self, sandbox, name, machine, arguments=None, *, image=None, entrypoint=None, user=None, environment=None, mounts=None,
                 capabilities=DEFAULT_CAPABILITIES, read_only=False, **settings):
        for program in ("bwrap", "tini"):
            if not shutil.which(program):
                pytest.skip(program + " is not installed")
        super().__init__(sandbox, name, "bwrap", machine=machine, **{"port": int(IMAGE["EXPOSE"]), **settings})
        self.image, self.user, self.capabilities, self.read_only = image or built_image(sandbox), user, capabilities, read_only
        self.entrypoint, self.arguments = entrypoint, arguments
        self.environment = {"PATH": PATH, **(environment or {})}
        owner, mode = self.image.folders["/data"]  # a new volume is a copy of the image's folder
        os.chown(self.folder, owner, owner)
        self.folder.chmod(mode)
        self.mounts = {"/data": self.folder, **(mounts or {})}
        for file, line in (("passwd", "{0}:x:{1}:{1}::/data:/usr/sbin/nologin\n"), ("group", "{0}:x:{1}:\n")):
            self.mounts["/etc/" + file] = sandbox.folder / ("%s.%s" % (name, file))
            self.mounts["/etc/" + file].write_text("".join(line.format(*item) for item in USERS.items()))

    def command(self):
        # The outer namespace ends everything when unshare is killed, whichever user the container has changed to.
        words = [*self.machine.prefix(), "unshare", "--pid", "--mount-proc", "--kill-child", "bwrap", "--unshare-pid", "--as-pid-1",
                 "--ro-bind", "/usr", "/usr", "--proc", "/proc", "--dev", "/dev", "--perms", "1777", "--dir", "/tmp",
                 "--perms", "1777", "--tmpfs", "/dev/shm",
                 "--tmpfs", "/usr/local", "--ro-bind", self.image.programs, "/usr/local/sbin",
                 "--ro-bind", self.image.scripts, IMAGE["COPY"].split()[1],
                 "--ro-bind", self.image.shell, os.path.realpath("/bin/sh"), "--chdir", IMAGE["WORKDIR"], "--clearenv"]
        for name in ("bin", "sbin", "lib", "lib64"):
            words += ["--symlink", "usr/" + name, "/" + name]
        # bubblewrap sets no owners, so anybody may write the package's folder.
        for path, (_, mode) in {"/var/lib/torc": (0, 0o777), **self.image.folders}.items():
            words += ["--perms", "755", "--dir", os.path.dirname(path), "--perms", "%o" % mode, "--dir", path]
        shared = {path: path for path in ("/etc/hosts", "/etc/nsswitch.conf", "/etc/ld.so.cache")}
        for target, source in {**shared, **self.mounts}.items():
            bind = "--bind" if target in WRITABLE else "--ro-bind"
            words += ["--perms", "755", "--dir", os.path.dirname(target), bind, source, target]
        for name, value in {**self.image.environment, **self.environment}.items():
            words += ["--setenv", name, value]
        words += ["--remount-ro", "/"] if self.read_only else []
        words += ["--cap-drop", "ALL"]
        user = self.user or self.image.user
        for capability in ("SETUID", "SETGID") if user else self.capabilities:  # a change of user drops them
            words += ["--cap-add", "CAP_" + capability]
        default = [] if self.entrypoint else self.image.command
        return [*words, *as_user(user), *(self.entrypoint or self.image.entrypoint), *(self.arguments or default)]

    def start(self, **popen_options):
        """Does not wait until it answers."""
        return Process.start(self, umask=0o022, **popen_options)

    def first_process(self):
        """The id of its process 1, as this machine sees it."""
        return child_of(child_of(self.pid))

    def signal(self, number):
        with contextlib.suppress(ProcessLookupError):
            if self.is_running() and (pid := self.first_process()):
                os.kill(pid, number)

    def kill(self):
        """Returns when all its processes are gone."""
        if self.is_running():
            wait_until(lambda: self.signal(signal.SIGKILL) or not self.is_running(), self.name + " is gone")
        self.wait()

    def execute(self, *words, **options):
        """As `docker exec`."""
        pid = wait_until(self.first_process, self.name + " has started")
        enter = [shutil.which("nsenter"), "--target", str(pid), "--mount", "--pid", "--net", "--root", "--wd"]
        options = {"text": True, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, **options}
        return subprocess.run([*enter, *as_user(self.user or self.image.user), *words], timeout=TIMEOUT_S, check=False,
                              env={**self.image.environment, **self.environment}, **options)

    def pipe(self, words, data):
        """As a part of a pipeline, which must succeed."""
        done = self.execute(*words, input=data, text=False, stderr=subprocess.PIPE)
        assert done.returncode == 0, (words, done.stdout[-2000:], done.stderr)
        return done.stdout

    def processes(self):
        """(user id, state, command line) of each, but for `ps` itself."""
        rows = [line.split(None, 2) for line in self.execute("ps", "-e", "-o", "uid=,state=,args=").stdout.splitlines()]
        return [(int(uid), state, line) for uid, state, line in rows if not line.startswith("ps -e")]

    def users(self):
        """The user ids of its processes. An ended child of the entry point can remain a zombie until tini collects it."""
        return {uid for uid, state, _ in self.processes() if state != "Z"}

    def start_deployment(self):
        """For `torc-ctl up`."""
        earlier = self.log().count("Ready: ")
        self.start()
        wait_until(lambda: self.assert_running() or self.log().count("Ready: ") > earlier, self.name + " is ready")
        return self


class Service(Container):
    """A service of a Compose file, whose variables are interpolated already."""

    def __init__(self, sandbox, machine, service, **settings):
        def words(key):
            return shlex.split(service[key]) if isinstance(service.get(key), str) else service.get(key)

        kept = () if service.get("cap_drop") == ["ALL"] else DEFAULT_CAPABILITIES
        super().__init__(sandbox, sandbox.unique_name("service"), machine, words("command"), entrypoint=words("entrypoint"),
                         user=service.get("user"), environment=service.get("environment"), read_only=service.get("read_only"),
                         capabilities=(*kept, *service.get("cap_add", ())), **settings)
        self.health_check = service.get("healthcheck", {}).get("test")
        sandbox.add(self)

    def is_healthy(self):
        self.assert_running()
        kind, *words = ["CMD-SHELL", self.health_check] if isinstance(self.health_check, str) else self.health_check
        return self.execute(*(words if kind == "CMD" else ["/bin/sh", "-c", *words])).returncode == 0

    def up(self, **popen_options):
        """As `up --wait`. Clients on other machines are served afterwards."""
        self.start(**popen_options)
        wait_until(self.answers, self.name + " answers", pause_s=0.02)
        if self.health_check:
            wait_until(self.is_healthy, self.name + " is healthy", pause_s=0.05)
        return self
