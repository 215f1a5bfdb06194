"""`torc-ctl attach` gives an application's machine its own proxy, and keeps it through its whole life."""
import contextlib
import os
import pathlib
import shutil
import signal
import socket
import stat
import time

import pytest
import redis

from lib import Certificates, succeeds, wait_until
from lib.file_deployment import FileDeployment, Machine, running_in
from lib.local_proxy import LocalProxy


def start(sandbox, machines=1, **settings):
    d = FileDeployment(sandbox, machines=machines, **settings)
    d.up()
    return d, LocalProxy(d)


class Session:
    """One connection, which fails the test if it is closed."""

    def __init__(self, local, **options):
        self.connection = local.client(**options).connection_pool.make_connection()
        self.id = self("CLIENT", "ID")

    def __call__(self, *words):
        self.connection.send_command(*words)
        return self.connection.read_response()

    def option(self, name):
        """None while the shards cannot be asked."""
        with contextlib.suppress(redis.ResponseError):
            return self("CONFIG", "GET", name)[1].decode()
        return None

    def assert_served(self):
        assert (self("SET", "session", 1), self("CLIENT", "ID")) == (b"OK", self.id)


@pytest.mark.quick
def test_life(sandbox):
    d, local = start(sandbox)
    assert "Ready. Applications on this machine connect to 127.0.0.1:%d." % local.port in local.start()
    assert local.client().set("key", "value") and d[0].client().get("key") == b"value"
    with pytest.raises(redis.AuthenticationError):
        local.client(password=None).get("key")
    assert local.client().config_get("threads") == {"threads": "1"}
    for path in local.folder.rglob("*"):
        assert not path.is_file() or d.password.encode() not in path.read_bytes() or stat.S_IMODE(path.stat().st_mode) == 0o600

    session, pid = Session(local), local.pid()
    for words in ["attach"], local.arguments(), ["upgrade"]:
        assert "Ready." in local.ctl(*words)
    session.assert_served()
    assert local.pid() == pid and d[0].host in local.ctl("status")
    assert "has a local proxy" in local.ctl("up", "--dry-run", status=1)
    local.ctl("check", "--ignore-placement")
    assert "only the local proxy" in local.ctl("upgrade", "--force", status=2)
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: succeeds(local.client().get, "key"), "the parent has started the proxy again")

    local.stop()
    assert "The local proxy 127.0.0.1:%d does not answer" % local.port in local.ctl("check", status=1)
    assert "Ready." in local.start("attach")
    assert "would be stopped" in local.ctl("detach", "--dry-run") and local.client().ping()
    local.ctl("detach")
    assert local.parent.wait() == 0 and not local.folder.exists()
    assert "no local proxy" in local.ctl("detach") and "Name the Torc machines" in local.ctl("attach", status=1)


def test_mistakes_are_refused_before_anything_is_written(sandbox):
    d, local = start(sandbox)
    (local.home / "wrong").write_text("wrong\n")
    (local.home / "extra.conf").write_text("read-policy sometimes\n")
    sentinel, server = ("%s:%d" % (d[0].host, d.settings["ports"][kind]) for kind in ("sentinel", "server"))
    with socket.create_server(("127.0.0.1", local.port)):
        assert "--port or --socket" in local.ctl(*local.arguments(), status=1)
    for words, advice in [([sentinel], "requires a password"),
                          ([sentinel, "--password-file", "wrong"], "rejects the password"),
                          ([sentinel, "--password-file", "wrong", "--sentinel-password-file", "password"], "the server " + server),
                          ([sentinel, "--password-file", "missing"], "cannot read"),
                          ([sentinel, "--password-file", "password", "--tls"], "does not use TLS"),
                          ([sentinel, "--password-file", "password", "--config", "extra.conf"], "read-policy"),
                          ([server, "--password-file", "password"], "is not a sentinel"),
                          ([sentinel, "-f", d[0].file], "'torc-ctl up' runs its proxy")]:
        assert advice in local.ctl("attach", "--port", local.port, *words, status=1)
    for path, advice in ("password", "is no socket"), ("missing/socket", "cannot make a socket"), ("s" * 200, "too long"):
        assert advice in local.ctl("attach", sentinel, "--socket", path, status=1)
    for words in [sentinel, "-a", d.password], [sentinel, "--port", 0], [sentinel, "--port", 1, "--socket", "s"], ["127.0.0.2:port"]:
        assert d.password not in local.ctl("attach", *words, status=2)
    assert "dry run" in local.ctl(*local.arguments("--dry-run"))
    assert not local.folder.exists()


