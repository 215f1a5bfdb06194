"""ACL users at the proxy: authentication and permissions."""

import concurrent.futures
import contextlib
import os
import shutil
import socket
import tempfile
import threading

import pytest
import redis

from proxy.checks import equal, on_both_threads, read_exactly, refused
from proxy.world import PATIENCE_S, Process, answering, free_ports, proxy_of, sandbox_of, server_command, wait_until

HALVES = "0-8191", "8192-16383"


@contextlib.contextmanager
def farm(world, program, *options, prepare=lambda server: None, more=()):
    """Starts two servers (with `more` options) and a proxy. Yields the proxy and clients of the servers."""
    path = shutil.which(program) or os.path.join(os.path.dirname(world.proxy.command[0]), program)
    with contextlib.ExitStack() as stack:
        servers, shards = [], []
        for port, slots in zip(free_ports(2), HALVES):
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="torc-proxy-test."))
            servers.append(Process("server", [*server_command(path, folder, port), *more], port, folder))
            stack.callback(servers[-1].end)
            prepare(servers[-1].client())
            shards += ["--shard", "s%d" % port, "127.0.0.1:%d" % port, slots]
        yield stack.enter_context(proxy_of(world, *shards, *options)), [s.client() for s in servers]


both_kinds = pytest.mark.parametrize("program", ["torc-server", "redis-server"])


def as_user(proxy, name, password, **more):
    return proxy.client(username=name, password=password, single_connection_client=True, **more)


def make(r, name, *rules):
    equal(r.execute_command("ACL", "SETUSER", name, "reset", "on", ">" + name + "-pw", *rules), b"OK")


def denied(function, *args, **more):
    try:
        seen = function(*args, **more)
    except redis.exceptions.NoPermissionError:
        return
    raise AssertionError("%r instead of NOPERM" % (seen,))


def locked_out(function, *args, **more):
    try:
        seen = function(*args, **more)
    except (redis.AuthenticationError, redis.ResponseError) as e:
        assert str(e).startswith(("Authentication required", "WRONGPASS", "invalid username-password")), e
        return
    raise AssertionError("%r instead of NOAUTH or WRONGPASS" % (seen,))


def says(r, word, method, *arguments):
    """Returns whether the command fails with an error that contains `word`."""
    try:
        getattr(r, method)(*arguments)
    except redis.RedisError as e:
        return word in str(e)
    return False


def closed(client):
    """Returns whether the proxy has closed the connection. (redis-py would reconnect.)"""
    try:
        client.connection.send_command("ECHO", "there")
        client.connection.read_response()
    except (redis.ConnectionError, OSError):
        return True
    except redis.ResponseError:
        pass
    return False


@pytest.mark.quick
@both_kinds
def test_users_of_the_servers_log_in_and_keep_to_their_rules(world, program):
    with farm(world, program, "--threads", "2") as (proxy, servers):
        admin = proxy.client()
        make(admin, "shop", "~cart:*", "%R~stock:*", "&orders", "+@read", "+@write", "+publish", "+subscribe", "+psubscribe",
             "+acl|whoami", "+multi", "+exec", "+client|info")
        for server in servers:  # all shards have it
            assert b"shop" in server.execute_command("ACL", "USERS")
        shop = as_user(proxy, "shop", "shop-pw")
        equal(shop.execute_command("ACL", "WHOAMI"), b"shop")
        equal(shop.client_info()["user"], "shop")
        equal((shop.set("cart:1", 1), shop.get("cart:1"), shop.get("stock:1")), (True, b"1", None))
        denied(shop.get, "other")
        denied(shop.set, "stock:1", 1)
        denied(shop.mset, {"cart:1": 1, "cart:2": 2, "other": 3})
        denied(shop.copy, "cart:1", "stock:1")
        refused("User shop has no permissions to run the 'info' command", shop.info)
        refused("User shop has no permissions to run the 'config|get' command", shop.config_get, "port")
        refused("User shop has no permissions to run the 'client|list' command", shop.client_list)
        equal(shop.publish("orders", "x"), 0)
        denied(shop.publish, "news", "x")
        s = shop.connection._sock
        s.sendall(b"SUBSCRIBE orders news\r\nPSUBSCRIBE ord*\r\n")
        equal(s.recv(4096)[:7], b"-NOPERM")
        for name, password in ("shop", "wrong"), ("nobody", "shop-pw"), ("shop", ""):
            refused("WRONGPASS", admin.execute_command, "AUTH", name, password)
        equal({c["user"] for c in admin.client_list()}, {"default", "shop"})


