"""Compares the failures of a Tcl run with the declared differences.

A declaration is a line of four fields between tabs: the runs that it is for, with commas between them (`proxy`, `suite`, `redis8`,
`valkey`), the reason, the unit, and the test's name. The last two are patterns in which only * is special. The reason `"` repeats that of
the line above. A reason that begins with `Sometimes:` marks a test that does not fail in every run. One that begins with `Left out:`
marks a test that is not run; its name is given in full, or as `/` and a regular expression, or as * for the whole unit."""

import collections
import fnmatch
import re
import sys

Declared = collections.namedtuple("Declared", "reason unit pattern")


def declared_read(path, kind, units):
    """The declarations of this kind about these units."""
    lines, reason = [], ""
    with open(path, encoding="utf-8") as f:
        for number, line in enumerate(f, 1):
            fields = line.rstrip("\n").split("\t")
            if len(fields) == 4 and fields[1] != '"':
                reason = fields[1]
            if line.startswith("#") or kind not in fields[0].split(","):
                continue
            if len(fields) != 4 or not all(fields):
                sys.exit("%s:%d: expected four fields: %s, reason, unit, test" % (path, number, kind))
            lines += [Declared(reason, unit, fields[3]) for unit in units if matches(unit, fields[2])]
    return lines


def left_out(declared, unit):
    """The names of the unit's tests that must not be run."""
    return [d.pattern for d in declared if d.unit == unit and d.reason.startswith("Left out:")]


def matches(name, pattern):
    return fnmatch.fnmatchcase(name, re.sub(r"([\[?])", r"[\1]", pattern))


def always(line):
    return not line.reason.startswith(("Sometimes:", "Left out:"))


class Judge:
    """Counts failures as declared (`known`) or not (`failed`)."""

    def __init__(self, declared):
        self.declared, self.seen = declared, set()
        self.failed = self.known = 0

    def line_of(self, unit, name):
        return next((d for d in self.declared if d.unit == unit and matches(name, d.pattern)), None)

    def failure(self, unit, name, text):
        line = self.line_of(unit, name)
        if line:
            self.seen.add(line)
            self.known += 1
        else:
            self.failed += 1
            print("FAILED  %s: %s: %s" % (unit, name, text), flush=True)

    def end(self):
        """Also counts each declaration that matched no failure. Returns the number of problems."""
        for line in self.declared:
            if line not in self.seen and always(line):
                self.failed += 1
                print("FAILED  %s: '%s' is declared to differ and does not" % (line.unit, line.pattern))
        return self.failed
