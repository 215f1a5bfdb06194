"""What the command table says about a command."""
import functools
import importlib
import sys
from typing import Any, Optional

from lib import ROOT

Command = list[bytes]
Spec = Any  # a Command of common/commands/speclang.py


@functools.cache
def specs() -> dict[bytes, Spec]:
    sys.path.insert(0, str(ROOT / "common" / "commands"))
    return {spec.name.upper().encode(): spec for spec in importlib.import_module("gen").load()[0]}


def spec_of(command: Command) -> Spec:
    return specs().get(b"|".join(command[:2])) or specs()[command[0]]


def degree(spec: Spec) -> int:
    """The power of the data's size in the declared cost. Logarithms count as constants."""
    return 2 if "quadratic" in spec.cost else 1 if "linear" in spec.cost else 0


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
