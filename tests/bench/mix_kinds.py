"""The loads of tests/bench/mixes and tests/bench/forms. README.md names their public sources, and says what is our own choice."""

import random
from typing import Any, NamedTuple

import benchlib as b


class Data(NamedTuple):
    """What the servers hold before a mix runs."""
    keys: int
    fills: tuple[str, ...]  # each is sent once for each key


class Mix(NamedTuple):
    """A load. None of its replies is a null."""
    title: str
    data: Data
    weights: dict[str, int]  # by command; at most 100 in all
    replies: str  # their first bytes
    connections: int
    requests: int = 20000  # of a round
    pipeline: int = 1
    zipf: float = 0  # the exponent; 0 if all keys are equally likely
    reply_bytes: int = 1000
    pairs: bool = False  # half of the connections block in the first command, and the others send the second

    def commands(self) -> list[str]:
        lines = [command for command, weight in self.weights.items() for _ in range(weight)]
        return lines if self.pairs else random.Random(1).sample(lines, len(lines))


CACHED_VALUE = "v__noise:272__"
CACHED = Data(300_000, (f"SET content:__seq__ {CACHED_VALUE} EX 86400",))

CHURN_KEY = "timeline:rendered:fragment:user:%s"
CHURN_SET = f"SET {CHURN_KEY} value:__noise:1024__ EX 300"

SESSIONS = Data(100_000, (
    "HSET session:__seq__ user u__again__ team t__again__ role member created 1700000000 seen 1700000000 address 192.0.2.1 "
    "device laptop login password state active profile __noise:360__",
    "SADD user:__seq__:sessions s__again__",
    "ZADD team:__seq__:sessions" + "".join(f" {i} s{i}" for i in range(10))))
LIMITER = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 60) end return n <= 10 and 1 or 0"

COUNTER_KEY = "{tenant:%s}:requests:by-endpoint:by-region:rolling-window:two-hours:sum"

MIXES = {
    "cache": Mix("Read cache", CACHED, {
        "GET content:__zipf__": 93,
        f"SET new:__between:0:{10**16 - 1}__ {CACHED_VALUE} NX EX 86400": 4,
        f"SET content:__zipf__ {CACHED_VALUE} XX EX 86400": 2}, "$+", 400, zipf=1.21),
    "churn": Mix("Churn", Data(100_000, (CHURN_SET % "__seq__",)), {
        CHURN_SET % "__zipf__": 4,
        "GET " + CHURN_KEY % "__zipf__": 1}, "$+", 400, requests=60000, pipeline=10, zipf=0.3, reply_bytes=250),
    "sessions": Mix("Sessions", SESSIONS, {
        "HGETALL session:__rand__": 50,
        "SMEMBERS user:__rand__:sessions": 18,
        f'EVAL "{LIMITER}" 1 limit:__rand__:/api/orders': 12,
        "ZRANGE team:__rand__:sessions 0 -1 WITHSCORES": 10,
        "HSET session:__rand__ role admin seen __between:1700000000:1799999999__ address 192.0.2.__between:100:250__": 5,
        "SADD user:__rand__:sessions s__rand__": 3,
        "ZADD team:__rand__:sessions 1 s__rand__": 2}, "*:", 200, requests=15000),
    "counters": Mix("Counters", Data(1_000_000, (f"SET {COUNTER_KEY % '__seq__'} 0 EX 7200",)), {
        f"EXPIRE {COUNTER_KEY % '__rand__'} 7200": 69,
        f"INCRBY {COUNTER_KEY % '__rand__'} 1": 31}, ":", 200),
    "queue": Mix("Job queue", Data(0, ()), {
        "BRPOP" + "".join(f" queue:{i}" for i in range(8)) + " 20": 1,
        "LPUSH queue:__between:0:7__ job:__noise:296__": 1}, "*:", 100, requests=15000, pairs=True)}

# Single commands on the data of the read cache.
COMMANDS = {
    "mget": Mix("MGET of 24 keys", CACHED, {"MGET" + " content:__zipf__" * 24: 1}, "*", 400, requests=6000, zipf=1.21, reply_bytes=7000),
    "get": Mix("GET", CACHED, {"GET content:__rand__": 1}, "$", 200),
    "set": Mix("SET", CACHED, {f"SET content:__rand__ {CACHED_VALUE} EX 86400": 1}, "+", 200)}


def fill(address: Any, data: Data, keys: int) -> None:
    """`address` has a title, hosts and a port, here and below."""
    for command in data.fills:
        b.load(address, command, host=address.hosts, connections=8, pipeline=128, requests=keys, keyspace=keys)


def send(address: Any, mix: Mix, **options: Any) -> dict[str, Any]:
    report: dict[str, Any] = b.load(address, mix.commands(), name=mix.title, host=address.hosts, connections=mix.connections, stagger=1,
                                    pipeline=mix.pipeline, zipf=mix.zipf, pairs=int(mix.pairs), reply_bytes=mix.reply_bytes, **options)
    if report["nulls"] or not set(report["types"]) <= set(mix.replies):
        raise b.BenchError(f"{address.title} answers {mix.title} with {report['types']} and {report['nulls']} nulls")
    return report
