"""With the proxy's defaults, clients see in a crash or behind a slow script what one Redis would show them, or less."""
import os

import pytest
from lib import wait_until
from lib.resp import read_or_error, replies
from lib.scaling import start_cluster
from lib.transactions import block, key_on, multi

pytestmark = pytest.mark.fixed_slots

CLOSED = "the connection is closed"


def start(sandbox, members):
    deployment = start_cluster(sandbox, "ab", members)
    deployment.proxy.run("CONFIG", "SET", "request-timeout", 0)
    return deployment


def begin(node, commands):
    """Runs the commands, which are separated by semicolons, on a new connection. The last reply is left to be read."""
    connection = node.connect()
    *earlier, last = (command.split() for command in commands.split(";"))
    replies(connection, earlier)
    connection.send(*last)
    return connection


def outcome(connection):
    try:
        return read_or_error(connection)
    except ConnectionError:
        return CLOSED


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
    follower = begin(proxy, "XREAD BLOCK 0 STREAMS %sstream $" % tag)
    cases.append(("across shards", block(proxy, "BRPOP", other, tag + "across", 0), [name("across"), b"job"]))
    wait_until(lambda: primary.info("clients")["blocked_clients"] >= 3, "the clients are blocked")
    worker, producer, watcher = proxy.connect(), proxy.connect(), proxy.connect()
    worker.run("BLPOP", tag + "none", 0.01)
    producer.run("LPOP", tag + "none")
    watcher.run("WATCH", tag + "k")

    for node in (*deployment.sentinels, primary):
        node.pause()
    worker.send("HSET", tag + "h", "f", "v")
    cases.append(("a worker's write", worker, 1))
    closed = [follower, *(begin(proxy, text.replace("@", tag)) for text in ("EVAL return 1 @k", "SPUBLISH @channel message"))]
    producer.send("INCR", tag + "n")
    cases += send_all([("STRLEN @k", 1), ("MGET @k " + other, [b"v", None]), ("MULTI; GET @k; EXEC", [b"v"]), ("WATCH @k", b"OK"),
                       ("SUNION @none " + other, [])])
    wait_until_dispatched(proxy, "hset incr strlen mget exec sunion eval spublish")
    primary.kill()
    assert "may have happened" in outcome(producer)
    cases += send_all([("BLPOP @late 0", [name("late"), b"job"]), ("WATCH @k " + other, b"OK")])
    wait_until_dispatched(proxy, "blpop")
    assert [outcome(connection) for connection in closed] == [CLOSED] * 3
    proxy.run("CONFIG", "SET", "request-timeout", 60000)  # the failover may take long on a busy machine
    for sentinel in deployment.sentinels:
        sentinel.resume()

    deployment.wait_for_failover(primary)
    replies(producer, [("XADD", tag + "stream", "1-0", "f", "v"), *(("RPUSH", tag + key, "job") for key in ("idle", "across", "late"))])
    assert [(text, outcome(connection)) for text, connection, _ in cases] == [(text, expected) for text, _, expected in cases]
    assert multi(watcher, ["DEL", tag + "k"]) is None  # the crash may have lost a write


def test_without_a_receipt_a_pop_is_not_repeated(sandbox):
    """Its client must learn that it may have taken an element."""
    deployment = start(sandbox, 1)
    primary, tag = deployment.primary("b"), "{%s}" % key_on(deployment, "b")
    texts = ["BRPOP @jobs 0", "BLMOVE @jobs @taken LEFT LEFT 0", "XGROUP CREATE @s g $ MKSTREAM; XREADGROUP GROUP g c BLOCK 0 STREAMS @s >"]
    workers = [begin(deployment.proxy, text.replace("@", tag)) for text in texts]
    wait_until(lambda: primary.info("clients")["blocked_clients"] == len(texts), "the clients are blocked")
    primary.kill()
    assert [outcome(worker) for worker in workers] == [CLOSED] * len(texts)


def test_a_shard_that_stays_down_hides_no_reply_to_a_write(sandbox):
    deployment = start(sandbox, 1)
    script, write = ("EVAL", "return 1", 1, key_on(deployment, "b")), ("INCR", key_on(deployment, "a"))
    take_down(deployment.primary("b"), deployment.proxy)
    assert outcome(begin(deployment.proxy, "EVAL return 1 " + script[-1])) == CLOSED
    error, count = replies(deployment.proxy.connect(), [script, write])
    assert error.startswith("CLUSTERDOWN") and count == 1


@pytest.mark.parametrize("down, healthy", ["ab", "ba"])
def test_workers_outlast_a_long_outage(sandbox, down, healthy):
    """Shard b coordinates. Ordinary clients fail twice meanwhile, on the workers' slot. The server then loads slowly."""
    deployment = start(sandbox, 1)
    proxy, primary = deployment.proxy, deployment.primary(down)
    tags = {ord(sign): "{%s}" % key_on(deployment, group) for sign, group in (("@", down), ("#", healthy))}

    def send_all(texts):
        return [begin(proxy, text.translate(tags)) for text in texts]

    waiting = {"BLPOP #none 0.01; INCR @n": 1, "BLPOP #none 0.01; MGET @none #none": [None, None], "SET @unacked_mutex 1 NX": b"OK",
               "MULTI; ZADD @index 1 a; HSET @jobs a job; EXEC": [1, 1],
               **{"MULTI; ZADD #index 1 %s; HSET @jobs %s job; EXEC" % (job, job): [1, 1] for job in "bcd"}}
    reconnecting = ["SADD @_kombu.binding.q route", "MULTI; LLEN @q; LLEN @q\x06\x163; EXEC", "MULTI; LLEN @q; LLEN #q\x06\x163; EXEC"]
    ordinary = ["INCR @n", "MULTI; INCR @n; EXEC"]
    proxy.client().mset({("@%d" % i).translate(tags): os.urandom(2000) for i in range(20)})
    primary.run("SAVE")
    take_down(primary, proxy)
    leaver, *workers = send_all(["CLIENT SETNAME leaver; BLPOP #none 0.01; INCR @left", *waiting])
    closed = send_all(reconnecting)
    for _ in range(2):
        assert [outcome(client).split()[0] for client in send_all(ordinary)] == ["CLUSTERDOWN"] * len(ordinary)
        leaver.close()
    assert [outcome(client) for client in closed] == [CLOSED] * len(closed)
    wait_until(lambda: "leaver" not in [client["name"] for client in proxy.client().client_list()], "its wait has ended")
    primary.options += ["--key-load-delay", "100000", "--loading-process-events-interval-bytes", "1024"]
    primary.start_listening()
    assert dict(zip(waiting, map(outcome, workers))) == waiting
    assert proxy.run("EXISTS", "@left".translate(tags)) == 0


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
