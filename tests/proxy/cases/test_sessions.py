"""What a client has for itself: transactions, blocking commands, names, pauses."""

import socket
import threading

import pytest
import redis

from proxy.checks import equal, on_both_threads, read_exactly, refused
from proxy.world import PATIENCE_S, wait_until


@pytest.mark.quick
def test_transactions_within_a_shard(world):
    r = world.client()
    p = r.pipeline()
    p.set("{x}a", 1).incr("{x}a").get("{x}a")
    equal(p.execute(), [True, 2, b"2"])
    s = world.raw()
    s.sendall(b"MULTI\r\nSET {x}a 5\r\nSET b 1\r\nEXEC\r\nGET {x}a\r\n")
    data = b""
    while not data.endswith(b"$1\r\n2\r\n"):
        data += s.recv(4096)
    equal([line[:10] for line in data.split(b"\r\n")[:4]], [b"+OK", b"+QUEUED", b"-CROSSSLOT", b"-EXECABORT"])
    s.sendall(b"EXEC\r\nDISCARD\r\nMULTI\r\nDISCARD\r\nMULTI\r\nEXEC\r\n")
    wanted = b"-ERR EXEC without MULTI\r\n-ERR DISCARD without MULTI\r\n+OK\r\n+OK\r\n+OK\r\n*0\r\n"
    equal(read_exactly(s, len(wanted)), wanted)
    s.close()


@pytest.mark.quick
def test_a_watched_key_stops_exec(world):
    r, other = world.client(), world.client()
    with r.pipeline() as p:
        p.watch("{w}a")
        p.get("{w}a")
        other.set("{w}a", "theirs")
        p.multi()
        p.set("{w}a", "ours")
        try:
            p.execute()
            raise AssertionError("EXEC went through")
        except redis.WatchError:
            pass
    with r.pipeline() as p:
        p.watch("{w}a")
        p.multi()
        p.get("{w}a")
        equal(p.execute(), [b"theirs"])
    s = world.raw()  # an EXEC that may not run ends it as well
    s.sendall(b"WATCH a\r\nSET a 1\r\nSUBSCRIBE x\r\nEXEC\r\nUNSUBSCRIBE x\r\nMULTI\r\nEXEC\r\n")
    seen = b""
    while seen.count(b"\r\n") < 17:
        seen += s.recv(4096)
    assert b"-EXECABORT Transaction discarded because of: Can't execute 'exec'" in seen and seen.endswith(b"+OK\r\n*0\r\n"), seen
    s.close()


@pytest.mark.quick
def test_what_is_watched_stays_so_in_another_database(world):
    r = world.client(single_connection_client=True)
    for command in (("WATCH", "moved-on"), ("SELECT", 3), ("MULTI",), ("SET", "moved-on", 3)):
        r.execute_command(*command)
    equal(r.execute_command("EXEC"), [b"OK"])
    equal((world.client().get("moved-on"), world.client(db=3).get("moved-on")), (None, b"3"))
    s = world.raw()
    request = b"WATCH moved-on\r\nHELLO 3\r\nMULTI\r\nHGETALL moved-on\r\nEXEC\r\n"
    s.sendall(request)
    s.shutdown(socket.SHUT_WR)  # and waits for its replies all the same
    seen = b""
    while part := s.recv(4096):
        seen += part
    assert seen.endswith(b"+QUEUED\r\n*1\r\n%0\r\n"), seen


@pytest.mark.quick
def test_a_blocked_client_is_served_and_forgotten(world):
    r, other = world.client(), world.client()
    thread = threading.Thread(target=lambda: world.client().bzpopmin("blocked", 10))
    thread.start()
    server = redis.Redis(port=world.owner(r, "blocked").port)
    wait_until(lambda: server.info("clients")["blocked_clients"] == 1, "a client is blocked")
    other.zadd("blocked", {"job": 1})
    thread.join(PATIENCE_S)
    equal(thread.is_alive(), False)
    equal(r.bzpopmin("blocked", 0.05), None)
    s = world.raw()
    s.sendall(b"BZPOPMIN blocked 0\r\nPING\r\n")
    wait_until(lambda: server.info("clients")["blocked_clients"] == 1, "the second one is blocked")
    s.close()
    wait_until(lambda: server.info("clients")["blocked_clients"] == 0, "the server forgets who went away")


