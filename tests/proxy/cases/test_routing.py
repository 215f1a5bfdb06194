"""Commands reach their servers, whole, in order, and their replies come back so."""

import collections
import os
import random
import signal
import socket
import tempfile
import time

import pytest
import redis

from proxy.checks import equal, read_exactly, refused
from proxy.world import PATIENCE_S, Process, free_ports, wait_until


@pytest.mark.quick
def test_single_keys_reach_their_owner(world):
    r = world.client()
    for i in range(300):
        r.set("key:%d" % i, i)
    equal([int(r.get("key:%d" % i)) for i in range(300)], list(range(300)))
    held = [redis.Redis(port=s.port).dbsize() for s in world.servers]
    equal(sum(held), 300)
    assert all(held), held
    equal(r.dbsize(), 300)


@pytest.mark.quick
def test_split_commands_keep_the_order(world):
    r = world.client()
    names = ["m:%d" % i for i in range(100)]
    random.shuffle(names)
    r.mset({name: name for name in names})
    equal(r.mget(names + ["none"]), [name.encode() for name in names] + [None])
    equal(r.exists(*names, names[0]), 101)
    equal(r.touch(*names), 100)
    equal(r.delete(*names[:50], "none"), 50)
    equal(r.unlink(*names), 50)
    refused("wrong number of arguments", r.execute_command, "MSET", "a", 1, "b")


@pytest.mark.quick
def test_keys_of_different_shards_say_crossslot(world):
    r = world.client()
    refused("CROSSSLOT", r.sunion, "a", "b")
    refused("CROSSSLOT", r.rename, "a", "b")
    r.rpush("{t}l", 1, 2)
    r.mset({"{t}w_1": 2, "{t}w_2": 1, "w_1": 1, "w_2": 2})
    refused("CROSSSLOT", r.sort, "{t}l", by="w_*")
    refused("CROSSSLOT", r.sort, "{t}l", get="w_*")
    refused("CROSSSLOT", r.execute_command, "SORT_RO", "{t}l", "BY", "w_*")
    equal(r.sort("{t}l", by="{t}w_*", get=["#", "{t}w_*"]), [b"2", b"1", b"1", b"2"])
    equal(r.sort("{t}l", by="nosort"), [b"1", b"2"])
    for name in ("a", "b", "c", "d"):
        r.execute_command("PFMERGE", "empty:" + name)
        equal(r.exists("empty:" + name), 1)
    refused("CROSSSLOT", r.execute_command, "MSETNX", "a", 1, "b", 2)
    refused("CROSSSLOT", r.execute_command, "MSETEX", 2, "a", 1, "b", 2, "NX")
    r.sadd("{t}a", 1, 2)
    r.sadd("{t}b", 2, 3)
    equal(r.sunion("{t}a", "{t}b"), {b"1", b"2", b"3"})
    r.rename("{t}a", "{t}c")
    equal(r.smembers("{t}c"), {b"1", b"2"})


@pytest.mark.quick
def test_replies_come_in_the_order_of_a_pipeline(world):
    p = world.client().pipeline(transaction=False)
    wanted = []
    for i in range(20000):
        kind = random.randrange(4)
        if kind == 0:
            p.set("p:%d" % (i % 500), i)
            wanted.append(True)
        elif kind == 1:
            p.echo(str(i))
            wanted.append(str(i).encode())
        elif kind == 2:
            p.execute_command("MGET", "none:%d" % i, "none:%d" % (i + 1))
            wanted.append([None, None])
        else:
            p.strlen("none:%d" % i)
            wanted.append(0)
    equal(p.execute(), wanted)


def test_a_request_beside_a_reply_leaves_soon(world):
    """Such requests wait for the proxy's next turn, which must come by itself: a timer would take 50 ms."""
    s = world.raw()
    begin = time.monotonic()
    for _ in range(200):
        s.sendall(b"PING\r\nGET nothing\r\n")
        equal(read_exactly(s, 12), b"+PONG\r\n$-1\r\n")
    assert time.monotonic() - begin < 4, "it took %.1f s" % (time.monotonic() - begin)
    s.close()


@pytest.mark.quick
def test_all_sizes_pass_whole(world):
    r = world.client()
    for size in (0, 1, 1000, 16384, 100000, 3000000, 20000000):
        value = os.urandom(size)
        r.set("size:%d" % size, value)
        equal(r.get("size:%d" % size) == value, True)
    values = r.mget(["size:3000000", "size:1", "size:100000"])
    equal([len(v) for v in values], [3000000, 1, 100000])
    r.delete(*["size:%d" % n for n in (0, 1, 1000, 16384, 100000, 3000000, 20000000)])


