"""The conditions in which shards fail behind living proxies. A failover or restart must be only a pause for the clients.
While a shard stays down, each request for it must fail alone."""
import contextlib
import itertools
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from lib import LEASE_S, TIMEOUT_S, ReplyError
from lib.failures import Shard, down, kill, paused
from lib.resp import ErrorText, encode, replies

from .clients import Action, Client, Ended, Run, together
from .history import Request
from .model import COUNT
from .targets import DOWN_AFTER_MS

SILENCE_MS = 1000  # until the sentinels replace the silent primary
FAILS_AFTER_S = 5
EARLY_S, LATE_S = 1, 4.5  # how far a reply may miss its time. A request that has waited twice is later
SLOT_0_KEY = "06S"  # this slot's shard passes on all messages


# --- a pause ---

def receive_or_resend(client: Client, requests: list[Request]) -> None:
    """After a close, the client sends its unanswered requests again, as ioredis does. An error concerns only its request.
    Both are violations, but the work goes on, and shows what they lead to."""
    errors: dict[bytes, str] = {}
    for index, request in enumerate(requests):
        for is_last_try in False, True:
            with client.waiting(request):
                try:
                    client.read_reply(request)
                    break
                except ReplyError as error:
                    errors.setdefault(request.commands[0][0], f"{request}: {error}")
                    break
                except ConnectionError as error:
                    if is_last_try or client.run.has_ended:
                        raise
                    client.run.violate("error", f"{request}: {error}")
            client.reconnect()
            client.send(requests[index:])
    for evidence in errors.values():
        client.run.violate("error", evidence)


def resending(client: Client, requests: list[Request], meanwhile: Action) -> None:
    client.send(requests)
    meanwhile()
    receive_or_resend(client, requests)


def with_silent_primary(run: Run, work: Action, returns: bool = False) -> None:
    """From a drawn batch on, a primary is silent until the work has ended. One that `returns` goes on as soon as it has been replaced.
    In half of the runs its replicas stop first, so that writes have run and reach the replicas, but are unanswered.
    A primary without replicas is killed, and restarts."""
    shard, stops_replicas = run.rng.choice(run.target.shards()), run.rng.random() < 0.5
    old, (primary, *replicas) = shard.primary(), shard.pids()
    is_due, is_done, first_stop = threading.Event(), threading.Event(), contextlib.ExitStack()

    def begin() -> None:
        if next(run.batches_left) == 0:
            run.failed_at = time.monotonic_ns()
            first_stop.enter_context(paused(replicas if stops_replicas and replicas else [primary]))
            is_due.set()

    def work_to_end() -> None:
        try:
            work()
        finally:
            is_due.set()
            is_done.set()

    def replace_primary() -> None:
        is_due.wait()
        time.sleep(LEASE_S / 2)  # requests pile up
        if not replicas:
            kill([primary])
            return
        with paused([primary]):
            if stops_replicas:
                first_stop.close()
            shard.sentinel.sentinel_set(shard.name, "down-after-milliseconds", SILENCE_MS)
            shard.wait_for_failover(old)
            shard.sentinel.sentinel_set(shard.name, "down-after-milliseconds", DOWN_AFTER_MS)
            if not returns:
                is_done.wait()

    run.batch_hooks.append(begin)
    with first_stop:
        together(replace_primary, work_to_end)
    run.target.wait_for_recovery()


def retried_in_outage(client: Client, requests: list[Request], meanwhile: Action) -> None:
    """All servers are down when a drawn batch is sent. The client times out, closes its connection, and sends the batch on another one.
    Then the servers start again. Redis would have refused the first attempt."""
    run = client.run
    if next(run.batches_left):
        resending(client, requests, meanwhile)
        return
    impatient, run.failed_at = run.client("impatient", client.node), time.monotonic_ns()
    with down(*run.target.shards()):
        run.wait_for_arrival()
        impatient.send([replace(request, began=run.failed_at) for request in requests])
        run.wait_for_arrival()
        impatient.connection.close()
        run.wait_for_arrival()
        client.send(requests)
    meanwhile()
    receive_or_resend(client, requests)
    run.target.wait_for_recovery()


# --- a shard that stays down ---

def keys_on(shard: Shard, is_owned: bool, count: int) -> Iterator[str]:
    keys = (f"outage:{i}" for i in itertools.count())
    return iter(list(itertools.islice((key for key in keys if shard.owns(key) == is_owned), count)))


