"""What the tests of this folder have in common: how they are listed, judged and run."""

import argparse
import contextlib
import os
import shlex
import sys
import tempfile
import traceback

import redis

from world import ROOT, wait_until

TESTS = []
TIMED = set()


def test(function):
    """Lists a test. Its name is what it says, with underscores."""
    TESTS.append(function)
    return function


def timed_test(function):
    """Lists a test that a stall of the machine can fail."""
    TIMED.add(function)
    return test(function)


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


def run(world, only, untimed):
    """(passed, failed)"""
    passed, failed = 0, 0
    for function in TESTS:
        name = function.__name__.replace("_", " ")
        if (only and only not in name) or (untimed and function in TIMED):
            continue
        try:
            function(world)
            passed += 1
            print("ok      %s" % name, flush=True)
        except Exception as e:
            failed += 1
            print("FAILED  %s: %s: %s" % (name, type(e).__name__, e), flush=True)
            traceback.print_tb(e.__traceback__.tb_next, limit=3, file=sys.stdout)
            print("        repeat with: %s" % shlex.join(sys.argv + ["--only", name]))
    return passed, failed


def main(description, begin):
    """Runs all tests that were listed in one world, which `begin(build, engine, folder)` makes, and exits."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default=os.path.join(ROOT, "build", "release"), help="folder of the programs")
    parser.add_argument("--engine", default="auto", choices=["auto", "io_uring", "epoll"], help="the proxy's")
    parser.add_argument("--only", help="tests whose name contains this")
    parser.add_argument("--untimed", action="store_true", help="leaves out the tests that depend on timing")
    parser.add_argument("--folder", help="where data and logs stay, to look at them")
    arguments = parser.parse_args()
    passed, failed = 0, 0
    keeps = contextlib.nullcontext(arguments.folder)
    with keeps if arguments.folder else tempfile.TemporaryDirectory(prefix="torc-proxy.") as folder:
        world = begin(os.path.abspath(arguments.build), arguments.engine, folder)
        try:
            passed, failed = run(world, arguments.only, arguments.untimed)
        finally:
            try:
                world.end()
            except AssertionError as e:
                failed += 1
                print("FAILED  at the end: %s" % e)
        if failed:
            with open(os.path.join(folder, "proxy.log")) as log:
                print(log.read()[-4000:])
    print("%d passed, %d failed" % (passed, failed))
    sys.exit(1 if failed else 0)
