"""A group of servers, three sentinels and a proxy that knows nothing but them; and clients that count."""
import os
import subprocess
import sys
import threading
import time

import redis

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "proxy"))
from world import PATIENCE_S, Process, free_ports, wait_until  # noqa: E402

GROUP = "mymaster"


class Deployment:
    connection = redis.Connection  # of the clients that count
    server_options = proxy_options = ()
    process = Process  # how programs are started

    def __init__(self, build, engine, folder, servers=3, server=None):
        """`server`: another program that keeps the data, a Redis."""
        self.build, self.engine, self.folder, self.other = build, engine, folder, server
        ports = free_ports(servers + 4)
        self.ports, self.sentinel_ports, self.port = ports[:servers], ports[servers:-1], ports[-1]
        self.processes = []
        try:
            self.begin()
        except BaseException:
            self.end()
            raise

    def begin(self):
        self.servers = {port: self.start_server(port) for port in self.ports}
        for port in self.ports[1:]:
            self.client(port).replicaof(self.host(self.ports[0]), self.ports[0])
        self.sentinels = {port: self.start_sentinel(port) for port in self.sentinel_ports}
        self.found()
        wait_until(self.is_whole, "the sentinels know each other and all servers")
        self.proxy = self.start("proxy", "torc-proxy", self.port, "--threads", "2", "--sentinels", self.addresses(),
                                *self.proxy_options)
        wait_until(self.takes_writes, "the proxy serves the group")

    def found(self):
        """What it takes to make a deployment of them, beyond their options."""

    def ctl(self, *words, answer=""):
        """(exit code, output) of torc-ctl."""
        done = subprocess.run([os.path.join(self.build, "torc-ctl"), "-s", self.addresses(), *words], input=answer, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=2 * PATIENCE_S, check=False)
        return done.returncode, done.stdout

    def host(self, port):
        """Where the process of this port is."""
        return "127.0.0.1"

    def bound(self, port):
        """Where it listens."""
        return self.host(port)

    def under(self, port):
        """Words before its command."""
        return []

    def client(self, port, **more):
        return redis.Redis(host=self.host(port), port=port, socket_timeout=PATIENCE_S, **more)

    def steady_client(self, port):
        """One that asks again: a primary that became a replica disconnects its clients once."""
        return self.client(port, retry_on_error=[redis.ConnectionError])

    def through_proxy(self, kind=redis.Redis):
        """A client, or a connection, of the proxy."""
        return kind(port=self.port, socket_timeout=PATIENCE_S)

    def start(self, name, program, port, *options):
        folder = os.path.join(self.folder, name)
        os.makedirs(folder, exist_ok=True)
        command = [os.path.join(self.build, program), "--port", str(port), "--bind", self.bound(port)]
        if program != self.other:
            command += ["--io-engine", self.engine]
        if program == "torc-proxy":
            command += ["--sentinels-map", os.path.join(folder, "map")]
        else:
            command += ["--dir", folder]
        process = self.process(name, self.under(port) + command + list(options), port, self.folder, self.host(port))
        self.processes.append(process)
        return process

    def start_server(self, port, name=None):
        options = ["--save", "", "--repl-diskless-sync-delay", "0", "--enable-debug-command", "local",
                   "--protected-mode", "no" if self.under(port) else "yes", *self.server_options]
        return self.start(name or "server-%d" % port, self.other or "torc-server", port, *options)

    def sentinel_options(self, port):
        return ["--sentinel", "monitor", GROUP, self.host(self.ports[0]), str(self.ports[0]), "2"]

    def start_sentinel(self, port):
        return self.start("sentinel-%d" % port, "torc-sentinel", port, *self.sentinel_options(port))

    def addresses(self):
        return ",".join("%s:%d" % (self.host(port), port) for port in self.sentinel_ports)

    # --- what the sentinels say ---

    def sentinel(self):
        """A client of one that runs."""
        port = next(p for p, process in self.sentinels.items() if process.process.poll() is None)
        return self.client(port, decode_responses=True)

    def record(self):
        """{first word: [the rest of each line]}"""
        lines = {}
        for line in (self.sentinel().execute_command("SENTINEL", "RECORD") or "").splitlines():
            word, _, rest = line.partition(" ")
            lines.setdefault(word, []).append(rest.split())
        return lines

    def epoch(self):
        return int(self.record()["group"][0][2])

    def primary(self):
        """The port of the primary, by the record."""
        record = self.record()
        member = record["group"][0][4]
        return next(int(line[2].rsplit(":", 1)[1]) for line in record["member"] if line[1] == member)

    def replicas(self):
        primary = self.primary()
        return [port for port in self.ports if port != primary]

    def members(self):
        return {int(line[2].rsplit(":", 1)[1]): line[3:] for line in self.record().get("member", [])}

    def is_whole(self):
        """Everybody is there, and each replica has all that its primary has."""
        record = self.record()
        if len(record.get("sentinel", [])) != 3 or set(self.members()) != set(self.ports) or any(self.members().values()):
            return False
        primary = self.primary()
        for port in self.ports:
            state = self.steady_client(port).info("replication")
            if port == primary and state["role"] != "master":
                return False
            if port != primary and (state["role"], state.get("master_port"), state.get("master_link_status")) != ("slave", primary, "up"):
                return False
        return True

    # --- what happens to it ---

    def takes_writes(self):
        try:
            return self.through_proxy().set("there", 1)
        except redis.RedisError:
            return False

    def kill(self, port):
        process = (self.servers.get(port) or self.sentinels[port]).process
        process.kill()
        process.wait()

    def come_back(self):
        """Who is dead starts again, and the group is whole."""
        for process in list(self.servers.values()) + list(self.sentinels.values()):
            if process.process.poll() is not None:
                process.start()
        wait_until(self.is_whole, "the group is whole again", 60)

    def hand_over(self):
        """Orders it as soon as the sentinels have seen that a replica has all data."""
        def accepted():
            try:
                return self.sentinel().execute_command("SENTINEL", "FAILOVER", GROUP)
            except redis.ResponseError as e:
                if "NOGOODSLAVE" in str(e) or "INPROG" in str(e):
                    return False
                raise
        wait_until(accepted, "a replica can take over")

    def set_acks(self, count):
        """Until the primary acknowledges nothing that fewer replicas have."""
        def settled():
            line = self.record()["group"][0]
            return "coming" not in line and int(line[line.index("acks") + 1]) == count

        self.sentinel().execute_command("SENTINEL", "ACKS", GROUP, str(count))
        wait_until(settled, "so many replicas acknowledge")

    def replaced(self, old):
        wait_until(lambda: self.primary() != old, "another server is primary")
        wait_until(self.takes_writes, "writes go on")

    def end(self):
        for process in reversed(self.processes):
            if process.process.poll() is None:
                process.end()


