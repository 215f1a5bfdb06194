"""The attributes that transactions across shards and slot moves read: `needs`, `split`, `effect`, `database`, `unnamed` and `across`.

This module parses them, checks them against the rest of the command, and writes their C (across.h). README.md has the language.
"""
from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from speclang import Command, KeySpec

TRAITS = ("allowed", "refused", "reply_needs_value", "copies_value", "keeps_members", "loses_encoding", "keeps_keys")
ENDS = ("first", "last", "end")
WORDS_MAX = 6  # EFFECT_WORDS_MAX
REF = r"(?:keys\+)?[1-9]\d?"
NEED = re.compile(rf"(?P<plain>nothing|deadline)|members from (?P<members>{REF})"
                  rf"|(?:(?P<fixed>first|last)|end (?P<word>[A-Z]+) at (?P<end>{REF}))(?: count at (?P<count>{REF}))?")


class Mistake(Exception):
    """In the text of one attribute."""


@dataclass
class Need:
    kind: str
    argument: str | None
    count: str | None
    first_word: str | None


@dataclass
class EffectCommand:
    words: list[str]
    if_arg: int
    if_word: str | None


@dataclass
class Across:
    needs: dict[int, Need] = field(default_factory=dict)  # by the number of the key line
    split: str | None = None
    checked_token: str | None = None
    effect: str | None = None
    effect_commands: list[EffectCommand] = field(default_factory=list)
    database_at: int = 0
    database_token: str | None = None
    unnamed: str | None = None
    traits: list[str] = field(default_factory=list)


# --- parsing ---

def match(pattern: str | re.Pattern[str], text: str, expected: str) -> re.Match[str]:
    found = re.fullmatch(pattern, text)
    if not found:
        raise Mistake(f"{expected} expected, not {text!r}")
    return found


def parse_needs(c: Command, text: str) -> None:
    if not c.keys:
        raise Mistake("`needs` belongs below its key line")
    m = match(NEED, text, "needs nothing | deadline | members from N | first, last or end WORD at N, then [count at N]")
    kind = m["plain"] or m["fixed"] or ("members" if m["members"] else "end")
    c.across.needs[len(c.keys) - 1] = Need(kind, m["members"] or m["end"], m["count"], m["word"])


def parse_split(c: Command, text: str) -> None:
    m = match(r"(sum|ok|gather|keyed)(?: checks ([A-Z]+))?", text, "split sum | ok | gather | keyed, then [checks TOKEN]")
    c.across.split, c.across.checked_token = m[1], m[2]


def parse_effect(c: Command, text: str) -> None:
    m = match(r"(values|rewritten)|([A-Z][A-Z0-9_.-]* \$\d+(?: (?:\$\d+|\$element|[^$\s]+))*?)(?: if \$([1-9]\d*) is ([A-Z]+))?", text,
              "effect values | rewritten | COMMAND $KEY WORD..., then [if $N is WORD]")
    kind = m[1] or "commands"
    if c.across.effect not in (None, kind):
        raise Mistake("a command has one kind of effect")
    c.across.effect = kind
    if m[2]:
        c.across.effect_commands.append(EffectCommand(m[2].split(), int(m[3] or 0), m[4]))


def parse_database(c: Command, text: str) -> None:
    m = match(r"(?:at|after ([A-Z]+) from) ([1-9]\d*)", text, "database at N | after WORD from N")
    c.across.database_token, c.across.database_at = m[1], int(m[2])


def parse_unnamed(c: Command, text: str) -> None:
    c.across.unnamed = match("linked|backlinks|script|search|server", text, "unnamed linked | backlinks | script | search | server")[0]


def parse_across(c: Command, text: str) -> None:
    for word in text.split():
        if word not in TRAITS:
            raise Mistake(f"unknown word {word!r}; known: {' '.join(TRAITS)}")
        c.across.traits.append(word)


PARSERS = {"needs": parse_needs, "split": parse_split, "effect": parse_effect, "database": parse_database, "across": parse_across,
           "unnamed": parse_unnamed}


# --- deriving and checking ---

def is_single(key: KeySpec) -> bool:
    return (key.begin, key.find, key.last) == ("index", "range", 0)


def can_split(c: Command) -> bool:
    return len(c.keys) == 1 and c.keys[0].find == "range" and c.keys[0].last < 0


def split_of(c: Command) -> str | None:
    """What the proxy splits by slot, a transaction splits by key."""
    route, kind = c.route or ("", "")
    return c.across.split or (kind if route == "split" and kind in ("sum", "ok", "gather") and can_split(c) else None)


def writes_read_keys(c: Command) -> bool:
    return "write" in c.flags and bool(c.keys) and all("RO" in key.flags for key in c.keys)


def derived_traits(c: Command) -> dict[str, bool]:
    first = c.across.needs.get(0)
    return {"pops": first is not None and first.kind in ENDS and not split_of(c),
            "has_patterns": any(a.type == "pattern" and a.key_spec >= 0 and a.token for a in c.arguments),
            "writes_all_keys": "write" in c.flags and not c.keys and "scripting" not in c.acl and "keeps_keys" not in c.across.traits,
            "writes_read_keys": writes_read_keys(c)}


