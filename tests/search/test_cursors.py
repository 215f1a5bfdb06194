"""Exports by cursor, long integers, and the working memory of queries, on one server and through the proxy."""
import itertools
import statistics
import struct

import pytest

from lib import ReplyError, wait_until
from lib.moves import plan_status, slot_of, start_move, wait_for_plan
from lib.nodes import Proxy
from lib.proxy_clients import running
from lib.resp import replies
from lib.scaling import start_cluster

COUNT = 1500  # of 1 kB each: several batches, and two runs of a listing
KEYS = sorted(b"doc:%d" % i for i in range(COUNT))
EXPORT = "FT.AGGREGATE i oak LOAD 2 @__key @body".split()
LEAVING = "_FT.PARTIAL", "LEAVING"


def write(key):
    n = int(key[4:])
    return "HSET", key, "text", "oak", "body", b"%1000d" % n, "tag", "t" * (1 + n % 3), *(("n", n % 50 - 9) if n % 7 else ())


def fill(c):
    replies(c, ["FT.CREATE i PREFIX 1 doc: SCHEMA text TEXT n NUMERIC tag TAG".split(), ("CONFIG", "SET", "search-timeout", 0), *map(write, KEYS)])
    return c


def pages(c, *query, count=100):
    page, cursor = c.run(*query, "WITHCURSOR", "COUNT", count)
    yield page[1:]
    while cursor:
        assert len(page) == 1 + count
        page, cursor = c.run("FT.CURSOR", "READ", "i", cursor)
        yield page[1:]


def exported_keys(c, *steps, meanwhile=()):
    """One action follows each page."""
    keys, actions = [], iter(meanwhile)
    for page in pages(c, *EXPORT, *steps, count=150):
        keys += [row[row.index(b"__key") + 1] for row in page]
        next(actions, lambda: None)()
    return keys


def proxy_for(sandbox, servers, *options, program=None):
    shards = ("--shard", "a", servers[0].address, "0-4000", "--shard", "b", servers[1].address, "4001-16383")
    return sandbox.node(Proxy, "proxy", program or sandbox.program("torc-proxy"), (*shards, *options))


def wait_until_freed(servers):
    wait_until(lambda: not any(int(s.info("everything")["working_memory_bytes"]) for s in servers), "the working memory is free")


@pytest.fixture(name="servers", params=[1, 2], ids=["direct", "proxy"])
def servers_fixture(sandbox, request):
    return [sandbox.server("--save", "") for _ in range(request.param)]


@pytest.fixture(name="node")
def node_fixture(sandbox, servers):
    return proxy_for(sandbox, servers, "--threads", 1, "--proxy-working-memory", "12mb") if servers[1:] else servers[0]


def test_a_small_spread_of_large_numbers_keeps_its_digits(node):
    c, numbers = node.connect(), [1.7e12 + i * i % 41 / 997 for i in range(200)]
    replies(c, ["FT.CREATE i SCHEMA n NUMERIC".split(), ("JSON.SET", "j", "$", str(numbers)), *(("HSET", i, "n", str(n)) for i, n in enumerate(numbers))])
    found = c.run(*"FT.AGGREGATE i * TIMEOUT 0 GROUPBY 0 REDUCE STDDEV 1 @n".split())[1][1], c.run("JSON.GET", "j", "stddev($[*])")[1:-1]
    assert [*map(float, found)] == pytest.approx([statistics.stdev(numbers), statistics.pstdev(numbers)], rel=1e-10)


def test_a_cursor_gives_the_rows_of_the_plain_query(node, servers):
    c = fill(node.connect())
    for steps in ("", "FILTER exists(@n) APPLY @n*2 AS m APPLY matched_terms() AS terms", "SORTBY 4 @tag DESC @n ASC LIMIT 333 1000",
                  "SORTBY 2 @n DESC FILTER @tag!='t' LIMIT 0 9999", "FILTER 0", "LIMIT 5 150", "GROUPBY 1 @body REDUCE COUNT 0"):
        assert sum(pages(c, *EXPORT, *steps.split()), []) == c.run(*EXPORT, *steps.split())[1:], steps
    (total, _), cursor = c.run(*EXPORT, "WITHCURSOR", "COUNT", 1)
    assert total == COUNT and c.run("FT.CURSOR", "DEL", "i", cursor) == b"OK"
    wait_until_freed(servers)


