"""Makes manual pages and shell completion of what the programs declare: their --help, and their commented configuration files."""
import re
from typing import NamedTuple

SUMMARIES = {
    "torc-server": "Redis-compatible in-memory data server",
    "torc-proxy": "present many Torc or Redis servers as one",
    "torc-sentinel": "monitor Torc servers and replace a failed primary",
    "torc-ctl": "create and manage a Torc deployment",
    "torc-check": "verify, repair and convert snapshots and append-only files",
}
OPTION = re.compile(r"(?<![\w-])--?[a-z][a-z-]*")


class Help(NamedTuple):
    """The parts of a --help text."""
    usage: list[str]
    prose: list[str]
    entries: list[tuple[str, str]]  # the indented table: syntax, meaning
    examples: list[str]


def table_entries(paragraph: str) -> list[tuple[str, str]]:
    """The meanings start in one column. A syntax that reaches beyond it has its meaning after two spaces or on the next line."""
    lines = paragraph.splitlines()
    starts = [match.end() for line in lines if (match := re.match(r" +\S.*?  +", line))]
    column = max(starts, key=starts.count)
    entries: list[tuple[str, str]] = []
    for line in lines:
        if not line[:column].strip():
            entries[-1] = (entries[-1][0], (entries[-1][1] + " " + line.strip()).strip())
        elif line[column - 1:column] == " ":
            entries.append((line[:column].strip(), line[column:].strip()))
        else:
            syntax, _, meaning = line.strip().partition("  ")
            entries.append((syntax, meaning.strip()))
    return entries


def parse_help(text: str) -> Help:
    usage, *paragraphs = text.removeprefix("Usage:").strip("\n").split("\n\n")
    found = Help([line.strip() for line in usage.splitlines()], [], [], [])
    for paragraph in paragraphs:
        if paragraph.startswith("Examples:"):
            found.examples.extend(line.strip() for line in paragraph.splitlines()[1:])
        elif paragraph.startswith(" "):
            found.entries.extend(table_entries(paragraph))
        else:
            found.prose.append(paragraph)
    return found


def roff(text: str) -> str:
    text = text.replace("\\", r"\e").replace("-", r"\-").replace("'", r"\(aq").replace("`", r"\(ga").replace("…", "...")
    text = re.sub(r"[^\x00-\x7f]", lambda match: r"\[u%04X]" % ord(match[0]), text)
    return re.sub(r"(?m)^\.", r"\\&.", text)


def hanging(line: str) -> str:
    """A line that keeps to itself, and is indented where it wraps."""
    return ".in +4n\n.ti -4n\n%s\n.in" % roff(line)


def page(name: str, section: int, version: str, summary: str, body: list[str]) -> str:
    related = [".BR %s (1)," % roff(other) for other in SUMMARIES if other != name]
    related += [".BR %s.conf (5)," % roff(name)] if name in ("torc-server", "torc-proxy", "torc-sentinel") else []
    return "\n".join(['.TH %s %d "" "Torc %s" "Torc manual"' % (name.upper(), section, version), ".nh", ".ad l",
                      ".SH NAME", r"%s \- %s" % (name, summary), *body,
                      ".SH SEE ALSO", *related, "and the full manual in share/doc/torc below the installation's prefix.", ""])


def program_page(name: str, version: str, text: str) -> str:
    found = parse_help(text)
    body = [".SH SYNOPSIS", *map(hanging, found.usage), ".SH DESCRIPTION"]
    body += [".PP\n" + roff(paragraph) for paragraph in found.prose]
    if found.entries:
        body.append(".SH OPTIONS" if found.entries[0][0].startswith("-") else ".SH COMMANDS")
        body += [".TP\n\\fB%s\\fR\n%s" % (roff(syntax), roff(meaning)) for syntax, meaning in found.entries]
    if found.examples:
        body += [".SH EXAMPLES", *map(hanging, found.examples)]
    return page(name, 1, version, SUMMARIES[name], body)


def options_page(program: str, version: str, config: str) -> str:
    """Comments become text, their headings become sections, and the lines that set an option are bold."""
    body = [".SH DESCRIPTION"]
    for line in config.replace("build/torc-", "torc-").splitlines():
        if heading := re.fullmatch(r"#(?:#{3,}| ---) (.*?) [#-]{3,}", line):
            body.append(".SH " + roff(heading[1].upper()))
        elif not line.strip("# "):
            body.append(".PP")
        elif line.startswith("#  "):
            body.append(hanging(line[1:].strip()))
        elif line.startswith("#"):
            # An option that is commented out follows the end of a sentence, and has no punctuation of prose.
            is_option = (re.match(r"# [a-z][a-z-]+ ", line) and not re.search(r"[,.:;]( |$)", line) and
                         body[-1].endswith((".", ":", "]", ".br", ".in", ".PP")))
            body.append(".br\n\\fI%s\\fR\n.br" % roff(line[2:]) if is_option else roff(line[1:].strip()))
        else:
            body.append(".br\n\\fB%s\\fR\n.br" % roff(line))
    return page(program + ".conf", 5, version, "options of %s, with their defaults" % program, body)


def completion(template: str, text: str) -> str:
    """A row of the table that starts with an option belongs to the command above it."""
    found = parse_help(text)
    subcommands: dict[str, set[str]] = {}
    options: dict[str, set[str]] = {}
    command = ""
    for syntax, meaning in found.entries:
        if syntax[0].isalpha():
            command, *words = syntax.split()
            subcommands.setdefault(command, set()).update(word for word in words[:1] if word.isalpha())
        options.setdefault(command, set()).update(OPTION.findall(syntax + " " + meaning))
    for syntax, meaning in found.entries:
        command = syntax.split()[0] if syntax[0].isalpha() else command
        if other := re.search(r"options (?:as for|of) (\w+)", meaning):
            options[command] |= options[other[1]]

    def array(values: dict[str, set[str]]) -> str:
        return "".join("\n        [%s]='%s'" % (key, " ".join(sorted(words))) for key, words in values.items() if words)

    syntaxes = "\n".join(found.usage + [syntax for syntax, _ in found.entries])
    values = {
        "COMMANDS": " ".join(options),
        # The word after a command is a subcommand if it varies. Otherwise it stands for an argument.
        "SUBCOMMANDS": array({name: words for name, words in subcommands.items() if len(words) > 1}),
        "OPTIONS": array(options),
        "CHOICES": array({name: set(words.split("|")) for name, words in re.findall(r"(--[a-z-]+) (\w+(?:\|\w+)+)", syntaxes)}),
        "COMMON": " ".join(sorted({"--help", "--version", *OPTION.findall(" ".join(found.usage + found.prose))})),
        "WITH_VALUE": " ".join(sorted({*re.findall(r"(?<![\w-])(--?[a-z][a-z-]*) [a-z]", syntaxes),
                                       *re.findall(r"(--[a-z-]+) (?:file|name|host:port)\b", " ".join(found.prose))})),
    }
    return re.sub(r"@([A-Z_]+)@", lambda match: values[match[1]], template)
