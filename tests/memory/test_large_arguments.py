"""Large arguments are received into their own storage, whatever comes before and behind them."""
import random

import pytest

from lib import wait_until
from lib.resp import encode, replies

SIZES = [9000, 20000, 32767, 32768, 65535, 65536, 131072, 300000, 1 << 20]


@pytest.fixture(params=["auto", "epoll"])
def server(sandbox, request):
    sandbox.engine = request.param
    return sandbox.server()


@pytest.mark.parametrize("pipeline", [1, 4])
def test_values_arrive_whole_among_other_requests(server, pipeline):
    rng, connection = random.Random(pipeline), server.connect()
    for _ in range(60 // pipeline):
        requests = []
        for _ in range(pipeline):
            value, other = rng.randbytes(rng.choice(SIZES)), rng.randbytes(rng.choice(SIZES))
            requests += rng.choice([[(("SET", "a", value), b"OK")], [(("SET", "a", value, "EX", 100), b"OK")],
                                    [(("MSET", "b", other, "a", value), b"OK"), (("GET", "b"), other)]])
            requests += [(("GET", "a"), value)] * rng.randrange(2)
        assert replies(connection, [command for command, _ in requests]) == [reply for _, reply in requests]
    assert replies(connection, [("GET", "a")]) == [value]


def test_a_sender_of_large_values_can_block_and_go_on(server):
    value, connection = random.Random(1).randbytes(200000), server.connect()
    assert connection.run("SET", "a", value) == b"OK"
    connection.socket.sendall(encode(("BLPOP", "list", 0)) + encode(("SET", "b", value)))
    wait_until(lambda: server.info("clients")["blocked_clients"] == 1, "the client is blocked")
    assert server.run("EXISTS", "b") == 0
    server.run("RPUSH", "list", "x")
    assert [connection.read(), connection.read(), connection.run("GET", "b")] == [[b"list", b"x"], b"OK", value]


def test_the_query_limit_counts_an_argument_from_its_first_piece(server):
    server.run("CONFIG", "SET", "client-query-buffer-limit", "1mb")
    connection = server.connect()
    connection.socket.sendall(encode(("SET", "a", bytes(2 << 20)))[:20000])
    wait_until(lambda: server.info("stats")["client_query_buffer_limit_disconnections"] == 1, "the client is closed")
