"""Homes of groups and pins. tests/sim/sentinel/sites_test.c has the timing of a return."""
import os
import statistics
import time

import pytest
import redis

from lib import Counters, wait_until
from lib.moves import slot_of, wait_for_plan
from lib.scaling import CLUSTER_MODE, group_of
from lib.transactions import key_on

PROOF = "The keys of eu:* are stored only in eu"


def assert_refused(deployment, text, *words):
    result = deployment.ctl("--yes", *words)
    assert result.status == 1 and text in result.output, result


def wait_for_check(deployment, status, text):
    def agrees():
        result = deployment.ctl("check")
        return result.status == status and text in result.output and result.output

    return wait_until(agrees, "check exits with %d and says '%s'" % (status, text))


def test_a_primary_returns_after_maintenance(sites):
    deployment = sites.deployment({"shop": "us eu asia"}, "eu us asia", tolerant=True).start()
    assert_refused(deployment, "has no server in the site mars", "home", "shop", "mars")
    assert_refused(deployment, "is in the site", "home", "shop", "eu", "--only")
    with Counters(deployment, count=2, pause_s=0.02) as counters:
        assert "its primary is there" in deployment.order("home", "shop", "eu")
        at_home = deployment.primary("shop")
        deployment.hand_over("shop")
        wait_for_check(deployment, 0, "is not in its home eu: it was handed over on request")
        at_home.restart()
        wait_until(lambda: deployment.primary("shop") is at_home, "the primary is back")
        counters.wait_for_progress()
    counters.assert_undisturbed()


def test_a_return_waits_for_an_upgrade(sites):
    deployment = sites.deployment({"shop": "us eu asia"}, "eu us asia", tolerant=True).start()
    upgrade = deployment.primary("shop").client(single_connection_client=True)
    upgrade.execute_command("TRANSFER", "CLAIM", "upgrade")
    deployment.wait_until_check_passes()
    deployment.sentinel().execute_command("SENTINEL", "HOME", "shop", "eu")
    wait_for_check(deployment, 0, "is not in its home eu: it waits for the end of an operation")
    upgrade.connection.disconnect()
    wait_until(lambda: deployment.ctl("check").status == 0 and deployment.primary_site("shop") == "eu", "the primary is at home")


def test_pinned_keys_stay_at_home(sites):
    deployment = sites.deployment({"world": "us asia eu", "europe": "eu"}, "eu us asia", proxies="eu us", tolerant=True).start()
    near, far = (sites.sandbox.server(*CLUSTER_MODE, "--site", site, machine=sites.add_machine(site)) for site in ("eu", "us"))
    client = deployment.proxies["eu"].client()
    keys = {"eu:%d" % i: i for i in range(50)}
    client.mset(keys)
    deployment.order("move", "world", "--slot-of", "eu:")
    assert_refused(deployment, "no shard with that home", "home", "--pin", "eu:*", "eu")
    deployment.order("add", "europe", far.address)
    deployment.order("remove", "europe", far.address)  # it keeps replicating
    deployment.order("home", "europe", "eu", "--only")
    wait_until(lambda: "must stay in eu" in far.log(), "the primary refuses the server of another site")
    deployment.order("add", "europe", near.address)
    deployment.order("pin", "db2")
    assert_refused(deployment, "db2 comes before prefixes", "home", "--pin", "eu:*", "eu", "--only")
    deployment.order("unpin", "db2")
    deployment.order("home", "--pin", "eu:*", "eu", "--only")
    wait_for_check(deployment, 0, PROOF)

    for words in (["move", "world", "--slot-of", "eu:1"], ["slots", "world", "0-16383", "--force"], ["remove-shard", "europe"],
                  ["home", "europe", "--none"], ["home", "europe", "eu"], ["add", "europe", far.address]):
        assert_refused(deployment, "must stay", *words)
    assert_refused(deployment, "it has a home", "unpin", "eu:*")
    assert_refused(deployment, "out of eu", "pin", "--db", 2)
    deployment.order("rebalance", "--weights", "europe=0")
    assert deployment.record().slots["europe"].isdigit()
    assert deployment.proxies["us"].client().mget(keys) == [b"%d" % i for i in keys.values()]
    assert not deployment.primary("world").client().keys("eu:*")

    sites.shape(round_trip_ms=200)
    deployment.order("acks", "europe", 1)
    times_s = []
    for i in range(300):
        began_s = time.perf_counter()
        client.set("eu:1", i)
        times_s.append(time.perf_counter() - began_s)
    print("a write at home takes %.2f ms at the median" % (1000 * statistics.median(times_s)))
    assert statistics.median(times_s) < 0.05  # it crosses no link; a busy machine allows no tighter bound
    sites.shape(round_trip_ms=0)
    deployment.order("acks", "europe", 0)

    near.run("CONFIG", "SET", "site", "us")
    assert PROOF not in wait_for_check(deployment, 1, "its member %s is not in that site" % near.address)
    near.run("CONFIG", "SET", "site", "eu")
    wait_for_check(deployment, 0, PROOF)
    stranger = deployment.primary("europe").client().connection_pool.make_connection()
    stranger.send_command("SYNC")
    with pytest.raises(redis.ResponseError, match="must stay in eu"):
        stranger.read_response()
    stranger.send_command("REPLCONF", "site-link", "eu")
    stranger.send_command("PSYNC", "?", -1)
    wait_until(lambda: deployment.primary("europe").info("replication")["connected_slaves"] == 2, "it replicates")
    assert PROOF not in wait_for_check(deployment, 1, "has a replica that is no member")
    stranger.disconnect()
    assert far.info("replication")["master_link_status"] == "down"


