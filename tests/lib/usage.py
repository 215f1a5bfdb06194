"""Counts the CPU time, the wake-ups and the system calls of running processes, with all their threads and io_uring's workers."""
import contextlib
import ctypes
import functools
import os
import pathlib
import platform
import re
import struct
import subprocess
import time
from collections.abc import Iterable
from typing import NamedTuple

from .wait import TIMEOUT_S

PERF_EVENT_OPEN = {"x86_64": 298, "aarch64": 241}.get(platform.machine(), -1)
TRACEPOINT, INHERIT, CLOSE_ON_EXEC = 2, 2, 8
READ_TRACEPOINT = "mount -t tracefs none /sys/kernel && cat /sys/kernel/events/raw_syscalls/sys_enter/id"
libc = ctypes.CDLL(None, use_errno=True)


class Usage(NamedTuple):
    cpu_ns: float  # with that of the children that have ended
    wakeups: float
    calls: float  # 0 unless system calls are counted


def total_of(usages: Iterable[Usage]) -> Usage:
    return Usage(*map(sum, zip(Usage(0, 0, 0), *usages)))


def threads_of(pid: int) -> list[pathlib.Path]:
    return list(pathlib.Path(f"/proc/{pid}/task").iterdir())


def cpu_ns_of(pid: int) -> float:
    """The kernel gives the children's time only in steps of 10 ms."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text("ascii").rpartition(") ")[2].split()
    process_clock = ~pid << 3 | 2  # as clock_getcpuclockid() returns it
    return time.clock_gettime_ns(process_clock) + (int(fields[13]) + int(fields[14])) * 1e9 / os.sysconf("SC_CLK_TCK")


def wakeups_by_thread(pid: int) -> dict[str, int]:
    counts = {}
    for thread in threads_of(pid):
        with contextlib.suppress(OSError):  # it has ended
            counts[thread.name] = int(re.findall(r"\nvoluntary_ctxt_switches:\s*(\d+)", (thread / "status").read_text("ascii"))[0])
    return counts


@functools.cache
def tracepoint_of_calls() -> int:
    done = subprocess.run(["unshare", "--mount", "sh", "-c", READ_TRACEPOINT], capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    if done.returncode:
        raise OSError(done.stderr.strip())
    return int(done.stdout)


def open_call_counter(thread_id: int) -> int:
    """Returns a file descriptor. It also counts for the threads and processes that this thread starts."""
    attributes = struct.pack("IIQ24xQ16x", TRACEPOINT, 64, tracepoint_of_calls(), INHERIT)
    descriptor: int = libc.syscall(PERF_EVENT_OPEN, attributes, *map(ctypes.c_long, (thread_id, -1, -1, CLOSE_ON_EXEC)))
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), "perf_event_open: " + os.strerror(ctypes.get_errno()))
    return descriptor


@functools.cache
def obstacle_to_counting_calls() -> str | None:
    try:
        os.close(open_call_counter(0))
    except OSError as error:
        return f"system calls can be counted only by root, and with the kernel's tracepoints: {error}"
    return None


class Meter:
    """Counts for one process. Counting system calls makes each of them slower, until close()."""

    def __init__(self, pid: int, counts_calls: bool = False) -> None:
        self.pid, self.counters = pid, []
        for thread in threads_of(pid) if counts_calls else []:
            with contextlib.suppress(ProcessLookupError):  # it has ended
                self.counters.append(open_call_counter(int(thread.name)))
        self.earlier = self.totals()

    def totals(self) -> tuple[float, dict[str, int], int]:
        return cpu_ns_of(self.pid), wakeups_by_thread(self.pid), sum(struct.unpack("Q", os.read(counter, 8))[0] for counter in self.counters)

    def take(self) -> Usage:
        """What the process has used since the last call, or since the meter's creation."""
        old_cpu_ns, old_wakeups, old_calls = self.earlier
        cpu_ns, wakeups, calls = self.earlier = self.totals()
        return Usage(cpu_ns - old_cpu_ns, sum(count - old_wakeups.get(thread, 0) for thread, count in wakeups.items()), calls - old_calls)

    def close(self) -> None:
        while self.counters:
            os.close(self.counters.pop())
