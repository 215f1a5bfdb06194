"""The rows of tallies in the matrix test (tests/matrix/README.md)."""
import random
from collections.abc import Iterable

from matrix.row import Command, Row, Value


class Tally(Value):
    type_name = "tally"

    def __init__(self, counters: Iterable[int]) -> None:
        self.counters = list(counters)

    def create(self, key: bytes) -> list[Command]:
        last = len(self.counters) - 1
        return [("TALLY.ADD", key, i, count) for i, count in enumerate(self.counters) if count or i == last]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        """Moves a counter towards zero or beyond, so that it cannot overflow. A huge tally also grows."""
        at = rng.randrange(len(self.counters))
        step = rng.randrange(1, 1000) * (-1 if self.counters[at] > 0 else 1)
        self.counters[at] += step
        commands: list[Command] = [("TALLY.ADD", key, at, step)]
        if len(self.counters) > 1024:
            self.counters += [0, 1]
            commands.append(("TALLY.ADD", key, len(self.counters) - 1, 1))
        return commands

    def reads(self, key: bytes) -> list[Command]:
        return [("TALLY.RANGE", key, 0, -1), ("TALLY.LEN", key), ("TALLY.GET", key, 0)]

    def parse(self, replies: list) -> object:
        return replies

    def contents(self) -> object:
        return [self.counters, len(self.counters), self.counters[0]]


ROWS = [
    Row("small", lambda rng: Tally([1, 0, -1, (1 << 63) - 1, -1 << 63, 0])),
    Row("zeros", lambda rng: Tally([0, 0])),
    Row("huge", lambda rng: Tally(rng.randrange(-1 << 62, 1 << 62) if i % 500 == 0 else 0 for i in range(17_000))),
]
