"""Paths between the shards of a deployment. "one" has the slots below 8192. "two" has the others, and coordinates
transactions."""
from collections.abc import Sequence

from lib import Deployment, wait_until
from lib.moves import plan_status, slot_of, start_move
from lib.scaling import CLUSTER_MODE

from .. import groups
from ..case import Case, Condition
from ..client import Client, Fault
from ..dataset import PREFIX, Key, Life
from ..groups import Group, ManagedGroup
from ..row import Command
from . import walks_held

TAGS = {"one": ("b", "c", "f"), "two": ("a", "d", "e")}
MOVE_S = 1.5  # the bandwidth makes a move last about so long
SERVING_BYTES = 1 << 20  # for a source that also serves a proxy, a replica and a snapshot
SCRIPT = """local at = 1
            while at <= #ARGV do
                local count = tonumber(ARGV[at])
                redis.call(unpack(ARGV, at + 1, at + count))
                at = at + count + 1
            end"""


class ScriptClient(Client):
    """Writes by a script that also names a key of "two". So "one" lends its value, and gets the result."""

    def write(self, db: int, key: bytes, commands: Sequence[Command]) -> None:
        words = [word for command in commands for word in (len(command), *command)]
        self.run_atomically(db, [("EVAL", SCRIPT, 2, key, PREFIX + b"{a}", *words)])


class UndoneClient(Client):
    """Writes by a script that ends with FLUSHALL, which one of several shards refuses. So each write is undone."""

    def write(self, db: int, key: bytes, commands: Sequence[Command]) -> None:
        words = [word for command in (*commands, ("FLUSHALL",)) for word in (len(command), *command)]
        reply = self.ask(db, [("EVAL", SCRIPT, 1, key, *words)])[0]
        if "would cover only one of several shards" not in str(reply):
            raise Fault("a script on %s is not undone: %s" % (key.decode(), reply))


def deploy(case: Case, source: str, target: str, buffer_bytes: int = 0) -> ManagedGroup:
    """Fills the source, and returns the target. Only that has a replica."""
    login = case.login("operator")
    deployment = Deployment(case.sandbox, {name: 1 + (name == target) for name in TAGS}, sentinels=1, use_ctl=True, tolerant=True,
                            server_program=case.program, server_options=[*CLUSTER_MODE, *case.options()], env=case.env,
                            proxy_options=("--server-user", login[0], "--server-password", login[1]) if login else ())
    case.servers += deployment.start(replicate=False).servers
    for server in case.servers:
        groups.set_compression_period(server)
    case.fill(deployment.primary(source), TAGS[source], buffer_bytes)
    case.writer = lambda: case.client(deployment.proxy)
    case.proxy = deployment.proxy
    return ManagedGroup(deployment, target)


def slot_move(case: Case) -> Group:
    """Three slots move, so writes meet slots that are copied, being copied, and not copied yet."""
    group = deploy(case, "one", "two")
    deployment = group.deployment
    memory = deployment.primary("one").info("memory")
    case.begin()
    start_move(deployment, "two", ",".join(str(slot_of(tag)) for tag in TAGS["one"]),
               int((memory["used_memory"] + memory["compression_saved"]) / MOVE_S))

    def has_ended() -> bool:
        status = plan_status(deployment)
        if status["state"] == "failed":
            raise Fault("the move fails: " + status["reason"])
        return status["state"] == "done"

    case.meanwhile(has_ended)
    case.check_emptied(deployment.primary("one"))
    return group


def pin_move(case: Case) -> Group:
    """A pin of the keys' prefix takes them to the other shard. Writes wait for it."""
    source, target = ("two", "one") if slot_of(PREFIX.decode()) < 8192 else ("one", "two")
    group = deploy(case, source, target)
    case.define_indexes(group.primary)
    case.begin()
    tool = case.start_ctl("-s", group.deployment.sentinel_addresses(), "pin", PREFIX.decode() + "*", "--max-wait", 60)
    case.meanwhile(lambda: not tool.is_running())
    case.finish(tool)
    case.check_emptied(group.deployment.primary(source))
    return group


def undone_script(case: Case) -> Group:
    """The data stays where it is. Scripts change, rename, replace and delete each key, also during a snapshot."""
    group = deploy(case, "two", "two", SERVING_BYTES)
    case.define_indexes(group.deployment.primary("one"))
    if Condition.COMPRESSED in case.conditions:  # the replica got the strings before it had a maxmemory
        case.compress(group.settle().replica)

    def undo_all() -> None:
        case.data.wait_for_deadlines()
        with UndoneClient(group.deployment.proxy, case.login("app")) as client:
            case.data.drop_due(client)
            doomed = case.data.frozen()
            for key in doomed.active:
                name, other = key.name, key.name + b":renamed"
                commands = key.value.change(name, case.rng) if key.value else doomed.new_value(key)
                client.write(key.db, name, [*commands, ("BLESS", "CLEAR" if key.blessed else "SET", name, "NO-EVICT")])
                client.write(key.db, name, [*commands, ("PERSIST", name), ("RENAME", name, other), *key.value.change(other, case.rng),
                                            ("SET", name, "new"), case.rng.choice([("DEL", other), ("SET", other, "new")])])

    case.begin()
    undo_all()
    groups.wait_for_files(group.primary)
    with walks_held(group.primary):
        group.primary.run("BGSAVE")
        wait_until(lambda: group.primary.info("persistence")["rdb_bgsave_in_progress"], "the snapshot has begun")
        undo_all()
        case.meanwhile()
    groups.wait_for_files(group.primary)
    return group


def rename_all(case: Case, source: str, target: str) -> Group:
    """Each key is renamed or copied to the other shard. Writes come half-way, in scripts across the shards."""
    group = deploy(case, source, target)
    case.define_indexes(group.primary)
    proxy = group.deployment.proxy
    new_tags = dict(zip(TAGS[source], TAGS[target]))

    def move(key: Key) -> list[Command]:
        old, key.tag = key.name, new_tags[key.tag]
        return [("RENAME", old, key.name)] if key.life is Life.LASTING else [("COPY", old, key.name), ("DEL", old)]

    case.writer = lambda: ScriptClient(proxy, case.login("app"))
    case.begin()
    halves = [list(case.data.batches(case.data.keys[first::2])) for first in (0, 1)]
    for half in halves:
        with case.client(proxy) as client:
            for batch in half:
                client.run_atomically(batch[0].db, [command for key in batch for command in move(key)])
        case.meanwhile()
    return group


def transaction_lends(case: Case) -> Group:
    """The participant lends its values to the coordinator."""
    return rename_all(case, "one", "two")


def transaction_writes(case: Case) -> Group:
    """The coordinator's values become the participant's writes."""
    return rename_all(case, "two", "one")
