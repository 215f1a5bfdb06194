"""`check` fails when applications are not served, and passes for a deployment that matches its file."""
import contextlib
import json
import os
import signal

import pytest

from lib import Certificates, wait_until
from lib.file_deployment import FileDeployment
from lib.stops import parent_of


def start(sandbox, **settings):
    d = FileDeployment(sandbox, **{"machines": 1, "shards": 2, "replicas": 0, "sentinels": 1, "down_after_milliseconds": 10000, **settings})
    d.up()
    return d, d[0]


def problems(machine, *words):
    done = machine.ctl("--json", "check", *words, check=False)
    found = json.loads(done.stdout)["problems"]
    assert done.returncode == bool(found)
    return "\n".join(found)


def await_health(machine):
    wait_until(lambda: not problems(machine), "check passes", pause_s=0.2)


@contextlib.contextmanager
def hanging(*pids):
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def test_what_the_file_asks_for_is_a_notice_and_less_is_a_problem(sandbox):
    d, machine = start(sandbox)
    await_health(machine)
    assert machine.client().info("stats")["keyspace_misses"] == 0
    shown = json.loads(machine.ctl("--json", "top").stdout)["findings"]
    assert [f["kind"] for f in shown if "no replica" in f["text"] or "one sentinel" in f["text"]] == ["notice"] * 3

    d.settings.update(shards=3, replicas=1, sentinels=3)
    d.write()
    found = problems(machine, "--ignore-placement")
    for present in "2 shards", "0 replicas", "1 sentinel":
        assert "has %s, but the deployment file asks for" % present in found


@pytest.mark.parametrize("variant", ["plain", "tls", "renamed", "no slots", "pinned", "bound"])
def test_a_proxy_that_cannot_use_one_shard_is_an_outage(sandbox, variant):
    """The sentinels see nothing wrong, because only the proxy's user is locked out."""
    tls = Certificates(sandbox.folder / "tls", "ec") if variant == "tls" else None
    settings = {"options": {"user": "proxy on nopass ~* &* +@all"}, "proxy_options": {"server-user": "proxy"}}
    if tls:
        settings["tls"] = {"cert-file": tls.path("node.crt"), "key-file": tls.path("node.key"), "ca-cert-file": tls.path("ca.crt")}
    settings["options"].update({"renamed": {"rename-command": "GET FETCH"}, "no slots": {"cluster-enabled": "no"}}.get(variant, {}))
    if variant == "bound":
        settings["proxy_options"]["bind"] = "127.0.0.1"
    d, machine = start(sandbox, shards=1 if variant == "no slots" else 2, **settings)
    if variant == "pinned":
        machine.ctl("--yes", "pin", "--db", 0)
    await_health(machine)
    assert "not tested" not in machine.ctl("status").stdout

    last = machine.client(d.settings["ports"]["server"] + d.settings["shards"] - 1, **(tls.client_options() if tls else {}))
    last.execute_command("ACL", "DELUSER", "proxy")
    assert "A request through the proxy" in problems(machine)
    if variant == "plain":
        machine.client(d.settings["ports"]["server"]).execute_command("ACL", "DELUSER", "proxy")  # or unequal users may stop it first
        done = machine.ctl("--yes", "upgrade", check=False)
        assert done.returncode == 1 and "A request through the proxy" in done.stdout and "All processes run" not in done.stdout, done.stdout


def test_proxies_that_hang_are_an_outage(sandbox):
    d, machine = start(sandbox, machines=2, shards=1)
    with hanging(*(each.pids()["proxy"] for each in d.machines)):
        found = problems(machine)
        assert all("The proxy %s:" % each.host in found for each in d.machines)
        assert "Problem: The proxy" in machine.ctl("--yes", "acks", "shard-1", 0).stdout
    await_health(machine)


def test_sizes_are_read_as_written_and_compared_with_the_machines(sandbox):
    d, machine = start(sandbox, machines=2, memory="0.5Gi", options={"repl-backlog-size": "1.5 MB"})
    server = machine.client(d.settings["ports"]["server"])
    assert server.config_get("maxmemory", "repl-backlog-size") == {"maxmemory": str(1 << 29), "repl-backlog-size": str(3 << 19)}
    assert "Warning" not in machine.ctl("--yes", "apply").stdout
    machine.ctl("config", "set", "repl-backlog-size", "2Mi")
    assert server.config_get("repl-backlog-size") == {"repl-backlog-size": str(2 << 20)}

    d.settings.update(memory="500tb", maxdisk="500tb")
    d.write()
    for command, machines in ("up", 1), ("apply", 2):
        output = machine.ctl("--dry-run", command, check=False).stdout
        assert (output.count("Warning: 'memory' gives"), output.count("Warning: 'maxdisk' gives")) == (machines, 1), output


def test_status_abbreviates_scattered_slots(sandbox):
    _, machine = start(sandbox)
    scattered = ",".join(map(str, range(0, 40, 2)))
    machine.ctl("--yes", "move", "shard-2", scattered)
    assert "14,... (8212 slots in 21 ranges" in machine.ctl("status").stdout
    assert scattered in machine.ctl("--json", "status").stdout


def test_commands_name_recover_when_most_machines_are_lost(sandbox):
    d, machine = start(sandbox, machines=3, shards=1, replicas=2, sentinels=3)
    for lost in d[1], d[2]:
        for pid in parent_of(lost.pids()["proxy"]), *lost.pids().values():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        d.add_machine()
    del d.settings["machines"][1:3]
    d.write()
    sentinel = machine.client(d.settings["ports"]["sentinel"])
    wait_until(lambda: sentinel.info("sentinel")["sentinel_majority"] == "lost", "the majority is lost")
    for caller, *words in [(d[3], "up", "--detach", "--timeout", 2), (d[4], "up", "--detach", "--timeout", 2),
                           (machine, "--yes", "apply", "--shrink"), (machine, "backup", sandbox.folder / "backup")]:
        done = caller.ctl(*words, check=False)
        assert done.returncode == 1 and "'torc-ctl recover'" in done.stdout and "Starting again" not in done.stdout, done.stdout


@pytest.mark.parametrize("key, places", [("zone", {"zones": "ab"}), ("site", {"sites": "a b"})])
def test_a_placement_that_the_file_dictates_is_a_notice(sandbox, key, places):
    d, machine = start(sandbox, machines=2, shards=1, replicas=1, sentinels=3, **places)
    wait_until(lambda: "The loss of the " + key in machine.ctl("status").stdout, "the sentinels know the places", pause_s=0.2)
    await_health(machine)
    d.settings["machines"][1][key] = "c"
    d.write()
    assert "The loss of the " + key in problems(machine)
