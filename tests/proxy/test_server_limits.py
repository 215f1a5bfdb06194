"""A server's limits for one client do not fail the clients that share a connection of the proxy, and still hold."""
import contextlib

import pytest
from lib import wait_until
from lib.resp import encode

PAGE = b"x" * (1 << 20)
OUTPUT_LIMIT = ("client-output-buffer-limit", "normal 4mb 0 0")


def start(sandbox, limit, *options):
    server = sandbox.server("--maxclients", 100)
    server.run("SET", "page", PAGE)
    server.run("CONFIG", "SET", *limit)
    proxy = sandbox.proxy("--shard", "one", server.address, "0-16383", "--threads", 1, "--request-timeout", 60000,
                          "--health-check-timeout", 60000, *options)
    return server, proxy


def disconnections(server):
    stats = server.info("stats")
    return stats["evicted_clients"] + sum(stats["client_%s_buffer_limit_disconnections" % kind] for kind in ("output", "query"))


@pytest.mark.parametrize("shared_memory", ["yes", "no"])
@pytest.mark.parametrize("limit", [OUTPUT_LIMIT, ("client-output-buffer-limit", "normal 0 4mb 0"), ("maxmemory-clients", "4mb")],
                         ids=["hard", "soft", "all-clients"])
def test_many_replies_together_exceed_a_limit(sandbox, limit, shared_memory):
    server, proxy = start(sandbox, limit, "--shared-memory", shared_memory)
    clients = [proxy.connect() for _ in range(30)]
    for client in clients:
        client.run("EXISTS", "page")
    with proxy.paused():  # so that the requests arrive together
        for client in clients:
            client.socket.sendall(encode(("GET", "page")) + encode(("INCR", "n")))
    assert all(client.read() == PAGE for client in clients)
    assert sorted(client.read() for client in clients) == list(range(1, 31))
    assert disconnections(server) == 0


def test_many_held_requests_together_exceed_the_query_limit(sandbox):
    server = sandbox.server("--client-query-buffer-limit", "1mb")
    shared, operator = server.connect(), server.connect()
    shared.run("CLIENT", "CAPA", "torc-halt", "")  # as a proxy whose requests wait in place
    operator.run("CLIENT", "PAUSE", 60000, "WRITE")
    requests, sent = encode(("SET", "k", "x" * 1000)) * 3000, 0
    shared.socket.setblocking(False)
    with server.paused(), contextlib.suppress(BlockingIOError):
        while sent < len(requests):
            sent += shared.socket.send(requests[sent:])
    wait_until(lambda: server.info("clients")["blocked_clients"] or disconnections(server), "the first request is held")
    operator.run("CLIENT", "UNPAUSE")
    shared.socket.settimeout(60)
    shared.socket.sendall(requests[sent:])
    assert all(shared.read() == b"OK" for _ in range(3000))
    assert disconnections(server) == 0


def test_a_connection_cannot_escape_the_limit_by_claiming_to_be_shared(sandbox):
    server = sandbox.server("--client-output-buffer-limit", *OUTPUT_LIMIT[1].split())
    server.run("SET", "page", PAGE)
    idle, greedy = server.connect(), server.connect()
    for client in (idle, greedy):
        client.run("CLIENT", "CAPA", "torc-halt", "")
    idle.socket.sendall(encode(("GET", "page")) * 100)
    wait_until(lambda: server.info("stats")["keyspace_hits"], "the first requests have run")
    assert server.info("stats")["keyspace_hits"] < 100 and server.info("clients")["client_recent_max_output_buffer"] < 4 << 20
    server.run("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0")  # it goes on although its share has changed
    assert all(idle.read() == PAGE for _ in range(100))
    server.run("CONFIG", "SET", *OUTPUT_LIMIT)
    greedy.send("MGET", *["page"] * 5)
    wait_until(lambda: disconnections(server) == 1, "one reply beyond the limit closes the connection")
