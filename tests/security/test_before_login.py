"""A client that has not logged in cannot pile up replies, and loses none if it reads them."""
import socket
import threading
import time

import pytest

from lib import Connection
from lib.resp import encode

PASSWORD = "only-a-test"
PING, AUTH = encode(["PING"]), encode(["AUTH", PASSWORD])
REFUSAL = b"-NOAUTH Authentication required.\r\n"


@pytest.fixture(name="node", params=["server", "proxy", "sentinel"])
def node_with_password(sandbox, request):
    if request.param == "proxy":
        return sandbox.proxy("--shard", "one", sandbox.server().address, "0-16383", password=PASSWORD)
    return getattr(sandbox, request.param)(password=PASSWORD)


def test_a_client_that_never_reads_is_closed(node):
    """The kernel's buffers take a fraction of these requests, so the sender must notice."""
    stranger = Connection(node.host, node.port)
    with pytest.raises(ConnectionError):
        for _ in range(300):
            stranger.socket.sendall(PING * 10000)
    assert "output buffer limits" in node.log() or "has not logged in and does not read" in node.log()
    assert node.run("PING")


def test_a_client_that_reads_gets_every_refusal_and_may_then_log_in(node):
    client, count = Connection(node.host, node.port), 50000

    def send():
        client.socket.sendall(PING * count + AUTH + PING)
        client.socket.shutdown(socket.SHUT_WR)

    sender = threading.Thread(target=send)
    sender.start()
    received = client.file.read()
    sender.join()
    assert received == REFUSAL * count + b"+OK\r\n+PONG\r\n"


@pytest.mark.parametrize("early", [0, 5000])
def test_a_client_may_send_its_login_and_its_queue_before_it_reads(node, early):
    client, text, count = Connection(node.host, node.port), b"t" * 20000, 500
    client.socket.sendall(PING * early + AUTH + encode(["PING", text]) * count)
    assert client.file.read(len(REFUSAL) * early) == REFUSAL * early
    assert [client.read() for _ in range(count + 1)] == [b"OK"] + [text] * count


def test_a_long_request_may_follow_a_login_for_which_the_proxy_asks_a_server(sandbox):
    server = sandbox.server()
    proxy = sandbox.proxy("--shard", "one", server.address, "0-16383", password=PASSWORD)
    server.run("ACL", "SETUSER", "app", "on", ">" + PASSWORD, "~*", "+@all")
    client = Connection(proxy.host, proxy.port)
    client.socket.sendall(encode(["AUTH", "app", PASSWORD]) + encode(["RPUSH", "jobs", *range(20), "j" * 20000]))
    assert [client.read(), client.read()] == [b"OK", 21]


@pytest.mark.parametrize("node", ["server", "proxy"], indirect=True)
def test_replies_from_before_a_reset_may_be_read_late(node):
    client, value = Connection(node.host, node.port), b"v" * 1000000
    node.run("SET", "page", value)
    client.socket.sendall(AUTH + encode(["GET", "page"]) * 20 + encode(["RESET"]) + AUTH)
    time.sleep(4)  # a client that has never logged in is closed by then
    assert [client.read() for _ in range(23)] == [b"OK", *[value] * 20, b"RESET", b"OK"]
