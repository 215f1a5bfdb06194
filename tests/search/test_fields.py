"""Shapes, sounds, languages and SKIPINITIALSCAN, with the libraries and the feature level that they need."""
import math
import pathlib
import random
import struct

import pytest
import redis

from lib import Deployment, wait_until
from lib.levels import refused
from lib.moves import start_move, wait_for_plan
from lib.optional import CHINESE, SHAPES, needs
from lib.resp import replies
from lib.scaling import CLUSTER_MODE
from lib.shards import start_shards

EXTENDED = ["SCHEMA g GEOSHAPE", "LANGUAGE chinese SCHEMA t TEXT", "SCHEMA t TEXT PHONETIC dm:en", "LANGUAGE malay SCHEMA t TEXT",
            "SCHEMA v VECTOR SVS-VAMANA 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
            "SKIPINITIALSCAN SCHEMA t TEXT"]


def run(node, *lines):
    return [node.run(*line.split()) for line in lines][-1]


def find(node, query, *options, index="i"):
    return " ".join(sorted(node.run("FT.SEARCH", index, query, "NOCONTENT", "LIMIT", 0, 1000, "TIMEOUT", 0, "DIALECT", 2, *options)[1:]))


def related(node, relation, shape):
    return find(node, f"@g:[{relation} $s]", "PARAMS", 2, "s", shape)


def box(left, bottom, right, top):
    return f"POLYGON(({left} {bottom}, {right} {bottom}, {right} {top}, {left} {top}, {left} {bottom}))"


# --- shapes ---

@needs(SHAPES)
def test_flat_boxes_of_all_sizes_follow_a_model(sandbox):
    server, rng, boxes = sandbox.server(), random.Random(1), {}

    def draw():
        x, y, width, height = (rng.choice([1e-3, 1, 1e3, 1e12]) * rng.uniform(low, 9) for low in (-9, -9, 4, 4))
        return x, y, x + width, y + height

    def meet(a, b):
        return a[0] <= b[2] and b[0] <= a[2] and a[1] <= b[3] and b[1] <= a[3]

    def within(a, b):
        return b[0] <= a[0] and b[1] <= a[1] and a[2] <= b[2] and a[3] <= b[3]

    run(server, "FT.CREATE i SCHEMA g GEOSHAPE FLAT", "HSET shapeless t x")
    for _ in range(20):
        changes = {str(rng.randrange(300)): draw() for _ in range(30)}
        boxes.update(changes)
        replies(server.connect(), [*(("HSET", key, "g", box(*value)) for key, value in changes.items()), ("DEL", boxes.popitem()[0])])
        query = draw()
        for relation, holds in dict(WITHIN=within, CONTAINS=lambda a, b: within(b, a), INTERSECTS=meet,
                                    DISJOINT=lambda a, b: not meet(a, b)).items():
            assert related(server, relation, box(*query)).split() == sorted(key for key, value in boxes.items() if holds(value, query))


@needs(SHAPES)
def test_shapes_on_the_sphere(sandbox):
    server = sandbox.server()
    run(server, "FT.CREATE i ON JSON SCHEMA $.g AS g GEOSHAPE")
    for key, shape in dict(band=box(0, 40, 90, 50), arctic="POLYGON((0 80, 120 80, -120 80))", wedge="POLYGON((170 -80, -170 -80, 0 -90))",
                           fiji="POLYGON((170 -9, -170 -9, -170 9, 170 9), (-175 0, -174 0, -174 1))", spot="point(-180 5)").items():
        server.run("JSON.SET", key, "$", '{"g": "%s"}' % shape)
    top = math.degrees(math.atan(math.tan(math.radians(50)) * math.cos(math.radians(14)) / math.cos(math.radians(45))))
    for relation, shape, expected in [
            ("CONTAINS", f"POINT(31 {top - 0.001})", "band"), ("CONTAINS", f"POINT(31 {top + 0.001})", ""),
            ("CONTAINS", "POINT(45 45)", ""),
            ("CONTAINS", "POINT(0 45)", ""), ("INTERSECTS", "POINT(0 45)", "band"), ("WITHIN", box(90, 50, 0, 30), "band"),
            ("CONTAINS", "POINT(-179 0)", "fiji"), ("CONTAINS", "POINT(-174.1 0.1)", ""), ("INTERSECTS", "POINT(180 5)", "fiji spot"),
            ("CONTAINS", box(-9, 86, 9, 87), "arctic"), ("WITHIN", "POLYGON((50 70, -50 70, -140 70, 140 70))", "arctic"),
            ("CONTAINS", "POINT(180 -89)", "wedge"), ("DISJOINT", box(179, -85, -179, 0), "arctic band spot"),
            ("INTERSECTS", "POLYGON((0 -30, 20 25, 120 25, -120 25, -20 25))", "arctic band"),
            ("INTERSECTS", "POLYGON((0 30, -20 -25, -120 -25, 120 -25, 20 -25))", "wedge"),
            ("WITHIN", box(-180, -90, 180, 90), "arctic band fiji spot wedge")]:
        assert related(server, relation, shape) == expected, (relation, shape)


