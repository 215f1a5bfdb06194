"""Values travel between Torc and Redis or Valkey: DUMP on one, RESTORE on the other, and back; then by MIGRATE, and
all of them as a snapshot's file.

Both servers hold the same values of every type and size; what one dumps the other must take, with the digest
(DEBUG DIGEST-VALUE) that the value had."""
import shutil

import pytest
from interop.exchange.values import fill, words


def streams(rng):
    """(key, commands): entries of like and unlike fields, some deleted, groups with what is pending."""
    made = []
    for size in (1, 5, 100, 101, 1500):
        key = b"stream:%d" % size
        commands = [("XADD", key, "%d-%d" % (i // 3 + 1, i % 3 + 1), *rng.choice(((b"a", b"1", b"b", words(rng, 1)[0]),
                                                                                  (b"other", b"%d" % i))))
                    for i in range(size)]
        commands += [("XDEL", key, "%d-1" % (i + 1)) for i in range(0, size // 3, 7)]
        for group in (b"one", b"two"):
            commands += [("XGROUP", "CREATE", key, group, "0")]
            commands += [("XREADGROUP", "GROUP", group, consumer, "COUNT", size // 4 + 1, "STREAMS", key, ">")
                         for consumer in (b"alice", b"bob")]
            commands += [("XACK", key, group, "1-2", "2-2")]
        made.append((key, commands))
    return made


def describe_stream(server, key):
    """What DEBUG DIGEST leaves out: groups and what is pending."""
    groups = server.run("XINFO", "GROUPS", key)
    pending = [server.run("XPENDING", key, group[1], "-", "+", 10000) for group in groups]
    return groups, [[(identity, consumer, times) for identity, consumer, _, times in group] for group in pending]


def digest(server, key):
    return server.run("DEBUG", "DIGEST-VALUE", key)[0]


def exchange_values(servers, commands):
    for key, (name, _, *rest) in commands:
        for server in servers:
            server.run(name, key, *rest)
        assert digest(servers[0], key) == digest(servers[1], key), key
        for compress in ("yes", "no"):
            for giver, taker in ((0, 1), (1, 0), (0, 0)):
                servers[giver].run("CONFIG", "SET", "rdbcompression", compress)
                servers[taker].run("RESTORE", b"copy", 0, servers[giver].run("DUMP", key), "REPLACE")
                assert digest(servers[taker], b"copy") == digest(servers[0], key), (key, giver, taker)
    for server in servers:
        server.run("DEL", b"copy")


def exchange_streams(servers, rng):
    for key, commands in streams(rng):
        for command in commands:
            servers[0].run(*command)
        told = describe_stream(servers[0], key)
        for giver, taker in ((0, 1), (1, 0)):
            payload = servers[giver].run("DUMP", key)
            servers[taker].run("RESTORE", key, 0, payload, "REPLACE")
            assert digest(servers[giver], key) == digest(servers[taker], key), (key, giver)
            assert describe_stream(servers[taker], key) == told, (key, giver)


def exchange_by_migrate(servers, ports):
    for giver, taker in ((0, 1), (1, 0)):
        servers[taker].run("FLUSHALL")
        keys = sorted(servers[giver].run("KEYS", "*"))
        before = servers[giver].run("DEBUG", "DIGEST")
        for how in ("COPY", "REPLACE"):
            assert servers[giver].run("MIGRATE", "127.0.0.1", ports[taker], b"", 0, 20000, how, "KEYS", *keys) == b"OK"
            assert servers[taker].run("DEBUG", "DIGEST") == before
        assert servers[giver].run("DBSIZE") == 0


LIBRARY = b"""#!lua name=%s
redis.register_function{function_name='%s_read', callback=function(keys) return redis.call('exists', keys[1]) end, flags={'no-writes'}}
redis.register_function('%s_write', function(keys, args) return redis.call('set', keys[1], args[1]) end)"""


def libraries(server):
    """What FUNCTION LIST says, whose order is anybody's."""
    return sorted((library[1], library[3], library[7], sorted((function[1], function[3], sorted(function[5]))
                                                             for function in library[5]))
                  for library in server.run("FUNCTION", "LIST", "WITHCODE"))


def exchange_functions(servers):
    for giver, taker in ((0, 1), (1, 0)):
        servers[giver].run("FUNCTION", "FLUSH")
        for name in (b"one", b"two"):
            servers[giver].run("FUNCTION", "LOAD", LIBRARY.replace(b"%s", name))
        servers[taker].run("FUNCTION", "RESTORE", servers[giver].run("FUNCTION", "DUMP"), "FLUSH")
        assert libraries(servers[giver]) == libraries(servers[taker]) and len(libraries(servers[taker])) == 2
        assert servers[taker].run("FCALL", "two_read", 1, "nosuch") == 0


def exchange_files(servers, folders):
    """The data is on server 0 at first."""
    for giver, taker in ((0, 1), (1, 0)):
        for server in servers:
            server.run("SELECT", 0)
        servers[giver].run("SET", b"mortal", b"x", "PX", 100000000)
        servers[giver].run("SELECT", 7)
        servers[giver].run("SET", b"elsewhere", b"yes")
        told = libraries(servers[giver])
        servers[taker].run("FUNCTION", "FLUSH")
        servers[giver].run("SAVE")
        shutil.copy(folders[giver] / "dump.rdb", folders[taker] / "dump.rdb")
        servers[taker].run("DEBUG", "RELOAD", "NOSAVE")
        assert servers[giver].run("DEBUG", "DIGEST") == servers[taker].run("DEBUG", "DIGEST")
        assert told and libraries(servers[taker]) == told


@pytest.mark.no_save_points
def test_values_travel_both_ways(sandbox, rng, reference):
    program, short_scores = reference
    nodes = [sandbox.server(), sandbox.server(program=program)]
    servers = [node.connect() for node in nodes]
    exchange_values(servers, fill(rng, short_scores))
    exchange_streams(servers, rng)
    exchange_by_migrate(servers, [node.port for node in nodes])
    exchange_functions(servers)
    exchange_files(servers, [node.folder for node in nodes])