@pytest.mark.quick
def test_denials_have_the_same_text_as_on_a_server(world):
    rules = ("~a*", "&c", "+@all", "-@dangerous", "-incr", "+select|0")
    said = (b"GET b", b"INCR a", b"KEYS *", b"SORT a BY w_*", b"SORT a GET #", b"SORT a STORE b", b"SUBSCRIBE d", b"PUBLISH d x", b"RENAME a b",
            b"ACL USERS", b"CONFIG GET x", b"SELECT 1", b"SELECT 0", b"NOSUCH x", b"GET", b"OBJECT ENCODING b", b"MSET a 1 b 2",
            b"EVAL x 1 b", b"EVAL x 5 a", b"EVAL x y a", b"ZUNION 5 a", b"ZUNION 1 b", b"XREAD STREAMS a b 0", b"MULTI", b"GET a", b"GET b", b"GET a", b"EXEC", b"WATCH b", b"XREAD STREAMS b 0", b"ACL WHOAMI", b"RESET",
            b"ACL WHOAMI", b"AUTH u x", b"AUTH u u-pw", b"HELLO 3 AUTH u no", b"HELLO 2 AUTH u u-pw SETNAME me", b"CLIENT GETNAME")
    with farm(world, "torc-server") as (proxy, servers):
        make(proxy.client(), "u", *rules)
        replies = []
        for port in servers[0].connection_pool.connection_kwargs["port"], proxy.port:
            with socket.create_connection(("127.0.0.1", port)) as s, s.makefile("rb") as file:
                replies.append([])
                for line in (b"AUTH u u-pw", *said):
                    s.sendall(line + b"\r\nECHO end\r\n" if line not in (b"MULTI", b"EXEC") else line + b"\r\n")
                    reply = file.readline()
                    while line not in (b"MULTI", b"EXEC") and (end := file.readline()) not in (b"$3\r\n", b"+QUEUED\r\n"):
                        if end.startswith(b"-"):
                            raise AssertionError("ECHO: %r behind %r" % (end, line))
                    if line not in (b"MULTI", b"EXEC") and end == b"$3\r\n":
                        file.readline()
                    replies[-1].append((line, reply))
        for direct, through in zip(*replies):
            if direct[0].startswith(b"HELLO 2"):  # its reply has several lines
                continue
            equal(through, direct)


@pytest.mark.quick
@both_kinds
def test_acl_log_lists_denials(world, program):
    with farm(world, program, "--threads", "2") as (proxy, _):
        admin = proxy.client()
        make(admin, "u", "~a*", "+get", "+multi")
        clients = [as_user(proxy, "u", "u-pw") for _ in range(8)]  # most likely spread over both threads
        for u in clients:
            denied(u.get, "b")
            denied(u.set, "a", 1)
        clients[0].execute_command("MULTI")
        denied(clients[0].get, "c")
        refused("WRONGPASS", admin.execute_command, "AUTH", "u", "x")
        log = admin.execute_command("ACL", "LOG")
        log = [dict(zip(e[::2], e[1::2])) if isinstance(e, list) else {k.encode() if isinstance(k, str) else k: v for k, v in e.items()}
               for e in log]

        def text(value):
            return value.decode() if isinstance(value, bytes) else value
        seen = [(text(e[b"reason"]), text(e[b"context"]), text(e[b"object"]), text(e[b"username"]), e[b"count"]) for e in log]
        equal(sorted(seen), [("auth", "toplevel", "AUTH", "u", 1), ("command", "toplevel", "set", "u", 8),
                             ("key", "multi", "c", "u", 1), ("key", "toplevel", "b", "u", 8)])
        stats = admin.info("stats")
        equal([stats["acl_access_denied_" + what] for what in ("auth", "cmd", "key", "channel")], [1, 8, 9, 0])
        equal((admin.acl_log_reset(), admin.execute_command("ACL", "LOG")), (True, []))