class Events:
    """`with Events(deployment) as events:` listens to all sentinels that run, or to those named."""

    def __init__(self, deployment, ports=None):
        ports = ports or [port for port, process in deployment.sentinels.items() if process.process.poll() is None]
        self.listeners = [deployment.client(port, decode_responses=True).pubsub() for port in ports]
        self.heard = []  # (name, text)

    def __enter__(self):
        for listener in self.listeners:
            listener.psubscribe("*")
            listener.get_message(timeout=PATIENCE_S)
        return self

    def wait_for(self, name, text=""):
        """Until one was heard whose text begins so."""
        def came():
            for listener in self.listeners:
                self.heard += [(m["channel"], m["data"]) for m in iter(listener.get_message, None)]
            return any(n == name and t.startswith(text) for n, t in self.heard)
        wait_until(came, "a sentinel says %s %s" % (name, text))

    def __exit__(self, *what):
        for listener in self.listeners:
            listener.close()


class Counter(threading.Thread):
    """Counts up a key of its own through the proxy, over one connection as long as that lives."""

    def __init__(self, deployment, key):
        super().__init__(daemon=True)
        self.deployment, self.key, self.stops = deployment, key, False
        self.counted, self.unsure, self.wrong, self.errors, self.gap_s = 0, 0, [], [], 0.0

    def run(self):
        connection, last_s = None, time.monotonic()
        while not self.stops:
            try:
                if connection is None:
                    connection = self.deployment.through_proxy(self.deployment.connection)
                    connection.connect()
                connection.send_command("INCR", self.key)
                value = connection.read_response()
                if not self.counted + 1 <= value <= self.counted + 1 + self.unsure:
                    self.wrong.append((value, self.counted))
                self.unsure -= max(0, value - self.counted - 1)
                self.counted = value
                self.gap_s = max(self.gap_s, time.monotonic() - last_s)
                last_s = time.monotonic()
            except redis.ResponseError as e:
                self.errors.append(str(e))
                self.unsure += 1
                time.sleep(0.001)
            except (redis.ConnectionError, redis.TimeoutError) as e:
                self.errors.append("disconnected: %s" % e)
                self.unsure += 1
                connection = None


class Counters:
    """`with Counters(deployment) as all:` … Afterwards `all.lost` names keys that lack something acknowledged."""

    def __init__(self, deployment, count=8):
        self.deployment = deployment
        deployment.through_proxy().flushall()
        self.threads = [Counter(deployment, "count:%d" % i) for i in range(count)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        self.go_on()
        return self

    def go_on(self):
        """All of them count further."""
        before = [t.counted for t in self.threads]
        wait_until(lambda: all(t.counted > b + 20 for t, b in zip(self.threads, before)), "all clients count on")

    def __exit__(self, *what):
        for thread in self.threads:
            thread.stops = True
            thread.join(PATIENCE_S * 2)
        client = self.deployment.through_proxy()
        wait_until(self.deployment.takes_writes, "the group takes writes")
        there = {t.key: int(client.get(t.key) or 0) for t in self.threads}
        self.errors = sorted({e for t in self.threads for e in t.errors})
        self.wrong = [w for t in self.threads for w in t.wrong]
        self.lost = {t.key: (there[t.key], t.counted) for t in self.threads if there[t.key] < t.counted}
        self.exact = all(there[t.key] == t.counted for t in self.threads)
        self.gap_s = max(t.gap_s for t in self.threads)
