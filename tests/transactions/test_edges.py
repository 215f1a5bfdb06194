"""The edges of the two-phase commit: large messages, time, memory and slow reads. The shard b coordinates, and a takes part."""
import os
import select

import pytest
from lib import Deployment, ReplyError, wait_until
from lib.scaling import CLUSTER_MODE
from lib.transactions import count, key_on, multi, send_multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

VALUE = b"x" * 600_000


def start(sandbox, options=(), groups="ab", old=None):
    """`old` is a group and the folder of the release that it runs."""
    deployment = Deployment(sandbox, dict.fromkeys(groups, 1), use_ctl=True, tolerant=True, server_options=[*CLUSTER_MODE, *options])
    if old:
        deployment.groups[old[0]][0].program = old[1] / "torc-server"
    return deployment.start(replicate=False)


def coordinator(deployment, group="b"):
    """A connection as a proxy makes it, but without the proxy's retries."""
    connection = deployment.primary(group).connect()
    connection.run("CLIENT", "CAPA", "torc-shard-by-tag", "")
    connection.run("CLIENT", "CAPA", "torc-coordinate", "")
    return connection


def server_ms(server):
    seconds, micros = server.client().time()
    return seconds * 1000 + micros // 1000


def test_no_limit_for_clients_ends_a_link(sandbox):
    deployment = start(sandbox)
    a, c, near = deployment.primary("a"), coordinator(deployment), key_on(deployment, "b")
    far = [key_on(deployment, "a", "page%d" % i) for i in range(5)]
    a.run("CONFIG", "SET", "proto-max-bulk-len", "1mb", "client-query-buffer-limit", "1mb", "maxmemory-clients", "1mb",
          "client-output-buffer-limit", "normal 100kb 0 0")
    assert multi(c, ["SET", near, 1], *(["SET", key, VALUE] for key in far)) == [b"OK"] * 6
    assert multi(c, ["GET", near], *(["GET", key] for key in far)) == [b"1", *[VALUE] * 5]
    assert c.run("BITOP", "OR", near, *far) == len(VALUE)
    long_names = ["{%s}%d%s" % (far[0], i, "n" * 1000) for i in range(2000)]  # a large PREPARE
    assert multi(c, ["DEL", near, *long_names]) == [1]
    assert count(deployment.primary("b"), "transaction_retries") == 0
    wait_until_settled(deployment)


def test_an_older_participant_gets_only_what_it_can_receive(sandbox, second_release):
    deployment = start(sandbox, old=("a", second_release))
    a, c, near = deployment.primary("a"), coordinator(deployment), key_on(deployment, "b")
    far = [key_on(deployment, "a", "page%d" % i) for i in range(2)]
    a.run("CONFIG", "SET", "proto-max-bulk-len", "1mb")
    deployment.primary("b").client().rpush(near, VALUE, VALUE, "job")
    for commands in ([["DEL", near], *(["SET", key, VALUE] for key in far)], [["RENAME", near, far[0]]],
                     [["DEL", near, *("{%s}%d%s" % (far[0], i, "n" * 1000) for i in range(2000))]]):
        with pytest.raises(ReplyError, match="^UPGRADE .* shard 'a'.* Nothing was executed"):
            multi(c, *commands)
    assert not any(a.client().exists(key) for key in far)
    assert c.run("RPOPLPUSH", near, far[0]) == b"job"
    with pytest.raises(ReplyError, match="UPGRADE The writes of this script"):
        c.run("EVAL", "for i = 2, 3 do redis.call('SET', KEYS[i], ARGV[1]) end", 3, near, *far, VALUE)
    wait_until_settled(deployment)
    assert a.client().lrange(far[0], 0, -1) == [b"job"] and not a.client().exists(far[1])  # the script was undone


