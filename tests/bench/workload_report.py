"""The charts and tables of tests/bench/workloads, and their places in the manual."""

import os
import textwrap

import benchlib as b
import charts
from workload_kinds import Result

BEGIN, END = (f"<!-- {word} of what tests/bench/workloads writes. -->\n" for word in ("Begin", "End"))
MACHINES_GB = (4, 16, 64)
DATA_SHARE = 0.75  # of a machine's memory, as the sizing guide says
# What was measured, its title, and whether more is better.
FIGURES = [("throughput", "Thousand requests a second", True), ("cpu", "CPU per request, ns", False),
           ("memory", "Resident memory, MB", False), ("keys", "Thousand keys held", True), ("p50", "Median latency, µs", False),
           ("p99", "99th percentile of latency, µs", False), ("p99_worst", "The same in the worst tenth of windows", False)]


def paragraph(text: str) -> str:
    return textwrap.fill(text, 130, break_long_words=False, break_on_hyphens=False)


def panels(result: Result) -> list[charts.Panel]:
    return [charts.Panel(title, higher, result.figures[name]) for name, title, higher in FIGURES if name in result.figures]


def chart(result: Result, rate: int) -> str:
    return charts.draw(result.title, f"{result.summary}. Latency at {rate:,} requests a second.", panels(result))


def section(result: Result, chart_folder: str | None) -> str:
    """With a link to the chart, unless there is no folder."""
    titles = list(result.figures["cpu"])
    rows = [[panel.title, *(charts.number(panel.bars[title]) for title in titles)] for panel in panels(result)]
    image = [f"![{result.title}: the figures of the table below as bars]({chart_folder}/{result.name}.svg)"] if chart_folder else []
    return "\n\n".join([f"### {result.title}", paragraph(result.description), *image, b.table(["", *titles], rows),
                        *([paragraph(" ".join(result.notes))] if result.notes else [])])


def sizing_table(results: list[Result]) -> str:
    rows = [[kind, f"{size:,.0f}", *(charts.number(gb * 2**30 * DATA_SHARE / size / 1e6) for gb in MACHINES_GB)]
            for result in results for kind, size in result.bytes_per_key.items()]
    return b.table(["Millions of", "bytes each", *(f"{gb} GiB" for gb in MACHINES_GB)], rows)


def replace_in_page(path: str, text: str) -> None:
    """Replaces what stands between the page's two markers."""
    with open(path, encoding="utf-8") as page:
        before, begin, rest = page.read().partition(BEGIN)
    _, end, after = rest.partition(END)
    if not begin or not end:
        raise b.BenchError(f"{os.path.relpath(path, b.REPO_DIR)} lacks the markers for the workloads' results")
    with open(path, "w", encoding="utf-8") as page:
        page.write(f"{before}{BEGIN}\n{text}\n\n{END}{after}")


def update_manual(docs: str, head: str, results: list[Result], rate: int) -> None:
    for result in results:
        b.results_write(result.name + ".svg", chart(result, rate), os.path.join(docs, "reference", "charts"))
    sections = [paragraph(head), *(section(result, "charts") for result in results)]
    replace_in_page(os.path.join(docs, "reference", "performance.md"), "\n\n".join(sections))
    replace_in_page(os.path.join(docs, "operations", "sizing.md"), sizing_table(results))
