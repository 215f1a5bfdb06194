"""No write is skipped silently: commands that fail in a primary's stream or in an append-only file.

DEBUG REPLICATE makes a Torc send what a newer server would."""
import pytest

from lib import wait_until
from lib.resp import encode
from lib.process import Process

pytestmark = pytest.mark.quick

UNKNOWN = ("FUTURE", "key")
BAD_ARITY = ("INCR", "count", "MORE")
BAD_ARGUMENT = ("SET", "key", "value", "SOMEDAY")
CANNOT_APPLY = [UNKNOWN, BAD_ARITY, BAD_ARGUMENT, ("XGROUP", "FUTURE", "key"), ("CLUSTER", "FUTURE"), ("SELECT", 99),
                ("RESTORE", "key", 0, "of a newer version")]


def pair(sandbox, *options):
    primary, replica = sandbox.server("--repl-ping-replica-period", 3600), sandbox.server(*options)
    replica.follow(primary)
    return primary, replica


def offset(server):
    return server.info("replication")["master_repl_offset"]


def wait_for_error(replica):
    connection = replica.connect()
    error = wait_until(lambda: connection.info("master_link_error"), "INFO has the error")
    assert connection.info("master_link_status") == "down"
    return error


def wait_for_files(replica):
    """A full sync is followed by a rewrite, during which the server does not shut down."""
    wait_until(lambda: not any(map(replica.info("persistence").get, ("aof_rewrite_in_progress", "aof_rewrite_scheduled"))),
               "the replica has its append-only files")


def wait_until_same(primary, replica):
    wait_until(lambda: replica.follows(primary) and offset(replica) == offset(primary), "the replica has caught up")
    assert replica.connect().run("DEBUG", "DIGEST") == primary.connect().run("DEBUG", "DIGEST")
    assert "master_link_error" not in replica.info("replication")


def test_link_goes_down_before_the_command(sandbox):
    """Nothing behind it is applied or acknowledged, and the replica waits. REPLICAOF then gets past it with a full sync."""
    primary, replica = pair(sandbox)
    for number, command in enumerate(CANNOT_APPLY, 1):
        primary.run("SET", "count", number)
        before, connection = offset(primary), primary.connect()
        with replica.paused():  # so that all of it arrives in one batch
            connection.run("DEBUG", "REPLICATE", *command)
            connection.run("DEBUG", "REPLICATE", "GET", "is not run")
            connection.run("INCRBY", "count", 100)
        assert "'%s'" % command[0] in wait_for_error(replica)
        assert "cannot apply the command '%s'" % command[0] in replica.log()
        assert (offset(replica), replica.run("GET", "count")) == (before, str(number))
        assert 0 < replica.info("replication")["master_link_retry_in_seconds"] <= 60
        assert (primary.info("stats")["sync_full"], primary.info("stats")["sync_partial_ok"]) == (number, 0)
        replica.follow(primary)
        wait_until_same(primary, replica)


@pytest.mark.parametrize("command", [UNKNOWN, BAD_ARITY, BAD_ARGUMENT], ids=["unknown", "arity", "argument"])
def test_link_goes_down_inside_a_transaction(sandbox, command):
    """A bad argument shows only when EXEC runs. The replica then gives up its replication id, also in its files, so that no
    partial resync applies the rest of the transaction twice."""
    primary, replica = pair(sandbox, "--appendonly", "yes")
    wait_for_files(replica)
    primary.run("SET", "count", 0)
    before, connection = offset(primary), primary.connect()
    for words in ("MULTI",), ("INCR", "count"), ("DEBUG", "REPLICATE", *command), ("INCR", "count"), ("EXEC",):
        connection.run(*words)
    assert "'%s'" % command[0] in wait_for_error(replica)
    assert offset(replica) == before
    if command == BAD_ARGUMENT:
        assert replica.info("replication")["master_replid"] != primary.info("replication")["master_replid"]
        replica.stop()
        replica.options += ["--replicaof", primary.host, primary.port]
        replica.start()
    else:
        assert replica.run("GET", "count") == "0"
        replica.follow(primary)
    wait_until_same(primary, replica)
    wait_for_files(replica)


def test_snapshot_that_cannot_be_loaded_is_not_fetched_again_at_once(sandbox):
    primary, replica = sandbox.server(), sandbox.server("--databases", 2)
    primary.client(db=9).set("key", "value")
    replica.run("REPLICAOF", primary.host, primary.port)
    assert "`databases` is too low" in wait_for_error(replica)
    assert replica.info("replication")["master_link_retry_in_seconds"] > 0


