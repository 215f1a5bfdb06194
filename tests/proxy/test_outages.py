"""Every way in which the proxy routes a command, against every rule for an unavailable shard (docs/guides/clients.md).

All clients of a table share one outage. The first test that needs it runs it, and the others read what the clients have seen."""
import concurrent.futures
import contextlib
import dataclasses
import itertools
import re
import threading
import time

import pytest
from laws.table import spec_of, specs
from lib import Deployment, wait_until
from lib.resp import ErrorText, encode, read_or_error
from lib.scaling import CLUSTER_MODE
from lib.transactions import key_on

pytestmark = pytest.mark.fixed_slots

TIMEOUT_S, SILENCE_S, SLACK_S = 5, 17, 4  # request-timeout; until a silent server counts as down; for a busy machine
MENDING_S = TIMEOUT_S + 2
SCRIPT = "return(redis.call('INCR',KEYS[1]))"

# `a` and `b` are keys of the unavailable shard. So is `h` with one shard; with three it is on another.
WAYS = {
    "read": "GET {a}",
    "write": "INCR {a}",
    "two-slots": "SUNIONSTORE {b} {a}",
    "script": "EVAL %s 1 {a}" % SCRIPT,
    "across": "SUNIONSTORE {h} {a}",
    "script-across": "EVAL %s 2 {a} {h}" % SCRIPT,
    "publish": "SPUBLISH {a} text",
    "mget": "MGET {h} {a}",
    "mset": "MSET {h} 1 {a} 1",
    "del": "DEL {h} {a}",
    "msetex": "MSETEX 2 {h} 1 {a} 1 EX 600",
    "xread": "XREAD STREAMS {a} 0",
    "multi": "MULTI; INCR {a}; EXEC",
    "multi-across": "MULTI; INCR {h}; INCR {a}; EXEC",
    "watch": "WATCH {a}",
    "blpop": "BLPOP {a} 1",
    "blpop-across": "BLPOP {h} {a} 1",
    "xread-block": "XREAD BLOCK 1000 STREAMS {a} 0",
    "xread-block-across": "XREAD BLOCK 1000 STREAMS {h} {a} $ $",
    "dbsize": "DBSIZE",
    "keys": "KEYS nothing*",
    "randomkey": "RANDOMKEY",
    "scan": "SELECT 1; SCAN 0",
    "flush": "SELECT 2; FLUSHDB",
    "swap": "SWAPDB 3 4",
    "series": "TS.MGET FILTER no=thing",
    "search": "FT._LIST",
    "script-load": "SCRIPT LOAD return(1)",
    "script-exists": "SCRIPT EXISTS " + 40 * "0",
    "functions": "FUNCTION LIST",
    "channels": "PUBSUB CHANNELS",
    "numsub": "PUBSUB NUMSUB news",
    "numsub-in-multi": "MULTI; PUBSUB NUMSUB news; EXEC",
    "wait": "WAIT 0 1",
    "lastsave": "LASTSAVE",
    "subscribe": "SSUBSCRIBE {a}",
    "subscribe-channel": "SUBSCRIBE {a}",
    "subscribe-pattern": "PSUBSCRIBE {a}*",
    "kill": "SCRIPT KILL",
    "echo": "ECHO text",
    "monitor": "MONITOR",
    "refused": "CLUSTER NODES",
}
BLOCKING = {"blpop", "blpop-across", "xread-block", "xread-block-across"}
WRITING = {"write", "script", "script-across", "mset", "msetex", "multi", "multi-across"}  # they create `a`
LOCAL = {"echo", "monitor", "refused"}
NEVER_WAITING = {"lastsave", "kill", "wait"}  # an operator's commands; and no successor can confirm a former primary's writes
SUBSCRIBING = {"subscribe", "subscribe-channel", "subscribe-pattern"}  # they have no error, so their client is closed instead
RULED = [way for way in WAYS if way not in LOCAL | NEVER_WAITING]
TIMED = [way for way in RULED if way not in BLOCKING | SUBSCRIBING]
KEYED = [way for way in TIMED if "{a}" in WAYS[way]]

