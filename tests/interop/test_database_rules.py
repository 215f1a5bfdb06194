"""ACL rules for databases, and the users of Redis 8 and Valkey 9, at a server and through the proxy."""
import pytest

from lib import ReplyError

RULES = ["on", "nopass", "~*", "&*", "+@all"]
# In order, on one connection of a user with db=1,3. True: allowed.
COMMANDS = [
    ("PING", True), ("PUBLISH news x", True), ("SPUBLISH news x", True), ("GET k", False), ("SET k v", False), ("DBSIZE", False),
    ("KEYS *", False), ("SCAN 0", False), ("RANDOMKEY", False), ("FLUSHDB", False), ("WATCH k", False), ("SORT k", False),
    ("EVAL return 0", False), ("SWAPDB 1 3", True), ("SWAPDB 1 2", False), ("SWAPDB 0 3", False), ("SELECT 0", False),
    ("SELECT 1", True), ("SET k v", True), ("COPY k c DB 0", False), ("COPY k c DB 3", True),
    ("MOVE k 0", False), ("MOVE k 3", True), ("FLUSHALL", False), ("FLUSHDB", True), ("SELECT 2", False), ("GET k", True),
]


def log_in(node, name):
    connection = node.connect()
    connection.run("AUTH", name, "any")
    return connection


def is_allowed(connection, line):
    try:
        connection.run(*line.split())
    except ReplyError as error:
        assert str(error) == "NOPERM No permissions to access database", line
        return False
    return True


def check_commands(server):
    server.run("ACL", "SETUSER", "shop", *RULES, "db=3,1,1")
    connection = log_in(server, "shop")
    assert [(line, is_allowed(connection, line)) for line, _ in COMMANDS] == COMMANDS
    entry = server.client().acl_log(count=1)[0]
    assert (entry["reason"], entry["object"]) == ("database", "2")
    assert server.info("stats")["acl_access_denied_db"] == sum(not allowed for _, allowed in COMMANDS)
    assert server.connect().run("ACL", "GETUSER", "shop")[10:12] == [b"databases", b"db=1,3"]


@pytest.mark.quick
def test_commands(sandbox):
    check_commands(sandbox.server())


def test_valkey_judges_the_commands_alike(sandbox, valkey):
    check_commands(sandbox.server(program=valkey.server))


@pytest.mark.quick
def test_transactions_scripts_and_selectors(sandbox):
    server = sandbox.server()
    server.run("ACL", "SETUSER", "shop", *RULES, "db=1", "(db=2 ~* +get +select)")
    connection = log_in(server, "shop")
    replies = [connection.run(*line.split()) for line in ("MULTI", "SELECT 1", "SET k v", "SELECT 2", "GET k", "EXEC")]
    assert replies[-1] == [b"OK", b"OK", b"OK", None]
    assert not is_allowed(connection, "SET k v")
    connection.run("SELECT", 1)
    with pytest.raises(ReplyError, match="ACL failure in script: No permissions to access database"):
        connection.run("EVAL", "redis.call('select', 2) redis.call('set', 'k', 'v')", 0)
    assert connection.run("EVAL", "return {redis.acl_check_cmd('select', 2), redis.acl_check_cmd('select', 0)}", 0) == [1, None]
    assert not is_allowed(connection, "COPY k c DB 1 REPLACE DB 0")
    for line in ("MEMORY BIGKEYS", "HOTKEYS GET", "CLUSTER FLUSHSLOT 1", "TRIMSLOTS RANGES 1 0 1", "CLUSTER CANCELSLOTMIGRATIONS",
                 "CLUSTER MIGRATESLOTS SLOTSRANGE 1 2 NODE x", "CLUSTER MIGRATION IMPORT 1 2"):
        assert not is_allowed(connection, line)

    connection.run("MULTI")
    connection.run("SET", "k", "late")
    server.run("ACL", "SETUSER", "shop", "resetdbs")
    with pytest.raises(ReplyError, match="no permission to access the specified database"):
        connection.run("EXEC")
    assert server.client(db=1).get("k") == b"v"


