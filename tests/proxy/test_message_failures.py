"""Subscribers stay connected when a primary fails, and get each message that its shard has kept, once and in order. The shard
"one" orders the messages of PUBLISH. `far` is a proxy that has only subscribers."""
import select
import time

import pytest
from known.problem import KnownProblem, expect as expect_known
from lib import Deployment, succeeds, wait_until
from lib.proxy_clients import pipeline, running
from lib.repair import wait_until_caught_up
from lib.resp import read_or_error, replies
from lib.scaling import CLUSTER_MODE
from proxy.test_messages import BODY, LIBRARY, MIXTURES, SUBSCRIBERS, Stream

pytestmark = pytest.mark.fixed_slots

ONE, TWO = "{b}", "{a}"
CALL = "redis.call('INCR', KEYS[1]) return redis.call(unpack(ARGV))"
BALLAST = "x" * 100000  # sixty of them are more than a connection holds, and less than a tail does
STALL_S = 0.099  # the server counts 100 ms in whole milliseconds


def start(sandbox, groups, *options, program=None):
    options = [*CLUSTER_MODE * (len(groups) > 1), "--notify-keyspace-events", "E$", *options]
    deployment = Deployment(sandbox, groups, sentinels=1, use_ctl=True, tolerant=True, server_options=options, server_program=program)
    deployment.start(replicate=False)
    far = sandbox.proxy("--threads", 1, "--request-timeout", 60000, start=False)
    deployment.start_proxy(far)
    return deployment, far


def options_for(how):
    return ["--appendonly", "yes", "--appendfsync", "always"] * (how == "restart")


def listen(deployment, proxy, *words):
    """Returns when the replicas have the subscription too."""
    def subscriptions():
        return [sum(int(client[kind]) for client in server.client().client_list() for kind in ("sub", "psub", "ssub"))
                for server in deployment.groups["one"]]

    before, listener = subscriptions(), proxy.connect()
    listener.run(*words)
    wait_until(lambda: TWO in words or all(now > then for now, then in zip(subscriptions(), before)), "all have the subscription")
    return listener


def fail(deployment, group, how):
    """Returns the former primary when the shard has a new one, or has restarted."""
    old = deployment.primary(group)
    for replica in deployment.replicas(group):
        wait_until_caught_up(old, replica)
    if how == "restart":
        old.kill()
        old.start()
        wait_until(lambda: "LOADING" not in str(replies(old.connect(), [("DBSIZE",)])), old.name + " serves again")
    else:
        deployment.set_down_after(1000, group)
        getattr(old, how)()
        wait_until(lambda: deployment.primary(group) is not old, old.name + " is replaced")
    return old


def expect(listener, texts):
    for text in texts:
        assert listener.read()[-1][:20] == str(text).encode()[:20]


def is_disconnected(listener):
    return listener.file.read() == b""


@pytest.mark.parametrize("groups, how", [({"one": 2}, "kill"), ({"one": 2, "two": 1}, "kill"), ({"one": 2, "two": 1}, "pause"),
                                         ({"one": 1}, "restart"), ({"one": 1, "two": 1}, "restart")], ids=str)
def test_the_next_primary_delivers_what_a_proxy_has_missed(sandbox, groups, how):
    """The proxy stalls, so the first messages fail with the primary's output. No file has them, so a restart loses those
    that are in flight. After it, the proxy subscribes late."""
    deployment, far = start(sandbox, groups, *options_for(how))
    channel, pattern, sharded, events, idle = (listen(deployment, far, *words) for words in (
        ("SUBSCRIBE", "news"), ("PSUBSCRIBE", "n*"), ("SSUBSCRIBE", ONE), ("SUBSCRIBE", "__keyevent@0__:set"), ("PSUBSCRIBE", "idle*")))

    def publish(texts):
        pipeline(deployment.proxy.connect(), [words for n in texts for words in (
            ("EVAL", CALL, 1, TWO, "PUBLISH", "news", n) if n % 2 else ("PUBLISH", "news", n),
            ("SPUBLISH", ONE, "%d" % n), ("SET", ONE + str(n), n))])

    def check(texts):
        for listener in (channel, pattern, sharded):
            expect(listener, texts)
        expect(events, [ONE + str(n) for n in texts])

    publish(range(4))
    check(range(4))
    with far.paused():
        if how != "restart":
            pipeline(deployment.proxy.connect(), [("SPUBLISH", ONE, BALLAST)] * 60)
            publish(range(4, 8))
        old = fail(deployment, "one", how)
        wait_until(lambda: replies(deployment.proxy.connect(), [("DEL", ONE)]) == [0], "the proxy accepts writes")
        publish(range(8, 12))
    if how != "restart":
        expect(sharded, [BALLAST] * 60)
    check(range(8 if how == "restart" else 4, 12))
    if how == "pause":
        old.resume()
        deployment.wait_until_healthy()
    publish(range(12, 14))
    check(range(12, 14))
    assert idle.run("PING")[0] == b"pong"


