"""Compares what a law finds with its file of known violations."""
import pathlib
from collections.abc import Callable, Sequence
from typing import NamedTuple

from .subjects import Subject
from .table import specs


class Case(NamedTuple):
    subject: str
    form: str
    command: str  # in a file, @write and @all stand for at least one such command

    def __str__(self) -> str:
        return f"{self.subject} / {self.form}: {self.command}"


class Ledger:
    """In a file, a reason stands at the left edge. Its indented lines are `SUBJECT... / FORM...: COMMAND...`."""

    def __init__(self, text: str = "") -> None:
        self.known: set[Case] = set()
        self.found: dict[Case, str] = {}
        reason = ""
        for line in text.splitlines():
            if line.startswith(" "):
                assert reason, "this known violation has no reason: " + line
                subjects, forms, commands = (part.split() for part in line.replace(":", "/").split("/"))
                self.known.update(Case(s, f, c) for s in subjects for f in forms for c in commands)
            elif not line.startswith("#"):
                reason = line

    @classmethod
    def of(cls, law: str) -> "Ledger":
        return cls((pathlib.Path(__file__).with_name("known") / (law + ".txt")).read_text(encoding="utf-8"))

    def entry(self, case: Case) -> Case:
        """The narrowest entry that covers the case, or the case itself."""
        writes = any("write" in specs()[name].flags for name in case.command.encode().split(b"+") if name in specs())
        entries = (case._replace(command=name) for name in (case.command, *["@write"] * writes, "@all"))
        return next((entry for entry in entries if entry in self.known), case)

    def is_settled(self, case: Case) -> bool:
        """Whether its entry has occurred, so that trying this case cannot change the result."""
        return self.entry(case) in self.found

    def lists(self, case: Case) -> bool:
        return self.entry(case) in self.known

    def add(self, case: Case, evidence: str) -> None:
        self.found.setdefault(self.entry(case), evidence)
        print(f"{'known' if self.lists(case) else 'NEW'} {case}: {evidence}")

    def check(self, subjects: list[str]) -> None:
        """Fails for a violation that is not listed, and for a listed one of these subjects that did not occur."""
        faults = [f"new violation: {case}: {evidence}" for case, evidence in self.found.items() if not self.lists(case)]
        faults += [f"no longer occurs, so remove it from tests/laws/known: {case}"
                   for case in sorted(self.known) if case.subject in subjects and case not in self.found]
        assert not faults, "\n" + "\n".join(faults)

    def audit(self, examine: Callable[[Subject], None], subjects: Sequence[Subject]) -> None:
        for subject in subjects:
            print("examining", subject.name)
            examine(subject)
        self.check([subject.name for subject in subjects])
