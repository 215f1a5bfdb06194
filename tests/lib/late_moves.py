"""Slot moves behind a proxy that are slow enough to act in, and of which one process learns last."""
import contextlib
from collections.abc import Callable, Iterator

from .deployment import Deployment
from .moves import sentinels_paused, start_move, wait_for_copy, wait_for_move, wait_for_plan
from .nodes import Server
from .proxy_clients import SLOTS, TAGS, key, pipeline
from .wait import wait_until

BANDWIDTH = 400_000
LATE = ["source", "target", "proxy"]


def add_ballast(deployment: Deployment) -> None:
    """With BANDWIDTH, a copy then takes about a second."""
    c = deployment.proxy.connect()
    c.run("SELECT", 9)
    pipeline(c, [("SET", key("ballast", i), "%d" % i * 30_000) for i in range(len(TAGS))])


def own_slots(server: Server) -> int:
    return int(server.connect().info("cluster_my_slots"))


@contextlib.contextmanager
def late(deployment: Deployment, which: str, source_name: str = "one", target_name: str = "two",
         in_freeze: Callable[[], None] = lambda: None) -> Iterator[None]:
    """Moves the slots. In the body the move is committed, but the source, the target or the proxy does not know it."""
    source, target, proxy = deployment.primary(source_name), deployment.primary(target_name), deployment.proxy
    start_move(deployment, target_name, SLOTS, BANDWIDTH)
    wait_for_copy(target)
    stopped, informed = {"source": (source, target), "target": (target, source), "proxy": (proxy, source)}[which]
    before = own_slots(informed)
    with sentinels_paused(deployment):
        wait_for_move(source, phase="frozen")
        wait_for_move(target, phase="ready")
        in_freeze()
        stopped.pause()
    try:
        wait_until(lambda: own_slots(informed) != before, "the move is committed")
        yield
    finally:
        stopped.resume()
    wait_for_plan(deployment)


def wait_until_blocked(server: Server, count: int) -> None:
    wait_until(lambda: server.info("clients")["blocked_clients"] == count, "%d clients are blocked" % count)