def test_a_former_primary_that_returns_late_is_no_gap(sandbox):
    """The proxy has given up its downlink, and opened another. There the server still resumes its own term."""
    def downlinks(server):
        return {client["id"] for client in server.client().client_list() if client["lib-name"] == "torc-proxy" and client["sub"] != "0"}

    deployment, far = start(sandbox, {"one": 2})
    listener = listen(deployment, far, "SUBSCRIBE", "news")
    given_up = downlinks(deployment.primary("one"))
    old = fail(deployment, "one", "pause")
    deployment.proxy.client().publish("news", 0)
    expect(listener, [0])
    far.run("CONFIG", "SET", "request-timeout", 500)
    wait_until(lambda: "%s is left out" % old.address in far.log(), "the proxy has closed its connections to the former primary")
    far.run("CONFIG", "SET", "request-timeout", 60000)
    with deployment.sentinels[0].paused():
        old.resume()
        wait_until(lambda: downlinks(old) - given_up, "the proxy has subscribed at the former primary again")
    deployment.wait_until_healthy()
    deployment.proxy.client().publish("news", 1)
    expect(listener, [1])


def test_a_downlink_that_breaks_during_its_takeover_is_no_gap(sandbox):
    """The proxy holds its pushes for the silent former primary. Meanwhile the new primary resumes on another downlink."""
    deployment, far = start(sandbox, {"one": 2, "two": 1})
    listener = listen(deployment, far, "SUBSCRIBE", "news")
    listener.run("SUBSCRIBE", "other")
    with far.paused():
        fail(deployment, "one", "pause")
        deployment.proxy.client().publish("news", 0)
        assert deployment.primary("one").run("CLIENT", "KILL", "TYPE", "pubsub")
    expect(listener, [0])
    assert listener.run("UNSUBSCRIBE", "other")[0] == b"unsubscribe"  # this reply follows the held pushes
    deployment.proxy.client().publish("news", 1)
    expect(listener, [1])


def test_a_subscriber_waits_through_a_long_outage(sandbox):
    deployment, far = start(sandbox, {"one": 1})
    listener, server = listen(deployment, far, "PSUBSCRIBE", "n*"), deployment.primary("one")
    far.run("CONFIG", "SET", "request-timeout", 500)
    server.kill()
    listener.socket.settimeout(4)
    with pytest.raises(TimeoutError):
        listener.socket.recv(1)
    server.start()
    deployment.wait_for_writes()
    deployment.proxy.run("PUBLISH", "news", "back")
    expect(listener, ["back"])


@pytest.mark.parametrize("groups", [{"one": 1}, {"one": 1, "two": 1}], ids=str)
@pytest.mark.parametrize("state", ["loading", "unconfirmed"])
def test_a_restarting_server_acknowledges_no_message_that_it_drops(sandbox, groups, state):
    deployment, far = start(sandbox, groups)
    listener, server = listen(deployment, far, "SUBSCRIBE", "news"), deployment.primary("one")
    deployment.proxy.client().mset({ONE + str(n): n for n in range(10000)})
    server.run("SAVE")
    with deployment.sentinels[0].paused():
        server.kill()
        server.options += ["--key-load-delay", 10000] * (state == "loading")
        server.start_listening()
        wait_until(lambda: succeeds(server.run, "INFO"), "the server answers")
        publishers = [deployment.proxy.connect() for _ in range(10)]
        for n, publisher in enumerate(publishers):
            publisher.send("PUBLISH", "news", n)
            select.select([publisher.socket], [], [], 0.15)  # the proxy tries the server again meanwhile
        assert server.info("persistence")["loading"] or state != "loading"
        server.run("CONFIG", "SET", "key-load-delay", 0)
    acknowledged = {n for n, publisher in enumerate(publishers) if isinstance(read_or_error(publisher), int)}
    deployment.wait_for_writes()
    deployment.proxy.run("PUBLISH", "news", -1)
    assert acknowledged and set(iter(lambda: int(listener.read()[-1]), -1)) == acknowledged


