"""Compaction rules whose series are on different shards."""
import concurrent.futures

import pytest

from lib.random_scripts import start
from lib.resp import replies
from lib.scaling import new_shard
from lib.series import Workload, answer
from lib.shards import start_shards
from lib.transactions import count, key_on, multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

CALL_ALL = """local out, at = {}, 1
while ARGV[at] do
  out[#out + 1] = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
  at = at + ARGV[at] + 1
end
return out"""
INFO = "local info = redis.pcall('TS.INFO', KEYS[1]) return {info[2], info[22], info[24]}"


def rule(source, destination):
    return [("TS.CREATE", source), ("TS.CREATE", destination), ("TS.CREATERULE", source, destination, "AGGREGATION", "sum", 10)]


def compare(connections, commands):
    for command in commands:
        got, expected = (answer(connection, command) for connection in connections)
        assert got == expected, commands


def change_of_links(workload):
    rng, (key, kind) = workload.rng, workload.rng.choice(list(workload.destinations.items()))
    source, aside = key.split(":")[0], f"aside{rng.randrange(9)}"
    either, link = rng.choice([source, key]), ("TS.CREATERULE", source, key, "AGGREGATION", kind, 150, 7)
    return rng.choice([[("RENAME", either, aside), workload.write(), ("RENAME", aside, either)], [("TS.DELETERULE", source, key), link],
                       [("DEL", key), workload.write(), ("TS.CREATE", key, "DUPLICATE_POLICY", "last", "IGNORE", 999, 999), link],
                       [("TS.CREATERULE", workload.plain[0], *link[2:])]])


def request(workload):
    """Some commands: by themselves, in MULTI, or in a script that declares none of their keys."""
    rng, key = workload.rng, workload.rng.choice(list(workload.destinations))
    commands = [workload.write() for _ in range(rng.choice([1, 5]))]
    commands += rng.choice([[], [("TS.MRANGE", "-", "+", "LATEST", "FILTER", "all=yes")], [("TS.GET", key, "LATEST")],
                            [("TS.RANGE", key, "-", "+", "LATEST")], change_of_links(workload)])
    script = ("EVAL", CALL_ALL, 1, rng.choice("abc"), *(word for command in commands for word in (len(command), *command)))
    return rng.choice([commands, [("MULTI",), *commands, ("EXEC",)], [script]])


def reads_of_all(workload):
    keys = [*workload.sources, *workload.destinations]
    return [command for key in keys for command in (("TS.RANGE", key, "-", "+", "LATEST"), ("EVAL", INFO, 1, key))]


@pytest.mark.parametrize("limit", ["64mb", "32kb"], ids=["copies", "calls"])
def test_shards_their_replicas_and_files_equal_one_server(sandbox, rng, limit):
    deployment, _ = start(sandbox, 2, ["--transaction-max-bytes", limit, "--appendonly", "yes"])
    connections, workload = [deployment.proxy.connect(), sandbox.server().connect()], Workload(rng, tags=False)
    compare(connections, workload.setup())
    for _ in range(120):
        compare(connections, request(workload))
    compare(connections, reads_of_all(workload))
    wait_until_settled(deployment)
    for group, members in deployment.groups.items():
        primary = deployment.primary(group)
        digest = primary.run("DEBUG", "DIGEST")
        assert replies(primary.connect(), [("PUBLISH", "mark", 1), ("WAIT", 1, 0)])[1] == 1
        primary.run("DEBUG", "LOADAOF")
        assert {member.run("DEBUG", "DIGEST") for member in members} == {digest}


