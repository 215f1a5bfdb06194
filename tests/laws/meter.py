"""Counts the instructions of running processes, also on machines without hardware counters."""
import functools
import os
import pathlib
import re
import subprocess
import sys
from collections.abc import Sequence

from lib import TIMEOUT_S, Sandbox, wait_until
from lib.nodes import Node


def build_tool(sandbox: Sandbox) -> pathlib.Path:
    """Links counter.c with Valgrind's core, and returns a folder for VALGRIND_LIB."""
    folder = sandbox.folder / "valgrind"
    if folder.exists():
        return folder
    description = next(pathlib.Path("/usr/lib").glob("*/pkgconfig/valgrind.pc"), None)
    assert description, "Valgrind is missing: run `deps/install test`"
    values = dict(re.findall(r"^(\w+)=(.*)", description.read_text(), re.MULTILINE))
    platform = values["platform"]
    folder.mkdir()
    preload = f"vgpreload_core-{platform}.so"
    (folder / preload).symlink_to("/usr/libexec/valgrind/" + preload)
    subprocess.run(["cc", "-O1", "-fno-stack-protector", "-fno-builtin",
                    "-static", "-nostdlib", "-u", "_start", "-Wl,--build-id=none,-Ttext-segment=" + values["valt_load_address"],
                    "-o", folder / f"counter-{platform}", pathlib.Path(__file__).with_name("counter.c"),
                    "-L", description.parents[1] / "valgrind", f"-lcoregrind-{platform}", f"-lvex-{platform}", "-lgcc",
                    f"-lgcc-sup-{platform}"], check=True, timeout=4 * TIMEOUT_S)
    return folder


def instrument(sandbox: Sandbox, node: Node, steady: bool = False) -> Node:
    """Makes a stopped node run under the counter. counter.c explains `steady`."""
    tool = build_tool(sandbox)
    wrapper = tool / (os.path.basename(node.program) + ("-steady" if steady else ""))
    if not wrapper.exists():
        options = "-q --tool=counter --vgdb=no" + (" --steady" if steady else "")
        wrapper.write_text(f'#!/bin/sh\nVALGRIND_LIB="{tool}" exec valgrind {options} "{node.program}" "$@"\n')
        wrapper.chmod(0o755)
    node.program, node.engine = str(wrapper), "epoll"
    return node


class Meter:
    """The sum of the counters of instrumented nodes that have started."""

    def __init__(self, sandbox: Sandbox, nodes: Sequence[Node]) -> None:
        def opened(path: object) -> int:
            file = os.open(str(path), os.O_RDONLY)
            sandbox.on_close(os.close, file)
            return file

        self.counters = [(opened(f"/proc/{node.pid}/mem"), int(re.findall(r"instruction counter at (\w+)", node.log())[-1], 16))
                         for node in nodes]
        self.threads = [opened(path) for node in nodes for path in pathlib.Path(f"/proc/{node.pid}/task").glob("*/stat")]

    def read(self) -> int:
        """Waits until each thread has slept, so that work which follows a reply is included."""
        for file in self.threads:
            wait_until(functools.partial(sleeps, file), "a thread is idle", pause_s=0.0005)
        return self.total(0)

    def timer_wakeups(self) -> int:
        return self.total(8)

    def total(self, offset: int) -> int:
        return sum(int.from_bytes(os.pread(file, 8, address + offset), sys.byteorder) for file, address in self.counters)


def sleeps(stat_file: int) -> bool:
    return b") S " in os.pread(stat_file, 64, 0)