# A worker of several queues. `h` and `i` are on healthy shards, and each gets a job while `a` is unavailable.
QUEUES = {"blpop": ("RPUSH {} job", "BLPOP {a} {h} {b} {i} 0"),
          "blmpop": ("RPUSH {} job", "BLMPOP 0 3 {a} {h} {i} LEFT COUNT 2"),
          "bzpopmin": ("ZADD {} 1 job", "BZPOPMIN {h} {a} {i} 0"),
          "xread": ("XADD {} 1-1 job 1", "XREAD BLOCK 0 STREAMS {a} {h} $ 0"),
          "xreadgroup": ("XADD {} 1-1 job 1", "XREADGROUP GROUP group worker BLOCK 0 STREAMS {a} {h} > >")}

# What a shared connection has done before the outage.
PASTS = {"producer": ["LPUSH {a} job", "ZADD {a} 1 job", "LRANGE {a} 0 -1", "EVAL return('id') 1 {a}", "EVAL return({{1}}) 1 limit", "LPOP list"],
         "script-producer": ["MULTI", "EVAL redis.call('RPUSH',KEYS[1],'job') 1 {a}", "EXEC"],
         "stranger": ["EVAL return(1) 1 {a}"],  # a worker that has reconnected since it took its job
         "popper": ["LPUSH {a} job", "LPOP {a}"], "script-worker": ["LPUSH {a} job", "EVAL return({{'job'}}) 1 {a}"],
         "reporter": ["LPUSH {a} job", "EVAL redis.call('LREM',KEYS[1],1,'job') 1 {a}"]}
PRODUCERS = "producer", "script-producer"


def commands_of(way, keys=None):
    return [command.split() for command in (WAYS[way].format(**keys) if keys else WAYS[way]).split("; ")]


def test_every_routing_word_has_a_way():
    tested = {spec_of([word.encode() for word in command]).route for way in WAYS for command in commands_of(way)}
    assert {spec.route for spec in specs().values()} - tested == set()


# --- running an outage ---

@dataclasses.dataclass
class Seen:
    """What one client has seen. `ended` is None while it waits for a reply."""
    key: str
    sent: float
    count: int  # of its commands
    ended: float | None = None
    replies: list = dataclasses.field(default_factory=list)
    value: object = None  # of `key`, after the outage

    def errors(self):
        flat = [each for reply in self.replies for each in (reply if isinstance(reply, list) else [reply])]
        return [reply for reply in flat if isinstance(reply, ErrorText)]


