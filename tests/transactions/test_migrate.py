"""MIGRATE waits without stopping the server, so other requests can meet its keys."""
import pytest

from lib import wait_until
from lib.resp import read_or_error

pytestmark = pytest.mark.fixed_slots


@pytest.mark.parametrize("keys, second_reply", [(["a"], b"NOKEY"), (["a", "b"], b"OK")])
@pytest.mark.parametrize("gives_up", [False, True])
def test_a_repeated_migrate_loses_no_key(sandbox, keys, second_reply, gives_up):
    source, target = sandbox.server(), sandbox.server()
    first, second = source.connect(), source.connect()
    first.run("MSET", "a", 1, "b", 1)
    command = ("MIGRATE", target.host, target.port, "", 0, 60000, "REPLACE", "KEYS")
    with target.paused():
        for count, (client, names) in enumerate([(first, ["a"]), (second, keys)], 1):
            client.send(*command, *names)
            wait_until(lambda count=count: source.info("clients")["blocked_clients"] == count, "MIGRATE waits")
        if gives_up:
            first.close()
    reply = read_or_error(second)
    assert gives_up or first.read() == b"OK"
    assert (target.run("EXISTS", *keys), source.run("EXISTS", *keys), reply) == (len(keys), 0, second_reply)


@pytest.mark.parametrize("delay, field", [("key-load-delay", "loading"), ("rdb-key-save-delay", "current_save_keys_total")])
def test_migrate_waits_for_a_reload(sandbox, delay, field):
    source, target = sandbox.server("--enable-debug-command", "yes"), sandbox.server()
    client, admin, keys = source.connect(), source.connect(), ["key%d" % i for i in range(200)]
    client.run("MSET", *(word for key in keys for word in (key, 1)))
    admin.run("CONFIG", "SET", delay, 5000)
    with target.paused():
        client.send("MIGRATE", target.host, target.port, "", 0, 60000, "KEYS", *keys)
        wait_until(lambda: "waiting_for_servers" in source.info("clients"), "MIGRATE waits")
        admin.send("DEBUG", "RELOAD")
        wait_until(lambda: source.info("persistence")[field], "the reload is under way")
    assert (admin.read(), read_or_error(client), source.run("DBSIZE"), target.run("DBSIZE")) == (b"OK", b"OK", 0, len(keys))


@pytest.mark.parametrize("change", [("DEL", "k"), ("EXPIRE", "k", 1000), ("APPEND", "k", "more")])
def test_a_held_migrate_keeps_later_writes_at_the_target(sandbox, change):
    source, target = sandbox.server(), sandbox.server()
    client, writer = source.connect(), source.connect()
    client.run("SET", "k", "old")
    with target.paused():
        client.send("MIGRATE", target.host, target.port, "k", 0, 60000)
        wait_until(lambda: "waiting_for_servers" in source.info("clients"), "MIGRATE waits")
        source.run("CLIENT", "PAUSE", 60000, "WRITE")
    wait_until(lambda: target.run("EXISTS", "k"), "the key is copied")
    target.run("SET", "k", "new")
    writer.send(*change)
    wait_until(lambda: "waiting_for_hold" in source.info("clients"), "the change waits")
    source.run("CLIENT", "UNPAUSE")
    reply = read_or_error(client)
    came_first = writer.read() not in (0, len("more"))
    assert "keeps the earlier copy" in reply if came_first else reply == b"OK"
    assert target.connect().run("GET", "k") == b"new"


@pytest.mark.parametrize("change", [("MOVE", "k", 1), ("SWAPDB", 0, 1)])
def test_two_migrates_from_different_databases_lose_no_key(sandbox, change):
    source, target = sandbox.server(), sandbox.server()
    first, second = source.connect(), source.connect()
    first.run("SET", "k", 1)
    command = ("MIGRATE", target.host, target.port, "k", 0, 60000, "REPLACE")
    with target.paused():
        first.send(*command)
        wait_until(lambda: source.info("clients")["blocked_clients"] == 1, "the first MIGRATE waits")
        second.run(*change)
        second.run("SELECT", 1)
        second.send(*command)
        wait_until(lambda: source.info("clients")["blocked_clients"] == 2, "both wait")
    assert (first.read(), second.read(), target.run("EXISTS", "k")) == (b"OK", b"OK", 1)
