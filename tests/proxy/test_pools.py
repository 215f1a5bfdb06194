"""The proxy before a hashing pool: where keys lie, who is left out and comes back, what copies and plans promise."""

import contextlib
import http.client
import os
import re
import selectors
import shutil
import signal
import socket
import subprocess
import threading
import urllib.request

import pytest
import redis

from proxy.checks import equal, refused, shared_world
from proxy.world import PATIENCE_S, Process, free_ports, wait_until

NAMES = ("one", "two", "three", "four")
HASHES = ("md5", "fnv1a_64", "fnv1_64", "fnv1a_32", "fnv1_32", "crc16", "crc32", "crc32a", "murmur", "jenkins",
          "one_at_a_time")


def nutcracker():
    return shutil.which("nutcracker") or pytest.skip("nutcracker is not installed")


def close(seen, wanted, tolerance):
    if abs(seen - wanted) > tolerance:
        raise AssertionError("%r is not within %r of %r" % (seen, tolerance, wanted))


class Proxy:
    """A proxy with a file of its own, which can be written anew."""

    def __init__(self, pool, lines, weights, metrics):
        self.pool = pool
        self.port, self.metrics_port = free_ports(2)
        self.path = os.path.join(pool.folder, "proxy-%d.conf" % self.port)
        self.lines = ["port %d" % self.port, "bind 127.0.0.1", "threads 2", "io-engine %s" % pool.engine,
                      "health-check-interval 50", "health-check-timeout 200", "pool-retry-timeout 100",
                      "request-timeout 1000"] + lines
        if metrics:
            self.lines.append("metrics-port %d" % self.metrics_port)
        self.write(weights)
        self.process = Process("proxy", [os.path.join(pool.build, "torc-proxy"), self.path], self.port, pool.folder)

    def text(self, weights, more=()):
        lines = self.lines + list(more)
        for name, weight in weights.items():
            lines.append("pool %s 127.0.0.1:%d %d" % (name, self.pool.server(name).port, weight))
        return "\n".join(lines) + "\n"

    def write(self, weights, more=()):
        with open(self.path, "w") as f:
            f.write(self.text(weights, more))

    def plan(self, weights, more=()):
        """What --plan says: a map of numbers, and one of the moves between servers."""
        path = self.path + ".next"
        with open(path, "w") as f:
            f.write(self.text(weights, more))
        out = subprocess.run([os.path.join(self.pool.build, "torc-proxy"), self.path, "--plan", path],
                             stdout=subprocess.PIPE, timeout=PATIENCE_S, check=True).stdout.decode()
        numbers = {w: float(n) for w, n in re.findall(r"^(moved|missed) ([\d.]+)$", out, re.M)}
        moves = {(a, b): float(n) for a, b, n in re.findall(r"^move \S+:(\d+) \S+:(\d+) ([\d.]+)$", out, re.M)}
        return numbers, {(int(a), int(b)): n for (a, b), n in moves.items()}

    def reload(self):
        before = self.info()["proxy_map_epoch"]
        self.process.process.send_signal(signal.SIGHUP)
        clients = self.on_both_threads()
        wait_until(lambda: all(c.info("shards")["proxy_map_epoch"] > before for c in clients), "the map is another one")

    def client(self, **more):
        return redis.Redis(port=self.port, socket_timeout=PATIENCE_S, **more)

    def on_both_threads(self):
        clients = []
        wait_until(lambda: clients.append(self.client(single_connection_client=True)) or len(clients) >= 8 and
                   len({c.client_id() % 2 for c in clients[-8:]}) == 2, "both threads accept clients")
        return clients[-8:]

    def info(self):
        return self.client().info("everything")

    def state(self, name):
        info = self.client().info("pool")
        return next(v["state"] for k, v in info.items() if re.fullmatch(r"pool\d+", k) and v["name"] == name)

    def wait_state(self, name, state):
        wait_until(lambda: self.state(name) == state, "server %s is %s" % (name, state))


