"""A hashing pool with copies."""
import contextlib

from .wait import wait_until


class Pool:
    """Three servers behind a proxy with two threads."""

    def __init__(self, sandbox, *options, copies=2, program=None):
        self.sandbox = sandbox
        self.servers = {name: sandbox.server(program=program) for name in "abc"}
        self.lines = [word for name, server in self.servers.items() for word in ("--pool", name, server.address)]
        self.options = ["--threads", 2, "--pool-copies", copies, "--health-check-interval", 50, "--health-check-timeout", 1000,
                        "--pool-retry-timeout", 100, "--request-timeout", 1500, *options]
        self.proxy = sandbox.proxy(*self.lines, *self.options)
        self.c = self.proxy.connect()

    def info(self):
        return self.proxy.info("pool")

    def row(self, name):
        return self.info()["pool%d" % "abc".index(name)]

    def wait_state(self, name, state):
        wait_until(lambda: self.row(name)["state"] == state, "server %s is %s" % (name, state))

    def is_healed(self):
        info = self.info()
        return (info["pool_servers_in"], info["pool_hints"], info["pool_servers_untrusted"]) == (3, 0, 0)

    def wait_healed(self):
        wait_until(self.is_healed, "the pool has healed")

    def on_both_threads(self):
        clients = {}
        while len(clients) < 2:
            c = self.proxy.connect()
            clients[c.run("CLIENT", "ID") % 2] = c
        return list(clients.values())

    def copies(self, *command, db=0):
        """The replies of the servers that have the command's key."""
        found = []
        for server in self.servers.values():
            with contextlib.closing(server.connect()) as c:
                c.run("SELECT", db)
                if c.run("EXISTS", command[1]):
                    found.append(c.run(*command))
        return found

    def homes(self, tag):
        """The servers of a tag, the first one first."""
        key = "{%s}probe" % tag
        self.c.run("SET", key, "")
        names = [name for name, server in self.servers.items() if server.run("SET", key, name, "XX")]
        first = self.c.run("GET", key).decode()
        self.c.run("DEL", key)
        return [self.servers[name] for name in sorted(names, key=lambda name: name != first)]