@needs(SHAPES)
def test_large_polygons_are_compared_alike_with_and_without_a_helper(sandbox):
    server = sandbox.server()
    run(server, "FT.CREATE i SCHEMA g GEOSHAPE FLAT")
    land = "POLYGON((%s, 0 9000))" % ",".join(f"{x:120} 0" for x in range(9001))  # longer than other parameters may be
    shapes = dict(land=land, coast=box(0, 0, 9, 9), inland=box(1, 1, 9, 9), border=box(1, 1, 8000, 8000), sea=box(7000, 7000, 8000, 8000))
    replies(server.connect(), [("HSET", key, "g", shape) for key, shape in shapes.items()])
    for query, shape, expected in [("@g:[WITHIN $s]", "land", "coast inland land"), ("@g:[DISJOINT $s]", "sea", "coast inland land"),
                                   ("-@g:[CONTAINS $s] | @g:[DISJOINT $s]", "coast", "border inland sea")]:
        words = "FT.SEARCH", "i", query, *"NOCONTENT TIMEOUT 0 DIALECT 2 PARAMS 2 s".split(), shapes[shape]
        plain, *_, (atomic,) = replies(server.connect(), [words, ("MULTI",), words, ("EXEC",)])
        assert plain == atomic and sorted(plain[1:]) == expected.encode().split()


@needs(SHAPES)
def test_a_knn_filter_with_a_shape_is_not_tested_in_the_graph(sandbox):
    """There it could not wait for the helper thread. This graph is so poor that only a scan gives exact results."""
    server, rng = sandbox.server(), random.Random(1)
    run(server, "FT.CREATE i SCHEMA g GEOSHAPE FLAT v VECTOR HNSW 12 TYPE FLOAT32 DIM 32 DISTANCE_METRIC L2 M 2 EF_CONSTRUCTION 2 EF_RUNTIME 1")
    vectors = [struct.pack("32f", *(rng.random() for _ in range(32))) for _ in range(3000)]
    replies(server.connect(), [("HSET", n, "g", "POINT(1 1)", "v", vector) for n, vector in enumerate(vectors)])
    for n in range(0, 3000, 300):
        assert find(server, "@g:[WITHIN $s]=>[KNN 1 @v $v]", "PARAMS", 4, "s", box(0, 0, 9, 9), "v", vectors[n]) == str(n)


@needs(SHAPES)
def test_a_bad_shape_is_explained(sandbox):
    server = sandbox.server()
    run(server, "FT.CREATE i SCHEMA g GEOSHAPE")
    zigzag = "POLYGON((%s))" % ",".join(f"{i % 2 / 1e4 + i / 1e9} {i % 2 / 1e4}" for i in range(4000))
    for shape, reason in [("", "Expected POINT"), ("POINT(1)", "two coordinates"), ("POINT(1 nan)", "two coordinates"),
                          ("POINT(1 91)", "out of range"), ("POINT(1 1) x", "Too many"), ("POLYGON(())", "too few"),
                          ("POLYGON((0 0, 1 1, 1 0, 0 1))", "Self-intersection"), (box(0, 0, 180, 1), "180 degrees"), (zigzag, "Simplify")]:
        replies(server.connect(), [("HSET", "k", "g", "POINT(0 0)"), ("HSET", "k", "g", shape)])
        assert find(server, "*") == "" and reason in str(server.run("FT.INFO", "i"))
        with pytest.raises(redis.ResponseError, match=reason):
            related(server, "WITHIN", shape)


@needs(SHAPES)
def test_a_query_tests_only_the_shapes_nearby(sandbox):
    server = sandbox.server()
    run(server, "FT.CREATE i SCHEMA g GEOSHAPE FLAT")
    replies(server.connect(), [("HSET", f"{x},{y}", "g", box(x, y, x + 1, y + 1)) for x in range(30) for y in range(30)])
    found, profile = server.run(*"FT.PROFILE i SEARCH QUERY".split(), "@g:[CONTAINS $s]", "PARAMS", 2, "s", "POINT(9.5 9.5)", "DIALECT", 2)
    assert found[:2] == [1, "9,9"] and int(str(profile).split("'Counter', ")[1].split(",")[0]) < 40


