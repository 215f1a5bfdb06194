"""Transactions across shards and slot moves use no feature level that one of their shards lacks."""
import pytest

from lib.deployment import Deployment
from lib.levels import add, refused
from lib.moves import slot_of, start_move, wait_for_copy, wait_for_plan
from lib.scaling import CLUSTER_MODE
from lib.transactions import key_on, wait_until_settled

pytestmark = pytest.mark.soak
ADD_TO_FIRST = "redis.call('TALLY.ADD', KEYS[1], 0, 1) return redis.call('SET', KEYS[2], 1)"


def start(sandbox, old, names):
    """A shard whose name ends in `old` runs release 0.2.0; one that ends in `mixed` has a replica that does."""
    groups = {name: 2 if name.endswith("mixed") else 1 for name in names}
    deployment = Deployment(sandbox, groups, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    for name, servers in deployment.groups.items():
        if name.endswith(("old", "mixed")):
            servers[-1].program = old
    deployment.start(replicate=False)
    deployment.proxy.client().flushall()
    return deployment


def add_and_set(client, tally, plain):
    return client.pipeline().execute_command("TALLY.ADD", tally, 0, 1).set(plain, 1).execute()


@pytest.mark.fixed_slots
def test_transactions(sandbox, old):
    """The shard with the last name coordinates."""
    deployment = start(sandbox, old, ["a-old", "b-mixed", "c", "d", "e-mixed", "f-old"])
    a_old, b_mixed, c, d, e_mixed, f_old = (key_on(deployment, name) for name in deployment.groups)
    client = deployment.proxy.client()
    for key, shard in ((a_old, "a-old"), (b_mixed, "b-mixed")):
        with refused(shard):
            add_and_set(client, key, d)
        with refused(shard):
            client.eval(ADD_TO_FIRST, 2, key, d)
    with refused(deployment.groups["e-mixed"][1].address):
        add_and_set(client, e_mixed, c)
    assert client.dbsize() == 0

    add(deployment.proxy, d)
    payload = client.dump(d)
    for key, shard in ((a_old, "a-old"), (b_mixed, "b-mixed")):
        with refused(shard):
            client.rename(d, key)
        with refused(shard):
            client.pipeline().restore(key, 0, payload).set(c, 1).execute()
    assert client.rename(d, c)
    with refused(deployment.groups["e-mixed"][1].address):
        client.rename(c, e_mixed)
    with refused("coordinates"):
        client.rename(c, f_old)
    with refused("a-old"):
        client.pipeline().rename(c, a_old).set(d, 1).execute()
    assert client.keys() == [c.encode()]

    assert add_and_set(client, c, a_old) == [2, True]
    assert client.eval(ADD_TO_FIRST, 2, c, d) and client.execute_command("TALLY.GET", c, 0) == 3
    assert client.rename(a_old, f_old) and client.rename(f_old, b_mixed) and client.rename(b_mixed, e_mixed)
    wait_until_settled(deployment)
    assert all(servers[0].info("stats")["sync_full"] == len(servers) - 1 for servers in deployment.groups.values())


@pytest.mark.fixed_slots
def test_slot_moves(sandbox, old):
    deployment = start(sandbox, old, ["mixed", "new", "old", "source"])
    client, key = deployment.proxy.client(), key_on(deployment, "source")
    add(deployment.proxy, key)
    for target in ("old", "mixed"):
        status, output = deployment.ctl("--yes", "move", target, slot_of(key))
        assert status != 0 and "upgrade all servers of '%s'" % target in output, output
    deployment.order("move", "new", slot_of(key))
    assert add(deployment.primary("new"), key) == 2

    plain = key_on(deployment, "old")
    client.set(plain, "value")
    for target in ("new", "mixed", "old"):
        deployment.order("move", target, slot_of(plain))
        assert deployment.primary(target).run("GET", plain) == "value"


@pytest.mark.fixed_slots
def test_writes_during_a_move_to_the_second_release(sandbox, old):
    deployment = start(sandbox, old, ["old", "source"])
    source, client = deployment.primary("source"), deployment.proxy.client()
    moving = key_on(deployment, "source")
    staying = key_on(deployment, "source", "other")
    assert slot_of(moving) != slot_of(staying)
    client.mset({"{%s}%d" % (moving, i): "x" * 1000 for i in range(2000)})
    start_move(deployment, "old", str(slot_of(moving)), bandwidth=1000)
    wait_for_copy(source)
    with refused("'old'"):
        add(deployment.proxy, moving)
    assert add(deployment.proxy, staying) == 1

    assert client.rename(staying, moving)  # no gate sees this one, so the move fails
    assert "upgrade all servers" in str(wait_for_plan(deployment, "failed"))
    assert add(deployment.proxy, moving) == 2 and client.dbsize() == 2001
