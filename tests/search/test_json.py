"""JSON documents in stored forms, in RESP3, with events and rights, and across shards."""
import json
import pathlib
import random
import struct

import pytest

from lib.resp import TextConnection, replies
from lib.shards import assert_shards_were_crossed, start_shards
from lib.wait import wait_until

SEEDS = pathlib.Path(__file__).parents[1] / "fuzz/seeds/json_fuzz"
MODULE_ID = 0x45E25238DF912C00  # ReJSON-RL, without a version


def connect(node, protocol=2):
    return TextConnection(node.host, node.port, protocol)


def payload(version, items):
    return b"\x07\x81" + struct.pack(">Q", MODULE_ID + version) + items + struct.pack("<HQ", 11, 0)


@pytest.mark.quick
def test_each_stored_version_is_read_and_version_3_is_written(sandbox):
    run = connect(sandbox.server("--rdbcompression", "no")).run
    run("DEBUG", "SET-SKIP-CHECKSUM-VALIDATION", 1)
    for name, text in (("nodes", '{"a":[null,"x",1.5,7,true]}'), ("indexed", "[1]"),
                       ("cbor", '{"a":[1,-100,2.5,null],"b":[1000,-1000],"c":[1.5]}')):
        seed = (SEEDS / name).read_bytes()
        version, items = int(seed[:1]), seed[1:]
        for length in range(len(items)):
            assert run("RESTORE", name, 0, payload(version, items[:length])).startswith("ERR")
        assert run("RESTORE", name, 0, payload(5, items)).startswith("ERR")
        assert run("RESTORE", name, 0, payload(version, items)) == "OK"
        assert run("JSON.GET", name) == text
        assert run("DUMP", name).encode("latin-1")[:-10] == payload(3, bytes([5, len(text)]) + text.encode() + b"\0")[:-10]


def test_a_document_of_megabytes_is_saved_and_its_parts_are_freed_in_the_background(sandbox):
    server = sandbox.server()
    run = connect(server).run
    document = {"rows": [{"id": i, "text": f"{i} " * 400} for i in range(3000)], "kept": 1}
    run("JSON.SET", "d", "$", json.dumps(document))
    assert run("DEBUG", "RELOAD") == "OK" and json.loads(run("JSON.GET", "d")) == document
    wait_until(lambda: int(server.info("everything")["lazyfree_pending_objects"]) == 0, "the old dataset is freed")
    freed = int(server.info("everything")["lazyfreed_objects"])
    assert run("JSON.DEL", "d", "rows") == 1 and run("JSON.DEBUG", "MEMORY", "d") < 20
    wait_until(lambda: int(server.info("everything")["lazyfreed_objects"]) > freed, "the rows are freed")


def test_embeddings_are_exact_in_less_than_six_bytes_for_each_number(sandbox):
    run, rng = connect(sandbox.server()).run, random.Random(1)
    floats = struct.unpack("1536f", struct.pack("1536f", *(rng.gauss(0, 0.03) for _ in range(1536))))
    for vector in (list(floats), [float(f"{number:.9g}") for number in floats]):
        run("JSON.SET", "d", "$", json.dumps({"vector": vector}))
        assert json.loads(run("JSON.GET", "d", "vector")) == vector
        assert run("MEMORY", "USAGE", "d") < 6 * len(vector)


def test_resp3(sandbox):
    run = connect(sandbox.server(), 3).run
    run("JSON.SET", "d", "$", '{"n":1,"a":["x",{"b":null}]}')
    assert run("JSON.TYPE", "d", "$.n") == [["integer"]] and run("JSON.TYPE", "d", "n") == ["integer"]
    assert run("JSON.NUMINCRBY", "d", "n", 1) == [2] and run("JSON.NUMMULTBY", "d", "$.*", 2) == [4, None]
    assert run("JSON.GET", "d", "FORMAT", "EXPAND1", "$.n", "$.a[*]") == [[4], ['"x"', '{"b":null}']]
    assert run("JSON.ARRPOP", "d", "FORMAT", "EXPAND", "$.a") == [{"b": None}]


