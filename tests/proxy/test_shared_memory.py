"""When a proxy reaches a server through shared memory, and that the connection behaves as over TCP."""
import os
import pathlib
import resource

import pytest
from lib import Certificates, ReplyError, succeeds, wait_until
from lib.disk_states import container_of
from lib.relay import Relays
from lib.resp import replies


def start_proxy(sandbox, address, *options, **settings):
    return sandbox.proxy("--shard", "one", address, "0-16383", "--threads", 1, "--request-timeout", 60000, "--health-check-timeout", 60000,
                         "--shared-memory", "yes", *options, **settings)


def links(node):
    return node.info("clients")["shared_memory_connections"]


def wait_for_switch(proxy, server):
    wait_until(lambda: proxy.run("INCR", "n") and links(proxy) and links(server), "the connection uses shared memory")


def mappings(node):
    return pathlib.Path("/proc/%d/maps" % node.pid).read_text("ascii").count("memfd:torc")


@pytest.mark.parametrize("engines", [pytest.param(("auto", "epoll"), marks=pytest.mark.quick), ("epoll", "auto")], ids="-".join)
def test_the_life_of_a_connection(sandbox, rng, engines):
    server = sandbox.server("--io-engine", engines[0], "--maxclients", 100, password="secret")
    proxy = start_proxy(sandbox, server.address, "--io-engine", engines[1], "--server-password", "secret")
    wait_for_switch(proxy, server)
    client, values = proxy.connect(), [rng.randbytes(size) for size in (1, 30000, 700000, 0, 3000000, 100)]
    assert replies(client, [command for value in values for command in (("SET", "k", value), ("GET", "k"))])[1::2] == values

    operator = server.client()
    for entry in operator.client_list():
        assert entry["laddr"] == server.address
        operator.client_kill_filter(addr=entry["addr"], skipme=True)
    wait_until(lambda: "it closed the connection" in proxy.log(), "the proxy notices CLIENT KILL")
    wait_for_switch(proxy, server)

    server.pause()
    client.send("SET", "k", values[4])  # more than a ring holds
    server.kill()
    with pytest.raises(ReplyError, match="did not reply:|is down"):
        client.read()
    wait_until(lambda: mappings(proxy) == 1, "the proxy keeps only its doorbell")
    server.start()
    wait_until(lambda: succeeds(proxy.run, "INCR", "n"), "the proxy connects again")
    wait_for_switch(proxy, server)
    proxy.kill()
    wait_until(lambda: mappings(server) == 1, "the server keeps only its doorbell")


@pytest.mark.parametrize("case", ["option", "tls", "relay", "redis", "released", "descriptors", "file-size"])
def test_it_stays_on_tcp(sandbox, request, case):
    tls = Certificates(sandbox.folder) if case == "tls" else None
    server = sandbox.server("--maxclients", 100, tls=tls, start=False)
    if case == "redis":
        server.program = request.getfixturevalue("redis_server")
    elif case == "released":
        server.program = request.getfixturevalue("released") / "torc-server"
    elif case == "descriptors":
        server.options += ["--maxclients", 2**31 - 1]  # which is reduced to what the limit allows
    server.start()
    if case == "file-size":
        resource.prlimit(server.pid, resource.RLIMIT_FSIZE, (100000, 100000))
    address = Relays(sandbox, {server: "server"}).address(server) if case == "relay" else server.address
    proxy = start_proxy(sandbox, address, "--shared-memory", "no" if case == "option" else "yes", tls=tls)
    assert [proxy.run("INCR", "n") for _ in range(5)] == [1, 2, 3, 4, 5]
    if case == "descriptors" and resource.prlimit(server.pid, resource.RLIMIT_NOFILE)[1] > resource.getrlimit(resource.RLIMIT_NOFILE)[1]:
        pytest.skip("this user may raise the hard limit")
    assert links(proxy) == 0 and mappings(proxy) <= 1 and mappings(server) <= 1


def test_a_proxy_with_few_descriptors_still_opens_all_connections(sandbox):
    server = sandbox.server("--maxclients", 100, "--databases", 40)
    proxy = start_proxy(sandbox, server.address, "--databases", 40)
    resource.prlimit(proxy.pid, resource.RLIMIT_NOFILE, (100, 100))
    client = proxy.connect()
    for db in range(40):  # each has its own connection
        assert replies(client, [("SELECT", db), ("INCR", "n")]) == [b"OK", 1]


def test_the_rings_take_a_32nd_of_the_memory_at_most(sandbox):
    server = sandbox.server("--maxclients", 100)
    proxy = start_proxy(sandbox, server.address, "--bind", "127.0.0.1", machine=container_of(sandbox, 200 << 20))
    client = proxy.connect()
    for db in range(16):
        assert replies(client, [("SELECT", db), ("INCR", "n")]) == [b"OK", 1]
    assert mappings(proxy) == 1 + 2 * 6  # its doorbell; the rings and the server's doorbell for each connection


def test_the_memory_cannot_be_shrunk(sandbox):
    server = sandbox.server("--maxclients", 100)
    wait_for_switch(start_proxy(sandbox, server.address), server)
    (doorbell,) = (fd for fd in pathlib.Path("/proc/%d/fd" % server.pid).iterdir() if "memfd:torc" in os.path.realpath(fd))
    with pytest.raises(PermissionError):
        os.truncate(doorbell, 0)


@pytest.mark.parametrize("release", ["fourth_release", "latest_release"])
@pytest.mark.parametrize("older", ["server", "proxy"])
def test_an_earlier_release_shares_memory_with_this_one(sandbox, request, release, older):
    server = sandbox.server("--maxclients", 100, start=False)
    proxy = start_proxy(sandbox, server.address, start=False)
    (server if older == "server" else proxy).program = request.getfixturevalue(release) / ("torc-" + older)
    server.start()
    wait_for_switch(proxy.start(), server)


def test_busy_private_connections_share_memory_up_to_a_limit(sandbox):
    server = sandbox.server("--maxclients", 200)
    proxy = start_proxy(sandbox, server.address)
    wait_for_switch(proxy, server)
    workers, jobs = [proxy.connect() for _ in range(70)], [b"%d" % n for n in range(70)]

    def block_all():
        for worker in workers:
            worker.send("BLPOP", "queue", 0)
        wait_until(lambda: server.info("clients")["blocked_clients"] == len(workers), "all workers block")

    def links_after_round():
        block_all()
        proxy.run("RPUSH", "queue", *jobs)
        assert {worker.read()[1] for worker in workers} == set(jobs)
        return links(server)

    # A connection that is making its offer may be replaced by a new one, so the number of rounds varies.
    wait_until(lambda: links_after_round() > 32, "most connections use shared memory", pause_s=0)
    assert max(links_after_round() for _ in range(5)) <= 64

    block_all()
    for worker in workers[1:]:
        worker.close()
    wait_until(lambda: server.info("clients")["blocked_clients"] == 1, "only the remaining worker blocks")
    proxy.kill()
    wait_until(lambda: mappings(server) == 1, "the server keeps only its doorbell")
    assert server.run("RPUSH", "queue", "job") == server.run("LLEN", "queue") == 1
