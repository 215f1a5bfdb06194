"""Client libraries that ask Torc's sentinels for the primary. The servers are Torc, or the program of --server."""
import contextlib
import pathlib
import subprocess
import threading
import time

import pytest
import redis
import redis.sentinel

from lib import GROUP, ROUNDS, Deployment, javascript, wait_until

RESUME_S = 5.0  # from the sentinels' decision to the next write: one second, and four more for a busy machine


class NodeWriter:
    """Runs a script of this folder, which prints a line for every acknowledged write."""

    def __init__(self, deployment, name):
        self.name, self.written = name, 0
        env = {"TORC_GROUP": GROUP, "TORC_SENTINELS": " ".join(str(sentinel.port) for sentinel in deployment.sentinels)}
        script = pathlib.Path(__file__).with_name(name + ".cjs")
        process = javascript.start_script(deployment.sandbox, script, env, stdout=subprocess.PIPE)
        threading.Thread(target=self.count, args=(process.popen.stdout,), daemon=True).start()

    def count(self, lines):
        with lines:
            for _ in lines:
                self.written += 1


class PythonWriter:
    """Writes with redis-py's Sentinel client."""

    def __init__(self, deployment):
        self.name, self.written, self.stopping = "redis-py", 0, threading.Event()
        sentinels = redis.sentinel.Sentinel([(s.host, s.port) for s in deployment.sentinels], socket_timeout=1)
        deployment.sandbox.on_close(self.stopping.set)
        threading.Thread(target=self.write, args=(sentinels.master_for(GROUP),), daemon=True).start()

    def write(self, client):
        while not self.stopping.wait(0.005):
            with contextlib.suppress(redis.RedisError):
                client.set("redis-py", self.written)
                self.written += 1


def start_writers(deployment):
    return [NodeWriter(deployment, "ioredis"), NodeWriter(deployment, "node_redis"), PythonWriter(deployment)]


def wait_for_writes(writers, count):
    """Waits until each library has written `count` more times. Returns the seconds that this took, by library."""
    start_s, before, took_s = time.monotonic(), [writer.written for writer in writers], {}
    for writer, written in zip(writers, before):
        wait_until(lambda w=writer, goal=written + count: w.written >= goal, writer.name + " writes")
        took_s[writer.name] = time.monotonic() - start_s
    return took_s


def kill_primary(deployment, writers):
    """Returns the seconds from the sentinels' decision until each library had written again."""
    wait_for_writes(writers, 100)
    old = deployment.primary()
    old.kill()
    wait_until(lambda: deployment.primary() is not old, "another server is primary")
    took_s = wait_for_writes(writers, 1)
    deployment.recover()
    return took_s


@pytest.mark.quick
@pytest.mark.usefixtures("npm_packages")
def test_libraries_find_the_new_primary(sandbox):
    """ioredis, node-redis and redis-py keep writing after a failover."""
    deployment = Deployment(sandbox, tolerant=True).start()
    writers = start_writers(deployment)
    kill_primary(deployment, writers)
    wait_for_writes(writers, 100)


@pytest.mark.usefixtures("npm_packages")
def test_libraries_resume_promptly_after_each_failover(sandbox):
    """Each library writes again within a few seconds of the sentinels' decision."""
    deployment = Deployment(sandbox).start()
    writers = start_writers(deployment)
    for _ in range(3 * ROUNDS):
        took_s = kill_primary(deployment, writers)
        assert max(took_s.values()) < RESUME_S, took_s


def test_acks_are_rejected_for_a_group_of_redis(sandbox, redis_server):
    """Replicas of Redis send no acknowledgement that a write could safely wait for."""
    deployment = Deployment(sandbox, server_program=redis_server).start()
    with pytest.raises(redis.ResponseError, match="whose word is no promise"):
        deployment.sentinel().execute_command("SENTINEL", "ACKS", GROUP, "1")
