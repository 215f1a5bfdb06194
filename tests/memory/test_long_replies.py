"""On a full cache, a long reply waits for the working memory or is refused. It never evicts."""
import concurrent.futures
import socket

import pytest

from lib import wait_until
from lib.resp import ReplyError, encode, replies

MB = 1 << 20
ITEM = b"v" * 1000


@pytest.fixture(name="server")
def full_cache(sandbox):
    server = sandbox.server("--maxmemory-policy", "allkeys-lru", "--working-memory", "16mb", "--string-compression", "no")
    replies(server.connect(), [("RPUSH", "list", *[ITEM] * 1000)] * 24 + [("SET", "item", ITEM), ("SET", "lent", ITEM * 300)])
    server.run("DEBUG", "POPULATE", 6000, "k" * 1000)
    server.run("CONFIG", "SET", "maxmemory", server.info("memory")["used_memory"] + 2 * MB)
    yield server
    assert server.info("stats")["evicted_keys"] == 0
    assert server.info("memory")["working_memory_peak_bytes"] < 28 * MB
    wait_until(lambda: server.info("memory")["working_memory_bytes"] == 0, "all working memory is free")


@pytest.mark.parametrize("commands", [
    [("LRANGE", "list", 0, 5999)],
    [("MGET", *["item"] * 3000, "lent", *["item"] * 2999)],
    [("KEYS", "k*")],
    [("MULTI",), ("LRANGE", "list", 0, 5999), ("EXEC",)],
], ids=lambda commands: commands[0][0])
def test_readers_take_turns(server, commands, length=6000):
    readers = [server.connect() for _ in range(8)]
    with server.paused():
        for reader in readers:
            reader.socket.sendall(b"".join(map(encode, commands)))
    with concurrent.futures.ThreadPoolExecutor(len(readers)) as pool:
        for answer in pool.map(lambda reader: [reader.read() for _ in commands][-1], readers):
            assert len(answer[0] if len(commands) > 1 else answer) == length


@pytest.mark.parametrize("before", [("PING",), ("GET", "lent"), ("LRANGE", "list", 0, 99)])
def test_a_refusal_leaves_the_replies_around_it_whole(server, before):
    client = server.connect()
    expected = client.run(*before)
    client.socket.sendall(b"".join(map(encode, [before, ("LRANGE", "list", 0, -1), before])))
    assert client.read() == expected
    with pytest.raises(ReplyError, match="^OOM .*working-memory"):
        client.read()
    assert client.read() == expected
    assert server.info("memory")["working_memory_refusals"] == 1


def test_a_client_may_send_a_whole_pipeline_before_it_reads(server):
    client, count = server.connect(), 40000
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 16384)
    client.socket.sendall(encode(("MGET", "item", "absent" * 100)) * count)
    assert all(client.read() == [ITEM, None] for _ in range(count))


def test_transactions_of_fast_reads_take_turns(server):
    server.run("SET", "item", ITEM * 10)
    test_readers_take_turns(server, [("MULTI",), ("MGET", *["item"] * 600), ("EXEC",)], 600)


def test_a_transaction_is_not_charged_for_earlier_replies(server):
    answers = replies(server.connect(), [("LRANGE", "list", 0, 3499), ("MULTI",), ("LRANGE", "list", 0, 15999), ("EXEC",)])
    assert len(answers[-1][0]) == 16000


def test_pipelined_transactions_and_dumps_wait_for_their_client(server):
    transaction = [("MULTI",), ("MGET", *["item"] * 1000), ("EXEC",)]
    assert replies(server.connect(), transaction * 40)[2::3] == [[[ITEM] * 1000]] * 40
    server.run("CONFIG", "SET", "rdbcompression", "no")
    assert len(set(replies(server.connect(), [("DUMP", "lent")] * 200))) == 1


def test_a_slow_reader_delays_neither_transactions_nor_a_connection_that_cannot_halt(server):
    idler = server.connect()
    idler.run("CLIENT", "NO-EVICT", "ON")
    idler.send("LRANGE", "list", 0, 15999)
    wait_until(lambda: server.info("memory")["working_memory_bytes"] > 4 * MB, "the reply waits")
    assert replies(server.connect(), [("MULTI",), ("LRANGE", "list", 0, 0), ("EXEC",)])[-1] == [[ITEM]]
    assert len(replies(server.connect(), [("CLIENT", "CAPA", "torc-halt", ""), ("LRANGE", "list", 0, 9999)])[-1]) == 10000
    idler.close()


def test_keys_that_fits_alone_fits_in_a_crowd(server):
    server.run("CONFIG", "SET", "working-memory", "5mb")
    test_readers_take_turns(server, [("KEYS", "k*")])


def test_a_read_whose_own_scratch_memory_leaves_no_room_is_refused(sandbox):
    server = sandbox.server("--working-memory", "1mb", "--enable-debug-command", "yes")
    server.run("DEBUG", "SLICES", "NONE")  # in slices, the scratch memory is free again before the reply needs room
    server.run("ZADD", "set", *[word for i in range(40000) for word in (i, b"%0100d" % i)])
    server.run("CONFIG", "SET", "maxmemory", server.info("memory")["used_memory"] + 5 * MB)
    with pytest.raises(ReplyError, match="^OOM .*working-memory"):
        server.connect().run("ZUNION", 2, "set", "set")


def test_a_transaction_that_deletes_a_list_gets_all_of_it(server):
    assert replies(server.connect(), [("MULTI",), ("LRANGE", "list", 0, -1), ("DEL", "list"), ("EXEC",)])[-1] == [[ITEM] * 24000, 1]


def test_the_queued_reads_of_a_transaction_evict_nothing(server):
    client, names = server.connect(), ["absent" * 100] * 10
    client.run("MULTI")
    for _ in range(10):
        replies(client, [("EXISTS", *names)] * 80)
    assert client.run("EXEC") == [0] * 800


def test_a_client_that_does_not_read_is_closed_when_its_memory_is_needed(server):
    idler = server.connect()
    idler.send("LRANGE", "list", 0, 15999)
    wait_until(lambda: server.info("memory")["working_memory_bytes"] > 4 * MB, "the reply waits")
    assert len(server.connect().run("LRANGE", "list", 0, 15999)) == 16000
    assert server.info("stats")["evicted_clients"] == 1


def test_abandoned_replies_that_refer_to_a_value_make_no_room(server):
    idler, admin = server.connect(), server.connect()
    idler_id = idler.run("CLIENT", "ID")
    idler.send("MGET", *["lent"] * 500)
    wait_until(lambda: server.info("memory")["working_memory_bytes"], "the reply waits")
    info = replies(admin, [("CLIENT", "KILL", "ID", idler_id), ("INFO", "memory")])[1]
    assert int(info.split(b"mem_not_counted_for_evict:")[1].split()[0]) < 2 * MB
