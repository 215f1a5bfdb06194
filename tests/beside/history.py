"""Searches for a serial order that explains what the clients saw.

The order keeps each connection's order, and puts a request that has ended before any request that began later. The search is
depth first, and visits each pair of progress and data once. It branches only between requests that overlap and conflict."""
import collections
import math
import reprlib
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from .model import SPECS, UNORDERED_REPLIES, WITHOUT_DATA, Command, Store, delete, keys_of

UNKNOWN: Any = ...  # the replies of a request that was abandoned or cut off
STATES_MAX = 1_000_000


class Undecided(AssertionError):
    """The search has given up."""


@dataclass(eq=False)
class Request:
    """One command, or the commands of one transaction."""
    connection: str
    commands: list[Command]
    began: float = 0
    ended: float = math.inf  # without an end it can come last, so it need not have run
    replies: Any = UNKNOWN   # one for each command, or None if WATCH aborted the transaction
    is_transaction: bool = False
    follows_select: bool = False
    watched: Command = ()
    entry: str = ""  # the host to which it was sent
    closed: float = math.inf  # if it was abandoned: when the entry had seen the disconnect
    lane: frozenset[bytes] = frozenset()  # a connection keeps its order within each lane
    follows: Sequence["Request"] = ()     # and behind these requests of its other lanes

    def __str__(self) -> str:
        text = "; ".join(b" ".join(word[:20] for word in command[:6]).decode("ascii", "ignore") for command in self.commands[:4])
        return f"{self.connection}: {'MULTI ' * self.is_transaction}{text}"


@dataclass(eq=False)
class Step:
    request: Request
    lane: int
    index: int
    writes: bool
    follows: Sequence["Step"] = ()
    rivals: dict[int, int] = field(default_factory=dict)  # lane -> its last index that overlaps and conflicts with this step


def run_command(store: Store, command: Command, seen: Any) -> str:
    """Returns the mismatch, if any. Keys that may expire or be evicted stay until a reply shows that they have gone."""
    run, length = SPECS[command[0]].run, len(store.changes)
    if command[0] in UNORDERED_REPLIES and seen is not UNKNOWN:
        seen = sorted(seen)
    expected = run(store, *command[1:])
    if seen is UNKNOWN or seen == expected:
        return ""
    store.undo(length)
    if delete(store, *(key for key in keys_of(command) if store.get(("volatile", key)))) and run(store, *command[1:]) == seen:
        return ""
    return f"{reprlib.repr(command)} gave {reprlib.repr(seen)} instead of {reprlib.repr(expected)}"


def run_request(store: Store, request: Request) -> str:
    """Returns the mismatch, if any."""
    if not all(request.connection in store.get(("watchers", key), ()) for key in request.watched):
        return "" if request.replies in (None, UNKNOWN) else "committed although a watched key had changed"
    if request.replies is None:
        return "aborted although no watched key had changed"
    for i, command in enumerate(request.commands):
        if command[0] == b"WATCH":
            watchers = ("watchers", command[1])
            store.note(watchers, store.get(watchers, frozenset()) | {request.connection})
        seen = UNKNOWN if request.replies is UNKNOWN else request.replies[i]
        if command[0] not in WITHOUT_DATA and (mismatch := run_command(store, command, seen)):
            return mismatch
    return ""


def note_rivals(some: list[Step], others: list[Step]) -> None:
    for one in some:
        for other in others:
            overlap = one.request.began <= other.request.ended and other.request.began <= one.request.ended
            if overlap and one.lane != other.lane and (one.writes or other.writes):
                one.rivals[other.lane] = max(other.index, one.rivals.get(other.lane, 0))
                other.rivals[one.lane] = max(one.index, other.rivals.get(one.lane, 0))


def keys_with_ttl(history: list[Request]) -> set[bytes]:
    """The keys that get a TTL. Even two reads of such a key conflict, because the key can go between them."""
    return {command[1] for request in history for command in request.commands if command[0] == b"PEXPIRE" or b"PX" in command[3:5]}


