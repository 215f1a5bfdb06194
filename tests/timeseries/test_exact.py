"""Ranges, rules and groups against a simple model, and labels against the words that were sent."""
import collections
import math
import statistics

import pytest

from lib.resp import replies
from lib.series import answer

NAN, END, DURATION = math.nan, 2**63 - 1, 20
OF_NUMBERS = {"min": min, "max": max, "sum": math.fsum, "avg": statistics.fmean, "count": len, "var.p": statistics.pvariance,
              "first": lambda values: values[0], "last": lambda values: values[-1]}
KINDS = [*OF_NUMBERS, "countnan", "twa"]


def weighted_mean(numbers, start, end):
    """Of the line through all numbers, as far as it lies between the two times."""
    points = {time: value for time, value in numbers if start <= time <= end}
    for (early, a), (late, b) in zip(numbers, numbers[1:]):
        points.update({edge: a + (b - a) * (edge - early) / (late - early) for edge in (start, end) if early < edge < late})
    times = sorted(points)
    area = sum((points[a] + points[b]) / 2 * (b - a) for a, b in zip(times, times[1:]))
    return area / (times[-1] - times[0]) if len(times) > 1 else points[times[0]]


def buckets(samples, kind, start=0, end=END):
    numbers, found = sorted(sample for sample in samples.items() if not math.isnan(sample[1])), collections.defaultdict(list)
    for time, value in sorted(samples.items()):
        if start <= time <= end and math.isnan(value) == (kind == "countnan"):
            found[time - time % DURATION].append(value)
    return [(time, weighted_mean(numbers, max(time, start), min(time + DURATION, end)) if kind == "twa" else OF_NUMBERS.get(kind, len)(values))
            for time, values in found.items()]


def assert_rows(rows, expected, context):
    got, wanted = ([float(number) for row in table for number in row] for table in (rows, expected))
    assert got == pytest.approx(wanted, abs=1e-9, nan_ok=True), context


def change(rng, samples):
    """Returns a command that appends, replaces, inserts or deletes, and applies it to the model."""
    time = max(0, max(samples, default=0) + rng.choice([0, 0, 1, 1, 1, 2, 2, 3, 25, -1, -rng.randrange(20), -rng.randrange(90)]))
    if rng.random() < 0.05:
        for gone in range(time, time + 9):
            samples.pop(gone, None)
        return "TS.DEL", "raw", time, time + 8
    samples[time] = NAN if time not in samples and rng.random() < 0.3 else rng.randrange(100) / 8
    return "TS.ADD", "raw", time, samples[time]


@pytest.mark.quick
def test_ranges_and_rules_equal_the_model(sandbox, rng):
    connection, samples = sandbox.server().connect(), {}
    replies(connection, [("TS.CREATE", key, "DUPLICATE_POLICY", "last", "UNCOMPRESSED", "CHUNK_SIZE", 48) for key in ["raw", *KINDS]])
    replies(connection, [("TS.CREATERULE", "raw", kind, "AGGREGATION", kind, DURATION) for kind in KINDS])
    for _ in range(60):
        writes = [change(rng, samples) for _ in range(5)]
        replies(connection, writes)
        start, times = rng.randrange(max(samples, default=0) + 1), rng.sample(range(600), 200)
        words, kept = rng.choice([((), samples), (("FILTER_BY_TS", *times), {t: v for t, v in samples.items() if t in times}),
                                  (("FILTER_BY_VALUE", 2, 7), {t: v for t, v in samples.items() if 2 <= v <= 7})])
        for kind in KINDS:
            query = "raw", start, start + 90, *words, "AGGREGATION", kind, DURATION
            stored, forward, reverse, forward_empty, reverse_empty = replies(connection, [
                ("TS.RANGE", kind, "-", "+", "LATEST"),
                *((command, *query, *more) for more in ([], ["EMPTY"]) for command in ("TS.RANGE", "TS.REVRANGE"))])
            assert_rows(stored, buckets(samples, kind), (kind, writes))
            assert_rows(forward, buckets(kept, kind, start, start + 90), query)
            assert_rows(reverse[::-1] + reverse_empty[::-1], forward + forward_empty, query)


