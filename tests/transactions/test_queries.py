"""Queries and definitions in MULTI and in scripts, through the proxy of several shards."""
import concurrent.futures

import pytest
from lib import Deployment, ReplyError
from lib.resp import replies
from lib.scaling import CLUSTER_MODE, new_shard
from lib.shards import start_shards
from lib.transactions import count, key_on, multi, wait_until_settled
from matrix.client import Client

pytestmark = pytest.mark.fixed_slots

CREATE = "FT.CREATE i PREFIX 1 doc: SCHEMA text TEXT n NUMERIC tag TAG"
FILL = ";".join(f"HSET doc:{i} text oak{',desk' * i} n {i} tag t{i % 4};TS.ADD s:{i} 1 {i} LABELS a b" for i in range(12))
COUNT = "FT.SEARCH i * LIMIT 0 0"
QUERIES = ("FT.SEARCH i desk WITHSCORES;FT.AGGREGATE i * GROUPBY 1 @tag REDUCE SUM 1 @n;FT.TAGVALS i tag;FT.SPELLCHECK i oax;FT._LIST;"
           "FT.CONFIG GET DEFAULT_DIALECT;TS.QUERYINDEX a=b;TS.MGET FILTER a=b;TS.MRANGE - + FILTER a=b GROUPBY a REDUCE sum")
LOAD = ("FUNCTION", "LOAD", "REPLACE", "#!lua name=l\nredis.register_function('f', function(k) return redis.call('INCR', k[1]) end)")
CALL = ("EVAL", "return redis.call(unpack(ARGV))", 0)
DELETE_FOUND = """local before = redis.call('FT.SEARCH', 'i', '@n:[0 5]', 'NOCONTENT')
redis.call('DEL', unpack(before, 2))
return {before, redis.call('FT.SEARCH', 'i', 'desk', 'WITHSCORES')}"""


def parse(text):
    return [command.split() for command in text.split(";")]


FAILING = parse(f"{CREATE};SET a 1;FT.SEARCH none *;FT.SEARCH i (;TS.MGET FILTER a;SET b 1;TS.MGET FILTER a")
TRANSACTIONS = [
    parse(f"{QUERIES};DEL doc:1 doc:2 doc:3 s:1 s:2 s:3;{QUERIES};HSET doc:new text desk;TS.ADD s:4 2 2;{QUERIES}"),
    parse(f"RENAME doc:1 doc:x;RENAME doc:2 gone;RENAME s:1 s:x;{QUERIES};DEL doc:x"),
    parse(f"FT.DROPINDEX i DD;{CREATE};HSET doc:1 n 1;HSET doc:2 n 2;{COUNT};DEL doc:1;{COUNT};FT.DROPINDEX i DD"),
    parse("HSET doc:1 m 1;FT.ALTER i SCHEMA ADD m NUMERIC;FT.ALIASADD j i;FT.SEARCH j * SORTBY m;HSET doc:2 m 0;FT.ALIASDEL j"),
    parse(f"{COUNT};FT.DROPINDEX i;SET a 1;FT._LIST"),
    parse(f"FT.DROPINDEX i DD;DBSIZE;DEL {' '.join(f's:{i}' for i in range(11))};RANDOMKEY;DEL s:11;RANDOMKEY"),
    [LOAD, *parse("FCALL f 1 a;FCALL f 1 b;FUNCTION DELETE l;FUNCTION LIST")],
    [("EVAL", DELETE_FOUND, 0), *((*CALL, *query) for query in parse(QUERIES))],
]


def load(connection):
    replies(connection, parse(f"FLUSHALL;{CREATE};{FILL}"))
    return connection


def execute(connection, commands):
    return replies(connection, [["MULTI"], *commands, ["EXEC"]])[-1]


@pytest.fixture(name="deployment")
def deployment_fixture(sandbox):
    return start_shards(sandbox, 3)


def test_replies_are_those_of_one_server(sandbox, deployment):
    def play(node, protocol, commands):
        c = load(node.connect())
        c.run("HELLO", protocol)
        return repr(execute(c, commands)), sorted(c.run("KEYS", "*")), replies(c, parse(QUERIES))

    single = sandbox.server()
    for protocol in (2, 3):
        for commands in TRANSACTIONS:
            expected = play(single, protocol, commands)
            assert expected[0].startswith("[") and play(deployment.proxy, protocol, commands) == expected, commands
    with Client(single) as alone, Client(deployment.proxy) as routed:
        commands = [["MULTI"], *FAILING, ["EXEC"]]
        assert routed.ask(0, commands) == alone.ask(0, commands)
    wait_until_settled(deployment)


def test_what_cannot_keep_its_order_or_is_aborted_changes_nothing(deployment):
    c, other = load(deployment.proxy.connect()), deployment.proxy.connect()
    for text in ("DEL doc:1;FT.DROPINDEX i DD;SET a 1", f"DEL doc:1;{COUNT};FT.DROPINDEX i;SET a 1"):
        assert "cannot run between these commands" in execute(c, parse(text))
    c.run("WATCH", "a")
    assert "after WATCH" in execute(c, parse("FT.DROPINDEX i DD;SET a 1"))
    watched = parse(f"DEL doc:1;{COUNT};FT.DROPINDEX i")
    c.run("WATCH", "a")
    other.run("SET", "a", 1)
    assert execute(c, watched) is None and c.run(*COUNT.split()) == [12]
    c.run("WATCH", "a")
    assert execute(c, watched) == [1, [11], b"OK"]


def test_an_abort_tells_of_the_definitions_that_have_changed(deployment):
    c = load(deployment.proxy.connect())
    c.run("CONFIG", "SET", "maxmemory", 1)
    error = execute(c, parse("FT.DROPINDEX i;SET a 1;SET b 1"))
    assert "OOM" in error and "have run before" in error and c.run("FT._LIST") == []


