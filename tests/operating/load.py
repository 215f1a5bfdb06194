"""The applications: one at each machine's proxy, which keeps writing new keys and notes those that are acknowledged."""
import contextlib
import itertools
import threading

import redis

PAUSE_S = 0.04


class Load:
    def __init__(self, world):
        self.world, self.acknowledged, self.numbers = world, set(), itertools.count()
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
        yield
        self.start()

    def write(self, client):
        key = "order:%d" % next(self.numbers)
        client.set(key, key)
        self.acknowledged.add(key)

    def keep_writing(self, machine):
        """It keeps its connection while the passwords or TLS change."""
        while not self.is_stopped.wait(PAUSE_S):
            with contextlib.suppress(redis.RedisError, OSError), self.world.client(machine, socket_timeout=2) as client:
                while not self.is_stopped.wait(PAUSE_S):
                    self.write(client)

    def sent(self):
        """The keys of all writes that have begun."""
        return {"order:%d" % number for number in range(next(self.numbers))}

    def missing(self):
        keys = list(self.acknowledged)
        return {key for key, value in zip(keys, self.world.client().mget(keys)) if value != key}
