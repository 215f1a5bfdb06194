"""Values that cannot be read from disk: errors, repairs from another member, and the way out without one."""
import os
import pathlib
import random
import struct
import types

import pytest
import redis
from lib import Deployment, ReplyError, succeeds, wait_until
from lib.datasets import FAR_MS, fetch_rdb, run_all, run_tool, sharded, small_commands
from lib.file_deployment import FileDeployment
from lib.moves import plan_status, slot_of, start_move
from lib.process import Process
from lib.repair import verify, wait_until_caught_up, writing
from lib.resp import encode, replies
from lib.scaling import CLUSTER_MODE, group_of
from lib.transactions import multi, wait_until_settled
from transactions.test_protocol import Shards

SEGMENT_BYTES = 256 << 10
ALL_COLD = ("--maxdisk", "256mb", "--disk-segment-bytes", SEGMENT_BYTES, "--disk-spill-all", "yes")
KEYS = 8000
MARK = b"torc-repair "


def name(number):
    return b"key:%05d" % number


def value(number):
    return random.Random(number).randbytes(100)


def fill(server, numbers=range(KEYS)):
    server.client().mset({name(n): value(n) for n in numbers})


def fill_large(server):
    client = server.client()
    for first in range(0, 20000, 100):
        client.mset({name(n): value(n) * 10 for n in range(first, first + 100)})


def field(server, wanted):
    return server.info("everything")[wanted]


def file_of(server):
    return next(path for path in pathlib.Path("/proc/%d/fd" % server.pid).iterdir() if "torc-values" in os.path.realpath(path))


def values_file(server):
    """The file of its values, once all of them have left its memory."""
    wait_until(lambda: field(server, "disk_keys") and field(server, "disk_buffer_bytes") == 0, server.name + " has written its values")
    return file_of(server)


def overwrite(path, offset, data):
    with open(path, "r+b", buffering=0) as file:
        file.seek(offset)
        file.write(data)
        os.fsync(file.fileno())


def damage(server, *names):
    """Inverts the first byte of each record's value."""
    path = values_file(server)
    data = path.read_bytes()
    for key in names:
        at = data.index(key)
        while at >= 0:
            overwrite(path, at + len(key), bytes([data[at + len(key)] ^ 255]))
            at = data.find(key, at + 1)


def lose_segments(server, *indexes):
    path = values_file(server)
    for index in indexes:
        overwrite(path, index * SEGMENT_BYTES, bytes(SEGMENT_BYTES))


def lose_file(server):
    """Reads then fail, instead of giving other bytes."""
    os.truncate(values_file(server), 0)


def damaged(server):
    return {(db, key) for db, key, _ in server.connect().run("VERIFY", "DAMAGED", 100000)}


def assert_unreadable(server, key):
    with pytest.raises(ReplyError, match="^IOERR .*" + key.decode()):
        server.connect().run("DUMP", key)


def wait_for_repairs(server, count):
    wait_until(lambda: field(server, "disk_repaired_keys") >= count and field(server, "disk_damaged_keys") == 0,
               "%s has repaired %d keys" % (server.name, count))


def assert_all_values(server):
    assert server.client().mget(name(n) for n in range(KEYS)) == [value(n) for n in range(KEYS)]


def saves(server):
    server.client().bgsave()
    wait_until(lambda: not field(server, "rdb_bgsave_in_progress"), "the save has ended")
    return field(server, "rdb_last_bgsave_status") == "ok"


def chain(sandbox, *options):
    """A server for each of these options. Each follows the one before."""
    servers = [sandbox.server(*own) for own in options]
    for primary, replica in zip(servers, servers[1:]):
        replica.follow(primary)
    return servers


def settle(servers):
    for replica in servers[1:]:
        wait_until_caught_up(servers[0], replica)


# --- repairs ---

LAYOUTS = {
    "primary": ([ALL_COLD, ALL_COLD], 0),
    "replica": ([ALL_COLD, ALL_COLD], 1),
    "primary of a replica without a disk": ([ALL_COLD, ()], 0),
    "replica of a primary without a disk": ([(), ALL_COLD], 1),
    "end of a chain": ([(), (), ALL_COLD], 2),
    "primary of a far replica": ([(*ALL_COLD, "--site", "east"), ("--site", "west")], 0),
    "far replica": ([("--site", "east"), (*ALL_COLD, "--site", "west")], 1),
}


@pytest.mark.parametrize("layout", LAYOUTS)
def test_values_of_each_type_are_repaired_and_nothing_else_changes(sandbox, layout):
    options, index = LAYOUTS[layout]
    servers = chain(sandbox, *options)
    server = servers[index]
    run_all(servers[0].client(db=3), small_commands(10) + [("PEXPIREAT", "hash:1", FAR_MS)])
    settle(servers)
    digest, changes = server.run("DEBUG", "DIGEST"), field(server, "rdb_changes_since_last_save")
    lose_file(server)
    count = field(server, "disk_keys")
    repairer = servers[index - 1] if index else servers[1]
    with repairer.paused():  # a repair during the read would postpone the save instead of failing it
        assert not saves(server)
    wait_for_repairs(server, count)
    assert field(server, "rdb_changes_since_last_save") == changes
    assert [each.run("DEBUG", "DIGEST") for each in servers] == [digest] * len(servers)
    assert field(servers[0], "sync_full") == 1 and field(server, "disk_blocking_reads") == 0


