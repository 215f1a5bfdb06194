"""A request that waits at a server delays only its own client, although the proxy's clients share a connection."""
import re
import select
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from lib import wait_until
from lib.resp import encode, read_or_error, replies
from lib.shards import start_shards
from lib.transactions import count, send_multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

SERVER = Path(__file__).parents[2] / "server"
MODULE = SERVER / "keyspace/request/wait.c"
STOP_THE_SERVER = {"script", "shutdown"}
SLOW_PATTERN = "*" + "[ab]" * 40 + "c*"


def start_plain(sandbox, layout, env=None):
    """A proxy with a list of two servers, and no sentinels."""
    a, b = servers = [sandbox.server(env=env), sandbox.server()]
    lines = {"shards": ["--shard", "a", a.address, "0-8191", "--shard", "b", b.address, "8192-16383"],
             "pool": ["--pool", "a", a.address, "--pool", "b", b.address]}
    return sandbox.proxy(*lines[layout], "--threads", 1, "--request-timeout", 60000), servers


def slow_disk_env(sandbox):
    """Syncs are slow while the sandbox has the file `slow`."""
    return {"LD_PRELOAD": sandbox.preload_library(SERVER.parent / "tests/failover/slow_disk.c"),
            "TORC_TEST_SLOW_DISK": str(sandbox.folder / "slow"), "TORC_TEST_SLOW_DISK_MS": "2000"}


class Causes:
    """Each context makes a request wait at the first shard, or at the last one, which coordinates."""

    def __init__(self, sandbox, layout):
        self.deployment, self.slow_sync = None, sandbox.folder / "slow"
        env = slow_disk_env(sandbox)
        if layout == "deployment":
            self.deployment = deployment = start_shards(sandbox, 3, proxy_options=["--threads", 1], env=env)
            self.proxy, self.servers = deployment.proxy, [deployment.primary("shard%d" % i) for i in range(3)]
        else:
            self.proxy, self.servers = start_plain(sandbox, layout, env)
        self.first, self.middle = self.servers[:2]
        replies(self.proxy.connect(), [("SET", "key%d" % i, 1) for i in range(60)])
        keys = [server.run("KEYS", "*") for server in self.servers]
        self.key, self.documents, self.others = keys[0][2], [own[0] for own in keys], [own[1] for own in keys]
        self.proxy.run("FLUSHALL")

    @contextmanager
    def no_element(self):
        yield
        self.proxy.run("LPUSH", self.key, "x")

    @contextmanager
    def no_replica(self):
        yield
        for client in self.first.client().client_list():
            self.first.run("CLIENT", "UNBLOCK", client["id"])

    @contextmanager
    def pause(self, server=None):
        (server or self.first).run("CLIENT", "PAUSE", 60000, "WRITE")
        yield
        (server or self.first).run("CLIENT", "UNPAUSE")

    @contextmanager
    def lock(self):
        writer = self.proxy.connect()
        with self.pause(self.middle):
            send_multi(writer, [("HSET", key, "n", 1) for key in self.documents])
            wait_until(lambda: count(self.first, "transaction_locks"), "the key is locked")
            yield
        read_or_error(writer)

    @contextmanager
    def many_keys(self):
        self.first.run("MSET", *(word for i in range(5100) for word in ("{%s}%d%s" % (self.key, i, "a" * 500), 1)))
        yield

    @contextmanager
    def slow_disk(self):
        self.first.run("CONFIG", "SET", "rdb-key-save-delay", 20000)
        with self.many_keys():
            yield
        self.first.run("CONFIG", "SET", "rdb-key-save-delay", 0)

    @contextmanager
    def save_point(self):
        self.first.run("CONFIG", "SET", "save", "3600 1000000")
        self.slow_sync.touch()
        yield
        self.slow_sync.unlink()

    @contextmanager
    def missing_ack(self):
        self.first.run("CONFIG", "SET", "promise", self.key + " replicas 1", "min-replicas-ack-timeout", 60000)
        yield
        self.first.run("CONFIG", "SET", "promise", "")

    @contextmanager
    def silent_sentinels(self):
        with ExitStack() as stack:
            for sentinel in self.deployment.sentinels:
                stack.enter_context(sentinel.paused())
            yield


