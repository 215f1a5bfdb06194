"""Rate limits through the proxy, across shards and after a failover. Periods are so long that nothing refills."""
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib import ROOT, Deployment, wait_until
from lib.repair import wait_until_caught_up
from lib.scaling import CLUSTER_MODE
from lib.shards import start_shards, transactions_across
from lib.transactions import key_on

ALGORITHMS = ("FIXED-WINDOW", "SLIDING-WINDOW", "TOKEN-BUCKET", "LEAKY-BUCKET")
YEAR_MS = 365 * 86400 * 1000


@pytest.mark.quick
@pytest.mark.fixed_slots
def test_users_share_their_tenants_limit_across_shards(sandbox):
    deployment = start_shards(sandbox, 2)
    for algorithm in ALGORITHMS:
        tenant = key_on(deployment, "shard0", "tenant-" + algorithm)
        users = [key_on(deployment, "shard%d" % (i % 2), "user%d-%s" % (i, algorithm)) for i in range(4)]

        def allowed_of(user, algorithm=algorithm, tenant=tenant):
            c = deployment.proxy.connect()
            allowed = sum(c.run("RATELIMIT", 2, user, algorithm, 10, YEAR_MS, tenant, algorithm, 25, YEAR_MS)[0] for _ in range(15))
            assert c.run("RATELIMIT", 1, user, algorithm, 10, YEAR_MS, "COST", 0)[2] == 10 - allowed
            return allowed

        with ThreadPoolExecutor(len(users)) as pool:
            assert sum(pool.map(allowed_of, users)) == 25
    assert transactions_across(deployment) > 0


def test_limits_hold_after_a_failover(sandbox):
    deployment = Deployment(sandbox, {"one": 3}, use_ctl=True, server_options=CLUSTER_MODE, proxy_options=()).start()
    deployment.set_acks(1, "one")
    requests = [("RATELIMIT", 1, algorithm, algorithm, 3, YEAR_MS) for algorithm in ALGORITHMS]
    requests.append(("CL.THROTTLE", "cell", 2, 1, YEAR_MS // 1000))
    c = deployment.proxy.connect()
    for request in requests:
        assert [c.run(*request)[2] for _ in range(2)] == [2, 1]

    old = deployment.primary("one")
    old.kill()
    deployment.wait_for_failover(old)
    wait_until(deployment.accepts_writes, "the proxy uses the new primary")
    for request in requests:
        allowed = 0 if request[0] == "CL.THROTTLE" else 1
        assert [c.run(*request)[0] for _ in range(2)] == [allowed, 1 - allowed]


def test_limits_hold_after_a_restart(sandbox):
    server = sandbox.server("--appendonly", "yes")
    for algorithm in ALGORITHMS:
        assert server.run("RATELIMIT", 1, algorithm, algorithm, 3, YEAR_MS, "COST", 2)[2] == 1
    server.restart()
    for algorithm in ALGORITHMS:
        assert server.run("RATELIMIT", 1, algorithm, algorithm, 3, YEAR_MS, "COST", 2)[:3] == [0, 3, 1]


def test_a_primary_whose_clock_is_behind_locks_no_user_out(sandbox):
    offset_file = sandbox.folder / "clock"
    offset_file.write_bytes(struct.pack("q", -86400))
    library = sandbox.preload_library(ROOT / "tests" / "failover" / "clock.c")
    primary, replica = sandbox.server(), sandbox.server(env={"LD_PRELOAD": library, "TORC_TEST_CLOCK": str(offset_file)})
    replica.follow(primary)
    for algorithm in ALGORITHMS:
        assert primary.run("RATELIMIT", 1, algorithm, algorithm, 3, 600_000, "COST", 3)[0] == 1
    wait_until_caught_up(primary, replica)
    primary.kill()
    replica.run("REPLICAOF", "NO", "ONE")
    for algorithm in ALGORITHMS:
        allowed, _, _, retry_s, _, _ = replica.run("RATELIMIT", 1, algorithm, algorithm, 3, 600_000)
        assert not allowed and retry_s <= 800 and replica.run("TTL", algorithm) <= 1200, algorithm


def test_a_changed_plan_holds_across_an_upgrade_and_a_rollback(sandbox, released):
    server = sandbox.server("--appendonly", "yes", program=released / "torc-server")
    for algorithm in ALGORITHMS:
        assert server.run("RATELIMIT", 1, algorithm, algorithm, 100, YEAR_MS, "COST", 100)[0] == 1
    for program in (sandbox.program("torc-server"), released / "torc-server"):
        server.stop()
        server.program = str(program)
        server.start()
        wait_until(lambda: not server.info("persistence")["loading"], "it has loaded its files")
        for algorithm in ALGORITHMS:
            allowed, _, _, retry_s, _, _ = server.run("RATELIMIT", 1, algorithm, algorithm, 10, 3_600_000)
            assert not allowed and retry_s <= 7200, algorithm
