"""An import that runs beside a test."""
import subprocess

from .datasets import wait_for_output
from .process import Process
from .sandbox import Sandbox


def start_import(sandbox: Sandbox, *words: object) -> Process:
    """Returns when it has copied the source, and takes requests."""
    process = sandbox.spawn("import", sandbox.program("torc-ctl"), "--yes", "import", *words, stdin=subprocess.PIPE)
    sandbox.on_close(process.popen.stdin.close)
    wait_for_output(process, "kill -USR1")
    return process


def type_line(process: Process, line: str) -> None:
    process.popen.stdin.write(line.encode() + b"\n")
    process.popen.stdin.flush()


def cut_over(process: Process) -> None:
    """The import must end with equal data."""
    type_line(process, "cutover")
    assert process.wait() == 0, process.log()
    assert "are equal" in process.log()
