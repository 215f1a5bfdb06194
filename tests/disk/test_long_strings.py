"""Strings above 1 MB go to disk in parts, and are then like other cold values. tests/sim/disk has the races and the faults."""
import contextlib
import socket

import pytest
from deployment.test_lending import fill, infos
from deployment.test_shared_disk import deploy
from lib import wait_until
from lib.disk_states import damage_values
from lib.disk_values import MB, send_values_to_disk, store, store_unmovable, total, value
from lib.shards import start_shards

OPTIONS = ("--maxmemory", "24mb", "--maxdisk", "160mb", "--save", "", "--rdbcompression", "no")
VALUES = {"k%d" % size: value("k%d" % size, size) for size in (7 * MB, MB + 1, 4 * MB, 16 * MB + 5, 3 * MB - 1)}


def sync(sandbox, server):
    replica = sandbox.server(*OPTIONS, "--replicaof", "127.0.0.1", server.port)
    wait_until(lambda: replica.info("replication")["master_link_status"] == "up", "the replica has the data")
    return replica


def repair(sandbox, server):
    sync(sandbox, server)
    damage_values(server, VALUES)
    wait_until(lambda: total([server], "disk_damaged_keys") == 0, "the replica has repaired the string")


def rewrite(_, server):
    server.client().config_set("appendonly", "yes", "aof-use-rdb-preamble", "no")
    wait_until(lambda: total([server], "aof_rewrites") and not total([server], "aof_rewrite_in_progress"), "the file is written")
    server.client().execute_command("DEBUG", "LOADAOF")


def turn_off(_, server):
    server.client().config_set("maxmemory", "100mb", "maxdisk", 0)
    wait_until(lambda: "All values are in memory again" in server.log(), "the file is closed")


def shrink_memory(_, server):
    server.client().config_set("maxmemory", "10mb")


def reload(_, server):
    server.client().execute_command("DEBUG", "RELOAD")


@pytest.mark.parametrize("event", [reload, rewrite, sync, repair, turn_off, shrink_memory])
def test_long_strings_stay_readable(sandbox, event):
    server = sandbox.server(*OPTIONS)
    for key, data in VALUES.items():
        server.client().set(key, data, ex=9999)
    send_values_to_disk([server])
    server = event(sandbox, server) or server
    client = server.client()
    assert [key for key, data in VALUES.items() if client.strlen(key) != len(data) or client.get(key) != data or client.ttl(key) < 0] == []
    assert server.info("everything").get("disk_blocking_reads", 0) == 0


def test_writers_wait_while_a_long_string_takes_each_segment_that_the_cleaner_frees(sandbox):
    """Every segment is partly dead, but too little of the file to be cleaned in advance. No tick helps in time."""
    server = sandbox.server("--maxmemory", "8mb", "--maxdisk", "32mb", "--disk-segment-bytes", "256kb", "--hz", 1, "--save", "")
    client = server.client()
    for prefix, megabytes in ("old", 22), ("new", 9):
        keys = store(client, prefix, megabytes, 8000)
        send_values_to_disk([server])
        client.delete(*keys[::5], *keys[2::5])
    for n in range(3):
        assert client.set("long%d" % n, value("long", 2 * MB))
    assert client.set("short", 1)


@pytest.mark.fixed_slots
def test_long_strings_move_to_another_shard(sandbox):
    deployment = start_shards(sandbox, 2, OPTIONS)
    client = deployment.proxy.client()
    for key, data in VALUES.items():
        client.set("{b}" + key, data)
    send_values_to_disk(deployment.servers)
    assert deployment.primary("shard0").run("DBSIZE") == len(VALUES)
    status, output = deployment.ctl("--yes", "remove-shard", "shard0")
    assert status == 0, output
    assert [key for key, data in VALUES.items() if client.get("{b}" + key) != data] == []


def test_a_cache_of_long_strings_uses_its_disk_and_gives_it_back(sandbox):
    server = sandbox.server(*OPTIONS, "--maxmemory-policy", "allkeys-lru")
    client, data = server.client(), value("", 5 * MB)
    for n in range(40):
        client.set(n, data)
        assert client.dbsize() >= min(n + 1, 20)
    evicted = total([server], "evicted_keys")
    assert client.save() and total([server], "evicted_keys") <= evicted + 2
    for key in client.keys():
        client.pexpire(key, 1)
    wait_until(lambda: total([server], "disk_file_bytes") <= 4 * MB, "the space has returned")


