"""Each subscriber gets each message once, in the order in which its client sent them: for every source of a message, kind of
subscriber and event. The shard "one" has the slots that order all messages here."""
import hashlib
import itertools
import time

import pytest
from lib import Deployment, wait_until
from lib.late_moves import LATE, add_ballast, late
from lib.moves import start_move, wait_for_move, wait_for_plan
from lib.proxy_clients import SLOTS, key, pipeline, running
from lib.repair import wait_until_caught_up
from lib.scaling import CLUSTER_MODE, new_shard

STAYING = ["{b}", "{a}"]  # on "one" and on "two"
TAGS = [*STAYING, key("")]
BODY = "redis.call('INCR', KEYS[1]) redis.call('%s', ARGV[1], ARGV[2])"
LIBRARY = "#!lua name=messages\n" + "".join(
    "redis.register_function('to_%s', function(KEYS, ARGV) %s end) " % (verb, BODY % verb) for verb in ("PUBLISH", "SPUBLISH"))


def digest(text):
    return hashlib.sha1(text.encode()).hexdigest()


# Each gives the commands that publish one message. `k` is a key on one shard after the other.
SOURCES = {
    "command": lambda k, verb, *message: [(verb, *message)],
    "multi": lambda k, verb, *message: [("MULTI",), ("INCR", k), (verb, *message), ("EXEC",)],
    "script": lambda k, verb, *message: [("EVAL", BODY % verb, 1, k, *message)],
    "digest": lambda k, verb, *message: [("EVALSHA", digest(BODY % verb), 1, k, *message)],
    "function": lambda k, verb, *message: [("FCALL", "to_" + verb, 1, k, *message)],
    "multi-across": lambda k, verb, *message: [("MULTI",), *(("INCR", tag + k) for tag in STAYING), (verb, *message), ("EXEC",)],
    "script-across": lambda k, verb, *message: [("EVAL", BODY % verb, 2, *(tag + k for tag in STAYING), *message)],
}
# Whole pipelines of one source, and all sources in turn.
MIXTURES = {**{name: [source] for name, source in SOURCES.items() if "across" not in name}, "all": list(SOURCES.values())}
SUBSCRIBERS = {"PUBLISH": ["SUBSCRIBE", "PSUBSCRIBE"], "SPUBLISH": ["SSUBSCRIBE"]}


class Stream:
    """One client's numbered messages, and their subscribers. Sharded channels have an order only within a slot."""

    def __init__(self, name, verb, sources, publisher, proxies):
        self.name, self.verb, self.sources, self.connection = "%s:%s" % (verb, name), verb, sources, publisher.connect()
        self.channels = ["%s:%s:%d" % (TAGS[i % 3] if verb == "PUBLISH" else key(""), self.name, i) for i in range(4)]
        self.sent = self.heard = 0
        self.listeners = {(proxy.name, kind): proxy.connect() for proxy in proxies for kind in SUBSCRIBERS[verb]}
        for (_, kind), listener in self.listeners.items():
            for channel in ["*:%s:*" % self.name] if kind == "PSUBSCRIBE" else self.channels:
                listener.run(kind, channel)

    def rounds(self):
        for first in itertools.count(0, 8):
            pipeline(self.connection, [words for n in range(first, first + 8) for words in self.sources[n % len(self.sources)](
                TAGS[n % 3] + self.name, self.verb, self.channels[n % 4], n)])
            self.sent = first + 8
            time.sleep(0.01)  # leaves processor time for the servers
            yield

    def check(self, event):
        expected = range(self.heard, self.sent)
        for subscriber, listener in self.listeners.items():
            for n in expected:
                assert int(listener.read()[-1]) == n, (self.name, subscriber, event)
        self.heard = expected.stop

    def check_in_any_order(self):
        sent = self.sent
        for subscriber, listener in self.listeners.items():
            missing = set(range(self.heard, sent))
            while missing:
                number = int(listener.read()[-1])
                assert number in missing or number >= sent, (self.name, subscriber)
                missing.discard(number)
        self.heard = sent


