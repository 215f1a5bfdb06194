"""Three servers and a proxy on free ports, for the tests of this folder."""

import contextlib
import os
import pathlib
import signal
import socket
import sys
import tempfile
import threading
import time

import redis

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import Sandbox, process as launcher
from lib.ports import claim

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
SLOTS = ("0-5460", "5461-10922", "10923-16383")
NAMES = ("one", "two", "three")
PATIENCE_S = 20.0


def wait_until(condition, what, patience_s=PATIENCE_S):
    give_up = time.monotonic() + patience_s
    while not condition():
        if time.monotonic() > give_up:
            raise AssertionError("it never happened that " + what)
        time.sleep(0.01)


def free_ports(count, in_a_row=False):
    """Ports that are reserved until this process ends, so that tests which run beside it do not take them."""
    return claim(count) if in_a_row else [claim()[0] for _ in range(count)]


@contextlib.contextmanager
def listening(answer):
    """A server that a test writes itself: answer(socket) gets each connection, in a thread of its own. Gives the port."""
    door = socket.create_server(("127.0.0.1", 0), backlog=100)

    def serve():
        while True:
            try:
                s, _ = door.accept()
            except OSError:
                return
            threading.Thread(target=answer, args=(s,), daemon=True).start()

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        yield door.getsockname()[1]
    finally:
        door.shutdown(socket.SHUT_RDWR)
        door.close()
        thread.join()


def answering(answer):
    """Like listening, a server that speaks the protocol: answer([words]) gives the bytes of a reply."""
    def serve(s):
        with s, s.makefile("rb") as file:
            try:
                while True:
                    line = file.readline()
                    if not line.startswith(b"*"):
                        return
                    words = [file.read(int(file.readline()[1:]) + 2)[:-2] for _ in range(int(line[1:]))]
                    s.sendall(answer(words))
            except OSError:
                return
    return listening(serve)


def server_command(program, folder, port, host="127.0.0.1"):
    return [program, "--save", "", "--bind", host, "--enable-debug-command", "local",
            "--dir", folder, "--port", str(port)]


class Process:
    def __init__(self, name, command, port, folder, host="127.0.0.1"):
        self.name, self.command, self.port, self.host = name, command, port, host
        self.log_path = pathlib.Path(folder, name + ".log")
        self.start()

    def start(self):
        self.child = launcher.Process(self.name, self.log_path, self.command).start()
        self.process = self.child.popen
        wait_until(self.answers, "%s answers on port %d" % (self.name, self.port))

    def answers(self):
        if self.process.poll() is not None:
            raise AssertionError("%s has ended" % self.name)
        try:
            return redis.Redis(host=self.host, port=self.port, socket_timeout=5).ping()
        except redis.RedisError:
            return False

    def client(self, **more):
        return redis.Redis(host=self.host, port=self.port, socket_timeout=PATIENCE_S, **more)

    @contextlib.contextmanager
    def stopped(self):
        """The process does nothing from before the block until its end."""
        self.process.send_signal(signal.SIGSTOP)
        try:
            os.waitpid(self.process.pid, os.WUNTRACED)
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def said(self):
        return self.child.log()

    def end(self, how=signal.SIGTERM):
        """Returns the exit status. After a crash it shows the end of the log, because the folder will be gone."""
        if self.process.poll() in (None, 0, -signal.SIGTERM, -signal.SIGKILL):
            return self.child.stop(how)
        print("%s:\n%s" % (self.child.describe(), self.child.log_tail(80)), flush=True)
        return self.child.wait()


@contextlib.contextmanager
def sandbox_of(world):
    """A Sandbox with the programs of this world."""
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        with Sandbox(folder, os.path.dirname(world.proxy.command[0]), world.engine) as sandbox:
            yield sandbox


@contextlib.contextmanager
def proxy_of(world, *options, under=()):
    """Another proxy, with these options. `under`: words before its command. Gives the process."""
    port = free_ports(1)[0]
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        proxy = Process("other-proxy", [*under, world.proxy.command[0], "--port", str(port), "--bind", "127.0.0.1",
                                        "--io-engine", world.engine, *options], port, folder)
        try:
            yield proxy
        finally:
            if proxy.process.poll() is None:
                proxy.end()


@contextlib.contextmanager
def server_of(world, *options, host="127.0.0.1", port=None):
    """Another server of ours, with these options. Gives the process."""
    port = port or free_ports(1)[0]
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        program = os.path.join(os.path.dirname(world.proxy.command[0]), "torc-server")
        server = Process("other-server", server_command(program, folder, port, host) + list(options), port, folder, host)
        try:
            yield server
        finally:
            if server.process.poll() is None:
                server.end()


class World:
    """Three servers, a proxy, and clients of them. `server`: another program than ours."""

    def __init__(self, build, engine, folder, threads=2, options=(), server=None):
        ports = free_ports(4)
        self.engine = engine
        self.port = ports[3]
        self.servers = []
        for name, port in zip(NAMES, ports):
            os.mkdir(os.path.join(folder, name))
            self.servers.append(Process(name, server_command(server or os.path.join(build, "torc-server"), os.path.join(folder, name), port), port, folder))
        command = [os.path.join(build, "torc-proxy"), "--port", str(self.port), "--bind", "127.0.0.1", "--threads", str(threads),
                   "--io-engine", engine, *options]
        for name, port, slots in zip(NAMES, ports, SLOTS):
            command += ["--shard", name, "127.0.0.1:%d" % port, slots]
        self.proxy = Process("proxy", command, self.port, folder)

    def client(self, **more):
        return redis.Redis(port=self.port, socket_timeout=PATIENCE_S, **more)

    def raw(self):
        s = socket.create_connection(("127.0.0.1", self.port))
        s.settimeout(PATIENCE_S)
        return s

    def owner(self, r, key):
        """The server whose slots hold the key."""
        slot = r.execute_command("CLUSTER KEYSLOT", key)
        return self.servers[0 if slot <= 5460 else 1 if slot <= 10922 else 2]

    def end(self):
        failed = []
        for process in [self.proxy] + self.servers:
            if process.process.poll() is None:
                code = process.end()
                if code != 0:
                    failed.append("%s ended with %d" % (process.name, code))
            elif process.process.returncode not in (0, -signal.SIGKILL):
                failed.append("%s had ended with %d" % (process.name, process.process.returncode))
        if failed:
            raise AssertionError("; ".join(failed))
