"""Search indexes in the matrix: rows of documents, their definitions, and the answers that the model expects."""
import json
import random
import struct

from lib import optional, wait_until

from .client import Client, Fault
from .dataset import PREFIX, TIMED_DB, Dataset
from .row import Command, Row, Value, pairs

VECTOR = "VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
HAS_SHAPES = not optional.SHAPES & optional.missing()
AREA = "GEOSHAPE FLAT" if HAS_SHAPES else "TAG"
SCHEMAS = {"HASH": f"sku NUMERIC blurb TEXT PHONETIC dm:en area {AREA} spot " + VECTOR,
           "JSON": f"$.sku AS sku NUMERIC $.blurb AS blurb TEXT PHONETIC dm:en $.area AS area {AREA} $.spot AS spot "
                   + VECTOR.replace("HNSW 6", "SVS-VAMANA 8 COMPRESSION LVQ4")}
INDEXES = [(db, kind) for db in (0, TIMED_DB) for kind in SCHEMAS]


class HashDocument(Value):
    """All its fields follow from one number."""

    type_name, kind = "hash", "HASH"

    def __init__(self, rng: random.Random) -> None:
        self.sku = rng.randrange(1, 1 << 23)

    def create(self, key: bytes) -> list[Command]:
        return [("HSET", key, "sku", self.sku, "blurb", "sofa w%d" % self.sku, "spot", struct.pack("<2f", self.sku, 1),
                 "area", "POINT(%d 1)" % self.sku)]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        self.sku = rng.randrange(1, 1 << 23)
        return self.create(key)

    def reads(self, key: bytes) -> list[Command]:
        return [("HGET", key, "sku")]

    def parse(self, replies: list) -> object:
        return int(replies[0])

    def contents(self) -> object:
        return self.sku


class JsonDocument(HashDocument):
    type_name, kind = "ReJSON-RL", "JSON"

    def create(self, key: bytes) -> list[Command]:
        return [("JSON.SET", key, "$", json.dumps({"sku": self.sku, "blurb": "sofa w%d" % self.sku, "spot": [self.sku, 1],
                                                   "area": "POINT(%d 1)" % self.sku}))]

    def reads(self, key: bytes) -> list[Command]:
        return [("JSON.GET", key, ".sku")]


ROWS = [Row("search/hash", HashDocument), Row("search/json", JsonDocument)]


def define(client: Client, only_documents: bool) -> None:
    """In the forms that Redis replicates, which can be repeated, and which a single shard accepts. Unless `only_documents`, the
    indexes look at all hashes and JSON values, which then cannot go to disk."""
    prefixes = [PREFIX + b"{%c}:search/" % tag for tag in b"abcdef"] if only_documents else [PREFIX]
    for db, kind in INDEXES:
        client.run(db, [("_FT._CREATEIFNX", kind, "ON", kind, "PREFIX", len(prefixes), *prefixes, "FILTER", "exists(@sku)", "SCHEMA",
                         *SCHEMAS[kind].split()),
                        ("_FT._ALIASADDIFNX", "alias:" + kind, kind), ("_FT.SYNUPDATE", kind, "seats", "sofa", "couch")])


def documents(data: Dataset, db: int, kind: str) -> dict[bytes, int]:
    return {key.name: key.value.sku for key in data.active
            if key.db == db and isinstance(key.value, HashDocument) and key.value.kind == kind}


def expect(client: Client, when: str, what: object, found: object, expected: object) -> None:
    if found != expected:
        raise Fault("%s, %s answers %s with %s instead of %s" % (when, client.node.name, what, found, expected))


def check_counts(client: Client, data: Dataset, when: str) -> None:
    for db, kind in INDEXES:
        def info(db: int = db, kind: str = kind) -> dict:
            return pairs(client.run(db, [("FT.INFO", "alias:" + kind)])[0])

        wait_until(lambda info=info: not info()[b"indexing"], "the index is built")
        expect(client, when, "FT.INFO " + kind, info()[b"num_docs"], len(documents(data, db, kind)))


def check_queries(client: Client, data: Dataset, when: str) -> None:
    for db, kind in INDEXES:
        skus = documents(data, db, kind)
        queries: dict[tuple, list[bytes]] = {("couch sopha", "SORTBY", "sku"): sorted(skus, key=skus.__getitem__)}
        for name, sku in skus.items():
            queries["w%d @sku:[%d %d]" % (sku, sku, sku), "VERBATIM"] = [name]
            if HAS_SHAPES:
                queries["@area:[INTERSECTS $s]", "PARAMS", 2, "s", "POINT(%d 1)" % sku, "DIALECT", 2] = [name]
            queries["*=>[KNN 1 @spot $v]", "PARAMS", 2, "v", struct.pack("<2f", sku, 1), "DIALECT", 2] = [name]
        replies = client.run(db, [("FT.SEARCH", "alias:" + kind, *query, "NOCONTENT") for query in queries])
        for (query, names), reply in zip(queries.items(), replies):
            expect(client, when, query, reply, [len(names), *names])
