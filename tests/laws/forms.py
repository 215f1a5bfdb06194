"""The ways to send a command: by itself, in MULTI, in a script and in a function."""
from collections.abc import Sequence
from typing import Any

from lib.nodes import Node
from lib.resp import ErrorText
from matrix.client import Client

from .table import Command, Spec, keys_of

ANCHORS = [b"{b}anchor", b"{c}anchor", b"{a}anchor"]  # one on each of three equal shards
# ARGV is the number of keys to increment, and the command. These keys come first in KEYS.
SCRIPT = b"for i = 1, ARGV[1] do redis.call('INCR', KEYS[i]) end return redis.pcall(unpack(ARGV, 2))"
LIBRARY = b"#!lua name=laws\nredis.register_function('call', function(KEYS, ARGV) %s end)" % SCRIPT


def connect(node: Node) -> Client:
    """A client that can use all forms."""
    client = Client(node)
    client.run(0, [("FUNCTION", "LOAD", "REPLACE", LIBRARY)])
    return client


def allows(form: str, specs: Sequence[Spec]) -> bool:
    if form in ("plain", "routed"):
        return True
    flag = "no_multi" if form.startswith("multi") else "noscript"
    return not any(flag in spec.flags or spec.group == "transactions" for spec in specs)


def wrap(form: str, commands: list[Command]) -> list[Command]:
    """The requests that run the commands in this form. README.md lists the forms."""
    kind = form.partition("-")[0]
    anchors = ANCHORS if form.endswith("-across") else ANCHORS[-1:] if kind == "undeclared" else []

    def call(command: Command) -> Command:
        keys = anchors if kind == "undeclared" else anchors + keys_of(command)
        head = [b"FCALL", b"call"] if kind == "function" else [b"EVAL", SCRIPT]
        return [*head, b"%d" % len(keys), *keys, b"%d" % len(anchors), *command]

    if kind == "multi":
        writes = [[b"INCR", key] for key in anchors]
        return [[b"MULTI"], *writes[:1], *commands, *writes[1:], [b"EXEC"]]
    return list(map(call, commands)) if kind in ("script", "function", "undeclared") else commands


def leaves(reply: Any) -> list:
    """The strings, numbers, nulls and errors in a reply."""
    return [leaf for part in reply for leaf in leaves(part)] if isinstance(reply, list) else [reply]


def errors(replies: list) -> list[ErrorText]:
    return [reply for reply in replies if isinstance(reply, ErrorText)]