@pytest.mark.quick
def test_bytes_in_pieces_and_inline_are_understood(world):
    s = world.raw()
    text = b"*3\r\n$3\r\nSET\r\n$5\r\npiece\r\n$4\r\nwise\r\n*2\r\n$3\r\nGET\r\n$5\r\npiece\r\n"
    for i in range(len(text)):
        s.sendall(text[i:i + 1])
    equal(read_exactly(s, 5 + 10), b"+OK\r\n$4\r\nwise\r\n")
    s.sendall(b"PING\r\nSET inline 'two words'\r\nGET inline\r\nECHO x\r\n")
    wanted = b"+PONG\r\n+OK\r\n$9\r\ntwo words\r\n$1\r\nx\r\n"
    equal(read_exactly(s, len(wanted)), wanted)
    s.sendall(b"*1\r\n$nonsense\r\n")
    equal(read_exactly(s, 5), b"-ERR ")
    s.close()


@pytest.mark.quick
def test_resp3_types_are_the_servers(world):
    s = world.raw()
    s.sendall(b"HSET h3 f v\r\n")
    read_exactly(s, 4)
    s.sendall(b"HGETALL h3\r\nHELLO 3\r\n")
    equal(read_exactly(s, 4), b"*2\r\n")
    read_exactly(s, 14)
    equal(read_exactly(s, 4), b"%7\r\n")
    s.sendall(b"HELLO 3 SETNAME three\r\nHGETALL h3\r\nCLIENT GETNAME\r\n")
    data = b""
    while not data.endswith(b"$5\r\nthree\r\n"):
        data += s.recv(4096)
    equal(b"%1\r\n$1\r\nf\r\n$1\r\nv\r\n" in data, True)
    s.close()


@pytest.mark.quick
def test_databases_are_apart(world):
    r, other = world.client(), world.client(db=3)
    r.set("where", "0")
    other.set("where", "3")
    equal((r.get("where"), other.get("where")), (b"0", b"3"))
    refused("DB index is out of range", r.execute_command, "SELECT", 16)
    s = world.raw()
    s.sendall(b"SELECT 3\r\nGET where\r\nSELECT 0\r\nGET where\r\n")
    wanted = b"+OK\r\n$1\r\n3\r\n+OK\r\n$1\r\n0\r\n"
    equal(read_exactly(s, len(wanted)), wanted)
    s.close()


@pytest.mark.quick
def test_scan_sees_each_key_once(world):
    r = world.client()
    r.flushall()
    names = {b"scan:%d" % i for i in range(3000)}
    p = r.pipeline(transaction=False)
    for name in names:
        p.set(name, 1)
    p.execute()
    seen = collections.Counter(r.scan_iter(count=100))
    equal(set(seen), names)
    equal(set(seen.values()), {1})
    equal(set(r.keys("scan:*")), names)
    assert r.randomkey() in names
    refused("invalid cursor", r.execute_command, "SCAN", "x")
    r.flushall()
    equal(r.dbsize(), 0)


@pytest.mark.quick
def test_debug_goes_where_it_belongs(world):
    r = world.client()
    r.flushall()
    equal(r.execute_command("DEBUG", "DIGEST"), b"0" * 40)
    for i in range(30):
        r.set("digest:%d" % i, i)
        assert b"encoding:int" in r.execute_command("DEBUG", "OBJECT", "digest:%d" % i)
    first = r.execute_command("DEBUG", "DIGEST")
    r.set("digest:1", "x")
    assert r.execute_command("DEBUG", "DIGEST") != first
    r.set("digest:1", 1)
    equal(r.execute_command("DEBUG", "DIGEST"), first)
    equal(r.execute_command("DEBUG", "SLEEP", 0), b"OK")
    refused("ask the server itself", r.execute_command, "DEBUG", "POPULATE", 10)


@pytest.mark.quick
def test_time_in_a_pipeline_is_read_after_what_is_before_it(world):
    pipeline = world.client().pipeline(transaction=False)
    before, _, after = pipeline.time().execute_command("DEBUG", "SLEEP", 0.05).time().execute()
    slept_us = (after[0] - before[0]) * 1000000 + after[1] - before[1]
    assert slept_us >= 50000, slept_us


