"""The rows of arrays in the matrix test (tests/matrix/README.md)."""
import random

from matrix.row import AWKWARD, Command, Row, Value, batches, text

INDEX_MAX = (1 << 64) - 2


class Array(Value):
    type_name = "array"

    def __init__(self, elements: dict[int, bytes], next_insert: int = 0) -> None:
        self.elements, self.next_insert = elements, next_insert

    def create(self, key: bytes) -> list[Command]:
        return [*batches(("ARMSET", key), list(self.elements.items())), ("ARSEEK", key, self.next_insert)]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        """Deletes an element, replaces one, and inserts one."""
        deleted, replaced = rng.sample(list(self.elements), 2)
        value = text(rng, 12)
        del self.elements[deleted]
        self.elements[replaced] = self.elements[self.next_insert] = value
        self.next_insert += 1
        return [("ARDEL", key, deleted), ("ARSET", key, replaced, value), ("ARINSERT", key, value)]

    def reads(self, key: bytes) -> list[Command]:
        return [("ARSCAN", key, 0, INDEX_MAX), ("ARNEXT", key), ("ARLEN", key), ("ARCOUNT", key)]

    def parse(self, replies: list) -> object:
        return [{int(index): value for index, value in replies[0]}, *map(int, replies[1:])]

    def contents(self) -> object:
        return [self.elements, self.next_insert, max(self.elements) + 1, len(self.elements)]


ROWS = [
    Row("awkward", lambda rng: Array(dict(enumerate((*AWKWARD, b"1.5", b"-0.0", b"0.1", b"2.0", text(rng, 300)), 1 << 20)))),
    Row("sparse", lambda rng: Array({0: b"first", 4000: b"1", 1 << 63: b"far", INDEX_MAX: b"last"}, 1 << 40), "sliced-array"),
    Row("huge", lambda rng: Array({i if i % 2 else i << 20: text(rng, 240) for i in range(600)}, 600)),
]
