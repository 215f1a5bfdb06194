"""Search through the proxy: definitions, missing shards, cursors, transactions, users and pools. test_model.py compares the results."""
import os

import pytest

from lib import ReplyError, wait_until
from lib.late_moves import BANDWIDTH, add_ballast
from lib.moves import sentinels_paused, start_move, wait_for_copy, wait_for_plan
from lib.proxy_clients import SLOTS, running
from lib.resp import replies
from lib.scaling import new_shard, start_cluster
from lib.search_model import ALL, pairs

SCHEMA = ("PREFIX", 1, "doc:", "SCHEMA", "text", "TEXT", "n", "NUMERIC")
COUNT = ("FT.SEARCH", "index", "*", "LIMIT", 0, 0)
DOCUMENTS = 30


def fill(c, *options):
    c.run("FT.CREATE", "index", *options, *SCHEMA)
    for i in range(DOCUMENTS):
        c.run("HSET", "doc:%d" % i, "text", "oak desk", "n", i)
    return c


def indexes(node):
    return sorted(node.connect().run("FT._LIST"))


def refused(c, error, *words):
    with pytest.raises(ReplyError, match=error):
        c.run(*words)


def static_proxy(sandbox, servers, *options):
    return sandbox.proxy("--shard", "a", servers[0].address, "0-8191", "--shard", "b", servers[1].address, "8192-16383", *options)


@pytest.fixture(name="servers")
def servers_fixture(sandbox):
    return [sandbox.server("--save", "") for _ in range(2)]


@pytest.fixture(name="proxy")
def proxy_fixture(sandbox, servers):
    return static_proxy(sandbox, servers)


# --- definitions ---

def test_synonyms_and_words_copy_the_catalog_only_to_repair_a_shard(proxy, servers):
    def copies_after(*command):
        c.run(*command)
        assert len({s.connect().run("_FT.PARTIAL", "CATALOG") for s in servers}) == 1
        return servers[1].info("commandstats")["cmdstat__ft.sync"]["calls"]

    c = proxy.connect()
    assert copies_after("FT.DICTADD", "words", "a") == 1 and copies_after("FT.CREATE", "index", *SCHEMA) == 2
    for command in ("FT.SYNUPDATE index g desk table", "FT.SYNUPDATE index g desk", "FT.DICTADD words b", "FT.DICTDEL words a"):
        assert copies_after(*command.split()) == 2
    refused(c, "Unknown index", "FT.SYNUPDATE", "none", "g", "a")
    servers[0].run("FT.DICTADD", "words", "missed")
    assert copies_after("FT.DICTADD", "words", "c") == 3


@pytest.mark.quick
def test_definitions_reach_every_shard(proxy, servers):
    c = fill(proxy.connect())
    refused(c, "^Index already exists$", "FT.CREATE", "index", *SCHEMA)
    c.run("FT.ALTER", "index", "SCHEMA", "ADD", "colour", "TAG")
    c.run("FT.ALIASADD", "alias", "index")
    c.run("FT.SYNUPDATE", "index", "group", "desk", "table")
    assert c.run("FT.DICTADD", "words", "a", "b") == 2
    c.run("FT.CONFIG", "SET", "DEFAULT_DIALECT", 2)
    assert c.run("FT.CONFIG", "GET", "DEFAULT_DIALECT") == [[b"DEFAULT_DIALECT", b"2"]]
    assert sum(s.connect().run("FT.SEARCH", "alias", "table -@colour:{$c}", "PARAMS", 2, "c", "red")[0] for s in servers) == DOCUMENTS
    assert [s.connect().run("FT.DICTDUMP", "words") for s in servers] == [[b"a", b"b"]] * 2

    c.run("SET", "other", 1)
    refused(c, ".", "FT.DROPINDEX", "index", "DD", "nonsense")
    c.run("FT.DROPINDEX", "index")
    assert c.run("DBSIZE") == DOCUMENTS + 1
    fill(c).run("FT.DROPINDEX", "index", "DD")
    assert c.run("KEYS", "*") == [b"other"] and [indexes(s) for s in servers] == [[], []]
    refused(c, "^Unknown Index name$", "FT.DROPINDEX", "index", "DD")
    refused(c, "^index: no such index$", *COUNT)


