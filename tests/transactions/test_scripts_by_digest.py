"""A script that one Redis would know by its digest is known to the whole deployment."""
import hashlib
import itertools

import pytest

from lib import wait_until
from lib.resp import replies
from lib.scaling import new_shard, start_cluster
from lib.transactions import key_on

pytestmark = pytest.mark.fixed_slots

NOSCRIPT = "NOSCRIPT No matching script. Please use EVAL."
NUMBERS = itertools.count()


def new_script():
    """The text and digest of a script that no server has seen."""
    text = "return redis.call('incr', KEYS[1]) -- %d" % next(NUMBERS)
    return text, hashlib.sha1(text.encode()).hexdigest()


def multi(*commands):
    return [("MULTI",), *commands, ("EXEC",)]


def in_one_write(connection, commands):
    request = b""
    for command in commands:
        words = [word if isinstance(word, bytes) else str(word).encode() for word in command]
        request += b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
    connection.socket.sendall(request)
    return [connection.read() for _ in commands]


@pytest.mark.quick
def test_digests_work_as_on_one_server(sandbox):
    deployment = start_cluster(sandbox, "abc")
    a, b, c = (key_on(deployment, group) for group in "abc")
    commands = []
    for call in (lambda sha: [("EVALSHA", sha, 1, b), ("APPEND", b, 0)], lambda sha: [("EVALSHA", sha.upper(), 2, b, c)],
                 lambda sha: multi(("DECR", b), ("EVALSHA", sha, 1, b)), lambda sha: multi(("DECR", a), ("EVALSHA", sha, 1, c)),
                 lambda sha: [("WATCH", b), *multi(("EVALSHA", sha, 1, b))], lambda sha: [("SCRIPT", "EXISTS", sha, "0" * 40, "short")],
                 lambda sha: multi(("GET", a), ("SCRIPT", "EXISTS", sha), ("GET", c))):
        for define in (lambda text: [("EVAL", text, 1, a)], lambda text: multi(("EVAL", text, 1, a)),
                       lambda text: multi(("SCRIPT", "LOAD", text)), lambda text: [("EVAL", text, 2, a, b)], lambda text: []):
            text, sha = new_script()
            commands += [*define(text), *call(sha), ("SCRIPT", "FLUSH"), *call(sha), ("MSET", a, 0, b, 0, c, 0)]
    for define in (lambda text: ("EVAL", text, 1, a), lambda text: ("SCRIPT", "LOAD", text)):
        text, sha = new_script()
        commands += [*multi(("EVALSHA", sha, 1, a), define(text), ("EVALSHA", sha, 1, b), ("INCR", c)), ("EVALSHA", sha, 1, a)]
    assert repr(replies(deployment.proxy.connect(), commands)) == repr(replies(sandbox.server().connect(), commands))

    client = deployment.proxy.connect()
    client.run("MSET", a, 0, b, 0)
    for count in (1, 2):  # the proxy hashes a client's scripts only once that has used a digest
        text, sha = new_script()
        slow = "local n = 0 for i = 1, 3000000 do n = n + i end"
        assert in_one_write(client, [("EVAL", slow, 1, a), ("EVAL", text, 1, a), ("EVALSHA", sha, 1, b), ("GET", b)]) == \
            [None, count, count, b"%d" % count]

    def questions():
        return sum(server.info("commandstats").get("cmdstat_cluster|transaction", {}).get("calls", 0) for server in deployment.servers)

    before = questions()
    assert replies(client, [("EVALSHA", sha, 1, b), *multi(("EVALSHA", sha, 1, b))])[-1] == [4]
    assert questions() == before

    for _ in range(3):
        scripts = [new_script() for _ in range(200)]
        in_one_write(client, [("EVAL", text, 1, a) for text, _ in scripts] + [("EVALSHA", sha, 1, b) for _, sha in scripts])
    assert deployment.primary("b").info("memory")["number_of_cached_scripts"] == 500


def test_a_shard_that_is_not_flushed_yet_does_not_bring_a_script_back(sandbox):
    deployment = start_cluster(sandbox, "ab")
    client, (text, sha) = deployment.proxy.connect(), new_script()
    client.run("EVAL", text, 1, key_on(deployment, "a"))
    deployment.primary("b").run("DEBUG", "SLEEP", 0.05)
    deployment.primary("b").run("SCRIPT", "FLUSH")
    assert replies(client, [("EVALSHA", sha, 1, key_on(deployment, "b"))]) == [NOSCRIPT]


