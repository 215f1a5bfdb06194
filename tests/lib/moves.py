"""Slot moves in a deployment: starting them, holding them at a step, and a client that follows them."""
import contextlib
from collections.abc import Iterator

import redis.crc

from .deployment import Deployment
from .nodes import Server
from .resp import Connection, ReplyError
from .wait import wait_until


def slot_of(key: str) -> int:
    return redis.crc.key_slot(key.encode())


def start_move(deployment: Deployment, target: str, slots: str, bandwidth: int = 0) -> None:
    """The sentinels refuse until they have heard from every member, so this asks until they accept."""
    words = ["SENTINEL", "MIGRATE", "START", *(["BANDWIDTH", bandwidth] if bandwidth else []), "MOVE", target, slots]
    errors = []

    def accepted() -> bool:
        try:
            return bool(deployment.sentinel().execute_command(*words))
        except redis.ResponseError as error:
            errors.append(str(error))
            assert len(errors) < 100, errors[-1]
            return False

    wait_until(accepted, "the sentinels accept the plan")


def plan_status(deployment: Deployment) -> dict:
    reply = deployment.sentinel().execute_command("SENTINEL", "MIGRATE", "STATUS")
    return dict(zip(reply[::2], reply[1::2]))


def wait_for_plan(deployment: Deployment, state: str = "done") -> dict:
    """Waits until the plan has ended, which it must in this state. Returns its status."""
    wait_until(lambda: plan_status(deployment)["state"] not in ("none", "running", "cancelling"), "the plan has ended")
    status = plan_status(deployment)
    assert status["state"] == state, status
    return status


def wait_for_move(server: Server, **fields: str) -> None:
    """Waits until the server's INFO has these migration_* fields, such as phase="frozen"."""
    def reached() -> bool:
        info = server.info("cluster")
        return all(info.get("migration_" + name) == value for name, value in fields.items())

    wait_until(reached, "the move on %s has %s" % (server.name, fields))


def wait_for_copy(server: Server) -> None:
    """Waits until the server has sent or received some of a copy."""
    wait_until(lambda: server.info("cluster").get("migration_bytes_done"), server.name + " is copying")


@contextlib.contextmanager
def sentinels_paused(deployment: Deployment, spares_first: bool = False) -> Iterator[None]:
    """A move that has begun runs until the source is frozen and the target is ready, and stays there. After a long pause,
    sentinels close their links unread. So spare one if a server will be unable to repeat its report."""
    paused = deployment.sentinels[int(spares_first):]
    for sentinel in paused:
        sentinel.pause()
    try:
        yield
    finally:
        for sentinel in paused:
            sentinel.resume()


class FollowingClient:
    """A cluster client that keeps using one server until it answers MOVED. It suits keys that all move together."""

    def __init__(self, server: Server) -> None:
        self.connection = server.connect()
        self.db = 0
        self.redirections = 0

    def select(self, db: int) -> None:
        self.db = db
        self.connection.run("SELECT", db)

    def run(self, *words: object) -> object:
        while True:
            try:
                return self.connection.run(*words)
            except ReplyError as error:
                if not str(error).startswith("MOVED"):
                    raise
                host, port = str(error).split()[2].rsplit(":", 1)
            self.redirections += 1
            self.connection.close()
            self.connection = Connection(host, int(port))
            self.select(self.db)
