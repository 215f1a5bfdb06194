"""Shards that join and leave a deployment."""
import json
from collections.abc import Sequence

from .deployment import Deployment
from .nodes import Server
from .sandbox import Sandbox

# On a busy machine a replica may need more than the default second to acknowledge a write.
CLUSTER_MODE = ("--cluster-enabled", "yes", "--min-replicas-ack-timeout", "10000")


def start_cluster(sandbox: Sandbox, names: Sequence[str] = ("one", "two", "three"), members: int = 1, **settings: object) -> Deployment:
    settings = {"tolerant": True, **settings}
    return Deployment(sandbox, dict.fromkeys(names, members), use_ctl=True, server_options=CLUSTER_MODE, **settings).start(replicate=False)


def new_shard(deployment: Deployment, name: str, members: int = 1, options: tuple[str, ...] = (), **settings: object) -> str:
    """Starts the servers of a further group, and returns the argument of `torc-ctl add-shard`."""
    deployment.groups[name] = [deployment.sandbox.server(*CLUSTER_MODE, *options, **settings) for _ in range(members)]
    return name + "=" + ",".join(server.address for server in deployment.groups[name])


def fill(deployment: Deployment, count: int, value_bytes: int = 20) -> dict[bytes, bytes]:
    """Writes that many keys through the proxy, and returns them."""
    data = {b"key:%d" % i: (b"%d" % i).rjust(value_bytes) for i in range(count)}
    deployment.proxy.client().mset(data)
    return data


def assert_holds(deployment: Deployment, data: dict[bytes, bytes]) -> None:
    assert dict(zip(data, deployment.proxy.client().mget(list(data)))) == data


def slot_ranges(deployment: Deployment) -> dict[str, list[range]]:
    def parse(ranges: str) -> list[range]:
        bounds = [piece.split("-") for piece in ranges.split(",")]
        return [range(int(piece[0]), int(piece[-1]) + 1) for piece in bounds]

    return {name: parse(ranges) for name, ranges in deployment.record().slots.items()}


def slot_counts(deployment: Deployment) -> dict[str, int]:
    return {name: sum(map(len, ranges)) for name, ranges in slot_ranges(deployment).items()}


def group_of(deployment: Deployment, key: str) -> str:
    """The group that has the key's slot, by the sentinels' record."""
    slot = deployment.proxy.client().execute_command("CLUSTER KEYSLOT", key)
    return next(name for name, ranges in slot_ranges(deployment).items() if any(slot in piece for piece in ranges))


def stored_keys(server: Server) -> int:
    """Including the keys of slots that it does not own."""
    return server.retrying_client().dbsize() + server.info("cluster")["cluster_kept_keys"]


def events(output: str) -> list[dict]:
    """The objects that `torc-ctl --json` has printed between its sentences."""
    return [json.loads(line) for line in output.splitlines() if line.startswith("{")]