class Scene:
    """The shard `b` fails. It takes part in transactions with `c`, which coordinates them."""

    def __init__(self, sandbox, shards, members):
        groups = {name: members if name == "b" else 1 for name in ("abc" if shards == 3 else "b")}
        self.deployment = Deployment(sandbox, groups, use_ctl=True, server_options=(*CLUSTER_MODE, "--appendonly", "yes"))
        self.deployment.start(replicate=False)
        for group in groups:
            self.deployment.set_down_after(MENDING_S * 1000, group)
        if members > 1:
            self.deployment.set_acks(1, "b")
        self.victim, record = self.deployment.primary("b"), self.deployment.record()
        self.deployment.record = lambda: record  # for key_on
        self.tags = {group: [key_on(self.deployment, group, str(n)) for n in range(64)] for group in groups}
        del self.deployment.record
        self.numbers, self.seen, self.connections = itertools.count(), {}, []
        self.mended = None
        time.sleep(1)  # a server proves nothing about requests from around its first start or full sync

    def key(self, prefix, group):
        number, tags = next(self.numbers), self.tags.get(group, self.tags["b"])
        return "%s:%d:{%s}" % (prefix, number, tags[number % len(tags)])

    def connect(self, *commands):
        """They run on a key of a queue."""
        connection = self.deployment.proxy.connect()
        for command in "PING", *commands:
            connection.run(*command.format(a=self.key("rq", "b")).split())
        return connection

    def send(self, kind, way, prefix="page", more=0, connection=None):
        """The caller sends `more` commands behind it."""
        keys = {"a": self.key(prefix, "b"), "b": self.key(prefix, "b"), "h": self.key(prefix, "c")}
        return self.send_commands(kind, way, keys["a"], commands_of(way, keys), more, connection)

    def send_commands(self, kind, way, key, commands, more=0, connection=None):
        connection = connection or self.deployment.proxy.connect()
        connection.socket.settimeout(None)
        connection.convert_error = ErrorText
        connection.socket.sendall(b"".join(map(encode, commands)))
        seen = Seen(key, time.monotonic(), len(commands) + more)
        self.seen.setdefault((kind, way), []).append(seen)
        self.connections.append(connection)
        threading.Thread(target=self.read, args=(connection, seen), daemon=True).start()
        return connection

    @staticmethod
    def read(connection, seen):
        with contextlib.suppress(OSError, ValueError):
            for _ in range(seen.count):
                seen.replies.append(connection.read())
        seen.ended = time.monotonic()

    def send_all(self):
        for way in WAYS:
            self.send("plain", way)

    def prepare_queues(self):
        queues = {way: {name: self.key("queue", group) for name, group in zip("abhi", "bbca", strict=True)} for way in QUEUES}
        for key in queues["xreadgroup"].values():
            self.deployment.proxy.run("XGROUP", "CREATE", key, "group", 0, "MKSTREAM")
        return queues

    def send_workers(self, queues):
        for way, (add, take) in QUEUES.items():
            for name in "ih":
                self.deployment.proxy.run(*add.format(queues[way][name]).split())
            self.send_commands("queues", way, queues[way]["h"], [take.format(**queues[way]).split()])

    def have_ended(self, *kinds):
        return all(seen.ended for (kind, _), clients in self.seen.items() if kind in kinds for seen in clients)

    def finish(self):
        self.deployment.wait_until_healthy()
        with contextlib.suppress(AssertionError):  # the tests say which reply is missing
            wait_until(lambda: self.have_ended("plain", "awaited", "worker", "shared", *PASTS, "reconnected"), "all clients have their replies", timeout_s=15)
        checker = self.deployment.proxy.connect()
        for (_, way), clients in self.seen.items():
            for seen in clients:
                seen.value = checker.run("GET", seen.key) if way in WRITING else None
        for connection in self.connections:
            connection.close()
        return self


def sleep_until(moment):
    time.sleep(max(0, moment - time.monotonic()))


def stay_down(sandbox, shards, is_silent):
    """Clients come at once, and again when the shard has been down for long. These waits on the clock are the rules' own."""
    scene = Scene(sandbox, shards, 1)
    old = {kind: [scene.connect(*past) for _ in 2 * KEYED] for kind, past in PASTS.items()}
    queues = [scene.prepare_queues() for _ in range(2)]
    (scene.victim.pause if is_silent else scene.victim.kill)()
    began = time.monotonic()
    for moment in 0, TIMEOUT_S + 1:
        sleep_until(began + moment)
        scene.send_all()
        if shards == 3 and (moment or not is_silent):  # a try would wait for a silent shard that has got it
            scene.send_workers(queues.pop())
        for way in *KEYED, *SUBSCRIBING:
            scene.send("awaited", way, "rq")
        for way in KEYED:
            scene.send("worker", way, "rq", 1).send("GET", scene.key("rq", "a"))
        shared = [scene.send("shared", way, "page", 1) for way in KEYED]
        shared += [scene.send(kind, way, "rq", 1, old[kind].pop()) for kind in PASTS for way in KEYED]
        if moment and not is_silent:
            queue = scene.key("rq", "b")
            shared += [scene.send_commands("reconnected", "read", queue, [["LPUSH", queue, "job"]], 1)]
        leavers = [scene.send("leaver", way, "rq") for way in WRITING] if moment or not is_silent else []
        time.sleep(0.5)  # a read that followed at once would be part of a pipeline
        for leaver in leavers:
            leaver.close()
        for connection in shared:
            connection.send("GET", scene.key("session", "a"))
    sleep_until(began + (SILENCE_S if is_silent else TIMEOUT_S + 1) + TIMEOUT_S + SLACK_S)
    scene.mended = time.monotonic()
    (scene.victim.resume if is_silent else scene.victim.start)()
    return scene.finish()


