#!/usr/bin/python3
"""Reads rows/*.rows, whose language rows/README.md describes. As a program it checks that every command has a row."""

import dataclasses
import importlib
import math
import pathlib
import re
import sys

ROWS_DIR = pathlib.Path(__file__).resolve().parent / "rows"
SPECS_DIR = ROWS_DIR.parents[2] / "common" / "commands"
SHARED_FILE = "keys.rows"  # read last, because it uses the other files' data; its rows run first, before others change that data
ROW_ATTRIBUTES = ("name", "before", "after", "allow", "without", "peers", "subscribers", "handover", "refill")
ALLOWANCES = ("zero", "null", "sizes")
VARIABLE = re.compile(r"\$([a-z]+)")


class RowError(Exception):
    """A mistake in a file of rows."""


@dataclasses.dataclass
class Data:
    """What the servers hold while some rows run."""
    name: str
    variables: dict[str, str]
    rows: list["Row"] = dataclasses.field(default_factory=list)

    @property
    def keys(self) -> int:
        return int(self.variables["keys"])

    @property
    def elements(self) -> int:
        return int(self.variables["elements"])

    def expand(self, text: str, **overrides: str) -> list[str]:
        """The command lines of `text`, with variables replaced."""
        values = {"key": f"key:__nth:{self.keys}__", "e": f"__nth:{self.elements}__", "n": "__nth:1000000__",
                  "half": f"__nth:{max(1, self.elements // 2)}__", **self.variables, **overrides}
        while unknown := VARIABLE.findall(text):
            if missing := set(unknown) - set(values):
                raise RowError(f"{self.name} has no variable ${missing.pop()}")
            text = VARIABLE.sub(lambda match: values[match[1]], text)
        return text.split(" & ") if text else []


@dataclasses.dataclass
class Row:
    """Commands that are measured together, on one kind of data."""
    text: str
    attributes: dict[str, str]
    data: Data
    file: str

    @property
    def name(self) -> str:
        words = [word for word in self.text.split() if not VARIABLE.search(word) and "__" not in word]
        return f"{self.attributes.get('name', ' '.join(words))}, {self.data.name}"

    def has(self, attribute: str, word: str) -> bool:
        return word in self.attributes.get(attribute, "").split()


@dataclasses.dataclass
class Table:
    """All files of rows."""
    data: dict[str, Data] = dataclasses.field(default_factory=dict)
    skipped: dict[str, list[str]] = dataclasses.field(default_factory=dict)  # commands by reason

    @property
    def rows(self) -> list[Row]:
        return [row for data in self.data.values() for row in data.rows]


class Reader:
    """Adds the lines of one file to a table."""

    def __init__(self, table: Table, file: str) -> None:
        self.table, self.file = table, file
        self.defaults: dict[str, str] = {}
        self.current: list[Data] = []

    def take(self, line: str) -> None:
        head, *parts = line.split(" | ")
        word, _, rest = head.partition(" ")
        attributes = {name: value.strip() for name, _, value in (part.strip().partition(" ") for part in parts)}
        if word == "defaults":
            self.defaults = attributes
        elif word == "data":
            self.add_data(Data(rest.strip(), {"keys": "1", "elements": "1", **self.defaults, **attributes}))
        elif word == "on":
            if unknown := set(rest.split()) - set(self.table.data):
                raise RowError(f"there is no data '{unknown.pop()}'")
            self.current = [self.table.data[name] for name in rest.split()]
        elif word == "skip" and "because" in attributes:
            self.table.skipped.setdefault(attributes["because"], []).extend(name.strip() for name in rest.split(","))
        elif word.isupper() and self.current:
            self.add_rows(head.strip(), attributes)
        else:
            raise RowError("expected 'defaults', 'data', 'on', 'skip … | because …', or a command after an 'on'")

    def add_data(self, data: Data) -> None:
        if data.name in self.table.data:
            raise RowError(f"there is already data '{data.name}'")
        if math.gcd(data.keys, data.elements) != 1:
            raise RowError("keys and elements must have no common divisor, or some keys would lack elements")
        self.table.data[data.name] = data

    def add_rows(self, text: str, attributes: dict[str, str]) -> None:
        if unknown := (set(attributes) - set(ROW_ATTRIBUTES)) | (set(attributes.get("allow", "").split()) - set(ALLOWANCES)):
            raise RowError(f"unknown word '{unknown.pop()}'")
        for data in self.current:
            row = Row(text, attributes, data, self.file)
            data.expand(" ".join([text, *attributes.values()]), dump="")
            if any(other.name == row.name for other in data.rows):
                raise RowError(f"there is already a row '{row.name}'; give this one a name")
            data.rows.append(row)


def read(folder: pathlib.Path = ROWS_DIR) -> Table:
    table = Table()
    for path in sorted(folder.glob("*.rows"), key=lambda path: (path.name == SHARED_FILE, path.name)):
        reader = Reader(table, path.name)
        for match in re.finditer(r"^[^#\s].*(\n +\S.*)*", text := path.read_text(encoding="utf-8"), re.MULTILINE):
            try:
                reader.take(re.sub(r"\n +", " ", match[0]))
            except (RowError, ValueError) as error:
                number = text.count("\n", 0, match.start()) + 1
                raise RowError(f"{path.name}:{number}: {error}") from error
    for data in table.data.values():
        data.rows.sort(key=lambda row: row.file != SHARED_FILE)
    return table


def built_commands() -> set[str]:
    """The names of the command table, such as GET and CONFIG GET."""
    sys.path.insert(0, str(SPECS_DIR))
    commands, _ = importlib.import_module("gen").load()
    return {c.name.upper().replace("|", " ") for c in commands if c.status == 0 and not c.is_container}


def command_of(line: str, commands: set[str]) -> str:
    words = line.split()
    return " ".join(words[:2]) if " ".join(words[:2]) in commands else words[0]


def coverage_errors(table: Table, commands: set[str]) -> list[str]:
    measured = {command_of(line, commands) for row in table.rows for line in row.text.split(" & ")}
    skipped = {name for names in table.skipped.values() for name in names}
    return [*(f"{name} has no row: add one to tests/bench/rows, or a 'skip' with the reason" for name in sorted(commands - measured - skipped)),
            *(f"{name} is in tests/bench/rows, but not in the command table" for name in sorted((measured | skipped) - commands)),
            *(f"{name} is both measured and skipped" for name in sorted(measured & skipped))]


def main() -> int:
    try:
        table, commands = read(), built_commands()
    except RowError as error:
        print(error)
        return 1
    errors, skipped = coverage_errors(table, commands), sum(map(len, table.skipped.values()))
    print("\n".join(errors) or f"{len(table.rows)} rows for {len(commands) - skipped} commands; {skipped} more are skipped with a reason")
    return 1 if errors else 0


if __name__ == "__main__":
    sys.dont_write_bytecode = True
    sys.exit(main())
