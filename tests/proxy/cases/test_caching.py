"""Client-side caching: CLIENT TRACKING in every mode, with Torc and with Redis behind the proxy."""

import contextlib
import os
import shutil
import tempfile

import pytest

from lib.resp import ErrorText, TextConnection
from proxy.checks import equal
from proxy.world import Process, World, answering, free_ports, proxy_of, server_of, wait_until


@pytest.fixture(params=["torc-server", "redis-server"], name="any_world")
def world_of_each_server(request, world):
    if request.param == "torc-server":
        yield world
        return
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        other = World(os.path.dirname(world.proxy.command[0]), world.engine, folder, server=shutil.which("redis-server"))
        yield other
        other.end()


@contextlib.contextmanager
def tracking(world, *mode, proto=3):
    c = TextConnection("127.0.0.1", world.port, proto)
    equal(c.run("CLIENT", "TRACKING", "ON", *mode), "OK")
    try:
        yield c
    finally:
        c.close()


def quiet(c, *others):
    """Waits for all pending invalidations, by changing a marker key that `c` has read on each server."""
    marks = ["mark:%d" % i for i in range(20)]
    equal(c.run("MGET", *marks), [None] * len(marks))
    for mark in marks:
        others[0].set(mark, 1)
    seen = []
    while marks:
        kind, keys = c.next_push()
        equal(kind, "invalidate")
        if keys[0] in marks:
            marks.remove(keys[0])
        else:
            seen.append(keys)
    others[0].delete(*["mark:%d" % i for i in range(20)])
    return seen


@pytest.mark.quick
def test_a_key_that_was_read_is_invalidated_once(any_world):
    r = any_world.client()
    keys = ["once:%d" % i for i in range(6)]
    with tracking(any_world) as c:
        equal(c.run("CLIENT", "TRACKINGINFO"), {"flags": ["on"], "redirect": 0, "prefixes": []})
        equal(c.run("MGET", *keys), [None] * 6)
        for i in range(2):
            for key in keys:
                r.set(key, i)
        equal(sorted(quiet(c, r)), [[key] for key in keys])
        equal(c.run("GET", "once:0"), "1")
        c.run("SET", "once:0", 2)  # the client's own writes invalidate too
        equal(c.next_push(), ["invalidate", ["once:0"]])
        equal(c.run("GET", "once:1"), "1")
        r.pexpire("once:1", 1)
        equal(c.next_push(), ["invalidate", ["once:1"]])
        c.run("GET", "once:2")
        equal(r.flushall(), True)
        equal(c.next_push(), ["invalidate", None])
        equal(c.run("CLIENT", "TRACKING", "OFF"), "OK")
        c.run("GET", "once:3")
        r.set("once:3", 1)
        equal((c.run("CLIENT", "GETREDIR"), c.run("CLIENT", "TRACKINGINFO")["flags"], c.take_pushes()), (-1, ["off"], []))


@pytest.mark.quick
def test_reads_in_scripts_and_transactions_are_tracked(any_world):
    r = any_world.client()
    with tracking(any_world) as c:
        for words in ["MULTI"], ["GET", "exec:{a}"], ["HGET", "exec:{a}2", "f"], ["EXEC"]:
            seen = c.run(*words)
        equal(seen, [None, None])
        r.set("exec:{a}", 1)
        equal(c.next_push(), ["invalidate", ["exec:{a}"]])
        r.hset("exec:{a}2", "f", 1)
        equal(c.next_push(), ["invalidate", ["exec:{a}2"]])
        equal(c.run("EVAL", "return redis.call('GET', KEYS[1])", 1, "exec:{a}"), "1")
        r.set("exec:{a}", 2)
        equal(c.next_push(), ["invalidate", ["exec:{a}"]])
        equal(c.run("WATCH", "exec:{a}"), "OK")
        equal(c.run("GET", "exec:{a}"), "2")
        equal(c.next_push(), ["invalidate", ["exec:{a}"]])  # servers do not track private connections
        equal(c.run("UNWATCH"), "OK")
    r.delete("exec:{a}", "exec:{a}2")