def load(sandbox, shards):
    scene = Scene(sandbox, shards, 1)
    scene.deployment.proxy.client().mset({scene.key("filler", "b"): 1 for _ in range(5000)})
    scene.victim.run("BGREWRITEAOF")
    wait_until(lambda: scene.victim.info("persistence")["aof_rewrites"] and not scene.victim.info("persistence")["aof_rewrite_in_progress"],
               "the keys are in the base file")
    scene.victim.kill()
    scene.victim.options += ["--key-load-delay", 10000]
    scene.send_all()
    scene.victim.start_listening()
    time.sleep(1)
    scene.send_all()
    time.sleep(MENDING_S)
    assert scene.victim.info("persistence")["loading"]
    scene.victim.run("CONFIG", "SET", "key-load-delay", 0)
    return scene.finish()


def fail_over(sandbox, shards, is_silent):
    """The sentinels take longer than request-timeout."""
    scene = Scene(sandbox, shards, 2)
    (scene.victim.pause if is_silent else scene.victim.kill)()
    while scene.deployment.primary("b") is scene.victim:
        scene.send_all()
        time.sleep(MENDING_S / 3)
    (scene.victim.resume if is_silent else scene.victim.start)()
    return scene.finish()


def hand_over(sandbox, shards):
    scene = Scene(sandbox, shards, 2)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for _ in range(3):
            handover = pool.submit(scene.deployment.hand_over, "b")
            for _ in range(5):
                scene.send_all()
            handover.result()
    return scene.finish()


OUTAGES = {"crash": lambda *where: stay_down(*where, False), "silence": lambda *where: stay_down(*where, True), "load": load,
           "crash-with-replica": lambda *where: fail_over(*where, False), "silence-with-replica": lambda *where: fail_over(*where, True),
           "handover": hand_over}
LASTING, MENDED = list(OUTAGES)[:2], list(OUTAGES)[2:]
scenes = {}


@pytest.fixture(name="scene")
def scene_fixture(request, outage, shards):
    if (outage, shards) not in scenes:
        scenes[outage, shards] = None
        scenes[outage, shards] = OUTAGES[outage](request.getfixturevalue("sandbox"), shards)
    assert scenes[outage, shards], "the outage has failed in an earlier test"
    return scenes[outage, shards]


def table(outages, ways, counts=(1, 3)):
    return pytest.mark.parametrize("outage, shards, way", list(itertools.product(outages, counts, sorted(ways))))


# --- the rules ---

def assert_served(clients, way):
    for seen in clients:
        assert len(seen.replies) == seen.count and not seen.errors(), seen
        assert seen.value == (b"1" if way in WRITING else None), seen


def assert_failed(seen):
    assert len(seen.replies) == seen.count and seen.errors(), seen
    assert all(error.startswith("CLUSTERDOWN") or "did not reply" in error for error in seen.errors()), seen


@table(MENDED, RULED)
def test_a_request_waits_for_a_failover_or_restart(scene, way):
    assert_served(scene.seen["plain", way], way)


@table(LASTING, BLOCKING)
def test_a_blocking_command_ends_at_its_own_timeout(scene, outage, way):
    """A silent server may have got the first one, and only it knows the outcome."""
    for seen in scene.seen["plain", way]:
        assert seen.replies == [None], seen
    for seen in scene.seen["plain", way][outage == "silence":]:
        assert seen.ended - seen.sent < 1 + SLACK_S, seen


