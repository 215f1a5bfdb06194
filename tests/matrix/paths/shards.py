"""Paths between the shards of a deployment. "one" has the slots below 8192. "two" has the others, and coordinates
transactions."""
from collections.abc import Sequence

from lib import Deployment
from lib.moves import plan_status, slot_of, start_move
from lib.scaling import CLUSTER_MODE

from .. import groups
from ..case import Case
from ..client import Client, Fault
from ..dataset import PREFIX, Key, Life
from ..groups import Group, ManagedGroup
from ..row import Command

TAGS = {"one": ("b", "c", "f"), "two": ("a", "d", "e")}
MOVE_S = 1.5  # the bandwidth makes a move last about so long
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


def deploy(case: Case, source: str, target: str) -> ManagedGroup:
    """Fills the source, and returns the target. Only that has a replica."""
    login = case.login("operator")
    deployment = Deployment(case.sandbox, {name: 1 + (name == target) for name in TAGS}, sentinels=1, use_ctl=True, tolerant=True,
                            server_program=case.program, server_options=[*CLUSTER_MODE, *case.options()], env=case.env,
                            proxy_options=("--server-user", login[0], "--server-password", login[1]) if login else ())
    case.servers += deployment.start(replicate=False).servers
    for server in case.servers:
        groups.set_compression_period(server)
    case.fill(deployment.primary(source), TAGS[source])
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
