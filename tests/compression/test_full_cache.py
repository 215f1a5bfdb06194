"""A cache is at its maxmemory, and holds several times as much because it is compressed. It fits wherever it is copied to."""
import random
from collections.abc import Iterable

import pytest

from lib import Deployment, Sandbox, wait_until
from lib.moves import plan_status, slot_of, start_move, wait_for_plan
from lib.nodes import Server
from lib.repair import verify, wait_until_caught_up
from lib.resp import replies
from lib.sessions import session

NEVER_MS = 10 ** 8  # as the period, so that no ordinary sweep helps
SPARE_BYTES = 96 << 10  # for the connections of the test
BUFFER_BYTES = 22 << 20  # of a loader, a training or a replication stream; with them the bound stays below the plain 32 MB
OPTIONS = ("--maxmemory-policy", "allkeys-lru", "--repl-backlog-size", 16384, "--rdbcompression", "no")
USER = ("--user", "app", "on", "nopass", "+@all", "~{a}[a-z]*")  # may read none of the data
PARTIAL_USER = (*USER[:-1], "~{a}*")
TAGS = "abc"

Kinds = list[list[bytes]]
with_and_without_user = pytest.mark.parametrize("users", [(), USER, PARTIAL_USER], ids=["unrestricted", "restricted", "partial"])


def records(rng: random.Random, count: int) -> list[bytes]:
    """About 3 KB each, of a shape of their own. Only a dictionary that has seen the shape compresses them."""
    parts = [rng.randbytes(150).hex().encode() for _ in range(10)]
    return [b"".join(b"%s=%d;" % (part, rng.getrandbits(32)) for part in parts) for _ in range(count)]


@pytest.fixture(scope="module", name="kinds")
def kinds_fixture() -> Kinds:
    rng = random.Random(1)
    return [[session(rng) for _ in range(9000)], records(rng, 4500), records(rng, 4500)]


def run_all(server: Server, commands: Iterable[tuple]) -> None:
    connection, commands = server.connect(), list(commands)
    for start in range(0, len(commands), 20):
        answers = replies(connection, commands[start:start + 20])
        assert all(answer == b"OK" or isinstance(answer, int) for answer in answers), answers
    connection.close()


def writes(kinds: Kinds, in_databases: bool = True) -> Iterable[tuple]:
    """Each kind has its own hash tag and database, so every path carries one kind after the other."""
    for db, (tag, values) in enumerate(zip(TAGS, kinds)):
        if in_databases:
            yield "SELECT", db
        for start in range(0, len(values), 4):
            yield "MSET", *(word for i in range(start, start + 4) for word in ("{%s}%d" % (tag, i), values[i]))


def figure(server: Server, name: str) -> int:
    return server.info("memory")["compression_" + name]


def counted_bytes(server: Server) -> int:
    memory = server.info("memory")
    return memory["used_memory"] - memory["mem_not_counted_for_evict"]


def set_period(server: Server, period_ms: int) -> Server:
    server.run("DEBUG", "COMPRESSION-PERIOD", period_ms)
    return server


def set_limit(server: Server, limit: int) -> None:
    """Now and after a restart."""
    server.options += ["--maxmemory", limit]
    server.run("CONFIG", "SET", "maxmemory", limit)


def fill(server: Server, kinds: Kinds, in_databases: bool = True) -> int:
    """Compresses the data as if a restricted user had come later, and sets maxmemory to what it then takes. Returns that."""
    server.run("CONFIG", "SET", "string-compression", "no")
    run_all(server, writes(kinds, in_databases))
    set_period(server, 5).run("CONFIG", "SET", "string-compression", "yes")
    wait_until(lambda: figure(server, "strings") == sum(map(len, kinds)), "all strings are compressed")
    set_period(server, NEVER_MS).run("CONFIG", "SET", "string-compression", "auto")
    limit = counted_bytes(server) + SPARE_BYTES
    set_limit(server, limit)
    return limit


def digest(server: Server) -> str:
    return server.retrying_client().execute_command("DEBUG", "DIGEST")


def wait_until_loaded(server: Server) -> None:
    wait_until(lambda: not server.info("persistence")["loading"], server.name + " has loaded its data")


def assert_fits(server: Server, limit: int, expected: str) -> None:
    """For a primary. The margin is wider while the copy and its urgent rounds last."""
    wait_until(lambda: figure(server, "margin_bytes") <= limit / 10 and server.info("memory")["used_memory"] < limit + (2 << 20),
               "compression has done its work on " + server.name)
    assert server.retrying_client().exists("absent") == 0  # evicts, if memory is over the limit
    assert server.info("stats")["evicted_keys"] == 0
    assert counted_bytes(server) <= limit
    assert digest(server) == expected


