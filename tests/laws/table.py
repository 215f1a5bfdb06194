"""What the command table says about a command."""
import functools
import importlib
import re
import sys
from typing import Any, Optional

from lib import ROOT

Command = list[bytes]
Spec = Any  # a Command of common/commands/speclang.py

# Complexities are prose. Only these phrases let the cost grow with the data while request and reply keep their size.
GROWS_WITH_DATA = re.compile(
    r"^O\(N\)$|size of the (hash|filter|arrays|sources|chunk)|length of the (list|value)|total number of elements|smallest|sum of the sizes"
    r"|to traverse|elements in the (list|range)|nested items|composing the value|individual complexity|O\(N\) work|stored into"
    r"|keys in the database|matching documents|terms in the index|samples in the (chunks|range)|rarest of the labels")
QUADRATIC = re.compile(r"N and M are the lengths")


@functools.cache
def specs() -> dict[bytes, Spec]:
    sys.path.insert(0, str(ROOT / "common" / "commands"))
    return {spec.name.upper().encode(): spec for spec in importlib.import_module("gen").load()[0]}


def spec_of(command: Command) -> Spec:
    return specs().get(b"|".join(command[:2])) or specs()[command[0]]


def degree(spec: Spec) -> int:
    """The power of the data's size in the declared complexity. Logarithms count as constants."""
    return 2 if QUADRATIC.search(spec.complexity or "") else 1 if GROWS_WITH_DATA.search(spec.complexity or "") else 0


def keys_of(command: Command) -> list[bytes]:
    """The keys that the spec's key lines find."""
    keys = []
    for run in spec_of(command).keys:
        if run.begin == "unknown" or "not_key" in run.flags or (run.keyword and run.keyword.encode() not in command):
            continue
        words = command[command.index(run.keyword.encode()) + 1 if run.keyword else run.at:]
        if run.first:
            keys += words[run.first::run.step][:int(words[run.count_at])]
        else:
            keys += words[:run.last + 1 if run.last >= 0 else (len(words) + run.last + 1) // (run.limit or 1):run.step]
    return keys


def repeated_tail(spec: Spec) -> Optional[tuple[int, bool]]:
    """If the last argument can be repeated: its number of words, and whether a count precedes the list."""
    arguments = spec.arguments
    while arguments and arguments[-1].type == "block" and not (arguments[-1].multiple or arguments[-1].optional):
        arguments = arguments[-1].children
    if not arguments or not arguments[-1].multiple or arguments[-1].optional or sum(argument.multiple for argument in arguments) > 1:
        return None
    if arguments[-1].type == "oneof" or any(part.optional or part.children for part in arguments[-1].children):
        return None
    return len(arguments[-1].children) or 1, len(arguments) > 1 and arguments[-2].name.startswith("num")
