"""SCRIPT KILL and FUNCTION KILL through the proxy reach the shard that is busy."""
import pytest
from lib import ReplyError, wait_until
from lib.random_scripts import start
from lib.resp import encode

pytestmark = pytest.mark.fixed_slots

LOOP = "while true do end"


def reply(connection, *words):
    try:
        return connection.run(*words).decode()
    except ReplyError as error:
        return str(error)


@pytest.mark.parametrize("kind", ["SCRIPT", "FUNCTION"])
def test_a_runaway_script_is_killed(sandbox, kind):
    deployment, (_, _, key) = start(sandbox, options=["--busy-reply-threshold", "10"])
    runner, operator, server = deployment.proxy.connect(), deployment.proxy.connect(), deployment.primary("c").connect()
    runner.run("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('loop', function() %s end)" % LOOP)
    operator.run("CONFIG", "SET", "health-check-timeout", 200)
    runner.socket.sendall(encode(["EVAL", LOOP, 1, key] if kind == "SCRIPT" else ["FCALL", "loop", 1, key]))
    wait_until(lambda: "BUSY" in reply(server, "PING") and "is left out" in deployment.proxy.log(), "the proxy gives the shard up")
    assert reply(operator, "FUNCTION" if kind == "SCRIPT" else "SCRIPT", "KILL").startswith("BUSY")
    assert reply(operator, kind, "KILL") == "OK"
    wait_until(lambda: reply(operator, "SET", key, 1) == "OK", "the shard serves again")
    assert "NOTBUSY" in reply(operator, kind, "KILL")