def test_an_older_coordinator_may_send_more_than_a_client(sandbox, second_release):
    deployment = start(sandbox, old=("b", second_release))
    deployment.primary("a").run("CONFIG", "SET", "proto-max-bulk-len", "1mb")
    far = [key_on(deployment, "a", "page%d" % i) for i in range(3)]
    assert multi(coordinator(deployment), ["SET", key_on(deployment, "b"), 1], *(["SET", key, VALUE] for key in far)) == [b"OK"] * 4


def test_all_shards_see_one_time(sandbox):
    """CLIENT PAUSE holds the transaction at b before its commit, or at a after it."""
    deployment = start(sandbox, groups="abc")
    a, b = deployment.primary("a"), deployment.primary("b")
    session, middle, last = keys = [key_on(deployment, group) for group in "abc"]
    c = coordinator(deployment, "c")

    def hold(commands, watch):
        """Returns the watching connection, which must stay open, and the deadline of the key on a."""
        deadline = server_ms(a) + 400
        a.client().set(session, 1, pxat=deadline)
        watcher = a.connect()
        token = watcher.run("CLIENT", "CAPA", "torc-watcher", "")
        watcher.run("WATCH", session)
        c.run("CLIENT", "CAPA", "torc-coordinate", token if watch else "")
        b.run("CLIENT", "PAUSE", 60000, "WRITE")
        send_multi(c, commands)
        wait_until(lambda: count(a, "transaction_locks") or server_ms(a) > deadline, "a has locked the key")
        return watcher, deadline

    _watcher, deadline = hold([["INCR", key] for key in keys], watch=True)
    wait_until(lambda: server_ms(a) > deadline, "the watched key is due")
    b.run("CLIENT", "UNPAUSE")
    assert c.read() is None
    wait_until_settled(deployment)

    _watcher, deadline = hold([["INCR", session], ["SET", middle, 1, "EX", 1000], ["SET", last, 1, "EX", 1000],
                               ["SET", "{%s}2" % session, 1, "EX", 1000]], watch=False)
    a.run("CLIENT", "PAUSE", 60000, "WRITE")
    b.run("CLIENT", "UNPAUSE")
    wait_until(lambda: server_ms(a) > deadline, "the key is due")
    a.run("CLIENT", "UNPAUSE")
    incremented = c.read()[0]
    (expiry,) = {deployment.proxy.run("PEXPIRETIME", key) for key in (middle, last, "{%s}2" % session)}
    assert incremented == (2 if expiry - 1_000_000 <= deadline else 1)


@pytest.mark.parametrize("policy", ["allkeys-lru", "noeviction"])
def test_borrowed_values_take_no_room_from_keys(sandbox, policy):
    deployment = start(sandbox, ["--transaction-max-bytes", "7mb"])
    servers = [deployment.primary(group) for group in "ab"]
    near = [key_on(deployment, "b", "small%d" % i) for i in range(3)]
    far = [key_on(deployment, "a", "large%d" % i) for i in range(3)]
    for key in far:
        servers[0].client().sadd(key, *(os.urandom(1000) for _ in range(5000)))
    for key in near:
        servers[1].client().sadd(key, "ann")
    readers, writers = [coordinator(deployment) for _ in far], [server.connect() for server in servers]
    for server in servers:
        server.run("CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", server.info("memory")["used_memory"] + (2 << 20))
    for reader, small, large in zip(readers, near, far):
        reader.send("SUNIONCARD", 2, small, large)

    def has_ended():
        for writer, key in zip(writers, (far[0], near[0])):
            for _ in range(20):
                writer.run("INCR", "{%s}visits" % key)
        return count(servers[1], "transactions_committed") + count(servers[1], "transactions_failed") == len(readers)

    wait_until(has_ended, "all readers have their replies")
    answered = 0
    for reader in readers:
        try:
            answered += reader.read() == 5001
        except ReplyError as error:  # on a busy machine, its turn may not come in time
            assert str(error).startswith("TRYAGAIN")
    assert answered
    assert [server.info("stats")["evicted_keys"] for server in servers] == [0, 0]
    wait_until(lambda: all(server.info("memory")["mem_not_counted_for_evict"] < 1 << 20 for server in servers), "nothing stays exempt")


