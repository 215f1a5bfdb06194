"""Everything that one test owns: a folder, ports and processes."""
import contextlib
import itertools
import os
import pathlib
import shutil
import signal
import subprocess

from . import ports
from .nodes import Proxy, Sentinel, Server
from .process import Process
from .wait import TIMEOUT_S

ROOT = pathlib.Path(__file__).resolve().parents[2]


class Sandbox:
    """Creates processes, and stops them in close(). Tests get one from the fixture `sandbox`; other programs use `with`.

    server(), sentinel() and proxy() take command-line options, and the keyword arguments of Node. They return a running node,
    or a stopped one with start=False."""

    def __init__(self, folder, build, engine="auto", server=None):
        self.folder, self.build, self.engine = pathlib.Path(folder), pathlib.Path(build).resolve(), engine
        self.server_program = os.path.abspath(shutil.which(server) or server) if server else self.program("torc-server")
        # For each Deployment. These values keep a benchmark steady; the fixture sets the users' defaults.
        self.has_fixed_slots, self.has_save_points = True, False
        self.save_options = ["--save", ""]  # of the next servers
        self.processes = []
        self.first_cleanups, self.cleanups = contextlib.ExitStack(), contextlib.ExitStack()

    def program(self, name):
        return str(self.build / name)

    def port(self):
        """A port that is reserved until the sandbox is closed."""
        port = ports.claim()[0]
        self.on_close(ports.release, port)
        return port

    def on_close(self, function, *arguments):
        """Registers a cleanup. Cleanups, including the stop of each process, run in reverse order."""
        self.cleanups.callback(function, *arguments)

    def before_close(self, function):
        """Registers a cleanup without which a process could not stop."""
        self.first_cleanups.callback(function)

    def server(self, *options, program=None, **settings):
        return self.node(Server, "server", program or self.server_program, options, **settings)

    def sentinel(self, *options, program=None, **settings):
        return self.node(Sentinel, "sentinel", program or self.program("torc-sentinel"), options, **settings)

    def proxy(self, *options, **settings):
        return self.node(Proxy, "proxy", self.program("torc-proxy"), options, **settings)

    def node(self, node_class, kind, program, options, start=True, **settings):
        node = self.add(node_class(self, self.unique_name(kind), program, options, **settings))
        return node.start() if start else node

    def spawn(self, kind, *command, env=None, **popen_options):
        """Starts any other program."""
        name = self.unique_name(kind)
        return self.add(Process(name, self.folder / (name + ".log"), command, env)).start(**popen_options)

    def preload_library(self, source):
        """Compiles a C file into a library for LD_PRELOAD, and returns the library's path."""
        library = self.folder / (source.stem + ".so")
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-O1", "-o", library, source, "-ldl"], check=True, timeout=TIMEOUT_S)
        return str(library)

    def unique_name(self, kind):
        taken = {process.name for process in self.processes}
        return next(name for name in ("%s-%d" % (kind, i) for i in itertools.count()) if name not in taken)

    def add(self, process):
        self.processes.append(process)
        self.on_close(stop_cleanly, process)
        return process

    def close(self):
        """Fails if a process has crashed, or does not exit cleanly. All processes are stopped even then."""
        with self.cleanups:
            self.first_cleanups.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


def stop_cleanly(process):
    if process.popen and not process.exit_was_seen:
        status = process.stop()
        assert status in (0, -signal.SIGTERM, -signal.SIGKILL), "%s exited with status %d" % (process.name, status)
