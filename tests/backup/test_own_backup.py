"""Whatever fills a server or a machine can be backed up, and restored with the same settings. With less room, nothing is deleted."""
import itertools

import pytest
import redis

from deployment.test_lending import infos
from deployment.test_ready import start
from lib import wait_until
from lib.datasets import run_tool
from lib.sessions import session

CACHE = {"maxmemory-policy": "allkeys-lru"}
MACHINE = {"shards": 2, "replicas": 0, "memory": "28mb"}


def noise(size):
    return lambda rng: rng.randbytes(size)


def page(rng):
    return session(rng) + rng.randbytes(500).hex().encode() + session(rng)


# The options of a server or the settings of a deployment file; the names of the keys; their values.
ROWS = {
    "tiny": ({"maxmemory": "4mb"}, "%d", noise(1000)),
    "tiny-cache": ({"maxmemory": "4mb", **CACHE}, "%d", noise(1000)),
    "unused-backlog": ({"maxmemory": "12mb", "repl-backlog-size": "8mb"}, "%d", noise(4000)),
    "long-strings": ({"maxmemory": "16mb"}, "%d", noise(500_000)),
    "compressed": ({"maxmemory": "8mb"}, "%d", page),
    "cold-keys-fill-memory": ({"maxmemory": "8mb", "maxdisk": "1gb", **CACHE}, "%0102d", noise(200)),
    "full-disk": ({"maxmemory": "8mb", "maxdisk": "96mb"}, "%d", noise(500_000)),
    "full-disk-cache": ({"maxmemory": "8mb", "maxdisk": "32mb", **CACHE}, "%d", noise(3000)),
    "full-disk-compressed": ({"maxmemory": "8mb", "maxdisk": "32mb"}, "%d", page),
    "shards": (MACHINE, "%d", noise(8000)),
    "shards-with-disk": ({**MACHINE, "maxdisk": "96mb", "options": CACHE}, "%d", noise(60_000)),
    "borrower": (MACHINE, "{a}%d", noise(8000)),
    "borrower-with-disk": ({**MACHINE, "maxdisk": "128mb"}, "{a}%d", noise(100_000)),
}


def fill(client, name, value):
    """Writes until a key is evicted or refused."""
    numbers, batch = itertools.count(), 1 + 50_000 // len(value())
    while not client.info("stats")["evicted_keys"]:
        pipeline = client.pipeline(transaction=False)
        for number in itertools.islice(numbers, batch):
            pipeline.set(name % number, value())
        try:
            pipeline.execute()
        except redis.ResponseError as error:
            assert "maxmemory" in str(error)
            return


def launch(sandbox, settings):
    """Returns a client, and a function that runs torc-ctl and returns its output."""
    if "shards" in settings:
        _, machine = start(sandbox, **settings)
        return machine.client(), lambda *words: machine.ctl("--yes", *words, check=False).stdout
    server = sandbox.server(*(word for name, value in settings.items() for word in ("--" + name, value)))
    return server.client(), lambda *words: run_tool(sandbox, "torc-ctl", "--yes", "--server", server.address, *words).output


@pytest.mark.parametrize("row", ROWS)
def test_what_was_accepted_is_restored(sandbox, rng, row):
    settings, name, value = ROWS[row]
    client, ctl = launch(sandbox, settings)
    folder = sandbox.folder / "backup"
    fill(client, name, lambda: value(rng))
    output = ctl("backup", folder)
    assert "Saved " in output and "more memory than its limit" not in output, output
    count = int(output.split("Saved ")[-1].split()[0])
    output = ctl("restore", folder)
    assert "Restored %d keys" % count in output and client.dbsize() == count, output
    if "shards" in settings:
        return
    client.flushall()
    client.config_set("maxmemory", client.info("memory")["maxmemory"] * 2 // 3)
    client.set("old", 1)
    output = ctl("restore", folder)
    if value is page and "Restored" in output:  # the filling may have outrun compression
        assert client.dbsize() == count
    else:
        assert "would need about" in output and client.keys() == [b"old"], output


def test_a_restored_cache_evicts_for_its_reserve_only_after_a_write(sandbox, rng):
    """One shard has nearly all keys, and they fill half of the reserve. The write is for the other shard."""
    _, machine = start(sandbox, sentinels=1, **MACHINE)
    client, folder = machine.client(), sandbox.folder / "backup"
    fill(client, "{a}%d", lambda: rng.randbytes(8000))
    client.delete(*("{a}%d" % number for number in range(50)))
    count = client.dbsize()
    machine.ctl("backup", folder)
    client.flushall()
    client.config_set("maxmemory-policy", "allkeys-lru")
    machine.ctl("--yes", "restore", folder, "--data-only")
    uptime = infos(machine)[0]["uptime_in_seconds"]
    wait_until(lambda: infos(machine)[0]["uptime_in_seconds"] > uptime + 2, "the shards have had many ticks")
    assert client.dbsize() == count
    client.set("{b}", 1)
    wait_until(lambda: client.dbsize() < count, "the large shard makes the reserve")
