"""A new or returning shard protects its data as the others do, or torc-ctl names the difference."""
import json
import re
import resource

import pytest
from lib import Deployment, wait_until
from lib.scaling import CLUSTER_MODE, assert_holds, fill, slot_counts

DURABLE = ("--appendonly", "yes")
CACHE = ("--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru")
NO_CONFIG = ("--rename-command", "CONFIG", "")


def start(sandbox, groups, *options):
    return Deployment(sandbox, groups, sentinels=1, use_ctl=True, tolerant=True,
                      server_options=(*CLUSTER_MODE, *options)).start(replicate=False)


def new_shard(deployment, name, *options_of_members):
    deployment.groups[name] = [deployment.sandbox.server(*CLUSTER_MODE, *options) for options in options_of_members]
    return name + "=" + ",".join(server.address for server in deployment.groups[name])


def refusal(deployment, *words):
    status, output = deployment.ctl("--yes", *words)
    assert status == 1, output
    return output.splitlines()[-1]


def findings(deployment, kind):
    """Only those about groups: a single sentinel is a problem too."""
    found = json.loads(deployment.order("--json", "status"))["findings"]
    return " ".join(finding["text"] for finding in found if finding["kind"] == kind and finding["group"])


def wait_until_no_problem(deployment):
    wait_until(lambda: findings(deployment, "problem") == "", "no group has a problem", pause_s=0.1)


def library(name):
    return "#!lua name=%s\nredis.register_function('price', function() return '%s' end)" % (name, name)


@pytest.mark.no_save_points
def test_durable_keys_do_not_move_to_a_volatile_shard(sandbox):
    """The advice removes the difference. The next shard gets the shared option by itself."""
    deployment = start(sandbox, {"one": 1}, *DURABLE)
    data = fill(deployment, 100)
    shard = new_shard(deployment, "two", ())
    assert "No member of two has an append-only file" in deployment.order("add-shard", shard, "--dry-run")
    assert "torc-ctl config set appendonly yes" in refusal(deployment, "add-shard", shard)
    assert slot_counts(deployment) == {"one": 16384}
    deployment.order("config", "set", "appendonly", "yes")
    deployment.order("add-shard", shard)
    deployment.order("add-shard", new_shard(deployment, "three", ()))
    assert "differs" not in findings(deployment, "notice")
    assert_holds(deployment, data)


def test_intended_differences_are_only_named(sandbox):
    """A larger machine, a replica that persists for its primary, and a reserved shard. CONFIG is disabled."""
    deployment = start(sandbox, {"one": 2}, *DURABLE, *CACHE, *NO_CONFIG)
    larger = (*CACHE, "--maxmemory", "200mb", *NO_CONFIG)
    output = deployment.order("add-shard", new_shard(deployment, "two", larger, (*larger, *DURABLE)))
    output += deployment.order("add-shard", new_shard(deployment, "hot", (), ()), "--slot-of", "key")
    wait_until_no_problem(deployment)
    for said in output, findings(deployment, "notice"):
        assert "appendonly is 'no', not 'yes'; maxmemory is '209715200', not '104857600'" in said
        assert "No member of hot has an append-only file" in said


@pytest.mark.no_save_points
def test_a_returning_shard_is_compared_and_loses_its_old_functions(sandbox):
    deployment = start(sandbox, {"one": 1, "two": 1}, *CACHE)
    one, two = deployment.servers
    deployment.order("rebalance", "--weights", "two=0")
    one.run("FUNCTION", "LOAD", library("current"))
    two.run("FUNCTION", "LOAD", library("former"))
    two.run("CONFIG", "SET", "maxmemory-policy", "noeviction")
    assert "evicts keys that the other would keep" in refusal(deployment, "rebalance")
    two.run("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
    assert "The move replaces them" in deployment.order("rebalance")
    assert two.run("FUNCTION", "LIST", "WITHCODE") == one.run("FUNCTION", "LIST", "WITHCODE") != []
    assert findings(deployment, "problem") == ""

    two.run("FUNCTION", "LOAD", "REPLACE", library("current") + " -- changed")
    two.run("CONFIG", "SET", "save", "900 1")
    problems = findings(deployment, "problem")
    assert "The function libraries of " + two.address in problems and "No member of one saves snapshots" in problems


def test_create_and_add_name_differences(sandbox):
    deployment = start(sandbox, {"one": 1}, *DURABLE)
    replica = sandbox.server(*CLUSTER_MODE, *DURABLE, "--appendfsync", "no", "--promise", "cart:*", "synced", "--user", "extra", "on")
    output = deployment.order("add", "one", replica.address)
    assert "appendfsync is 'no', not 'everysec'; promise has another value" in output and "The users of " + replica.address in output
    assert replica.follows(deployment.primary("one"))
    assert "min-replicas-ack is '1', not '0'" in deployment.order(
        "--dry-run", "create", new_shard(deployment, "other", (), ("--min-replicas-ack", 1)))


@pytest.mark.no_save_points
def test_a_setting_is_done_only_when_it_is_on_every_disk(sandbox):
    deployment = start(sandbox, {"one": 2})
    fill(deployment, 200, 1000)
    primary, replica = deployment.primary("one"), deployment.replicas("one")[0]
    deployment.order("config", "set", "rdbcompression", "no")
    resource.prlimit(primary.pid, resource.RLIMIT_FSIZE, (100_000, resource.RLIM_INFINITY))
    status, output = deployment.ctl("config", "set", "appendonly", "yes")
    assert status == 1 and primary.address + ": it cannot write its append-only file" in output and "Done" not in output
    assert re.search(primary.address + " of one cannot [a-z ]+ its append-only file", findings(deployment, "problem"))
    primary.run("BGSAVE", "SCHEDULE")
    wait_until(lambda: "The last snapshot of " + primary.address in findings(deployment, "notice"), "the snapshot is reported", pause_s=0.2)

    resource.prlimit(primary.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    deployment.order("config", "set", "appendonly", "yes")
    for server in primary, replica:
        assert [server.info("persistence")[field] for field in ("aof_enabled", "aof_rewrite_in_progress")] == [1, 0]
    wait_until_no_problem(deployment)

    (replica.folder / "torc.shared").unlink()
    (replica.folder / "torc.shared" / "obstacle").mkdir(parents=True)
    status, output = deployment.ctl("user", "set", "shop", "on")
    assert status == 1 and replica.address + ": it cannot store the change" in output