# --- words ---

@needs(SHAPES | CHINESE)
def test_sounds_and_languages_across_shards(sandbox):
    proxy = start_shards(sandbox, 2).proxy
    run(proxy, "FT.CREATE i LANGUAGE_FIELD l SCHEMA t TEXT n TEXT PHONETIC dm:fr g GEOSHAPE",
        "HSET a n John,Schmidt t Philip,Acme™,cafe\u0301,naïve g POINT(1,1)", "HSET b l chinese t Redis支持主从同步。数据可以复制",
        "HSET c l chinese t 數據的同步", "HSET d l tagalog t pinaglulutuan,kumakain", "HSET e l malay t perniagaan")
    for language, answers in dict(
            english={"jon shmit": "a", "filip": "", "@t:jon": "", '"jon"': "", "(jon john)=>{$phonetic: false}": "", "同步": "b c",
                     "@n:jon=>{$phonetic: true}": "a", "acme Acme® café nai\u0308ve": "a"},
            chinese={"同步數據": "b c", "redis支持": "b", '"主从同步"': "b", '"同步主从"': "", "據": "", "數*": "b c",
                     "主从同*": "b", "*从同步": "b", "*持主從同*": "b", "从同步*": "", "同步an*": "", "*is同步": "b"},
            tagalog={"magluto kain": "d"}, malay={"berniaga": "e"}).items():
        assert {query: find(proxy, query, "LANGUAGE", language) for query in answers} == answers
    run(proxy, "FT.CREATE z LANGUAGE chinese SCHEMA t TEXT")
    assert run(proxy, "FT.SPELLCHECK z 主从同步|數據") == []
    assert run(proxy, "FT.SEARCH i jon HIGHLIGHT RETURN 1 n")[2][1] == "<b>John</b>,Schmidt"
    assert run(proxy, "FT.SEARCH i 数据的 LANGUAGE chinese HIGHLIGHT RETURN 1 t")[2][1] == "<b>數據</b><b>的</b>同步"
    assert related(proxy, "WITHIN", box(0, 0, 2, 2)) == "a"


# --- libraries and peers ---

@needs(SHAPES | CHINESE)
def test_libraries_are_loaded_on_demand_and_a_missing_one_loses_nothing(sandbox):
    for name in ("libgeos_c.so.1", "libfriso.so.0"):
        (sandbox.folder / name).touch()
    primary, lacking = sandbox.server(), sandbox.server(env={"LD_LIBRARY_PATH": str(sandbox.folder)})
    run(primary, "FT.CREATE plain LANGUAGE_FIELD l SCHEMA t TEXT", "HSET k t 数据同步 g POINT(1,1)", "FT.SEARCH plain x")
    mapped = pathlib.Path(f"/proc/{primary.popen.pid}/maps").read_text(encoding="utf-8")
    assert not any(name in mapped for name in ("libgeos", "libfriso", "libopencc"))
    for number, definition in enumerate(EXTENDED[:2]):
        run(primary, f"FT.CREATE {number} {definition}")
        with pytest.raises(redis.ResponseError, match="needs the package lib"):
            run(lacking, f"FT.CREATE {number} {definition}")
    lacking.follow(primary)
    assert find(lacking, "*", index="plain") == "k"
    run(primary, "HSET k l chinese")
    wait_until(lambda: run(lacking, "HGET k l"), "the replica has the language")
    for index in 0, 1, "plain":
        with pytest.raises(redis.ResponseError, match="needs the package lib"):
            find(lacking, "同步" if index == "plain" else "*", index=index)
    assert find(lacking, "english", index="plain") == ""
    wait_until(lambda: lacking.log().count("needs the package lib") == 2, "the log names both libraries")
    run(lacking, "SAVE")
    lacking.stop()
    del lacking.env["LD_LIBRARY_PATH"]
    lacking.start()
    assert find(lacking, "*", index=0) == find(lacking, "同步", index=1) == find(lacking, "同步", index="plain") == "k"


@needs(SHAPES | CHINESE)
def test_the_last_release_is_sent_no_extended_definition(sandbox, released):
    primary, old = sandbox.server(), sandbox.server(program=released / "torc-server")
    old.follow(primary)
    run(primary, "FT.CREATE i SCHEMA geoshape TAG phonetic TEXT")
    for line in ["FT.ALTER i SCHEMA ADD g GEOSHAPE", *("FT.CREATE new " + definition for definition in EXTENDED)]:
        for carrier in ("", "_FT.CHANGE CHECK ", "_FT.CHANGE RUN 0 "):
            with refused(old.address):
                run(primary, carrier + line)