@pytest.mark.parametrize("password", ["a secret", "another secret"])
def test_machines_of_another_deployment_are_refused(sandbox, password):
    _, local = start(sandbox)
    local.start()
    settings = (local.folder / "local-proxy").read_text()
    other = FileDeployment(sandbox, machines=0, password=password)
    other.machines.append(Machine(other, "127.0.0.9"))
    other.settings["machines"] = [other[0].host]
    other.write()
    named = LocalProxy(other)
    words = "attach", named.arguments()[1], "--port", local.port, "--password-file"
    assert "'torc-ctl detach' first" in local.ctl(*words, named.password_file, status=1)  # it is still down
    other.up()
    for file in named.password_file, local.password_file:
        assert "'torc-ctl detach' first" in local.ctl(*words, file, status=1)
    assert (local.folder / "local-proxy").read_text() == settings
    assert "Ready." in local.ctl("attach", local.arguments()[1], *words[1:], local.password_file)
    local.ctl("detach")
    assert "Ready." in local.start(*words, named.password_file) and local.client(password=password).set("key", "value")
    assert other[0].client().exists("key")


def test_deployment_that_was_created_again(sandbox):
    d, local = start(sandbox)
    local.start()
    d.down()
    shutil.rmtree(d[0].folder)
    d[0].ctl("up", "--detach", "--new")
    for command in "check", "attach":
        assert "'torc-ctl detach'" in local.ctl(command, status=1)
    local.ctl("detach")
    assert "Ready." in local.start()


def test_tls_ends_at_the_local_proxy(sandbox):
    """It is turned on under a running proxy, and under a former one that still has a client."""
    ours, others = (Certificates(sandbox.folder / name, "ec") for name in ("ours", "others"))
    d, local = start(sandbox)
    local.install(sandbox.build)
    local.start()
    sessions = [Session(local)]
    local.install(sandbox.build)
    local.ctl("attach")
    sessions.append(Session(local))
    d.down()
    d.settings["tls"] = {"cert-file": ours.path("node.crt"), "key-file": ours.path("node.key"), "ca-cert-file": ours.path("ca.crt")}
    d.write()
    d.up()

    def tls(trusted, own, name="node"):
        return "attach", "--tls", "--cacert", trusted.path("ca.crt"), "--cert", own.path(name + ".crt"), "--key", own.path(name + ".key")

    assert "uses TLS. Add --tls" in local.ctl("attach", status=1)
    for words in tls(others, ours), tls(ours, others), tls(ours, ours)[:4]:
        assert "TLS with the sentinel" in local.ctl(*words, status=1)
    assert "missing.crt" in local.ctl(*tls(ours, ours, "missing"), status=1)
    ours.issue("next")
    for name in "node", "next":
        assert "Ready." in local.ctl(*tls(ours, ours, name))
        for session in sessions:
            wait_until(lambda: session.option("tls-cert-file") == ours.path(name + ".crt"), "the process has the certificate")
            session.assert_served()
    local.ctl("check", "--ignore-placement")


