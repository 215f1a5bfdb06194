"""Client caches are invalidated by changes that no write to the key's value announces."""
import socket

import pytest

from lib import wait_until
from lib.wait import TIMEOUT_S


def tracking_client(node, *mode):
    """Returns the connection that reads, and the one that receives its invalidations."""
    reader, receiver = node.connect(), node.connect()
    reader.run("CLIENT", "TRACKING", "on", "REDIRECT", receiver.run("CLIENT", "ID"), *mode)
    receiver.run("SUBSCRIBE", "__redis__:invalidate")
    return reader, receiver


def reading_node(sandbox, server, where):
    if where == "proxy":
        return sandbox.proxy("--shard", "one", server.address, "0-16383")
    if where == "replica":
        replica = sandbox.server()
        replica.follow(server)
        return replica
    return server


@pytest.mark.parametrize("where", ["primary", "replica", "proxy"])
@pytest.mark.parametrize("mode", [["NOLOOP"], ["BCAST", "NOLOOP"]], ids=["default", "bcast"])
@pytest.mark.parametrize("active", [True, False], ids=["active", "lazy"])
def test_expired_field_invalidates(sandbox, where, mode, active):
    """For the last field, one of a small hash, and one of a large hash."""
    server = sandbox.server()
    node, writer = reading_node(sandbox, server, where), server.connect()
    writer.run("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    sizes = {b"last": 1, b"small": 2, b"large": 600}
    for key, size in sizes.items():
        writer.run("HSET", key, *[word for i in range(size) for word in (i, i)])
        writer.run("HPEXPIRE", key, 500, "FIELDS", 1, 0)
    writer.run("WAIT", int(where == "replica"), 0)
    reader, receiver = tracking_client(node, *mode)
    for key in sizes:
        reader.run("HGET", key, 0)
    wait_until(lambda: all(writer.run("HGET", key, 0) is None for key in sizes) if not active else writer.run(
        "DEBUG", "SET-ACTIVE-EXPIRE", 1), "the fields can expire")
    missing = set(sizes)
    while missing:
        missing -= set(receiver.read()[2] or [])


def test_own_read_that_expires_a_field_invalidates_despite_noloop(sandbox):
    server = sandbox.server()
    reader, receiver = tracking_client(server, "BCAST", "NOLOOP")
    reader.run("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    reader.run("HSET", "key", "a", 1, "b", 2)
    reader.run("HPEXPIRE", "key", 50, "FIELDS", 1, "a")
    wait_until(lambda: reader.run("HGET", "key", "a") is None, "the field has expired")
    assert receiver.read()[2] == [b"key"]


def test_consumer_groups_invalidate(sandbox):
    """XPENDING and XINFO are reads that a client can cache."""
    server = sandbox.server()
    writer = server.connect()
    writer.run("XADD", "stream", "1-1", "a", 1)
    reader, receiver = tracking_client(server)
    for change in ["XGROUP CREATE stream g 0", "XGROUP CREATECONSUMER stream g c", "XREADGROUP GROUP g c STREAMS stream >",
                   "XREADGROUP GROUP g c STREAMS stream 0", "XCLAIM stream g d 0 1-1", "XAUTOCLAIM stream g c 0 0",
                   "XACK stream g 1-1", "XGROUP SETID stream g 0", "XGROUP DELCONSUMER stream g c", "XGROUP DESTROY stream g"]:
        reader.run("XINFO", "GROUPS", "stream")
        writer.run(*change.split())
        assert receiver.read()[2] == [b"stream"], change


@pytest.mark.parametrize("proxied", [False, True])
def test_flush_is_a_null_bulk_in_resp2(sandbox, proxied):
    node = sandbox.server()
    if proxied:
        node = sandbox.proxy("--shard", "one", node.address, "0-16383")
    with socket.create_connection(("127.0.0.1", node.port), TIMEOUT_S) as listener, listener.makefile("rb") as lines:
        listener.sendall(b"CLIENT ID\r\nSUBSCRIBE __redis__:invalidate\r\n")
        listener_id = int(lines.readline()[1:])
        assert [lines.readline() for _ in range(6)][-1] == b":1\r\n"
        client = node.client(single_connection_client=True)
        client.execute_command("CLIENT", "TRACKING", "ON", "REDIRECT", listener_id)
        client.get("key")
        client.flushall()
        assert [lines.readline() for _ in range(6)][-1] == b"$-1\r\n"