class Pool:
    """Four servers; each test has a proxy of its own before them."""

    def __init__(self, build, engine, folder):
        self.build, self.engine, self.folder = build, engine, folder
        self.servers = {}
        for name, port in zip(NAMES, free_ports(len(NAMES))):
            os.mkdir(os.path.join(folder, name))
            command = [os.path.join(build, "torc-server"), "--save", "", "--bind", "127.0.0.1", "--dir",
                       os.path.join(folder, name), "--port", str(port)]
            self.servers[name] = Process(name, command, port, folder)

    def server(self, name):
        return self.servers[name]

    def direct(self, name):
        return redis.Redis(port=self.server(name).port, socket_timeout=PATIENCE_S)

    def flush(self):
        for name in NAMES:
            self.direct(name).flushall()

    def where(self, at=NAMES):
        """Key -> the names of the servers that have it."""
        found = {}
        for name in at:
            for key in self.direct(name).keys():
                found.setdefault(key, []).append(name)
        return found

    @contextlib.contextmanager
    def proxy(self, *lines, weights=None, metrics=False):
        self.flush()
        proxy = Proxy(self, list(lines), weights or {"one": 1, "two": 1, "three": 1}, metrics)
        try:
            yield proxy
        finally:
            code = proxy.process.end()
            if code:
                raise AssertionError("the proxy ended with %d" % code)

    @contextlib.contextmanager
    def down(self, name, how=signal.SIGKILL):
        """The server is killed, or stopped, and comes back empty, or as it was."""
        process = self.server(name)
        process.process.send_signal(how)
        if how == signal.SIGKILL:
            process.process.wait(PATIENCE_S)
        try:
            yield
        finally:
            if how == signal.SIGKILL:
                process.start()
            else:
                process.process.send_signal(signal.SIGCONT)

    def end(self):
        failed = [p.name for p in self.servers.values() if p.end() != 0]
        if failed:
            raise AssertionError("ended badly: %s" % ", ".join(failed))


@pytest.fixture(scope="module", name="pool")
def shared_pool(request):
    yield from shared_world(request, Pool)


def fill(r, count):
    p = r.pipeline(transaction=False)
    for i in range(count):
        p.set("key:%d" % i, i)
    equal(p.execute(), [True] * count)


def names(count):
    return ["key:%d" % i for i in range(count)]


# ---- placement ----


def test_weights_are_followed(pool):
    with pool.proxy(weights={"one": 1, "two": 2, "three": 5}, metrics=True) as proxy:
        r = proxy.client()
        fill(r, 4000)
        for name, share in (("one", 1 / 8), ("two", 2 / 8), ("three", 5 / 8)):
            close(pool.direct(name).dbsize() / 4000, share, share * 0.25)
        equal(r.dbsize(), 4000)
        equal(sorted(r.scan_iter(count=100)), sorted(k.encode() for k in names(4000)))
        equal(sorted(r.keys()), sorted(k.encode() for k in names(4000)))

        def counted():
            info = r.info("pool")
            return sum(info["pool%d" % i]["keys"] for i in range(3)) == 4000
        wait_until(counted, "INFO knows all keys")
        info = r.info("pool")
        for i in range(3):
            row = info["pool%d" % i]
            equal(row["keys"], pool.direct(row["name"]).dbsize())
            close(row["ring_share"], row["keys"] / 4000, 0.04)
            close(row["fair_share"], row["weight"] / 8, 1e-5)
        close(sum(info["pool%d" % i]["ring_share"] for i in range(3)), 1, 1e-5)
        most = max(info["pool%d" % i]["keys"] / 4000 / info["pool%d" % i]["fair_share"] for i in range(3))
        close(info["pool_keys_unevenness"], most, 0.001)
        connection = http.client.HTTPConnection("127.0.0.1", proxy.metrics_port, timeout=PATIENCE_S)
        connection.request("GET", "/metrics")
        text = connection.getresponse().read().decode()
        keys = re.findall(r'^torc_proxy_pool_keys\{shard="(\w+)",addr="[\d.:]+"\} (\d+)$', text, re.M)
        equal({n: int(k) for n, k in keys}, {n: pool.direct(n).dbsize() for n in ("one", "two", "three")})
        close(float(re.search(r'^torc_proxy_pool_unevenness\{of="keys"\} ([\d.]+)$', text, re.M)[1]), most, 0.001)


