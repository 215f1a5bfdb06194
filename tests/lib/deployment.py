"""A whole deployment: groups of servers, sentinels, and a proxy that is told only the sentinels' addresses."""
import collections
import contextlib
import os
import subprocess

import redis

from .record import Record
from .wait import TIMEOUT_S, succeeds, wait_until

GROUP = "mymaster"
CtlResult = collections.namedtuple("CtlResult", "status output")


class Deployment:
    """The constructor creates the nodes, and start() runs them, so a test can adjust single nodes in between.

    groups         name -> number of servers; the first server of each group is its first primary
    use_ctl        False: sentinels get `sentinel monitor` options. True: they start empty, and `torc-ctl create` sets them up
    tolerant       for a busy machine: a stall of a few seconds causes neither a failover nor a timeout in the proxy
    automatic_moves turns them on, also without `torc-ctl create` or in a sandbox with fixed slots
    server_program such as redis-server
    tls            Certificates; no port speaks clear text
    machines       machine i runs the i-th server of each group, and the i-th sentinel
    env            environment variables of all nodes and of torc-ctl

    Methods that concern one group take its name, which is GROUP by default."""

    def __init__(self, sandbox, groups=None, *, sentinels=3, use_ctl=False, tolerant=False, server_program=None, server_options=(),
                 sentinel_options=(), proxy_options=(), server_password=None, sentinel_password=None, tls=None, machines=None,
                 env=None, automatic_moves=False):
        self.sandbox, self.use_ctl, self.tolerant, self.tls, self.env = sandbox, use_ctl, tolerant, tls, dict(env or {})
        self.server_password, self.sentinel_password = server_password, sentinel_password
        self.automatic_moves = automatic_moves
        if sandbox.has_save_points:
            sandbox.save_options = []  # also for the servers that join later
        self.ctl_program, self.ctl_machine = sandbox.program("torc-ctl"), None
        server_options, proxy_options = list(server_options), list(proxy_options)
        if server_password:
            server_options += ["--masterauth", server_password]
            proxy_options += ["--server-password", server_password]
        if sentinel_password:
            server_options += ["--sentinel-password", sentinel_password]
            proxy_options += ["--sentinel-password", sentinel_password]
        if tolerant:
            proxy_options += ["--request-timeout", int(1000 * TIMEOUT_S)]

        def settings(i):
            return {"start": False, "tls": tls, "env": env, "machine": machines[i] if machines else None}

        self.groups = {name: [sandbox.server(*server_options, program=server_program, password=server_password, **settings(i))
                              for i in range(count)] for name, count in (groups or {GROUP: 3}).items()}
        self.sentinels = [sandbox.sentinel(*sentinel_options, password=sentinel_password, **settings(i)) for i in range(sentinels)]
        self.proxy = sandbox.proxy("--threads", 2, *proxy_options, start=False, tls=tls, env=env)

    @property
    def servers(self):
        return [server for servers in self.groups.values() for server in servers]

    # --- starting ---

    def start(self, replicate=True, info_period_ms=None):
        """Returns when the proxy accepts writes. With replicate=False, `torc-ctl create` has to set up the replication.
        info_period_ms makes the sentinels poll INFO more often than usual."""
        for first, *others in self.groups.values():
            first.start()
            for server in others:
                server.start()
                if replicate:
                    server.client().replicaof(first.host, first.port)
        for sentinel in self.sentinels:
            sentinel.options[:0] = [] if self.use_ctl else self.monitor_options()
            sentinel.start()
            if info_period_ms:
                sentinel.run("SENTINEL", "DEBUG", "INFO-PERIOD", info_period_ms)
        if self.use_ctl:
            self.create_groups()
        self.wait_until_healthy()
        if self.automatic_moves and not self.use_ctl:
            self.order("colocate", "on")
        if self.tolerant:
            for group in self.groups:
                self.set_down_after(10000, group)
        wait_until(self.is_bootstrapped, "the sentinels have finished the bootstrap")
        self.with_sentinels(self.proxy).start()
        wait_until(self.takes_shared_changes, "the servers take changes of users and options")
        self.wait_for_writes()
        return self

    def with_sentinels(self, proxy):
        proxy.options += ["--sentinels", self.sentinel_addresses(), "--sentinels-map", proxy.folder / "map"]
        return proxy

    def start_proxy(self, proxy):
        return self.with_sentinels(proxy).start().wait_for_map()

    def monitor_options(self):
        words = []
        for name, (first, *_) in self.groups.items():
            words += ["--sentinel", "monitor", name, first.host, first.port, len(self.sentinels) // 2 + 1]
            if self.server_password:
                words += ["--sentinel", "auth-pass", name, self.server_password]
        return words

    def create_groups(self):
        """Runs `torc-ctl create`, which takes the first address of each group as its primary."""
        plan = []
        for name, servers in self.groups.items():
            primary_first = sorted(servers, key=lambda server: server.info("replication")["role"] != "master")
            plan.append(name + "=" + ",".join(server.address for server in primary_first))
        self.order(*(["--server-password", self.server_password] if self.server_password else []), "create", *plan)
        if self.sandbox.has_fixed_slots and not self.automatic_moves:
            with contextlib.suppress(redis.ResponseError):  # an older release has none
                self.sentinel().execute_command("SENTINEL", "COLOCATE", "OFF")

    def sentinel_addresses(self):
        return ",".join(sentinel.address for sentinel in self.sentinels)

    # --- torc-ctl ---

    def ctl(self, *words, answer=""):
        """Runs torc-ctl with `answer` as its input. The output includes stderr."""
        command = [self.ctl_program, "-s", self.sentinel_addresses(), *(self.tls.cli_options() if self.tls else []),
                   *(["-a", self.sentinel_password] if self.sentinel_password else []), *map(str, words)]
        command[:0] = self.ctl_machine.prefix() if self.ctl_machine else []
        done = subprocess.run(command, input=answer, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env={**os.environ, **self.env}, timeout=2 * TIMEOUT_S, check=False)
        return CtlResult(done.returncode, done.stdout)

    def order(self, *words):
        """Runs `torc-ctl --yes`, which must succeed, and returns its output."""
        status, output = self.ctl("--yes", *words)
        assert status == 0, output
        return output

    def wait_until_check_passes(self):
        wait_until(lambda: all(self.ctl("-s", sentinel.address, "check").status == 0 for sentinel in self.sentinels),
                   "`torc-ctl check` finds no problem at any sentinel")

    # --- what the sentinels say ---

    def sentinel(self):
        """A client of a running sentinel. On a network that can be cut, it is one that reaches a majority."""
        def usable():
            return next((s for s in self.sentinels if s.is_running() and (not s.machine or has_majority(s))), None)

        return wait_until(usable, "a sentinel is usable").client(decode_responses=True)

    def record(self):
        return Record(self.sentinel().execute_command("SENTINEL", "RECORD"))

    def epoch(self, group=GROUP):
        return self.record().groups[group].epoch

    def primary(self, group=GROUP):
        """The server that the record names as primary."""
        port = self.record().primary_port(group)
        return next(server for server in self.groups[group] if server.port == port)

    def replicas(self, group=GROUP):
        primary = self.primary(group)
        return [server for server in self.groups[group] if server is not primary]

    def is_healthy(self):
        """The record has all sentinels and servers, and every server has the role that the record gives it."""
        record = self.record()
        sentinels = len(record.sentinels) + len(record.standby_sentinels)
        if sentinels != len(self.sentinels) or record.member_ports() != {server.port for server in self.servers}:
            return False
        if any(member.flags for member in record.members) or "first-replica-version" in record.text:
            return False
        for name, servers in self.groups.items():
            primary = next(server for server in servers if server.port == record.primary_port(name))
            if primary.info("replication")["role"] != "master" or not all(s is primary or s.follows(primary) for s in servers):
                return False
        return True

    def is_bootstrapped(self):
        """All sentinels have the same record, with the run id of every Torc primary. That id is recorded last."""
        records = [Record(sentinel.run("SENTINEL", "RECORD")) for sentinel in self.sentinels]
        return (len({record.text for record in records}) == 1 and self.is_healthy() and
                all(records[0].groups[name].run_id or not servers[0].is_torc for name, servers in self.groups.items()))

    def takes_shared_changes(self):
        """A server refuses GUARD SYNC until it is a member, and shared changes until a sentinel has repeated that command."""
        def awaits_sync(server):
            syncs = server.info("commandstats").get("cmdstat_guard|sync")
            return syncs and syncs["calls"] == syncs["failed_calls"] and "errorstat_TRYAGAIN" in server.info("errorstats")
        return not any(map(awaits_sync, self.servers))

    def accepts_writes(self):
        client = self.proxy.client()
        accepts = succeeds(client.set, "probe", 1)
        client.connection_pool.disconnect()  # after an error, only the garbage collector would close it
        return accepts

    # --- waiting ---

    def wait_until_healthy(self):
        wait_until(self.is_healthy, "the deployment is healthy")

    def wait_for_writes(self):
        wait_until(self.accepts_writes, "the proxy accepts writes")

    def wait_until_rebuilt(self):
        wait_until(lambda: all(Record(sentinel.run("SENTINEL", "RECORD")).generation for sentinel in self.sentinels),
                   "all sentinels have the rebuilt record")
        self.wait_until_healthy()
        self.wait_for_writes()

    def wait_for_failover(self, old_primary):
        """Waits until another server of its group is primary and the proxy accepts writes. Returns the new primary."""
        group = next(name for name, servers in self.groups.items() if old_primary in servers)
        wait_until(lambda: self.primary(group) is not old_primary, old_primary.name + " is replaced")
        self.wait_for_writes()
        return self.primary(group)

    # --- changes ---

    def recover(self):
        """Starts every server and sentinel that is down, and waits until the deployment is healthy."""
        for node in self.servers + self.sentinels:
            if not node.is_running():
                node.start()
        self.wait_until_healthy()

    def empty_sentinels(self, sentinels=None):
        """Kills these sentinels, or all, and then starts them with empty folders."""
        for sentinel in sentinels or self.sentinels:
            sentinel.kill()
        for sentinel in sentinels or self.sentinels:
            sentinel.wipe()
            sentinel.start()

    def request_handover(self, group=GROUP):
        """Sends SENTINEL FAILOVER, as soon as the sentinels know a replica that can take over, and of no long operation."""
        def accepted():
            try:
                return self.sentinel().execute_command("SENTINEL", "FAILOVER", group)
            except redis.ResponseError as error:
                if any(code in str(error) for code in ("NOGOODSLAVE", "INPROG", "CONFLICT")):
                    return False
                raise

        wait_until(accepted, "a replica can take over")

    def hand_over(self, group=GROUP):
        """A planned handover, which must succeed. Returns the new primary."""
        old, epoch = self.primary(group), self.epoch(group)
        self.request_handover(group)
        wait_until(lambda: self.epoch(group) > epoch, "the handover has ended")
        assert self.primary(group) is not old, "the handover was aborted"
        return self.wait_for_failover(old)

    def set_acks(self, count, group=GROUP):
        """Returns when the primary acknowledges only writes that `count` replicas have."""
        def in_force():
            state = self.record().groups[group]
            return state.acks == count and not state.acks_are_changing

        self.sentinel().execute_command("SENTINEL", "ACKS", group, count)
        wait_until(in_force, "writes need %d acknowledgements" % count)

    def set_down_after(self, milliseconds, group=GROUP):
        """Returns when every sentinel uses this down-after-milliseconds."""
        self.sentinel().execute_command("SENTINEL", "SET", group, "down-after-milliseconds", milliseconds)
        wait_until(lambda: all(Record(s.run("SENTINEL", "RECORD")).settings[group].get("down-after-milliseconds") == str(milliseconds)
                               for s in self.sentinels), "all sentinels have the setting")


def has_majority(sentinel):
    try:
        return sentinel.client(socket_timeout=0.5).info("sentinel").get("sentinel_majority") == "ok"
    except redis.RedisError:
        return False
