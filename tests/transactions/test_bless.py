"""Blessings through a proxy. tests/matrix takes them along all other paths."""
import itertools

import pytest

from lib import Deployment, wait_until
from lib.scaling import CLUSTER_MODE
from lib.transactions import key_on

pytestmark = pytest.mark.fixed_slots

# Each command gives TO a new value. True: the blessing comes from FROM. False: TO keeps its own.
COMMANDS = {"RENAME FROM TO": True, "COPY FROM TO REPLACE": True, "SUNIONSTORE TO FROM": False, "SORT FROM BY nosort STORE TO": False,
            "SORT FROM BY w* STORE TO": False, "ZUNIONSTORE TO 1 FROM AGGREGATE COUNT": False, "MSET TO 1 FROM 2": False}


def blessed_keys(client):
    cursor, found = None, set()
    while cursor != b"0":
        cursor, names = client.run("BLESS", "SCAN", cursor or 0, "NO-EVICT", "COUNT", 10)
        found.update(name.decode() for name in names)
    return found


def test_blessings_across_shards_are_those_of_one_server(sandbox):
    options = [*CLUSTER_MODE, "--appendonly", "yes", "--enable-debug-command", "local"]
    d = Deployment(sandbox, {"a": 1, "b": 1}, sentinels=1, use_ctl=True, tolerant=True, server_options=options).start(replicate=False)
    c, expected = d.proxy.connect(), set()
    a, b = key_on(d, "a"), key_on(d, "b")
    for n, (text, tags, blessed, in_script) in enumerate(itertools.product(COMMANDS, [(a, b), (b, a)], ["FROM", "TO"], [False, True])):
        keys = {name: "{%s}%d:%s" % (tag, n, text) for name, tag in zip(["FROM", "TO"], tags)}
        for key in keys.values():
            c.run("SADD", key, 1, 2)
        c.run("BLESS", "SET", keys[blessed], "NO-EVICT")
        words = [keys.get(word, word) for word in text.split()]
        c.run(*["EVAL", "return redis.call(unpack(ARGV))", 2, *keys.values()] * in_script, *words)
        if COMMANDS[text] == (blessed == "FROM"):
            expected.add(keys["TO"])
        if blessed == "FROM" and words[0] != "RENAME":
            expected.add(keys["FROM"])
    assert blessed_keys(c) == expected
    assert len(c.run("EVAL", "return redis.call('BLESS', 'SCAN', 0, 'NO-EVICT')[2]", 0)) == len(expected)
    for server in d.servers:
        server.run("DEBUG", "LOADAOF")
        server.run("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", 1)
    wait_until(lambda: c.run("DBSIZE") == len(expected), "all other keys are evicted")
    assert blessed_keys(c) == expected
    by_slot = c.run("BLESS", "SCAN", 1 << 52, "NO-EVICT")[1]  # the cursor that a scan has once slots have moved
    assert {name.decode() for name in by_slot} == {key for key in expected if key.startswith("{%s}" % a)}


def test_a_replaced_document_stays_blessed(sandbox):
    c = sandbox.server("--appendonly", "yes", "--enable-debug-command", "local").connect()
    c.run("FT.CREATE", "i", "SCHEMA", "a", "TEXT")
    c.run("HSET", "k", "a", "old")
    for command in "BLESS SET k NO-EVICT", "FT.ADD i k 1 REPLACE FIELDS a new", "DEBUG LOADAOF":
        c.run(*command.split())
        assert blessed_keys(c) == {"k"}
