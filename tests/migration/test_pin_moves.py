"""Pins of keys that exist. The keys move while clients work and processes die, and none is lost, doubled or outdated."""
import contextlib
import threading
import time

import pytest

from lib import Deployment, ReplyError, wait_until
from lib.datasets import contents, large_commands, primaries, run_all, run_tool, small_commands
from lib.late_moves import wait_until_blocked
from lib.moves import sentinels_paused
from lib.resp import encode, read_or_error, replies
from lib.scaling import CLUSTER_MODE, group_of, new_shard, start_cluster
from lib.transactions import key_on, multi

pytestmark = pytest.mark.fixed_slots

PATIENT = ("--max-wait", 60)  # for a busy machine
JOBS = {b"job:%d" % i: b"%d" % i for i in range(300)}


def stage_of(server):
    return server.info("cluster")["pin_move_stage"]


def hidden_keys(server):
    return server.info("cluster")["cluster_kept_keys"]


def wait_until_clean(deployment):
    wait_until(lambda: not any(map(hidden_keys, deployment.servers)), "no key is hidden")


def assert_jobs(deployment, is_pinned):
    client = deployment.proxy.retrying_client()
    wait_until_clean(deployment)
    assert dict(zip(JOBS, client.mget(list(JOBS)))) == JOBS
    counts = [len(server.retrying_client().keys("job:*")) for server in primaries(deployment)]
    assert sum(counts) == len(JOBS) and (len(JOBS) in counts) == is_pinned, counts


def spawn_pin(deployment):
    return deployment.sandbox.spawn("ctl", deployment.ctl_program, "-s", deployment.sentinel_addresses(), "pin", "job:*", *PATIENT)


def test_all_kinds_of_values_move_without_events(sandbox):
    deployment = start_cluster(sandbox, members=2)
    for db in 0, 3:
        client = deployment.proxy.client(db=db)
        run_all(client, small_commands(20) + (large_commands() if db else []))
        client.mset(JOBS)
        client.hset("job:fields", mapping={"a": 1, "b": 2})
        client.execute_command("HEXPIRE", "job:fields", 1000, "FIELDS", 1, "a")
        client.xadd("job:stream", {"a": 1})
        client.xgroup_create("job:stream", "workers", 0)
        client.xreadgroup("workers", "first", {"job:stream": ">"})
    before = [contents(primaries(deployment), db) for db in (0, 3)]
    deployment.order("verify")
    listeners = [server.connect() for server in deployment.servers]
    for server, listener in zip(deployment.servers, listeners):
        server.run("CONFIG", "SET", "notify-keyspace-events", "KEAn")
        listener.run("PSUBSCRIBE", "__key*")

    for words, together in [(("pin", "job:*"), [0, 3]), (("pin", "--db", 3), [0, 3]), (("unpin", "job:*"), [3]), (("unpin", "--db", 3), [])]:
        output = deployment.order(*words, *PATIENT)
        wait_until_clean(deployment)
        assert "Moved " in output
        assert [contents(primaries(deployment), db) for db in (0, 3)] == before, words
        for db in 0, 3:
            client = deployment.proxy.client(db=db)
            assert (sum(bool(server.client(db=db).keys("job:*")) for server in primaries(deployment)) == 1) == (db in together)
            assert 0 < client.execute_command("HTTL", "job:fields", "FIELDS", 1, "a")[0] <= 1000
            assert client.xpending("job:stream", "workers")["consumers"] == [{"name": b"first", "pending": 1}]
    deployment.order("verify")
    assert [listener.run("PING") for listener in listeners] == [[b"pong", b""]] * len(listeners), "no event came before"


