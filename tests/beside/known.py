"""Reads the file of known violations."""
import fnmatch
import pathlib
from typing import NamedTuple


class Known(NamedTuple):
    cases: str  # a glob
    judgement: str

    def matches(self, case: object) -> bool:
        return fnmatch.fnmatchcase(str(case), self.cases)


def parse(text: str) -> list[Known]:
    """A reason stands at the left edge. Its indented lines are `CASES: JUDGEMENT`."""
    entries, reason = [], ""
    for line in text.splitlines():
        if line.startswith(" "):
            assert reason, "this known violation has no reason: " + line
            entries.append(Known(*line.strip().split(": ")))
        elif not line.startswith("#"):
            reason = line
    return entries


KNOWN = parse(pathlib.Path(__file__).with_name("known.txt").read_text(encoding="utf-8"))
