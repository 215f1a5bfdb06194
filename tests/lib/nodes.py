"""Processes that listen on a port and speak RESP: servers, sentinels and proxies."""
import os
import shutil
import socket

import redis
import redis.backoff
import redis.retry

from .peers import module_options
from .process import Process
from .resp import Connection
from .wait import TIMEOUT_S, wait_until

TRANSPORT_OPTIONS = {"shm": [], "tcp": ["--shared-memory", "no"]}[os.environ.get("TORC_TEST_TRANSPORT", "shm")]


class Node(Process):
    """A node is created stopped. Its command line is built at each start, so a test can change `options`, `port` or `host`
    before a restart. It keeps its folder.

    password  is required of clients, and client() sends it
    tls       Certificates: the port speaks only TLS, and so do the node's connections to other nodes
    machine   a machine of a Network, on which it runs"""

    def __init__(self, sandbox, name, program, options=(), *, port=None, host="127.0.0.1", password=None, tls=None, machine=None,
                 env=None):
        super().__init__(name, sandbox.folder / (name + ".log"), env=env)
        self.program, self.options, self.engine = str(program), list(options), sandbox.engine
        self.port, self.local_host = port or sandbox.port(), host
        self.password, self.tls, self.machine = password, tls, machine
        self.folder, self.build = sandbox.folder / name, str(sandbox.build)
        self.folder.mkdir()

    @property
    def host(self):
        return self.machine.address if self.machine else self.local_host

    @host.setter
    def host(self, host):
        self.local_host = host

    @property
    def address(self):
        return "%s:%d" % (self.host, self.port)

    @property
    def is_torc(self):
        return os.path.basename(self.program).startswith("torc-")

    def leading_arguments(self):
        """What this kind of node needs directly after the program's name."""
        return []

    def command(self):
        words = [*(self.machine.prefix() if self.machine else []), self.program, *self.leading_arguments()]
        words += ["--bind", "*" if self.machine else self.host]
        words += ["--port", 0, "--tls-port", self.port, *self.tls.node_options()] if self.tls else ["--port", self.port]
        if self.is_torc:
            words += ["--io-engine", self.engine]
        if self.password:
            words += ["--requirepass", self.password]
        return words + self.options

    def start(self, **popen_options):
        """Returns when the node answers PING."""
        super().start(**{"cwd": self.folder, **popen_options})
        wait_until(self.answers, "%s answers at %s" % (self.name, self.address))
        return self

    def start_listening(self):
        """Starts a node that will not answer yet, and returns when it accepts connections."""
        super().start(cwd=self.folder)
        wait_until(self.is_listening, "%s listens at %s" % (self.name, self.address))
        return self

    def assert_running(self):
        assert self.is_running(), "%s exited with status %d:\n%s" % (self.name, self.popen.returncode, self.log_tail(10))

    def answers(self):
        self.assert_running()
        try:
            return self.client(socket_timeout=5).ping()
        except redis.AuthenticationError:
            return True
        except redis.RedisError as error:
            return "its sentinels" in str(error) or "reaches no primary" in str(error)  # it runs, and waits for the others

    def is_listening(self):
        self.assert_running()
        with socket.socket() as probe:
            return probe.connect_ex((self.host, self.port)) == 0

    def wipe(self):
        """Empties its folder, like a new disk."""
        assert not self.is_running(), self.name + " is running"
        for path in self.folder.iterdir():
            if path.is_dir():
                shutil.rmtree(path)
            else:
                path.unlink()

    def client(self, **options):
        """A new redis-py client. The options are those of redis.Redis."""
        defaults = {"host": self.host, "port": self.port, "password": self.password, "socket_timeout": TIMEOUT_S}
        return redis.Redis(**{**defaults, **(self.tls.client_options() if self.tls else {}), **options})

    def retrying_client(self, **options):
        """A client that repeats a command after a disconnect. A server disconnects its clients when its role changes."""
        retry = redis.retry.Retry(redis.backoff.NoBackoff(), 5)
        return self.client(retry=retry, retry_on_error=[redis.ConnectionError], **options)

    def run(self, *words):
        """Runs one command through redis-py on a new connection. Strings are returned as text."""
        return self.client(decode_responses=True).execute_command(*words)

    def info(self, section):
        return self.retrying_client().info(section)

    def connect(self):
        """A new connection of the minimal RESP client. It does not speak TLS."""
        connection = Connection(self.host, self.port)
        if self.password:
            connection.run("AUTH", self.password)
        return connection


class Server(Node):
    """torc-server or redis-server. It starts a full sync without delay."""

    def __init__(self, sandbox, *arguments, **settings):
        super().__init__(sandbox, *arguments, **settings)
        self.save_options = sandbox.save_options

    def leading_arguments(self):
        return ["--dir", self.folder, *self.save_options, "--repl-diskless-sync-delay", 0, "--enable-debug-command", "local",
                "--protected-mode", "no" if self.machine else "yes", *(["--tls-replication", "yes"] if self.tls else []),
                *module_options(self.program)]

    def follows(self, primary):
        """Whether it is a replica of `primary`, and its link is up."""
        state = self.info("replication")
        return (state["role"], state.get("master_port"), state.get("master_link_status")) == ("slave", primary.port, "up")

    def follow(self, primary):
        """Makes it a replica, and waits until its link is up."""
        self.client().replicaof(primary.host, primary.port)
        wait_until(lambda: self.follows(primary), "%s follows %s" % (self.name, primary.name))


class Sentinel(Node):
    """torc-sentinel, or redis-server in sentinel mode. `config` has the lines of a configuration file, which the sentinel
    rewrites. Redis cannot start without one."""

    def __init__(self, *arguments, config=None, **settings):
        super().__init__(*arguments, **settings)
        self.config_path = self.folder / "sentinel.conf"
        if config is not None:
            self.config_path.write_text("".join(line + "\n" for line in config))

    def leading_arguments(self):
        return [*([self.config_path] if self.config_path.exists() else []), *([] if self.is_torc else ["--sentinel"]),
                "--dir", self.folder, *(["--tls-replication", "yes"] if self.tls else [])]


class Proxy(Node):
    """torc-proxy."""

    def leading_arguments(self):
        transport = TRANSPORT_OPTIONS if os.path.dirname(self.program) == self.build else []  # earlier releases lack the option
        return transport + (["--server-tls", "yes", "--sentinel-tls", "yes"] if self.tls else [])

    def wait_for_map(self):
        """Without a map file, a proxy answers before its sentinels have named the shards. In its first seconds, it even says PONG."""
        wait_until(lambda: self.info("shards")["proxy_shards"], "%s has its map" % self.name)
        return self
