"""Servers in real control groups, with as much data as the log advises. The kernel must kill none of them.

Redis is the control: it lives through the same steps with as much data."""
import contextlib
import math
import re
import resource

import pytest

from lib import ROUNDS, Deployment, wait_until
from lib.control_groups import ControlGroup
from lib.moves import slot_of, start_move, wait_for_plan
from lib.resp import encode
from lib.sessions import session

MB = 1 << 20
KEYS_MAX = 100_000  # of random values, which become longer in a larger container
BATCH_BYTES = 128 << 10
WRITERS, PAGE_BYTES = 1000, 20_000
CATCH_UP = ("--repl-catch-up-min-keys", 1000)


class Values:
    """Sessions, which compress to a third, or random bytes."""

    def __init__(self, rng, kind, room_bytes):
        self.rng, self.kind = rng, kind
        self.sessions = [session(rng) for _ in range(20_000 if kind == "sessions" else 0)]
        self.size = 550 if self.sessions else max(rng.choice((300, 500, 2000)), room_bytes // KEYS_MAX)
        self.batch = max(BATCH_BYTES // self.size, 1)

    def write(self, connection, first, end):
        for start in range(first, end, self.batch):
            numbers = range(start, min(start + self.batch, end))
            connection.socket.sendall(b"".join(encode(("SET", "key:%d" % i, self.next())) for i in numbers))
            assert {connection.read() for _ in numbers} == {b"OK"}

    def next(self):
        return self.rng.choice(self.sessions) if self.sessions else self.rng.randbytes(self.size)


class Containers:
    """Starts each server in a container of its own. All have the same limit."""

    def __init__(self, sandbox, limit_mb, program=None):
        if obstacle := ControlGroup.obstacle("memory"):
            pytest.skip(obstacle)
        self.sandbox, self.limit_mb, self.program, self.servers = sandbox, limit_mb, None, []
        probe = self.server()
        self.room_bytes = int(re.search(r"Set maxmemory to at most (\d+) MB", probe.log())[1]) * MB
        probe.stop()
        assert self.room_bytes, "the log advises no memory at all for %d MB" % limit_mb
        self.program = program

    def group(self):
        group = ControlGroup(self.sandbox, "memory")
        group.limit_memory(self.limit_mb * MB)
        return group

    def server(self, *options):
        self.servers.append(self.sandbox.server("--bind", "127.0.0.1", "--repl-backlog-size", "1mb", *options, machine=self.group(),
                                                program=self.program))
        return self.servers[-1]

    @contextlib.contextmanager
    def survive(self, step):
        """Blames the kernel for the errors that follow from a kill."""
        try:
            yield
        finally:
            killed = [server.name for server in self.servers if server.machine.kills()]
            assert not killed, "the kernel killed %s in %d MB during %s" % (killed, self.limit_mb, step)


def draw_limit_mb(rng, least, most):
    return round(math.exp(rng.uniform(math.log(least), math.log(most))))


def used_bytes(server):
    memory = server.info("memory")
    return memory["used_memory"] - memory["mem_not_counted_for_evict"]


def await_compression(server, values):
    count = server.client().dbsize()
    if values.sessions and server.is_torc and count > 10_000:
        wait_until(lambda: server.info("memory")["compression_strings"] >= 0.99 * count, "the sessions are compressed")


def fill(server, values, count, wanted_bytes):
    """Adds keys to the `count` that it has until they take `wanted_bytes`, also once they are compressed. Returns their number."""
    connection = server.connect()
    while (missing_bytes := wanted_bytes - used_bytes(server)) > wanted_bytes / 40:
        missing = missing_bytes * 3 // (4 * values.size)
        values.write(connection, count, count + missing)
        count += missing
        await_compression(server, values)
    return count


def write_again(server, values, count):
    """A session that is written again takes its full size for a while, so only a few are at a time."""
    connection, step = server.connect(), count // 4
    for first in range(0, count - step + 1, step):
        values.write(connection, first, first + step)
        await_compression(server, values)


def write_file(server, command):
    server.run(command)
    wait_until(lambda: not any(server.info("persistence")[field] for field in
                               ("rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled")), command + " has ended")
    state = server.info("persistence")
    assert state["rdb_last_bgsave_status"] == state["aof_last_bgrewrite_status"] == "ok"


def restart(server, count):
    assert server.stop() == 0
    assert server.start().client().dbsize() == count


def catch_up(replica, primary):
    replica.follow(primary)
    wait_until(lambda: replica.info("replication")["master_repl_offset"] == primary.info("replication")["master_repl_offset"],
               "the replica has all writes")
    assert replica.client().dbsize() == primary.client().dbsize()
    assert replica.client().get("key:0") == primary.client().get("key:0")


def sync_again(sandbox, replica, primary, values, changed):
    """The replica is away for longer than the backlog reaches."""
    replica.client().replicaof("127.0.0.1", sandbox.port())
    connection = primary.connect()
    for _ in range(math.ceil(2 * MB / (changed * values.size))):
        values.write(connection, 0, changed)
    catch_up(replica, primary)


def write_at_once(server, keys, page):
    """The server stands still for a moment, as under a CPU quota, and meanwhile each writer sends a page."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        writers = [stack.enter_context(contextlib.closing(server.connect())) for _ in range(WRITERS)]
        for writer in writers:
            writer.run("PING")
        with server.paused():
            for i, writer in enumerate(writers):
                writer.send("SET", "page:%d" % (i % keys), page)
        assert {writer.read() for writer in writers} == {b"OK"}


def live(containers, rng, kind, has_maxmemory):
    room = containers.room_bytes
    values = Values(rng, kind, room)
    options = ["--appendonly", "yes", "--auto-aof-rewrite-percentage", 0, *(["--maxmemory", room] if has_maxmemory else [])]
    server = containers.server(*options, "--maxmemory-policy", "allkeys-lru")
    with containers.survive("the first writes"):
        if server.is_torc:
            server.run("DEBUG", "COMPRESSION-PERIOD", 20)
        count = fill(server, values, 0, room * 6 // 10)
        write_file(server, "BGREWRITEAOF")
        count = fill(server, values, count, room - 2 * MB)  # the backlog and the clients need the rest
        write_again(server, values, count // 8)
    with containers.survive("a restart that replays commands"):
        restart(server, count)
    with containers.survive("a rewrite"):
        write_file(server, "BGREWRITEAOF")
    with containers.survive("a restart from the rewritten file"):
        restart(server, count)
    with containers.survive("a snapshot"):
        write_file(server, "BGSAVE")
    with containers.survive("a restart from the snapshot"):
        server.options += ["--appendonly", "no"]
        restart(server, count)

    replica = containers.server(*options)
    with containers.survive("the first full sync"):
        catch_up(replica, server)
    with containers.survive("a catch-up"):
        sync_again(containers.sandbox, replica, server, values, count // 50)
    with containers.survive("a full sync beside the old data"):
        if replica.is_torc:
            replica.run("CONFIG", "SET", "repl-catch-up-min-keys", 0)
            server.run("CONFIG", "SET", "repl-catch-up-min-keys", 0)
        sync_again(containers.sandbox, replica, server, values, count // 50)
    with containers.survive("the writes of a thousand clients"):
        write_at_once(server, WRITERS if has_maxmemory else 10, rng.randbytes(PAGE_BYTES))
        catch_up(replica, server)


@pytest.mark.parametrize("kind, has_maxmemory, least_mb, most_mb", [
    ("random", True, 32, 32), ("sessions", False, 32, 48), ("sessions", True, 32, 48), ("sessions", False, 64, 80),
    ("random", True, 48, 128), ("random", False, 128, 512)])
def test_a_full_server_lives_in_its_container(sandbox, rng, kind, has_maxmemory, least_mb, most_mb):
    live(Containers(sandbox, draw_limit_mb(rng, least_mb, most_mb)), rng, kind, has_maxmemory)


@pytest.mark.soak
@pytest.mark.parametrize("draw", range(8 * ROUNDS))
def test_full_servers_live_in_any_container(sandbox, rng, draw):
    live(Containers(sandbox, draw_limit_mb(rng, 32, 512)), rng, ("random", "sessions")[draw % 2], draw % 4 < 2)


@pytest.mark.soak
@pytest.mark.parametrize("has_maxmemory", [True, False])
def test_redis_lives_through_the_same(sandbox, rng, redis8, has_maxmemory):
    """Redis takes about 50 MB for the thousand writers, which is more than a smaller container leaves."""
    live(Containers(sandbox, 256, redis8.server), rng, "random", has_maxmemory)


@pytest.mark.parametrize("changed_part", [1, 1 / 6], ids=["full-sync", "catch-up"])
def test_a_replica_survives_the_most_data_that_it_holds_twice(sandbox, rng, changed_part):
    """A bisection finds the size above which the new data goes to a temporary file."""
    containers = Containers(sandbox, draw_limit_mb(rng, 80, 128))
    values = Values(rng, "random", containers.room_bytes)
    primary = sandbox.server("--repl-backlog-size", "1mb", *CATCH_UP)
    replica = containers.server("--appendonly", "yes", "--maxmemory", containers.room_bytes, *CATCH_UP)
    low, high = containers.room_bytes // 4, containers.room_bytes
    for _ in range(5):
        middle = (low + high) // 2
        with containers.survive("a sync with %d MB of data" % (middle // MB)):
            primary.client().flushall()
            catch_up(replica, primary)
            count = fill(primary, values, 0, middle)
            catch_up(replica, primary)
            files = replica.log().count("waits in a temporary file")
            sync_again(sandbox, replica, primary, values, int(count * changed_part))
        low, high = (middle, high) if replica.log().count("waits in a temporary file") == files else (low, middle)
    assert low > containers.room_bytes // 4, "it never held both copies"


@pytest.mark.parametrize("data_mb, changed_part", [(48, 1), (92, 1 / 50)], ids=["full-sync", "catch-up"])
def test_a_replica_goes_beyond_the_room_to_keep_its_old_data(sandbox, rng, data_mb, changed_part):
    """The room of 128 MB is 83 MB. It keeps memory for buffers that a sync does not need."""
    containers = Containers(sandbox, 128)
    values = Values(rng, "random", containers.room_bytes)
    primary, replica = sandbox.server("--repl-backlog-size", "1mb", *CATCH_UP), containers.server("--appendonly", "yes", *CATCH_UP)
    count = fill(primary, values, 0, data_mb * MB)
    with containers.survive("the syncs"):
        catch_up(replica, primary)
        sync_again(sandbox, replica, primary, values, int(count * changed_part))
    assert "does not fit" not in replica.log() and "do not fit" not in replica.log()


@pytest.mark.parametrize("data_mb, state", [(100, "done"), (125, "failed")])
def test_a_slot_move_fills_its_target_as_far_as_it_fits(sandbox, rng, data_mb, state):
    containers = Containers(sandbox, 128)
    group = containers.group()
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, tolerant=True, server_options=("--cluster-enabled", "yes"))
    source, target = deployment.servers
    target.machine = group
    containers.servers.append(target)
    deployment.start(replicate=False)
    writer = source.connect()
    tag = next(tag for tag in map(str, range(100)) if slot_of(tag) < 512)
    for i in range(data_mb * MB // 8192):
        writer.run("SET", "{%s}%d" % (tag, i), rng.randbytes(8000))
    with containers.survive("the move"):
        start_move(deployment, "two", "0-511")
        plan = wait_for_plan(deployment, state)
    assert state == "done" or "is free on its machine" in plan["reason"]


def test_a_replica_does_not_hold_one_large_value_twice(sandbox, rng):
    containers = Containers(sandbox, 128)
    primary = sandbox.server("--repl-backlog-size", "1mb")
    replica = containers.server("--maxmemory", containers.room_bytes)
    writer = primary.connect()
    while used_bytes(primary) < containers.room_bytes - 6 * MB:
        writer.run("RPUSH", "list", *(rng.randbytes(2000) for _ in range(500)))
    with containers.survive("the first full sync"):
        catch_up(replica, primary)
    with containers.survive("a sync beside the old value"):
        replica.client().replicaof("127.0.0.1", sandbox.port())
        length = writer.run("RPUSH", "list", *(rng.randbytes(2000) for _ in range(1500)))
        catch_up(replica, primary)
        assert replica.client().llen("list") == length


def test_data_beyond_the_advice_loads_again(sandbox, rng):
    """Without maxmemory, nothing keeps the data within the advice."""
    containers = Containers(sandbox, draw_limit_mb(rng, 48, 64))
    server = containers.server("--appendonly", "yes", "--auto-aof-rewrite-percentage", 0)
    values = Values(rng, "sessions", containers.room_bytes)
    with containers.survive("the first writes"):
        server.run("DEBUG", "COMPRESSION-PERIOD", 20)
        count = fill(server, values, 0, containers.room_bytes + 6 * MB)
        write_again(server, values, count // 6)
    with containers.survive("a restart that replays commands"):
        restart(server, count)
    with containers.survive("a restart from the rewritten file"):
        write_file(server, "BGREWRITEAOF")
        restart(server, count)


def test_one_large_json_document_loads_again(sandbox, rng):
    containers = Containers(sandbox, 128)
    server = containers.server("--maxmemory", containers.room_bytes)
    writer, items = server.connect(), []
    writer.run("JSON.SET", "document", "$", "[]")
    with containers.survive("the first writes"):
        while used_bytes(server) < containers.room_bytes - 4 * MB:
            items += ['"%s"' % rng.randbytes(500).hex() for _ in range(200)]
            writer.run("JSON.ARRAPPEND", "document", "$", *items[-200:])
        write_file(server, "BGSAVE")
    with containers.survive("a restart"):
        restart(server, 1)
        reader = server.connect()
        for first in range(0, len(items), 1000):
            part = reader.run("JSON.GET", "document", "$[%d:%d]" % (first, first + 1000))
            assert part.decode() == "[%s]" % ",".join(items[first:first + 1000])


def test_a_silent_replica_does_not_take_its_primary_past_the_smallest_container(sandbox, rng):
    containers = Containers(sandbox, 32)
    values = Values(rng, "random", containers.room_bytes)
    primary = containers.server("--appendonly", "yes", "--maxmemory", containers.room_bytes, "--maxmemory-policy", "allkeys-lru")
    replica = sandbox.server()
    replica.follow(primary)
    writer = primary.connect()
    assert writer.run("WAIT", 1, 0) == 1
    with containers.survive("the replica's silence"), replica.paused():
        wait_until(lambda: primary.info("replication")["slave0"]["lag"] > 4, "the replica counts as silent")
        values.write(writer, 0, 64 * MB // values.size)
        assert primary.info("replication")["connected_slaves"] == 0


def test_a_lagging_replica_does_not_take_a_primary_without_maxmemory_past_its_container(sandbox, rng):
    containers = Containers(sandbox, 32)
    primary, replica = containers.server(), sandbox.server()
    fill(primary, Values(rng, "random", containers.room_bytes), 0, containers.room_bytes - 2 * MB)
    catch_up(replica, primary)
    assert primary.run("WAIT", 1, 0) == 1
    with containers.survive("the writes of a thousand clients"):
        with replica.paused():
            write_at_once(primary, 10, rng.randbytes(PAGE_BYTES))
        catch_up(replica, primary)


def test_a_replica_syncs_sessions_in_the_smallest_container_after_a_burst(sandbox, rng):
    """The burst leaves idle memory behind, and each sync loads plain values until it has a dictionary."""
    containers = Containers(sandbox, 32)
    values = Values(rng, "sessions", containers.room_bytes)
    primary = sandbox.server("--repl-backlog-size", "1mb", "--repl-catch-up-min-keys", 0)
    replica = containers.server("--appendonly", "yes", "--auto-aof-rewrite-percentage", 0)
    primary.run("DEBUG", "COMPRESSION-PERIOD", 20)
    count = fill(primary, values, 0, containers.room_bytes - 2 * MB)
    with containers.survive("the syncs"):
        catch_up(replica, primary)
        for _ in range(3):
            write_at_once(primary, 10, rng.randbytes(PAGE_BYTES))
            catch_up(replica, primary)
            sync_again(sandbox, replica, primary, values, count // 50)
    assert replica.log().count("The old data is dropped") == 3


def test_a_slow_disk_does_not_take_a_replica_past_the_smallest_container(sandbox, rng):
    containers = Containers(sandbox, 32)
    primary, replica = sandbox.server(), containers.server("--appendonly", "yes", "--auto-aof-rewrite-percentage", 0)
    values = Values(rng, "random", containers.room_bytes)
    count = fill(primary, values, 0, containers.room_bytes - 2 * MB)
    catch_up(replica, primary)
    replica.run("DEBUG", "AOF-FLUSH-SLEEP", 100_000)
    writer = primary.connect()
    with containers.survive("a burst of writes"):
        with replica.paused():
            for _ in range(32 * MB // PAGE_BYTES):
                writer.run("SET", "key:0", rng.randbytes(PAGE_BYTES))
        catch_up(replica, primary)
    assert primary.info("stats")["sync_full"] == 1
    restart(replica, count)
    assert replica.client().get("key:0") == primary.client().get("key:0")