def test_error_from_a_writable_replicas_own_data_keeps_the_link(sandbox):
    primary, replica = pair(sandbox, "--replica-read-only", "no")
    replica.run("MSET", "list", "text", "count", "text")
    for words in ("RPUSH", "list", "a"), ("INCR", "count"), ("SET", "later", 1):
        primary.run(*words)
    wait_until(lambda: replica.run("GET", "later") == "1", "the stream goes on")
    assert replica.follows(primary) and "WRONGTYPE" in replica.log() and "the command 'incr'" in replica.log()


@pytest.mark.parametrize("create, changes", [
    ('JSON.SET k $ {"a":[1],"n":1,"s":"","b":true}',
     ["JSON.SET k $.n 2", "JSON.SET k $..n 3", "JSON.MERGE k $.n 4", "JSON.MSET k $.n 5", "JSON.NUMINCRBY k .n 1",
      "JSON.ARRAPPEND k .a 1", "JSON.ARRINSERT k .a 1 1", "JSON.ARRPOP k .a", "JSON.ARRTRIM k .a 0 0", "JSON.SET k .a[0] 2",
      'JSON.STRAPPEND k .s "x"', "JSON.TOGGLE k .b", "JSON.CLEAR k"]),
    ("BF.ADD k a", ["BF.INSERT k NOCREATE ITEMS b"]),
    ("CF.ADD k a", ["CF.DEL k a", "CF.COMPACT k"]),
    ("CMS.INITBYDIM k 9 2", ["CMS.INCRBY k a 1", "CMS.MERGE k 1 k"]),
    ("TOPK.RESERVE k 2", ["TOPK.ADD k a"]),
    ("TDIGEST.CREATE k", ["TDIGEST.ADD k 1", "TDIGEST.MERGE k 1 k", "TDIGEST.RESET k"]),
    ("VADD k VALUES 2 1 2 a", ["VADD k VALUES 2 2 1 b"]),
], ids=["json", "bloom", "cuckoo", "cms", "topk", "tdigest", "vectorset"])
def test_write_to_a_missing_or_different_value_keeps_the_link(sandbox, create, changes):
    primary, replica = pair(sandbox, "--replica-read-only", "no")
    for other in "DEL k", create, "JSON.SET k $ {}", 'JSON.SET k $ {"a":[],"n":"","s":1,"b":1}', "VADD k VALUES 1 1 a":
        primary.run("DEL", "k")
        for command in create, *changes:
            wait_until(lambda: offset(replica) == offset(primary), "the replica has applied all before " + command)
            replica.run("DEL", "k")
            replica.run(*other.split())
            primary.connect().run(*command.split())
    primary.run("DEL", "k")
    wait_until_same(primary, replica)
    assert primary.info("stats")["sync_full"] == 1


def test_payload_without_a_checksum_is_taken_from_a_client_and_from_the_primary(sandbox):
    """Redis 8 replicates the keys of an imported slot in this way."""
    primary, replica = pair(sandbox)
    connection = primary.connect()
    connection.run("RPUSH", "list", "a")
    payload = connection.run("DUMP", "list")[:-8] + bytes(8)
    assert connection.run("RESTORE", "of-client", 0, payload) == b"OK"
    connection.run("DEBUG", "REPLICATE", "RESTORE", "copy", 0, payload)
    wait_until(lambda: replica.run("LRANGE", "copy", 0, -1) == ["a"], "the replica has the key")
    assert replica.run("LRANGE", "of-client", 0, -1) == ["a"]


def server_with_commands(sandbox, commands):
    server = sandbox.server("--appendonly", "yes", start=False)
    (server.folder / "appendonly.aof").write_bytes(b"".join(map(encode, commands)))
    return server


@pytest.mark.parametrize("in_transaction", [False, True], ids=["alone", "in a transaction"])
def test_load_stops_at_the_command(sandbox, in_transaction):
    for command in CANNOT_APPLY:
        failing = [("MULTI",), ("INCR", "count"), command, ("EXEC",)] if in_transaction else [command]
        server = server_with_commands(sandbox, [("SET", "a", 1), *failing, ("SET", "b", 2)])
        Process.start(server, cwd=server.folder)
        assert server.wait() == 1
        assert "command '%s'" % command[0] in server.log()


def test_load_can_be_told_to_lose_the_command(sandbox):
    server = server_with_commands(sandbox, [("SET", "a", 1), BAD_ARGUMENT, ("SET", "b", 2)])
    server.options += ["--aof-load-damaged", "yes"]
    assert server.start().run("MGET", "a", "b") == ["1", "2"]
    assert "The command 'SET'" in server.log() and server.info("persistence")["aof_damaged_bytes"] > 0
