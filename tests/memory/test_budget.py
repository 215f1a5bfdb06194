"""Work of the server's own does not change what fits."""
from lib import wait_until


def test_a_snapshot_evicts_nothing_when_cold_keys_fill_the_memory(sandbox, rng):
    server = sandbox.server("--maxmemory", "8mb", "--maxdisk", "200mb", "--maxmemory-policy", "allkeys-lru")
    client = server.client()
    while client.info("stats")["evicted_keys"] < 1000:
        client.mset({rng.randbytes(200): rng.randbytes(800) for _ in range(50)})
    while True:
        client.delete(*client.scan(count=100)[1])
        wait_until(lambda: client.info("memory")["disk_keys"] == client.dbsize(), "all values have left")
        memory = client.info("memory")
        # mem_not_counted_for_evict can include a client's freed buffer until the next tick.
        if memory["used_memory"] - memory["disk_buffer_bytes"] < memory["maxmemory"] - 24000:  # room for the snapshot's own structs
            break
    keys = client.dbsize()
    client.pipeline(transaction=False).bgsave().ping().ping().execute()
    wait_until(lambda: not client.info("persistence")["rdb_bgsave_in_progress"], "the snapshot is saved")
    assert client.dbsize() == keys


def test_a_replica_that_is_too_small_is_never_ready(sandbox, rng):
    primary, replica = sandbox.server("--repl-diskless-sync-delay", 0), sandbox.server("--maxmemory", "8mb")
    writer, client = primary.client(), replica.client()
    for _ in range(150):
        writer.mset({rng.randbytes(8): rng.randbytes(1000) for _ in range(100)})
    client.replicaof("127.0.0.1", primary.port)

    def has_verdict():
        return (word := client.info()["takeover_obstacle"]) in ("none", "memory") and word

    assert wait_until(has_verdict, "the replica has loaded the data") == "memory"
