"""A machine's shards share the file's `maxdisk` as they share its `memory`, and make room for each other."""
import os
import signal

import pytest
import redis

from deployment.test_lending import MB, TOTAL, fill, infos, total_used
from deployment.test_maxdisk import OPTIONS, restart
from deployment.test_ready import edit, install, is_ready, start
from lib import wait_until
from lib.disk_states import fill_beyond_memory
from lib.disk_values import store, value

DISK = 192 * MB  # of which one shard can fill 92 with values, and 41 without borrowing


def deploy(sandbox, policy, replicas=0, shards=3, memory=TOTAL, **settings):
    return start(sandbox, shards=shards, replicas=replicas, memory=memory * (1 + replicas), maxdisk=DISK * (1 + replicas),
                 options={**OPTIONS, "maxmemory-policy": policy, "appendonly": "no"}, **settings)


def total(machine, name):
    return sum(info[name] for info in infos(machine))


def borrow_disk(machine):
    """Returns the number of keys."""
    assert fill(machine, "b", 1.3, as_keys=True) >= 1.3
    borrower = max(infos(machine), key=lambda info: info["disk_used_bytes"])
    assert borrower["disk_used_bytes"] > borrower["disk_capacity_bytes"] and total(machine, "evicted_keys") == 0
    return machine.client().dbsize()


def test_one_shard_fills_the_machine_and_gives_it_back(sandbox):
    _, machine = deploy(sandbox, "noeviction")
    borrow_disk(machine)
    assert "maxdisk" not in machine.ctl("check", check=False).stdout
    assert 0.7 < fill(machine, "b", as_keys=True) < 1.2
    assert total(machine, "disk_file_bytes") <= DISK and total_used(machine) < 1.02 * TOTAL
    wait_until(lambda: "has reached maxdisk" in machine.ctl("check", check=False).stdout, "check reports it")
    machine.client().flushall()
    assert fill(machine, "c", 2, as_keys=True) >= 2


@pytest.mark.parametrize("tags", ["ba", "bca"])
def test_shards_that_fill_one_after_another_use_the_whole_disk(sandbox, tags):
    """A restore fills them in this way, and needs the room that they had when they filled side by side."""
    _, machine = start(sandbox, shards=len(tags), replicas=0, memory=14 * MB * len(tags), maxdisk=48 * MB * len(tags),
                       options={**OPTIONS, "appendonly": "no"})
    for tag in tags[:-1]:
        fill(machine, tag, 0.62, as_keys=True)

    def is_full():
        fill(machine, tags[-1], as_keys=True)
        return total(machine, "disk_used_bytes") > total(machine, "disk_capacity_bytes") - MB

    wait_until(is_full, "no segment is left unused")
    assert total(machine, "disk_used_bytes") < total(machine, "disk_capacity_bytes") + MB


@pytest.mark.parametrize("policy", ["noeviction", "allkeys-lru"])
def test_neighbours_move_their_values_to_disk(sandbox, policy):
    _, machine = deploy(sandbox, policy)
    fill_beyond_memory(machine.client(), 55)
    assert fill(machine, "b", 0.65) >= 0.65 and total(machine, "evicted_keys") == 0
    assert is_ready(restart(machine)) and total(machine, "evicted_keys") == 0


def test_writers_do_not_wait_forever_for_a_stopped_neighbour(sandbox):
    _, machine = deploy(sandbox, "noeviction")
    fill_beyond_memory(machine.client(), 55)
    neighbour = infos(machine)[1]["process_id"]
    os.kill(neighbour, signal.SIGSTOP)
    try:
        assert 0.35 < fill(machine, "b") < 0.67
    finally:
        os.kill(neighbour, signal.SIGCONT)
    wait_until(lambda: fill(machine, "b", 0.05) >= 0.05, "the neighbour has made room")


def test_a_borrower_keeps_its_keys_in_a_failover_a_restart_and_a_sync(sandbox):
    _, machine = deploy(sandbox, "allkeys-lru", replicas=1)
    count = borrow_disk(machine)

    def both_have_them_on_disk():
        return [info["db0"]["keys"] for info in infos(machine) if info["disk_used_bytes"] > info["disk_capacity_bytes"]] == [count] * 2

    machine.ctl("--yes", "failover", "shard-1")
    wait_until(both_have_them_on_disk, "the failover has kept the keys")
    replica = next(info for info in infos(machine) if info["role"] == "slave" and "db0" in info)
    machine.ctl("down")
    (machine.folder / ("server-%d" % replica["tcp_port"]) / "dump.rdb").unlink()
    assert is_ready(machine.up())
    wait_until(both_have_them_on_disk, "the restart and the sync have kept the keys")
    assert total(machine, "sync_full") and total(machine, "evicted_keys") == 0


