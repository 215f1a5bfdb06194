"""Judges the history of several shards. It allows what docs/reference/shard-differences.md admits:

- Outside a transaction, MGET, DEL and FLUSHDB act key by key. KEYS has no single moment.
- A pipeline keeps its order only among requests that share a key.
- A slot move may abort a transaction under WATCH.

Keys that no request connects are then independent. Each connected set is searched by itself, which keeps the search short."""
import collections
from dataclasses import replace

from .history import UNKNOWN, Request, unexplained
from .model import SPECS, WITHOUT_DATA, keys_of


def keys_in(request: Request) -> frozenset[bytes]:
    return frozenset(request.watched).union(*(keys_of(command) for command in request.commands if command[0] not in WITHOUT_DATA))


def is_irrelevant(request: Request) -> bool:
    writes = any(SPECS[command[0]].writes for command in request.commands if command[0] in SPECS)
    return request.replies is None or (request.replies is UNKNOWN and not writes)


def has_run_alone(request: Request, history: list[Request]) -> bool:
    """Such a transaction equals its single commands, and so connects no keys."""
    return (request.replies is not UNKNOWN and not request.watched and
            all(other is request or other.ended < request.began or request.ended < other.began for other in history))


def atomic_parts(request: Request, history: list[Request], all_keys: frozenset[bytes]) -> list[Request]:
    if is_irrelevant(request):
        return []
    pairs = list(zip(request.commands, [UNKNOWN] * len(request.commands) if request.replies is UNKNOWN else request.replies))
    if request.is_transaction and not has_run_alone(request, history):
        replies = [UNKNOWN if command[0] == b"KEYS" else reply for command, reply in pairs]
        return [replace(request, replies=UNKNOWN if request.replies is UNKNOWN else replies)]
    parts = []
    for (name, *words), reply in pairs:
        if name == b"MGET":
            parts += [((b"GET", key), UNKNOWN if reply is UNKNOWN else reply[i]) for i, key in enumerate(words)]
        elif name == b"FLUSHDB" or (name == b"DEL" and len(words) > 1):
            parts += [((b"DEL", key), UNKNOWN) for key in words or all_keys]
        else:
            parts.append(((name, *words), reply))
    return [replace(request, commands=[command], replies=[reply]) for command, reply in parts]


def unexplained_on_shards(history: list[Request], final: Request | None = None) -> str:
    """Like `unexplained`. `final` has reads of single keys, which must show one moment."""
    all_keys = frozenset().union(*map(keys_in, history))
    parts = [part for request in history for part in atomic_parts(request, history, all_keys) if keys_in(part)]
    connected = {key: frozenset([key]) for key in all_keys}
    latest: dict[tuple[str, bytes], Request] = {}
    for part in parts:
        part.lane = keys = keys_in(part)
        part.follows = [latest[part.connection, key] for key in keys if (part.connection, key) in latest]
        latest.update({(part.connection, key): part for key in keys})
        union = keys.union(*(connected[key] for key in keys))
        connected.update(dict.fromkeys(union, union))
    histories = collections.defaultdict(list)
    for part in parts:
        histories[connected[min(part.lane)]].append(part)
    for keys in set(connected.values()):
        if final:
            own = [i for i, command in enumerate(final.commands) if command[1] in keys]
            histories[keys].append(replace(final, commands=[final.commands[i] for i in own], replies=[final.replies[i] for i in own]))
        if evidence := unexplained(histories[keys]):
            return evidence
    return ""
