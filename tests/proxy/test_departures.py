"""A worker that has left takes no job, and what it had pipelined behind its wait does not run."""
import contextlib
import os

import pytest
from lib import wait_until
from lib.resp import encode, replies
from lib.shards import start_shards

LIST, SORTED_SET = ("RPUSH", "jobs", "a", "b", "c"), ("ZADD", "jobs", 1, "a", 2, "b", 3, "c")
POPS = [(("BLPOP", "jobs", 0), LIST), (("BLMPOP", 0, 1, "jobs", "LEFT", "COUNT", 2), LIST), (("BZPOPMIN", "jobs", 0), SORTED_SET)]
WRITE = encode(("SET", "result", "x" * 1000))


def start(sandbox, *options):
    server = sandbox.server("--maxclients", 100)
    return server, sandbox.proxy("--shard", "one", server.address, "0-16383", "--threads", 1, "--request-timeout", 60000,
                                 "--health-check-timeout", 60000, *options)


def blocked(node):
    return node.info("clients")["blocked_clients"]


def questions(server):
    return server.info("commandstats").get("cmdstat_client|list", {}).get("calls", 0)


@pytest.mark.parametrize("engine", [pytest.param("auto", marks=pytest.mark.quick), "epoll"])
@pytest.mark.parametrize("pipeline", [b"", WRITE], ids=["alone", "pipeline"])
def test_a_reply_in_shared_memory_does_not_overtake_the_end_of_its_client(sandbox, engine, pipeline):
    server, proxy = start(sandbox, "--shared-memory", "yes", "--io-engine", engine)
    c = proxy.connect()

    def private_connections_share_memory():
        replies(c, [("RPUSH", "warm", 1), ("BLPOP", "warm", 0)])
        return proxy.info("clients")["shared_memory_connections"] >= 2

    wait_until(private_connections_share_memory, "a private connection uses shared memory", pause_s=0)
    for n, (pop, push) in enumerate(POPS, 1):
        worker, asked = proxy.connect(), questions(server)
        worker.send(*pop)
        wait_until(lambda: blocked(server) == 1, "the worker waits")
        if pipeline:
            worker.socket.sendall(pipeline)
            wait_until(lambda asked=asked: questions(server) > asked, "the proxy asks whether it waits")
        c.run("EXISTS", "jobs")  # follows the answer to that question
        with proxy.paused():
            os.waitpid(proxy.popen.pid, os.WUNTRACED)
            worker.close()
            server.run(*push)
        wait_until(lambda n=n: proxy.info("stats")["proxy_given_back"] == n, "the job is put back")
        assert replies(c, [("SORT", "jobs", "BY", "nosort"), ("DEL", "jobs", "result")]) == [[b"a", b"b", b"c"], 1]


@pytest.mark.fixed_slots
def test_nor_does_the_reply_of_a_pop_across_shards(sandbox):
    deployment = start_shards(sandbox, 2, ("--maxclients", 100), ("--threads", 1, "--shared-memory", "yes", "--request-timeout", 60000))
    proxy, pop = deployment.proxy, ("BLPOP", "jobs", "a", "b", "c", 0)
    worker = proxy.connect()
    for _ in range(150):  # moves its connection into shared memory
        replies(worker, [("RPUSH", "jobs", "job"), pop])
    proxy.run("RPUSH", "jobs", "job")
    sent = proxy.info("transactions")["transactions_across_shards"]
    for server in deployment.servers:
        server.run("CLIENT", "PAUSE", 60000, "WRITE")
    worker.send(*pop)
    wait_until(lambda: proxy.info("transactions")["transactions_across_shards"] > sent, "the pop is on its way")
    wait_until(lambda: any(map(blocked, deployment.servers)), "a server holds it")
    with proxy.paused():
        os.waitpid(proxy.popen.pid, os.WUNTRACED)
        worker.close()
        for server in deployment.servers:
            server.run("CLIENT", "UNPAUSE")
        wait_until(lambda: not any(server.run("DBSIZE") for server in deployment.servers), "the job is popped")
    wait_until(lambda: proxy.run("LLEN", "jobs") == 1, "the job is put back")


@pytest.mark.parametrize("command", [("BLPOP", "jobs", 0), ("BLMOVE", "jobs", "{jobs}taken", "LEFT", "LEFT", 0), ("WAIT", 1, 0),
                                     ("BLPOP", "jobs", "a", "b", "c", 0)], ids=["pop", "move", "wait", "across"])
def test_the_end_of_a_client_is_seen_behind_a_long_pipeline(sandbox, command):
    proxy = start_shards(sandbox, 2).proxy
    worker = proxy.connect()
    worker.send(*command)
    worker.socket.sendall(WRITE * 20000)  # more than the sockets hold
    assert blocked(proxy) == 1
    worker.close()
    wait_until(lambda: blocked(proxy) == 0, "the proxy has noticed")
    proxy.run("RPUSH", "jobs", "job")
    wait_until(lambda: proxy.run("LLEN", "jobs") == 1, "the job stays")
    assert proxy.run("EXISTS", "result") == 0


def test_a_pipeline_behind_a_wait_is_limited_and_runs_afterwards(sandbox):
    _, proxy = start(sandbox, "--client-query-buffer-limit", "2mb")
    worker, flooder = proxy.connect(), proxy.connect()
    worker.socket.sendall(encode(("BLPOP", "jobs", 0)) + WRITE * 1500)
    with contextlib.suppress(ConnectionError):
        flooder.socket.sendall(encode(("BLPOP", "other", 0)) + WRITE * 3000)
    wait_until(lambda: "sent a request of more than" in proxy.log(), "the longer pipeline is refused")
    proxy.run("RPUSH", "jobs", "job")
    assert [worker.read() for _ in range(1501)] == [[b"jobs", b"job"]] + [b"OK"] * 1500
