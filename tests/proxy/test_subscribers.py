"""Subscribers at several proxies count as at one Redis. Each gets all its messages, or is disconnected. The shard "one" orders
the messages; test_messages.py has the events that disconnect no subscriber."""
import select

import pytest
from lib import Deployment, wait_until
from lib.moves import start_move, wait_for_plan
from lib.proxy_clients import pipeline
from lib.resp import encode, replies
from lib.scaling import CLUSTER_MODE

pytestmark = pytest.mark.fixed_slots

ONE, TWO = "{b}", "{a}"
EVENT = "__keyevent@0__:del"
CALL = "return redis.call(unpack(ARGV))"


def start(sandbox, *options, old_server=None, old_proxy=None):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, sentinels=1, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    if old_server:
        deployment.groups[old_server[0]][0].program = old_server[1]
    deployment.start(replicate=False)
    other = sandbox.proxy("--threads", 1, "--request-timeout", 60000, *options, start=False)
    other.program = old_proxy or other.program
    deployment.start_proxy(other)
    return deployment, other


def listen(proxy, *words):
    listener = proxy.connect()
    listener.run(*words)
    return listener


def in_every_form(client, *words):
    found = [client.run(*words)]
    for keys in ([ONE], [TWO], [ONE, TWO]):
        found.append(client.run("EVAL", CALL, len(keys), *keys, *words))
        found.append(pipeline(client, [("MULTI",), *(("INCR", key) for key in keys), words, ("EXEC",)])[-1][-1])
    return found


def is_disconnected(listener):
    return listener.file.read() == b""


def test_counts_are_those_of_clients(sandbox):
    deployment, other = start(sandbox)
    subscriptions = [("SUBSCRIBE", "news"), ("PSUBSCRIBE", "n*"), ("SSUBSCRIBE", "news"), ("SUBSCRIBE", EVENT)]
    groups = [[listen(proxy, *words) for words in subscriptions] for proxy in (deployment.proxy, other) for _ in range(3)]
    clients = [deployment.proxy.connect(), other.connect()]

    def check(count):
        for words, expected in {("PUBLISH", "news", 1): 2 * count, ("SPUBLISH", "news", 1): count, ("PUBSUB", "NUMPAT"): 1,
                                ("PUBSUB", "NUMSUB", "news", EVENT): [b"news", count, EVENT.encode(), count],
                                ("PUBSUB", "SHARDNUMSUB", "news"): [b"news", count]}.items():
            for client in clients:
                assert in_every_form(client, *words) == [expected] * 7, words

    check(6)
    for listener, (verb, _) in zip(groups.pop(), subscriptions):
        listener.send(verb.replace("SUB", "UNSUB"))
        while not listener.read()[0].endswith(b"unsubscribe"):
            pass
    check(5)
    other.kill()
    wait_until(lambda: in_every_form(clients[0], "PUBLISH", "news", 1) == [6] * 7, "a dead proxy's clients no longer count")


def send_for_each(listener, verb, channels):
    """The proxy reads a hundred commands at once, and so in one turn."""
    for first in range(0, len(channels), 100):
        batch = channels[first:first + 100]
        listener.socket.sendall(b"".join(encode((verb, channel)) for channel in batch))
        assert [listener.read()[1].decode() for _ in batch] == batch