def table(c):
    """The kind of wait, its cause, the commands, and the last reply."""
    return [
        ("key", c.no_element(), [("BLPOP", c.key, 0)], [c.key.encode(), b"x"]),
        ("acks", c.no_replica(), [("SET", c.key, 1), ("WAIT", 1, 0)], 0),
        ("hold", c.pause(), [("INCR", c.key), ("GET", c.key)], b"2"),
        ("hold", c.pause(), [("MULTI",), ("GET", c.key), ("INCR", c.key), ("EXEC",)], [b"2", 3]),
        ("hold", c.pause(), [("PUBLISH", channel, 1) for channel in c.others], 0),
        ("hold", c.pause(), [("MSET", *(word for key in c.documents for word in (key, 1))), ("FLUSHDB",), ("DBSIZE",)], 0),
        ("hold", c.pause(), [("FLUSHDB",), ("SET", c.key, 1), ("DBSIZE",)], 1),
        ("task", c.many_keys(), [("KEYS", SLOW_PATTERN)], []),
        ("disk", c.slow_disk(), [("SAVE",)], b"OK"),
        ("disk", c.save_point(), [("FLUSHALL",), ("SET", c.key, 1), ("DBSIZE",)], 1),
        ("durability", c.missing_ack(), [("INCR", c.key), ("GET", c.key)], b"2"),
    ]


def table_of_deployments(c):
    return [
        ("servers", c.pause(c.middle), [("MULTI",), *(("HSET", key, "n", 1) for key in c.documents), ("EXEC",)], [1, 1, 1]),
        ("hold", c.lock(), [("HGET", c.documents[0], "n")], b"1"),
        ("query", c.lock(), [("FT.SEARCH", "index", "*", "LIMIT", 0, 0)], [3]),
        ("sentinels", c.silent_sentinels(), [("ACL", "SETUSER", "app")], b"OK"),
    ]


@pytest.mark.parametrize("layout", ["deployment", "shards", "pool"])
def test_a_waiting_request_delays_only_its_own_client(sandbox, layout):
    c = Causes(sandbox, layout)
    rows, bystander = table(c), c.proxy.connect()
    if c.deployment:
        rows = table_of_deployments(c) + rows
        kinds = {"durability", *re.findall(r'\[WAIT_FOR_\w+\] = "(\w+)"', MODULE.read_text())}
        assert {row[0] for row in rows} | STOP_THE_SERVER == kinds
        bystander.run("FT.CREATE", "index", "SCHEMA", "n", "NUMERIC")
    for kind, cause, commands, expected in rows:
        def is_listed():
            if kind == "durability":  # the request has run, and only its reply waits
                return c.first.run("CONFIG", "GET", "promise")[1] and "cmdstat_incr" in c.first.info("commandstats") and is_silent(client)
            return any("waiting_for_" + kind in server.info("clients") for server in c.servers)

        client = c.proxy.connect()
        c.first.run("CONFIG", "RESETSTAT")
        with cause:
            send(client, *commands)
            wait_until(is_listed, "%s waits for: %s" % (commands, kind))
            assert replies(bystander, [("GET", key) for key in c.others]) == [None] * len(c.others)
            wait_until(is_listed, "%s still waits, perhaps on another connection" % commands)
        assert [read_or_error(client) for _ in commands][-1] == expected, commands
        wait_until(lambda: not is_listed(), "%s is no longer listed" % commands)  # the deployment's own requests wait too
        if c.deployment:
            wait_until_settled(c.deployment)


def send(connection, *commands):
    connection.socket.sendall(b"".join(map(encode, commands)))
    return connection


def is_silent(*connections):
    return not select.select([connection.socket for connection in connections], [], [], 0)[0]


# How the wait for a replica ends, and the error of the replies that depend on it.
OUTCOMES = {
    "confirmed": (lambda primary, replica, proxy: replica.run("REPLICAOF", primary.host, primary.port), None),
    "unconfirmed": (lambda primary, replica, proxy: primary.run("CONFIG", "SET", "min-replicas-ack-timeout", 1), "UNCONFIRMED"),
    "demoted": (lambda primary, replica, proxy: primary.run("REPLICAOF", replica.host, replica.port), "UNCONFIRMED"),
    "killed": (lambda primary, replica, proxy: primary.kill(), "may have happened"),
    "timed out": (lambda primary, replica, proxy: proxy.run("CONFIG", "SET", "request-timeout", 100), "did not reply within"),
}


def start_with_promises(sandbox, *proxy_options):
    primary = sandbox.server("--appendonly", "yes", "--min-replicas-ack-timeout", 60000, "--repl-diskless-sync-delay", 0)
    primary.run("CONFIG", "SET", "promise", "order:* replicas 1 cart:* synced")
    return primary, sandbox.proxy("--shard", "a", primary.address, "0-16383", "--threads", 1, "--request-timeout", 60000, *proxy_options)