def test_clients_notice_only_a_pause(sandbox):
    deployment = start_cluster(sandbox)
    others = [key_on(deployment, group, "other") for group in deployment.groups]
    deployment.proxy.client().mset({**JOBS, **dict.fromkeys(others, 1)})
    accounts = [key_on(deployment, group, "job:account") for group in deployment.groups]
    deployment.proxy.client().mset({**dict.fromkeys(accounts, 0), "job:counter": 0, "job:watched": 0, "job:scripted": 0})
    deployment.proxy.client().rpush("job:log", 0)
    pairs = [("job:{%s}" % other, "user:{%s}" % other) for other in others]
    deployment.proxy.client().mset({key: 0 for pair in pairs for key in pair})
    total, stopping, errors, rounds = deployment.proxy.client().dbsize(), threading.Event(), [], {}

    def count(connection, done):
        assert connection.run("INCR", "job:counter") == done + 1

    def transfer(connection, done):
        assert multi(connection, ["DECRBY", accounts[0], 2], ["INCR", accounts[1]], ["INCR", accounts[2]]) == [-2 * done - 2, done + 1, done + 1]

    def write_many(connection, done):
        assert connection.run("MSET", *(word for key in list(JOBS)[:9] for word in (key, JOBS[key]))) == b"OK"
        assert connection.run("MGET", *JOBS, *others) == [*JOBS.values(), b"1", b"1", b"1"]

    def watch(connection, done):
        assert connection.run("WATCH", "job:watched") and multi(connection, ["INCR", "job:watched"])
        assert int(connection.run("GET", "job:watched")) == done + 1

    def run_script(connection, done):
        assert connection.run("EVAL", "return redis.call('incr', KEYS[1])", 1, "job:scripted") == done + 1

    def pipeline(connection, done):
        for _ in range(20):
            connection.send("RPUSH", "job:log", done)
        assert [connection.read() for _ in range(20)] == list(range(20 * done + 2, 20 * done + 22))

    def share_a_slot(connection, done):
        for pair in 3 * pairs:
            for words in (["MSET", pair[0], done, pair[1], done], ["MULTI"], ["INCR", pair[0]], ["INCR", pair[1]], ["EXEC"], ["MGET", *pair]):
                connection.send(*words)
        for _ in 3 * pairs:
            assert [connection.read() for _ in range(6)][4:] == [[done + 1] * 2, [b"%d" % (done + 1)] * 2]

    def look_at_all(connection, done):
        assert connection.run("DBSIZE") == len(connection.run("KEYS", "*")) == total

    def repeat(work):
        connection = deployment.proxy.connect()
        try:
            while not stopping.wait(0.002):
                work(connection, rounds[work])
                rounds[work] += 1
        except (AssertionError, ReplyError) as error:
            errors.append((work.__name__, error))

    rounds.update(dict.fromkeys([count, transfer, write_many, watch, run_script, pipeline, share_a_slot, look_at_all], 0))
    threads = [threading.Thread(target=repeat, args=(work,)) for work in rounds]
    for thread in threads:
        thread.start()
    try:
        for verb in ["pin", "unpin"] * 2:
            deployment.order(verb, "job:*", *PATIENT)
            before = dict(rounds)
            wait_until(lambda before=before: errors or all(rounds[work] > before[work] + 2 for work in rounds), "the clients go on")
    finally:
        stopping.set()
        for thread in threads:
            thread.join()
    assert errors == []


def test_dbsize_that_reaches_one_shard_before_a_pin_and_one_after_it(sandbox, network):
    near, far, outside = network.add_machines(3)
    deployment = Deployment(sandbox, {"one": 1}, sentinels=1, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE, machines=[near])
    new_shard(deployment, "two", machine=far, start=False)
    early, late = deployment.start(replicate=False).servers
    deployment.proxy.client().mset(JOBS)
    proxy = sandbox.proxy("--threads", 1, "--request-timeout", 60000, "--health-check-interval", 0, "--protected-mode", "no",
                          machine=outside, start=False)
    deployment.start_proxy(proxy)
    client = proxy.connect()
    total = client.run("DBSIZE")

    early.run("CONFIG", "RESETSTAT")
    outside.drop_packets_to([far])
    client.send("DBSIZE")
    wait_until(lambda: "cmdstat_dbsize" in early.info("commandstats"), "one shard has counted its keys")
    deployment.order("pin", "job:*", *PATIENT)
    wait_until(lambda: stage_of(late) == "none", "the other shard has ended the change")
    outside.allow_packets_to([far])
    assert client.read() == total


