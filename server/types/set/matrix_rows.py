"""The rows of sets in the matrix test (tests/matrix/README.md)."""
import random
from collections.abc import Iterable

from matrix.row import AWKWARD, Command, Row, Value, batches, text


class Set(Value):
    type_name = "set"

    def __init__(self, members: Iterable[bytes]) -> None:
        self.members = list(members)

    def create(self, key: bytes) -> list[Command]:
        return list(batches(("SADD", key), [(member,) for member in self.members]))

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        """Adds a number, which suits each encoding."""
        old, new = self.members.pop(rng.randrange(len(self.members))), b"%d" % rng.getrandbits(62)
        self.members.append(new)
        return [("SADD", key, new), ("SREM", key, old)]

    def reads(self, key: bytes) -> list[Command]:
        return [("SMEMBERS", key), ("SCARD", key)]

    def parse(self, replies: list) -> object:
        return sorted(replies[0]), replies[1]

    def contents(self) -> object:
        return sorted(self.members), len(self.members)


ROWS = [
    Row("integers", lambda rng: Set(b"%d" % n for n in (0, -1, 1 << 15, -1 << 31, (1 << 63) - 1, -1 << 63)), "intset"),
    Row("small", lambda rng: Set(AWKWARD), "listpack"),
    Row("table", lambda rng: Set([*AWKWARD, rng.randbytes(300)]), "hashtable"),
    Row("many-integers", lambda rng: Set(b"%d" % n for n in range(-300, 300)), "hashtable"),
    Row("huge", lambda rng: Set([*AWKWARD, *(text(rng, 100) for _ in range(1500))]), "hashtable"),
]
