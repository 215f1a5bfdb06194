"""Ports that stay reserved for a test, even while its server is down.

The range lies below the kernel's ephemeral ports, so no outgoing connection takes a port during a restart, and below the ports
of the Tcl suites. Test processes exclude each other by binding an abstract Unix socket named after the port. The kernel frees
that name when the process ends, however it ends."""
import random
import socket

PORTS = range(10000, 21000)
locks = {}  # port -> the socket that reserves it


def claim(count=1):
    """Returns a list of consecutive ports. They are reserved until release(), or until this process ends."""
    for first in random.SystemRandom().sample(PORTS[:len(PORTS) - count + 1], 1000):
        claimed = []
        for port in range(first, first + count):
            if not try_claim(port):
                break
            claimed.append(port)
        if len(claimed) == count:
            return claimed
        release(*claimed)
    raise OSError("no free ports between %d and %d" % (PORTS[0], PORTS[-1]))


def try_claim(port):
    lock = socket.socket(socket.AF_UNIX)
    try:
        lock.bind("\0torc-test-port-%d" % port)
        with socket.socket() as probe:
            probe.bind(("", port))
    except OSError:
        lock.close()
        return False
    locks[port] = lock
    return True


def release(*ports):
    for port in ports:
        locks.pop(port).close()
