"""The tables that README.md and docs/reference/performance.md print, from one run of the benchmark."""

from collections.abc import Callable

import benchlib as b

LOADS = ["50/1", "50/16", "50/64"]
# Cell, its title in README.md, and its row of memory.tsv.
README_ROWS = [("SET", "SET", "string, 16-byte key, 32-byte value"), ("GET", "GET", ""),
               ("HSET", "HSET of one of five fields", "hash, f1 to f5 of ten bytes")]
# Cell, load, and the title on the performance page.
PAGE_ROWS = [(cell, load, cell) for cell, _, _ in README_ROWS for load in LOADS] + [
    ("MGET10", "50/16", "MGET of ten"), ("ZADD", "50/16", "ZADD into a million"),
    ("ZRANGEBYSCORE100", "50/16", "ZRANGEBYSCORE of a hundred")]

Figures = dict[str, float]  # by kind of server


def is_printed(cell: str, load: str) -> bool:
    return any((cell, load) == row[:2] for row in PAGE_ROWS)


def columns(figures: Figures, kinds: list[str]) -> list[str]:
    return [f"{figures[kind]:,.0f}" if kind in figures else "" for kind in kinds] + [b.ratio_text(figures)]


def tables(cpu: Callable[[str, str], Figures], used: dict[str, Figures], peers: list[str]) -> list[str]:
    """Headings and tables. `cpu` gives ns per request for a cell and a load; `used` has bytes for each row of memory.tsv."""
    kinds = ["torc", *peers]
    titles = [b.TITLES[kind] for kind in kinds]
    readme = [[title, *(b.ratio_text(cpu(cell, load)) for load in LOADS), b.ratio_text(used.get(row, {}))]
              for cell, title, row in README_ROWS]
    commands = [[title, load.split("/")[1], *columns(cpu(cell, load), kinds)] for cell, load, title in PAGE_ROWS if cpu(cell, load)]
    memory = [[name, *columns(figures, kinds)] for name, figures in used.items()]
    parts = ["## Summary", "For README.md: server CPU per request (64-byte strings) and memory per key (32-byte strings), as a "
             f"fraction of the lowest among {' and '.join(titles[1:])}.",
             b.table(["", "no pipelining", "pipelines of 16", "pipelines of 64", "memory per key"], readme),
             "For the performance page: server CPU per request in ns.", b.table(["", "pipeline", *titles, "ratio"], commands)]
    if memory:
        parts += ["Used memory in bytes per key or member.", b.table(["a million of", *titles, "ratio"], memory)]
    return parts
