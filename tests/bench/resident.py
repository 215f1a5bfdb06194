"""Resident memory, beside the peers: per key and as keys are added, a minute after most data has gone, and under maxmemory."""

import contextlib
import threading
import time
from typing import Callable, Iterator, NamedTuple

import benchlib as b

OVERHEAD_SHARE = 0.75  # of the better peer's resident bytes beyond the data
GROWTH_SHARE = 0.6  # the same for GROWING
GROWTH_STEPS = (0.7, 1, 1.2)  # of the number of keys; the peers' tables double, so their overhead depends on it
RESIDENT_SHARE = 1.15
LIMIT_MB_MIN = 192  # below it, the process itself leaves too little of the 15 %
RETURN_S = 60
SETTLE_S = 3  # Torc releases what it has prepared for growth within two seconds
DATA_BYTES_MAX = 512 << 20  # of one row, which has fewer keys if its values are large
KEY_BYTES, TTL_BYTES = 16, 8
MB = 1 << 20

Say = Callable[[str], None]


class Shape(NamedTuple):
    """A kind of key, and the bytes of its own data."""
    name: str
    command: str
    data_bytes: int


def strings(size: int) -> list[Shape]:
    command = "SET key:__seq__ __data:%d__" % size
    return [Shape("string of %d" % size, command, KEY_BYTES + size),
            Shape("string of %d, TTL" % size, command + " EX 1000000", KEY_BYTES + size + TTL_BYTES)]


SMALL_HASH = Shape("hash of 5", "HSET key:__seq__" + "".join(" f%d __data:10__" % i for i in range(5)), KEY_BYTES + 5 * 12)

GROWING = [
    *(strings(size)[0] for size in (32, 33, 300)),  # 33 fills Valkey's size class, and just exceeds one of Torc's
    SMALL_HASH,
    Shape("sorted set member, whole score", "ZADD board __rand__ mem:__seq__", KEY_BYTES + 8),
    Shape("sorted set member, fractional score", "ZADD board 0.__rand__1 mem:__seq__", KEY_BYTES + 8),
]

SHAPES = [
    Shape("counter", "INCRBY key:__seq__ 123456789012", KEY_BYTES + 8),
    *(shape for size in (32, 100, 300, 1000, 2000, 4096) for shape in strings(size)),
    SMALL_HASH,
    Shape("set of 5", "SADD key:__seq__" + "".join(" m%d__data:8__" % i for i in range(5)), KEY_BYTES + 5 * 10),
    Shape("sorted set of 5", "ZADD key:__seq__" + "".join(" %d m%d__data:8__" % (1000 + i, i) for i in range(5)), KEY_BYTES + 5 * 12),
]

# Name, the command that fills, and the one that follows 1.6 times as often, at random: it reaches four keys of five.
DECLINES = [
    ("four keys of five deleted", "SET key:__seq__ __data:300__", "DEL key:__rand__"),
    ("four keys of five expired", "SET key:__seq__ __data:300__ EX 1000000", "PEXPIRE key:__rand__ 1"),
    ("four values of five shrank from 300 to 60 bytes", "SET key:__seq__ __data:300__", "SET key:__rand__ __data:60__"),
    ("four fields of five deleted from one hash", "HSET hash key:__seq__ __data:300__", "HDEL hash key:__rand__"),
]

# Name, and the phases. Each phase writes twice the limit, in values of these sizes.
CHURNS = [
    ("values of 100 to 3,000 bytes", [(100, 200, 300, 500, 800, 1200, 2000, 3000)] * 2),
    ("values shift from 200 to 1,000 to 400 bytes", [(200,), (1000,), (400,)]),
]


class Part(NamedTuple):
    """A section of the report. Each verdict says whether one of Torc's targets was met."""
    title: str
    table: str
    verdicts: list[bool]


def word(verdict: bool) -> str:
    return "pass" if verdict else "MISS"


