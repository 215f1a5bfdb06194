"""The graph of a vector field is saved, so that a restart or a full sync does not build it again."""
import math
import random
import struct

import pytest

from lib import wait_until

COUNT = 1200  # a smaller index is scanned
DIMENSIONS = 64  # shorter vectors are not quantized
REPEATS = 8  # of each component, which keeps the model fast


class Points:
    """An index, and a model of its keys."""

    def __init__(self, server):
        self.rng, self.points = random.Random(1), {}
        server.run(*f"FT.CREATE near SCHEMA tag TAG v VECTOR HNSW 10 TYPE FLOAT32 DIM {DIMENSIONS} DISTANCE_METRIC L2 M 8 EF_CONSTRUCTION 32".split())
        self.write(server, range(COUNT))
        assert restored(server) == 0

    def draw(self):
        point = [self.rng.uniform(-1, 1) for _ in range(DIMENSIONS // REPEATS)]
        return point, struct.pack(f"<{DIMENSIONS}f", *point * REPEATS)

    def write(self, server, numbers):
        pipeline = server.client().pipeline(transaction=False)
        for key in (b"p:%d" % n for n in numbers):
            self.points[key], blob = self.draw()
            pipeline.hset(key, "v", blob)
        pipeline.execute()

    def nearest(self, point):
        return set(sorted(self.points, key=lambda key: math.dist(point, self.points[key]))[:10])

    def assert_recall(self, server):
        connection, found = server.connect(), 0
        for point, blob in (self.draw() for _ in range(20)):
            reply = connection.run("FT.SEARCH", "near", "*=>[KNN 10 @v $v EF_RUNTIME 20]", "PARAMS", 2, "v", blob, "NOCONTENT", "DIALECT", 2)
            found += len(self.nearest(point) & set(reply[1:]))
        assert found >= 190


def restored(server):
    """Waits until the graph is complete, and returns how many vectors it took from a saved one."""
    def is_linked():
        info = server.info("search")
        return info["search_documents"] == COUNT and info["search_vectors_unlinked"] == 0

    wait_until(is_linked, "all vectors are linked")
    return server.info("search")["search_vectors_restored"]


def wait_for_files(server):
    fields = "rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled"
    wait_until(lambda: not any(map(server.info("persistence").get, fields)), "the files are written")


def crash(server):
    wait_for_files(server)
    server.kill()
    server.start()


@pytest.mark.quick
def test_restart_from_a_snapshot(sandbox):
    server = sandbox.server()
    points = Points(server)
    server.run("SAVE")
    crash(server)
    assert restored(server) == COUNT
    points.assert_recall(server)


def test_writes_during_the_snapshot(sandbox):
    """The keys are those of the snapshot's start, and the graph is that of its end."""
    server = sandbox.server("--rdb-key-save-delay", "1000000")
    points = Points(server)
    saved = dict(points.points)
    server.run("BGSAVE")
    points.write(server, range(COUNT - 50, COUNT + 50))
    server.run("CONFIG", "SET", "rdb-key-save-delay", 0)
    crash(server)
    points.points = saved
    assert 0.9 * COUNT < restored(server) <= COUNT - 50
    points.assert_recall(server)


def test_full_sync_and_then_the_append_only_file(sandbox):
    """The replica writes its base right after the sync. Later writes are in the increment."""
    primary, replica = sandbox.server(), sandbox.server("--appendonly", "yes", "--appendfsync", "always")
    points = Points(primary)
    replica.follow(primary)
    assert restored(replica) == COUNT
    points.assert_recall(replica)
    wait_for_files(replica)
    replica.run("REPLICAOF", "NO", "ONE")
    points.write(replica, range(20))
    crash(replica)
    assert 0.9 * COUNT < restored(replica) <= COUNT - 20
    points.assert_recall(replica)


def test_damaged_graph_is_built_again(sandbox):
    server = sandbox.server("--rdbchecksum", "no", "--rdbcompression", "no")
    points = Points(server)
    server.run("SAVE")
    file = server.folder / "dump.rdb"
    data = bytearray(file.read_bytes())
    start = data.index(b"torc-graph") + 100
    data[start:start + 1000] = b"\xff" * 1000
    file.write_bytes(data)
    crash(server)
    assert restored(server) == 0
    assert "saved graph of a vector field is damaged" in server.log()
    points.assert_recall(server)


def test_redis_loads_the_snapshot(sandbox, redis8_with):
    other, server = redis8_with("FT.SEARCH"), sandbox.server()
    points = Points(server)
    server.run("SAVE")
    (other.folder / "dump.rdb").write_bytes((server.folder / "dump.rdb").read_bytes())
    crash(other)
    points.assert_recall(other)


def test_compaction_moves_the_vectors(sandbox):
    server = sandbox.server("--activedefrag", "no", "--active-defrag-ignore-bytes", 1, "--active-defrag-threshold-lower", 0)
    points = Points(server)
    points.write(server, range(COUNT, 3 * COUNT))
    points.points = dict(list(points.points.items())[::3])
    server.run("DEL", *(b"p:%d" % n for n in range(3 * COUNT) if n % 3))
    server.run("CONFIG", "SET", "activedefrag", "yes")

    def has_moved_vectors():
        stats = server.info("stats")
        return stats["active_defrag_hits"] > stats["active_defrag_key_hits"] + COUNT / 4

    wait_until(has_moved_vectors, "more than the keys has moved")
    points.assert_recall(server)
