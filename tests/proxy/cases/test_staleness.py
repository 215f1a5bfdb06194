"""Caching clients under concurrent writes, cut connections, servers that restart empty, and moving slots. Once the faults
stop, no cache may hold a stale value."""

import os
import random
import signal
import tempfile
import threading

import pytest
import redis

from lib.resp import ErrorText, TextConnection
from proxy.checks import equal
from proxy.world import NAMES, PATIENCE_S, Process, free_ports, wait_until

KEYS = ["stale:%d" % i for i in range(60)] + ["{stale}%d" % i for i in range(20)]
PIECES = 32


class Cache:
    """One client's cache, kept as a client library would keep it."""

    def __init__(self, port, *mode):
        self.mode, self.keeps, self.used = mode, {}, 0
        self.listener = None
        self.lock = threading.Lock()
        redirects = "REDIRECT" in self.mode
        words = list(self.mode)
        if redirects:
            listener = self.listener = TextConnection("127.0.0.1", port, 2)
            words.append(listener.run("CLIENT", "ID"))
            listener.run("SUBSCRIBE", "__redis__:invalidate")
        self.connection = TextConnection("127.0.0.1", port, 2 if redirects else 3)
        equal(self.connection.run("CLIENT", "TRACKING", "ON", *words), "OK")

    def forget(self, keys):
        if keys is None:
            self.keeps.clear()
        for key in keys or ():
            self.keeps.pop(key, None)

    def listen(self):
        if self.listener:
            self.listener.send("PING")
            while (message := self.listener.read_any())[0] != "pong":
                self.forget(message[2])
        while self.connection.pushes:
            self.forget(self.connection.pushes.popleft()[1])

    def read(self, key):
        if key in self.keeps:
            self.used += 1
            return
        if "OPTIN" in self.mode:
            equal(self.connection.run("CLIENT", "CACHING", "YES"), "OK")
        asked = self.keeps[key] = object()  # removed by an invalidation that precedes the reply
        value = self.connection.run("GET", key)
        if self.listener:
            self.listen()
            if self.keeps.get(key) is not asked:
                return
        else:
            self.listen()
        if isinstance(value, ErrorText):
            self.keeps.pop(key, None)
        else:
            self.keeps[key] = value

    def wrong(self, truth):
        """Returns the stale keys, each with its cached and its true value."""
        with self.lock:
            self.connection.run("PING")
            self.listen()
            return {key: (value, truth(key)) for key, value in self.keeps.items() if value != truth(key)}


def change(r, key, write):
    """Changes the key in some way. `write` is a number that has not been used before."""
    random.choice([
        lambda: r.set(key, write), lambda: r.set(key, write), lambda: r.delete(key), lambda: r.append(key, "x"),
        lambda: r.set(key, write, px=random.randrange(1, 50)), lambda: r.getset(key, write),
        lambda: r.eval("return redis.call('SET', KEYS[1], ARGV[1])", 1, key, write),
        lambda: r.rename("{stale}1", "{stale}2"), lambda: r.pipeline().set(key, write).append(key, "y").execute(),
    ])()


def all_serve(r):
    try:
        return len(r.mget(KEYS)) == len(KEYS)
    except redis.RedisError:
        return False


def slots_of(owner, shift):
    size = 16384 // PIECES
    mine = [p for p in range(PIECES) if (p + (shift if p % 4 == 0 else 0)) % 3 == owner]
    return ",".join("%d-%d" % (p * size, (p + 1) * size - 1) for p in mine)


