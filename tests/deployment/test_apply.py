"""`torc-ctl apply` on deployments that `up` has started: under load, interrupted, twice at once, and from outdated files."""
import contextlib
import copy
import json
import ssl
import types

import pytest
import redis

from lib import Certificates, Counters, wait_until
from lib.file_deployment import FileDeployment
from lib.record import Record

MATCHES = "The deployment matches the file."
KEYS = {"key:%d" % i: str(i).encode() for i in range(300)}


def start(sandbox, **settings):
    d = FileDeployment(sandbox, **{"down_after_milliseconds": 10000, "proxy_options": {"request-timeout": 60000}, **settings})
    d.up()
    return d


def edit(d, **settings):
    d.settings.update({key.replace("_", "-"): value for key, value in settings.items()})
    d.write()


def set_passwords(d, *lines):
    (d.sandbox.folder / "password").write_text("".join(line + "\n" for line in lines))


def record(d):
    return Record(d[0].ctl("export").stdout)


def addresses(d):
    """Of the servers, and of the sentinels."""
    now = record(d)
    return [member.address for member in now.members], list(now.sentinels.values())


def client(d, address, **options):
    host, port = address.split(":")
    return redis.Redis(host, int(port), **{"password": d.password, "decode_responses": True, **options})


def on_servers(d, option, **options):
    return {client(d, address, **options).config_get(option)[option] for address in addresses(d)[0]}


def load(d, prefix="load:", **options):
    """Clients of the first machine's proxy."""
    proxy = types.SimpleNamespace(client=lambda **_: d[0].client(**options))
    return Counters(types.SimpleNamespace(sandbox=d.sandbox, proxy=proxy, wait_for_writes=lambda: None), 4, prefix, pause_s=0.01)


def refused(machine, *flags):
    done = machine.ctl("--yes", "apply", *flags, check=False)
    assert done.returncode == 1, done.stdout
    return done.stdout


def assert_matches(d):
    assert d[0].ctl("--dry-run", "apply").stdout.strip().endswith(MATCHES)


def accepts(d, address, password):
    with contextlib.suppress(redis.AuthenticationError, redis.ResponseError):
        return client(d, address, password=password).ping()
    return False


def all_addresses(d):
    servers, sentinels = addresses(d)
    return [*servers, *sentinels, *("%s:%d" % (machine.host, d.settings["ports"]["proxy"]) for machine in d.machines)]


def test_grow_and_shrink_under_load(sandbox):
    """A machine and a shard come, another machine and the shard go, and clients see no error."""
    d = start(sandbox, zones="abc", shards=2, replicas=1, acks=1)
    d[0].client().mset(KEYS)
    assert_matches(d)
    with load(d) as counters:
        d.add_machine("d")
        edit(d, shards=3, acks_zone="other")
        before = addresses(d)
        assert "run 'torc-ctl up' with this file on" in refused(d[0]) and addresses(d) == before
        d.up(*d.machines[1:])
        d[0].ctl("--yes", "apply")
        assert len(record(d).slots) == 3 and any(address.startswith(d[3].host) for address in addresses(d)[0])
        counters.wait_for_progress()

        gone = d.machines.pop(1)
        del d.settings["machines"][1]
        edit(d, shards=2)
        d.up(*d.machines[1:])
        assert "%s has left" % gone.host in d[0].ctl("--yes", "apply").stdout
        gone.ctl("down")
        counters.wait_for_progress()
    counters.assert_undisturbed()
    servers, sentinels = addresses(d)
    assert (len(servers), len(sentinels)) == (4, 3) and not any(a.startswith(gone.host) for a in servers + sentinels)
    assert len(d[0].pids()) == sum(a.startswith(d[0].host) for a in all_addresses(d))
    assert d[0].client().mget(*KEYS) == list(KEYS.values())
    assert d[0].ctl("status").stdout.count("wait for 1 of its replicas in other zones") == 2


def test_remove_shards_and_a_primary_machine(sandbox):
    """Two shards go at once, the last primary hands over as its machine leaves, and the remaining servers get the freed memory."""
    d = start(sandbox, shards=3, replicas=1, memory="600mb")
    d[0].client().mset(KEYS)
    assert on_servers(d, "maxmemory") == {str(300 << 20)}
    now = record(d)
    primary, = [member.address for member in now.members if member.id == now.groups["shard-1"].primary_id]
    index, = [i for i, machine in enumerate(d.machines) if primary.startswith(machine.host)]
    del d.machines[index], d.settings["machines"][index]
    with load(d) as counters:
        edit(d, shards=1)
        d.up()
        output = d[0].ctl("--yes", "apply", "--shrink").stdout
        counters.wait_for_progress()
    counters.assert_undisturbed()
    assert "%s is a primary" % primary in output and "shard-2 -> shard-3" not in output
    assert list(record(d).groups) == ["shard-1"] and on_servers(d, "maxmemory") == {str(600 << 20)}
    assert d[1].client().mget(*KEYS) == list(KEYS.values())