@pytest.mark.quick
def test_wait_tells_of_the_shards_that_were_written_to(world):
    """Two shards of Redis: one with two replicas, the other with one."""
    folder = tempfile.mkdtemp(prefix="torc-proxy-test.")
    ports = free_ports(6)
    nodes = []
    try:
        for i in range(5):
            where = os.path.join(folder, str(i))
            os.mkdir(where)
            command = ["redis-server", "--port", str(ports[i]), "--dir", where, "--save", "", "--repl-diskless-sync-delay", "0"]
            if i >= 2:
                command += ["--replicaof", "127.0.0.1", str(ports[0 if i < 4 else 1])]
            nodes.append(Process("redis%d" % i, command, ports[i], folder))
        servers = [redis.Redis(port=p) for p in ports[:5]]
        wait_until(lambda: all(s.info("replication").get("master_link_status") == "up" for s in servers[2:]), "they are in step")
        nodes.append(Process("waiting-proxy", [world.proxy.command[0], "--port", str(ports[5]), "--bind", "127.0.0.1",
                                               "--threads", "2", "--io-engine", world.engine,
                                               "--shard", "a", "127.0.0.1:%d" % ports[0], "0-8191",
                                               "--shard", "b", "127.0.0.1:%d" % ports[1], "8192-16383"], ports[5], folder))
        client = lambda: redis.Redis(port=ports[5], socket_timeout=PATIENCE_S, single_connection_client=True)
        r, other = client(), client()
        slot = lambda key: other.execute_command("CLUSTER KEYSLOT", key)
        a, b = "{a%d}" % next(i for i in range(99) if slot("a%d" % i) < 8192), "{b%d}" % next(
            i for i in range(99) if slot("b%d" % i) >= 8192)
        equal(r.wait(1, 1000), 1)  # it wrote nothing: the least of all
        r.set(a, 1)
        equal(r.wait(2, 0), 2)
        equal(r.wait(3, 500), 2)
        r.set(b, 1)
        equal(r.wait(1, 0), 1)
        p = r.pipeline()  # a transaction is its shard's
        p.set(a, 2).execute_command("WAIT", 0, 0)
        equal(p.execute()[0], True)
        refused("not an integer", r.execute_command, "WAIT", "x", 0)
        refused("timeout is negative", r.execute_command, "WAIT", 1, -1)

        nodes[4].process.send_signal(signal.SIGSTOP)
        r.set(b, 2)
        equal(r.wait(1, 50), 0)
        only_a = client()
        only_a.set(a, 3)
        equal(only_a.wait(2, 0), 2)
        s = [socket.create_connection(("127.0.0.1", ports[5])) for _ in range(3)]
        for one in s:
            one.settimeout(PATIENCE_S)
            one.sendall(b"SET %s 3\r\nWAIT 1 0\r\nINCR %s\r\nCLIENT ID\r\n" % (b.encode(), b.encode()))
            equal(read_exactly(one, 5), b"+OK\r\n")
        wait_until(lambda: servers[1].info("clients")["blocked_clients"] == 3, "three wait")
        equal(other.info("clients")["blocked_clients"], 3)
        for i in range(100):  # nobody is behind them
            other.set(b, i)
            other.set(a, i)
        s[0].close()
        wait_until(lambda: servers[1].info("clients")["blocked_clients"] == 2, "one went away")
        blocked = [c["id"] for c in other.client_list() if c["cmd"] == "wait" and "b" in c["flags"]]
        equal(len(blocked), 2)
        equal(other.execute_command("CLIENT", "UNBLOCK", blocked[0]), 1)
        wait_until(lambda: servers[1].info("clients")["blocked_clients"] == 1, "one is unblocked")
        nodes[4].process.send_signal(signal.SIGCONT)
        seen = sorted(read_exactly(one, 4) for one in s[1:])
        equal(seen, [b":0\r\n", b":1\r\n"])
        for one in s[1:]:
            one.close()
        equal(r.wait(1, 0), 1)
        nodes[1].process.send_signal(signal.SIGKILL)
        nodes[1].process.wait()
        refused("down", r.wait, 1, 0)
        equal(only_a.wait(2, 0), 2)
    finally:
        for node in nodes:
            if node.process.poll() is None:
                node.process.send_signal(signal.SIGCONT)
                node.end()


@pytest.mark.quick
def test_waitaof_is_true_of_writes_on_other_connections(world):
    r = world.client(single_connection_client=True)
    refused("appendonly is disabled", r.execute_command, "WAITAOF", 1, 0, 0)
    equal(r.execute_command("CONFIG", "SET", "appendonly", "yes", "SHARD"), b"OK")
    try:
        servers = [redis.Redis(port=s.port) for s in world.servers]
        wait_until(lambda: all(s.info("persistence")["aof_rewrite_in_progress"] == 0 for s in servers), "the files begin")
        r.mset({"aof:%d" % i: i for i in range(50)})
        equal(r.execute_command("WAITAOF", 1, 0, 0), [1, 0])
        equal(r.execute_command("WAITAOF", 0, 1, 10), [1, 0])
        refused("out of range", r.execute_command, "WAITAOF", 2, 0, 0)
        refused("must be positive", r.execute_command, "WAITAOF", 0, -1, 0)
    finally:
        r.execute_command("CONFIG", "SET", "appendonly", "no", "SHARD")
