"""The workloads of tests/bench/workloads: how each fills its servers, what it sends, and what it measures."""

import contextlib
import math
import os
import random
import signal
import statistics
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

import benchlib as b
from lib.sessions import session

SESSIONS, PLAYERS, CACHE_MB = 500_000, 10_000_000, 256
SESSION_KEY = "sess:%s-Vb7qLx0TzR4mKd9wHc2"  # as long as an id of express-session
SESSION_TTL_S = 1800
CACHE_VALUE_BYTES = 256
SCORE_BANDS, PAIRS_PER_ZADD = 100, 10
SERVER_CORE, LOAD_CORE = (0, 1) if len(os.sched_getaffinity(0)) > 1 else (None, None)
WINDOW_S, WARMUP_S = 0.05, 0.025
RESAMPLES = 1000
OVERLOADED_US = 500  # of the better peer's median
COMPRESSION_PERIOD_MS = 1000  # a tenth of the usual time between two sweeps, so that many windows meet one
PLAIN = "Torc, uncompressed"

Servers = dict[str, b.Server]  # by title
Figures = dict[str, float]


@dataclass
class Settings:
    variants: dict[str, tuple[str, tuple[str, ...]]]  # by title: the kind of server, and its options
    scale: float
    rounds: int
    seconds: float
    rate: int
    windows: int


@dataclass
class Result:
    name: str
    title: str
    summary: str  # a line for the chart
    description: str
    figures: dict[str, Figures] = field(default_factory=dict)  # by what was measured, then by server
    notes: list[str] = field(default_factory=list)
    bytes_per_key: Figures = field(default_factory=dict)  # of Torc, by kind of key, for the sizing guide


def say(message: str) -> None:
    print(message, file=sys.stderr, flush=True)


def start_servers(stack: contextlib.ExitStack, settings: Settings, *options: str) -> Servers:
    return {title: stack.enter_context(b.Server(kind, options=(*own, *options))) for title, (kind, own) in settings.variants.items()}


def info(server: b.Server) -> dict[str, str]:
    with contextlib.closing(server.client()) as client:
        return client.info("default")


def resident(servers: Servers) -> Figures:
    return {title: server.rss_bytes() for title, server in servers.items()}


def in_rounds(servers: Servers, rounds: int, run: Callable[[b.Server, int], dict]) -> dict[str, list[dict]]:
    """The reports of run(server, seed) by server. The servers take turns, in an order that rotates. The others are stopped
    meanwhile, so that each does its background work in its own time."""
    titles = list(servers)
    reports: dict[str, list[dict]] = {title: [] for title in titles}
    try:
        for server in servers.values():
            if SERVER_CORE is not None:
                server.pin_main_thread(SERVER_CORE)
            os.kill(server.pid, signal.SIGSTOP)
        for i in range(rounds):
            seed = random.randrange(1, 1 << 30)
            for title in titles[i % len(titles):] + titles[:i % len(titles)]:
                os.kill(servers[title].pid, signal.SIGCONT)
                reports[title].append(run(servers[title], seed))
                os.kill(servers[title].pid, signal.SIGSTOP)
    finally:
        for server in servers.values():
            os.kill(server.pid, signal.SIGCONT)
    return reports


def at_full_speed(servers: Servers, settings: Settings, commands: list[str], keyspace: int) -> dict[str, list[dict]]:
    return in_rounds(servers, settings.rounds, lambda server, seed: b.load(
        server, commands, LOAD_CORE, seconds=settings.seconds, warmup=settings.seconds / 5, seed=seed, keyspace=keyspace, pipeline=16))


def background_progress(server: b.Server) -> tuple[int, int]:
    """Counters that compaction and compression advance. The peers do neither, but get the same INFO between their windows."""
    fields = info(server)
    return int(fields["active_defrag_hits"]) + int(fields["active_defrag_misses"]), int(fields.get("compression_swept_keys", 0))


def at_fixed_rate(servers: Servers, settings: Settings, commands: list[str], keyspace: int) -> dict[str, list[dict]]:
    """Many short windows, so that most of them meet no pause of the machine. Each says whether it had background work."""
    def window(server: b.Server, seed: int) -> dict:
        before = background_progress(server)
        report = b.load(server, commands, LOAD_CORE, seconds=WINDOW_S, warmup=WARMUP_S, seed=seed, keyspace=keyspace,
                        rate=settings.rate, scheduled=1)
        return report | {"background": background_progress(server) != before}

    return in_rounds(servers, settings.windows, window)


