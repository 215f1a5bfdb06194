"""Random scripts for three shards, the values that they use, and what they leave behind."""
import random
from collections.abc import Sequence

import redis

from .deployment import Deployment
from .nodes import Node
from .resp import Connection
from .sandbox import Sandbox
from .scaling import CLUSTER_MODE
from .transactions import count, key_on

GROUPS = ("a", "b", "c")
FUTURE_MS = 4102444800000
# ARGV[1] is a list of commands. Errors become texts, because their line would differ.
RUN_ALL = """local replies = {}
for i, words in ipairs(cjson.decode(ARGV[1])) do
  local reply = redis.pcall(unpack(words))
  replies[i] = type(reply) == 'table' and reply.err and 'error' or reply
end
return replies"""

# The first word of each line names the type of its keys K and L. N is a number, M a member and I a stream's id.
COMMANDS = """
list LPUSH K M M; RPUSH K M; LPUSHX K M; RPUSHX K M M; LPOP K; RPOP K N; LPOP K N; LSET K N M; LREM K N M; LREM K 0 M; LTRIM K N N
list LTRIM K 2 -3; LINSERT K BEFORE M M; LINSERT K AFTER M M; RPOPLPUSH K L; LMOVE K L LEFT RIGHT; LMOVE K L RIGHT RIGHT; LMPOP 2 K L LEFT
list BLPOP K L 0; BLMOVE K L LEFT LEFT 0; SORT K ALPHA STORE L; LMOVEM K L LEFT LEFT COUNT N OBO; LMOVEM K L RIGHT LEFT EXACTLY N BULK
zset ZADD K N M N M; ZADD K GT CH N M; ZADD K XX INCR N M; ZADD K inf M; ZINCRBY K 0.1 M; ZREM K M M; ZPOPMIN K; ZPOPMAX K N; ZMPOP 1 K MIN
zset ZREMRANGEBYRANK K N N; ZREMRANGEBYSCORE K (3 N; ZREMRANGEBYSCORE K -inf (5; ZUNIONSTORE K 2 K L; ZRANGESTORE K L 0 N; GEOADD K N N M
hash HSET K M N M M; HSETNX K M N; HINCRBY K M N; HINCRBYFLOAT K M 0.5; HDEL K M M; HGETDEL K FIELDS 1 M; HPEXPIREAT K FUTURE FIELDS 1 M
hash HPEXPIREAT K 1 FIELDS 1 M; HSET K M; HIMPORT PREPARE u M M; HIMPORT SET K u N M
set SADD K M M; SREM K M M; SMOVE K L M; SUNIONSTORE K K L; SDIFFSTORE K L K
string SET K M; SET K N PXAT FUTURE; SET K M PXAT 1; MSETEX 1 K M PXAT 1
string INCR K; APPEND K M; SETRANGE K N M; SETBIT K N 1; GETDEL K; GETEX K PERSIST; MSET K M L M
string PFADD K M; BITOP NOT K L; BITFIELD K INCRBY u8 N 1; GETEX K PXAT 1
stream XADD K 900-* f M; XADD K MAXLEN 150 900-* f M; XADD K MAXLEN ~ 100 900-* f M; XADD K NOMKSTREAM MINID I 900-* f M; XTRIM K MINID ~ I
stream XTRIM K MAXLEN N; XDEL K I I; XDEL K 200-1; XACK K g I; XGROUP SETID K g I; XGROUP CREATE K M I; XSETID K 900-500
any DEL K L; UNLINK K; PEXPIREAT K FUTURE; PEXPIREAT K 1; PERSIST K; RENAME K L; COPY K L REPLACE; MOVE K 1; LPUSH K M; PUBLISH news M
"""
# These would give other results on a second server.
UNREPEATABLE = """
set SPOP K; SPOP K N
stream XADD K * f M; XREADGROUP GROUP g M COUNT N STREAMS K >; XCLAIM K g M 0 I; XAUTOCLAIM K g M 0 I COUNT 3
"""
TYPES = ("list", "zset", "hash", "set", "string", "stream")