@pytest.mark.quick
@both_kinds
def test_user_changes_on_the_servers_reach_the_proxy(world, program):
    with farm(world, program, "--threads", "2") as (proxy, servers):
        admin = proxy.client()
        for server in servers:
            make(server, "u", "~a*", "+get", "+subscribe", "&c")
        clients = [as_user(proxy, "u", "u-pw") for _ in range(4)]  # works at once, without waiting for a poll
        for u in clients:
            denied(u.set, "a", 1)
        listener = as_user(proxy, "u", "u-pw")
        listener.connection._sock.sendall(b"SUBSCRIBE c\r\n")
        assert listener.connection._sock.recv(100).startswith(b"*3")
        equal(admin.execute_command("ACL", "SETUSER", "u", "+set"), b"OK")
        for u in clients:  # a change through the proxy reaches all threads before its reply
            equal(u.set("a", 1), True)
        for server in servers:
            server.execute_command("ACL", "SETUSER", "u", "-set", "resetchannels")

        def is_refused(u):
            try:
                return not u.set("a", 1)
            except redis.ResponseError:
                return True
        wait_until(lambda: all(map(is_refused, clients)), "the proxy has seen the change")
        wait_until(lambda: listener.connection._sock.recv(100) == b"", "the subscriber of a forbidden channel is disconnected")
        equal(admin.execute_command("ACL", "DELUSER", "u", "nobody"), 1)
        equal([closed(u) for u in clients], [True] * 4)
        refused("WRONGPASS", admin.execute_command, "AUTH", "u", "u-pw")
        refused("cannot be removed", admin.execute_command, "ACL", "DELUSER", "default")


@pytest.mark.quick
def test_a_client_that_deletes_its_user_gets_the_reply(world):
    with farm(world, "torc-server") as (proxy, _):
        make(proxy.client(), "u", "+@all", "~*")
        with socket.create_connection(("127.0.0.1", proxy.port)) as s:
            s.sendall(b"AUTH u u-pw\r\nACL DELUSER u\r\nPING\r\n")
            seen = b""
            while part := s.recv(100):
                seen += part
        equal(seen, b"+OK\r\n:1\r\n")


@pytest.mark.quick
@both_kinds
def test_questions_about_users_are_answered_as_by_a_server(world, program):
    with farm(world, program) as (proxy, servers):
        r = proxy.client()
        make(r, "u", "~a*", "%R~b", "+get", "+@hash", "(+set ~c)")
        questions = (("LIST",), ("USERS",), ("GETUSER", "u"), ("GETUSER", "nobody"), ("DRYRUN", "u", "GET", "a"),
                     ("DRYRUN", "u", "GET", "c"), ("DRYRUN", "u", "SET", "c", "1"), ("DRYRUN", "u", "DEL", "a"))
        for question in questions:
            if program == "redis-server" and question[0] != "USERS":
                continue  # 7.0 words it differently
            equal(r.execute_command("ACL", *question), servers[0].execute_command("ACL", *question))
        equal(set(r.execute_command("ACL", "CAT", "hyperloglog")) >= {b"pfadd", b"pfcount"}, True)
        equal((len(r.execute_command("ACL", "GENPASS")), len(r.execute_command("ACL", "GENPASS", 5))), (64, 2))
        refused("not found", r.execute_command, "ACL", "DRYRUN", "nobody", "GET", "a")
        refused("Unknown command or category name in ACL", r.execute_command, "ACL", "SETUSER", "x", "+nosuch")
        refused("not configured to use an ACL file", r.execute_command, "ACL", "SAVE")
        refused("not configured to use an ACL file", r.execute_command, "ACL", "LOAD")


