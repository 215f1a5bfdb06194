"""Any combination of edits works, or is refused before anything stops. A restart never applies what `apply` would refuse, and --shrink is
needed only if data is at risk."""
import copy
import itertools
import os
import socket

import pytest

from deployment.test_lending import MB, infos
from deployment.test_ready import KEYS, assert_refused, edit, is_ready, server_of, start
from lib import Certificates, ports, wait_until


def option(section="options", **values):
    return lambda d: d.settings.setdefault(section, {}).update({name.replace("_", "-"): value for name, value in values.items()})


def setting(**values):
    return lambda d: d.settings.update(values)


def new_address(d):
    d[0].host = d.settings["machines"][0]["host"] = "127.0.0.9"


def new_ports(d):
    d.settings["ports"]["server"] += 3


def new_password(d):
    d.password, d.settings["password-file"] = "new", "../new"
    (d.sandbox.folder / "new").write_text("new\n")


def new_tls(d):
    tls = Certificates(d.sandbox.folder / "tls", "ec")
    d.tls_options = tls.client_options()
    d.settings["tls"] = {"cert-file": tls.path("node.crt"), "key-file": tls.path("node.key"), "ca-cert-file": tls.path("ca.crt")}


EDITS = {"address": new_address, "ports": new_ports, "password": new_password, "tls": new_tls, "shards": setting(shards=2),
         "replicas": setting(replicas=1), "sizes": setting(memory="100mb", maxdisk="200mb"),
         "options": option(appendonly="yes", save="", databases=20, user="app on >own +ping")}


@pytest.mark.parametrize("pair", itertools.combinations(EDITS, 2), ids="+".join)
def test_two_edits_work_or_stop_nothing(sandbox, pair):
    d, machine = start(sandbox, password=None, sentinels=1, memory="8gb", options={"appendonly": "no"})
    client, pids = machine.client(), machine.pids()
    client.mset(KEYS)
    for name in pair:
        EDITS[name](d)
    d.write()
    done = machine.ctl("up", "--detach", check=False)
    if done.returncode:
        assert machine.pids() == pids and client.dbsize() == len(KEYS) and "'torc-ctl down" in done.stdout, done.stdout
        machine.ctl("down")
        machine.up()
    machine.ctl("--yes", "apply", "--force")
    assert is_ready(machine.up())
    assert machine.client(**getattr(d, "tls_options", {})).mget(*KEYS) == list(KEYS.values())


def test_a_state_that_cannot_work_is_refused(sandbox):
    d, machine = start(sandbox)
    first, path, (taken,) = copy.deepcopy(d.settings), str(sandbox.folder / "socket"), ports.claim(1)
    sandbox.on_close(ports.release, taken)
    with socket.create_server((machine.host, taken)):
        for reason, *changes in [("only one could start", option(unixsocket=path), setting(shards=2)),
                                 ("only one could start", option(view_port=taken), setting(replicas=1)),
                                 ("another process has", option("ports", view=taken)),
                                 ("would lock", option(maxclients=5)),
                                 ("would lock", option(maxclients=40), option("proxy-options", threads=16)),
                                 ("would lock", option("sentinel-options", maxclients=2)),
                                 ("could not reach", option(bind="127.0.0.1 -::1"))]:
            d.settings = copy.deepcopy(first)
            for change in changes:
                change(d)
            d.write()
            assert_refused(machine, reason)
    edit(d, shards=2, options={"unixsocket": "own.sock", "maxclients": 100})
    assert "holds only for the servers" in machine.ctl("--yes", "apply", "--force").stdout


def store(machine, megabytes):
    for batch in range(megabytes):
        machine.client().mset({"%d:%d" % (batch, i): os.urandom(4000) for i in range(250)})


def test_a_restart_keeps_what_apply_would_not_change(sandbox):
    def state():
        return [(info["maxmemory"], info["aof_enabled"]) for info in infos(machine)], server_of(machine).config_get("save")

    d, machine = start(sandbox, shards=2, memory="80mb")
    store(machine, 12)
    first, before = dict(d.settings), state()
    for change in {"memory": "12mb"}, {"shards": 1, "memory": "14mb"}, {"options": {"appendonly": "no"}}, {"options": {"save": ""}}:
        d.settings = dict(first)
        edit(d, **change)
        assert "add --shrink" in machine.ctl("--yes", "apply", check=False).stdout
        machine.ctl("down")
        assert "apply --shrink" in machine.up() and state() == before, change
    machine.ctl("--yes", "apply", "--shrink")
    machine.ctl("down")
    assert is_ready(machine.up()) and state() == ([(40 * MB, 0)] * 2, {"save": ""})


