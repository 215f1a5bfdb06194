"""Only the current passwords work, however they were changed, and that of the applications reveals no other."""
import hashlib
import os
import re
import signal
import subprocess

import pytest
import redis

from lib import TIMEOUT_S, wait_until
from lib.file_deployment import FileDeployment


def start(sandbox, machines=1, **settings):
    d = FileDeployment(sandbox, machines=machines, down_after_milliseconds=10000, **settings)
    d.up()
    return d


def set_password(d, password):
    d.password = password
    d.settings.pop("password-file", None)
    if password:
        (d.sandbox.folder / "password").write_text(password + "\n")
        d.settings["password-file"] = "../password"
    d.write()


def accepts(machine, kind, password):
    try:
        return machine.client(machine.deployment.settings["ports"][kind], password=password).ping()
    except (redis.ConnectionError, redis.ResponseError):
        return False


def assert_only_current(d, *others):
    for machine in d.machines:
        for kind in "server", "sentinel", "proxy":
            assert {password for password in (d.password, *others) if accepts(machine, kind, password)} == {d.password}, kind
        assert machine.client().set("key", "value")


def refusal(machine):
    done = machine.ctl("up", "--detach", check=False)
    assert done.returncode == 1, done.stdout
    return done.stdout


def follow(machine, advice):
    for words in map(str.split, re.findall(r"'torc-ctl ([^']*)'", advice)):
        machine.ctl("--yes", *words, *["--detach"] * (words[0] == "up"))


def test_each_edit_takes_effect_after_any_other(sandbox):
    d = start(sandbox, password="first")
    machine, used = d[0], {None, "first"}
    for password, way in [("second", "apply"), ("third", "restart"), ("fourth", "up"), (None, "apply"), ("fifth", "restart"),
                          ("third", "advice"), (None, "advice")]:
        set_password(d, password)
        if way == "up":
            assert "'torc-ctl apply'" in refusal(machine)
        if way in ("up", "apply"):
            machine.ctl("--yes", "apply", "--shrink")
        else:
            machine.ctl("down")
        if way == "advice":
            follow(machine, refusal(machine))
        assert "Ready" in machine.up(), (password, way)
        assert_only_current(d, *used)
        assert not (machine.folder / "former-passwords").exists()
        used.add(password)


def test_a_repeated_line_hides_no_other_password(sandbox):
    def apply(*lines):
        (sandbox.folder / "password").write_text("\n".join(lines))
        d[0].ctl("--yes", "apply")
        for kind in "server", "sentinel", "proxy":
            assert {word for word in ("first", "second", "third") if accepts(d[0], kind, word)} == set(lines), kind

    d = start(sandbox, password="first")
    d.password = "second"
    apply("second", "second")
    d[0].client(d.settings["ports"]["server"]).execute_command("ACL", "SETUSER", "default", ">first")  # as after an interrupted apply
    apply("second", "second")
    apply("second", "third")


@pytest.mark.parametrize("old", [None, "old"])
def test_one_machine_does_not_restart_with_another_password(sandbox, old):
    d = start(sandbox, machines=3, password=old)
    set_password(d, "new")
    d[2].ctl("--yes", "down")
    assert "'torc-ctl apply'" in refusal(d[2]) and not d[2].pids()
    d[2].ctl("--yes", "apply")
    assert_only_current(d, old)


def test_a_machine_that_missed_the_change_catches_up(sandbox):
    d = start(sandbox, machines=3, password="first", acks=1)
    set_password(d, "old")
    d[0].ctl("--yes", "apply")
    for machine in reversed(d.machines):
        machine.ctl("down")
    set_password(d, "new")
    d.up(d[0], d[1])
    set_password(d, "old")
    assert "outdated" in refusal(d[2]) and not d[2].pids()
    set_password(d, "new")
    d[2].up()
    assert_only_current(d, "first", "old")


def test_a_password_from_run_time_survives_a_crash_and_stops_up(sandbox):
    d = start(sandbox, password=None)
    machine = d[0]
    with pytest.raises(redis.ResponseError, match="locked out"):
        machine.client().execute_command("ACL", "SETUSER", "default", ">mine")
    for kind, command in [("proxy", "CONFIG SET requirepass mine"), ("server", "CONFIG SET requirepass mine"),
                          ("sentinel", "ACL SETUSER default >mine"), ("server", "GUARD SHARE ACL SETUSER default >mine")]:
        machine.client(d.settings["ports"][kind]).execute_command(*command.split())
        if kind == "proxy":
            os.kill(machine.pids()["proxy"], signal.SIGKILL)
            wait_until(lambda: accepts(machine, "proxy", "mine"), "the proxy is back with the password")
        machine.ctl("down")
        advice = refusal(machine)
        assert re.search(kind + r"\S* was changed at run time", advice)
        follow(machine, advice)
        assert_only_current(d, "mine")


