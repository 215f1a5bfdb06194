"""What Valkey 9.2 adds to older commands, with the replies that its manual gives."""
import pytest

from lib import ReplyError

CONDITIONS = [
    ("INCREX n XX EX 60", [0, 0]), ("INCREX n XX BYFLOAT 1.5", [b"0", b"0"]), ("EXISTS n", 0),
    ("INCREX n NX BYINT 5 EXAT 4102444800", [5, 5]), ("INCREX n NX PERSIST", [5, 0]), ("INCREX n NX UBOUND 2 SATURATE", [5, 0]),
    ("INCREX n xx", [6, 1]), ("EXPIRETIME n", 4102444800), ("INCREX absent XX", [0, 0]),
    ("SISMEMBER s a XX", -1), ("SISMEMBER s a", 0), ("SADD s a", 1), ("SISMEMBER s a XX", 1), ("SISMEMBER s b xx", 0),
    ("ZADD z 1 a", 1), ("ZRANGE z 5 9 XX", []), ("ZRANGE z 0 5 XX BYSCORE WITHSCORES", [b"a", b"1"]),
    *[(command % key + option, reply)
      for command in ("ZRANGE %s 0 -1", "ZREVRANGE %s 0 -1", "ZRANGEBYSCORE %s 0 5", "ZREVRANGEBYSCORE %s 5 0",
                      "ZRANGEBYLEX %s - +", "ZREVRANGEBYLEX %s + -")
      for key, option, reply in (("z", " XX", [b"a"]), ("absent", " XX", None), ("absent", "", []))],
]
REFUSED = {"INCREX n NX XX": "syntax", "ZRANGESTORE z z 0 1 XX": "syntax", "SISMEMBER s a NX": "wrong number",
           "SISMEMBER s a XX XX": "wrong number", "INCREX s NX": "WRONGTYPE", "SISMEMBER z a XX": "WRONGTYPE", "ZRANGE s 0 1 XX": "WRONGTYPE"}


def proxy_of(sandbox, server):
    return sandbox.proxy("--shard", "one", server.address, "0-16383")


def run_conditions(connection):
    assert [(command, connection.run(*command.split())) for command, _ in CONDITIONS] == CONDITIONS
    for command, error in REFUSED.items():
        with pytest.raises(ReplyError, match=error):
            connection.run(*command.split())


def assert_has_outcome(server):
    assert (server.run("MGET", "n", "absent"), server.run("EXPIRETIME", "n")) == (["6", None], 4102444800)


@pytest.mark.quick
def test_conditions_through_the_proxy_and_the_append_only_file(sandbox):
    server = sandbox.server("--appendonly", "yes")
    run_conditions(proxy_of(sandbox, server).connect())
    server.stop()
    assert_has_outcome(server.start())


@pytest.mark.parametrize("kind", ["same", "released", "redis7"])
def test_conditions_need_no_newer_replica(request, sandbox, kind):
    program = None
    if kind != "same":
        other = request.getfixturevalue(kind)
        program = other / "torc-server" if kind == "released" else other.server
    primary, replica = sandbox.server(), sandbox.server(program=program)
    replica.follow(primary)
    connection = primary.connect()
    run_conditions(connection)
    assert connection.run("WAIT", 1, 0) == 1
    assert_has_outcome(replica)


@pytest.mark.quick
def test_config_info_describes_what_config_get_shows(sandbox):
    server = sandbox.server()
    for node in server, proxy_of(sandbox, server):
        connection = node.connect()
        names = [fields[1] for fields in connection.run("CONFIG", "INFO", "max*", "*")]
        assert names == sorted(connection.run("CONFIG", "GET", "*")[::2])
        assert connection.run("CONFIG", "INFO", "maxmemory", "SHARD") == connection.run("CONFIG", "INFO", "maxmemory") != []
