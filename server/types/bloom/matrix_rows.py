"""The rows of Bloom filters in the matrix test (tests/matrix/README.md)."""
import random

from matrix.row import AWKWARD, Command, Row, Value


class Bloom(Value):
    """The items and the seed are fixed, because double hashing gives a tiny filter false positives at any error rate."""

    type_name = "MBbloom--"

    def __init__(self, *options: object) -> None:
        self.options = options
        self.items = list(AWKWARD)

    def create(self, key: bytes) -> list[Command]:
        return [("BF.INSERT", key, "ERROR", 1e-20, *self.options, "ITEMS", *self.items)]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        self.items.append(b"item %d" % len(self.items))
        return [("BF.ADD", key, self.items[-1])]

    def reads(self, key: bytes) -> list[Command]:
        return [("BF.MEXISTS", key, "absent", *self.items), ("BF.CARD", key)]

    def parse(self, replies: list) -> object:
        return replies

    def contents(self) -> object:
        return [[0] + [1] * len(self.items), len(self.items)]


ROWS = [
    Row("small", lambda rng: Bloom()),
    Row("huge", lambda rng: Bloom("CAPACITY", 12, "EXPANSION", 1000)),
    Row("valkey", lambda rng: Bloom("CAPACITY", 12, "EXPANSION", 1000, "SEED", bytes(range(32)))),
]
