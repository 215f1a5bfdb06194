"""The state of a disk for values shows alike in `torc-ctl check`, the proxy's INFO, the metrics, the live view and `torc-ctl top`."""
import json
import os
import re
import shutil

import pytest

from lib import Deployment, succeeds, wait_until
from lib.disk_states import SMALL_DISK, damage_values, fail_writes, fill_beyond_memory, fill_unmovable, fill_until_refused, write_batch
from lib.disk_values import store_unmovable
from lib.metrics import add_metrics_port
from lib.scaling import start_cluster
from lib.view import add_view_port


def is_full(server):
    fill_until_refused(server.client())
    yield
    server.run("CONFIG", "SET", "maxdisk", "64mb")


def fails(server):
    mend = fail_writes(server)
    fill_until_refused(server.client())
    yield
    mend()


def fails_in_a_cache(server):
    server.run("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    yield from fails(server)


def is_damaged(server):
    damage_values(server, fill_beyond_memory(server.client(), 12))
    yield
    server.run("FLUSHALL")


def nears_maxmemory(server):
    server.run("CONFIG", "SET", "maxdisk", "1gb", "maxmemory", "64mb")
    fill_unmovable(server, 0.92)
    assert server.info("memory")["disk_makes_room"]
    yield
    server.run("CONFIG", "SET", "maxmemory", "80mb")


STATES = [(nears_maxmemory, "ok", "values that cannot go to disk", "Raise maxmemory"),
          (is_full, "full", "has reached maxdisk", "Raise maxdisk"), (fails, "failing", "cannot write values", "Free space"),
          (fails_in_a_cache, "failing", "cannot write values", "Free space"), (is_damaged, "ok", "cannot read", "overwrite or delete")]


def findings(deployment):
    """The test's own folder may be in memory."""
    return [f for f in json.loads(deployment.ctl("--json", "check").output)["findings"] if "tmpfs" not in f["text"]]


@pytest.mark.parametrize("cause, status, text, fix", STATES, ids=[row[0].__name__ for row in STATES])
def test_a_bad_disk_is_reported_until_it_is_mended(sandbox, cause, status, text, fix):
    deployment = Deployment(sandbox, {"one": 1}, use_ctl=True, tolerant=True, server_options=SMALL_DISK)
    (server,) = deployment.servers
    metrics, view = add_metrics_port(sandbox, server), add_view_port(sandbox, server)
    deployment.start()
    before, steps = findings(deployment), cause(server)
    next(steps)

    def is_reported():
        server.client().pipeline(transaction=False).set(os.urandom(8), os.urandom(100_000)).execute(raise_on_error=False)
        return server.info("memory")["disk_status"] == status and any(
            text in f["text"] and fix in f["fix"] and f["kind"] == "problem" for f in findings(deployment))

    wait_until(is_reported, "check reports it")
    wait_until(lambda: text in json.dumps(view.data()), "the server's view reports it")
    assert deployment.proxy.info("memory")["disk_status"] == status
    assert metrics.metrics()['torc_disk_info{status="%s"}' % status] == 1
    next(steps, None)
    wait_until(lambda: findings(deployment) == before, "check reports nothing any more")
    assert server.info("stats")["evicted_keys"] == 0 or cause is fails_in_a_cache


def test_a_full_cache_is_a_notice_and_a_replica_is_checked_too(sandbox):
    deployment = Deployment(sandbox, {"one": 2}, use_ctl=True, tolerant=True,
                            server_options=[*SMALL_DISK, "--maxmemory-policy", "allkeys-lru"]).start()
    primary, (replica,) = deployment.primary("one"), deployment.replicas("one")
    replica.run("CONFIG", "SET", "maxdisk", 0)
    assert any("maxdisk is '0'" in f["text"] for f in findings(deployment))
    wait_until(lambda: write_batch(primary.client()) and any("keys are evicted" in f["text"] for f in findings(deployment)), "it is full")
    assert {f["kind"] for f in findings(deployment) if replica.address not in f["text"]} == {"notice"}
    wait_until(lambda: any(replica.address in f["text"] and "more data than" in f["text"] for f in findings(deployment)),
               "check says that the replica cannot take over")
    fail_writes(replica)
    replica.run("CONFIG", "SET", "maxdisk", "16mb")
    wait_until(lambda: any(replica.address + " of one cannot write values" in f["text"] for f in findings(deployment)), "check names it")


def test_a_maxdisk_beyond_the_file_system_is_a_notice(sandbox):
    deployment = Deployment(sandbox, {"one": 1}, use_ctl=True, tolerant=True, server_options=["--maxdisk", "64mb"]).start()
    (server,), before = deployment.servers, findings(deployment)
    server.run("CONFIG", "SET", "maxdisk", 2 * shutil.disk_usage(server.folder).total)
    wait_until(lambda: any("room in its file system" in f["text"] and f["kind"] == "notice" for f in findings(deployment)), "check says it")
    server.run("CONFIG", "SET", "maxdisk", "64mb")
    wait_until(lambda: findings(deployment) == before, "check reports nothing any more")
    assert server.log().count("has room for only") == 1


def test_the_memory_limits_of_one_machine_are_added_up(sandbox):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, tolerant=True).start()
    limit = deployment.servers[0].info("memory")["total_system_memory"] * 3 // 5
    for count, server in enumerate(deployment.servers):
        server.run("CONFIG", "SET", "maxmemory", limit)
        assert [f["kind"] for f in findings(deployment) if "in all, but that machine" in f["text"]] == ["notice"] * count


