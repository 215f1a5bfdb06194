"""Slot moves and changes of pins with a standby site that is slow, or that has only a part of them at a takeover."""
import os

import pytest

from lib import wait_until
from lib.moves import slot_of
from lib.scaling import assert_holds, fill, stored_keys
from lib.takeover import TwoSites, findings
from lib.transactions import key_on

GROUPS = ("shard1", "shard2")


def wait_for_record(pair):
    main, standby = pair.deployment.sentinels
    wait_until(lambda: standby.run("SENTINEL", "RECORD") == main.run("SENTINEL", "RECORD"), "the standby site has the record")


def test_the_source_keeps_its_keys_until_a_slow_standby_has_them(sites):
    pair = TwoSites(sites, GROUPS)
    data = {key: os.urandom(4000) for key in ("key:%d" % i for i in range(8000)) if slot_of(key) < 500}
    pair.deployment.proxy.client().mset(data)
    pair.catch_up(*GROUPS)
    sites.shape(bytes_per_s=400_000)
    pair.deployment.order("move", "shard2", "0-499")
    pair.destroy_main_site()
    assert not any("LOST" in text for text, _ in findings(pair.take_over()))
    assert_holds(pair.deployment, data)


def test_pins_change_while_the_standby_is_cut_off(sites):
    pair = TwoSites(sites, GROUPS)
    data = fill(pair.deployment, 1000)
    sites.cut("us")
    wait_until(lambda: "0 of 2 servers up" in pair.deployment.ctl("status").output, "its servers count as down")
    pair.deployment.order("pin", "key:1*")
    sites.heal()
    pair.catch_up(*GROUPS)
    wait_for_record(pair)
    pair.destroy_main_site()
    assert not findings(pair.take_over())
    assert_holds(pair.deployment, data)


def test_a_move_that_only_the_record_has_is_named_and_can_be_undone(sites):
    pair = TwoSites(sites, GROUPS)
    data = fill(pair.deployment, 1000)
    slots = pair.deployment.record().slots["shard1"]
    for group in GROUPS:
        pair.stall(group)
    before = stored_keys(pair.copies["shard1"])
    pair.deployment.order("move", "shard2", "0-499")
    wait_for_record(pair)
    pair.destroy_main_site()
    moved, missing = sorted(text for text, _ in findings(pair.take_over()))
    assert "0-499 belong to another shard" in moved and "0-499 have LOST THEIR KEYS" in missing
    assert stored_keys(pair.copies["shard1"]) == before
    pair.deployment.order("slots", "shard1", slots, "--force")
    assert_holds(pair.deployment, data)


def test_keys_that_no_copy_has_are_reported(sites):
    pair = TwoSites(sites, GROUPS)
    fill(pair.deployment, 1000)
    pair.stall("shard2")
    pair.deployment.order("move", "shard2", "0-499")
    pair.deployment.order("pin", "key:1*")
    pair.catch_up("shard1")
    wait_for_record(pair)
    pair.destroy_main_site()
    pin, slots = sorted(text for text, _ in findings(pair.take_over()))
    assert "a pin MAY BE MISSING" in pin and "0-499 have LOST THEIR KEYS" in slots


def test_a_forced_failover_to_a_copy_that_missed_a_move_reports_it(sites):
    pair = TwoSites(sites, GROUPS)
    fill(pair.deployment, 1000)
    pair.stall("shard2")
    pair.deployment.order("move", "shard2", "0-499")
    pair.main["shard2"].kill()
    pair.end_stalls()
    wait_until(lambda: "Only standby servers" in pair.deployment.ctl("check").output, "check names the way out")
    pair.deployment.order("failover", "shard2", "--force")
    wait_until(lambda: "0-499 have LOST THEIR KEYS" in pair.deployment.ctl("transactions").output, "the slots are named")


@pytest.mark.fixed_slots
def test_a_copy_that_missed_the_removal_of_a_shard_is_reported(sites):
    """The only trace of the half transaction has left with shard1."""
    pair = TwoSites(sites)
    keys = [key_on(pair.deployment, group) for group in ("shard1", "shard3")]
    pair.stall("shard3")
    pair.deployment.proxy.client().msetnx(dict.fromkeys(keys, 1))
    pair.deployment.order("move", "shard2", pair.deployment.record().slots["shard1"])
    pair.deployment.order("remove-shard", "shard1")
    pair.catch_up("shard2")
    wait_for_record(pair)
    pair.destroy_main_site()
    del pair.deployment.groups["shard1"]
    found = findings(pair.take_over())
    assert pair.deployment.proxy.client().mget(keys) == [b"1", None]
    assert len(found) == 1 and "with shard1 MAY BE HALF APPLIED" in found[0][0]