def test_the_last_release_replays_the_journal(sandbox, rng, released):
    deployment = start_shards(sandbox, 2, ["--appendonly", "yes", "--enable-debug-command", "local"])
    workload = Workload(rng, tags=False, as_released=True)
    connections = [deployment.proxy.connect(), sandbox.server().connect()]
    compare(connections, workload.setup() + [command for _ in range(60) for command in request(workload)])
    source, destination = (key_on(deployment, group) for group in deployment.groups)
    compare(connections, [*rule(source, destination), *(("TS.ADD", source, time, "-1e308") for time in (1, 2, 11)), ("TS.GET", destination)])
    wait_until_settled(deployment)
    for server in deployment.servers:
        digest = server.run("DEBUG", "DIGEST")
        server.program = str(released / "torc-server")
        server.restart()
        assert server.run("DEBUG", "DIGEST") == digest


def test_rules_survive_moves_and_pins(sandbox, rng):
    deployment, workload = start_shards(sandbox, 1), Workload(rng, tags=False)
    connections = [deployment.proxy.connect(), sandbox.server().connect()]
    compare(connections, workload.setup())
    for order in ("add-shard", new_shard(deployment, "added")), ("pin", "source1:*"), ("unpin", "source1:*"), ("remove-shard", "shard0"):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            moving = pool.submit(deployment.order, *order)
            while not moving.done():
                compare(connections, request(workload))
        moving.result()
        compare(connections, reads_of_all(workload))


@pytest.mark.parametrize("query", [("TS.MRANGE", "-", "+", "FILTER", "all=yes"), ("DBSIZE",)], ids=["mrange", "dbsize"])
def test_a_query_that_was_queued_with_one_shard_runs_with_two(sandbox, rng, query):
    deployment, workload = start_shards(sandbox, 1), Workload(rng, tags=False)
    connections = [deployment.proxy.connect(), sandbox.server().connect()]
    compare(connections, [*workload.setup(), ("MULTI",), workload.write(), query])
    deployment.order("add-shard", new_shard(deployment, "added"))
    compare(connections, [("EXEC",)])


@pytest.mark.parametrize("is_changed", [False, True], ids=["unchanged", "changed"])
def test_a_watch_guards_a_query_that_was_queued_with_one_shard(sandbox, is_changed):
    deployment = start_shards(sandbox, 1)
    connection, keys = deployment.proxy.connect(), ["watched:%d" % i for i in range(8)]
    for command in ("WATCH", *keys), ("MULTI",), ("SET", "result", 1), ("DBSIZE",):
        assert connection.run(*command) in (b"OK", b"QUEUED")
    deployment.order("add-shard", new_shard(deployment, "added"))
    if is_changed:
        deployment.proxy.run("SET", key_on(deployment, "added", "watched"), 1)
    assert connection.run("EXEC") == (None if is_changed else [b"OK", 1])
    assert deployment.proxy.run("EXISTS", "result") == (not is_changed)


def test_planned_failovers_of_either_series_lose_no_bucket(sandbox):
    deployment, (source, destination, _) = start(sandbox, 2)
    client, end = deployment.proxy.connect(), 0
    replies(client, rule(source, destination))
    for group in "ab":
        with concurrent.futures.ThreadPoolExecutor() as pool:
            failover = pool.submit(deployment.order, "failover", group)
            while not failover.done():
                replies(client, [("TS.ADD", source, time, 1) for time in range(end, end + 30, 5)])
                end += 30
        failover.result()
    assert client.run("TS.RANGE", destination, "-", "+", "LATEST") == [[time, b"2"] for time in range(0, end, 10)]


def test_tagged_rules_work_beside_a_shard_of_the_last_release(sandbox, rng, released):
    deployment, workload = start_shards(sandbox, 3), Workload(rng, as_released=True)
    old = deployment.primary("shard0")
    old.program = str(released / "torc-server")
    old.restart()
    deployment.wait_for_writes()
    connections = [deployment.proxy.connect(), sandbox.server().connect()]
    compare(connections, workload.setup())
    for _ in range(40):
        call = workload.write()
        compare(connections, [("EVAL", CALL_ALL, 1, "a", len(call), *call), ("MULTI",), workload.write(), workload.write(), ("EXEC",)])
    compare(connections, [*reads_of_all(workload), ("TS.MRANGE", "-", "+", "FILTER", "all=yes", "GROUPBY", "all", "REDUCE", "avg")])

    client, source, destination = connections[0], key_on(deployment, "shard0"), key_on(deployment, "shard2")
    *creations, link = rule(source, destination)
    tagged = "{%s}sum" % source
    replies(client, [*creations, *rule(source, tagged)[1:]])
    for command in link, ("EVAL", CALL_ALL, 1, destination, 3, "RENAME", tagged, destination):
        assert "'shard0' runs an older release" in answer(client, command)
    assert client.run("TS.ADD", source, 1, 1) == 1


