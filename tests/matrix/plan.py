"""Which cases run, and which of them are known to fail."""
import dataclasses
import random
import re
from collections.abc import Callable
from typing import Optional

import pytest

from lib import Sandbox

from .case import Case, Condition
from .client import Fault
from .groups import Group
from .paths import commands, files, pools, replication, shards, tools

Path = Callable[[Case], Group]
COMPRESSED, FULL, EXPIRING, WRITES, RESTRICTED, RESTART, LAGGING, FAILOVER, COLD = Condition

# A path has two cases: one with these conditions, and one with all the others but COLD, which has a case of its own.
PATHS: dict[Path, set[Condition]] = {
    commands.client_write: {COMPRESSED, WRITES, EXPIRING, LAGGING},
    commands.dump_restore: {COMPRESSED, FAILOVER},
    commands.migrate: {COMPRESSED, WRITES, RESTART},
    files.snapshot: {COMPRESSED, WRITES, RESTRICTED},
    files.snapshot_reload: {COMPRESSED, FAILOVER},
    files.backup_preload: {COMPRESSED, WRITES, RESTART},
    files.aof_replay: {COMPRESSED, EXPIRING, RESTRICTED},
    files.aof_reload: {COMPRESSED, LAGGING},
    files.aof_rewrite_rdb: {COMPRESSED, FAILOVER},
    files.aof_rewrite_commands: {COMPRESSED, WRITES, EXPIRING},
    replication.stream: {COMPRESSED, FAILOVER},
    replication.full_sync: {COMPRESSED, WRITES, RESTRICTED, FAILOVER},
    replication.catch_up: {COMPRESSED, LAGGING},
    replication.replica_reads: {COMPRESSED, WRITES, FAILOVER},
    replication.repair: {COMPRESSED, FAILOVER},
    replication.verify: {COMPRESSED, WRITES, EXPIRING},
    shards.slot_move: {COMPRESSED, RESTRICTED, FAILOVER},
    shards.pin_move: {COMPRESSED, RESTRICTED, FAILOVER},
    shards.undone_script: {COMPRESSED, FAILOVER},
    shards.transaction_lends: {COMPRESSED, RESTART},
    shards.transaction_writes: {COMPRESSED, FAILOVER},
    pools.pool_repair: {COMPRESSED, WRITES},
    tools.backup_restore: {COMPRESSED},
    tools.import_file: {COMPRESSED},
    tools.import_server: {COMPRESSED},
    tools.import_scan: {COMPRESSED},
}

# These have a third case, in `make test`.
QUICK: dict[Path, set[Condition]] = {
    commands.dump_restore: set(),
    files.aof_rewrite_commands: {WRITES},
    replication.full_sync: {WRITES, EXPIRING},
    shards.slot_move: {WRITES},
    tools.backup_restore: set(),
}

IMPOSSIBLE = {
    frozenset({COMPRESSED, FULL}): "compression is on for one, and off for the other",
}


@dataclasses.dataclass(frozen=True)
class KnownFault:
    """Its case must fail with this message. The condition gets a case of its own, so that the fault hides no other."""

    path: Path
    condition: Condition
    message: str  # a regular expression
    reason: str


KNOWN_FAULTS: list[KnownFault] = []


@dataclasses.dataclass(frozen=True)
class Cell:
    """A case of the plan."""

    path: Path
    conditions: frozenset[Condition]
    is_quick: bool = False
    fault: Optional[KnownFault] = None

    @property
    def name(self) -> str:
        return "-".join([self.path.__name__, *(condition.value for condition in Condition if condition in self.conditions)])

    def run(self, sandbox: Sandbox, rng: random.Random) -> None:
        try:
            Case(sandbox, rng, self.conditions).run(self.path)
        except Fault as fault:
            if self.fault and re.search(self.fault.message, str(fault)):
                pytest.xfail(self.fault.reason)
            raise
        assert not self.fault, "this fault is gone; remove it from KNOWN_FAULTS: " + self.fault.reason


def cells_of(path: Path) -> list[Cell]:
    faults = [fault for fault in KNOWN_FAULTS if fault.path is path]
    halves = [PATHS[path], set(Condition) - PATHS[path] - {COLD}]
    # A disk would hide that data does not fit into memory, so the cold case repeats a half. The paths take turns in which.
    cold = halves[list(PATHS).index(path) % 2] | {COLD, WRITES}
    shares = [share - {fault.condition for fault in faults} for share in (*halves, cold)]
    return [*([Cell(path, frozenset(QUICK[path]), is_quick=True)] if path in QUICK else []),
            *(Cell(path, frozenset(share)) for share in shares if share),
            *(Cell(path, frozenset({fault.condition}), fault=fault) for fault in faults)]


CELLS = [cell for path in PATHS for cell in cells_of(path)]


def parametrize(module: object) -> pytest.MarkDecorator:
    """Gives a test the argument `cell`, for each case of the paths in this module."""
    return pytest.mark.parametrize("cell", [pytest.param(cell, id=cell.name, marks=[pytest.mark.quick] * cell.is_quick)
                                            for cell in CELLS if cell.path.__module__ == module.__name__])
