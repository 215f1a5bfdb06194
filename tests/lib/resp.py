"""A minimal RESP2 client, for tests that need replies exactly as they are sent: redis-py converts them, and reconnects."""
import contextlib
import socket

from .wait import TIMEOUT_S


class ReplyError(Exception):
    """An error reply, with its full text."""


class Connection:
    """One connection. Strings are returned as bytes."""

    def __init__(self, host, port, timeout_s=TIMEOUT_S):
        self.socket = socket.create_connection((host, port), timeout_s)
        self.file = self.socket.makefile("rb")

    def send(self, *words):
        words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
        self.socket.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))

    def read(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the connection was closed")
        kind, rest = line[:1], line[1:-2]
        if kind == b"+":
            return rest
        if kind == b"-":
            raise ReplyError(rest.decode(errors="replace"))
        if kind == b":":
            return int(rest)
        if kind not in b"$*":
            raise ConnectionError("not a RESP2 reply: %r" % line)
        if rest == b"-1":
            return None
        return self.file.read(int(rest) + 2)[:-2] if kind == b"$" else [self.read() for _ in range(int(rest))]

    def run(self, *words):
        self.send(*words)
        return self.read()

    def info(self, name):
        """One field of INFO, as text. None if there is no such field."""
        lines = self.run("INFO", "everything").decode(errors="replace").splitlines()
        return next((line.split(":", 1)[1] for line in lines if line.startswith(name + ":")), None)

    def close(self):
        """Also wakes a thread that is blocked in read()."""
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.file.close()
        self.socket.close()


def read_or_error(connection: Connection) -> object:
    """Reads one reply. An error becomes its text."""
    try:
        return connection.read()
    except ReplyError as error:
        return str(error)


def replies(connection: Connection, commands: list) -> list:
    """Sends them as one pipeline. An error becomes its text."""
    for command in commands:
        connection.send(*command)
    return [read_or_error(connection) for _ in commands]