def assert_peak(server: Server, limit: int) -> None:
    assert server.info("memory")["used_memory_peak"] < 1.15 * limit + BUFFER_BYTES


def empty_server(sandbox: Sandbox, limit: int, *options: object) -> Server:
    return set_period(sandbox.server(*OPTIONS, "--maxmemory", limit, *options), NEVER_MS)


@with_and_without_user
@pytest.mark.parametrize("file", ["snapshot", pytest.param("commands", marks=pytest.mark.soak)])
def test_restart(sandbox, kinds, users, file):
    journal = ("--appendonly", "yes", "--auto-aof-rewrite-percentage", 0) if file == "commands" else ()
    server = sandbox.server(*OPTIONS, *users, *journal)
    limit, expected = fill(server, kinds), digest(server)
    if not journal:
        server.run("SAVE")
    server.restart()
    wait_until_loaded(set_period(server, NEVER_MS))
    assert_fits(server, limit, expected)
    assert_peak(server, limit)


@with_and_without_user
def test_full_sync_repair_and_failover(sandbox, kinds, users):
    primary = sandbox.server(*OPTIONS, *users)
    limit = fill(primary, kinds)
    primary.run("CONFIG", "SET", "maxmemory", 0)  # it has a backlog now
    replica = empty_server(sandbox, limit, *users)
    replica.follow(primary)
    assert_peak(replica, limit)

    replica.run("CONFIG", "SET", "replica-read-only", "no")
    run_all(replica, [("SELECT", 1), ("DEL", *("{b}%d" % i for i in range(900)))])
    replica.run("CONFIG", "SET", "replica-read-only", "yes")
    assert verify(sandbox, primary, "--repair")[0] == 0
    wait_until_caught_up(primary, replica)
    assert primary.info("stats")["sync_full"] == 1
    replica.run("REPLICAOF", "NO", "ONE")
    assert_fits(replica, limit, digest(primary))


@with_and_without_user
def test_import_with_a_replica(sandbox, kinds, users):
    """The way of `torc-ctl restore`. The first strings come long before a dictionary, and each further kind before a better one."""
    primary = sandbox.server(*OPTIONS, *users)
    limit, expected = fill(primary, kinds), digest(primary)
    primary.run("FLUSHALL")
    replica = empty_server(sandbox, limit, *users)
    replica.follow(primary)
    run_all(primary, [("TRANSFER", "IMPORT"), *writes(kinds)])
    wait_until_caught_up(primary, replica)
    assert_fits(primary, limit, expected)
    replica.run("REPLICAOF", "NO", "ONE")
    assert_fits(replica, limit, expected)
    assert_peak(replica, limit)


@pytest.mark.parametrize("users", [pytest.param((), marks=pytest.mark.soak), USER, PARTIAL_USER],
                         ids=["unrestricted", "restricted", "partial"])
def test_slot_move_and_failover(sandbox, kinds, users):
    deployment = Deployment(sandbox, {"one": 1, "two": 2}, sentinels=1, use_ctl=True, tolerant=True,
                            server_options=("--cluster-enabled", "yes", *OPTIONS, *users)).start(replicate=False)
    deployment.proxy.client().delete("probe")
    source, target, (replica,) = deployment.primary("one"), deployment.primary("two"), deployment.replicas("two")
    slots = [slot_of(tag) for tag in TAGS]
    start_move(deployment, "one", ",".join(str(slot) for slot in slots if slot >= 8192))
    wait_for_plan(deployment)
    limit = fill(source, kinds, in_databases=False) * 21 // 20  # the target refuses by an estimate
    expected = digest(source)
    set_limit(source, 0)  # it would evict for the replies on the move's connection
    for server in (target, replica):
        set_limit(set_period(server, NEVER_MS), limit)
    for tag, slot in zip(TAGS, slots):  # the earlier ones may still be plain when the next is checked
        start_move(deployment, "two", str(slot))
        wait_until(lambda s=slot: target.run("CLUSTER", "COUNTKEYSINSLOT", s) or plan_status(deployment)["state"] == "failed",
                   "the keys of {%s} arrive" % tag)
        wait_for_plan(deployment)
    assert_fits(target, limit, expected)
    deployment.hand_over("two")
    assert_fits(replica, limit, expected)
    assert_peak(replica, limit)


def restores(sandbox: Sandbox, values: list[bytes]) -> list[tuple]:
    source = sandbox.server("--rdbcompression", "no")
    run_all(source, writes([values]))
    connection = source.connect()
    return [("RESTORE", i, 0, connection.run("DUMP", "{a}%d" % i)) for i in range(len(values))]