def test_a_subscriber_outlasts_orderly_restarts_and_crashes_just_after_a_message(sandbox):
    deployment, far = start(sandbox, {"one": 1}, "--save", "3600 1", "--appendonly", "yes")
    listener, server = listen(deployment, far, "SUBSCRIBE", "news"), deployment.primary("one")
    for n in range(5):
        deployment.proxy.run("PUBLISH", "news", n)
        assert listener.read()[-1] == b"%d" % n
        (server.kill if n % 2 else server.stop)()
        server.start()
        deployment.wait_for_writes()
    deployment.proxy.run("PUBLISH", "news", 5)
    assert listener.read()[-1] == b"5"


def restart_all(deployment):
    """No server sees another one end."""
    for step in "pause", "kill", "start":
        for server in deployment.servers:
            getattr(server, step)()


def test_messages_that_were_sent_to_a_stalled_shard_arrive_after_all_its_servers_crash(sandbox):
    """The channel matches the default of `wait-for-keys`."""
    deployment, far = start(sandbox, {"one": 2}, *options_for("restart"))
    listener, publisher = listen(deployment, far, "SUBSCRIBE", "socket.io#/#"), deployment.proxy.connect()
    assert publisher.run("PUBLISH", "socket.io#/#", 0) == 1
    expect(listener, [0])
    deployment.primary("one").pause()
    for n in range(1, 5):
        publisher.send("PUBLISH", "socket.io#/#", n)
    assert not select.select([publisher.socket], [], [], 0.2)[0]
    restart_all(deployment)
    publisher.send("PUBLISH", "socket.io#/#", 5)
    expect(listener, range(1, 6))


def heard_until_the_end(deployment, listener):
    deployment.wait_for_writes()
    wait_until(lambda: deployment.proxy.run("PUBLISH", "news", "end"), "the shard has the subscription again")
    return list(iter(lambda: listener.read()[-1], b"end"))


def test_a_crash_just_after_the_reply_loses_no_message(sandbox):
    """The server accepts the sleeper in the turn of the message, so it sleeps in the next turn."""
    deployment, far = start(sandbox, {"one": 1}, "--appendonly", "yes")
    listener, server = listen(deployment, far, "SUBSCRIBE", "news"), deployment.primary("one")
    publisher = server.connect()
    publisher.run("PUBLISH", "news", "first")
    expect(listener, ["first"])
    with server.paused():
        publisher.send("PUBLISH", "news", "last")
        sleeper = server.connect()
        sleeper.send("DEBUG", "SLEEP", 2)
    assert publisher.read() == 1
    restart_all(deployment)
    assert heard_until_the_end(deployment, listener) == [b"last"]


def crash_after_publishing_behind_a_write(sandbox, way, delay_us):
    """Returns what the subscriber hears, and the seconds from another client's write to the publisher's reply."""
    deployment, far = start(sandbox, {"one": 1, "two": 1}, *options_for("restart"))
    listener, server = listen(deployment, far, "SUBSCRIBE", "news"), deployment.primary("one")
    words = ("EVAL", CALL, 1, TWO) * (way == "script") + ("PUBLISH", "news", "last")
    publisher, writer = (server if way == "server" else deployment.proxy).connect(), server.connect()
    publisher.run(*words)
    expect(listener, ["last"])
    changes, began = server.info("persistence")["rdb_changes_since_last_save"], time.monotonic()
    writer.run("DEBUG", "AOF-FLUSH-SLEEP", delay_us)
    writer.send("SET", ONE, 1)
    wait_until(lambda: server.info("persistence")["rdb_changes_since_last_save"] > changes, "the write has run")
    assert publisher.run(*words) == 1
    server.pause()
    seconds = time.monotonic() - began
    restart_all(deployment)
    return heard_until_the_end(deployment, listener), seconds


