"""A server that belongs to a test, and one connection to it."""
import os
import shutil
import signal
import socket
import subprocess
import time


class ReplyError(Exception):
    pass


def reference_program(args):
    """The server that --peer or --reference names. None, after saying that the test is skipped, if it is missing."""
    if args.peer:
        script = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "deps", "peers")
        found = subprocess.run([script, "--path", args.peer], capture_output=True, text=True, check=False, timeout=20)
        program, missing = found.stdout.strip(), found.stderr.strip()
    else:
        program, missing = shutil.which(args.reference), "no %s here" % args.reference
    if not program:
        print("%s\n0 passed, 0 failed, 1 skipped" % missing)
    return program or None


class Server:
    """A server of our own on a free port, and one connection to it."""

    def __init__(self, binary, folder, *options, sentinel=None, proxy=False):
        with socket.socket() as s:
            s.bind(("127.0.0.1", 0))
            self.port = s.getsockname()[1]
        self.log = open(os.path.join(folder, os.path.basename(binary) + ".log"), "w+b")
        command = [binary, "--port", str(self.port), "--save", "", "--enable-debug-command", "yes", *options]
        if proxy:
            command = [binary, "--port", str(self.port), *options]
        if sentinel:  # a file of its configuration, which it writes
            command = [binary, sentinel, "--sentinel", "--port", str(self.port)]
        self.process = subprocess.Popen(command, cwd=folder, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)
        give_up = time.monotonic() + 20
        while True:
            try:
                self.connect()
                if self.run("PING") == b"PONG":
                    return
            except (OSError, ReplyError):
                pass
            if self.process.poll() is not None or time.monotonic() > give_up:
                self.stop()
                self.log.seek(0)
                raise OSError("%s does not answer:\n%s" % (binary, self.log.read()[-2000:].decode(errors="replace")))
            time.sleep(0.02)

    def connect(self):
        self.socket = socket.create_connection(("127.0.0.1", self.port), 20)
        self.file = self.socket.makefile("rb")

    def reply(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise OSError("the connection ended")
        kind, rest = line[:1], line[1:-2]
        if kind == b"+":
            return rest
        if kind == b"-":
            raise ReplyError(rest.decode(errors="replace"))
        if kind == b":":
            return int(rest)
        if kind == b"$":
            return None if rest == b"-1" else self.file.read(int(rest) + 2)[:-2]
        return [self.reply() for _ in range(int(rest))]

    def send(self, *words):
        words = [w if isinstance(w, bytes) else str(w).encode() for w in words]
        self.socket.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))

    def run(self, *words):
        self.send(*words)
        return self.reply()

    def info(self, name):
        """A field of INFO."""
        for line in self.run("INFO", "everything").decode(errors="replace").splitlines():
            if line.startswith(name + ":"):
                return line.split(":", 1)[1]
        raise KeyError(name)

    def wait_for(self, what, condition):
        give_up = time.monotonic() + 20
        while not condition():
            if time.monotonic() > give_up:
                raise OSError("waited too long for " + what)
            time.sleep(0.01)

    def digest(self, key):
        return self.run("DEBUG", "DIGEST-VALUE", key)[0]

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def stop(self):
        self.process.terminate()
        try:
            return self.process.wait(10) == 0
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            return False