def effect_command_mistakes(c: Command, effect: EffectCommand, by_name: dict[str, Command]) -> Iterator[str]:
    name = effect.words[0]
    target = by_name.get(name.lower())
    count = len(effect.words)
    if target is None or "write" not in target.flags or target.legacy[0] != 1:
        yield f"effect: {name} is no write whose first argument is a key"
    elif count > WORDS_MAX or (count != target.arity if target.arity > 0 else count < -target.arity):
        yield f"effect: {name} has the wrong number of arguments, or more than {WORDS_MAX} words"
    elif target.level > c.level:
        yield f"effect: {name} has a higher level"
    if any(int(word[1:]) >= abs(c.arity) for word in effect.words + [f"${effect.if_arg}"] if re.fullmatch(r"\$\d+", word)):
        yield f"effect: {name} uses an argument that may be missing"


def effect_mistakes(c: Command, by_name: dict[str, Command]) -> Iterator[str]:
    across = c.across
    written = {i: key for i, key in enumerate(c.keys) if "RO" not in key.flags or writes_read_keys(c)}
    has_several_keys = len(c.keys) > 1 or not all(map(is_single, c.keys))
    if "write" in c.flags and has_several_keys and across.effect is None:
        yield "a write with several keys needs an `effect`"
    if across.effect in (None, "values") and has_several_keys:
        for i, need in across.needs.items():
            if i in written and (need.kind != "nothing" or {"access", "insert"} & set(written[i].flags)):
                yield "`effect values` would replace a value by its excerpt; give it `effect` commands, or drop `needs`"
    if across.effect == "commands":
        targets = {effect.words[1] for effect in across.effect_commands}
        if targets != {f"${key.at}" if is_single(key) else "" for key in written.values()}:
            yield "the `effect` commands must name exactly the written keys, each at a fixed index"
    for effect in across.effect_commands:
        yield from effect_command_mistakes(c, effect, by_name)


def mistakes(c: Command, by_name: dict[str, Command]) -> Iterator[str]:
    """Call it once all commands are read, and their flags and keys are derived."""
    across = c.across
    yield from effect_mistakes(c, by_name)
    if "scripting" in c.acl and c.keys and across.unnamed != "script":
        yield "a command that runs a script needs `unnamed script`"
    if across.split and not can_split(c):
        yield "`split` needs one key line, with a range to the end"
    if "reply_needs_value" in across.traits and not (c.key_single and across.needs):
        yield "`reply_needs_value` is for a command with one key and a `needs` line"
    if "copies_value" in across.traits and not (len(c.keys) == 2 or across.database_at):
        yield "`copies_value` needs a second key line or a `database`"
    if across.database_at and not across.database_token and across.database_at >= abs(c.arity):
        yield "`database` names an argument that may be missing"
    is_hidden = any(key.begin == "unknown" or "incomplete" in key.flags for key in c.keys)
    if is_hidden and c.extractor == "none" and not derived_traits(c)["has_patterns"] and "refused" not in across.traits:
        yield "keys that no rule finds cannot be locked; give it an `extract`, or `across refused`"


# --- C ---

def c_fields(**fields: object) -> str:
    """A designated initialiser. Fields that are None, false or zero are left out."""
    return "{%s}" % (", ".join(f".{name} = {'true' if value is True else value}" for name, value in fields.items() if value) or "0")


def c_text(text: str | None) -> str | None:
    return text and '"%s"' % text.replace("\\", "\\\\").replace('"', '\\"')


def c_ref(ref: str | None) -> str | None:
    return ref and c_fields(at=int(ref.removeprefix("keys+")), from_last_key=ref.startswith("keys+"))


def c_need(need: Need) -> str:
    return c_fields(kind="NEED_" + need.kind.upper(), argument=c_ref(need.argument), count=c_ref(need.count),
                    first_word=c_text(need.first_word))


def c_effect_command(effect: EffectCommand) -> str:
    words = [c_fields(arg="EFFECT_ELEMENT" if word == "$element" else word[1:]) if word[0] == "$" else c_fields(text=c_text(word))
             for word in effect.words]
    return c_fields(words="{%s}" % ", ".join(words), word_count=len(words), if_arg=effect.if_arg, if_word=c_text(effect.if_word))


def c_pointer(c: Command) -> str:
    """The value of the spec's field. Commands that declare nothing share the table's `plain_across`."""
    across = c.across
    split = split_of(c)
    needs = ", ".join(f"[{i}] = {c_need(need)}" for i, need in across.needs.items())
    effects = ", ".join(map(c_effect_command, across.effect_commands))
    fields = c_fields(needs=needs and f"(const struct key_need[{len(c.keys)}]){{{needs}}}",
                      split=split and "SPLIT_" + split.upper(), checked_token=c_text(across.checked_token),
                      effect=across.effect and "EFFECT_" + across.effect.upper(),
                      effect_commands=effects and f"(const struct effect_command[]){{{effects}}}",
                      effect_command_count=len(across.effect_commands),
                      unnamed=across.unnamed and "UNNAMED_" + across.unnamed.upper(),
                      database_at=across.database_at, database_token=c_text(across.database_token),
                      **{word: True for word in across.traits if word != "keeps_keys"}, **derived_traits(c))
    return "&plain_across" if fields == "{0}" else f"&(const struct command_across){fields}"
