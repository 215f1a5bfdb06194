"""Pins in deployments of real processes. No key may ever be hidden."""
import json
import shutil
import threading

import pytest
import redis

from lib import ROOT, ReplyError, javascript, wait_until
from lib.moves import sentinels_paused, slot_of
from lib.scaling import CLUSTER_MODE, new_shard, start_cluster
from lib.shards import start_shards
from lib.transactions import key_on

NAMES = ["bull:%d" % i for i in range(40)] + ["bull:{tag}:x"]
PLAIN = ["key:%d" % i for i in range(40)]
UNDECLARED = "for i = 1, 40 do redis.call('incr', ARGV[1] .. i) end return 1"


def ctl(deployment, *words):
    code, output = deployment.ctl(*words)
    assert code == 0, output
    return output


def refusal(deployment, *words):
    code, output = deployment.ctl(*words)
    assert code == 1, output
    return output


def pins_of(server):
    return server.connect().info("cluster_pins")


def wait_for_pin(deployment, db, key, slot):
    """Until the proxy has it too. Each connection may go to another thread."""
    wait_until(lambda: all(deployment.proxy.client(db=db).execute_command("CLUSTER KEYSLOT", key) == slot for _ in range(8)),
               "the proxy has the pin")


def pin_both(deployment):
    ctl(deployment, "pin", "bull:*")
    ctl(deployment, "pin", "--db", 2)
    wait_for_pin(deployment, 2, "x", slot_of("db2"))


def owner(deployment, pin):
    return {one["pin"]: one["group"] for one in json.loads(ctl(deployment, "--json", "status"))["pins"]}[pin]


def write(deployment, names, db=0):
    client = deployment.proxy.client(db=db)
    for name in names:
        client.set(name, name)


def assert_holds(deployment, names, db=0):
    client = deployment.proxy.client(db=db)
    assert [client.get(name) for name in names] == [name.encode() for name in names]


def fill(deployment):
    write(deployment, NAMES + PLAIN)
    write(deployment, NAMES + PLAIN, 2)


def assert_filled(deployment):
    assert_holds(deployment, NAMES + PLAIN)
    assert_holds(deployment, NAMES + PLAIN, 2)
    wait_until(lambda: all(server.info("cluster")["cluster_kept_keys"] == 0 for server in deployment.servers), "no key is hidden")


def keys_in_slot(server, db, slot):
    connection = server.connect()
    connection.run("SELECT", db)
    return connection.run("CLUSTER", "COUNTKEYSINSLOT", slot)


@pytest.mark.quick
def test_pinned_keys_share_a_slot(sandbox):
    deployment = start_cluster(sandbox)
    client, second = deployment.proxy.client(), deployment.proxy.client(db=2)
    deployment.proxy.client(db=5).set("bull:old", 1)
    pin_both(deployment)
    assert deployment.proxy.client(db=5).getdel("bull:old") == b"1"
    assert "overlaps" in refusal(deployment, "pin", "bull:a:*")
    assert deployment.ctl("pin", "bu?l")[0] == 2

    fill(deployment)
    assert keys_in_slot(deployment.primary(owner(deployment, "bull:*")), 0, slot_of("bull:")) == len(NAMES)
    assert keys_in_slot(deployment.primary(owner(deployment, "db2")), 2, slot_of("db2")) == len(NAMES + PLAIN)
    assert client.eval(UNDECLARED, 1, "bull:q", "bull:q:") == second.eval(UNDECLARED, 1, "a", "n") == 1
    assert client.eval(UNDECLARED, 1, "other:q", "other:") == 1
    assert client.delete(*("other:%d" % i for i in range(1, 41))) == 40
    assert second.rename("n1", "other") and client.copy("bull:q:1", "bull:copy", destination_db=1)
    client.rpush("bull:list", 2, 1)
    assert client.sort("bull:list", get="bull:*") == [b"bull:1", b"bull:2"]
    for command in ["MOVE", "key:1", 0], ["COPY", "key:1", "b", "DB", 0], ["SWAPDB", 1, 2]:
        with pytest.raises(redis.ResponseError, match="pinned database"):
            second.execute_command(*command)
    direct = deployment.servers[0].connect()
    assert [direct.run(*words) for words in (["MULTI"], ["SELECT", 2])] == [b"OK", b"QUEUED"]
    with pytest.raises(ReplyError, match="pinned database"):
        direct.run("EXEC")

    with client.pubsub(ignore_subscribe_messages=True) as subscriber:
        subscriber.subscribe("bull:events")
        wait_until(lambda: second.publish("bull:events", "x") and subscriber.get_message(timeout=0.1), "channels are not pinned")
    ctl(deployment, "unpin", "bull:*")
    ctl(deployment, "unpin", "--db", 2)
    assert_filled(deployment)