def test_a_proxy_that_missed_the_change_rejects_the_revoked_password(sandbox):
    d = FileDeployment(sandbox, machines=2, sentinels=1, proxy_password_file="outer")
    back, front = d.machines
    d.settings["machines"][1]["run"] = ["proxy"]
    d.write()
    for machine in d.machines:
        (machine.home / "outer").write_text("old\n")
    d.up()
    front.ctl("down")
    back.ctl("down")
    (back.home / "outer").write_text("new\n")
    back.up()
    back.ctl("down")
    front.ctl("up", "--detach", "--timeout", 1, check=False)
    early = front.client(password="old", single_connection_client=True)
    assert early.echo("in")
    back.up()
    wait_until(lambda: not accepts(front, "proxy", "old") and "revoked" in (front.folder / "proxy.log").read_text(), "the proxy knows")
    with pytest.raises((redis.ConnectionError, redis.ResponseError)):
        early.get("key")
    assert "outdated" in refusal(front)
    for machine in d.machines:
        assert re.findall(r"The proxy (\S+):\d+ accepts no", machine.ctl("check", check=False).stdout)[-1] == front.host
    (front.home / "outer").write_text("new\n")
    front.ctl("down")
    front.up()
    assert "The proxy" not in back.ctl("check", check=False).stdout
    assert front.client(password="new").set("key", "value")


def test_a_restart_does_not_revoke_the_password_of_a_proxy_that_it_cannot_see(sandbox):
    (sandbox.folder / "outer").write_text("old\n")
    d = FileDeployment(sandbox, machines=2, sentinels=1, proxy_password_file="../outer")
    d.settings["machines"][1]["run"] = ["proxy"]
    for number, machine in enumerate(d.machines, 20):  # each stands for the machine's own 127.0.0.1
        d.settings["proxy-options"] = {"bind": "127.0.1.%d" % number}
        d.write(machine)
    d.up()
    d[0].ctl("down")
    (sandbox.folder / "outer").write_text("new\n")
    assert "hides the proxy" in d[0].up()
    assert not any("revoked" in line for line in d.record())


def test_the_password_of_applications_does_not_reveal_the_internal_one(sandbox):
    (sandbox.folder / "outer").write_text("outer\n")
    d = start(sandbox, password="inner-1", proxy_password_file="../outer", options={"slowlog-log-slower-than": 0, "slowlog-max-len": 9999})
    client = d[0].client(password="outer", single_connection_client=True)
    client.response_callbacks.clear()
    with d[0].client(password="outer").monitor() as monitor:
        set_password(d, "inner-2")
        d[0].ctl("--yes", "apply")
        client.echo("end")
        shown = list(iter(lambda: monitor.next_command()["command"], "ECHO end"))
    shown += [client.execute_command(*command.split()) for command in (
        "CONFIG GET *", "CONFIG GET PRIMARYAUTH", "CONFIG GET * SHARD", "CONFIG GET * SHARD shard-1", "ACL LIST", "ACL GETUSER default",
        "ACL LOG", "SLOWLOG GET -1", "INFO everything", "INFO SHARD shard-1 everything", "CLIENT LIST")]
    assert not re.findall(".{60}(?:inner-|%s)" % hashlib.sha256(b"inner-2").hexdigest(), repr(shown))
    d[0].client(d.settings["ports"]["server"]).execute_command("ACL", "SETROLE", "admin", "+@all")
    for command in ("CONFIG SET server-password outer", "CONFIG SET requirepass ", "CONFIG SET requirepass outer SHARD",
                    "CONFIG SET sentinels %s:%d" % (d[0].host, d.settings["ports"]["sentinel"]), "CONFIG SET replica-announce-ip " + d[0].host,
                    "SHUTDOWN RESTART", "SHUTDOWN HALT", "ACL SETROLE boss +config", "ACL SETUSER boss role=admin",
                    "ACL SETUSER default >outer", "ACL SETUSER boss on nopass +@all", "ACL SETUSER boss (+config|get ~*)"):
        with pytest.raises(redis.exceptions.NoPermissionError):
            client.execute_command(*command.split(" "))
    with pytest.raises(redis.ResponseError, match="not allowed from script"):
        client.eval("return redis.call('CONFIG', 'GET', 'masterauth')", 0)
    with pytest.raises(redis.ResponseError, match="inside MULTI"):
        client.pipeline().config_get("masterauth").execute()
    assert client.execute_command("ACL", "SETUSER", "shop", "+@all", "-@admin") and client.config_set("maxmemory", "1gb")
    d[0].client(d.settings["ports"]["server"]).execute_command("ACL", "SETUSER", "shop", "+@admin")
    with pytest.raises(redis.exceptions.NoPermissionError):
        client.execute_command("ACL", "SETUSER", "shop", "on", ">mine")
    assert not accepts(d[0], "proxy", "inner-2")
    assert client.auth("inner-2") and client.config_get("masterauth") == [b"masterauth", b"inner-2"]