def ratio_interval(own: list[float], peer: list[float]) -> tuple[float, float]:
    """The 95 % confidence interval of the ratio of the medians. It resamples whole rounds, whose windows ran side by side."""
    rng = random.Random(1)
    samples = (rng.choices(range(len(own)), k=len(own)) for _ in range(RESAMPLES))
    cuts = statistics.quantiles((statistics.median(own[i] for i in rounds) / (statistics.median(peer[i] for i in rounds) or 1)
                                 for rounds in samples), n=40)
    return cuts[0], cuts[-1]


def comparison_row(paced: dict[str, list[dict]], own: str, peer: str) -> list[str]:
    ours, theirs = ([window["p99_us"] for window in paced[server]] for server in (own, peer))
    low, high = ratio_interval(ours, theirs)
    return [own, peer, f"{statistics.median(ours) / (statistics.median(theirs) or 1):.2f}", f"{low:.2f} to {high:.2f}",
            "lower" if high < 1 else "higher" if low > 1 else "within the noise"]


def add_latencies(result: Result, paced: dict[str, list[dict]]) -> None:
    peers = [b.TITLES[kind] for kind in b.PEERS if b.TITLES[kind] in paced]
    overloaded = peers and min(medians(paced, "p50_us")[peer] for peer in peers) > OVERLOADED_US
    if overloaded:
        result.notes.append("The machine was too busy for the fixed rate, so the latencies prove nothing.")
    verdicts = []
    for name, title in (("p50", "median"), ("p99", "99th percentile")):
        figures = result.figures[name] = medians(paced, name + "_us")
        if peers:
            ratio = math.nan if overloaded else figures["Torc"] / min(figures[peer] for peer in peers)
            verdict = b.target(f"{result.name}: {title} of latency, as a share of the better peer's", ratio, 1)
            verdicts.append(f"{title} {ratio:.2f} ({verdict})")
    result.figures["p99_worst"] = {server: statistics.quantiles([window["p99_us"] for window in windows], n=10, method="inclusive")[-1]
                                   for server, windows in paced.items()}
    busy = [i for i, window in enumerate(paced["Torc"]) if window["background"]]
    result.notes.append(f"Torc compressed or compacted in {len(busy)} of {len(paced['Torc'])} windows.")
    if verdicts:
        result.notes.append(f"Its latency as a share of the better peer's (target: at most 1): {', '.join(verdicts)}.")
        best = min(peers, key=lambda peer: result.figures["p99"][peer])
        rows = [comparison_row(paced, server, best) for server in paced if server != best]
        if 1 < len(busy) < len(paced["Torc"]):
            own = "Torc, only with background work"
            rows.append(comparison_row({own: [paced["Torc"][i] for i in busy], best: [paced[best][i] for i in busy]}, own, best))
        result.notes.append(b.table(["99th percentile of", "beside", "ratio", "95% confidence interval", "verdict"], rows))


def medians(reports: dict[str, list[dict]], name: str, unit: float = 1) -> Figures:
    return {title: statistics.median(report[name] for report in rounds) / unit for title, rounds in reports.items()}


def measure(result: Result, servers: Servers, settings: Settings, commands: list[str], keyspace: int) -> dict[str, list[dict]]:
    """Adds throughput, CPU and latencies. Returns the reports of the runs at full speed."""
    say(f"{result.name}: measuring")
    fast = at_full_speed(servers, settings, commands, keyspace)
    result.figures |= {"throughput": medians(fast, "requests_per_second", 1000), "cpu": medians(fast, "server_cpu_ns_per_request")}
    add_latencies(result, at_fixed_rate(servers, settings, commands, keyspace))
    idle = [f"{title} {busy:.0%}" for title, busy in medians(fast, "server_busy").items() if busy < 0.9]
    if idle:
        result.notes.append(f"The load generator limited the throughput of servers that did not fill a core ({'; '.join(idle)}).")
    return fast


def assert_all_found(reports: dict[str, list[dict]]) -> None:
    for title, rounds in reports.items():
        if any(report["nulls"] for report in rounds):
            raise b.BenchError(f"{title} did not find a key that was stored")


