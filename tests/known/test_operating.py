"""Passwords and TLS, backups and recovery, and moving data from and to Redis."""
import os

import pytest
from backup import test_assess as assessment
from backup.test_command import start_backup
from deployment.test_edits import new_tls
from failover.test_once_across import hold, wait_until_all_count
from known.problem import expect, expect_at_most, problem
from known.setups import ONE, TWO, reply, start
from lib import ROOT, succeeds, two_sites, wait_until
from lib.file_deployment import FileDeployment
from lib.imports import start_import
from lib.repair import wait_until_caught_up
from lib.resp import replies
from lib.transactions import send_multi
from sites.test_standby import crash_main_site, save_before_a_ping

pytestmark = pytest.mark.fixed_slots


def running_deployment(sandbox, **settings):
    deployment = FileDeployment(sandbox, machines=1, shards=1, sentinels=1, down_after_milliseconds=10000, **settings)
    deployment.up()
    return deployment


def outcome_of_edit(deployment, refusal):
    """Returns "done", or `refusal` if torc-ctl prints that, or else its output."""
    runs = [deployment[0].ctl(*words, check=False) for words in (("up", "--detach"), ("--yes", "apply"))]
    output = "".join(run.stdout for run in runs)
    return "done" if runs[-1].returncode == 0 else refusal if refusal in output else output


@problem("With a deployment file, turning TLS on or off")
def test_tls_is_turned_on_while_the_deployment_runs(sandbox):
    deployment = running_deployment(sandbox)
    new_tls(deployment)
    deployment.write()
    expect(outcome_of_edit(deployment, "'torc-ctl down"), right="done", known="'torc-ctl down")


@problem("On a machine whose cores are overloaded, TLS handshakes")
def test_the_tool_waits_for_a_slow_handshake(sandbox):
    deployment, flag = FileDeployment(sandbox, machines=1, shards=1, sentinels=1, down_after_milliseconds=10000), sandbox.folder / "slow"
    deployment[0].env.update(LD_PRELOAD=sandbox.preload_library(ROOT / "tests/failover/slow_handshake.c"), SLOW_HANDSHAKES=str(flag),
                             SLOW_HANDSHAKE_STEP_US="2000000")
    new_tls(deployment)
    deployment.write()
    deployment.up()
    flag.touch()
    seen = outcome_of_edit(deployment, "no reply within")
    flag.unlink()
    expect(seen, right="done", known="no reply within")


@problem("After you remove a restricted user's password")
def test_a_connection_keeps_running_scripts_without_its_password(sandbox):
    proxy = start(sandbox, shards=1).proxy
    proxy.run("ACL", "SETUSER", "app", "on", ">old", "~app:*", "+@all")
    client = proxy.connect()
    client.run("AUTH", "app", "old")
    proxy.run("ACL", "SETUSER", "app", "resetpass", ">new")
    expect(replies(client, [("EVAL", "return redis.call('INCR', KEYS[1])", 1, "app:count")])[0], right=1, known="NOPERM")


@problem("With an `aclfile`")
def test_two_passwords_overlap_with_an_aclfile(sandbox):
    (sandbox.folder / "users.acl").write_text("user app on >own +ping\n")
    deployment = running_deployment(sandbox, options={"aclfile": str(sandbox.folder / "users.acl")})
    (sandbox.folder / "password").write_text(deployment.password + "\nnew\n")
    expect(outcome_of_edit(deployment, "and by 'aclfile'"), right="done", known="and by 'aclfile'")
    assert all(deployment[0].client(password=password).ping() for password in (deployment.password, "new"))


# --- backups and recovery ---

@problem("Through a proxy, the shards seal a BACKUP")
def test_a_sealed_backup_has_no_half_of_a_transaction(sandbox):
    deployment = start(sandbox)
    client, writer = deployment.proxy.connect(), deployment.proxy.connect()
    start_backup(client)
    hold(deployment.primary("two"))
    send_multi(writer, [("SET", ONE, "in-the-transaction"), ("SET", TWO, "in-the-transaction")])
    wait_until_all_count([deployment.primary("two")], "transaction_commit_records", 1)
    client.run("BACKUP", "SEAL")
    manifests = client.run("BACKUP", "LIST")[2::3]
    keys = sum(sandbox.server("--preload-file", "aof:" + path.decode()).run("DBSIZE") for path in manifests)
    expect(keys == 1, right=False, known=True)


@problem("After a crash of a main site")
def test_a_main_site_that_has_lost_no_write_needs_no_operator_after_a_restart_of_the_standby(sites):
    deployment = two_sites.start(sites, {"shop": "eu eu us"}, "eu us", acks=1)
    primary, standby = deployment.primary("shop"), deployment.servers[2]
    deployment.proxy.run("INCR", "key")
    save_before_a_ping(primary)
    wait_until_caught_up(primary, standby)
    standby.run("SAVE")
    standby.restart()
    wait_until_caught_up(primary, standby)
    crash_main_site(deployment)
    client = deployment.proxies["eu"].client(socket_timeout=1)

    def outcome():
        return "serves" if succeeds(client.set, "probe", 1) else "standby has newer data" in deployment.ctl("check").output and "waits"

    expect(wait_until(outcome, "the group serves, or check says why not"), right="serves", known="waits")


