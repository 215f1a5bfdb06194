"""The order in which subscribers get the keyspace events and messages of transactions across shards. The shards are a, b and c, and
the last one of a transaction coordinates it. tests/unit/proxy/merge_test.c has the rare orders of arrival."""
import collections
import concurrent.futures
import json
import random

import pytest
from lib import Deployment, wait_until
from lib.resp import TextConnection, replies
from lib.scaling import CLUSTER_MODE
from lib.transactions import count, key_on, multi, send_multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

GROUPS = ("a", "b", "c")
ALL_EVENTS = ["--notify-keyspace-events", "KEAn"]
RUN_ALL = "for _, words in ipairs(cjson.decode(ARGV[1])) do redis.pcall(unpack(words)) end"
# K and L are keys, C is a channel.
ONE_KEY = ["SET K v", "SET K v EX 1000", "DEL K", "RPUSH K 1 2", "RPUSH K 3", "LPOP K", "SADD K 1 2", "ZADD K 1 m", "PEXPIREAT K 1", "PERSIST K"]
TWO_KEYS = ["RENAME K L", "COPY K L REPLACE", "LMOVE K L LEFT RIGHT", "SMOVE K L 1", "SUNIONSTORE K L", "MSETNX K 1 L 2", "ZUNIONSTORE K 1 L",
            "LMPOP 2 K L LEFT"]
QUEUED = [*ONE_KEY, *TWO_KEYS, "MSET K 1 L 2", "DEL K L", *["PUBLISH C text"] * 4]


def start(sandbox, options=("--notify-keyspace-events", "KA"), members=1, old=None):
    """`old` is a group or "proxy", and the folder of its release. Also returns a hash tag for each group."""
    deployment = Deployment(sandbox, {"a": 1, "b": 1, "c": members}, use_ctl=True, tolerant=True, server_options=[*CLUSTER_MODE, *options])
    if old:
        node = deployment.proxy if old[0] == "proxy" else deployment.groups[old[0]][0]
        node.program = old[1] / ("torc-proxy" if old[0] == "proxy" else "torc-server")
    deployment.start(replicate=False)
    return deployment, ["{%s}" % key_on(deployment, group) for group in GROUPS]


def listen(node, *subscriptions, protocol=3):
    connection = TextConnection(node.host, node.port, protocol)
    for command, *names in subscriptions:
        connection.send(command, *names)
        assert [connection.read_any()[0] for _ in names] == [command.lower()] * len(names)
    return connection


def heard(listener, number):
    """The channel and text of the next messages."""
    return [tuple(listener.read_any()[-2:]) for _ in range(number)]


def event(key, name):
    return "__keyspace@0__:" + key, name


class Requests:
    """Random requests. Each shares a shard with the one before it."""

    def __init__(self, rng, tags):
        self.rng, self.tags, self.previous = rng, tags, tags

    def command(self, choices, first, second):
        words = {"K": first + self.rng.choice("xy"), "L": second + self.rng.choice("xy"), "C": self.rng.choice(self.tags) + "news",
                 "S": first + "news", "text": str(self.rng.random())}
        return [words.get(word, word) for word in self.rng.choice(choices).split()]

    def next(self, min_shards):
        rng = self.rng
        while not set(tags := rng.sample(self.tags, rng.randint(min_shards, 3))) & set(self.previous):
            pass
        self.previous = tags
        kind = rng.choice(["command", "multi", "multi", "script", "undeclared"])
        if kind == "command" and len(tags) < 3:
            return [self.command(TWO_KEYS if len(tags) == 2 else ONE_KEY, tags[0], tags[-1])]
        choices = QUEUED + ["SPUBLISH S text"] * 2 * (kind == "multi")
        commands = [self.command(choices, rng.choice(tags), rng.choice(tags)) for _ in range(rng.randint(1, 8))]
        for tag in tags:
            commands.insert(rng.randint(0, len(commands)), ["INCR", tag + "counter"])
        if kind == "multi":
            return [["MULTI"], *commands, ["EXEC"]]
        keys = [tags[0] + "counter"] if kind == "undeclared" else [tag + name for tag in tags for name in ("x", "y", "counter")]
        return [["EVAL", RUN_ALL, len(keys), *keys, json.dumps(commands)]]


