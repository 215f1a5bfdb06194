"""Single steps of the two-phase commit, with real processes. A transaction over the shards a, b and c is coordinated by c, which
asks a first. CLIENT PAUSE stops a participant from locking or applying, and so holds the transaction at a chosen step."""

import pytest
from lib import Certificates, Deployment, ReplyError, wait_until
from lib.scaling import CLUSTER_MODE
from lib.transactions import count, key_on, multi, send_multi, wait_until_settled

pytestmark = pytest.mark.fixed_slots

GROUPS = ("a", "b", "c")


class Shards:
    def __init__(self, sandbox, members=1, options=(), **settings):
        self.deployment = Deployment(sandbox, dict.fromkeys(GROUPS, members), use_ctl=True, tolerant=True,
                                     server_options=[*CLUSTER_MODE, *options], **settings).start(replicate=False)
        self.keys = [key_on(self.deployment, group) for group in GROUPS]
        self.a, self.b, self.c = (self.deployment.primary(group) for group in GROUPS)
        self.increments = [["INCR", key] for key in self.keys]

    def coordinator(self):
        """A connection as a proxy makes it. Unlike a proxy, the test sees each reply of the coordinator."""
        connection = self.deployment.primary("c").connect()
        assert connection.run("CLIENT", "CAPA", "torc-shard-by-tag", "") == b"UNDERSTOOD"
        assert connection.run("CLIENT", "CAPA", "torc-coordinate", "") == b"UNDERSTOOD"
        return connection

    def hold_before_commit(self):
        """Returns the connection of a transaction for which only a has voted."""
        connection = self.coordinator()
        self.b.run("CLIENT", "PAUSE", 60000, "WRITE")
        send_multi(connection, self.increments)
        wait_until(lambda: count(self.a, "transaction_locks"), "a has locked its key")
        return connection

    def hold_after_commit(self):
        """Returns the connection of a committed transaction that a has not applied."""
        connection = self.hold_before_commit()
        self.a.run("CLIENT", "PAUSE", 60000, "WRITE")
        self.b.run("CLIENT", "UNPAUSE")
        wait_until(lambda: self.b.client().get(self.keys[1]), "b has applied its part")
        return connection

    def settled_values(self):
        wait_until_settled(self.deployment)
        return [int(value or 0) for value in self.deployment.proxy.client().mget(self.keys)]


@pytest.mark.quick
def test_plain_path_and_refusals(sandbox):
    shards = Shards(sandbox, server_password="secret")
    connection = shards.coordinator()
    assert multi(connection, *shards.increments) == [1, 1, 1]
    assert connection.run("RENAME", shards.keys[0], shards.keys[2]) == b"OK"
    assert multi(connection, ["MGET", *shards.keys]) == [[None, b"1", b"1"]]
    assert count(shards.c, "transactions_committed") == 3

    with pytest.raises(ReplyError, match="^CROSSSLOT"):  # a direct client
        shards.c.connect().run("RENAME", shards.keys[1], shards.keys[2])
    not_last = shards.b.connect()
    not_last.run("CLIENT", "CAPA", "torc-shard-by-tag", "")
    not_last.run("CLIENT", "CAPA", "torc-coordinate", "")
    with pytest.raises(ReplyError, match="^CROSSSLOT Keys in request belong to different shards"):
        multi(not_last, *shards.increments)

    shards.b.run("CONFIG", "SET", "maxmemory", 1)
    with pytest.raises(ReplyError, match="^OOM"):
        multi(connection, *shards.increments)
    shards.b.run("CONFIG", "SET", "maxmemory", 0, "min-replicas-to-write", 1)
    with pytest.raises(ReplyError, match="^NOREPLICAS"):
        multi(connection, *shards.increments)
    assert multi(connection, ["MGET", *shards.keys]) == [[None, b"1", b"1"]]
    assert shards.settled_values() == [0, 1, 1]


def test_messages_are_checked(sandbox):
    shards = Shards(sandbox)
    connection = shards.a.connect()
    deployment_id = connection.info("guard_deployment")
    for words, error in ((["0" * 16, "a", ""], "another group"), ([deployment_id, "b", ""], "another group"),
                         ([deployment_id, "a", b"P\x01\x7fshort"], "Invalid transaction message")):
        with pytest.raises(ReplyError, match=error):
            connection.run("CLUSTER", "TRANSACTION", *words)
    with pytest.raises(ReplyError, match="need a server in cluster mode"):
        sandbox.server().connect().run("CLUSTER", "TRANSACTION", deployment_id, "a", "")

    shards.a.run("ACL", "SETUSER", "default", "-cluster|transaction")
    with pytest.raises(ReplyError, match=r"^NOPERM Shard a .* \+cluster\|transaction"):
        multi(shards.coordinator(), *shards.increments)
    assert shards.settled_values() == [0, 0, 0]


