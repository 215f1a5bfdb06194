"""Runs the restarts by hand of upgrade.md and older-releases.md as they are printed, between earlier releases and these programs."""
import collections
import os
import pathlib

import pytest
import redis

from lib import Counters, Deployment, Operator, page_blocks, wait_until
from lib.scaling import CLUSTER_MODE
from lib.shards import assert_shards_were_crossed

GROUPS = {"one": 3, "two": 3}
KEYS = {b"key:%d" % i: b"value %d" % i for i in range(200)}
Release = collections.namedtuple("Release", "folder is_first upgrade rollback")  # the last two are blocks of the page


@pytest.fixture(params=["released", *(pytest.param(name, marks=pytest.mark.soak) for name in ("second_release", "first_release"))])
def old(request):
    by_hand = page_blocks("upgrade.md", "Restart by hand")
    if request.param != "first_release":
        return Release(request.getfixturevalue(request.param), False, by_hand, by_hand)
    return Release(request.getfixturevalue("first_release"), True, by_hand, page_blocks("../reference/older-releases.md", "Roll back to 0.1.0"))


def start_released(sandbox, released):
    """Returns a running deployment of that release, with acks 1 and KEYS, and its operator."""
    deployment = Deployment(sandbox, GROUPS, use_ctl=True, tolerant=True,
                            server_options=["--cluster-enabled", "yes", "--appendonly", "yes"])
    operator = Operator.of(deployment)
    operator.variables["RELEASE"] = str(sandbox.build)
    operator.variables["CTL"] = sandbox.program("torc-ctl")
    for host in operator.hosts.values():
        host.install(released)
    deployment.ctl_program = released / "torc-ctl"
    deployment.start(replicate=False)
    for group in GROUPS:
        deployment.set_acks(1, group)
    deployment.proxy.client().mset(KEYS)
    return deployment, operator


def assert_all_run(deployment, folder):
    for node in [*deployment.servers, *deployment.sentinels, deployment.proxy]:
        running = pathlib.Path("/proc/%d/exe" % node.info("server")["process_id"])
        assert running.read_bytes() == (folder / os.path.basename(node.program)).read_bytes(), node.name


def assert_has_keys(deployment):
    assert deployment.proxy.client().mget(list(KEYS)) == list(KEYS.values())


def load(deployment, prefix):
    return Counters(deployment, 4, prefix, pause_s=0.002)


def errors_so_far(counters):
    return [error for thread in counters.threads for error in thread.errors]


def test_upgrade_and_rollback_disturb_no_client(sandbox, old):
    """Clients see no error but those that the manual names, all members keep their ids, and shared settings survive."""
    deployment, operator = start_released(sandbox, old.folder)
    ids = deployment.record().ids()
    with load(deployment, "old:") as old_clients:
        operator.follow(*old.upgrade)
        assert_all_run(deployment, sandbox.build)
        # An old primary ends 200 ms after its handover, even if it still owes replies.
        cut_off = collections.Counter(error for error in errors_so_far(old_clients) if "closed the connection" in error or "reset by" in error)
        assert sum(cut_off.values()) <= 3 * len(old_clients.threads)
        deployment.ctl_program = sandbox.program("torc-ctl")
        if old.is_first:
            operator.follow(*page_blocks("../reference/older-releases.md", "Upgrade from 0.1.0"))
            assert all(server.info("replication")["sentinel_managed"] == 1 for server in deployment.servers)
        wait_until(lambda: deployment.ctl("--yes", "user", "set", "shop", "on", ">secret", "+@all").status == 0, "the user is shared")
        deployment.order("config", "set", "maxmemory-samples", 9)
        with load(deployment, "new:") as new_clients:
            operator.variables["RELEASE"] = str(old.folder)
            operator.follow(*old.rollback)
            assert_all_run(deployment, old.folder)
            old_clients.wait_for_progress()
            new_clients.wait_for_progress()
    old_clients.assert_nothing_lost()
    # The old proxy gives a replaced primary only 300 ms to answer.
    assert [error for error in collections.Counter(errors_so_far(old_clients)) - cut_off if "was replaced" not in error] == []
    if not old_clients.errors:
        old_clients.assert_undisturbed()
    new_clients.assert_undisturbed()
    assert_has_keys(deployment)
    assert deployment.record().ids() == ids
    for server in deployment.servers:
        assert server.client(username="shop", password="secret").config_get("maxmemory-samples") == {"maxmemory-samples": "9"}


def test_any_order_with_crashes_of_primaries(sandbox, old, rng):
    """The processes change release in a random order, and a primary is killed twice on the way there and twice on the way back."""
    deployment, operator = start_released(sandbox, old.folder)

    def change_release(blocks):
        steps = [(block, host) for block in blocks for host in operator.hosts_for(block)]
        rng.shuffle(steps)
        for done, (block, host) in enumerate(steps, 1):
            operator.run(block, host)
            if done in (4, 7):
                crash_a_primary()

    def crash_a_primary():
        with load(deployment, "crash-%d:" % rng.getrandbits(32)) as newest_clients:
            primary = deployment.primary(rng.choice(list(GROUPS)))
            primary.kill()
            deployment.wait_for_failover(primary)
            newest_clients.wait_for_progress()
            deployment.recover()
        newest_clients.assert_nothing_lost()

    with load(deployment, "old:") as counters:
        change_release(old.upgrade)
        assert_all_run(deployment, sandbox.build)
        operator.variables["RELEASE"] = str(old.folder)
        change_release(old.rollback)
        assert_all_run(deployment, old.folder)
        counters.wait_for_progress()
    counters.assert_nothing_lost()
    assert_has_keys(deployment)


