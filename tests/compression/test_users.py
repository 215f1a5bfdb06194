"""With restricted users, the strings that they all may read stay compressed, and their sizes tell nothing about the others."""
import os
import pty
import random
import subprocess

import pytest

from lib import Deployment, wait_until
from lib.resp import replies

COUNT = 2000
CART, SECRET = (random.Random(seed).randbytes(1500) for seed in (1, 2))  # only a dictionary that holds them compresses them
SHOP = ("shop", "on", ">secret", "~cart:*", "+@read", "+@write", "+@connection", "+@transaction", "-@dangerous")


def store(server, prefix, value, count=2 * COUNT):
    server.run("EVAL", "for i = 1, ARGV[3] do redis.call('SET', ARGV[1] .. i, ARGV[2]) end", 0, prefix, value, count)


def wait_for_strings(server, count):
    def is_reached():
        memory = server.info("memory")
        return (memory["compression_strings"], memory["compression_dictionaries"]) == (count, min(count, 1))
    wait_until(is_reached, "%d strings are compressed" % count)


def counted_bytes(server):
    memory = server.info("memory")
    return memory["used_memory"] - memory["mem_not_counted_for_evict"]


def fill(server, secrets):
    store(server, "cart:", CART)
    store(server, "secret:", SECRET, secrets)
    server.run("DEBUG", "COMPRESSION-PERIOD", 20)
    wait_for_strings(server, 2 * COUNT + secrets)
    return server


@pytest.mark.parametrize("other, keeps", [("~cart:*", True), ("~*", True), ("%R~c* %W~secret:*", True), ("~x (~cart:*)", True),
                                          ("~secret:*", False), ("%W~cart:*", False), ("~cart:* db=1", False)])
def test_strings_that_all_users_may_read_stay_compressed(sandbox, other, keeps):
    server = fill(sandbox.server(), COUNT)
    expected = server.run("DEBUG", "DIGEST")
    server.run("ACL", "SETUSER", *SHOP)
    wait_for_strings(server, 2 * COUNT)
    assert "Memory use can grow" in server.log()
    server.run("ACL", "SETUSER", "other", *other.split())
    server.run("SET", "cart:1", CART)
    wait_for_strings(server, 2 * COUNT * keeps)
    server.run("ACL", "DELUSER", "other")
    wait_for_strings(server, 2 * COUNT)
    assert server.run("DEBUG", "DIGEST") == expected


def test_a_right_guess_does_not_shrink(sandbox):
    """A full server compresses new keys as they arrive. The guess follows the user's creation without a pause."""
    server = fill(sandbox.server(), COUNT)
    server.run("DEBUG", "COMPRESSION-PERIOD", 10 ** 8)
    server.run("CONFIG", "SET", "maxmemory", server.info("memory")["used_memory"])
    server.run("SET", "cart:before", SECRET)
    assert server.info("memory")["compression_strings"] == 3 * COUNT + 1
    commands = [("DEL", "cart:before"), ("ACL", "SETUSER", *SHOP), ("SET", "cart:guess", SECRET)]
    assert replies(server.connect(), commands) == [1, b"OK", b"OK"]
    assert server.info("memory")["compression_strings"] == 3 * COUNT

    server.run("DEL", "cart:guess")  # it could be sampled
    server.run("CONFIG", "SET", "maxmemory", 0)
    server.run("DEBUG", "COMPRESSION-PERIOD", 20)
    wait_for_strings(server, 2 * COUNT)
    server.run("SET", "cart:guess", SECRET)
    for sweeps in (1, 2):
        server.run("MSET", "cart:new%d" % sweeps, CART, "secret:new", CART)
        store(server, "cart:", CART, 200)  # so that a survey finds work
        wait_for_strings(server, 2 * COUNT + sweeps)


def test_copies_of_a_full_server_leave_the_other_keys_alone(sandbox):
    options = ("--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru", "--user", *SHOP)
    primary, replica = sandbox.server(*options), sandbox.server(*options)
    primary.run("CONFIG", "SET", "maxmemory", 0)
    store(primary, "cart:", CART, 10 * COUNT)
    store(primary, "secret:", SECRET, COUNT)
    primary.run("SAVE")
    primary.restart()
    replica.follow(primary)
    for server in (primary, replica):
        server.run("DEBUG", "COMPRESSION-PERIOD", 20)
        wait_until(lambda s=server: 9 * COUNT < s.info("memory")["compression_strings"] <= 10 * COUNT, "the carts are compressed")
        assert server.run("DBSIZE") == 11 * COUNT and "although" not in server.log()


@pytest.mark.parametrize("secrets, fits", [(200, True), (2 * COUNT, False)], ids=["few", "many"])
def test_a_new_user_does_not_take_a_full_server_far_past_its_limit(sandbox, secrets, fits):
    server = fill(sandbox.server(), secrets)
    limit = counted_bytes(server) + (32 << 10)
    server.run("CONFIG", "SET", "maxmemory", limit)
    assert replies(server.connect(), [("ACL", "SETUSER", *SHOP), ("SET", "cart:guess", CART + SECRET[:100])]) == [b"OK", b"OK"]
    if fits:
        wait_for_strings(server, 2 * COUNT + 1)
    else:
        wait_until(lambda: "although" in server.log(), "the log says that other keys stay compressed")
        wait_until(lambda: "Trained" in server.log().partition("although")[2], "they get a new dictionary")
        wait_for_strings(server, 2 * COUNT + secrets)  # without the guess
    assert counted_bytes(server) < limit + (1 << 20)
    server.run("CONFIG", "SET", "maxmemory", 0)
    wait_for_strings(server, 2 * COUNT + 1)


def test_the_tool_says_so_before_it_changes_a_user(sandbox):
    deployment = Deployment(sandbox, {"one": 1}, sentinels=1, use_ctl=True, tolerant=True).start(replicate=False)
    server = fill(deployment.servers[0], 0)
    terminal, device = pty.openpty()
    sandbox.on_close(os.close, terminal)
    sandbox.on_close(os.close, device)
    os.write(terminal, b"n\n")
    command = [sandbox.program("torc-ctl"), "-s", deployment.sentinels[0].address, "user", "set", *SHOP]
    assert subprocess.run(command, stdin=device, stdout=device, timeout=60, check=False).returncode == 1
    assert server.connect().run("ACL", "GETUSER", "shop") is None

    assert "can grow by up to 5" in deployment.order("user", "set", *SHOP)
    for change, is_announced in (("user set shop >another", False), ("user set twin ~cart:*", False), ("user set admin ~*", False),
                                 ("role set clerk ~order:*", False), ("user set ada role=clerk", True), ("role set clerk db=1", True),
                                 ("config set string-compression yes", False), ("user set bob ~bill:*", False)):
        assert ("is compressed only" in deployment.order(*change.split())) == is_announced, change