@pytest.mark.parametrize("line", ["maxmemory 100mb", "appendonly no", 'save ""'])
def test_a_restart_keeps_what_an_included_line_would_lower(sandbox, line):
    def state():
        return server_of(machine).config_get("maxmemory", "appendonly", "save")

    path = sandbox.folder / "a.conf"
    path.write_text("")
    _, machine = start(sandbox, sentinels=1, options={"include": str(path)})
    before = state()
    for _ in range(2):
        machine.ctl("down")
        path.write_text(line)
        assert not is_ready(machine.up()) and state() == before
    machine.ctl("--yes", "apply", "--shrink")
    after = state()
    machine.ctl("--yes", "down")
    assert is_ready(machine.up()) and state() == after != before


def test_a_restart_removes_no_password(sandbox):
    d, machine = start(sandbox, sentinels=1)
    machine.ctl("down")
    del d.settings["password-file"]
    d.write()
    assert "up --reset-passwords" in machine.ctl("up", "--detach", check=False).stdout and not machine.pids()
    assert is_ready(machine.ctl("up", "--detach", "--reset-passwords").stdout)
    machine.ctl("down")
    assert is_ready(machine.up())


def test_fewer_shards_and_machines_need_shrink_only_for_a_risk(sandbox):
    d, machine = start(sandbox, machines=3, shards=2, replicas=1, sentinels=1, memory="200mb")
    machine.client().mset(KEYS)
    for machines, shards, shrinks in (2, 2, False), (2, 1, False), (1, 1, True):
        edit(d, machines=d.settings["machines"][:machines], shards=shards)
        d.up(*d.machines[:machines])
        done = machine.ctl("--yes", "apply", check=False)
        assert (done.returncode, "add --shrink" in done.stdout) == (shrinks, shrinks), done.stdout
    assert machine.client().dbsize() == len(KEYS)


def test_a_removal_does_not_begin_if_a_slot_fits_no_shard(sandbox):
    d, machine = start(sandbox, shards=3, sentinels=1, options={"maxmemory": "24mb", "save": ""})
    for tag, batches in ("b", 34), ("c", 34), ("a", 68):
        for batch in range(batches):
            machine.client().mset({"{%s}%d:%d" % (tag, batch, i): os.urandom(4000) for i in range(50)})
    edit(d, shards=2)
    output = machine.ctl("--yes", "apply", check=False).stdout
    assert "slot 15495 may not fit" in output and "nothing was changed" in output, output


def test_idle_servers_can_get_much_less_memory(sandbox):
    d, machine = start(sandbox, shards=3, memory="16gb")
    edit(d, memory="90mb")
    machine.ctl("--yes", "apply")


@pytest.mark.parametrize("can_move", [True, False])
def test_more_shards_make_up_for_smaller_shares(sandbox, can_move):
    """Half of the data would not fit into the first new shard."""
    d, machine = start(sandbox, machines=2, replicas=1, sentinels=1, memory="60mb",
                       options={"maxmemory-policy": "allkeys-lru", "repl-backlog-size": "128kb", "save": ""})
    for i in range(3600):
        machine.client().set(i if can_move else "{b}%d" % i, os.urandom(10000))
    edit(d, shards=3)
    d.up()
    done = machine.ctl("--yes", "apply", check=False)
    assert (done.returncode == 0, "--shrink" not in done.stdout, machine.client().dbsize()) == (can_move, can_move, 3600), done.stdout


def test_a_rolling_restart_does_not_begin_with_a_file_that_up_refuses(sandbox):
    d, machine = start(sandbox, machines=2, replicas=1)
    machine.client(db=5).mset(KEYS)
    wait_until(lambda: server_of(machine, db=5).info("keyspace"), "this machine has keys")
    first, pids = copy.deepcopy(d.settings), machine.pids()
    for change in new_password, new_tls, option(hz="often"), option(databases=4):
        d.settings = copy.deepcopy(first)
        change(d)
        d.write()
        done = machine.ctl("down", check=False)
        assert done.returncode == 1 and "would refuse" in done.stdout and machine.pids() == pids, done.stdout
    machine.ctl("--yes", "down")
    d[1].ctl("down")  # the last one is no step of a rolling restart


def test_a_replaced_machine_needs_no_shrink_and_stays_out(sandbox):
    d, machine = start(sandbox, machines=3, replicas=2)
    new, old = d.add_machine(), d.machines.pop(2)
    old.ctl("down")
    del d.settings["machines"][2]
    d.write()
    new.up()
    machine.ctl("--yes", "apply")
    assert "later version" in old.ctl("up", "--detach", check=False).stdout
    assert not any(line[0] == "sentinel" and line[2].startswith(old.host) for line in d.record())