def test_only_a_closing_bucket_crosses_and_copies_no_series(sandbox):
    deployment = start_shards(sandbox, 3, ["--transaction-max-bytes", "32kb"])
    source, destination, third = (key_on(deployment, group) for group in deployment.groups)
    client, owner = deployment.proxy.connect(), deployment.primary("shard0")
    replies(client, rule(source, destination))
    client.run("EVAL", "for i = 1, 9000 do redis.call('TS.ADD', KEYS[1], i, math.random()) end", 1, destination)
    client.run("TS.ADD", source, 10000, 1)
    client.run("TS.ALTER", source, "LABELS", "large", "x" * 2000)
    before = count(owner, "transactions_committed")
    replies(client, [("TS.ADD", source, time, 1) for time in range(10001, 10025)])
    assert count(owner, "transactions_committed") - before == 2
    assert multi(client, ("INCR", third), ("TS.ADD", source, 10030, 7), ("TS.GET", destination), ("TS.GET", destination, "LATEST")) == [
        1, 10030, [10020, b"5"], [10030, b"7"]]


def test_clients_see_what_a_rule_has_written(sandbox):
    deployment = start_shards(sandbox, 2)
    source, destination = (key_on(deployment, group) for group in deployment.groups)
    client, other, direct = deployment.proxy.connect(), deployment.proxy.connect(), deployment.primary("shard0").connect()
    replies(client, [*rule(source, destination), ("TS.ADD", source, 0, 1)])
    assert replies(client, [("TS.ADD", source, 10, 2), ("TS.GET", destination), ("TS.GET", destination, "LATEST"), ("TS.ADD", source, 11, 1)]) == [
        10, [0, b"1"], [10, b"2"], 11]

    other.run("WATCH", destination)
    assert direct.run("TS.ADD", source, 20, 4) == 20
    assert multi(other, ("TS.GET", destination)) is None
    assert "on another shard" in answer(direct, ("EVAL", "return redis.call('TS.ADD', KEYS[1], 30, 1)", 1, source))
    assert other.run("WATCH", source) and multi(other, ("TS.ADD", source, 30, 5))

    other = deployment.proxy.connect()
    replies(other, [("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("TS.GET", destination)])
    client.run("TS.ADD", source, 40, 6)
    assert destination in repr(other.next_push())
    assert client.run("TS.RANGE", destination, 10, "+") == [[10, b"3"], [20, b"4"], [30, b"5"]]

    client.run("TS.ALTER", destination, "LABELS", "a", "b")
    client.run("TS.ADD", destination, 40, 99)  # the open bucket goes before a backfilled sample
    query = "TS.MGET", "LATEST", "FILTER", "a=b"
    assert client.run(*query) == multi(client, query)[0] == [[destination.encode(), [], [40, b"6"]]]
    assert "through the proxy" in answer(deployment.primary("shard1").connect(), query)
    client.run("PEXPIREAT", destination, 1)
    assert replies(client, [("TS.ADD", source, 50, 1), ("EXISTS", destination)]) == [50, 0]


@pytest.mark.parametrize("mode", [(), ("BCAST", "PREFIX", "sum")], ids=["keys", "prefix"])
def test_a_cached_open_bucket_is_invalidated_by_its_source(sandbox, mode):
    server = sandbox.server()
    writer, reader = server.connect(), server.connect()
    replies(writer, [*rule("raw", "sum"), ("TS.ADD", "raw", 1, 1)])
    replies(reader, [("HELLO", 3), ("CLIENT", "TRACKING", "ON", *mode), ("TS.GET", "sum"), ("GET", "summary")])
    replies(writer, [("TS.ADD", "raw", 2, 1), ("SET", "summary", 1)])
    assert reader.next_push()[1] == [b"summary"]
    for read, write in [(("TS.GET", "sum", "LATEST"), ("TS.ADD", "raw", 3, 1)), (("TS.RANGE", "sum", "-", "+", "LATEST"), ("DEL", "raw"))]:
        reader.run(*read)
        writer.run(*write)
        assert reader.next_push()[1] == [b"sum"]


def test_concurrent_writers_fill_the_series_of_a_compaction_policy(sandbox):
    proxy = start_shards(sandbox, 3, ["--ts-compaction-policy", "sum:10m:0;count:20m:0"]).proxy
    keys = [f"door{n}" for n in range(6)]

    def write(first):
        client = proxy.connect()
        assert multi(client, *(("TS.ADD", key, first, 1) for key in keys)) == [first] * 6
        for time in range(first + 4, 104, 4):
            assert client.run("TS.MADD", *(word for key in keys for word in (key, time, 1))) == [time] * 6
            client.run("TS.GET", "door0_SUM_10", "LATEST")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(write, range(4)))
    for key in keys:
        assert proxy.connect().run("TS.RANGE", key + "_SUM_10", "-", "+") == [[time, b"10"] for time in range(0, 100, 10)]


@pytest.mark.parametrize("share, tag", [(("torc-shard-by-tag", "copies "), "{a}"), (("torc-shard-by-name", "copies []"), "[a]")])
def test_a_new_rule_needs_a_tag_in_a_pool_with_copies(sandbox, share, tag):
    client = sandbox.server("--ts-compaction-policy", "sum:10m:0").connect()
    replies(client, [("CLIENT", "CAPA", *share), *rule(tag + "raw", tag + "sum"), ("TS.ADD", tag, 1, 1), ("RENAME", tag, tag + "new")])
    for command in rule("raw", "sum")[2], ("TS.ADD", "door", 1, 1), ("RENAME", tag + "sum", "sum"):
        assert "to stay on one server" in answer(client, command)


@pytest.mark.parametrize("kind", ["--shard", "--pool"])
def test_a_rule_on_one_server_needs_no_tag_without_copies(sandbox, kind):
    one, two = (sandbox.server("--ts-compaction-policy", "sum:10m:0") for _ in range(2))
    shares = ("0-8191", "8192-16383") if kind == "--shard" else (1, 1)
    client = sandbox.proxy(kind, "one", one.address, shares[0], kind, "two", two.address, shares[1]).connect()
    replies(client, [("TS.CREATE", "s%d" % i) for i in range(30)])
    source, destination, renamed, *others = one.connect().run("KEYS", "*")
    for command in rule(source, destination)[2], ("RENAME", destination, renamed), ("TS.MADD", source, 1, 5, source, 11, 5):
        client.run(*command)
    assert client.run("TS.RANGE", renamed, "-", "+") == [[0, b"5"]]
    assert "to stay on one server" in answer(client, ("TS.ADD", "door", 1, 1))
    if kind == "--pool":
        client.run("CONFIG", "SET", "pool-copies", 2)
        assert "to stay on one server" in answer(client, rule(*others[:2])[2])


@pytest.mark.parametrize("tag, is_refused", [("copies -", True), ("", False)], ids=["no tag", "not announced"])
def test_a_pool_refuses_rules_only_if_its_tag_is_known(sandbox, tag, is_refused):
    client, (*creations, link) = sandbox.server().connect(), rule("[a]raw", "[a]sum")
    replies(client, [("CLIENT", "CAPA", "torc-shard-by-name", tag), *creations])
    assert ("to stay on one server" in str(answer(client, link))) == is_refused