def test_rows_with_scores_and_distances_are_not_held(node, servers):
    c = fill(node.connect())
    replies(c, ["FT.ALTER i SCHEMA ADD v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2".split(),
                *(("HSET", key, "v", struct.pack("f", i * 7 % 333), "text", "oak " * (1 + i % 5)) for i, key in enumerate(KEYS))])
    for text, steps in (("oak", "SORTBY 2 @__score DESC MAX 9999"), ("oak=>[KNN 1201 @v $v AS d]", ""), ("*=>[KNN 1201 @v $v AS d]", "SORTBY 1 @d LIMIT 99 9999"),
                        ("@v:[VECTOR_RANGE 90000 $v]=>{$yield_distance_as:d}", "SORTBY 2 @d DESC MAX 9999")):
        query = ("FT.AGGREGATE", "i", text, "ADDSCORES", *EXPORT[3:], *steps.split(), "PARAMS", 2, "v", bytes(4), "DIALECT", 2)
        export = pages(c, *query)
        rows = next(export)
        wait_until(lambda: sum(int(s.info("everything")["working_memory_bytes"]) for s in servers) < 600_000, "only a batch is held")
        assert sum(export, rows) == c.run(*query)[1:], text


def test_a_new_order_never_loses_rows_silently(sandbox):
    servers = [sandbox.server("--save", "") for _ in range(2)]
    c = fill(proxy_for(sandbox, servers).connect())

    def export_with(*changes):
        (_, *rows), cursor = c.run(*EXPORT, "SORTBY", 1, "@n", "WITHCURSOR", "COUNT", 400)
        for change in changes:
            c.run(*change.split())
        for server in servers:
            server.run("_FT.PARTIAL", "FORGET", cursor)  # as after a crash
        while cursor:
            (_, *page), cursor = c.run("FT.CURSOR", "READ", "i", cursor)
            rows += page
        return sorted(row[1] for row in rows)

    assert export_with("HSET doc:46 n 99", "DEL doc:2") == KEYS
    for changes in ("HSET doc:1 n 99",), ("HSET doc:48 n -99",), ("DEL doc:47", "HSET doc:47 text oak n -99"):
        with pytest.raises(ReplyError, match="missed or repeated"):
            export_with(*changes)


def test_an_export_under_writes(node, servers):
    c = fill(node.connect())
    assert sorted(exported_keys(c, "SORTBY", 1, "@n", meanwhile=[lambda: replies(c, [("HSET", key, "n", 99) for key in KEYS])])) == KEYS
    replaced = KEYS[::5]
    assert exported_keys(c, meanwhile=[lambda: c.run("FT.SYNUPDATE", "i", "trees", "oak", "ash")]) == KEYS
    writes = [("DEL", KEYS[-1], *replaced), ("HSET", KEYS[-2], "text", "elm"), *map(write, reversed(replaced))]
    assert exported_keys(c, meanwhile=[lambda: replies(c, writes)]) == KEYS[:-2]
    for change, error in (("FT.ALTER i SCHEMA ADD more TAG", "has changed"), ("FT.DROPINDEX i", "no such index")):
        with pytest.raises(ReplyError, match=error):
            exported_keys(c, meanwhile=[lambda words=change.split(): c.run(*words)])
    wait_until_freed(servers)


def test_queries_share_the_working_memory(node, servers):
    c = fill(node.connect())
    query = (*EXPORT, "GROUPBY", 1, "@body", "GROUPBY", 0, "REDUCE", "COUNT", 0, "AS", "n")
    for server in servers:
        server.run("CONFIG", "SET", "working-memory", "5mb")
    clients = [node.connect() for _ in range(8)]
    for client in clients:
        client.send(*query)
    assert [client.read() for client in clients] == [[1, [b"n", b"%d" % COUNT]]] * 8
    for server in servers:
        assert int(server.info("everything")["working_memory_peak_bytes"]) < 7 << 20
        server.run("CONFIG", "SET", "working-memory", "1500kb")
    with pytest.raises(ReplyError, match="OOM"):
        c.run(*query)
    assert exported_keys(c) == KEYS
    assert c.run(*EXPORT, "GROUPBY", 0, "REDUCE", "COUNT_DISTINCT", 1, "@body")[1][1] == b"%d" % COUNT
    wait_until_freed(servers)