@pytest.mark.quick
def test_optin_and_optout(any_world):
    r = any_world.client()
    with tracking(any_world, "OPTIN") as c:
        c.run("GET", "opt:1")
        equal(c.run("CLIENT", "CACHING", "YES"), "OK")
        equal(c.run("CLIENT", "TRACKINGINFO")["flags"], ["on", "optin", "caching-yes"])
        c.run("GET", "opt:2")
        c.run("GET", "opt:3")
        for words in ["CLIENT", "CACHING", "YES"], ["MULTI"], ["GET", "{opt:4}a"], ["GET", "{opt:4}b"], ["EXEC"], ["GET", "opt:5"]:
            c.send(*words)
        equal([c.read() for _ in range(6)], ["OK", "OK", "QUEUED", "QUEUED", [None, None], None])
        for key in "opt:1", "opt:2", "opt:3", "{opt:4}a", "{opt:4}b", "opt:5":
            r.set(key, 1)
        seen = [c.next_push()[1] for _ in range(3)]
        equal(sorted(seen), [["opt:2"], ["{opt:4}a"], ["{opt:4}b"]])
        equal(c.take_pushes(), [])
        equal(c.run("CLIENT", "CACHING", "NO").startswith("ERR CLIENT CACHING NO is only valid"), True)
    with tracking(any_world, "OPTOUT") as c:
        equal(c.run("CLIENT", "CACHING", "NO"), "OK")
        c.run("GET", "opt:1")
        c.run("GET", "opt:2")
        r.set("opt:1", 2)
        r.set("opt:2", 2)
        equal(c.next_push(), ["invalidate", ["opt:2"]])
        equal(c.take_pushes(), [])
        for wrong in "GET", "NOSUCH":
            equal(c.run("CLIENT", "CACHING", "NO"), "OK")
            equal(c.run(wrong)[:3], "ERR")
            c.run("GET", "opt:3")
            r.set("opt:3", 2)
            equal(c.next_push(), ["invalidate", ["opt:3"]])
    r.delete("opt:1", "opt:2", "opt:3", "{opt:4}a", "{opt:4}b", "opt:5")


@pytest.mark.quick
def test_noloop_leaves_out_ones_own_changes(any_world):
    r = any_world.client()
    with tracking(any_world, "NOLOOP") as c, tracking(any_world, "NOLOOP") as other:
        for client in c, other:
            client.run("GET", "loop:1")
            client.run("GET", "loop:2")
        c.run("SET", "loop:1", 1)
        equal(other.next_push(), ["invalidate", ["loop:1"]])
        r.set("loop:2", 1)
        equal((c.next_push(), other.next_push()), (["invalidate", ["loop:2"]],) * 2)
        equal((c.take_pushes(), other.take_pushes()), ([], []))
    with tracking(any_world, "BCAST", "NOLOOP", "PREFIX", "loop:") as c:
        for i in range(10):
            c.run("SET", "loop:%d" % i, 1)
        r.set("loop:0", 2)
        equal(c.next_push(), ["invalidate", ["loop:0"]])
        equal(c.take_pushes(), [])
    r.delete(*["loop:%d" % i for i in range(10)])