def test_nothing_is_written_if_a_shard_cannot_change_a_definition(sandbox):
    one, two = sandbox.server(), sandbox.server()
    c = sandbox.proxy("--shard", "one", one.address, "0-8191", "--shard", "two", two.address, "8192-16383").connect()
    assert c.run("SET", "b", 1) and one.connect().run("EXISTS", "b")
    two.run("CONFIG", "SET", "min-replicas-to-write", 1)
    assert "NOREPLICAS" in execute(c, [CREATE.split(), ("INCR", "b")]) and c.run("GET", "b") == b"1"
    two.stop()
    for change in CREATE.split(), LOAD:
        error = execute(c, [change, ("INCR", "b")])
        assert "'two'" in error and "have run before" not in error and c.run("GET", "b") == b"1"


def test_many_replies_of_the_proxy_take_no_stack(sandbox):
    c = sandbox.proxy("--shard", "one", sandbox.server().address, "0-16383").connect()
    assert execute(c, [("SELECT", 1)] * 20000) == [b"OK"] * 20000


def test_a_user_finds_only_its_keys(deployment):
    c = load(deployment.proxy.connect())
    c.run("ACL", "SETUSER", "ann", "on", ">secret", "+@all", "~doc:[1-4]", "~s:[1-4]")
    c.run("AUTH", "ann", "secret")
    queries = parse("FT.SEARCH i desk WITHSCORES;FT.TAGVALS i tag;TS.QUERYINDEX a=b")
    expected = replies(c, queries)
    assert expected[0][0] == len(expected[2]) == 4
    assert [c.run(*CALL, *query) for query in queries] == expected
    assert multi(c, *queries, ["DEL", "doc:1"]) == [*expected, 1]


def test_cursors_random_keys_and_shared_rounds(deployment):
    c = load(deployment.proxy.connect())
    aggregate = "FT.AGGREGATE i * LOAD 1 @n WITHCURSOR COUNT 8"
    for _, cursor in multi(c, *parse(f"{aggregate};{aggregate};DEL doc:1"))[:2]:
        assert len(multi(c, ["FT.CURSOR", "READ", "i", cursor], ["DEL", "doc:1"])[0][0]) == 1 + 4
    assert len(set(multi(c, *[["RANDOMKEY"]] * 100))) > 12
    assert c.run("EVAL", "return redis.call('PERSIST', redis.call('RANDOMKEY'))", 0) == 0
    assert multi(c, *parse(";".join(f"HSET doc:x{i} n 1;{COUNT}" for i in range(200))))[1::2] == [[12 + i] for i in range(200)]
    assert sum(count(server, "transaction_call_rounds") for server in deployment.servers) < 150


def test_a_script_deletes_until_it_finds_nothing(deployment):
    script = "local n = 0 while true do local keys = %s if not keys[1] then return n end n = n + redis.call('DEL', unpack(keys)) end"
    for search in ("{unpack(redis.call('FT.SEARCH', 'i', '*', 'NOCONTENT', 'LIMIT', 0, 5), 2)}", "redis.call('KEYS', 'doc:*')"):
        c = load(deployment.proxy.connect())
        assert c.run("EVAL", script % search, 0) == 12 == c.run("DBSIZE")
    assert c.run("EVAL", script % "{redis.call('RANDOMKEY')}", 0) == 12 and c.run("DBSIZE") == 0


def test_a_shard_without_the_index_gives_no_short_answer(deployment):
    c = load(deployment.proxy.connect())
    deployment.servers[1].connect().run("_FT.SYNC", "RESET")
    commands = parse(f"{COUNT};DEL doc:1")
    assert "send FT._LIST" in execute(c, commands)
    c.run("FT._LIST")
    assert execute(c, commands) == [[12], 1]


def test_concurrent_transactions_while_slots_move(deployment):
    def work(key):
        c = deployment.proxy.connect()
        while not growing.done():
            assert multi(c, *parse(f"HSET {key} n 1;{COUNT};DEL {key}")) == [1, [13], 1]

    load(deployment.proxy.connect())
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        growing = pool.submit(deployment.order, "add-shard", new_shard(deployment, "d"))
        list(pool.map(work, ["doc:a", "doc:b", "doc:b"]))
        growing.result()


@pytest.mark.parametrize("old", ["a", "b"], ids=["participant", "coordinator"])
def test_a_shard_of_the_last_release(sandbox, released, old):
    deployment = Deployment(sandbox, {"a": 1, "b": 1}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    deployment.groups[old][0].program = released / "torc-server"
    c = deployment.start(replicate=False).proxy.connect()
    *_, documents, series = multi(c, *parse(f"{CREATE};{FILL};{COUNT};TS.QUERYINDEX a=b"))
    assert documents == [len(series)] == [12]
    for query in (COUNT, "TS.QUERYINDEX a=b"):
        with pytest.raises(ReplyError, match="^UPGRADE" if old == "a" else "shards"):
            multi(c, query.split(), ["SET", key_on(deployment, "b"), 1])
    assert c.run("EXISTS", key_on(deployment, "b")) == 0


def test_a_shard_that_lacks_a_command_is_named(sandbox):
    c = start_shards(sandbox, 2, ("--rename-command", "TS.ADD", "X", "--rename-command", "TS.MGET", "Y")).proxy.connect()
    assert execute(c, parse("TS.ADD b 1 1;SET a 1")).startswith("UPGRADE Shard 'shard1'")
    with pytest.raises(ReplyError, match="^UPGRADE .* 'shard[01]'"):
        c.run("TS.MGET", "FILTER", "a=b")
