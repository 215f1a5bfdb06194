"""No build costs a quarter more than Redis and an earlier release. See bill/README.md."""
import contextlib
import os
import pathlib
import subprocess

import pytest

from beside.bill import recorded
from beside.bill.cases import CASES, HEALTHY, Case, measure
from beside.bill.meters import Cost, exactly
from beside.bill.rule import ACCEPTED, Line, is_regression, lines_of
from beside.bill.systems import Programs
from lib import Disks, wait_until
from lib.usage import Meter, obstacle_to_counting_calls

BILLS = {}  # each is measured once for all tests


def bill_of(sandbox, programs, case):
    if case.trouble == "stalled_disk" and (obstacle := Disks.obstacle()):
        pytest.skip("disks cannot be made here: " + obstacle)
    if (programs, case) not in BILLS:
        BILLS[programs, case] = measure(sandbox, programs, case)
    return BILLS[programs, case]


@pytest.fixture
def of_build(sandbox):
    return lambda case: bill_of(sandbox, Programs("build", sandbox.build / "torc-server"), case)


@pytest.fixture
def of_references(sandbox, redis8, latest_release, sixth_release):
    references = [Programs("redis", pathlib.Path(redis8.server)), Programs("0.5.0", latest_release / "torc-server", has_history=False),
                  Programs("0.6.0", sixth_release / "torc-server")]
    return lambda case: [bill_of(sandbox, programs, case) for programs in references]


def check(lines):
    print(*lines, sep="\n")
    if regressions := list(filter(is_regression, lines)):
        pytest.fail("\n".join([f"These cost too much beside {', '.join(recorded.REFERENCES)}:", *map(str, regressions)]), pytrace=False)


# --- the short part ---

@pytest.mark.parametrize("case", HEALTHY, ids=str)
def test_short_counts(of_build, case):
    check(lines_of(case, recorded.counts_of(of_build(case)), recorded.read()[case]))


@pytest.mark.parametrize("least, redis, releases, fails", [
    (1250, 1000, [1000, 1000], False), (1251, 1000, [1000, 2000], True), (1251, 2000, [1000, 1000], False), (1251, 0, [2000, 2000], False),
    (1, 0, [0, 2000], True)])
def test_short_rule(least, redis, releases, fails):
    assert is_regression(Line(Case("server"), "sidekiq", "file", Cost(least, 9999), list(map(exactly, [redis, *releases])))) == fails


def test_short_table_hides_no_regression_of_the_sixth_release():
    case = Case("machines")
    references = recorded.read()[case]
    found = {f"{line.workload} {line.figure}" for line in lines_of(case, references[-1], references) if is_regression(line)}
    assert found >= {"socket_io payload", "socket_io file", "rolling_rate_limiter file", "sidekiq file", "one_time_token file",
                     "consumer_group file", "celery_idle file"}
    assert len(ACCEPTED) < 10


# --- the rest ---

@pytest.mark.parametrize("case", CASES, ids=str)
def test_case(of_build, of_references, case):
    check(lines_of(case, of_build(case), of_references(case)))


def test_wakeups_and_system_calls_are_counted(sandbox):
    """For each byte, cat wakes once, writes and reads."""
    def wait_for_sleep():
        wait_until(lambda: ") S " in pathlib.Path(f"/proc/{cat.pid}/stat").read_text(encoding="ascii"), "cat waits for a byte")

    def echo():
        cat.stdin.write(b"x")
        assert cat.stdout.read(1) == b"x"
        wait_for_sleep()

    if obstacle := obstacle_to_counting_calls():
        pytest.skip("the bill has no system calls here: " + obstacle)
    cat = sandbox.spawn("cat", "cat", stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0).popen
    echo()
    with contextlib.closing(Meter(cat.pid, counts_calls=True)) as meter:
        for _ in range(20):
            echo()
        usage = meter.take()
    assert 19 <= usage.wakeups <= 21 and 39 <= usage.calls <= 41, usage  # the state shows a sleep just before it is counted


def test_the_recorded_counts_are_those_of_the_references(of_references):
    measured = {case: of_references(case) for case in HEALTHY}
    if os.environ.get("TORC_TEST_RECORD"):
        recorded.write(measured)
    assert not recorded.differences(measured), "after a change of the workloads, run this test with TORC_TEST_RECORD=1"


@pytest.mark.parametrize("row", ACCEPTED, ids=range(len(ACCEPTED)))
def test_an_accepted_cost_still_occurs(of_build, of_references, row):
    lines = (line for case in filter(row.has_case, CASES) for line in lines_of(case, of_build(case), of_references(case)))
    assert any(map(row.occurs_in, lines)), "no cost needs this row of ACCEPTED, so remove it: " + row.reason