@pytest.mark.quick
def test_prefixes(any_world):
    """Includes overlapping prefixes, which a server rejects on a single connection."""
    r = any_world.client()
    with tracking(any_world, "BCAST", "PREFIX", "p:a", "PREFIX", "p:b") as ab, tracking(any_world, "BCAST", "PREFIX", "p:") as p, \
            tracking(any_world, "BCAST") as everything:
        equal(sorted(ab.run("CLIENT", "TRACKINGINFO")["prefixes"]), ["p:a", "p:b"])
        for key in "p:a1", "q", "p:b", "p:c":
            r.set(key, 1)
        equal([ab.next_push() for _ in range(2)], [["invalidate", ["p:a1"]], ["invalidate", ["p:b"]]])
        equal([p.next_push() for _ in range(3)], [["invalidate", [key]] for key in ("p:a1", "p:b", "p:c")])
        equal([everything.next_push() for _ in range(4)], [["invalidate", [key]] for key in ("p:a1", "q", "p:b", "p:c")])
        equal(ab.run("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "p:c"), "OK")
        r.delete("p:c")
        equal(ab.next_push(), ["invalidate", ["p:c"]])
        equal("overlaps with an existing prefix" in ab.run("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "p:"), True)
        equal((ab.take_pushes(), p.take_pushes()), ([], [["invalidate", ["p:c"]]]))
    r.delete("p:a1", "p:b", "q")


@pytest.mark.quick
def test_another_connection_gets_the_messages(any_world):
    """REDIRECT as RESP2 libraries use it: the subscribed connection may be on any thread."""
    r = any_world.client()
    listeners = [TextConnection("127.0.0.1", any_world.port, 2) for _ in range(8)]
    for i, listener in enumerate(listeners):
        number = listener.run("CLIENT", "ID")
        equal(listener.run("SUBSCRIBE", "__redis__:invalidate"), ["subscribe", "__redis__:invalidate", 1])
        with tracking(any_world, "REDIRECT", number, proto=2) as c:
            equal(c.run("CLIENT", "GETREDIR"), number)
            key = "redirected:%d" % i
            equal(c.run("GET", key), None)
            r.set(key, 1)
            equal(listener.read_any(), ["message", "__redis__:invalidate", [key]])
            c.run("GET", key)
            r.delete(key)
            equal(listener.read_any(), ["message", "__redis__:invalidate", [key]])
        listener.close()
    missing = TextConnection("127.0.0.1", any_world.port)
    equal(missing.run("CLIENT", "TRACKING", "ON", "REDIRECT", 99999), "ERR The client ID you want redirect to does not exist")
    target = TextConnection("127.0.0.1", any_world.port)
    number = target.run("CLIENT", "ID")
    equal(missing.run("CLIENT", "TRACKING", "ON", "REDIRECT", number), "OK")
    missing.run("GET", "redirected")
    target.close()
    wait_until(lambda: not r.client_list(client_id=[str(number)]), "it has gone")
    r.set("redirected", 1)
    equal(missing.next_push(), ["tracking-redir-broken", number])
    equal(missing.run("CLIENT", "TRACKINGINFO")["flags"], ["on", "broken_redirect"])
    missing.close()
    r.delete("redirected")


@pytest.mark.quick
def test_a_moved_slot_is_invalidated_without_any_request(world):
    """Redis invalidates the keys of a slot that it gave away, but not keys that were cached as missing."""
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        ports, nodes = free_ports(5), []
        try:
            for i in range(2):
                os.mkdir(os.path.join(folder, str(i)))
                nodes.append(Process("redis%d" % i, ["redis-server", "--port", str(ports[i]), "--dir", os.path.join(folder, str(i)), "--save", "",
                                                     "--cluster-enabled", "yes", "--cluster-port", str(ports[3 + i]),
                                                     "--cluster-announce-ip", "127.0.0.1"], ports[i], folder))
            a, b = (node.client() for node in nodes)
            a.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
            b.execute_command("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
            a.execute_command("CLUSTER", "MEET", "127.0.0.1", ports[1], ports[4])
            for node in a, b:
                wait_until(lambda: node.cluster("info").get("cluster_state") == "ok", "the nodes know each other")
            nodes.append(Process("cluster-proxy", [world.proxy.command[0], "--port", str(ports[2]), "--bind", "127.0.0.1",
                                                   "--shard", "a", "127.0.0.1:%d" % ports[0], "0-8191",
                                                   "--shard", "b", "127.0.0.1:%d" % ports[1], "8192-16383"], ports[2], folder))
            with tracking(nodes[2]) as c:
                equal((c.run("GET", "hello"), c.run("GET", "foo")), (None, None))  # in slots 866 and 12182
                asked = lambda node: node.info("commandstats").get("cmdstat_cluster|slots", {"calls": 0})["calls"]
                wait_until(lambda: asked(a) > 1 and asked(b) > 1, "the proxy has looked at the slots")
                equal(c.take_pushes(), [])
                for node in b, a:
                    node.execute_command("CLUSTER", "SETSLOT", 866, "NODE", b.execute_command("CLUSTER", "MYID"))
                b.set("hello", "there")
                equal(c.next_push(), ["invalidate", ["hello"]])
                equal(c.run("GET", "hello"), "there")
                b.set("hello", "again")
                while c.run("GET", "hello") != "again" or not c.pushes:  # the new map invalidates again
                    pass
                equal(c.next_push(), ["invalidate", ["hello"]])
        finally:
            for node in reversed(nodes):
                node.end()


@pytest.mark.quick
def test_bcast_covers_reads_from_replicas(world):
    """As in libraries with a connection pool. A lagging replica may return the old value after the primary's invalidation."""
    with server_of(world) as primary, server_of(world, "--replicaof", "127.0.0.1 %d" % primary.port) as replica:
        wait_until(lambda: replica.client().info("replication")["master_link_status"] == "up", "the replica follows")
        shard = ["--shard", "a", "127.0.0.1:%d" % primary.port, "0-16383", "--replica", "a", "127.0.0.1:%d" % replica.port, "1"]
        with proxy_of(world, *shard, "--read-policy", "replicas-first") as proxy, tracking(proxy, "BCAST") as listener:
            reader, writer = TextConnection("127.0.0.1", proxy.port), primary.client()
            cached = None
            for i in range(300):
                writer.set("behind", i)
                listener.next_push()
                cached = reader.run("GET", "behind")
            while cached != "299":
                equal(listener.next_push(), ["invalidate", ["behind"]])
                cached = reader.run("GET", "behind")
            equal(int(replica.client().info("commandstats")["cmdstat_get"]["calls"]) >= 300, True)
            reader.close()


@pytest.mark.quick
def test_a_pool_goes_on_without_a_server(world):
    with server_of(world) as one, server_of(world) as two:
        pool = ["--pool", "one", "127.0.0.1:%d" % one.port, "--pool", "two", "127.0.0.1:%d" % two.port]
        with proxy_of(world, *pool, "--health-check-interval", "100") as proxy, tracking(proxy) as c, tracking(proxy, "BCAST") as b:
            r = proxy.client()
            keys = ["pool:%d" % i for i in range(20)]
            r.mset({key: "old" for key in keys})
            c.run("MGET", *keys)
            r.set(keys[0], "new")
            equal(c.next_push(), ["invalidate", [keys[0]]])
            lost = set(two.client().keys()) - {keys[0].encode()}
            assert lost
            two.process.kill()
            while lost:
                lost -= {key.encode() for key in c.next_push()[1]}
            while b.next_push() != ["invalidate", None]:
                pass
            wait_until(lambda: not isinstance(c.run("MGET", *keys), ErrorText), "the other server has all keys")
            c.pushes.clear()
            c.run("MGET", *keys)
            r.set(keys[1], "newer")
            for client in c, b:
                while client.next_push()[1] not in (None, [keys[1]]):
                    pass


@pytest.mark.quick
def test_servers_that_cannot_track(world):
    """Redis before 6.0 knows neither HELLO nor CLIENT TRACKING."""
    def old(words):
        if words[0].upper() == b"PING":
            return b"+PONG\r\n"
        if words[0].upper() == b"CLIENT":
            return b"-ERR Unknown subcommand or wrong number of arguments for 'TRACKING'. Try CLIENT HELP\r\n"
        return b"-ERR unknown command `%s`, with args beginning with: \r\n" % words[0]

    with answering(old) as port, proxy_of(world, "--shard", "old", "127.0.0.1:%d" % port, "0-16383") as proxy:
        for mode in [], ["BCAST"], ["NOLOOP"]:
            c = TextConnection("127.0.0.1", proxy.port, 2)
            seen = c.run("CLIENT", "TRACKING", "ON", *mode)
            equal((type(seen), "CLIENT TRACKING is not possible" in seen, "127.0.0.1:%d" % port in seen), (ErrorText, True, True))
            equal(c.run("CLIENT", "TRACKINGINFO")[1], ["off"])
            c.close()
