"""`torc-ctl status` and `check` for a server without sentinels."""
import json
import subprocess

import pytest

from lib import TIMEOUT_S, wait_until


def ctl(sandbox, *words):
    return subprocess.run([sandbox.program("torc-ctl"), *words], cwd=sandbox.folder, capture_output=True, text=True, timeout=TIMEOUT_S,
                          check=False)


def test_both_ends_of_a_link_are_shown(sandbox):
    primary, replica = sandbox.server("--appendonly", "yes", "--save", "3600 1"), sandbox.server("--save", "")
    primary.run("SET", "key", 1)
    replica.follow(primary)
    wait_until(lambda: "replica  %s  lag" % replica.address in ctl(sandbox, "--server", primary.address, "status").stdout, "it is online")
    done = ctl(sandbox, "--server", primary.address, "check")
    assert done.returncode == 0 and "persistence: append-only file and snapshots\nNothing is wrong." in done.stdout
    shown = json.loads(ctl(sandbox, "--server", replica.address, "--json", "check").stdout)
    expected = {"role": "replica", "primary": primary.address, "link_up": True, "keys": 1, "persistence": "none", "problems": []}
    assert {name: shown[name] for name in expected} == expected

    primary.stop()
    wait_until(lambda: "not connected to a primary" in ctl(sandbox, "--server", replica.address, "check").stdout, "the link is down")
    for server, command, code in (replica, "check", 1), (replica, "status", 0), (primary, "check", 1), (primary, "status", 1):
        assert ctl(sandbox, "--server", server.address, command).returncode == code


def fail_snapshot(server):
    (server.folder / "dump.rdb").mkdir()
    server.run("BGSAVE")


def load_slowly(server):
    server.client().mset({i: i for i in range(2000)})
    server.run("SAVE")
    server.stop()
    server.options += ["--key-load-delay", 50000]
    server.start_listening()


FAULTS = {
    "has reached maxmemory": lambda server: server.run("CONFIG", "SET", "maxmemory", 1),
    "fewer replicas in sync": lambda server: server.run("CONFIG", "SET", "min-replicas-to-write", 1),
    "to disk has failed": fail_snapshot,
    "loading its data": load_slowly,
}


@pytest.mark.parametrize("finding", FAULTS)
def test_check_fails_for_a_fault(sandbox, finding):
    server = sandbox.server("--save", "")
    FAULTS[finding](server)
    wait_until(lambda: finding in ctl(sandbox, "--server", server.address, "status").stdout, finding)
    assert ctl(sandbox, "--server", server.address, "check").returncode == 1


@pytest.mark.usefixtures("network")
@pytest.mark.parametrize("managed, code", [("no", 0), ("yes", 1)])
def test_a_local_server_is_found_unless_it_should_have_sentinels(sandbox, managed, code):
    sandbox.server("--sentinel-managed", managed, port=6379, start=False).start_listening()
    wait_until(lambda: ctl(sandbox, "check").returncode == code, "it has started")
    assert ("no sentinel answers" in ctl(sandbox, "status").stderr) == bool(code)
    assert "--server" not in ctl(sandbox, "export").stderr