def test_aggregation_follows_the_default_dialect(proxy):
    c = proxy.connect()
    c.run("FT.CREATE", "index", "ON", "JSON", "SCHEMA", "$[*]", "AS", "tags", "TAG")
    c.run("JSON.SET", "doc", "$", '["x","y"]')
    for dialect, shown in ((2, b"x"), (3, b'["x","y"]')):
        c.run("FT.CONFIG", "SET", "DEFAULT_DIALECT", dialect)
        assert c.run("FT.AGGREGATE", "index", "*", "LOAD", 1, "@tags") == [1, [b"tags", shown]]


def test_one_of_several_concurrent_creations_wins(sandbox, proxy, servers):
    clients = [node.connect() for node in (proxy, static_proxy(sandbox, servers)) for _ in range(4)]
    for name in range(10):
        for i, c in enumerate(clients):
            c.send("FT.CREATE", name, "SCHEMA", "field%d" % i, "TAG")
        outcomes = [replies(c, [("PING",)])[0] for c in clients]
        assert [c.read() for c in clients] == [b"PONG"] * 8 and outcomes.count("Index already exists") == 7
        for server in servers:
            assert b"field%d" % outcomes.index(b"OK") in pairs(server.connect().run("FT.INFO", name))[b"attributes"][0]


def lifecycles(proxy, db, *removal):
    c = proxy.connect()
    c.run("SELECT", db)
    while True:
        assert fill(c).run(*COUNT) == [DOCUMENTS]
        c.run(*removal)
        assert c.run("DBSIZE") == 0
        refused(c, "no such index", *COUNT)
        yield


def test_clients_of_different_databases_do_not_disturb_each_other(proxy):
    removals = [("FLUSHDB",), ("FT.DROPINDEX", "index", "DD")] * 2
    with running({"database %d" % db: lifecycles(proxy, db, *removal) for db, removal in enumerate(removals)}) as wait_for_rounds:
        for _ in range(int(os.environ.get("TORC_TEST_ROUNDS", 15))):
            wait_for_rounds()


