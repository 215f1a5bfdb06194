"""Plain clients before a proxy and three servers: redis-cli, redis-benchmark, redis-py, and the applications of this folder.

`--server redis-server` puts Debian's Redis behind the proxy, each on its own and not in cluster mode."""
import pathlib
import re
import subprocess
import threading

import pytest
import redis

from lib import javascript
from proxy.checks import equal
from proxy.world import NAMES, SLOTS

HERE = pathlib.Path(__file__).parent
CLIENT_TIMEOUT_S = 90
# A busy machine lets a server wait for seconds; whether it is down is not the question here.
PATIENT = ("--health-check-failures", "60", "--request-timeout", "60000")
APPLICATIONS = sorted(str(path.relative_to(HERE)) for folder in ("session_store", "leaderboard", "scripts", "client_cache")
                      for path in HERE.glob(folder + "/*.js"))


@pytest.fixture(name="port")
def proxy_port(sandbox):
    shards = [word for name, slots in zip(NAMES, SLOTS) for word in ("--shard", name, sandbox.server().address, slots)]
    return sandbox.proxy("--threads", 2, *PATIENT, *shards).port


# ---- redis-py ----


def test_redis_py(port):
    r = redis.Redis(port=port, socket_timeout=CLIENT_TIMEOUT_S, decode_responses=True)
    r.flushall()
    names = ["py:%d" % i for i in range(1000)]
    assert r.mset({name: name for name in names})
    equal(r.mget(names), names)
    equal(r.dbsize(), 1000)
    equal(r.info("keyspace")["db0"]["keys"], 1000)
    equal(sorted(r.scan_iter(count=100)), sorted(names))
    equal(sorted(r.keys("py:*")), sorted(names))
    pipe = r.pipeline(transaction=False)
    for name in names:
        pipe.append(name, "!")
    equal(pipe.execute(), [len(name) + 1 for name in names])
    equal(r.delete(*names[:100]), 100)
    equal(r.exists(*names), 900)
    with r.pipeline() as pipe:  # MULTI, EXEC
        pipe.hset("user:{1}", mapping={"name": "Ünï", "age": "7"}).hgetall("user:{1}").zadd("z{1}", {"a": 1.5})
        equal(pipe.execute(), [2, {"name": "Ünï", "age": "7"}, 1])
    equal(r.zrange("z{1}", 0, -1, withscores=True)[0][1], 1.5)


def test_redis_py_watch(port):
    """Many threads count up one number by WATCH; none is lost."""
    def count():
        r = redis.Redis(port=port, socket_timeout=CLIENT_TIMEOUT_S)
        for _ in range(20):
            r.transaction(lambda pipe: (pipe.get("py:sum"), pipe.multi(), pipe.incr("py:sum")), "py:sum")

    redis.Redis(port=port).delete("py:sum")
    threads = [threading.Thread(target=count) for _ in range(5)]
    for t in threads:
        t.start()
    for t in threads:
        t.join(CLIENT_TIMEOUT_S)
    equal(redis.Redis(port=port).get("py:sum"), b"100")


def test_redis_py_messages(port):
    r = redis.Redis(port=port, socket_timeout=CLIENT_TIMEOUT_S)
    p = r.pubsub()
    p.subscribe("py:news", "py:weather")
    p.psubscribe("py:w*")
    equal([p.get_message(timeout=CLIENT_TIMEOUT_S)["type"] for _ in range(3)], ["subscribe", "subscribe", "psubscribe"])
    r.publish("py:news", "one")
    equal(p.get_message(timeout=CLIENT_TIMEOUT_S)["data"], b"one")
    r.publish("py:weather", "rain")
    equal(sorted(p.get_message(timeout=CLIENT_TIMEOUT_S)["type"] for _ in range(2)), ["message", "pmessage"])
    p.close()


def test_redis_py_waits(port):
    r = redis.Redis(port=port, socket_timeout=CLIENT_TIMEOUT_S)
    r.delete("py:queue", "py:stream")
    got = []
    waiting = threading.Thread(target=lambda: got.append(redis.Redis(port=port).blpop(["py:queue"], CLIENT_TIMEOUT_S)))
    waiting.start()
    r.rpush("py:queue", "job")
    waiting.join(CLIENT_TIMEOUT_S)
    equal(got, [(b"py:queue", b"job")])
    r.xgroup_create("py:stream", "workers", mkstream=True)
    added = r.xadd("py:stream", {"job": "1"})
    equal(r.xreadgroup("workers", "w", {"py:stream": ">"}, block=1000)[0][1], [(added, {b"job": b"1"})])
    equal(r.xack("py:stream", "workers", added), 1)


# ---- redis-cli and redis-benchmark ----


def tool(*words, text=None):
    done = subprocess.run(words, input=text, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=CLIENT_TIMEOUT_S)
    return done.returncode, done.stdout.decode(errors="replace")


def test_redis_cli(port):
    cli = ["redis-cli", "-p", str(port)]
    for n in range(20):
        equal(tool(*cli, "set", "cli:%d" % n, str(n)), (0, "OK\n"))
    equal(tool(*cli, "mget", *("cli:%d" % n for n in range(20))), (0, "".join("%d\n" % n for n in range(20))))
    equal(tool(*cli, "-3", "--no-raw", "hset", "cli:h", "f", "v"), (0, "(integer) 1\n"))
    equal(tool(*cli, "-3", "--no-raw", "hgetall", "cli:h"), (0, '1# "f" => "v"\n'))
    found = tool(*cli, "--scan", "--pattern", "cli:[0-9]*")
    equal((found[0], len(set(found[1].split()))), (0, 20))
    assert "moved" not in tool(*cli, "info")[1].lower()


def test_redis_cli_pipe(port):
    commands = b"".join(b"*3\r\n$3\r\nSET\r\n$%d\r\npipe:%d\r\n$1\r\nx\r\n" % (len("pipe:%d" % n), n) for n in range(5000))
    status, text = tool("redis-cli", "-p", str(port), "--pipe", text=commands)
    equal(status, 0)
    assert "errors: 0, replies: 5000" in text, text


def test_redis_cli_bigkeys(port):
    redis.Redis(port=port).mset({"big:%d" % n: "x" * n for n in range(100)})
    status, text = tool("redis-cli", "-p", str(port), "--bigkeys")
    equal(status, 0)
    assert re.search(r"Sampled 100 keys in the keyspace!", text), text


def test_redis_benchmark(port):
    status, text = tool("redis-benchmark", "-p", str(port), "-n", "5000", "-r", "1000", "-P", "16", "-c", "20", "--csv", "-t",
                        "ping,set,get,incr,lpush,rpop,sadd,hset,spop,zadd,zpopmin,lrange_100,mset")
    equal(status, 0)
    assert "rror" not in text and "CROSSSLOT" not in text, text
    equal(len(re.findall(r'^"[^"]+","[0-9.]+"', text, re.M)), 15)


# ---- libraries from npm ----


@pytest.mark.parametrize("name", APPLICATIONS)
def test_an_application_works(sandbox, npm_packages, port, name):
    javascript.run_checks(sandbox, HERE / name, {"TORC_PORT": str(port)})
