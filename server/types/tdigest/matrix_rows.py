"""The rows of t-digests in the matrix test (tests/matrix/README.md)."""
import random

from matrix.row import Command, Row, Value


class TDigest(Value):
    """The numbers below `count`. Its compression is so high that all ranks are exact."""

    type_name = "TDIS-TYPE"

    def __init__(self, count: int) -> None:
        self.count = count

    def probes(self) -> range:
        return range(0, self.count, 1 + self.count // 10)

    def create(self, key: bytes) -> list[Command]:
        return [("TDIGEST.CREATE", key, "COMPRESSION", 200_000), *([("TDIGEST.ADD", key, *range(self.count))] if self.count else [])]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        self.count += 1
        return [("TDIGEST.ADD", key, self.count - 1)]

    def reads(self, key: bytes) -> list[Command]:
        return [("TDIGEST.RANK", key, "inf", *(number + 0.5 for number in self.probes()))]

    def parse(self, replies: list) -> object:
        return replies[0]

    def contents(self) -> object:
        return [self.count or -2, *(number + 1 for number in self.probes())]


ROWS = [
    Row("empty", lambda rng: TDigest(0)),
    Row("small", lambda rng: TDigest(10)),
    Row("huge", lambda rng: TDigest(8300)),
]