def test_a_script_without_keys_follows_a_pinned_argument(sandbox):
    """Django Channels passes its keys that way."""
    deployment = start_cluster(sandbox, ("one", "two"))
    prefix = next(text for text in ("p%d:" % i for i in range(99)) if slot_of(text) >= 8192)  # not on the shard of slot 0
    deployment.order("pin", prefix + "*")
    client = deployment.proxy.client()
    wait_until(lambda: all(client.execute_command("CLUSTER KEYSLOT", prefix + end) == slot_of(prefix) for end in "ab"), "the proxy has the pin")
    client.set(prefix + "key", "value")
    assert client.eval("return redis.call('GET', ARGV[2])", 0, "other", prefix + "key") == b"value"


def test_the_search_finds_a_few_keys_among_many(sandbox):
    deployment = start_cluster(sandbox, ("one",))
    server = deployment.servers[0]
    server.run("DEBUG", "POPULATE", 30000, "{a}")
    server.run("DEBUG", "POPULATE", 30000)
    before = keys_in_slot(server, 0, slot_of("bull:"))
    for db, key in (0, "bull:{a}1"), (0, "bull:{a}2"), (0, "bull:{a}3"), (0, "bull:x"), (15, "bull:y"):
        server.client(db=db).set(key, 1)
    ctl(deployment, "pin", "bull:*")
    assert [keys_in_slot(server, db, slot_of("bull:")) for db in (0, 15)] == [before + 4, 1]


def test_pinned_keys_move_together_and_are_scanned(sandbox):
    deployment = start_cluster(sandbox)
    pin_both(deployment)
    fill(deployment)
    stopping, counts = threading.Event(), {0: 0, 2: 0}

    def count():
        clients = {db: deployment.proxy.client(db=db) for db in counts}
        while not stopping.wait(0.001):
            for db, client in clients.items():
                counts[db] += 1
                assert client.incr("bull:counter") == counts[db]

    writer = threading.Thread(target=count)
    writer.start()
    try:
        ctl(deployment, "--yes", "move", "one" if owner(deployment, "bull:*") != "one" else "two", "--slot-of", "bull:any")
        ctl(deployment, "--yes", "add-shard", new_shard(deployment, "four"), "--slot-of", "bull:any")
        assert owner(deployment, "bull:*") == "four"
        leaving = owner(deployment, "db2")
        ctl(deployment, "--yes", "remove-shard", leaving)
        assert writer.is_alive()
    finally:
        stopping.set()
        writer.join()
    del deployment.groups[leaving]
    assert_filled(deployment)
    for db, expected in counts.items():
        client = deployment.proxy.client(db=db)
        assert int(client.getdel("bull:counter")) == expected
        for pattern, names in ("bull:*", NAMES), ("bull:{tag}*", NAMES[-1:]), ("bull:7", ["bull:7"]), ("bu*", NAMES), ("key:7", ["key:7"]):
            assert {key.decode() for key in client.scan_iter(pattern, 1000)} == set(names), (db, pattern)


@pytest.mark.parametrize("pin, db", [(["bull:*"], 0), (["--db", 2], 2)])
def test_writers_race_with_pin_and_unpin(sandbox, pin, db):
    """Each writer creates a key, finds it, and deletes it."""
    deployment = start_cluster(sandbox)
    stopping, errors, writes = threading.Event(), [], [0] * 4

    def race(number):
        client = deployment.proxy.client(db=db)
        try:
            while not stopping.wait(0.004):
                key = "bull:%d:%d" % (number, writes[number])
                assert client.pipeline(transaction=False).incr(key).incr(key).execute() == [1, 2], key
                stopping.wait(0.001 * (writes[number] % 2))
                assert client.getdel(key) == b"2", key
                writes[number] += 1
        except (AssertionError, redis.RedisError) as error:
            errors.append(error)

    writers = [threading.Thread(target=race, args=(number,)) for number in range(len(writes))]
    for writer in writers:
        writer.start()
    try:
        for verb in ["pin", "unpin"] * 2:
            ctl(deployment, verb, *pin)
            before = sum(writes)
            wait_until(lambda before=before: errors or sum(writes) > before + 20, "the writers go on")
    finally:
        stopping.set()
        for writer in writers:
            writer.join()
    assert errors == []
    wait_until(lambda: all(server.info("cluster")["cluster_kept_keys"] == 0 for server in deployment.servers), "no key is hidden")
    assert deployment.proxy.client(db=db).keys("bull:*") == []


