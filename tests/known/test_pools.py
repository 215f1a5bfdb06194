"""Pools with copies."""
from known.problem import expect, problem
from known.setups import has_input, refuse_new_connections
from lib.pools import Pool
from lib.resp import replies


def name_of(pool, server):
    return next(name for name, member in pool.servers.items() if member is server)


@problem("A proxy that restarts or is upgraded forgets")
def test_a_restarted_proxy_serves_no_old_value(sandbox):
    pool = Pool(sandbox)
    first, _ = pool.homes("k")
    pool.c.run("SET", "{k}", "old")
    with first.paused():
        pool.wait_state(name_of(pool, first), "out")
        pool.c.run("SET", "{k}", "new")
        pool.proxy.stop()
    expect(pool.proxy.start().run("GET", "{k}"), right="new", known="old")


@problem("A returning server is not fully repaired")
def test_the_destination_of_a_deleted_source_is_repaired(sandbox):
    pool = Pool(sandbox)
    first, _ = pool.homes("k")
    replies(pool.c, [("TS.CREATE", "{k}"), ("TS.CREATE", "{k}sum"), ("TS.CREATERULE", "{k}", "{k}sum", "AGGREGATION", "sum", 10)])
    with first.paused():
        pool.wait_state(name_of(pool, first), "out")
        assert replies(pool.c, [("TS.ADD", "{k}", 1, 1), ("TS.ADD", "{k}", 11, 1), ("DEL", "{k}")]) == [1, 11, 1]
    pool.wait_healed()
    expect(first.connect().run("TS.RANGE", "{k}sum", "-", "+"), right=[[0, b"1"]], known=[])


@problem("A script's message is lost")
def test_a_script_publishes_while_its_key_awaits_repair(sandbox):
    pool = Pool(sandbox)
    first, _ = pool.homes("k")
    listener = pool.proxy.connect()
    listener.run("SUBSCRIBE", "{k}news")
    first.run("ACL", "SETUSER", "default", "-incr", "-restore")  # it misses the write, and its repair
    pool.c.run("INCR", "{k}")
    assert pool.info()["pool_hints"] == 1
    pool.c.run("EVAL", "redis.call('PUBLISH', '{k}news', 'script')", 1, "{k}")
    pool.c.run("PUBLISH", "{k}news", "later")
    expect(listener.read()[2], right=b"script", known=b"later")


@problem("A `del`, `restore` or `new` event")
def test_an_expiry_that_one_copy_notices_much_later_is_announced_once(sandbox):
    pool, others = Pool(sandbox), 200_001
    first, second = pool.homes("k")
    for server in pool.servers.values():
        server.run("CONFIG", "SET", "notify-keyspace-events", "Ex")
    second.run("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    listener = pool.proxy.connect()
    listener.run("SUBSCRIBE", "__keyevent@0__:expired")
    pool.c.run("SET", "{k}", 1, "PX", 1)
    assert listener.read()[2] == b"{k}"
    for start in range(0, others, 10000):
        first.run("EVAL", "for i = 1, 10000 do redis.call('SET', '{k}' .. ARGV[1] + i, 1, 'PX', 1) end", 0, start)
        for _ in range(10000):
            listener.read()
    replies(second.connect(), [("EXISTS", "{k}"), ("SET", "{k}end", 1, "PX", 1), ("DEBUG", "SLEEP", 0.01), ("EXISTS", "{k}end")])
    expect(listener.read()[2], right=b"{k}end", known=b"{k}")


@problem("A subscription to a pattern misses")
def test_a_subscriber_that_misses_the_message_of_a_server_is_disconnected(sandbox):
    pool = Pool(sandbox)
    first, _ = pool.homes("k")
    publisher = refuse_new_connections(first)
    listener = sandbox.proxy(*pool.lines, *pool.options).connect()
    listener.run("PSUBSCRIBE", "*news")
    publisher.run("PUBLISH", "{k}news", "text")
    expect(has_input(listener, 3), right=True, known=False)  # the message, or the end of the connection
