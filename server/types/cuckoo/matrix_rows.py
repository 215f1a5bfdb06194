"""The rows of cuckoo filters in the matrix test (tests/matrix/README.md)."""
import random

from matrix.row import AWKWARD, Command, Row, Value, pairs


class Cuckoo(Value):
    """One item is added so often that the filter grows."""

    type_name = "MBbloomCF"

    def __init__(self, capacity: int) -> None:
        self.capacity = capacity
        self.items = [b"repeated"] * 5 + list(AWKWARD)

    def create(self, key: bytes) -> list[Command]:
        return [("CF.RESERVE", key, self.capacity, "EXPANSION", 2), ("CF.INSERT", key, "ITEMS", *self.items)]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        self.items.append(rng.randbytes(12))
        return [("CF.INSERT", key, "ITEMS", "passing", self.items[-1]), ("CF.DEL", key, "passing")]

    def reads(self, key: bytes) -> list[Command]:
        return [("CF.MEXISTS", key, *self.items), ("CF.INFO", key)]

    def parse(self, replies: list) -> object:
        return replies[0], pairs(replies[1])[b"Number of items inserted"]

    def contents(self) -> object:
        return [1] * len(self.items), len(self.items)


ROWS = [
    Row("small", lambda rng: Cuckoo(64)),
    Row("huge", lambda rng: Cuckoo(65536)),
]
