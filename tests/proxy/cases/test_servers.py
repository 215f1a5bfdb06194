"""Servers that die, stand still, refuse, or give their slots away."""

import os
import signal
import socket
import tempfile
import threading
import time

import pytest
import redis

from proxy.checks import equal, read_exactly, refused
from proxy.world import NAMES, PATIENCE_S, Process, free_ports, listening, wait_until


@pytest.mark.quick
def test_a_server_that_is_down_is_told_at_once(world):
    r = world.client()
    keys = ["down:%d" % i for i in range(60)]
    r.mset({k: k for k in keys})
    victim = world.owner(r, keys[0])
    hit = [k for k in keys if world.owner(r, k) is victim]
    safe = [k for k in keys if k not in hit]
    assert hit and safe
    victim.end(signal.SIGKILL)
    begin = time.monotonic()
    for k in hit:
        refused("shard", r.get, k)
    equal([r.get(k) for k in safe], [k.encode() for k in safe])
    refused("shard", r.mget, keys)
    assert time.monotonic() - begin < PATIENCE_S / 2, "it took %.1f s" % (time.monotonic() - begin)
    victim.start()

    def back():
        try:
            return r.set(hit[0], "again")
        except redis.ResponseError:
            return False

    wait_until(back, "the shard is back")
    equal(r.get(hit[0]), b"again")