HUGE = value("huge", 20 * MB)


def read_slowly(server, client):
    with contextlib.ExitStack() as stack:
        replies = []
        for _ in range(4):
            reader = stack.enter_context(socket.create_connection(("127.0.0.1", server.port), 60))
            reader.sendall(b"GET huge\r\n")
            replies.append(stack.enter_context(reader.makefile("rb")))
            assert replies[-1].readline() == b"$%d\r\n" % len(HUGE)
            assert client.set("beside", 1)
        assert total([server], "disk_fetched_values") == 1
        assert all(reply.read(len(HUGE)) == HUGE for reply in replies)


def write_in_pieces(server, client):
    for n in range(50):
        assert client.setrange("huge", n * 1000, "piece") == len(HUGE)
    assert total([server], "disk_fetched_values") < 10
    assert client.save()


def read_with_others(_, client):
    assert client.mget("huge", "small0") == [HUGE, value("small0", 2000)]
    assert client.pipeline().get("small1").getrange("huge", 0, 9).get("small2").execute()[1] == HUGE[:10]


def copy(_, client):
    assert client.copy("huge", "copy")


def combine(server, client):
    days = store(client, "day", 14, MB // 2 - 100)
    send_values_to_disk([server])
    assert client.bitop("OR", "all", *days, "huge") == len(HUGE)


@pytest.mark.parametrize("use", [read_slowly, write_in_pieces, read_with_others, copy, combine])
def test_a_string_above_maxmemory_stays_while_in_use_and_costs_no_key(sandbox, use):
    server = sandbox.server(*OPTIONS, "--maxmemory", "16mb", "--maxmemory-policy", "allkeys-lru")
    client = server.client()
    store(client, "small", 1, 2000)
    client.set("huge", HUGE)
    send_values_to_disk([server])
    use(server, client)
    wait_until(lambda: total([server], "used_memory") < len(HUGE) + 8 * MB and total([server], "disk_used_bytes") > len(HUGE),
               "the string has left again")
    assert client.set("after", 1) and total([server], "evicted_keys") == 0


def test_a_load_holds_few_long_strings_at_once(sandbox):
    server = sandbox.server(*OPTIONS, "--maxmemory", "16mb")
    store(server.client(), "k", 96, 6 * MB)
    reload(sandbox, server)
    assert total([server], "used_memory_peak") < 80 * MB and server.client().dbsize() == 16


def use_in_turn(client, count, rounds):
    for n in range(count * rounds):
        client.setbit("{b}%d" % (n % count), 16 * MB - 999, 1)


def use_until_all_stay(client, count, fetched):
    def all_stay():
        before = fetched()
        use_in_turn(client, count, 10)
        return fetched() == before

    wait_until(all_stay, "the bitmaps stay in memory")


def keep_busy(server, client):
    use_until_all_stay(client, 3, lambda: total([server], "disk_fetched_values"))


def scan(_, client):
    use_in_turn(client, 8, 5)


def write_burst(server, client):
    keep_busy(server, client)
    store(client, "burst", 40, 2 * MB)


def stop_evicting(server, client):
    keep_busy(server, client)
    client.config_set("maxmemory-policy", "noeviction")
    wait_until(lambda: total([server], "disk_keys"), "a bitmap has given way")
    store_unmovable(client, 2)


@pytest.mark.parametrize("policy, use, least_left", [
    ("allkeys-lru", keep_busy, 6000), ("allkeys-lru", scan, 12000), ("allkeys-lru", write_burst, 4000),
    ("noeviction", scan, 12000), ("allkeys-lru", stop_evicting, 6000)])
def test_strings_that_are_used_in_turn_stay_while_they_fit(sandbox, policy, use, least_left):
    server = sandbox.server(*OPTIONS, "--maxmemory", "16mb", "--maxmemory-policy", policy)
    client = server.client()
    for first in range(0, 12000, 200):
        client.mset({"%0990d" % n: 1 for n in range(first, first + 200)})
    use(server, client)
    assert client.set("after", 1) and client.dbsize() > least_left


def test_a_shard_borrows_for_its_busy_strings_until_another_needs_the_memory(sandbox):
    _, machine = deploy(sandbox, "noeviction")
    use_until_all_stay(machine.client(), 11, lambda: sum(info["disk_fetched_values"] for info in infos(machine)))
    assert fill(machine, "c", 0.55) >= 0.55
