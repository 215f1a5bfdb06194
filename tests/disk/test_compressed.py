"""Values that were compressed in memory come back from disk at their full size. No check may count on less."""
import hashlib
import json

import pytest
import redis
from lib import wait_until
from lib.shards import start_shards

KEYS = 12000
OPTIONS = ("--maxmemory", "100mb", "--maxdisk", "200mb", "--disk-segment-bytes", "256kb", "--maxmemory-policy", "allkeys-lru",
           "--string-compression", "yes")


def text(seed, length):
    return hashlib.shake_128(b"%d" % seed).hexdigest(length // 2)


def write_compressed(server, prefix, *command):
    client = server.client()
    for first in range(0, KEYS, 200):
        pipeline = client.pipeline(transaction=False)
        for n in range(first, first + 200):
            document = json.dumps({"id": n, "token": text(n, 200), "settings": text(-1, 1800)})
            pipeline.execute_command(command[0], prefix + str(n), *command[1:], document)
        pipeline.execute()
    wait_until(lambda: client.info("memory")["compression_saved"] > KEYS * 1600, "the values are compressed")
    return client


def send_to_disk(client):
    client.config_set("disk-spill-all", "yes")
    wait_until(lambda: client.info("memory")["disk_keys"] == KEYS, "the values are on disk")
    client.config_set("disk-spill-all", "no")


@pytest.mark.parametrize("write", [("SET",), ("JSON.SET", "$")], ids=lambda write: write[0])
def test_values_do_not_come_back_unless_they_fit(sandbox, write):
    client = write_compressed(sandbox.server(*OPTIONS), "k", *write)
    send_to_disk(client)
    client.config_set("maxmemory", "16mb")
    with pytest.raises(redis.ResponseError, match="Raise maxmemory first") as refusal:
        client.config_set("maxdisk", 0)
    if write[0] == "JSON.SET":
        with pytest.raises(redis.ResponseError, match="documents of indexes stay in memory"):
            client.execute_command("FT.CREATE", "i", "ON", "JSON", "SCHEMA", "$.id", "NUMERIC")
    advised_mb = int(str(refusal.value).split("at least ")[1].split()[0])
    client.execute_command("CONFIG", "SET", "maxmemory", "%dmb" % (16 + advised_mb + 1), "maxdisk", 0)
    wait_until(lambda: client.info("memory")["disk_status"] == "off", "all values are back")
    assert client.dbsize() == KEYS


@pytest.mark.parametrize("place", ["memory", "disk"])
def test_slots_do_not_move_unless_they_fit(sandbox, place):
    """Values in the source's memory count at their compressed size, so then the target notices it during the copy."""
    deployment = start_shards(sandbox, 2, OPTIONS)
    source, target = deployment.primary("shard0"), deployment.primary("shard1")
    client = write_compressed(source, "{b}", "SET")
    if place == "disk":
        send_to_disk(client)
    target.run("CONFIG", "SET", "maxmemory", "10mb", "maxdisk", "10mb", "string-compression", "no")
    assert "not enough memory on the target" in deployment.ctl("--yes", "move", "shard1", "3300").output
    assert client.dbsize() == KEYS and target.info("stats")["evicted_keys"] == 0