@pytest.mark.fixed_slots
def test_slots_that_are_used_with_a_pin_come_to_its_home(sites):
    deployment = sites.deployment({"world": "us", "europe": "eu"}, "eu us asia", tolerant=True, automatic_moves=True).start()
    deployment.order("home", "europe", "eu", "--only")
    for pin in ("eu:*", "de:*"):
        deployment.order("home", "--pin", pin, "eu", "--only")
    client, heavy = deployment.proxy.client(), key_on(deployment, "world", "queue")
    client.rpush(heavy, *[os.urandom(1000) for _ in range(4000)])  # without the home, the lighter slot would move
    for sentinel in deployment.sentinels:
        sentinel.run("SENTINEL", "CROSSINGS", "crossing %d,%d" % (slot_of("eu:"), slot_of(heavy)))
    wait_until(lambda: group_of(deployment, heavy) == "europe", "the other slot has moved")
    wait_for_plan(deployment)
    assert_refused(deployment, "must stay", "move", "world", "--slot-of", "eu:1")
    deployment.order("rebalance", "--weights", "europe=0")
    assert group_of(deployment, "eu:") == group_of(deployment, heavy) == "europe"
    deployment.order("rebalance")
    assert set(deployment.record().slots["europe"].split(",")) == {str(slot_of(key)) for key in ("eu:", "de:", heavy)}


def test_a_sentinel_of_the_second_release(sites, second_release):
    """It keeps homes from being set, carries the sites along, and can lead a failover although leases are extended."""
    deployment = sites.deployment({"shop": "eu us asia"}, "asia us eu", tolerant=True)
    older = deployment.sentinels[2]
    older.program = str(second_release / "torc-sentinel")
    del older.options[-2:]
    deployment.start()
    sites.shape(round_trip_ms=80)
    assert_refused(deployment, "the site of the sentinel %s is not known" % older.address, "home", "shop", "eu")
    assert_refused(deployment, "upgrade it first", "-s", older.address, "home", "shop", "eu")
    wait_until(lambda: deployment.record().text.count("round-trip ") == 3, "the round trips are recorded")
    deployment.order("-s", older.address, "failover", "shop")
    deployment.wait_for_writes()
    assert deployment.record().text.count("\nsite shop ") == 3
