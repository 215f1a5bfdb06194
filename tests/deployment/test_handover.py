"""`up` and `down` go by whether a server is ready to take over."""
import os
import shutil
import signal

import pytest
import redis

from deployment.test_ready import KEYS, edit, is_ready, start
from lib import wait_until

MB = 1 << 20


def start_pair(sandbox, **options):
    """Returns the deployment, and clients of its primary and replica. They run on the first two machines."""
    d, _ = start(sandbox, machines=3, shards=1, replicas=1, options={"enable-debug-command": "yes", **options})
    primary, replica = (machine.client(d.settings["ports"]["server"]) for machine in d.machines[:2])
    assert primary.info()["role"] == "master"
    return d, primary, replica


def await_obstacle(server, word):
    wait_until(lambda: server.info("replication")["takeover_obstacle"] == word, "the obstacle is " + word)
    assert server.info("replication")["takeover_ready"] == (word == "none")


def hold_load(d, _primary, replica):
    wait_until(lambda: replica.dbsize() == len(KEYS), "the replica has the keys")
    d[1].ctl("down")
    edit(d, options={**d.settings["options"], "key-load-delay": 300000})
    d[1].ctl("up", "--detach", "--timeout", 1, check=False)
    return lambda: replica.config_set("key-load-delay", 0)


def hold_indexes(_d, primary, replica):
    primary.hset("document", "v", "ab")
    replica.execute_command("DEBUG", "PAUSE-CRON", 1)  # so its vector stays unlinked
    primary.execute_command(*"FT.CREATE i SCHEMA v VECTOR HNSW 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2".split())
    return lambda: replica.execute_command("DEBUG", "PAUSE-CRON", 0)


@pytest.mark.parametrize("word, hold", [("loading", hold_load), ("indexes", hold_indexes)])
def test_up_and_down_wait_for_a_replica_that_will_be_ready(sandbox, word, hold):
    d, primary, replica = start_pair(sandbox, appendonly="no")
    d[2].client().mset(KEYS)
    release = hold(d, primary, replica)
    try:
        await_obstacle(replica, word)
        runs = [d[1].spawn("up", "--detach"), d[0].spawn("down")]
        wait_until(lambda: all("of shard-1, which" in run.log_path.read_text() for run in runs), "both show the progress")
        assert all(word in run.log_path.read_text() for run in runs) and d[0].client().get("key:1") == b"1"
    finally:
        release()
    assert [run.wait() for run in runs] == [0, 0] and "WARNING" not in runs[1].log_path.read_text()
    assert d[2].client().mget(KEYS) == list(KEYS.values())
    assert "WARNING: shard-1 may serve no clients" in d[1].ctl("down").stdout


def test_full_memory_is_an_obstacle_only_under_a_lower_limit(sandbox):
    d, primary, replica = start_pair(sandbox, maxmemory=20 * MB)
    primary.setrange("large", 30 * MB, "x")
    with pytest.raises(redis.ResponseError, match="maxmemory"):
        primary.set("more", 1)
    await_obstacle(replica, "memory")
    output = d[1].up()
    assert "refuses writes" in output and "take over" not in output and not is_ready(output)

    primary.config_set("maxmemory", 100 * MB)
    pids, done = d[0].pids(), d[0].ctl("down", check=False)
    assert done.returncode == 1 and "maxmemory" in done.stdout and "down --force" in done.stdout and d[0].pids() == pids
    for words in ["check"], ["failover", "shard-1"]:
        done = d[2].ctl(*words, check=False)
        assert done.returncode == 1 and "more data than its maxmemory holds" in done.stdout, done.stdout

    primary.config_set("maxmemory", 20 * MB)
    assert "has taken over shard-1" in d[0].ctl("down").stdout


def test_up_fails_while_its_replica_hangs(sandbox):
    d, _, replica = start_pair(sandbox)
    pid = replica.info()["process_id"]
    edit(d, options={**d.settings["options"], "hz": 20})
    os.kill(pid, signal.SIGSTOP)
    try:
        done = d[1].ctl("up", "--detach", "--timeout", 8, check=False)
    finally:
        os.kill(pid, signal.SIGCONT)
    assert done.returncode == 1 and "not ready to take over" in done.stdout, done.stdout
    assert "differs" in d[1].up()


