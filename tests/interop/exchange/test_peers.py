"""What Redis 8.8 and Valkey 9.1 have beyond Redis 7.2, in both directions. test_replication.py covers the rest with them."""
import shutil
import subprocess

import pytest
from interop.exchange.samples import DATA, FAR_MS, FIRST, LATER, STREAM_STATE, contents, run_all
from lib import TIMEOUT_S, wait_until
from lib.disk_states import assert_values, container_of, fill_beyond_memory


def fill(server):
    """The samples, scores with many digits, and a hash that a snapshot writes in pieces."""
    connection, fields = server.connect(), ["field:%d" % i for i in range(5000)]
    run_all(connection, FIRST)
    connection.run("HSET", "ttls:huge", *(word for field in fields for word in (field, "value")))
    connection.run("ZADD", "scores", *(word for score in (0.1, 1 / 3, 1e300, 5e-324, 1 << 62) for word in (score, "of %r" % score)))
    for i in range(3):
        connection.run("HPEXPIREAT", "ttls:huge", FAR_MS + i, "FIELDS", 1000, *fields[i::5])
    return connection


def wait_until_same(primary, *replicas):
    for replica in replicas:
        wait_until(lambda r=replica: r.follows(primary) and
                   r.info("replication")["master_repl_offset"] == primary.info("replication")["master_repl_offset"],
                   replica.name + " has caught up")
        assert contents(replica.connect()) == contents(primary.connect())
        assert "CRITICAL" not in replica.log()


def test_torc_follows_a_peer(sandbox, peer):
    primary, replica = sandbox.server(program=peer.server), sandbox.server()
    connection = fill(primary)
    replica.follow(primary)
    run_all(connection, LATER + (STREAM_STATE if peer.name == "redis8" else []))
    connection.run("RESTORE", "restored", 100000000, connection.run("DUMP", "ttls:large"))
    wait_until_same(primary, replica)
    assert primary.info("stats")["sync_full"] == 1


@pytest.mark.parametrize("files, diskless", [(("--save", "3600 1"), "yes"), (("--appendonly", "yes"), "no")], ids=["snapshot", "aof"])
def test_a_sync_from_a_peer_survives_a_crash(sandbox, peer, files, diskless):
    """The replica has no room for both copies, so it must find the snapshot's end without loading it."""
    primary = sandbox.server("--repl-diskless-sync", diskless, "--repl-diskless-sync-delay", 0, program=peer.server)
    replica = sandbox.server(*files, "--bind", "127.0.0.1", machine=container_of(sandbox, 40 << 20))
    values, _ = (fill_beyond_memory(server.client(), 20) for server in (primary, replica))
    replica.follow(primary)
    assert "waits in a temporary file" in replica.log()
    replica.kill()
    replica.options += ["--replicaof", primary.host, str(primary.port)]
    replica.start()
    wait_until(lambda: replica.follows(primary), "it continues")
    assert_values(replica.client(), values)
    assert primary.info("stats")["sync_full"] == 1


def test_replicas_of_all_kinds_follow_torc(sandbox, redis8, valkey):
    """They ask at the same time, and each gets a snapshot that it can read."""
    primary = sandbox.server("--repl-diskless-sync-delay", 3600, "--repl-diskless-sync-max-replicas", 3)
    connection = fill(primary)
    replicas = [sandbox.server("--replicaof", primary.host, primary.port, program=program)
                for program in (valkey.server, redis8.server, None)]
    wait_until(lambda: any(replica.follows(primary) for replica in replicas), "the first full sync ends")
    connection.run("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    wait_until_same(primary, *replicas)
    run_all(connection, LATER)
    connection.run("RESTORE", "restored", 100000000, connection.run("DUMP", "ttls:large"))
    wait_until_same(primary, *replicas)
    assert primary.info("stats")["sync_full"] == 3


def test_peer_gets_a_stream_with_the_state_of_redis_8(sandbox, peer):
    """Valkey gets it without the state that it lacks."""
    primary, replica = sandbox.server(), sandbox.server(program=peer.server)
    run_all(primary.connect(), STREAM_STATE)
    replica.follow(primary)
    assert replica.connect().run("XRANGE", "jobs", "-", "+") == [[b"1-1", [b"a", b"1"]]]
    assert [entry[:2] for entry in replica.connect().run("XPENDING", "jobs", "g", "-", "+", 10)] == [[b"1-1", b""]]


def test_peer_loads_what_torc_check_converts(sandbox, peer):
    """From Torc's snapshot, and from those of both peers."""
    torc = sandbox.server()
    run_all(torc.connect(), FIRST + LATER + [("SAVE",)])
    for source in torc.folder / "dump.rdb", *DATA.glob("*/common.rdb"):
        server = sandbox.server(program=peer.server, start=False)
        subprocess.run([sandbox.program("torc-check"), "--for", "valkey" if peer.name == "valkey" else "redis", "--output",
                        server.folder / "dump.rdb", source], check=True, timeout=TIMEOUT_S)
        assert contents(server.start().connect()) == contents(torc.connect())


def test_redis_7_loads_a_snapshot_without_newer_features(sandbox, redis7):
    torc, old = sandbox.server(start=False), sandbox.server(program=redis7.server, start=False)
    shutil.copy(DATA / "redis-8.8/common.rdb", torc.folder / "dump.rdb")
    run_all(torc.start().connect(), [("DEL", "ttls:small", "ttls:large", "ttls:new"), ("SAVE",)])
    shutil.copy(torc.folder / "dump.rdb", old.folder)
    assert old.start().connect().run("DEBUG", "DIGEST") == torc.connect().run("DEBUG", "DIGEST")


def test_unknown_command_stops_replication_until_a_full_sync(sandbox, redis8):
    primary, replica = sandbox.server("--rename-command", "ARSET", "X.SET", program=redis8.server), sandbox.server()
    replica.follow(primary)
    connection = replica.connect()
    run_all(primary.connect(), [("X.SET", "array", 0, "x"), ("SET", "later", 1)])
    wait_until(lambda: "'X.SET'" in (connection.info("master_link_error") or ""), "INFO names the command")
    assert connection.run("DBSIZE") == 0
    replica.follow(primary)
    assert connection.run("GET", "later") == b"1"