@contextlib.contextmanager
def started(kind: str, slots: bool = False, options: tuple = ()) -> Iterator[tuple[b.Server, int]]:
    """A server, and its resident memory while it is empty. Torc does not compress, since the values are filler."""
    options += ("--bind", "127.0.0.1") + (("--string-compression", "no") if kind == "torc" else ())
    if slots:
        options += ("--cluster-enabled", "yes") + (() if kind == "torc" else ("--cluster-port", b.free_port()))
    with b.Server(kind, options=options) as server, contextlib.closing(server.client()) as client:
        if slots:
            client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            give_up = time.monotonic() + 20
            while b"cluster_state:ok" not in client.call("CLUSTER", "INFO") and time.monotonic() < give_up:
                time.sleep(0.1)
        b.preload(server, "EXISTS key:__seq__", 20000)  # the buffers of the load's connections belong to the empty server
        yield server, server.rss_bytes()


def overheads(kinds: list[str], shapes: list[Shape], slots: bool, counts: list[int]) -> dict[Shape, list[dict[str, float]]]:
    """Resident bytes per key beyond the data's own, at each of these ascending numbers of keys. All servers settle side by side."""
    figures: dict[Shape, list[dict[str, float]]] = {shape: [{} for _ in counts] for shape in shapes}
    with contextlib.ExitStack() as stack:
        servers = [(shape, *stack.enter_context(started(kind, slots))) for shape in shapes for kind in kinds]
        for step, (before, keys) in enumerate(zip([0, *counts], counts)):
            for shape, server, _ in servers:
                b.preload(server, shape.command, keys - before, sequence=before)
            time.sleep(SETTLE_S)
            b.settled(lambda: sum(server.rss_bytes() for _, server, _ in servers), 0.001 / len(servers))
            for shape, server, empty in servers:
                figures[shape][step][server.kind] = (server.rss_bytes() - empty) / keys - shape.data_bytes
    return figures


def overhead_while_growing(kinds: list[str], keys: int, only: str, say: Say) -> Part:
    rows, verdicts, counts = [], [], [round(step * keys) for step in GROWTH_STEPS]
    shapes = [shape for shape in GROWING if only in shape.name]
    for shape, steps in overheads(kinds, shapes, False, counts).items() if shapes else ():
        for count, figures in zip(counts, steps):
            verdict = ""
            if best := b.best_other(figures):
                verdict = b.target("%s, %s of them: resident overhead as a share of the better peer's" % (shape.name, format(count, ",")),
                                   figures["torc"] / best, GROWTH_SHARE)
                verdicts.append(verdict == "pass")
            rows.append([shape.name, count, shape.data_bytes, *("%.1f" % figures[kind] for kind in kinds), b.ratio_text(figures), verdict])
            say(" ".join(map(str, rows[-1])))
    return Part("Resident bytes per key or member beyond the data, as more are added (target: %.2f of the better peer's)" % GROWTH_SHARE,
                b.table(["", "count", "data", *(b.TITLES[kind] for kind in kinds), "Torc/best", ""], rows) if rows else "", verdicts)


