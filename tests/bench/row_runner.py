"""Measures the rows of rowlib.py on servers that stay up.

A round gives each server the same requests, so all hold the same data and their replies can be compared. The number of
requests follows from a trial on one peer. Only the row's own commands are measured, not its `before` and `after`.
"""

import contextlib
import dataclasses
import math
import os
import shlex
from typing import Any, NamedTuple

import benchlib as b
import rowlib
from rowlib import Data, Row

PIPELINE = 16
CONNECTIONS = 20
CYCLES_MAX = 16000  # with its primer, a window adds at most 20,000 elements: no data changes its encoding by that
BATCHES_MIN = 4  # that each connection sends in a window
SLOW_NS = 20_000_000  # a request this slow is a long window by itself, and is repeated less
SIZES_TOLERANCE = 1.2
LONG_TURN_US = 5000
FIRST_KEY = "key:000000"

Report = dict[str, Any]  # of the load generator
Round = dict[str, float]  # ns of CPU for one cycle of the row's commands, by kind of server


class Shape(NamedTuple):
    """The load of a window. It counts cycles: a cycle is each of the row's commands once."""
    cycles: int = 1
    connections: int = 1
    pipeline: int = 1
    reply_bytes: int = 64

    @property
    def primer(self) -> int:
        return self.cycles // 4


@dataclasses.dataclass
class Measurement:
    """All that is known about one row."""
    row: Row
    kinds: list[str]  # the servers that run it, without the floor
    shape: Shape = Shape()
    rounds: list[Round] = dataclasses.field(default_factory=list)
    turn_us: int = 0  # Torc's longest


