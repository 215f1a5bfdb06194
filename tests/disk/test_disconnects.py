"""A client may close its connection after sending. A wait for the disk then loses neither its requests nor a later job."""
import concurrent.futures
import pathlib
import socket

import pytest
from lib import TIMEOUT_S, wait_until
from lib.disk_values import LARGE, OPTIONS, send_values_to_disk, store
from lib.shards import start_shards


@pytest.fixture(params=["direct", "proxy"])
def processes(request, sandbox):
    """The process for clients, and its server."""
    sandbox.engine = "epoll"
    env = {"LD_PRELOAD": sandbox.preload_library(pathlib.Path(__file__).with_name("stalled_disk.c"))}
    if request.param == "proxy":
        deployment = start_shards(sandbox, 1, OPTIONS, env=env)
        entrance, server = deployment.proxy, deployment.servers[0]
    else:
        entrance = server = sandbox.server(*OPTIONS, env=env)
    for sign in ("reads-stall", "writes-stall"):
        sandbox.on_close((server.folder / sign).unlink, True)
    return entrance, server


def send_and_finish(sandbox, entrance, requests):
    """Returns a file with the replies, once the server has had the turns to see the end of the requests."""
    connection = socket.create_connection(("127.0.0.1", entrance.port), TIMEOUT_S)
    sandbox.on_close(connection.close)
    connection.sendall("".join(request + "\r\n" for request in requests).encode())
    connection.shutdown(socket.SHUT_WR)
    client = entrance.client()
    assert not any(client.exists("absent") for _ in range(50))
    return connection.makefile("rb")


@pytest.mark.parametrize("requests", [["BRPOP jobs cold 0"], ["LPUSH cold x", "BRPOP jobs 0"], ["LPUSH cold x", "BLMOVE jobs cold LEFT LEFT 0"]])
def test_blocking_pop_takes_no_later_job(sandbox, processes, requests):
    entrance, server = processes
    client = server.client()
    client.rpush("cold", bytes(1000))
    store(client, "k", 1, LARGE)
    send_values_to_disk([server])
    store(client, "k", 64, LARGE)  # so that no buffer has the list any more
    (server.folder / "reads-stall").touch()
    replies = send_and_finish(sandbox, entrance, requests)
    pushed = send_and_finish(sandbox, server, ["LPUSH jobs job"])
    (server.folder / "reads-stall").unlink()
    assert b"job" not in replies.read() and pushed.read() == b":1\r\n"
    if entrance is not server:  # a proxy that learns of the close too late puts the cold element back
        wait_until(lambda: client.llen("cold"), "the element is back")
    assert (client.llen("jobs"), client.llen("cold")) == (1, len(requests))


def test_group_read_without_block_is_answered(sandbox, processes):
    entrance, server = processes
    client = server.client()
    client.xadd("cold", {"job": bytes(1000)})
    client.xgroup_create("cold", "block", 0)
    store(client, "k", 1, LARGE)
    send_values_to_disk([server])
    store(client, "k", 64, LARGE)
    (server.folder / "reads-stall").touch()
    replies = send_and_finish(sandbox, entrance, ["XREADGROUP GROUP block worker STREAMS cold >"])
    (server.folder / "reads-stall").unlink()
    assert b"job" in replies.read()


def test_writes_that_wait_for_the_disk_run(sandbox, processes):
    entrance, server = processes
    (server.folder / "writes-stall").touch()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(store, server.client(), "k", 80, LARGE)
        wait_until(lambda: server.info("clients")["blocked_clients"], "writers wait")
        replies = send_and_finish(sandbox, entrance, ["SETBIT bits%d 4000000 1" % n for n in range(100)])
        (server.folder / "writes-stall").unlink()
        writing.result()
    assert replies.read() == b":0\r\n" * 100


def test_reads_that_wait_for_their_client_are_answered(sandbox, processes):
    entrance, server = processes
    keys = store(server.client(), "k", 80, LARGE)
    replies = send_and_finish(sandbox, entrance, ["GET " + key for key in keys])
    assert replies.read().count(b"$%d\r\n" % LARGE) == len(keys)
