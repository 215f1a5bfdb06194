"""torc-ctl import --scan."""
from lib import wait_until
from lib.datasets import (FAR_MS, LIBRARY, PeerCluster, contents, large_commands, run_all, run_tool, sharded, small_commands,
                          wait_for_output)
from lib.imports import cut_over, start_import, type_line

HOSTED = [word for command in ("PSYNC", "SYNC", "REPLCONF", "CONFIG") for word in ("--rename-command", command, "")]


def test_a_hosted_service(sandbox, redis7):
    """The refusal points to --scan. Changes, deletions and functions arrive in all databases, also after a broken connection."""
    source, target = sandbox.server(*HOSTED, program=redis7.server), sharded(sandbox, 2)
    run_all(source.client(), small_commands(100) + large_commands() + [("DEL", "large:zset")])  # Redis digests its fractions differently
    run_all(source.client(db=3), small_commands(2))
    status, output = target.ctl("--yes", "import", source.address)
    assert status == 1 and "use --scan" in output and "Nothing was changed" in output
    process = start_import(sandbox, "-s", target.sentinel_addresses(), source.address, "--scan", "--quiet-for", 1)
    assert contents(target.servers) == contents([source]) and "each key is read at another moment" in process.log()
    run_all(source.client(), [("DEL", "string:1"), ("RPUSH", "list:1", "more"), ("PEXPIREAT", "set:1", FAR_MS), ("PERSIST", "timed:1"),
                              ("MOVE", "hash:1", 5), ("FUNCTION", "LOAD", LIBRARY)])
    source.client(db=3).flushdb()
    source.run("CLIENT", "KILL", "TYPE", "normal")
    type_line(process, "compare")
    wait_for_output(process, "corrected now: 23")
    source.run("SET", "last", 1)
    cut_over(process)
    for db in (0, 3, 5):
        assert contents(target.servers, db) == contents([source], db)
    assert [server.run("FCALL", "answer", 0) for server in target.servers] == [42, 42]


def test_a_cluster_with_a_writer(sandbox, valkey):
    """Keys that expire do not hold up the cutover."""
    source, target = PeerCluster(sandbox, valkey.server), sandbox.server()
    for command in small_commands(10):
        source.run(*command)
    process = start_import(sandbox, "--server", target.address, source.servers[2].address, "--scan", "--quiet-for", 1)
    type_line(process, "cutover")
    wait_until(lambda: source.run("INCR", "count") and "still gets writes" in process.log(), "it refuses", pause_s=0.05)
    for i in range(1, 50):
        source.run("SET", "brief:%d" % i, 1, "PX", 100 * i)
    cut_over(process)
    assert len(target.run("KEYS", "[^b]*")) == 81 and target.run("GET", "count").encode() == source.run("GET", "count")


def test_a_user_with_few_rights(sandbox, redis8):
    """What is missing is named. Without DUMP the target is left alone."""
    source, target = sandbox.server(program=redis8.server), sandbox.server()
    run_all(source.client(), [("SET", "timed", 1, "PXAT", FAR_MS), ("FUNCTION", "LOAD", LIBRARY),
                              ("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+ping", "+info", "+scan", "+pttl")])
    words = ("torc-ctl", "--yes", "--server", target.address, "import", source.address, "--scan", "--no-follow",
             "--source-user", "reader", "--source-password", "secret")
    status, output = run_tool(sandbox, *words)
    assert status == 1 and "refuses DUMP" in output and "Nothing was changed" in output
    source.run("ACL", "SETUSER", "reader", "+dump")
    status, output = run_tool(sandbox, *words)
    assert status == 0 and "function libraries are left out" in output and "TTLs can be off" in output and "are equal: 1 key." in output
    assert abs(target.run("PEXPIRETIME", "timed") - FAR_MS) <= 2000


def test_a_value_that_cannot_be_read_stops_it(sandbox, redis8):
    """This source answers DUMP with a key's text."""
    source = sandbox.server("--rename-command", "DUMP", "", "--rename-command", "GET", "DUMP", program=redis8.server)
    source.run("SET", "other", "not a payload of DUMP")
    status, output = run_tool(sandbox, "torc-ctl", "--yes", "--server", sandbox.server().address, "import", source.address,
                              "--scan", "--no-follow")
    assert status == 1 and "key 'other'" in output, output


def test_a_proxy_is_no_source(sandbox):
    """It could lead to the target, which would then be emptied and compared with itself."""
    target = sharded(sandbox, 1)
    target.proxy.client().set("mine", 1)
    for words in (("import", target.proxy.address, "--scan", "--no-follow"), ("--server", target.proxy.address, "abandon")):
        status, output = target.ctl("--yes", *words)
        assert status == 1 and ("is a torc-proxy" in output or "sentinels manage" in output), output
    assert target.proxy.client().get("mine") == b"1"
