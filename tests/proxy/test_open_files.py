"""A proxy serves each client that it accepts, also when its threads, shards and databases outnumber its file descriptors."""
import resource
import select

import pytest
from lib import Certificates, ReplyError, wait_until

THREADS, SHARDS = 8, 4


def start(sandbox, limits, *options, tls=None):
    servers, size = [sandbox.server(tls=tls) for _ in range(SHARDS)], 16384 // SHARDS
    for i, server in enumerate(servers):
        options += ("--shard", "s%d" % i, server.address, "%d-%d" % (i * size, (i + 1) * size - 1))
    proxy = sandbox.proxy("--threads", THREADS, "--request-timeout", 60000, "--health-check-timeout", 60000, *options, tls=tls, start=False)
    proxy.start(preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, limits))
    # The first thread answers while the others still open their descriptors.
    wait_until(lambda: "Ready to accept connections" in proxy.log(), "every thread has started")
    return proxy, servers


@pytest.mark.parametrize("hard, engine, has_tls", [(4096, "auto", False), (320, "auto", False), (320, "epoll", False),
                                                   pytest.param(320, "auto", True, marks=pytest.mark.soak)])
def test_clients_use_all_databases(sandbox, hard, engine, has_tls):
    proxy, _ = start(sandbox, (256, hard), "--maxclients", 50, "--io-engine", engine, tls=Certificates(sandbox.folder) if has_tls else None)
    clients = [proxy.client() for _ in range(32)]
    for db in range(16):
        for count, client in enumerate(clients, 1):
            pipeline = client.pipeline(transaction=False).select(db)
            assert pipeline.incr("a").incr("b").incr("c").incr("d").execute()[1:] == [count] * SHARDS
    assert ("Too many open files" in proxy.log()) == (hard == 320) and "is down" not in proxy.log()


def test_clients_leave_descriptors_for_the_servers(sandbox):
    proxy, servers = start(sandbox, (600, 600))
    limit = proxy.info("clients")["maxclients"]
    assert 150 <= limit < int(proxy.run("CONFIG", "GET", "maxclients")[1])
    assert "only %d clients" % limit in proxy.log()
    producer, workers = proxy.connect(), []
    with pytest.raises((ReplyError, ConnectionError)):
        for _ in range(limit):
            worker = proxy.connect()
            worker.run("DBSIZE")
            worker.send("BLPOP", "queue", 0)
            workers.append(worker)
    assert len(workers) > limit - 5
    wait_until(lambda: sum(server.info("clients")["blocked_clients"] for server in servers) == len(workers), "all workers block")
    producer.run("RPUSH", "queue", *["job"] * len(workers))
    assert all(worker.read() == [b"queue", b"job"] for worker in workers)


def test_a_subscription_without_a_descriptor_is_not_confirmed(sandbox):
    proxy, servers = start(sandbox, (600, 600), "--request-timeout", 100)
    subscriber = proxy.connect()
    subscriber.run("PING")
    resource.prlimit(proxy.pid, resource.RLIMIT_NOFILE, (3, 600))
    subscriber.send("SUBSCRIBE", "news")
    assert not select.select([subscriber.socket], [], [], 1)[0]
    resource.prlimit(proxy.pid, resource.RLIMIT_NOFILE, (600, 600))
    assert subscriber.read() == [b"subscribe", b"news", 1]
    assert sum(server.run("PUBLISH", "news", "first") for server in servers) == 1
