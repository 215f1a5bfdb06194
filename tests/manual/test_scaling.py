"""Runs the procedures of docs/operations/scaling.md as they are printed. Clients of the proxy must see no error."""
from lib import Counters, Deployment, Host, Operator, page_blocks
from lib.moves import slot_of
from lib.scaling import CLUSTER_MODE, assert_holds, fill, slot_counts

PAGE = "scaling.md"


def start(sandbox, groups, options=CLUSTER_MODE):
    """Returns a running deployment, and its operator. 10.0.0.5 and 10.0.0.6 are new machines."""
    deployment = Deployment(sandbox, groups, use_ctl=True, tolerant=True, server_options=options)
    hosts = dict(enumerate(map(Host, deployment.servers), 1))
    hosts.update({number: Host(sandbox.server(*CLUSTER_MODE, start=False)) for number in (5, 6)})
    operator = Operator(sandbox, hosts)
    operator.variables["SENTINELS"] = deployment.sentinel_addresses()
    return deployment.start(replicate=False), operator


def on_new_machines(operator, block):
    for number in (5, 6):
        operator.run(block, operator.hosts[number])


def load(deployment):
    return Counters(deployment, 4, prefix="load:", pause_s=0.005)


def test_add_and_remove_a_shard_and_a_hot_key(sandbox):
    deployment, operator = start(sandbox, {"one": 2, "two": 2})
    data = fill(deployment, 1000)
    start_server, add = page_blocks(PAGE, "Add a shard")
    remove, stop_server = page_blocks(PAGE, "Remove a shard")
    isolate, = page_blocks(PAGE, "Give a hot key its own shard")
    with load(deployment) as counters:
        on_new_machines(operator, start_server)
        operator.run(add, answer="y\n")
        assert slot_counts(deployment)["three"] == 5461
        operator.run(remove, answer="y\n")
        on_new_machines(operator, stop_server)
        assert slot_counts(deployment) == {"one": 8192, "two": 8192}
        for number in (5, 6):
            operator.hosts[number].nodes["server"].wipe()
        on_new_machines(operator, start_server)
        operator.run(isolate, answer="y\n")
        assert deployment.record().slots["hot"] == str(slot_of("leaderboard"))
    counters.assert_undisturbed()
    assert_holds(deployment, data)


def test_rebalance_move_watch_and_cancel(sandbox):
    deployment, operator = start(sandbox, {"one": 1, "two": 1})
    data = fill(deployment, 4000, 1000)
    by_memory, by_weights = page_blocks(PAGE, "Rebalance")
    move, = page_blocks(PAGE, "Move chosen slots")
    begin, cancel, finish = page_blocks(PAGE, "Watch or cancel a migration")
    with load(deployment) as counters:
        operator.run(by_memory)
        assert slot_counts(deployment)["one"] == 8192
        operator.run(by_weights, answer="y\n")
        assert slot_counts(deployment)["one"] == 10922
        operator.run(move, answer="y\n")
        assert deployment.record().slots["two"].startswith("0-99,200,")
        operator.run(begin)
        assert "migration: running" in operator.run(cancel)
        assert "Done." in operator.run(finish)
        assert deployment.record().slots["two"].startswith("0-4000,")
    counters.assert_undisturbed()
    assert_holds(deployment, data)


def test_from_one_group_to_a_cluster(sandbox):
    deployment, operator = start(sandbox, {"shop": 2}, options=())
    data = fill(deployment, 1000)
    deployment.proxy.client(db=3).set("elsewhere", 3)
    assign, switch = page_blocks(PAGE, "From one group to a cluster")
    start_server, add = page_blocks(PAGE, "Add a shard")
    with load(deployment) as counters:
        on_new_machines(operator, start_server)
        assert "torc-ctl slots shop 0-16383" in operator.run(add, answer="y\n", expected_status=1)
        operator.run(assign)
        assert "cluster-enabled yes" in operator.run(add, answer="y\n", expected_status=1)
        for number in (1, 2):
            operator.run(switch, operator.hosts[number])
            assert_holds(deployment, data)
        operator.run(add, answer="y\n")
        counters.wait_for_progress()
    counters.assert_undisturbed()
    assert slot_counts(deployment) == {"shop": 8192, "three": 8192}
    assert_holds(deployment, data)
    assert deployment.proxy.client(db=3).get("elsewhere") == b"3"