@pytest.mark.parametrize("retention", [DURATION // 2, DURATION * 2])
def test_checkpoints_change_no_bucket_under_retention(sandbox, rng, retention):
    """A server that has just loaded a series has none. Here TS.ALTER drops them, and computes what was deferred."""
    connection, samples, results = sandbox.server().connect(), {}, []
    writes = [change(rng, samples) for _ in range(300)]
    for between in ("PING",), ("TS.ALTER", "raw", "RETENTION", retention):
        connection.run("FLUSHALL")
        connection.run("TS.CREATE", "raw", "RETENTION", retention, "DUPLICATE_POLICY", "last", "UNCOMPRESSED", "CHUNK_SIZE", 48)
        for kind in KINDS:
            replies(connection, [("TS.CREATE", kind, "LABELS", "all", "yes"), ("TS.CREATERULE", "raw", kind, "AGGREGATION", kind, DURATION)])
        replies(connection, [command for write in writes for command in (write, between)])
        results.append(replies(connection, [("DUMP", "raw"), ("TS.MRANGE", "-", "+", "LATEST", "FILTER", "all=yes")]))
    assert results[0] == results[1]


@pytest.mark.quick
def test_groups_equal_the_model(sandbox, rng):
    """Sums are right to the last bit. The label has the name of an option, and both values of the list lead to each series."""
    connection, groups = sandbox.server().connect(), [collections.defaultdict(list) for _ in range(2)]
    for key in range(80):
        samples = [(time, rng.randrange(-999, 999) / 10) for time in rng.sample(range(100), rng.choice([1, 2, 30]))]
        replies(connection, [("TS.ADD", key, *sample, "LABELS", "count", key % 2, "tag", "a", "tag", "b") for sample in samples])
        for time, value in samples:
            groups[key % 2][time].append(value)
    for kind in KINDS[:6]:
        for command, step in ("TS.MRANGE", 1), ("TS.MREVRANGE", -1):
            reply = connection.run(command, "-", "+", "COUNT", 70, "FILTER", "tag=(a,b)", "GROUPBY", "count", "REDUCE", kind)
            for number, group in enumerate(groups):
                expected = [(time, OF_NUMBERS[kind](values)) for time, values in sorted(group.items())][::step][:70]
                assert_rows(reply[number][2], expected, kind)
                assert kind == "var.p" or [(time, float(value)) for time, value in reply[number][2]] == expected
    assert len(set(connection.run("TS.MADD", *(word for key in range(80) for word in (key, "*", 1))))) == 1


def test_variances_of_large_values(sandbox):
    """The rule begins within its bucket, and is loaded from a payload halfway."""
    run = sandbox.server().connect().run
    for base, step in (0, 1), (1e7, 0.1), (-1e9, 1), (2**40 - 4, 1), (1.7e15, 1), (1.7e18, 256), (1e-9, 1e-20), (1e9 + 0.1, 0):
        values = [base + step * n for n in range(10)]
        for command in "FLUSHALL", "TS.ADD raw 0 5", "TS.CREATE out", "TS.CREATERULE raw out AGGREGATION var.s 100":
            run(*command.split())
        for time, value in enumerate(values, 1):
            run("TS.ADD", "raw", time, value)
            run("TS.ADD", time, 1, value, "LABELS", "a", "b")
            if time == 5:
                run("RESTORE", "raw", 0, run("DUMP", "raw"), "REPLACE")
        rows = [run("TS.GET", "out", "LATEST"), run(*"TS.RANGE raw 1 + AGGREGATION var.s 100".split())[0],
                run(*"TS.MRANGE - + FILTER a=b GROUPBY a REDUCE var.s".split())[0][2][0]]
        assert [float(value) for _, value in rows] == pytest.approx([statistics.variance(values)] * 3, rel=1e-7, abs=0), base


# The words behind LABELS, and the options that they also are.
LABELS = {"cause encoding a b": "", "retention 30": "", "action IGNORE 1 2": "", "RETENTION 30d": "", "form uncompressed": "",
          "timestamp 5": "", "on_duplicate x": "", "a b IGNORE 5 6 ON_DUPLICATE last": "IGNORE 5 6",
          "a b UNCOMPRESSED DUPLICATE_POLICY max": "UNCOMPRESSED DUPLICATE_POLICY max"}


def writes_with(key, words):
    return [line.split() for line in (f"TS.CREATE {key}a {words}", f"TS.ADD {key}b 1 1 {words}", f"TS.ADD {key}b 2 1 {words}",
                                      f"TS.INCRBY {key}c 1 {words}", f"TS.CREATE {key}d", f"TS.ALTER {key}d {words}")]


def test_labels_are_not_taken_for_options(sandbox):
    connection = sandbox.server().connect()
    for labels, options in LABELS.items():
        for command in [["FLUSHALL"], *writes_with("labelled", "LABELS " + labels), *writes_with("plain", options)]:
            assert connection.run(*command) != 5
        for key in "abcd":
            labelled, plain = (connection.run("TS.INFO", prefix + key) for prefix in ("labelled", "plain"))
            assert labelled[19][0] == labels.encode().split()[:2] and labelled[8:18] + labelled[20:] == plain[8:18] + plain[20:], labels


def test_journal_with_such_labels_means_the_same_to_the_last_release(sandbox, released):
    server = sandbox.server("--appendonly", "yes")
    for turn, program in enumerate([str(released / "torc-server"), server.program]):
        connection = server.connect()
        for number, labels in enumerate(LABELS):
            for command in writes_with(f"{turn}:{number}", "LABELS " + labels):
                answer(connection, command)
        digest, server.program = server.run("DEBUG", "DIGEST"), program
        server.restart()
        assert server.run("DEBUG", "DIGEST") == digest