def lanes_of(history: list[Request]) -> list[list[Step]]:
    lanes: dict[tuple, list[Step]] = {(request.connection, request.lane): [] for request in history}
    numbers = {name: number for number, name in enumerate(lanes)}
    steps: dict[Request, Step] = {}
    users: dict[bytes, dict[int, list[Step]]] = collections.defaultdict(dict)  # by key and lane
    users_of_all = []
    volatile = keys_with_ttl(history)
    for request in history:
        commands = [command for command in request.commands if command[0] not in WITHOUT_DATA]
        lane = lanes[request.connection, request.lane]
        keys = set(request.watched).union(*map(keys_of, commands))
        writes = any(SPECS[command[0]].writes for command in commands) or not keys.isdisjoint(volatile)
        steps[request] = step = Step(request, numbers[request.connection, request.lane], len(lane), writes)
        lane.append(step)
        for key in keys:
            users[key].setdefault(step.lane, []).append(step)
            for number, others in users[key].items():
                if number != step.lane:
                    note_rivals([step], others)
        if any(SPECS[command[0]].keys is None for command in commands):
            users_of_all.append(step)
    for request, step in steps.items():
        step.follows = [steps[earlier] for earlier in request.follows]
    for lane in lanes.values():
        note_rivals(users_of_all, lane)
    return list(lanes.values())


def contending_lanes(first: Step, lanes: list[list[Step]], done: tuple[int, ...]) -> set[int]:
    """The lanes whose steps may have to come before `first`, which ends first. Any other step can as well come after it."""
    found, pending = {first.lane}, [first]
    while pending:
        step = pending.pop()
        if step.request.began > first.request.ended:
            continue
        earlier = [(one.lane, one.index) for one in step.follows if done[one.lane] <= one.index]
        earlier.sort(key=lambda pair: pair[0] not in found)  # one of them is enough to keep the step from running
        for lane, index in earlier[:1] or step.rivals.items():
            if done[lane] <= index and lane not in found:
                found.add(lane)
                pending.append(lanes[lane][done[lane]])
    return found


def next_steps(lanes: list[list[Step]], done: tuple[int, ...], store: Store) -> list[Step]:
    """The steps to try next, with the most likely one last."""
    heads = [lane[count] for lane, count in zip(lanes, done) if count < len(lane)]
    first = min(heads, key=lambda step: step.request.ended)
    ready = [step for step in heads if step.request.began <= first.request.ended and all(done[one.lane] > one.index for one in step.follows)]
    for step in ready:
        if all(done[lane] > index for lane, index in step.rivals.items()):
            return [step]
    for step in ready:
        if not step.writes and not run_request(store, step.request):  # a read that fits now gains nothing by waiting
            return [step]
    contending = contending_lanes(first, lanes, done)
    return sorted((step for step in ready if step.lane in contending), key=lambda step: -step.request.began)


def unexplained(history: list[Request], evicts: bool = False) -> str:
    """Empty if a serial order exists. Otherwise says where the longest order ends. With `evicts`, any key with a TTL may go."""
    if not history:
        return ""
    lanes, store = lanes_of(history), Store(evicts)
    start = (0,) * len(lanes)
    stack = [(start, 0, next_steps(lanes, start, store))]
    visited = set()
    furthest = (0, "")
    while stack:
        done, changes, choices = stack[-1]
        if not choices:
            stack.pop()
            continue
        store.undo(changes)
        step = choices.pop()
        if mismatch := run_request(store, step.request):
            furthest = max(furthest, (len(stack), f"{step.request.connection}: {mismatch}"))
            continue
        if len(stack) == len(history):
            return ""
        done = done[:step.lane] + (step.index + 1,) + done[step.lane + 1:]
        if (done, store.digest) not in visited:
            visited.add((done, store.digest))
            if len(visited) == STATES_MAX:
                raise Undecided("this history has too many concurrent conflicts for the search")
            stack.append((done, len(store.changes), next_steps(lanes, done, store)))
    return f"after {furthest[0] - 1} of {len(history)} requests, {furthest[1]}"