def test_commands_of_several_keys(pool):
    with pool.proxy() as proxy:
        r = proxy.client()
        equal(r.mset({k: k for k in names(200)}), True)
        equal(len(set(sum(pool.where().values(), []))), 3)
        equal(r.mget(names(200)), [k.encode() for k in names(200)])
        equal(r.exists(*names(200)), 200)
        equal(r.delete(*names(150)), 150)
        equal(r.unlink(*names(200)), 50)
        refused("{tag}", r.execute_command, "SUNIONSTORE", *names(20))
        refused("CROSSSLOT", r.execute_command, "MSETNX", "a", 1, "b", 1, "c", 1, "d", 1, "e", 1, "f", 1)
        equal(r.sadd("{t}a", 1, 2), 2)
        equal(r.sadd("{t}b", 3), 1)
        equal(r.sunionstore("{t}c", "{t}a", "{t}b"), 3)
        p = r.pipeline()
        p.incr("{t}n").incr("{t}n")
        equal(p.execute(), [1, 2])
        p.watch("{t}n")
        p.multi()
        p.incr("{t}n")
        equal(p.execute(), [3])
        r.rpush("{t}l", 1)
        equal(r.blpop("{t}l", 1), (b"{t}l", b"1"))


def test_tags_are_an_option(pool):
    for lines, together in (((), True), (("pool-hash-tag $$",), False), (('pool-hash-tag ""',), False)):
        with pool.proxy(*lines) as proxy:
            r = proxy.client()
            for i in range(50):
                r.set("{t}%d" % i, 1)
            equal(len(set(sum(pool.where().values(), []))) == 1, together)
    with pool.proxy("pool-hash-tag $$") as proxy:
        for i in range(50):
            proxy.client().set("$t$%d" % i, 1)
        equal(len(set(sum(pool.where().values(), []))), 1)


def test_keys_lie_where_twemproxy_has_them(pool):
    weights = {"one": 1, "two": 2, "three": 5}
    stats, *free = free_ports(1 + len(HASHES))  # all at once, so that none comes twice
    ports = dict(zip(HASHES, free))
    keys = [b"key:%d" % i for i in range(150)] + [b"x" * i for i in range(1, 30)] + \
           [b"\xff\xfe{%d}\x80" % i for i in range(40)]
    path = os.path.join(pool.folder, "nutcracker.yml")
    with open(path, "w") as f:
        for number, (name, port) in enumerate(ports.items()):
            f.write("%s:\n  listen: 127.0.0.1:%d\n  hash: %s\n  distribution: ketama\n  redis: true\n" % (name, port, name))
            if number % 2:
                f.write('  hash_tag: "{}"\n')
            f.write("  servers:\n")
            for server, weight in weights.items():
                f.write("   - 127.0.0.1:%d:%d %s\n" % (pool.server(server).port, weight, server))
    log = os.path.join(pool.folder, "nutcracker.log")
    twemproxy = subprocess.Popen([nutcracker(), "-c", path, "-o", log, "-a", "127.0.0.1", "-s", str(stats)])
    try:
        for number, (name, port) in enumerate(ports.items()):
            pool.flush()
            theirs = redis.Redis(port=port, socket_timeout=PATIENCE_S)

            def answers():
                try:
                    return theirs.get("a") is None
                except redis.ConnectionError:
                    return False
            wait_until(answers, "twemproxy answers")
            for key in keys:
                theirs.set(key, 1)
            wanted = pool.where()
            equal(len(wanted), len(keys))
            tag = "{}" if number % 2 else '""'
            with pool.proxy("pool-distribution ketama", "pool-hash %s" % name, "pool-hash-tag %s" % tag,
                            weights=weights) as proxy:
                r = proxy.client()
                for key in keys:
                    r.set(key, 1)
                seen = pool.where()
            wrong = [k for k in keys if seen[k] != wanted[k]]
            if wrong:
                raise AssertionError("%s places %d keys elsewhere: %r" % (name, len(wrong), wrong[:3]))
    finally:
        twemproxy.terminate()
        twemproxy.wait(PATIENCE_S)


# ---- servers that go and come ----


