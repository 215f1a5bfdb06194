"""A request that waits in the proxy's signal queue still runs with its client's user and tracking."""
from concurrent.futures import ThreadPoolExecutor

import pytest
from lib import wait_until
from lib.resp import encode, read_or_error
from lib.shards import start_shards

pytestmark = pytest.mark.fixed_slots
DELETE = "EVAL", "return redis.call('DEL', KEYS[1])", 1


def start(sandbox):
    return start_shards(sandbox, 2, (), ("--threads", 1, "--request-timeout", 60000, "--health-check-timeout", 60000))


def test_a_held_script_has_only_the_rights_of_its_user(sandbox):
    proxy = start(sandbox).proxy
    proxy.run("SET", "{b}", 1)
    proxy.run("ACL", "SETUSER", "app", "on", ">secret", "~{a}", "~{b}", "+@all", "-del")
    client = proxy.connect()
    client.run("AUTH", "app", "secret")
    commands = [("MULTI",), ("SET", "{a}", 1), ("EXEC",), (*DELETE, "{b}"), (*DELETE, "other")]
    client.socket.sendall(b"".join(map(encode, commands)))
    *_, held, refused = (read_or_error(client) for _ in commands)
    assert "'del'" in str(held) and "NOPERM" in refused and proxy.run("EXISTS", "{b}")


def test_a_tracking_client_is_pipelined_and_its_held_reads_are_tracked(sandbox):
    deployment = start(sandbox)
    proxy, client = deployment.proxy, deployment.proxy.connect()
    proxy.run("SET", "{a}", 1)
    client.run("HELLO", 3)
    client.run("CLIENT", "TRACKING", "ON")
    client_id = client.run("CLIENT", "ID")
    commands = [("SET", "{a}", 2), ("RPUSH", "{b}", 1), ("LLEN", "{b}")]
    with next(server for server in deployment.servers if server.run("DBSIZE")).paused():
        client.socket.sendall(b"".join(map(encode, commands)))
        wait_until(lambda: "cmd=llen" in proxy.run("CLIENT", "LIST", "ID", client_id), "the proxy has taken all commands")
    assert [client.read() for _ in commands] == [b"OK", 1, 1] and not client.take_pushes()
    proxy.run("DEL", "{b}")
    assert client.take_pushes() == [[b"invalidate", [b"{b}"]]]


def test_the_queued_requests_of_a_killed_client_do_not_run(sandbox):
    deployment = start(sandbox)
    proxy = deployment.proxy
    proxy.run("SET", "{a}", 1)
    slow = next(server for server in deployment.servers if server.run("DBSIZE"))
    for commands in ([("MULTI",), ("INCR", "{b}"), ("EXEC",), ("MSET", "{b}", 1, "{c}", 1)], [("SELECT", 1), ("SELECT", 0), ("INCR", "{b}")]):
        client = proxy.connect()
        client_id = client.run("CLIENT", "ID")
        slow.run("CLIENT", "PAUSE", 60000, "WRITE")
        client.socket.sendall(b"".join(map(encode, [("PING",), ("SET", "{a}", 2), *commands])))
        client.read()
        assert proxy.run("CLIENT", "KILL", "ID", client_id) == 1
        slow.run("CLIENT", "UNPAUSE")
        assert proxy.run("EXISTS", "{a}", "{b}", "{c}") == 1


def test_a_whole_pipeline_is_taken_before_its_client_counts_as_stalled(sandbox):
    """Messages keep the client active, so no timer comes to its help."""
    proxy, value = start(sandbox).proxy, b"x" * 10000
    client = proxy.connect()
    client.run("HELLO", 3)
    client.send("SUBSCRIBE", "news")
    client.run("PING")
    with ThreadPoolExecutor() as pool:
        sending = pool.submit(client.socket.sendall, encode(("ECHO", value)) * 2500)
        wait_until(lambda: proxy.run("PUBLISH", "news", 1) and sending.done(), "the pipeline is sent")
        sending.result()
    assert all(client.read() == value for _ in range(2500))
