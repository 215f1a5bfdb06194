"""Paths through torc-ctl."""
import signal

from lib import wait_until
from lib.nodes import Server
from lib.process import Process

from .. import groups
from ..case import Case, Condition
from ..groups import Group
from . import freeze, walks_held

SAVE_POINTS = ("--appendonly", "no", "--save", "3600 1")


def wait_for_snapshot(case: Case, tool: Process, source: Server) -> None:
    wait_until(lambda: not tool.is_running() or source.info("persistence")["rdb_bgsave_in_progress"], "the snapshot has begun")
    if not tool.is_running():
        case.finish(tool)


def back_up(case: Case) -> str:
    """Returns the backup's folder."""
    source, folder = case.fill(case.server()), str(case.sandbox.folder / "backup")
    groups.wait_for_files(source)
    case.begin()
    source_data = freeze(case)
    with walks_held(source):
        tool = case.start_ctl("--server", source.address, "backup", folder)
        wait_for_snapshot(case, tool, source)
        case.meanwhile(data=source_data)
    case.meanwhile(lambda: not tool.is_running(), source_data)
    case.finish(tool)
    return folder


def backup_restore(case: Case) -> Group:
    """A destination that is to crash has only snapshots, as by default."""
    folder = back_up(case)
    group = case.group(*(SAVE_POINTS if Condition.RESTART in case.conditions else ()))
    case.finish(case.start_ctl("--server", group.primary.address, "restore", folder, "--data-only"))
    return group


def import_file(case: Case) -> Group:
    folder = back_up(case)
    group = case.group()
    case.finish(case.start_ctl("--server", group.primary.address, "import", folder + "/shard-1.rdb"))
    return group


def start_import(case: Case, source: Server, group: Group, user: str, *options: str) -> Process:
    login = case.login(user)
    return case.start_ctl("--server", group.primary.address, "import", source.address, "--quiet-for", 1, *options,
                          *(("--source-user", login[0], "--source-password", login[1]) if login else ()))


def cut_over(case: Case, tool: Process) -> None:
    """The source gets no more writes, so the first cutover must succeed."""
    tool.signal(signal.SIGUSR1)
    wait_until(lambda: not tool.is_running() or "still gets writes" in tool.log(), "the cutover has ended")
    assert not tool.is_running(), tool.log()
    case.finish(tool)


def import_server(case: Case) -> Group:
    """Writes come during the copy, and while the import follows."""
    source = case.fill(case.server())
    group = case.group()
    groups.wait_for_files(source)
    case.begin()
    with walks_held(source):
        tool = start_import(case, source, group, "importer")
        wait_for_snapshot(case, tool, source)
        case.meanwhile()
    case.meanwhile(lambda: not tool.is_running() or "Following the source" in tool.log())
    wait_until(lambda: not tool.is_running() or "Following the source" in tool.log(), "the import follows")
    cut_over(case, tool)
    return group


def import_scan(case: Case) -> Group:
    """Writes come during the copy and after it, so that the cutover has keys to correct."""
    source = case.fill(case.server())
    group = case.group()
    case.begin()
    tool = start_import(case, source, group, "scanner", "--scan")
    case.meanwhile()
    wait_until(lambda: not tool.is_running() or "The source is copied" in tool.log(), "the source is copied")
    case.meanwhile()
    cut_over(case, tool)
    case.define_indexes(group.primary)
    return group
