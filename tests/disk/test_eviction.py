"""A cache whose memory and disk are both full."""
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
