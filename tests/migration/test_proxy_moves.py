"""Clients of the proxy notice nothing when slots move, whichever process learns of the move last."""
import ctypes
import itertools
import time

import pytest

from lib import ReplyError, wait_until
from lib.late_moves import BANDWIDTH, LATE, add_ballast, late, own_slots, wait_until_blocked
from lib.moves import sentinels_paused, start_move, wait_for_copy, wait_for_move, wait_for_plan
from lib.proxy_clients import SLOTS, all_clients, fill, key, messages, pipeline, running, scan
from lib.scaling import new_shard

EVENTS = ("--notify-keyspace-events", "Ks")


def add_group(deployment, name, options=()):
    server = deployment.sandbox.server("--cluster-enabled", "yes", *options)
    deployment.groups[name] = [server]
    deployment.sentinel().execute_command("SENTINEL", "MONITOR", name, server.host, server.port, 2)
    deployment.wait_until_healthy()
    deployment.set_down_after(10000, name)
    return server


def move(deployment, target, bandwidth=0):
    start_move(deployment, target, SLOTS, bandwidth)
    wait_for_plan(deployment)


def test_a_shard_joins_and_leaves_under_load(shards):
    deployment = shards(options=EVENTS)
    add_ballast(deployment)
    with running(all_clients(deployment.proxy)) as wait_for_rounds:
        third = add_group(deployment, "three", EVENTS)
        for target, shard_count in (("three", 3), ("two", 2), ("three", 3), ("one", 2)):
            move(deployment, target, BANDWIDTH)
            wait_until(lambda n=shard_count: deployment.proxy.info("shards")["proxy_shards"] == n, "the proxy has the new map")
            wait_for_rounds()
        deployment.sentinel().execute_command("SENTINEL", "REMOVE", "three")
        wait_until(lambda: not third.connect().run("PUBSUB", "NUMPAT"), "the proxy has left the empty group")
        third.kill()


def test_a_new_shard_that_cannot_take_the_shared_users_gets_no_slots(shards):
    deployment = shards()
    app = deployment.proxy.connect()
    app.run("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@string")
    app.run("AUTH", "app", "secret")
    add_group(deployment, "three", ("--rename-command", "ACL", "RIGHTS"))
    start_move(deployment, "three", SLOTS)
    assert "'three' lacks the users of 'one'" in wait_for_plan(deployment, "failed")["reason"]
    assert app.run("INCR", key("counter")) == 1


def test_a_new_shard_without_the_users_of_the_others_gets_no_slots(shards):
    """A user from the servers' own configuration is not shared."""
    deployment = shards(options=("--user", "app", "on", ">secret", "~*", "+@string"))
    app = deployment.proxy.connect()
    app.run("AUTH", "app", "secret")
    add_group(deployment, "three")
    start_move(deployment, "three", SLOTS)
    advice = "torc-ctl user sync " + deployment.primary("one").address
    assert advice in wait_for_plan(deployment, "failed")["reason"]
    assert app.run("INCR", key("counter")) == 1

    deployment.order(*advice.split()[1:])
    move(deployment, "three")
    assert app.run("INCR", key("counter")) == 2


def test_the_first_shard_is_replaced_at_full_speed(shards):
    """A plan of many short moves. It leaves a gap in the proxy's shard numbers."""
    deployment = shards(options=EVENTS)
    with running(all_clients(deployment.proxy)) as wait_for_rounds:
        third = new_shard(deployment, "three")
        deployment.groups["three"][0].run("CONFIG", "SET", "notify-keyspace-events", "Ks")
        deployment.order("add-shard", third)
        wait_for_rounds()
        deployment.order("remove-shard", "one")
    with pytest.raises(ReplyError, match="NOSCRIPT"):
        deployment.proxy.connect().run("EVALSHA", "0" * 40, 1, "k")


def test_spread_messages_arrive_once_in_short_moves(shards):
    """There are no keys to copy, so the proxy has little time to subscribe at the target."""
    deployment = shards(proxy_options=("--spread-publish", "yes"))
    add_group(deployment, "three")
    connect = deployment.proxy.connect
    kinds = {"SUBSCRIBE": "PUBLISH", "PSUBSCRIBE": "PUBLISH", "SSUBSCRIBE": "SPUBLISH"}
    with running({kind: messages(connect(), connect(), kind, publish, "-" + kind, 100) for kind, publish in kinds.items()}):
        for source, target in (("one", "two"), ("two", "three"), ("three", "one")) * 2:
            move(deployment, target)
            old = deployment.primary(source).connect()
            wait_until(lambda c=old: not c.run("PUBSUB", "CHANNELS", "*-SUBSCRIBE"), "the proxy has unsubscribed at the source")


