"""Random documents, writes and queries, and a model that answers the queries by scanning all documents."""
import collections
import json
import math
import random
import struct
import time
from collections.abc import Callable, Iterator

from .resp import Connection
from .wait import wait_until

# No word is a stop word or has the stem of another.
WORDS = ["red", "reed", "green", "gray", "grab", "lamp", "lamb", "land", "desk", "disk", "oak", "wool"]
TURNS = ["north", "south", "east", "west"]  # for phrases. Positions are not kept by field, so only one field has these words
TAGS = ["new", "sale", "used", "rare", "big box"]
PLACES = ["%d,0" % degrees for degrees in range(5)]  # 111 km apart
FIELDS = {"title": "TEXT WEIGHT 2", "body": "TEXT", "tags": "TAG", "price": "NUMERIC SORTABLE", "stock": "NUMERIC", "place": "GEO",
          "route": "TEXT", "vec": "VECTOR FLAT 6 TYPE FLOAT32 DIM 3 DISTANCE_METRIC L2"}
ALL = ("LIMIT", 0, 10000)
Query = tuple[str, Callable[[dict], bool]]


def blob(vector: list[int]) -> bytes:
    return struct.pack("<3f", *vector)


def pairs(flat: list) -> dict:
    return dict(zip(flat[::2], flat[1::2]))


def differ_by_one(a: str, b: str) -> bool:
    """Whether at most one edit turns a into b."""
    if a and b and a[0] == b[0]:
        return differ_by_one(a[1:], b[1:])
    return b[1:] in (a, a[1:]) or a[1:] == b


