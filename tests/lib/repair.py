"""What the tests and the benchmark of verification and catch-up share."""
import contextlib
import json
from collections.abc import Iterator

import redis

from .datasets import run_tool
from .nodes import Server
from .sandbox import Sandbox
from .wait import wait_until


def verify(sandbox: Sandbox, primary: Server, *options: object) -> tuple[int, list[dict]]:
    """Runs `torc-ctl verify` for a server without sentinels. Returns its exit code and its events."""
    status, output = run_tool(sandbox, "torc-ctl", "--json", "--server", primary.address, "verify", *options)
    return status, [json.loads(line) for line in output.splitlines() if line.startswith("{")]


def named_keys(events: list[dict]) -> set[tuple[str, int, str]]:
    """The kind, database and name of each key that differs."""
    return {(event["kind"], event["db"], event["key"]) for event in events if event["event"] == "key"}


def wait_until_caught_up(primary: Server, replica: Server, timeout_s: float = 30) -> None:
    """Waits until the replica has all that the primary has now."""
    offset = primary.info("replication")["master_repl_offset"]

    def has_all() -> bool:
        state = replica.info("replication")
        return state["master_link_status"] == "up" and state["slave_repl_offset"] >= offset

    wait_until(has_all, "the replica has caught up", timeout_s, pause_s=0.02)


def alter(replica: Server, *commands: tuple, db: int = 0) -> None:
    """Writes to a replica behind its primary's back."""
    client = replica.client(db=db)
    client.config_set("replica-read-only", "no")
    for command in commands:
        client.execute_command(*command)
    client.config_set("replica-read-only", "yes")


@contextlib.contextmanager
def cut_off(primary: Server, replica: Server) -> Iterator[None]:
    """The replica cannot log in during the block, and the backlog is lost. Both servers need the default user without a password."""
    client: redis.Redis = primary.client()
    replica.client().config_set("masterauth", "wrong")
    client.client_kill_filter(_type="replica")
    wait_until(lambda: replica.info("replication")["master_link_status"] == "down", "the link is down")
    client.config_set("repl-backlog-size", 16384)
    yield
    for _ in range(8):
        client.publish("filler", "x" * 65536)
    replica.client().config_set("masterauth", "")