def start(sandbox, groups, options=CLUSTER_MODE, **settings):
    deployment = Deployment(sandbox, groups, sentinels=1, use_ctl=True, tolerant=True, server_options=options, **settings)
    deployment.start(replicate=False)
    deployment.proxy.run("FUNCTION", "LOAD", LIBRARY)
    for verb in SUBSCRIBERS:
        deployment.proxy.run("SCRIPT", "LOAD", BODY % verb)
    return deployment


def add_proxy(deployment, *options, program=None):
    proxy = deployment.sandbox.proxy("--threads", 1, "--request-timeout", 60000, *options, start=False)
    proxy.program = program or proxy.program
    deployment.start_proxy(proxy)
    return proxy


# --- events. `far` is a proxy that has only subscribers, and `traffic` waits for more messages of each source. ---

def move(deployment, target):
    start_move(deployment, target, SLOTS)
    wait_for_plan(deployment)


def late_shard(deployment, far, traffic):
    for group in deployment.groups:
        with deployment.primary(group).paused():
            time.sleep(0.25)
        traffic()


def short_moves(deployment, far, traffic):
    for target in ("two", "one") * 2:
        move(deployment, target)


def move_while_a_proxy_stalls(deployment, far, traffic):
    for source, target in (("one", "two"), ("two", "one")):
        with far.paused():
            start_move(deployment, target, SLOTS)
            wait_for_move(deployment.primary(source), phase="copying")
            time.sleep(0.6)
        wait_for_plan(deployment)


def move_that_one_process_learns_last(deployment, far, traffic):
    add_ballast(deployment)
    for which, groups in zip(LATE, itertools.cycle([("one", "two"), ("two", "one")])):
        with late(deployment, which, *groups, in_freeze=far.pause):
            pass
        traffic()
        far.resume()


def handovers(deployment, far, traffic):
    for group in deployment.groups:
        deployment.hand_over(group)


def two_handovers_while_a_proxy_stalls(deployment, far, traffic):
    with far.paused():
        for _ in range(2):
            deployment.hand_over("one")
            traffic()


def restart_of_the_primary(deployment, far, traffic):
    for _ in range(2):
        old = deployment.primary("one")
        old.stop()
        old.start()
        deployment.wait_until_healthy()


def replacement_of_the_shard(deployment, far, traffic):
    deployment.order("add-shard", new_shard(deployment, "three"))
    deployment.order("remove-shard", "one")


FAILOVERS = [handovers, two_handovers_while_a_proxy_stalls, restart_of_the_primary]
# Groups, options of the servers, and events.
DEPLOYMENTS = {
    "moves": ({"one": 1, "two": 1}, CLUSTER_MODE, [late_shard, short_moves, move_while_a_proxy_stalls, replacement_of_the_shard]),
    "late-moves": ({"one": 1, "two": 1}, CLUSTER_MODE, [move_that_one_process_learns_last]),
    "failovers": ({"one": 2, "two": 2}, CLUSTER_MODE, FAILOVERS),
    "no-cluster-mode": ({"one": 2}, (), FAILOVERS),
}


@pytest.mark.fixed_slots
@pytest.mark.parametrize("groups, options, events", DEPLOYMENTS.values(), ids=list(DEPLOYMENTS))
def test_messages_arrive_once_and_in_order(sandbox, groups, options, events):
    deployment = start(sandbox, groups, options)
    far = add_proxy(deployment)
    streams = [Stream(name, verb, sources, deployment.proxy, [deployment.proxy, far]) for name, sources in MIXTURES.items()
               for verb in SUBSCRIBERS]
    with running({stream.name: stream.rounds() for stream in streams}) as traffic:
        for event in events:
            event(deployment, far, traffic)
            traffic()
            for stream in streams:
                stream.check(event.__name__)


