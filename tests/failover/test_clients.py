"""With the proxy's defaults, clients see in a crash or behind a slow script what one Redis would show them, or less."""
import os
import time

import pytest
from lib import wait_until
from lib.resp import read_or_error as outcome
from lib.resp import replies
from lib.scaling import start_cluster
from lib.transactions import block, key_on, multi

pytestmark = pytest.mark.fixed_slots



def start(sandbox, members, appendonly=False):
    deployment = start_cluster(sandbox, "ab", members)
    for server in deployment.servers if appendonly else ():
        server.options += ["--appendonly", "yes"]
        server.run("CONFIG", "SET", "appendonly", "yes")
        wait_until(lambda s=server: not any(s.info("persistence")[f] for f in ("aof_rewrite_in_progress", "aof_rewrite_scheduled")),
                   "the append-only file is in use")
    deployment.proxy.run("CONFIG", "SET", "request-timeout", 0)
    return deployment


def begin(node, commands):
    """Runs the commands, which are separated by semicolons, on a new connection. The last reply is left to be read."""
    connection = node.connect()
    *earlier, last = (command.split() for command in commands.split(";"))
    replies(connection, earlier)
    connection.send(*last)
    return connection


def wait_until_dispatched(proxy, last_commands):
    wait_until(lambda: {client["cmd"] for client in proxy.client().client_list()} >= set(last_commands.split()), "the proxy has them")


def take_down(primary, proxy):
    """A killed server's sockets stay open for a moment, and a request that is sent there may have run."""
    primary.kill()
    wait_until(lambda: primary.address + " is down: Connection refused" in proxy.log_tail(20), "the proxy has noticed")


def test_a_crash(sandbox):
    """The sentinels are stopped until all requests have met the failure."""
    deployment = start(sandbox, 2)
    proxy, primary = deployment.proxy, deployment.primary("b")
    tag, other = "{%s}" % key_on(deployment, "b"), key_on(deployment, "a")

    def send_all(table):
        return [(text, begin(proxy, text.replace("@", tag)), expected) for text, expected in table]

    def name(key):
        return (tag + key).encode()

    entries = [[name("stream"), [[b"1-0", [b"f", b"v"]]]]]
    assert replies(proxy.connect(), [("SET", tag + "k", "v"), ("WAIT", 1, 0)]) == [b"OK", 1]
    cases = send_all([("BRPOP @idle 0", [name("idle"), b"job"]), ("XREAD BLOCK 0 STREAMS @stream 0", entries)])
    cases += send_all([("XREAD BLOCK 0 STREAMS @stream $", entries)])
    cases.append(("across shards", block(proxy, "BRPOP", other, tag + "across", 0), [name("across"), b"job"]))
    wait_until(lambda: primary.info("clients")["blocked_clients"] >= 3, "the clients are blocked")
    producer, watcher = proxy.connect(), proxy.connect()
    watcher.run("WATCH", tag + "k")

    for node in (*deployment.sentinels, primary):
        node.pause()
    cases += send_all([("HSET @h f v", 1), ("EVAL return(1) 1 @k", 1), ("SPUBLISH @channel message", 0), ("INCR @n", 1)])
    cases += send_all([("STRLEN @k", 1), ("MGET @k " + other, [b"v", None]), ("MULTI; GET @k; EXEC", [b"v"]), ("WATCH @k", b"OK"),
                       ("SUNION @none " + other, [])])
    wait_until_dispatched(proxy, "hset incr strlen mget exec sunion eval spublish")
    primary.kill()
    cases += send_all([("BLPOP @late 0", [name("late"), b"job"]), ("WATCH @k " + other, b"OK")])
    wait_until_dispatched(proxy, "blpop")
    proxy.run("CONFIG", "SET", "request-timeout", 60000)  # the failover may take long on a busy machine
    for sentinel in deployment.sentinels:
        sentinel.resume()

    deployment.wait_for_failover(primary)
    replies(producer, [("XADD", tag + "stream", "1-0", "f", "v"), *(("RPUSH", tag + key, "job") for key in ("idle", "across", "late"))])
    assert [(text, outcome(connection)) for text, connection, _ in cases] == [(text, expected) for text, _, expected in cases]
    assert multi(watcher, ["DEL", tag + "k"]) is None  # the crash may have lost a write


def test_blocking_commands_end_at_their_own_timeouts(sandbox):
    """Some were blocked at the crash. Those without a timeout go on after the restart."""
    deployment = start(sandbox, 1, appendonly=True)
    proxy, primary, tag = deployment.proxy, deployment.primary("b"), "{%s}" % key_on(deployment, "b")

    def send_all(*texts):
        return [begin(proxy, text.replace("@", tag)) for text in texts]

    lasting = send_all("BRPOP @jobs 0", "BLMOVE @tasks @taken LEFT LEFT 0",
                       "XGROUP CREATE @s g $ MKSTREAM; XREADGROUP GROUP g c BLOCK 0 STREAMS @s >")
    wait_until(lambda: primary.info("clients")["blocked_clients"] == len(lasting), "the clients are blocked")
    brief = send_all("BLPOP @none 3", "XREAD BLOCK 3000 STREAMS @none $")
    wait_until(lambda: primary.info("commandstats").get("cmdstat_xread") or primary.info("clients")["blocked_clients"] == 5, "all wait")
    take_down(primary, proxy)
    brief += send_all("BLPOP @none 0.2", "BLMOVE @none @taken LEFT LEFT 0.2", "BZPOPMIN @none 6")
    assert [outcome(client) for client in brief] == [None] * len(brief)
    primary.start_listening()
    replies(proxy.connect(), [("RPUSH", tag + "jobs", "job"), ("RPUSH", tag + "tasks", "task"), ("XADD", tag + "s", "1-0", "f", "v")])
    assert [outcome(client) for client in lasting] == [[(tag + "jobs").encode(), b"job"], b"task",
                                                       [[(tag + "s").encode(), [[b"1-0", [b"f", b"v"]]]]]]


