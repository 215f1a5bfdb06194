"""Clients that increment counters through the proxy during a test, to detect lost, repeated and failed writes."""
import threading
import time

import redis

from .wait import ROUNDS, TIMEOUT_S, wait_until

PAUSE_S = 0.002 if ROUNDS == 1 else 0  # without a pause the counters take a whole core, which only long runs have


class Counter(threading.Thread):
    """Increments its own key, over one connection for as long as that connection lives."""

    def __init__(self, client, key, pause_s):
        super().__init__(daemon=True)
        self.connection = client.connection_pool.make_connection()
        self.key, self.pause_s, self.stopping = key, pause_s, False
        self.value = 0  # the last reply
        self.uncertain = 0  # failed increments, each of which may have been applied
        self.wrong, self.errors = [], []

    def run(self):
        while not self.stopping:
            try:
                self.connection.send_command("INCR", self.key)
                value = self.connection.read_response()
            except redis.RedisError as error:
                self.errors.append("%s: %s" % (type(error).__name__, error))
                self.uncertain += 1
                time.sleep(0.001)
                continue
            if not self.value + 1 <= value <= self.value + 1 + self.uncertain:
                self.wrong.append((value, self.value))
            self.uncertain -= max(0, value - self.value - 1)
            self.value = value
            if self.pause_s:
                time.sleep(self.pause_s)
        self.connection.disconnect()


class Counters:
    """`with Counters(deployment) as counters:` empties the database and counts while the block runs. Afterwards:

    errors  the distinct errors and disconnects that clients saw
    wrong   (reply, previous reply) wherever a counter went back or jumped
    lost    key -> (stored, acknowledged) for keys that lack an acknowledged write
    exact   whether every key holds exactly its last acknowledged value

    With a `prefix` for their keys, the counters leave all other data alone. Each waits pause_s between two increments.
    client_options, such as a user's login, are those of redis.Redis."""

    def __init__(self, deployment, count=8, prefix="", pause_s=PAUSE_S, **client_options):
        self.deployment, self.prefix = deployment, prefix
        client = deployment.proxy.client(**client_options)
        self.threads = [Counter(client, "%scount:%d" % (prefix, i), pause_s) for i in range(count)]
        self.errors = self.wrong = self.lost = self.exact = None

    def __enter__(self):
        if not self.prefix:
            self.deployment.proxy.client().flushall()
        self.deployment.sandbox.on_close(self.request_stop)
        for thread in self.threads:
            thread.start()
        self.wait_for_progress()
        return self

    def wait_for_progress(self):
        before = [thread.value for thread in self.threads]
        wait_until(lambda: all(thread.value > value + 20 for thread, value in zip(self.threads, before)), "all counters advance")

    def request_stop(self):
        for thread in self.threads:
            thread.stopping = True

    def __exit__(self, error_type, *_):
        self.request_stop()
        if error_type:
            return
        for thread in self.threads:
            thread.join(2 * TIMEOUT_S)
            assert not thread.is_alive(), "the client of %s hangs" % thread.key
        self.deployment.wait_for_writes()
        client = self.deployment.proxy.client()
        stored = {thread.key: int(client.get(thread.key) or 0) for thread in self.threads}
        self.errors = sorted({error for thread in self.threads for error in thread.errors})
        self.wrong = [pair for thread in self.threads for pair in thread.wrong]
        self.lost = {t.key: (stored[t.key], t.value) for t in self.threads if stored[t.key] < t.value}
        self.exact = all(stored[thread.key] == thread.value for thread in self.threads)

    def assert_nothing_lost(self):
        """Clients may have seen errors, but every acknowledged write is there."""
        assert (self.lost, self.wrong) == ({}, [])

    def assert_undisturbed(self):
        """Clients saw no error, and every write was applied exactly once."""
        assert (self.errors, self.wrong, self.exact) == ([], [], True)
