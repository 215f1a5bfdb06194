"""The table of conditions. A sequence draws some of them, and they hold for all of its actions."""
import dataclasses
from typing import Callable

from .load import KEYS
from .world import SEVERAL, Machine

LOAD_S, SAVE_S = 8, 2  # for one of two shards; a load outlasts the five seconds for which `up` lets problems pass
CACHE_SERVER_MB = 16


@dataclasses.dataclass
class Condition:
    """`meets` and `excludes` are patterns of actions. A drawn sequence prefers the first kind, and has none of the second."""
    meets: str
    prepare: Callable = lambda world: None   # runs before the first `up`; other effects are where the code asks world.has()
    suits: Callable = lambda sequence: True  # sees the conditions that were drawn from the rows above
    excludes: str = "^$"


def with_option(name, value):
    return lambda world: world.settings["options"].update({name: value})


def with_delay(name, shard_s):
    return with_option(name, str(shard_s * 2 * 10**6 // len(KEYS)))


def divide_unevenly(world):
    """Four servers on three machines, or six on four."""
    if world.settings.get("acks"):
        world.machines.append(Machine(world, "eu"))
    else:
        world.settings["replicas"] = 1
    world.settings["memory"] = "1gb"


def make_cache(world):
    """Only the filling expires, so the applications' keys must stay."""
    world.settings["memory"] = "%dmb" % (CACHE_SERVER_MB * world.servers_per_machine())
    world.settings["options"]["maxmemory-policy"] = "volatile-lru"


def has_several_machines(sequence):
    return sequence.shape in SEVERAL


def has_few_keys(sequence):
    return "full-cache" not in sequence.conditions


CONDITIONS = {
    "uneven": Condition("^restart|edit-memory", divide_unevenly, lambda sequence: sequence.shape == "three-machines"),
    # The excluded actions need free memory, and rightly refuse without it.
    "full-cache": Condition("^restart|memory", make_cache, lambda sequence: not sequence.is_cold,
                            "edit-copies|remove-shard|^move|^pin|rebalance|restore|import|slow-disks|fills-up|history"),
    "slow-loads": Condition("restart-each", with_delay("key-load-delay", LOAD_S), has_few_keys),
    "slow-syncs": Condition("replace-machine|lose-(servers|machines)|edit-copies", with_delay("rdb-key-save-delay", SAVE_S), has_few_keys),
    "lagging-replicas": Condition("restart-each", suits=has_several_machines),
    "late-boot": Condition("crash-all", suits=has_several_machines),
    "two-edits": Condition(r"\+"),
    "power-cuts": Condition(r"(shards|copies|appendonly)\+apply|replace-machine|and-restore|failover"),
    "no-flushall": Condition("-restore$|import", with_option("rename-command", ['FLUSHALL ""'])),
}