@pytest.mark.parametrize("outcome, policy", [*((outcome, "primary") for outcome in OUTCOMES), ("confirmed", "fresh")])
def test_only_replies_that_depend_on_a_write_wait_for_its_durability(sandbox, outcome, policy):
    primary, proxy = start_with_promises(sandbox, "--read-policy", policy)
    (end, error), large, bystander = OUTCOMES[outcome], b"x" * 100000, proxy.connect()
    writer = send(proxy.connect(), ("SET", "order:1", large), ("INCR", "ran"), ("INCR", "order:2"))
    wait_until(lambda: bystander.run("GET", "ran") == b"1", "the write has run")
    reader = send(proxy.connect(), ("GET", "order:1"), ("INCR", "ran"))
    wait_until(lambda: bystander.run("GET", "ran") == b"2", "the read has run")
    transaction, departing = proxy.connect(), send(proxy.connect(), ("INCR", "order:3"), ("INCR", "ran"))
    send_multi(transaction, [("INCR", "order:4"), ("INCR", "ran")])
    wait_until(lambda: bystander.run("GET", "ran") == b"4", "all have run")
    departing.close()
    primary.run("CLIENT", "PAUSE", 200, "WRITE")  # a halt
    assert bystander.run("SET", "cache", large) == b"OK"
    assert replies(bystander, [("INCR", "cart:1"), ("GET", "cache")] * 2) == [1, large, 2, large]
    assert is_silent(writer, reader, transaction)

    end(primary, sandbox.server(), proxy)
    first, ran, second, read, ran_too, executed = map(read_or_error, [writer] * 3 + [reader] * 2 + [transaction])
    assert (ran, ran_too) == (1, 2)
    if error:
        assert all(error in reply for reply in (first, second, read, executed))
    else:
        assert (first, second, read, executed[0]) == (b"OK", 1, large, 1)
    if outcome != "killed":
        proxy.run("CONFIG", "SET", "request-timeout", 60000)
        primary.run("CONFIG", "SET", "promise", "")  # sends the replies that the proxy has given up
        assert bystander.run("GET", "absent") is None


def test_an_early_error_spares_the_other_replies_of_its_turn(sandbox):
    primary, proxy = start_with_promises(sandbox)
    primary.run("CONFIG", "SET", "min-replicas-ack-timeout", 1)
    client = send(proxy.connect(), ("INCR", "a"), ("INCR", "order:1"), ("INCR", "a"))
    assert [str(read_or_error(client)).split()[0] for _ in range(3)] == ["1", "UNCONFIRMED", "2"]


def test_a_demotion_fails_a_reply_behind_one_that_waits_for_the_disk(sandbox):
    primary, successor = sandbox.server("--appendonly", "yes", env=slow_disk_env(sandbox)), sandbox.server()
    primary.run("CONFIG", "SET", "promise", "order replicas 1 cart synced", "min-replicas-ack-timeout", 60000)
    client = primary.connect()
    (sandbox.folder / "slow").touch()
    for command in ("incr", "cart"), ("decr", "order"):
        send(client, command)
        wait_until(lambda name=command[0]: "cmdstat_" + name in primary.info("commandstats"), "the write has run")
    primary.run("REPLICAOF", successor.host, successor.port)
    (sandbox.folder / "slow").unlink()
    read_or_error(client)
    assert "UNCONFIRMED" in str(read_or_error(client))


@pytest.mark.parametrize("sender", ["client", "proxy", "admin"])
def test_a_demotion_fails_a_write_of_its_own_turn(sandbox, sender):
    primary, successor = sandbox.server("--min-replicas-ack", 1, "--min-replicas-ack-timeout", 300), sandbox.server()
    admin = primary.connect()
    writer = admin if sender == "admin" else primary.connect()
    if sender == "proxy":
        writer.run("CLIENT", "CAPA", "torc-halt", "waits")
    assert writer.run("PING") == admin.run("PING")
    write, demotion = ("INCR", "a"), ("REPLICAOF", successor.host, successor.port)
    if writer is admin:
        send(admin, write, demotion)
    else:
        with primary.paused():
            wait_until(lambda: ") T " in Path("/proc/%d/stat" % primary.pid).read_text(), "the server has stopped")
            send(writer, write)
            send(admin, demotion)
    while isinstance(reply := read_or_error(writer), list) and reply != [b"halt"]:
        assert reply[0] in (b"postponed", b"due")
    assert re.search("UNCONFIRMED|READONLY|halt", str(reply))  # the last two if the demotion ran first