@pytest.mark.quick
@both_kinds
def test_scripts_run_with_the_callers_permissions(world, program):
    with farm(world, program, "--threads", "2") as (proxy, servers):
        admin = proxy.client()
        make(admin, "u", "~{a}*", "+eval", "+evalsha", "+get", "+set", "+fcall", "+multi", "+exec", "+watch", "+unwatch")
        u = as_user(proxy, "u", "u-pw")
        read = "return redis.call('GET', ARGV[1])"
        admin.mset({"{a}1": 1, "secret": 2})
        equal((u.eval(read, 1, "{a}1", "{a}1"), admin.eval(read, 1, "secret", "secret")), (b"1", b"2"))
        slot_key = next("{a}" + str(i) for i in range(1))
        secret = "x{a}"  # in the same slot, but forbidden to the user
        admin.set(secret, "hidden")
        for _ in range(2):
            refused("ACL failure in script" if program == "torc-server" else "", u.eval, read, 1, slot_key, secret)
            refused("", u.evalsha, admin.script_load(read), 1, slot_key, secret)
        admin.execute_command("FUNCTION", "LOAD", "REPLACE",
                              "#!lua name=l\nredis.register_function('f', function(k, a) return redis.call('GET', a[1]) end)")
        refused("", u.fcall, "f", 1, slot_key, secret)
        equal(u.fcall("f", 1, "{a}1", "{a}1"), b"1")
        with u.pipeline() as p:  # in a transaction too
            p.eval(read, 1, "{a}1", "{a}1")
            p.eval(read, 1, "{a}1", secret)
            seen = p.execute(raise_on_error=False)
            equal((seen[0], isinstance(seen[1], redis.ResponseError)), (b"1", True))
            p.watch("{a}1")
            p.multi()
            p.eval(read, 1, "{a}1", secret)
            assert isinstance(p.execute(raise_on_error=False)[0], redis.ResponseError)
        refused("", u.eval, "return redis.call('FLUSHALL')", 1, slot_key)
        equal(admin.get(secret), b"hidden")
        # The password changes and the old server connections close. Logged-in clients keep working, except for scripts.
        admin.execute_command("ACL", "SETUSER", "u", "resetpass", ">new")
        for server in servers:
            server.execute_command("CLIENT", "KILL", "USER", "u")
        wait_until(lambda: says(u, "log in again", "eval", read, 1, "{a}1", "{a}1"), "the old password is refused")
        equal(u.get("{a}1"), b"1")
        equal(u.execute_command("AUTH", "u", "new"), True)
        equal(u.eval(read, 1, "{a}1", "{a}1"), b"1")


@pytest.mark.quick
@both_kinds
def test_blocked_commands_run_with_the_clients_permissions(world, program):
    with farm(world, program, "--threads", "2") as (proxy, _):
        admin = proxy.client()
        make(admin, "u", "~q*", "+blpop", "+lpush")
        denied(as_user(proxy, "u", "u-pw").blpop, "other", 1)
        seen = []

        def wait():
            try:
                seen.append(as_user(proxy, "u", "u-pw", retry=None).blpop("q", 20))
            except redis.RedisError as e:
                seen.append(e)
        thread = threading.Thread(target=wait)
        thread.start()
        wait_until(lambda: admin.info("clients")["blocked_clients"] == 1, "it waits")
        equal(admin.execute_command("ACL", "SETUSER", "u", "resetkeys"), b"OK")
        admin.lpush("q", "element")
        if program == "redis-server":  # 7.0 does not check permissions again
            admin.execute_command("ACL", "DELUSER", "u")
        thread.join()
        if program == "torc-server":
            assert isinstance(seen[0], redis.RedisError), seen
            equal(admin.lrange("q", 0, -1), [b"element"])


