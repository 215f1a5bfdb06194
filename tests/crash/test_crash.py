"""Kills a server at a random moment under load, starts it again, and compares what it has with what it acknowledged.

A kill leaves what was written. tests/unit/persist/aof_power_test.c has what a power cut leaves."""
import contextlib
import random
import threading
import time

import pytest

from lib import ROUNDS, ReplyError, wait_until
from lib.resp import encode

CONNECTIONS = 6
LONGEST_S = 0.4  # until the kill
POLICIES = ("always", "everysec", "no")


class Counter(threading.Thread):
    """One connection that counts on from `start`. Each transaction writes the number to two keys."""

    def __init__(self, server, key, start, rng):
        super().__init__(daemon=True)
        self.connection, self.key, self.rng = server.connect(), key, rng
        self.sent = self.acknowledged = start
        self.problem = None

    def count(self):
        depth, padding = self.rng.choice((1, 1, 3, 20)), b"x" * self.rng.choice((0, 10, 3000))
        batch = []
        for n in range(self.sent + 1, self.sent + depth + 1):
            batch += [("MULTI",), ("SET", self.key + ":a", n), ("SET", self.key + ":p", padding), ("SET", self.key + ":b", n), ("EXEC",)]
        self.sent += depth
        self.connection.socket.sendall(b"".join(map(encode, batch)))
        for _ in range(depth):
            replies = [self.connection.read() for _ in range(5)]
            assert replies[4] == [b"OK"] * 3
            self.acknowledged += 1

    def run(self):
        with contextlib.suppress(OSError), contextlib.closing(self.connection):  # the server is killed
            try:
                while True:
                    self.count()
            except (AssertionError, ReplyError) as error:
                self.problem = error

    def recovered(self, server):
        a, b = (int(value or 0) for value in server.run("MGET", self.key + ":a", self.key + ":b"))
        assert not self.problem
        assert a == b, "a transaction is half applied"
        assert self.acknowledged <= a <= self.sent
        return a


def turn_off_and_on(connection, rng):
    """The writes that were acknowledged meanwhile are safe once the new base exists and WAITAOF has answered."""
    connection.run("CONFIG", "SET", "appendonly", "no")
    time.sleep(rng.uniform(0, 0.01))
    connection.run("CONFIG", "SET", "appendonly", "yes")
    wait_until(lambda: b"aof_pending_rewrite:0" in connection.run("INFO", "persistence"), "the first base exists")
    connection.run("PING")
    connection.run("WAITAOF", 1, 0, 0)


def begin_file(connection, command):
    with contextlib.suppress(ReplyError):  # another file may be under way
        connection.run(command)


DISTURBANCES = (
    lambda connection, rng: begin_file(connection, "BGREWRITEAOF"),
    lambda connection, rng: begin_file(connection, "BGREWRITEAOF"),
    lambda connection, rng: connection.run("CONFIG", "SET", "aof-use-rdb-preamble", rng.choice(("yes", "no"))),
    lambda connection, rng: connection.run("CONFIG", "SET", "appendfsync", rng.choice(POLICIES)),
    lambda connection, rng: begin_file(connection, "BGSAVE"),
    turn_off_and_on,
)


def kill_under_load(server, rng, starts):
    """Returns the numbers that the restarted server has."""
    counters = [Counter(server, "c%d" % i, start, random.Random(rng.random())) for i, start in enumerate(starts)]
    for counter in counters:
        counter.start()
    connection, began_s, kill_s = server.connect(), time.monotonic(), rng.uniform(0.02, LONGEST_S)
    events = [(rng.uniform(0, LONGEST_S), rng.choice(DISTURBANCES)) for _ in range(rng.choice((0, 0, 1, 4)))]
    for at_s, disturb in sorted((event for event in events if event[0] < kill_s), key=lambda event: event[0]):
        time.sleep(max(began_s + at_s - time.monotonic(), 0))
        disturb(connection, rng)
    time.sleep(max(began_s + kill_s - time.monotonic(), 0))
    server.kill()
    for counter in counters:
        counter.join()
    server.start()
    numbers = [counter.recovered(server) for counter in counters]
    server.kill()
    return numbers


@pytest.mark.no_save_points
@pytest.mark.parametrize("kills", [pytest.param(3, marks=pytest.mark.quick), 10 * ROUNDS])
@pytest.mark.parametrize("policy", POLICIES)
def test_a_kill_loses_no_acknowledged_write(sandbox, rng, policy, kills):
    server = sandbox.server("--appendonly", "yes", "--appendfsync", policy, start=False)
    numbers = [0] * CONNECTIONS
    for _ in range(kills):
        numbers = kill_under_load(server.start(), rng, numbers)
