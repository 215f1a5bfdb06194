"""A planned handover gives the proxy's clients no error, and makes no server sync in full."""
import concurrent.futures
import queue
import threading

import pytest
import redis

from lib import ROOT, Counters, Deployment, wait_until
from lib.deployment import GROUP

HANDOVERS = 4


@pytest.fixture(params=[(), ("--cluster-enabled", "yes")], ids=["plain", "cluster"])
def deployment(sandbox, request):
    return Deployment(sandbox, use_ctl=True, tolerant=True, server_options=request.param).start(replicate=False)


def hand_over_while(deployment, work, threads):
    """Repeats work(client) in each thread during the handovers. Returns the number of calls."""
    stop = threading.Event()

    def repeat():
        client, count = deployment.proxy.client(), 0
        while not stop.wait(0.002):
            work(client)
            count += 1
        return count

    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        results = [pool.submit(repeat) for _ in range(threads)]
        try:
            for _ in range(HANDOVERS):
                deployment.wait_until_healthy()
                deployment.hand_over()
        finally:
            stop.set()
    return sum(result.result() for result in results)


def test_transactions_run_once(deployment):
    count = hand_over_while(deployment, lambda client: client.pipeline().incr("n").get("n").execute(), 6)
    assert int(deployment.proxy.client().get("n")) == count


def test_primary_with_a_slow_disk_gives_no_error(sandbox):
    """It holds requests until it has stored its new role, long after the proxy has learned of its successor."""
    deployment, slow = Deployment(sandbox, use_ctl=True, tolerant=True), sandbox.folder / "slow"
    deployment.servers[0].env.update(LD_PRELOAD=sandbox.preload_library(ROOT / "tests/failover/slow_disk.c"), TORC_TEST_SLOW_DISK=str(slow))
    deployment.start()
    with concurrent.futures.ThreadPoolExecutor() as pool, Counters(deployment, 2, pause_s=0.01) as counters:
        job = pool.submit(deployment.proxy.client().blpop, "jobs", 30)
        wait_until(lambda: deployment.primary().info("clients")["blocked_clients"], "the worker waits")
        slow.touch()
        deployment.hand_over()
        deployment.proxy.client().rpush("jobs", "job")
        assert job.result() == (b"jobs", b"job")
        counters.wait_for_progress()
    counters.assert_undisturbed()


def test_successor_that_has_restarted_unnoticed_gives_no_error(sandbox, network):
    """The proxy's connections to it were never closed, and lead nowhere."""
    machines = network.add_machines(3)
    deployment = Deployment(sandbox, {GROUP: 2}, use_ctl=True, tolerant=True, machines=machines).start()
    successor = deployment.servers[1]
    wait_until(lambda: sum(c["lib-name"] == "torc-proxy" for c in successor.client().client_list()) == 2, "both threads check the replica")
    ports = [c["addr"].split(":")[1] for c in successor.client().client_list() if c["lib-name"] == "torc-proxy"]
    machines[1].power_off()
    machines[1].power_on()
    for port in ports:
        machines[1].ip("rule", "add", "dport", port, "blackhole")
    deployment.recover()
    with Counters(deployment, 2, pause_s=0.01) as counters:
        assert deployment.hand_over() is successor
        counters.wait_for_progress()
    counters.assert_undisturbed()


def test_watches_see_no_error(deployment):
    """The proxy may know the new primary before that server does."""
    def watch(_):
        connection = connections.get()
        assert connection.run("WATCH", "n") == b"OK"
        connection.run("UNWATCH")
        connections.put(connection)

    connections = queue.SimpleQueue()
    for _ in range(4):
        connections.put(deployment.proxy.connect())
    assert hand_over_while(deployment, watch, 4) > 0


def test_blocked_clients_keep_waiting(deployment):
    commands = [("BLPOP", "list", 0), ("BZPOPMIN", "zset", 0), ("XREAD", "BLOCK", 0, "STREAMS", "stream", 0)]
    connections = [deployment.proxy.client().connection_pool.get_connection(words[0]) for words in commands]
    for connection, words in zip(connections, commands):
        connection.send_command(*words)
    for _ in range(2):
        wait_until(lambda: sum(s.info("clients")["blocked_clients"] for s in deployment.servers) == 3, "all clients are blocked")
        deployment.wait_until_healthy()
        deployment.hand_over()
    client = deployment.proxy.client()
    client.rpush("list", "a")
    client.zadd("zset", {"b": 1})
    client.xadd("stream", {"c": 1}, id="1-1")
    assert [connection.read_response() for connection in connections] == [
        [b"list", b"a"], [b"zset", b"b", b"1"], [[b"stream", [[b"1-1", [b"c", b"1"]]]]]]


def test_messages_and_scripts_cause_no_full_sync(sandbox):
    """A fenced primary still runs both commands, but must not add them to its replication stream."""
    deployment = Deployment(sandbox, tolerant=True).start()
    clients = [server.client() for server in deployment.servers]

    def publish_everywhere(_):
        for client in clients:
            try:
                client.publish("channel", "message")
                client.script_load("return 1")
            except redis.ConnectionError:
                pass  # a demoted primary disconnects its clients

    before = sum(server.info("stats")["sync_full"] for server in deployment.servers)
    hand_over_while(deployment, publish_everywhere, 1)
    deployment.wait_until_healthy()
    assert sum(server.info("stats")["sync_full"] for server in deployment.servers) == before


def test_a_replica_refuses_the_proxy_until_it_asks_for_replica_reads(sandbox):
    """The proxy is not disconnected, so this is what keeps it from reading old data at a former primary."""
    deployment = Deployment(sandbox, {GROUP: 2}, tolerant=True).start()
    old = deployment.primary()
    like_proxy, plain = old.client(single_connection_client=True), old.client(single_connection_client=True)
    like_proxy.execute_command("CLIENT", "SETINFO", "lib-name", "torc-proxy")
    proxy_id, plain_id = like_proxy.client_id(), plain.client_id()
    deployment.hand_over()
    deployment.wait_until_healthy()
    wait_until(lambda: all(int(c["id"]) != plain_id for c in like_proxy.client_list()), "the plain client is disconnected")
    assert like_proxy.client_id() == proxy_id
    with pytest.raises(redis.ReadOnlyError):
        like_proxy.get("probe")
    like_proxy.readonly()
    assert like_proxy.get("probe") == b"1"