@pytest.mark.parametrize("old_group", ["one", "two"])
@pytest.mark.fixed_slots
def test_transactions_and_slot_moves_between_releases(sandbox, released, old_group):
    """One shard's primary runs the last release, and so does the other shard's replica."""
    deployment = Deployment(sandbox, {"one": 2, "two": 2}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    for name, (primary, replica) in deployment.groups.items():
        (primary if name == old_group else replica).program = released / "torc-server"
    client = deployment.start(replicate=False).proxy.client()
    fill(client, "moved")
    assert client.msetnx(KEYS)
    assert_shards_were_crossed(deployment)
    before = {key: (client.type(key), client.pexpiretime(key)) for key in client.keys()}
    for target, slots in (("two", "0-8191"), ("one", "1-16383")):
        deployment.order("move", target, slots)
    for group in deployment.groups:
        deployment.hand_over(group)
    assert {key: (client.type(key), client.pexpiretime(key)) for key in client.keys()} == before
    assert_has_keys(deployment)


def test_stopped_deployment_starts_on_the_other_release(sandbox, old, rng):
    """All processes stop, and start in a random order on the other release, with their data and their ids."""
    deployment, _ = start_released(sandbox, old.folder)
    ids = deployment.record().ids()
    nodes = [deployment.proxy, *deployment.sentinels, *deployment.servers]
    for programs in (sandbox.build, old.folder):
        for node in nodes:
            assert node.stop() == 0
        for node in rng.sample(nodes, len(nodes)):
            node.program = str(programs / os.path.basename(node.program))
            node.start()
        deployment.wait_until_healthy()
        deployment.wait_for_writes()
        assert_has_keys(deployment)
        assert deployment.record().ids() == ids


def fill(client, prefix):
    """Writes every type of value, in a small and a large encoding."""
    for size in (3, 700):
        key, items = "%s:%d:" % (prefix, size), {"item %d" % i: i for i in range(size)}
        client.set(key + "string", "x" * size, ex=100000)
        client.incrby(key + "number", size)
        client.rpush(key + "list", *items)
        client.sadd(key + "set", *items)
        client.sadd(key + "integers", *items.values())
        client.hset(key + "hash", mapping=items)
        client.zadd(key + "zset", items)
        client.pfadd(key + "hyperloglog", *items)
        for i in range(size // 3):
            client.xadd(key + "stream", {"field": i})
        client.xgroup_create(key + "stream", "readers", 0)
        client.xreadgroup("readers", "reader", {key + "stream": ">"}, count=2)
    client.function_load("#!lua name=%s\nredis.register_function('%s', function() return 1 end)" % (prefix, prefix))


def contents(server):
    client = server.client()
    return (server.connect().run("DEBUG", "DIGEST"), {key: client.pexpiretime(key) for key in client.keys()},
            {key: client.xpending(key, "readers") for key in client.keys("*stream")}, sorted(map(str, client.function_list())))


@pytest.mark.parametrize("appendonly", ["no", "yes"])
def test_each_release_reads_the_files_of_the_other(sandbox, old, appendonly):
    """An RDB file, or an AOF with its base, goes from the old release to the new one and back, and gains data each time."""
    server = sandbox.server("--appendonly", appendonly, program=old.folder / "torc-server")
    for prefix, programs in (("old", sandbox.build), ("new", old.folder)):
        fill(server.client(), prefix + "_base")
        if appendonly == "yes":
            server.client().bgrewriteaof()
            wait_until(lambda: not server.info("persistence")["aof_rewrite_in_progress"], "the AOF is rewritten")
        fill(server.client(), prefix + "_tail")
        if appendonly == "no":
            server.client().save()
        before = contents(server)
        assert server.stop() == 0
        server.program = str(programs / "torc-server")
        assert contents(server.start()) == before


@pytest.mark.soak
def test_slots_do_not_move_beside_the_first_release(sandbox, first_release):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, tolerant=True, server_options=["--cluster-enabled", "yes"])
    old_server, old_sentinel = deployment.servers[1], deployment.sentinels[2]
    old_server.program, old_sentinel.program = first_release / "torc-server", first_release / "torc-sentinel"
    deployment.start(replicate=False)

    def refusal():
        """Right after their start, the sentinels may accept a plan and then end it."""
        try:
            deployment.sentinels[0].run("SENTINEL", "MIGRATE", "START", "MOVE", "two", "0-99")
        except redis.ResponseError as error:
            return str(error)
        return ""

    wait_until(lambda: f"the sentinel {old_sentinel.address} runs a release" in refusal(), "the old sentinel is named")
    old_sentinel.program = sandbox.program("torc-sentinel")
    old_sentinel.restart()
    wait_until(lambda: f"{old_server.address} of group 'two' runs a release" in refusal(), "the old server is named")
    assert "\nmove " not in deployment.record().text
