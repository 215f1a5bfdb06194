"""A RESP connection that exposes pushes, which redis-py hides or does not support."""

import collections
import socket

from world import PATIENCE_S


class Error(str):
    """An error reply."""


class Push(list):
    """A RESP3 push."""


class Wire:
    """Talks to a server or proxy one reply at a time. Pushes are collected in `pushes`."""

    def __init__(self, port, proto=3):
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.settimeout(PATIENCE_S)
        self.file = self.socket.makefile("rb")
        self.pushes = collections.deque()
        if proto == 3:
            self("HELLO", 3)

    def send(self, *words):
        words = [w if isinstance(w, bytes) else str(w).encode() for w in words]
        self.socket.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))

    def value(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("closed")
        kind, rest = line[:1], line[1:-2]
        if kind == b"+":
            return rest.decode()
        if kind == b"-":
            return Error(rest.decode())
        if kind in b":#(,":
            return int(rest) if kind == b":" else rest.decode()
        if kind == b"_" or rest == b"-1":
            return None
        if kind in b"$=":
            return self.file.read(int(rest) + 2)[:-2].decode("latin-1")
        count = int(rest) * (2 if kind == b"%" else 1)
        values = [self.value() for _ in range(count)]
        if kind == b">":
            return Push(values)
        return dict(zip(values[::2], values[1::2])) if kind == b"%" else values

    def reply(self):
        """Returns the next reply, and collects the pushes before it."""
        while isinstance(value := self.value(), Push):
            self.pushes.append(value)
        return value

    def __call__(self, *words):
        self.send(*words)
        return self.reply()

    def push(self):
        """Returns the next push."""
        if self.pushes:
            return self.pushes.popleft()
        value = self.value()
        if not isinstance(value, Push):
            raise AssertionError("%r came unasked" % (value,))
        return value

    def unasked(self):
        """Returns the pushes sent so far, using a PING as a barrier."""
        self("PING")
        seen = list(self.pushes)
        self.pushes.clear()
        return seen

    def close(self):
        self.file.close()
        self.socket.close()