@pytest.mark.parametrize("old_server", [None, "one", "two"])
def test_all_kinds_of_proxies_hear_each_other(sandbox, released, old_server):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, sentinels=1, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    if old_server:
        deployment.groups[old_server][0].program = released / "torc-server"
    deployment.start(replicate=False)
    proxies = [deployment.proxy, add_proxy(deployment, program=released / "torc-proxy"), add_proxy(deployment, "--spread-publish", "yes")]
    sources = [SOURCES[name] for name in ("command", "multi", "script", "multi-across", "script-across")]
    for publisher, verb in itertools.product(proxies, SUBSCRIBERS):
        stream = Stream(publisher.name, verb, sources[:2] if old_server and verb == "SPUBLISH" else sources, publisher, proxies)
        for _ in itertools.islice(stream.rounds(), 8):
            stream.check_in_any_order()
    listener = deployment.proxy.connect()
    for tag in STAYING:
        listener.send("SUBSCRIBE", tag)
        next(reply for reply in iter(listener.read, None) if reply[0] == b"subscribe")
        assert deployment.proxy.connect().run("PUBSUB", "NUMSUB", tag)[1] == 1
        assert [proxy.run("PUBLISH", tag, "counted") for proxy in proxies[:2]] == [1, 1]
    if old_server is None:
        streams = [Stream("moved-" + proxy.name, "PUBLISH", sources, proxy, proxies[:1]) for proxy in proxies]
        with running({stream.name: stream.rounds() for stream in streams}):
            short_moves(deployment, None, None)
        for stream in streams:
            stream.check_in_any_order()


@pytest.mark.parametrize("how", ["sharded", "spread-publish", "home"])
def test_a_channel_can_do_without_the_common_shard(sandbox, how):
    deployment = start(sandbox, {"one": 1, "two": 1}, [*CLUSTER_MODE, "--site", "eu"], sentinel_options=["--site", "eu"],
                       proxy_options=["--spread-publish", "yes"] * (how == "spread-publish"))
    channel, prefix = "eu:news" if how == "home" else STAYING[1], "S" * (how == "sharded")
    if how == "home":
        deployment.order("home", "two", "eu")
        deployment.order("home", "--pin", "eu:*", "eu")
    proxy = add_proxy(deployment) if how == "home" else deployment.proxy
    listener, publisher = proxy.connect(), proxy.connect()
    with deployment.primary("one").paused():
        listener.run(prefix + "SUBSCRIBE", channel)
        for name in ("command", "multi", "script"):
            pipeline(publisher, SOURCES[name](STAYING[1], prefix + "PUBLISH", channel, name))
            assert listener.read()[-1] == name.encode()


def test_a_pipelined_message_follows_the_write_that_it_announces(sandbox):
    deployment = start(sandbox, {"one": 1, "two": 1}, proxy_options=["--threads", 1])
    listener, writer, other = (deployment.proxy.connect() for _ in range(3))
    listener.run("SUBSCRIBE", "news")
    with deployment.primary("two").paused():
        writer.send("SET", STAYING[1], 1)
        writer.send("PUBLISH", "news", "written")
        pipeline(other, [("PING",)])
        other.run("PUBLISH", "news", "unrelated")
    assert [listener.read()[-1] for _ in range(2)] == [b"unrelated", b"written"]


def test_other_shards_go_on_while_the_common_one_stalls(sandbox):
    """The script's reply waits only for a while, and its message still arrives."""
    deployment = start(sandbox, {"one": 1, "two": 1}, proxy_options=["--threads", 1])
    listener, publisher, other = (deployment.proxy.connect() for _ in range(3))
    listener.run("SUBSCRIBE", "news")
    script = ("EVAL", BODY % "PUBLISH", 1, STAYING[1], "news")
    publisher.run(*script, 1)
    with deployment.primary("one").paused():
        publisher.send(*script, 2)
        wait_until(lambda: other.run("GET", STAYING[1]) == b"2", "the script has run")
        publisher.read()
        publisher.run(*script, 3)
    assert [listener.read()[-1] for _ in range(3)] == [b"1", b"2", b"3"]


