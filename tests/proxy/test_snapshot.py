"""`redis-cli --rdb` at the proxy gets one file of all shards, as of one point in time."""
import concurrent.futures
import itertools
import os
import threading

import pytest

from lib import wait_until
from lib.datasets import FAR_MS, LARGE, LIBRARY, contents, fetch_rdb, large_commands, run_all, run_tool, sharded, small_commands
from lib.disk_states import fail_writes
from lib.resp import ReplyError
from lib.transactions import key_on

MB = 1 << 20


def load(sandbox, path, program=None):
    server = sandbox.server(program=program, start=False)
    server.folder.mkdir(exist_ok=True)
    (server.folder / "dump.rdb").write_bytes(path.read_bytes())
    server.start()
    wait_until(lambda: server.info("persistence")["loading"] == 0, "the file is loaded")
    return server


def fetch(sandbox, proxy, *options, name="all.rdb", **settings):
    done = fetch_rdb(proxy, sandbox.folder / name, *options, **settings)
    assert done.returncode == 0, done.stderr
    return sandbox.folder / name


def begin(proxy):
    """Returns the stream of a snapshot that has begun, and the mark that ends it."""
    connection = proxy.connect()
    connection.run("REPLCONF", "capa", "eof", "rdb-only", 1)
    connection.send("SYNC")
    line = next(line for line in connection.file if line != b"\n")
    assert line.startswith(b"$EOF:"), line
    return connection, line[5:-2]


def test_the_file_has_everything_once(sandbox, redis7):
    deployment = sharded(sandbox, 3)
    proxy = deployment.proxy
    for db in 0, 5:
        run_all(proxy.client(db=db), small_commands(30) + [("SET", "random:%d" % i, os.urandom(8000)) for i in range(300)])
    run_all(proxy.client(db=5), large_commands())
    proxy.run("FUNCTION", "LOAD", LIBRARY)
    path = fetch(sandbox, proxy)
    redis, torc = load(sandbox, path, redis7.server), load(sandbox, path)
    assert all(contents([torc], db) == contents(deployment.servers, db) for db in (0, 5))
    # A digest depends on how a server prints scores.
    assert redis.client(db=5).zpopmin("large:zset", LARGE) == torc.client(db=5).zpopmin("large:zset", LARGE)
    assert all(contents([redis], db) == contents([torc], db) for db in (0, 5))
    functions = load(sandbox, fetch(sandbox, proxy, flag="--functions-rdb"), redis7.server)
    assert (redis.run("FCALL", "answer", 0), functions.run("FCALL", "answer", 0), functions.run("DBSIZE")) == (42, 42, 0)

    # Only one shard needs a later version of the format.
    run_all(proxy.client(), [("HSETEX", key_on(deployment, "shard1"), "PXAT", FAR_MS, "FIELDS", 1, "f", 1), ("JSON.SET", "json", "$", "[1]"),
                             ("TS.ADD", "series", 1, 1), ("FT.CREATE", "index", "PREFIX", 1, "hash:", "SCHEMA", "a", "NUMERIC")])
    path, restored = fetch(sandbox, proxy), sandbox.server()
    assert path.read_bytes().startswith(b"REDIS0012")
    assert run_tool(sandbox, "torc-ctl", "--server", restored.address, "import", path, "--yes").status == 0
    for server in load(sandbox, path), restored:
        assert contents([server]) == contents(deployment.servers)
        assert server.run("FT.SEARCH", "index", "*", "LIMIT", 0, 0) == [30]


def test_snapshots_are_of_one_moment_while_clients_write_and_slots_move(sandbox):
    deployment, stop = sharded(sandbox, 3), threading.Event()
    accounts, steps = ([key_on(deployment, group, prefix) for group in deployment.groups] for prefix in ("account", "step"))
    run_all(deployment.proxy.client(), small_commands(30) + [("SET", key, 0) for key in accounts + steps])

    def transfer(client, i):
        client.pipeline().decrby(accounts[i % 3], i).incrby(accounts[(i + 1) % 3], i).execute()

    def repeat(write):
        client = deployment.proxy.client()
        for i in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            write(client, i)

    with concurrent.futures.ThreadPoolExecutor(5) as pool:
        others = [pool.submit(repeat, transfer), pool.submit(repeat, lambda client, i: client.incr(steps[i % 3])),
                  pool.submit(deployment.order, "rebalance", "--weights", "shard0=2")]
        try:
            paths = list(pool.map(lambda i: fetch(sandbox, deployment.proxy, name="%d.rdb" % i), range(8)))
        finally:
            stop.set()
    for other in others:
        other.result()
    moments = set()
    for path in paths:
        client = load(sandbox, path).client()
        first, second, third = map(int, client.mget(steps))
        assert first >= second >= third >= first - 1 and sum(map(int, client.mget(accounts))) == 0
        assert client.dbsize() == deployment.proxy.run("DBSIZE")
        moments.add(first)
    assert len(moments) > 1


