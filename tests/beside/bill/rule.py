"""The rule of the bill, and the table of the costs that it accepts."""
import re
from collections.abc import Callable, Sequence
from typing import NamedTuple

from .cases import Bill, Case
from .meters import Cost, exactly
from .workloads import WORKLOADS

FACTOR = 1.25
# By the first word of a figure, in its unit: differences that chance or another build can cause.
SLACK = {"file": 0, "stream": 0, "payload": 0, "memory": 8, "wait": 1, "work": 3, "wake-ups": 0.5, "calls": 1}


class Line(NamedTuple):
    """One figure of the build, beside the same figure of the references."""
    case: Case
    workload: str
    figure: str
    cost: Cost
    references: Sequence[Cost]  # Redis, and then the releases

    @property
    def usual(self) -> float:
        """A cost above this is above that of Redis and that of a release."""
        redis, *releases = (cost.most for cost in self.references)
        return max(redis, min(releases))

    @property
    def writes(self) -> int:
        return WORKLOADS[self.workload].writes

    def __str__(self) -> str:
        references = ", ".join(f"{round(cost.most, 1):g}" for cost in self.references)
        return f"{self.case} {self.workload} {self.figure}: {round(self.cost.least, 1):g} beside {references}"


class Accepted(NamedTuple):
    cases: str  # a regular expression
    figures: str  # one for "WORKLOAD FIGURE"
    ceiling: Callable[[Line], float]
    reason: str

    def has_case(self, case: Case) -> bool:
        return bool(re.fullmatch(self.cases, str(case)))

    def matches(self, line: Line) -> bool:
        return self.has_case(line.case) and bool(re.fullmatch(self.figures, f"{line.workload} {line.figure}"))

    def occurs_in(self, line: Line) -> bool:
        """Without slack, so that a cost near the limit neither fails its case nor makes its row look needless."""
        return self.matches(line) and FACTOR * line.usual < line.cost.most and line.cost.least <= self.ceiling(line)


ACCEPTED = [
    Accepted("machines-healthy", r"\w+ (file|stream)", lambda line: line.usual + 120 * line.writes,
             "A write through the proxy has a receipt, so that it runs once."),
    Accepted("shards-healthy", r"\w+ file", lambda line: line.usual + 240 * line.writes,
             "The same on several shards, where the receipt of a transaction across shards is longer."),
    Accepted("machines-healthy", "socket_io stream", lambda line: line.usual + 200,
             "A message goes to the replicas as in Redis, with a number and an id, so that a failover neither loses nor doubles it."),
    Accepted("machines-.*-messages", "messages memory of (primary|replica)", lambda line: sum(cost.most for cost in line.references[:2]) + 24,
             "Beyond what 0.5.0 needs, a server has Redis's stream of messages, and keeps the latest 8 MB for the subscribers in a failover."),
    Accepted("machines-healthy", "celery_idle stream", lambda line: line.usual + 50 * 50,
             "The replicas learn once of each connection that blocks, so that its pop continues after a failover."),
    Accepted("machines-.*|shards-healthy", "(capped_feed|rolling_rate_limiter|all) (file|stream)",
             lambda line: line.usual + 200 + 2**20 * line.cost.seconds * (line.figure == "stream" or line.case.system == "shards"),
             "A server keeps 1 MB a second of the long reads in writes, so that a crash causes no error. With replicas, no file gets them."),
    Accepted("(machines|shards)-healthy", "bullmq (file|stream)", lambda line: 1.6 * line.usual,
             "The reply of a script that pops a job may be that job's only copy, and no replay can rebuild it."),
    Accepted("shards-healthy", "celery file", lambda line: 1.45 * line.usual,
             "For a pop across shards, both the job's shard and the coordinator keep the reply."),
]


def lines_of(case: Case, bill: Bill, references: Sequence[Bill]) -> list[Line]:
    """Redis has no proxy or sentinel, so those cost it nothing."""
    redis, *releases = references
    return [Line(case, workload, figure, cost, [redis[workload].get(figure, exactly(0)), *(one[workload][figure] for one in releases)])
            for workload, costs in bill.items() for figure, cost in costs.items()]


def is_regression(line: Line) -> bool:
    return (line.cost.least > FACTOR * line.usual + SLACK[line.figure.split()[0]]
            and not any(row.matches(line) and line.cost.least <= row.ceiling(line) for row in ACCEPTED))
