"""Runs the commands of the manual's pages as they are printed.

A block of commands is indented by four spaces, and bash runs it on a Host. Only the examples are replaced:

    10.0.0.N with a port    the address of that node on host N
    a port alone            the port of that node on the host that runs the block
    the FOLDERS             folders of that host

`systemctl start`, `stop`, `restart` and `reload` act on the host's nodes. Variables carry over from one block to the next.

The paragraph before a block tells the reader where to run it. A marker at the end of that paragraph's last line tells the test:
`<!-- run: once -->`, or `<!-- run: each server -->` (or sentinel, proxy, machine)."""
import collections
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import tempfile

from .nodes import Proxy, Sentinel, Server
from .process import Process
from .sandbox import ROOT
from .wait import TIMEOUT_S, wait_until

KINDS = {Server: "server", Sentinel: "sentinel", Proxy: "proxy"}
PORTS = {"6379": "server", "26379": "sentinel", "7379": "proxy"}
CONFIG_FILES = {"server": "redis.conf", "sentinel": "sentinel.conf", "proxy": "proxy.conf"}
FOLDERS = {"/etc/torc": "etc", "/var/lib/torc": "data", "/usr/local/bin": "bin"}
EXAMPLE = re.compile(r"\b(?:10\.0\.0\.(?P<host>\d+)(?P<between>:| | -p ))?(?P<port>%s)\b|%s" % ("|".join(PORTS), "|".join(FOLDERS)))
# An empty line tells that the shell ends, because a daemon that it has started keeps the descriptor open.
PRELUDE = 'set -aeu; trap "echo >&%(fd)d" EXIT; systemctl() { echo "$*" >&%(fd)d; read -r -u %(fd)d; }\n'

# place: "server", "sentinel", "proxy", "machine", "once", or None without a marker
Block = collections.namedtuple("Block", "place commands")


def page_text(page, heading=None):
    """The text of docs/operations/<page>, or of its section or subsection with this heading."""
    text = (ROOT / "docs/operations" / page).read_text()
    if not heading:
        return text
    _, level, rest = re.split(r"\n(##+) %s\n" % re.escape(heading), text, maxsplit=1)
    return re.split(r"\n#{2,%d} " % len(level), rest)[0]


def page_blocks(page, heading=None):
    """All blocks of a page or section. A test that unpacks the list fails when a block is added that it would not run."""
    blocks = []
    for before, commands in re.findall(r"((?:.+\n)+)\n((?:    .*\n)+)", page_text(page, heading)):
        places = re.findall(r"<!-- run: (?:each (server|sentinel|proxy|machine)|once) -->", before)
        blocks.append(Block((places[-1] or "once") if places else None, re.sub(r"(?m)^    ", "", commands)))
    return blocks


class Host:
    """A machine of the manual, with at most one node of each kind. Its nodes must not have started yet. They get the host's
    folders, and their options move into its configuration files at their first start."""

    def __init__(self, *nodes, folder=None):
        self.nodes = {KINDS[type(node)]: node for node in nodes}
        self.folder = folder or nodes[0].folder
        for name in FOLDERS.values():
            (self.folder / name).mkdir(exist_ok=True)
        for kind, node in self.nodes.items():
            node.folder = self.folder / "data"
            self.use_config_file(node, self.config_path(kind))

    def config_path(self, kind):
        return self.folder / "etc" / CONFIG_FILES[kind]

    @staticmethod
    def use_config_file(node, path):
        command_line = node.command

        def first_command():
            words = [str(word) for word in command_line()[1:]]
            options = "".join("\n" + word[2:] if word.startswith("--") else " " + json.dumps(word) for word in words)
            path.write_text(options.lstrip() + "\n" + path.read_text())
            node.command = lambda: [node.program, path]
            return node.command()

        path.touch()
        node.command = first_command

    def install(self, programs):
        """Puts the programs of a folder into the host's /usr/local/bin, from where its nodes then start."""
        for name in ["torc-ctl", *("torc-" + kind for kind in self.nodes)]:
            (self.folder / "bin" / name).symlink_to(pathlib.Path(programs) / name)
        for kind, node in self.nodes.items():
            node.program = str(self.folder / "bin" / ("torc-" + kind))

    def add_files(self, folder):
        """Copies the files of a folder into the host's /etc/torc."""
        shutil.copytree(folder, self.folder / "etc", dirs_exist_ok=True)