def test_events_and_rights(sandbox):
    server = sandbox.server("--notify-keyspace-events", "Kd")
    listener, run = connect(server), connect(server).run
    listener.run("SUBSCRIBE", "__keyspace@0__:d")
    run("ACL", "SETUSER", "app", "on", ">secret", "~d", "+@json")
    run("AUTH", "app", "secret")
    assert run("GET", "d").startswith("NOPERM") and run("JSON.MGET", "d", "e", "$").startswith("NOPERM")
    for name, *words in (("set", "$", "[1]"), ("arrappend", "$", 2), ("numincrby", "$[*]", 1), ("mset", "$[0]", 0), ("del",)):
        run("JSON.TOGGLE", "d", "$.none")
        run("JSON." + name, "d", *words)
        assert listener.read()[2] == "json." + name


def test_new_syntax_does_not_reach_a_replica_of_the_last_release(sandbox, released):
    primary, replica = sandbox.server("--repl-diskless-sync-delay", 0), sandbox.server(program=str(released / "torc-server"))
    replica.follow(primary)
    run = connect(primary).run
    run("JSON.SET", "d", "$", '{"a":[1,2,[3]]}')
    for path in "$.a[?@ in [1]]", "$.a[?!@.x]", "$.a[?(@) == 1]", "$.a[?@ == [3]]", "$.a[?@ == +1]", "($.a)":
        for command in (("JSON.DEL", "d", path), ("JSON.MSET", "d", "$.b", 1, "d", path, 1), ("JSON.ARRPOP", "d", "FORMAT", "STRINGS", path),
                        ("EVAL", "return redis.call('JSON.CLEAR', KEYS[1], ARGV[1])", 1, "d", path),
                        ("FT.CREATE", "i", "ON", "JSON", "SCHEMA", path, "AS", "n", "NUMERIC")):
            assert "UPGRADE" in run(*command), command
        assert run("JSON.GET", "d", path).startswith("[")
    for number, path in enumerate(["$.a[?false]", "$.a~", "-$", "$.a[?(@ == 0 || @.x~ || @size)]"]):
        assert run("JSON.SET", "d", path, number) == "OK"
    assert run("WAIT", 1, 0) == 1 and connect(replica).run("JSON.GET", "d") == run("JSON.GET", "d")


@pytest.mark.fixed_slots
def test_documents_across_shards(sandbox):
    deployment = start_shards(sandbox, 3)
    client, keys = connect(deployment.proxy), [f"d{i}" for i in range(12)]
    assert client.run("JSON.MSET", *(word for i, key in enumerate(keys) for word in (key, "$", f'{{"n":{i}}}'))) == "OK"
    assert "at the root" in client.run("JSON.MSET", *(word for key in (*keys, "none") for word in (key, "$.n", 99)))
    assert client.run("JSON.MGET", *keys, "none", "n") == [*map(str, range(12)), None]
    assert client.run("JSON.MGET", "d1", "$.n") == ["[1]"]
    assert "position" in client.run("JSON.MGET", *keys, "$[")
    counts = [str(i + 1) for i in range(12)]
    commands = [("MULTI",), *(("JSON.NUMINCRBY", key, "n", 1) for key in keys), ("JSON.MGET", *keys, "n"), ("EXEC",)]
    assert replies(client, commands)[-1] == [*counts, counts]
    script = "for _, key in ipairs(KEYS) do redis.call('JSON.SET', key, '$.first', redis.call('JSON.GET', KEYS[1], 'n')) end"
    assert client.run("EVAL", script, len(keys), *keys) is None
    assert client.run("JSON.MGET", *keys, "first") == ["1"] * 12
    assert client.run("JSON.DEBUG", "MEMORY", "d1", "n") == 1 and "MEMORY" in str(client.run("JSON.DEBUG", "HELP"))
    assert_shards_were_crossed(deployment)