class Model:
    """One index, whose name and key prefix are `kind`: "hash" or "json". Every write goes to all connections."""

    def __init__(self, rng: random.Random, kind: str, *connections: Connection) -> None:
        self.rng, self.kind, self.connections = rng, kind, connections
        self.documents: dict[str, dict] = {}

    def run(self, *words: object) -> None:
        for connection in self.connections:
            connection.run(*words)

    def create_index(self) -> None:
        schema = []
        for name, options in FIELDS.items():
            path = ["$.tags[*]" if name == "tags" else "$." + name, "AS"] if self.kind == "json" else []
            schema += [*path, name, *options.split()]
        self.run("FT.CREATE", self.kind, "ON", self.kind, "PREFIX", 1, self.kind + ":", "SCHEMA", *schema)

    # --- writes ---

    def random_key(self) -> str:
        return "%s:%d" % (self.kind, self.rng.randrange(150))

    def random_vector(self) -> list[int]:
        return [self.rng.randrange(6) for _ in range(3)]

    def random_fields(self) -> dict:
        rng = self.rng
        return {"title": " ".join(rng.choices(WORDS, k=rng.randint(1, 3))), "body": " ".join(rng.choices(WORDS, k=rng.randint(1, 9))),
                "tags": rng.sample(TAGS, rng.randint(1, 3)), "price": rng.randrange(-20, 80) / 4, "stock": rng.randrange(5),
                "place": rng.choice(PLACES), "vec": self.random_vector(), "route": " ".join(rng.choices(TURNS, k=5))}

    def set_fields(self, key: str, fields: dict) -> None:
        if self.kind == "hash":
            encoders: dict[str, Callable] = {"tags": ",".join, "vec": blob}
            self.run("HSET", key, *(word for name, value in fields.items() for word in (name, encoders.get(name, str)(value))))
        elif key in self.documents:
            for name, value in fields.items():
                self.run("JSON.SET", key, "$." + name, json.dumps(value))
        else:
            self.run("JSON.SET", key, "$", json.dumps(fields))
        self.documents.setdefault(key, {}).update(fields)

    def expire(self, command: str, key: str, *rest: object) -> None:
        deadline_ms = int(time.time() * 1000) + 3
        self.run(command, key, deadline_ms, *rest)
        wait_until(lambda: time.time() * 1000 > deadline_ms + 2, "the deadline has passed")

    def remove_field(self, key: str, name: str) -> None:
        if self.kind == "json":
            self.run("JSON.DEL", key, "$." + name)
        elif self.rng.random() < 0.5:
            self.run("HDEL", key, name)
        else:
            self.expire("HPEXPIREAT", key, "FIELDS", 1, name)
        self.documents[key].pop(name, None)

    def write(self) -> None:
        """A document always keeps its price, stock and route."""
        key, other, fields = self.random_key(), self.random_key(), self.random_fields()
        optional = self.rng.choice(["title", "body", "tags", "place", "vec"])
        action = self.rng.choice(["change", "change", "remove", "delete", "expire", "overwrite", "rename", "copy"])
        if key not in self.documents:
            self.run("DEL", key)
            self.set_fields(key, fields)
        elif action == "change" or key == other:
            self.set_fields(key, dict(self.rng.sample(list(fields.items()), 2)))
        elif action == "remove":
            self.remove_field(key, optional)
        elif action == "rename":
            self.run("RENAME", key, other)
            self.documents[other] = self.documents.pop(key)
        elif action == "copy":
            self.run("COPY", key, other, "REPLACE")
            self.documents[other] = dict(self.documents[key])
        elif action == "expire":
            self.expire("PEXPIREAT", key)
            del self.documents[key]
        else:
            self.run(*(("DEL", key) if action == "delete" else ("SET", key, "a string")))
            del self.documents[key]

    def read_back(self, key: str) -> dict | None:
        """The document as the first connection has it, read without the index."""
        c = self.connections[0]
        if c.run("TYPE", key) in (b"none", b"string"):
            return None
        if self.kind == "json":
            return json.loads(c.run("JSON.GET", key))
        decoders: dict[bytes, Callable] = {b"tags": lambda text: text.decode().split(","), b"price": float, b"stock": int,
                                           b"vec": lambda text: list(struct.unpack("<3f", text))}
        return {name.decode(): decoders.get(name, bytes.decode)(value) for name, value in pairs(c.run("HGETALL", key)).items()}

    def fill(self) -> "Model":
        """The index finds some documents when it is created, and gets the others from writes."""
        for i in range(120):
            if i == 60:
                self.create_index()
            self.write()
        return self

    # --- queries ---

    def random_leaf(self) -> Query:
        rng = self.rng
        phrase = " ".join(rng.sample(TURNS, 2))
        word, tags, low, east = rng.choice(WORDS), rng.sample(TAGS, 2), rng.randrange(-5, 15), rng.randrange(5)

        def words(document: dict) -> list[str]:
            return document.get("title", "").split() + document.get("body", "").split()

        return rng.choice([
            (word, lambda d: word in words(d)),
            ("@title:" + word, lambda d: word in d.get("title", "").split()),
            (word[:2] + "*", lambda d: any(w.startswith(word[:2]) for w in words(d))),
            ("%" + word + "%", lambda d: any(differ_by_one(w, word) for w in words(d))),
            ('@route:"%s"' % phrase, lambda d: phrase in d["route"]),
            ("@tags:{%s}" % "|".join(tags).replace(" ", "\\ "), lambda d: bool(set(tags) & set(d.get("tags", ())))),
            ("@price:[(%d %d]" % (low, low + 8), lambda d: low < d["price"] <= low + 8),
            ("@stock:[%d +inf]" % east, lambda d: d["stock"] >= east),
            ("@place:[%d 0 150 km]" % east, lambda d: "place" in d and abs(PLACES.index(d["place"]) - east) <= 1)])

    def random_query(self, depth: int = 2) -> Query:
        if depth == 0 or self.rng.random() < 0.3:
            return self.random_leaf()
        (a, in_a), (b, in_b) = self.random_query(depth - 1), self.random_query(depth - 1)
        return self.rng.choice([("(%s) (%s)" % (a, b), lambda d: in_a(d) and in_b(d)),
                                ("(%s) | (%s)" % (a, b), lambda d: in_a(d) or in_b(d)),
                                ("-(%s)" % a, lambda d: not in_a(d))])

    def search(self, query: str, *options: object) -> tuple[int, list[str]]:
        total, *keys = self.connections[0].run("FT.SEARCH", self.kind, query, "NOCONTENT", *options, "DIALECT", 2)
        return total, [key.decode() for key in keys]

    def check_nearest(self, query: str, matches: dict[str, dict]) -> None:
        target, k = self.random_vector(), self.rng.randint(1, 12)
        nearest = sorted((round(math.dist(d["vec"], target) ** 2), key) for key, d in matches.items() if "vec" in d)[:k]
        found = self.search("(%s)=>[KNN %d @vec $v AS far]" % (query, k), "PARAMS", 2, "v", blob(target), "SORTBY", "far", *ALL)
        assert found == (len(nearest), [key for _, key in nearest]), query

    def check_groups(self, query: str, matches: dict[str, dict]) -> None:
        prices = collections.defaultdict(list)
        for document in matches.values():
            prices[document["stock"]].append(document["price"])
        steps = "GROUPBY 1 @stock REDUCE COUNT 0 REDUCE SUM 1 @price REDUCE MAX 1 @price REDUCE COUNT_DISTINCT 1 @price DIALECT 2"
        rows = self.connections[0].run("FT.AGGREGATE", self.kind, query, *steps.split())[1:]
        expected = [[stock, len(p), sum(p), max(p), len(set(p))] for stock, p in prices.items()]
        assert sorted([float(value) for value in row[1::2]] for row in rows) == sorted(expected), query

    def check(self) -> None:
        """Runs one random query in several forms on the first connection."""
        query, accepts = self.random_query()
        matches = {key: document for key, document in self.documents.items() if accepts(document)}
        assert self.search("*", "LIMIT", 0, 0)[0] == len(self.documents)
        total, keys = self.search(query, *ALL)
        assert (total, sorted(keys)) == (len(matches), sorted(matches)), query

        field, sign, offset = self.rng.choice(["price", "stock"]), self.rng.choice([1, -1]), self.rng.randrange(10)
        page = sorted(matches, key=lambda key: (sign * matches[key][field], key))[offset:offset + 7]
        assert self.search(query, "SORTBY", field, "ASC" if sign > 0 else "DESC", "LIMIT", offset, 7) == (total, page), query
        self.check_nearest(query, matches)
        self.check_groups(query, matches)

    def rounds(self, writes: int = 3) -> Iterator[None]:
        """Endless, for proxy_clients.running."""
        while True:
            for _ in range(writes):
                self.write()
            self.check()
            yield
