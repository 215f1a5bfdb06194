"""A child process with a log file. It is only ever signalled by its process id."""
import contextlib
import os
import signal
import subprocess
import time
from signal import SIGTERM

from .wait import TIMEOUT_S

children = set()  # every Popen that may still be running


def kill_all():
    """Kills all children at once, for a run that is interrupted. Safe in a signal handler."""
    for child in list(children):
        child.kill()


def peak_memory_bytes(pid):
    with open("/proc/%d/status" % pid, encoding="ascii") as status:
        return next(int(line.split()[1]) << 10 for line in status if line.startswith("VmHWM:"))


class Process:
    """Its attributes may be changed while it is down; the next start() uses them."""

    def __init__(self, name, log_path, arguments=(), env=None):
        self.name, self.log_path = name, log_path
        self.arguments, self.env = list(arguments), dict(env or {})
        self.popen = None
        self.exit_was_seen = False  # the test has waited for the exit status, and judges it itself

    def command(self):
        return self.arguments

    def start(self, **popen_options):
        assert not self.is_running(), self.name + " is already running"
        with open(self.log_path, "ab") as log:
            options = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **popen_options}
            self.popen = subprocess.Popen([str(word) for word in self.command()], env={**os.environ, **self.env}, **options)
        children.add(self.popen)
        self.exit_was_seen = False
        return self

    @property
    def pid(self):
        return self.popen.pid

    def is_running(self):
        return self.popen is not None and self.popen.poll() is None

    def signal(self, number):
        self.popen.send_signal(number)

    def wait(self, timeout_s=TIMEOUT_S):
        """Waits until it has exited, and returns its exit status."""
        status = self.popen.wait(timeout_s)
        children.discard(self.popen)
        self.exit_was_seen = True
        return status

    def kill(self):
        """SIGKILL. Returns when the process is gone."""
        self.check_not_crashed()
        self.popen.kill()
        self.wait()

    def stop(self, number=SIGTERM):
        """Returns the exit status, and fails if the process does not exit."""
        self.check_not_crashed()
        deadline_s = time.monotonic() + TIMEOUT_S
        self.resume()
        while time.monotonic() < deadline_s:
            self.signal(number)  # repeated, because a server ignores SIGTERM while it writes its first AOF
            with contextlib.suppress(subprocess.TimeoutExpired):
                return self.wait(3)
        self.kill()
        raise AssertionError(self.name + " did not exit on " + number.name)

    def restart(self):
        """Kills it if it is running, and starts it again."""
        self.kill()
        return self.start()

    def pause(self):
        self.signal(signal.SIGSTOP)

    def resume(self):
        self.signal(signal.SIGCONT)

    @contextlib.contextmanager
    def paused(self):
        self.pause()
        try:
            yield
        finally:
            self.resume()

    def check_not_crashed(self):
        status = self.popen.poll()
        if not self.exit_was_seen and status not in (None, 0, -signal.SIGTERM, -signal.SIGKILL):
            raise AssertionError("%s crashed with exit status %d" % (self.name, status))

    def log(self):
        """Everything that it has printed, over all its runs."""
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""

    def log_tail(self, lines):
        return "\n".join(self.log().splitlines()[-lines:])

    def describe(self):
        return "%s (%s)" % (self.name, "running" if self.is_running() else "exit status %s" % (self.popen and self.popen.returncode))

    def __repr__(self):
        return "<%s>" % self.name
