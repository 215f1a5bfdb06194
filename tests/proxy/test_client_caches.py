"""What libraries with a local cache rely on, beyond the modes of CLIENT TRACKING in cases/test_caching.py."""
import select

import pytest
from lib import Deployment
from lib.moves import start_move, wait_for_plan
from lib.resp import encode, replies
from lib.scaling import CLUSTER_MODE

pytestmark = pytest.mark.fixed_slots

WRITES = [[("SET", "{a}", 1)], [("MSET", "{a}", 1, "{b}", 1)], [("MULTI",), ("SET", "{a}", 1), ("EXEC",)],
          [("EVAL", "return redis.call('SET', KEYS[1], 1)", 1, "{a}")], [("FLUSHALL",)]]


def start(sandbox):
    one, two = sandbox.server(), sandbox.server()
    return one, sandbox.proxy("--shard", "one", one.address, "0-8191", "--shard", "two", two.address, "8192-16383", "--threads", 1,
                              "--request-timeout", 60000, "--health-check-timeout", 60000)


def deploy(sandbox):
    """The key {b} is on the shard "one", and {a} on "two"."""
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, sentinels=1, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    deployment.start(replicate=False)
    return deployment


def track(proxy, *mode):
    client = proxy.connect()
    client.run("HELLO", 3)
    client.run("CLIENT", "TRACKING", "ON", *mode)
    return client


def arrives_with_reply(client, commands, reply=None):
    """All that the socket has when the write's reply is there."""
    client.socket.sendall(b"".join(map(encode, commands)))
    received = b""
    reply = reply or (b"*1\r\n+OK" if ("EXEC",) in commands else b"+OK")
    while reply not in received:
        received += client.socket.recv(65536) or pytest.fail("the connection was closed")
    return received


@pytest.mark.parametrize("mode", [(), ("BCAST",)], ids=["default", "broadcast"])
def test_an_own_write_is_answered_together_with_its_invalidation(sandbox, mode):
    one, proxy = start(sandbox)
    client = proxy.connect()
    client.run("HELLO", 3)
    client.run("CLIENT", "TRACKING", "ON", *mode)
    for commands in WRITES * 30:
        client.run("GET", "{a}")
        assert b"invalidate" in arrives_with_reply(client, commands), commands
    client.run("GET", "{a}")
    assert client.run("SETNX", "{a}", 1) and client.run("GET", "{a}") and client.take_pushes()
    assert not client.run("SETNX", "{a}", 1) and not client.take_pushes()
    with one.paused():
        assert b"invalidate" in arrives_with_reply(client, [("SET", "{a}", 2), ("GET", "{b}")])


def test_blocking_commands_and_transactions_across_shards_bring_their_invalidations(sandbox):
    proxy = deploy(sandbox).proxy
    client = track(proxy)
    for key, other in [("{a}", "{b}"), ("{b}", "{a}")] * 5:
        for commands in ([("BLPOP", key, 0)], [("BLPOP", key, other, 0)], [("MULTI",), ("LPOP", key), ("DEL", other), ("EXEC",)]):
            client.run("RPUSH", key, "job")
            client.run("LLEN", key)
            assert b"invalidate" in arrives_with_reply(client, commands, b"job"), commands


def test_the_target_of_a_redirect_has_the_invalidation_of_an_answered_write(sandbox):
    deployment = deploy(sandbox)
    other = sandbox.proxy("--threads", 2, start=False)
    deployment.start_proxy(other)
    for proxy in (deployment.proxy, other, other, other):
        listener = proxy.connect()
        target = listener.run("CLIENT", "ID")
        listener.run("SUBSCRIBE", "__redis__:invalidate")
        client = track(other, "REDIRECT", target)
        for _ in range(20):
            replies(client, [("GET", "{a}"), ("SET", "{a}", 1)])
            assert [listener.run("PING")[-1], listener.read()[0]] == [[b"{a}"], b"pong"]


def test_ping_follows_the_invalidations_of_other_writers_unless_a_shard_stalls(sandbox):
    one, proxy = start(sandbox)
    key = b"{b}" + b"x" * 500000  # its invalidation needs several reads, so the proxy sees the PING first
    clients = [track(proxy, *mode) for mode in ((), ("BCAST",), ("NOLOOP",))]
    for client in clients:
        client.run("GET", key)
        client.take_pushes()
    with proxy.paused():
        one.run("SET", key, 1)
        for client in clients:
            client.send("PING")
    assert all(client.next_push()[1] == [key] and client.read_any() == b"PONG" for client in clients)
    with one.paused():
        clients[1].send("PING")
        clients[1].close()
        assert clients[0].run("PING") == b"PONG"
    assert clients[0].run("GET", key)


def test_a_slot_move_empties_no_cache(sandbox):
    deployment = deploy(sandbox)
    proxy = deployment.proxy
    clients = [track(proxy, *mode) for mode in ((), ("BCAST",), ("BCAST", "NOLOOP"))]
    for client in clients:
        client.run("GET", "{a}")
        client.take_pushes()
    start_move(deployment, "two", "3300")  # the slot of {b}
    wait_for_plan(deployment)
    assert not select.select([client.socket for client in clients], [], [], 1.5)[0]  # the proxy polls the slots each second
    clients[0].run("GET", "{b}")
    proxy.run("SET", "{b}", 1)
    assert all(client.next_push() == [b"invalidate", [b"{b}"]] for client in clients)


def test_many_clients_start_and_end_tracking_together(sandbox):
    one, proxy = start(sandbox)
    clients = [proxy.connect() for _ in range(50)]
    for client in clients:
        client.run("HELLO", 3)
    with proxy.paused():
        for client in clients:
            client.socket.sendall(encode(("CLIENT", "TRACKING", "ON", "NOLOOP")) + encode(("GET", "{b}")))
        for client in clients[::2]:
            client.close()
    assert all([client.read(), client.read()] == [b"OK", None] for client in clients[1::2])
    one.run("SET", "{b}", 1)
    assert all(client.next_push() == [b"invalidate", [b"{b}"]] for client in clients[1::2])


def test_a_target_at_another_proxy_hears_that_a_silent_primary_was_replaced(sandbox):
    """The invalidation is a write that leaves as soon as the proxy knows the successor, which may not know its role yet."""
    deployment = Deployment(sandbox, {"one": 3}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE).start(replicate=False)
    other = sandbox.proxy("--threads", 1, start=False)
    deployment.start_proxy(other)
    listener = deployment.proxy.connect()
    target = listener.run("CLIENT", "ID")
    listener.run("SUBSCRIBE", "__redis__:invalidate")
    client = track(other, "REDIRECT", target)
    client.run("GET", "key")
    deployment.set_down_after(1000, "one")
    with deployment.primary("one").paused():
        assert listener.read()[-1] in ([b"key"], None)
        assert client.run("SET", "key", 1) == b"OK"


@pytest.mark.parametrize("count", [1, 30000])
def test_a_failover_names_each_cached_key_before_the_next_pong(sandbox, count):
    """A library may hang at "all keys", which Redis sends only for a flush."""
    deployment = Deployment(sandbox, {"one": 2}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE).start(replicate=False)
    client, keys = track(deployment.proxy), {b"key:%d" % i for i in range(count)}
    client.run("MGET", *keys)
    with deployment.proxy.paused():
        deployment.order("failover", "one")
        client.socket.sendall(encode(("GET", "key:0")))
    client.read()
    pushes = [client.next_push()] + client.take_pushes()  # the read may follow a redirect before its thread has the new map
    assert all(names for _, names in pushes) and {name for _, names in pushes for name in names} == keys
