"""Every shard has the scripts and functions, even one that joins later or has lost them."""

import pytest
import redis

from proxy.checks import equal, refused
from proxy.world import proxy_of, server_of, wait_until

LIBRARY = "#!lua name=lib\nredis.register_function('hello', function(keys) return 'hello ' .. keys[1] end)"


@pytest.mark.quick
def test_a_shard_that_joins_later_knows_scripts_and_functions(world):
    with server_of(world) as first, server_of(world) as second:
        one = "one 127.0.0.1:%d " % first.port
        with proxy_of(world, "--threads", "2", "--shard", *one.split(), "0-16383") as proxy:
            r = proxy.client()
            equal(r.execute_command("FUNCTION", "LOAD", LIBRARY), b"lib")
            digest = r.script_load("return {KEYS[1], ARGV[1]}")
            equal(r.config_set("shard", "%s0-8191 two 127.0.0.1:%d 8192-16383" % (one, second.port)), True)
            wait_until(lambda: second.client().execute_command("FUNCTION", "LIST"), "the new shard has the library")
            key = next("k%d" % i for i in range(100) if r.execute_command("CLUSTER", "KEYSLOT", "k%d" % i) > 8191)
            equal(r.execute_command("FCALL", "hello", 1, key), b"hello " + key.encode())
            equal(r.evalsha(digest, 1, key, "x"), [key.encode(), b"x"])
            equal(second.client().script_exists(digest), [True])
            refused("No matching script", r.evalsha, "0" * 40, 1, key)


@pytest.mark.quick
def test_evalsha_is_not_overtaken_by_pipelined_commands(world):
    """A server that may not halt runs the later commands, so the client gets NOSCRIPT. The script is loaded for the next call."""
    for rights, expected in ("+client|capa", b"scriptbehind"), ("-client|capa", b"behind"):
        with server_of(world) as first, server_of(world) as second:
            first.client().execute_command("ACL", "SETUSER", "default", rights)
            digest = second.client().script_load("return redis.call('append', KEYS[1], 'script')")
            with proxy_of(world, "--shard", "a", "127.0.0.1:%d" % first.port, "0-8191",
                          "--shard", "b", "127.0.0.1:%d" % second.port, "8192-16383") as proxy:
                r = proxy.client()
                seen = r.pipeline(transaction=False).evalsha(digest, 1, "b").append("b", "behind").execute(raise_on_error=False)
                equal((isinstance(seen[0], redis.exceptions.NoScriptError), r.get("b")), (expected == b"behind", expected))
                wait_until(lambda: first.client().script_exists(digest) == [True], "the script is there")


@pytest.mark.quick
def test_a_script_meant_for_the_debugger_is_not_run(world):
    """redis-cli --ldb ignores the error of SCRIPT DEBUG and sends its script."""
    r = world.client(single_connection_client=True)
    r.set("orders", 1)
    for mode in ("YES", "SYNC"):
        refused("does not pass on", r.execute_command, "SCRIPT", "DEBUG", mode)
        refused("script was not run", r.eval, "return redis.call('del', KEYS[1])", 1, "orders")
        equal(r.exists("orders"), 1)
        refused("does not pass on", r.execute_command, "SCRIPT", "DEBUG", "NO")
        equal(r.eval("return 1", 0), 1)