def test_commands_wait_for_the_decision_and_blocked_clients_follow(sandbox):
    deployment = start_cluster(sandbox, members=2)
    blocked, held = deployment.proxy.connect(), deployment.proxy.connect()
    names = [name for name in NAMES if abs(slot_of(name) - slot_of("bull:")) > 5462]
    blocked.send("BLPOP", names[0], 0)
    wait_until(lambda: sum(server.info("clients")["blocked_clients"] for server in deployment.servers), "it blocks")
    primaries = [deployment.primary(group) for group in deployment.groups]
    silent, keys_before = deployment.replicas("one")[0], deployment.proxy.client().dbsize()

    with silent.paused():
        deployment.sentinel().execute_command("SENTINEL", "PIN", "ADD", "bull:*")
        wait_until(lambda: all(server.info("cluster")["pin_move_stage"] == "copy" for server in primaries), "the primaries hold commands")
        assert deployment.proxy.client().set("key:1", 1)
        held.send("SET", names[1], "v")
        direct = [server.connect() for server in primaries]
        for connection in direct:
            connection.send("EXISTS", names[2])
        assert sum(server.client().dbsize() for server in primaries) == keys_before + 1
    assert held.read() == b"OK"
    replies = []
    for connection in direct:  # none was redirected by the old pins, which would have let a later command overtake it
        try:
            replies.append(str(connection.read()))
        except ReplyError as error:
            replies.append(str(error).rpartition(" ")[0])
    assert sorted(replies) == ["0"] + ["MOVED %d" % slot_of("bull:")] * 2
    wait_until(lambda: all(pins_of(server) == "bull:*" for server in deployment.servers), "all members have the pin")
    deployment.proxy.client().rpush(names[0], "job")
    assert blocked.read() == [names[0].encode(), b"job"]
    assert deployment.proxy.client().get(names[1]) == b"v"


def test_a_proxy_with_an_old_record_finds_pinned_keys(sandbox):
    deployment = start_cluster(sandbox)
    ranges = deployment.record().slots
    lines = [word for name in deployment.groups for word in ("--shard", name, deployment.primary(name).address, ranges[name])]
    unaware = sandbox.proxy(*lines).client()
    pin_both(deployment)
    fill(deployment)
    assert [unaware.get(name) for name in NAMES + PLAIN] == [name.encode() for name in NAMES + PLAIN]
    moved = unaware.info("everything")["proxy_redirected"]
    assert unaware.get("{bull:1}") is None and unaware.get("{bull:2}") is None and unaware.get("{bull:3}") is None
    assert unaware.info("everything")["proxy_redirected"] == moved > 0, "a redirect of a pinned key must not change the map"


@pytest.mark.parametrize("persistence", ["rdb", "aof", "aof-base", "aof-text"])
def test_pins_survive_restarts_full_syncs_and_failovers(sandbox, persistence):
    deployment = start_cluster(sandbox, ("one", "two"), members=2)
    if persistence != "rdb":
        for server in deployment.servers:
            server.options += ["--appendonly", "yes"]
            server.client().config_set("aof-use-rdb-preamble", "no" if persistence == "aof-text" else "yes")
            server.client().config_set("appendonly", "yes")
        wait_for_rewrites(deployment)
    write(deployment, NAMES)
    deployment.proxy.client().delete(*NAMES)
    pin_both(deployment)
    fill(deployment)
    group = owner(deployment, "bull:*")
    primary, replica = deployment.primary(group), deployment.replicas(group)[0]
    wait_until(lambda: keys_in_slot(replica, 0, slot_of("bull:")) == len(NAMES), "the replica has the keys")
    if persistence != "aof":
        wait_until(lambda: not replica.info("persistence")["rdb_bgsave_in_progress"], "the replica has saved its full sync")
        replica.run("SAVE" if persistence == "rdb" else "BGREWRITEAOF")
        wait_for_rewrites(deployment)
    replica.stop()
    with sentinels_paused(deployment), primary.paused():
        replica.start()
        wait_until(lambda: not replica.info("persistence")["loading"], "the files are loaded")
        assert pins_of(replica) == "db2 bull:*"
    deployment.wait_until_healthy()
    assert keys_in_slot(replica, 0, slot_of("bull:")) == len(NAMES)
    deployment.hand_over(group)
    assert_filled(deployment)

    primary.kill()
    shutil.rmtree(primary.folder / "appendonlydir", ignore_errors=True)
    (primary.folder / "dump.rdb").unlink(missing_ok=True)
    primary.start()
    deployment.wait_until_healthy()
    deployment.hand_over(group)
    assert deployment.primary(group) is primary
    assert_filled(deployment)