def test_sharded_messages_arrive_if_the_target_learns_of_the_move_late(shards):
    """Until then it refuses the early subscription of a proxy without ordered feeds."""
    deployment = shards(proxy_options=("--spread-publish", "yes"))
    source, target, listener = deployment.primary("one"), deployment.primary("two"), deployment.proxy.connect()
    listener.run("SSUBSCRIBE", key("news"))
    target.run("ACL", "SETUSER", "default", "-guard|adopt")
    start_move(deployment, "two", SLOTS)
    wait_until(lambda: target.info("errorstats").get("errorstat_MOVED") not in (None, "count=1"), "the target has refused twice")
    record = deployment.record().text
    with sentinels_paused(deployment):
        target.run("ACL", "SETUSER", "default", "+guard|adopt")
        for server in (source, target):
            status = server.run("GUARD", "STATUS")
            server.run("GUARD", "ADOPT", status[status.index("member-id") + 1], record)
        wait_for_move(target, phase="ready")
        deployment.proxy.pause()
    wait_for_plan(deployment)
    receivers = target.run("SPUBLISH", key("news"), "first")
    deployment.proxy.resume()
    assert receivers == 1 and listener.read()[-1] == b"first"


def test_spread_messages_outlast_a_stall_of_the_old_owner(shards):
    deployment = shards(proxy_options=("--spread-publish", "yes"))
    add_ballast(deployment)
    publisher, listener, channel = deployment.proxy.connect(), deployment.proxy.connect(), key("news", 4)
    listener.run("PSUBSCRIBE", "*news")
    before = deployment.proxy.info("shards")["shard0"]["slots"]
    with late(deployment, "source"):
        wait_until(lambda: deployment.proxy.info("shards")["shard0"]["slots"] != before, "the proxy has the new map")
        publisher.run("PUBLISH", channel, "during")
        time.sleep(0.8)  # the stall is longer than the overlap of the two owners
    publisher.run("PUBLISH", channel, "after")
    assert [listener.read()[-1] for _ in range(2)] == [b"during", b"after"]


def test_one_process_learns_last_under_load(shards):
    deployment = shards(members=2, options=EVENTS)
    add_ballast(deployment)
    groups = ["one", "two"]
    with running(all_clients(deployment.proxy)) as wait_for_rounds:
        for which in LATE:
            with late(deployment, which, *groups):
                pass
            wait_for_rounds()
            groups.reverse()


@pytest.mark.quick
def test_waiting_clients_and_cursors_carry_on(shards):
    deployment = shards()
    add_ballast(deployment)
    c, popper, reader, member, watcher, idle_watcher, scanner = (deployment.proxy.connect() for _ in range(7))
    keys = fill(scanner, 1)
    cursor, seen = scanner.run("SCAN", 0, "COUNT", 1)
    stream = key("stream")
    c.run("XADD", stream, "1-0", "f", "old")
    c.run("XGROUP", "CREATE", stream, "g", "$")
    watcher.run("WATCH", key("watched"))
    idle_watcher.run("WATCH", key("watched"))
    popper.send("BLPOP", key("list"), 0)
    reader.send("XREAD", "BLOCK", 0, "STREAMS", stream, "$")
    member.send("XREADGROUP", "GROUP", "g", "me", "BLOCK", 0, "STREAMS", stream, ">")
    wait_until_blocked(deployment.primary("one"), 3)

    with late(deployment, "proxy"):
        direct = deployment.primary("two").connect()
        wait_until(lambda: own_slots(deployment.primary("two")) > 8192, "the target owns the slots")
        pipeline(direct, [("XADD", stream, "2-0", "f", "new"), ("RPUSH", key("list"), "job"), ("SET", key("watched"), 1)])

    entries = [[stream.encode(), [[b"2-0", [b"f", b"new"]]]]]
    assert (reader.read(), member.read(), popper.read()[1]) == (entries, entries, b"job")
    assert pipeline(watcher, [("MULTI",), ("INCR", key("watched")), ("EXEC",)])[2] is None
    assert pipeline(idle_watcher, [("BLPOP", key("list"), 0.01), ("MULTI",), ("EXEC",)]) == [None, b"OK", None]
    assert c.run("GET", key("watched")) == b"1"
    assert sorted(scan(scanner, cursor) | set(seen)) == keys


def test_blocked_clients_keep_their_remaining_timeout(shards):
    deployment = shards()
    target = deployment.primary("two")
    commands = [("BLPOP", key("a"), 600), ("BLMPOP", 600, 1, key("b"), "LEFT"), ("XREAD", "BLOCK", 600_000, "STREAMS", key("c"), "$")]
    clients = [deployment.proxy.connect() for _ in commands]
    for client, command in zip(clients, commands):
        client.send(*command)
    wait_until_blocked(deployment.primary("one"), 3)
    blocked_at = time.monotonic()
    add_ballast(deployment)
    monitor = target.connect()
    monitor.run("MONITOR")
    start_move(deployment, "two", SLOTS, BANDWIDTH)
    wait_for_copy(target)
    waited = time.monotonic() - blocked_at
    wait_for_plan(deployment)
    wait_until_blocked(target, 3)
    pipeline(deployment.proxy.connect(), [("RPUSH", key("a"), 1), ("RPUSH", key("b"), 1), ("XADD", key("c"), "*", 1, 1)])
    remaining = {}
    while len(remaining) < 3:
        words = monitor.read().decode().split('"')[1::2]
        if words[0] in ("BLPOP", "BLMPOP", "XREAD"):
            remaining[words[0]] = float(words[1 if words[0] == "BLMPOP" else 2]) / (1000 if words[0] == "XREAD" else 1)
    assert all(500 < seconds <= 600 - waited for seconds in remaining.values()), remaining
    assert all(client.read() for client in clients)