def start(sandbox: Sandbox, members: int = 1, options: Sequence[str] = ()) -> tuple[Deployment, list[str]]:
    deployment = Deployment(sandbox, dict.fromkeys(GROUPS, members), use_ctl=True, tolerant=True,
                            server_options=[*CLUSTER_MODE, "--enable-debug-command", "local", *options]).start(replicate=False)
    deployment.proxy.client().flushall()
    return deployment, ["{%s}" % key_on(deployment, group) for group in GROUPS]


def total(deployment: Deployment, field: str) -> int:
    return sum(count(deployment.primary(group), field) for group in GROUPS)


def fill(client: redis.Redis, tag: str) -> None:
    """For each type a large value with a deadline, a large one without, a small one, and an absent one."""
    pipeline = client.pipeline(transaction=False)
    pipeline.delete(*("%s%s%d" % (tag, kind, i) for kind in TYPES for i in range(4)))
    for i, size in enumerate((200, 200, 2)):
        members = ["member-%d" % n for n in range(size)]
        pipeline.rpush("%slist%d" % (tag, i), *("member-%d" % (n % 30) for n in range(size)))
        pipeline.zadd("%szset%d" % (tag, i), {member: n // 2 for n, member in enumerate(members)})
        pipeline.hset("%shash%d" % (tag, i), mapping=dict.fromkeys(members, 1))
        pipeline.sadd("%sset%d" % (tag, i), *members)
        pipeline.set("%sstring%d" % (tag, i), "1" * size * size)
        pipeline.eval("for n = 1, ARGV[1] do redis.call('xadd', KEYS[1], n .. '-1', 'f', n) end", 1, "%sstream%d" % (tag, i), size)
        pipeline.xgroup_create("%sstream%d" % (tag, i), "g", 0)
    for kind in TYPES:
        pipeline.pexpireat(tag + kind + "0", FUTURE_MS + 1)
    pipeline.execute()


def random_commands(rng: random.Random, tag: str, table: str) -> list[list[str]]:
    lines = [line.split(" ", 1) for line in table.splitlines() if line]
    choices = [(kind, command) for kind, commands in lines for command in commands.split("; ")]

    def word(kind: str, text: str) -> str:
        if text in "KL":
            return "%s%s%d" % (tag, rng.choice(TYPES) if kind == "any" else kind, rng.choice((0, 0, 1, 1, 2, 3)))
        return {"N": str(rng.randint(-4, 12)), "M": "member-%d" % rng.choice((rng.randrange(35), rng.randrange(300))),
                "I": "%d-1" % rng.randrange(60), "FUTURE": str(FUTURE_MS)}.get(text, text)

    return [[word(kind, text) for text in command.split()] for kind, command in rng.choices(choices, k=rng.randint(1, 25))]


def state(node: Node, tag: str) -> list:
    pipeline = node.client().pipeline(transaction=False)
    pipeline.set_response_callback("XINFO STREAM", lambda reply, **_: reply)
    for key in ("%s%s%d" % (tag, kind, i) for kind in TYPES for i in range(4)):
        pipeline.execute_command("DEBUG DIGEST-VALUE", key).execute_command("PEXPIRETIME", key)
    return pipeline.execute()


def heard(listener: Connection, publisher: redis.Redis) -> tuple[list, list]:
    """The events and messages up to now. A server expires due keys in any order, and only a proxy puts the messages of a transaction
    among its events, so these two kinds are sorted."""
    publisher.publish("news", "end")
    messages = list(iter(lambda: listener.read()[2:], [b"news", b"end"]))
    unordered = [m for m in messages if m[1] == b"expired" or m[0] == b"news"]
    return [m for m in messages if m not in unordered], sorted(unordered)
