"""Reads the file of known violations."""
import enum
import fnmatch
import pathlib
from typing import NamedTuple


class Known(NamedTuple):
    cases: str  # a glob
    judgement: str

    def matches(self, case: object) -> bool:
        return fnmatch.fnmatchcase(str(case), self.cases)


class Allowed(enum.Flag):
    """The known violations behind proxies. Each depends on a race, so it is allowed, but need not occur."""
    NOTHING = 0
    PIPELINE = enum.auto()
    SPLIT = enum.auto()
    ALL_KEYS = enum.auto()
    MOVE = enum.auto()
    TIMING = enum.auto()
    ABANDONED = enum.auto()
    INVALIDATION = enum.auto()
    CRASH = enum.auto()


def allowed_with(*remedies: str) -> Allowed:
    """What the file allows behind proxies that have these settings."""
    allowed = Allowed.NOTHING
    for name, _violation, _reason, remedy in BEHIND_PROXIES:
        if set(remedy.replace("`", "").split(" or ")).isdisjoint(remedies):
            allowed |= Allowed[name.upper().replace(" ", "_")]
    return allowed


def parse(lines: list[str]) -> list[Known]:
    """A reason stands at the left edge. Its indented lines are `CASES: JUDGEMENT`."""
    entries, reason = [], ""
    for line in lines:
        if line.startswith(" "):
            assert reason, "this known violation has no reason: " + line
            entries.append(Known(*line.strip().split(": ")))
        else:
            reason = line
    return entries


LINES = [line for line in pathlib.Path(__file__).with_name("known.txt").read_text(encoding="utf-8").splitlines() if line[:1] != "#"]
KNOWN = parse([line for line in LINES if " | " not in line])
BEHIND_PROXIES = [line.split(" | ") for line in LINES if " | " in line]
