"""Regional counters with one server on this machine. tests/sites/test_counters.py has distance and failures."""
import concurrent.futures
import os
import random
import signal
import struct
import time

import pytest
from lib import ROOT, ReplyError, wait_until
from lib.regional import ALGORITHMS, REGIONAL, figure, wait_until_settled
from lib.resp import TextConnection, encode, replies

HOUR_MS = 3600000
ON_DEMAND = ("--regional-interval", HOUR_MS, "--regional-max-age", HOUR_MS)


def start(sandbox, *options, server=None):
    server = server or sandbox.server()
    return server, sandbox.proxy("--shard", "one", server.address, "0-16383", "--threads", 2, "--request-timeout", 60000,
                                 "--regional-offline-after", 0, *REGIONAL, *options)


def text_connection(node, protocol=2):
    return TextConnection(node.host, node.port, protocol)


def random_command(rng):
    key, field, far = rng.choice(["n:a", "n:b", "n:h"]), rng.choice("xy"), 4000000000 + rng.randrange(5)
    number, fraction = rng.choice([0, 1, 7, -3, 2, 5, "x"]), rng.choice(["0.5", "-1.25", "3", "inf"])
    strings = [("INCR", key), ("DECR", key), ("INCRBY", key, number), ("DECRBY", key, number), ("GET", key), ("INCRBYFLOAT", key, fraction)]
    fields = [("HINCRBY", key, field, number), ("HINCRBYFLOAT", key, field, fraction), ("HGET", key, field)]
    expiry = [("EXPIREAT", key, far, *rng.choice([(), ("NX",), ("XX",), ("GT",), ("LT",)]))]
    others = [("DEL", key), ("SET", key, rng.choice([5, "text", "1.50", 2**63 - 2])), ("MGET", "n:a", "n:b"), ("HSET", key, field, number),
              ("HMGET", key, "x", "y"), ("EXPIRETIME", key), ("EXPIRETIME", key), ("PERSIST", key), ("RENAME", key, "n:b"), ("FLUSHDB",),
              ("EXPIRE", key, 0), ("EVAL", "return redis.pcall('incr', KEYS[1])", 1, key), ("INCR", "plain")]
    return rng.choice(rng.choices([fields if key == "n:h" else strings, strings + fields, expiry, others], [14, 1, 3, 4])[0])


@pytest.mark.quick
@pytest.mark.parametrize("protocol", [2, 3])
def test_clients_of_one_proxy_get_the_replies_of_a_server(sandbox, rng, protocol):
    _, proxy = start(sandbox, "--hot-key-cache", "yes", "--hot-key-min-reads", 1)
    clients, model = [text_connection(proxy, protocol) for _ in range(4)], text_connection(sandbox.server(), protocol)
    for _ in range(400):
        commands = [random_command(rng) for _ in range(rng.randint(1, 4))]
        commands = rng.choice([commands, commands, [("MULTI",), *commands, ("EXEC",)], [("SELECT", 1), *commands, ("SELECT", 0)]])
        assert replies(rng.choice(clients), commands) == replies(model, commands), commands
    assert (figure(proxy, "answers") > 100, figure(proxy, "lost")) == (True, 0)


@pytest.mark.quick
def test_a_hot_counter_costs_its_shard_a_write_for_each_interval(sandbox):
    server, proxy = start(sandbox)
    client, began = proxy.connect(), time.monotonic()
    client.socket.sendall(encode(["INCR", "n:hot"]) * 10000)
    assert [client.read() for _ in range(10000)] == list(range(1, 10001))
    wait_until_settled(proxy)
    assert server.run("GET", "n:hot") == "10000"
    assert server.info("commandstats")["cmdstat_incrby"]["calls"] <= 2 + (time.monotonic() - began) / 0.1


