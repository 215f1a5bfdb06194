"""What an index holds: which keys and values, and how it follows expiry, eviction and replaced data."""
import itertools
import json
import random
import struct

import pytest

from lib.resp import ReplyError, replies
from lib.wait import wait_until


def as_dict(pairs):
    return dict(zip(pairs[::2], pairs[1::2]))


def index_info(client):
    return as_dict(client.run("FT.INFO", "i"))


def found(client, query):
    total, *keys = client.run("FT.SEARCH", "i", query, "NOCONTENT", "LIMIT", 0, 10000, "DIALECT", 2, "TIMEOUT", 0)
    assert total == len(keys)
    return sorted(key.decode() for key in keys)


def create(client, definition):
    client.run("FT.CREATE", "i", *definition.split())


def fill(client, numbers):
    return replies(client, [("HSET", f"k{i}", "t", " ".join(f"w{i}x{k}" for k in range(8)) + " all", "n", i) for i in numbers])


@pytest.fixture(name="client")
def client_fixture(sandbox):
    return sandbox.server().connect()


def test_a_bad_value_keeps_its_key_out_and_is_reported(client):
    create(client, "SCHEMA n NUMERIC g GEO v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")
    cases = [("n", "1x", b"Invalid numeric value: '1x'"), ("g", "12", b"Invalid geo string"),
             ("g", "0,89", b"Invalid geo coordinates: 0.000000, 89.000000"),
             ("v", "abc", b"Could not add vector with blob size 3 (expected size 4)")]
    for count, (field, value, error) in enumerate(cases, 1):
        client.run("HSET", "k", "n", 1, "g", "1, 2", "v", "abcd")
        assert found(client, "@g:[1 2 1 m]") == ["k"]
        client.run("HSET", "k", field, value)
        assert found(client, "*") == []
        assert index_info(client)[b"Index Errors"][1:6:2] == [count, error, b"k"]


def test_json_fields_with_several_values(client):
    create(client, "ON JSON SCHEMA $.t AS t TEXT INDEXEMPTY $.g AS g TAG INDEXEMPTY INDEXMISSING $..n AS n NUMERIC $.p AS p GEO "
                   "$.v AS v VECTOR HNSW 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2")
    documents = {"a": {"t": ["red fox", None, "blue"], "g": ["X,y", ""], "n": [1, 9, 9], "p": ["1,1", "5,5"], "v": [[1, 1], [9, 9]]},
                 "b": {"t": "", "g": True, "n": 4, "inner": {"n": -0.0}, "v": [7, 7]}, "c": {"t": None, "v": None}}
    bad = [{"t": 1}, {"g": {}}, {"n": "1"}, {"n": [[1]]}, {"v": [1]}, {"v": [1, "x"]}, {"v": [1, 300]}, {"v": []}, {"v": "ab"}]
    for key, document in [*documents.items(), *enumerate(bad)]:
        client.run("JSON.SET", key, "$", json.dumps(document))
    assert int(index_info(client)[b"hash_indexing_failures"]) == len(bad)
    for query, keys in {"*": "abc", '"red fox"': "a", '"fox blue"': "", '@t:""': "b", r"@g:{x\,y}": "a", "@g:{x}": "", '@g:{""}': "a",
                        "@g:{true}": "b", "ismissing(@g)": "c", "@n:[2 8]": "b", "@n:[0 1]": "ab", "@p:[5 5 1 km]": "a"}.items():
        assert found(client, query) == list(keys), query
    nearest = ("FT.SEARCH", "i", "*=>[KNN 1 @v $v]", "NOCONTENT", "PARAMS", 2, "v", bytes([9, 9]), "DIALECT", 2)
    assert client.run(*nearest) == [1, b"a"]
    replies(client, [("JSON.ARRPOP", "a", "$.v"), ("JSON.ARRPOP", "a", "$.n", 0)])
    assert (client.run(*nearest), found(client, "@n:[0 1]"), found(client, "@n:[9 9]")) == ([1, b"b"], ["b"], ["a"])