@pytest.mark.quick
def test_queued_commands_are_checked_again_at_exec(world):
    with farm(world, "torc-server") as (proxy, _):
        admin = proxy.client()
        make(admin, "u", "~*", "+@all")  # all but channels
        u = as_user(proxy, "u", "u-pw")
        u.execute_command("MULTI")
        u.execute_command("SET", "a", 1)
        u.execute_command("GET", "a")
        admin.execute_command("ACL", "SETUSER", "u", "-set")
        try:
            raise AssertionError("%r" % (u.execute_command("EXEC"),))
        except redis.exceptions.NoPermissionError:
            equal(admin.get("a"), None)


@pytest.mark.quick
def test_the_proxys_password_is_the_default_users(world):
    def prepare(server):
        make(server, "proxy", "+@all", "~*", "&*")
        make(server, "u", "+@all", "~*", "&*")
        server.execute_command("ACL", "SETUSER", "default", "-@all", "+ping")  # the proxy's clients do not run as this user

    with farm(world, "torc-server", "--server-user", "proxy", "--server-password", "proxy-pw", prepare=prepare) as (proxy, _):
        proxy.client().config_set("requirepass", "gate")
        locked_out(proxy.client().get, "a")
        equal(proxy.client(password="gate").get("a"), None)
        equal(proxy.client(username="default", password="gate").get("a"), None)
        locked_out(proxy.client(username="default", password="no").get, "a")
        u = as_user(proxy, "u", "u-pw")
        equal((u.set("a", 1), u.execute_command("ACL", "WHOAMI")), (True, b"u"))
        s = u.connection._sock
        s.sendall(b"RESET\r\nGET a\r\n")
        wanted = b"+RESET\r\n-NOAUTH Authentication required.\r\n"
        equal(read_exactly(s, len(wanted)), wanted)


@pytest.mark.quick
def test_the_default_user_may_come_from_the_servers(world):
    def prepare(server):
        make(server, "proxy", "+@all", "~*", "&*")
        server.execute_command("ACL", "SETUSER", "default", "resetkeys", "~open*", "-@dangerous", "+acl|whoami")

    with farm(world, "torc-server", "--default-user", "servers", "--server-user", "proxy", "--server-password", "proxy-pw",
              prepare=prepare) as (proxy, _):
        r = proxy.client(single_connection_client=True)
        equal((r.get("open1"), r.execute_command("ACL", "WHOAMI")), (None, b"default"))
        denied(r.get, "closed")
        refused("ACL failure in script", r.eval, "return redis.call('FLUSHALL')", 1, "open1")
        admin = as_user(proxy, "proxy", "proxy-pw")
        admin.execute_command("ACL", "SETUSER", "default", "resetpass", ">door")
        locked_out(proxy.client().get, "open1")
        equal(proxy.client(password="door").get("open1"), None)
        equal(r.get("open1"), None)  # a client that is logged in stays logged in


def is_allowed(r, method, *arguments):
    """Returns whether the client may run the command."""
    try:
        getattr(r, method)(*arguments)
        return True
    except redis.RedisError:
        return False


@pytest.mark.quick
def test_servers_without_acls_leave_only_the_default_user(world):
    asked = []

    def redis_5(words):
        asked.append(words[0].upper())
        if words[0].upper() == b"ACL":
            return b"-ERR unknown command `ACL`, with args beginning with: `LIST`, \r\n"
        return b"+PONG\r\n" if words[0].upper() == b"PING" else b"$3\r\nold\r\n"

    with answering(redis_5) as port, proxy_of(world, "--shard", "a", "127.0.0.1:%d" % port, "0-16383") as proxy:
        proxy.client().config_set("requirepass", "gate")
        r = proxy.client(password="gate")
        equal((r.get("k"), r.execute_command("ACL", "WHOAMI")), (b"old", b"default"))
        equal(r.execute_command("ACL", "USERS"), [b"default"])
        refused("WRONGPASS", r.execute_command, "AUTH", "somebody", "gate")
        times = asked.count(b"ACL")
        wait_until(lambda: asked.count(b"ACL") > times + 1, "the proxy asks again")
        equal(proxy.said().count("does not list its users"), 1)


