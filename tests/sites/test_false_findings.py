"""With a standby site, every new primary audits its transactions. It reports nothing while the data is consistent."""
import pytest

from lib import wait_until
from lib.takeover import TwoSites
from lib.transactions import count, key_on, multi
from lib.wait import succeeds

pytestmark = pytest.mark.fixed_slots

# With `appendfsync everysec`, a killed primary can lack an entry that the standby has. The shard then waits for a forced failover.
OPTIONS = ["--appendonly", "yes", "--appendfsync", "always", "--transaction-trace-bytes", "64kb", "--enable-debug-command", "yes"]


def write(deployment, *groups):
    deployment.proxy.client().pipeline().mset({key_on(deployment, group): 1 for group in groups}).execute()


def restart_and_audit(pair, group):
    server = pair.main[group]
    server.run("BGREWRITEAOF")  # so that evicted traces do not come back
    wait_until(lambda: not server.info("persistence")["aof_rewrite_in_progress"], "the rewrite has ended")
    server.restart()
    wait_until(lambda: succeeds(write, pair.deployment, group), "it is the primary again")
    wait_until(lambda: not count(server, "transaction_audit_pending"), "it has compared its transactions")


def findings_after_restart(pair, *groups):
    for group in groups:
        restart_and_audit(pair, group)
    return pair.listed_findings()


def test_parts_that_write_nothing(sites):
    pair = TwoSites(sites, server_options=OPTIONS)
    connection = pair.deployment.proxy.connect()
    first, second, third = (key_on(pair.deployment, group) for group in pair.main)
    with pair.deployment.proxy.client().pipeline() as watching:
        watching.watch(first)
        watching.multi()
        watching.set(second, 1).set(third, 1).execute()
    multi(connection, ("GET", first), ("INCR", third))
    multi(connection, ("MSETNX", first, 1, second, 1))
    client = pair.deployment.proxy.client()
    client.mget(first, second, third)
    client.copy(second, third, replace=True)
    client.eval("return 1", 3, first, second, third)
    assert not succeeds(client.rename, first, third)
    write(pair.deployment, *pair.main)
    assert findings_after_restart(pair, *pair.main) == []


def test_a_restore_after_a_shard_has_lost_its_data(sandbox, sites):
    pair = TwoSites(sites, server_options=OPTIONS)
    deployment = pair.deployment
    write(deployment, *pair.main)
    write(deployment, "shard1", "shard3")  # shard2 never sees this number
    deployment.order("backup", sandbox.folder / "backup")
    empty = sandbox.server()
    empty.run("SAVE")
    (empty.folder / "dump.rdb").replace(pair.main["shard1"].folder / "dump.rdb")
    pair.main["shard1"].run("DEBUG", "RELOAD", "NOSAVE")
    deployment.order("restore", sandbox.folder / "backup")
    write(deployment, *pair.main)
    assert findings_after_restart(pair, "shard2", "shard3") == []


def test_a_new_shard_with_the_name_of_a_removed_one(sandbox, sites):
    pair = TwoSites(sites, server_options=OPTIONS)
    deployment = pair.deployment
    write(deployment, "shard1", "shard3")  # shard2 never sees this number
    deployment.order("remove-shard", "shard1")
    new = [sandbox.server(*pair.main["shard2"].options, "--site", site, machine=sites[site]) for site in ("eu", "us")]
    deployment.order("add-shard", "shard1=" + ",".join(server.address for server in new))
    deployment.groups["shard1"] = new
    write(deployment, *pair.main)
    assert findings_after_restart(pair, "shard2", "shard3") == []
