"""Upgrades and rollbacks of shards whose only copy is their snapshot."""
import concurrent.futures
import contextlib
import itertools
import signal
import threading

import pytest
import redis

from deployment.test_ready import install, start
from lib import wait_until

UPGRADE = "--yes", "upgrade", "--force"
SNAPSHOTS = {"appendonly": "no", "rdb-key-save-delay": 1000}  # requests pile up during the last snapshot


def deploy(sandbox, before, after, **settings):
    install(sandbox, before)
    _, machine = start(sandbox, **{"shards": 2, "options": SNAPSHOTS, **settings})
    machine.client().mset({i: i for i in range(600)})
    install(sandbox, after)
    return machine


def first_server(machine):
    port = machine.deployment.settings["ports"]["server"]
    return machine.client(port), machine.folder / ("server-%d" % port)


@contextlib.contextmanager
def checked_writes(machine):
    """Each writer adds numbers to its sets in transactions. The tags {a} and {b} are on different shards."""
    ends = threading.Event()

    def write(keys):
        client, acknowledged = machine.client(), set()
        for number in itertools.takewhile(lambda _: not ends.wait(0.005), itertools.count()):
            with contextlib.suppress(redis.RedisError):
                transaction = client.pipeline()
                for key in keys:
                    transaction.sadd(key, number)
                transaction.execute()
                acknowledged.add(b"%d" % number)
        return acknowledged

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        writers = {keys: pool.submit(write, keys) for keys in [("{a}1",), ("{b}1",), ("{a}2", "{b}2"), ("{a}3", "{b}3")]}
        try:
            wait_until(lambda: all(machine.client().exists(keys[0]) for keys in writers), "all writers have begun")
            yield
        finally:
            ends.set()
    for keys, writer in writers.items():
        assert not writer.result() - machine.client().smembers(keys[0])
        assert machine.client().sunion(keys) == machine.client().sinter(keys)


@pytest.mark.parametrize("release", ["released", "fourth_release", "latest_release"])
def test_no_acknowledged_write_is_lost_there_and_back(sandbox, request, release):
    old = request.getfixturevalue(release)
    machine = deploy(sandbox, old, sandbox.build)
    with checked_writes(machine):
        machine.ctl(*UPGRADE)
        assert "without saving" not in machine.ctl("status", check=False).stdout
        install(sandbox, old)
        machine.ctl(*UPGRADE)


def test_a_failed_save_and_an_interruption_lose_nothing(sandbox, released):
    machine = deploy(sandbox, released, sandbox.build, options={**SNAPSHOTS, "stop-writes-on-bgsave-error": "no"})
    server, folder = first_server(machine)
    run_id = server.info()["run_id"]
    with checked_writes(machine):
        (folder / "dump.rdb").unlink(missing_ok=True)
        (folder / "dump.rdb").mkdir()
        assert "refuses to restart" in machine.ctl(*UPGRADE, check=False).stdout
        assert server.info()["paused_actions"] == "none"
        (folder / "dump.rdb").rmdir()
        tool = machine.spawn(*UPGRADE)
        wait_until(lambda: any(folder.glob("*.rdb")), "the last snapshot has begun")
        tool.signal(signal.SIGKILL)
        tool.wait()
        wait_until(lambda: machine.ctl(*UPGRADE, check=False).returncode == 0, "the upgrade is finished")
    assert first_server(machine)[0].info()["run_id"] != run_id


def test_a_slow_load_and_a_stale_halt_marker_stop_no_upgrade(sandbox, released):
    """Release 0.3.0 starts despite the markers of `down --all`, and leaves them."""
    machine = deploy(sandbox, released, sandbox.build, shards=1, options={"key-load-delay": 25000})
    for path in machine.folder.glob("*/torc.conf"):
        path.with_name("torc.conf.halted").touch()
    assert "is loading its data" in machine.ctl(*UPGRADE, "--timeout", 10).stdout
    assert machine.client().dbsize() == 600


@pytest.mark.parametrize("policy", ["allkeys-lru", "volatile-lru"])
def test_a_full_cache_rolls_back(sandbox, released, policy):
    machine = deploy(sandbox, sandbox.build, released, shards=1, options={"maxmemory": "8mb", "maxmemory-policy": policy})
    fill = "for i = 1, 1000 do local k = KEYS[1] .. i; redis.call('HSET', k, ARGV[1], ARGV[1], 'b', 1); redis.call('EXPIRE', k, 9999) end"
    client = machine.client()
    for batch in itertools.takewhile(lambda _: not client.info("stats")["evicted_keys"], itertools.count()):
        client.eval(fill, 1, "{%d}" % batch, "name" * 15)
    machine.ctl(*UPGRADE)
    assert machine.client().dbsize() > 1000