def read_one(server):
    assert_unreadable(server, name(0))


def fail_a_save(server):
    """If the value was repaired during its read, the snapshot starts again instead of failing."""
    assert not saves(server) or "Saving is put off: a value cannot be read" in server.log()


@pytest.mark.parametrize("index", [pytest.param(0, id="primary"), pytest.param(1, id="replica")])
@pytest.mark.parametrize("meet, segments", [(read_one, [0]), (fail_a_save, [0, 2])])
def test_lost_segments_heal_as_a_whole_and_the_next_snapshot_succeeds(sandbox, index, meet, segments):
    servers = chain(sandbox, ALL_COLD, ALL_COLD)
    fill(servers[0])
    settle(servers)
    server = servers[index]
    data = values_file(server).read_bytes()
    count = sum(data[i * SEGMENT_BYTES:(i + 1) * SEGMENT_BYTES].count(b"key:") for i in segments)
    assert count > 1500 * len(segments)
    lose_segments(server, *segments)
    with writing(servers[0], lambda rng: ("INCR", "count:%d" % rng.randrange(50))):
        meet(server)
        wait_for_repairs(server, count)
    assert saves(server)
    assert_all_values(server)
    assert field(servers[0], "sync_full") == 1 and field(server, "disk_blocking_reads") == 0


def test_a_lost_file_heals_within_the_memory_limit(sandbox):
    primary, replica = chain(sandbox, ("--maxmemory", "8mb", "--maxdisk", "128mb", "--disk-segment-bytes", SEGMENT_BYTES), ())
    fill_large(primary)
    settle([primary, replica])
    os.truncate(file_of(primary), 0)
    with replica.paused():
        assert not saves(primary)
    wait_until(lambda: field(primary, "disk_repaired_keys") > 10000 and not damaged(primary) and saves(primary), "a save succeeds")
    assert field(primary, "used_memory_peak") < 20 << 20 and field(primary, "disk_blocking_reads") == 0
    assert primary.run("DEBUG", "DIGEST") == replica.run("DEBUG", "DIGEST")


@pytest.fixture(params=["redis", "released"])
def other_program(request):
    """A server that knows no repairs."""
    if request.param == "redis":
        return request.getfixturevalue("redis7").server
    return request.getfixturevalue("released") / "torc-server"


def test_other_replicas_are_not_disturbed_by_repairs(sandbox, other_program):
    primary, replica = chain(sandbox, ALL_COLD, ALL_COLD)
    other = sandbox.server(program=other_program)
    other.follow(primary)
    fill(primary)
    settle([primary, replica, other])
    for number, server in enumerate((primary, replica)):
        damage(server, name(number))
        assert_unreadable(server, name(number))
        wait_for_repairs(server, 1)
    settle([primary, other])
    assert_all_values(other)
    assert (field(primary, "sync_full"), field(primary, "sync_partial_ok")) == (2, 0)


def test_a_replica_of_another_server_heals_by_a_resync(sandbox, other_program):
    primary, replica = sandbox.server(program=other_program), sandbox.server(*ALL_COLD)
    replica.follow(primary)
    fill(primary)
    settle([primary, replica])
    damage(replica, name(0))
    assert_unreadable(replica, name(0))
    primary.client().set("later", 1)
    assert primary.client().wait(1, 0) == 1 and field(primary, "sync_partial_ok") == 0
    replica.run("VERIFY", "RESYNC")
    wait_until(lambda: field(replica, "disk_damaged_keys") == 0 and replica.follows(primary), "the replica has synced")
    assert_all_values(replica)


@pytest.mark.quick
def test_damage_that_the_cleaner_meets_is_repaired_and_its_space_returns(sandbox):
    primary, _ = chain(sandbox, ALL_COLD, ())
    fill(primary)
    damage(primary, name(0))
    primary.client().delete(*(name(n) for n in range(KEYS) if n % 100))
    primary.client().config_set("disk-spill-all", "no")
    primary.client().config_set("maxdisk", 0)
    wait_until(lambda: field(primary, "disk_status") == "off", "all values are back in memory")
    assert field(primary, "disk_repaired_keys") == 1
    assert primary.client().mget(name(n) for n in range(0, KEYS, 100)) == [value(n) for n in range(0, KEYS, 100)]


def test_members_of_a_deployment_repair_each_other_at_once(sandbox):
    deployment = Deployment(sandbox, tolerant=True, server_options=ALL_COLD, server_password="secret").start()
    servers = [deployment.primary(), *deployment.replicas()]
    fill(servers[0], range(10))
    settle(servers)
    for number, server in enumerate(servers):
        damage(server, name(number), name(number + 1))
    client = deployment.proxy.client()
    for server in servers:
        saves(server)
    for server in servers:
        wait_for_repairs(server, 2)
    assert [client.get(name(n)) for n in range(10)] == [value(n) for n in range(10)]


