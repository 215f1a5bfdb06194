"""Servers whose reads are spread over replicas or copies, and their proxies."""
from .nodes import Proxy, Server
from .sandbox import Sandbox


def replica_of(sandbox: Sandbox, primary: Server, *options: object, **settings: object) -> Server:
    replica = sandbox.server(*options, **settings)
    replica.follow(primary)
    return replica


def shard_proxy(sandbox: Sandbox, primary: Server, replicas: list[Server], *options: object) -> Proxy:
    lines = [word for replica in replicas for word in ("--replica", "one", replica.address)]
    return sandbox.proxy("--shard", "one", primary.address, "0-16383", *lines, *options)


def pool_proxy(sandbox: Sandbox, servers: list[Server], *options: object) -> Proxy:
    """Each server has a copy of every key."""
    lines = [word for i, server in enumerate(servers) for word in ("--pool", "server%d" % i, server.address)]
    return sandbox.proxy(*lines, "--pool-copies", len(servers), *options)


def calls(server: Server, command: str) -> int:
    return server.info("commandstats").get("cmdstat_" + command, {"calls": 0})["calls"]
