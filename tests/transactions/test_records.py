"""Locks and commit records: what waits for them, and their way through files, replicas, slot moves and backups.

The group "one" is the participant, and "two" coordinates. A transfer stands still while the coordinator's append-only file is held
back: it has committed in memory, and cannot send COMMIT yet."""
import contextlib
import os
import shutil
import threading
import time

import pytest

from lib import Deployment, ReplyError, wait_until
from lib.datasets import run_tool
from lib.moves import slot_of, start_move, wait_for_move, wait_for_plan
from lib.resp import read_or_error
from lib.scaling import CLUSTER_MODE
from lib.transactions import count, key_on, multi, send_multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

SOURCE, TARGET = "b", "a"  # on "one" and on "two"
AOF = ("--appendonly", "yes")
STUCK_REASON = "the source waits for a transaction across shards that makes no progress"


def start(sandbox, one=1, two=1, options=AOF):
    """`options` are those of the participant."""
    deployment = Deployment(sandbox, {"one": one, "two": two}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    for name, more in (("one", options), ("two", AOF)):
        for server in deployment.groups[name]:
            server.options += more
    deployment.start(replicate=False)
    deployment.proxy.client().mset({SOURCE: 100, TARGET: 100})
    return deployment


@contextlib.contextmanager
def journal_held(server):
    server.run("DEBUG", "AOF-FLUSH-SLEEP", 600_000_000)
    try:
        yield
    finally:
        if server.is_running():
            server.run("DEBUG", "AOF-FLUSH-SLEEP", 0)


class Transfer:
    """Moves 30 from SOURCE to TARGET, and stops with the lock held and the commit record written."""

    def __init__(self, deployment, source=SOURCE, more=()):
        self.deployment, self.coordinator = deployment, deployment.primary("two")
        participant = deployment.primary("one")
        held = contextlib.ExitStack()
        held.enter_context(journal_held(self.coordinator))
        self.release = held.close
        deployment.sandbox.on_close(self.release)
        self.connection = deployment.proxy.connect()
        send_multi(self.connection, [["DECRBY", source, 30], ["INCRBY", TARGET, 30], *more])
        wait_until(lambda: count(self.coordinator, "transaction_commit_records"), "the transfer has committed")
        assert count(participant, "transaction_locks") == 1

    def finish(self):
        self.release()
        wait_until_settled(self.deployment)
        self.deployment.wait_for_writes()
        assert self.deployment.proxy.client().mget(SOURCE, TARGET) == [b"70", b"130"]


def rewrite_aof(server):
    before = server.info("persistence")["aof_rewrites"]
    server.run("BGREWRITEAOF")
    wait_until(lambda: (state := server.info("persistence"))["aof_rewrites"] > before and not state["aof_rewrite_in_progress"],
               "the rewrite has ended")


def wait_for_locks(server, number=1):
    wait_until(lambda: count(server, "transaction_locks") == number, "%s has %d locks" % (server.name, number))


# --- what waits ---

def test_commands_wait_and_then_see_the_transfer(sandbox):
    deployment = start(sandbox)
    participant = deployment.primary("one")
    requests = {("GET", SOURCE): b"70", ("EVAL", "return redis.call('GET', 'b')", 1, "{b}other"): b"70", ("SWAPDB", 1, 2): b"OK"}
    connections = {words: participant.connect() for words in requests}
    transfer = Transfer(deployment)
    for words, connection in connections.items():
        connection.send(*words)
    wait_until(lambda: count(participant, "transaction_lock_waits") + count(participant, "transaction_lock_timeouts") >= 3, "all wait")
    assert participant.client().set("{b}other", 1)
    transfer.finish()
    assert transfer.connection.read() == [70, 130]
    if count(participant, "transaction_lock_timeouts") == 0:  # a stalled machine may have needed two seconds
        assert {words: connection.read() for words, connection in connections.items()} == requests


def test_a_stuck_lock_is_reported_and_stays(sandbox):
    deployment = start(sandbox)
    for sentinel in deployment.sentinels:
        sentinel.run("SENTINEL", "DEBUG", "INFO-PERIOD", 200)
    transfer, connection = Transfer(deployment), deployment.primary("one").connect()
    for words in (["GET", SOURCE], ["FLUSHALL"], ["CLUSTER", "FLUSHSLOT", slot_of(SOURCE)], ["DEBUG", "RELOAD"]):
        with pytest.raises(ReplyError, match="^TRYAGAIN A key is locked"):
            connection.run(*words)
    with pytest.raises(ReplyError, match="^ERR undeclared key is locked"):
        connection.run("EVAL", "return redis.call('GET', 'b')", 0)
    wait_until(lambda: "has locked keys of one" in deployment.ctl("check").output, "the check reports the lock")
    transfer.finish()
    wait_until(lambda: "transaction" not in deployment.ctl("check").output, "the check reports no lock")


def test_a_search_waits_for_locked_keys_of_its_index(sandbox):
    deployment = start(sandbox)
    connection = deployment.proxy.connect()
    for name, prefix in (("locked", "{b}"), ("free", "other")):
        connection.run("FT.CREATE", name, "PREFIX", 1, prefix, "SCHEMA", "n", "NUMERIC")
    transfer = Transfer(deployment, more=[["HSET", "{b}entry", "n", 30]])
    participant = deployment.primary("one").connect()
    assert isinstance(participant.run("_FT.PARTIAL", "SHORT", "", "FT.SEARCH", "free", "*"), bytes)
    with pytest.raises(ReplyError, match="locked by a transaction"):
        participant.run("_FT.PARTIAL", "LONG", "", "FT.SEARCH", "locked", "*", "TIMEOUT", 5)
    participant.send("_FT.PARTIAL", "LONG", "", "FT.SEARCH", "locked", "*", "TIMEOUT", 0)
    wait_until(lambda: deployment.primary("one").info("clients")["blocked_clients"], "the search waits")
    transfer.finish()
    assert b"{b}entry" in participant.read()


def test_migrate_does_not_delete_a_key_that_was_locked_meanwhile(sandbox):
    deployment, other = start(sandbox), sandbox.server()
    participant, connection = deployment.primary("one"), deployment.primary("one").connect()
    with other.paused():
        connection.send("MIGRATE", other.host, other.port, SOURCE, 0, 60000)
        wait_until(lambda: "cmd=migrate" in str(participant.connect().run("CLIENT", "LIST")), "the key is on its way")
        transfer = Transfer(deployment)
    with pytest.raises(ReplyError, match="^TRYAGAIN The key was copied"):
        connection.read()
    transfer.finish()


# --- files and replicas ---

@pytest.mark.parametrize("kind", ["journal", "rewritten", "rewritten as commands", "snapshot"])
def test_a_lock_survives_a_restart(sandbox, kind):
    options = {"snapshot": (), "rewritten as commands": (*AOF, "--aof-use-rdb-preamble", "no")}.get(kind, AOF)
    deployment = start(sandbox, options=options)
    participant, transfer = deployment.primary("one"), Transfer(deployment)
    if kind == "snapshot":
        participant.run("SAVE")
    elif kind != "journal":
        rewrite_aof(participant)
    participant.kill()
    participant.start()
    wait_for_locks(participant)
    transfer.finish()


def test_a_lock_survives_a_full_sync_and_a_promotion(sandbox):
    deployment = start(sandbox, one=2, options=())
    primary, (replica,) = deployment.primary("one"), deployment.replicas("one")
    transfer = Transfer(deployment)
    wait_for_locks(replica)
    syncs = primary.info("stats")["sync_full"]
    replica.kill()
    (replica.folder / "dump.rdb").unlink()  # or it would go on with a partial sync
    replica.start()
    wait_until(lambda: replica.follows(primary) and primary.info("stats")["sync_full"] > syncs, "the replica has had a full sync")
    wait_for_locks(replica)
    assert deployment.hand_over("one") is replica
    with pytest.raises(ReplyError, match="^TRYAGAIN A key is locked"):
        replica.connect().run("GET", SOURCE)
    transfer.finish()


def test_a_commit_record_survives_a_rewrite_and_a_restart(sandbox):
    deployment = start(sandbox)
    participant, transfer = deployment.primary("one"), Transfer(deployment)
    participant.kill()
    transfer.release()
    rewrite_aof(transfer.coordinator)
    transfer.coordinator.kill()
    transfer.coordinator.start()
    wait_until(lambda: count(transfer.coordinator, "transaction_commit_records") == 1, "the record is loaded")
    participant.start()
    transfer.finish()


def test_a_large_commit_record_survives_a_full_sync_and_a_promotion(sandbox):
    deployment, value = start(sandbox, two=2), os.urandom(5_000_000)
    participant, (replica,) = deployment.primary("one"), deployment.replicas("two")
    transfer = Transfer(deployment, more=[["SET", "{b}large", value]])
    participant.kill()
    transfer.release()
    replica.kill()
    shutil.rmtree(replica.folder / "appendonlydir")
    replica.start()
    wait_until(lambda: replica.follows(transfer.coordinator), "the replica has had a full sync")
    assert count(replica, "transaction_commit_records") == 1
    deployment.request_handover("two")
    wait_until(lambda: deployment.primary("two") is replica, "the replica is promoted")
    participant.start()
    transfer.finish()
    assert participant.client().get("{b}large") == value


@pytest.fixture(params=["redis", pytest.param("first release", marks=pytest.mark.soak)])
def other_program(request):
    if request.param == "redis":
        return request.getfixturevalue("redis7").server
    return request.getfixturevalue("first_release") / "torc-server"


def test_other_servers_accept_the_stream_and_the_files(sandbox, other_program):
    """Their replicas sync while the records exist, and follow the transfer to its end. Redis also follows a second one from its
    start; a replica of the first release would make its primary refuse that."""
    def value_in(kind, name, key):
        reader = sandbox.server(*(AOF if kind == "appendonlydir" else ()), program=other_program, start=False)
        (shutil.copytree if kind == "appendonlydir" else shutil.copy)(primaries[name].folder / kind, reader.folder / kind)
        checked = kind + "/appendonly.aof.manifest" if kind == "appendonlydir" else kind
        assert run_tool(sandbox, "torc-check", reader.folder / checked).status == 0
        return reader.start().client().get(key)

    def save_and_sync(name):
        primaries[name].run("SAVE")
        assert b"torc-txn" in (primaries[name].folder / "dump.rdb").read_bytes()
        replicas[name] = sandbox.server("--replica-priority", 0, program=other_program)
        replicas[name].follow(primaries[name])

    deployment = start(sandbox)
    primaries = {name: deployment.primary(name) for name in ("one", "two")}
    transfer, replicas = Transfer(deployment), {}
    save_and_sync("one")
    with primaries["one"].paused():
        transfer.release()
        save_and_sync("two")
    assert [value_in("dump.rdb", "one", SOURCE), value_in("dump.rdb", "two", TARGET)] == [b"100", b"130"]
    transfer.finish()
    balances = [b"70", b"130"]
    if other_program.endswith("redis-server"):
        assert multi(deployment.proxy.connect(), ["DECRBY", SOURCE, 5], ["INCRBY", TARGET, 5]) == [65, 135]
        balances = [b"65", b"135"]
    wait_until(lambda: [replicas["one"].client().get(SOURCE), replicas["two"].client().get(TARGET)] == balances,
               "the replicas have all transfers")
    assert [primary.info("stats")["sync_full"] for primary in primaries.values()] == [1, 1]
    wait_until_settled(deployment)
    for primary in primaries.values():
        primary.kill()
    assert [value_in("appendonlydir", "one", SOURCE), value_in("appendonlydir", "two", TARGET)] == balances


# --- moves and pins ---

def test_a_move_waits_for_a_lock(sandbox):
    deployment = start(sandbox)
    transfer = Transfer(deployment)
    start_move(deployment, "two", str(slot_of(SOURCE)))
    wait_for_move(deployment.primary("one"), reason=STUCK_REASON)
    transfer.finish()
    wait_for_plan(deployment)
    assert deployment.primary("two").client().get(SOURCE) == b"70"


def test_a_move_does_not_take_a_write_that_is_not_safe(sandbox):
    deployment = start(sandbox)
    transfer = Transfer(deployment)
    start_move(deployment, "one", str(slot_of(TARGET)))
    wait_for_move(transfer.coordinator, reason="the source waits for its disk or its replicas")
    transfer.finish()
    wait_for_plan(deployment)
    assert deployment.primary("one").client().get(TARGET) == b"130"


def test_a_group_leaves_only_without_commit_records(sandbox):
    deployment, slot = start(sandbox), slot_of(TARGET)
    start_move(deployment, "one", "8192-%d,%d-16383" % (slot - 1, slot + 1))
    wait_for_plan(deployment)
    participant, transfer = deployment.primary("one"), Transfer(deployment)
    with journal_held(participant):
        transfer.release()
        start_move(deployment, "one", str(slot))
        wait_for_move(transfer.coordinator, reason=STUCK_REASON)
    transfer.finish()
    wait_for_plan(deployment)
    assert participant.client().get(TARGET) == b"130"


def test_a_lock_of_a_dead_coordinator_delays_no_longer_than_its_shard(sandbox):
    """The two seconds after which a server reports the lock are part of the five. These waits on the clock are the rules' own."""
    deployment = start(sandbox)
    deployment.proxy.run("CONFIG", "SET", "request-timeout", 0)
    transfer = Transfer(deployment)  # its client stays, or others would wait for its write
    transfer.coordinator.kill()
    began, locked = time.monotonic(), deployment.proxy.connect()
    dead = [deployment.proxy.connect() for _ in range(20)]  # so that each thread of the proxy notices the crash
    locked.send("GET", SOURCE)
    for connection in dead:
        connection.send("GET", TARGET)
    assert read_or_error(dead[-1]).startswith(("CLUSTERDOWN", "ERR shard"))
    down_s = time.monotonic() - began
    assert read_or_error(locked).startswith("TRYAGAIN") and time.monotonic() - began < down_s + 1
    shared = deployment.proxy.connect()
    shared.send("GET", SOURCE)
    time.sleep(0.5)  # so that the next read is no part of a pipeline
    shared.send("GET", "{%s}:other" % SOURCE)
    began = time.monotonic()
    assert read_or_error(shared).startswith("TRYAGAIN") and shared.read() is None and time.monotonic() - began < 3


def test_a_forced_removal_of_the_coordinator_releases_its_locks(sandbox):
    deployment = start(sandbox)
    Transfer(deployment).coordinator.kill()
    deployment.order("slots", "one", "0-16383", "--force")
    deployment.order("remove", "two")
    wait_for_locks(deployment.primary("one"), 0)
    assert deployment.primary("one").client().get(SOURCE) == b"100"


def test_a_pin_does_not_hide_a_key_that_a_transaction_will_create(sandbox):
    deployment = start(sandbox)
    key = key_on(deployment, "one", "jobs")
    transfer = Transfer(deployment, source=key)
    status, output = deployment.ctl("--yes", "pin", "jobs:*")
    assert status == 1 and "locked by an unfinished transaction" in output, output
    transfer.release()
    assert transfer.connection.read() == [-30, 130]
    assert deployment.proxy.client().get(key) == b"-30"


# --- backups ---

def restored(sandbox, reader, folder, keys):
    status, output = run_tool(sandbox, "torc-ctl", "--server", reader.address, "--yes", "restore", folder, "--data-only")
    assert status == 0 and run_tool(sandbox, "torc-check", folder).status == 0, output
    return [int(value) for value in reader.client().mget(keys)]


def test_a_backup_waits_for_a_committed_transfer(sandbox):
    deployment, folder = start(sandbox), sandbox.folder / "backup"
    transfer = Transfer(deployment)
    backup = sandbox.spawn("backup", deployment.ctl_program, "-s", deployment.sentinel_addresses(), "--yes", "backup", folder)
    wait_until(lambda: "does not finish" in backup.log(), "the first attempt is given up")
    transfer.finish()
    assert backup.wait() == 0
    assert restored(sandbox, sandbox.server(), folder, [SOURCE, TARGET]) == [70, 130]


def test_backups_under_transfers_have_the_right_sum(sandbox):
    def transfer(source, target):
        connection = deployment.proxy.connect()
        while not stopping.is_set():
            with contextlib.suppress(ReplyError):
                multi(connection, ["DECR", source], ["INCR", target])

    deployment, reader, stopping = start(sandbox), sandbox.server(), threading.Event()
    pairs = [[key_on(deployment, group, "account%d" % i) for group in ("one", "two")] for i in range(4)]
    keys = [key for pair in pairs for key in pair]
    deployment.proxy.client().mset(dict.fromkeys(keys, 0))
    for pair in pairs:
        thread = threading.Thread(target=transfer, args=pair, daemon=True)
        sandbox.on_close(thread.join)
        thread.start()
    sandbox.on_close(stopping.set)
    seen = set()
    for i in range(8):
        deployment.order("backup", sandbox.folder / str(i))
        values = restored(sandbox, reader, sandbox.folder / str(i), keys)
        assert [source + target for source, target in zip(values[::2], values[1::2])] == [0] * 4
        seen.add(tuple(values))
    assert len(seen) > 2, "the transfers went on"