def test_idle_cursors_leave_room_for_reads(node, servers):
    c, cursors = fill(node.connect()), []
    for server in servers:
        server.run("CONFIG", "SET", "working-memory", "2mb")
    export = pages(c, *EXPORT)
    rows = next(export)
    with pytest.raises(ReplyError, match="OOM"):
        while True:
            cursors.append(c.run(*EXPORT, "WITHCURSOR", "COUNT", 1)[1])
    assert len(cursors) > 10
    assert len(c.run("FT.SEARCH", "i", "*", "LIMIT", 0, 150)) == 301
    assert [row[1] for row in sum(export, rows)] == KEYS
    replies(c, [("FT.CURSOR", "DEL", "i", cursor) for cursor in cursors])
    wait_until_freed(servers)


def test_what_outlives_a_script_fits_the_working_memory(sandbox):
    c = fill(sandbox.server("--save", "", "--working-memory", "1mb").connect())
    script = "local rows = redis.call(unpack(ARGV)) if KEYS[1] then redis.call('DEL', KEYS[1]) end return rows"
    cursor = (*EXPORT, "GROUPBY", 1, "@body", "WITHCURSOR", "COUNT", 1)
    for commands in ([("EVAL_RO", script, 0, *EXPORT)], [("EVAL", script, 1, "k", *cursor)], [["MULTI"], ("DEL", "k"), cursor, ["EXEC"]]):
        assert "OOM" in repr(replies(c, commands)), commands
    assert len(c.run("EVAL", script, 0, *EXPORT, "LIMIT", 0, 300)) == 301
    assert len(c.run("EVAL", script, 1, "k", *EXPORT)) == COUNT + 1
    (_, opened), rows, _ = replies(c, [["MULTI"], (*EXPORT, "WITHCURSOR", "COUNT", 1), EXPORT, ("DEL", "k"), ["EXEC"]])[-1]
    assert opened and len(rows) == COUNT + 1


def test_waiting_queries_that_cannot_fit_are_refused(sandbox):
    server = sandbox.server("--save", "", "--working-memory", "1500kb")
    fill(server.connect())
    clients = [server.connect() for _ in range(8)]
    for client in clients:
        client.send(*EXPORT, "GROUPBY", 1, "@body", "PARAMS", 2, "kept", "x" * 40000)
    for client in clients:
        with pytest.raises(ReplyError, match="OOM"):
            client.read()
    wait_until_freed([server])


def test_tag_values_need_working_memory(sandbox):
    server = sandbox.server("--save", "", "--working-memory", "2mb")
    c = server.connect()
    replies(c, ["FT.CREATE i SCHEMA t TAG".split(), ("CONFIG", "SET", "search-timeout", 0), *(("HSET", key, "t", key.ljust(1000, b"x")) for key in KEYS)])
    assert len(c.run("FT.TAGVALS", "i", "t")) == COUNT
    c.run("CONFIG", "SET", "working-memory", "1mb")
    with pytest.raises(ReplyError, match="OOM"):
        c.run("FT.TAGVALS", "i", "t")
    wait_until_freed([server])


def test_an_export_fails_when_its_user_loses_rights(sandbox):
    c = fill(sandbox.server("--save", "").connect())
    for rules in ("resetkeys ~doc:1*", "-ft.aggregate -hgetall"):
        replies(c, ["ACL SETUSER u on nopass ~* +@all".split(), ("AUTH", "u", "")])
        with pytest.raises(ReplyError, match="NOPERM"):
            exported_keys(c, meanwhile=[lambda words=rules.split(): c.run("ACL", "SETUSER", "u", *words)])


@pytest.mark.parametrize("shards", [("one",), ("one", "two")], ids=len)
def test_an_export_goes_on_across_handovers_and_slot_moves(sandbox, shards):
    deployment = start_cluster(sandbox, shards, members=2)
    actions = [lambda name=name: deployment.hand_over(name) for name in shards]
    if "two" in shards:
        actions += [lambda: start_move(deployment, "two", "0-3000"), lambda: wait_for_plan(deployment)]
    c = fill(deployment.proxy.connect())
    assert exported_keys(c, meanwhile=actions) == KEYS

    def hand_over():
        former = deployment.primary("one").connect()
        former.run("CLIENT", "SETINFO", "LIB-NAME", "torc-ctl")  # or the demotion would close it
        deployment.hand_over("one")
        wait_until(lambda: replies(former, [LEAVING]) == [0], "the listings have moved")

    # Long sort keys need several parcels.
    steps = "ADDSCORES SORTBY 3 @n @__score @body MAX 9999".split()
    expected = [row[row.index(b"__key") + 1] for row in c.run(*EXPORT, *steps)[1:]]
    writes = [("DEL", expected[0], expected.pop()), ("HSET", expected[1], "n", 99), ("HSET", expected[-1], "n", -99)]
    actions = [lambda: replies(c, writes), hand_over, hand_over]
    if "two" in shards:
        empty = min(set(range(3001, 8000)) - {slot_of(key.decode()) for key in KEYS})
        actions[1:1] = [lambda: (start_move(deployment, "two", f"{empty}-{empty}"), wait_for_plan(deployment))]
    assert exported_keys(c, *steps, meanwhile=actions) == expected


