"""Starts Torc or Redis in one of the forms, on the machines of a private network."""

import contextlib
import pathlib
import shutil
import subprocess
from collections.abc import Sequence
from typing import Any, NamedTuple

import benchlib as b
from addresslib import parent_of, share_priority
from form_kinds import Form
from lib import Connection, ReplyError, Sandbox, wait_until
from lib.file_deployment import FileDeployment, Machine
from lib.local_proxy import LocalProxy
from lib.network import Machine as Namespace
from lib.network import Network
from lib.nodes import Node

# `forms` starts each rewrite itself. Snapshots are off, because a round would have a whole one or none.
OPTIONS = {"appendonly": "yes", "auto-aof-rewrite-percentage": 0, "save": ""}
DOWN_AFTER_MS = 5000  # a full core must not cause a failover; the heartbeats stay the same
HAPROXY_FILE = """global
    maxconn 1000
defaults
    mode tcp
    timeout connect 4s
    timeout client 330s
    timeout server 330s
    timeout check 5s
listen primary
    bind :{port}
    option tcp-check
    tcp-check send INFO\\ replication\\r\\nQUIT\\r\\n
    tcp-check expect string role:master
"""
LOCAL_HOST = "127.0.0.1"  # of the application's machine


class Server(NamedTuple):
    """One of a setup, with a connection that stays open."""
    pid: int
    folder: pathlib.Path
    connection: Connection

    def info(self, section: str) -> dict[str, str]:
        return dict(line.split(":", 1) for line in self.connection.run("INFO", section).decode().splitlines() if ":" in line)


class Setup(NamedTuple):
    """A running form. The load generator connects to `port` on each of `hosts`."""
    title: str
    hosts: tuple[str, ...]
    port: int
    servers: list[Server]  # the primary is first
    others: dict[int, str]  # the role of each further process

    @property
    def roles(self) -> dict[int, str]:
        return {server.pid: "replica" if i else "primary" for i, server in enumerate(self.servers)} | self.others

    @property
    def pids(self) -> list[int]:
        return list(self.roles)


def connect(sandbox: Sandbox, host: str, port: int) -> Connection:
    connection = Connection(host, port)
    sandbox.on_close(connection.close)
    return connection


def wait_for_writes(hosts: Sequence[str], port: int) -> None:
    def takes_writes(host: str) -> bool:
        """HAProxy takes turns among all servers until it has checked them."""
        try:
            for _ in range(3):
                with contextlib.closing(Connection(host, port)) as connection:
                    connection.run("DEL", "probe")
        except (OSError, ReplyError):
            return False
        return True

    wait_until(lambda: all(map(takes_writes, hosts)), f"port {port} takes writes on {', '.join(hosts)}")


def start_servers(sandbox: Sandbox, machines: list[Namespace], program: str) -> tuple[list[Node], list[Server]]:
    words = [word for name, value in OPTIONS.items() for word in ("--" + name, value)]
    primary, *replicas = nodes = [sandbox.server(*words, program=program, machine=machine) for machine in machines]
    for replica in replicas:
        replica.follow(primary)
    return nodes, [Server(node.pid, node.folder, connect(sandbox, node.host, node.port)) for node in nodes]


def start_one_server(sandbox: Sandbox, network: Network, title: str, program: str) -> Setup:
    (node,), servers = start_servers(sandbox, network.add_machines(1), program)
    return Setup(title, (node.host,), node.port, servers, {})


# --- Redis ---

def haproxy_program() -> str:
    if not (path := shutil.which("haproxy") or shutil.which("/usr/sbin/haproxy")):
        raise b.BenchError("HAProxy is not installed; run deps/install applications")
    return path


def start_haproxies(sandbox: Sandbox, nodes: list[Node], prefixes: list[list[str]], port: int) -> list[int]:
    file = sandbox.folder / "haproxy.cfg"
    file.write_text(HAPROXY_FILE.format(port=port) + "".join(f"    server {node.name} {node.address} check inter 1s\n"
                                                             for node in nodes), "ascii")
    return [sandbox.spawn("haproxy", *prefix, haproxy_program(), "-db", "-f", file).pid for prefix in prefixes]