def test_replace_a_failed_machine(sandbox):
    """A machine that is down blocks changes until the file drops it. Then a new password and new options work in the same run."""
    d = start(sandbox, replicas=2, acks=1)
    d[0].client().mset(KEYS)
    d[2].ctl("down")
    set_passwords(d, d.password, "next")
    edit(d, options={"maxmemory": "1gb"})
    assert "run 'torc-ctl up' with this file on %s" % d[2].host in refused(d[0])
    assert not any(accepts(d, address, "next") for address in addresses(d)[1] if not address.startswith(d[2].host))
    d.add_machine()
    del d.machines[2], d.settings["machines"][2]
    d.write()
    d.up(d[2])
    d[0].ctl("--yes", "apply", "--shrink")
    assert all(accepts(d, address, "next") for address in all_addresses(d))
    assert on_servers(d, "maxmemory") == {str(1 << 30)} and d[2].client().mget(*KEYS) == list(KEYS.values())
    d[0].ctl("check")


@pytest.mark.quick
def test_options_and_outdated_files(sandbox):
    """Options are set and reset. Neither an older file nor an edited copy of one takes anything away on --yes."""
    d = start(sandbox, machines=1, replicas=1, options={"timeout": 300})
    first = copy.deepcopy(d.settings)
    d[0].ctl("config", "set", "hz", 20)
    edit(d, acks=1, options={"maxmemory": "100mb", "save": ["60 1", "10 100"], "replica-priority": 7},
         proxy_options={"read-policy": "fresh"}, sentinel_options={"maxclients": 500})
    assert "maxmemory from '0' to '100mb'" in d[0].ctl("--dry-run", "apply").stdout and on_servers(d, "maxmemory") == {"0"}
    assert "nothing was changed" in d[0].ctl("apply", check=False).stdout
    events = [json.loads(line)["event"] for line in d[0].ctl("--json", "--yes", "apply").stdout.splitlines() if line.startswith("{")]
    assert events.count("difference") == events.count("step") > 0 and events.index("done") == len(events) - 1
    assert [on_servers(d, name) for name in ("maxmemory", "save", "replica-priority", "timeout", "hz")] == [
        {"104857600"}, {"60 1 10 100"}, {"7"}, {"0"}, {"20"}]
    assert d[0].client().config_get("read-policy") == {"read-policy": "fresh"}
    assert client(d, addresses(d)[1][0]).execute_command("SENTINEL", "OPTIONS", "GET", "maxclients") == ["maxclients", "500"]

    d.settings = first
    d.write()
    assert "--revert" in refused(d[0], "--shrink")
    edit(d, options={"timeout": 200})
    assert "add --shrink" in refused(d[0])
    assert record(d).groups["shard-1"].acks == 1 and on_servers(d, "timeout") == {"0"}
    edit(d, options={"timeout": "soon"})
    assert "deployment.yaml:" in refused(d[0])
    edit(d, options={"timeout": 300})
    d[0].ctl("--yes", "apply", "--revert")
    assert record(d).groups["shard-1"].acks == 0 and (on_servers(d, "timeout"), on_servers(d, "maxmemory")) == ({"300"}, {"0"})
    assert d[0].client().config_get("read-policy") == {"read-policy": "primary"}


def test_option_that_needs_a_restart(sandbox):
    """Only after `up` on every machine can a restart change it. Until then, `apply` restarts nothing."""
    d = start(sandbox, machines=2, replicas=1)
    with load(d) as counters:
        edit(d, options={"tcp-backlog": 100})
        runs = [client(d, address).info("server")["run_id"] for address in addresses(d)[0]]
        output = refused(d[0])
        assert "'up' must have run with this file on %s" % d[1].host in output and "lacks the change" in output
        assert runs == [client(d, address).info("server")["run_id"] for address in addresses(d)[0]]
        d.up(d[1])
        d[0].ctl("--yes", "apply")
        counters.wait_for_progress()
    counters.assert_undisturbed()
    assert on_servers(d, "tcp-backlog") == {"100"}


def test_change_the_password(sandbox):
    """Both passwords work in between, whatever restarts. Afterwards the old one is refused, also after a restart of everything."""
    d = start(sandbox, replicas=2, acks=1)
    old = d.password

    def restart(machine):
        machine.ctl("down")
        machine.up()

    with load(d, "old:", password=old) as old_clients:
        set_passwords(d, old, "new")
        restart(d[1])
        d[0].ctl("--yes", "apply")
        assert all(accepts(d, address, password) for address in all_addresses(d) for password in (old, "new"))
        old_clients.wait_for_progress()
    d.password = "new"
    with load(d, "new:", password="new") as new_clients:
        set_passwords(d, "new")
        restart(d[2])
        d[0].ctl("--yes", "apply")
        d[0].ctl("failover", "shard-1")
        new_clients.wait_for_progress()
    old_clients.assert_undisturbed()
    new_clients.assert_undisturbed()
    assert not any(accepts(d, address, old) for address in all_addresses(d))
    set_passwords(d, old, "new")
    assert "this password file was applied before" in refused(d[1])
    set_passwords(d, "new")
    d.down()
    d.up()
    assert not any(accepts(d, address, old) for address in all_addresses(d))
    assert not any(old in path.read_text() for machine in d.machines for path in machine.folder.glob("*/torc.conf"))


