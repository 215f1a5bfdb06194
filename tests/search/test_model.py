"""Random documents, writes and queries agree with a model that scans all documents, and shards answer as one server does."""
import contextlib
import os
import random
import threading

import pytest

from lib import ReplyError
from lib.late_moves import LATE, add_ballast, late
from lib.proxy_clients import key, running
from lib.scaling import new_shard, start_cluster
from lib.search_model import ALL, WORDS, Model, blob, pairs
from lib.shards import start_shards

KINDS = ["hash", "json"]
ROUNDS = int(os.environ.get("TORC_TEST_ROUNDS", 60))
SEARCHES = ["WITHSCORES", "WITHSCORES NOCONTENT LIMIT 3 40", "WITHSCORES SCORER TFIDF RETURN 1 title", "LIMIT 0 0",
            "SORTBY title DESC WITHSORTKEYS RETURN 3 price AS cost"]
AGGREGATIONS = [
    "LOAD 2 @__key @title LIMIT 2 9",
    "ADDSCORES LOAD 1 @__key SORTBY 2 @__score DESC MAX 8",
    "LOAD 1 @stock APPLY @price*@stock AS worth FILTER @worth>3 SORTBY 2 @worth ASC",
    "GROUPBY 1 @stock REDUCE AVG 1 @price REDUCE QUANTILE 2 @price 0.5 REDUCE TOLIST 1 @price REDUCE FIRST_VALUE 3 @title BY @price",
    "GROUPBY 2 @stock @place REDUCE COUNT 0 AS n GROUPBY 1 @n REDUCE COUNT 0 AS groups",
    "SORTBY 2 @price DESC MAX 20 GROUPBY 1 @stock REDUCE MIN 1 @price"]


def filled_models(rng, *nodes):
    return [Model(random.Random(rng.random()), kind, *(node.connect() for node in nodes)).fill() for kind in KINDS]


def compare(model):
    """The model's two connections give the same replies."""
    query, vector = model.random_query()[0], ["PARAMS", 2, "v", blob(model.random_vector())]
    nearest = "(%s)=>[KNN 9 @vec $v AS far]" % query
    requests = [["FT.SEARCH", query, *options.split()] for options in SEARCHES]
    requests += [["FT.AGGREGATE", query, *steps.split()] for steps in AGGREGATIONS]
    requests += [["FT.SEARCH", nearest, *vector, "SORTBY", "price", "RETURN", 1, "far"], ["FT.SEARCH", nearest, *vector, "WITHSCORES"],
                 ["FT.SEARCH", "@vec:[VECTOR_RANGE 5 $v]=>{$YIELD_DISTANCE_AS: far}", *vector, "SORTBY", "far"],
                 ["FT.AGGREGATE", nearest, *vector, *"GROUPBY 1 @stock REDUCE SUM 1 @far".split()]]
    for name, *rest in requests:
        merged, single = (c.run(name, model.kind, *rest, "DIALECT", 2) for c in model.connections)
        assert merged == single, (name, rest)


def compared_rounds(model):
    for _ in model.rounds():
        compare(model)
        yield


@pytest.mark.quick
@pytest.mark.parametrize("kind", KINDS)
def test_one_server(sandbox, rng, kind):
    server = sandbox.server("--enable-debug-command", "yes")
    rounds = Model(rng, kind, server.connect()).fill().rounds()
    for active_expiry in (0, 1):
        server.run("DEBUG", "SET-ACTIVE-EXPIRE", active_expiry)
        for _ in range(ROUNDS):
            next(rounds)
        server.run("DEBUG", "RELOAD")