# Pipelines, and their last reply. JOB and USER share a slot until the pin parts them; ELSE has another one.
PARTED = [
    ("MSET JOB 1 USER 1; INCR USER; INCR JOB; MGET JOB USER", [b"2", b"2"]),
    ("MSET JOB 1 ELSE 2 USER 3; INCR USER; MGET USER ELSE JOB", [b"4", b"2", b"1"]),
    ("SET USER 1; MGET JOB ELSE USER", [None, None, b"1"]),
    ("SET USER 1; DEL JOB ELSE USER", 1),
    ("SET USER 1; RENAME USER JOB; SET USER 2; GET JOB", b"1"),
    ("MULTI; INCR USER; INCR JOB; EXEC; INCR USER", 2),
    ("MULTI; INCR JOB; INCR ELSE; EXEC", [1, 1]),
    ("EVAL return(redis.call('incr',KEYS[1])+redis.call('incr',KEYS[2])) 2 JOB USER", 2),
    ("EVAL return(redis.call('incr',ARGV[1])) 1 USER JOB", 1),
    ("RPUSH USER 1; BLMOVE USER JOB LEFT LEFT 0; LPOP JOB", b"1"),
    ("WATCH JOB USER; MULTI; GET JOB; EXEC; PING", b"PONG"),
    ("WATCH USER; WATCH JOB; MULTI; GET JOB; EXEC; PING", b"PONG"),
    ("WATCH USER; MULTI; GET JOB; GET USER; EXEC; PING", b"PONG"),
]


