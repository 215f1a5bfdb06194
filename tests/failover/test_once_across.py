"""A request across shards runs once through a failure of its coordinator or a participant, and gets its reply
(docs/internals/transactions.md).

A primary that wants more acknowledgements than it has replicas holds its replies and messages back, while the replicas get the writes."""
import pytest
from lib import Deployment, wait_until
from lib.resp import read_or_error
from lib.scaling import CLUSTER_MODE
from lib.transactions import count, key_on, send_multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

AOF = (*CLUSTER_MODE, "--appendonly", "yes")
TRANSFER = "return {redis.call('DECR', KEYS[1]), redis.call('INCR', KEYS[2])}"


def start(sandbox, groups, older=(), release=None, **options):
    """`older` has the group and the position of each server that runs `release`."""
    deployment = Deployment(sandbox, groups, use_ctl=True, server_options=AOF, **{"tolerant": True, **options})
    for group, position in older:
        deployment.groups[group][position] = sandbox.server(*AOF, program=release / "torc-server", start=False)
    deployment.start(replicate=False)
    for group, servers in deployment.groups.items():
        if len(servers) > 1:
            deployment.set_acks(1, group)
    return deployment


def send(connection, *words):
    connection.send(*words)
    return connection


def hold(primary):
    """Returns the function that ends the hold."""
    acks = primary.client().config_get("min-replicas-ack")["min-replicas-ack"]
    primary.run("CONFIG", "SET", "min-replicas-ack", 3, "min-replicas-ack-timeout", 60000)
    return lambda: primary.run("CONFIG", "SET", "min-replicas-ack", acks)


def wait_until_all_count(servers, field, number):
    for server in servers:
        wait_until(lambda s=server: count(s, field) == number, "%s has %d %s" % (server.name, number, field))


def rewrite_file(server):
    server.run("BGREWRITEAOF")
    wait_until(lambda: not any(server.info("persistence")[field] for field in ("aof_rewrite_in_progress", "aof_rewrite_scheduled")),
               "the append-only file is rewritten")


def kept_replies(server):
    server.run("SAVE")
    return (server.folder / "dump.rdb").read_bytes().count(b"torc-txn-replies")


class NamingClient:
    """Speaks to a coordinator as a proxy of release 0.5.0 does."""

    def __init__(self, coordinator, sender):
        self.connection, self.sender, self.number = coordinator.connect(), sender, 0
        for verb in "torc-shard-by-tag", "torc-coordinate":
            self.connection.run("CLIENT", "CAPA", verb, "")

    def send_multi(self, *commands):
        self.number += 1
        self.connection.run("CLIENT", "CAPA", "torc-name", "%s %d" % (self.sender, self.number))
        send_multi(self.connection, commands)
        return self.connection

    def inquire(self, server):
        def answer():
            reply = read_or_error(send(server.connect(), "CLIENT", "CAPA", "torc-receipt", "%s %d" % (self.sender, self.number)))
            return isinstance(reply, bytes) and reply

        return wait_until(answer, "the inquiry is answered")


@pytest.mark.parametrize("file", ["history", "rewritten"])
def test_a_participant_has_its_replies_after_a_restart(sandbox, file):
    deployment = start(sandbox, {"a": 1, "b": 1})
    a, b = map(deployment.primary, "ab")
    x, y, z = key_on(deployment, "a", "x"), key_on(deployment, "b", "y"), key_on(deployment, "a", "z")
    client, release = NamingClient(b, "sender"), hold(b)
    client.connection.run("HELLO", 3)
    client.send_multi(["MSET", x, 1, y, 2], ["INCR", x], ["MGET", z, y, x], ["EXISTS", x, y, z, x], ["XREAD", "STREAMS", z, y, 0, 0],
                      ["DEL", x, y, z], ["XREAD", "STREAMS", z, y, 0, 0], ["INCR", z])
    wait_until_all_count([b], "transaction_commit_records", 1)
    hold(a)
    release()
    wait_until_all_count([a], "transaction_locks", 0)
    if file == "rewritten":
        rewrite_file(a)
    a.kill()
    deployment.recover()
    assert client.inquire(b) == (b"*8\r\n+OK\r\n:2\r\n*3\r\n_\r\n$1\r\n2\r\n$1\r\n2\r\n:3\r\n"
                                 b"-WRONGTYPE Operation against a key holding the wrong kind of value\r\n:2\r\n_\r\n:1\r\n")


def test_a_participant_drops_replies_that_are_needless(sandbox):
    deployment = start(sandbox, {"a": 2, "b": 1})
    x, y = key_on(deployment, "a"), key_on(deployment, "b")
    client = NamingClient(deployment.primary("b"), "sender")
    assert client.send_multi(["EVAL", TRANSFER, 2, x, y]).read() == [[-1, 1]]
    wait_until_settled(deployment)
    assert [kept_replies(server) for server in deployment.groups["a"]] == [0, 0]  # the script has run at the coordinator
    for n in range(50):
        assert client.send_multi(["INCR", x], ["DECR", y]).read() == [n, -n]
    wait_until_settled(deployment)
    assert [kept_replies(server) for server in deployment.groups["a"]] == [1, 1]


@pytest.mark.parametrize("older", [[("a", 0)], [("a", 1), ("a", 2)], [("b", 0)]], ids=["participant", "replicas", "coordinator"])
def test_replies_pass_between_releases(sandbox, latest_release, older):
    deployment = start(sandbox, {"a": 3, "b": 1}, older, latest_release)
    a, b = map(deployment.primary, "ab")
    client, release = NamingClient(b, "sender"), hold(b)
    client.send_multi(["INCRBY", key_on(deployment, "a"), 5], ["INCR", key_on(deployment, "b")])
    wait_until_all_count([b], "transaction_commit_records", 1)
    hold(a)
    release()
    wait_until_all_count(deployment.groups["a"], "transaction_locks", 0)
    a.kill()
    assert client.inquire(b) == b"*2\r\n:5\r\n:1\r\n"
