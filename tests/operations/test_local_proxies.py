"""The manual's steps for an upgrade, a new password and a new CA, with applications on local proxies that see no error."""
import json
import shutil
import types

from lib import Certificates, Counters, wait_until
from lib.file_deployment import FileDeployment
from lib.local_proxy import LocalProxy
from lib.nodes import Proxy


def start(sandbox, **settings):
    d = FileDeployment(sandbox, machines=2, shards=1, replicas=1, sentinels=1, down_after_milliseconds=10000, **settings)
    d.up()
    return d


def application(sandbox, proxy, name):
    return Counters(types.SimpleNamespace(sandbox=sandbox, proxy=proxy, wait_for_writes=lambda: None), 2, name + ":", pause_s=0.02)


def report(d):
    return json.loads(d[0].ctl("--json", "status").stdout)


def await_advice(d, *phrases):
    """Each is in one finding about local proxies, and there are no others."""
    def is_given():
        texts = [finding["text"] for finding in report(d)["findings"] if finding["text"].startswith("Local proxies")]
        return len(texts) == len(phrases) and all(phrase in text for phrase, text in zip(phrases, texts))

    wait_until(is_given, "check says %s" % (phrases,), pause_s=0.2)


def need_new_connections(d, load):
    """The proxies have not been connected to the replica for their clients."""
    (group,) = report(d)["groups"]
    d[0].ctl("--yes", "failover", group["name"])
    load.wait_for_progress()


def test_upgrade_from_the_sixth_release_and_back(sandbox, sixth_release):
    def install(folder):
        for name in "torc-server", "torc-sentinel", "torc-proxy", "torc-ctl":
            (sandbox.build / name).unlink(missing_ok=True)
            shutil.copy(folder / name, sandbox.build)

    build, sandbox.build = sandbox.build, sandbox.folder / "bin"
    sandbox.build.mkdir()
    install(sixth_release)
    d = start(sandbox)
    old = sandbox.node(Proxy, "proxy", sixth_release / "torc-proxy", [
        "--threads", 1, "--sentinels", "%s:%d" % (d[0].host, d.settings["ports"]["sentinel"]),
        "--server-password", d.password, "--sentinel-password", d.password])
    new = LocalProxy(d)
    new.install(build)
    assert "Ready." in new.start()
    with application(sandbox, old, "old") as on_old, application(sandbox, new, "new") as on_new:
        install(build)
        d[0].ctl("--yes", "upgrade")
        wait_until(lambda: len(report(d)["proxies"]) == 4 and not any(p["former_releases"] for p in report(d)["proxies"]),
                   "the former processes have ended", pause_s=0.2)
        output = d[0].ctl("--yes", "upgrade").stdout
        assert "'torc-ctl attach' again:\n  127.0.0.1\nAll other processes run" in output, output
        install(sixth_release)
        d[0].ctl("--yes", "upgrade")
        for load in on_old, on_new:
            load.wait_for_progress()
    for load in on_old, on_new:
        load.assert_undisturbed()


def test_new_password(sandbox):
    d = start(sandbox)
    local = LocalProxy(d)
    local.start()
    with application(sandbox, local, "first") as first:
        first.wait_for_progress()
        (sandbox.folder / "password").write_text(d.password + "\nnext\n")
        assert ":%d)" % local.port in d[0].ctl("--yes", "apply").stdout
        await_advice(d, "older password")
        shutil.copy(sandbox.folder / "password", local.password_file)
        local.ctl("attach")
        await_advice(d)
        d.password = "next"
        (sandbox.folder / "password").write_text("next\n")
        d[0].ctl("--yes", "apply")
        need_new_connections(d, first)
        assert local.client().set("key", "value")
        await_advice(d)
    first.assert_undisturbed()


def test_new_ca(sandbox):
    """Both CAs have the same name, as the manual's command gives them. The old certificate is made last: if it expired a second
    before the new one, `check` would report that too."""
    new, old = (Certificates(sandbox.folder / name, "ec") for name in ("new", "old"))
    ours, theirs = sandbox.folder / "torc", sandbox.folder / "local"

    def put(folder, trusted, own):
        folder.mkdir(exist_ok=True)
        (folder / "ca.crt").write_text("".join((ca.folder / "ca.crt").read_text() for ca in trusted))
        for name in "node.crt", "node.key":
            shutil.copy(own.folder / name, folder)

    for folder in ours, theirs:
        put(folder, [old], old)
    d = start(sandbox, tls={"cert-file": str(ours / "node.crt"), "key-file": str(ours / "node.key"), "ca-cert-file": str(ours / "ca.crt")})
    local = LocalProxy(d)
    local.start(*local.arguments("--tls", "--cacert", theirs / "ca.crt", "--cert", theirs / "node.crt", "--key", theirs / "node.key"))
    await_advice(d)
    with application(sandbox, local, "first") as load:
        for trusted, own in ([old, new], old), ([old, new], new), ([new], new):
            put(ours, trusted, own)
            await_advice(d, "other CAs")
            put(theirs, trusted, own)
            await_advice(d)
        need_new_connections(d, load)
    load.assert_undisturbed()