def test_requests_whose_keys_a_pin_parts_get_no_error(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"), members=2)
    deployment.proxy.client().mset(JOBS)
    for verb in "ADD", "REMOVE":
        cases = []
        for group in deployment.groups:
            for text, last in PARTED:
                tag = key_on(deployment, group, "%s%d" % (verb, len(cases)))
                keys = {"JOB": "job:{%s}" % tag, "USER": "user:{%s}" % tag, "ELSE": key_on(deployment, "one", tag)}
                cases.append((deployment.proxy.connect(), [[keys.get(word, word) for word in part.split()] for part in text.split(";")], last))
        with deployment.replicas(group_of(deployment, "job:"))[0].paused():
            deployment.sentinels[0].run("SENTINEL", "PIN", verb, "job:*", 60000)
            wait_until(lambda: all(stage_of(server) == "copy" for server in primaries(deployment)), "commands are held")
            for connection, commands, _ in cases:
                for words in commands:
                    connection.send(*words)
            time.sleep(2.2)  # longer than a transaction across shards may take
        for connection, commands, last in cases:
            got = [read_or_error(connection) for _ in commands]
            assert got[-1] == last and not any(isinstance(reply, (ReplyError, str)) for reply in got), (verb, commands, got)
        wait_until(lambda: all(stage_of(server) == "none" for server in primaries(deployment)), "the change has ended")
        assert (group_of(deployment, "job:{a}") == group_of(deployment, "job:{b}")) == (verb == "ADD")


def test_a_transaction_that_was_queued_before_a_pin_is_not_overtaken(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    connections = {key_on(deployment, group, "tag"): deployment.proxy.connect() for group in deployment.groups}
    for tag, connection in connections.items():
        replies(connection, [["MULTI"], ["INCR", "job:{%s}" % tag], ["INCR", "user:{%s}" % tag]])
    deployment.order("pin", "job:*", *PATIENT)
    for tag, connection in connections.items():
        deployment.proxy.run("GET", "job:{%s}" % tag)
        connection.socket.sendall(encode(["EXEC"]) + encode(["GET", "job:{%s}" % tag]))
        assert (connection.read(), connection.read()) == ([1, 1], b"1")


def test_a_target_without_room_refuses_before_it_copies(sandbox):
    deployment = start_cluster(sandbox)
    client, target = deployment.proxy.client(), deployment.primary(group_of(deployment, "job:"))
    client.mset({"job:%d" % i: b"x" * 100_000 for i in range(100)})
    target.client().config_set("maxmemory-policy", "allkeys-lru")
    target.client().config_set("maxmemory", target.info("memory")["used_memory"] + 3_000_000)
    changes = target.info("persistence")["rdb_changes_since_last_save"]
    status, output = deployment.ctl("pin", "job:*", *PATIENT)
    assert status == 1 and "the keys need about" in output and "Nothing was changed" in output, output
    assert target.info("stats")["evicted_keys"] == 0 and target.info("persistence")["rdb_changes_since_last_save"] < changes + 10
    assert client.exists(*("job:%d" % i for i in range(100))) == 100
    target.client().config_set("maxmemory", 0)
    assert "Moved " in deployment.order("pin", "job:*", *PATIENT)


def test_a_slow_copy_is_taken_back(sandbox):
    """A key that is deleted afterwards must not come back with the next attempt."""
    deployment = start_cluster(sandbox, ("one", "two"), members=2)
    client, target = deployment.proxy.client(), group_of(deployment, "job:")
    gone = key_on(deployment, "one" if target == "two" else "two", "job:gone")
    client.mset({**JOBS, gone: 1})
    with deployment.replicas(target)[0].paused():
        status, output = deployment.ctl("pin", "job:*", "--max-wait", 1)
        assert status == 1 and "raise --max-wait" in output, output
        assert client.delete(gone) == 1
    assert_jobs(deployment, False)
    deployment.wait_until_healthy()
    deployment.order("pin", "job:*", *PATIENT)
    assert_jobs(deployment, True)


def test_a_prefix_without_keys_has_no_time_limit(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    slow = deployment.primary("one")
    slow.run("CLIENT", "PAUSE", 60000, "WRITE")
    tool = sandbox.spawn("ctl", deployment.ctl_program, "-s", deployment.sentinel_addresses(), "pin", "job:*")
    wait_until(lambda: tool.log().count("Copied 0 of 0") >= 5 or not tool.is_running(), "five seconds have passed")
    slow.run("CLIENT", "UNPAUSE")
    assert tool.wait() == 0, tool.log()


def test_keys_that_an_operator_has_hidden_are_not_deleted(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"))
    deployment.proxy.client().mset(JOBS)
    deployment.order("slots", "one", "0-4095", "--force")
    deployment.order("slots", "two", "4096-16383", "--force")
    status, output = deployment.ctl("pin", "job:*", *PATIENT)
    assert status == 1 and "in slots that it does not own" in output, output
    deployment.order("pin", "other:*", *PATIENT)
    deployment.order("slots", "two", "8192-16383", "--force")
    deployment.order("slots", "one", "0-8191", "--force")
    assert_jobs(deployment, False)


@contextlib.contextmanager
def copy_held(deployment, group):
    """The keys are copied, but the change cannot be committed until the block ends."""
    target = deployment.primary(group_of(deployment, "job:"))
    with deployment.replicas(group)[0].paused():
        tool = spawn_pin(deployment)
        wait_until(lambda: hidden_keys(target) > 0, "the target has copies")
        yield tool


def test_a_flush_that_times_out_during_the_copy_does_not_run_later(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"), members=2)
    c = deployment.proxy.connect()
    deployment.proxy.client().mset(JOBS)
    c.run("CONFIG", "SET", "request-timeout", 1000)
    with copy_held(deployment, "one") as tool:
        with pytest.raises(ReplyError, match="did not reply"):
            c.run("FLUSHALL")
        for server in primaries(deployment):
            wait_until_blocked(server, 0)
    c.run("CONFIG", "SET", "request-timeout", 60000)
    assert tool.wait() == 0, tool.log()
    assert_jobs(deployment, True)


def test_the_change_outlives_the_tool_and_a_sentinel(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"), members=2)
    deployment.proxy.client().mset(JOBS)
    with copy_held(deployment, "one") as tool:
        tool.kill()
        deployment.sentinels[0].kill()
    deployment.order("pin", "job:*")
    assert_jobs(deployment, True)


@pytest.mark.parametrize("side", ["source", pytest.param("target", marks=pytest.mark.soak)])
def test_a_failover_during_the_copy_takes_it_back(sandbox, side):
    deployment = start_cluster(sandbox, ("one", "two"), members=2)
    deployment.proxy.client().mset(JOBS)
    deployment.order("verify")
    failing = next(group for group in deployment.groups if (group == group_of(deployment, "job:")) == (side == "target"))
    primary = deployment.primary(failing)
    with copy_held(deployment, "one" if failing == "two" else "two") as tool:
        primary.kill()
    primary.start()
    status = tool.wait()  # the dead primary's last report may still commit the change
    assert status == 0 or "Nothing was changed" in tool.log(), tool.log()
    deployment.wait_until_healthy()
    assert_jobs(deployment, status == 0)
    deployment.order("pin", "job:*", *PATIENT)
    assert_jobs(deployment, True)


def test_a_target_that_restarts_without_its_copy_fetches_it_again(sandbox):
    """The sources keep their keys until the target has saved a snapshot, which it cannot here."""
    deployment = start_cluster(sandbox, ("one", "two"))
    deployment.proxy.client().mset(JOBS)
    target = deployment.primary(group_of(deployment, "job:"))
    source = next(server for server in deployment.servers if server is not target)
    target.run("SAVE")
    target.client().config_set("save", "3600 1")
    target.client().config_set("stop-writes-on-bgsave-error", "no")
    snapshot, aside = target.folder / "dump.rdb", target.folder / "aside.rdb"
    snapshot.rename(aside)
    (snapshot / "obstacle").mkdir(parents=True)
    tool = spawn_pin(deployment)
    wait_until(lambda: "cannot save a snapshot" in tool.log(), "the change waits for the target's snapshot")
    wait_until(lambda: "job:* has not ended: " in deployment.ctl("check").output, "check names the change")
    assert "TRIMSLOTS" not in deployment.ctl("check").output
    assert stage_of(source) == "switch" and hidden_keys(source) > 0 and len(target.client().keys("job:*")) == len(JOBS)
    target.kill()
    (snapshot / "obstacle").rmdir()
    snapshot.rmdir()
    aside.rename(snapshot)
    target.start()
    assert tool.wait() == 0, tool.log()
    assert_jobs(deployment, True)


@pytest.mark.soak
@pytest.mark.parametrize("moment", ["copy", "after"])
def test_all_servers_restart_from_their_files(sandbox, moment):
    deployment = start_cluster(sandbox, ("one", "two"))
    for server in deployment.servers:
        server.options += ["--appendonly", "yes", "--appendfsync", "always"]
        server.stop()
        server.start()
    deployment.wait_until_healthy()
    deployment.proxy.retrying_client().mset(JOBS)
    target = deployment.primary(group_of(deployment, "job:"))
    deployment.sentinel().execute_command("SENTINEL", "PIN", "ADD", "job:*", 60000)
    wait_until(lambda: stage_of(target) != "none" or target.info("cluster")["cluster_pins"], "the change has begun")
    with sentinels_paused(deployment) if moment == "copy" else contextlib.nullcontext():
        wait_until(lambda: moment == "copy" or target.info("cluster")["cluster_pins"], "the keys have moved")
        for server in deployment.servers:
            server.kill()
    for server in deployment.servers:
        server.start()
    deployment.wait_until_healthy()
    wait_until(lambda: "is being" not in deployment.order("status"), "the change has ended")
    assert_jobs(deployment, "job:*" in deployment.order("status"))


@pytest.mark.soak
def test_many_keys_and_a_long_list(sandbox):
    deployment = start_cluster(sandbox)
    client, target = deployment.proxy.client(), group_of(deployment, "job:")
    queue = key_on(deployment, next(group for group in deployment.groups if group != target), "job:queue")
    keys_before = client.dbsize()
    for start in range(0, 100_000, 5000):
        client.mset({"job:%d" % i: i for i in range(start, start + 5000)})
        client.rpush(queue, *(b"%700d" % i for i in range(start, start + 5000)))
    for verb in "pin", "unpin":
        print(deployment.order(verb, "job:*", *PATIENT))
        assert client.dbsize() == keys_before + 100_001 and client.llen(queue) == 100_000 and int(client.lindex(queue, 77_777)) == 77_777
        assert client.get("job:99999") == b"99999"
        print([server.info("cluster")["pin_move_last_pause_usec"] for server in deployment.servers])
    wait_until_clean(deployment)


@pytest.mark.soak
@pytest.mark.parametrize("kind", ["server", "sentinel"])
def test_the_second_release_refuses_to_move_keys(sandbox, second_release, kind):
    deployment = start_cluster(sandbox, ("one", "two"))
    if kind == "server":
        older = sandbox.server(*CLUSTER_MODE, program=second_release / "torc-server")
        deployment.order("add", "one", older.address)
        deployment.groups["one"].append(older)
    else:
        older = deployment.sentinels[2]
        older.stop()
        older.program = str(second_release / "torc-sentinel")
        older.start()
    deployment.wait_until_healthy()
    if kind == "sentinel":  # this makes it probe the others, which so learn its release
        run_tool(sandbox, "torc-ctl", "-s", older.address, "check")
    deployment.proxy.client().mset(JOBS)
    status, output = deployment.ctl("pin", "job:*")
    assert status == 1 and older.address + " runs a release that cannot move the keys of a pin" in output, output
    deployment.order("pin", "empty:*")
    assert deployment.proxy.client().mget(list(JOBS)) == list(JOBS.values())
