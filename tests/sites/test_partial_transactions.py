"""After a takeover, each transaction of which the standby site has only a part is completed or named."""
import re

import pytest
from lib import wait_until
from lib.takeover import TwoSites, findings
from lib.transactions import count, key_on, multi, send_multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots


def increments(pair, prefix, *shards):
    return [("INCR", key_on(pair.deployment, "shard%d" % shard, prefix)) for shard in shards]


def keys_of(commands):
    return [key for _, key in commands]


def lock_first_shard(pair, connection):
    """Begins a transaction that waits for shard2. The copy of shard1 stops with its lock."""
    commands = increments(pair, "locked", 1, 2, 3)
    pair.main["shard2"].run("CLIENT", "PAUSE", 60000, "WRITE")
    send_multi(connection, commands)
    wait_until(lambda: count(pair.copies["shard1"], "transaction_locks"), "the copy has the lock")
    pair.stall("shard1")
    return keys_of(commands)


def test_lost_parts_are_named_until_they_are_forgotten(sites):
    pair = TwoSites(sites, server_options=["--appendonly", "yes"])
    deployment, connection = pair.deployment, pair.deployment.proxy.connect()
    whole, no_lock, no_commit, lost = (increments(pair, *case) for case in
                                       [("whole", 1, 2, 3), ("no-lock", 1, 3), ("no-commit", 3, 2), ("lost", 1, 3)])
    multi(connection, *whole)
    locked = lock_first_shard(pair, connection)
    pair.main["shard2"].run("CLIENT", "UNPAUSE")
    assert connection.read() == [1, 1, 1]
    multi(connection, *no_lock)
    wait_until(lambda: count(pair.main["shard3"], "transaction_commit_records") == 0, "the commit records are dropped")
    pair.stall("shard3")
    multi(connection, *no_commit)
    multi(connection, *lost)
    pair.catch_up("shard2")
    pair.destroy_main_site()
    pair.copies["shard2"].stop()  # the traces outlast this
    pair.copies["shard2"].start()

    printed = pair.take_over()
    named = sorted((re.search(r"(\w+) lacks its part, the first 1 ", text)[1], keys) for text, keys in findings(printed))
    assert named == [("shard1", locked), ("shard1", locked), ("shard1", keys_of(no_lock)), ("shard3", keys_of(no_commit))]
    assert [bool(event["complete_until_ms"]) for event in printed if event["event"] == "possible_loss"] == [True, False, True]
    values = deployment.proxy.client().mget(locked + keys_of(whole + no_lock + no_commit + lost))
    assert [int(value or 0) for value in values] == [0, 1, 1] + [1, 1, 1] + [0, 1] + [0, 1] + [0, 0]
    wait_until(lambda: "of which a part was lost" in deployment.ctl("check").output, "check reports them")

    def listed_after_restart():
        server = pair.copies["shard3"]
        server.stop()
        server.start()
        wait_until(lambda: server.info("replication")["role"] == "master" and not count(server, "transaction_audit_pending"),
                   "it has compared its transactions again")
        return sorted(pair.listed_findings())

    assert listed_after_restart() == sorted(findings(printed))
    deployment.order("transactions", "forget")
    assert listed_after_restart() == []


def test_a_commit_record_and_a_lock_complete_the_transaction(sites):
    pair = TwoSites(sites)
    connection = pair.deployment.proxy.connect()
    keys = lock_first_shard(pair, connection)
    pair.main["shard1"].run("CLIENT", "PAUSE", 60000, "WRITE")
    pair.main["shard2"].run("CLIENT", "UNPAUSE")
    wait_until(lambda: count(pair.copies["shard3"], "transaction_commit_records"), "the copy has the commit record")
    pair.catch_up("shard2")
    pair.destroy_main_site()
    assert findings(pair.take_over()) == []
    assert pair.deployment.proxy.client().mget(keys) == [b"1"] * 3
    wait_until_settled(pair.deployment)


def test_memory_is_bounded_and_evicted_traces_are_counted(sites):
    limit, total = 64 << 10, 200
    pair = TwoSites(sites, ("shard1", "shard2"), server_options=["--transaction-trace-bytes", limit])
    connection, commands = pair.deployment.proxy.connect(), increments(pair, "long" * 100, 1, 2)
    pair.stall("shard1")
    for _ in range(total):
        multi(connection, *commands)
    pair.catch_up("shard2")
    assert 0 < count(pair.copies["shard2"], "transaction_trace_bytes") <= limit
    wait_until(lambda: count(pair.main["shard2"], "transaction_trace_bytes") <= limit // 64, "the main site keeps less")
    pair.destroy_main_site()
    found = findings(pair.take_over())
    named = sum(keys == keys_of(commands) for _, keys in found)
    assert 0 < named < total and len(found) == named + 1
    assert any(text.startswith("up to %d transactions" % (total - named)) for text, _ in found)


@pytest.mark.parametrize("has_standby", [False, True])
def test_only_a_standby_site_causes_traces(sites, has_standby):
    deployment = sites.deployment({"shard1": "eu us", "shard2": "eu us"}, "eu us", tolerant=True).start()
    if has_standby:
        deployment.order("standby", "us")
    deployment.proxy.client().pipeline().mset({key_on(deployment, group): 1 for group in deployment.groups}).execute()
    for server in map(deployment.primary, deployment.groups):
        server.run("SAVE")
        saved = (server.folder / "dump.rdb").read_bytes()
        assert (b"torc-txn-trace" in saved, b"torc-held-slots" in saved) == (has_standby, has_standby)


def test_a_forced_failover_of_one_shard_has_its_lost_parts_named(sites):
    """The trace is on shard1, which keeps its primary."""
    pair = TwoSites(sites)
    commands = increments(pair, "half", 2, 1)
    pair.stall("shard2")
    multi(pair.deployment.proxy.connect(), *commands)
    pair.main["shard2"].kill()
    pair.end_stalls()
    wait_until(lambda: "Only standby servers" in pair.deployment.ctl("check").output, "check names the way out")
    pair.deployment.order("failover", "shard2", "--force")
    wait_until(lambda: "shard2 lacks its part" in pair.deployment.ctl("transactions").output, "the transaction is named")
    assert [keys for _, keys in pair.listed_findings()] == [keys_of(commands)]