class Names:
    """Servers that answer GET with their own name: one thread plays them all."""

    def __init__(self, addresses):
        self.doors = selectors.DefaultSelector()
        self.ports = []
        for number, address in enumerate(addresses):
            door = socket.create_server(address)
            self.ports.append(door.getsockname()[1])
            self.doors.register(door, selectors.EVENT_READ, b"%d" % number)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            for key, _ in self.doors.select():
                threading.Thread(target=self.serve, args=(key.fileobj.accept()[0], key.data), daemon=True).start()

    @staticmethod
    def serve(connection, name):
        known = {b"get": b"$%d\r\n%s\r\n" % (len(name), name), b"ping": b"+PONG\r\n", b"dbsize": b":0\r\n"}
        with connection, connection.makefile("rb") as stream:
            while line := stream.readline():
                words = [stream.read(int(stream.readline()[1:]) + 2)[:-2].lower() for _ in range(int(line[1:]))]
                connection.sendall(known.get(words[0], b"+OK\r\n"))


def answers(r):
    try:
        return r.get("a") is not None
    except redis.RedisError:
        return False


def placed(port, keys):
    r = redis.Redis(port=port, socket_timeout=PATIENCE_S)
    wait_until(lambda: answers(r), "the proxy answers")
    return [r.get(key) for key in keys]


def test_one_file_serves_twemproxys_users(pool):
    """Both proxies get the same nutcracker.yml, but for the ports to listen on. 25 servers of one weight have 39 digests
    each there; names are left out, and so is the port of one that listens on 11211."""
    theirs, ours, stats = free_ports(2), free_ports(2), free_ports(1)[0]
    servers = Names([("127.0.0.1", 0)] * 24 + [("127.0.0.25", 11211)])
    paths = []
    for ports in (theirs, ours):
        paths.append(os.path.join(pool.folder, "nutcracker-%d.yml" % ports[0]))
        with open(paths[-1], "w") as f:
            for port, count in zip(ports, (25, 7)):
                f.write("pool%d:\n  listen: 127.0.0.1:%d\n  hash: md5\n  distribution: ketama\n  redis: true\n  servers:\n" % (count, port))
                for i in range(25 - count, 25):
                    f.write("   - %s:%d:%d\n" % ("127.0.0.25" if i == 24 else "127.0.0.1", servers.ports[i], 1 if count == 25 else 1 + i % 3))
    log = os.path.join(pool.folder, "nutcracker.log")
    twemproxy = subprocess.Popen([nutcracker(), "-c", paths[0], "-o", log, "-a", "127.0.0.1", "-s", str(stats)])
    metrics = free_ports(2, in_a_row=True)[0]
    proxy = Process("yml-proxy", [os.path.join(pool.build, "torc-proxy"), paths[1], "--metrics-port", str(metrics)], ours[0],
                    pool.folder)
    try:
        keys = ["user:%d" % i for i in range(2000)]
        for a, b in zip(theirs, ours):
            wanted, seen = placed(a, keys), placed(b, keys)
            equal([k for k, x, y in zip(keys, wanted, seen) if x != y], [])
            assert len(set(seen)) > 5
        proxy.process.send_signal(signal.SIGHUP)
        equal(placed(ours[1], keys[:100]), placed(theirs[1], keys[:100]))
        with open(paths[1]) as f:
            before = f.read()
        refused("is read, and never written", redis.Redis(port=ours[0]).config_rewrite)
        with open(paths[1]) as f:
            equal(f.read(), before)
        for port, page in zip(ours, (metrics, metrics + 1)):
            with urllib.request.urlopen("http://127.0.0.1:%d/metrics" % page, timeout=PATIENCE_S) as answer:
                servers_there = answer.read().decode().count("torc_proxy_pool_weight{")
            equal(servers_there, redis.Redis(port=port).info("pool")["pool_servers"])
        plan = subprocess.run([os.path.join(pool.build, "torc-proxy"), paths[0], "--plan", paths[1]], capture_output=True,
                              text=True, timeout=PATIENCE_S, check=True).stdout
        equal(re.findall(r"^# pool .*|^moved .*", plan, re.M), ["# pool pool25", "moved 0.000000", "# pool pool7", "moved 0.000000"])
    finally:
        proxy.end()
        twemproxy.terminate()
        twemproxy.wait(PATIENCE_S)