@pytest.mark.parametrize("words, outcome", [(["up", "--detach"], "has taken over"), (["down"], "WARNING")])
def test_down_waits_for_a_stopped_replica_while_its_machine_runs(sandbox, words, outcome):
    d, _, replica = start_pair(sandbox)
    replica.execute_command("SHUTDOWN", "HALT")  # a killed one would be restarted
    run = d[0].spawn("down")
    wait_until(lambda: "though its machine is running" in run.log_path.read_text(), "down waits")
    assert d[0].client().set("key", 1)
    d[1].ctl(*words)
    assert run.wait() == 0 and outcome in run.log_path.read_text()


def test_an_older_full_cache_with_uneven_limits_restarts_as_advised(sandbox, fourth_release):
    def install(folder):
        for name in ("torc-server", "torc-sentinel", "torc-proxy", "torc-ctl"):
            (sandbox.build / name).unlink(missing_ok=True)
            shutil.copy(folder / name, sandbox.build)

    def fill_and_follow_advice(flag, *words):
        for batch in range(200):
            d[0].client().mset({"{%d}:%d" % (batch, i): os.urandom(20000) for i in range(20)})
        wait_until(lambda: any(s.info()["used_memory"] > s.info()["maxmemory"] + 5 * MB for s in servers), "a replica is too full")
        runs, done = [s.info()["run_id"] for s in servers], larger.ctl(*words, check=False)
        assert done.returncode == 1 and "maxmemory holds" in done.stdout and flag in done.stdout, done.stdout
        assert runs == [s.info()["run_id"] for s in servers]
        larger.ctl(*words, flag)

    build, sandbox.build = sandbox.build, sandbox.folder / "bin"
    sandbox.build.mkdir()
    install(fourth_release)
    d, _ = start(sandbox, machines=3, shards=2, replicas=1, memory="40mb", options={"maxmemory-policy": "allkeys-lru"})
    servers = {m.client(int(name.split("-")[1])): m for m in d.machines for name in m.pids() if "server" in name}
    larger = servers[max((s for s in servers if s.info()["role"] == "master"), key=lambda s: s.info()["maxmemory"])]
    install(build)
    fill_and_follow_advice("--shrink", "--yes", "upgrade")
    edit(d, options={**d.settings["options"], "tcp-backlog": 300})
    d.up()
    fill_and_follow_advice("--shrink", "--yes", "apply")
    fill_and_follow_advice("--force", "down")
    larger.up()
    assert larger.client().dbsize() > 500


def test_the_members_of_a_shard_get_equal_limits(sandbox):
    d, _ = start(sandbox, machines=3, shards=2, replicas=1, memory="120mb")
    infos = [machine.client(int(name.split("-")[1])).info() for machine in d.machines for name in machine.pids() if "server" in name]
    assert len({(info["guard_group"], info["maxmemory"]) for info in infos}) == 2
    runs = [machine.spawn("down") for machine in d.machines]  # none may wait for another one
    assert [run.wait() for run in runs] == [0, 0, 0]


def test_a_full_cache_restarts_and_moves_to_a_smaller_limit(sandbox):
    d, _ = start(sandbox, machines=3, shards=1, replicas=1, memory="30mb", options={"maxmemory-policy": "allkeys-lru"})
    servers = [machine.client(d.settings["ports"]["server"]) for machine in d.machines[:2]]
    for batch in range(200):
        servers[0].mset({"{%d}:%d" % (batch, i): os.urandom(10000) for i in range(20)})
        assert servers[1].info("replication")["takeover_ready"]
    assert "has taken over" in d[0].ctl("down").stdout and is_ready(d[0].up())

    del d.machines[1], d.settings["machines"][1]
    edit(d, memory="20mb")
    d.up()
    servers[0].config_set("maxmemory", 20 * MB)
    d[0].ctl("--yes", "apply", "--shrink")
    assert d[0].client().dbsize() > 1000


def test_down_warns_if_the_other_machines_cannot_serve(sandbox):
    d, _ = start(sandbox, machines=3, shards=1, replicas=1, acks=1)
    output = d[0].ctl("down").stdout
    assert "leaves shard-1 too few replicas" in output and "of 3 sentinels" not in output
    assert "leaves 1 of 3 sentinels" in d[2].ctl("down").stdout