@pytest.mark.quick
@pytest.mark.parametrize("kind", KINDS)
def test_shards_answer_as_one_server(sandbox, shards, rng, kind):
    model = Model(rng, kind, start_shards(sandbox, shards).proxy.connect(), sandbox.server().connect()).fill()
    rounds = compared_rounds(model)
    for _ in range(ROUNDS // 4):
        next(rounds)
    model.run("HELLO", 3)
    compare(model)


@pytest.mark.parametrize("protocol", [2, 3])
def test_the_other_queries_answer_as_one_server(sandbox, shards, rng, protocol):
    model = Model(rng, "hash", start_shards(sandbox, shards).proxy.connect(), sandbox.server().connect()).fill()
    as_dict = pairs if protocol == 2 else dict
    model.run("HELLO", protocol)
    model.set_fields("hash:rare", {"title": "lamps", "tags": ["only here"]})
    model.run("FT.DICTADD", "names", "lampe", "lamp")
    model.run("FT.SYNUPDATE", "hash", "colours", "red", "green")

    def same(*words, part=lambda reply: reply):
        merged, single = (part(c.run(*words)) for c in model.connections)
        assert merged == single and single, words

    same("FT.TAGVALS", "hash", "tags")
    same("FT.SPELLCHECK", "hash", "lamx lamps dusk zzzzzz lamx", "TERMS", "INCLUDE", "names")
    same("FT.SEARCH", "hash", "red lamps", "WITHSCORES", "HIGHLIGHT", "RETURN", 1, "body")
    same("FT.EXPLAIN", "hash", "oak @price:[1 2]")
    same("FT.SYNDUMP", "hash")
    same("FT.DICTDUMP", "names")
    same("FT._LIST")
    same("FT.INFO", "hash", part=lambda reply: [as_dict(reply)[name] for name in (b"num_docs", b"attributes", b"percent_indexed")])
    same("FT.PROFILE", "hash", "SEARCH", "QUERY", "oak", "WITHSCORES", part=lambda reply: reply[0 if protocol == 2 else b"Results"])
    for fusion in ("", "COMBINE RRF 2 WINDOW 5", "COMBINE LINEAR 4 ALPHA 0.3 BETA 0.7"):
        same("FT.HYBRID", "hash", "SEARCH", rng.choice(WORDS), "VSIM", "@vec", "$v", *fusion.split(), "PARAMS", 2, "v", blob([1, 2, 3]),
             part=lambda reply: as_dict(reply)[b"results"])


def test_a_shard_joins_keys_are_pinned_and_the_first_shard_leaves(sandbox, rng):
    deployment = start_cluster(sandbox, ("one", "two"))
    models = filled_models(rng, deployment.proxy, sandbox.server())
    with running({model.kind: compared_rounds(model) for model in models}) as wait_for_rounds:
        deployment.order("add-shard", new_shard(deployment, "three"))
        wait_for_rounds()
        deployment.order("pin", "hash:1*")
        wait_for_rounds()
        deployment.order("remove-shard", "one")


@pytest.mark.parametrize("which", LATE)
def test_one_process_learns_of_a_move_last(sandbox, which):
    deployment = start_cluster(sandbox, ("one", "two"))
    add_ballast(deployment)
    in_freeze, in_switch = deployment.proxy.connect(), deployment.proxy.connect()
    in_freeze.run("FT.CREATE", "index", "SCHEMA", "text", "TEXT")
    for i in range(10):
        in_freeze.run("HSET", key("moving", i), "text", "oak " * i)
        in_freeze.run("HSET", "other:%d" % i, "text", "oak desk")
    search = ("FT.SEARCH", "index", "oak", "WITHSCORES", *ALL)
    expected = in_freeze.run(*search)
    with late(deployment, which, in_freeze=lambda: in_freeze.send(*search)):
        in_switch.send(*search)
    assert in_freeze.read() == in_switch.read() == expected and expected[0] == 19


def test_a_handover(sandbox, rng):
    deployment = start_cluster(sandbox, ("one", "two"), members=2)
    with running({model.kind: model.rounds() for model in filled_models(rng, deployment.proxy)}):
        deployment.hand_over("one")


def test_queries_during_a_failover(sandbox, rng):
    """Writes pause, so every answer is known."""
    deployment = start_cluster(sandbox, ("one", "two"), members=2)
    primary, is_over = deployment.primary("one"), threading.Event()

    def rounds(model):
        assert model.connections[0].run("WAIT", 1, 0) == 1
        while not is_over.is_set():
            model.check()
            yield
        model.run("FT.ALTER", model.kind, "SCHEMA", "ADD", "$.later", "TAG")
        yield from model.rounds(writes=20)

    with running({model.kind: rounds(model) for model in filled_models(rng, deployment.proxy)}):
        deployment.set_down_after(500, "one")
        primary.kill()
        deployment.wait_for_failover(primary)
        is_over.set()


def repeat_if_lost(read):
    try:
        return read()
    except ReplyError as error:
        assert "did not reply" in str(error)
        return read()


def write_and_read_back(model):
    """A crash may lose a write that the replica has not confirmed. So the key is read back, and must be as before or as written."""
    c = model.connections[0]
    name, fields = model.random_key(), model.random_fields()
    before = model.documents.pop(name, None)
    if repeat_if_lost(lambda: c.run("TYPE", name)) == b"string" or model.rng.random() < 0.3:
        fields = None
    with contextlib.suppress(ReplyError):
        if fields:
            model.set_fields(name, fields)
        else:
            c.run("DEL", name)
        c.run("WAIT", 1, 0)
    model.documents[name] = found = repeat_if_lost(lambda: model.read_back(name))
    assert found in (before, fields), name
    if found is None:
        del model.documents[name]


def test_writes_during_a_failover(sandbox, rng):
    deployment = start_cluster(sandbox, ("one", "two"), members=3)
    primary = deployment.primary("one")

    def rounds(model):
        assert model.connections[0].run("WAIT", 2, 0) == 2
        while True:
            for _ in range(10):
                write_and_read_back(model)
            model.check()
            yield

    with running({model.kind: rounds(model) for model in filled_models(rng, deployment.proxy)}) as wait_for_rounds:
        deployment.set_down_after(500, "one")
        primary.kill()
        deployment.wait_for_failover(primary)
        for _ in range(5):
            wait_for_rounds()
