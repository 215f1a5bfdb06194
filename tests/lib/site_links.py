"""What the tests and the benchmark of links between sites share."""
import base64
import math
import random

from .deployment import Deployment
from .nodes import Server
from .sessions import session
from .wait import TIMEOUT_S, wait_until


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


def wait_for_round_trips(deployment: Deployment, round_trip_ms: int, at_most_ms: float = math.inf) -> None:
    """Between three sites. Load lengthens a measurement, and a sentinel lowers the recorded value only once a minute."""
    def are_measured() -> bool:
        found = [int(line.split()[3]) for line in deployment.record().text.splitlines() if line.startswith("round-trip ")]
        return len(found) == 3 and all(0.75 * round_trip_ms <= ms <= at_most_ms for ms in found)

    wait_until(are_measured, "the record has the round trips", 3 * TIMEOUT_S)
