"""The core commands of Redis 8.10 across shards. No peer has them, so one Torc server is the reference."""
import pytest

from lib import wait_until
from lib.random_scripts import GROUPS, start, total
from lib.resp import read_or_error
from lib.transactions import block, wait_until_settled

pytestmark = pytest.mark.fixed_slots

SCRIPTS = {
    # Values that are too large to be copied to a coordinator.
    "STREAM": "for i = 1, 400 do redis.call('xadd', KEYS[1], i, 'f', ('v'):rep(200)) end return redis.call('xgroup', 'create', KEYS[1], 'g', 397)",
    "FILL": "for i = 1, 400 do redis.call(ARGV[1], KEYS[1], i, ('v'):rep(200)) end",
    "IMPORT": "redis.call('himport', 'prepare', 's', 'f') for _, key in ipairs(KEYS) do redis.call('himport', 'set', key, 's', 1) end",
}
# X, Y and Z are keys of three shards. Each line has keys of its own.
CASES = [
    "EVAL FILL 1 X rpush; LMOVEM X Y LEFT LEFT COUNT 3 OBO; BLMOVEM X Z RIGHT RIGHT 0 EXACTLY 130 BULK; LMOVEM Y X LEFT LEFT EXACTLY 4 OBO; "
    "MULTI; LMOVEM Y Y LEFT LEFT COUNT 9 OBO; LMOVEM Y Z RIGHT LEFT COUNT 9 BULK; EXEC; LLEN X; EXISTS Y; LRANGE Z 0 -1; "
    "BLMOVEM Z Y LEFT LEFT 0.001 EXACTLY 999 OBO; BLMOVEM Y Z LEFT LEFT 0 EXACTLY 0 OBO",
    "SADD X 1 2 3; SADD Y 3 4; SUNIONCARD 3 X Y Z; SUNIONCARD 2 X Y APPROX; SDIFFCARD 2 X Y",
    "EVAL FILL 1 X hset; BLESS SET X NO-EVICT; EVAL IMPORT 3 X Y Z; HGETALL X; BLESS GET X; HIMPORT SET X s 1",
    "HIMPORT PREPARE u b a; HIMPORT SET X u 1 2; MULTI; HIMPORT SET Y u 3 4; HIMPORT PREPARE u c; HIMPORT PREPARE u d d; HIMPORT SET Z u 5; "
    "RENAME Z X; EXEC; HGETALL X; HGETALL Y; MULTI; HIMPORT DISCARDALL; DISCARD; HIMPORT SET Y u 6; "
    "WATCH X; DEL X; MULTI; HIMPORT DISCARD u; EXEC; MULTI; HIMPORT DISCARD u; HIMPORT SET Y u 7; EXEC; "
    "MULTI; HIMPORT PREPARE u e; EXEC; HIMPORT SET Z u 8; RESET; HIMPORT SET Z u 9; HGETALL Z",
    "EVAL STREAM 1 X; EVAL STREAM 1 Y; XADD Z 1 f v; XREAD COUNT 2 MAXCOUNT 4 STREAMS Z X Y 0 0 0; XREAD MAXSIZE 900 STREAMS X Z Y 398 9 0; "
    "XREAD MAXCOUNT 1 STREAMS X Y 0 bad; XREADGROUP GROUP g c MAXCOUNT 1 STREAMS X Z > >; XREADGROUP GROUP g c MAXCOUNT 4 STREAMS X Y > >; "
    "XREADGROUP GROUP g c MAXSIZE 1 BLOCK 0 STREAMS X Y > >; XREADGROUP GROUP g c MAXCOUNT 3 STREAMS Y X 0 0; XPENDING X g; XPENDING Y g; "
    "MULTI; XADD X 500 f v; XGROUP CREATE Z g 0 ENTRIESREAD 7; XREADGROUP GROUP g c MAXCOUNT 2 STREAMS X Z Y > > >; EXEC; XINFO GROUPS Z",
]


def exchange(connection, commands):
    """One pipeline. Errors become texts, also within EXEC."""
    for command in commands:
        connection.send(*command)
    return [[read_or_error(connection) for _ in range(int(connection.file.readline()[1:]))] if command == ["EXEC"] else read_or_error(connection)
            for command in commands]


def test_they_act_as_on_one_server(sandbox):
    deployment, tags = start(sandbox, 2, ["--transaction-max-bytes", "48kb"])
    clients = [deployment.proxy.connect(), sandbox.server().connect()]
    clients[0].run("CONFIG", "SET", *clients[0].run("CONFIG", "GET", "shard"))  # as Redis's suite does; it must keep the map
    for turn in range(len(tags)):
        for number, case in enumerate(CASES):
            names = SCRIPTS | {name: "%s%d:%d" % (tags[(turn + i) % len(tags)], turn, number) for i, name in enumerate("XYZ")}
            commands = [[names.get(word, word) for word in command.split()] for command in case.split("; ")]
            for command, got, expected in zip(commands, *(exchange(client, commands) for client in clients)):
                assert got == expected, command
    assert total(deployment, "transaction_call_rounds") > 0

    # A client that needs three elements lets one pass that needs fewer.
    run = deployment.proxy.connect().run
    source, target = tags[:2]
    run("RPUSH", source, 1)
    three, two = (block(deployment.proxy, "BLMOVEM", source, target, "LEFT", "RIGHT", 0, "EXACTLY", n, "BULK") for n in (3, 2))
    run("RPUSH", source, 2)
    assert two.read() == [b"1", b"2"]
    for element in 3, 4, 5:
        run("RPUSH", source, element)
    assert three.read() == [b"3", b"4", b"5"]

    wait_until_settled(deployment)
    wait_until(lambda: all(deployment.replicas(g)[0].run("DEBUG DIGEST") == deployment.primary(g).run("DEBUG DIGEST") for g in GROUPS),
               "the replicas have the same data")
