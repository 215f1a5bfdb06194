"""Joins the notes (*.txt) with the command specs. README.md describes their format."""
import fnmatch
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Iterator

from speclang import Argument, Command

Reply = tuple[str, Any]  # a RESP type byte and a value, as in reply_schema.py
STEP = re.compile(r"(B?)([>!<])(?: (.*))?")
SETTING = re.compile(r"(guide|proxy|server|no example):(.*)")


@dataclass
class Exchange:
    """A step of an example that has run. A pushed message has no command."""
    client: str
    typed: str
    command: str
    reply: Reply


@dataclass
class Page:
    spec: Command
    text: list[str] = field(default_factory=list)
    options: list[str] = field(default_factory=list)
    reply: list[str] = field(default_factory=list)
    steps: list[tuple[str, str, str]] = field(default_factory=list)  # client, mark, command line
    settings: dict[str, str] = field(default_factory=dict)
    runs: dict[int, list[Exchange]] = field(default_factory=dict)  # by protocol

    @property
    def name(self) -> str:
        return self.spec.name.upper().replace("|", " ")

    @property
    def is_internal(self) -> bool:
        return self.spec.syscmd or "internal" in self.spec.flags

    @property
    def is_refused(self) -> bool:
        return self.reply == ["Always an error."]

    def add(self, line: str) -> None:
        line = re.sub(r"\bCMD\b", self.name, line)
        if step := STEP.fullmatch(line):
            if not self.spec.is_container:  # it cannot run, but its group may begin all examples with a step
                self.steps.append((step[1] or "A", step[2], step[3] or ""))
        elif setting := SETTING.fullmatch(line):
            self.settings[setting[1]] = setting[2].strip()
        elif line.startswith("= "):
            self.reply.append(line[2:])
        else:
            (self.options if line.startswith("- ") else self.text).append(line)


def all_arguments(arguments: list[Argument]) -> Iterator[Argument]:
    for argument in arguments:
        yield argument
        yield from all_arguments(argument.children)


def entries() -> Iterator[tuple[str, list[str]]]:
    """Each heading with its lines, from all files."""
    for path in sorted(Path(__file__).parent.glob("*.txt")):
        text = re.sub(r"\n {4,}", " ", path.read_text(encoding="utf-8"))
        for entry in re.split(r"\n+(?=\S)", text.strip()):
            heading, *lines = entry.split("\n  ")
            yield heading, lines


def read(commands: list[Command]) -> dict[str, Page]:
    """The pages by name, such as CONFIG GET."""
    pages = {page.name: page for page in map(Page, commands)}
    fragments = {heading: lines for heading, lines in entries() if heading.startswith("@")}
    for heading, lines in entries():
        if heading in fragments:
            continue
        if unknown := [line for line in lines if line.startswith("@") and line not in fragments]:
            raise ValueError("%s: there is no fragment %s" % (heading, unknown[0]))
        lines = [part for line in lines for part in fragments.get(line, [line])]
        for pattern in heading.split(", "):
            names = fnmatch.filter(pages, pattern) or [name for name, page in pages.items() if pattern == "group " + page.spec.group]
            if not names:
                raise ValueError("there is no command " + pattern)
            for name in names:
                for line in lines:
                    pages[name].add(line)
    return pages


def omissions(page: Page) -> Iterator[str]:
    """What the notes of a command still lack."""
    if page.spec.is_container:
        return
    if bool(page.steps) == bool(page.settings.get("no example")):
        yield "give either an example, or a reason after `no example:`"
    if page.is_internal or page.is_refused:
        return
    if not page.reply and page.spec.reply[1][0] != "simple":
        yield "say what the reply means"
    words = re.findall(r"[\w-]+", " ".join(page.text + page.options + page.reply))
    tokens = {a.token.removeprefix("NOT-") for a in all_arguments(page.spec.arguments) if a.token and a.token[0].isalpha()}
    if unexplained := tokens.difference(words):
        yield "explain " + ", ".join(sorted(unexplained))