def wait_for_rewrites(deployment):
    def is_idle(server):
        info = server.info("persistence")
        return not info["aof_rewrite_in_progress"] and not info["aof_rewrite_scheduled"]

    wait_until(lambda: all(map(is_idle, deployment.servers)), "no append-only file is being rewritten")


def test_data_that_is_older_than_the_pin_is_sorted_again(sandbox):
    deployment = start_cluster(sandbox, ("one",), members=2)
    primary, replica = deployment.primary("one"), deployment.replicas("one")[0]
    write(deployment, NAMES)
    deployment.proxy.client().expire(NAMES[0], 1000)
    primary.run("SAVE")
    deployment.proxy.client().flushdb()
    ctl(deployment, "pin", "bull:*")
    wait_until(lambda: pins_of(primary) == "bull:*", "the primary has the pin")
    primary.run("DEBUG", "RELOAD", "NOSAVE")
    assert_holds(deployment, NAMES)
    assert keys_in_slot(primary, 0, slot_of("bull:")) == len(NAMES)
    assert deployment.proxy.client().ttl(NAMES[0]) > 0 and deployment.proxy.client().delete(*NAMES) == len(NAMES)
    assert "%d keys were stored under other pins" % len(NAMES) in primary.log()
    assert pins_of(replica) == "bull:*"


def test_backup_restore_and_import(sandbox):
    deployment = start_cluster(sandbox)
    folder = sandbox.folder / "backup"
    pin_both(deployment)
    fill(deployment)
    ctl(deployment, "backup", folder)
    assert "was pinned" not in ctl(deployment, "--yes", "restore", folder)
    assert_filled(deployment)

    single = sandbox.server()
    ctl(deployment, "--yes", "--server", single.address, "import", deployment.servers[0].address, "--no-follow")
    assert single.client(db=2).dbsize() == len(NAMES + PLAIN) and single.client().exists(*NAMES) == len(NAMES)

    deployment.proxy.client().flushall()
    ctl(deployment, "unpin", "bull:*")
    ctl(deployment, "pin", "--db", 0)
    assert "torc-ctl pin 'bull:*'" in ctl(deployment, "--yes", "restore", folder)
    assert_filled(deployment)
    ctl(deployment, "--yes", "import", single.address, "--no-follow")
    assert_filled(deployment)


def test_a_member_that_is_down_refuses(sandbox):
    deployment = start_cluster(sandbox, ("one",), members=2)
    replica = deployment.replicas("one")[0]
    replica.kill()
    assert replica.address in refusal(deployment, "pin", "bull:*")
    assert deployment.proxy.client().set("bull:1", 1)


@pytest.mark.soak
def test_the_first_release_refuses(sandbox, first_release):
    deployment = start_cluster(sandbox, ("one",))
    proxy = sandbox.proxy("--sentinels", deployment.sentinel_addresses(), start=False)
    proxy.program = first_release / "torc-proxy"
    proxy.start()
    wait_until(lambda: all("sub=3" in str(sentinel.connect().run("CLIENT", "LIST")) for sentinel in deployment.sentinels),
               "the proxy has subscribed")
    assert "a proxy runs a release without pins" in refusal(deployment, "pin", "bull:*")
    proxy.stop()
    member = sandbox.server(*CLUSTER_MODE, program=first_release / "torc-server")
    ctl(deployment, "--yes", "add", "one", member.address)
    output = refusal(deployment, "pin", "bull:*")
    assert member.address in output and "release without pins" in output

    ctl(deployment, "--yes", "remove", "one", member.address)
    ctl(deployment, "pin", "bull:*")
    member = sandbox.server(*CLUSTER_MODE, program=first_release / "torc-server")
    assert "needs a release with pins" in refusal(deployment, "--yes", "add", "one", member.address)
    deployment.sentinel().execute_command("SENTINEL", "ADD", "one", member.host, member.port)
    wait_until(lambda: member.address + " of one ignores pins" in deployment.ctl("check").output, "check reports it")


