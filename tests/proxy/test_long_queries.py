"""KEYS and queries by label through the proxy: time, failovers, memory and pools."""
import socket
import socketserver
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib import wait_until
from lib.pools import Pool
from lib.resp import read_or_error, replies
from lib.scaling import start_cluster

NAMES = sorted(b"series:%d" % i for i in range(40))
BY_LABEL = "TS.QUERYINDEX", "all=yes"


def add_samples(connection, names, time=1):
    assert replies(connection, [("TS.ADD", name, time, 1, "LABELS", "all", "yes") for name in names]) == [time] * len(names)


def send(proxy, *command):
    connection = proxy.connect()
    connection.send(*command)
    return connection


def test_reads_of_all_keys_outlast_a_failover(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"), 2, proxy_options=["--request-timeout", 60000])
    proxy, old = deployment.proxy, deployment.primary("one")
    writer, reader = proxy.connect(), proxy.connect()
    writer.run("FLUSHALL")
    add_samples(writer, NAMES)
    writer.run("WAIT", 1, 0)
    writer.run("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@read")
    reader.run("AUTH", "reader", "secret")
    assert reader.run(*BY_LABEL) == NAMES
    assert old.run("ACL", "LOG") == []  # the proxy has checked the slots as its own user
    deployment.set_down_after(1000, "one")
    old.kill()
    reader.send(*BY_LABEL)
    keys, size, scan = (send(proxy, *command) for command in [("KEYS", "*"), ("DBSIZE",), ("SCAN", 0)])
    assert (reader.read(), sorted(keys.read()), size.read()) == (NAMES, NAMES, len(NAMES))
    assert scan.read()[1]


def start_with_long_names(sandbox, count):
    a, b = sandbox.server(), sandbox.server()
    proxy = sandbox.proxy("--shard", "a", a.address, "0-8191", "--shard", "b", b.address, "8192-16383", "--threads", 1,
                          "--request-timeout", 60000)
    names = sorted(b"%d" % i + b"a" * 500 for i in range(count))
    add_samples(proxy.connect(), names)
    return proxy, a, names


class EndlessKeys(socketserver.StreamRequestHandler):
    """A server whose KEYS never ends, and which falls silent after six PINGs."""

    def handle(self):
        is_shared = False
        while line := self.rfile.readline():
            words = [self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2] for _ in range(int(line[1:]))]
            is_shared |= b"torc-halt" in words
            self.server.pings += words == [b"PING"]
            if words[0] == b"KEYS":
                self.wfile.write(b">1\r\n+halt\r\n" * is_shared)
            elif self.server.pings <= 6:
                self.wfile.write(b"+OK\r\n")


def test_a_long_query_times_out_only_if_its_server_is_silent(sandbox):
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), EndlessKeys) as server:
        server.pings, server.daemon_threads = 0, True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        proxy = sandbox.proxy("--shard", "a", "%s:%d" % server.server_address, "0-16383", "--health-check-interval", 0,
                              "--request-timeout", 400)

        def outlasts_the_pings():  # a stalled machine may end an attempt early
            server.pings = 0
            return "did not reply in time" in read_or_error(send(proxy, "KEYS", "*")) and server.pings > 6
        wait_until(outlasts_the_pings, "KEYS has waited while PING was answered")
        proxy.stop()
        server.shutdown()


def test_large_results_wait_for_each_other_or_are_refused(sandbox):
    proxy, _, names = start_with_long_names(sandbox, 3000)
    proxy.run("CONFIG", "SET", "proxy-working-memory", "1mb")
    refusal, size = replies(proxy.connect(), [BY_LABEL, ("DBSIZE",)])
    assert "'proxy-working-memory'" in str(refusal) and size == len(names)
    proxy.run("CONFIG", "SET", "proxy-working-memory", "5mb")

    def ask(i):
        connection = send(proxy, *BY_LABEL)
        return connection.close() if i % 4 == 0 else sorted(connection.read())

    with ThreadPoolExecutor(12) as threads:
        assert list(threads.map(ask, range(12))) == [None, names, names, names] * 3
    wait_until(lambda: proxy.info("memory")["proxy_working_memory_bytes"] == 0, "all memory is back")
    info = proxy.info("memory")
    assert info["proxy_working_memory_refusals"] == 1 and info["proxy_working_memory_peak_bytes"] <= 5.5 * 2**20


def test_a_reply_that_is_not_read_meets_the_output_limit(sandbox):
    proxy, server, _ = start_with_long_names(sandbox, 0)
    server.run("EVAL", "for i = 1, 400 do redis.call('SET', i .. string.rep('a', 50000), 1) end", 0)
    client = proxy.connect()
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    client.send("KEYS", "*")
    assert client.socket.recv(1) == b"*"
    assert proxy.info("clients")["client_recent_max_output_buffer"] < 2**21
    proxy.run("CONFIG", "SET", "request-timeout", 100, "client-output-buffer-limit", "normal 4mb 0 0")
    wait_until(lambda: proxy.info("stats")["client_output_buffer_limit_disconnections"], "the client is closed")


@pytest.mark.parametrize("copies", [1, 2])
def test_a_pool_answers_from_current_copies(sandbox, copies):
    pool = Pool(sandbox, "--request-timeout", 60000, copies=copies)
    for server in pool.servers.values():  # as if each had once held all keys
        add_samples(server.connect(), NAMES)
    pool.c.run("DEL", *NAMES[30:])
    add_samples(pool.c, NAMES[:30], 2)
    queries = [BY_LABEL, ("TS.MRANGE", "-", "+", "FILTER", "all=yes", "GROUPBY", "all", "REDUCE", "sum")]
    for name in "ab"[:copies]:
        assert replies(pool.c, queries) == [NAMES[:30], [[b"all=yes", [], [[1, b"30"], [2, b"30"]]]]]
        assert pool.c.run("TS.QUERYLABELS", "VALUES", "all") == [b"yes"]
        pool.servers[name].kill()
        pool.wait_state(name, "out")
    assert "is down" in str(replies(pool.c, queries[:1]))


def test_no_touch_reaches_the_connections_of_a_long_query(sandbox):
    pool = Pool(sandbox, "--request-timeout", 60000, copies=2)
    for server in pool.servers.values():
        server.run("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu", "lfu-log-factor", 0, "lfu-decay-time", 0)
        add_samples(server.connect(), NAMES[:1])
    for switch in "ON", "OFF":
        before = server.connect().run("OBJECT", "FREQ", NAMES[0])
        assert replies(pool.c, [("CLIENT", "NO-TOUCH", switch), ("TS.MGET", "FILTER", "all=yes")])[1][0][0] == NAMES[0]
        assert (server.connect().run("OBJECT", "FREQ", NAMES[0]) == before) == (switch == "ON")