def test_a_shard_pays_little_for_the_channels_that_it_does_not_order(sandbox):
    deployment = Deployment(sandbox, {"one": 2, "two": 2}, sentinels=1, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    deployment.start(replicate=False)
    channels, listener = ["%s%0200d" % (TWO, n) for n in range(10000)], listen(deployment.proxy, "SUBSCRIBE", "first")

    def wait_for_count(channel, count):
        wait_until(lambda: all(server.run("EVAL_RO", CALL, 0, "PUBSUB", "NUMSUB", channel)[1] == count for server in deployment.servers),
                   "all servers have the count")

    def costs():
        return [(server.info("memory")["used_memory"], server.info("stats")["total_commands_processed"]) for server in deployment.groups["two"]]

    wait_for_count("first", 1)
    before = costs()
    send_for_each(listener, "SUBSCRIBE", channels)
    wait_for_count(channels[-1], 1)
    for (memory, commands), (former_memory, former_commands) in zip(costs(), before):
        assert memory - former_memory < 120 * len(channels)  # less than a name takes
        assert commands - former_commands < len(channels) / 10

    send_for_each(listener, "UNSUBSCRIBE", channels[1:])
    client = deployment.proxy.connect()
    for group in ("two", "one"):
        deployment.hand_over(group)
        assert in_every_form(client, "PUBLISH", channels[0], group) == [1] * 7
        assert in_every_form(client, "PUBLISH", channels[1], group) == [0] * 7
        assert [listener.read()[-1] for _ in range(7)] == [group.encode()] * 7


def test_the_timeout_for_idle_clients_spares_the_counts(sandbox):
    deployment, other = start(sandbox)
    listener, server = listen(other, "SUBSCRIBE", ONE), deployment.primary("two")

    def downlinks():
        return [client["id"] for client in server.client().client_list() if client["resp"] == "3"]

    before, idle = downlinks(), server.connect()
    idle.run("CONFIG", "SET", "timeout", 1)
    assert is_disconnected(idle) and is_disconnected(server.connect())
    assert before and downlinks() == before and listener.run("PING")[0] == b"pong"


@pytest.mark.parametrize("old", ["one", "two", "proxy"])
def test_counts_beside_the_latest_release(sandbox, latest_release, old):
    programs = {"old_proxy": latest_release / "torc-proxy"} if old == "proxy" else {"old_server": (old, latest_release / "torc-server")}
    deployment, other = start(sandbox, **programs)
    for channel in (ONE, TWO):
        listeners = [listen(proxy, "SUBSCRIBE", channel) for proxy in (deployment.proxy, other, other)]
        for client in (deployment.proxy.connect(), other.connect()):
            assert in_every_form(client, "PUBSUB", "NUMSUB", channel) == [[channel.encode(), 3]] * 7
            assert in_every_form(client, "PUBLISH", channel, "heard") == [3] * 7
            assert all(listener.read()[-1] == b"heard" for listener in listeners * 7)


def test_a_server_that_declines_counts_gets_the_subscriptions_of_its_slots(sandbox):
    deployment, other = start(sandbox)
    listener, server = listen(other, "SUBSCRIBE", TWO), deployment.primary("two")
    for rule, channels in (("-client|capa", [TWO]), ("+client|capa", [])):
        server.run("ACL", "SETUSER", "default", rule)
        for client in server.client().client_list():
            if client["resp"] == "3":
                server.run("CLIENT", "KILL", "ID", client["id"])
        wait_until(lambda expected=channels: server.run("PUBSUB", "CHANNELS", TWO) == expected and
                   server.run("EVAL", CALL, 0, "PUBSUB", "NUMSUB", TWO)[1] == 1, "the server counts the subscriber")
        assert other.run("EVAL", CALL, 1, TWO, "PUBLISH", TWO, rule) == 1 and listener.read()[-1] == rule.encode()


def test_a_server_takes_counts_only_for_the_channels_of_their_user(sandbox):
    server = sandbox.server()
    server.run("ACL", "SETUSER", "app", "on", ">secret", "&own", "+@all")
    client = listen(server, "AUTH", "app", "secret")
    client.run("CLIENT", "CAPA", "torc-subscribers", b"\0" + b"\0\3own\5" + b"\0\5other\5")  # kind, name and count
    assert [server.run("PUBLISH", channel, 1) for channel in ("own", "other")] == [5, 0]


@pytest.mark.parametrize("old", ["one", "two", "proxy"])
def test_counts_and_invalidations_during_an_upgrade(sandbox, fourth_release, old):
    programs = {"old_proxy": fourth_release / "torc-proxy"} if old == "proxy" else {"old_server": (old, fourth_release / "torc-server")}
    deployment, other = start(sandbox, **programs)
    client = other.connect()
    for channel in (ONE, TWO, EVENT):
        listeners = [listen(proxy, "SUBSCRIBE", channel) for proxy in [other] * 3 + [deployment.proxy] * 2 * (old == "proxy")]
        assert client.run("PUBSUB", "NUMSUB", channel)[1] == client.run("PUBLISH", channel, "heard") == len(listeners)
        assert all(listener.read()[-1] == b"heard" for listener in listeners)

    cache = listen(other, "HELLO", 3)
    cache.run("CLIENT", "TRACKING", "ON", "BCAST")
    start_move(deployment, "two", "0-4000")
    wait_for_plan(deployment)
    client.run("SET", ONE, 1)
    while cache.next_push()[1] != [ONE.encode()]:
        pass
    assert cache.run("PING") == b"PONG" and listeners[0].run("PING")[0] == b"pong" and listeners[0].run("RESET") == b"RESET"


def test_an_acknowledged_message_precedes_the_end_of_its_subscription(sandbox):
    deployment, other = start(sandbox)
    publisher, listener = deployment.proxy.connect(), other.connect()
    for prefix, verb in [("", "PUBLISH"), ("P", "PUBLISH"), ("S", "SPUBLISH")] * 10:
        join, leave = (prefix + "SUBSCRIBE", "news"), (prefix + "UNSUBSCRIBE", "news")
        listener.run(*join)
        with other.paused():  # a long message needs several reads, so the proxy sees the commands first
            publisher.run("EVAL", CALL, 1, TWO, verb, "news", "x" * 200000)
            listener.socket.sendall(encode(leave) + encode(join) + encode(leave))
        assert [listener.read()[0].decode().upper() for _ in range(4)] == [prefix + "MESSAGE", leave[0], join[0], leave[0]]


def test_an_acknowledged_message_precedes_the_reply_to_ping_reset_and_quit(sandbox):
    deployment, other = start(sandbox)
    for command, expected in {"PING": [b"PONG", b"next"], "RESET": [b"RESET", b"next"], "QUIT": [b"OK"]}.items():
        listener = listen(other, "HELLO", 3)
        listener.send("SUBSCRIBE", command)
        listener.next_push()
        with other.paused():
            deployment.proxy.run("PUBLISH", command, "x" * 2000000)
            listener.socket.sendall(encode([command]) + encode(["ECHO", "next"]))
        assert listener.next_push()[0] == b"message"
        assert [listener.read_any() for _ in expected] == expected
        if command == "RESET":
            assert listener.run("HGETALL", "none") == [] and deployment.proxy.run("PUBLISH", command, 1) == 0


def test_a_burst_or_a_busy_shard_loses_nothing(sandbox):
    deployment, other = start(sandbox)
    server, publisher = deployment.primary("one"), deployment.proxy.connect()
    listeners = [listen(other, "SUBSCRIBE", n) for n in range(20)]
    server.run("CONFIG", "SET", "client-output-buffer-limit", "pubsub 200kb 0 0", "busy-reply-threshold", 10)

    def check():
        burst = [("PUBLISH", n, "x" * 50000) for n in range(len(listeners))]
        assert pipeline(publisher, [("MULTI",), *burst, ("EXEC",)])[-1] == [1] * len(listeners)
        assert all(len(listener.read()[-1]) == 50000 for listener in listeners)

    check()
    script, operator = server.connect(), server.connect()
    script.send("EVAL", "while true do end", 0)
    wait_until(lambda: "BUSY" in str(replies(operator, [("GET", ONE)])), "the script runs")
    listeners.append(listen(other, "SUBSCRIBE", len(listeners)))
    operator.run("SCRIPT", "KILL")
    wait_until(lambda: "BUSY" not in str(replies(publisher, [("PUBLISH", "unheard", 1)])), "the script has ended")
    check()


def test_a_stall_beyond_the_timeout_disconnects_no_subscriber(sandbox):
    deployment, other = start(sandbox, "--request-timeout", 2000)
    listener, late, server = listen(other, "SUBSCRIBE", "news"), other.connect(), deployment.primary("one")
    publisher = server.connect()
    with server.paused():
        publisher.send("PUBLISH", "news", "kept")
        late.send("SUBSCRIBE", "more")
        assert not select.select([listener.socket, late.socket], [], [], 3)[0]
    assert listener.read()[-1] == b"kept" and late.read()[0] == b"subscribe"


def test_a_lost_downlink_disconnects_the_subscribers_that_need_it(sandbox):
    deployment, other = start(sandbox)
    needs = {("SUBSCRIBE", TWO): ["one"], ("PSUBSCRIBE", "n*"): ["one"], ("SSUBSCRIBE", TWO): ["two"], ("SUBSCRIBE", EVENT): ["one", "two"],
             ("PSUBSCRIBE", "__keyspace@*"): ["one", "two"], ("SUBSCRIBE", "__redis__:invalidate"): []}
    for shard in ("one", "two"):
        listeners = {words: listen(other, *words) for words in needs}
        deployment.primary(shard).run("CLIENT", "KILL", "TYPE", "pubsub")
        assert all(is_disconnected(listeners[words]) for words, shards in needs.items() if shard in shards)
        assert all(listeners[words].run("PING")[0] == b"pong" for words, shards in needs.items() if shard not in shards)

    listener, late, server = listen(other, "SUBSCRIBE", "news"), other.connect(), deployment.primary("one")
    server.kill()
    late.send("SUBSCRIBE", "news")
    listen(other, "SSUBSCRIBE", TWO)
    counter = other.connect()
    counter.send("PUBSUB", "NUMSUB", "unheard")
    assert not select.select([late.socket], [], [], 0)[0]
    server.start()
    assert counter.read() == [b"unheard", 0]
    assert late.read()[0] == b"subscribe" and server.run("PUBSUB", "CHANNELS", "news")
    assert other.run("PUBLISH", "news", "back") and listener.read()[-1] == b"back"


@pytest.mark.parametrize("spreads", ["no", "yes"])
def test_the_other_shards_serve_a_pattern_until_a_dead_one_returns(sandbox, spreads):
    deployment, other = start(sandbox, "--spread-publish", spreads)
    server = deployment.primary("two")
    server.kill()
    narrow, wide, former = (listen(other, "PSUBSCRIBE", pattern) for pattern in (ONE + "*", "*" + ONE, "*" + ONE))
    former.run("PUNSUBSCRIBE")
    assert not select.select([narrow.socket, wide.socket], [], [], 1.5)[0]  # the proxy tries the shard several times
    assert other.run("PUBLISH", ONE, "heard") == 2
    assert narrow.read()[-1] == wide.read()[-1] == b"heard"
    server.start()
    assert is_disconnected(wide) and former.run("PING") == b"PONG"
    assert is_disconnected(narrow) if spreads == "yes" else narrow.run("PING")[0] == b"pong"


def test_a_message_that_the_relay_gives_up_disconnects_its_subscribers(sandbox):
    deployment, other = start(sandbox)
    *losers, bystander = (listen(other, *words) for words in (("SUBSCRIBE", "news"), ("PSUBSCRIBE", "n*"), ("SUBSCRIBE", "more")))
    with deployment.primary("one").paused():
        pipeline(deployment.primary("two").connect(), [("PUBLISH", "ballast", "x" * (1 << 20))] * 70 + [("PUBLISH", "news", "lost")])
        assert all(is_disconnected(listener) for listener in losers)
        assert bystander.run("PING")[0] == b"pong"


def test_invalidations_reach_a_subscriber_of_another_proxy(sandbox):
    deployment, other = start(sandbox)
    listener, reader, writer = other.connect(), deployment.proxy.connect(), other.connect()
    tracking = ("CLIENT", "TRACKING", "ON", "REDIRECT", listener.run("CLIENT", "ID"))
    assert "does not exist" in replies(reader, [tracking])[0]
    listener.run("SUBSCRIBE", "__redis__:invalidate")
    reader.run(*tracking)
    assert writer.run("PUBSUB", "SHARDCHANNELS") == []
    for write, keys in ((("SET", TWO, 1), [TWO.encode()]), (("FLUSHALL",), None)):
        reader.run("GET", TWO)
        writer.run(*write)
        assert listener.read() == [b"message", b"__redis__:invalidate", keys]
    assert not select.select([listener.socket], [], [], 4)[0]  # longer than the heartbeats may pause
    deployment.proxy.kill()
    assert listener.read() == [b"message", b"__redis__:invalidate", None]
    for shard in deployment.groups:
        deployment.primary(shard).run("CLIENT", "KILL", "TYPE", "pubsub")
    assert is_disconnected(listener)
