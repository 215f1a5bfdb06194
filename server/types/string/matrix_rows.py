"""The rows of strings in the matrix test (tests/matrix/README.md)."""
import functools
import random
from collections.abc import Callable

from matrix.row import AWKWARD, Command, Row, Value, text

PRODUCT = (b'<li class="product-card col-md-4"><a class="product-card__link" href="/shop/products/%s"><img loading="lazy" '
           b'alt="" src="https://static.example.com/images/thumbnails/large/placeholder.webp"></a><button type="button" '
           b'class="btn btn-primary add-to-cart" aria-label="Add this product to your cart">Add to cart</button></li>')


class String(Value):
    """Is replaced as a whole."""

    type_name = "string"

    def __init__(self, draw: Callable[[random.Random], bytes], rng: random.Random) -> None:
        self.draw, self.data = draw, draw(rng)

    def create(self, key: bytes) -> list[Command]:
        return [("SET", key, self.data)]

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        old = self.data
        while self.data == old:
            self.data = self.draw(rng)
        return [("SET", key, self.data, "KEEPTTL")]

    def reads(self, key: bytes) -> list[Command]:
        return [("GET", key)]

    def parse(self, replies: list) -> object:
        return replies[0]

    def contents(self) -> object:
        return self.data


class Counter(String):
    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        step = rng.randrange(1, 1000)
        self.data = b"%d" % (int(self.data) + step)
        return [("INCRBY", key, step)]


class Edited(String):
    """Is changed in place."""

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        at, patch, tail = rng.randrange(len(self.data) - 8), rng.randbytes(8), rng.randbytes(3)
        self.data = self.data[:at] + patch + self.data[at + 8:] + tail
        return [("SETRANGE", key, at, patch), ("APPEND", key, tail)]


class Fixed(String):
    """Begins as the given bytes."""

    def __init__(self, data: bytes, rng: random.Random) -> None:
        super().__init__(lambda rng: rng.choice(AWKWARD), rng)
        self.data = data


def page(rng: random.Random) -> bytes:
    """About 3.7 KB of HTML, which a dictionary compresses well."""
    return b"".join(PRODUCT % text(rng, 8) for _ in range(12))


ROWS = [
    Row("integer", functools.partial(Counter, lambda rng: b"%d" % rng.randrange(-1 << 62, 1 << 62)), "int"),
    Row("short", functools.partial(String, lambda rng: text(rng, 20)), "embstr"),
    Row("edited", functools.partial(Edited, lambda rng: rng.randbytes(5000)), "raw"),
    Row("huge", functools.partial(Edited, lambda rng: rng.randbytes(150_000) + bytes(150_000)), "raw"),
    Row("empty", functools.partial(Fixed, b"")),
    Row("minus-zero", functools.partial(Fixed, b"-0")),
    Row("lowest-integer", functools.partial(Fixed, b"-9223372036854775808"), "int"),
    Row("compressed", functools.partial(String, page), "raw", compresses=True),
]
