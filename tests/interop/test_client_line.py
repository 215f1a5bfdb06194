"""The fields of CLIENT INFO, CLIENT LIST and ACL LOG, at a server and at the proxy."""
import pytest

from lib import wait_until
from lib.resp import TextConnection, replies
from lib.shards import start_shards

OF_7_2 = ("id addr laddr fd name age idle flags db sub psub ssub multi qbuf qbuf-free argv-mem multi-mem rbs rbp obl oll omem tot-mem "
          "events cmd user redir resp lib-name lib-ver").split()
ADDED = {"7.2.0": "", "7.4.0": "watch", "8.0.0": "io-thread", "8.2.0": "tot-net-in tot-net-out tot-cmds",
         "8.8.0": "omem-shared omem-unshared read-events avg-pipeline-len-sum avg-pipeline-len-cnt"}
ALL = set(OF_7_2) | set(" ".join(ADDED.values()).split())


@pytest.fixture(params=[pytest.param("server", marks=pytest.mark.quick), "proxy"])
def node(request, sandbox):
    return sandbox.server() if request.param == "server" else start_shards(sandbox, 1).proxy


def connect(node):
    return TextConnection(node.host, node.port, 3)


def fields(line):
    return dict(field.split("=") for field in line.removeprefix("txt:").split())


def numbers(line):
    return {name: int(value) for name, value in fields(line).items() if value.isdigit()}


def line_of(observer, client_id):
    return numbers(observer.run("CLIENT", "LIST", "ID", client_id))


def test_traffic_is_counted(node):
    observer, client = connect(node), connect(node)
    client_id = client.run("CLIENT", "ID")
    client.run("WATCH", "a", "b")
    own_line = client.run("CLIENT", "LIST", "ID", client_id)  # another client could ask before the last send is counted
    before = {**line_of(observer, client_id), "tot-net-out": numbers(own_line)["tot-net-out"]}
    value = "v" * 300_000  # it is received in place
    assert replies(client, [("SET", "k", value), ("GET", "k"), ("PING",)]) == ["OK", value, "PONG"]
    received = len("*3 $3 SET $1 k $300000 %s *2 $3 GET $1 k *1 $4 PING ".replace(" ", "\r\n") % value)
    sent = len("=%d %s +OK $300000 %s +PONG ".replace(" ", "\r\n") % (len(own_line), own_line, value))
    wait_until(lambda: line_of(observer, client_id)["tot-net-out"] == before["tot-net-out"] + sent, "the replies are counted")
    after = line_of(observer, client_id)
    grown = {name: after[name] - before[name] for name in after}
    assert (grown["tot-net-in"], grown["tot-cmds"], grown["avg-pipeline-len-sum"], after["watch"]) == (received, 3, 3, 2)
    assert 1 <= grown["avg-pipeline-len-cnt"] <= 3 and grown["read-events"] >= 1
    client.run("UNWATCH")
    assert line_of(observer, client_id)["watch"] == 0


def test_the_replies_that_libraries_parse_keep_their_fields(node):
    client = connect(node)
    assert client.run("AUTH", "unknown", "password").startswith("WRONGPASS")
    line = client.run("CLIENT", "INFO")
    assert list(fields(line)) == OF_7_2 and line == " ".join(line.split()) + "\n"
    assert list(fields(client.run("ACL", "LOG")[0]["client-info"])) == OF_7_2
    assert set(fields(client.run("CLIENT", "LIST", "ID", client.run("CLIENT", "ID")))) == ALL


def test_fields_follow_the_announced_version(sandbox):
    expected = set(OF_7_2)
    for version, added in ADDED.items():
        expected |= set(added.split())
        server = sandbox.server("--redis-version", version)
        first, _second = connect(server), connect(server)
        assert all(set(fields(line)) == expected for line in first.run("CLIENT", "LIST").splitlines()), version
