"""What the tests and the benchmark of links between sites share."""
import base64
import random

from .nodes import Server
from .sessions import session


def session_writes(count: int, seed: int = 1) -> list[tuple]:
    """Each stores a new session under a random id, which is the worst case for compression."""
    rng = random.Random(seed)
    return [("SET", b"sess:" + base64.urlsafe_b64encode(rng.randbytes(24)), session(rng), "EX", 1800) for _ in range(count)]


def site_links(primary: Server) -> dict[int, dict]:
    """The primary's links to other sites, by the replica's port."""
    return {link["port"]: link for name, link in primary.info("replication").items() if name.rstrip("0123456789") == "site_link"}


def raw_and_sent(primary: Server) -> tuple[int, int]:
    """The bytes for other sites, before and after compression."""
    state = primary.info("replication")
    return state["site_links_raw_bytes"], state["site_links_sent_bytes"]