@pytest.mark.quick
def test_shards_that_disagree_allow_what_all_of_them_do(world):
    with farm(world, "torc-server") as (proxy, servers):
        make(servers[0], "u", "~*", "+get", "+set")
        refused("WRONGPASS", proxy.client().execute_command, "AUTH", "u", "u-pw")
        make(servers[1], "u", "~*", "+get", "+del")
        u = as_user(proxy, "u", "u-pw")
        equal(u.get("a"), None)
        denied(u.set, "a", 1)
        denied(u.delete, "a")
        wait_until(lambda: "do not agree about the user 'u'" in proxy.said(), "the log says so")
        servers[1].execute_command("ACL", "DELUSER", "u")
        wait_until(lambda: not is_allowed(u, "get", "a"), "one shard has no such user any more")
        make(servers[1], "u", "~*", "+get", "+set")
        wait_until(lambda: is_allowed(u, "set", "a", 1), "all have it again")
        equal(closed(u), False)


@pytest.mark.quick
def test_guessing_passwords_is_no_load_for_servers(world):
    asked = []

    def server(words):
        asked.append(words[0].upper())
        if words[0].upper() == b"ACL":
            return b"*1\r\n$31\r\nuser default on nopass ~* +@all\r\n"
        return b"+PONG\r\n"

    with answering(server) as port, proxy_of(world, "--shard", "a", "127.0.0.1:%d" % port, "0-16383") as proxy:
        clients = [proxy.client(single_connection_client=True) for _ in range(20)]
        assert b"ACL" not in asked  # the poller is inactive until users are needed
        def guess(r):
            for i in range(10):
                refused("WRONGPASS", r.execute_command, "AUTH", "root", i)
        before = asked.count(b"ACL")
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            list(pool.map(guess, clients))
        assert asked.count(b"ACL") - before < 40, asked.count(b"ACL") - before  # for 200 guesses


@pytest.mark.quick
def test_client_kill_filters_by_user(world):
    with farm(world, "torc-server", "--threads", "2", prepare=lambda server: make(server, "absent")) as (proxy, _):
        admin = proxy.client()
        equal(admin.execute_command("CLIENT", "KILL", "USER", "absent"), 0)
        make(admin, "u", "~*", "+@all")
        clients = [as_user(proxy, "u", "u-pw") for _ in range(6)]
        refused("No such user 'nobody'", admin.execute_command, "CLIENT", "KILL", "USER", "nobody")
        equal(admin.execute_command("CLIENT", "KILL", "USER", "u"), 6)
        equal([closed(u) for u in clients], [True] * 6)


@pytest.mark.quick
def test_a_pipeline_waits_for_the_login_before_it(world):
    with farm(world, "torc-server") as (proxy, servers):
        for server in servers:
            make(server, "u", "~a*", "+get", "+acl|whoami")
        with socket.create_connection(("127.0.0.1", proxy.port)) as s:
            s.sendall(b"AUTH u u-pw\r\nACL WHOAMI\r\nGET b\r\nAUTH u no\r\nACL WHOAMI\r\n")
            wanted = (b"+OK\r\n$1\r\nu\r\n-NOPERM No permissions to access a key\r\n"
                      b"-WRONGPASS invalid username-password pair or user is disabled.\r\n$1\r\nu\r\n")
            equal(read_exactly(s, len(wanted)), wanted)


@pytest.mark.quick
def test_both_threads_know_a_user_that_was_just_made(world):
    make(world.client(), "fresh", "~*", "+get")
    try:
        for r in on_both_threads(world):
            equal(r.execute_command("AUTH", "fresh", "fresh-pw"), True)
            denied(r.set, "a", 1)
    finally:
        world.client().execute_command("ACL", "DELUSER", "fresh")


