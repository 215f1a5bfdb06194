"""The rows of sorted sets in the matrix test (tests/matrix/README.md)."""
import itertools
import math
import random
from collections.abc import Iterable

from matrix.row import AWKWARD, Command, Row, Value, batches, text

SCORES = (-0.0, 0.0, math.inf, -math.inf, 0.1, 1 / 3, 5e-324, 1.7976931348623157e308, 2.0 ** 53 + 2, -1e17, 7.0, 7.0)


class SortedSet(Value):
    """Scores are compared as numbers, because the sign of a zero depends on the encoding."""

    type_name = "zset"

    def __init__(self, members: Iterable[bytes]) -> None:
        self.scores = dict(zip(members, itertools.cycle(SCORES)))

    def create(self, key: bytes) -> list[Command]:
        return list(batches(("ZADD", key), [(repr(score), member) for member, score in self.scores.items()]))

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        old, raised = rng.sample(list(self.scores), 2)
        new, score = text(rng, 16), rng.uniform(-10, 10)
        del self.scores[old]
        self.scores[raised] += 0.1
        self.scores[new] = score
        return [("ZREM", key, old), ("ZINCRBY", key, 0.1, raised), ("ZADD", key, repr(score), new)]

    def reads(self, key: bytes) -> list[Command]:
        return [("ZRANGE", key, 0, -1, "WITHSCORES"), ("ZSCORE", key, next(iter(self.scores)))]

    def parse(self, replies: list) -> object:
        return list(zip(map(float, replies[0][1::2]), replies[0][::2])), replies[1] and float(replies[1])

    def contents(self) -> object:
        return sorted((score, member) for member, score in self.scores.items()), next(iter(self.scores.values()))


class Leaderboard(SortedSet):
    """The lowest score is -0, and is added last. A copy that is built in order gets it while it has the small encoding."""

    def __init__(self, members: Iterable[bytes]) -> None:
        super().__init__(())
        self.scores = {member: 1 + rank / 3 for rank, member in enumerate(members)} | {b"last": -0.0}


ROWS = [
    Row("small", lambda rng: SortedSet(AWKWARD), "listpack"),
    Row("tree", lambda rng: SortedSet([rng.randbytes(300), *AWKWARD]), "skiplist"),
    Row("huge", lambda rng: SortedSet([*(text(rng, 100) for _ in range(1200)), *AWKWARD]), "skiplist"),
    Row("huge-from-minus-zero", lambda rng: Leaderboard(text(rng, 60) for _ in range(1500)), "skiplist"),
]
