"""Large writes wait while they outrun the eviction of small keys. Each one still runs once, and in its order."""
import pytest

from lib import wait_until
from lib.datasets import primaries, sharded
from lib.resp import replies

MB = 1 << 20
LIMIT, VALUE = 16 * MB, b"v" * (MB // 2)
WRITES, PIPELINED = 24, 4
APPEND = "return redis.call('append', KEYS[1], ARGV[1])"


def fill(server, prefix="key"):
    """A full cache of small keys, which evicts as slowly as it can."""
    server.run("DEBUG", "POPULATE", 150000, prefix, 80)
    server.run("CONFIG", "SET", "maxmemory", LIMIT, "maxmemory-policy", "allkeys-lru", "maxmemory-eviction-tenacity", 0)
    wait_until(lambda: counted(server.info("memory")) < LIMIT + MB, "the cache is at its limit")


def counted(memory):
    return memory["used_memory"] - memory["mem_not_counted_for_evict"]


def own_tag(server):
    """A hash tag of one of the server's slots."""
    tags = ["{%d}" % i for i in range(20)]
    return tags[replies(server.connect(), [("EXISTS", tag) for tag in tags]).index(0)]


def plain(key):
    return [(("APPEND", key, VALUE), len(VALUE))]


def in_a_transaction(key):
    return [(("MULTI",), b"OK"), (("APPEND", key, VALUE), b"QUEUED"), (("STRLEN", key), b"QUEUED"), (("EXEC",), [len(VALUE)] * 2)]


def in_a_script(key):
    return [(("EVAL", APPEND, 1, key, VALUE), len(VALUE))]


def write_near_the_limit(connection, server, requests_for):
    """`requests_for` gives the commands that write a new key, and their replies."""
    for first in range(0, WRITES, PIPELINED):
        requests = [request for i in range(first, first + PIPELINED) for request in requests_for("large:%d" % i)]
        assert replies(connection, [command for command, _ in requests]) == [reply for _, reply in requests]
        assert counted(server.info("memory")) < LIMIT + 4 * MB
    assert server.info("stats")["evicted_keys"] > 50000


@pytest.mark.parametrize("requests_for", [plain, in_a_transaction, in_a_script])
def test_memory_stays_near_the_limit(sandbox, requests_for):
    server = sandbox.server("--string-compression", "no")
    fill(server)
    write_near_the_limit(server.connect(), server, requests_for)


def test_a_replica_gets_the_writes_and_the_evictions(sandbox):
    primary, replica = sandbox.server("--string-compression", "no"), sandbox.server()
    fill(primary)
    replica.follow(primary)
    write_near_the_limit(primary.connect(), primary, in_a_transaction)
    primary.run("CONFIG", "SET", "maxmemory", 0)
    digest = primary.run("DEBUG", "DIGEST")
    wait_until(lambda: replica.run("DEBUG", "DIGEST") == digest, "the replica has the primary's data")
    assert primary.info("stats")["sync_full"] == 1


@pytest.mark.parametrize("full_shard", [0, 1])
def test_a_transaction_across_shards(sandbox, full_shard):
    """The full shard coordinates in one case, and participates in the other."""
    deployment = sharded(sandbox, 2, options=("--cluster-enabled", "yes", "--string-compression", "no"))
    servers = primaries(deployment)
    tags = [own_tag(server) for server in servers]
    fill(servers[full_shard], tags[full_shard])

    def on_both_shards(key):
        values = [VALUE if shard == full_shard else b"v" for shard in range(2)]
        appends = [(("APPEND", tag + key, value), b"QUEUED") for tag, value in zip(tags, values)]
        return [(("MULTI",), b"OK"), *appends, (("EXEC",), [len(value) for value in values])]

    write_near_the_limit(deployment.proxy.connect(), servers[full_shard], on_both_shards)
