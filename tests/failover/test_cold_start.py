"""A deployment is stopped cleanly, and started again."""
from lib import GROUP, Deployment, wait_until


def offset(server):
    return server.info("replication")["master_repl_offset"]


def test_aof_ends_at_the_offset_of_a_clean_shutdown(sandbox):
    """PINGs advance the replication stream without a write. A server whose files ended before them would count as crashed."""
    primary, replica = sandbox.server("--repl-ping-replica-period", 1), sandbox.server("--appendonly", "yes")
    replica.follow(primary)
    wait_until(lambda: not any(replica.info("persistence")["aof_rewrite_" + state] for state in ("in_progress", "scheduled")),
               "the replica has its AOF")
    primary.client().set("key", "value")
    wait_until(lambda: replica.client().get("key"), "the replica has the key")
    written = offset(replica)
    wait_until(lambda: offset(replica) > written, "a PING has arrived")
    primary.kill()
    wait_until(lambda: not replica.follows(primary), "the link is down")
    before = offset(replica)
    assert replica.stop() == 0
    replica.options += ["--replicaof", primary.host, primary.port]
    assert offset(replica.start()) == before


def test_cold_start_takes_one_failover(sandbox):
    """A second one would cost the replicas a full sync, and make them keep their data aside for no reason."""
    deployment = Deployment(sandbox, server_options=["--appendonly", "yes"], tolerant=True).start()
    deployment.set_acks(1)
    deployment.proxy.client().set("key", "value")
    epoch = deployment.epoch()
    for node in deployment.sentinels + deployment.servers:
        assert node.stop() == 0
    deployment.recover()
    deployment.wait_for_writes()
    assert deployment.proxy.client().get("key") == b"value"
    assert deployment.epoch() == epoch + 1
    assert "possible-loss" not in deployment.record().settings[GROUP]
    assert [server.info("replication")["discarded_files"] for server in deployment.servers] == [0, 0, 0]


def test_primary_stops_waiting_when_all_others_have_gone(sandbox):
    deployment = Deployment(sandbox, server_options=["--shutdown-timeout", 600], tolerant=True).start()
    primary = deployment.primary()
    others = deployment.sentinels + deployment.replicas()
    for sentinel in deployment.sentinels:
        sentinel.pause()
    primary.popen.terminate()
    wait_until(lambda: "asked to hand the role" in primary.log(), "the primary waits for a handover")
    for node in others:
        node.kill()
    assert primary.wait() == 0
