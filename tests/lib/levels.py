"""Feature levels, for servers that have the type `tally` of debug builds."""
from collections.abc import Iterator
import contextlib

import pytest
import redis

from .nodes import Node, Server
from .wait import wait_until


def add(node: Node, key: str = "tally") -> object:
    """A write of the test level."""
    return node.run("TALLY.ADD", key, 0, 1)


@contextlib.contextmanager
def refused(*named: str) -> Iterator[None]:
    """Expects the error UPGRADE, which must name these things."""
    with pytest.raises(redis.ResponseError) as error:
        yield
    assert all(word in str(error.value) for word in ("UPGRADE ", *named)), str(error.value)


def is_held_down(server: Server) -> bool:
    state = server.info("replication")
    return state["feature_level_usable"] < state["feature_level"]


def wait_until_usable(server: Server) -> None:
    wait_until(lambda: not is_held_down(server), "%s may use its own feature level" % server.name)