@pytest.mark.parametrize("way", ["server", "proxy", "script"])
def test_a_crash_loses_no_message_that_waits_behind_a_write(sandbox, way):
    """On a busy machine, the write may take so long that the disk counts as stalled."""
    heard, seconds = crash_after_publishing_behind_a_write(sandbox, way, 40000)
    assert heard == [b"last"] or (heard == [] and seconds >= STALL_S)


@pytest.mark.parametrize("way", ["server", "proxy", "script"])
@pytest.mark.xfail(strict=True, raises=KnownProblem, reason="the reply to PUBLISH passes a stalled disk, but the message waits behind writes")
def test_a_crash_loses_no_message_that_waits_for_a_stalled_disk(sandbox, way):
    heard, _ = crash_after_publishing_behind_a_write(sandbox, way, 600000000)
    expect_known(heard, right=[b"last"], known=[])


@pytest.mark.xfail(strict=True, raises=KnownProblem, reason="only running servers have the messages that a stalled proxy cannot take")
@pytest.mark.parametrize("servers", [1, 2])
def test_a_crash_of_all_servers_loses_no_message_for_a_stalled_proxy(sandbox, servers):
    deployment, far = start(sandbox, {"one": servers}, *options_for("restart"))
    listener = listen(deployment, far, "SUBSCRIBE", "news")
    with far.paused():
        pipeline(deployment.proxy.connect(), [("PUBLISH", "news", BALLAST)] * 60)
        restart_all(deployment)
        deployment.wait_for_writes()
    expect_known(len(heard_until_the_end(deployment, listener)) < 60, right=False, known=True)


def test_a_subscriber_changes_its_channels_during_a_slow_failover(sandbox):
    """The failover takes longer than the default timeout of five seconds."""
    deployment, far = start(sandbox, {"one": 2})
    far.run("CONFIG", "SET", "request-timeout", 0)
    listener = listen(deployment, far, "SUBSCRIBE", "news")
    old = deployment.primary("one")
    with deployment.sentinels[0].paused():
        old.kill()
        listener.send("SUBSCRIBE", "more")
        assert not select.select([listener.socket], [], [], 6)[0]
    assert listener.read()[0] == b"subscribe"
    far.run("PUBLISH", "more", "heard")
    expect(listener, ["heard"])


def test_a_subscriber_that_is_behind_the_tail_is_disconnected(sandbox):
    deployment, far = start(sandbox, {"one": 2})
    listener = listen(deployment, far, "SUBSCRIBE", "news")
    with far.paused():
        pipeline(deployment.proxy.connect(), [("PUBLISH", "news", BALLAST)] * 250)
        fail(deployment, "one", "kill")
    assert 0 < listener.file.read().count(b"message") < 250


def test_other_traffic_is_no_gap_for_an_idle_subscriber(sandbox):
    deployment, far = start(sandbox, {"one": 2})
    idle, busy = listen(deployment, far, "SUBSCRIBE", "idle"), listen(deployment, deployment.proxy, "SUBSCRIBE", "news")
    for _ in range(250):
        deployment.proxy.run("PUBLISH", "news", BALLAST)
        busy.read()
    fail(deployment, "one", "kill")
    deployment.wait_for_writes()
    deployment.proxy.run("PUBLISH", "idle", "heard")
    expect(idle, ["heard"])


@pytest.mark.parametrize("then", ["lives", "fails"])
def test_a_proxy_that_is_cut_off_from_a_living_primary_disconnects(sandbox, then):
    deployment, far = start(sandbox, {"one": 2})
    listener, publisher = listen(deployment, far, "SUBSCRIBE", "news"), deployment.primary("one").connect()
    with far.paused():
        publisher.run("CONFIG", "SET", "maxclients", 1)
        publisher.run("CLIENT", "KILL", "TYPE", "pubsub")
        assert publisher.run("PUBLISH", "news", "missed") == 0
        if then == "fails":
            publisher.run("CONFIG", "SET", "maxclients", 100)
            fail(deployment, "one", "kill")
    assert is_disconnected(listener)


