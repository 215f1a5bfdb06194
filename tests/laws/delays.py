"""The proxy is one server also if a shard is late. Pausing each shard in turn makes certain what is otherwise a rare race."""
import contextlib
import threading
from collections.abc import Callable, Iterator

from lib import Deployment
from lib.nodes import Node
from matrix.client import Client

from . import forms
from .ledger import Case, Ledger

SUBJECT = "late-shard"
DELAY_S = 0.25
# A proxy that keeps the law waits for the late shard, so only time can end the pause. A known violation gets longer to show.
DELAY_IF_KNOWN_S = 2.0
ORDER = [forms.ANCHORS[shard] for shard in (2, 2, 1, 2, 1, 1, 2, 1, 2, 0, 1, 0)]

Delay = contextlib.AbstractContextManager
Program = Callable[[Client, Delay], object]


@contextlib.contextmanager
def late(server: Node, delay_s: float) -> Iterator[None]:
    timer = threading.Timer(delay_s, server.resume)
    with server.paused():
        timer.start()
        try:
            yield
        finally:
            timer.cancel()


def received(client: Client, delay: Delay, pipelines: list[list]) -> list:
    """The messages of these pipelines, in the order of their arrival. Each pipeline follows the replies to the one before."""
    with contextlib.closing(client.node.connect()) as subscriber:
        for channel in forms.ANCHORS:
            subscriber.run("SUBSCRIBE", channel)
        with delay:
            for pipeline in pipelines:
                client.run(0, pipeline)
        return [int(subscriber.read()[2]) for _ in ORDER]


def publish_to_several_channels(client: Client, delay: Delay) -> object:
    return received(client, delay, [[("PUBLISH", channel, i) for i, channel in enumerate(ORDER)]])


def publish_with_writes(form: str) -> Program:
    """Each request writes a key of the next shard, and all publish to one channel."""
    def request(i: int) -> list:
        command = ("PUBLISH", forms.ANCHORS[0], i)
        if form == "multi":
            return [("MULTI",), ("INCR", ORDER[i]), command, ("EXEC",)]
        return [("EVAL", forms.SCRIPT, 1, ORDER[i], 1, *command)]

    return lambda client, delay: received(client, delay, [request(i) for i in range(len(ORDER))])


def count_times_of_one_command(client: Client, delay: Delay) -> object:
    keys = [anchor + b":series" for anchor in forms.ANCHORS]
    client.run(0, [("DEL", *keys), *(("TS.CREATE", key) for key in keys)])
    with delay:
        return len(set(client.run(0, [("TS.MADD", *(word for key in keys for word in (key, "*", 1)))])[0]))


PROGRAMS: dict[Case, Program] = {
    Case(SUBJECT, "plain", "PUBLISH"): publish_to_several_channels,
    Case(SUBJECT, "multi", "PUBLISH"): publish_with_writes("multi"),
    Case(SUBJECT, "script", "PUBLISH"): publish_with_writes("script"),
    Case(SUBJECT, "plain", "TS.MADD"): count_times_of_one_command,
}


def examine(server: Node, deployment: Deployment, ledger: Ledger) -> None:
    with Client(server) as alone, Client(deployment.proxy) as routed:
        for case, program in PROGRAMS.items():
            expected = program(alone, contextlib.nullcontext())
            program(routed, contextlib.nullcontext())  # opens the connections between the shards
            for shard in deployment.servers:
                found = program(routed, late(shard, DELAY_IF_KNOWN_S if ledger.lists(case) else DELAY_S))
                if found != expected:
                    ledger.add(case, f"{found} through the proxy while {shard.name} is late, but {expected} on one server")
                    break
