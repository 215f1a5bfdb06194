"""The applications: one at each machine's proxy. A write appends its number to one key, or in a transaction to two keys, which
are often on different shards. The number of keys is fixed, so that a delay for each key gives a load or a sync a known length."""
import contextlib
import itertools
import random
import threading

import redis

PAUSE_S = 0.1  # between two writes of all applications together
KEYS = ["order:%d" % i for i in range(49)]
TRANSACTION_EVERY = 4


def keys_of(number):
    return random.Random(number).sample(KEYS, 2) if number % TRANSACTION_EVERY == 0 else [KEYS[number % len(KEYS)]]


class Load:
    def __init__(self, world):
        self.world, self.numbers = world, itertools.count()
        self.acknowledged, self.written_off = set(), set()  # a fault has accounted for the loss of the latter
        self.is_stopped, self.threads = threading.Event(), []
        world.sandbox.on_close(self.stop)

    def start(self):
        self.is_stopped.clear()
        self.threads = [threading.Thread(target=self.keep_writing, args=[machine]) for machine in self.world.machines]
        for thread in self.threads:
            thread.start()

    def stop(self):
        self.is_stopped.set()
        for thread in self.threads:
            thread.join()

    @contextlib.contextmanager
    def paused(self):
        self.stop()
        try:
            yield
        finally:
            self.start()

    def write(self, client, count=1):
        for number in itertools.islice(self.numbers, count):
            keys = keys_of(number)
            pipeline = client.pipeline(transaction=len(keys) > 1)
            for key in keys:
                pipeline.append(key, "%d " % number)
            pipeline.execute()
            self.acknowledged.add(number)

    def keep_writing(self, machine):
        """It keeps its connection while the passwords or TLS change."""
        pause_s = PAUSE_S * len(self.threads)
        while not self.is_stopped.wait(2 * pause_s):
            with contextlib.suppress(redis.RedisError, OSError), self.world.client(machine, socket_timeout=2) as client:
                while not self.is_stopped.wait(pause_s):
                    self.write(client)

    def sent(self):
        """The numbers of all writes that have begun."""
        return set(range(next(self.numbers)))

    def damage(self):
        """The acknowledged writes that are not whole, and the transactions of which one half is there."""
        acknowledged = set(self.acknowledged)
        (values,) = self.world.client().pipeline().mget(KEYS).execute()  # a transaction reads all shards at one moment
        found = {(key, int(word)) for key, value in zip(KEYS, values) for word in (value or "").split()}
        present = {number for _, number in found}
        broken = {number for number in (acknowledged | present) - self.written_off
                  if any((key, number) not in found for key in keys_of(number))}
        return broken & acknowledged, broken & present
