"""A rejected request fails for its own client only. A server counts as down only when it does not reply."""

import signal
import socket
import time

import pytest
import redis

from proxy.checks import equal, read_exactly, refused
from proxy.world import answering, proxy_of, server_of, wait_until

QUICK = "--health-check-interval", "20"


def state(r):
    """Returns the state of the only server."""
    return r.info("shards")["shard0"]["state"]


def checked(seen, times):
    """Waits until the server has received `times` more PINGs."""
    begin = seen.count(b"PING")
    wait_until(lambda: seen.count(b"PING") >= begin + times, "it is checked")


@pytest.mark.quick
def test_resp3_on_an_old_server_fails_only_for_resp3_clients(world):
    seen = []

    def old_redis(words):
        seen.append(words[0].upper())
        if words[0].upper() == b"COMMAND":
            return b"*1\r\n*-1\r\n"
        if words[0].upper() == b"HELLO":
            return b"-ERR unknown command `HELLO`, with args beginning with: `3`, \r\n"
        return b"+PONG\r\n" if words[0].upper() == b"PING" else b"$3\r\nold\r\n"

    with answering(old_redis) as port, proxy_of(world, *QUICK, "--shard", "a", "127.0.0.1:%d" % port, "0-16383") as proxy:
        r = proxy.client(single_connection_client=True)
        equal(r.get("k"), b"old")
        checked(seen, 3)
        for _ in range(20):
            refused("NOPROTO", proxy.client().execute_command, "HELLO", 3)
            equal(r.get("k"), b"old")
        connects = r.info("shards")["shard0"]["connects"]
        equal((state(r), r.info("shards")["shard0"]["connects"]), ("up", connects))


@pytest.mark.quick
def test_a_missing_database_fails_only_for_clients_that_select_it(world):
    with server_of(world, "--databases", "4") as server, \
         proxy_of(world, *QUICK, "--shard", "a", "127.0.0.1:%d" % server.port, "0-16383") as proxy:
        r, far = proxy.client(single_connection_client=True), proxy.client(db=9, single_connection_client=True)
        for i in range(50):
            equal(r.set("k", i), True)
            refused("out of range", far.get, "k")
        equal((state(r), far.ping()), ("up", True))
        far.execute_command("SELECT", 3)
        equal((far.get("k"), r.get("k")), (None, b"49"))


@pytest.mark.quick
def test_auth_uses_the_form_that_the_server_knows(world):
    """Before Redis 6, AUTH took no user name."""
    def wants(password):
        def answer(words):
            if words[0].upper() != b"AUTH":
                return b"+PONG\r\n" if words[0].upper() == b"PING" else b"+OK\r\n"
            return b"+OK\r\n" if words[1:] == password else b"-ERR wrong number of arguments for 'auth' command\r\n"
        return answer

    for password in [b"pw"], [b"default", b"pw"]:
        user = ["--server-user", "default"] if len(password) > 1 else []
        with answering(wants(password)) as port, proxy_of(world, *user, "--pool", "a", "127.0.0.1:%d" % port, "--server-password", "pw") as proxy:
            equal(proxy.client().set("k", "v"), True)


@pytest.mark.quick
def test_info_uses_the_form_that_the_server_knows(world):
    """Before Redis 7, INFO took at most one section."""
    def answer(words):
        if words[0].upper() != b"INFO":
            return b"+PONG\r\n" if words[0].upper() == b"PING" else b"+OK\r\n"
        return b"-ERR syntax error\r\n" if len(words) > 2 else b"$15\r\nused_memory:7\r\n\r\n"

    with answering(answer) as port, proxy_of(world, "--pool", "a", "127.0.0.1:%d" % port) as proxy:
        for section in "memory", "default", "everything":
            equal(proxy.client().info(section)["used_memory"], 7)


@pytest.mark.quick
def test_an_error_is_a_sign_of_life(world):
    def says(error, seen):
        def answer(words):
            seen.append(words[0].upper())
            return b"-%s\r\n" % error.encode()
        return answer

    for error in "LOADING Redis is loading the dataset in memory", "NOAUTH Authentication required.", \
                 "MISCONF Errors writing to disk", "MASTERDOWN Link with MASTER is down":
        seen = []
        with answering(says(error, seen)) as port:
            at = "127.0.0.1:%d" % port
            for way in ("--shard", "a", at, "0-16383"), ("--pool", "a", at):
                with proxy_of(world, *QUICK, *way) as proxy:
                    r = proxy.client(single_connection_client=True)
                    for _ in range(3):
                        with socket.create_connection(("127.0.0.1", proxy.port)) as s:
                            s.sendall(b"GET k\r\n")
                            equal(s.makefile("rb").readline(), b"-%s\r\n" % error.encode())
                        checked(seen, 5)
                    equal((state(r), r.info("shards")["shard0"]["ejections"]), ("up", 0))


@pytest.mark.quick
def test_a_server_that_is_back_serves_at_once(world):
    """If the server was not ejected, requests need not wait for a health check."""
    with server_of(world) as server, \
         proxy_of(world, "--pool", "a", "127.0.0.1:%d" % server.port, "--pool-auto-eject", "no",
                  "--health-check-interval", "600000") as proxy:
        r = proxy.client(single_connection_client=True)

        def serves():
            try:
                return r.set("k", "v")
            except redis.ResponseError:
                return False

        for _ in range(3):
            equal(serves(), True)
            server.end()
            for _ in range(50):
                equal(serves(), False)
            server.start()
            wait_until(serves, "it serves again")


def test_a_stalled_proxy_does_not_mark_servers_down(world):
    """The proxy is stopped for longer than the health check and request timeouts."""
    server = world.servers[0]
    with proxy_of(world, "--shard", "a", "127.0.0.1:%d" % server.port, "0-16383", "--health-check-interval", "10",
                  "--health-check-timeout", "800", "--health-check-failures", "1", "--request-timeout", "800") as proxy:
        r = proxy.client(single_connection_client=True)
        direct = server.client()
        r.set("k", "v")
        for _ in range(6):
            checks = direct.info("commandstats")["cmdstat_ping"]["calls"]
            wait_until(lambda: direct.info("commandstats")["cmdstat_ping"]["calls"] > checks, "it is checked")
            with socket.create_connection(("127.0.0.1", proxy.port)) as s:
                proxy.process.send_signal(signal.SIGSTOP)
                s.sendall(b"GET k\r\n" * 100)
                time.sleep(1)  # the stall that is being tested
                proxy.process.send_signal(signal.SIGCONT)
                equal(read_exactly(s, 700), b"$1\r\nv\r\n" * 100)
        equal((state(r), r.info("shards")["shard0"]["ejections"], r.info("stats")["proxy_timeouts"]), ("up", 0, 0))
