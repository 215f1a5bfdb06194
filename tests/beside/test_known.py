"""Each known violation behind proxies allows only what it states, and the manual states the same."""
import itertools
import math
from dataclasses import replace

import pytest

from beside.history import UNKNOWN, Request, unexplained
from beside.known import BEHIND_PROXIES, Allowed, allowed_with
from beside.model import OK
from beside.sharded import SIGNALS, unexplained_on_shards
from lib import ROOT


def request(connection, began, ended, text, replies=UNKNOWN, **fields):
    commands = [tuple(command.encode().split()) for command in text.split(";")]
    return Request(connection, commands, began, ended, replies, is_transaction=len(commands) > 1, **fields)


def overtaking(first, second):
    """Another client sees the pipeline's second request, which changes y, and then misses its first, which creates x."""
    return [request("b", 0, 1, "RPUSH y 1", [1]), request("a", 2, 9, first), request("a", 2, 9, second),
            request("b", 3, 4, "LLEN y", [2 * ("RPUSH" in second)]), request("b", 5, 6, "EXISTS x", [0])]


def aborted(text):
    return [request("a", 0, 1, "WATCH x", [OK]), request("a", 2, 3, text, None, watched=(b"x",))]


BOTH = request("a", 0, 1, "INCR x; INCR y", [1, 1])
GIVEN_UP = request("a", 0, 9, "INCR x", closed=1, entry="one")
# Histories that one Redis cannot produce, and the violation that allows each.
HISTORIES = {
    "plain writes": (overtaking("INCR x", "LPOP y"), Allowed.PIPELINE),
    "signals of one kind": (overtaking("RPUSH x 1", "RPUSH y 1"), Allowed.PIPELINE),
    "early push": (overtaking("INCR x", "RPUSH y 1"), None),
    "early deletion": (overtaking("RPUSH x 1", "DEL y z"), None),
    "early transaction": (overtaking("INCR x", "LPOP y; INCR z"), None),
    "one key": ([request("a", 0, 9, "INCR x", [2]), request("a", 0, 9, "INCR x", [1])], None),
    "half in MGET": ([BOTH, request("b", 0, 1, "MGET x y", [[b"1", None]])], Allowed.SPLIT),
    "half in MULTI": ([BOTH, request("b", 0, 1, "GET x; GET y", [b"1", None])], None),
    "half in KEYS": ([BOTH, request("b", 0, 1, "KEYS *", [[b"x"]])], Allowed.ALL_KEYS),
    "stale KEYS": ([BOTH, request("b", 2, 3, "KEYS *", [[b"x"]])], None),
    "survivor of a flush": ([BOTH, request("b", 2, 3, "FLUSHDB", [OK]), request("b", 4, 5, "EXISTS x", [1])], None),
    "aborted with other keys": (aborted("GET x; INCR y"), None),
    "aborted without other keys": (aborted("GET x; INCR x"), None),
    "gap": ([request("a", 0, math.inf, "SET x 5"), request("a", 0, math.inf, "INCR x"), request("b", 2, 3, "GET x", [b"1"])], Allowed.CRASH),
    "abandoned at another proxy": ([GIVEN_UP, request("b", 2, 3, "INCR x", [1], entry="two")], Allowed.ABANDONED),
    "abandoned at this proxy": ([GIVEN_UP, request("b", 2, 3, "INCR x", [1], entry="one")], None),
}


@pytest.mark.parametrize("name", HISTORIES)
def test_history(name):
    history, violation = HISTORIES[name]
    prompt = [replace(one, ended=min(one.ended, one.closed)) for one in history]
    assert unexplained(prompt)
    assert bool(unexplained_on_shards(history, [], allowed_with())) == (violation is None)
    if violation not in (None, Allowed.ALL_KEYS):
        assert unexplained_on_shards(prompt, [], allowed_with() & ~violation)


@pytest.mark.parametrize("texts, ended, possible", [
    (["INCR x", "INCR y"], 1, {(1, 1)}),
    (["INCR x", "INCR y"], math.inf, {(0, 0), (0, 1), (1, 0), (1, 1)}),
    (["INCR x; INCR y"], math.inf, {(0, 0), (1, 1)}),
    (["RPUSH x job", "LMOVE x y LEFT RIGHT"], 1, {(0, 1)}),
    (["RPUSH x job", "LMOVE x y LEFT RIGHT"], math.inf, {(0, 0), (1, 0), (0, 1)})])
def test_what_a_crash_may_leave_on_shards(texts, ended, possible):
    history = [request("a", 0, ended, text) for text in texts]
    assert possible == {replies for replies in itertools.product((0, 1), repeat=2)
                        if not unexplained_on_shards(history, [request("b", 2, 3, "EXISTS x; EXISTS y", replies)], allowed_with())}


def table(page, heading):
    section = (ROOT / "docs" / page).read_text(encoding="utf-8").split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [line.strip("| ").split(" | ") for line in section.splitlines() if line.startswith("|")][2:]


def test_the_manual_lists_the_same():
    assert table("reference/differences.md", "Order between clients") == BEHIND_PROXIES
    assert allowed_with() == ~Allowed.NOTHING, "a violation that has left the file must leave the code"
    commands = dict(table("guides/proxy.md", "The order of a pipeline"))
    assert all(name.decode() in commands[kind].split(", ") for name, kind in SIGNALS.items())
