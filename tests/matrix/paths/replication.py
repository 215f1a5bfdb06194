"""Paths from a primary to its replica."""
import contextlib
from collections.abc import Iterator

from lib import wait_until
from lib.readers import calls, shard_proxy
from lib.repair import named_keys
from lib.repair import verify as run_verify

from ..case import BACKLOG_BYTES, Case
from ..client import Client, Fault
from ..dataset import PREFIX, Dataset, Life, differences_in
from ..groups import Group
from . import walks_held


def stream(case: Case) -> Group:
    """The data is written twice, because the replica needs its maxmemory before the first key. It applies the last writes
    only when their deadlines have passed."""
    case.fill(case.server()).stop()
    group = case.group()
    case.write_all(group.primary)
    with group.replica.paused():
        case.begin()
        case.meanwhile()
    assert group.settle().primary.info("stats")["sync_full"] == 1
    return group


def full_sync(case: Case) -> Group:
    primary = case.fill(case.server())
    group = Group(primary, case.server())
    case.begin()
    with walks_held(primary):
        group.connect()
        wait_until(lambda: primary.info("persistence")["rdb_bgsave_in_progress"], "the full sync has begun")
        case.meanwhile()
    case.meanwhile(lambda: group.replica.follows(primary))
    return group


def catch_up(case: Case) -> Group:
    """The replica misses a change of each row, and the backlog does not reach back to it."""
    options = ("--repl-catch-up-min-keys", 100)
    group = case.with_replica(case.fill(case.server(*options)), *options).settle()
    primary = group.primary
    with walks_held(primary):
        with group.link_cut(), case.client(primary) as client:
            case.data.change(client)
            for _ in range(2 * BACKLOG_BYTES // 65536):
                client.run(0, [("SET", PREFIX, bytes(65536)), ("DEL", PREFIX)])
            case.begin()
        wait_until(lambda: "Catch-up: sending" in primary.log(), "the catch-up has begun")
        case.meanwhile()
    case.meanwhile(lambda: group.replica.follows(primary))
    stats = primary.info("stats")
    assert (stats["sync_full"], stats["sync_catch_up"]) == (1, 1)
    return group


def replica_reads(case: Case) -> Group:
    """The replica is read directly and through a proxy, also while it lags. Then it reloads its own snapshot, which must
    have all that the reads hid, because the primary has renewed it."""
    group = case.with_replica(case.fill(case.server())).settle()
    proxy = shard_proxy(case.sandbox, group.primary, [group.replica], "--read-policy", "replicas-first", "--threads", 1,
                        "--health-check-interval", 0, *case.ctl_login())

    def read_through_proxy(data: Dataset) -> None:
        reads = calls(group.replica, "type")
        with case.client(proxy) as client:
            differences = [difference for key in data.active for difference in differences_in(client, [key])]
        if differences:
            raise Fault("through the proxy, the replica differs from the model:\n  " + "\n  ".join(differences))
        assert calls(group.replica, "type") >= reads + len(data.active), "the primary has served the reads"

    def read_and_reload(stale: Dataset) -> None:
        read_through_proxy(stale)
        group.replica.run("DEBUG", "RELOAD")

    case.begin()
    case.meanwhile()
    case.check_server(group.settle().replica, "when it is read")
    read_through_proxy(case.data)
    case.read_lagging_replica(group, read_and_reload)
    proxy.stop()
    return group


@contextlib.contextmanager
def behind_the_primary(case: Case, group: Group) -> Iterator[Client]:
    """A client that writes to the replica."""
    group.replica.run("CONFIG", "SET", "replica-read-only", "no")
    with case.client(group.replica) as client:
        yield client
    group.replica.run("CONFIG", "SET", "replica-read-only", "yes")


def run_repair(case: Case, group: Group) -> None:
    """The keys must come in the replication stream, and not by another sync."""
    syncs = group.primary.info("stats")["sync_full"]
    tool = case.start_ctl("--server", group.primary.address, "verify", "--repair")
    case.meanwhile(lambda: not tool.is_running())
    case.finish(tool)
    assert group.primary.info("stats")["sync_full"] == syncs, "the repair was a full sync"


def repair(case: Case) -> Group:
    """The replica has lost all keys."""
    group = case.with_replica(case.fill(case.server())).settle()
    with behind_the_primary(case, group) as client:
        for batch in case.data.batches():
            client.run(batch[0].db, [("DEL", *(key.name for key in batch))])
    case.begin()
    run_repair(case, group)
    return group


def verify(case: Case) -> Group:
    """The digests are equal where the values are, however each server stores them. They notice each row's change on the
    replica, and a change of its deadline."""
    group = case.with_replica(case.fill(case.server())).settle()
    case.begin()
    tool = case.start_ctl("--server", group.primary.address, "verify")
    case.meanwhile(lambda: not tool.is_running())
    case.finish(tool)

    altered = [key for key in case.data.frozen().active if key.life is not Life.BRIEF]
    group.settle()
    with behind_the_primary(case, group) as client:
        for key in altered:
            client.run(key.db, [("PEXPIREAT", key.name, key.deadline_ms + 1)] if key.life is Life.TIMED
                       else key.value.change(key.name, case.rng))
    named = named_keys(run_verify(case.sandbox, group.primary, *case.ctl_login())[1])
    expected = {("differs", key.db, key.name.decode()) for key in altered}
    if named != expected:
        raise Fault("verify misses %s, and wrongly names %s" % (sorted(expected - named), sorted(named - expected)))
    run_repair(case, group)
    return group
