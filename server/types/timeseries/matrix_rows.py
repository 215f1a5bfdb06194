"""The rows of time series in the matrix test (tests/matrix/README.md). Rules need two keys, so tests/timeseries has them."""
import random

from matrix.row import Command, Row, Value


class Series(Value):
    type_name = "TSDB-TYPE"

    def __init__(self, samples: dict[int, float], encoding: str = "compressed", retention: int = 0) -> None:
        self.samples, self.encoding, self.retention, self.room = samples, encoding, retention, b"hall"

    def create(self, key: bytes) -> list[Command]:
        words = [word for time, value in self.samples.items() for word in (key, time, repr(value))]
        return [("TS.CREATE", key, "ENCODING", self.encoding, "RETENTION", self.retention, "CHUNK_SIZE", 256, "DUPLICATE_POLICY", "LAST",
                 "LABELS", "room", self.room), *(("TS.MADD", *words[at:at + 1500]) for at in range(0, len(words), 1500))]

    def retained(self) -> list[tuple[int, float]]:
        oldest = max(self.samples, default=0) - self.retention if self.retention else 0
        return sorted(sample for sample in self.samples.items() if sample[0] >= oldest)

    def change(self, key: bytes, rng: random.Random) -> list[Command]:
        """Appends a sample, replaces another, deletes the one after that, and changes the label."""
        new = max(self.samples, default=0) + rng.randrange(2, 50)
        self.samples[new] = 1.5
        old = rng.choice(self.retained())[0]
        self.samples[old], self.room = -2.0, b"%d" % new
        self.samples.pop(old + 1, None)
        return [("TS.ADD", key, new, "1.5"), ("TS.ADD", key, old, -2), ("TS.DEL", key, old + 1, old + 1),
                ("TS.ALTER", key, "LABELS", "room", self.room)]

    def reads(self, key: bytes) -> list[Command]:
        return [("TS.RANGE", key, "-", "+"), ("TS.INFO", key)]

    def parse(self, replies: list) -> object:
        info = dict(zip(replies[1][::2], replies[1][1::2]))
        return [(time, float(value)) for time, value in replies[0]], info[b"labels"], info[b"chunkType"], info[b"totalSamples"]

    def contents(self) -> object:
        return self.retained(), [[b"room", self.room]], self.encoding.encode(), len(self.retained())


ROWS = [
    Row("empty", lambda rng: Series({})),
    Row("awkward", lambda rng: Series({0: -0.0, 1: 1e308, 1 << 20: 2.5e-300, 1 << 62: 0.1})),
    Row("retention", lambda rng: Series({time: rng.random() for time in range(200)}, retention=100)),
    Row("huge", lambda rng: Series({time: float(rng.randrange(99)) for time in range(8200)}, "uncompressed")),
]