@pytest.mark.parametrize("outcome", ["unconfirmed", "demoted"])
def test_a_safe_reply_follows_one_that_has_failed(sandbox, outcome):
    primary, proxy = start_with_promises(sandbox)
    client = primary.connect()
    for command in ("decr", "order:1"), ("incr", "cart:1"):
        send(client, command)
        wait_until(lambda name=command[0]: "cmdstat_" + name in primary.info("commandstats"), "the write has run")
    assert primary.run("GET", "cart:1") == "1"  # waits for the sync
    OUTCOMES[outcome][0](primary, sandbox.server(), proxy)
    assert "UNCONFIRMED" in read_or_error(client)
    assert client.read() == 1


def test_no_reply_is_postponed_for_a_released_proxy(sandbox):
    client = sandbox.server("--min-replicas-ack", 1, "--min-replicas-ack-timeout", 300).connect()
    client.run("CLIENT", "CAPA", "torc-halt", "")
    assert send(client, ("INCR", "a")).socket.recv(100).startswith(b"-UNCONFIRMED")


def test_a_pool_that_gains_copies_stops_halting(sandbox):
    proxy, servers = start_plain(sandbox, "pool")
    client = proxy.connect()
    client.run("DBSIZE")
    client.run("CONFIG", "SET", "pool-copies", 2)
    wait_until(lambda: proxy.info("pool")["pool_servers_untrusted"] == 0, "the copies are built")
    for server in servers:
        server.run("CLIENT", "PAUSE", 300, "WRITE")
    assert client.run("INCR", "a") == 1
    wait_until(lambda: [server.run("GET", "a") for server in servers] == ["1"] * 2, "each copy has the write")


def test_only_one_module_changes_the_flag():
    assert [path for path in SERVER.rglob("*.[ch]") if re.search(r"flags [|&]?= [^;]*SESSION_BLOCKED", path.read_text())] == [MODULE]


def test_migrate_waits_while_its_deletion_is_held(sandbox):
    source, target = sandbox.server(), sandbox.server()
    client = source.connect()
    client.run("MSET", "a", 1, "b", 2)
    with target.paused():
        client.send("MIGRATE", target.host, target.port, "", 0, 60000, "KEYS", "a", "b")
        wait_until(lambda: "waiting_for_servers" in source.info("clients"), "MIGRATE waits")
        source.run("CLIENT", "PAUSE", 60000, "WRITE")
    wait_until(lambda: target.run("DBSIZE") == 2, "the keys are copied")
    assert source.run("DBSIZE") == 2 and "waiting_for_servers" in source.info("clients")
    source.run("CLIENT", "UNPAUSE")
    assert (client.read(), source.run("DBSIZE")) == (b"OK", 0)


def test_migrate_keeps_the_promises_of_its_keys(sandbox):
    source, target = sandbox.server("--min-replicas-ack-timeout", 100), sandbox.server()
    source.run("SET", "a", 1)
    source.run("CONFIG", "SET", "promise", "a replicas 1")
    assert "UNCONFIRMED" in str(replies(source.connect(), [("MIGRATE", target.host, target.port, "a", 0, 60000)]))


def test_only_the_last_command_of_a_transaction_may_load_the_aof(sandbox):
    client = sandbox.server("--appendonly", "yes", "--enable-debug-command", "yes").connect()
    load, write = ("DEBUG", "LOADAOF"), ("INCR", "a")
    assert replies(client, [("MULTI",), write, load, ("EXEC",), write])[-2:] == [[1, b"OK"], 2]
    assert "must come last" in str(replies(client, [("MULTI",), load, write, ("EXEC",)])[-1])


@pytest.mark.parametrize("proxy_release", ["this", "released"])
def test_a_pipeline_keeps_its_order_behind_a_waiting_request(sandbox, request, proxy_release):
    deployment = start_shards(sandbox, 1, proxy_options=["--threads", 1])
    if proxy_release == "released":
        deployment.proxy.stop()
        deployment.proxy.program = str(Path(request.getfixturevalue("released")) / "torc-proxy")
        deployment.proxy.start_listening()
        deployment.wait_for_writes()
    server, client = deployment.primary("shard0"), deployment.proxy.connect()
    server.run("MSET", *(word for i in range(5100) for word in ("{a}%d" % i, 1)))  # KEYS becomes a task
    server.run("CONFIG", "SET", "notify-keyspace-events", "E$")
    events, keys = server.connect(), [b"key%d" % i for i in range(100)]
    events.run("SUBSCRIBE", "__keyevent@0__:set")
    writes = [("SET", key, 1) for key in keys]
    transactions = [command for write in writes for command in [("MULTI",), write, ("EXEC",)]]
    for pause_ms, commands in [(0, [("KEYS", "x"), *writes]), (300, writes), (300, transactions)]:
        server.run("CLIENT", "PAUSE", pause_ms, "WRITE")
        replies(client, commands)
        assert [events.read()[2] for _ in keys] == keys, commands[0]