def test_a_proxy_that_is_cut_off_from_a_whole_shard_disconnects(sandbox):
    deployment, far = start(sandbox, {"one": 1})
    listeners = [listen(deployment, far, "SUBSCRIBE", name) for name in ("news", "socket.io#")]
    worker = listen(deployment, far, "PSUBSCRIBE", "/0.celery.pidbox")
    server = deployment.primary("one").connect()
    far.run("CONFIG", "SET", "request-timeout", 500)
    with far.paused():
        server.run("CONFIG", "SET", "maxclients", 1)
        server.run("CLIENT", "KILL", "TYPE", "pubsub")
    assert all(map(is_disconnected, listeners))
    assert worker.run("PING") == [b"pong", b""]
    server.run("CONFIG", "SET", "maxclients", 100)


@pytest.mark.parametrize("count, how", [(1, "kill"), (2, "kill"), (1, "pause"), (2, "pause")])
def test_the_successor_of_a_script_s_shard_relays_its_messages(sandbox, count, how):
    """The owner stalls, so one batch is in its socket, and the next one dies with its sender."""
    deployment, far = start(sandbox, {"one": 1, "two": 2, "three": 1})
    keys = [next(key for key in map(str, range(100)) if owns(deployment.primary(group), key)) for group in ("two", "three")][:count]
    listener, publisher = listen(deployment, far, "SUBSCRIBE", "news"), deployment.proxy.connect()
    script = ("EVAL", CALL, len(keys), *keys, "PUBLISH", "news")
    publisher.run(*script, 0)
    with deployment.primary("one").paused():
        for n in (1, 2, 3):
            publisher.run(*script, n)
        old = fail(deployment, "two", how)
    expect(listener, range(4))
    if how == "pause":  # it still has the messages in its queue
        old.resume()
        deployment.wait_until_healthy()
    wait_until(lambda: replies(publisher, [("GET", keys[0])]) == [b"4"], "the proxy has the new primary")
    publisher.run(*script, 4)
    expect(listener, [4])


def owns(server, key):
    return "MOVED" not in str(replies(server.connect(), [("EXISTS", key)]))


@pytest.mark.parametrize("has_taken", [False, True])
def test_a_batch_without_a_reply_is_relayed_again(sandbox, has_taken):
    """With `acks`, the owner's reply waits for its replica, whereas its push does not."""
    deployment, far = start(sandbox, {"one": 2, "two": 1})
    listener, publisher, old = listen(deployment, far, "SUBSCRIBE", "news"), deployment.proxy.connect(), deployment.primary("one")
    script = ("EVAL", CALL, 1, TWO, "PUBLISH", "news")
    deployment.set_acks(1, "one")
    publisher.run(*script, 0)
    with (deployment.replicas("one")[0] if has_taken else old).paused():
        publisher.send(*script, 1)
        wait_until(lambda: deployment.primary("two").run("GET", TWO) == "2", "the script has run")
        expect(listener, range(1 + has_taken))
        old.kill()
    deployment.set_down_after(1000, "one")
    wait_until(lambda: deployment.primary("one") is not old, "the owner is replaced")
    publisher.read()
    publisher.run(*script, 2)
    expect(listener, range(1 + has_taken, 3))


@pytest.mark.parametrize("group, words", [
    ("one", ("PUBLISH", "news", "once")), ("one", ("SPUBLISH", ONE, "once")), ("one", ("SET", ONE, 1)),
    ("one", ("EVAL", CALL, 1, ONE, "PUBLISH", "news", "once")), ("two", ("EVAL", CALL, 1, TWO, "PUBLISH", "news", "once"))], ids=str)
