"""What the tests and the benchmark of verification and catch-up share."""
import contextlib
import json
import random
import threading
from collections.abc import Callable, Iterator

from .datasets import run_all, run_tool
from .nodes import Server
from .sandbox import Sandbox
from .wait import wait_until


def verify(sandbox: Sandbox, primary: Server, *options: object) -> tuple[int, list[dict]]:
    """Runs `torc-ctl verify` for a server without sentinels. Returns its exit code and its events."""
    status, output = run_tool(sandbox, "torc-ctl", "--json", "--server", primary.address, "verify", *options)
    return status, [json.loads(line) for line in output.splitlines() if line.startswith("{")]


def named_keys(events: list[dict]) -> set[tuple[str, int, str]]:
    """The kind, database and name of each key that differs."""
    return {(event["kind"], event["db"], event["key"]) for event in events if event["event"] == "key"}


def wait_until_caught_up(primary: Server, replica: Server, timeout_s: float = 30) -> None:
    """Waits until the replica has all that the primary has now."""
    offset = primary.info("replication")["master_repl_offset"]

    def has_all() -> bool:
        state = replica.info("replication")
        return state["master_link_status"] == "up" and state["slave_repl_offset"] >= offset

    wait_until(has_all, "the replica has caught up", timeout_s, pause_s=0.02)


def wait_until_stored(server: Server) -> None:
    """Waits until a kill would lose nothing. A replica writes its append-only file a little after it has applied a write."""
    def is_stored() -> bool:
        state = server.info("persistence")
        return not any(state[name] for name in ("aof_rewrite_in_progress", "aof_rewrite_scheduled", "aof_buffer_length"))

    wait_until(is_stored, "the file is complete")


def alter(replica: Server, *commands: tuple, db: int = 0) -> None:
    """Writes to a replica behind its primary's back."""
    client = replica.client(db=db)
    client.config_set("replica-read-only", "no")
    for command in commands:
        client.execute_command(*command)
    client.config_set("replica-read-only", "yes")


@contextlib.contextmanager
def cut_off(primary: Server, replica: Server, middle: Server | None = None) -> Iterator[None]:
    """The replica cannot log in during the block, and the backlog is lost. The primary has no password,
    and in cluster mode it owns the slot of "c". In a chain, the replica follows `middle`."""
    client, upstream = primary.client(), (middle or primary).client()
    replica.client().config_set("masterauth", "wrong")
    upstream.client_kill_filter(_type="slave")
    wait_until(lambda: replica.info("replication")["master_link_status"] == "down", "the link is down")
    upstream.config_set("repl-backlog-size", 16384)
    yield
    for _ in range(8):
        client.eval("redis.call('SET', KEYS[1], string.rep('x', 65536)) redis.call('DEL', KEYS[1])", 1, "{c}filler")
    if middle:
        wait_until_caught_up(primary, middle)
    replica.client().config_set("masterauth", "")


def fill(server: Server, keys: int, value_bytes: int, step: int = 1, salt: str = "") -> None:
    """Sets every `step`-th of so many keys to random hexadecimal digits."""
    script = """for i = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]) do
                    local value = ''
                    while #value < tonumber(ARGV[4]) do value = value .. redis.sha1hex(ARGV[5] .. #value .. ':' .. i) end
                    redis.call('SET', 'key:' .. i, value:sub(1, tonumber(ARGV[4])))
                end"""
    client, batch = server.client(), 10000 * step
    for first in range(0, keys, batch):
        client.eval(script, 0, first, min(first + batch, keys) - 1, step, value_bytes, salt)


def link_bytes(primary: Server, replica: Server) -> int:
    """The bytes of replication in both directions so far, and of any requests to the primary."""
    return replica.info("stats")["total_net_repl_input_bytes"] + primary.info("stats")["total_net_input_bytes"]


def random_write(rng: random.Random) -> tuple:
    """A write to the keys of small_commands and large_commands."""
    n, word = rng.randrange(20), "w%d" % rng.randrange(300)
    return rng.choice([
        ("INCR", "count:%d" % n), ("SET", "brief:%d" % n, word, "PX", 1 + n), ("APPEND", "text:%d" % n, word),
        ("RPUSH", "large:list", word), ("LPOP", "large:list"), ("SADD", "large:set", word), ("SPOP", "large:set"),
        ("HSET", "large:hash", word, n), ("HPEXPIRE", "large:hash", 5 + n, "FIELDS", 1, word), ("ZINCRBY", "large:zset", 0.1, word),
        ("SETRANGE", "large:string", rng.randrange(600000), word), ("PFADD", "hll", word), ("PFCOUNT", "hll"),
        ("XADD", "large:stream", "MAXLEN", "~", 400, "*", "f", word), ("XDEL", "large:stream", "%d-1" % rng.randrange(300)),
        ("XREADGROUP", "GROUP", "workers", "c%d" % n, "COUNT", 2, "STREAMS", "large:stream", rng.choice([">", "0"])),
        ("XREADGROUP", "GROUP", "workers", "n%d" % n, "COUNT", 1, "NOACK", "STREAMS", "large:stream", ">"),
        ("XAUTOCLAIM", "large:stream", "workers", "a%d" % n, 0, "0", "COUNT", 2),
        ("XCLAIM", "large:stream", "workers", "x%d" % n, 0, "%d-1" % n), ("XACK", "large:stream", "workers", "%d-1" % rng.randrange(300)),
        ("DEL", "string:%d" % n), ("COPY", "hash:%d" % n, "copy", "DB", 3, "REPLACE")])


@contextlib.contextmanager
def writing(server: Server, make_command: Callable[[random.Random], tuple] = random_write) -> Iterator[None]:
    """A thread writes to the server during the block."""
    stop, errors, rng = threading.Event(), [], random.Random(random.random())

    def write() -> None:
        client = server.client()
        try:
            while not stop.wait(0.002):
                run_all(client, [make_command(rng) for _ in range(20)])
        except Exception as error:
            errors.append(error)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert not errors
