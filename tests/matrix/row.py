"""What a type tells the matrix: its rows, and a model of its values. README.md shows an example."""
import abc
import dataclasses
import random
from collections.abc import Callable, Iterator, Sequence
from typing import Optional

Command = Sequence[object]
FAR_MS = 4102444800000  # the year 2100: a deadline that no test sees pass
AWKWARD = (b"", b" ", b"\0", b"\r\n", b"\xff\xfe\x00binary", b"0", b"-0", b"007", b"-1", b"9223372036854775807",
           b"-9223372036854775808", b"9223372036854775808", b"1e3", b"inf")  # strings that an encoding may get wrong


class Value(abc.ABC):
    """The model of one key's value. It never talks to a server: it returns commands, and gets their replies."""

    type_name = ""  # the reply of TYPE

    @abc.abstractmethod
    def create(self, key: bytes) -> list[Command]:
        """The commands that create the value, which is new, under a key that does not exist."""

    @abc.abstractmethod
    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        """Changes a little of the model, and returns commands that do the same. Each call must change contents(). It may be
        called any number of times, and must neither empty the value nor change its encoding or the key's TTL."""

    @abc.abstractmethod
    def reads(self, key: bytes) -> list[Command]:
        """Ordinary read commands that show the whole value."""

    @abc.abstractmethod
    def parse(self, replies: list) -> object:
        """The replies to reads(), in the form of contents()."""

    @abc.abstractmethod
    def contents(self) -> object:
        """What the value must be."""

    def expire_part(self, key: bytes, deadline_ms: int) -> list[Command]:
        """For values whose parts have deadlines: gives a deadline to one part, which change() leaves alone. If that part
        still exists from an earlier call, only its deadline changes."""
        return []

    def drop_due_parts(self, now_ms: int) -> None:
        """Removes the parts whose deadline has passed from the model."""


@dataclasses.dataclass(frozen=True)
class Row:
    """One form of a type's values."""

    name: str
    make: Callable[[random.Random], Value]
    encoding: Optional[str] = None  # the reply of OBJECT ENCODING, checked once after create()
    options: tuple = ()             # server options that this form needs; all servers get those of all rows
    compresses: bool = False        # the server compresses such values; the matrix fills its memory with them


def batches(head: Command, items: Sequence[Sequence[object]]) -> Iterator[Command]:
    """Commands that begin with `head`, and hold the words of up to 200 items each."""
    for first in range(0, len(items), 200):
        yield (*head, *(word for item in items[first:first + 200] for word in item))


def pairs(reply: list) -> dict:
    """A reply of alternating names and values."""
    return dict(zip(reply[::2], reply[1::2]))


def text(rng: random.Random, length: int) -> bytes:
    """So many random hexadecimal digits, behind a letter that keeps them from being a number."""
    return (b"t" + rng.randbytes(length // 2).hex().encode())[:length]