# --- moving data from and to Redis ---

@problem("For a running server, `torc-ctl assess`")
def test_the_memory_of_a_long_stream_is_predicted(sandbox, redis8):
    source = sandbox.server(program=redis8.server)
    source.run("EVAL", "for i = 1, 100000 do redis.call('XADD', 'jobs', i .. '-1', 'job', i) end redis.call('XGROUP', 'CREATE', 'jobs', "
               "'workers', 0) redis.call('XREADGROUP', 'GROUP', 'workers', 'ann', 'STREAMS', 'jobs', '>')", 0)
    report = assessment.assess(sandbox, source.address)
    real = assessment.import_as_advised(sandbox, report).info("memory")["used_memory"]
    expect_at_most(report["memory_bytes"] / real, 1.15, "times the real memory", ceiling=3.2)


def outcome_of_import(sandbox, source, commands):
    """The source runs them during a live import into two shards."""
    target = start(sandbox)
    process = start_import(sandbox, "-s", target.sentinel_addresses(), source.address)
    client = source.connect()
    for command in *commands, ("SET", "end", 1):
        client.run(*command)
    wait_until(lambda: not process.is_running() or target.proxy.run("EXISTS", "end"), "the import has the commands, or has stopped")
    return "goes on" if process.is_running() else "stops" if process.wait() == 1 and commands[-1][0] in process.log() else process.log()


@problem("A live import into several shards stops")
def test_an_import_follows_a_sort_with_a_pattern(sandbox, redis_server):
    commands = [("RPUSH", "list", 1), ("SORT", "list", "BY", "weight:*", "STORE", "sorted")]
    expect(outcome_of_import(sandbox, sandbox.server(program=redis_server), commands), right="goes on", known="stops")


@problem("`torc-ctl import` stops if a new compaction rule")
def test_an_import_follows_a_new_rule_across_slots(sandbox):
    commands = [("TS.CREATE", "a"), ("TS.CREATE", "b"), ("TS.CREATERULE", "a", "b", "AGGREGATION", "sum", 10)]
    expect(outcome_of_import(sandbox, sandbox.server(), commands), right="goes on", known="stops")


@problem("Redis 8.8, Valkey 9.1 and later can refuse")
def test_a_newer_server_restores_a_stream_with_a_value_of_16378_bytes(sandbox, peer):
    source, target = sandbox.server(), sandbox.server("--sanitize-dump-payload", "yes", program=peer.server)
    source.run("XADD", "stream", 1, "field", "x" * 16378)
    expect(reply(target, "RESTORE", "stream", 0, reply(source, "DUMP", "stream")), right=b"OK", known="ERR")


@problem("A replica that runs Valkey")
def test_a_valkey_replica_lacks_no_acknowledged_entry_silently(sandbox, valkey):
    """It may get the entry, or the primary may refuse it."""
    primary, replica = sandbox.server(), sandbox.server(program=valkey.server)
    replica.follow(primary)
    replies(primary.connect(), [("XADD", "orders", "IDMP", "shop", 7, "*", "order", 7), ("SET", "end", 1)])
    wait_until(lambda: replica.run("EXISTS", "end"), "the replica has caught up")
    expect(primary.run("XLEN", "orders") - replica.run("XLEN", "orders"), right=0, known=1)


@problem("After a snapshot has moved between Redis and Torc")
def test_idmpauto_recognizes_an_entry_from_redis(sandbox, redis8):
    source, target = sandbox.server(program=redis8.server), sandbox.server(start=False)
    add = ("XADD", "orders", "IDMPAUTO", "shop", "*", "order", 7)
    source.run(*add)
    source.run("SAVE")
    (target.folder / "dump.rdb").write_bytes((source.folder / "dump.rdb").read_bytes())
    target.start().run(*add)
    expect(target.run("XLEN", "orders"), right=1, known=2)


@problem("If you turn `appendonly` off after a crash")
def test_a_write_in_the_clock_tick_of_a_snapshot_is_loaded_without_appendonly(sandbox):
    server = sandbox.server("--appendonly", "yes", "--appendfsync", "always")
    replies(server.connect(), [("SET", "key", "old"), ("SAVE",)])
    server.run("SET", "key", "new")
    server.kill()
    (increment,) = server.folder.glob("appendonlydir/*.incr.aof")
    os.utime(server.folder / "dump.rdb", ns=(increment.stat().st_mtime_ns,) * 2)
    server.options += ["--appendonly", "no"]
    value = server.start().run("GET", "key")
    assert value == "new" or ("so it is kept" in server.log() and increment.exists())
    expect(value, right="new", known="old")