def test_a_late_answer_repairs_only_the_version_that_was_asked_for(sandbox):
    primary, replica = chain(sandbox, ALL_COLD, ())
    fill(primary, range(3))
    primary.client(db=1).set(name(2), "other")
    settle([primary, replica])
    damage(primary, name(0), name(1), name(2))
    replica.run("CLIENT", "PAUSE", 60000, "WRITE")
    offset = field(primary, "master_repl_offset")
    replies(primary.connect(), [("MGET", name(0), name(1), name(2))])
    wait_until(lambda: field(primary, "master_repl_offset") > offset + 100, "the primary has asked")
    primary.client().set(name(0), "new")
    damage(primary, name(0))
    assert_unreadable(primary, name(0))
    primary.client().delete(name(1))
    primary.client().swapdb(0, 1)
    replica.run("CLIENT", "UNPAUSE")
    saves(primary)
    wait_for_repairs(primary, 3)
    assert primary.client(db=1).mget(name(0), name(1), name(2)) == [b"new", None, value(2)]
    assert primary.client().get(name(2)) == b"other"


def test_a_replica_whose_stream_needs_a_damaged_value_catches_up_without_a_full_sync(sandbox):
    catch_up = ("--repl-catch-up-min-keys", 100)
    primary, replica = chain(sandbox, catch_up, (*ALL_COLD, *catch_up))
    fill(primary)
    settle([primary, replica])
    damage(replica, name(5))
    primary.client().append(name(5), "more")
    wait_until(lambda: field(primary, "sync_catch_up") == 1 and replica.follows(primary), "the replica has caught up")
    assert replica.client().get(name(5)) == value(5) + b"more"
    assert field(primary, "sync_full") == 1 and replica.run("DEBUG", "DIGEST") == primary.run("DEBUG", "DIGEST")


def test_a_replica_that_meets_damage_within_a_large_transaction_syncs_again(sandbox):
    primary, replica = chain(sandbox, (), ("--maxmemory", "8mb", "--maxdisk", "128mb", "--disk-segment-bytes", SEGMENT_BYTES))
    fill_large(primary)
    settle([primary, replica])
    wait_until(lambda: name(12000) in file_of(replica).read_bytes(), "a late value of the transaction is in the file")
    overwrite(file_of(replica), file_of(replica).read_bytes().index(name(12000)), b"?")
    primary.client().eval("for n = 0, 19999 do redis.call('APPEND', string.format('key:%05d', n), 'more') end", 0)
    wait_until(lambda: "syncs again" in replica.log_tail(100), "the replica has met the damage")
    settle([primary, replica])
    assert replica.run("DEBUG", "DIGEST") == primary.run("DEBUG", "DIGEST")


@pytest.mark.parametrize("is_known", [False, True], ids=["found by the sync", "known before"])
@pytest.mark.parametrize("layout", ["plain", "far", "managed"])
def test_members_with_different_damage_heal_each_other_although_the_replica_has_stopped(sandbox, layout, is_known):
    if layout == "managed":
        deployment = Deployment(sandbox, {"one": 2}, tolerant=True, server_options=ALL_COLD, server_password="secret").start()
        primary, (replica,) = deployment.primary("one"), deployment.replicas("one")
    else:
        primary, replica = chain(sandbox, *((*ALL_COLD, *(("--site", site) if layout == "far" else ())) for site in ("east", "west")))
    fill(primary, range(401))
    settle([primary, replica])
    damage(primary, *map(name, range(400)))
    damage(replica, name(400))
    replica.run("CLIENT", "PAUSE", 60000, "WRITE")
    run_all(primary.client(), [("APPEND", name(400), "more"), ("PEXPIREAT", name(0), FAR_MS), ("SET", "large", os.urandom(200_000))])
    if is_known:
        assert_unreadable(primary, name(0))
    replica.run("CLIENT", "UNPAUSE")
    wait_for_repairs(primary, 400)
    settle([primary, replica])
    for server in primary, replica:
        assert server.client().mget(map(name, range(401))) == [*map(value, range(400)), value(400) + b"more"]
        assert server.run("PEXPIRETIME", name(0)) == FAR_MS


@pytest.mark.parametrize("changes, repaired", [
    ([("APPEND", name(0), "new")], 1),
    ([("DEL", name(0)), ("SET", name(0), value(9))], 1),
    ([("SWAPDB", 0, 1)], 0),
    ([("APPEND", name(0), "new"), ("CONFIG", "SET", "repl-backlog-size", "16kb"), *[("SET", "filler", bytes(50_000))] * 100], 0),
], ids=["changed", "replaced", "swapped", "beyond the backlog"])
def test_a_stopped_replica_gives_no_value_that_has_changed_since(sandbox, changes, repaired):
    primary, replica = chain(sandbox, ALL_COLD, ALL_COLD)
    fill(primary, range(3))
    primary.client(db=1).mset({name(0): value(8), name(2): value(8)})
    settle([primary, replica])
    damage(replica, name(1))
    primary.run("ACL", "SETUSER", "default", "-psync", "-sync")
    primary.client().append(name(1), "more")
    wait_until(lambda: not replica.follows(primary), "the replica has stopped")
    run_all(primary.client(), changes)
    wait_until(lambda: field(primary, "disk_keys") == primary.run("DBSIZE") + primary.client(db=1).dbsize(), "all values are on disk")
    damage(primary, name(0), name(2))
    replies(primary.connect(), [words for db in (0, 1) for words in (("SELECT", db), ("GET", name(0)), ("GET", name(2)))])
    assert len(damaged(primary)) == 4
    primary.run("ACL", "SETUSER", "default", "+@all")
    wait_until(lambda: replica.log().count("VERIFY DAMAGED lists them") >= 3, "the replica has answered a question")
    assert field(primary, "disk_repaired_keys") == 2 * repaired
    assert_unreadable(primary, name(0))


