"""The rows of vector sets in the matrix test (tests/matrix/README.md)."""
import random
from collections.abc import Iterable

from matrix.row import AWKWARD, Command, Row, Value, text

DIMENSIONS = 4


class VectorSet(Value):
    """Components are 1 or -1, which every quantization keeps exactly."""
    type_name = "vectorset"

    def __init__(self, rng: random.Random, attributes: Iterable[tuple[bytes, bytes]], *options: object, reduced: int = 0) -> None:
        self.elements = {name: (rng.choices((1, -1), k=DIMENSIONS), value) for name, value in attributes}
        self.options, self.reduced = options, reduced

    def add(self, key: bytes, name: bytes) -> Command:
        vector, attributes = self.elements[name]
        reduce = ("REDUCE", self.reduced) if self.reduced else ()
        return ("VADD", key, *reduce, "VALUES", DIMENSIONS, *vector, name, "SETATTR", attributes, *self.options)

    def create(self, key: bytes) -> list[Command]:
        return [self.add(key, name) for name in self.elements]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        (removed, moved), new = rng.sample(list(self.elements), 2), text(rng, 20)
        self.elements[new] = self.elements.pop(removed)
        self.elements[moved] = (rng.choices((1, -1), k=DIMENSIONS), self.elements[moved][1])
        return [("VREM", key, removed), self.add(key, new), self.add(key, moved)]

    def reads(self, key: bytes) -> list[Command]:
        return [("VRANGE", key, "-", "+"), *((command, key, name) for name in self.elements for command in ("VEMB", "VGETATTR"))]

    def parse(self, replies: list) -> object:
        return replies[0], [([round(float(x), 4) for x in vector or ()], value or b"") for vector, value in zip(replies[1::2], replies[2::2])]

    def stored(self, vector: list[int]) -> list:
        """A projection has the first rows of a Hadamard matrix."""
        return [sum(x * (-1) ** (row & i).bit_count() for i, x in enumerate(vector)) / 2 for row in range(self.reduced)] or vector

    def contents(self) -> object:
        return sorted(self.elements), [(self.stored(vector), value) for vector, value in self.elements.values()]


ROWS = [
    Row("bytes", lambda rng: VectorSet(rng, zip(AWKWARD, reversed(AWKWARD)))),
    Row("bits", lambda rng: VectorSet(rng, [(b"a", b""), (b"b", b"")], "BIN", "M", 4)),
    Row("huge", lambda rng: VectorSet(rng, [(name, rng.randbytes(3500)) for name in (*AWKWARD, *(b"e%d" % n for n in range(30)))],
                                      "NOQUANT", "M", 4, reduced=3)),
]
