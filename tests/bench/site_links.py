#!/usr/bin/python3
"""The bytes that session writes take on a link between sites, as a share of the raw stream, without TCP/IP headers.

    make bench-site-links
"""
import argparse
import datetime
import os
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)
sys.path.insert(0, os.path.dirname(HERE))
import benchlib as b  # noqa: E402
from lib import ROOT, Sandbox  # noqa: E402
from lib.datasets import run_all  # noqa: E402
from lib.nodes import Server  # noqa: E402
from lib.repair import wait_until_caught_up  # noqa: E402
from lib.site_links import raw_and_sent, session_writes  # noqa: E402


def row(title: str, primary: Server, replica: Server) -> list[str]:
    """The bytes since the previous row."""
    wait_until_caught_up(primary, replica)
    raw, sent = raw_and_sent(primary)
    primary.client().config_resetstat()
    return [title, "{:,}".format(raw), "{:,}".format(sent), "%.1f %%" % (100 * sent / raw), "met" if 3 * sent <= raw else "MISSED"]


def measure(sandbox: Sandbox, count: int) -> list[list[str]]:
    primary, replica = sandbox.server("--site", "eu"), sandbox.server("--site", "us")
    client = primary.client()
    run_all(client, session_writes(count))
    replica.follow(primary)
    rows = [row("full sync", primary, replica)]
    run_all(client, session_writes(count, seed=2))
    rows.append(row("pipelined writes", primary, replica))
    for title, acks in (("one write at a time", 0), ("each write waits for the other site", 1)):
        client.config_set("min-replicas-ack", acks)
        for write in session_writes(count // 10, seed=3 + acks):
            client.execute_command(*write)
        rows.append(row(title, primary, replica))
    return rows


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sessions", type=int, default=50_000)
    parser.add_argument("--build", default=str(ROOT / "build" / "release"), help="the folder with Torc's programs")
    parser.add_argument("--output", help="the folder for site-links.md")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="torc-bench.") as folder, Sandbox(folder, arguments.build) as sandbox:
        rows = measure(sandbox, arguments.sessions)
    parts = ["# Links between sites, %s" % datetime.date.today(), "New sessions of about 550 bytes of JSON, under random ids.",
             b.table(["", "raw bytes", "sent bytes", "share", "a third"], rows)]
    text = "\n\n".join(parts) + "\n"
    print(text)
    print("Written to " + b.results_write("site-links.md", text, arguments.output))


b.main_guard(main)