@pytest.mark.quick
def test_a_script_keeps_its_place_among_the_other_commands(world):
    with farm(world, "torc-server") as (proxy, _):
        make(proxy.client(), "u", "~a", "+@all")
        u = as_user(proxy, "u", "u-pw")
        p = u.pipeline(transaction=False)
        for i in range(100):
            p.set("a", i).eval("return redis.call('INCR', KEYS[1])", 1, "a").get("a")
        equal(p.execute(), [value for i in range(100) for value in (True, i + 1, b"%d" % (i + 1))])


@pytest.mark.quick
def test_requeue_works_for_a_restricted_client(world):
    with farm(world, "torc-server") as (proxy, _):
        admin = proxy.client()
        make(admin, "u", "~q", "+blpop")
        for i in range(100):
            with socket.create_connection(("127.0.0.1", proxy.port)) as s:
                s.sendall(b"AUTH u u-pw\r\nBLPOP q 0\r\n")
                equal(s.recv(100), b"+OK\r\n")
                wait_until(lambda: admin.info("clients")["blocked_clients"] == 1, "it waits")
            admin.rpush("q", i)
            wait_until(lambda: admin.info("clients")["blocked_clients"] == 0, "it has left")
            wait_until(lambda: admin.lrange("q", 0, -1) == [b"%d" % i], "the element is there")
            admin.delete("q")


@pytest.mark.quick
@both_kinds
def test_users_are_kept_in_the_files_of_all_servers(world, program):
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        open(os.path.join(folder, "users"), "w", encoding="ascii").close()
        with farm(world, program, more=("--aclfile", os.path.join(folder, "users"))) as (proxy, _):
            r = proxy.client()
            make(r, "u", "~*", "+get")
            equal(r.execute_command("ACL", "SAVE"), b"OK")
            with open(os.path.join(folder, "users"), encoding="ascii") as file:
                assert "user u on" in file.read()
            equal(r.execute_command("ACL", "DELUSER", "u"), 1)
            locked_out(r.execute_command, "AUTH", "u", "u-pw")
            equal(r.execute_command("ACL", "LOAD"), b"OK")
            equal(as_user(proxy, "u", "u-pw").get("a"), None)


def spawn_proxy(sandbox, server_port):
    """Returns a proxy that listens, but answers no command before it has the users of that server."""
    proxy = sandbox.proxy("--default-user", "servers", "--shard", "a", "127.0.0.1:%d" % server_port, "0-16383", start=False)
    return proxy.start_listening()


@pytest.mark.quick
def test_early_clients_wait_for_the_first_user_table(world):
    told = threading.Event()

    def server(words):
        if words[0].upper() == b"ACL":
            told.wait(PATIENCE_S)
            user = b"user default on nopass ~a -@all +get"
            return b"*1\r\n$%d\r\n%s\r\n" % (len(user), user)
        return b"+PONG\r\n" if words[0].upper() == b"PING" else b"$1\r\nv\r\n"

    with answering(server) as port, sandbox_of(world) as sandbox:
        proxy = spawn_proxy(sandbox, port)
        sandbox.on_close(told.set)
        with socket.create_connection((proxy.host, proxy.port), PATIENCE_S) as s:
            s.sendall(b"GET a\r\nGET b\r\n")
            told.set()
            wanted = b"$1\r\nv\r\n-NOPERM No permissions to access a key\r\n"
            equal(read_exactly(s, len(wanted)), wanted)


@pytest.mark.quick
def test_without_servers_clients_get_clusterdown_instead_of_noauth(world):
    with sandbox_of(world) as sandbox:
        r = spawn_proxy(sandbox, sandbox.port()).client()  # nothing listens there
        wait_until(lambda: says(r, "no server has listed its users yet", "get", "a"), "the proxy says so")
        equal(says(r, "no server has listed its users yet", "auth", "app", "secret"), True)
