"""Long reads in transactions and scripts across shards, on servers that are short of memory."""
import json
import random

import pytest

from lib.resp import replies
from lib.shards import start_shards
from lib.transactions import key_on, multi

pytestmark = pytest.mark.fixed_slots

ITEMS = [random.Random(i).randbytes(5000).hex() for i in range(100)]
TAKE = "local reply = redis.call(unpack(ARGV)) redis.call('DEL', unpack(KEYS)) return reply"


def test_long_reads_lose_no_data(sandbox):
    deployment = start_shards(sandbox, 2)
    c, servers = deployment.proxy.connect(), deployment.servers
    a, b = (key_on(deployment, group) for group in deployment.record().slots)
    c.run(*"FT.CREATE i ON JSON SCHEMA $.n NUMERIC".split())
    for server in servers:
        server.run("CONFIG", "SET", "working-memory", "256kb")
    for key in (a, b):
        for read in (("JSON.GET", key), ("JSON.MGET", a, b, "$"), ("FT.SEARCH", "i", "*"), ("FT.AGGREGATE", "i", "*", "LOAD", "*")):
            for commands in ([["MULTI"], ("MGET", a, b, a), read, ("DEL", a, b), ["EXEC"]],
                             [("EVAL", TAKE, 2, a, b, *read)], [("EVAL", TAKE, 1, key, *read)]):
                c.run("JSON.SET", key, "$", json.dumps(ITEMS))
                assert ITEMS[-1] in repr(replies(c, commands)) and not c.run("EXISTS", key), commands

    replies(c, [("RPUSH", a, *ITEMS), ("RPUSH", b, *ITEMS)] * 3)
    for server in servers:
        server.run("CONFIG", "SET", "working-memory", 0, "maxmemory-policy", "allkeys-lru",
                   "maxmemory", server.info("memory")["used_memory"] + 1_000_000)
    for key in (a, b):
        assert len(multi(c, ("MGET", a, b), ("LRANGE", key, 0, -1))[1]) == 300
        assert len(c.run("EVAL_RO", "return redis.call('LRANGE', ARGV[1], 0, -1)", 2, a, b, key)) == 300
    assert c.run("EXISTS", a, b) == 2
