"""utils/cluster, which `make cluster` runs, grows and shrinks a running cluster."""
import os
import socket
import subprocess

import redis

from lib import ROOT, TIMEOUT_S, ports
from lib.view import View

KEYS = {b"key:%d" % i: b"%d" % i for i in range(4000)}


def test_shards_are_added_and_removed(sandbox):
    # The script works in the tree that it lies in.
    for folder in ("utils", "build"):
        (sandbox.folder / folder).mkdir()
    script = sandbox.folder / "utils/cluster"
    script.symlink_to(ROOT / "utils/cluster")
    for name in ("torc-server", "torc-sentinel", "torc-proxy", "torc-ctl"):
        (sandbox.folder / "build" / name).symlink_to(sandbox.program(name))
    claimed = ports.claim(15)
    sandbox.on_close(ports.release, *claimed)
    proxy, sentinels, views, servers = claimed[0], claimed[1:4], claimed[4:7], claimed[7:]

    def run(verb, **variables):
        env = {name: value for name, value in os.environ.items() if name not in ("SHARDS", "REPLICAS")}
        env.update(PORT=str(proxy), SENTINELS=str(sentinels[0]), VIEW=str(views[0]), SERVERS=str(servers[0]), **variables)
        done = subprocess.run([script, verb], env=env, text=True, capture_output=True, timeout=2 * TIMEOUT_S, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def is_listening(port):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    def assert_shape(shards):
        running = [redis.Redis(port=port) for port in servers if is_listening(port)]
        sizes = [server.dbsize() for server in running if server.info("replication")["role"] == "master"]
        assert (len(running), len(sizes)) == (2 * shards, shards)
        assert max(sizes) < 1.1 * min(sizes)
        assert redis.Redis(port=proxy).mget(list(KEYS)) == list(KEYS.values())

    sandbox.on_close(run, "down")
    assert View(views[0]).url in run("up")
    assert len(View(views[0]).data()["shards"]) == 3
    redis.Redis(port=proxy).mset(KEYS)
    assert_shape(3)
    run("up", SHARDS="4")
    assert_shape(4)
    run("up", SHARDS="2")
    assert_shape(2)
    run("down")
    run("up")
    assert_shape(2)
    run("up", SHARDS="3")
    assert_shape(3)