@pytest.mark.parametrize("is_damaged", [False, True], ids=["cold", "damaged"])
def test_a_new_primary_applies_a_committed_transaction_to_a_value_on_disk(sandbox, is_damaged):
    shards = Shards(sandbox, members=3 if is_damaged else 2, options=ALL_COLD)
    key, replicas = shards.keys[0].encode(), shards.deployment.replicas("a")
    shards.a.client().set(key, value(0))
    settle([shards.a, *replicas])
    for replica in replicas:
        values_file(replica)
    for replica in replicas[1:]:
        replica.run("CONFIG", "SET", "replica-priority", 0)
    if is_damaged:
        damage(replicas[0], key)
    shards.increments[0] = ["APPEND", key, "more"]
    shards.hold_after_commit()
    wait_until(lambda: all(field(replica, "transaction_locks") for replica in replicas), "the replicas have the lock")
    assert field(replicas[0], "disk_keys") == replicas[0].run("DBSIZE")
    shards.deployment.set_down_after(2000, "a")
    shards.a.kill()
    shards.deployment.wait_for_failover(shards.a)
    wait_until_settled(shards.deployment)
    assert shards.deployment.proxy.client().mget(shards.keys) == [value(0) + b"more", b"1", b"1"]
    assert (field(replicas[0], "disk_blocking_reads"), field(replicas[0], "disk_repaired_keys")) == (0, is_damaged)


def test_a_committed_transaction_whose_values_exceed_the_memory_waits_for_a_repair(sandbox):
    shards = Shards(sandbox, members=3, options=(*ALL_COLD, "--repl-backlog-size", "1mb"))
    successor, other = shards.deployment.replicas("a")
    keys = [b"{%s}%03d" % (shards.keys[0].encode(), n) for n in range(200)]
    for key in keys:
        shards.a.client().set(key, random.Random(key).randbytes(60000))
    settle([shards.a, successor, other])
    wait_until(lambda: field(successor, "disk_keys") == successor.run("DBSIZE"), "all values are cold")
    other.run("CONFIG", "SET", "replica-priority", 0)
    successor.run("CONFIG", "SET", "maxmemory", "10mb")
    damage(successor, keys[30])
    shards.increments[:1] = [["APPEND", key, "!"] for key in keys]
    shards.hold_after_commit()
    wait_until(lambda: field(successor, "transaction_locks") and field(other, "transaction_locks"), "the replicas have the lock")
    shards.deployment.set_down_after(2000, "a")
    shards.a.kill()
    shards.deployment.wait_for_failover(shards.a)
    wait_until_settled(shards.deployment)
    assert {successor.client().strlen(key) for key in keys} == {60001}
    assert field(successor, "disk_blocking_reads") and field(successor, "disk_repaired_keys") == 1


def write_locally(replica):
    replica.run("CONFIG", "SET", "replica-read-only", "no")
    replica.run("HSET", name(0), "local", 1)
    replica.run("CONFIG", "SET", "replica-read-only", "yes")


def stays_writable(sandbox, primary, replica):
    write_locally(replica)
    replica.run("CONFIG", "SET", "replica-read-only", "no")
    replica.run("VERIFY", "RESYNC")
    wait_until(lambda: field(primary, "sync_full") == 2 and replica.follows(primary), "the replica has synced")
    replica.run("HSET", name(0), "local", 1)
    return primary, replica


def was_writable(sandbox, primary, replica):
    write_locally(replica)
    return primary, replica


def evicted(sandbox, primary, replica):
    replica.run("CONFIG", "SET", "replica-ignore-maxmemory", "no", "maxmemory-policy", "allkeys-lru", "maxmemory", 1)
    wait_until(lambda: replica.run("DBSIZE") == 0, "the replica has evicted the key")
    replica.run("CONFIG", "SET", "replica-ignore-maxmemory", "yes", "maxmemory", 0)
    primary.run("HSET", name(0), "new", 1)
    return primary, replica


def failed_a_command(sandbox, primary, replica):
    primary.run("DEBUG", "REPLICATE", "INCR", name(0))
    wait_until(lambda: field(replica, "unexpected_error_replies"), "the command has failed")
    return primary, replica


def has_a_replica(sandbox, primary, replica):
    write_locally(replica)
    sandbox.server().follow(replica)
    return primary, replica