@pytest.mark.quick
def test_moved_is_followed(world):
    """Real Redis in cluster mode, with the proxy's map wrong: everything belongs to the other server."""
    folder = tempfile.mkdtemp(prefix="torc-proxy-test.")
    ports = free_ports(5)
    buses = ports[3:]
    nodes = []
    try:
        for i in range(2):
            where = os.path.join(folder, str(i))
            os.mkdir(where)
            nodes.append(Process("redis%d" % i, ["redis-server", "--port", str(ports[i]), "--dir", where, "--save", "",
                                                 "--cluster-enabled", "yes", "--cluster-port", str(buses[i]),
                                                 "--cluster-require-full-coverage", "no",
                                                 "--cluster-announce-ip", "127.0.0.1"], ports[i], folder))
        a, b = (redis.Redis(port=p) for p in ports[:2])
        a.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
        b.execute_command("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
        a.execute_command("CLUSTER", "MEET", "127.0.0.1", ports[1], buses[1])
        for node in (a, b):
            wait_until(lambda: (node.cluster("info").get("cluster_slots_assigned"), node.cluster("info").get("cluster_state"))
                       == ("16384", "ok"), "the nodes know each other")
        proxy = Process("moved-proxy", [world.proxy.command[0], "--port", str(ports[2]), "--bind", "127.0.0.1",
                                        "--shard", "a", "127.0.0.1:%d" % ports[0], "8192-16383",
                                        "--shard", "b", "127.0.0.1:%d" % ports[1], "0-8191"], ports[2], folder)
        nodes.append(proxy)
        r = redis.Redis(port=ports[2], socket_timeout=PATIENCE_S)
        p = r.pipeline(transaction=False)
        for i in range(2000):
            p.incr("moved:%d" % (i % 100))
        equal(p.execute(), [i // 100 + 1 for i in range(2000)])
        moved = int(r.info("stats")["proxy_redirected"])
        assert moved > 0, "nothing moved"
        p = r.pipeline()
        p.set("{moved:1}", 5).incr("{moved:1}")
        equal(p.execute(), [True, 6])
        r.mset({"moved:%d" % i: 0 for i in range(100)})
        equal(int(r.info("stats")["proxy_redirected"]), moved)
        ps = r.pubsub()
        ps.psubscribe("n*")
        equal(ps.get_message(timeout=PATIENCE_S)["type"], "psubscribe")
        for i in range(20):  # the nodes pass them on to each other, and each tells the proxy
            r.publish("news:%d" % i, i)
        equal({ps.get_message(timeout=PATIENCE_S)["data"] for _ in range(20)}, {b"%d" % i for i in range(20)})
        ps.close()
    finally:
        for node in reversed(nodes):
            node.end()


def test_a_server_that_takes_no_connections(world):
    """What waited for one is refused, and not sent when it comes about after all."""
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder, socket.socket() as door:
        door.bind(("127.0.0.1", 0))
        door.listen(0)
        at = door.getsockname()
        crowd = [socket.socket() for _ in range(3)]
        for s in crowd:  # the kernel takes no more of them
            s.setblocking(False)
            s.connect_ex(at)
        port, = free_ports(1)
        proxy = Process("waiting-proxy", [world.proxy.command[0], "--port", str(port), "--bind", "127.0.0.1", "--io-engine", world.engine,
                                          "--request-timeout", "200", "--health-check-interval", "0",
                                          "--shard", "a", "%s:%d" % at, "0-16383"], port, folder)
        try:
            r = redis.Redis(port=port, socket_timeout=PATIENCE_S)
            refused("does not accept connections", r.set, "a", 1)
            refused("does not accept connections", r.set, "a", 2)
        finally:
            for s in crowd:
                s.close()
            proxy.end()


@pytest.mark.quick
def test_a_stopped_shard_holds_up_nobody_else(world):
    """SIGSTOP under load: who needs it waits or is told, the others go on, and every reply is the right one."""
    r = world.client()
    r.flushall()
    victim = world.servers[1]
    keys = ["stop:%d" % i for i in range(300)]
    hit = [k for k in keys if world.owner(r, k) is victim][:40]
    safe = [k for k in keys if world.owner(r, k) is not victim][:40]
    stop, failures, rounds, told = threading.Event(), [], {}, [0]

    def work(number, mine):
        try:
            c = world.client()
            count = 0
            while not stop.is_set():
                count += 1
                p = c.pipeline(transaction=False)
                wanted = []
                for k in mine:
                    text = b"%d-%d" % (number, count)
                    p.set("%s:%d" % (k, number), text)
                    p.echo(text)
                    p.get("%s:%d" % (k, number))
                    wanted += [True, text, text]
                for seen, want in zip(p.execute(raise_on_error=False), wanted):
                    if isinstance(seen, redis.ResponseError):
                        told[0] += 1
                    elif seen != want and told[0] == 0:
                        raise AssertionError("%r instead of %r" % (seen, want))
                    elif isinstance(want, bytes) and isinstance(seen, bytes) and not seen.startswith(b"%d-" % number):
                        raise AssertionError("%r of another client instead of %r" % (seen, want))
                rounds[number] = count
        except Exception as e:
            failures.append(e)

    # {} keeps all keys of a client in the slot of its first one
    threads = [threading.Thread(target=work, args=(i, ["{%s}%d" % ((safe if i % 2 else hit)[i], k) for k in range(10)]))
               for i in range(12)]
    for t in threads:
        t.start()
    try:
        wait_until(lambda: failures or (len(rounds) == 12 and min(rounds.values()) > 5), "all are at work")
        r.config_set("request-timeout", 5000)  # by default, they are told after 15 seconds
        victim.process.send_signal(signal.SIGSTOP)
        for _ in range(3):
            before = dict(rounds)
            wait_until(lambda: failures or all(rounds[i] > before[i] + 20 for i in rounds if i % 2),
                       "clients of the other shards go on")
            # a fresh one, too
            equal(r.set(safe[0], "x"), True)
        wait_until(lambda: failures or told[0], "those of the stopped one are told")
    finally:
        victim.process.send_signal(signal.SIGCONT)
        r.config_set("request-timeout", 0)

    def serves():
        try:
            return r.set(hit[0], "again")
        except redis.ResponseError:
            return False

    try:
        wait_until(serves, "the shard is back")
        before = dict(rounds)
        wait_until(lambda: failures or all(rounds[i] > before[i] + 5 for i in rounds), "all go on")
    finally:
        stop.set()
        for t in threads:
            t.join()
    if failures:
        raise failures[0]


@pytest.mark.quick
def test_a_server_that_cannot_save_serves_reads(world):
    """It answers PING with MISCONF, and is neither left out of a map nor of a pool."""
    folder = tempfile.mkdtemp(prefix="torc-proxy-test.")
    ports = free_ports(3)
    processes = []
    data = os.path.join(folder, "data")
    os.mkdir(data)
    server = os.path.join(os.path.dirname(world.proxy.command[0]), "torc-server")
    try:
        processes.append(Process("unsaved", [server, "--port", str(ports[0]), "--bind", "127.0.0.1", "--dir", data,
                                             "--save", "100000 100000"], ports[0], folder))
        direct = redis.Redis(port=ports[0], socket_timeout=PATIENCE_S)
        direct.set("k", "v")
        os.makedirs(os.path.join(data, "dump.rdb", "is a folder"))
        direct.bgsave()
        wait_until(lambda: direct.info()["rdb_last_bgsave_status"] == "err", "the snapshot fails")
        refused("MISCONF", direct.ping)
        at = "127.0.0.1:%d" % ports[0]
        for port, way in ((ports[1], ["--shard", "a", at, "0-16383"]), (ports[2], ["--pool", "a", at])):
            processes.append(Process("unsaved-proxy-%s" % way[0][2:], [
                world.proxy.command[0], "--port", str(port), "--bind", "127.0.0.1", "--io-engine", world.engine,
                "--health-check-interval", "20", *way], port, folder))
            r = redis.Redis(port=port, socket_timeout=PATIENCE_S)
            equal(r.get("k"), b"v")
            checks = direct.info("commandstats")["cmdstat_ping"]["rejected_calls"]
            wait_until(lambda: direct.info("commandstats")["cmdstat_ping"]["rejected_calls"] > checks + 10, "it is checked")
            equal(r.get("k"), b"v")
            refused("MISCONF", r.set, "k", "w")
    finally:
        os.rename(os.path.join(data, "dump.rdb"), os.path.join(data, "folder"))  # so that it ends
        for process in reversed(processes):
            process.end()


@pytest.mark.quick
def test_a_server_that_dies_in_the_middle_of_a_reply(world):
    """The client's connection ends: an error cannot follow half a reply."""
    port = free_ports(1)[0]

    def answer(s):
        data = b""
        while True:
            part = s.recv(10000)
            if not part:
                return
            data += part
            s.sendall(b"-ERR unknown subcommand\r\n" * part.count(b"CAPA"))
            while b"PING\r\n" in data:
                data = data.replace(b"PING\r\n", b"", 1)
                s.sendall(b"+PONG\r\n")
            if b"half" in data:
                s.sendall(b"$100\r\nonly this much")
                s.close()
                return

    with listening(answer) as fake, tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        proxy = Process("half-proxy", [world.proxy.command[0], "--port", str(port), "--bind", "127.0.0.1", "--shard", "a",
                                       "127.0.0.1:%d" % fake, "0-16383"], port, folder)
        try:
            s = socket.create_connection(("127.0.0.1", port))
            s.settimeout(PATIENCE_S)
            s.sendall(b"GET half\r\nPING\r\n")
            data = b""
            while True:
                part = s.recv(1000)
                if not part:
                    break
                data += part
            assert b"$100\r\nonly this much".startswith(data), data
            s.close()
        finally:
            proxy.end()


@pytest.mark.quick
def test_slots_change_their_owner_under_load(world):
    """Servers with slots, and maps that CLUSTER SETMAP hands to one after the other while clients count: the proxy follows
    their MOVED. A map moves no keys, so a counter begins anew where its slot has never been. While servers have different
    maps, two of them may point at each other; nobody is told."""
    folder = tempfile.mkdtemp(prefix="torc-proxy-test.")
    ports = free_ports(4)
    processes = []
    pieces, clients, keys_each = 32, 8, 40
    server = os.path.join(os.path.dirname(world.proxy.command[0]), "torc-server")

    def slots_of(owner, shift):
        """Every fourth piece of the slots moves on by `shift` servers."""
        size = 16384 // pieces
        mine = [p for p in range(pieces) if (p + (shift if p % 4 == 0 else 0)) % 3 == owner]
        return ",".join("%d-%d" % (p * size, (p + 1) * size - 1) for p in mine)

    def hand_over(epoch, shift):
        text = "epoch %d\n" % epoch
        text += "".join("shard %s 127.0.0.1:%d %s\n" % (NAMES[i], ports[i], slots_of(i, shift)) for i in range(3))
        for port in ports[:3]:
            equal(redis.Redis(port=port).execute_command("CLUSTER", "SETMAP", text), b"OK")

    try:
        for i in range(3):
            where = os.path.join(folder, str(i))
            os.mkdir(where)
            processes.append(Process("slots%d" % i, [server, "--port", str(ports[i]), "--dir", where, "--save", "",
                                                     "--bind", "127.0.0.1", "--cluster-enabled", "yes"], ports[i], folder))
        hand_over(1, 0)
        command = [world.proxy.command[0], "--port", str(ports[3]), "--bind", "127.0.0.1", "--threads", "2"]
        for i in range(3):
            command += ["--shard", NAMES[i], "127.0.0.1:%d" % ports[i], slots_of(i, 0)]
        processes.append(Process("slots-proxy", command, ports[3], folder))
        over, wrong, rounds, begun_anew = threading.Event(), [], [0] * clients, [0] * clients

        def count(me):
            r = redis.Redis(port=ports[3], socket_timeout=PATIENCE_S)
            names = ["count:%d:%d" % (me, k) for k in range(keys_each)]
            left = {name: [] for name in names}  # one value for each server that has had the slot
            try:
                while not over.is_set():
                    p = r.pipeline(transaction=False)
                    for name in names:
                        p.incr(name).echo(name)
                    replies = p.execute(raise_on_error=False)
                    for name, value, echoed in zip(names, replies[::2], replies[1::2]):
                        equal(echoed, name.encode())
                        if isinstance(value, redis.ResponseError):
                            raise value
                        if value - 1 in left[name]:
                            left[name].remove(value - 1)
                        elif value == 1:
                            begun_anew[me] += 1
                        else:
                            raise AssertionError("%s answers %r, and was left at %r" % (name, value, left[name]))
                        left[name].append(value)
                    rounds[me] += 1
            except Exception as e:
                wrong.append("%s: %s" % (type(e).__name__, e))

        threads = [threading.Thread(target=count, args=(me,)) for me in range(clients)]
        for thread in threads:
            thread.start()
        try:
            for epoch in range(2, 8):
                seen = list(rounds)
                wait_until(lambda: wrong or all(now > before + 1 for now, before in zip(rounds, seen)), "all clients go on")
                hand_over(epoch, epoch % 3)
        finally:
            over.set()
            for thread in threads:
                thread.join()
        equal(wrong, [])
        fresh = sum(begun_anew)
        assert fresh > clients * keys_each, "no slot of a counter has moved"
        r = redis.Redis(port=ports[3])
        assert int(r.info("stats")["proxy_redirected"]) > 0
        held = sum(redis.Redis(port=port).dbsize() for port in ports[:3])
        equal(held, clients * keys_each)  # what was left behind is not shown
        equal(r.dbsize(), held)
    finally:
        for process in reversed(processes):
            process.end()


def test_servers_that_point_at_each_other_are_asked_again(world):
    """A change of map that stops half-way: each of two servers says that the other one has the slots. Who asks waits until
    one of them takes them, in the order of its commands; when nobody does, it is told after request-timeout."""
    folder = tempfile.mkdtemp(prefix="torc-proxy-test.")
    ports = free_ports(4)
    processes = []
    server = os.path.join(os.path.dirname(world.proxy.command[0]), "torc-server")

    def tell(port, epoch, owner):
        text = "epoch %d\n" % epoch
        for i in range(2):
            text += "shard %s 127.0.0.1:%d %s\n" % (NAMES[i], ports[i], "0-16383" if i == owner else "")
        equal(redis.Redis(port=port).execute_command("CLUSTER", "SETMAP", text), b"OK")

    try:
        for i in range(2):
            where = os.path.join(folder, str(i))
            os.mkdir(where)
            processes.append(Process("pointing%d" % i, [server, "--port", str(ports[i]), "--dir", where, "--save", "",
                                                        "--bind", "127.0.0.1", "--cluster-enabled", "yes"], ports[i], folder))
        tell(ports[0], 1, 1)
        tell(ports[1], 1, 0)
        shards = ["--shard", "one", "127.0.0.1:%d" % ports[0], "0-16383", "--shard", "two", "127.0.0.1:%d" % ports[1]]
        for port, patience in ((ports[2], "20000"), (ports[3], "150")):
            processes.append(Process("pointed-proxy-" + patience, [
                world.proxy.command[0], "--port", str(port), "--bind", "127.0.0.1", "--io-engine", world.engine,
                "--health-check-interval", "0", "--request-timeout", patience] + shards, port, folder))
        hasty = redis.Redis(port=ports[3], socket_timeout=PATIENCE_S, single_connection_client=True)
        refused("point at each other", hasty.set, "a", 1)
        refused("point at each other", hasty.mget, "a", "b")
        refused("point at each other", hasty.blpop, "a", 0)
        p = hasty.pipeline()
        p.incr("a")
        refused("point at each other", p.execute)
        patient = [socket.create_connection(("127.0.0.1", ports[2])) for _ in range(6)]
        requests = [b"APPEND {o}a 1\r\nAPPEND {o}a 2\r\nAPPEND {o}a 3\r\nGET {o}a\r\n", b"MSET x 1 y 2 z 3\r\nMGET x y z\r\n",
                    b"MULTI\r\nINCR t\r\nINCR t\r\nEXEC\r\n", b"BRPOP l 0\r\n", b"GET gone\r\n",
                    b"WATCH w\r\nMULTI\r\nINCR w\r\nEXEC\r\n"]
        replies = [b":1\r\n:2\r\n:3\r\n$3\r\n123\r\n", b"+OK\r\n*3\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n",
                   b"+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:2\r\n", b"*2\r\n$1\r\nl\r\n$1\r\nv\r\n", None,
                   b"+OK\r\n+OK\r\n+QUEUED\r\n*-1\r\n"]
        for s, request in zip(patient, requests):
            s.settimeout(PATIENCE_S)
            s.sendall(request)
        r = redis.Redis(port=ports[2], socket_timeout=PATIENCE_S, single_connection_client=True)
        redirected = lambda: r.info("stats")["proxy_redirected"]
        wait_until(lambda: redirected() > 100, "they are sent to and fro")
        patient[4].close()  # it is forgotten
        before = redirected()
        wait_until(lambda: redirected() > before + 20, "they still are")
        tell(ports[1], 2, 1)
        tell(ports[0], 2, 1)
        r.rpush("l", "v")
        for s, reply in zip(patient, replies):
            if reply:
                equal(read_exactly(s, len(reply)), reply)
            s.close()
        p = r.pipeline()
        p.watch("w")
        p.multi()
        p.incr("w")
        equal(p.execute(), [1])
        equal(hasty.set("a", 1), True)
    finally:
        for process in reversed(processes):
            process.end()


@pytest.mark.quick
def test_a_greeting_never_leaves_its_connection(world):
    """A server that answers SELECT with MOVED: the request is about that connection, and no other server gets it."""
    good = world.servers[0].port

    def answer(s):
        with s:
            while True:
                try:
                    commands = s.recv(65536).split(b"*")[1:]
                    if not commands:
                        return
                    s.sendall(b"".join(b"-MOVED 5061 127.0.0.1:%d\r\n" % good if b"SELECT" in c else b"+PONG\r\n" for c in commands))
                except OSError:
                    return

    with listening(answer) as fake, tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        port = free_ports(1)[0]
        proxy = Process("greeting-proxy", [world.proxy.command[0], "--port", str(port), "--bind", "127.0.0.1", "--io-engine", world.engine,
                                           "--shard", "odd", "127.0.0.1:%d" % fake, "0-8191",
                                           "--shard", "good", "127.0.0.1:%d" % good, "8192-16383"], port, folder)
        try:
            r = redis.Redis(port=port, db=3, socket_timeout=PATIENCE_S)
            refused("shard", r.get, "bar")  # slot 5061
            equal(int(r.info("stats")["proxy_redirected"]), 0)
        finally:
            proxy.end()
