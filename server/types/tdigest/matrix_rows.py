"""The rows of t-digests in the matrix test (tests/matrix/README.md)."""
import itertools
import random

from matrix.row import Command, Row, Value


class TDigest(Value):
    """How often each whole number was observed. Its compression is so high that all ranks are exact."""

    type_name = "TDIS-TYPE"

    def __init__(self, numbers: int, doublings: int = 0) -> None:
        self.doublings = doublings
        self.counts = [1 << doublings] * numbers

    def create(self, key: bytes) -> list[Command]:
        return [("TDIGEST.CREATE", key, "COMPRESSION", 200_000), *(("TDIGEST.ADD", key, number) for number in range(len(self.counts))),
                *[("TDIGEST.MERGE", key, 1, key)] * self.doublings]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        self.counts.append(1)
        return [("TDIGEST.ADD", key, len(self.counts) - 1)]

    def reads(self, key: bytes) -> list[Command]:
        return [("TDIGEST.RANK", key, "inf", *(number + 0.5 for number in range(len(self.counts))))]

    def parse(self, replies: list) -> object:
        return replies[0]

    def contents(self) -> object:
        return [sum(self.counts) or -2, *itertools.accumulate(self.counts)]


ROWS = [
    Row("empty", lambda rng: TDigest(0)),
    Row("small", lambda rng: TDigest(5)),
    Row("huge", lambda rng: TDigest(8, 10)),
]