class Operator:
    """Follows a page. `hosts` is a list, whose first host is 10.0.0.1, or a dict from the last byte of the address to the host.
    Without hosts, commands run on a machine that has no nodes."""

    def __init__(self, sandbox, hosts=None):
        self.sandbox = sandbox
        hosts = hosts or [Host(folder=sandbox.folder)]
        self.hosts = hosts if isinstance(hosts, dict) else dict(enumerate(hosts, 1))
        self.variables = dict(os.environ)
        self.successors = {}  # proxy -> a pidfd of the process that serves since its last reload

    @classmethod
    def of(cls, deployment):
        """For a deployment that has not started yet. Each node gets its own host, first the servers, and $SENTINELS is set."""
        operator = cls(deployment.sandbox, [Host(node) for node in [*deployment.servers, *deployment.sentinels, deployment.proxy]])
        operator.variables["SENTINELS"] = deployment.sentinel_addresses()
        return operator

    def host_of(self, node):
        return next(host for host in self.hosts.values() if node in host.nodes.values())

    def hosts_for(self, block):
        """The hosts on which the page says to run a block. A "machine" is a host with a server."""
        assert block.place, "no <!-- run: ... --> marker says where to run:\n" + block.commands
        hosts = list(self.hosts.values())
        kind = "server" if block.place == "machine" else block.place
        return hosts[:1] if kind == "once" else [host for host in hosts if kind in host.nodes]

    def follow(self, *blocks):
        """Runs each block wherever the page says. Every host starts with the variables from before the block."""
        for block in blocks:
            before = self.variables
            for host in self.hosts_for(block):
                self.variables = before
                self.run(block, host)

    def run(self, block, host=None, answer="", expected_status=0):
        """Runs a block on one host, by default the first, with `answer` as its input. Returns its output."""
        host = host or next(iter(self.hosts.values()))
        script = EXAMPLE.sub(lambda match: self.replacement(match, host), block.commands)
        path = os.pathsep.join([str(host.folder / "bin"), str(self.sandbox.build), os.environ["PATH"]])
        ours, theirs = socket.socketpair()
        with ours, theirs, tempfile.NamedTemporaryFile() as variables, tempfile.TemporaryFile() as typed:
            typed.write(answer.encode())
            typed.seek(0)
            shell = self.sandbox.spawn("shell", "bash", "-c", PRELUDE % {"fd": theirs.fileno()} + script + "env -0 >" + variables.name,
                                       env={**self.variables, "PATH": path}, stdin=typed, pass_fds=[theirs.fileno()], cwd=host.folder)
            theirs.close()
            ours.settimeout(TIMEOUT_S)
            try:
                for request in ours.makefile():
                    if request == "\n":
                        break
                    self.systemctl(host, *request.split())
                    ours.sendall(b"\n")
                status = shell.wait()
            except (TimeoutError, subprocess.TimeoutExpired):
                status = "it does not end"
            finally:
                shell.kill()
            # Without -e, redis-cli prints an error reply and succeeds.
            has_error = re.search(r"(?m)^ERR ", shell.log())
            assert status == expected_status and not has_error, "%s\n%s\n%s" % (status, script, shell.log_tail(30))
            self.variables = {**self.variables, **dict(entry.split("=", 1) for entry in variables.read().decode().split("\0")[:-1])}
        self.sandbox.processes.remove(shell)
        output = shell.log()
        shell.log_path.unlink()
        return output

    def replacement(self, match, host):
        if not match["port"]:
            return str(host.folder / FOLDERS[match[0]])
        if not match["host"]:
            return str(host.nodes[PORTS[match["port"]]].port)
        node = self.hosts[int(match["host"])].nodes[PORTS[match["port"]]]
        return node.host + match["between"] + str(node.port)

    def systemctl(self, host, verb, *units):
        assert verb in ("start", "stop", "restart", "reload"), verb
        for node in (host.nodes[unit.removeprefix("torc-")] for unit in units):
            if verb in ("stop", "restart") and node.is_running():
                assert node.stop() == 0, node.name + " did not exit cleanly"
            if verb in ("start", "restart"):
                Process.start(node, cwd=node.folder)  # the test may not know the node's password or TLS settings
                wait_until(node.is_listening, node.name + " listens")
            if verb == "reload":
                self.reload(node)

    def reload(self, proxy):
        """Sends SIGUSR2, and waits until the new process serves. That process is not a child of the test."""
        def serving():
            return proxy.info("server")["process_id"]

        old = serving()
        if proxy in self.successors:
            signal.pidfd_send_signal(self.successors[proxy], signal.SIGUSR2)
        else:
            proxy.signal(signal.SIGUSR2)
        self.successors[proxy] = os.pidfd_open(wait_until(lambda: {serving()} - {old}, "the new proxy serves").pop())
        self.sandbox.on_close(kill_and_close, self.successors[proxy])


def kill_and_close(pidfd):
    with contextlib.suppress(ProcessLookupError):
        signal.pidfd_send_signal(pidfd, signal.SIGKILL)
    os.close(pidfd)