@pytest.mark.parametrize("address", ["port", "socket"])
def test_upgrades_close_no_client(sandbox, address):
    _, local = start(sandbox)
    path = local.home / "s"
    local.install(sandbox.build)
    local.socket = path if address == "socket" else None
    local.start()
    sessions = []
    for command in "attach", "upgrade", "attach":
        sessions.append(Session(local))
        pid = local.pid()
        local.install(sandbox.build)
        assert "does not run the installed release" in local.ctl("check", "--ignore-placement")
        assert "Restarted the proxy" in local.ctl(command)
        wait_until(lambda: local.pid() not in (pid, None), "the new process has written its id")
        assert local.client().info("server")["process_id"] == local.pid()
    for session in sessions:
        session.assert_served()
    assert [found.name for found in local.folder.glob("proxy/torc-proxy.map*")] == ["torc-proxy.map"]
    local.ctl("detach")
    assert not path.exists()


def test_successor_that_crashes_at_once_is_replaced(sandbox):
    """The parent never sees it alive, and the former process still has a client."""
    _, local = start(sandbox)
    local.start()
    session, former = Session(local), local.pid()
    with local.parent.paused():
        os.kill(former, signal.SIGUSR2)
        wait_until(lambda: "no more clients are accepted" in local.parent.log(), "the successor has taken over")
        os.kill(successor := local.pid(), signal.SIGKILL)
        wait_until(lambda: local.pid() != successor, "the successor has ended")
    wait_until(lambda: succeeds(local.client().ping), "a proxy listens again")
    session.assert_served()


def test_silent_connection_to_a_sentinel_is_replaced(sandbox):
    """The sentinel's name may have a new address. A connection to a server is kept for 50 seconds."""
    d, local = start(sandbox)
    local.start()
    sentinel = running_in(d[0].folder)["sentinel-%d" % d.settings["ports"]["sentinel"]]
    os.kill(sentinel, signal.SIGSTOP)
    try:
        wait_until(lambda: "is down: it does not answer" in local.parent.log(), "the proxy has tried a new connection", timeout_s=30)
    finally:
        os.kill(sentinel, signal.SIGCONT)


def test_change_of_the_password_closes_no_client(sandbox):
    """Also none of a former process, and the removal of the old line needs no step first."""
    d, local = start(sandbox, options={"appendonly": "yes"})
    local.install(sandbox.build)
    local.start()
    sessions = [Session(local)]
    local.install(sandbox.build)
    local.ctl("attach")
    sessions.append(Session(local))
    old, d.password = d.password, "the next"
    for path in local.password_file, sandbox.folder / "password":
        path.write_text("%s\n%s\n" % (old, d.password))
        if path != local.password_file:
            d[0].ctl("--yes", "apply")
        assert "Ready." in local.ctl("attach")
    (sandbox.folder / "password").write_text(d.password + "\n")
    d[0].ctl("--yes", "apply")
    d[0].ctl("down")
    d.up()
    for session in sessions:
        session.assert_served()
    local.password_file.write_text(old + "\n")
    assert "rejects the password" in local.ctl("attach", status=1) and local.client().set("key", "value")
    local.password_file.write_text(d.password + "\n")
    local.ctl("attach")
    with pytest.raises((redis.AuthenticationError, redis.ResponseError)):
        local.client(password=old).ping()


def test_password_is_replaced_at_once(sandbox):
    d, local = start(sandbox)
    local.start()
    d.password = "the next"
    for path in local.password_file, sandbox.folder / "password":
        path.write_text(d.password + "\n")
    assert "To lock them out until that step, add --force" in d[0].ctl("--yes", "apply", check=False).stdout
    d[0].ctl("--yes", "apply", "--force")
    assert "Ready." in local.ctl("attach") and local.client().set("key", "value")
    local.ctl("check", "--ignore-placement")