def start_redis(sandbox: Sandbox, network: Network, form: Form) -> Setup:
    title, program = b.TITLES["redis8"], b.binary_of("redis8")
    if form.servers == 1:
        return start_one_server(sandbox, network, title, program)
    machines = network.add_machines(form.servers)
    nodes, servers = start_servers(sandbox, machines, program)
    sentinels = [sandbox.sentinel(program=program, machine=machine, config=[f"sentinel monitor main {nodes[0].host} {nodes[0].port} 2"])
                 for machine in machines]
    wait_until(lambda: all(sentinel.info("sentinel")["master0"].items() >= {"slaves": 2, "sentinels": 3}.items() for sentinel in sentinels),
               "the sentinels know the replicas and each other")
    others = {sentinel.pid: "sentinel" for sentinel in sentinels}
    if not form.proxies:
        return Setup(title, (nodes[0].host,), nodes[0].port, servers, others)
    places = {machine.address: machine.prefix() for machine in machines} if form.proxies == "servers'" else {LOCAL_HOST: []}
    port = sandbox.port()
    others |= dict.fromkeys(start_haproxies(sandbox, nodes, list(places.values()), port), "proxy")
    wait_for_writes(list(places), port)
    return Setup(title, tuple(places), port, servers, others)


# --- Torc ---

class NetworkMachine(Machine):  # type: ignore[misc]
    """A machine of a deployment file that is a network namespace."""

    def __init__(self, deployment: FileDeployment, namespace: Namespace) -> None:
        super().__init__(deployment, namespace.address)
        self.namespace = namespace

    def command(self, *words: Any) -> list[str]:
        return [*self.namespace.prefix(), *super().command(*words)]


def can_attach(build: str) -> bool:
    return b"attach" in subprocess.run([f"{build}/torc-ctl", "--help"], capture_output=True, timeout=60, check=False).stdout


def start_torc(sandbox: Sandbox, network: Network, form: Form, title: str) -> Setup:
    if form.servers == 1:
        return start_one_server(sandbox, network, title, sandbox.program("torc-server"))
    deployment = FileDeployment(sandbox, 0, password=None, shards=1, replicas=2, down_after_milliseconds=DOWN_AFTER_MS,
                                options={**OPTIONS, "protected-mode": "no"})
    deployment.machines += [NetworkMachine(deployment, namespace) for namespace in network.add_machines(form.servers)]
    kinds = ["server", "sentinel", *(["proxy"] if form.proxies == "servers'" else [])]
    deployment.settings["machines"] += [{"host": machine.host, "run": list(kinds)} for machine in deployment.machines]
    deployment.write()
    deployment.up()
    ports, servers, others = deployment.settings["ports"], {}, {}
    for machine in deployment.machines:
        name, pids = f"server-{ports['server']}", machine.pids()
        servers[machine.host] = Server(pids.pop(name), machine.folder / name, connect(sandbox, machine.host, ports["server"]))
        others |= {pid: other.partition("-")[0] for other, pid in pids.items()}
        others[parent_of(servers[machine.host].pid)] = "ctl"
    wait_until(lambda: sum(server.info("replication").get("master_link_status") == "up" for server in servers.values()) == 2,
               "the replicas are in sync")
    hosts = sorted(servers, key=lambda host: servers[host].info("replication")["role"] != "master")
    setup = Setup(title, (hosts[0],), ports["server"], [servers[host] for host in hosts], others)
    if form.proxies == "servers'":
        setup = setup._replace(hosts=tuple(hosts), port=ports["proxy"])
    elif form.proxies:
        local = LocalProxy(deployment)
        local.start()
        setup = setup._replace(hosts=(LOCAL_HOST,), port=local.port, others=others | {local.pid(): "proxy", local.parent.pid: "ctl"})
    wait_for_writes(setup.hosts, setup.port)
    share_priority(setup.pids)
    return setup