@pytest.mark.quick
def test_limits_are_local_and_reach_the_owner(sandbox):
    server, proxy = start(sandbox, "--regional-max-age", HOUR_MS)
    client, model = proxy.connect(), sandbox.server().connect()
    commands = [("RATELIMIT", 2, "rate:" + name, name, 5, HOUR_MS, "rate:all", "FIXED-WINDOW", 99, HOUR_MS, "COST", 2) for name in ALGORITHMS]
    commands.append(("CL.THROTTLE", "rate:cell", 4, 1, 3600, 2))

    def compare(connection):
        assert [reply[:3] for reply in replies(connection, commands)] == [reply[:3] for reply in replies(model, commands)]

    compare(client)
    with server.paused():
        compare(client)
        compare(client)
    wait_until_settled(proxy)
    compare(server.connect())
    assert server.run("GET", "rate:all") == "16"


@pytest.mark.quick
def test_a_batch_runs_once_and_not_after_its_withdrawal(sandbox):
    server = sandbox.server()
    origin = server.run("SETTLE", "sender", 0, 0, 0)[4]
    item = (1, "n:a", 1, "", 5, 0, 0, 0, 1)
    assert [server.run("SETTLE", other, 1, other, *item)[0] for other in (0, origin + 1)] == [0, 0]
    assert [server.run("SETTLE", "sender", 1, origin, *item)[7] for _ in range(2)] == ["5", "5"]
    assert [server.run("SETTLE", "sender", number, origin, 0)[0] for number in (1, 2)] == [1, 0]
    server.run("SAVE")
    server.restart()
    assert server.run("SETTLE", "sender", 2, origin, *item)[0:5:4] == [0, origin]
    for number, *words in [(1, *item), (3, *item[:-1]), (3, 2, *item[1:]), (3, 1, "n:a", 9, *item[3:]), (3, 1, "n:a", 5, *item[3:]), (-1, 0)]:
        with pytest.raises(ReplyError, match="^ERR"):
            server.connect().run("SETTLE", "sender", number, origin, *words)
    assert server.run("GET", "n:a") == "5"