def test_only_what_cannot_leave_counts_as_unmovable(sandbox):
    server = sandbox.server(*SMALL_DISK, "--maxmemory", "24mb", "--maxdisk", "128mb")
    client, empty = server.client(), server.info("memory")["used_memory"]
    store_unmovable(server.client(db=3), 6)
    fill_beyond_memory(client, 30)
    server.run("DEBUG", "POPULATE", 30000)
    wait_until(lambda: client.incr("busy") and 7 << 20 < server.info("memory")["disk_unmovable_bytes"] - empty < 11 << 20,
               "the large values and the small keys are counted")
    assert server.info("memory")["used_memory"] > 20 << 20


@pytest.mark.no_save_points
def test_full_memory_is_healthy_while_the_disk_makes_room(sandbox):
    deployment = start_cluster(sandbox, ["one", "two"], members=1)
    proxy, (first, second) = deployment.proxy, deployment.servers
    before = findings(deployment)
    assert not [name for name in proxy.info("memory") if "disk" in name]
    assert "DISK" not in deployment.ctl("top").output
    proxy.run("CONFIG", "SET", "maxmemory", "12mb", "maxdisk", "128mb")
    fill_beyond_memory(proxy.client(), 40)

    def is_summed():
        own, total = [server.info("memory") for server in (first, second)], proxy.info("memory")
        names = {name for name in own[0] if "disk" in name} - {"disk_status", "disk_direct_io", "disk_in_memory", "disk_makes_room",
                                                               "disk_unmovable_bytes", "disk_reachable_bytes"}
        return all(total[name] == own[0][name] + own[1][name] for name in names) and total

    total = wait_until(is_summed, "the proxy shows the sums")
    assert total["disk_keys"] > 0 and total["disk_status"] == "ok" and total["disk_makes_room"] == 1
    assert 10 < total["proxy_fullest_shard_perc"] < 50
    assert findings(deployment) == before
    top = deployment.ctl("top").output
    assert "DISK" in top and len(re.findall(r"primary .* [1-9]\d?% ", top)) == 2, top

    fail_writes(second)
    fill_until_refused(proxy.client())
    assert [proxy.info("memory")[name] for name in ("disk_status", "disk_makes_room")] == ["failing", 0]


def test_values_that_cannot_leave_memory_end_the_disks_help(sandbox):
    server = sandbox.server(*SMALL_DISK)
    client = server.client()
    wait_until(lambda: not succeeds(client.mset, {os.urandom(100): 1 for _ in range(1000)}), "memory is full", pause_s=0)
    wait_until(lambda: server.info("memory")["disk_makes_room"] == 0, "the disk makes no room")
    assert server.info("memory")["disk_status"] == "ok"
