"""While a move is stalled, a command for all keys does not run after its client has got an error."""
import socket
import struct

import pytest

from lib import ReplyError, succeeds, wait_until
from lib.late_moves import BANDWIDTH, add_ballast, wait_until_blocked
from lib.moves import sentinels_paused, slot_of, start_move, wait_for_copy, wait_for_move, wait_for_plan
from lib.proxy_clients import OTHER_TAGS, SLOTS, TAGS
from lib.resp import replies

SIDES = 31
OLD, NEW = ({"{%s}%s" % (tag, age): b"1" for tag in TAGS + OTHER_TAGS} for age in ("old", "new"))


def spoil_saves(server):
    """Returns a function that mends them."""
    server.run("SAVE")
    server.run("CONFIG", "SET", "save", "3600 1", "stop-writes-on-bgsave-error", "no")
    snapshot = server.folder / "dump.rdb"
    aside = snapshot.rename(server.folder / "aside")
    snapshot.mkdir()
    return lambda: (snapshot.rmdir(), aside.rename(snapshot))


def stall_move(deployment):
    mend = spoil_saves(deployment.primary("two"))
    deployment.proxy.client().mset(OLD)
    start_move(deployment, "two", SLOTS)
    wait_for_move(deployment.primary("one"), state="moved")
    return mend


@pytest.mark.parametrize("command", ["FLUSHALL", "FLUSHDB"])
@pytest.mark.parametrize("crashes", [False, True])
def test_a_flush_does_not_wait(shards, command, crashes):
    deployment = shards()
    mend, client, target = stall_move(deployment), deployment.proxy.client(), deployment.primary("two")
    assert deployment.proxy.connect().run(command) == b"OK"
    if crashes:
        target.kill()
        mend()
        target.start()
        deployment.wait_until_healthy()
    client.mset(NEW)
    if not crashes:
        mend()
    wait_for_plan(deployment)
    assert {key.decode() for key in client.keys()} == set(NEW)


def test_the_flush_of_a_client_that_closes_at_once_runs(shards):
    deployment = shards(options=("--save", "3600 1"))
    mend, client = stall_move(deployment), deployment.proxy.client()
    c, target = deployment.proxy.connect(), deployment.primary("two")
    target.run("CONFIG", "RESETSTAT")
    with deployment.primary("one").paused():
        c.send("FLUSHALL")
        wait_until(lambda: "cmdstat_flushall" in target.info("commandstats"), "the proxy has sent the flush")
        c.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        c.file.close()
        c.socket.close()  # with a reset
        client.ping()
    wait_until(lambda: client.dbsize() == 0, "all shards are flushed")
    mend()


def test_a_flush_that_the_target_refuses_spares_later_writes(shards):
    deployment = shards()
    mend, client, target = stall_move(deployment), deployment.proxy.client(), deployment.primary("two")
    target.run("CONFIG", "SET", "stop-writes-on-bgsave-error", "yes")
    wait_until(lambda: not succeeds(target.run, "PING"), "the target refuses writes")
    with pytest.raises(ReplyError, match="MISCONF.*1 of 2 parts were done"):
        deployment.proxy.connect().run("FLUSHALL")
    client.set("{b}later", 1)
    mend()
    wait_for_plan(deployment)
    assert deployment.primary("one").client().keys() == [b"{b}later"]


@pytest.mark.parametrize("outlasts", [False, True])
def test_a_flush_in_a_long_pause_waits_only_until_its_timeout(shards, outlasts):
    """Other clients wait on all side connections meanwhile."""
    deployment = shards()
    source, target = deployment.primary("one"), deployment.primary("two")
    client, c = deployment.proxy.client(), deployment.proxy.connect()
    c.run("CONFIG", "SET", "request-timeout", 5000 if outlasts else 60000)
    keys = {slot_of(key) % SIDES: key for key in map(str, range(50000)) if slot_of(key) < 256}
    readers = {key: deployment.proxy.connect() for key in keys.values()}
    add_ballast(deployment)
    start_move(deployment, "two", SLOTS, BANDWIDTH)
    wait_for_copy(target)
    with sentinels_paused(deployment):
        wait_for_move(source, phase="frozen")
        wait_for_move(target, phase="ready")
        for key, reader in readers.items():
            reader.send("GET", key)
        wait_until_blocked(source, SIDES)
        c.send("FLUSHALL")
        wait_until_blocked(source, SIDES + 1)
        if outlasts:
            with pytest.raises(ReplyError, match="did not reply"):
                c.read()
            wait_until_blocked(source, SIDES)
            wait_until_blocked(target, 0)
            client.mset({"{a}later": 1, "{b}later": 1})
    wait_for_plan(deployment)
    assert client.exists("{a}later", "{b}later") == 2 if outlasts else (c.read(), client.dbsize()) == (b"OK", 0)


def test_all_shards_swap_or_none(shards):
    deployment = shards()
    mend, c = stall_move(deployment), deployment.proxy.connect()
    c.run("CONFIG", "SET", "request-timeout", 1000)
    with pytest.raises(ReplyError, match="Nothing was swapped|did not reply"):
        c.run("SWAPDB", 0, 1)
    c.run("CONFIG", "SET", "request-timeout", 60000)
    assert deployment.proxy.client().exists(*OLD) == len(OLD)
    c = deployment.proxy.connect()
    c.send("SWAPDB", 0, 1)
    c.send("DBSIZE")
    mend()
    assert [c.read(), c.read()] == [b"OK", 0]
    wait_for_plan(deployment)
    assert replies(c, [("SELECT", 1), ("EXISTS", *OLD)])[1] == len(OLD)


@pytest.mark.parametrize("refusing, silent", [("one", "two"), ("two", "one")])
def test_a_refusal_does_not_hide_a_part_that_may_still_run(shards, refusing, silent):
    deployment = shards()
    deployment.primary(refusing).run("CONFIG", "SET", "min-replicas-to-write", 1)
    deployment.primary(silent).run("CLIENT", "PAUSE", 60000, "WRITE")
    deployment.proxy.connect().run("CONFIG", "SET", "request-timeout", 1000)
    for command in ("FLUSHALL",), ("DEL", *OLD):
        with pytest.raises(ReplyError, match="did not reply"):
            deployment.proxy.connect().run(*command)
    deployment.primary(silent).run("CLIENT", "UNPAUSE")