def test_clients_wait_for_a_deployment_that_is_down(sandbox):
    """The machine is new, so it has neither a map nor the deployment's options."""
    d, local = start(sandbox, options={"databases": 32}, proxy_options={"spread-publish": "yes"})
    d.down()
    output = local.start()
    assert "is not ready. The deployment does not answer" in output and "Ready." not in output
    assert "with the current ones" in output
    assert "no sentinel answers" in local.ctl("check", status=1)
    worker, producer, subscriber, leaver, plain = (Session(local) for _ in range(5))
    worker.connection.send_command("BLPOP", "jobs", 0)
    producer.connection.send_packed_command(producer.connection.pack_commands([["MULTI"], ["RPUSH", "rq:queue", "job"], ["EXEC"]]))
    subscriber.connection.send_command("SUBSCRIBE", "socket.io#/#")
    leaver.connection.send_command("RPUSH", "rq:queue", "dropped")
    assert plain("BLPOP", "jobs", 0.2) is None
    assert local.client().execute_command("CLIENT", "LIST", "ID", leaver.id).count(b"wait=map") == 1
    leaver.connection.disconnect()
    began = time.monotonic()
    errors = local.client().pipeline(transaction=False).get("a").set("b", 1).mget("c", "d").execute(raise_on_error=False)
    assert all(isinstance(error, redis.RedisError) for error in errors) and 4.9 < time.monotonic() - began < 9.9

    plain.connection.send_command("SET", "key", "value")
    d.up()
    assert plain.connection.read_response() == b"OK"
    assert [producer.connection.read_response() for _ in range(3)] == [b"OK", b"QUEUED", [1]]
    assert subscriber.connection.read_response()[0] == b"subscribe"
    assert d[0].client().publish("socket.io#/#", "hello") == 1 and subscriber.connection.read_response()[2] == b"hello"
    assert plain("RPUSH", "jobs", "first") == 1 and worker.connection.read_response() == [b"jobs", b"first"]
    assert plain("LRANGE", "rq:queue", 0, -1) == [b"job"] and plain("SELECT", 31) == b"OK"
    local.ctl("check", "--ignore-placement")


def test_a_login_waits_for_the_first_list_of_users(sandbox):
    d, local = start(sandbox)
    d[0].ctl("user", "set", "shop", "on", ">secret", "~*", "+@all")
    d.down()
    local.start()
    user, stranger, early = (Session(local).connection for _ in range(3))
    began = time.monotonic()
    early.send_command("AUTH", "shop", "secret")
    with pytest.raises(redis.RedisError, match="no server has listed its users yet"):
        early.read_response()
    assert 4.9 < time.monotonic() - began < 9.9

    assert local.client().config_set("request-timeout", 60000)
    user.send_packed_command(user.pack_commands([["AUTH", "shop", "secret"], ["ACL", "WHOAMI"]]))
    stranger.send_command("AUTH", "shop", "wrong")
    d.up()
    assert [user.read_response(), user.read_response()] == [b"OK", b"shop"]
    with pytest.raises(redis.RedisError, match="invalid username-password pair"):
        stranger.read_response()


def test_options_and_users_follow_the_deployment(sandbox):
    options = {"atomic-multikey": "yes", "wait-for-keys": ["defaults", "shop:*"], "timeout": 900, "threads": 2}
    d, local = start(sandbox, options={"databases": 32}, proxy_options=options)
    d[0].ctl("user", "set", "shop", "on", ">secret", "~cart:*", "+@all")
    (local.home / "own.conf").write_text("timeout 0\n")
    assert "Warning" not in local.start(*local.arguments("--config", "own.conf"))

    def differences():
        ours, theirs = (proxy.client().config_get(*options, "databases") for proxy in (local, d[0]))
        return {name: value for name, value in ours.items() if value != theirs[name]}

    assert differences() == {"threads": "1", "timeout": "0"}
    assert local.client(username="shop", password="secret").set("cart:1", "book")
    with pytest.raises(redis.exceptions.NoPermissionError):
        local.client(username="shop", password="secret").get("order:1")

    session, pid = Session(local), local.pid()
    options.update({"atomic-multikey": "no", "read-policy": "fresh"})
    d.write()
    d[0].ctl("--yes", "apply")
    wait_until(lambda: differences() == {"threads": "1", "timeout": "0"}, "the local proxy follows")
    assert local.pid() == pid
    options.update({"spread-publish": "yes", "strict-order": "yes"})  # the first needs a restart
    d.write()
    d[0].ctl("--yes", "apply")
    wait_until(lambda: differences() == {"threads": "1", "timeout": "0"}, "a new process follows")
    session.assert_served()
    assert session.option("strict-order") == "yes"

    local.stop()
    d.down()
    local.start("attach")
    assert "spread-publish yes" in (local.folder / "proxy/shared.conf").read_text()


