"""The rows of the benchmark, and those in rows/, as commands on data of any size."""
import functools
import itertools
import os
import pathlib
import random
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import pytest

from bench import rowlib
from lib import optional
from matrix.client import Client

from .table import Command, Spec, spec_of

WORD = re.compile(r'(?:"(?:\\.|[^"\\])*"|\\.|[^ "\\])+')
ESCAPE = re.compile(r'\\x(..)|\\(")|"')
PLACEHOLDER = re.compile(rb"__(nth|between|seq|again|data|noise)(?::(\d+))?(?::(\d+))?__")
LIST = re.compile(rb"<<(.*)(.)>>")
SIZE_IN_NAME = re.compile(r"-\d+[km]?\b")
SERIAL = 1000000  # the range of $n
BYTES_PER_ELEMENT = 40
DIVISORS = {"text": 1000, "hash-of-1k": 10, "list-of-1k": 10, "vectorset": 4, "synonyms": 50}  # of the size of costly data


class Subject(NamedTuple):
    """Data that differs only in its size, with the rows of all sizes: hash-10 and hash-100k are the subject `hash`."""
    name: str
    variables: dict[str, str]
    rows: list[rowlib.Row]


@functools.cache
def subjects() -> dict[str, Subject]:
    found: dict[str, Subject] = {}
    for table in (rowlib.read(), rowlib.read(pathlib.Path(__file__).with_name("rows"))):
        for data in table.data.values():
            if "cluster" in data.variables:
                continue
            name = SIZE_IN_NAME.sub("", data.name, 1)
            subject = found.setdefault(name, Subject(name, {}, []))
            subject.variables.update(data.variables)
            texts = {row.text for row in subject.rows}
            subject.rows.extend(row for row in data.rows if row.text not in texts and uses_data(row))
    return found


def choose(law: str, rng: random.Random, share: float) -> list[Subject]:
    """A share of the subjects, or those that TORC_LAWS names."""
    names = os.environ.get("TORC_LAWS", "").split() or rng.sample(list(subjects()), round(share * len(subjects())))
    names = [name for name in names if name != "zones" or not optional.SHAPES & optional.missing()]
    chosen = [subjects()[name] for name in sorted(names) if subjects()[name].variables.get("only", law) == law]
    return chosen or pytest.skip("these subjects are only for other laws")


def specs_of(row: rowlib.Row) -> list[Spec]:
    return [spec_of(line.encode().split()) for line in row.text.split(" & ")]


def uses_data(row: rowlib.Row) -> bool:
    """Other rows concern the connection or the server, or need the benchmark's own clients."""
    groups, flags = {spec.group for spec in specs_of(row)}, {flag for spec in specs_of(row) for flag in spec.flags}
    return bool(flags & {"readonly", "write", "may_replicate"}) and not {"connection", "handover", "refill"} & {*groups, *row.attributes}


def name_of(row: rowlib.Row) -> str:
    """Its commands, as the files of known violations name them."""
    return "+".join(spec.name.upper() for spec in specs_of(row))


@functools.cache
def split(line: str) -> Command:
    return [ESCAPE.sub(lambda match: chr(int(match[1], 16)) if match[1] else match[2] or "", word).encode("latin-1")
            for word in WORD.findall(line)]


class Step(NamedTuple):
    """One use of a row."""
    before: list[Command]
    commands: list[Command]
    after: list[Command]


class Sample:
    """A subject at one size. It fills in the placeholders of tests/bench/load/request.h, in the same way on each run.

    With `tagged`, the data is on the first of three shards, and new keys are on the second."""

    def __init__(self, subject: Subject, size: int, keys: int = 1, tagged: bool = False, db: int = 0) -> None:
        variables, divisor = dict(subject.variables), DIVISORS.get(subject.name, 1)
        elements, length = max(10, size // divisor), max(16, size * BYTES_PER_ELEMENT // divisor)
        if variables["elements"] != "1":
            variables.update(keys=str(keys), elements=str(elements), capacity=str(100 * elements))
            if variables.get("index", "").startswith("__between"):
                variables["index"] = str(elements // 2)
        elif "bytes" in variables and variables.get("encoding") != "int":
            variables.update(keys=str(keys), bytes=str(length), value=f"__data:{length}__", last=str(8 * length - 1), bit=str(4 * length))
            if "then" in variables:
                variables["then"] = re.sub(r"__data:\d+__", "$value", variables["then"])
        else:
            variables["keys"] = str(elements)
        self.data, self.tagged, self.db = rowlib.Data(subject.name, variables), tagged, db
        self.rng, self.serial, self.dump = random.Random(0), 0, b""

    def templates(self, text: str) -> list[Command]:
        lines = self.data.expand(text, dump="__dump__")
        prefix, *_ = *re.findall(r"^\S+ (\w+:)", self.data.variables.get("fill", "")), "key:"
        return [split(line.replace(prefix, prefix + "{b}").replace("new:", "new:{c}") if self.tagged else line) for line in lines]

    def render(self, templates: Sequence[Command], cycle: int, list_length: int = 0) -> list[Command]:
        def value(match: re.Match) -> bytes:
            kind, number = match[1], int(match[2] or 0)
            if kind == b"nth":
                return b"%06d" % ((self.serial if number == SERIAL else cycle) % number)
            if kind == b"between":
                return b"%0*d" % (len(match[3]), self.rng.randint(number, int(match[3])))
            return printable(number) if number else b"%012d" % self.serial

        def items(match: re.Match) -> bytes:
            return match[2].join(match[1].replace(b"#", b"%06d" % i) for i in range(list_length))

        def word(template: bytes) -> bytes:
            if b"<<" in template:
                template = LIST.sub(items, template)
            return self.dump if template == b"__dump__" else PLACEHOLDER.sub(value, template)

        return [list(map(word, template)) for template in templates]

    def creation(self) -> Iterator[Command]:
        data = self.data
        for part, cycles in (("once", 1), ("first", data.keys), ("fill", data.keys * data.elements), ("then", data.keys)):
            templates = self.templates(data.variables.get(part, ""))
            for cycle in range(cycles if templates else 0):
                self.serial += 1
                yield from self.render(templates, cycle, data.elements)

    @functools.cached_property
    def fill(self) -> list[Command]:
        return list(self.creation())

    def load(self, client: Client, flush: bool = True) -> None:
        client.run(self.db, [*[("FLUSHDB", "SYNC")] * flush, *self.fill])
        self.dump = client.run(self.db, self.render(self.templates("DUMP $key"), 0))[0]

    def has_shrunk(self, client: Client) -> bool:
        """Whether the data's `check` finds less than half of its size."""
        text, _, size = self.data.variables.get("check", "").partition(" = ")
        if not size or not self.data.expand(size)[0].isdigit():
            return False
        return 2 * client.run(self.db, self.render(self.templates(text), 0))[0] < int(self.data.expand(size)[0])

    def steps(self, row: rowlib.Row, list_length: int = 3) -> Iterator[Step]:
        """Uses of a row, each with the next element. They begin in the middle, where a search from either end is long."""
        parts = [self.templates(text) for text in (row.attributes.get("before", ""), row.text, row.attributes.get("after", ""))]
        for cycle in itertools.count(self.data.elements // 2):
            self.serial += 1
            self.rng.seed(cycle)
            yield Step(*(self.render(templates, cycle, list_length) for templates in parts))


@functools.cache
def printable(length: int) -> bytes:
    return random.Random(0).randbytes(length // 2 + 1).hex().encode()[:length]
