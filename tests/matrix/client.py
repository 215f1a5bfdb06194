"""Connections through which the matrix writes and reads keys."""
from collections.abc import Sequence

from lib.nodes import Node
from lib.resp import encode, read_or_error

from .row import Command

PIPELINE = 200  # commands
TRIES = 10


class Fault(AssertionError):
    """Torc has done something wrong, as opposed to the test's own setup."""


class Client:
    """One connection, which selects databases as needed. An error reply is a `str`; all other strings are `bytes`."""

    def __init__(self, node: Node, login: Sequence[str] = ()) -> None:
        self.node, self.connection, self.db = node, node.connect(), 0
        if login:
            self.connection.run("AUTH", *login)

    def ask(self, db: int, commands: Sequence[Command]) -> list:
        """Returns the replies, errors included."""
        if db != self.db:
            self.connection.run("SELECT", db)
            self.db = db
        answers = []
        for first in range(0, len(commands), PIPELINE):
            pipeline = commands[first:first + PIPELINE]
            self.connection.socket.sendall(b"".join(map(encode, pipeline)))
            answers += [read_or_error(self.connection) for _ in pipeline]
        return answers

    def run(self, db: int, commands: Sequence[Command]) -> list:
        """Returns the replies, of which none may be an error."""
        answers = self.ask(db, commands)
        for command, reply in zip(commands, answers):
            self.check(command, reply)
        return answers

    def run_atomically(self, db: int, commands: Sequence[Command]) -> list:
        """The same within MULTI and EXEC. Between shards, that may time out without effect on a busy machine."""
        for _ in range(TRIES):
            answers = self.ask(db, [("MULTI",), *commands, ("EXEC",)])[-1]
            if not (isinstance(answers, str) and answers.startswith(("TRYAGAIN", "CLUSTERDOWN"))):
                break
        self.check(("EXEC",), answers)
        return answers

    def write(self, db: int, key: bytes, commands: Sequence[Command]) -> None:
        """Runs commands that change this key."""
        self.run(db, commands)

    def check(self, command: Command, reply: object) -> None:
        if isinstance(reply, str):
            raise Fault("%s refuses %.80r: %s" % (self.node.name, tuple(command[:2]), reply))

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.connection.close()
