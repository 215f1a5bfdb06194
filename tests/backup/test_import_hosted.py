"""Imports from services that tell little about themselves. A relay in front of a server imitates them."""
import contextlib
import socket
import socketserver
import threading

import pytest

from lib.datasets import PeerCluster, contents, run_all, run_tool, small_commands
from lib.relay import commands

UNKNOWN, DENIED = b"-ERR unknown command\r\n", b"-NOPERM this user may not run this command\r\n"


def bulk(text):
    return b"$%d\r\n%s\r\n" % (len(text), text.encode())


def read_reply(file):
    line = file.readline()
    count = int(line[1:]) if line[:1] in (b"$", b"*") else -1
    if count < 0:
        return line
    return line + (file.read(count + 2) if line[:1] == b"$" else b"".join(read_reply(file) for _ in range(count)))


def start_service(sandbox, server, **replies):
    """Gives these replies by the command's name, and passes other commands on. Returns its address."""
    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", server.port)) as behind, behind.makefile("rb") as file:
                for name, request in commands(self.request):
                    reply = replies.get(name.split()[0])
                    if reply is None:
                        behind.sendall(request)
                    self.request.sendall(reply or read_reply(file))

    service = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
    service.daemon_threads = True
    address = "127.0.0.1:%d" % service.server_address[1]
    if b"cluster_enabled:1" in replies.setdefault("INFO", bulk("redis_version:7.1\r\n")):
        replies["CLUSTER"] = bulk("%s %s@1 myself,master - 0 0 1 connected 0-16383\n" % ("a" * 40, address))
    threading.Thread(target=service.serve_forever, args=(0.05,), daemon=True).start()
    sandbox.on_close(lambda: (service.shutdown(), service.server_close()))
    return address


def scan(sandbox, target, address, *words):
    return run_tool(sandbox, "torc-ctl", "--yes", "--server", target.address, "import", address, "--scan", "--no-follow", *words)


def source_and_target(sandbox, *options):
    source, target = sandbox.server(*options), sandbox.server()
    run_all(source.client(), small_commands(2))
    run_all(source.client(db=5), small_commands(1))
    target.run("SET", "mine", 1)
    return source, target


SERVICES = {
    "serverless": ({"INFO": bulk("run_id:0\r\nrole:master\r\ncluster_enabled:1\r\n"), "SELECT": UNKNOWN, "FUNCTION": UNKNOWN}, [0]),
    "offset-but-no-keyspace": ({"INFO": bulk("role:master\r\nmaster_repl_offset:0\r\n")}, [0, 5]),
    "empty-keyspace": ({"INFO": bulk("# Keyspace\r\n")}, [0, 5]),
    "no-dbsize": ({"DBSIZE": UNKNOWN}, [0, 5]),
    "select-is-ignored": ({"SELECT": b"+OK\r\n"}, [0]),
}


@pytest.mark.parametrize("name", SERVICES)
def test_all_keys_arrive(sandbox, name):
    (source, target), (replies, databases) = source_and_target(sandbox), SERVICES[name]
    status, output = scan(sandbox, target, start_service(sandbox, source, **replies))
    assert status == 0 and len(target.info("keyspace")) == len(databases), output
    for db in databases:
        assert contents([target], db) == contents([source], db)


def test_a_source_that_cannot_be_seen_whole_is_refused(sandbox, redis7):
    (source, target), node = source_and_target(sandbox), PeerCluster(sandbox, redis7.server).servers[0]
    for server, replies, message in [(source, {"SELECT": DENIED}, "Allow SELECT"),
                                     (source, {"SCAN": b"*2\r\n$1\r\n0\r\n*0\r\n"}, "but SCAN lists only 0"),
                                     (source, {"DUMP": b"-NOPERM no right to this key\r\n"}, "refuses DUMP"),
                                     (node, {"CLUSTER": DENIED}, "NOPERM"),
                                     (target, {}, "leads to the target itself")]:
        status, output = scan(sandbox, target, start_service(sandbox, server, **replies))
        assert status == 1 and message in output and target.run("KEYS", "*") == ["mine"], output


def test_renamed_commands(sandbox):
    source, target = source_and_target(sandbox, "--rename-command", "SCAN", "walk", "--rename-command", "DUMP", "pack")
    assert "give --source-rename SCAN=NAME" in scan(sandbox, target, source.address).output
    assert "Imported 24 keys" in scan(sandbox, target, source.address, "--source-rename", "SCAN=walk,dump=pack").output


@pytest.mark.parametrize("policy", ["noeviction", "volatile-ttl"])
def test_a_full_target_is_told_from_its_source(sandbox, policy):
    source, target = source_and_target(sandbox)
    target.run("SETRANGE", "mine", 12_000_000, "x")
    target.run("CONFIG", "SET", "maxmemory", "10mb", "maxmemory-policy", policy)
    status, output = scan(sandbox, target, start_service(sandbox, source))
    assert status == 0 and contents([target]) == contents([source]), output


@pytest.mark.parametrize("name", SERVICES)
def test_assess_finds_the_keys_and_judges_the_options(sandbox, name):
    (source, _), (replies, databases) = source_and_target(sandbox), SERVICES[name]
    options = b"*6\r\n" + b"".join(map(bulk, ["vendor-tier", "gold", "maxmemory", "0", "rdma-port", "7000"]))
    status, output = run_tool(sandbox, "torc-ctl", "assess", start_service(sandbox, source, CONFIG=options, **replies))
    keys = sum(source.client(db=db).dbsize() for db in databases)
    expected = [", %d keys\n" % keys, "Memory in Torc: about", "rdma-port (", "use TCP)", "know: vendor-tier\n", "INFO commandstats"]
    assert status == 1 and all(text in output for text in expected), output


@pytest.mark.parametrize("replies, expected", [
    ({"TYPE": b"+graphdata\r\n", "MEMORY": b":9000000\r\n"}, "cannot read: type graphdata"),
    ({"TYPE": b"+bloomfltr\r\n"}, "none found"),
    ({"TYPE": b"+ReJSON-RL\r\n"}, "none found"),
    ({"INFO": bulk("cmdstat__FT.SEARCH:calls=1\r\n")}, "none found"),
    ({"INFO": bulk("role:slave\r\ncmdstat_get:calls=1\r\n")}, "this replica's primary (assess that too)"),
    ({"INFO": bulk("role:slave\r\nmaster_link_status:down\r\n")}, "link to its primary is down")])
def test_assess_judges_modules_and_replicas(sandbox, replies, expected):
    source = sandbox.server()
    source.run("SET", "key", 1)
    assert expected in run_tool(sandbox, "torc-ctl", "assess", start_service(sandbox, source, **replies)).output
