"""Fields of INFO and MEMORY STATS move with what they count."""
import pytest

from lib import TIMEOUT_S, wait_until


def test_replication(sandbox):
    primary = sandbox.server("--repl-backlog-size", "8mb")
    replica = sandbox.server("--replica-read-only", "no")
    replica.follow(primary)
    client = primary.client()
    replica.run("SET", "own", 1, "EX", 1000)
    replica.run("SET", "clash", 1)
    client.lpush("clash", 1)
    for _ in range(60):
        client.set("k", "v" * 100000)
    wait_until(lambda: client.set("k", "v" * 1000) and primary.info("stats")["instantaneous_output_repl_kbps"] > 0
               and replica.info("stats")["instantaneous_input_repl_kbps"] > 0, "both ends report traffic")
    assert client.wait(1, int(TIMEOUT_S * 1000)) == 1
    stats = client.memory_stats()
    assert stats["replication.backlog"] >= 6000000 > 4 * stats["dataset.bytes"]
    figures = replica.info("stats")
    assert (figures["unexpected_error_replies"], figures["slave_expires_tracked_keys"]) == (1, 1)
    replica.run("CONFIG", "RESETSTAT")
    assert replica.info("stats")["unexpected_error_replies"] == 0

    before = replica.info("replication")["master_total_sync_attempts"]
    primary.stop()
    wait_until(lambda: replica.info("replication")["total_disconnect_time_sec"] > 0, "the outage is counted")
    state = replica.info("replication")
    assert state["master_total_sync_attempts"] - before == state["master_current_sync_attempts"] > 0

    other = sandbox.server("--repl-diskless-sync-delay", 0)
    replica.run("REPLICAOF", other.host, other.port)
    wait_until(lambda: replica.info("replication")["master_link_status"] == "up", "it follows another primary")
    state = replica.info("replication")
    assert (state["master_total_sync_attempts"], state["master_current_sync_attempts"]) == (1, 1)


@pytest.mark.quick
def test_clients_and_expiry(sandbox):
    server = sandbox.server()
    subscriber, watcher, client = server.connect(), server.connect(), server.client()
    subscriber.run("SUBSCRIBE", "news")
    watcher.run("WATCH", "a", "b")
    client.execute_command("CLIENT", "PAUSE", 100000, "WRITE")
    clients = client.info("clients")
    names = ["pubsub_clients", "watching_clients", "total_watched_keys", "paused_reason", "paused_actions"]
    assert [clients[name] for name in names] == [1, 1, 2, "client_pause", "write"]
    assert 0 < clients["paused_timeout_milliseconds"] <= 100000
    client.execute_command("CLIENT", "UNPAUSE")

    client.execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    client.set("k", 1, px=1)
    client.hset("h", mapping={"f": 1, "g": 2})
    client.execute_command("HPEXPIRE", "h", 20, "FIELDS", 1, "f")
    wait_until(lambda: client.info("stats")["expired_keys_with_volatile_items_stale_perc"] == 100, "the due field is seen")
    client.execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 1)
    names = ["expired_keys_active", "expired_subkeys_active", "expired_fields"]
    wait_until(lambda: [client.info("stats")[name] for name in names] == [1, 1, 1], "both expire without an access")

    client.config_resetstat()
    watcher.socket.sendall(b"PING\r\n" * 20)
    assert [watcher.read() for _ in range(20)] == [b"PONG"] * 20
    stats = client.info("stats")
    assert stats["avg_pipeline_length_sum"] == 21 and stats["avg_pipeline_length"] > 2


def test_files(sandbox):
    server = sandbox.server("--appendonly", "yes")
    client = server.client()
    wait_until(lambda: client.incr("k") and client.info("debug")["eventloop_duration_aof_sum"] > 0, "the time is counted")
    wait_until(lambda: not client.info("persistence")["aof_rewrite_in_progress"], "the first rewrite ends")
    (server.folder / "dump.rdb").mkdir()
    client.bgsave()
    wait_until(lambda: client.info("persistence")["rdb_saves_consecutive_failures"] == 1, "the save fails")
    (server.folder / "dump.rdb").rmdir()
    client.save()
    assert client.info("persistence")["rdb_saves_consecutive_failures"] == 0


def test_cluster_links(sandbox):
    servers = [sandbox.server("--cluster-enabled", "yes") for _ in range(2)]
    for server in servers:
        server.run("CLUSTER", "SETMAP", "epoch 1\nshard a %s 0-16383\nshard b %s\n" % (servers[0].address, servers[1].address))
    client = servers[0].client()
    wait_until(lambda: client.info("clients")["cluster_connections"] == 1, "the link is up")
    client.set("k", 1)
    stats = client.memory_stats()
    assert stats["cluster.links"] == client.info("memory")["mem_cluster_links"] > 0
    assert stats["db.0"]["overhead.hashtable.slot-to-keys"] > 0


def test_dataset_in_cluster_mode(sandbox):
    server = sandbox.server("--cluster-enabled", "yes")
    server.run("CLUSTER", "SETMAP", "epoch 1\nshard a %s 0-16383\n" % server.address)
    server.client().set("k", b"x" * 2000000)
    assert 2000000 < server.info("memory")["used_memory_dataset"] < 5000000
