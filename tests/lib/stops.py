"""What the tests of stopping a FileDeployment share."""
import os

from .wait import wait_until

PERSISTENCE = {"snapshots": {"appendonly": "no"}, "aof": {"appendonly": "yes", "save": ""}}


def start_without_service(*machines):
    for machine in machines:
        assert "Ready" not in machine.ctl("up", "--detach", "--timeout", 1, check=False).stdout


def wait_for_finding(machine, text):
    wait_until(lambda: text in machine.ctl("check", check=False).stdout, "check says: " + text)


def have_ended(*pids):
    return not any(os.path.exists("/proc/%d/cwd" % pid) for pid in pids)


def parent_of(pid):
    with open("/proc/%d/stat" % pid) as stat:
        return int(stat.read().split()[3])


def with_included_persistence(sandbox, options):
    """The same options, but after forget_limits a restart is enough to get less persistence."""
    path, rest = sandbox.folder / "persistence.conf", dict(options)
    path.write_text('appendonly %s\nsave "%s"\n' % (rest.pop("appendonly", "no"), rest.pop("save", "3600 1")))
    return {**rest, "include": str(path)}


def forget_limits(machine):
    """The next start reads the included files as they are, as it does after a reboot."""
    for path in machine.folder.glob("*/torc.limits"):
        path.unlink()
