"""Publish and subscribe over several servers."""

import collections
import os
import socket
import tempfile

import pytest
import redis

from proxy.checks import equal, on_both_threads, read_exactly, refused
from proxy.world import NAMES, PATIENCE_S, Process, free_ports, wait_until


@pytest.mark.quick
def test_messages_come_once(world):
    r = world.client()
    names = ["news:%d" % i for i in range(20)]
    ps = r.pubsub()
    ps.subscribe(*names)
    ps.psubscribe("news:1*")
    for i in range(21):
        assert ps.get_message(timeout=PATIENCE_S)["type"].endswith("subscribe")
    other = world.client()
    for name in names:
        other.publish(name, "about " + name)
    wanted = collections.Counter()
    for name in names:
        wanted["message", name] = 1
        if name.startswith("news:1"):
            wanted["pmessage", name] = 1
    seen = collections.Counter()
    while sum(seen.values()) < sum(wanted.values()):
        m = ps.get_message(timeout=PATIENCE_S)
        equal(m["data"], b"about " + m["channel"])
        seen[m["type"], m["channel"].decode()] += 1
    equal(seen, wanted)
    ps.unsubscribe()
    ps.punsubscribe()
    for i in range(21):
        assert ps.get_message(timeout=PATIENCE_S)["type"].endswith("unsubscribe")
    equal(ps.get_message(timeout=0.01), None)
    ps.close()


@pytest.mark.quick
def test_one_who_does_not_read_messages_is_closed(world):
    r = world.client()
    closed = lambda: r.info("stats")["client_output_buffer_limit_disconnections"]
    before = closed()
    r.config_set("client-output-buffer-limit", "pubsub 4mb 0 0")
    try:
        for say in b"SUBSCRIBE flood\r\n", b"MONITOR\r\n":
            s = world.raw()
            s.sendall(say)
            s.recv(100)
            wait_until(lambda: r.publish("flood", "x" * 100000) == 0 and closed() > before, "it is closed")
            before = closed()
            s.close()
    finally:
        r.config_set("client-output-buffer-limit", "pubsub 32mb 8mb 60")


@pytest.mark.quick
def test_subscriptions_follow_their_slot(world):
    """A slot goes to another server, and one thread of the proxy, or none, hears of it by a command."""
    folder = tempfile.mkdtemp(prefix="torc-proxy-test.")
    ports = free_ports(3)
    processes = []
    programs = os.path.dirname(world.proxy.command[0])

    def hand_over(epoch, slots):
        text = "epoch %d\n" % epoch + "".join("shard %s 127.0.0.1:%d %s\n" % s for s in zip(NAMES, ports, slots))
        for port in ports[:2]:
            equal(redis.Redis(port=port).execute_command("CLUSTER", "SETMAP", text), b"OK")

    def on_thread(thread):
        while True:
            r = redis.Redis(port=ports[2], socket_timeout=PATIENCE_S, single_connection_client=True)
            if r.client_id() % 2 == thread:
                return r
            r.close()

    def until_heard(publish, subscriber):
        def heard():
            publish()
            return subscriber.get_message(timeout=0.1)
        wait_until(heard, "a message comes")

    try:
        for name, port in zip(NAMES, ports[:2]):
            os.mkdir(os.path.join(folder, name))
            processes.append(Process(name, [os.path.join(programs, "torc-server"), "--port", str(port), "--save", "", "--bind", "127.0.0.1",
                                            "--dir", os.path.join(folder, name), "--cluster-enabled", "yes"], port, folder))
        hand_over(1, ("0-8191", "8192-16383"))
        processes.append(Process("proxy", [os.path.join(programs, "torc-proxy"), "--port", str(ports[2]), "--bind", "127.0.0.1", "--threads", "2",
                                           "--shard", "one", "127.0.0.1:%d" % ports[0], "0-8191",
                                           "--shard", "two", "127.0.0.1:%d" % ports[1], "8192-16383"], ports[2], folder))
        speaker, listener = on_thread(0), on_thread(1)
        slot = speaker.execute_command("CLUSTER", "KEYSLOT", "news")
        assert slot < 8192, slot
        p = listener.pubsub(ignore_subscribe_messages=True)
        p.subscribe("news")
        until_heard(lambda: speaker.publish("news", "1"), p)
        hand_over(2, ("0-%d,%d-8191" % (slot - 1, slot + 1), "%d,8192-16383" % slot))
        speaker.get("news")  # and only its thread is told
        until_heard(lambda: speaker.publish("news", "2"), p)
        sharded = socket.create_connection(("127.0.0.1", ports[2]))
        sharded.settimeout(PATIENCE_S)
        sharded.sendall(b"SSUBSCRIBE news\r\n")
        confirmed = b"*3\r\n$10\r\nssubscribe\r\n$4\r\nnews\r\n:1\r\n"
        equal(read_exactly(sharded, len(confirmed)), confirmed)
        hand_over(3, ("0-8191", "8192-16383"))  # and nobody asks for a key
        wait_until(lambda: speaker.execute_command("SPUBLISH", "news", "3"), "the channel is heard at its new owner")
        message = b"*3\r\n$8\r\nsmessage\r\n$4\r\nnews\r\n$1\r\n3\r\n"
        equal(read_exactly(sharded, len(message)), message)
        until_heard(lambda: speaker.publish("news", "4"), p)
        hand_over(4, ("0-%d,%d-8191" % (slot - 1, slot + 1), "%d,8192-16383" % slot))
        late = socket.create_connection(("127.0.0.1", ports[2]))
        late.settimeout(PATIENCE_S)
        late.sendall(b"SSUBSCRIBE news\r\n")  # of a server that refuses it
        equal(read_exactly(late, len(confirmed)), confirmed)
        wait_until(lambda: speaker.execute_command("SPUBLISH", "news", "5") == 2, "both are heard")
        late.close()
        sharded.close()
    finally:
        for process in reversed(processes):
            process.end()


