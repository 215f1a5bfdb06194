"""Takes the figures of a running system. Where a busy machine changes a figure, the meter gives bounds instead of one value."""
import contextlib
import pathlib
import re
import select
import statistics
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from lib import TIMEOUT_S, Connection, wait_until
from lib.disks import MB
from lib.nodes import Node
from lib.usage import Meter, Usage, obstacle_to_counting_calls, total_of

from .systems import System

BACKGROUND_BYTES_PER_S = 300  # of each primary: pings, marks in the file, and confirmations of receipts
BACKGROUND_DELAY_S = 2  # what belongs to earlier requests may come this late
SAMPLE_S = 0.02
LONE_REQUESTS = 40
IDLE_MAX_S = 3  # a longer wait lasts as long as its trouble, so it says nothing more about the programs


class Cost(NamedTuple):
    least: float
    most: float
    seconds: float = 0  # an operation's share of the time in which its bytes may have accrued, for a ceiling that is a rate


Costs = dict[str, Cost]  # by figure


def exactly(value: float) -> Cost:
    return Cost(value, value)


# --- bytes ---

def has_any(path: pathlib.Path, texts: Sequence[bytes]) -> bool:
    with contextlib.suppress(FileNotFoundError):  # a temporary file
        content = path.read_bytes() if path.is_file() else b""
        return any(text in content for text in texts)
    return False


def machines_with(system: System, markers: Sequence[bytes]) -> Cost:
    return exactly(sum(any(has_any(path, markers) for path in folder.rglob("*")) for folder in system.folders))


def file_bytes(system: System) -> int:
    """Only of the primaries: the number of marks in a replica's file depends on how its stream arrives."""
    return sum(primary.info("persistence").get("aof_current_size", 0) for primary in system.target.primaries)


def stream_bytes(system: System) -> int:
    return system.target.primaries[0].info("replication")["master_repl_offset"] if system.target.replicas else 0


def wait_for_replicas(system: System) -> None:
    offset = stream_bytes(system)
    wait_until(lambda: all(replica.info("replication")["master_repl_offset"] >= offset for replica in system.awake_replicas),
               "the replicas have all writes")


def wait_for_files(system: System) -> None:
    wait_for_replicas(system)
    servers = *system.target.primaries, *system.awake_replicas
    wait_until(lambda: not any(server.info("persistence").get("aof_buffer_length") for server in servers), "the files have all writes")


class ByteMeter:
    """Counts from its creation on."""

    def __init__(self, system: System) -> None:
        wait_for_files(system)
        self.system, self.began_s = system, time.monotonic()
        self.stored, self.streamed = file_bytes(system), stream_bytes(system)

    def read(self, operations: int) -> Costs:
        wait_for_files(self.system)
        counts = {"file": file_bytes(self.system) - self.stored}
        if self.system.target.replicas:
            counts["stream"] = stream_bytes(self.system) - self.streamed
        seconds = time.monotonic() - self.began_s + BACKGROUND_DELAY_S
        background = BACKGROUND_BYTES_PER_S * seconds * len(self.system.target.primaries)
        return {figure: Cost(max(count - background, 0) / operations, count / operations, seconds / operations)
                for figure, count in counts.items()}


# --- memory ---

def peak_mb(process: Node) -> float:
    """Without the pages of the program's own code, whose size depends on the build."""
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text(encoding="ascii")
    kilobytes = dict(re.findall(r"(\w+):\s*(\d+) kB", status))
    return (int(kilobytes["VmHWM"]) - int(kilobytes["RssFile"])) * 1024 / MB


def memory(system: System) -> Costs:
    return {"memory of " + role: exactly(max(map(peak_mb, processes))) for role, processes in system.processes.items() if processes}


# --- waits ---

def is_idle(system: System) -> bool:
    """Whether no thread computes or waits for a core. Nor may one wait for the machine's own disk, which other programs keep busy."""
    busy_states = "R" if system.disks else "RD"
    try:
        return not any(path.read_text().rpartition(") ")[2][0] in busy_states for processes in system.processes.values()
                       for process in processes for path in pathlib.Path(f"/proc/{process.pid}/task").glob("*/stat"))
    except OSError:  # a thread has ended
        return False


class Wait(NamedTuple):
    idle_s: float
    cpu_s: float
    clock_s: float


def time_request(system: System, connection: Connection, command: tuple) -> Wait:
    """A sample counts only if the reply is still missing after it, so a delay of the test itself adds only to the clock."""
    def has_reply(timeout_s: float) -> bool:
        return bool(select.select([connection.socket], [], [], timeout_s)[0])

    began_s, idle_s, cpu_times = time.monotonic(), 0.0, []
    connection.send(*command)
    while not has_reply(SAMPLE_S):
        assert time.monotonic() < began_s + TIMEOUT_S, f"{command} got no reply"
        was_idle, (cpu_s, _) = is_idle(system), system.target.activity()
        if not has_reply(0):
            idle_s += SAMPLE_S * was_idle
            cpu_times.append(cpu_s)
    connection.read()
    return Wait(idle_s, cpu_times[-1] - cpu_times[0] if cpu_times else 0, time.monotonic() - began_s)


@contextlib.contextmanager
def bystanders(system: System, commands: dict[str, tuple], costs: Costs) -> Iterator[None]:
    """Each repeats its command during the block. Their waits are added to `costs`."""
    def longest_wait(connection: Connection, command: tuple) -> Wait:
        longest = time_request(system, connection, command)
        while not is_over.wait(SAMPLE_S):
            longest = Wait(*map(max, longest, time_request(system, connection, command)))
        return longest

    is_over = threading.Event()
    with ThreadPoolExecutor(len(commands)) as pool:
        futures = {name: pool.submit(longest_wait, system.connect(), command) for name, command in commands.items()}
        try:
            yield
        finally:
            is_over.set()
    for name, future in futures.items():
        wait = future.result()
        costs["wait of " + name] = Cost(min(wait.idle_s, IDLE_MAX_S), wait.clock_s)
        if system.replies_cpu_s:
            costs["work before " + name] = exactly(wait.cpu_s / system.replies_cpu_s)


# --- wake-ups and system calls ---

def lone_request(system: System, command: tuple) -> Costs:
    """Of a request that finds all threads asleep, so that it shares no wake-up with another, however busy the machine is.
    Periods without a request show what the processes do as time passes."""
    def take() -> dict[str, Usage]:
        wait_until(lambda: is_idle(system) and is_idle(system), "all threads sleep", pause_s=0.001)  # one look can miss a hand-over
        return {role: total_of(meter.take() for meter in group) for role, group in meters.items()}

    def cost_of(role: str, field: str) -> Cost:
        deciles = statistics.quantiles((getattr(usage[role], field) for usage in with_request), n=10)
        return Cost(max(deciles[1] - statistics.median(getattr(usage[role], field) for usage in without), 0), deciles[-2])

    connection, with_request, without = system.connect(), [], []
    counts_calls = not obstacle_to_counting_calls()
    connection.run(*command)
    with contextlib.ExitStack() as stack:
        meters = {role: [stack.enter_context(contextlib.closing(Meter(process.pid, counts_calls))) for process in processes]
                  for role, processes in system.processes.items() if processes and role != "sentinel"}
        for _ in range(LONE_REQUESTS):
            without.append(take())
            connection.run(*command)
            with_request.append(take())
    fields = {"wake-ups": "wakeups", **({"calls": "calls"} if counts_calls else {})}
    return {f"{figure} of {role}": cost_of(role, field) for role in meters for figure, field in fields.items()}