def hear_requests(node, tags, rounds):
    """Sends each round as one pipeline. Returns all that a RESP2 and a RESP3 subscriber get."""
    channels = [tag + "news" for tag in tags]
    listeners = [listen(node, ["PSUBSCRIBE", "__keyspace@*", "*news"], ["SUBSCRIBE", "__keyevent@0__:del", *channels],
                        *(["SSUBSCRIBE", channel] for channel in channels), protocol=protocol) for protocol in (2, 3)]
    connection = TextConnection(node.host, node.port)
    for commands in rounds:
        replies(connection, commands)
    multi(connection, *(["INCR", tag + "counter"] for tag in tags), ["PUBLISH", channels[0], "end"])
    return [list(iter(listener.read_any, ["message", channels[0], "end"])) for listener in listeners]


@pytest.mark.parametrize("pipelined", [False, True], ids=["successive", "pipelined"])
def test_random_requests_are_heard_as_from_one_redis(sandbox, redis7, rng, pipelined):
    deployment, tags = start(sandbox, ALL_EVENTS)
    requests = Requests(rng, tags)
    rounds = [[words for _ in range(30) for words in requests.next(2)] for _ in range(10)] if pipelined else [requests.next(1) for _ in range(300)]
    expected = hear_requests(sandbox.server(*ALL_EVENTS, program=redis7.server), tags, rounds)
    assert len(expected[0]) > 1000
    assert hear_requests(deployment.proxy, tags, rounds) == expected


def test_concurrent_transactions_are_heard_whole_and_in_the_order_of_each_key(sandbox):
    deployment, tags = start(sandbox)
    listener = listen(deployment.proxy, ["PSUBSCRIBE", "__keyspace@*:*counter*"], ["SUBSCRIBE", *(tag + "news" for tag in tags)])

    def work(client):
        """Returns the keys and their new values for each transaction."""
        rng, connection, done = random.Random(client), deployment.proxy.connect(), {}
        for number in range(100):
            keys = [tag + "counter%d" % rng.randrange(3) for tag in rng.sample(tags, rng.randint(1, 3))]
            name = "%d-%d" % (client, number)
            values = multi(connection, ["PUBLISH", rng.choice(tags) + "news", name], *(["INCR", key] for key in keys))
            done[name] = list(zip(keys, values[1:]))
        return done

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        transactions = {name: writes for done in pool.map(work, range(8)) for name, writes in done.items()}
    counters = collections.Counter()
    while transactions:
        for key, value in transactions.pop(heard(listener, 1)[0][1]):
            counters[key] += 1
            assert (heard(listener, 1), counters[key]) == ([event(key, "incrby")], value)


def test_messages_keep_their_order_without_events(sandbox):
    """Also for a subscriber at a replica. Each transaction has another coordinator than the one before it."""
    deployment, (a, b, c) = start(sandbox, options=[], members=2)
    channels = [tag + "news" for tag in (c, a, b, a)]
    listener = listen(deployment.proxy, ["SUBSCRIBE", a + "news", b + "news", c + "news"])
    direct = listen(deployment.replicas("c")[0], ["PSUBSCRIBE", "*"])
    connection, sent = deployment.proxy.connect(), []
    for number in range(50):
        messages = [(channel, "%d-%d" % (number, i)) for i, channel in enumerate(channels)]
        multi(connection, ["INCR", a], ["INCR", (b, c)[number % 2]], *(["PUBLISH", *message] for message in messages))
        connection.run("PUBLISH", a + "news", number)
        sent += [*messages, (a + "news", str(number))]
    assert heard(listener, len(sent)) == sent
    assert sorted(heard(direct, len(sent))) == sorted(sent)
    assert multi(connection, ["INCR", a], ["INCR", c], ["PUBLISH", c + "news", 1], ["SPUBLISH", a + "news", 1])[2:] == [1, 0]