@pytest.mark.parametrize("which", LATE)
def test_commands_for_all_keys_in_the_middle_of_a_move(shards, which):
    deployment = shards()
    add_group(deployment, "three")
    add_ballast(deployment)
    counter, lister, flusher = (deployment.proxy.connect() for _ in range(3))
    keys = fill(counter, 1)
    fill(lister, 1)
    fill(flusher, 2)

    def flush():
        for command in (("SET", key("before"), 1), ("FLUSHDB",), ("SET", key("after"), 1), ("KEYS", "*")):
            flusher.send(*command)

    with late(deployment, which, target_name="three", in_freeze=flush):
        counter.send("DBSIZE")
        lister.send("KEYS", "*")
    assert counter.read() == len(keys)
    assert sorted(lister.read()) == keys
    assert [flusher.read() for _ in range(4)] == [b"OK", b"OK", b"OK", [key("after").encode()]]


def test_flushall_in_the_freeze_reaches_the_moved_keys(shards):
    """The source runs it only after the slots have left, and the target had none when it was sent."""
    deployment = shards()
    add_group(deployment, "three")
    add_ballast(deployment)
    c = deployment.proxy.connect()
    fill(c, 0)
    with late(deployment, "proxy", target_name="three", in_freeze=lambda: c.send("FLUSHALL")):
        pass
    assert c.read() == b"OK"
    assert [server.info("keyspace") for server in deployment.servers] == [{}] * 3


def test_code_loaded_in_the_freeze_reaches_a_shard_without_slots(shards):
    deployment = shards()
    add_group(deployment, "three")
    add_ballast(deployment)
    c = deployment.proxy.connect()
    digests = []

    def load():
        wait_until(lambda: deployment.proxy.info("shards")["proxy_shards"] == 3, "the proxy knows the target")
        c.run("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('seven', function() return 7 end)")
        digests.append(c.run("SCRIPT", "LOAD", "return 8"))

    with late(deployment, "source", target_name="three", in_freeze=load):
        pass
    assert pipeline(c, [("EVALSHA", digests[0], 1, key("k")), ("FCALL", "seven", 1, key("k"))]) == [8, 7]


def test_scan_after_a_move(shards):
    """Its options, a cursor in the middle of a slot that moves, and servers that refuse CLUSTERSCAN."""
    deployment = shards()
    c = deployment.proxy.connect()
    c.run("FLUSHALL")
    keys = sorted(key(str(i)).encode() for i in range(500))
    c.run("MSET", *(word for k in keys for word in (k, 1)))
    move(deployment, "two")
    cursor, seen = c.run("SCAN", 0, "COUNT", 100)
    assert 0 < len(seen) < len(keys)
    move(deployment, "one")
    assert sorted(scan(c, cursor) | set(seen)) == keys

    c.run("SADD", "set", 1)
    client = deployment.proxy.client()
    assert list(client.scan_iter(_type="set")) == list(client.scan_iter("set")) == [b"set"]
    assert list(client.scan_iter(key("49?"))) and len(list(client.scan_iter())) == len(keys) + 1
    with pytest.raises(ReplyError, match="syntax error"):
        c.run("SCAN", 0, "SLOT", 1)

    deployment.primary("two").run("ACL", "SETUSER", "default", "-clusterscan")
    assert scan(c) == {*keys, b"set"}


def test_scans_whose_cursors_are_cut_to_32_bits(shards):
    """Two scans share a connection and send each cursor twice, before and after the first move."""
    deployment = shards()
    c = deployment.proxy.connect()
    c.run("FLUSHALL")
    keys = sorted(name.encode() for i in range(1500) for name in (key(str(i)), "plain%d" % i))
    c.run("MSET", *(word for k in keys for word in (k, 1)))

    def scan_with(cut, count):
        cursor, found = None, []
        while cursor != 0 and len(found) < 2 * len(keys):
            _, (text, page) = pipeline(c, [("SCAN", cursor or 0, "COUNT", count)] * 2)
            cursor, found = cut(int(text)).value, found + page
            yield
        assert cursor == 0 and sorted(set(found)) == keys

    for target in (None, "two"):
        if target:
            move(deployment, target)
        list(itertools.zip_longest(scan_with(ctypes.c_int32, 10), scan_with(ctypes.c_uint32, 20)))


def test_reads_from_replicas_get_no_error(shards):
    deployment = shards(members=2, proxy_options=("--read-policy", "replicas-first"))
    c = deployment.proxy.connect()
    keys = fill(c, 0)
    assert c.run("WAIT", 1, 0) == 1

    def reads():
        while True:
            assert c.run("MGET", *keys) == [b"1"] * len(keys)
            yield

    with running({"reads": reads()}):
        for target in ("two", "one"):
            move(deployment, target)