def test_a_request_for_a_shard_that_stays_down_fails_alone(sandbox):
    """The signals behind it run, and its key's other requests do not wait for five seconds each."""
    deployment = start(sandbox, 1)
    down, healthy = key_on(deployment, "b"), key_on(deployment, "a")
    take_down(deployment.primary("b"), deployment.proxy)
    began = time.monotonic()
    answers = replies(deployment.proxy.connect(), [("EVAL", "return 1", 1, down), ("INCR", healthy), ("SET", down, 1),
                                                   ("PUBLISH", "channel", "news"), ("DEL", healthy), *[("GET", down)] * 20])
    assert [str(answer).split()[0] for answer in answers] == ["CLUSTERDOWN", "1", "CLUSTERDOWN", "0", "1"] + ["CLUSTERDOWN"] * 20
    assert 4.9 < time.monotonic() - began < 30


@pytest.mark.parametrize("down, healthy", ["ab", "ba"])
def test_requests_for_listed_keys_outlast_a_long_outage(sandbox, down, healthy):
    """Shard b coordinates. Other requests fail twice meanwhile, on the same slot. The server then loads slowly."""
    deployment = start(sandbox, 1)
    proxy, primary = deployment.proxy, deployment.primary(down)
    tags = {ord(sign): "{%s}" % key_on(deployment, group) for sign, group in (("@", down), ("#", healthy))}

    def send_all(texts):
        return [begin(proxy, text.translate(tags)) for text in texts]

    waiting = {"INCR rq:@n": 1, "MGET rq:@none #none": [None, None], "SET shop:@unacked_mutex 1 NX": b"OK",
               "EVAL return(1) 1 bull:@k": 1, "MULTI; ZADD @unacked_index 1 a; HSET @unacked a job; EXEC": [1, 1],
               **{"MULTI; ZADD #unacked_index 1 %s; HSET @unacked %s job; EXEC" % (job, job): [1, 1] for job in "bcd"}}
    ordinary = ["INCR @n", "MULTI; ZADD @board 1 a; HSET @players a 1; EXEC", "SET @note rq:job"]
    proxy.client().mset({("@%d" % i).translate(tags): os.urandom(2000) for i in range(20)})
    primary.run("SAVE")
    take_down(primary, proxy)
    leaver, *workers = send_all(["CLIENT SETNAME leaver; INCR rq:@left", *waiting])
    pipeline = proxy.connect()
    for n in range(50):
        pipeline.send("RPUSH", "rq:@list".translate(tags), n)
    for _ in range(2):
        assert [outcome(client).split()[0] for client in send_all(ordinary)] == ["CLUSTERDOWN"] * len(ordinary)
        leaver.close()
    wait_until(lambda: "leaver" not in [client["name"] for client in proxy.client().client_list()], "its wait has ended")
    primary.options += ["--key-load-delay", "350000", "--loading-process-events-interval-bytes", "1024"]
    primary.start_listening()
    assert proxy.connect().run("INCR", "@n".translate(tags)) == 1  # the load takes seven seconds
    assert dict(zip(waiting, map(outcome, workers))) == waiting
    assert [pipeline.read() for _ in range(50)] == list(range(1, 51))
    assert proxy.run("EXISTS", "rq:@left".translate(tags)) == 0


def test_the_error_of_a_script_is_no_failure(sandbox):
    deployment = start(sandbox, 1)
    for keys in [], [key_on(deployment, "a")], [key_on(deployment, group) for group in "ab"]:
        script = ("EVAL", "return {err = 'CLUSTERDOWN of the script'}", len(keys), *keys)
        assert replies(deployment.proxy.connect(), [script] * 3) == ["CLUSTERDOWN of the script"] * 3


def test_the_first_login_waits_for_slow_servers(sandbox):
    server = sandbox.server()
    server.run("ACL", "SETUSER", "app", "on", ">secret", "+@all")
    proxy = sandbox.proxy("--shard", "a", server.address, "0-16383")
    connection = proxy.connect()
    server.run("CLIENT", "PAUSE", 1500)
    assert connection.run("AUTH", "app", "secret") == b"OK"


def test_a_slow_script(sandbox):
    """It is silent for five seconds, and then runs until it is killed."""
    deployment = start(sandbox, 1)
    proxy, key, other = deployment.proxy, key_on(deployment, "b"), key_on(deployment, "a")
    caller, bystanders = proxy.connect(), [proxy.connect() for _ in range(6)]
    caller.send("EVAL", "while true do end", 1, key)
    for bystander in bystanders:
        wait_until(lambda b=bystander: "BUSY" in (replies(b, [("GET", key)])[0] or ""), "a read is refused")
    for bystander in bystanders:
        for words in ("SET", key, 1), ("BLPOP", key, 0), ("MGET", key, other):
            assert replies(bystander, [words])[0].startswith("BUSY"), words
        assert bystander.run("GET", other) is None
    assert bystanders[0].run("SCRIPT", "KILL") == b"OK"
    assert "killed by user" in outcome(caller)
    assert multi(caller, ["INCR", key]) == [1]
    assert proxy.info("stats")["proxy_timeouts"] == 0