@table(LASTING, QUEUES, [3])
def test_a_worker_is_served_from_its_first_queue_on_a_healthy_shard(scene, way):
    for seen in scene.seen["queues", way]:
        assert seen.ended and seen.ended < scene.mended and seen.key in str(seen.replies) and "job" in str(seen.replies), seen


@table(LASTING, TIMED)
def test_any_other_request_fails_in_time(scene, outage, shards, way):
    """A silent server may be working, so requests wait for it."""
    if way == "functions" and shards == 3:  # any shard can answer it
        assert_served(scene.seen["plain", way], way)
        return
    is_awaited = outage == "silence"
    for seen in scene.seen["plain", way]:
        assert_failed(seen)
        assert TIMEOUT_S - 1 < seen.ended - seen.sent < TIMEOUT_S + SLACK_S + SILENCE_S * is_awaited, seen
        assert seen.ended < scene.mended, seen


@table(LASTING, KEYED)
def test_a_request_for_an_awaited_key_has_no_limit(scene, shards, way):
    """Also in a worker's pipeline, and on a connection that a worker may share with its program."""
    assert_served(scene.seen["awaited", way] + scene.seen["worker", way], way)
    for kind in {*PASTS, "reconnected"} - set(PRODUCERS if shards > 1 and way != "publish" else ()):
        assert_served([dataclasses.replace(seen, replies=seen.replies[:-1], count=seen.count - 1) for seen in scene.seen.get((kind, way), [])], way)


@table(LASTING, set(KEYED) - {"publish"}, [3])
def test_an_added_job_holds_up_no_healthy_shard(scene, way):
    for seen in itertools.chain(*(scene.seen[kind, way] for kind in PRODUCERS)):
        assert_failed(seen)
        assert seen.replies[-1] is None and seen.ended < scene.mended, seen


@table(LASTING, KEYED, [3])
def test_a_request_holds_up_no_healthy_shard(scene, outage, way):
    for seen in scene.seen["shared", way]:
        assert_failed(seen)
        assert seen.replies[-1] is None and seen.ended < scene.mended, seen
    late = scene.seen["shared", way][-1]
    assert outage == "silence" or late.ended - late.sent < TIMEOUT_S - 1, late


@table(LASTING, WRITING)
def test_the_request_of_a_client_that_has_left_is_dropped(scene, way):
    assert not [seen for seen in scene.seen["leaver", way] if seen.value]


@table(["crash"], NEVER_WAITING)
def test_some_commands_never_wait(scene, way):
    for seen in scene.seen["plain", way]:
        assert seen.errors() and seen.ended - seen.sent < SLACK_S, seen


@table(LASTING, SUBSCRIBING)
def test_a_subscription_to_an_awaited_channel_has_no_limit(scene, way):
    assert_served(scene.seen["awaited", way], way)


@table(["crash"], SUBSCRIBING)
def test_a_client_that_cannot_subscribe_is_closed(scene, shards, way):
    if shards == 3 and way != "subscribe":  # another shard orders the messages
        assert_served(scene.seen["plain", way], way)
        return
    for seen in scene.seen["plain", way]:
        assert not seen.replies and seen.ended < scene.mended, seen


@table(LASTING, LOCAL)
def test_the_proxy_answers_its_own_commands(scene, way):
    for seen in scene.seen["plain", way]:
        assert seen.ended - seen.sent < SLACK_S and bool(seen.errors()) == (way == "refused"), seen