def test_subscriptions_reach_a_replica_that_loads_its_files(sandbox):
    """Such a replica has no slot map yet. The subscriber's proxy stalls through the handover, so it cannot subscribe again."""
    deployment = start(sandbox, {"one": 2})
    far = add_proxy(deployment)
    listener = far.connect()
    for kind in ("SUBSCRIBE", "SSUBSCRIBE"):
        listener.run(kind, "news")
    replica = deployment.replicas("one")[0]
    deployment.proxy.client().mset({key(str(n)): n for n in range(10000)})
    wait_until_caught_up(deployment.primary("one"), replica)
    replica.run("SAVE")
    replica.stop()
    replica.options += ["--key-load-delay", 10000]
    replica.start_listening()
    wait_until(lambda: replica.run("PUBSUB", "SHARDNUMSUB", "news")[1], "the proxy has subscribed at the replica")
    assert replica.info("persistence")["loading"]
    replica.run("CONFIG", "SET", "key-load-delay", 0)
    deployment.wait_until_healthy()
    with far.paused():
        deployment.hand_over("one")
        for verb in ("SPUBLISH", "PUBLISH"):
            deployment.proxy.run(verb, "news", verb)
    assert listener.read()[-1] == b"SPUBLISH" and listener.read()[-1] == b"PUBLISH"


def test_a_proxy_without_sentinels_follows_a_move(sandbox):
    deployment = start(sandbox, {"one": 1, "two": 1})
    far = add_proxy(deployment)
    with far.paused():
        move(deployment, "two")
        deployment.sentinels[0].kill()
    early, listener, owner = far.connect(), far.connect(), deployment.groups["two"][0]
    before = owner.info("commandstats").get("cmdstat_subscribe")
    early.send("SUBSCRIBE", STAYING[0])  # it is disconnected if the former owner has confirmed it
    wait_until(lambda: owner.info("commandstats").get("cmdstat_subscribe") != before, "the proxy has subscribed at the new owner")
    listener.run("SUBSCRIBE", STAYING[0])
    owner.run("PUBLISH", STAYING[0], "heard")
    assert listener.read()[-1] == b"heard"


@pytest.mark.parametrize("options", [CLUSTER_MODE, ()], ids=["cluster-mode", "no-cluster-mode"])
def test_a_proxy_that_never_reached_the_common_shard_runs_transactions(sandbox, options):
    deployment = start(sandbox, {"one": 1, "two": 1}, options)
    deployment.primary("one").kill()
    client, tag = add_proxy(deployment).connect(), STAYING[1]
    assert pipeline(client, SOURCES["multi"](tag, "PUBLISH", tag, "counted"))[-1] == [1, 0]
    assert options or client.run("PUBLISH", tag, "plain") == 0


def test_a_relayed_message_waits_for_the_disk(sandbox):
    deployment = start(sandbox, {"one": 1, "two": 1}, [*CLUSTER_MODE, "--appendonly", "yes", "--appendfsync", "always"])
    listener, publisher, server = deployment.proxy.connect(), deployment.proxy.connect(), deployment.primary("two")
    listener.run("SUBSCRIBE", STAYING[1])
    server.run("DEBUG", "AOF-FLUSH-SLEEP", 1000000)
    began = time.monotonic()
    publisher.send("EVAL", BODY % "PUBLISH", 1, STAYING[1], STAYING[1], "written")
    assert listener.read()[-1] == b"written" and time.monotonic() - began >= 1


def test_messages_arrive_once_at_a_proxy_with_few_rights(sandbox):
    """Its feeds are not ordered, so it gets a copy from each of the two shards at which it subscribes."""
    deployment = start(sandbox, {"one": 1, "two": 1}, [*CLUSTER_MODE, "--user", *"few on >pw ~* &* +@all -client|capa -cluster|info".split()])
    proxy = add_proxy(deployment, "--server-user", "few", "--server-password", "pw")
    stream = Stream("few", "PUBLISH", [SOURCES["command"]], proxy, [proxy])
    for _ in itertools.islice(stream.rounds(), 3):
        stream.check("none")
