"""Whether the machine runs at its own pace now.

A virtual machine shares its cores with neighbours. For parts of a second, or for minutes, the same work then takes
up to twice the CPU time, and a median over such times says more about them than about a server. So a core's pace is
taken by a little fixed work before and after a run, and a run that was disturbed is repeated: while there is patience.
"""

import os
import time

WORK = 60000  # additions: a millisecond
TOLERANCE = 1.25  # of the best pace seen; a busy neighbour on the same core costs 1.6 and more
FIRST_LOOK_S = 3.0
LOST_S_MAX = 180  # in waits and repetitions, for each second of patience; a busy day would otherwise take hours


class Pace:
    """The pace of one core. `patience_s`: how long a run may be waited for and repeated; 0: it is taken as it comes."""

    def __init__(self, core, patience_s):
        self.core, self.patience_s = core, patience_s
        self.best = float("inf")
        self.disturbed = self.repeated = self.runs = 0
        self.lost_s = 0.0
        until = time.monotonic() + (FIRST_LOOK_S if patience_s else 0)
        while time.monotonic() < until:
            self.slowness()

    def slowness(self):
        """The CPU time that the work takes now, in times of the least that it ever took."""
        before = os.sched_getaffinity(0)
        if self.core is not None:
            os.sched_setaffinity(0, {self.core})
        took = []
        for _ in range(3):
            start = time.thread_time_ns()
            sum(range(WORK))
            took.append(time.thread_time_ns() - start)
        os.sched_setaffinity(0, before)
        middle = sorted(took)[1]
        self.best = min(self.best, middle)
        return middle / self.best

    def gave_up(self) -> bool:
        """Whether the machine was disturbed for so long that runs are now taken as they come."""
        return self.lost_s > LOST_S_MAX * self.patience_s

    def run(self, measure):
        """What `measure` returns for a run that was not disturbed, or for the last one when patience is over."""
        self.runs += 1
        began = time.monotonic()
        give_up = began + (0 if self.gave_up() else self.patience_s)
        while self.patience_s:
            while self.slowness() > TOLERANCE and time.monotonic() < give_up:
                time.sleep(0.01)
            waited_s = time.monotonic() - began
            report = measure()
            steady = self.slowness() <= TOLERANCE
            if steady or time.monotonic() >= give_up:
                self.disturbed += not steady
                self.lost_s += waited_s
                return report
            self.repeated += 1
        return measure()

    def told(self):
        """For the report."""
        if not self.patience_s:
            return ""
        return (" Runs while neighbours slowed the server's core down by more than %.0f %% were repeated (%d); %d of %d "
                "could not be had otherwise." % ((TOLERANCE - 1) * 100, self.repeated, self.disturbed, self.runs))
