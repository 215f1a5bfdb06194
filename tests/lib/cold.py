"""The test mode in which servers send every value to disk at once, and again before each request that names its key."""
from collections.abc import Iterable

from .nodes import Node

ALL_COLD = {"TORC_TEST_ALL_COLD": "1"}  # for a server's environment


def fetched_values(servers: Iterable[Node]) -> int:
    """How many values they have brought back from disk. A test in this mode has proved nothing unless these are many."""
    return sum(server.info("memory").get("disk_fetched_values", 0) for server in servers)