def test_a_participant_sends_one_packet_for_each_phase(sandbox):
    """Its answers wait for the append-only file, and the OK for the coordinator's command waits with them."""
    shards = Shards(sandbox, options=("--appendonly", "yes"))
    connection, observer, sends = shards.coordinator(), shards.a.connect(), []
    for _ in range(100):
        before = int(observer.info("total_writes_processed"))
        multi(connection, *shards.increments)
        sends.append(int(observer.info("total_writes_processed")) - before - 1)
    assert sorted(sends)[len(sends) // 4] == 2  # sentinels and a slow disk add some


def test_links_use_tls(sandbox):
    shards = Shards(sandbox, tls=Certificates(sandbox.folder / "certificates", "ec"))
    assert shards.deployment.proxy.client().msetnx(dict.fromkeys(shards.keys, 1))
    assert shards.settled_values() == [1, 1, 1]


def test_watches_on_other_connections(sandbox):
    shards = Shards(sandbox)
    connection = shards.coordinator()

    def exec_after(server, key, event):
        watcher = server.connect()
        token = watcher.run("CLIENT", "CAPA", "torc-watcher", "")
        watcher.run("WATCH", key)
        event(watcher)
        connection.run("CLIENT", "CAPA", "torc-coordinate", token)
        return multi(connection, ["INCR", shards.keys[1]])

    for server, group in ((shards.a, "a"), (shards.c, "c")):
        key = key_on(shards.deployment, group, "watched")
        assert exec_after(server, key, lambda _: None)
        assert exec_after(server, key, lambda _, s=server, k=key: s.client().set(k, 1)) is None
        assert exec_after(server, key, lambda watcher, s=server: s.run("CLIENT", "KILL", "ID", watcher.run("CLIENT", "ID"))) is None
    assert multi(connection, *shards.increments) == [1, 3, 1]  # tokens count for one MULTI


def test_requests_on_a_hot_key_share_a_batch(sandbox):
    shards = Shards(sandbox)
    connections = [shards.coordinator() for _ in range(20)]
    for connection in connections:
        connection.run("MULTI")
        for words in shards.increments:
            connection.run(*words)
    with shards.c.paused():
        for connection in connections:
            connection.send("EXEC")
    assert sorted(connection.read() for connection in connections) == [[n, n, n] for n in range(1, 21)]
    assert count(shards.c, "transaction_batches") < 10


def test_participants_are_prepared_at_once(sandbox):
    """b locks its key although a is silent, but does not keep it locked."""
    shards = Shards(sandbox)
    connection = shards.coordinator()
    assert multi(connection, *shards.increments) == [1, 1, 1]
    with shards.a.paused():
        send_multi(connection, shards.increments)
        wait_until(lambda: count(shards.b, "transaction_prepares") == 2, "b has been prepared")
        assert shards.b.run("INCR", shards.keys[1]) == 2
    assert connection.read() == [2, 3, 2]
    assert shards.settled_values() == [2, 3, 2]


def test_a_transaction_that_waits_holds_no_later_lock(sandbox):
    """The transaction after it expects to wait too, and so is not aborted."""
    shards = Shards(sandbox)
    connection = shards.coordinator()
    multi(connection, *shards.increments)
    for n, batches in ((2, 3), (3, 4)):
        shards.a.run("CLIENT", "PAUSE", 60000, "WRITE")
        send_multi(connection, shards.increments)
        wait_until(lambda b=batches: count(shards.c, "transaction_batches") == b, "it waits at a")
        assert shards.b.run("GET", shards.keys[1]) == str(n - 1)
        shards.a.run("CLIENT", "UNPAUSE")
        assert connection.read() == [n, n, n]
    assert count(shards.c, "transaction_retries") == 1


@pytest.mark.parametrize("old", ["", "a", "b", "c"])
def test_two_coordinators_compete_for_hot_keys(sandbox, latest_release, old):
    """Both need a and b. One shard may run the last release."""
    deployment = Deployment(sandbox, dict.fromkeys("abcd", 1), use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    if old:
        deployment.groups[old][0].program = latest_release / "torc-server"
    deployment.start(replicate=False)
    a, b, c, d = (key_on(deployment, group) for group in "abcd")
    script = "return {redis.call('INCR', KEYS[1]), redis.call('INCR', KEYS[2])}"
    clients = [(deployment.proxy.connect(), last) for last in (c, d) * 3]
    for first in range(1, 600, 6):
        for client, last in clients:
            client.send("EVAL", script, 3, a, b, last)
        assert sorted(client.read() for client, _ in clients) == [[n, n] for n in range(first, first + 6)]
    assert not any(count(server, "transactions_failed") for server in deployment.servers)
    assert sum(count(server, "transaction_retries") for server in deployment.servers) <= (0 if old == "a" else 600)


def test_equal_pops_share_a_batch(sandbox):
    """Each client gets an element of its own, in the order of the keys, and none is taken for a client that has left."""
    shards = Shards(sandbox)
    elements = [b"%d" % i for i in range(8)]
    shards.a.client().rpush(shards.keys[0], *elements[:5])
    shards.c.client().rpush(shards.keys[2], *elements[5:])
    leaving, *staying = [shards.coordinator() for _ in range(8)]
    leaving_id = leaving.run("CLIENT", "ID")
    shards.a.run("CLIENT", "PAUSE", 60000, "WRITE")
    with shards.c.paused():
        for connection in [leaving, *staying]:
            connection.send("LMPOP", 2, shards.keys[0], shards.keys[2], "LEFT")
    wait_until(lambda: count(shards.c, "transaction_batches"), "the pops have begun")
    shards.c.run("CLIENT", "KILL", "ID", leaving_id)
    shards.a.run("CLIENT", "UNPAUSE")
    assert sorted(connection.read()[1][0] for connection in staying) == elements[:7]
    assert shards.c.client().lrange(shards.keys[2], 0, -1) == elements[7:]
    assert count(shards.c, "transaction_batches") - count(shards.c, "transaction_retries") < 4


@pytest.mark.soak
@pytest.mark.parametrize("group", ["a", "b"], ids=["participant", "coordinator"])
def test_a_replica_of_the_first_release(sandbox, first_release, group):
    deployment = Deployment(sandbox, {"a": 1, "b": 1, group: 2}, use_ctl=True, tolerant=True, server_options=["--cluster-enabled", "yes"])
    replica = deployment.groups[group][1]
    current, replica.program = replica.program, first_release / "torc-server"
    deployment.start(replicate=False)
    c, x, y = deployment.proxy.connect(), key_on(deployment, "a"), key_on(deployment, "b")
    with pytest.raises(ReplyError, match="^CROSSSLOT .* Upgrade all replicas"):
        c.run("MSETNX", x, 1, y, 1)
    assert multi(c, ["GET", x], ["GET", y]) == [None, None]
    replica.kill()
    replica.program = current
    replica.start()
    deployment.wait_until_healthy()
    assert c.run("MSETNX", x, 1, y, 1) == 1


@pytest.mark.soak
def test_a_participant_of_the_first_release(sandbox, first_release):
    deployment = Deployment(sandbox, {"a": 1, "b": 1}, use_ctl=True, tolerant=True, server_options=["--cluster-enabled", "yes"])
    deployment.groups["a"][0].program = first_release / "torc-server"
    deployment.start(replicate=False)
    with pytest.raises(ReplyError, match="^CROSSSLOT .* shard a does not support transactions across shards. Upgrade"):
        deployment.proxy.connect().run("MSETNX", key_on(deployment, "a"), 1, key_on(deployment, "b"), 1)


def test_requests_wait_as_long_as_the_work_before_them_goes_on(sandbox):
    """A long command at b holds up a transaction, whose lock at a holds up a command and a second transaction."""
    shards = Shards(sandbox, options=("--enable-debug-command", "yes"))
    source, union, plain = "{%s}set" % shards.keys[1], shards.b.connect(), shards.a.connect()
    first, second = shards.coordinator(), shards.coordinator()
    union.run("SADD", source, *range(600))
    shards.b.run("DEBUG", "SLICES", "PAUSE")
    union.send("SUNIONSTORE", source + "2", source)
    wait_until(lambda: "waiting_for_hold" in shards.b.info("clients"), "the union has begun")
    send_multi(first, [["INCR", shards.keys[0]], ["SADD", source, "new"], ["INCR", shards.keys[2]]])
    wait_until(lambda: count(shards.a, "transaction_locks"), "a has locked its key")
    plain.send("INCR", shards.keys[0])
    wait_until(lambda: count(shards.a, "transaction_lock_waits"), "the command waits")
    send_multi(second, [["INCR", shards.keys[0]], ["INCR", shards.keys[2]]])
    wait_until(lambda: count(shards.a, "transaction_oldest_lock_ms") > 3000, "the lock is older than any timeout")
    shards.b.run("DEBUG", "SLICES", "ALL")
    assert [union.read(), first.read(), plain.read(), second.read()] == [600, [1, 1, 1], 2, [3, 2]]


def test_a_source_is_released_once_it_is_copied(sandbox):
    """The union cannot commit while the replica of c stands still. Its destination at b stays locked, but not its source at a."""
    shards = Shards(sandbox, members=2)
    source, destination, own_source = shards.keys
    for start in range(0, 200000, 20000):
        shards.a.run("SADD", source, *("member:%d" % i for i in range(start, start + 20000)))
    shards.deployment.set_acks(1, "c")
    union = shards.coordinator()
    with shards.deployment.replicas("c")[0].paused():
        union.send("SUNIONSTORE", destination, source, own_source)
        wait_until(lambda: count(shards.b, "transaction_locks"), "a and then b have locked their keys")
        assert shards.a.run("SADD", source, "late") == 1
        assert count(shards.b, "transaction_locks") == 1
    assert union.read() == shards.b.run("SCARD", destination) == 200000
    wait_until_settled(shards.deployment)


def test_a_participant_that_does_not_vote(sandbox):
    """The coordinator gives up after two seconds, and a late PREPARE leaves no lock."""
    shards = Shards(sandbox)
    with pytest.raises(ReplyError, match="^TRYAGAIN"):
        shards.hold_before_commit().read()
    shards.b.run("CLIENT", "UNPAUSE")
    assert shards.settled_values() == [0, 0, 0]
    shards.b.kill()
    with pytest.raises(ReplyError, match="^CLUSTERDOWN Shard b cannot be reached"):
        multi(shards.coordinator(), *shards.increments)
    wait_until_settled(shards.deployment)


def test_the_coordinator_dies_before_the_commit(sandbox):
    """Its successor has no record, so the participant's inquiry is answered with ABORT."""
    shards = Shards(sandbox)
    connection = shards.hold_before_commit()
    shards.c.kill()
    connection.close()  # any earlier, the coordinator would abort the abandoned transaction
    shards.b.run("CLIENT", "UNPAUSE")
    shards.c.start()
    shards.deployment.wait_until_healthy()
    assert shards.settled_values() == [0, 0, 0]
    assert count(shards.a, "transaction_inquiries")


@pytest.mark.parametrize("members, options", [(2, ()), (1, ("--appendonly", "yes", "--appendfsync", "always"))], ids=["replica", "restart"])
def test_both_sides_die_after_the_commit(sandbox, members, options):
    """One successor finds the commit record, and the other the lock."""
    shards = Shards(sandbox, members, options)
    shards.hold_after_commit()
    for group, server in (("c", shards.c), ("a", shards.a)):
        server.kill()
        if members > 1:
            shards.deployment.set_down_after(300, group)
            wait_until(lambda g=group, old=server: shards.deployment.primary(g) is not old, "the replica is promoted")
    shards.deployment.recover()
    assert shards.settled_values() == [1, 1, 1]
    assert count(shards.deployment.primary("c"), "transaction_batches_recovered") == 1


def test_a_read_is_repeated_if_its_lock_was_lost(sandbox):
    """Otherwise it would return the second write without the first."""
    shards = Shards(sandbox)
    connection = shards.coordinator()
    shards.b.run("CLIENT", "PAUSE", 60000, "WRITE")
    connection.send("SUNION", *shards.keys)
    wait_until(lambda: count(shards.a, "transaction_locks"), "a has locked its key")
    shards.a.client().sadd(shards.keys[0], "first")  # waits until a drops the lock, which it may
    shards.c.client().sadd(shards.keys[2], "second")
    shards.b.run("CLIENT", "UNPAUSE")
    try:
        assert sorted(connection.read()) == [b"first", b"second"]
    except ReplyError as error:  # on a busy machine, the two seconds are over first
        assert str(error).startswith("TRYAGAIN")
