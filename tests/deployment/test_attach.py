"""`torc-ctl attach` gives an application's machine its own proxy, and keeps it through its whole life."""
import socket
import stat

import pytest
import redis

from lib import Certificates, wait_until
from lib.file_deployment import FileDeployment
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
    local.ctl("check", "--ignore-placement")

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
    for words in [sentinel, "-a", d.password], [sentinel, "--port", 0], [sentinel, "--port", 1, "--socket", "s"], ["127.0.0.2:port"]:
        assert d.password not in local.ctl("attach", *words, status=2)
    assert "dry run" in local.ctl(*local.arguments("--dry-run"))
    assert not local.folder.exists()


def test_tls_ends_at_the_local_proxy(sandbox):
    ours, others = (Certificates(sandbox.folder / name, "ec") for name in ("ours", "others"))
    _, local = start(sandbox, tls={"cert-file": ours.path("node.crt"), "key-file": ours.path("node.key"),
                                   "ca-cert-file": ours.path("ca.crt")})

    def tls(trusted, own):
        return local.arguments("--tls", "--cacert", trusted.path("ca.crt"), "--cert", own.path("node.crt"), "--key", own.path("node.key"))

    assert "uses TLS. Add --tls" in local.ctl(*local.arguments(), status=1)
    for words in tls(others, ours), tls(ours, others), local.arguments("--tls", "--cacert", ours.path("ca.crt")):
        assert "TLS with the sentinel" in local.ctl(*words, status=1)
    assert "Ready." in local.start(*tls(ours, ours))
    session = Session(local)
    ours.issue("next")
    local.ctl("attach", "--tls", "--cert", ours.path("next.crt"), "--key", ours.path("next.key"))
    session.assert_served()
    assert session("CONFIG", "GET", "tls-cert-file")[1].endswith(b"next.crt")
    local.ctl("check", "--ignore-placement")


@pytest.mark.parametrize("address", ["port", "socket"])
def test_upgrades_close_no_client(sandbox, address):
    d, local = start(sandbox)
    path = local.home / "s"
    local.install(sandbox.build)
    local.socket = path if address == "socket" else None
    local.start()
    sessions = []
    for command in "attach", "upgrade", "attach":
        sessions.append(Session(local))
        pid = local.pid()
        local.install(sandbox.build)
        assert "Restarted the proxy" in local.ctl(command)
        wait_until(lambda: local.pid() not in (pid, None), "the new process has written its id")
        assert local.client().info("server")["process_id"] == local.pid()
    for session in sessions:
        session.assert_served()
    assert [found.name for found in local.folder.glob("proxy/torc-proxy.map*")] == ["torc-proxy.map"]
    local.ctl("detach")
    assert not path.exists()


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
