"""The errors that a client gets through the proxy: a script's own, and those that name why a transaction was refused."""
import pytest

from lib import Deployment
from lib.moves import slot_of
from lib.resp import replies
from lib.scaling import CLUSTER_MODE
from lib.shards import start_shards

pytestmark = pytest.mark.fixed_slots

A, B, C = (next(key for key in ("k%d" % i for i in range(999)) if low <= slot_of(key) < low + 4000) for low in (500, 6000, 12000))
NEAR_A = next(key for key in ("n%d" % i for i in range(999)) if slot_of(key) < 400)

WRITE = "for _, key in ipairs(KEYS) do redis.call('incr', key) end "
RETURNS, RAISES = WRITE + "return {err=ARGV[1]}", WRITE + "error({err=ARGV[1]})"
LIBRARY = "#!lua name=lib\nredis.register_function('fail', function(KEYS, ARGV) %s end)" % RETURNS
FIRST_WORDS = [word + " to the archive" for word in ("MOVED", "ASK", "NOSCRIPT", "READONLY", "TRYAGAIN", "CLUSTERDOWN", "CROSSSLOT", "-MOVED")]


def assert_scripts_run_once(deployment, one_server, errors):
    deployment.primary("shard1").run("SCRIPT", "LOAD", RETURNS)  # a search for the script would find it
    outcomes = []
    for c in (deployment.proxy.connect(), one_server.connect()):
        sha = c.run("SCRIPT", "LOAD", RETURNS)
        c.run("FUNCTION", "LOAD", LIBRARY)
        outcomes.append([])
        for keys in ([A], [A, NEAR_A], [A, C]):
            for error in errors:
                for script in (("EVAL", RETURNS), ("EVAL", RAISES), ("EVALSHA", sha), ("FCALL", "fail")):
                    call = (*script, len(keys), *keys, error)
                    outcomes[-1] += replies(c, [call]) + replies(c, [("MULTI",), call, ("EXEC",), ("MGET", *keys)])
    assert [str(reply) for reply in outcomes[0]] == [str(reply) for reply in outcomes[1]]


def test_a_script_runs_once_whatever_error_it_returns(sandbox):
    deployment = start_shards(sandbox, 3)
    elsewhere = "%d %s" % (slot_of(A), deployment.primary("shard1").address)
    assert_scripts_run_once(deployment, sandbox.server(), [
        *FIRST_WORDS, "MOVED " + elsewhere, "ASK " + elsewhere, "NOSCRIPT No matching script. Please use EVAL.",
        "READONLY You can't write against a read only replica.", "CROSSSLOT Keys in request belong to different shards",
        "TRYAGAIN The transaction could not get its locks in time. Nothing was executed",
        "CLUSTERDOWN This server is no longer the primary. Nothing was executed",
        "EXECABORT Transaction discarded because of: READONLY this server is not the primary"])


def test_with_servers_of_the_second_release_only_their_own_words_cause_a_retry(sandbox, second_release):
    deployment = Deployment(sandbox, {"shard%d" % i: 1 for i in range(3)}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE,
                            server_program=second_release / "torc-server").start(replicate=False)
    assert_scripts_run_once(deployment, sandbox.server(), FIRST_WORDS)
    sha = deployment.primary("shard1").run("SCRIPT", "LOAD", "return 7")
    assert deployment.proxy.run("EVALSHA", sha, 2, A, C) == 7


def first_error(connection, commands):
    """Its first word, which is what a library reports."""
    return next(str(reply).split()[0] for reply in replies(connection, commands) if isinstance(reply, str))


def test_a_refused_transaction_names_the_cause_as_redis_does(sandbox, redis7):
    deployment, redis = start_shards(sandbox, 3), sandbox.server(program=redis7.server)
    c = deployment.proxy.connect()
    for option, word in [("maxmemory", "OOM"), ("min-replicas-to-write", "NOREPLICAS")]:
        for group, first, second in [("shard0", A, A), ("shard0", A, NEAR_A), ("shard0", A, C), ("shard2", A, C)]:
            servers = (deployment.primary(group), redis)
            for server in servers:
                server.run("CONFIG", "SET", option, 1)
            for commands in ([("MULTI",), ("INCR", first), ("INCR", second), ("EXEC",)], [("MSETNX", first, 1, second, 1)],
                             [("WATCH", first, second), ("MULTI",), ("INCR", first), ("INCR", second), ("EXEC",)],
                             [("EVAL", WRITE, 2, first, second)], [("EVAL", "#!lua\n" + WRITE, 2, first, second)]):
                assert first_error(c, commands) == first_error(redis.connect(), commands) == word, (group, commands)
            for server in servers:
                server.run("CONFIG", "SET", option, 0)
    assert c.run("EXISTS", A, NEAR_A, C) == 0