def test_the_history_of_ttls_ages_out(sandbox):
    server = sandbox.server("--appendonly", "yes", "--rdbcompression", "no")
    empty_bytes = server.info("memory")["used_memory"]
    for age_days, is_kept in (9, False), (6, True):
        record = struct.pack("<QqqHHB", age_days, 0, 0, int(time.time()) // 86400 - age_days, 0, 1)
        server.stop()
        with open(next(server.folder.glob("appendonlydir/*.incr.aof")), "ab") as file:
            file.write(encode(["PING", b"torc-ttls " + record]))
        server.start()
        wait_until(lambda: (server.info("memory")["used_memory"] > empty_bytes + 3_000_000) == is_kept, "only a table in use stays")
        server.run("SAVE")
        assert (record in (server.folder / "dump.rdb").read_bytes()) == is_kept


def test_increments_are_collected_exactly_among_threads_evictions_and_lost_connections(sandbox, rng):
    server, proxy = start(sandbox, "--regional-memory", "64kb", "--regional-interval", 50)
    keys = ["n:%d" % i for i in range(150)]

    def count_and_collect(choice):
        client, collected = proxy.connect(), 0
        for _ in range(60):
            commands = [("INCR", choice(keys)) for _ in range(20)] + [("HINCRBY", "n:h", choice(keys), 1), ("GETDEL", choice(keys))]
            collected += int(replies(client, commands)[-1] or 0)
        return collected

    def drop_settlements():
        for client in server.client().client_list():
            if client["cmd"] == "settle":
                server.client().client_kill_filter(_id=client["id"])
        return all(run.done() for run in runs)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        runs = [pool.submit(count_and_collect, random.Random(rng.random()).choice) for _ in range(5)]
        wait_until(drop_settlements, "the clients have finished")
    assert sum(run.result() for run in runs) + sum(int(value or 0) for value in proxy.client().mget(keys)) == 5 * 60 * 20
    assert sum(map(int, proxy.client().hvals("n:h"))) == 5 * 60


def test_no_window_is_left_without_its_ttl(sandbox):
    server, proxy = start(sandbox, *ON_DEMAND)
    client = proxy.connect()
    assert replies(client, [("INCR", "n:a"), ("EXPIRE", "n:a", 1000), ("EXISTS", "n:a"), ("INCR", "n:a")]) == [1, 1, 1, 2]
    server.run("DEL", "n:a")
    assert client.run("MGET", "n:a") == [b"1"]
    assert 900 < server.run("TTL", "n:a") <= 1000 and 900 < client.run("TTL", "n:a") <= 1000

    assert replies(client, [("INCR", "n:b"), ("EXISTS", "n:b"), ("INCR", "n:b"), ("PEXPIRE", "n:b", 50)]) == [1, 1, 2, 1]
    wait_until(lambda: client.run("GET", "n:b") is None, "the key expires before the owner knows of its TTL")
    assert replies(client, [("INCR", "n:b"), ("MGET", "n:b")]) == [1, [b"1"]]
    assert figure(proxy, "expired") == 1


def two_proxies(sandbox):
    server, first = start(sandbox, *ON_DEMAND)
    return server, first.connect(), start(sandbox, *ON_DEMAND, server=server)[1].connect()


def settled(client, *command):
    return replies(client, [command, ("WAIT", 0, 0)])[0]


def test_a_proxy_that_missed_the_expire_begins_the_next_window(sandbox):
    server, first, second = two_proxies(sandbox)
    assert [settled(first, "INCR", "rate:k"), settled(second, "INCR", "rate:k"), settled(first, "EXPIRE", "rate:k", 1)] == [1, 2, 1]
    wait_until(lambda: not server.run("EXISTS", "rate:k"), "the window ends")
    assert second.run("INCR", "rate:k") == 1


@pytest.mark.parametrize("end", ["expiry", "DEL", "eviction", "restart"])
@pytest.mark.parametrize("count", [("INCR", "n:a"), ("HINCRBY", "n:a", "x", 1)], ids=["string", "field"])
def test_a_late_increment_creates_no_key_without_its_ttl(sandbox, count, end):
    server, first, second = two_proxies(sandbox)
    assert [settled(first, *count), second.run(*count)] == [1, 2]  # the second stays unsettled, as behind a cut link
    settled(first, "PEXPIRE", "n:a", 50 if end == "expiry" else HOUR_MS)
    if end == "eviction":
        server.run("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", 1)
    elif end != "expiry":
        server.run("DEL", "n:a")
    wait_until(lambda: not server.run("EXISTS", "n:a"), "the key is gone")
    server.run("CONFIG", "SET", "maxmemory", 0)
    if end == "restart":
        server.run("SAVE")
        server.restart()
        wait_until(lambda: replies(second, [("GET", "plain")]) == [None], "the proxy reaches the server again")
    second.run("WAIT", 0, 0)
    if end != "expiry":
        assert server.run("TTL", "n:a") > 0
    else:
        assert (server.run("TTL", "n:a"), second.run(*count)) == (-2, 1)


def test_no_order_of_incr_expire_and_del_leaves_a_key_without_a_ttl(sandbox, rng):
    server, *clients = two_proxies(sandbox)
    for key in ("n:%d" % i for i in range(150)):
        owed, steps = 0, []
        while len(steps) < 8 or owed:
            commands = [("INCR", key), ("INCR", key), ("EXISTS", key), ("DEL", key)] + [("EXPIRE", key, 1000)] * owed
            proxy, command = rng.randrange(2), rng.choice(commands)
            reply = clients[proxy].run(*command)
            owed += (command[0] == "INCR" and reply == 1) - (command[0] == "EXPIRE")
            steps.append((proxy, command[0], reply))
        for client in clients:
            client.run("EXISTS", key)
        assert server.run("TTL", key) != -1, steps


def test_a_stale_view_changes_a_ttl_as_one_server_would(sandbox):
    server, proxy = start(sandbox, *ON_DEMAND)
    owner, client = server.connect(), proxy.connect()
    cases = [  # what the proxy has seen, what it has missed, its client's commands, and the TTL afterwards
        ("DEL @", "SET @ 9 EX 1000", "INCR @, EXPIRE @ 5000", 1000),
        ("DEL @", "SET @ 9 EX 1000", "INCR @, EXISTS @, EXPIRE @ 5000", 1000),
        ("DEL @", "SET @ 9 EX 1000", "INCR @, EXISTS @, EXPIRE @ 500", 1000),
        ("SET @ 9", "EXPIRE @ 1000", "INCR @, TTL @, EXPIRE @ 5000", 1000),
        ("DEL @", "SET @ 9 EX 1000", "MULTI, INCR @, EXPIRE @ 5000, EXEC", 5000),
        ("DEL @", "SET @ 9 EX 1000", "INCR @, EXPIRE @ 5000, INCR @, EXPIRE @ 5000", 5000),
        ("SET @ 9 EX 1000", "PERSIST @", "INCR @, EXPIRE @ 5000 GT", -1),
        ("SET @ 9 EX 1000", "PERSIST @", "EXPIRE @ 5000 XX", -1),
        ("SET @ 9 EX 1000", "PERSIST @", "EXPIRE @ 4000, EXPIRE @ 5000 XX", 5000),
        ("SET @ 9 EX 1000", "INCR @", "INCR @, EXPIRE @ 5000 GT", 5000),
    ]
    for i, (seen, missed, commands, ttl) in enumerate(cases):
        key = "n:%d" % i
        for connection, text in (owner, seen), (client, "GET @"), (owner, missed), (client, commands + ", EXISTS @"):
            for command in text.replace("@", key).split(","):
                connection.run(*command.split())
        assert owner.run("TTL", key) == pytest.approx(ttl, rel=0.1), cases[i]


def test_an_expire_to_the_end_of_a_window_stays_local(sandbox):
    _, proxy = start(sandbox, *ON_DEMAND)
    client = proxy.connect()
    assert replies(client, [("INCR", "n:a"), ("EXPIRE", "n:a", 60), ("INCR", "n:a"), ("EXPIRE", "n:a", 59)]) == [1, 1, 2, 1]
    assert figure(proxy, "passed") == 0
    assert replies(client, [("EXPIRE", "n:a", 30), ("TTL", "n:a")])[1] <= 30


def test_a_counter_without_a_ttl_keeps_late_increments(sandbox):
    _, first, second = two_proxies(sandbox)
    assert [settled(first, "INCR", "n:a"), second.run("INCRBY", "n:a", 5), first.run("GETDEL", "n:a")] == [1, 6, b"1"]
    assert replies(second, [("MGET", "n:a"), ("TTL", "n:a")]) == [[b"5"], -1]


@pytest.mark.parametrize("period_ms", [HOUR_MS, 300000])
def test_a_faster_plan_is_no_debt(sandbox, period_ms):
    server, first, second = two_proxies(sandbox)
    slow, fast = ("TOKEN-BUCKET", 2, period_ms, "COST", 2), ("TOKEN-BUCKET", 10, 200000)
    for key, client in ("plain", first), ("rate:same", first), ("rate:other", second):
        first.run("RATELIMIT", 1, key, *slow)
        if client is second:
            first.run("WAIT", 0, 0)
        assert settled(client, "RATELIMIT", 1, key, *fast)[5] == 20000
        assert all(10000 < node.run("RATELIMIT", 1, key, *fast)[5] < 21000 for node in (client, server))


def test_a_bucket_pays_its_excess_back(sandbox):
    _, *clients = two_proxies(sandbox)
    command = ("RATELIMIT", 1, "rate:a", "TOKEN-BUCKET", 1, HOUR_MS)
    assert [client.run(*command)[0] for client in clients] == [1, 1]
    assert [client.run("EXISTS", "rate:a") for client in clients] == [1, 1]
    assert clients[1].run(*command)[5] > 1.9 * HOUR_MS


@pytest.mark.parametrize("ahead_s", [-86400, 86400])
def test_times_are_the_owners(sandbox, ahead_s):
    (sandbox.folder / "clock").write_bytes(struct.pack("q", ahead_s))
    env = {"LD_PRELOAD": sandbox.preload_library(ROOT / "tests" / "failover" / "clock.c"), "TORC_TEST_CLOCK": str(sandbox.folder / "clock")}
    server, proxy = start(sandbox, server=sandbox.server(env=env))
    replies(proxy.connect(), [("INCR", "n:a"), ("EXPIRE", "n:a", 1000), ("RATELIMIT", 1, "rate:a", "FIXED-WINDOW", 5, 1000000)])
    wait_until_settled(proxy)
    assert all(900 < server.run("TTL", key) < 1100 for key in ("n:a", "rate:a"))


def test_an_old_value_is_not_used(sandbox):
    server, proxy = start(sandbox, "--regional-interval", HOUR_MS, "--regional-max-age", 100)
    assert proxy.run("GET", "n:a") is None
    server.run("SET", "n:a", 41)
    time.sleep(0.11)
    assert proxy.run("INCRBY", "n:a", 1) == 42


def test_watch_wait_and_readwrite_meet_the_owner(sandbox):
    server, proxy = start(sandbox, *ON_DEMAND)
    client = proxy.connect()
    assert replies(client, [("INCR", "n:a"), ("WAIT", 0, 0)]) == [1, 0]
    assert server.run("INCRBY", "n:a", 10) == 11
    assert replies(client, [("GET", "n:a"), ("WATCH", "n:a"), ("GET", "n:a")]) == [b"1", b"OK", b"11"]
    proxy.run("INCRBY", "n:a", 1)
    assert replies(client, [("MULTI",), ("INCR", "n:a"), ("EXEC",)])[-1] is None
    server.run("INCRBY", "n:a", 10)
    assert replies(client, [("READWRITE",), ("GET", "n:a")])[-1] == b"22"


def test_rights_hold(sandbox):
    server, proxy = start(sandbox)
    proxy.run("ACL", "SETUSER", "app", "on", ">secret", "~n:a", "+@write", "+@transaction")
    client, direct = text_connection(proxy), text_connection(server)
    assert (client.run("AUTH", "app", "secret"), direct.run("AUTH", "app", "secret"), client.run("INCR", "n:a")) == ("OK", "OK", 1)
    assert all("NOPERM" in reply for reply in (client.run("GET", "n:a"), client.run("INCR", "n:b"), direct.run("SETTLE", "s", 1, 0, 0)))
    replies(client, [("MULTI",), ("INCR", "n:a")])
    proxy.run("ACL", "SETUSER", "app", "-incr")
    assert "NOPERM" in str(client.run("EXEC"))
    assert proxy.run("MGET", "n:a", "n:b") == ["1", None]


def test_keys_beyond_the_memory_go_to_the_owner(sandbox):
    server, proxy = start(sandbox, "--regional-memory", "64kb")
    keys = ["n:%d" % i for i in range(600)]
    assert replies(proxy.connect(), [("INCR", key) for key in keys * 2]) == [1] * 600 + [2] * 600
    assert figure(proxy, "bytes") <= 65536 and figure(proxy, "no_room") > 0
    wait_until_settled(proxy)
    assert server.client().mget(keys) == [b"2"] * 600
    answers = figure(proxy, "answers")
    wait_until(lambda: proxy.run("INCRBY", "n:new", 1) and figure(proxy, "answers") > answers, "a settled key makes room")


def test_a_hash_with_more_fields_than_a_batch(sandbox):
    _, proxy = start(sandbox, *ON_DEMAND)
    client = proxy.connect()
    assert replies(client, [("HINCRBY", "n:h", i, 2) for i in range(2500)]) == [2] * 2500
    assert client.run("HVALS", "n:h") == [b"2"] * 2500


def test_a_full_server_takes_what_was_answered_and_then_refuses(sandbox):
    server, proxy = start(sandbox, *ON_DEMAND)
    client = text_connection(proxy)
    assert client.run("INCR", "n:a") == 1
    server.run("CONFIG", "SET", "maxmemory", 1)
    assert client.run("MGET", "n:a") == ["1"]
    assert client.run("INCR", "n:a").startswith("OOM")


def test_a_rejected_change_is_reported(sandbox):
    server, proxy = start(sandbox, *ON_DEMAND)
    proxy.run("INCRBY", "n:a", 3)
    server.run("RPUSH", "n:a", "element")
    assert (proxy.run("TYPE", "n:a"), figure(proxy, "lost")) == ("list", 1)
    wait_until(lambda: '+3 for "n:a": WRONGTYPE' in proxy.log(), "the log names the change")


def test_the_log_hides_names_on_request(sandbox):
    server, proxy = start(sandbox, *ON_DEMAND, server=sandbox.server("--hide-user-data-from-log", "yes"))
    replies(proxy.connect(), [("INCRBY", "n:private", 3), ("HINCRBY", "n:private-hash", "private", 4)])
    server.run("RPUSH", "n:private", "element")
    proxy.run("TYPE", "n:private")
    proxy.run("CONFIG", "SET", "request-timeout", 300)
    server.kill()
    proxy.stop()
    assert ("WRONGTYPE" in proxy.log(), "Lost +" in proxy.log(), "private" in proxy.log()) == (True, True, False)


def test_removed_patterns_lose_nothing(sandbox):
    _, proxy = start(sandbox, *ON_DEMAND)
    assert replies(proxy.connect(), [("INCR", "n:a"), ("CONFIG", "SET", "regional-keys", ""), ("INCR", "n:a")]) == [1, b"OK", 2]
    wait_until(lambda: figure(proxy, "bytes") == 0, "the table is empty")


def test_a_stop_settles_or_names_the_loss(sandbox):
    server, proxy = start(sandbox, *ON_DEMAND)
    assert (proxy.run("INCRBY", "n:a", 3), server.run("GET", "n:a")) == (3, None)
    assert (proxy.stop(), server.run("GET", "n:a")) == (0, "3")
    proxy.start().run("INCRBY", "n:a", 4)
    proxy.run("CONFIG", "SET", "request-timeout", 300)
    with server.paused():
        assert proxy.stop() == 0
    assert 'Lost +0, and perhaps +4, in database 0 for "n:a"' in proxy.log()


def test_a_hot_restart_loses_nothing(sandbox):
    server, proxy = start(sandbox, *ON_DEMAND)
    old = proxy.connect()
    assert replies(old, [("INCR", "n:a"), ("EXISTS", "n:a")]) == [1, 1]
    proxy.signal(signal.SIGUSR2)

    def successor():
        with proxy.client() as client:
            return {client.info("server")["process_id"]} - {proxy.pid}

    (pid,) = wait_until(successor, "the new process serves")
    try:
        assert old.run("INCRBY", "n:a", 10) == 11
        replies(old, [("CLIENT", "KILL", "TYPE", "normal"), ("QUIT",)])
        assert proxy.wait() == 0
        assert proxy.connect().run("INCRBY", "n:a", 100) == 111
    finally:
        os.kill(pid, signal.SIGTERM)
    wait_until(lambda: server.run("GET", "n:a") == "111", "the new process settles")


def test_an_outage_of_redis_blocks_no_key(sandbox, redis8):
    server, proxy = start(sandbox, "--regional-offline-after", 100, "--request-timeout", 2500, server=sandbox.server(program=redis8.server))
    client = text_connection(proxy)
    with server.paused():
        assert client.run("INCR", "n:a") == 1
    wait_until(lambda: "unknown command" in proxy.log(), "the proxy learns that the server cannot settle")
    assert replies(client, [("SET", "n:a", 5), ("INCR", "n:a")]) == ["OK", 6]
    with server.paused():
        assert not any(isinstance(client.run("INCR", "n:b"), int) for _ in range(2))


def test_the_second_release_gets_ordinary_commands(sandbox, second_release):
    server, proxy = start(sandbox, server=sandbox.server(program=second_release / "torc-server"))
    assert (proxy.run("INCRBY", "n:a", 3), server.run("GET", "n:a")) == (3, "3")
    wait_until(lambda: "does not settle regional keys now: ERR unknown command" in proxy.log(), "the log says why")
