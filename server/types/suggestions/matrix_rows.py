"""The rows of suggestion dictionaries in the matrix test (tests/matrix/README.md)."""
import math
import random

from matrix.row import Command, Row, Value


class Suggestions(Value):
    type_name = "trietype0"

    def __init__(self, items: dict[bytes, tuple[int, bytes]]) -> None:
        self.items = items  # the score and the payload of each text

    def create(self, key: bytes) -> list[Command]:
        return [("FT.SUGADD", key, text, score, "PAYLOAD", payload) for text, (score, payload) in self.items.items()]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        """Replaces one suggestion, and raises the score of another."""
        gone, raised = rng.sample(list(self.items), 2)
        new = b"New %d" % rng.getrandbits(60)
        del self.items[gone]
        self.items[new] = (2, b"")
        self.items[raised] = (self.items[raised][0] + 3, self.items[raised][1])
        return [("FT.SUGDEL", key, gone), ("FT.SUGADD", key, new, 2), ("FT.SUGADD", key, raised, 3, "INCR")]

    def reads(self, key: bytes) -> list[Command]:
        return [("FT.SUGGET", key, "", "MAX", 100_000, "WITHSCORES", "WITHPAYLOADS"), ("FT.SUGLEN", key)]

    def parse(self, replies: list) -> object:
        found, count = replies
        return count, {text: (round(float(score) * math.sqrt(1 + len(text.decode()))), payload or b"")
                       for text, score, payload in zip(found[::3], found[1::3], found[2::3])}

    def contents(self) -> object:
        return len(self.items), dict(self.items)


ROWS = [
    Row("small", lambda rng: Suggestions({b"hello": (1, b""), b"Hello": (7, b"\0\xff"), "Äpfel".encode(): (-2, b"12")})),
    Row("huge", lambda rng: Suggestions({b"Item %d" % i: (i + 1, rng.randbytes(i % 3 * 100)) for i in range(1100)})),
]