def test_a_file_that_cannot_be_taken_names_the_line(pool):
    path = os.path.join(pool.folder, "bad.yml")
    head = "a:\n  listen: 127.0.0.1:%d\n  redis: true\n" % free_ports(1)[0]
    tail = "  servers:\n   - 127.0.0.1:1:1 one\n"
    for text, wanted in ((head + "  hash: hsieh\n" + tail, "line 4: 'hsieh'"), (head + tail + "  sevrers: 1\n", "line 6: 'sevrers'"),
                         (head + "  distribution: modula\n" + tail, "line 4: 'modula'"), ("a: [1\n", "line"),
                         (head + "  servers:\n   - /tmp/x:1\n", "line 5: '/tmp/x:1'"), (head + "  timeout: soon\n" + tail, "bad.yml:4")):
        with open(path, "w") as f:
            f.write(text)
        end = subprocess.run([os.path.join(pool.build, "torc-proxy"), path], capture_output=True, text=True, timeout=PATIENCE_S)
        equal(end.returncode, 1)
        assert wanted in end.stderr, (wanted, end.stderr)


def test_where_md5_is_forbidden_ketama_is_the_same(pool):
    conf, now, then = (os.path.join(pool.folder, name) for name in ("fips.cnf", "now.conf", "then.conf"))
    with open(conf, "w") as f:
        f.write("openssl_conf = init\n[init]\nalg_section = algorithms\n[algorithms]\ndefault_properties = fips=yes\n")
    for path, count in ((now, 3), (then, 4)):
        with open(path, "w") as f:
            f.write("pool-distribution ketama\npool-hash md5\n" + "".join("pool n%d 127.0.0.1:%d\n" % (i, i + 1) for i in range(count)))
    plans = [subprocess.run([os.path.join(pool.build, "torc-proxy"), now, "--plan", then], env=dict(os.environ, **env),
                            capture_output=True, text=True, timeout=PATIENCE_S, check=True).stdout
             for env in ({}, {"OPENSSL_CONF": conf})]
    equal(plans[0], plans[1])


def test_a_killed_server_is_left_out_and_taken_in_again(pool):
    with pool.proxy() as proxy:
        clients = proxy.on_both_threads()
        fill(clients[0], 600)
        before = pool.where()
        lost = [k for k, v in before.items() if v == ["two"]]
        with pool.down("two"):
            for c in clients:  # nobody asks: the checks alone find it
                wait_until(lambda: c.info("pool")["pool_servers_in"] == 2, "server two is left out")
            for c in clients:
                for k, v in before.items():
                    equal(c.set(k, "new"), True)
            now = pool.where(("one", "three", "four"))
            for k, v in before.items():
                if v != ["two"]:
                    equal(now[k], v)
            equal(len({now[k][0] for k in lost}), 2)
            equal(clients[0].dbsize(), 600)
            equal(len(list(clients[0].scan_iter())), 600)
            refused("of 3 parts were done", clients[0].flushall)
        proxy.wait_state("two", "in")
        for c in clients:
            wait_until(lambda: c.info("pool")["pool_servers_in"] == 3, "server two is in")
            for k in lost[:20]:
                c.set(k, "again")
        for k in lost[:20]:
            equal(pool.direct("two").get(k), b"again")


def test_requests_find_out_as_well_as_checks(pool):
    with pool.proxy("health-check-interval 3600000", "pool-failure-limit 3") as proxy:
        r = proxy.client()
        fill(r, 100)
        with pool.down("three"):
            errors = []

            def all_are_written():
                failed = 0
                for k in names(100):
                    try:
                        r.set(k, "new")
                    except redis.RedisError as e:
                        errors.append(str(e))
                        failed += 1
                return failed == 0
            wait_until(all_are_written, "all keys can be written")
            if not errors:
                raise AssertionError("nobody noticed")
            for e in errors:
                if "three" not in e:
                    raise AssertionError(e)
            equal(proxy.state("three"), "out")


def test_without_checks_it_comes_back_after_its_time(pool):
    with pool.proxy("health-check-interval 0", "pool-failure-limit 1", "pool-retry-timeout 300") as proxy:
        r = proxy.client()
        fill(r, 100)

        def touch():
            for k in names(100):
                with contextlib.suppress(redis.RedisError):
                    r.set(k, 1)
        with pool.down("one"):
            wait_until(lambda: touch() or proxy.state("one") == "out", "server one is left out")
        wait_until(lambda: touch() or pool.direct("one").dbsize() > 20, "server one has keys again")
        equal(proxy.state("one") != "out", True)