@pytest.mark.parametrize("options", ["", "NOOFFSETS", "NOFREQS"])
def test_edits_of_long_arrays_give_the_same_index_as_a_new_build(client, options):
    chance, words = random.Random(options), ["red", "foxes", "kinder", "the", "x", "y"]
    definition = (f"ON JSON {options} LANGUAGE_FIELD $.l SCHEMA $.m[*].t AS t TEXT SORTABLE $.m[*].u AS u TEXT $.s AS title TEXT $.g AS g TAG "
                  "$.m[*].u AS h TAG $.s AS s TAG $.m[*].n AS n NUMERIC $.c AS c NUMERIC INDEXMISSING $.m[-1].n AS last NUMERIC "
                  "$.m[?(@.n>3)].u AS f TAG SORTABLE").split()
    queries = ["red|fox", "kind", "@u:x", "@g:{x}", "@h:{y}", "@s:{red}", "@n:[99 200]", "@c:[1 2]", "ismissing(@c)", "@last:[0 50]",
               "@f:{w1*}", "@t:w1*", "@u:w2*", "@n:[7 9]"]
    queries += ['"red x y"', '"y y"', "x y kinder", "@t:w1* @u:w2*", "(w3* w4*)=>{$inorder:true}"] * (options != "NOOFFSETS")

    def word():
        return chance.choice([*words, f"w{chance.randrange(99)}"])

    def message():
        return {"t": " ".join(word() for _ in range(chance.randrange(5))), "u": word(), "n": chance.randrange(101)}

    def contents(index):
        info = as_dict(client.run("FT.INFO", index))
        return ([info[name] for name in (b"num_docs", b"num_terms", b"num_records", b"offsets_per_term_avg")],
                replies(client, [("FT.SEARCH", index, query, "NOCONTENT", "WITHSCORES", "SCORER", scorer, "DIALECT", 2)
                                 for query in queries for scorer in ("TFIDF", "BM25STD")]),
                [client.run("FT.SEARCH", index, "*", "NOCONTENT", "WITHSORTKEYS", "SORTBY", field) for field in "tfn"])

    client.run("FT.CREATE", "i", *definition)
    for step in range(120):
        size, at = 31 + step // 8, chance.choice([0, -1, chance.randrange(20)])
        if step % 40 == 0:
            client.run("JSON.SET", "k", "$", json.dumps({"c": 0, "m": [message() for _ in range(size)], "g": [word() for _ in range(size)]}))
        name, path, *values = chance.choice([
            *[("ARRAPPEND", "$.m", message())] * 4, ("ARRAPPEND", "$.m", message(), {"t": None}, message()), ("ARRAPPEND", "$.g", word()),
            ("ARRINSERT", "$.m", at, message()), ("ARRPOP", "$.m", at), ("DEL", f"$.g[{at}]"), ("SET", f"$.m[{at}].u", word()),
            ("DEL", f"$.m[{at}].n"), ("SET", f"$.m[{at}]", message()), ("SET", f"$.g[{at}]", word()), ("STRAPPEND", f"$.m[{at}].t", " y y"),
            ("ARRTRIM", "$.m", 2, -1), ("ARRTRIM", "$.m", 0, -2), ("MERGE", f"$.m[{at}]", {"t": None, "n": 8}), ("NUMINCRBY", "$..n", 0),
            ("DEL", "$.m[3,7,3]"), ("SET", "$.m[2:5].t", word()), ("NUMINCRBY", "$.m[?(@.n<9)].n", 2), ("DEL", "$.m[1,2].u"), ("DEL", "$..[5]"),
            ("SET", "$.s", word()), ("SET", "$.c", 1), ("NUMINCRBY", "$.c", 1), ("DEL", "$.c"), ("SET", "$.l", "german"), ("DEL", "$.l")])
        client.run("JSON." + name, "k", path, *map(json.dumps, values))
        client.run("FT.CREATE", "new", *definition)
        assert contents("i") == contents("new"), (step, name, path)
        client.run("FT.DROPINDEX", "new")
    client.run("JSON.ARRAPPEND", "k", "$.m", '{"n": "bad"}')
    assert contents("i")[0][:3] == [0, 0, 0]


