"""Measured errors of filters and sketches. The inputs are fixed and the server uses no chance, so the figures repeat."""
import bisect
import collections
import random

import pytest


@pytest.fixture(name="run")
def run_fixture(sandbox):
    return sandbox.server().connect().run


def skewed_items(count):
    return random.Random(1).choices(range(5000), [1 / rank for rank in range(1, 5001)], k=count)


@pytest.mark.parametrize("family, options, limit", [
    ("BF", (0.01, 10_000, "NONSCALING"), 0.01), ("BF", (0.01, 500), 0.01), ("BF", (0.001, 10_000), 0.001),
    ("CF", (16_000,), 4 / 255), ("CF", (16_000, "BUCKETSIZE", 4), 8 / 255)])
def test_filters_miss_nothing_and_keep_their_error_rate(run, family, options, limit):
    trials = 50_000
    run(family + ".RESERVE", "f", *options)
    run(family + ".INSERT", "f", "ITEMS", *range(10_000))
    assert all(run(family + ".MEXISTS", "f", *range(10_000)))
    wrong = sum(run(family + ".MEXISTS", "f", *range(-trials, 0)))
    print("false positive rate", wrong / trials)
    assert wrong <= limit * trials + 3 * (limit * trials) ** 0.5  # three standard deviations of the sample


def test_cuckoo_filter_loses_nothing_by_deletion_and_compaction(run):
    run("CF.INSERT", "f", "ITEMS", *range(3000))
    size = run("MEMORY", "USAGE", "f")
    assert all(run("CF.DEL", "f", item) for item in range(2500))
    assert all(run("CF.MEXISTS", "f", *range(2500, 3000))) and run("MEMORY", "USAGE", "f") < size


def test_count_min_stays_within_its_error(run):
    counts = collections.Counter(skewed_items(100_000))
    run("CMS.INITBYPROB", "c", 0.001, 0.01)
    run("CMS.INCRBY", "c", *(word for pair in counts.items() for word in pair))
    excess = [found - true for found, true in zip(run("CMS.QUERY", "c", *counts), counts.values())]
    print("largest excess", max(excess))
    assert min(excess) >= 0 and sum(one > 0.001 * 100_000 for one in excess) <= 0.01 * len(counts)


def test_top_k_finds_the_most_frequent(run):
    items = skewed_items(50_000)
    run("TOPK.RESERVE", "t", 50, 400, 5, 0.9)
    run("TOPK.ADD", "t", *items)
    found = set(map(int, run("TOPK.LIST", "t"))) & set(dict(collections.Counter(items).most_common(50)))
    print("found of 50", len(found))
    assert len(found) >= 48


def test_repeated_item_wears_down_another(run):
    """Its random numbers must differ from try to try, although a failed try changes no count."""
    run("TOPK.RESERVE", "t", 1, 1, 1, 0.9)
    run("TOPK.INCRBY", "t", "old", 30)
    assert b"old" in run("TOPK.ADD", "t", *["new"] * 1000)


@pytest.mark.parametrize("decay", [0.9, 1])
def test_large_increment_loses_what_its_single_tries_would(run, decay):
    expected, lost = sum(decay ** -count for count in range(1, 51)) - 1, []
    for item in range(200):
        run("TOPK.RESERVE", item, 1, 1, 1, decay)
        run("TOPK.INCRBY", item, "old", 50, item, 100_000)
        lost.append(100_000 - run("TOPK.COUNT", item, item)[0])
    assert sum(lost) / len(lost) == pytest.approx(expected, rel=0.05 if decay < 1 else 0)


@pytest.mark.parametrize("batch", [50, 1000])
@pytest.mark.parametrize("order", ["random", "sorted"])
def test_t_digest_estimates_quantiles(run, order, batch):
    rng = random.Random(1)
    values = [round(rng.lognormvariate(0, 1), 6) for _ in range(30_000)]
    ordered = sorted(values)
    run("TDIGEST.CREATE", "t")
    for first in range(0, len(values), batch):
        run("TDIGEST.ADD", "t", *(values if order == "random" else ordered)[first:first + batch])
    for quantile, limit in ((0.001, 0.0003), (0.01, 0.002), (0.25, 0.01), (0.5, 0.01), (0.9, 0.01), (0.99, 0.002), (0.999, 0.0003)):
        error = bisect.bisect(ordered, float(run("TDIGEST.QUANTILE", "t", quantile)[0])) / len(values) - quantile
        print(f"{quantile}: {error:.5f}", end=" ")
        assert abs(error) <= limit
    assert run("MEMORY", "USAGE", "t") < 5500
