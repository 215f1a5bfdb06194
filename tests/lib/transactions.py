"""Transactions across shards: keys on a given shard, and a look at what the servers hold for them."""
import itertools
from collections.abc import Sequence

from .deployment import Deployment
from .moves import slot_of
from .nodes import Proxy, Server
from .resp import Connection, ReplyError
from .wait import wait_until


def key_on(deployment: Deployment, group: str, prefix: str = "key") -> str:
    """The first key "<prefix>:<number>" that belongs to the group now."""
    bounds = [piece.split("-") for piece in deployment.record().slots[group].split(",")]
    keys = ("%s:%d" % (prefix, i) for i in itertools.count())
    return next(key for key in keys if any(int(piece[0]) <= slot_of(key) <= int(piece[-1]) for piece in bounds))


def send_multi(connection: Connection, commands: Sequence[Sequence[object]]) -> None:
    """Queues the commands and sends EXEC, whose reply is left to be read."""
    for words in (["MULTI"], *commands):
        connection.send(*words)
    errors = []
    for _ in range(len(commands) + 1):
        try:
            connection.read()
        except ReplyError as error:
            errors.append(error)
    if errors:
        connection.run("DISCARD")
        raise errors[0]
    connection.send("EXEC")


def multi(connection: Connection, *commands: Sequence[object]) -> list | None:
    send_multi(connection, commands)
    return connection.read()


def block(proxy: Proxy, *command: object) -> Connection:
    """Returns a new client whose command has found its keys of several shards empty, and waits."""
    before = proxy.info("transactions")["transactions_blocked"]
    client = proxy.connect()
    client.send(*command)
    wait_until(lambda: proxy.info("transactions")["transactions_blocked"] > before, "the client waits")
    return client


def count(server: Server, field: str) -> int:
    """A number of the server's INFO, such as transaction_locks."""
    return server.info("cluster")[field]


def wait_until_settled(deployment: Deployment) -> None:
    """Waits until no running server, primary or replica, has a lock or a commit record."""
    def settled() -> bool:
        return not any(count(server, "transaction_locks") or count(server, "transaction_commit_records")
                       for server in deployment.servers if server.is_running())

    wait_until(settled, "no lock or commit record is left")
