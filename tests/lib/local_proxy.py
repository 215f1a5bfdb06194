"""An application's machine without systemd, on which `torc-ctl attach` runs a local proxy."""
import os
import pathlib
import shutil
import subprocess
import tempfile

import redis

from .file_deployment import running_in
from .wait import TIMEOUT_S, wait_until


class LocalProxy:
    """The machine has a home, which is the working directory of its commands. Nothing runs until start()."""

    def __init__(self, deployment):
        self.sandbox, self.deployment = deployment.sandbox, deployment
        self.home = pathlib.Path(tempfile.mkdtemp(prefix="application-", dir=self.sandbox.folder))
        self.folder, self.password_file = self.home / "torc-local-proxy", self.home / "password"
        self.programs, self.port, self.parent = pathlib.Path(self.sandbox.build), self.sandbox.port(), None
        self.socket = None  # a path, in place of the port
        self.home.chmod(0o755)
        if deployment.password:
            self.password_file.write_text(deployment.password + "\n")
        self.sandbox.before_close(self.stop)

    def install(self, programs):
        """Copies the programs of a folder to the machine, as a package would replace them."""
        self.programs = self.home / "bin"
        self.programs.mkdir(exist_ok=True)
        for name in "torc-ctl", "torc-proxy":
            shutil.copy(pathlib.Path(programs) / name, self.programs / "new")
            os.replace(self.programs / "new", self.programs / name)

    def arguments(self, *options):
        """Those of a first `attach`."""
        hosts = ["%s:%d" % (machine.host, self.deployment.settings["ports"]["sentinel"]) for machine in self.deployment.machines]
        password = ["--password-file", self.password_file.name] if self.password_file.exists() else []
        return ["attach", *hosts, *password, *(["--socket", self.socket] if self.socket else ["--port", self.port]), *options]

    def ctl(self, *words, status=0):
        """Returns the output with the errors."""
        done = subprocess.run([self.programs / "torc-ctl", *map(str, words)], cwd=self.home, stdin=subprocess.DEVNULL, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=2 * TIMEOUT_S, check=False)
        assert done.returncode == status, done.stdout
        return done.stdout

    def start(self, *words):
        """Runs `attach` in the foreground, by default with arguments(). Returns its output once it says whether the proxy is ready."""
        self.parent = self.sandbox.spawn("attach", self.programs / "torc-ctl", *map(str, words or self.arguments()), "--foreground",
                                         cwd=self.home)

        def has_reported():
            assert self.parent.is_running(), self.parent.log()
            return "Ready. " in self.parent.log() or "is not ready" in self.parent.log()

        wait_until(has_reported, "attach reports on the proxy")
        return self.parent.log()

    def stop(self):
        if self.parent and self.parent.is_running():
            assert self.parent.stop() == 0

    def pid(self):
        """Of the process that listens, or None."""
        return running_in(self.folder).get("proxy")

    def client(self, **options):
        options = {"password": self.deployment.password, "socket_timeout": TIMEOUT_S, **options}
        return redis.Redis("127.0.0.1", self.port, unix_socket_path=self.socket and str(self.socket), **options)
