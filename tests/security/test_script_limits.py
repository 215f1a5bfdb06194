"""Small requests cannot make replies of any size, and a script that is meant for the debugger never writes."""
import pytest
import redis

DRAWS = [("srandmember", "set"), ("hrandfield", "hash"), ("zrandmember", "zset")]
TOO_LARGE = "exceeds the script's memory limit"


def filled(server):
    client = server.client()
    client.sadd("set", "x" * 100)
    client.hset("hash", "x" * 100, 1)
    client.zadd("zset", {"x" * 100: 1})
    return client


def behind_proxy(sandbox, server):
    return sandbox.proxy("--shard", "one", server.address, "0-16383")


def test_replies_to_a_script_count_against_its_memory(sandbox):
    client = filled(sandbox.server("--maxmemory", "8mb"))
    client.set("small", "x" * 20000)
    client.set("large", "x" * 1000000)
    client.rpush("list", *range(200))
    client.set("value:1", "x" * 200000)
    client.rpush("ones", *[1] * 2000)
    calls = ["'%s', '%s', -2^24" % draw for draw in DRAWS]
    calls += ["'mget', unpack(copies('small'))", "'mget', unpack(copies('large'))", "'sort', 'ones', 'get', 'value:*'"]
    copies = "local function copies(key) local t = {} for i = 1, 6000 do t[i] = key end return t end "
    for call in calls:
        with pytest.raises(redis.ResponseError, match=TOO_LARGE):
            client.eval(copies + "return #redis.call(%s)" % call, 0)
    assert client.eval("for i = 1, 2 do redis.pcall('srandmember', 'set', -2^24) end return #redis.call('lrange', 'list', 0, -1)", 0) == 200
    assert client.eval("return #redis.call('srandmember', 'set', -50000)", 0) == 50000


@pytest.mark.parametrize("command, key", DRAWS)
def test_random_draws_of_a_script_are_limited_without_maxmemory(sandbox, command, key):
    client = filled(sandbox.server())
    with pytest.raises(redis.ResponseError, match="may draw at most 16777216 elements"):
        client.eval("return redis.call('%s', '%s', -2^31)" % (command, key), 0)
    with pytest.raises(redis.ResponseError, match=TOO_LARGE):
        client.eval("return redis.call('%s', '%s', -2^24)" % (command, key), 0)


@pytest.mark.parametrize("command, key", DRAWS)
def test_random_draws_end_at_the_output_limit(sandbox, command, key):
    server = sandbox.server()
    client = filled(server)
    client.config_set("client-output-buffer-limit", "normal 1mb 0 0")
    with pytest.raises(redis.ConnectionError):
        server.client().execute_command(command, key, -2**31)
    assert client.ping()


@pytest.mark.parametrize("case", ["denied", "denied by the proxy", "renamed"])
def test_refused_debug_mode_blocks_scripts(sandbox, case):
    server = sandbox.server(*(["--rename-command", "script", "hidden"] if case == "renamed" else []))
    server.client().execute_command("ACL", "SETUSER", "d", "on", ">p", "~*", "+eval", "+set")
    node = behind_proxy(sandbox, server) if case == "denied by the proxy" else server
    client = node.client(username="d", password="p", single_connection_client=True)
    write = "return redis.call('set', KEYS[1], 1)"
    with pytest.raises(redis.ResponseError):
        client.execute_command("SCRIPT", "DEBUG", "YES")
    with pytest.raises(redis.ResponseError, match="script was not run"):
        client.eval(write, 1, "key")
    assert not server.client().exists("key")
    with pytest.raises(redis.ResponseError):
        client.execute_command("SCRIPT", "DEBUG", "NO")
    client.eval(write, 1, "key")
    assert server.client().exists("key")


def test_library_errors_keep_their_code(sandbox):
    with pytest.raises(redis.ResponseError, match="Error registering functions: ERR user_function:2: "):
        sandbox.server().client().execute_command("FUNCTION", "LOAD", "#!lua name=l\nmissing()")
