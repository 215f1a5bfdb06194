"""The rows of count-min sketches in the matrix test (tests/matrix/README.md)."""
import random

from matrix.row import AWKWARD, Command, Row, Value, batches


class CountMin(Value):
    """Each of its few items has a counter to itself, so the counts are exact."""

    type_name = "CMSk-TYPE"

    def __init__(self, width: int) -> None:
        self.width = width
        self.counts = {item: 1000 * number for number, item in enumerate(AWKWARD, 1)}

    def create(self, key: bytes) -> list[Command]:
        return [("CMS.INITBYDIM", key, self.width, 5), *batches(("CMS.INCRBY", key), list(self.counts.items()))]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        item = rng.choice(AWKWARD)
        self.counts[item] += 1
        return [("CMS.INCRBY", key, item, 1)]

    def reads(self, key: bytes) -> list[Command]:
        return [("CMS.QUERY", key, *self.counts), ("CMS.INFO", key)]

    def parse(self, replies: list) -> object:
        return replies[0], replies[1][1::2]

    def contents(self) -> object:
        return list(self.counts.values()), [self.width, 5, sum(self.counts.values())]


ROWS = [
    Row("small", lambda rng: CountMin(100)),
    Row("huge", lambda rng: CountMin(7000)),
]
