"""Folders of the append-only file travel between Torc and Redis or Valkey.

One server writes values of every type and size, ends, and the other starts on its folder: DEBUG DIGEST must be the
same, and still be so when the first is back after the second has changed and rewritten something. With bases of both forms, with
everything in the increment, in the base, or in both; and from the single file of Redis before 7."""
import shutil

import pytest
from interop.exchange.values import fill, fill_streams
from lib import wait_until

pytestmark = [pytest.mark.no_save_points, pytest.mark.parametrize("preamble", ["yes", "no"])]
DATABASES = (0, 9)


def start(node, binary):
    node.program = str(binary)
    return node.start().connect()


def write(server, commands):
    for key, (name, *rest) in commands:
        server.send(name, *(key if word is None else word for word in rest))
    for _ in commands:
        server.read()


def rewrite(server):
    server.run("BGREWRITEAOF")
    wait_until(lambda: all(field + b":0" in server.run("INFO", "persistence")
                           for field in (b"aof_rewrite_in_progress", b"aof_rewrite_scheduled")), "the rewrite has ended")
    assert b"aof_last_bgrewrite_status:ok" in server.run("INFO", "persistence")


def change(rng, server):
    """Some more of everything, and some less."""
    server.run("SELECT", rng.choice(DATABASES))
    for i in range(20):
        server.run("APPEND", b"string:%d" % rng.randrange(8), b"more")
        server.run("HINCRBY", b"hash:new", b"f%d" % rng.randrange(5), i)
        server.run("RPUSH", b"list:100", b"more%d" % i)
        server.run("LPOP", b"list:3000")
        server.run("SADD", b"set:3000", b"more%d" % i)
        server.run("ZINCRBY", b"zset:129", 1.5, b"more%d" % (i % 3))
        server.run("XADD", b"stream:100", "*", b"f", b"more")
        server.run("PEXPIRE", b"ints:%d:7" % rng.choice((15, 16, 17)), 100000000 + i)
    server.run("DEL", b"set:128", b"zset:500")
    server.run("COPY", b"hash:129", b"hash:copied", "REPLACE")


@pytest.mark.parametrize("rewritten", ["never", "between", "all"])
@pytest.mark.parametrize("is_torc_first", [False, True])
def test_a_folder_travels_back_and_forth(sandbox, rng, reference, preamble, is_torc_first, rewritten):
    program, short_scores = reference
    node = sandbox.server("--appendonly", "yes", "--aof-use-rdb-preamble", preamble, start=False)
    giver, taker = (node.program, program) if is_torc_first else (program, node.program)
    server = start(node, giver)
    for db in DATABASES:
        server.run("SELECT", db)
        write(server, fill(rng, short_scores) + fill_streams(rng))
    if rewritten != "never":
        rewrite(server)
    if rewritten == "between":
        change(rng, server)
    for binary in (taker, giver, taker):
        before = server.run("DEBUG", "DIGEST")
        assert node.stop() == 0
        server = start(node, binary)
        assert server.run("DEBUG", "DIGEST") == before, binary
        change(rng, server)
        if binary == taker:
            rewrite(server)
            change(rng, server)


def test_a_single_file_loads(sandbox, rng, reference, preamble):
    """Redis before 7 had one file: an RDB or commands, then commands."""
    program, short_scores = reference
    node = sandbox.server("--appendonly", "yes", "--aof-use-rdb-preamble", preamble, start=False)
    torc, server = node.program, start(node, program)
    write(server, fill(rng, short_scores) + fill_streams(rng))
    rewrite(server)
    change(rng, server)
    before = server.run("DEBUG", "DIGEST")
    assert node.stop() == 0
    parts = node.folder / "appendonlydir"
    names = [line.split()[1] for line in (parts / "appendonly.aof.manifest").read_text().splitlines()]
    (node.folder / "appendonly.aof").write_bytes(b"".join((parts / name).read_bytes() for name in names))
    shutil.rmtree(parts)
    server = start(node, torc)
    assert server.run("DEBUG", "DIGEST") == before
    change(rng, server)
    before = server.run("DEBUG", "DIGEST")
    assert node.stop() == 0
    assert start(node, torc).run("DEBUG", "DIGEST") == before