def test_a_full_sync_borrows_no_disk_for_a_second_copy(sandbox):
    _, machine = deploy(sandbox, "allkeys-lru", replicas=1)
    count = borrow_disk(machine)
    port = next(info["tcp_port"] for info in infos(machine) if info["role"] == "slave" and "db0" in info)
    replica, syncs = machine.client(port), total(machine, "sync_full")
    wait_until(lambda: replica.dbsize() == count, "the replica has caught up")
    replica.execute_command("VERIFY", "RESYNC")
    wait_until(lambda: total(machine, "sync_full") > syncs and replica.info()["master_link_status"] == "up", "it has synced")
    assert replica.dbsize() == count and total(machine, "evicted_keys") == 0
    assert "beside what is served" in (machine.folder / ("server-%d.log" % port)).read_text()


def test_an_edit_is_judged_by_the_machines_disk(sandbox):
    d, machine = deploy(sandbox, "noeviction", memory=TOTAL // 2)
    count = borrow_disk(machine)
    edit(d, maxdisk=DISK - 12 * MB)
    machine.ctl("--yes", "apply")
    with pytest.raises(redis.ResponseError, match="would fit neither"):
        machine.client(infos(machine)[0]["tcp_port"]).config_set("maxdisk", 32 * MB)
    edit(d, maxdisk=DISK // 2)
    assert "would fit neither" in machine.ctl("--yes", "apply", "--shrink", check=False).stdout
    del d.settings["maxdisk"]
    edit(d, options={**d.settings["options"], "maxdisk": 60 * MB})
    assert "has borrowed disk" in machine.ctl("--yes", "apply", check=False).stdout
    assert machine.client().set("b", 1) and machine.client().dbsize() == count + 1


def test_new_shards_take_a_borrowers_disk_only_with_consent(sandbox):
    d, machine = deploy(sandbox, "allkeys-lru")
    fill(machine, "b", 1.7, as_keys=True)
    edit(d, shards=5)
    assert "add --shrink" in machine.ctl("--yes", "apply", check=False).stdout and total(machine, "evicted_keys") == 0


def test_a_full_cache_gives_disk_to_a_lender_and_to_a_new_shard(sandbox):
    d, machine = deploy(sandbox, "allkeys-lru", shards=2)
    fill(machine, "b", 2.8, as_keys=True)

    def has_disk():
        fill_beyond_memory(machine.client(), 10)
        return infos(machine)[1]["disk_used_bytes"] > DISK / 4

    wait_until(has_disk, "the borrower has made room")
    machine.client().flushall()
    fill_beyond_memory(machine.client(), 200)
    count = machine.client().dbsize()
    edit(d, shards=3)
    assert "--shrink" in machine.ctl("--yes", "apply", check=False).stdout
    machine.ctl("--yes", "apply", "--shrink")
    wait_until(lambda: total(machine, "disk_file_bytes") <= DISK, "the total holds")
    assert machine.client().dbsize() > 0.75 * count


def test_a_long_string_moves_between_shards_without_eviction(sandbox):
    _, machine = deploy(sandbox, "allkeys-lru", shards=2, memory=32 * MB, proxy_options={"request-timeout": 60000})
    client, long = machine.client(), value("long", 22 * MB)
    store(client, "session", 2, 2000)
    client.set("{a}long", long)
    assert client.rename("{a}long", "{b}long") and client.rename("{b}long", "{a}long")
    assert client.get("{a}long") == long and total(machine, "evicted_keys") == 0


def test_release_0_4_gets_only_long_strings_that_fit_into_memory(sandbox, fourth_release):
    install(sandbox, sandbox.build)
    _, machine = deploy(sandbox, "allkeys-lru", shards=1, memory=32 * MB)
    keys = store(machine.client(), "long", 40, 2 * MB)
    install(sandbox, fourth_release)
    said = machine.ctl("--yes", "upgrade", "--force", check=False).stdout
    assert "nothing was restarted" in said and "strings above 1 MB" in said, said
    machine.client().delete(*keys[5:])
    count = 5 + len(store(machine.client(), "short", 40, MB // 2))
    machine.ctl("--yes", "upgrade", "--force")
    assert machine.client().set(keys[0], "new") and machine.client().dbsize() == count


def test_release_0_4_reads_the_loan_of_memory_and_gets_none_of_disk(sandbox, fourth_release):
    install(sandbox, current := sandbox.build)
    _, machine = deploy(sandbox, "allkeys-lru")
    borrow_disk(machine)
    install(sandbox, fourth_release)
    said = machine.ctl("--yes", "upgrade", "--force", check=False).stdout
    assert "nothing was restarted" in said and "borrowed disk" in said, said
    machine.client().flushall()
    fill(machine, "b", 0.6)
    members = machine.client().zcard("b")
    for programs in fourth_release, current:
        install(sandbox, programs)
        machine.ctl("--yes", "upgrade", "--force")
        assert is_ready(machine.up()) and machine.client().zcard("b") == members
    assert total(machine, "machine_maxdisk") == 3 * DISK


def test_a_request_may_use_the_memory_that_the_neighbours_leave(sandbox):
    _, machine = deploy(sandbox, "noeviction")
    keys = store(machine.client(), "{b}", 45, 100000)[:250]
    assert machine.client().mget(keys) == [value(key, 100000) for key in keys]