def test_applications_keep_their_own_password(sandbox):
    (sandbox.folder / "applications").write_text("for applications\n")
    d, local = start(sandbox, proxy_password_file="../applications")
    assert "Name it with --proxy-password-file" in local.start()
    assert "Warning" not in local.ctl("attach", "--proxy-password-file", sandbox.folder / "applications")
    assert local.client(password="for applications").set("key", "value")
    assert d.password not in local.client(password="for applications").config_get("*password").values()


def test_wrong_password_for_applications(sandbox):
    """During an outage `attach` cannot know it, so `check` finds it later."""
    (sandbox.folder / "applications").write_text("for applications\n")
    d, local = start(sandbox, proxy_password_file="../applications")
    (local.home / "copy").write_text("typo\n")
    words = local.arguments("--proxy-password-file", "copy")
    assert "copy lacks the deployment's password" in local.ctl(*words, status=1) and not local.folder.exists()
    d.down()
    assert "untested" in local.start(*words)
    d.up()
    assert "copy lacks the deployment's password" in local.ctl("check", "--ignore-placement", status=1)
    (local.home / "copy").write_text("for applications\n")
    assert "Ready." in local.ctl("attach") and local.client(password="for applications").set("key", "value")
    local.ctl("check", "--ignore-placement")


def test_servers_define_the_default_user(sandbox):
    """A login then waits for the deployment, which must stop neither `up` nor `attach`."""
    d, local = start(sandbox, proxy_options={"default-user": "servers"})
    assert "Ready." in local.start()
    assert local.client().config_get("default-user") == {"default-user": "servers"}
    local.stop()
    d.down()
    assert "is not ready" in local.start("attach")
    d.up()
    assert local.client().set("key", "value")


def test_options_of_an_upgraded_deployment(sandbox, sixth_release):
    """Release 0.6.0 notes no values in the record, and its `apply` drops them."""
    d, local = start(sandbox, proxy_options={"atomic-multikey": "yes"})
    older = sandbox.spawn("ctl", pathlib.Path(sixth_release) / "torc-ctl", *d[0].command("--yes", "apply", "--no-local")[1:])
    assert older.wait() == 0, older.log()
    assert "Run 'torc-ctl apply' once" in local.start()
    d[0].ctl("--yes", "apply")
    wait_until(lambda: local.client().config_get("atomic-multikey") == {"atomic-multikey": "yes"}, "the local proxy follows")


def test_all_machines_are_replaced(sandbox):
    """One by one. The proxy has been upgraded twice before, and restarts afterwards."""
    d, local = start(sandbox, machines=3)
    local.install(sandbox.build)
    local.start()
    sessions = [Session(local)]
    for _ in range(2):
        local.install(sandbox.build)
        local.ctl("attach")
        sessions.append(Session(local))
    for old in d.machines[:3]:
        new = d.add_machine()
        del d.settings["machines"][0]
        d.write()
        new.ctl("up", "--detach")
        new.ctl("--yes", "apply")
        old.ctl("down")
        for session in sessions:
            session.assert_served()
    local.stop()
    assert "Ready." in local.start("attach")
    d[3].ctl("--yes", "failover", next(line[1] for line in d.record(3) if line[0] == "group"))
    assert local.client().get("session") == b"1"
    local.ctl("check")


def test_former_release_of_the_deployment(sandbox, sixth_release):
    """After a rollback, the local proxy stays as it is."""
    d = FileDeployment(sandbox, machines=1)
    older = sandbox.spawn("ctl", pathlib.Path(sixth_release) / "torc-ctl", *d[0].command("up", "--detach")[1:])
    assert older.wait() == 0, older.log()
    local = LocalProxy(d)
    assert "Ready." in local.start() and local.client().set("key", "value")
    local.ctl("check", "--ignore-placement")