@pytest.mark.quick
def test_subscribers_are_clients_not_threads(world):
    """PUBLISH and PUBSUB count the clients of all threads, and who subscribed at a server itself."""
    clients = on_both_threads(world)
    r = clients[0]
    subscribers = [c.pubsub() for c in clients[1:]]  # connections of their own
    direct = redis.Redis(port=world.owner(r, "count:0").port).pubsub()

    def confirmed(ps, count=1):
        for _ in range(count):
            assert ps.get_message(timeout=PATIENCE_S)["type"].endswith("subscribe")

    try:
        equal(r.publish("count:0", "x"), 0)
        equal(r.pubsub_channels(), [])
        for i, ps in enumerate(subscribers):
            ps.subscribe("count:0", *(["count:1"] if i < 3 else []))
            confirmed(ps, 2 if i < 3 else 1)
            for c in clients:  # every thread knows
                equal(c.publish("count:0", "x"), i + 1)
        equal(r.pubsub_numsub("count:0", "count:1", "count:2"), [(b"count:0", 7), (b"count:1", 3), (b"count:2", 0)])
        equal(sorted(clients[1].pubsub_channels("count:*")), [b"count:0", b"count:1"])
        direct.subscribe("count:0")
        confirmed(direct)
        equal((r.publish("count:0", "x"), r.pubsub_numsub("count:0")), (8, [(b"count:0", 8)]))
        for ps in subscribers[:4]:
            ps.psubscribe("count:*", "c*:0")
            while not ps.get_message(timeout=PATIENCE_S)["channel"] == b"c*:0":
                pass
        equal([c.pubsub_numpat() for c in clients[:2]], [2, 2])
        equal((r.publish("count:0", "x"), r.publish("count:1", "x"), r.publish("count:9", "x")), (8 + 8, 3 + 4, 4))
        event = "__keyevent@0__:count"
        for ps in subscribers[:3]:
            ps.subscribe(event)
            while not ps.get_message(timeout=PATIENCE_S)["channel"] == event.encode():
                pass
        equal((r.pubsub_channels("__key*"), r.pubsub_numsub(event)), ([event.encode()], [(event.encode(), 3)]))
        sockets = [world.raw() for _ in range(5)]
        for s in sockets:
            s.sendall(b"SSUBSCRIBE count:s\r\n")
            read_exactly(s, len(b"*3\r\n$10\r\nssubscribe\r\n$7\r\ncount:s\r\n:1\r\n"))
        equal(r.execute_command("SPUBLISH", "count:s", "x"), 5)
        equal(r.execute_command("PUBSUB", "SHARDNUMSUB", "count:s", "count:t"), [b"count:s", 5, b"count:t", 0])
        equal(r.execute_command("PUBSUB", "SHARDCHANNELS"), [b"count:s"])
        for s in sockets:
            s.close()
        wait_until(lambda: r.execute_command("SPUBLISH", "count:s", "x") == 0, "they went away")
        for ps in subscribers[:6]:
            ps.close()
        wait_until(lambda: r.publish("count:0", "x") == 2, "two are left")
        equal(r.pubsub_numsub("count:0"), [(b"count:0", 2)])
        refused("wrong number", r.execute_command, "PUBSUB", "NUMPAT", 1)
    finally:
        for ps in subscribers + [direct]:
            ps.close()
    wait_until(lambda: r.pubsub_channels() == [] and r.pubsub_numpat() == 0, "nobody listens")