def expect(client: Client, began_s: float, due_s: float, *steps: tuple[tuple, object]) -> None:
    """Sends the commands as one pipeline, which must end `due_s` after `began_s`. Each comes with its reply, or its error's code."""
    commands = [command for command, _ in steps]
    what = f"{client.name}: {len(steps)} commands from {commands[0]} on"
    if client.run.has_ended:
        raise Ended
    client.connection.socket.settimeout(due_s + LATE_S)
    try:
        seen = replies(client.connection, commands)
    except OSError as error:
        client.run.violate("cost" if isinstance(error, TimeoutError) else "error", f"{what}: {error}")
        client.connection.close()
        return
    client.connection.socket.settimeout(TIMEOUT_S)
    if not due_s - EARLY_S < (waited_s := time.monotonic() - began_s) < due_s + LATE_S:
        client.run.violate("cost", f"{what} took {waited_s:.1f} s instead of {due_s}")
    for (command, wanted), reply in zip(steps, seen):
        if wanted != (reply.split()[0] if isinstance(reply, ErrorText) else reply):
            client.run.violate("error", f"{client.name}: {command} gave {reply!r} instead of {wanted!r}")
            return


def transaction(reply: object, *keys: str) -> list[tuple[tuple, object]]:
    return [(("MULTI",), b"OK"), *((("INCR", key), b"QUEUED") for key in keys), (("EXEC",), reply)]


def before_long_outage(run: Run, work: Action) -> None:
    """After the work, a shard stays down. Each of the work's connections asks for it once, and must fare the same whatever it has sent
    before. New clients send a pipeline for all shards, use only the healthy ones, block, and leave while a script waits for its data."""
    work()
    subscribers = {request.connection for request in run.history if request.commands[0][0].endswith(b"SUBSCRIBE")}
    veterans = [client for client in run.clients if client.database == 0 and client.name not in subscribers]
    roles = "mixer", "neighbour", "leaver", "worker", "worker", "worker", "auditor"
    mixer, neighbour, leaver, hasty, patient, tireless, auditor = (run.client(role, database=1) for role in roles)
    shard = run.rng.choice([shard for shard in run.target.shards() if not shard.owns(SLOT_0_KEY)])
    (lost, abandoned, queue), healthy = keys_on(shard, True, 3), keys_on(shard, False, 14)
    counts, steps = {lost: None, abandoned: None}, []

    def counter(count: bytes | None = b"1") -> str:
        counts[key := next(healthy)] = count
        return key

    for _ in range(3):
        steps += [(("GET", lost), "CLUSTERDOWN"), (("INCR", lost), "CLUSTERDOWN"), (("PUBLISH", "outage", "news"), 0), (("INCR", counter()), 1),
                  (("EVAL", COUNT, 1, lost), "CLUSTERDOWN"), *transaction([1], counter()), *transaction("CLUSTERDOWN", lost),
                  (("EVAL", COUNT, 1, counter()), 1), *transaction("CLUSTERDOWN", counter(None), lost)]
    with down(shard):
        run.wait_for_arrival()
        began_s = time.monotonic()
        tireless.connection.send("BLPOP", queue, 0)
        leaver.connection.socket.sendall(encode(("INCR", abandoned)) + encode(("EVAL", COUNT, 1, counter(None))))
        run.wait_for_arrival()
        leaver.connection.close()
        together(*(partial(expect, client, began_s, FAILS_AFTER_S, (("GET", lost), "CLUSTERDOWN")) for client in veterans),
                 partial(expect, mixer, began_s, FAILS_AFTER_S, *steps),
                 partial(expect, neighbour, began_s, 0, (("INCR", counter()), 1)),
                 *(partial(expect, worker, began_s, timeout_s, (("BLPOP", queue, timeout_s), None))
                   for worker, timeout_s in ((hasty, 1.5), (patient, FAILS_AFTER_S + 1.5))))
    run.target.wait_for_recovery()
    auditor("RPUSH", queue, "job")
    with tireless.waiting(tireless.name + ": the first job after the outage"):
        if (reply := tireless.connection.read()) != [queue.encode(), b"job"]:
            run.violate("error", f"a pop without a timeout gave {reply!r}")
    if wrong := {key: count for key, count in zip(counts, auditor("MGET", *counts)) if count != counts[key]}:
        run.violate("count", f"a failed write took effect, or a successful one did not take effect once: {wrong}")