def gave_its_data(sandbox, primary, replica):
    write_locally(replica)
    last = sandbox.server()
    last.follow(replica)
    last.follow(primary)
    assert field(primary, "sync_partial_ok") == 1
    return primary, last


def restart_and_continue(primary, replica):
    primary.run("SET", "before", 1)
    settle([primary, replica])
    replica.stop()
    replica.options = [*replica.options, "--replicaof", primary.host, primary.port]
    replica.start()
    wait_until(lambda: replica.follows(primary), "the replica is back")
    assert field(primary, "sync_partial_ok") == 1
    return primary, replica


def restarted_from_a_snapshot(sandbox, primary, replica):
    write_locally(replica)
    replica.run("CONFIG", "SET", "save", "3600 1")
    return restart_and_continue(primary, replica)


def restarted_from_an_aof(sandbox, primary, replica):
    replica.run("CONFIG", "SET", "appendonly", "yes")
    replica.options = [*replica.options, "--appendonly", "yes"]
    wait_until(lambda: field(replica, "aof_rewrites") and not field(replica, "aof_rewrite_in_progress"), "the AOF is written")
    write_locally(replica)
    return restart_and_continue(primary, replica)


def was_promoted(sandbox, primary, replica):
    write_locally(replica)
    primary.run("CONFIG", "SET", "repl-ping-replica-period", 3600)
    settle([primary, replica])
    replica.run("REPLICAOF", "NO", "ONE")
    primary.follow(replica)
    assert field(replica, "sync_partial_ok") == 1
    return replica, primary


@pytest.mark.parametrize("history", [stays_writable, was_writable, evicted, failed_a_command, has_a_replica, gave_its_data,
                                     restarted_from_a_snapshot, restarted_from_an_aof, was_promoted])
def test_a_replica_that_may_differ_gives_no_value_until_it_has_synced_again(sandbox, history):
    primary, replica = chain(sandbox, ALL_COLD, ALL_COLD)
    primary.run("HSET", name(0), "field", value(0)[:60], "other", value(1)[:60])
    settle([primary, replica])
    primary, replica = history(sandbox, primary, replica)
    settle([primary, replica])
    fields = primary.client().hgetall(name(0))
    wait_until(lambda: field(primary, "disk_keys"), "the value is on disk")
    damage(primary, name(0))
    offset = field(primary, "master_repl_offset")
    assert_unreadable(primary, name(0))
    # An answer would end the question, which is otherwise repeated.
    wait_until(lambda: field(primary, "master_repl_offset") > offset + 130 or field(primary, "disk_repaired_keys"), "it has asked twice")
    assert_unreadable(primary, name(0))

    primary.client().delete(name(0))
    primary.client().hset(name(0), mapping=fields)
    wait_until(lambda: field(primary, "disk_damaged_keys") == 0, "the list is empty")
    replica.run("CONFIG", "SET", "replica-read-only", "yes")
    syncs = field(primary, "sync_full")
    replica.run("VERIFY", "RESYNC")
    wait_until(lambda: field(primary, "sync_full") > syncs and replica.follows(primary), "the replica has synced")
    damage(primary, name(0))
    assert_unreadable(primary, name(0))
    wait_for_repairs(primary, 1)
    assert primary.client().hgetall(name(0)) == fields


def test_wrong_messages_change_nothing(sandbox):
    primary, = chain(sandbox, ALL_COLD)
    fill(primary, range(2))
    dump = primary.client().dump(name(1))
    link = primary.connect()
    link.run("REPLCONF", "capa", "eof")
    link.send("PSYNC", "?", -1)
    wait_until(lambda: link.send("REPLCONF", "ACK", 0) or "online" in str(primary.info("replication")), "it counts as a replica")
    damage(primary, name(0))
    assert_unreadable(primary, name(0))

    def item(ticket=0, db=0, key_len=len(name(0)), value_len=len(dump)):
        return struct.pack("<QIII", ticket, db, key_len, value_len) + name(0) + dump

    items = [item(), item(ticket=1), item(db=2**32 - 1), item(key_len=2**32 - 1), item(value_len=2**32 - 1), item()[:9], item() * 300]
    messages = [b"", MARK, MARK + b"!", *(MARK + kind + bytes(8) + each for kind in (b"!", b"?", b"x") for each in items)]
    link.socket.sendall(b"".join(encode(("REPLCONF", "ACK", 0, "REPAIR", message)) for message in messages))
    primary.client().set("later", 1)
    link.send("REPLCONF", "ACK", 2**40)
    assert primary.client().wait(1, 0) == 1
    for _ in messages:
        assert_unreadable(primary, name(0))


# --- without another member ---


