"""What top, vmstat and node_exporter show of a machine whose Torc processes are idle."""
import os
import pathlib
import re
import signal
import statistics

import pytest

from lib import wait_until

KERNEL = tuple(int(number) for number in re.findall(r"\d+", os.uname().release)[:2])
PROCESSES = 12


def tasks_in_iowait(nodes, signal_number, state):
    """The kernel's count for the whole machine, once the signal has put each node into that state."""
    for node in nodes:
        node.popen.send_signal(signal_number)
    files = [pathlib.Path("/proc/%d/stat" % node.popen.pid) for node in nodes]
    wait_until(lambda: all(file.read_text().rpartition(")")[2].split()[0] == state for file in files), "each node has state " + state)
    return int(re.search(r"procs_blocked (\d+)", pathlib.Path("/proc/stat").read_text())[1])


@pytest.mark.skipif(KERNEL < (6, 15), reason="this kernel counts every wait in io_uring as iowait")
def test_an_idle_server_does_not_wait_for_a_disk(sandbox):
    """Other tests share the count, so running servers are compared with suspended ones. All programs have the same engine."""
    servers = [sandbox.server() for _ in range(PROCESSES)]
    added = [-tasks_in_iowait(servers, signal.SIGSTOP, "T") + tasks_in_iowait(servers, signal.SIGCONT, "S") for _ in range(9)]
    assert statistics.median(added) < PROCESSES / 2, added
