"""Judges the history of clients of proxies. It differs from one Redis's only by the violations of known.txt that `allowed` names.

Requests are cut into their atomic parts, and each part is told which earlier ones it follows. Keys that nothing connects are then
independent. Each connected set is searched by itself, which keeps the search short."""
import collections
import math
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from .history import UNKNOWN, Request, unexplained
from .known import Allowed
from .model import SPECS, WITHOUT_DATA, Command, keys_of

# As in "The order of a pipeline" of docs/guides/proxy.md. The work `messages` checks PUBLISH.
SIGNALS = {b"EXEC": "transaction", b"EVAL": "script", b"RPUSH": "push", b"LMOVE": "push", b"DEL": "deletion"}
TRIMS = {b"PEXPIRE", b"LTRIM"}
FLUSHES_IN_A_MOVE = 2


def keys_in(request: Request) -> frozenset[bytes]:
    return frozenset(request.watched).union(*(keys_of(command) for command in request.commands if command[0] not in WITHOUT_DATA))


def writes_in(request: Request) -> list[Command]:
    return [command for command in request.commands if command[0] not in (*WITHOUT_DATA, b"WATCH") and SPECS[command[0]].writes]


def written_keys(request: Request, all_keys: frozenset[bytes] = frozenset()) -> frozenset[bytes]:
    return frozenset().union(*(keys_of(command) or all_keys for command in writes_in(request)))


def name_of(request: Request) -> bytes:
    return b"EXEC" if request.is_transaction else request.commands[0][0]


def concurrent(request: Request, history: list[Request]) -> Iterator[Request]:
    return (other for other in history if other is not request and other.began <= request.ended and request.began <= other.ended)


# --- atomic parts ---

def is_judged(request: Request) -> bool:
    return request.replies is not UNKNOWN or name_of(request) == b"WATCH" or bool(writes_in(request))


def is_split(request: Request, allowed: Allowed) -> bool:
    name = name_of(request)
    return name == b"FLUSHDB" or (Allowed.SPLIT in allowed and name in (b"MGET", b"DEL") and len(request.commands[0]) > 2)


def atomic_parts(request: Request, history: list[Request], all_keys: frozenset[bytes], allowed: Allowed) -> list[Request]:
    def singles(pairs: Any) -> list[Request]:
        return [replace(request, commands=[command], replies=[reply]) for command, reply in pairs]

    name, words = name_of(request), request.commands[0][1:]
    if is_split(request, allowed):
        if name == b"MGET":
            return singles(((b"GET", key), value) for key, value in zip(words, request.replies[0]))
        keys = words or sorted(all_keys) * (FLUSHES_IN_A_MOVE if Allowed.MOVE in allowed else 1)
        return singles(((b"DEL", key), UNKNOWN) for key in keys)
    if name == b"KEYS":  # it must be right about each key that is not being written
        listed = set(request.replies[0])
        resting = (all_keys | listed).difference(*(written_keys(other, all_keys) for other in concurrent(request, history)))
        return singles(((b"EXISTS", key), int(key in listed)) for key in resting if key.startswith(words[0][:-1]))
    if name != b"EXEC" or request.replies in (None, UNKNOWN):
        return [replace(request)]
    replies = [UNKNOWN if command[0] == b"KEYS" else reply for command, reply in zip(request.commands, request.replies)]
    if request.watched or any(concurrent(request, history)):
        return [replace(request, replies=replies)]
    return singles(zip(request.commands, replies))  # the same, since it ran alone, but this connects no keys


# --- their order ---

def announced(pipeline: list[Request], index: int) -> list[Request]:
    """The earlier writes for which a request waits because it is a signal."""
    request, kind = pipeline[index], SIGNALS.get(name_of(pipeline[index]))
    is_refilled = any(name_of(later) != b"DEL" and written_keys(later) == keys_in(request) for later in pipeline[index + 1:index + 2])
    if not kind or (kind == "deletion" and is_refilled):
        return []
    return [earlier for earlier in pipeline[:index] if request.began <= earlier.ended and writes_in(earlier) and
            SIGNALS.get(name_of(earlier)) != kind and (kind == "deletion" or name_of(earlier) not in TRIMS)]


def order_connection(pipeline: list[Request], parts: dict[Request, list[Request]], allowed: Allowed) -> None:
    def is_cut_off(request: Request) -> bool:
        return Allowed.CRASH in allowed and request.ended == math.inf

    is_strict = Allowed.PIPELINE not in allowed
    latest: dict[bytes, Request] = {}
    for index, request in enumerate(pipeline):
        earlier = pipeline[max(index - 1, 0):index] if is_strict else announced(pipeline, index)
        follows = [part for one in earlier if request.began <= one.ended and not is_cut_off(one) for part in parts[one]]
        for part in parts[request]:
            keys = keys_in(part)
            part.follows = follows + [latest[key] for key in keys if key in latest]
            if is_cut_off(request):
                part.lane = keys | {b"%d" % index}  # nothing follows it
            else:
                part.lane = frozenset() if is_strict and not is_split(request, allowed) else keys
                latest.update(dict.fromkeys(keys, part))


def order_abandoned(abandoned: Request, users: dict[bytes, list[Request]]) -> None:
    for key in written_keys(abandoned):
        for later in users[key]:
            if later.began > abandoned.closed and later.entry == abandoned.entry:
                later.follows = [*later.follows, abandoned]


def ordered_parts(recorded: list[Request], allowed: Allowed) -> list[Request]:
    all_keys = frozenset().union(*map(keys_in, recorded))
    history = [request for request in recorded if is_judged(request)]
    parts = {request: list(filter(keys_in, atomic_parts(request, history, all_keys, allowed))) for request in history}
    pipelines, users = collections.defaultdict(list), collections.defaultdict(list)
    for request in filter(parts.get, history):
        pipelines[request.connection].append(request)
        for part in parts[request]:
            for key in keys_in(part):
                users[key].append(part)
    for pipeline in pipelines.values():
        order_connection(pipeline, parts, allowed)
    for request in history:
        for part in parts[request] if request.closed < request.ended else ():
            order_abandoned(part, users)
    return [part for request in history for part in parts[request]]


def connected_keys(parts: list[Request]) -> dict[bytes, bytes]:
    """For each key, the one that stands for its set."""
    sets: dict[bytes, list[bytes]] = {}
    for part in parts:
        first, *others = [*keys_in(part), *(min(keys_in(earlier)) for earlier in part.follows)]
        for key in first, *others:
            small, large = sorted((sets.setdefault(first, [first]), sets.setdefault(key, [key])), key=len)
            if small is not large:
                large += small
                sets.update(dict.fromkeys(small, large))
    return {key: keys[0] for key, keys in sets.items()}


def unexplained_on_shards(history: list[Request], finals: Sequence[Request], allowed: Allowed, evicts: bool = False) -> str:
    """Like `unexplained`. Each of `finals` has reads of single keys, which must show one moment."""
    assert Allowed.ALL_KEYS in allowed, "no option removes this from several shards"
    parts = ordered_parts(history, allowed)
    leaders, histories = connected_keys(parts), collections.defaultdict(list)
    for part in parts:
        histories[leaders[min(keys_in(part))]].append(part)
    for final in finals:
        reads = collections.defaultdict(list)
        for i, command in enumerate(final.commands):
            reads[leaders.get(command[1], command[1])].append(i)
        for leader, own in reads.items():
            histories[leader].append(replace(final, commands=[final.commands[i] for i in own], replies=[final.replies[i] for i in own]))
    return next(filter(None, (unexplained(one, evicts) for one in histories.values())), "")
