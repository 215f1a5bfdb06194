"""Waiting for a state, and the durations that tests share."""
import os
import time

import redis

TIMEOUT_S = 60.0  # only a failing test waits this long, so it is generous enough for a busy machine
LEASE_S = 0.4  # the length of a primary's lease
ROUNDS = int(os.environ.get("TORC_TEST_ROUNDS", "1"))  # long runs multiply the repetitions of a test by this


def wait_until(condition, what, timeout_s=TIMEOUT_S, pause_s=0.005):
    """Polls until condition() returns a true value, and returns that value. `what` completes "waited until ...".
    The pause between two polls starts at pause_s, and grows."""
    __tracebackhide__ = True  # pylint: disable=unused-variable
    deadline_s = time.monotonic() + timeout_s
    while True:
        is_last_try = time.monotonic() > deadline_s
        value = condition()
        if value:
            return value
        if is_last_try:
            raise AssertionError("waited %g s in vain until %s" % (timeout_s, what))
        time.sleep(pause_s)
        pause_s = min(1.2 * pause_s, 0.05)


def succeeds(function, *arguments):
    """Calls redis-py and tells whether that raised no error. Meant for conditions of wait_until."""
    try:
        function(*arguments)
    except redis.RedisError:
        return False
    return True
