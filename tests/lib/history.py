"""Moments of a history, and backups of them."""
import contextlib
import pathlib
import shutil
import time
from collections.abc import Iterator

from .datasets import run_tool
from .deployment import CtlResult, Deployment
from .nodes import Server
from .sandbox import Sandbox
from .wait import wait_until

HISTORY = ("--appendonly", "yes", "--history", "1h")


def iso(moment: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))


def next_moment() -> int:
    """Waits until the next second begins. Its backup has all earlier writes, and no later one."""
    moment = int(time.time()) + 1
    wait_until(lambda: time.time() > moment + 0.01, "the next second has begun")
    return moment


def wait_for_history(*servers: Server) -> None:
    wait_until(lambda: all(server.info("persistence").get("history_reach_seconds") for server in servers), "the history has begun")


def rewrite(*servers: Server) -> None:
    def is_idle(server: Server) -> bool:
        info = server.info("persistence")
        return not info["aof_rewrite_in_progress"] and not info["aof_rewrite_scheduled"]

    for server in servers:
        wait_until(lambda s=server: is_idle(s), "no rewrite runs")
        server.run("BGREWRITEAOF")
        wait_until(lambda s=server: is_idle(s), "the rewrite has ended")


def ctl_at(sandbox: Sandbox, place: Server | Deployment, *words: object) -> CtlResult:
    if isinstance(place, Deployment):
        return place.ctl(*words)
    return run_tool(sandbox, "torc-ctl", "--server", place.address, *words)


def backup_as_of(sandbox: Sandbox, place: Server | Deployment, moment: int) -> pathlib.Path:
    folder = sandbox.folder / ("backup-%d" % moment)
    status, output = ctl_at(sandbox, place, "backup", folder, "--as-of", iso(moment))
    assert status == 0, output
    return folder


def refusal(sandbox: Sandbox, place: Server | Deployment, moment: int) -> str:
    folder = sandbox.folder / "refused"
    status, output = ctl_at(sandbox, place, "backup", folder, "--as-of", iso(moment))
    assert status == 1 and not folder.exists(), output
    return output


@contextlib.contextmanager
def restored(sandbox: Sandbox, place: Server | Deployment, moment: int, target: Server) -> Iterator[pathlib.Path]:
    """Replaces the target's data with that of the moment. The backup lasts as long as the block."""
    folder = backup_as_of(sandbox, place, moment)
    status, output = ctl_at(sandbox, target, "--yes", "restore", folder, "--data-only")
    assert status == 0, output
    yield folder
    shutil.rmtree(folder)


def strings_as_of(sandbox: Sandbox, place: Server | Deployment, moment: int, target: Server) -> dict[str, str]:
    """The keys of database 0, but for the probe of Deployment. The backup's files must have each of them once."""
    with restored(sandbox, place, moment, target) as folder:
        saved = sum(int(line.split()[4]) for line in (folder / "manifest").read_text().splitlines() if line.startswith("data "))
    keys = target.run("KEYS", "*")
    assert len(keys) == saved
    return {key: value for key, value in zip(keys, target.run("MGET", "probe", *keys)[1:]) if key != "probe"}