@pytest.mark.parametrize("length", [34, 128])  # beyond 128, the index has copies
def test_edits_of_arrays_of_vectors(client, length):
    numbers, paths = itertools.count(1), {"a": "$.a", "b": "$.a[*]", "c": "$.c[*].v", "d": "$.c[?(@.n>0)].v"}
    create(client, "ON JSON SCHEMA " + " ".join(f"{path} AS {name} VECTOR HNSW 6 TYPE FLOAT32 DIM 64 DISTANCE_METRIC L2" for name, path in paths.items()))

    def vector():
        return [next(numbers), *[0] * 63]

    def chunk():
        return {"n": 1, "v": vector()}

    def numbers_in(value):
        return {n for part in value for n in numbers_in(part)} if isinstance(value, list) else {value} - {0, None}

    client.run("JSON.SET", "k", "$", json.dumps({"a": [vector() for _ in range(length)], "c": [chunk() for _ in range(length + length // 16)]}))
    edits = [[("ARRAPPEND", "$.a", vector(), None, vector()), ("ARRINSERT", "$.a", 0, vector()), ("SET", "$.a[9][0]", next(numbers)),
              ("DEL", "$.a[2,5]"), ("SET", "$.a[-3]", vector()), ("ARRTRIM", "$.a", 9, -1)],
             [("ARRAPPEND", "$.c", chunk(), {}), ("SET", "$.c[1].v", [vector(), vector()]), ("SET", "$.c[20]", chunk()), ("SET", "$.c[3:6].n", 0),
              ("DEL", "$.c[?(@.n==0)]"), ("DEL", "$.c[7,9].v"), ("ARRPOP", "$.c", 1), ("NUMINCRBY", "$.c[4,5].n", -1)]]
    used = range(1, next(numbers))
    for fields, writes in zip(("ab", "cd"), edits):
        replies(client, [("JSON." + name, "k", path, *map(json.dumps, values)) for name, path, *values in writes])
        for field in fields:
            query = "FT.SEARCH", "i", f"@{field}:[VECTOR_RANGE 0.1 $v]", *"NOCONTENT TIMEOUT 0 DIALECT 2 PARAMS 2 v".split()
            hits = replies(client, [(*query, struct.pack("f252x", n)) for n in used])
            assert {n for n, hit in zip(used, hits) if hit[0]} == numbers_in(json.loads(client.run("JSON.GET", "k", paths[field]))), field
    client.run("JSON.ARRAPPEND", "k", "$.a", "[1]")
    assert found(client, "*") == []


def test_filter_language_and_score_come_from_the_document(client):
    create(client, "FILTER @n>9&&@__key!='c' LANGUAGE_FIELD language SCORE_FIELD score SCHEMA t TEXT number AS n NUMERIC")
    replies(client, [("HSET", key, "t", "Kinder", "number", number) for key, number in (("a", 10), ("b", 9), ("c", 10))])
    assert (found(client, "*"), found(client, "kind")) == (["a"], [])
    client.run("HSET", "a", "language", "german", "score", 0.5)
    assert client.run("FT.SEARCH", "i", "kind", "NOCONTENT", "WITHSCORES", "SCORER", "DOCSCORE") == [1, b"a", b"0.5"]
    replies(client, [("HDEL", "a", "number"), ("HINCRBY", "b", "number", 1)])
    assert found(client, "*") == ["b"]


def test_a_comparison_with_a_missing_field_is_false_in_a_filter(client):
    replies(client, [("HSET", name, name, 1) for name in "abc"])
    for condition, keys in {"@a==1||@b==1": "ab", "@a||@b": "ab", "@a!=2": "a", "2>@a": "a", "@a==@b": "", "!(@a==1)": "bc", "!(@a&&@b)": "abc",
                            "!exists(@a)": "bc", "case(@a,1,1)||@b": "ab", "!@a": "", "@a+1>0||@b": "a", "abs(@a)||@b": "a"}.items():
        create(client, f"FILTER {condition} SCHEMA a NUMERIC b NUMERIC")
        assert found(client, "*") == list(keys), condition
        client.run("FT.DROPINDEX", "i")


def test_each_index_gets_the_keys_with_its_prefixes(client):
    chance, indexes = random.Random(1), {}
    keys = ["".join(letters) for size in range(5) for letters in itertools.product("ab", repeat=size)]
    for step in range(80):
        name = chance.randrange(8)
        if indexes.pop(name, None):
            client.run("FT.DROPINDEX", name)
        else:
            indexes[name] = tuple(chance.choices(keys, k=2))
            client.run("FT.CREATE", name, "PREFIX", 2, *indexes[name], "SCHEMA", "n", "NUMERIC")
        replies(client, [("HSET", key, "n", step) for key in keys])
        counts = replies(client, [("FT.SEARCH", index, f"@n:[{step} {step}]", "LIMIT", 0, 0) for index in indexes])
        assert counts == [[sum(key.startswith(prefixes) for key in keys)] for prefixes in indexes.values()]


def test_due_keys_and_fields_are_not_found_before_they_are_deleted(sandbox):
    primary, replica = sandbox.server(), sandbox.server()
    writer, reader = primary.connect(), replica.connect()
    writer.run("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    create(writer, "SCHEMA t TEXT INDEXMISSING n NUMERIC")
    fill(writer, range(4))
    replica.follow(primary)
    replies(writer, [("PEXPIRE", "k0", 30), ("HPEXPIRE", "k1", 30, "FIELDS", 1, "t"), ("HPEXPIRE", "k2", 30, "FIELDS", 2, "t", "n")])
    wait_until(lambda: reader.run("HGET", "k2", "t") is None, "all is due")
    for client in (reader, writer):
        assert [found(client, query) for query in ("*", "all", "ismissing(@t)")] == [["k1", "k3"], ["k3"], ["k1"]]
        assert client.run("FT.SEARCH", "i", "@n:[0 2]") == [1, b"k1", [b"n", b"1"]]
        assert (int(index_info(client)[b"num_docs"]), client.run("DBSIZE")) == (2, 4)


def test_a_document_follows_the_latest_deadline_of_its_key(client):
    client.run("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    create(client, "ON JSON SCHEMA $[*] AS t TEXT")
    commands = [command % key for key in "abcd" for command in ("JSON.SET %s $ []", "PEXPIRE %s 30", 'JSON.ARRAPPEND %s $ "new"')]
    commands += ["PERSIST a", "EXPIRE b 1000", "EXPIRE c 1000 NX", "JSON.SET c $ [] NX", "PERSIST d", "PEXPIRE d 30", "SET clock 1 PX 30"]
    replies(client, [command.split() for command in ("MULTI", *commands, "EXEC")])
    wait_until(lambda: not client.run("EXISTS", "clock"), "the first deadlines have passed")
    assert found(client, "new") == ["a", "b"]


def test_an_index_shrinks_with_its_keys(client):
    def size_after_check(numbers):
        assert found(client, "all @n:[1000 2999]") == [f"k{i}" for i in numbers if 1000 <= i < 3000]
        return int(client.info("search_used_memory_indexes"))

    writes = [("HSET", f"k{i}", "t", f"all w{i % 7}", "n", i) for i in range(4000)]
    create(client, "SCHEMA t TEXT n NUMERIC")
    replies(client, writes)
    full = size_after_check(range(4000))
    client.run("DEL", *(f"k{i}" for i in range(4000) if i % 20))
    client.run("MEMORY", "PURGE")  # which moves what is left
    assert size_after_check(range(0, 4000, 20)) < full / 8
    replies(client, writes)
    assert size_after_check(range(4000)) < full * 1.1


def limit_memory(client, policy):
    limit = int(client.info("used_memory")) + 1_000_000
    client.run("CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", limit)
    return limit


def test_eviction_makes_room_for_the_index(client):
    fill(client, range(2000))
    limit = limit_memory(client, "allkeys-lru")
    create(client, "SCHEMA t TEXT n NUMERIC")
    wait_until(lambda: int(client.info("evicted_keys")) and not int(index_info(client)[b"indexing"]), "the build has evicted keys")
    assert set(fill(client, range(2000, 4000))) == {2}
    assert int(client.info("used_memory")) < limit + 200_000
    client.run("CONFIG", "SET", "maxmemory", 0)
    keys = sorted(key.decode() for key in client.run("KEYS", "*"))
    assert found(client, "all") == keys and 400 < len(keys) < 2000


def test_a_full_server_searches_and_has_room_once_the_index_is_dropped(client):
    fill(client, range(3000))
    limit_memory(client, "noeviction")
    create(client, "SCHEMA t TEXT")
    assert found(client, "w2999x0") == ["k2999"]
    with pytest.raises(ReplyError, match="OOM"):
        client.run("HSET", "new", "t", "x")
    assert replies(client, [("FT.DROPINDEX", "i"), ("HSET", "new", "t", "x")]) == [b"OK", 1]


def test_clients_are_served_during_a_build_and_their_writes_count(client):
    fill(client, range(10_000))
    create(client, "SCHEMA t TEXT n NUMERIC")
    progress = []
    while (share := float(index_info(client)[b"percent_indexed"])) < 1 and len(progress) < 1000:
        client.run("RENAME", f"k{len(progress)}", f"renamed{len(progress)}")
        progress.append(share)
    assert progress and progress == sorted(progress)
    assert found(client, "all") == sorted(key.decode() for key in client.run("KEYS", "*"))


def test_times_do_not_depend_on_the_zone_of_the_server(sandbox, monkeypatch):
    monkeypatch.setenv("TZ", "EAST-9")
    c = sandbox.server().connect()
    c.run("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    c.run("HSET", "k", "n", 90000)
    steps = ("APPLY", 'timefmt(@n, "%s %%s %H %")', "AS", "text", "APPLY", 'parsetime("90000", "%s")', "AS", "number")
    assert c.run("FT.AGGREGATE", "i", "*", *steps)[1][-4:] == [b"text", b"90000 %s 01 %", b"number", b"90000"]
    steps = ("APPLY", 'parsetime("1970-01-02 03 +0200", "%F %H %z")', "AS", "number")
    assert c.run("FT.AGGREGATE", "i", "*", *steps)[1][-1] == b"90000"