def test_damage_gives_errors_spares_the_files_and_can_be_listed_and_removed(sandbox):
    server, = chain(sandbox, (*ALL_COLD, "--save", "3600 1"))
    fill(server)
    assert saves(server)
    good = (server.folder / "dump.rdb").read_bytes()
    lost = [name(n) for n in (1, 4000, 7000)]
    damage(server, *lost)
    connection, key = server.connect(), lost[0]
    reads = [("GET", key), ("MGET", name(0), key), ("APPEND", key, "x"), ("RENAME", key, "other"), ("SET", key, 1, "GET"),
             ("EVAL", "return redis.call('GET', ARGV[1])", 0, key)]
    assert all("IOERR" in reply for reply in replies(connection, reads))
    assert connection.run("EXISTS", key) == 1 and connection.run("GET", name(2)) == value(2)

    assert not saves(server)
    assert (server.folder / "dump.rdb").read_bytes() == good
    wait_until(lambda: damaged(server) == {(0, key) for key in lost}, "all damaged keys are listed")
    assert len(connection.run("VERIFY", "DAMAGED", 2)) == 2
    refused = [("SET", name(0), 1), ("DEL", lost[0], name(0)), ("SET", "new", 1), ("FLUSHALL",)]
    assert all(reply.startswith("MISCONF") for reply in replies(connection, refused))
    assert connection.run("DEL", *lost[:2]) == 2
    connection.run("SET", lost[2], "new")
    assert damaged(server) == set() and saves(server)
    connection.run("SET", "new", 1)
    wait_until(lambda: field(server, "disk_damaged_keys") == 0, "the list is empty")
    server.restart()
    assert server.client().mget(*lost, name(2)) == [None, None, b"new", value(2)]


def test_a_failed_rewrite_keeps_the_append_only_file(sandbox):
    server, = chain(sandbox, (*ALL_COLD, "--appendonly", "yes"))
    fill(server)
    damage(server, name(7))
    server.client().bgrewriteaof()
    wait_until(lambda: field(server, "aof_last_bgrewrite_status") == "err", "the rewrite has failed")
    server.restart()
    assert_all_values(server)


def test_a_replay_that_needs_a_damaged_value_ends_the_start_and_keeps_the_file(sandbox):
    server, = chain(sandbox, (*ALL_COLD, "--appendonly", "yes"))
    fill(server)
    server.client().bgrewriteaof()
    wait_until(lambda: not field(server, "aof_rewrite_in_progress"), "the rewrite has ended")
    run_all(server.client(), [("APPEND", name(n), "more") for n in range(KEYS)])
    server.stop()
    options, server.options = server.options, [*server.options, "--key-load-delay", 5000]
    Process.start(server, cwd=server.folder)  # it will answer PING with LOADING
    wait_until(lambda: succeeds(server.info, "memory") and field(server, "disk_written_bytes"), "the first values are on disk")
    overwrite(file_of(server), 0, bytes(4096))
    server.run("CONFIG", "SET", "key-load-delay", 0)
    assert server.wait() == 1
    assert "is sound, but the disk for values has failed" in server.log()
    server.options = options
    server.start()
    assert server.client().mget(map(name, range(KEYS))) == [value(n) + b"more" for n in range(KEYS)]


def backup(sandbox, deployment):
    status, output = deployment.ctl("backup", sandbox.folder / "backup")
    assert not list((sandbox.folder / "backup").glob("*"))
    return status, output


def file_from_the_proxy(sandbox, deployment):
    done = fetch_rdb(deployment.proxy, sandbox.folder / "all.rdb")
    return done.returncode, deployment.servers[0].log() if "see its log" in deployment.proxy.log() else done.stderr


def live_import(sandbox, deployment):
    return run_tool(sandbox, "torc-ctl", "--yes", "--server", sandbox.server().address, "import", deployment.servers[0].address)


@pytest.mark.parametrize("export", [backup, file_from_the_proxy, live_import])
@pytest.mark.parametrize("is_known", [False, True], ids=["unknown", "known"])
@pytest.mark.no_save_points
def test_an_export_that_meets_damage_fails_and_says_why(sandbox, export, is_known):
    deployment = sharded(sandbox, 1, options=(*CLUSTER_MODE, *ALL_COLD))
    (server,) = deployment.servers
    fill(deployment.proxy)
    damage(server, name(7000))
    if is_known:
        assert_unreadable(server, name(7000))
    status, output = export(sandbox, deployment)
    assert status and "VERIFY DAMAGED" in output, output


@pytest.mark.no_save_points
def test_a_move_whose_target_loses_a_value_leaves_the_keys_at_the_source(sandbox):
    deployment = sharded(sandbox, 2, options=(*CLUSTER_MODE, *ALL_COLD))
    source = deployment.primary(group_of(deployment, "{tag}"))
    target = next(group for group in deployment.groups if deployment.primary(group) is not source)
    values = {b"{tag}%d" % n: value(n) * 100 for n in range(800)}
    source.client().mset(values)
    start_move(deployment, target, str(slot_of("{tag}")), bandwidth=1 << 20)
    wait_until(lambda: field(deployment.primary(target), "disk_written_bytes") > 300_000, "the first values are on the target's disk")
    os.truncate(file_of(deployment.primary(target)), 0)
    assert multi(source.connect(), *(("APPEND", key, "more") for key in values))
    wait_until(lambda: plan_status(deployment)["state"] != "running", "the move has ended")
    assert "the target's disk has failed" in str(plan_status(deployment)) + deployment.primary(target).log()
    assert deployment.proxy.client().mget(values) == [each + b"more" for each in values.values()]


