"""The table of conditions. A condition knows nothing of the work: it sets the sizes, delivers the batches, or surrounds the run."""
import itertools
import random
import socket
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from lib import LEASE_S
from lib.resp import encode

from .clients import Action, Client, Delivery, Run, promptly, together
from .failures import before_long_outage, resending, retried_in_outage, with_silent_primary
from .history import Request
from .known import Allowed

SMALL, LARGE = 32 << 10, 16 << 20  # the bytes of a work's data
FULL_CACHE = ("--maxmemory", "48mb", "--maxmemory-policy", "volatile-ttl")
ONE_READ_BYTES = 8 << 10
FILLER_BYTES = 250_000
FILLER_TTL_S = 1800  # less than the work's TTLs, so fillers are evicted first


# --- other users of the server ---

def add_bystander(run: Run) -> None:
    """Before each batch, another application writes, and reads 200 KB."""
    client = run.client("bystander", database=1)
    client("RPUSH", "settings", *(run.value(4000) for _ in range(50)))
    run.batch_hooks.append(lambda: client.pipeline(("INCR", "visits"), ("LRANGE", "settings", 0, -1)))


def add_filler(run: Run) -> None:
    """Before each batch, another application writes until the server evicts."""
    client, numbers, value = run.client("filler", database=1), itertools.count(), run.value(FILLER_BYTES)

    def evictions() -> bytes:
        return client("INFO", "stats").split(b"\nevicted_keys:")[1].split()[0]

    def fill() -> None:
        before = evictions()
        for _ in range(1000):
            client.pipeline(*(("SET", f"filler:{next(numbers)}", value, "EX", FILLER_TTL_S) for _ in range(2)))
            if evictions() != before:
                return
        raise AssertionError("the cache never evicts")

    if run.target.is_sharded:
        fill()  # each shard holds as much as the control, and no client of the work should wait for that
    run.batch_hooks.append(fill)


# --- ways to deliver a batch ---

def read_slowly(client: Client, requests: list[Request], meanwhile: Action) -> None:
    """The reader is slower than the other users, however slow the machine is."""
    client.send(requests)
    meanwhile()
    client.run.wait_for_arrival()
    client.run.before_batch()
    client.receive(requests)


def in_long_pipeline(client: Client, requests: list[Request], meanwhile: Action) -> None:
    """The first batch is in the middle of a job that reads 10 MB and then writes 60 MB."""
    if client.run.first_time.acquire(blocking=False):
        page, summary = client.run.value(250_000), client.run.value(10_000)
        reads = [("SET", "job:summary", summary), *[("GET", "job:summary")] * 1000]
        writes = [("SET", "job:page", page), ("INCR", "job:done")] * 240
        requests = client.requests(reads) + requests + client.requests(writes)
    promptly(client, requests, meanwhile)


def half_closed(client: Client, requests: list[Request], meanwhile: Action) -> None:
    client.send(requests)
    with client.waiting("closing"):
        client.connection.socket.shutdown(socket.SHUT_WR)
    meanwhile()
    client.receive(requests)
    client.reconnect()


def timed_out(client: Client, requests: list[Request], meanwhile: Action) -> None:
    """The client gives up at once. Redis runs such a batch, and in its place, only if it gets the batch in one read."""
    if sum(len(encode(command)) for request in requests for command in request.commands) > ONE_READ_BYTES:
        promptly(client, requests, meanwhile)
        return
    may_run_later = client.run.allows(Allowed.ABANDONED)
    if may_run_later:
        client.run.abandoned.append((client.node, client("CLIENT", "ID"), requests))
    client.send(requests)
    client.reconnect()
    client.run.wait_for_arrival()
    for request in requests:
        request.closed = time.monotonic_ns()
        if not may_run_later:
            request.ended = request.closed
    meanwhile()


def into_stall(client: Client, requests: list[Request], meanwhile: Action) -> None:
    """The servers stand still while requests pile up, and go on one by one. The first stall outlasts a lease."""
    def resume_later() -> None:
        servers = client.run.target.primaries
        for server in random.sample(servers, len(servers)):
            time.sleep(1.5 * LEASE_S if client.run.first_time.acquire(blocking=False) else 0.01)
            server.resume()

    for server in client.run.target.primaries:
        server.pause()
    together(resume_later, lambda: promptly(client, requests, meanwhile))