@pytest.mark.parametrize("policy", ["allkeys-lru", "noeviction"])
def test_arriving_keys_wait_for_a_training(sandbox, kinds, policy):
    """They fill the last fifth of the memory in less time than a training takes."""
    server = empty_server(sandbox, 4 << 20, "--maxmemory-policy", policy)
    run_all(server, restores(sandbox, kinds[1][:2000]))
    assert server.run("DBSIZE") == 2000


def test_the_margin_ends(sandbox, kinds):
    server = sandbox.server(*OPTIONS)
    limit = fill(server, kinds[1:2]) - 3 * SPARE_BYTES
    server.run("CONFIG", "SET", "maxmemory", 0)
    server.run("SAVE")
    server.options += ["--maxmemory", limit]
    server.restart()
    wait_until_loaded(server)
    assert figure(server, "margin_bytes") > 0 and server.info("stats")["evicted_keys"] == 0
    set_period(server, 1)
    wait_until(lambda: figure(server, "margin_bytes") == 0 and server.info("stats")["evicted_keys"], "keys are evicted")


def test_dictionaries_are_renewed(sandbox, kinds, rng):
    """A dictionary compresses the few tokens that it holds, and the next one holds others. A day takes nine seconds here."""
    tokens = [rng.randbytes(60).hex().encode() for _ in range(3000)]
    servers = [sandbox.server(*OPTIONS, *users) for users in ((), USER)]
    for server in servers:
        run_all(server, writes([kinds[1][:1500], tokens]))
        set_period(server, 5).run("CONFIG", "SET", "string-compression", "yes")
        wait_until(lambda s=server: figure(s, "strings") > 1500, "some tokens are compressed too")
        set_period(server, NEVER_MS).run("CONFIG", "SET", "string-compression", "auto")
        set_limit(server, counted_bytes(server) + SPARE_BYTES)
    trainings = [figure(set_period(server, 1), "trainings") for server in servers]
    for server, before in zip(servers, trainings):
        wait_until(lambda s=server, n=before: s.log().count("Trained a dictionary") > n and figure(s, "dictionaries") == 1,
                   "a new dictionary is the only one")
        assert figure(server, "strings") > 1400  # the new one may save a little less


def test_a_restricted_user_cannot_measure_guesses(sandbox, kinds, rng):
    """A guess that is right would compress, and one that is wrong would not."""
    server = sandbox.server(*OPTIONS, *USER, "--maxmemory-policy", "noeviction")
    limit = fill(server, kinds[1:2])
    right = kinds[1][0]
    server.options += ["--maxmemory", 2 * limit]
    server.run("CONFIG", "SET", "maxmemory", 0)
    user = server.connect()
    user.run("AUTH", "app", "any")
    user.run("MSET", "{a}right", right, "{a}wrong", rng.randbytes(len(right)))
    server.run("SAVE")
    server.restart()
    wait_until_loaded(server)
    wait_until(lambda: figure(server, "margin_bytes") == 0, "the data fits")
    assert "although a user is restricted" in server.log()

    user = set_period(server, NEVER_MS).connect()
    user.run("AUTH", "app", "any")
    assert user.run("MEMORY", "USAGE", "{a}right") == user.run("MEMORY", "USAGE", "{a}wrong")
    set_limit(server, counted_bytes(server) * 21 // 20)
    before = figure(set_period(server, 1), "strings")
    user.run("SET", "{a}set", right)
    user.run("RESTORE", "{a}restored", 0, user.run("DUMP", "{a}set"))
    ticks = server.info("server")["server_time_usec"]
    wait_until(lambda: server.info("server")["server_time_usec"] > ticks + 100_000, "a hundred periods have passed")
    assert figure(server, "strings") == before


def test_plain_data_of_a_restricted_user_stays_plain(sandbox, kinds):
    """The cache is full, but was never compressed."""
    primary = sandbox.server(*OPTIONS, *USER, "--maxmemory", "8mb")
    run_all(primary, writes(kinds[1:2]))
    primary.run("SAVE")
    primary.restart()
    wait_until_loaded(primary)
    replica = empty_server(sandbox, 8 << 20, *USER)
    replica.follow(primary)
    run_all(primary, writes([kinds[2][:1000]]))
    wait_until_caught_up(primary, replica)
    assert figure(primary, "trainings") == figure(replica, "trainings") == 0


def test_a_full_sync_that_ends_during_a_sweep_leaves_room(sandbox, kinds):
    """The copy fits before the sweep is through, but the primary's writes need the rest of the room too."""
    primary = sandbox.server(*OPTIONS, *USER)
    run_all(primary, writes(3 * kinds[1:2]))
    replica = empty_server(sandbox, 8 << 20, *USER)
    replica.follow(primary)
    wait_until(lambda: figure(replica, "strings") == 3 * len(kinds[1]), "all strings are compressed")
