"""The rows of JSON documents in the matrix test (tests/matrix/README.md)."""
import json
import random

from matrix.row import Command, Row, Value, text

NAME = "a \"quoted\" \\ name\n\0é"


class Document(Value):
    """An object with a counter and a list, besides the given members."""

    type_name = "ReJSON-RL"

    def __init__(self, members: dict) -> None:
        self.root: dict = {"count": 0, "list": [1, 2], **members}

    def create(self, key: bytes) -> list[Command]:
        return [("JSON.SET", key, "$", json.dumps(self.root))]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        items = self.root["list"]
        added, removed = rng.randrange(len(items)), rng.randrange(len(items))
        self.root["count"] += 1
        items.insert(added, self.root["count"])
        items.pop(removed)
        return [("JSON.NUMINCRBY", key, "$.count", 1), ("JSON.ARRINSERT", key, "$.list", added, self.root["count"]),
                ("JSON.DEL", key, f"$.list[{removed}]")]

    def reads(self, key: bytes) -> list[Command]:
        return [("JSON.GET", key)]

    def parse(self, replies: list) -> object:
        """As text, so that the order of members counts, and 1 differs from 1.0."""
        return replies[0] and json.dumps(json.loads(replies[0]))

    def contents(self) -> object:
        return json.dumps(self.root)


def huge(rng: random.Random) -> Document:
    return Document({"list": [text(rng, 300).decode() for _ in range(450)],
                     NAME: [0, {f"m{i}": None for i in range(140)}, ["é\n€" * 3000, 1], 2]})


def catalogue(rng: random.Random) -> Document:
    """About 3.7 KB, which a dictionary compresses well."""
    return Document({"products": [{"id": text(rng, 8).decode(), "about": "Ships in a day, returns are free. " * 8} for _ in range(12)]})


ROWS = [
    Row("small", lambda rng: Document({NAME: [None, True, 1.0, -0.0, 5e-324, 1e300, -1 << 63, (1 << 64) - 1, "", {}, []]})),
    Row("embedding", lambda rng: Document({"vector": [rng.gauss(0, 0.1) for _ in range(500)]})),
    Row("huge", huge),
    Row("compressed", catalogue, compresses=True),
]