def test_a_stopped_server(pool):
    with pool.proxy("request-timeout 300") as proxy:
        r = proxy.client()
        fill(r, 100)
        with pool.down("two", signal.SIGSTOP):
            proxy.wait_state("two", "out")
            for k in names(100):
                r.set(k, "new")
        proxy.wait_state("two", "in")
        # what it has is what it had: the price of being left out, which the documents name
        values = set(r.mget(names(100)))
        equal(values <= {b"new"} | {b"%d" % i for i in range(100)}, True)
        equal(b"new" in values and len(values) > 1, True)


def test_nobody_is_left_out_where_that_is_not_wanted(pool):
    with pool.proxy("pool-auto-eject no") as proxy:
        r = proxy.client()
        fill(r, 200)
        before = pool.where()
        with pool.down("one"):
            proxy.wait_state("one", "down")
            for k, v in before.items():
                if v == ["one"]:
                    refused("one", r.set, k, 1)
                else:
                    equal(r.set(k, 1), True)
            equal(proxy.client().config_set("pool-auto-eject", "yes"), True)
            proxy.wait_state("one", "out")
            for k in before:
                equal(r.set(k, 1), True)
        proxy.wait_state("one", "in")


def test_when_all_are_gone_keys_say_so(pool):
    with pool.proxy() as proxy:
        r = proxy.client()
        with pool.down("one"), pool.down("two"), pool.down("three"):
            for name in ("one", "two", "three"):
                proxy.wait_state(name, "out")
            for k in names(20):
                refused("CLUSTERDOWN", r.set, k, 1)
            for everywhere in (r.dbsize, r.keys, r.scan, r.flushall):
                refused("CLUSTERDOWN", everywhere)
        for name in ("one", "two", "three"):
            proxy.wait_state(name, "in")
        fill(r, 20)


def test_who_waits_at_a_server_that_goes_is_told(pool):
    with pool.proxy() as proxy:
        r = proxy.client()
        fill(r, 50)
        key = next(k for k, v in pool.where().items() if v == ["two"])
        told = []

        def wait():
            try:
                told.append(proxy.client().blpop(b"q{" + key + b"}", 0))
            except redis.RedisError as e:
                told.append(str(e))
        waiter = threading.Thread(target=wait)
        waiter.start()
        wait_until(lambda: pool.direct("two").info("clients")["blocked_clients"] == 1, "somebody waits at server two")
        with pool.down("two", signal.SIGSTOP):
            wait_until(lambda: told, "who waits is told")
        waiter.join(PATIENCE_S)
        equal("left out of the pool" in told[0], True)
        proxy.wait_state("two", "in")


def test_messages_go_on(pool):
    with pool.proxy() as proxy:
        r = proxy.client()
        fill(r, 50)
        key = next(k for k, v in pool.where().items() if v == ["two"]).decode()
        s = r.pubsub(ignore_subscribe_messages=True)
        s.subscribe("c{%s}" % key)
        equal(s.get_message(timeout=PATIENCE_S) is None, True)
        r.publish("c{%s}" % key, "before")
        equal(s.get_message(timeout=PATIENCE_S)["data"], b"before")
        with pool.down("two"):
            proxy.wait_state("two", "out")
            try:
                s.get_message(timeout=PATIENCE_S)
                raise AssertionError("a subscriber that may have missed messages is still connected")
            except redis.ConnectionError:
                s.subscribe("c{%s}" % key)
            heard = []

            def hears():
                with contextlib.suppress(redis.RedisError):
                    r.publish("c{%s}" % key, "after")
                m = s.get_message(timeout=0.05)
                if m:
                    heard.append(m["data"])
                return heard
            wait_until(hears, "the message comes by another server")
            equal(set(heard), {b"after"})
        proxy.wait_state("two", "in")


# ---- copies ----


