"""Streams, time series and search, and values on disk."""
import time

import pytest
from disk import test_damage as damage
from known.problem import expect, problem
from known.setups import MB, ONE, TWO, reply, start
from lib import wait_until
from lib.moves import plan_status, slot_of, start_move, wait_for_plan
from lib.resp import replies
from search import test_cursors as cursors

pytestmark = pytest.mark.fixed_slots


@problem("A consumer group's first")
def test_claim_finds_an_idle_entry_behind_many_pending_ones(sandbox):
    client = sandbox.server().connect()
    client.run("EVAL", "for i = 1, 12000 do redis.call('XADD', 'jobs', i .. '-1', 'job', i) end", 0)
    client.run("XGROUP", "CREATE", "jobs", "workers", 0)
    client.run("XREADGROUP", "GROUP", "workers", "ann", "STREAMS", "jobs", ">")
    client.run("XCLAIM", "jobs", "workers", "ann", 0, "12000-1", "IDLE", 2_000_000)
    found = client.run("XREADGROUP", "GROUP", "workers", "bob", "CLAIM", 1_000_000, "STREAMS", "jobs", ">")
    expect(found and [entry[0] for entry in found[0][1]], right=[b"12000-1"], known=None)


@problem("If a compaction rule's series are on different shards")
def test_a_cached_open_bucket_is_invalidated_from_another_shard(sandbox):
    proxy = start(sandbox).proxy
    writer, reader = proxy.connect(), proxy.connect()
    for command in ("TS.CREATE", ONE), ("TS.CREATE", TWO), ("TS.CREATERULE", ONE, TWO, "AGGREGATION", "sum", 10), ("TS.ADD", ONE, 1, 1):
        writer.run(*command)
    replies(reader, [("HELLO", 3), ("CLIENT", "TRACKING", "ON")])
    assert reader.run("TS.GET", TWO, "LATEST") == [0, b"1"]
    writer.run("TS.ADD", ONE, 2, 1)
    expect([b"invalidate", [TWO.encode()]] in reader.take_pushes(), right=True, known=False)


@problem("Through the proxy, TS.READ cannot block")
def test_ts_read_blocks_beside_a_watch_on_another_shard(sandbox):
    client = start(sandbox).proxy.connect()
    client.run("TS.ADD", TWO, 1, 1)
    read = ("TS.READ", TWO, "$", "BLOCK", 10, 1)
    nothing = client.run(*read)
    expect(replies(client, [("WATCH", ONE), read])[1], right=nothing, known="CROSSSLOT")


@problem("A search cursor with `SORTBY` or `KNN`")
def test_a_sorted_cursor_goes_on_after_writes_and_a_slot_move(sandbox):
    deployment = start(sandbox)
    client = cursors.fill(deployment.proxy.connect())
    query = (*cursors.EXPORT, "SORTBY", 1, "@n", "MAX", 9999)
    keys = [row[row.index(b"__key") + 1] for row in client.run(*query)[1:]]
    _, cursor = client.run(*query, "WITHCURSOR", "COUNT", 100)
    client.run("DEL", *keys[:10], *keys[-10:])
    start_move(deployment, "two", "0-3000")
    wait_for_plan(deployment)
    while isinstance(cursor, int) and cursor:
        (page,) = replies(client, [("FT.CURSOR", "READ", "i", cursor)])
        cursor = page[1] if isinstance(page, list) else page
    expect("sorted anew" if "sorted anew" in str(cursor) else cursor, right=0, known="sorted anew")


@problem("When a TEMPORARY index expires")
def test_an_expired_index_takes_the_documents_of_a_shard_with_a_later_timer(sandbox):
    deployment = start(sandbox)
    early, late, client = deployment.primary("one"), deployment.primary("two"), deployment.proxy.connect()
    replies(client, [("HSET", ONE, "n", 1), ("HSET", TWO, "n", 1), ("FT.CREATE", "brief", "TEMPORARY", 3, "SCHEMA", "n", "NUMERIC")])
    wait_until(lambda: isinstance(reply(late, "FT.INFO", "brief"), str) or not early.run("DBSIZE"), "one shard's timer runs out", pause_s=0.05)
    wait_until(lambda: replies(client, [("FT.SEARCH", "brief", "*")]) and not late.run("FT._LIST"), "the other shard has dropped the index")
    time.sleep(4)  # its own timer runs out
    expect(late.run("DBSIZE"), right=0, known=1)


