"""torc-ctl create over servers that already hold keys."""
import itertools
import subprocess

import pytest
from redis.crc import key_slot

from lib import TIMEOUT_S, Deployment, succeeds, wait_until
from lib.datasets import run_tool


def key_in(slot):
    return next(key for key in map(str, itertools.count()) if key_slot(key.encode()) == slot)


def test_keys_in_the_layout_of_redis_cli_stay_reachable(sandbox):
    """The servers are in cluster mode, and load their keys from files."""
    deployment = Deployment(sandbox, {"a": 1, "b": 1, "c": 1}, sentinels=1, use_ctl=True, tolerant=True,
                            server_options=["--cluster-enabled", "yes"])
    keys, writer = [key_in(slot) for slot in (5460, 10922, 10923)], sandbox.server()
    for server, key in zip(deployment.servers, keys):
        for command in [("FLUSHALL",), ("SET", key, 1), ("SAVE",)]:
            writer.run(*command)
        (writer.folder / "dump.rdb").rename(server.folder / "dump.rdb")
    deployment.start()
    assert deployment.proxy.client().exists(*keys) == 3
    assert "slots b 5461-10922\n" in deployment.record().text


@pytest.mark.parametrize("slots, status, message", [
    ([[], []], 0, "a: slots 0-8191\n"),
    ([[100, 9000], [9500]], 0, "a: slots 0-9000\n"),
    ([[100], [100]], 1, "have keys in slot 100"),
    ([[0, 16383], []], 1, "leave no slots")])
def test_the_layout_follows_the_keys_or_is_refused(sandbox, slots, status, message):
    servers = [sandbox.server(), sandbox.server()]
    for server, its_slots in zip(servers, slots):
        for slot in its_slots:
            server.client(db=1).set(key_in(slot), 1)
    result = run_tool(sandbox, "torc-ctl", "-s", sandbox.sentinel().address, "--dry-run", "create", "a=" + servers[0].address,
                      "b=" + servers[1].address)
    assert result.status == status and message in result.output, result.output


def test_redis_cli_is_told_our_command(sandbox, redis7):
    """The servers are still fit for `torc-ctl create` afterwards."""
    deployment = Deployment(sandbox, {"a": 1, "b": 1, "c": 1}, sentinels=1, use_ctl=True, server_options=["--cluster-enabled", "yes"])
    for node in deployment.servers + deployment.sentinels:
        node.start()
    done = subprocess.run([redis7.tool("cli"), "--cluster", "create", *(server.address for server in deployment.servers), "--cluster-yes"],
                          capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode != 0 and "torc-ctl create" in done.stdout + done.stderr
    deployment.create_groups()
    for server, key in zip(deployment.servers, [key_in(0), key_in(10921), key_in(10922)]):
        wait_until(lambda server=server, key=key: succeeds(server.run, "SET", key, 1), "it serves its slots", 10)
