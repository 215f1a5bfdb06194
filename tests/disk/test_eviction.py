"""A server whose memory is full of values that cannot go to disk."""
import os

import pytest
import redis
from lib.disk_states import SMALL_DISK, fill_beyond_memory, write_batch


def test_a_full_cache_evicts_little_more_than_it_must(sandbox):
    """Evicting a cold key frees space on the disk, but hardly any memory."""
    client = sandbox.server(*SMALL_DISK, "--maxmemory-policy", "allkeys-lru").client()
    fill_beyond_memory(client, 25)
    most = client.dbsize()
    for _ in range(30):
        write_batch(client)
        most = max(most, client.dbsize())
        assert client.dbsize() > 0.85 * most


@pytest.mark.parametrize("release", ["FT.DROPINDEX i", "SWAPDB 0 1"])
def test_keys_that_enter_an_index_stay_in_memory_until_they_leave_it(sandbox, release):
    client = sandbox.server(*SMALL_DISK, "--maxdisk", "100mb").client()
    for n in range(2000):
        client.hset("old:%d" % n, "text", os.urandom(15000))
    client.execute_command("FT.CREATE", "i", "PREFIX", 1, "new:", "SCHEMA", "n", "NUMERIC")
    with pytest.raises(redis.ResponseError, match="Renamed .* do not fit into maxmemory"):
        all(client.rename("old:%d" % n, "new:%d" % n) for n in range(2000))
    assert client.info("memory")["used_memory"] < 20 << 20
    assert client.pipeline(transaction=False).execute_command(*release.split()).set("more", "x").execute()
    assert sum(db["keys"] for db in client.info("keyspace").values()) == 2001