def upheaval(world, folder, rounds):
    ports = free_ports(5)
    processes, errors = [], []
    build = os.path.dirname(world.proxy.command[0])
    over = threading.Event()
    writes = [0] * 4
    epoch = 1

    def hand_over(shift):
        text = "epoch %d\n" % epoch
        text += "".join("shard %s 127.0.0.1:%d %s\n" % (NAMES[i], ports[i], slots_of(i, shift)) for i in range(3))
        for port in ports[:3]:
            equal(redis.Redis(port=port).execute_command("CLUSTER", "SETMAP", text), b"OK")

    def write(me):
        clients = [redis.Redis(port=port, socket_timeout=PATIENCE_S) for port in (ports[3:] if me % 2 else ports[:3])]
        while not over.is_set():
            try:
                change(random.choice(clients), random.choice(KEYS), me * 10 ** 9 + writes[me])
            except redis.RedisError:
                pass  # the server is down, or does not own the slot
            writes[me] += 1

    def read(cache):
        try:
            while not over.is_set():
                with cache.lock:
                    cache.read(random.choice(KEYS))
        except Exception as e:
            errors.append("%s: %s: %s" % (cache.mode, type(e).__name__, e))

    try:
        for i in range(3):
            where = os.path.join(folder, str(i))
            os.mkdir(where)
            processes.append(Process("stale%d" % i, [os.path.join(build, "torc-server"), "--port", str(ports[i]), "--dir", where,
                                                     "--save", "", "--bind", "127.0.0.1", "--cluster-enabled", "yes"], ports[i], folder))
        hand_over(0)
        for i in 3, 4:
            command = [world.proxy.command[0], "--port", str(ports[i]), "--bind", "127.0.0.1", "--threads", "2", "--io-engine", world.engine]
            for k in range(3):
                command += ["--shard", NAMES[k], "127.0.0.1:%d" % ports[k], slots_of(k, 0)]
            processes.append(Process("stale-proxy%d" % i, command, ports[i], folder))
        modes = [[], [], ["OPTIN"], ["OPTOUT"], ["NOLOOP"], ["BCAST"], ["BCAST", "NOLOOP"],
                 ["BCAST", "PREFIX", "stale:", "PREFIX", "{stale}"], ["REDIRECT"]]
        caches = [Cache(ports[3 + i % 2], *mode) for i, mode in enumerate(modes)]
        truth = redis.Redis(port=ports[3], socket_timeout=PATIENCE_S, decode_responses=True)
        for turn in range(rounds):
            over.clear()
            before = list(writes)
            threads = [threading.Thread(target=write, args=(me,)) for me in range(4)]
            threads += [threading.Thread(target=read, args=(cache,)) for cache in caches]
            for thread in threads:
                thread.start()
            try:
                wait_until(lambda: errors or all(now > was + 50 for now, was in zip(writes, before)), "all write")
                victim = processes[turn % 3]
                if turn % 4 == 1:
                    victim.end(signal.SIGKILL)
                    victim.start()
                elif turn % 4 == 2:
                    epoch += 1
                    hand_over(epoch % 3)
                elif turn % 4 == 3:
                    victim.client().execute_command("CLIENT", "KILL", "TYPE", "normal")
                before = list(writes)
                wait_until(lambda: errors or all(now > was + 20 for now, was in zip(writes, before)), "all write again")
            finally:
                over.set()
                for thread in threads:
                    thread.join()
            equal(errors, [])
            wait_until(lambda: all_serve(truth), "all shards are back")
            for cache in caches:
                wait_until(lambda: not cache.wrong(truth.get), "the cache of %s is right after turn %d: %s" % (cache.mode, turn, cache.wrong(truth.get)))
        for cache in caches:
            assert cache.used > 10, "%s has used its cache %d times" % (cache.mode, cache.used)
            cache.connection.close()
            if cache.listener:
                cache.listener.close()
        for port in ports[3:]:
            wait_until(lambda: redis.Redis(port=port).info("clients")["tracking_clients"] == 0, "no client tracks")
        for port in ports[:3]:  # the servers stop tracking too
            wait_until(lambda: redis.Redis(port=port).info("clients")["tracking_clients"] == 0, "no connection tracks")
    finally:
        for process in reversed(processes):
            process.end()


@pytest.mark.quick
def test_no_cache_is_stale_after_faults(world):
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        upheaval(world, folder, 8)