def test_indexes_come_and_go_while_the_leader_changes(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    with running({"database %d" % db: lifecycles(deployment.proxy, db, "FT.DROP", "index") for db in (1, 2)}):
        for target in ("two", "one") * 2:
            start_move(deployment, target, "0-2000")
            wait_for_plan(deployment)


@pytest.mark.parametrize("lost", [0, 1], ids=["leader", "other"])
def test_a_shard_is_down_and_returns_with_old_definitions(proxy, servers, lost):
    c = fill(proxy.connect())
    servers[lost].run("SAVE")
    c.run("FT.DROPINDEX", "index")
    c.run("FT.CREATE", "newer", *SCHEMA)
    servers[lost].kill()
    for command in (("FT.SEARCH", "newer", "*"), ("FT.INFO", "newer"), ("FT.CREATE", "third", *SCHEMA), ("FT.DROPINDEX", "newer", "DD")):
        refused(c, "shard '%s'" % "ab"[lost], *command)
    servers[lost].start()
    wait_until(lambda: replies(c, [("DBSIZE",)]) == [DOCUMENTS], "the shard is back")
    assert c.run("FT.SEARCH", "newer", "oak")[0] == DOCUMENTS
    assert [indexes(s) for s in servers] == [[b"newer"]] * 2


def test_definitions_change_while_a_new_shard_gets_the_leading_slot(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    add_ballast(deployment)
    c = fill(deployment.proxy.connect())
    c.run("FT.CONFIG", "SET", "DEFAULT_DIALECT", 2)
    new_shard(deployment, "three")
    third = deployment.groups["three"][0]
    deployment.sentinel().execute_command("SENTINEL", "MONITOR", "three", third.host, third.port, 2)
    deployment.wait_until_healthy()
    start_move(deployment, "three", SLOTS, BANDWIDTH)
    wait_for_copy(third)
    c.run("FT.DROPINDEX", "index")
    c.run("FT.CREATE", "newer", *SCHEMA)
    wait_for_plan(deployment)
    assert indexes(third) == [b"newer"]
    assert third.connect().run("FT.CONFIG", "GET", "DEFAULT_DIALECT")[0][1] == b"2"
    c.run("FT.ALIASADD", "index", "newer")
    assert c.run(*COUNT) == [DOCUMENTS]


def test_a_temporary_index_takes_its_documents_along(proxy):
    c = fill(proxy.connect(), "TEMPORARY", 1000)
    assert replies(c, [("FT.DROPINDEX", "index"), ("DBSIZE",)]) == [b"OK", 0]
    fill(c).run("FT.CREATE", "brief", "TEMPORARY", 1, *SCHEMA)
    wait_until(lambda: c.run("DBSIZE") == 0 and c.run("FT._LIST") == [b"index"], "the index and its documents are gone")


def test_a_temporary_index_in_use_outlasts_a_long_move_to_a_new_shard(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    add_ballast(deployment)
    new_shard(deployment, "three")
    third = deployment.groups["three"][0]
    deployment.sentinel().execute_command("SENTINEL", "MONITOR", "three", third.host, third.port, 2)
    deployment.wait_until_healthy()

    def uses(c):
        while True:
            yield c.run("FT.INFO", "index")

    c = fill(deployment.proxy.connect(), "TEMPORARY", 3)
    with running({name: uses(deployment.primary(name).connect()) for name in ("one", "two")}):
        start_move(deployment, "three", SLOTS, BANDWIDTH)
        wait_for_copy(third)
        with sentinels_paused(deployment):
            wait_until(lambda: indexes(third), "the new shard has the index")
            since = third.info("server")["uptime_in_seconds"]
            wait_until(lambda: third.info("server")["uptime_in_seconds"] >= since + 5, "the time of the index has passed")
        wait_for_plan(deployment)
        assert c.run(*COUNT) == [DOCUMENTS]


def test_keepdocs_keeps_the_documents_of_a_temporary_index(proxy):
    c = fill(proxy.connect(), "TEMPORARY", 1000)
    c.run("FT.DROP", "index", "KEEPDOCS")
    assert c.run("FT._LIST") == [] and c.run("DBSIZE") == DOCUMENTS


@pytest.mark.parametrize("flushed, command", [(0, "FLUSHALL"), (1, "FLUSHDB")])
def test_a_flush_of_one_shard_keeps_the_indexes_and_the_other_documents(sandbox, proxy, servers, flushed, command):
    replica = sandbox.server()
    replica.follow(servers[flushed])
    c = fill(proxy.connect(), "TEMPORARY", 1000)
    replies(proxy.connect(), [("SELECT", 1), ("FT.CREATE", "other", *SCHEMA)])

    def await_replica():
        wait_until(lambda: replica.run("_FT.PARTIAL", "CATALOG") == servers[flushed].run("_FT.PARTIAL", "CATALOG"), "the replica agrees")

    await_replica()
    servers[flushed].connect().run(command)
    await_replica()
    kept = c.run("DBSIZE")
    assert c.run(*COUNT) == [kept] and kept > 0 and [indexes(s) for s in servers] == [[b"index"]] * 2
    await_replica()
    c.run(command)
    assert c.run("FT._LIST") == []


def test_a_query_during_a_flush_of_all_shards_brings_no_index_back(sandbox, proxy, servers):
    """The second proxy's flush misses one of the shards, as if it were late there."""
    c = fill(proxy.connect())
    static_proxy(sandbox, [servers[0], sandbox.server()]).connect().run("FLUSHALL")
    refused(c, "no such index", *COUNT)


def test_an_added_server_with_its_own_definitions_replaces_nothing(sandbox, proxy, servers):
    fill(proxy.connect())
    added = sandbox.server()
    replies(added.connect(), [("FT.CREATE", "index", *SCHEMA), ("FT.DROPINDEX", "index"), ("FT.CREATE", "own", *SCHEMA),
                              ("HSET", "doc:own", "n", 1)])
    c = sandbox.proxy(*(word for s in (*servers, added) for word in ("--pool", "s%d" % s.port, s.address))).connect()
    for command in (COUNT, ("FT._LIST",), ("FT.CREATE", "third", *SCHEMA)):
        refused(c, "'s%d'.* unrelated search definitions" % added.port, *command)
    assert [indexes(s) for s in (*servers, added)] == [[b"index"], [b"index"], [b"own"]]
    added.run("_FT.SYNC", "RESET")
    assert c.run(*COUNT) == [DOCUMENTS + 1]


def test_an_older_shard_prevents_any_change(sandbox, servers, second_release):
    old = sandbox.server(program=second_release / "torc-server")
    c = static_proxy(sandbox, [servers[0], old]).connect()
    for command in (("FT.CREATE", "index", *SCHEMA), COUNT):
        refused(c, "shard 'b' does not support search", *command)
    assert indexes(servers[0]) == []


def test_a_replica_without_search_prevents_any_change(sandbox, proxy, servers, redis8):
    old = sandbox.server(program=redis8.server)
    servers[1].run("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    old.run("REPLICAOF", servers[1].host, servers[1].port)
    wait_until(lambda: old.info("replication")["master_link_status"] == "up", "the replica is connected")
    refused(proxy.connect(), "replica", "FT.CREATE", "index", *SCHEMA)
    assert indexes(servers[0]) == []


# --- clients ---

@pytest.mark.quick
def test_a_pipelined_search_sees_exactly_the_earlier_writes(proxy):
    commands = [command for i in range(40) for command in (("HSET", "doc:%d" % i, "text", "oak"), ("FT.SEARCH", "index", "oak"))]
    answers = replies(proxy.connect(), [("SELECT", 3), ("FT.CREATE", "index", *SCHEMA), *commands])
    assert [answer[0] for answer in answers[3::2]] == list(range(1, 41))
    refused(proxy.connect(), "no such index", *COUNT)


@pytest.mark.quick
def test_a_cursor_is_read_through_any_proxy(sandbox, proxy, servers):
    c, other = fill(proxy.connect()), static_proxy(sandbox, servers).connect()
    query = ("FT.AGGREGATE", "index", "oak", "SORTBY", 1, "@n", *ALL)
    (_, *rows), cursor = c.run(*query, "WITHCURSOR", "COUNT", 7)
    assert len(rows) == 7
    while cursor:
        page, cursor = other.run("FT.CURSOR", "READ", "index", cursor)
        rows += page[1:]
    assert rows == [[b"n", b"%d" % i] for i in range(DOCUMENTS)]
    cursor = c.run(*query, "WITHCURSOR", "COUNT", 1)[1]
    assert other.run("FT.CURSOR", "DEL", "index", cursor) == b"OK"
    refused(c, "Cursor not found", "FT.CURSOR", "READ", "index", cursor)


def test_a_long_query_leaves_the_shared_connections(sandbox, servers):
    proxy = static_proxy(sandbox, servers, "--threads", 1, "--request-timeout", 60000)
    c, other, leaving = fill(proxy.connect()), proxy.connect(), proxy.connect()
    replies(c, [("HSET", "doc:%d" % i, "blob", "x" * 2000) for i in range(1000)])
    query = ("FT.AGGREGATE", "index", "*", "TIMEOUT", 0, "LOAD", 1, "@blob", *["APPLY", "lower(upper(@blob))", "AS", "blob"] * 30,
             "GROUPBY", 0, "REDUCE", "COUNT", 0, "AS", "count")

    def runs_aside():
        """The question itself takes the shared connection."""
        return b"blocked_clients:0" not in other.run("INFO", "shard", "a", "clients")

    leaving_id = leaving.run("CLIENT", "ID")
    c.send(*query)
    leaving.send(*query)
    wait_until(runs_aside, "the shard answers during the query")
    assert other.run("CLIENT", "KILL", "ID", leaving_id) == 1
    assert c.read()[1] == [b"count", b"1000"]


@pytest.mark.quick
def test_transactions_and_scripts_never_get_one_shards_answer(proxy):
    c = fill(proxy.connect())
    assert replies(c, [("MULTI",), ("DEL", "doc:0"), COUNT, ("EXISTS", "doc:0"), COUNT, ("EXEC",)])[-1] == [1, [29], 0, [29]]
    for write in (("DEL", "doc:1"), ("EVAL", "return 1", 0)):
        assert "cannot run between" in replies(c, [("MULTI",), write, COUNT, write, ("EXEC",)])[-1]
    commands = [("FT.ALIASADD", "alias", "index"), COUNT, ("HSET", "doc:1", "n", 0), ("FT.ALIASDEL", "alias")]
    assert replies(c, [("MULTI",), *commands, ("EXEC",)])[-1] == [b"OK", [29], 0, b"OK"]
    for command in (COUNT, ("FT.INFO", "index"), ("FT.DROPINDEX", "index")):
        refused(c, "one of several shards", "EVAL", "return redis.call(unpack(ARGV))", 0, *command)
    assert c.run(*COUNT) == [29]


def test_a_pipeline_of_redis_py_may_search_unless_it_watches(proxy):
    c = fill(proxy.connect())
    assert proxy.client().pipeline().delete("doc:0").execute_command(*COUNT).execute() == [1, [29]]
    *_, outcome = replies(c, [("WATCH", "doc:1"), ("MULTI",), ("DEL", "doc:1"), COUNT, ("EXEC",)])
    assert "after WATCH" in outcome and outcome.startswith("EXECABORT") and c.run(*COUNT) == [29]


def test_clients_leave_at_any_step(proxy, rng):
    c = fill(proxy.connect())
    search = ("FT.SEARCH", "index", "oak")
    programs = [[search], [("FT.CREATE", "other", *SCHEMA), ("FT.DROPINDEX", "other")], [("MULTI",), search, search, ("EXEC",)],
                [("FT.AGGREGATE", "index", "oak", "WITHCURSOR")], [("FT.SPELLCHECK", "index", "oax")],
                [("MULTI",), ("FT.DICTADD", "d", "a"), search, ("SET", "a", 1), ("TS.QUERYINDEX", "a=b"), ("FUNCTION", "LIST"), ("EXEC",)]]
    for _ in range(200):
        leaving = proxy.connect()
        number = leaving.run("CLIENT", "ID")
        for command in rng.choice(programs) * 3:
            leaving.send(*command)
        assert replies(c, [COUNT] * rng.randrange(3) + [("CLIENT", "KILL", "ID", number), COUNT])[-2:] == [1, [DOCUMENTS]]
        leaving.close()


@pytest.mark.parametrize("changes", [1, 2])
def test_a_transaction_ends_if_its_client_leaves_during_a_change(proxy, servers, changes):
    c, leaving = fill(proxy.connect()), proxy.connect()
    number = leaving.run("CLIENT", "ID")
    replies(leaving, [("MULTI",), *[("FT.DICTADD", "words", "a")] * changes, ("DEL", "doc:1")])
    with servers[0].paused():
        leaving.send("EXEC")
        wait_until(lambda: b"cmd=exec" in c.run("CLIENT", "LIST", "ID", number), "the proxy runs EXEC")
        c.run("CLIENT", "KILL", "ID", number)
    assert c.run("FT.DICTDUMP", "words") == [] and c.run("DBSIZE") == DOCUMENTS
    # The connections of the change are closed, and no others were opened for the client that has left.
    direct = servers[0].connect()
    wait_until(lambda: b"cmd=_ft.partial" not in direct.run("CLIENT", "LIST"), "no connection of a change is left")


def test_a_long_transaction_of_searches(proxy):
    answers = replies(fill(proxy.connect()), [("MULTI",), *[COUNT] * 500, ("EXEC",)])
    assert answers[-1] == [[DOCUMENTS]] * 500


def test_one_shard_has_no_such_limits(sandbox):
    c = fill(sandbox.proxy("--shard", "a", sandbox.server().address, "0-16383").connect())
    assert c.run("EVAL", "return redis.call(unpack(ARGV))", 0, *COUNT) == [DOCUMENTS]
    assert replies(c, [("MULTI",), COUNT, ("DEL", "doc:1"), ("FT.DROPINDEX", "index"), ("EXEC",)])[-1] == [[DOCUMENTS], 1, b"OK"]


def test_a_cluster_never_gives_one_shards_answer(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    c, direct = fill(deployment.proxy.connect()), deployment.primary("one").connect()
    for command in (COUNT, ("FT.AGGREGATE", "index", "*"), ("FT.CREATE", "other", *SCHEMA), ("FT.DROPINDEX", "index", "DD")):
        refused(direct, "one of several shards", *command)
    refused(direct, "one of several shards", "EVAL", "return redis.call(unpack(ARGV))", 0, *COUNT)
    refused(c, "one of several shards", "EVAL", "return redis.call('FT.DROPINDEX', 'index', 'DD')", 0)
    assert c.run("EVAL", "return redis.call(unpack(ARGV))", 0, *COUNT) == [DOCUMENTS]
    assert replies(c, [("MULTI",), *[("DEL", "doc:%d" % i) for i in range(10)], COUNT, ("EXEC",)])[-1] == [1] * 10 + [[20]]
    c.run("CONFIG", "SET", "request-timeout", 500)
    deployment.primary("two").kill()
    refused(c, "shard 'two'", *COUNT)


@pytest.mark.quick
def test_a_user_needs_only_the_public_commands_and_finds_only_readable_keys(proxy, servers):
    admin, c, direct = fill(proxy.connect()), proxy.connect(), servers[0].connect()
    admin.run("ACL", "SETUSER", "app", "on", ">secret", "~doc:1*", "+ft.search", "+ft.create", "+ft.cursor", "+multi", "+exec")
    for connection in (c, direct):
        connection.run("AUTH", "app", "secret")
    assert c.run(*COUNT) == [11]
    assert replies(c, [("MULTI",), COUNT, ("EXEC",)])[-1] == [[11]]
    c.run("FT.CREATE", "own", "PREFIX", 1, "doc:1", "SCHEMA", "n", "NUMERIC")
    cursor = admin.run("FT.AGGREGATE", "index", "*", "WITHCURSOR", "COUNT", 1)[1]
    refused(c, "Cursor not found", "FT.CURSOR", "READ", "index", cursor)
    for command in (("_FT.PARTIAL", "SHORT", "", "FT.AGGREGATE", "index", "*"), ("_FT.CHANGE", "RUN", 0, "FT.DROPINDEX", "index"),
                    ("_FT.PARTIAL", "LISTING", "", "LAST"),
                    ("_FT.PARTIAL", "CATALOG"), ("_FT.PARTIAL", "ADOPT", "", "LAST", "default", "index", 0), ("_FT.PURGE", "index")):
        refused(direct, "NOPERM", *command)
    refused(direct, "syntax", "_FT.CHANGE", "RUN", 0, "FLUSHALL")


def test_pools(sandbox, servers):
    def pool(members, *options):
        return sandbox.proxy(*(word for s in members for word in ("--pool", "s%d" % s.port, s.address)), *options).connect()

    assert fill(pool(servers)).run(*COUNT) == [DOCUMENTS]
    third = sandbox.server()
    grown = pool([third, *servers])
    assert grown.run(*COUNT) == [DOCUMENTS] and indexes(third) == [b"index"]
    third.kill()
    refused(grown, "shard 's%d'" % third.port, *COUNT)
    refused(pool(servers, "--pool-copies", 2), "pool with copies", *COUNT)