def shape_for(cost_ns: float, reply_bytes: int, window_ns: float) -> Shape:
    cycles = max(1, min(CYCLES_MAX, int(window_ns / cost_ns)))
    pipeline = PIPELINE if cycles >= BATCHES_MIN * PIPELINE else 1
    connections = max(1, min(CONNECTIONS, cycles // (BATCHES_MIN * pipeline)))
    return Shape(cycles - cycles % pipeline, connections, pipeline, reply_bytes)


def check_replies(row: Row, title: str, report: Report) -> None:
    for word in ("zero", "null"):
        if report[word + "s"] and not row.has("allow", word):
            raise b.BenchError(f"{title} gave {report[word + 's']} {word} replies; if that is the command's work, add 'allow {word}'")


class Runner:
    """Torc, the peers and the floor, with or without hash slots. `baseline` is a second Torc."""
    times_turns = True

    def __init__(self, kinds: list[str], cluster: bool, window_ms: float, stack: contextlib.ExitStack) -> None:
        self.window_ns = window_ms * 1e6
        self.sequence = 0
        self.commands = rowlib.built_commands()
        self.cores = sorted(os.sched_getaffinity(0))
        self.servers = {kind: self.start(kind, cluster, stack) for kind in kinds}
        self.clients = {kind: stack.enter_context(contextlib.closing(b.Client(self.servers[kind].port))) for kind in kinds if kind != "ok"}
        os.sched_setaffinity(0, {self.cores[-1]})  # the generator inherits it
        stack.callback(os.sched_setaffinity, 0, self.cores)
        if cluster:
            for client in self.clients.values():
                client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            b.wait_until(lambda: all(b"cluster_state:ok" in client.call("CLUSTER", "INFO") for client in self.clients.values()),
                         "the servers serve their slots")

    def start(self, kind: str, cluster: bool, stack: contextlib.ExitStack) -> Any:
        server = stack.enter_context(b.Server(kind, options=self.options(kind, cluster)))
        server.pin_main_thread(self.cores[0])
        return server

    @staticmethod
    def options(kind: str, cluster: bool) -> list[str]:
        options = ["--bind", "127.0.0.1"]
        if kind != "ok":
            options += ["--enable-debug-command", "local"]
        if kind != "ok" and cluster:
            options += ["--cluster-enabled", "yes", *(["--cluster-port", str(b.free_port())] if kind in b.OTHERS else [])]
        return options

    def send(self, kind: str, lines: list[str], cycles: int, sequence: int) -> int:
        """Sends what is not measured, in order. Returns the server's CPU time in ns."""
        if not lines:
            return 0
        return int(b.load(self.servers[kind], lines, connections=1, pipeline=min(cycles, 1024) * len(lines), at_rest=1,
                          engine="epoll", requests=cycles * len(lines), sequence=sequence, keyspace=10**12)["server_cpu_ns"])

    def knows(self, kind: str, lines: list[str]) -> bool:
        names = [rowlib.command_of(line, self.commands).replace(" ", "|") for line in lines]
        return kind not in b.OTHERS or not names or all(self.clients[kind].call("COMMAND", "INFO", *names))

    def can_hold(self, kind: str, data: Data) -> bool:
        return all(self.knows(kind, data.expand(data.variables.get(step, ""))) for step in ("once", "first", "fill", "then"))

    def fill(self, kind: str, data: Data) -> None:
        self.clients[kind].call("FLUSHALL", "SYNC")
        if not self.can_hold(kind, data):
            return
        for step, cycles in (("once", 1), ("first", data.keys), ("fill", data.keys * data.elements), ("then", data.keys)):
            self.send(kind, data.expand(data.variables.get(step, "")), cycles, 0)
        self.check_data(kind, data)

    def weigh(self, data: Data) -> dict[str, int]:
        """The used_memory that FLUSHALL gives back, in each server that can hold the data."""
        freed = {}
        for kind, client in self.clients.items():
            if self.can_hold(kind, data):
                self.fill(kind, data)
                self.send(kind, data.expand(data.variables["weigh"]), 1, 0)
                full = b.settled(self.servers[kind].used_memory)
                client.call("FLUSHALL", "SYNC")
                freed[kind] = full - b.settled(self.servers[kind].used_memory)
        return freed

    def check_data(self, kind: str, data: Data) -> None:
        """The first key must have the encoding and the size that the data declares."""
        client, title = self.clients[kind], self.servers[kind].title
        if encodings := data.variables.get("encoding", "").split():
            found = (client.call("OBJECT", "ENCODING", FIRST_KEY) or b"nothing").decode()
            if found not in (encodings if kind in b.OTHERS else encodings[:1]):
                raise b.BenchError(f"{title} holds {data.name} as {found}, not as {encodings[0]}")
        for line in data.expand(data.variables.get("check", ""), key=FIRST_KEY):
            command, _, wanted = line.partition(" = ")
            if str(found := client.call(*shlex.split(command))) != wanted:
                raise b.BenchError(f"{title} answers {command} on {data.name} with {found}, not with {wanted}")

    def lines_for(self, kind: str, row: Row) -> list[str]:
        text = row.attributes.get("peers", row.text) if kind in b.OTHERS else row.text
        dump = self.clients.get(kind, self.clients["torc"]).call("DUMP", FIRST_KEY) if "$dump" in text else b""
        return row.data.expand(text, dump="".join(f"\\x{byte:02x}" for byte in dump))

    def kinds_for(self, row: Row) -> list[str]:
        """The servers that have the row's commands."""
        def serves(kind: str) -> bool:
            return not row.has("without", kind) and self.can_hold(kind, row.data) and self.knows(kind, self.lines_for(kind, row))
        return [kind for kind in self.clients if kind not in b.OTHERS or serves(kind)]

    def advance(self, row: Row, shape: Shape) -> int:
        """The number of the next window's first cycle. It grows, and always begins with the key that check_data looks at."""
        first = math.ceil(self.sequence / row.data.keys) * row.data.keys
        self.sequence = first + shape.cycles + shape.primer
        return first

    def load(self, kind: str, row: Row, shape: Shape, sequence: int, login: str = "PING") -> Report:
        lines = self.lines_for(kind, row)
        options = {"connections": shape.connections, "pipeline": shape.pipeline * len(lines)}
        if "handover" in row.attributes:
            options = {"connections": 2 * shape.connections, "pipeline": 1, "pairs": 1}
        report: Report = b.load(self.servers[kind], lines, requests=shape.cycles * len(lines), primer=shape.primer * len(lines),
                                sequence=sequence, seed=sequence + 1, keyspace=10**12, login=login, at_rest=1,
                                subscribers=row.attributes.get("subscribers", 0), reply_bytes=max(64, shape.reply_bytes), **options)
        return report

    def window(self, kind: str, row: Row, shape: Shape, sequence: int) -> Report:
        """One server's part of a round. The report also has the CPU time of `before`, and Torc's statistics."""
        before, after = (row.data.expand(row.attributes.get(step, "")) for step in ("before", "after"))
        before_ns = self.send(kind, before, shape.cycles + shape.primer, sequence)
        if kind == "torc" and self.times_turns:
            self.clients[kind].call("CONFIG", "RESETSTAT")
        report = self.load(kind, row, shape, sequence) | {"before_ns": before_ns}
        if kind == "torc" and self.times_turns:
            report |= self.clients[kind].info("stats") | self.clients[kind].info("debug")
        check_replies(row, self.servers[kind].title, report)
        self.send(kind, after, shape.cycles + shape.primer, sequence)
        if "refill" in row.attributes:
            self.fill(kind, row.data)
        return report

    def trial(self, kind: str, row: Row, shape: Shape) -> tuple[float, int]:
        """The ns that a cycle takes of a window, and the bytes of its replies."""
        report = self.window(kind, row, shape, self.advance(row, shape))
        return max(report["server_cpu_ns"], report["before_ns"] / 2, 1) / shape.cycles, report["bytes_received"] // shape.cycles

    def begin(self, row: Row) -> Measurement:
        """Finds the load that fills a window, by growing trials on a peer. A trial of few requests mostly shows the cost
        of waking the server, and one pause would make it look slow, so it is believed only the second time."""
        result = Measurement(row, self.kinds_for(row))
        doubted = False
        while "refill" not in row.attributes:
            trial = result.shape
            cost_ns, reply_bytes = self.trial(result.kinds[-1], row, trial)
            result.shape = shape_for(cost_ns, reply_bytes, self.window_ns)
            if result.shape.cycles <= 3 * trial.cycles:
                if doubted or result.shape.pipeline > 1 or cost_ns > SLOW_NS:
                    break
                doubted = True
        return result

    def add_rounds(self, result: Measurement, count: int) -> None:
        wanted = len(result.rounds) + count
        while len(result.rounds) < wanted:
            self.try_round(result)

    def try_round(self, result: Measurement) -> None:
        row, shape = result.row, result.shape
        sequence, first = self.advance(row, shape), len(result.rounds) % len(result.kinds)
        reports = {kind: self.window(kind, row, shape, sequence) for kind in result.kinds[first:] + result.kinds[:first]}
        torc, sizes = reports["torc"], {kind: report["bytes_received"] // shape.cycles for kind, report in reports.items()}
        if max(sizes.values()) > SIZES_TOLERANCE * min(sizes.values()) + 2 and not row.has("allow", "sizes"):
            raise b.BenchError(f"the servers' replies differ in size: {sizes}; if that is right, add 'allow sizes'")
        if "ok" in self.servers and not {"handover", "subscribers"} & set(row.attributes):
            canned = f"CANNED {torc['bytes_sent'] // shape.cycles} {torc['requests'] // shape.cycles} {min(sizes.values())}"
            reports["ok"] = self.load("ok", row, shape, sequence, canned)
        if all(report["server_cpu_ns"] for report in reports.values()):  # a guest kernel may book a whole short window as stolen
            result.rounds.append({kind: report["server_cpu_ns"] / shape.cycles for kind, report in reports.items()})
        if self.times_turns:
            result.turn_us = max(result.turn_us, int(torc["turn_max_cpu_usec"]))

    def finish(self, result: Measurement) -> None:
        if result.turn_us > LONG_TURN_US:
            result.turn_us = self.longest_turn_us(result)
        for kind in result.kinds:
            self.check_data(kind, result.row.data)

    def longest_turn_us(self, result: Measurement) -> int:
        """Judges as the program `turns` does: by samples where the kernel allows them. Requests come one at a time, and
        the shorter of two tries counts, because noise only adds time."""
        shape = result.shape._replace(cycles=min(result.shape.cycles, 200), connections=1, pipeline=1)
        sampled = b.sample_turns(self.clients["torc"])
        tries = [self.window("torc", result.row, shape, self.advance(result.row, shape)) for _ in range(2)]
        if sampled:
            self.clients["torc"].call("DEBUG", "TURN-SAMPLES", "0")
        return min(int(report["turn_max_ran_usec" if sampled else "turn_max_cpu_usec"]) for report in tries)