@problem("A shard ignores SKIPINITIALSCAN")
def test_a_shard_that_has_missed_the_definition_skips_its_old_keys(sandbox):
    deployment = start(sandbox)
    client, late = deployment.proxy.connect(), deployment.primary("two")
    client.run("HSET", TWO, "n", 1)
    late.run("ACL", "SETUSER", "default", "-_ft.sync")
    assert "has not reached all shards" in reply(deployment.proxy, "FT.CREATE", "new", "SKIPINITIALSCAN", "SCHEMA", "n", "NUMERIC")
    late.run("ACL", "SETUSER", "default", "+_ft.sync")
    expect(client.run("FT.SEARCH", "new", "*", "NOCONTENT")[0], right=0, known=1)


@problem("In a hashing pool, a query also finds")
def test_a_query_finds_no_key_that_a_new_ring_has_left_behind(sandbox):
    a, b = sandbox.server(), sandbox.server()
    client, keys = sandbox.proxy("--pool", "a", a.address, "--pool", "b", b.address).connect(), ["doc:%d" % i for i in range(40)]
    client.run("FT.CREATE", "index", "SCHEMA", "n", "NUMERIC")
    assert replies(client, [("HSET", key, "n", 1) for key in keys]) == [1] * len(keys)
    client.run("CONFIG", "SET", "pool-hash", "jenkins")
    client.run("DEL", *keys)
    expect(client.run("FT.SEARCH", "index", "*", "NOCONTENT")[0] > 0, right=False, known=True)


# --- values on disk ---

@problem("`disk_status` can show `ok`")
def test_a_disk_without_room_for_a_long_string_is_full(sandbox, rng):
    server = sandbox.server("--maxmemory", "16mb", "--maxdisk", "16mb", "--disk-segment-bytes", "256kb")
    client = server.connect()
    outcomes = [replies(client, [("SET", number, rng.randbytes(5 * MB))])[0] for number in range(8)]
    assert outcomes[-1].startswith("OOM"), outcomes
    expect(server.info("memory")["disk_status"], right="full", known="ok")


@problem("SCAN and KEYS can list a hash on disk")
def test_keys_omits_a_hash_on_disk_whose_last_field_has_expired(sandbox):
    server = sandbox.server(*damage.ALL_COLD)
    client = server.connect()
    replies(client, [("DEBUG", "SET-ACTIVE-EXPIRE", 0), ("HSETEX", "hash", "PX", 2000, "FIELDS", 1, "field", "x" * 1000),
                     ("SET", "timer", 1, "PX", 2000)])
    wait_until(lambda: server.info("memory")["disk_keys"], "the hash is on disk")
    wait_until(lambda: not client.run("EXISTS", "timer"), "the field has expired")
    expect(client.run("KEYS", "*"), right=[], known=[b"hash"])


@problem("A primary and its replica that both have damaged values")
def test_a_replica_that_has_stopped_far_behind_repairs_an_unchanged_value(sandbox):
    primary, replica = servers = damage.chain(sandbox, (*damage.ALL_COLD, "--repl-backlog-size", "16kb"), damage.ALL_COLD)
    damage.fill(primary, range(2))
    damage.settle(servers)
    damage.damage(replica, damage.name(1))
    primary.run("ACL", "SETUSER", "default", "-psync", "-sync")
    primary.run("APPEND", damage.name(1), "more")
    wait_until(lambda: not replica.follows(primary), "the replica has stopped")
    replies(primary.connect(), [("SET", "filler", bytes(50_000))] * 100)
    wait_until(lambda: damage.field(primary, "disk_keys") == 3, "all values are on disk")
    damage.damage(primary, damage.name(0))
    damage.assert_unreadable(primary, damage.name(0))
    primary.run("ACL", "SETUSER", "default", "+@all")
    wait_until(lambda: not damage.damaged(primary) or replica.log().count("VERIFY DAMAGED lists them") >= 3, "the replica has answered")
    expect(reply(primary, "GET", damage.name(0)), right=damage.value(0), known="IOERR")


@problem("Each flush restarts the copy")
def test_a_move_outlasts_five_flushes(sandbox):
    deployment = start(sandbox)
    source, target = deployment.primary("one"), deployment.primary("two")
    keys = {ONE + str(number): bytes(40_000) for number in range(100)}
    source.client().mset(keys)
    start_move(deployment, "two", str(slot_of(ONE)), bandwidth=400_000)
    for flushes in range(1, 6):
        wait_until(lambda: target.info("cluster")["cluster_kept_keys"], "a key is copied")
        source.client().pipeline().flushall().mset(keys).execute()
        wait_until(lambda n=flushes: target.info("cluster")["migration_failed_imports"] == n, "the copy is given up")
        wait_until(lambda: not target.info("cluster")["cluster_kept_keys"], "the copy is deleted")
    wait_until(lambda: plan_status(deployment)["state"] != "running", "the plan has ended")
    expect(plan_status(deployment)["state"], right="done", known="failed")
