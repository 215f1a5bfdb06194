"""A deployment whose proxy must behave as one Redis, whatever the number of its shards."""
from collections.abc import Sequence

from .deployment import Deployment
from .sandbox import Sandbox
from .scaling import CLUSTER_MODE

COUNTER = "transactions_across_shards"  # in the proxy's INFO


def start_shards(sandbox: Sandbox, count: int, server_options: Sequence[str] = (), proxy_options: Sequence[str] = (),
                 env: dict[str, str] | None = None) -> Deployment:
    """Shards of one server each, in cluster mode and without keys."""
    groups = {"shard%d" % i: 1 for i in range(count)}
    deployment = Deployment(sandbox, groups, use_ctl=True, tolerant=True, server_options=[*CLUSTER_MODE, *server_options],
                            proxy_options=proxy_options, env=env).start(replicate=False)
    deployment.proxy.client().flushall()
    return deployment


def transactions_across(deployment: Deployment) -> int:
    """How many transactions across shards the proxy has counted."""
    return int(deployment.proxy.info("everything").get(COUNTER, 0))


def assert_shards_were_crossed(deployment: Deployment) -> None:
    """A test whose keys all met on one of several shards has proved nothing."""
    assert len(deployment.groups) == 1 or transactions_across(deployment) > 0, "the proxy counted no transaction across shards"