# --- a session store ---

def store_sessions(servers: Servers, count: int) -> list[bytes]:
    """Returns the last thousand."""
    rng, values = random.Random(1), []
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(contextlib.closing(server.client())) for server in servers.values()]
        for first in range(0, count, 1000):
            values = [session(rng) for _ in range(1000)]
            requests = b"".join(b.encode(("SET", SESSION_KEY % f"{first + i:012}", value, "EX", SESSION_TTL_S))
                                for i, value in enumerate(values))
            for client in clients:
                client.socket.sendall(requests)
            if any(client.file.read(5000) != b"+OK\r\n" * 1000 for client in clients):
                raise b.BenchError("a session was not stored")
    return values


def wait_for_compression(server: b.Server, count: int) -> None:
    """And until the memory that it freed is returned, for at most 15 s."""
    give_up = time.monotonic() + 120
    while int(info(server)["compression_strings"]) < count:
        if time.monotonic() > give_up:
            raise b.BenchError("Torc did not compress the sessions; its state is " + info(server)["compression_state"])
        time.sleep(0.2)
    give_up = time.monotonic() + 15
    while server.rss_bytes() > 1.05 * server.used_memory() + (10 << 20) and time.monotonic() < give_up:
        time.sleep(0.2)


def compare_reads(result: Result, servers: Servers, settings: Settings, count: int) -> None:
    """Uniform keys, because a popular one would be decoded from the processor's cache."""
    reports = at_full_speed(servers, settings, ["GET " + SESSION_KEY % "__rand__"], count)
    assert_all_found(reports)
    cpu, memory = medians(reports, "server_cpu_ns_per_request"), result.figures["memory"]
    result.notes.append(f"Compression saves {1 - memory['Torc'] / memory[PLAIN]:.0%} of Torc's resident memory (target: 60%). A "
                        f"pipelined GET of a random session takes {cpu['Torc']:,.0f} ns of CPU compressed and {cpu[PLAIN]:,.0f} ns "
                        f"uncompressed: {cpu['Torc'] / cpu[PLAIN] - 1:+.0%} (target: at most +10%).")