def test_pins_outlive_the_sentinels(sandbox):
    deployment = start_cluster(sandbox, ("one", "two"), members=2)
    pin_both(deployment)
    fill(deployment)
    deployment.empty_sentinels()
    ctl(deployment, "--yes", "recover", *(server.address for server in deployment.servers))
    deployment.wait_until_rebuilt()
    assert "  bull:*  slot" in ctl(deployment, "status")
    assert_filled(deployment)


def test_a_new_deployment_refuses_pinned_data(sandbox):
    deployment = start_cluster(sandbox, ("one",))
    pin_both(deployment)
    fill(deployment)
    deployment.servers[0].run("SAVE")
    copy, empty = sandbox.server(*CLUSTER_MODE, start=False), sandbox.server(*CLUSTER_MODE)
    shutil.copy(deployment.servers[0].folder / "dump.rdb", copy.folder)
    copy.start()
    wait_until(lambda: pins_of(copy) and not copy.info("persistence")["loading"], "the snapshot is loaded")
    deployment.sentinels = [sandbox.sentinel()]
    assert "pins of an earlier deployment" in refusal(deployment, "--yes", "create", "a=" + copy.address, "b=" + empty.address)


def test_a_static_map_has_an_option(sandbox):
    servers = [sandbox.server(), sandbox.server()]
    proxy = sandbox.proxy("--shard", "a", servers[0].address, "0-8191", "--shard", "b", servers[1].address, "8192-16383",
                          "--pin", "bull:*", "--pin", "db2")
    client = proxy.client()
    client.mset(dict.fromkeys(NAMES, 1))
    proxy.client(db=2).mset(dict.fromkeys(PLAIN, 1))
    assert sorted(server.client().dbsize() for server in servers) == [0, len(NAMES)]
    assert sorted(server.client(db=2).dbsize() for server in servers) == [0, len(PLAIN)]
    assert client.eval(UNDECLARED, 1, "bull:q", "bull:") == 1 and client.get("bull:39") == b"2"
    for words in (["MOVE", "bull:1", 2], ["COPY", "bull:1", "bull:1", "DB", 2], ["SWAPDB", 0, 2],
                  ["EVAL", "redis.call('incr', KEYS[1]) return redis.call('move', KEYS[1], 2)", 1, "bull:1"]):
        with pytest.raises(redis.ResponseError, match="pinned database"):
            client.execute_command(*words)
    client.config_set("pin", "db2 bull:* job:*")
    assert client.config_get("pin") == {"pin": "db2 bull:* job:*"}
    assert client.execute_command("CLUSTER KEYSLOT", "job:1") == slot_of("job:")
    with pytest.raises(redis.ResponseError, match="overlaps"):
        client.config_set("pin", "a* ab*")


@pytest.mark.usefixtures("npm_packages")
def test_bullmq_runs_with_one_pin(sandbox):
    deployment = start_cluster(sandbox)
    ctl(deployment, "pin", "bull:*")
    wait_for_pin(deployment, 0, "bull:x", slot_of("bull:"))
    env = {"TORC_PORT": str(deployment.proxy.port), "TORC_PROXIED": "1", "TORC_UNTAGGED": "1"}
    script = javascript.start_script(sandbox, ROOT / "tests/interop/scripts/bullmq.js", env)
    assert script.wait(90) == 0, script.log()
    assert " 0 failed" in script.log()


@pytest.mark.fixed_slots
def test_scripts_in_and_around_pinned_databases(sandbox):
    deployment = start_shards(sandbox, 3)
    assert "has only the databases 0 to 15" in refusal(deployment, "pin", "--db", 16)
    pin_both(deployment)
    for db, other in ((0, 2), (2, 0)):
        client = deployment.proxy.client(db=db)
        for key in PLAIN[:6]:
            for words in ("'move', KEYS[1], ARGV[1]", "'copy', KEYS[1], KEYS[1], 'db', ARGV[1]"):
                with pytest.raises(redis.ResponseError, match="pinned database"):
                    client.eval("redis.call('set', KEYS[1], KEYS[1]) return redis.call(%s)" % words, 1, key, other)
        assert_holds(deployment, PLAIN[:6], db)
    assert deployment.proxy.client(db=2).eval("return redis.call('incr', 'undeclared')", 0) == 1
    elsewhere = [key_on(deployment, group) for group in deployment.groups if group != owner(deployment, "bull:*")]
    write(deployment, ["bull:1"])
    for declared in (elsewhere[:1], elsewhere):
        assert deployment.proxy.client().eval("return redis.call('get', 'bull:1')", len(declared), *declared) == b"bull:1"