@pytest.mark.quick
def test_rules_survive_a_restart(sandbox):
    path = sandbox.folder / "users.acl"
    path.write_text("user all on nopass ~* &* alldbs +@all -@array -vadd +json.get\n"
                    "user some on nopass ~* &* db=2,0 +@all (~a resetdbs +get)\n")
    server = sandbox.server("--aclfile", path)
    for rule in "db=", "db=1,", "db=x", "db=-1", "db=2147483648", "-flushal", "+@arrays", "+json.":
        with pytest.raises(ReplyError, match="Error in ACL SETUSER modifier"):
            server.connect().run("ACL", "SETUSER", "some", rule)
    server.run("ACL", "SAVE")
    server.restart()
    assert server.client().acl_list()[::2] == [
        "user all on nopass sanitize-payload ~* &* +@all -@array -vadd +json.get",
        "user some on nopass sanitize-payload ~* &* db=0,2 +@all (~a resetchannels resetdbs -@all +get)"]
    assert b"databases" not in server.connect().run("ACL", "GETUSER", "all")


def test_file_that_a_peer_saved(sandbox, peer):
    path = sandbox.folder / "users.acl"
    path.touch()
    theirs = sandbox.server("--aclfile", path, program=peer.server)
    commands = theirs.connect().run("COMMAND", "LIST")
    categories = theirs.connect().run("ACL", "CAT")
    theirs.connect().run("ACL", "SETUSER", "shop", *RULES, *(b"-@" + name for name in categories), *(b"-" + name for name in commands), "+get")
    theirs.run("ACL", "SAVE")
    connection = log_in(sandbox.server("--aclfile", path), "shop")
    assert connection.run("GET", "k") is None
    with pytest.raises(ReplyError, match="NOPERM"):
        connection.run("SET", "k", "v")


def proxy_for(sandbox, servers, *rules):
    for server in servers:
        server.run("ACL", "SETUSER", "shop", *rules)
    return sandbox.proxy("--shard", "one", servers[0].address, "0-8191", "--shard", "two", servers[1].address, "8192-16383")


def test_proxy_in_front_of_a_peer(sandbox, peer):
    own_rule = "alldbs" if peer.name == "valkey" else "-@array"
    proxy = proxy_for(sandbox, [sandbox.server(program=peer.server) for _ in range(2)], "on", ">any", "~cart:*", "+@all", own_rule)
    connection = log_in(proxy, "shop")
    keys = ["cart:%d" % i for i in range(10)]
    assert [connection.run("INCR", key) for key in keys] == [1] * 10
    assert connection.run("MGET", *keys) == [b"1"] * 10
    assert connection.run("EVAL", "return redis.call('get', KEYS[1])", 1, keys[0]) == b"1"
    assert [connection.run(*words) for words in (["MULTI"], ["INCR", keys[0]], ["EXEC"])][-1] == [2]
    with pytest.raises(ReplyError, match="NOPERM No permissions to access a key"):
        connection.run("GET", "other")
    assert proxy.run("DBSIZE") == 10


@pytest.mark.parametrize("behind", ["torc", "valkey"])
def test_proxy_obeys_database_rules(sandbox, request, behind):
    program = request.getfixturevalue("valkey").server if behind == "valkey" else None
    proxy = proxy_for(sandbox, [sandbox.server(program=program) for _ in range(2)], *RULES, "db=1")
    connection = log_in(proxy, "shop")
    lines = {"GET k": False, "MGET a b": False, "DBSIZE": False, "SELECT 2": False, "SELECT 1": True, "SET k v": True,
             "MSET a 1 b 2": True, "EVAL return 1 k": True, "FLUSHALL": False, "MOVE k 0": False, "SWAPDB 0 1": False}
    assert {line: is_allowed(connection, line) for line in lines} == lines
    with pytest.raises(ReplyError, match="No permissions to access database"):
        connection.run("EVAL", "redis.call('select', 0) return redis.call('get', KEYS[1])", 1, "k")
    connection.run("MULTI")
    assert not is_allowed(connection, "SELECT 0")
    assert proxy.info("stats")["acl_access_denied_db"] == 8