@pytest.mark.parametrize("side, reason", [("target", "cannot save a snapshot"), ("source", "cannot be read from disk")])
@pytest.mark.parametrize("verb", ["pin", "move"])
def test_keys_do_not_move_past_damage_and_the_tool_says_why(sandbox, verb, side, reason):
    deployment = sharded(sandbox, 2, options=(*CLUSTER_MODE, *ALL_COLD, "--save", "3600 1"))
    client, values = deployment.proxy.client(), {name(n): value(n) for n in range(100)}
    client.mset(values)
    target = group_of(deployment, "key:")
    key = next(key for key in values if (group_of(deployment, key.decode()) == target) == (side == "target"))
    server = deployment.primary(group_of(deployment, key.decode()))
    damage(server, key)
    assert_unreadable(server, key)
    words = ["key:*"] if verb == "pin" else [target, "0-16383"]
    assert reason in deployment.ctl("--yes", verb, *words).output
    client.set(key, values[key])
    wait_until(lambda: field(server, "disk_damaged_keys") == 0, "the damage is gone")
    assert deployment.ctl("--yes", verb, *words).status == 0
    assert client.mget(values) == list(values.values())


def test_check_names_damage_as_the_cause_of_failed_saves(sandbox):
    deployment = sharded(sandbox, 2, options=(*CLUSTER_MODE, *ALL_COLD, "--save", "3600 1"))
    server = deployment.primary(group_of(deployment, name(0).decode()))
    fill(server, [0])
    damage(server, name(0))
    assert not saves(server)
    wait_until(lambda: "snapshots fail while it has damaged keys" in deployment.ctl("check").output, "check names the cause")
    server.kill()


@pytest.mark.parametrize("way", ["SIGTERM", "SHUTDOWN"])
def test_damage_prevents_a_stop_only_without_an_append_only_file(sandbox, way):
    server, = chain(sandbox, (*ALL_COLD, "--appendonly", "yes", "--save", "3600 1"))
    fill(server)
    damage(server, name(7))
    if way == "SIGTERM":
        assert server.stop() == 0
    else:
        with pytest.raises(ReplyError, match="Errors trying to SHUTDOWN"):
            server.connect().run("SHUTDOWN", "SAVE")
        connection = server.connect()
        connection.send("SHUTDOWN")
        assert server.wait() == 0
    server.start()
    assert_all_values(server)
    server.run("CONFIG", "SET", "appendonly", "no")
    damage(server, name(7))
    with pytest.raises(ReplyError, match="Errors trying to SHUTDOWN"):
        server.connect().run("SHUTDOWN")
    server.client().delete(name(7))
    assert server.stop() == 0


@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_down_stops_a_damaged_server_or_says_what_to_do(sandbox, appendonly):
    options = {"appendonly": appendonly, "save": "3600 1", "maxdisk": "256mb", "disk-segment-bytes": SEGMENT_BYTES, "disk-spill-all": "yes"}
    deployment = FileDeployment(sandbox, machines=1, shards=1, replicas=0, options=options)
    machine = deployment[0]
    machine.up()
    machine.client().set(name(0), value(0))
    client = machine.client(deployment.settings["ports"]["server"])
    damage(types.SimpleNamespace(name="the server", pid=client.info()["process_id"], info=client.info), name(0))
    done = machine.ctl("down", check=False)
    assert (done.returncode, "delete or overwrite the keys" in done.stdout) == ((0, False) if appendonly == "yes" else (1, True)), done.stdout
    machine.up()
    assert appendonly == "no" or machine.client().get(name(0)) == value(0)
    assert machine.client().delete(name(0)) == 1
    machine.ctl("down")


def test_a_new_replica_gets_no_data_with_a_key_missing_and_is_told_why(sandbox):
    primary, replica = sandbox.server(*ALL_COLD), sandbox.server()
    fill(primary)
    damage(primary, name(7))
    replica.client().replicaof(primary.host, primary.port)
    wait_until(lambda: "VERIFY DAMAGED" in replica.log_tail(20), "the replica is refused")
    assert field(primary, "sync_full") == 1 and not replica.follows(primary)
    primary.client().set(name(7), value(7))
    wait_until(lambda: replica.follows(primary), "the sync succeeds")
    assert_all_values(replica)


def test_a_value_that_can_be_read_again_leaves_the_list_by_itself(sandbox):
    server, = chain(sandbox, ALL_COLD)
    fill(server, range(2))
    damage(server, name(0))
    assert_unreadable(server, name(0))
    damage(server, name(0))
    wait_until(lambda: field(server, "disk_damaged_keys") == 0, "the list is empty")
    assert server.client().get(name(0)) == value(0)


# --- torc-ctl verify ---