@needs(SHAPES)
def test_the_record_for_redis_has_the_whole_definition(sandbox):
    server, path = sandbox.server("--dir", sandbox.folder), sandbox.folder / "dump.rdb"
    before = run(server, "FT.CREATE i LANGUAGE malay SCHEMA g GEOSHAPE FLAT h GEOSHAPE t TEXT PHONETIC dm:en", "HSET k t John", "SAVE",
                 "FT.INFO i")
    server.stop()
    path.write_bytes(path.read_bytes().replace(b"torc-search", b"unknown-aux")[:-8] + bytes(8))
    server.start()
    assert run(server, "FT.INFO i")[:8] == before[:8] and find(server, "jon") == "k"


# --- SKIPINITIALSCAN ---

def test_skipped_keys_stay_out_on_replicas_and_after_restarts(sandbox):
    primary = sandbox.server("--appendonly", "yes", "--repl-catch-up-min-keys", 1)
    replicas = [sandbox.server("--repl-catch-up-min-keys", 1) for _ in ("by the stream", "by a full sync", "ready for a catch-up")]
    run(replicas[2], *(f"HSET {key} t x" for key in ("a", "b", "c", "d", "new")))
    replicas[0].follow(primary)
    run(primary, *(f"HSET {key} t x" for key in "abcd"), "FT.CREATE i SKIPINITIALSCAN SCHEMA t TEXT", "HSET a t x", "HSET new t x",
        "HSETNX b t unchanged")
    for replica in replicas:
        replica.follow(primary)
        wait_until(lambda replica=replica: replica.run("EXISTS", "new"), "the replica has all writes")
        assert find(replica, "x") == "a new"
    run(primary, "DEBUG LOADAOF")
    assert find(primary, "x") == "a new"
    run(primary, "BGREWRITEAOF")
    wait_until(lambda: not any(primary.info("persistence")["aof_rewrite_" + state] for state in ("scheduled", "in_progress")), "it is done")
    run(primary, "HSET c u x")
    primary.stop()
    primary.start()
    assert find(primary, "x") == "a c new"
    with pytest.raises(redis.ResponseError, match="Omit the option"):
        run(primary, "FT.ALTER i SKIPINITIALSCAN SCHEMA ADD u TEXT")
    run(primary, "FT.ALTER i SCHEMA ADD u TEXT")
    assert find(primary, "x") == "a b c d new"


def test_a_snapshot_does_not_list_a_rejected_key_as_skipped(sandbox):
    """The snapshot may hold an earlier value of that key, which the index accepts."""
    server, path = sandbox.server("--dir", sandbox.folder, "--rdbcompression", "no"), sandbox.folder / "dump.rdb"
    run(server, "HSET old t open", "FT.CREATE i FILTER @t=='open' SKIPINITIALSCAN SCHEMA t TEXT", "HSET new t shut", "SAVE")
    server.stop()
    path.write_bytes(path.read_bytes().replace(b"shut", b"open")[:-8] + bytes(8))
    server.start()
    assert find(server, "*") == "new"


def test_skipped_keys_stay_out_when_slots_move(sandbox):
    deployment = Deployment(sandbox, {"one": 1, "two": 2}, sentinels=1, use_ctl=True, tolerant=True,
                            server_options=CLUSTER_MODE).start(replicate=False)
    proxy = deployment.proxy
    replica, = (server for server in deployment.servers if server not in (deployment.primary("one"), deployment.primary("two")))
    run(proxy, "HSET {a}old t x", "HSET {b}old t x", "HSET {b}large t x " + " ".join(map(str, range(2000))),
        "FT.CREATE i SKIPINITIALSCAN SCHEMA t TEXT", "HSET a t x", "HSET b t x")
    assert find(proxy, "x") == "a b"
    start_move(deployment, "two", "0-8191")
    wait_for_plan(deployment)
    assert find(proxy, "x") == "a b"
    wait_until(lambda: replica.info("search")["search_documents"] == 2, "the replica has the same documents")
    wait_until(lambda: not deployment.primary("one").run("FT._LIST"), "the shard without slots has dropped its definitions")
    start_move(deployment, "one", "0-8191")
    wait_for_plan(deployment)
    assert find(proxy, "x") == "a b"
    run(deployment.primary("two"), "_FT.SYNC RESET")
    assert find(proxy, "x") == "a b {a}old", "a shard that gets the index again loses no document"
