"""The RESP client for tests and benchmarks that need replies exactly as they are sent: redis-py converts them, hides pushes,
and reconnects."""
import collections
import contextlib
import socket

from .wait import TIMEOUT_S


class ReplyError(Exception):
    """An error reply, with its full text."""


class ErrorText(str):
    """An error reply that is returned instead of raised."""


class Push(list):
    """A RESP3 push."""


def encode(words):
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class Connection:
    """One connection. Strings are returned as bytes, and errors are raised; a subclass may convert them otherwise.
    Pushes that arrive before a reply are collected in `pushes`."""

    def __init__(self, host, port, timeout_s=TIMEOUT_S, buffer_bytes=None):
        self.socket = socket.create_connection((host, port), timeout_s)
        self.file = self.socket.makefile("rb", buffer_bytes)
        self.pushes = collections.deque()

    def convert_line(self, data):
        return data

    def convert_bulk(self, data):
        return data

    def convert_error(self, text):
        raise ReplyError(text)

    def send(self, *words):
        self.socket.sendall(encode(words))

    def read_any(self):
        """The next reply or push."""
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the connection was closed")
        kind, rest = line[:1], line[1:-2]
        if kind in (b"$", b"="):
            return None if rest == b"-1" else self.convert_bulk(self.file.read(int(rest) + 2)[:-2])
        if kind == b":":
            return int(rest)
        if kind in (b"+", b"#", b"(", b","):
            return self.convert_line(rest)
        if kind == b"-":
            return self.convert_error(rest.decode(errors="replace"))
        if kind not in (b"*", b"~", b"%", b">", b"_"):
            raise ConnectionError("not a reply: %r" % line)
        if kind == b"_" or rest == b"-1":
            return None
        return self.read_aggregate(kind, int(rest))

    def read_aggregate(self, kind, count):
        """An error among the elements is raised only after the last one, so that the connection stays usable."""
        values, errors = [], []
        for _ in range(2 * count if kind == b"%" else count):
            try:
                values.append(self.read_any())
            except ReplyError as error:
                errors.append(error)
        if errors:
            raise errors[0]
        if kind == b"%":
            return dict(zip(values[::2], values[1::2]))
        return Push(values) if kind == b">" else values

    def read(self):
        while isinstance(value := self.read_any(), Push):
            self.pushes.append(value)
        return value

    def next_push(self):
        value = self.pushes.popleft() if self.pushes else self.read_any()
        assert isinstance(value, Push), "%r came unasked" % (value,)
        return value

    def take_pushes(self):
        """All pushes that were sent so far. A PING is the barrier."""
        self.run("PING")
        pushes = list(self.pushes)
        self.pushes.clear()
        return pushes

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


class TextConnection(Connection):
    """Returns strings as text, and errors as ErrorText."""

    def __init__(self, host, port, protocol=3):
        super().__init__(host, port)
        if protocol == 3:
            self.run("HELLO", 3)

    def convert_line(self, data):
        return data.decode()

    def convert_bulk(self, data):
        return data.decode("latin-1")

    def convert_error(self, text):
        return ErrorText(text)


def read_or_error(connection: Connection) -> object:
    """Reads one reply. An error becomes its text."""
    try:
        return connection.read()
    except ReplyError as error:
        return ErrorText(error)


def replies(connection: Connection, commands: list) -> list:
    """Sends them as one pipeline. An error becomes its text."""
    for command in commands:
        connection.send(*command)
    return [read_or_error(connection) for _ in commands]