# --- events around the work ---

def during_sync(run: Run, work: Action) -> None:
    """From the first batch on, a backup tool has asked for a snapshot, and reads it more slowly than the work runs.
    Another application has 110 MB, more than any buffer holds by default, and renews their TTLs meanwhile."""
    def begin() -> None:
        if not run.first_time.acquire(blocking=False):
            return
        for server in run.target.primaries:
            tool = run.client("backup", server, 1)
            tool.pipeline(("REPLCONF", "capa", "eof"), ("REPLCONF", "rdb-only", 1))
            with tool.waiting("the start of a snapshot"):
                tool.connection.send("SYNC")
                while tool.connection.file.read(1) == b"\n":
                    pass
        archive.pipeline(*(("EXPIRE", key, FILLER_TTL_S) for key in keys))

    archive, keys, value = run.client("archive", database=1), [f"archive:{i}" for i in range(440)], run.value(FILLER_BYTES)
    archive.pipeline(("SET", "archive", value), *(("COPY", "archive", key) for key in keys))
    run.batch_hooks.append(begin)
    work()


def with_crash(run: Run, work: Action, of_all: bool = True) -> None:
    """A save begins at a drawn batch. When it is complete, all processes or one are killed in the midst of the work.
    The work goes on if all its proxies live."""
    is_due, batches_left = threading.Event(), itertools.count(run.rng.randrange(6), -1)
    victims = random.Random(run.rng.random())

    def work_until_crash() -> None:
        try:
            work()
        finally:
            is_due.set()

    def save_and_crash() -> None:
        is_due.wait()
        began = time.monotonic_ns()
        run.target.save()
        victim = None if of_all else run.target.draw_victim(victims)
        if victim and run.target.is_sharded and victim not in run.target.entries:
            run.failed_at, run.may_lose_messages = time.monotonic_ns(), run.target.is_only_copy(victim)
            run.target.kill_one(victim)
            run.target.wait_for_recovery()
            return
        run.has_ended = True
        if victim:
            run.target.kill_one(victim)
        else:
            run.target.kill()
        run.end()
        run.saved_between = began, time.monotonic_ns()

    run.batch_hooks.append(lambda: next(batches_left) or is_due.set())
    together(save_and_crash, work_until_crash)


class Condition(NamedTuple):
    data_bytes: int = SMALL
    deliver: Delivery = promptly
    surround: Callable[[Run, Action], None] = lambda run, work: work()
    evicts: bool = False
    crashes: bool = False
    needs_proxy: bool = False  # one Redis cannot hide this failure, so the control runs without it


CONDITIONS = {
    "evicting": Condition(LARGE, evicts=True),
    "large": Condition(LARGE),
    "slow_reader": Condition(LARGE, read_slowly),
    "pipeline": Condition(SMALL, in_long_pipeline),
    "half_closed": Condition(SMALL, half_closed),
    "timeout": Condition(SMALL, timed_out),
    "sync": Condition(LARGE, surround=during_sync),
    "stall": Condition(SMALL, into_stall),
    "crash": Condition(LARGE // 8, surround=with_crash, crashes=True),
    "crash_of_one": Condition(LARGE // 32, resending, partial(with_crash, of_all=False), crashes=True),  # no reply is too large for a receipt
    "silent": Condition(SMALL, resending, with_silent_primary, needs_proxy=True),
    "returning": Condition(SMALL, resending, partial(with_silent_primary, returns=True), needs_proxy=True),
    "retry": Condition(SMALL, retried_in_outage, needs_proxy=True),
    "down": Condition(SMALL, surround=before_long_outage, needs_proxy=True),
    # Unread replies matter most where memory is short.
    "evicting_slow_reader": Condition(LARGE, read_slowly, evicts=True),
    "evicting_pipeline": Condition(SMALL, in_long_pipeline, evicts=True),
    "evicting_timeout": Condition(LARGE, timed_out, evicts=True),
}