def test_copies_survive_a_killed_server(pool):
    with pool.proxy("pool-copies 2") as proxy:
        clients = proxy.on_both_threads()
        r = clients[0]
        fill(r, 400)
        before = pool.where()
        equal({len(v) for v in before.values()}, {2})
        ended = threading.Event()
        wrong = []

        def read(c):
            while not ended.is_set():
                for i in range(400):
                    seen = c.get("key:%d" % i)
                    if seen != b"%d" % i:
                        wrong.append((i, seen))
        readers = [threading.Thread(target=read, args=(c,)) for c in clients[1:4]]
        for t in readers:
            t.start()
        try:
            with pool.down("two"):
                for c in clients[4:]:  # before it is noticed, while, and after
                    equal(c.mget(names(400)), [b"%d" % i for i in range(400)])
                proxy.wait_state("two", "out")
                for c in clients[4:]:
                    equal(c.mget(names(400)), [b"%d" % i for i in range(400)])
                ended.set()
                for t in readers:
                    t.join(PATIENCE_S)
                equal(wrong, [])
                equal(r.incr("n"), 1)
                equal(r.set("key:0", "x"), True)
        finally:
            ended.set()
        proxy.wait_state("two", "in")


def test_a_read_outlives_its_server(pool):
    """It was under way when the server was left out, and the ring had changed when the connection broke."""
    with pool.proxy("pool-copies 2") as proxy:
        r = proxy.client(single_connection_client=True)
        fill(r, 100)
        with pool.down("two", signal.SIGSTOP):
            r.connection.send_command("MGET", *names(100))
            proxy.wait_state("two", "out")
            with pool.down("two"):
                equal(r.connection.read_response(), [b"%d" % i for i in range(100)])


def test_writes_go_to_all_copies(pool):
    with pool.proxy("pool-copies 3") as proxy:
        r = proxy.client()
        equal(r.mset({k: 1 for k in names(100)}), True)
        equal({tuple(sorted(v)) for v in pool.where().values()}, {("one", "three", "two")})
        equal([r.incr(k) for k in names(100)], [2] * 100)
        for name in ("one", "two", "three"):
            equal(pool.direct(name).mget(names(100)), [b"2"] * 100)
        refused("WRONGTYPE", r.lpush, "key:1", 1)
        equal(r.delete(*names(100)), 100)
        equal(pool.where(), {})
        for command in (("SPOP", "s"), ("XADD", "x", "*", "f", 1), ("XADD", "x", "MAXLEN", "~", 5, "*", "f", 1),
                        ("MULTI",), ("WATCH", "a"), ("BLPOP", "l", 1), ("BLMOVE", "l", "l", "LEFT", "LEFT", 1)):
            refused("not possible in a pool with copies", r.execute_command, *command)
        equal(r.xadd("x", {"f": 1}, id="1-1"), b"1-1")
        equal(r.xadd("x", {"*": "*"}, id="1-2", maxlen=10), b"1-2")
        equal(r.sadd("s", 1, 2, 3), 3)
        equal(r.smembers("s"), {b"1", b"2", b"3"})
        # a copy that refuses alone: the others count, and the miss is told
        pool.direct("two").config_set("maxmemory", 1)
        try:
            equal(r.set("z", "v"), True)
            equal(r.get("z"), b"v")
            equal(r.info("stats")["proxy_copies_missed"] > 0, True)
        finally:
            pool.direct("two").config_set("maxmemory", 0)


# ---- other configurations ----


def moved_keys(pool, r, count, change):
    """Where keys lie before and after a change; the servers themselves are emptied between."""
    pool.flush()
    fill(r, count)
    before = {k: v[0] for k, v in pool.where().items()}
    pool.flush()
    change()
    fill(r, count)
    return before, {k: v[0] for k, v in pool.where().items()}


def check_reload(pool, proxy, weights, more=(), count=3000):
    numbers, moves = proxy.plan(weights, more)
    clients = proxy.on_both_threads()
    ids = [c.client_id() for c in clients]

    def change():
        proxy.write(weights, more)
        proxy.reload()
    before, after = moved_keys(pool, clients[0], count, change)
    pairs = {}
    for k in before:
        if before[k] != after[k]:
            pair = (pool.server(before[k]).port, pool.server(after[k]).port)
            pairs[pair] = pairs.get(pair, 0) + 1
    equal(set(pairs) <= set(moves), True)
    close(sum(pairs.values()) / count, numbers["moved"], 0.03)
    for pair, share in moves.items():
        close(pairs.get(pair, 0) / count, share, 0.03)
    equal([c.client_id() for c in clients], ids)
    return numbers, moves