def test_a_shard_that_does_not_apply_delays_the_others_only_for_a_while(sandbox):
    deployment, keys = start(sandbox)
    a, b = deployment.primary("a"), deployment.primary("b")
    listener, connection = listen(deployment.proxy, ["PSUBSCRIBE", "__keyspace@*"]), deployment.proxy.connect()
    b.run("CLIENT", "PAUSE", 60000, "WRITE")
    send_multi(connection, [["INCR", key] for key in reversed(keys)])
    wait_until(lambda: count(a, "transaction_locks"), "a has locked its key")
    a.run("CLIENT", "PAUSE", 60000, "WRITE")
    b.run("CLIENT", "UNPAUSE")
    assert heard(listener, 2) == [event(keys[2], "incrby"), event(keys[1], "incrby")]
    a.run("CLIENT", "UNPAUSE")
    assert heard(listener, 1) == [event(keys[0], "incrby")]
    connection.read()
    multi(connection, *(["DEL", key] for key in keys))
    assert heard(listener, 3) == [event(key, "del") for key in keys]
    assert "Shard 'a' is late" in deployment.proxy.log()


def test_the_order_holds_after_a_handover(sandbox):
    deployment, (a, b, c) = start(sandbox, members=2)
    listener = listen(deployment.proxy, ["PSUBSCRIBE", "__keyspace@*}"], ["SUBSCRIBE", c + "news"])
    deployment.hand_over("c")
    successor = deployment.primary("c")
    wait_until(lambda: successor.client().pubsub_numpat() and successor.client().pubsub_channels(), "the proxy has subscribed again")
    connection = deployment.proxy.connect()
    for last in (b, c) * 10:
        multi(connection, ["INCR", a], ["PUBLISH", c + "news", 1], ["INCR", last])
        assert heard(listener, 3) == [event(a, "incrby"), (c + "news", "1"), event(last, "incrby")]


@pytest.mark.parametrize("dies", [False, True], ids=["confirmed", "coordinator-dies"])
def test_nothing_is_heard_before_the_commit_is_safe(sandbox, dies):
    deployment, (a, _, c) = start(sandbox, members=3)
    deployment.set_acks(1, "c")
    coordinator, (first, second) = deployment.primary("c"), deployment.replicas("c")
    listener = listen(deployment.proxy, ["PSUBSCRIBE", "__keyspace@*"], ["SUBSCRIBE", a + "news", c + "news"])
    direct, at_proxy = (listen(node, ["SUBSCRIBE", a + "news"]) for node in (deployment.primary("a"), deployment.proxy))
    connection, publisher = deployment.proxy.connect(), coordinator.connect()
    with first.paused(), second.paused():
        send_multi(connection, [["INCR", c], ["PUBLISH", a + "news", "written"], ["INCR", a]])
        wait_until(lambda: count(coordinator, "transaction_commit_records"), "the coordinator has executed")
        publisher.send("PUBLISH", a + "news", "later")
        assert heard(listener, 1) == heard(direct, 1) == heard(at_proxy, 1) == [(a + "news", "later")]
        publisher.send("PUBLISH", c + "news", "later")
        assert heard(listener, 1) == [(c + "news", "later")]
        if dies:
            coordinator.kill()
    if dies:
        wait_until(lambda: deployment.primary("c") is not coordinator, "the coordinator is replaced")
    wait_until_settled(deployment)
    expected = [event(c, "incrby"), (a + "news", "written"), event(a, "incrby")] * deployment.proxy.run("EXISTS", c)
    assert dies or expected
    assert sorted(heard(listener, len(expected))) == sorted(expected)
    deployment.primary("a").run("PUBLISH", a + "news", "end")
    assert heard(listener, 1) == [(a + "news", "end")]


@pytest.mark.parametrize("old", ["a", pytest.param("c", marks=pytest.mark.soak), pytest.param("proxy", marks=pytest.mark.soak)])
def test_beside_the_second_release_all_is_heard_once(sandbox, second_release, old):
    deployment, tags = start(sandbox, old=(old, second_release))
    listener = listen(deployment.proxy, ["PSUBSCRIBE", "__keyspace@*"], ["SUBSCRIBE", *(tag + "news" for tag in tags)])
    connection = deployment.proxy.connect()
    for number in range(20):
        multi(connection, *(words for tag in tags for words in (["INCR", tag], ["PUBLISH", tag + "news", number])))
        expected = [message for tag in tags for message in (event(tag, "incrby"), (tag + "news", str(number)))]
        got = heard(listener, len(expected))
        assert sorted(got) == sorted(expected)
        if old == "a":
            assert [message for message in got if message in expected[2::2]] == expected[2::2], "the events of the other shards"