@pytest.mark.quick
def test_connections_that_nobody_blocks_on_are_few(world):
    r = world.client()
    server = redis.Redis(port=world.owner(r, "crowded").port)
    before = server.info("clients")["connected_clients"]
    for _ in range(2):
        crowd = [world.raw() for _ in range(100)]
        for s in crowd:
            s.sendall(b"BLPOP crowded 0\r\n")
        wait_until(lambda: server.info("clients")["blocked_clients"] == 100, "all are blocked")
        for s in crowd[:30]:
            s.close()
        wait_until(lambda: server.info("clients")["blocked_clients"] == 70, "some went away")
        r.rpush("crowded", *range(70))
        for s in crowd[30:]:
            assert read_exactly(s, 4) == b"*2\r\n"
            s.close()
    threads = 2
    wait_until(lambda: server.info("clients")["connected_clients"] <= before + 17 * threads, "most connections are closed")


def test_who_waits_is_not_idle(world):
    r = world.client(single_connection_client=True)
    r.config_set("timeout", 1)
    try:
        idle, ps = world.raw(), r.pubsub()
        ps.subscribe("patient")
        equal(ps.get_message(timeout=PATIENCE_S)["type"], "subscribe")
        equal(idle.recv(1), b"")  # it is closed
        waiting = world.raw()
        for request, reply in ((b"BLPOP nothing 1.2\r\n", b"*-1\r\n"), (b"PING\r\n", b"+PONG\r\n")):
            waiting.sendall(request)
            equal(waiting.recv(100), reply)
        equal(world.client().publish("patient", "x"), 1)
        equal(ps.get_message(timeout=PATIENCE_S)["data"], b"x")
        ps.close()
    finally:
        world.client().config_set("timeout", 0)


@pytest.mark.quick
def test_clients_of_all_threads_are_listed_and_killed(world):
    r = world.client(client_name="asker")
    others = [world.client(client_name="other:%d" % i, single_connection_client=True) for i in range(12)]
    ids = {o.client_id(): o for o in others}
    equal(len(ids), 12)
    listed = {int(c["id"]): c for c in r.client_list()}
    assert set(ids) <= set(listed), (sorted(ids), sorted(listed))
    equal({listed[i]["name"] for i in ids}, {"other:%d" % i for i in range(12)})
    equal(r.execute_command("CLIENT", "LIST", "ID", *list(ids)[:3]).count(b"\n"), 3)
    equal(r.client_list(_type="replica"), [])
    refused("Unknown client type", r.execute_command, "CLIENT", "LIST", "TYPE", "x")
    refused("No such client", r.client_kill, "1.2.3.4:5")
    refused("syntax error", r.execute_command, "CLIENT", "KILL", "ID", 1, "TYPE")
    for i in ids:
        equal(r.client_kill_filter(_id=i), 1)
    wait_until(lambda: not set(ids) & {int(c["id"]) for c in r.client_list()}, "the killed ones are gone")
    equal(r.client_kill_filter(_id=1 << 40), 0)
    equal(r.execute_command("CLIENT", "NO-EVICT", "ON"), b"OK")
    equal("e" in r.client_info()["flags"], True)
    for o in others:
        o.close()