def test_scripts_outlast_failovers_and_reach_new_shards(sandbox):
    deployment = start_cluster(sandbox, "ab", members=2)
    a, b = key_on(deployment, "a"), key_on(deployment, "b")
    client, (flushed, flushed_sha), (text, sha) = deployment.proxy.connect(), new_script(), new_script()
    client.run("SCRIPT", "LOAD", flushed)
    client.run("SCRIPT", "FLUSH")
    client.run("EVAL", text, 1, a)
    for _ in range(6):  # it stays in use while the application generates others
        in_one_write(client, [("EVAL", new_script()[0], 1, a) for _ in range(100)] + [("EVALSHA", sha, 1, a)])
    undone = "return redis.call('incr', KEYS[1]) + redis.call('exists', 'ke' .. ARGV[1])"  # its first attempt misses a key
    elsewhere = key_on(deployment, "b", "key:missing")[2:]
    client.run("EVAL", undone, 1, a, elsewhere)
    deployment.hand_over("a")
    assert client.run("EVALSHA", hashlib.sha1(undone.encode()).hexdigest(), 1, a, elsewhere) == 609
    assert replies(client, [*multi(("SET", b, 1), ("EVALSHA", sha, 1, b)), ("EVALSHA", flushed_sha, 1, a)])[-2:] == [[b"OK", 2], NOSCRIPT]

    text, sha = "return 7", hashlib.sha1(b"return 7").hexdigest()
    client.run("EVAL", text, 1, a)
    reader = deployment.replicas("b")[0].connect()  # as a proxy reads from it
    reader.run("CLIENT", "CAPA", "torc-shard-by-tag", "")
    reader.run("READONLY")
    assert reader.run("EVALSHA_RO", sha, 1, b) == 7

    deployment.order("add-shard", new_shard(deployment, "c"), "--slot-of", b)
    assert replies(client, multi(("EVALSHA", sha, 1, b)))[-1] == [7]


def test_a_multi_is_refused_whole_while_a_silent_shard_may_have_its_script(sandbox):
    deployment = start_cluster(sandbox, "abc")
    a, b, c = (key_on(deployment, group) for group in "abc")
    client, (text, sha), (other, other_sha) = deployment.proxy.connect(), new_script(), new_script()
    for key, script in ((a, text), (b, "return 1"), (c, other)):
        client.run("EVAL", script, 1, key)
    transaction = multi(("INCR", b), ("EVALSHA", sha, 1, b))
    with deployment.primary("a").paused():
        assert replies(client, transaction)[-1].startswith("NOSCRIPT No matching script, unless shard a has it")
        assert replies(client, [("EVALSHA", sha, 1, b), ("GET", b), ("EVALSHA", other_sha, 1, b)]) == [NOSCRIPT, None, 1]
    wait_until(lambda: replies(client, transaction)[-1] == [2, 3], "the shard answers again")


def test_commands_for_all_shards_are_answered_before_the_proxy_knows_any(sandbox):
    sentinel = sandbox.sentinel(start=False)
    proxy = sandbox.proxy("--sentinels", sentinel.address)
    commands = ["SCRIPT LOAD return", "SCRIPT EXISTS x", "FUNCTION LIST", "CONFIG SET maxmemory 0", "CONFIG RESETSTAT", "DBSIZE", "SCAN 0",
                "KEYS *", "RANDOMKEY", "FLUSHALL", "WAIT 0 0", "SLOWLOG GET", "PUBSUB CHANNELS", "ACL SETUSER ann", "GET k"]
    client = proxy.connect()
    for command in commands:
        assert replies(client, [command.split()])[0].startswith("CLUSTERDOWN"), command
    assert b"threads" in client.run("CONFIG", "GET", "thread*")


def test_a_library_is_counted_before_its_first_use(sandbox):
    """The sentinels compare this number between the shards."""
    server = sandbox.server()
    server.run("FUNCTION", "LOAD", "#!lua name=kept\nredis.register_function('one', function() return 1 end)")
    server.run("SAVE")
    server.stop()
    server.start()
    assert server.info("memory")["number_of_libraries"] == 1
