"""A shard's databases cost memory only for the keys that they have."""
import pytest

from lib.resp import replies
from lib.scaling import start_cluster

KB = 1024
DATABASES = range(1, 16)


def in_each_database(connection, *commands):
    return replies(connection, [command for db in DATABASES for command in (("SELECT", db), *commands)])


@pytest.fixture
def server(sandbox):
    return start_cluster(sandbox, ("one",)).primary("one")


@pytest.mark.no_save_points
def test_a_database_costs_what_its_keys_need(server):
    def used():
        memory = server.info("memory")
        return memory["used_memory"] - memory["mem_not_counted_for_evict"] - memory["mem_clients_normal"]

    c = server.connect()
    c.run("SET", "key", 1)
    before = used()
    in_each_database(c, ("DBSIZE",), ("GET", "key"), ("SCAN", 0), ("KEYS", "*"))
    assert (used() - before) / len(DATABASES) < 8 * KB
    in_each_database(c, *[("SET", "key:%d" % i, 1) for i in range(5)])
    assert (used() - before) / len(DATABASES) < 64 * KB
    in_each_database(c, ("SET", "session", 1, "EX", 1000))
    assert (used() - before) / len(DATABASES) < 160 * KB
    in_each_database(c, ("FLUSHDB", "SYNC"))
    assert (used() - before) / len(DATABASES) < 16 * KB


def test_small_and_large_databases_swap_and_are_saved(server):
    sizes, c = {0: 3, 1: 40000, 2: 50}, server.connect()
    c.run("FLUSHALL")
    for db, count in sizes.items():
        replies(c, [("SELECT", db), ("DEBUG", "POPULATE", count), ("EXPIRE", "key:0", 1000)])
    replies(c, [("SWAPDB", 0, 2), ("SWAPDB", 1, 3), ("SELECT", 0), ("FLUSHDB",), ("SET", "new", 1, "EX", 1000)])
    digest = c.run("DEBUG", "DIGEST")
    c.run("DEBUG", "RELOAD")
    assert c.run("DEBUG", "DIGEST") == digest
    assert {db: row["keys"] for db, row in server.info("keyspace").items()} == {"db0": 1, "db2": 3, "db3": 40000}