@pytest.mark.quick
def test_replies_can_be_switched_off(world):
    s = world.raw()
    s.sendall(b"CLIENT REPLY OFF\r\nSET quiet 1\r\nGET quiet\r\nPING\r\nMGET quiet none:1 none:2\r\nCLIENT REPLY ON\r\nGET quiet\r\n")
    wanted = b"+OK\r\n$1\r\n1\r\n"
    equal(read_exactly(s, len(wanted)), wanted)
    s.sendall(b"CLIENT REPLY SKIP\r\nGET quiet\r\nECHO a\r\nCLIENT REPLY SKIP\r\nPING\r\nGET quiet\r\n")
    wanted = b"$1\r\na\r\n$1\r\n1\r\n"
    equal(read_exactly(s, len(wanted)), wanted)
    s.sendall(b"CLIENT REPLY OFF\r\nRESET\r\nPING\r\n")
    wanted = b"+RESET\r\n+PONG\r\n"
    equal(read_exactly(s, len(wanted)), wanted)
    s.close()


@pytest.mark.quick
def test_a_pause_holds_clients_of_all_threads(world):
    r = world.client()
    r.set("paused", 0)
    r.execute_command("CLIENT", "PAUSE", 100000, "WRITE")
    writers = [world.raw() for _ in range(8)]
    for w in writers:
        w.sendall(b"GET paused\r\nINCR paused\r\nGET none\r\n")
        equal(read_exactly(w, 7), b"$1\r\n0\r\n")
    equal(r.get("paused"), b"0")
    r.execute_command("CLIENT", "UNPAUSE")
    seen = []
    for w in writers:
        data = b""
        while not data.endswith(b"$-1\r\n"):
            data += w.recv(100)
        seen.append(int(data[1:data.index(b"\r")]))
        w.close()
    equal(sorted(seen), list(range(1, 9)))
    r.execute_command("CLIENT", "PAUSE", 50, "ALL")
    equal(r.get("paused"), b"8")
    refused("must be WRITE or ALL", r.execute_command, "CLIENT", "PAUSE", 1, "x")
    refused("timeout is negative", r.execute_command, "CLIENT", "PAUSE", -1)


@pytest.mark.quick
def test_a_blocked_client_is_unblocked_by_its_id(world):
    r = world.client()
    for how, wanted in (("TIMEOUT", b"*-1\r\n"), ("ERROR", b"-UNBLOCKED ")):
        s = world.raw()
        s.sendall(b"CLIENT ID\r\nBLPOP nobody-pushes 0\r\n")
        ident = int(s.recv(100)[1:-2])
        equal(r.execute_command("CLIENT", "UNBLOCK", 1 << 30), 0)
        wait_until(lambda: r.execute_command("CLIENT", "UNBLOCK", ident, how) == 1, "it is unblocked")
        equal(read_exactly(s, len(wanted)), wanted)
        s.close()


@pytest.mark.quick
def test_monitor_sees_the_commands_of_all_threads(world):
    watchers = [world.raw() for _ in range(4)]
    for w in watchers:
        w.sendall(b"MONITOR\r\n")
        equal(read_exactly(w, 5), b"+OK\r\n")
    r = on_both_threads(world)
    for i, c in enumerate(r):
        p = c.pipeline(transaction=i % 2)
        p.set("watched:%d" % i, "a\nb")
        p.execute()
    try:
        r[0].execute_command("AUTH", "default", "secret")
    except redis.ResponseError:
        pass
    refused("not an integer", r[0].execute_command, "HELLO", "AUTH", "default", "secret")
    refused("ask the server itself", r[0].execute_command, "MIGRATE", "host", 1, "k", 0, 1, "AUTH", "secret")
    r[0].echo("the end")
    for w in watchers:
        data = b""
        while b"the end" not in data or any(b"watched:%d" % i not in data for i in range(8)):
            data += w.recv(10000)
        for i in range(8):
            equal(data.count(b'"SET" "watched:%d" "a\\nb"' % i), 1)
        assert b"secret" not in data, data
        w.sendall(b"GET x\r\n")
        while b"Replica can't" not in data:
            data += w.recv(10000)
        w.close()