def test_a_client_that_does_not_read_harms_no_other(sandbox):
    deployment = sharded(sandbox, 2)
    proxy, client, path = deployment.proxy, deployment.proxy.client(), sandbox.folder / "all.rdb"

    def overwrite():
        value = os.urandom(16000)
        run_all(client, [("SET", i, value) for i in range(4000)])

    def is_saving():
        return proxy.info("persistence")["rdb_bgsave_in_progress"]

    client.config_set("rdbcompression", "no")
    overwrite()
    expected, before = contents(deployment.servers), proxy.info("memory")["proxy_used_memory"]
    connection, mark = begin(proxy)
    overwrite()
    assert proxy.info("memory")["proxy_used_memory"] < before + 16 * MB
    path.write_bytes(connection.file.read().removesuffix(mark))
    assert contents([load(sandbox, path)]) == expected

    begin(proxy)[0].close()
    wait_until(lambda: not is_saving(), "the snapshots end with their client")

    client.config_set("snapshot-buffer-max", "4mb")
    mends = [fail_writes(server) for server in deployment.servers]
    connection, mark = begin(proxy)
    overwrite()
    assert any("reads too slowly" in server.log() for server in deployment.servers)
    assert mark not in connection.file.read()
    for mend in mends:
        mend()

    for process in proxy, deployment.servers[0]:
        connection, mark = begin(proxy)
        process.restart()
        assert mark not in connection.file.read()


@pytest.mark.parametrize("cluster_mode", ["no", "yes"])
def test_keys_that_a_server_does_not_own_are_left_out(sandbox, cluster_mode):
    whole = sandbox.server()
    run_all(whole.client(), small_commands(10))
    whole.run("SAVE")
    deployment = sharded(sandbox, 2, options=("--cluster-enabled", cluster_mode))
    for server in deployment.servers:
        (server.folder / "dump.rdb").write_bytes((whole.folder / "dump.rdb").read_bytes())
        server.run("DEBUG", "RELOAD", "NOSAVE")
        assert server.info("keyspace")["db0"]["keys"] == 80
    assert contents([load(sandbox, fetch(sandbox, deployment.proxy))]) == contents([whole])
    assert cluster_mode == "no" or deployment.proxy.info("keyspace")["db0"]["keys"] == 80


def test_refusals(sandbox, redis7):
    one, two, path = sandbox.server(), sandbox.server(), sandbox.folder / "refused.rdb"

    def proxy_of(other):
        return sandbox.proxy("--shard", "one", one.address, "0-99", "--shard", "two", other.address, "100-16383")

    def assert_refused(proxy, text, *options):
        done = fetch_rdb(proxy, path, *options)
        assert done.returncode == 1 and text in done.stderr and not path.exists(), done.stderr

    proxy, login = proxy_of(two), ("--user", "ann", "--pass", "secret")
    for rules in "~* +@all -sync", "~app:* +@all", "%W~* +@all", "~* +@all db=0":
        proxy.run("ACL", "SETUSER", "ann", "reset", "on", ">secret", *rules.split())
        assert_refused(proxy, "NOPERM", *login)
    proxy.run("ACL", "SETUSER", "ann", "reset", "on", ">secret", "%R~*", "+sync", "+replconf")
    fetch(sandbox, proxy, *login)

    for command in ("SYNC",), ("REPLCONF", "listening-port", 1):
        with pytest.raises(ReplyError, match="cannot be replicated"):
            proxy.connect().run(*command)
    for text in "", "last  0 ", "first  16384 ", "first  0 no-pin", "first %s 0 " % ("x" * 999):
        with pytest.raises(ReplyError, match="invalid"):
            one.connect().run("REPLCONF", "rdb-part", text)
    assert_refused(sandbox.proxy("--pool", "one", one.address), "hashing pool")
    assert_refused(proxy_of(sandbox.server(program=redis7.server)), "runs Redis")
    two.run("TRANSFER", "MARK", "restore", "a test")
    assert_refused(proxy, "incomplete")
    two.run("FUNCTION", "LOAD", LIBRARY)
    assert_refused(proxy, "different function libraries")
    two.kill()
    assert_refused(proxy, "shard 'two'")


def test_a_server_of_the_last_release(sandbox, released):
    old = sandbox.server(program=released / "torc-server")
    proxy = sandbox.proxy("--shard", "one", old.address, "0-16383")
    assert "older release" in fetch_rdb(proxy, sandbox.folder / "refused.rdb").stderr
    fetch(sandbox, proxy, flag="--functions-rdb")