LONG = "x" * 3400
# Each makes the commands of a request of about 2 MB from 600 keys.
LARGE_REQUESTS = {
    "long names": lambda keys: [("SET", key + LONG, 1) for key in keys],
    "long values": lambda keys: [("SET", key, LONG) for key in keys],
    "reads": lambda keys: [("GET", key + LONG) for key in keys],
    "one command": lambda keys: [("MSETNX", *(word for key in keys for word in (key + LONG, 1)))],
    "deletion": lambda keys: [("DEL", *(key + LONG for key in keys))],
    "script": lambda keys: [("EVAL", "return redis.call('SET', KEYS[1], 1)", len(keys), *(key + LONG for key in keys))],
}


@pytest.mark.parametrize("policy", ["volatile-ttl", "noeviction"])
def test_a_request_takes_room_only_for_its_queue_and_its_data(sandbox, policy):
    """As in Redis. The limits begin once the commands are queued, and other clients write in every stage."""
    deployment = start(sandbox, ["--maxmemory-policy", policy, "--string-compression", "no", "--repl-backlog-size", "16kb"])
    servers, tags = [deployment.primary(group) for group in "ab"], [key_on(deployment, group) for group in "ab"]
    c, writers = coordinator(deployment), [server.connect() for server in servers]

    def write_until_reply():
        for writer, tag in 10 * list(zip(writers, tags)):
            writer.run("SET", tag, 1, "EX", 9999)
        return select.select([c.socket], [], [], 0)[0]

    for row, commands in LARGE_REQUESTS.items():
        for words in ("MULTI",), *commands(["{%s}%d" % (tag, i) for tag in tags for i in range(300)]):
            c.run(*words)
        for server in servers:
            memory = server.info("memory")
            server.run("CONFIG", "SET", "maxmemory", memory["used_memory"] - memory["mem_not_counted_for_evict"] + 1_700_000)
        c.send("EXEC")
        wait_until(write_until_reply, "the request has ended")
        assert c.read() and [server.info("stats")["evicted_keys"] for server in servers] == [0, 0], row
        wait_until_settled(deployment)
        for server in servers:
            server.run("CONFIG", "SET", "maxmemory", 0)
            server.run("FLUSHALL", "SYNC")
    wait_until(lambda: all(server.info("memory")["mem_not_counted_for_evict"] < 1 << 20 for server in servers), "nothing stays exempt")


def test_a_read_outlasts_its_locks(sandbox):
    """The coordinator is stopped in the middle of a script, until the participant's lock is older than its limit."""
    deployment = start(sandbox)
    a, b = deployment.primary("a"), deployment.primary("b")
    near, far, other = key_on(deployment, "b"), key_on(deployment, "a"), key_on(deployment, "a", "other")
    b.run("CONFIG", "SET", "busy-reply-threshold", 1)
    a.client().mset({far: "before"})
    c = coordinator(deployment)
    script = ["EVAL_RO", "local t = os.clock() while os.clock() - t < 0.3 do end return redis.call('GET', KEYS[2])", 2, near, far]

    def is_busy():
        try:
            b.connect().run("GET", near)
        except ReplyError as error:
            return str(error).startswith("BUSY")
        return False

    c.send(*script)
    wait_until(is_busy, "the script runs")
    with b.paused():
        a.client().set(far, "after")  # waits until a drops the lock
    assert c.read() == b"before"

    send_multi(c, [script, ["GET", other]])
    wait_until(is_busy, "the script runs")
    with b.paused():
        wait_until(lambda: count(a, "transaction_oldest_lock_ms") > 1700, "a keeps the lock")
    assert c.read() == [b"after", None]
    assert count(b, "transaction_retries") == 0