def session_store(settings: Settings) -> Result:
    count = max(int(SESSIONS * settings.scale) // 1000, 10) * 1000
    with contextlib.ExitStack() as stack:
        servers = start_servers(stack, settings, "--enable-debug-command", "local")
        with contextlib.closing(servers["Torc"].client()) as client:
            client.call("DEBUG", "COMPRESSION-PERIOD", COMPRESSION_PERIOD_MS)
        plain = stack.enter_context(b.Server("torc", options=("--string-compression", "no")))
        servers = {"Torc": servers["Torc"], PLAIN: plain, **servers}
        empty = resident(servers)
        say(f"sessions: storing {count:,}")
        values = store_sessions(servers, count)
        say("sessions: waiting for compression")
        wait_for_compression(servers["Torc"], count)
        mean_bytes = int(info(servers["Torc"])["compression_original_bytes"]) // count
        result = Result("sessions", "Session store", f"{count:,} JSON sessions of {mean_bytes} bytes, sliding TTL, 90% reads, skewed",
                        f"{count:,} generated JSON sessions of {mean_bytes} bytes on average. Nine requests in ten are `GETEX`, which "
                        "renews the TTL, and one is `SET`. Memory is measured before the requests begin. In this test, Torc looks for "
                        "sessions to compress ten times as often as usual, so that the latencies include that work.")
        full = resident(servers)
        result.figures["memory"] = {title: size / 1e6 for title, size in full.items()}
        result.bytes_per_key = {f"JSON sessions of {mean_bytes} bytes with a TTL": (full["Torc"] - empty["Torc"]) / count,
                                "the same without compression": (full[PLAIN] - empty[PLAIN]) / count}
        compare_reads(result, {"Torc": servers["Torc"], PLAIN: plain}, settings, count)
        key, typical = SESSION_KEY % "__zipf__", sorted(values, key=len)[len(values) // 2].decode().replace('"', '\\"')
        commands = 9 * [f"GETEX {key} EX {SESSION_TTL_S}"] + [f'SET {key} "{typical}" EX {SESSION_TTL_S}']
        assert_all_found(measure(result, servers, settings, commands, count))
    return result


# --- a leaderboard ---

def add_players(server: b.Server, count: int) -> None:
    """In bands of scores, each in random order. That takes a fraction of the time of one random order."""
    band_players = count // SCORE_BANDS
    for band in range(SCORE_BANDS):
        pair = f" __between:{band * 10**6}:{(band + 1) * 10**6 - 1}__ player:__seq__"
        b.load(server, "ZADD board" + pair * PAIRS_PER_ZADD, connections=4, pipeline=16, requests=band_players // PAIRS_PER_ZADD,
               keyspace=count, sequence=band * band_players, seed=band + 1)
    with contextlib.closing(server.client()) as client:
        if client.call("ZCARD", "board") != count:
            raise b.BenchError(f"{server.title} lacks players")


def leaderboard(settings: Settings) -> Result:
    count = max(int(PLAYERS * settings.scale) // 1000, 1) * 1000
    result = Result("leaderboard", "Leaderboard", f"{count:,} players in one sorted set; scores rise, ranks and the top ten are read",
                    f"One sorted set of {count:,} players. Of ten requests, five raise a player's score (`ZINCRBY`), three ask for a "
                    "rank (`ZREVRANK`), one for a score, and one for the top ten. Every player is equally likely.")
    with contextlib.ExitStack() as stack:
        servers = start_servers(stack, settings)
        empty = resident(servers)
        say(f"leaderboard: adding {count:,} players")
        with ThreadPoolExecutor(len(servers)) as pool:
            list(pool.map(lambda server: add_players(server, count), servers.values()))
        full = resident(servers)
        result.figures["memory"] = {title: size / 1e6 for title, size in full.items()}
        result.bytes_per_key = {"players of a leaderboard, with ids of 19 bytes": (full["Torc"] - empty["Torc"]) / count}
        score, rank = "ZINCRBY board __between:1000:9999__ player:__rand__", "ZREVRANK board player:__rand__"
        commands = 3 * [score, rank] + [score, "ZSCORE board player:__rand__", score, "ZRANGE board 0 9 REV WITHSCORES"]
        assert_all_found(measure(result, servers, settings, commands, count))
    return result


# --- a cache under eviction ---

def cache(settings: Settings) -> Result:
    limit_mb = max(int(CACHE_MB * settings.scale), 16)
    fitting = (limit_mb << 20) // CACHE_VALUE_BYTES  # more than any server holds
    keyspace = 10 * fitting
    result = Result("cache", "Cache under eviction", f"maxmemory {limit_mb}mb, allkeys-lru, 80% reads, skewed over {keyspace:,} keys",
                    f"A full cache with `maxmemory {limit_mb}mb` and `allkeys-lru`, which holds less than a tenth of {keyspace:,} "
                    f"keys. Four requests in five are `GET`, and one is `SET` of {CACHE_VALUE_BYTES} bytes that do not compress.")
    value = f"__noise:{CACHE_VALUE_BYTES}__"
    with contextlib.ExitStack() as stack:
        servers = start_servers(stack, settings, "--maxmemory", f"{limit_mb}mb", "--maxmemory-policy", "allkeys-lru")
        empty = resident(servers)
        say("cache: filling")
        for server in servers.values():
            b.load(server, f"SET cache:__rand__ {value}", pipeline=16, requests=fitting, keyspace=keyspace)
            b.load(server, f"SET cache:__zipf__ {value}", pipeline=16, requests=fitting, keyspace=keyspace)
            if not int(info(server)["evicted_keys"]):
                raise b.BenchError(f"{server.title} evicted nothing")
        measure(result, servers, settings, 4 * ["GET cache:__zipf__"] + [f"SET cache:__zipf__ {value}"], keyspace)
        full = resident(servers)
        keys = {title: int(info(server)["db0"].split(",")[0].removeprefix("keys=")) for title, server in servers.items()}
        result.figures |= {"memory": {title: size / 1e6 for title, size in full.items()},
                           "keys": {title: count / 1000 for title, count in keys.items()}}
        result.bytes_per_key = {f"cached values of {CACHE_VALUE_BYTES} bytes that do not compress":
                                (full["Torc"] - empty["Torc"]) / keys["Torc"]}
    return result


WORKLOADS = {"sessions": session_store, "leaderboard": leaderboard, "cache": cache}
