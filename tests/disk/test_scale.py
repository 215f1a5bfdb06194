"""Five million values of 1 KB in 512 MB of memory, through all that happens to a deployment.

TORC_TEST_SCALE_DIVISOR divides both numbers. At full size the test needs 60 GB of disk, and a release build."""
import os
import shutil
import time

import pytest

from lib import Counters, Deployment, wait_until
from lib.bulk import MB, Bulk, peak_resident_bytes
from lib.scaling import CLUSTER_MODE

pytestmark = pytest.mark.soak

DIVISOR = int(os.environ.get("TORC_TEST_SCALE_DIVISOR", "1"))
KEYS = 5_000_000 // DIVISOR
MEMORY = max(512 * MB // DIVISOR, 20 * MB)
DISK = 7168 * MB // DIVISOR + 32 * MB
RESIDENT_MAX = MEMORY + MEMORY // 10 + 64 * MB  # the sizing rule
PATIENCE_S = 1200
OPTIONS = (*CLUSTER_MODE, "--maxmemory", MEMORY, "--maxdisk", DISK, "--appendonly", "yes")


class Run:
    """Prints how long each step took, and the peak resident memory of each server so far."""

    def __init__(self, sandbox):
        self.sandbox, self.began_s = sandbox, time.monotonic()
        self.deployment = Deployment(sandbox, {"one": 2}, use_ctl=True, tolerant=True, server_options=OPTIONS).start(replicate=False)
        self.deployment.set_acks(1, "one")

    def check(self, step):
        servers = [server for server in self.deployment.servers if server.is_running()]
        infos = [server.info("everything") for server in servers]
        print("%-12s %4.0f s, peak MB used/resident:" % (step, time.monotonic() - self.began_s),
              *("%d/%d" % (info["used_memory_peak"] // MB, peak_resident_bytes(server) // MB) for server, info in zip(servers, infos)),
              flush=True)
        self.began_s = time.monotonic()
        for server, info in zip(servers, infos):
            assert (info["evicted_keys"], info["disk_blocking_reads"], info["disk_read_errors"]) == (0, 0, 0), server.name
            assert peak_resident_bytes(server) <= RESIDENT_MAX, server.name

    def order(self, *words):
        process = self.sandbox.spawn("ctl", self.deployment.ctl_program, "-s", self.deployment.sentinel_addresses(), "--yes", *words)
        assert process.wait(PATIENCE_S) == 0, process.log()

    def bring_back(self, server):
        server.start_listening()
        wait_until(server.answers, server.name + " has loaded its files", PATIENCE_S)
        wait_until(self.deployment.is_healthy, "the deployment is healthy", PATIENCE_S)


def test_ten_times_the_memory_through_a_deployments_life(sandbox):
    """Nothing is lost or evicted, and each server's resident memory stays within the sizing rule."""
    run = Run(sandbox)
    deployment, backup = run.deployment, sandbox.folder / "backup"
    data = Bulk(KEYS, 1000)
    with Counters(deployment, prefix="load:", pause_s=0.002) as counters:
        data.write(deployment.proxy)
        run.check("fill")

        replica = deployment.replicas("one")[0]
        deployment.set_acks(0, "one")
        replica.stop()
        run.bring_back(replica)
        deployment.set_acks(1, "one")
        counters.wait_for_progress()
        run.check("restart")

        old = deployment.primary("one")
        old.kill()
        wait_until(lambda: deployment.primary("one") is not old, "the replica has taken over")
        run.bring_back(old)
        counters.wait_for_progress()
        run.check("failover")

        deployment.groups["two"] = [sandbox.server(*OPTIONS) for _ in range(2)]
        run.order("add-shard", "two=" + ",".join(server.address for server in deployment.groups["two"]))
        counters.wait_for_progress()
        run.check("added shard")

        run.order("backup", backup)
        counters.wait_for_progress()
        run.check("backup")
    counters.assert_nothing_lost()

    # A key that an earlier step has lost would also be missing from the backup.
    deployment.proxy.client().delete(data.key(0))
    run.order("restore", backup)
    shutil.rmtree(backup)
    run.check("restore")
    data.assert_is_at(deployment.proxy)
    run.order("verify")
    run.check("reading all")