def test_a_reload_moves_what_the_plan_said(pool):
    four = {"one": 1, "two": 1, "three": 1, "four": 1}
    three = {"one": 1, "two": 1, "three": 1}
    port = pool.server("four").port
    with pool.proxy() as proxy:
        numbers, moves = check_reload(pool, proxy, four)
        close(numbers["moved"], 0.25, 0.08)
        equal({to for _, to in moves}, {port})
        numbers, moves = check_reload(pool, proxy, three)
        equal({of for of, _ in moves}, {port})
        numbers, moves = check_reload(pool, proxy, {"one": 3, "two": 1, "three": 1})
        equal({to for _, to in moves}, {pool.server("one").port})
        numbers, moves = check_reload(pool, proxy, three, ("pool-distribution ketama", "pool-hash md5"))
        close(numbers["moved"], 2 / 3, 0.05)
        numbers, moves = check_reload(pool, proxy, three, ("pool-distribution ketama", "pool-hash md5"), 100)
        equal((numbers["moved"], moves), (0.0, {}))


def test_a_reload_under_load_loses_nobody(pool):
    with pool.proxy() as proxy:
        ended = threading.Event()
        wrong, done = [], [0]

        def work(c, number):
            try:
                n = 0
                while not ended.is_set():
                    n += 1
                    p = c.pipeline(transaction=False)
                    for i in range(20):
                        p.set("w%d:%d" % (number, i), n).get("w%d:%d" % (number, i))
                    if p.execute() != [True, b"%d" % n] * 20:
                        wrong.append("a reply of round %d" % n)
                    done[0] += 1
            except redis.RedisError as e:
                wrong.append(str(e))
        workers = [threading.Thread(target=work, args=(c, i)) for i, c in enumerate(proxy.on_both_threads()[:4])]
        for t in workers:
            t.start()
        try:
            for weights in ({"one": 1, "two": 1, "three": 1, "four": 1}, {"one": 1, "four": 2},
                            {"one": 1, "two": 1, "three": 1}):
                proxy.write(weights)
                proxy.reload()
                least = done[0] + 20
                wait_until(lambda: done[0] >= least or wrong, "work goes on")
        finally:
            ended.set()
            for t in workers:
                t.join(PATIENCE_S)
        equal(wrong, [])


def test_a_file_of_no_use_changes_nothing(pool):
    with pool.proxy() as proxy:
        r = proxy.client()
        fill(r, 100)
        epoch = r.info("shards")["proxy_map_epoch"]
        log = proxy.process.log_path

        def complaints():
            with open(log) as f:
                return f.read().count("was not loaded again")
        for text in ("pool one 127.0.0.1:1 2000\n", "pool one 127.0.0.1:1 0\n", "pool a 127.0.0.1:1\npool a 127.0.0.1:2\n",
                     "pool a 127.0.0.1:1 1000\npool-points 10000\n", "shard one 127.0.0.1:1 0-16383\n",
                     "pool a 127.0.0.1:1\nshard one 127.0.0.1:2 0-5\n", "pool a 127.0.0.1:1\npool-hash-tag {\n",
                     "pool a 127.0.0.1:1\npool-copies 4\n", "pool a 127.0.0.1:1\npool-hash sha1\n"):
            before = complaints()
            with open(proxy.path, "w") as f:
                f.write("\n".join(proxy.lines) + "\n" + text)
            proxy.process.process.send_signal(signal.SIGHUP)
            wait_until(lambda: complaints() > before, "%r is refused" % text)
        equal(r.info("shards")["proxy_map_epoch"], epoch)
        equal(r.mget(names(100)), [b"%d" % i for i in range(100)])


def test_options_change_while_it_runs(pool):
    with pool.proxy() as proxy:
        clients = proxy.on_both_threads()
        equal(clients[0].config_get("pool-*")["pool-distribution"], "ring")
        fill(clients[0], 100)
        clients[0].config_set("pool-copies", 2)
        clients[0].config_set("pool-hash", "jenkins")
        for c in clients:
            wait_until(lambda: c.info("pool")["pool_copies"] == 2, "there are copies")
        wait_until(lambda: clients[0].info("pool")["pool_servers_untrusted"] == 0, "the servers are rebuilt")
        wait_until(lambda: clients[0].info("pool")["pool_hints"] == 0, "the keys are copied")
        pool.flush()
        fill(clients[-1], 100)
        equal({len(v) for v in pool.where().values()}, {2})
        equal(clients[0].info("pool")["pool_hash"], "jenkins")