def test_a_repeated_request_delivers_no_second_message(sandbox, group, words):
    """The replica stalls behind a large write, so it never gets the first attempt, whose reply waits for it."""
    deployment, far = start(sandbox, {"one": 1, "two": 1, group: 3})
    subscription = {"SPUBLISH": ("SSUBSCRIBE", ONE), "SET": ("SUBSCRIBE", "__keyevent@0__:set")}.get(words[0], ("SUBSCRIBE", "news"))
    deployment.set_acks(1, group)
    deployment.set_down_after(1500, group)
    listener, publisher, old = listen(deployment, far, *subscription), deployment.proxy.connect(), deployment.primary(group)
    first, second = deployment.replicas(group)
    tag = ONE if group == "one" else TWO
    with first.paused(), second.paused():
        old.connect().send("SETRANGE", tag + "ballast", 0, "x" * 20000000)
        wait_until(lambda: old.info("replication")["master_repl_offset"] > 20000000, "the write is in the stream")
        publisher.send(*words)
        expect(listener, [ONE if words[0] == "SET" else "once"])
        old.kill()
    publisher.read()
    assert deployment.proxy.run("EXISTS", tag + "ballast") == 0
    publisher.run(*words)  # the same content in another request is another message
    listener.send("PING")
    assert [listener.read()[0].endswith(b"message") for _ in range(2)] == [True, False]


@pytest.mark.parametrize("how", ["kill", "pause"])
def test_with_acks_every_message_arrives_once_through_failures(sandbox, how):
    deployment, far = start(sandbox, {"one": 3, "two": 3})
    for group in deployment.groups:
        deployment.set_acks(1, group)
        deployment.set_down_after(500, group)
    deployment.proxy.run("FUNCTION", "LOAD", LIBRARY)
    for verb in SUBSCRIBERS:
        deployment.proxy.run("SCRIPT", "LOAD", BODY % verb)
    streams = [Stream(name, verb, sources, deployment.proxy, [deployment.proxy, far]) for name, sources in MIXTURES.items()
               for verb in SUBSCRIBERS]
    with running({stream.name: stream.rounds() for stream in streams}) as traffic:
        for group in deployment.groups:
            old = deployment.primary(group)
            getattr(old, how)()
            deployment.wait_for_failover(old)
            traffic()
            (old.resume if how == "pause" else old.start)()
            deployment.wait_until_healthy()
            traffic()
            for stream in streams:
                stream.check(group)


def test_with_acks_a_message_waits_for_a_replica_that_answers(sandbox):
    deployment, far = start(sandbox, {"one": 2})
    deployment.set_acks(1, "one")
    listener, publisher, replica = listen(deployment, far, "SUBSCRIBE", "news"), deployment.proxy.connect(), deployment.replicas("one")[0]
    deployment.wait_for_writes()
    with replica.paused():
        publisher.send("PUBLISH", "news", 1)
        expect(listener, [1])
        assert not select.select([publisher.socket], [], [], 0.2)[0]
    assert publisher.read() == 1
    with replica.paused():
        publisher.send("PUBLISH", "news", 2)
        expect(listener, [2])
        replica.kill()
    assert publisher.read() == 1


def test_equal_messages_of_one_request_all_arrive(sandbox):
    deployment, far = start(sandbox, {"one": 1, "two": 1})
    listener, publisher = listen(deployment, far, "SUBSCRIBE", "news"), deployment.proxy.connect()
    listener.run("PSUBSCRIBE", "n*")
    for keys in ([ONE], [TWO], [ONE, TWO]):
        publisher.run("EVAL", "for n = 0, 5 do redis.call('PUBLISH', 'news', n % 2) end", len(keys), *keys)
        expect(listener, [0, 0, 1, 1] * 3)


def test_messages_without_subscribers_are_not_journaled(sandbox):
    deployment, _ = start(sandbox, {"one": 2, "two": 1})
    server = deployment.primary("one")
    before = server.info("replication")["master_repl_offset"]
    pipeline(deployment.proxy.connect(), [("PUBLISH", "news", BALLAST)] * 10)
    assert server.info("replication")["master_repl_offset"] - before < len(BALLAST)