def tight_allocation(kinds: list[str], keys: int, only: str, say: Say) -> Part:
    rows, verdicts = [], []
    for shape in SHAPES:
        for slots in (False, True):
            name, count = shape.name + (", slots" if slots else ""), min(keys, DATA_BYTES_MAX // shape.data_bytes)
            if only not in name:
                continue
            figures = overheads(kinds, [shape], slots, [count])[shape][0]
            best = b.best_other(figures)
            if best:
                verdicts.append(figures["torc"] <= OVERHEAD_SHARE * best)
            rows.append([name, count, shape.data_bytes, *("%.1f" % figures[kind] for kind in kinds), b.ratio_text(figures),
                         word(verdicts[-1]) if best else ""])
            say(" ".join(map(str, rows[-1])))
    return Part("Resident bytes per key beyond the data (target: %.2f of the better peer's)" % OVERHEAD_SHARE,
                b.table(["key", "keys", "data", *(b.TITLES[kind] for kind in kinds), "Torc/best", ""], rows) if rows else "", verdicts)


def defragmenting(kind: str) -> tuple:
    return () if kind == "torc" else ("--activedefrag", "yes")


def after_a_minute(kinds: list[str], fill: str, decline: str, keys: int) -> dict[str, tuple[int, int, int]]:
    """Resident and used memory, and the resident memory of the empty server. The servers wait side by side."""
    figures, timers = {}, []

    def read(server: b.Server, empty: int) -> None:
        figures[server.kind] = server.rss_bytes(), server.used_memory(), empty

    with contextlib.ExitStack() as stack:
        for kind in kinds:
            server, empty = stack.enter_context(started(kind, options=defragmenting(kind)))
            b.preload(server, fill, keys)
            b.load(server, decline, connections=50, pipeline=64, requests=int(1.6 * keys), keyspace=keys)
            timers.append(threading.Timer(RETURN_S, read, (server, empty)))
            stack.callback(timers[-1].cancel)
            timers[-1].start()
        for timer in timers:
            timer.join()
    return figures


def memory_comes_back(kinds: list[str], keys: int, only: str, say: Say) -> Part:
    rows, verdicts = [], []
    for name, fill, decline in DECLINES:
        if only not in name:
            continue
        figures = after_a_minute(kinds, fill, decline, keys)
        shares = {kind: rss / (used + empty) for kind, (rss, used, empty) in figures.items()}
        verdicts.append(shares["torc"] <= RESIDENT_SHARE)
        rows.append([name, *("%.0f / %.0f (%.2f)" % (figures[k][0] / MB, figures[k][1] / MB, shares[k]) for k in kinds),
                     word(verdicts[-1])])
        say(" ".join(rows[-1]))
    return Part("MB resident / used a minute later, and resident as a share of used plus the empty server (target: %.2f; "
                "the peers have `activedefrag yes`)" % RESIDENT_SHARE,
                b.table(["%d keys" % keys, *(b.TITLES[kind] for kind in kinds), ""], rows) if rows else "", verdicts)


def peak_under_churn(kind: str, phases: list, limit: int) -> int:
    """The most resident memory while new keys are written as fast as the server takes them."""
    peak, done, written = [0], threading.Event(), 0
    with started(kind, options=("--maxmemory", limit, "--maxmemory-policy", "allkeys-lru", *defragmenting(kind))) as (server, _):
        def watch() -> None:
            while not done.wait(0.02):
                peak[0] = max(peak[0], server.rss_bytes())

        watcher = threading.Thread(target=watch)
        watcher.start()
        try:
            for sizes in phases:
                count = 2 * limit * len(sizes) // sum(sizes)
                b.load(server, ["SET key:__seq__ __data:%d__" % size for size in sizes], connections=50, pipeline=16,
                       requests=count, keyspace=written + count, sequence=written)
                written += count
        finally:
            done.set()
            watcher.join()
    return peak[0]


def peak_text(kind: str, phases: list, limit: int) -> str:
    """For a peer, which may answer OOM although it can evict. That is its result, and does not end the run."""
    try:
        peak = peak_under_churn(kind, phases, limit)
    except (b.BenchError, ConnectionError) as e:
        if "-OOM" not in str(e):
            raise
        return "refused writes"
    return "%.0f (%.2f)" % (peak / MB, peak / limit)


def under_maxmemory(kinds: list[str], keys: int, only: str, say: Say) -> Part:
    rows, verdicts, limit = [], [], max(LIMIT_MB_MIN, keys * 512 // 1000000) * MB
    for name, phases in CHURNS:
        if only not in name:
            continue
        peak = peak_under_churn("torc", phases, limit)
        own = "%.0f (%.2f)" % (peak / MB, peak / limit)
        verdicts.append(peak <= RESIDENT_SHARE * limit)
        rows.append([name, *(own if kind == "torc" else peak_text(kind, phases, limit) for kind in kinds), word(verdicts[-1])])
        say(" ".join(rows[-1]))
    return Part("Most resident MB under churn, and as a share of `maxmemory` (target: %.2f; the peers have `activedefrag yes`)"
                % RESIDENT_SHARE,
                b.table(["`maxmemory` %d MB" % (limit // MB), *(b.TITLES[kind] for kind in kinds), ""], rows) if rows else "", verdicts)


PARTS = {"growth": overhead_while_growing, "tight": tight_allocation, "back": memory_comes_back, "limit": under_maxmemory}


def measure(names: list[str], kinds: list[str], keys: int, only: str = "", say: Say = lambda text: None) -> list[Part]:
    """The parts of these names that have a row whose name contains `only`. Without Torc there is nothing to judge."""
    parts = [PARTS[name](kinds, keys, only, say) for name in names if name in PARTS and "torc" in kinds]
    return [part for part in parts if part.table]
