"""Runs one unit of Redis's or Valkey's Tcl suite, with the suite's own harness, and reads its output. The checkout is not changed."""

import collections
import contextlib
import glob
import os
import re
import shutil
import signal
import subprocess
import tempfile

COLOUR = re.compile(r"\x1b\[[0-9;]*m")
LINE = re.compile(r"\[(ok|err|ignore|skip|exception|TIMEOUT)\]: (.*)$")

# ok: how often each test passed. failed: for each test, the first line of each failure. ended: the unit ran to its end.
# outside: errors that belong to no test. skipped: the number of tests that were left out by name.
Run = collections.namedtuple("Run", "ok failed ended outside skipped")


def is_suite(folder):
    return bool(folder) and os.path.exists(os.path.join(folder, "tests", "test_helper.tcl"))


def peer_of(suite):
    """The name in lib.peers of the server that the checkout belongs to."""
    if os.path.exists(os.path.join(suite, "valkey.conf")):
        return "valkey"
    return "redis8" if os.path.exists(os.path.join(suite, "tests", "unit", "type", "hash-field-expire.tcl")) else "redis7"


def list_units(suite):
    return subprocess.run(["tclsh", "tests/test_helper.tcl", "--list-tests"], cwd=suite, check=True, capture_output=True,
                          text=True).stdout.split()


def make_tree(folder, suite, programs):
    """Makes the folder look like a built tree of Redis. The client tools are the checkout's if it is built, else the machine's."""
    # A copy, because Valkey's harness resolves the links in a unit's path.
    shutil.copytree(os.path.join(suite, "tests"), os.path.join(folder, "tests"), ignore=shutil.ignore_patterns("tmp"))
    for sub in ("tests/tmp", "src"):
        os.makedirs(os.path.join(folder, sub))
    for name in ("utils", "redis.conf", "valkey.conf", "src/commands"):
        if os.path.exists(os.path.join(suite, name)):
            os.symlink(os.path.join(suite, name), os.path.join(folder, name))
    tools = {tool: shutil.which(os.path.join(suite, "src", tool)) or shutil.which(tool) for tool in ("redis-cli", "redis-benchmark")}
    for name, path in {**tools, **programs}.items():
        if path:
            os.symlink(path, os.path.join(folder, "src", name))


def end_processes_in(folder):
    """A unit that fails leaves servers behind, some of them daemons. Their working folder identifies them."""
    for link in glob.glob("/proc/[0-9]*/cwd"):
        with contextlib.suppress(OSError):
            if (os.readlink(link) + "/").startswith(folder + "/"):
                os.kill(int(link.split("/")[2]), signal.SIGKILL)


def parse(text):
    ok, failed, ended, outside, skipped = collections.Counter(), {}, False, [], 0
    lines = text.splitlines()
    for i, line in enumerate(lines):
        if re.match(r"\[\d+/\d+ done\]: ", line):
            ended = True
        found = LINE.match(line)
        if not found:
            continue
        kind, name = found.groups()
        if kind == "ok":
            ok[re.sub(r" \(\d+ ms\)$", "", name)] += 1
        elif kind == "skip":
            skipped += 1
        elif kind in ("err", "exception", "TIMEOUT"):
            of_test = re.match(r"(.*) in tests/\S+$", name)
            words = lines[i + 1].strip() if i + 1 < len(lines) else ""
            if i + 2 < len(lines) and lines[i + 2][10:].strip() == words:  # the harness cuts ten characters off a thrown error
                words = lines[i + 2]
            if of_test:
                failed.setdefault(of_test.group(1), []).append(words)
            else:
                outside.append("%s %s" % (name, words))
    return Run(ok, failed, ended, outside, skipped)


def run_unit(suite, unit, flags, *, skipped, timeout_s, programs=None, log=None, extension=None):
    """flags: for the suite's harness. programs: paths by their names in Redis's src/. log: a file for the output.
    extension: a Tcl file for the harness to read."""
    command = ["tclsh", "tests/test_helper.tcl", "--single", unit, "--clients", "1", "--durable", "--no-latency",
               "--dont-pre-clean", "--dont-clean", *flags]
    for name in skipped:
        command += ["--skiptest", name]
    with tempfile.TemporaryDirectory(prefix="torc-suite.") as folder, tempfile.TemporaryFile() as out:
        make_tree(folder, suite, programs or {})
        if extension:
            with open(os.path.join(folder, "tests", "support", "util.tcl"), "a", encoding="utf-8") as last_of_harness:
                last_of_harness.write("\nsource {%s}\n" % extension)
        try:
            with contextlib.suppress(subprocess.TimeoutExpired):
                subprocess.run(command, cwd=folder, stdin=subprocess.DEVNULL, stdout=out, stderr=subprocess.STDOUT,
                               timeout=timeout_s, check=False)
        finally:
            end_processes_in(os.path.realpath(folder))
        out.seek(0)
        text = COLOUR.sub("", out.read().decode(errors="replace"))
    if log:
        with open(log, "w", encoding="utf-8") as f:
            f.write(text)
    return parse(text)
