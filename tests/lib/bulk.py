"""Data that is too large to keep in a test: each value follows from its number, and replies are compared as bytes."""
import pathlib
import random
import re
import socket
from collections.abc import Iterable

from .nodes import Node
from .resp import encode
from .wait import TIMEOUT_S

MB = 1 << 20
BATCH = 256
POOL_BYTES = MB
AMENDED_EVERY = 7


def bulk_reply(value: bytes) -> bytes:
    return b"$%d\r\n%s\r\n" % (len(value), value)


def exchange(node: Node, pairs: Iterable[tuple[bytes, bytes]]) -> None:
    """Sends each request, in pipelines, and asserts that it gets exactly its reply."""
    def flush() -> None:
        connection.sendall(b"".join(request for request, _ in batch))
        expected, at = b"".join(reply for _, reply in batch), 0
        while at < len(expected):
            got = connection.recv(len(expected) - at)
            if not got or not expected.startswith(got, at):
                same = next((i for i, byte in enumerate(got) if byte != expected[at + i]), 0)
                raise AssertionError("%s replied %r instead of %r" % (node.name, got[same:same + 200], expected[at + same:][:40]))
            at += len(got)
        batch.clear()

    batch: list[tuple[bytes, bytes]] = []
    with socket.create_connection((node.host, node.port), TIMEOUT_S) as connection:
        for pair in pairs:
            batch.append(pair)
            if len(batch) == BATCH:
                flush()
        flush()


class Bulk:
    """`count` keys with values of `value_bytes`. Every `hash_every`-th is a hash, and the others are strings."""

    def __init__(self, count: int, value_bytes: int, *, prefix: bytes = b"key:", hash_every: int = 5, is_text: bool = False) -> None:
        rng = random.Random(count)
        words = [rng.randbytes(4).hex().encode() for _ in range(200)]
        self.pool = b" ".join(rng.choices(words, k=POOL_BYTES // 4)) if is_text else rng.randbytes(POOL_BYTES + value_bytes)
        self.count, self.value_bytes, self.prefix, self.hash_every = count, value_bytes, prefix, hash_every
        self.is_text, self.amendments = is_text, 0

    def key(self, i: int) -> bytes:
        return b"%s%012d" % (self.prefix, i)

    def value(self, i: int) -> bytes:
        start = i * 7919 % POOL_BYTES
        return b"%12d%s" % (i, self.pool[start:start + self.value_bytes - 12])

    def is_hash(self, i: int) -> bool:
        return i % self.hash_every == self.hash_every - 1

    def creation(self, i: int) -> tuple[bytes, bytes]:
        if self.is_hash(i):
            return encode([b"HSET", self.key(i), b"body", self.value(i)]), b":1\r\n"
        return encode([b"SET", self.key(i), self.value(i)]), b"+OK\r\n"

    def write(self, node: Node) -> "Bulk":
        exchange(node, map(self.creation, range(self.count)))
        return self

    def amend(self, node: Node) -> None:
        """Changes some of the keys by commands that need their values, a few of them in transactions."""
        def change(i: int) -> tuple[bytes, bytes]:
            request = encode([b"HINCRBY", self.key(i), b"changes", 1] if self.is_hash(i) else [b"APPEND", self.key(i), b"+"])
            reply = b":%d\r\n" % (self.amendments + (0 if self.is_hash(i) else self.value_bytes))
            if i % 11:
                return request, reply
            return encode([b"MULTI"]) + request + again(i) + encode([b"EXEC"]), b"+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n" + reply + b":1\r\n"

        def again(i: int) -> bytes:
            """With a second write, a transaction is replicated as one."""
            return encode([b"PEXPIRE", self.key(i), 10 ** 9])

        self.amendments += 1
        exchange(node, map(change, range(0, self.count, AMENDED_EVERY)))

    def assert_is_at(self, node: Node) -> None:
        def read(i: int) -> tuple[bytes, bytes]:
            changes = 0 if i % AMENDED_EVERY else self.amendments
            if not self.is_hash(i):
                return encode([b"GET", self.key(i)]), bulk_reply(self.value(i) + b"+" * changes)
            return (encode([b"HMGET", self.key(i), b"body", b"changes"]),
                    b"*2\r\n" + bulk_reply(self.value(i)) + (bulk_reply(b"%d" % changes) if changes else b"$-1\r\n"))

        exchange(node, map(read, range(self.count)))


def peak_resident_bytes(node: Node) -> int:
    return int(re.findall(r"VmHWM:\s*(\d+)", pathlib.Path("/proc/%d/status" % node.pid).read_text(encoding="ascii"))[0]) << 10