def test_a_verification_reads_cold_values_in_order_and_leaves_them_cold(sandbox):
    small = ("--maxmemory", "6mb", "--maxdisk", "64mb", "--disk-segment-bytes", SEGMENT_BYTES)
    servers = chain(sandbox, small, small)
    fill_large(servers[0])
    settle(servers)
    before = [server.info("memory") for server in servers]
    status, events = verify(sandbox, servers[0])
    assert (status, events[-1]["result"], events[-1]["keys"]) == (0, "equal", 20000)
    for server, old in zip(servers, before):
        new = server.info("memory")
        assert new["disk_keys"] > 10000 and new["disk_reads"] - old["disk_reads"] < new["disk_keys"] / 10
        assert (new["disk_fetched_values"], new["disk_blocking_reads"]) == (old["disk_fetched_values"], 0)


@pytest.mark.parametrize("index", [pytest.param(0, id="primary"), pytest.param(1, id="replica")])
def test_a_verification_that_meets_damage_heals_it(sandbox, index):
    servers = chain(sandbox, ALL_COLD, ALL_COLD)
    fill(servers[0])
    settle(servers)
    damage(servers[index], name(7), name(7000))
    status, events = verify(sandbox, servers[0])
    assert (status, events[-1]["result"]) == (0, "equal")
    assert field(servers[index], "disk_repaired_keys") == 2


@pytest.mark.parametrize("in_multi", [False, True])
@pytest.mark.parametrize("call", ["call", "pcall"])
@pytest.mark.parametrize("kind", ["repeated", "out-of-attempts", "function-with-constants", "SORT"])
def test_script_that_meets_a_damaged_value_is_undone(sandbox, call, in_multi, kind):
    server = sandbox.server(*ALL_COLD)
    fill(server, range(60))
    damage(server, name(3))
    client = server.client()
    client.rpush("queue", name(3))
    script = "return redis.%s('GET', redis.call('LPOP', KEYS[1]))" % call
    request = ["EVAL", "for _, key in ipairs(ARGV) do assert(redis.call('GET', key)) end " + script, 1, "queue"]
    if kind == "SORT":
        request[1] = "redis.call('RPUSH', KEYS[1], 'more') return redis.%s('SORT', KEYS[1], 'ALPHA', 'GET', '*')" % call
    if kind == "out-of-attempts":
        request += [name(n) for n in range(10, 60)]
    if kind == "function-with-constants":
        client.function_load("#!lua name=jobs\nlocal a = {b = 1} redis.register_function('take', function(KEYS) assert(a.b) %s end)" % script)
        request[:2] = "FCALL", "take"
    with pytest.raises(redis.ResponseError, match="IOERR"):
        client.pipeline(transaction=in_multi).execute_command(*request).execute()
    assert client.lrange("queue", 0, -1) == [name(3)]


@pytest.mark.parametrize(("variable", "change"), [
    ("{}", "v.last = last"),
    ("coroutine.wrap(function(n) while true do n = coroutine.yield(n) end end)", "v(last)"),
    ("string.rep('x', 5000)", "v = v .. last"),
    ("{string.byte(string.rep('x', 300), 1, 300)}", "v[150] = last"),
])
def test_function_keeps_the_writes_that_its_variables_describe(sandbox, variable, change):
    server = sandbox.server(*ALL_COLD)
    fill(server, range(10))
    damage(server, name(3))
    client = server.client()
    client.function_load("#!lua name=ids\nlocal v redis.register_function('init', function() v = %s end)"
                         " redis.register_function('reserve', function(_, args)"
                         " local last = redis.call('INCRBY', 'ids', 100) %s return redis.call('GET', args[1]) end)" % (variable, change))
    client.fcall("init", 0)
    with pytest.raises(redis.ResponseError, match="IOERR"):
        client.fcall("reserve", 0, name(3))
    assert client.get("ids") == b"100"


@pytest.mark.parametrize("in_multi", [False, True])
def test_variables_that_fill_the_memory_of_scripts_give_an_error(sandbox, in_multi):
    server = sandbox.server(*ALL_COLD, "--maxmemory", "20mb")
    fill(server, range(10))
    client = server.client()
    client.function_load("#!lua name=leak\nlocal cache = {} redis.register_function('grow', function() while true do cache = {cache} end end)")
    for _ in range(2):
        with pytest.raises(redis.ResponseError, match="memory"):
            client.pipeline(transaction=in_multi).fcall("grow", 0).execute()
    assert client.ping()


def test_multi_whose_sort_meets_a_damaged_value_is_undone(sandbox):
    server = sandbox.server(*ALL_COLD)
    fill(server, range(10))
    damage(server, name(3))
    client = server.client()
    with pytest.raises(redis.exceptions.ExecAbortError, match="IOERR"):
        client.pipeline().rpush("queue", name(3)).sort("queue", alpha=True, get="*").execute()
    assert not client.exists("queue")


def test_reclaiming_by_force_keeps_the_only_copy_of_a_damaged_value(sandbox):
    server = sandbox.server(*ALL_COLD, "--appendonly", "yes")
    fill(server)
    damage(server, name(0))
    assert_unreadable(server, name(0))
    with pytest.raises(ReplyError, match="VERIFY DAMAGED"):
        server.connect().run("BGSAVE", "RECLAIM", "FORCE")
    server.restart()
    assert server.client().get(name(0)) == value(0)
