"""Runs one unit of Redis's own Tcl suite, with the suite's own harness, and reads its output. The checkout is not changed."""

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
# outside: errors that belong to no test.
Run = collections.namedtuple("Run", "ok failed ended outside")


def is_suite(folder):
    return bool(folder) and os.path.exists(os.path.join(folder, "tests", "test_helper.tcl"))


def list_units(suite):
    return subprocess.run(["tclsh", "tests/test_helper.tcl", "--list-tests"], cwd=suite, check=True, capture_output=True,
                          text=True).stdout.split()


def make_tree(folder, suite, programs):
    """Makes the folder look like a built tree of Redis. The client tools are the checkout's if it is built, else the machine's."""
    for sub in ("tests/tmp", "src"):
        os.makedirs(os.path.join(folder, sub))
    shared = glob.glob("tests/*", root_dir=suite) + ["utils", "redis.conf", "src/commands"]
    for name in shared:
        if name != "tests/tmp" and os.path.exists(os.path.join(suite, name)):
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
    ok, failed, ended, outside = collections.Counter(), {}, False, []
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
        elif kind in ("err", "exception", "TIMEOUT"):
            of_test = re.match(r"(.*) in tests/\S+$", name)
            words = lines[i + 1].strip() if i + 1 < len(lines) else ""
            if of_test:
                failed.setdefault(of_test.group(1), []).append(words)
            else:
                outside.append("%s %s" % (name, words))
    return Run(ok, failed, ended, outside)


def run_unit(suite, unit, flags, *, skipped, timeout_s, programs=None, log=None):
    """flags: for the suite's harness. programs: paths by their names in Redis's src/. log: a file for the output."""
    command = ["tclsh", "tests/test_helper.tcl", "--single", unit, "--clients", "1", "--durable", "--no-latency",
               "--dont-pre-clean", "--dont-clean", *flags]
    for name in skipped:
        command += ["--skiptest", name]
    with tempfile.TemporaryDirectory(prefix="torc-suite.") as folder, tempfile.TemporaryFile() as out:
        make_tree(folder, suite, programs or {})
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