def test_replaced_proxy_follows_the_password(sandbox):
    """A proxy's process from before a restart keeps its clients, and needs the new password for its next connection."""
    d = start(sandbox, machines=1, replicas=1)
    connection = d[0].client(single_connection_client=True)
    former = connection.info("server")["process_id"]
    edit(d, proxy_options={"tcp-backlog": 100})
    for lines in [d.password], [d.password, "new"], ["new"]:
        set_passwords(d, *lines)
        d[0].ctl("--yes", "apply")
    d.password = "new"
    wait_until(lambda: connection.config_get("server-password") == {"server-password": "new"}, "the former process has the password")
    d[0].ctl("failover", "shard-1")
    assert connection.set("key", "value") and connection.info("server")["process_id"] == former != d[0].pids()["proxy"]


def test_replace_a_password_at_once(sandbox):
    """The first password of a deployment needs only the file. A leaked one is given on the command line."""
    d = start(sandbox, machines=1, replicas=1, password=None)
    for old, new in (None, "first"), ("first", "second"):
        set_passwords(d, new)
        edit(d, password_file="../password")
        d[0].ctl(*(["-a", old, "--server-password", old] if old else []), "--yes", "apply")
        d.password = new
        assert all(accepts(d, address, new) and not accepts(d, address, old) for address in all_addresses(d))
        d[0].ctl("failover", "shard-1")
        assert d[0].client().set("key", new)


def test_new_certificate(sandbox):
    """Every kind of process presents the certificate at the file's new path."""
    tls = Certificates(sandbox.folder / "tls", "ec")
    tls.issue("renewed")

    def files(name):
        return {"cert-file": tls.path(name + ".crt"), "key-file": tls.path(name + ".key"), "ca-cert-file": tls.path("ca.crt")}

    def presented(address):
        connection = client(d, address, **tls.client_options()).connection_pool.get_connection("PING")
        return ssl.DER_cert_to_PEM_cert(connection._sock.getpeercert(True))

    d = start(sandbox, machines=1, replicas=1, tls=files("node"))
    with load(d, **tls.client_options()) as counters:
        edit(d, tls=files("renewed"))
        d[0].ctl("--yes", "apply")
        counters.wait_for_progress()
    counters.assert_undisturbed()
    assert {presented(address) for address in all_addresses(d)} == {(tls.folder / "renewed.crt").read_text()}


def prepare_large_change(sandbox):
    """Returns a deployment whose file asks for a step of almost every kind, with its new processes started."""
    d = start(sandbox, machines=2, shards=2, replicas=1, acks=1, options={"timeout": 300})
    d[0].client().mset(KEYS)
    d.add_machine()
    set_passwords(d, d.password, "next")
    edit(d, shards=3, options={"maxmemory": "1gb"}, proxy_options={"request-timeout": 50000})
    d.up()
    return d


def assert_large_change_is_made(d):
    assert_matches(d)
    assert len(record(d).slots) == 3 and (on_servers(d, "timeout"), on_servers(d, "maxmemory")) == ({"0"}, {str(1 << 30)})
    assert all(accepts(d, address, "next") for address in all_addresses(d))
    assert d[2].client().mget(*KEYS) == list(KEYS.values())


def test_killed_in_each_step(sandbox):
    """Each run is killed as soon as it begins a step that no earlier run has begun. The last one finishes."""
    d = prepare_large_change(sandbox)
    begun = set()

    def new_steps(run):
        return {line for line in run.log().splitlines() if line.startswith("==> ")} - begun

    with load(d) as counters:
        while True:
            run = d[0].spawn("--yes", "apply")
            wait_until(lambda: new_steps(run) or not run.is_running(), "a new step begins")
            if not new_steps(run):
                break
            begun |= new_steps(run)
            run.kill()
        assert run.wait() == 0, run.log()
        counters.wait_for_progress()
    assert len(begun) >= 5
    counters.assert_undisturbed()
    assert_large_change_is_made(d)


@pytest.mark.soak
def test_two_at_once(sandbox):
    """One of them may give up, but together they do no harm, and a repetition finishes."""
    d = prepare_large_change(sandbox)
    with load(d) as counters:
        runs = [machine.spawn("--yes", "apply") for machine in d.machines[:2]]
        assert {run.wait(120) for run in runs} <= {0, 1}
        d[0].ctl("--yes", "apply")
        counters.wait_for_progress()
    counters.assert_undisturbed()
    assert_large_change_is_made(d)