@pytest.mark.parametrize("behind", ["GET {rq:a}b", "MULTI; GET {rq:a}b; EXEC"])
@pytest.mark.parametrize("shards", [1, 3])
def test_a_pipeline_that_waits_without_a_limit_holds_up_no_other_client(sandbox, shards, behind):
    """The write is in doubt, so the read behind it is the first request to wait for the shard."""
    deployment = Deployment(sandbox, dict.fromkeys("abc"[:shards], 1), use_ctl=True, server_options=CLUSTER_MODE, tolerant=True)
    deployment.proxy.options = ["--threads", 1]
    deployment.start(replicate=False)
    worker, other = deployment.proxy.connect(), deployment.proxy.connect()
    worker.run("SET", "{rq:a}b", 1)
    victim = next(server for server in deployment.servers if server.run("KEYS", "{rq:a}b"))
    victim.pause()
    worker.socket.sendall(b"".join(encode(command.split()) for command in ["INCR rq:a", *behind.split("; ")]))
    wait_until(lambda: b"cmd=set" not in other.run("CLIENT", "LIST"), "the proxy has read the pipeline")
    victim.kill()
    wait_until(lambda: b"inquiry" in other.run("CLIENT", "LIST"), "the write is in doubt")
    other.socket.settimeout(TIMEOUT_S + SLACK_S)
    other.send("GET", "{rq:a}page")
    assert read_or_error(other).startswith("CLUSTERDOWN")


def start_without_health_checks(sandbox, threads):
    deployment = Deployment(sandbox, dict.fromkeys("ab", 1), use_ctl=True, server_options=CLUSTER_MODE)
    deployment.proxy.options = ["--threads", threads, "--health-check-interval", 0]
    return deployment.start(replicate=False)


def wait_until_noticed(deployment, group):
    wait_until(lambda: re.search("Shard '%s' .* is down" % group, deployment.proxy.log()), "the proxy notices the outage")


def test_the_proxy_learns_of_an_outage_from_a_coordinator(sandbox):
    deployment = start_without_health_checks(sandbox, 1)
    lost, healthy = (key_on(deployment, group) for group in "ab")
    client = deployment.proxy.connect()
    client.run("SUNIONSTORE", healthy, healthy, lost)
    deployment.primary("a").kill()
    client.send("SUNIONSTORE", healthy, healthy, lost)
    wait_until_noticed(deployment, "a")


def test_workers_are_served_on_threads_that_have_not_noticed_the_loss(sandbox):
    """Only the first thread meets the outage, because it checks the keys for all workers."""
    deployment = start_without_health_checks(sandbox, 4)
    lost, healthy = (key_on(deployment, group) for group in "ab")
    workers = {"{%s}%d" % (healthy, n): deployment.proxy.connect() for n in range(16)}
    for queue, worker in workers.items():
        worker.send("BLPOP", lost, queue, 0)
    wait_until(lambda: deployment.proxy.info("clients")["blocked_clients"] == len(workers), "all workers are blocked")
    deployment.primary("a").kill()
    wait_until_noticed(deployment, "a")
    for queue in workers:
        deployment.proxy.run("RPUSH", queue, "job")
    wait_until(lambda: deployment.primary("b").run("EXISTS", *workers) < len(workers), "the first worker is served")
    began = time.monotonic()
    for queue, worker in workers.items():
        assert worker.read() == [queue.encode(), b"job"]
    assert time.monotonic() - began < TIMEOUT_S - 1, "some workers have waited for the lost shard a second time"


def test_no_member_of_a_batch_runs_after_its_client_was_dropped(sandbox):
    """The write of one healthy shard joins the batch of the request across shards that precedes it."""
    deployment = Deployment(sandbox, dict.fromkeys("ab", 1), use_ctl=True, server_options=CLUSTER_MODE, tolerant=True)
    deployment.start(replicate=False)
    lost, healthy = (key_on(deployment, group) for group in "ab")
    leaver, other = deployment.proxy.connect(), deployment.proxy.connect()
    leaver.run("MGET", lost, healthy)  # a thread batches only for servers that it has met
    leaver.run("CLIENT", "SETNAME", "leaver")
    deployment.primary("a").kill()
    leaver.socket.sendall(encode(["LMOVE", lost, healthy, "LEFT", "LEFT"]) + encode(["INCR", healthy]))
    wait_until(lambda: b"setname" not in other.run("CLIENT", "LIST"), "the proxy has read the pipeline")
    leaver.close()
    wait_until(lambda: b"name=leaver" not in other.run("CLIENT", "LIST"), "the client is dropped")
    assert other.run("GET", healthy) is None