def test_no_file_gets_a_message_and_no_message_waits_for_a_file(sandbox):
    deployment, far = start(sandbox, {"one": 2, "two": 2}, "--appendonly", "yes")
    listener, publisher = listen(deployment, far, "SUBSCRIBE", "news"), deployment.proxy.connect()
    sources = [("PUBLISH", "news", "secret"), ("EVAL", "return redis.call('PUBLISH', 'news', ARGV[1])", 1, TWO, "secret")]

    def publish():
        for words in 3 * sources:
            assert publisher.run(*words) == 1
            expect(listener, ["secret"])

    def files():
        for primary, replica in deployment.groups.values():
            wait_until_caught_up(primary, replica)
        wait_until(lambda: not any(s.info("persistence")["aof_buffer_length"] for s in deployment.servers), "the files have all records")
        return [b"".join(path.read_bytes() for path in server.folder.rglob("*.aof")) for server in deployment.servers]

    def count_records():
        """Without the receipts' horizon, which each server writes once, on a timer."""
        return [contents.count(b"PING") - contents.count(b"torc-run H") for contents in files()]

    publish()
    records = count_records()
    for server in deployment.servers:
        server.run("DEBUG", "AOF-FLUSH-SLEEP", 600000000)
    publish()
    for server in deployment.servers:
        server.run("DEBUG", "AOF-FLUSH-SLEEP", 0)
    assert count_records() == records
    publisher.run("EVAL", CALL, 2, ONE, TWO, "PUBLISH", "news", "secret")
    assert not any(b"secret" in contents for contents in files())


def test_a_file_of_the_last_release_loads_and_repeats_no_message(sandbox, sixth_release):
    """Its message was not relayed when the file ended, but this release could never note in the file that it was."""
    deployment, far = start(sandbox, {"one": 1, "two": 1}, *options_for("restart"), program=sixth_release / "torc-server")
    listener, publisher, sender = listen(deployment, far, "SUBSCRIBE", "news"), deployment.proxy.connect(), deployment.primary("two")
    with deployment.primary("one").paused():
        for n in range(2):
            publisher.run("EVAL", CALL, 1, TWO, "PUBLISH", "news", n)
        sender.kill()
    assert any(b"torc-message U" in path.read_bytes() for path in sender.folder.rglob("*.aof"))
    sender.program = sandbox.server(start=False).program
    sender.start()
    wait_until(lambda: replies(publisher, [("GET", TWO)]) == [b"2"], "the shard is back")
    publisher.run("EVAL", CALL, 1, TWO, "PUBLISH", "news", 2)
    assert 1 not in iter(lambda: int(listener.read()[-1]), 2)


def test_a_replaced_primary_that_has_only_published_sets_nothing_aside(sandbox):
    deployment, far = start(sandbox, {"one": 2})
    listen(deployment, far, "SUBSCRIBE", "news")
    old, replica = deployment.primary("one"), deployment.replicas("one")[0]
    deployment.proxy.run("SET", "key", "value")
    wait_until_caught_up(old, replica)
    with replica.paused():
        pipeline(deployment.proxy.connect(), [("PUBLISH", "news", BALLAST)] * 100)
        old.run("CLIENT", "KILL", "TYPE", "replica")
        old.pause()
    deployment.set_down_after(1000, "one")
    wait_until(lambda: deployment.primary("one") is replica, "the replica leads")
    old.resume()
    deployment.wait_until_healthy()
    assert replica.info("stats")["sync_partial_err"] and not list(old.folder.glob("discarded-*"))


def test_a_replaced_coordinator_that_wakes_up_delivers_no_second_message(sandbox):
    """Its replica never gets the transaction, so the proxy repeats it. The message waits in the coordinator's relay meanwhile."""
    deployment, far = start(sandbox, {"one": 1, "two": 2})
    listener, publisher, old = listen(deployment, far, "SUBSCRIBE", "news"), deployment.proxy.connect(), deployment.primary("two")
    script = ("EVAL", "redis.call('INCR', KEYS[2]) " + CALL, 2, ONE, TWO, "PUBLISH", "news")
    publisher.run(*script, 0)
    wait_until_caught_up(old, deployment.replicas("two")[0])
    with deployment.replicas("two")[0].paused():
        old.run("SETRANGE", TWO + "ballast", 0, "x" * 20000000)
        publisher.send("EVAL", "redis.call('INCR', KEYS[2]) redis.call('PUBLISH', 'news', 1) for i = 1, 1e8 do end", 2, ONE, TWO)
        wait_until(lambda: not succeeds(old.client(socket_timeout=0.05).ping), "the script runs")
        old.pause()
    deployment.set_down_after(1000, "two")
    publisher.read()
    old.resume()
    deployment.wait_until_healthy()
    publisher.run(*script, 2)
    expect(listener, range(3))


