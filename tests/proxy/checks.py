"""What the tests of cases/ and test_pools.py have in common."""

import os
import shutil
import tempfile

import redis

from proxy.world import wait_until


def equal(seen, wanted):
    if seen != wanted:
        raise AssertionError("%.200r instead of %.200r" % (seen, wanted))


def refused(word, function, *args, **more):
    try:
        seen = function(*args, **more)
    except redis.ResponseError as e:
        if word in str(e):
            return
        raise AssertionError("refused as %r, not with %r" % (str(e), word))
    raise AssertionError("%r instead of an error with %r" % (seen, word))


def read_exactly(s, count):
    parts = []
    while count:
        part = s.recv(min(count, 1 << 20))
        if not part:
            raise AssertionError("closed, %d bytes missing" % count)
        parts.append(part)
        count -= len(part)
    return b"".join(parts)


def on_both_threads(world):
    """Eight clients, some of each of the proxy's threads."""
    clients = []
    wait_until(lambda: clients.append(world.client(single_connection_client=True)) or len(clients) >= 8 and
               len({c.client_id() % 2 for c in clients[-8:]}) == 2, "both threads accept clients")
    return clients[-8:]


def shared_world(request, begin):
    """The body of a fixture whose processes `begin(build, engine, folder)` starts. The folder stays if a test fails."""
    folder, failures = tempfile.mkdtemp(prefix="torc-proxy."), request.session.testsfailed
    print("the data and logs are in", folder)
    world = begin(os.path.abspath(request.config.option.build), request.config.option.engine, folder)
    yield world
    world.end()
    if request.session.testsfailed == failures:
        shutil.rmtree(folder)