def test_idle_cursors_leave_a_server_that_may_be_stopped(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"), members=2)
    c = fill(deployment.proxy.connect())
    exports = [pages(c, *EXPORT, *steps.split()) for steps in ("", "GROUPBY 2 @__key @body", "ADDSCORES SORTBY 2 @__score @__key")]
    first_pages = [next(export) for export in exports]

    def holds_all(server):
        info = server.connect().run("FT.INFO", "i")
        return info[info.index(b"cursor_stats") + 1][1] == len(exports)

    for name, slots in ("one", "8192-16383"), ("two", "0-16383"):
        start_move(deployment, name, slots)
        wait_for_plan(deployment)
        wait_until(lambda name=name: holds_all(deployment.primary(name)), "the shard with the slots has the cursors")
    deployment.hand_over("two")
    wait_until(lambda: holds_all(deployment.primary("two")), "the new primary has the cursors")
    for export, rows in zip(exports, first_pages):
        assert sorted(row[row.index(b"__key") + 1] for row in sum(export, rows)) == KEYS


def test_a_cursor_is_read_while_its_server_shuts_down(sandbox):
    deployment = start_cluster(sandbox, ("one",), members=2)
    c, former, primary = fill(deployment.proxy.connect()), deployment.primary("one").connect(), deployment.replicas("one")[0].connect()
    for direct in former, primary:
        direct.run("CLIENT", "SETINFO", "LIB-NAME", "torc-ctl")  # a change of role closes other connections
    deployment.hand_over("one")
    wait_until(lambda: replies(former, [LEAVING]) == [0], "the former primary serves reads")
    cursor = c.run(*EXPORT, "WITHCURSOR", "COUNT", 1)[1]
    put = ("_FT.PARTIAL", "PUT", primary.run("_FT.PARTIAL", "TAKE", cursor, "i"), *EXPORT, "WITHCURSOR")
    assert replies(former, [("MULTI",), put, LEAVING, ("EXEC",)])[-1] == [b"OK", 1]
    former.send("SHUTDOWN", "NOSAVE")
    for _ in range(20):
        assert c.run("FT.CURSOR", "READ", "i", cursor)[1] == cursor


def test_a_rebalance_waits_for_an_interrupted_query(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    c = fill(deployment.proxy.connect())
    slow = (*EXPORT, *"APPLY lower(upper(@body)) AS body".split() * 10, "GROUPBY", 0, "REDUCE", "COUNT", 0, "AS", "n")

    def queries():
        while True:
            assert c.run(*slow) == [1, [b"n", b"%d" % COUNT]]
            yield

    def a_move_waits():
        status = plan_status(deployment)
        if status["state"] != "running":
            start_move(deployment, *next(moves))
        return "a long query is running" in str(status)

    moves = itertools.cycle([("two", "0"), ("one", "0")])
    with running({"queries": queries()}):
        wait_until(a_move_waits, "a move waits for the query")
    wait_for_plan(deployment)


def test_the_last_release_takes_part(sandbox, released):
    servers = [sandbox.server("--save", ""), sandbox.server("--save", "", program=released / "torc-server")]
    for c in fill(proxy_for(sandbox, servers).connect()), proxy_for(sandbox, servers, program=released / "torc-proxy").connect():
        assert exported_keys(c) == KEYS
        assert c.run(*EXPORT, *"APPLY substr(@body,0,99) AS b GROUPBY 0 REDUCE COUNT_DISTINCT 1 @b".split())[1][1] == b"1"


def test_long_integers_keep_their_digits(node):
    c, base = node.connect(), 1290000000000000001
    ids = [-2**63 + 1, *range(base, base + 6), 2**63 - 1]
    c.run(*"FT.CREATE hash SCHEMA id NUMERIC".split())
    c.run(*"FT.CREATE json ON JSON SCHEMA $.id AS id NUMERIC SORTABLE".split())
    for i, n in enumerate(reversed(ids)):
        replies(c, [("HSET", f"h{i}", "id", n), ("JSON.SET", f"j{i}", "$", '{"id":%d}' % n)])
    cases = {"LOAD 1 @id": ids[::-1], "SORTBY 1 @id": ids, "GROUPBY 1 @id": ids, f"FILTER @id=={base + 1}": [base + 1],
             f"FILTER @id>{base + 4} APPLY to_str(@id*2+1) AS id": [2**64 - 1, 2 * base + 11],
             "SORTBY 1 @id APPLY abs(floor(ceil(@id))) AS id": [abs(n) for n in ids],
             "GROUPBY 0 REDUCE MIN 1 @id REDUCE MAX 1 @id REDUCE SUM 1 @id REDUCE QUANTILE 2 @id 0.5 REDUCE COUNT_DISTINCT 1 @id":
                 [ids[0], ids[-1], sum(ids), ids[3], len(ids)]}
    for index in ("hash", "json"):
        for steps, expected in cases.items():
            query = ("FT.AGGREGATE", index, "*", *steps.split())
            for rows in c.run(*query)[1:], sum(pages(c, *query, count=3), []):
                assert [int(value) for row in rows for value in row[1::2]] == expected, query
        assert c.run("FT.SEARCH", index, "*", "SORTBY", "id", "WITHSORTKEYS", "NOCONTENT")[2::2] == [b"#%d" % n for n in ids]
        ranges = {f"@id:[{base} {base}]": [base], f"@id:[({base} ({base + 2}]": [base + 1], f"@id>{base + 4}": ids[-2:], "@id!=$last": ids[:-1],
                  f"@id:[({base} {base}]": [], f"@id<{ids[0] + 1}": ids[:1], "@id:[1.29e18]": ids[1:-1],
                  "|".join(f"@id:[{base + 3 * i}]" for i in range(9)): [base, base + 3]}
        for query, expected in ranges.items():
            rows = c.run("FT.AGGREGATE", index, query, "SORTBY", 1, "@id", "PARAMS", 2, "last", ids[-1], "DIALECT", 2)[1:]
            assert [int(row[1]) for row in rows] == expected, query
    c.run("JSON.SET", "list", "$", '{"id":[1,null,%d,%d]}' % (base + 7, base + 9))
    assert [c.run("FT.SEARCH", "json", f"@id:[{base + i} {base + i}]")[0] for i in (7, 8, 9)] == [1, 0, 1]
    unsigned = [b"%d" % n for n in (2**63, 2**63 + 1, 2**64 - 2, 2**64 - 1)]
    replies(c, [("JSON.SET", n, "$", b'{"id":%s}' % n) for n in reversed(unsigned)])
    rows, query = [[b"id", n] for n in unsigned[1:]], f"@id:[({2**63} inf]"
    assert c.run("FT.SEARCH", "json", query, *"SORTBY id RETURN 1 id".split())[2::2] == rows
    for step in "LOAD", "GROUPBY":
        assert sorted(c.run("FT.AGGREGATE", "json", query, step, 1, "@id")[1:]) == sorted(rows)


def test_an_invalid_pattern_in_a_path_is_an_error(sandbox):
    c, path = sandbox.server("--save", "").connect(), '$.a[?(@=~"(")]'
    for stored in f"_FT._CREATEIFNX i ON JSON SCHEMA {path} AS a TAG", "FT.ALTER i SCHEMA ADD $.b TAG":
        assert c.run(*stored.split()) == b"OK"
    for command in "FT.CREATE new ON JSON SCHEMA %s TAG", "FT.ALTER i SCHEMA ADD %s.c TAG", "FT.SEARCH i * RETURN 1 %s.c", "FT.AGGREGATE i * LOAD 1 %s.c":
        with pytest.raises(ReplyError, match="regular expression"):
            c.run(*(command % path).split())


def test_collect_gives_maps(node):
    c = node.connect()
    replies(c, ["FT.CREATE i SCHEMA n NUMERIC".split(), *(("HSET", n, "n", n, "more", "x") for n in range(12)), ("HELLO", 3)])
    page, _ = c.run(*"FT.AGGREGATE i * LOAD * GROUPBY 0 REDUCE COLLECT 5 FIELDS * SORTBY 1 @n AS best WITHCURSOR".split())
    assert page[b"results"][0][b"extra_attributes"][b"best"] == [{b"n": b"%d" % n, b"more": b"x"} for n in range(10)]