def test_what_waits_for_a_silent_replica_is_bounded(sandbox):
    """But a machine with memory to spare keeps a replica that only pauses."""
    deployment, far = start(sandbox, {"one": 2}, "--maxmemory", "32mb")
    listener, primary = listen(deployment, far, "SUBSCRIBE", "news"), deployment.primary("one")

    def publish(message):
        deployment.proxy.run("PUBLISH", "news", message)
        listener.read()
        return primary.info("stats")["client_output_buffer_limit_disconnections"]

    began = time.monotonic()
    with deployment.replicas("one")[0].paused():
        for _ in range(400):  # 40 MB; the limit for a replica that answers is 64 MB at least
            publish(BALLAST)
        wait_until(lambda: publish("short"), "the replica is disconnected", timeout_s=40)
        assert time.monotonic() - began > 7
    deployment.wait_until_healthy()


def test_the_file_of_a_replica_follows_the_offset_of_messages(sandbox):
    """Or a crash would cost a full sync."""
    def count_positions():
        text = b"".join(path.read_bytes() for path in replica.folder.glob("appendonlydir/*.incr.aof"))
        return text.count(b"#REPL:")

    deployment, far = start(sandbox, {"one": 2}, "--appendonly", "yes", "--repl-backlog-size", "1mb")
    listener, primary, replica = listen(deployment, far, "SUBSCRIBE", "news"), deployment.primary("one"), deployment.replicas("one")[0]
    deployment.proxy.client().mset({str(n): BALLAST for n in range(50)})
    for _ in range(3):
        wait_until_caught_up(primary, replica)
        notes = count_positions()
        for _ in range(6):
            deployment.proxy.run("PUBLISH", "news", BALLAST)
            listener.read()
        wait_until(lambda notes=notes: count_positions() > notes, "the file has a later position")
    before = primary.info("stats")["sync_full"]
    replica.kill()
    replica.start()
    deployment.wait_until_healthy()
    assert primary.info("stats")["sync_full"] == before


def test_a_stall_of_the_primary_is_no_silence_of_its_replica(sandbox):
    """It could not read the acknowledgements, as during a slow script."""
    primary, replica = sandbox.server("--maxmemory", "64mb", "--enable-debug-command", "yes"), sandbox.server()
    replica.run("REPLICAOF", "127.0.0.1", primary.port)
    client = primary.connect()
    client.run("SET", "key", 1)
    assert client.run("WAIT", 1, 0) == 1
    client.run("MULTI")
    client.run("DEBUG", "SLEEP", 4)
    client.run("EVAL", "for i = 1, 400 do redis.call('SET', 'key', ARGV[1]) end", 0, "v" * 100000)
    client.run("EXEC")
    assert client.run("WAIT", 1, 0) == 1
    assert primary.info("stats")["client_output_buffer_limit_disconnections"] == 0


def test_a_crash_of_an_older_server_is_a_gap_except_for_awaited_patterns(sandbox, latest_release):
    deployment, far = start(sandbox, {"one": 2}, program=latest_release / "torc-server")
    listener = listen(deployment, far, "SUBSCRIBE", "news")
    worker = listen(deployment, far, "PSUBSCRIBE", "shop:/0.celery.pidbox")
    fail(deployment, "one", "kill")
    assert is_disconnected(listener)
    deployment.wait_for_writes()
    deployment.proxy.run("PUBLISH", "shop:/0.celery.pidbox", "heard")
    expect(worker, ["heard"])


def test_a_group_of_two_releases_hands_over_without_a_gap(sandbox, latest_release):
    deployment = Deployment(sandbox, {"one": 2, "two": 2}, sentinels=1, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    deployment.groups["one"][0].program = deployment.groups["two"][1].program = latest_release / "torc-server"
    deployment.start(replicate=False)
    listener, publisher = listen(deployment, deployment.proxy, "SUBSCRIBE", "news"), deployment.proxy.connect()
    for n, group in enumerate(["one", "two", "one", "two", "one"]):
        deployment.hand_over(group)
        pipeline(publisher, [("EVAL", CALL, 1, TWO, "PUBLISH", "news", n), ("PUBLISH", "news", n)])
        expect(listener, [n, n])
    assert deployment.primary("one") is deployment.groups["one"][1]
    fail(deployment, "one", "kill")
    assert is_disconnected(listener)