def test_the_password_of_the_servers_needs_no_second_auth(sandbox):
    """The torc-ctl of 0.3.0 sends none, and compares this value."""
    (sandbox.folder / "other").write_text("other\n")
    d = start(sandbox, sentinel_password_file="../other")
    assert d[0].client().config_get("sentinel-password") == {"sentinel-password": "other"}


def test_the_cache_of_digests_is_private_and_may_be_damaged(sandbox):
    d = start(sandbox)
    cache, applied = d[0].folder / "digests", [line for line in d.record() if line[0] == "applied"]
    whole = cache.read_text()
    for content in whole, whole[:70], "":
        cache.write_text(content)
        inode = cache.stat().st_ino
        d[0].ctl("apply")
        assert applied[0] in d.record() and sorted(cache.read_text().split()) == sorted(whole.split())
        assert (cache.stat().st_ino == inode) == (content == whole) and cache.stat().st_mode & 0o077 == 0


def test_a_changed_user_is_in_force_at_the_proxies_when_done(sandbox):
    d = start(sandbox, machines=2)
    without_file = [sandbox.program("torc-ctl"), "-s", "%s:%d" % (d[0].host, d.settings["ports"]["sentinel"]), "-a", d.password]
    for ctl, change in [(d[0].command(), "set app resetpass >new"), (d[0].command(), "set app -get"), (d[0].command(), "delete app"),
                        (without_file, "set app off")]:
        d[0].ctl("user", "set", "app", "on", ">old", "~*", "+@all")
        assert [machine.client(username="app", password="old").get("key") for machine in d.machines] == [None, None]
        subprocess.run([*ctl, "user", *change.split()], check=True, timeout=TIMEOUT_S)
        for machine in d.machines:
            with pytest.raises((redis.AuthenticationError, redis.ResponseError)):
                machine.client(username="app", password="old").get("key")


def test_ctl_restarts_and_halts_proxies_that_have_their_own_password(sandbox):
    (sandbox.folder / "outer").write_text("outer\n")
    d = start(sandbox, machines=2, proxy_password_file="../outer")
    d.settings["proxy-options"] = {"tcp-backlog": 100}
    d.write()
    d.up()
    assert "Restarting the proxy" in d[0].ctl("--yes", "apply").stdout
    d[0].ctl("--yes", "down", "--all")
    wait_until(lambda: not d[1].pids(), "the other machine's processes have ended")


def test_scheduled_backups_outlast_a_new_password(sandbox):
    d, folder = start(sandbox), sandbox.folder / "backups"
    assert "password-file" in d[0].ctl("config", "set", "requirepass", "new", check=False).stdout

    def await_backups():
        """One may have begun earlier."""
        before = set(folder.glob("*[0-9]"))
        wait_until(lambda: len(set(folder.glob("*[0-9]")) - before) > 1, "there are two more backups")

    with subprocess.Popen([*d[0].command(), "backup", str(folder), "--every", "1"], stdout=subprocess.DEVNULL) as scheduler:
        try:
            await_backups()
            (sandbox.folder / "new").write_text("new\n")
            d.settings["password-file"] = "../new"
            d.write()
            await_backups()
            d[0].ctl("--yes", "apply")
            await_backups()
        finally:
            scheduler.kill()
