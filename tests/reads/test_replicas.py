"""A read on a replica shows nothing that has expired, and changes nothing."""
import pytest

from lib.proxy_clients import pipeline
from lib.readers import replica_of
from lib.repair import wait_until_caught_up


@pytest.mark.parametrize("listpack_entries", [128, 0])
def test_expired_data_is_hidden_from_each_read_and_stays_stored(sandbox, listpack_entries):
    """The primary deletes nothing here, as if its replica lagged."""
    options = ("--hash-max-listpack-entries", listpack_entries)
    primary = sandbox.server(*options)
    replica = replica_of(sandbox, primary, *options)
    p, r = primary.connect(), replica.connect()
    pipeline(p, [("DEBUG", "SET-ACTIVE-EXPIRE", 0), ("SET", "string", "secret", "PX", 1), ("RPUSH", "list", "part", "all"),
                 ("HSET", "part", "due", "secret", "live", 1), ("HPEXPIRE", "part", 1, "FIELDS", 1, "due"),
                 ("HSET", "all", "due", "secret"), ("HPEXPIRE", "all", 1, "FIELDS", 1, "due"), ("DEBUG", "SLEEP", 0.01)])
    wait_until_caught_up(primary, replica)
    changes = replica.info("persistence")["rdb_changes_since_last_save"]

    reads = {
        "HGET part due": None, "HMGET part due live": [None, b"1"], "HEXISTS part due": 0, "HSTRLEN part due": 0, "HLEN part": 1,
        "HGETALL part": [b"live", b"1"], "HKEYS part": [b"live"], "HVALS part": [b"1"], "HTTL part FIELDS 1 due": [-2],
        "HRANDFIELD part": b"live", "HRANDFIELD part 5": [b"live"], "HRANDFIELD part -3": [b"live"] * 3,
        "HSCAN part 0": [b"0", [b"live", b"1"]], "SORT_RO list BY nosort GET *->due GET *->live": [None, b"1", None, None],
        "HLEN all": 0, "HGETALL all": [], "HRANDFIELD all": None, "GET string": None}
    for name in ("all", "string"):
        reads |= {"EXISTS " + name: 0, "TOUCH " + name: 0, "TTL " + name: -2, "DUMP " + name: None,
                  "OBJECT ENCODING " + name: None, "MEMORY USAGE " + name: None}
        assert replica.run("TYPE", name) == "none"
    assert dict(zip(reads, pipeline(r, [read.split() for read in reads]))) == reads
    assert r.run("EVAL_RO", "return {redis.call('HLEN', 'part'), redis.call('HKEYS', 'part'), redis.call('EXISTS', 'all')}", 0) == [
        1, [b"live"], 0]
    assert sorted(r.run("KEYS", "*")) == sorted(r.run("SCAN", 0, "COUNT", 100)[1]) == [b"list", b"part"]
    assert set(pipeline(r, [("RANDOMKEY",)] * 60)) == {b"list", b"part"}
    payload = r.run("DUMP", "part")
    assert b"secret" not in payload

    second = replica_of(sandbox, replica, *options)
    assert p.run("DEBUG", "DIGEST") == r.run("DEBUG", "DIGEST") == second.connect().run("DEBUG", "DIGEST")
    assert r.run("DBSIZE") == 4 and replica.info("persistence")["rdb_changes_since_last_save"] == changes
    assert pipeline(p, [("RESTORE", "copy", 0, payload), ("HGETALL", "copy")])[1] == [b"live", b"1"]


def test_only_the_primary_stores_the_count_of_a_hyperloglog(sandbox):
    primary = sandbox.server()
    replica = replica_of(sandbox, primary)
    p, r = primary.connect(), replica.connect()
    p.run("PFADD", "visitors", "a", "b")
    for counting in (r, p):
        wait_until_caught_up(primary, replica)
        assert counting.run("PFCOUNT", "visitors") == 2
        wait_until_caught_up(primary, replica)
        assert r.run("GET", "visitors") == p.run("GET", "visitors")
