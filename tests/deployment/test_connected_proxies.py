"""The deployment knows the proxies that are connected to its sentinels, and says which of them need a step."""
import json
import os
import shutil
import signal

import pytest
import redis

from lib import Deployment, wait_until
from lib.certificates import Certificates
from lib.file_deployment import FileDeployment
from lib.metrics import add_metrics_port
from lib.nodes import Proxy
from lib.releases import VERSION, write_as_release
from lib.view import add_view_port

OLDER = "0.6.0 or older"
OTHER_VERSION = "0.0.9"


def small_deployment(sandbox, **settings):
    return Deployment(sandbox, {"one": 1}, sentinels=1, tolerant=True, **settings)


def add_proxy(sandbox, sentinels, *options, program=None, **settings):
    return sandbox.node(Proxy, "proxy", program or sandbox.program("torc-proxy"),
                        ["--threads", 2, "--sentinels", sentinels, "--sentinels-map", "map", *options], **settings)


def status(deployment):
    return json.loads(deployment.ctl("--json", "status").output)


def listed(deployment):
    """Each proxy's port, and the release number of each of its processes."""
    return {p["port"]: [release.split("+")[0] for release in (p["release"], *p["former_releases"])] for p in status(deployment)["proxies"]}


def advice(report, kind="notices"):
    return [line for line in report[kind] if line.startswith("Local proxies")]


def replace_process(sandbox, proxy):
    """Returns a client that keeps the former process alive."""
    client = proxy.client(single_connection_client=True)
    assert client.ping()
    proxy.signal(signal.SIGUSR2)
    wait_until(lambda: proxy.info("server")["process_id"] != proxy.pid, "the successor serves")
    successor = proxy.info("server")["process_id"]
    sandbox.before_close(lambda: os.kill(successor, signal.SIGKILL))
    return client


def test_a_proxy_is_listed_once_until_it_leaves_or_falls_silent(sandbox):
    deployment = small_deployment(sandbox)
    port, view = add_metrics_port(sandbox, deployment.sentinels[0]), add_view_port(sandbox, deployment.sentinels[0])
    deployment.start()
    first, second = deployment.proxy, add_proxy(sandbox, deployment.sentinel_addresses())
    wait_until(lambda: listed(deployment) == {first.port: [VERSION], second.port: [VERSION]}, "both are listed")
    problems, release = status(deployment)["problems"], status(deployment)["proxies"][0]["release"]
    assert "127.0.0.1 (%s:%d)  %s\n" % (os.uname().nodename, second.port, release) in deployment.ctl("status").output
    assert port.metrics()['torc_sentinel_proxies{release="%s"}' % release] == 2
    assert view.data()["proxy_releases"] == [{"release": release, "count": 2}]
    assert "Proxies: 2 with " + release in deployment.ctl("top", "--count", 1).output

    with second.paused():  # its connections stay open, as after the loss of its machine
        wait_until(lambda: listed(deployment) == {first.port: [VERSION]}, "the silent proxy is left out")
        assert status(deployment)["problems"] == problems
    wait_until(lambda: second.port in listed(deployment), "it is back")
    first.stop()
    client = replace_process(sandbox, second)
    wait_until(lambda: listed(deployment) == {second.port: [VERSION, VERSION]}, "one proxy has two processes")
    assert "1 former process still serves clients" in deployment.ctl("status").output
    client.connection.disconnect()
    wait_until(lambda: listed(deployment) == {second.port: [VERSION]}, "the former process has ended")
    assert status(deployment)["problems"] == problems and not advice(status(deployment))


def test_many_are_summed_up_and_their_words_stay_text(sandbox):
    deployment = small_deployment(sandbox).start()
    name = "<b>\"\\x1b[2J%s"
    fakes = [deployment.sentinels[0].client(single_connection_client=True) for _ in range(30)]
    junk = ["torc-proxy,id=", "torc-proxy,id=x,port=-1,expires=x,ip=elsewhere", "torc-proxy,id=" + "y" * 2000]

    def introduce():
        for i, fake in enumerate(fakes[3:]):
            fake.client_setname("torc-proxy,id=%016x,release=%s,name=%s,port=%d" % (i, "0.8.0" if i < 20 else '"}', name, i + 1))
        for fake, text in zip(fakes, junk):
            fake.client_setname(text)

    introduce()
    report = status(deployment)
    assert report["proxy_releases"][:2] == [{"release": "0.8.0", "count": 20}, {"release": '"}', "count": 7}]
    assert {p["host"] for p in report["proxies"]} == {"127.0.0.1"}
    assert sum(p["name"] == name.replace("\\", "\\\\") for p in report["proxies"]) == 27
    introduce()
    text = deployment.ctl("status").output
    assert "(--json lists all)\n  20 with 0.8.0\n  7 with \"}\n" in text and " more.\n" in text


def test_a_restricted_proxy_needs_no_further_right(sandbox):
    deployment = small_deployment(sandbox).start()
    sentinel = deployment.sentinels[0]
    sentinel.run("ACL", "SETUSER", "proxy", "on", ">secret", "+sentinel|record", "+subscribe", "+ping", "+client|id", "&*")
    proxy = add_proxy(sandbox, sentinel.address, "--sentinel-user", "proxy", "--sentinel-password", "secret")
    wait_until(lambda: proxy.port in listed(deployment), "it is listed")
    assert sentinel.run("ACL", "LOG") == []
    assert not advice(status(deployment), "problems")


def test_a_proxy_of_the_sixth_release_is_listed_and_its_upgrade_counts_once(sandbox, sixth_release):
    deployment = small_deployment(sandbox).start()
    deployment.proxy.stop()
    program = sandbox.folder / "torc-proxy"
    shutil.copy(sixth_release / "torc-proxy", program)
    old = add_proxy(sandbox, deployment.sentinel_addresses(), program=program)
    wait_until(lambda: listed(deployment) == {None: [OLDER]}, "it is listed")
    assert ["another release than the sentinel: 127.0.0.1." in line for line in advice(status(deployment))] == [True]
    with old.paused():
        wait_until(lambda: listed(deployment) == {}, "the silent proxy is left out")
    write_as_release(sandbox.program("torc-proxy"), program, VERSION)
    client = replace_process(sandbox, old)
    wait_until(lambda: listed(deployment) == {old.port: [VERSION, OLDER]}, "its former process belongs to it")
    assert client.set("key", "value") and not advice(status(deployment))


def test_sentinels_of_the_sixth_release_serve_a_new_proxy(sandbox, sixth_release):
    deployment = Deployment(sandbox, {"one": 2}, sentinels=1, tolerant=True, server_program=sixth_release / "torc-server")
    deployment.sentinels[0].program = str(sixth_release / "torc-sentinel")
    deployment.start().hand_over("one")
    assert deployment.proxy.client().set("key", "value")
    assert status(deployment)["proxies"] is None and "proxies: not known" in deployment.ctl("status").output


# --- with a deployment file ---

def file_deployment(sandbox, **settings):
    d = FileDeployment(sandbox, machines=1, shards=1, replicas=0, sentinels=1, down_after_milliseconds=10000, **settings)
    d.up()
    return d, "%s:%d" % (d[0].host, d.settings["ports"]["sentinel"])


def report_of(d):
    return json.loads(d[0].ctl("--json", "status").stdout)


def await_proxies(d, count):
    wait_until(lambda: len(report_of(d)["proxies"]) == count, "the proxies are listed")


def write_passwords(d, *passwords, name="password"):
    (d.sandbox.folder / name).write_text("".join(password + "\n" for password in passwords))


def logins(password):
    return ["--server-password", password, "--sentinel-password", password]


def test_upgrade_names_only_the_local_proxies_of_another_release(sandbox):
    d, sentinel = file_deployment(sandbox, password="one")
    write_as_release(sandbox.program("torc-proxy"), sandbox.folder / "torc-proxy", OTHER_VERSION)
    current = add_proxy(sandbox, sentinel, *logins("one"))
    other = add_proxy(sandbox, sentinel, *logins("one"), program=sandbox.folder / "torc-proxy")
    await_proxies(d, 3)
    output = d[0].ctl("--yes", "upgrade").stdout
    assert "'torc-ctl attach'" in output and ":%d)\n" % other.port in output and "All other processes run" in output
    assert str(current.port) not in output
    assert ":%d)." % other.port in d[0].ctl("check").stdout
    other.stop()
    assert "All processes run" in d[0].ctl("--yes", "upgrade").stdout


def test_a_change_of_the_password_waits_for_the_local_proxies(sandbox):
    d, sentinel = file_deployment(sandbox, password="one")
    early, late = (add_proxy(sandbox, sentinel, *logins("one"), password="one") for _ in range(2))
    await_proxies(d, 3)

    def names(text):
        return [proxy for proxy in (early, late) if ":%d)" % proxy.port in text]

    def switch(proxy):
        proxy.run("CONFIG", "SET", "requirepass-next", "two", "server-password", "two", "sentinel-password", "two")

    write_passwords(d, "two")
    refused = d[0].ctl("--yes", "apply", check=False)
    assert refused.returncode == 1 and "lock out" in refused.stdout and names(refused.stdout) == [early, late]
    assert ":%d)" % d.settings["ports"]["proxy"] not in refused.stdout and d[0].client().ping()

    write_passwords(d, "one", "two")
    assert not advice(report_of(d)), "the new password does not work yet"
    assert names(d[0].ctl("--yes", "apply").stdout) == [early, late]
    switch(early)
    wait_until(lambda: names("".join(advice(report_of(d)))) == [late], "check names the remaining proxy")
    d[0].ctl("check")

    write_passwords(d, "two")
    refused = d[0].ctl("--yes", "apply", check=False)
    assert refused.returncode == 1 and names(refused.stdout) == [late]
    assert names(d[0].ctl("--yes", "apply", "--force").stdout) == [late]
    checked = d[0].ctl("check", check=False)
    assert checked.returncode == 1 and names("".join(advice(report_of(d), "problems"))) == [late]
    late.stop()
    d[0].ctl("check")
    d[0].client(d.settings["ports"]["server"], password="two").client_kill_filter(_type="normal")
    wait_until(lambda: early.client(password="two").set("key", "value"), "the switched proxy connects again")


@pytest.mark.parametrize("key", ["password-file", "sentinel-password-file", "proxy-password-file"])
def test_each_of_three_passwords_is_guarded(sandbox, key):
    keys = {"password-file": "server-password", "sentinel-password-file": "sentinel-password", "proxy-password-file": "requirepass"}
    for name in keys:
        (sandbox.folder / name).write_text(name + "\n")
    d, sentinel = file_deployment(sandbox, password=None, **{name: "../" + name for name in keys})
    options = ["--server-password", "password-file", "--sentinel-password", "sentinel-password-file"]
    proxy = add_proxy(sandbox, sentinel, *options, password="proxy-password-file")
    await_proxies(d, 2)
    write_passwords(d, "new", name=key)
    assert "lock out" in d[0].ctl("--yes", "apply", check=False).stdout
    d[0].ctl("--yes", "apply", "--force")
    wait_until(lambda: ":%d)" % proxy.port in "".join(advice(report_of(d), "problems")), "check names the proxy")


def test_a_first_password_waits_for_the_local_proxies(sandbox):
    d, sentinel = file_deployment(sandbox, password=None)
    proxy = add_proxy(sandbox, sentinel)
    await_proxies(d, 2)
    write_passwords(d, "one")
    d.settings["password-file"] = "../password"
    d.write()
    assert "lock out" in d[0].ctl("--yes", "apply", check=False).stdout
    proxy.run("CONFIG", "SET", "server-password", "one", "sentinel-password", "one")
    d[0].ctl("--yes", "apply")
    d[0].ctl("check")
    assert proxy.client().set("key", "value")
    with pytest.raises(redis.AuthenticationError):
        d[0].client().ping()


def test_an_older_proxy_is_named_by_its_login(sandbox, sixth_release):
    d, sentinel = file_deployment(sandbox, password="one")
    add_proxy(sandbox, sentinel, *logins("one"), program=sixth_release / "torc-proxy")
    await_proxies(d, 2)
    write_passwords(d, "one", "two")
    assert "still use the older password: 127.0.0.1." in d[0].ctl("--yes", "apply").stdout
    write_passwords(d, "two")
    assert "a password that the file lacks: 127.0.0.1." in d[0].ctl("--yes", "apply").stdout
    assert "a former password: 127.0.0.1." in d[0].ctl("check").stdout


def test_check_follows_the_certificates_of_a_proxy(sandbox):
    tls = Certificates(sandbox.folder / "tls", key_type="ec")
    deployment = small_deployment(sandbox, tls=tls).start()
    proxy, folder = deployment.proxy, tls.folder

    def says(words, kind="notices"):
        wait_until(lambda: [words in line for line in advice(status(deployment), kind)] == [True], "check says: " + words)

    assert listed(deployment) and not advice(status(deployment))
    client = proxy.client(single_connection_client=True)
    tls.issue("next", signer=None)
    (folder / "both.crt").write_text((folder / "ca.crt").read_text() + (folder / "next.crt").read_text())
    deployment.sentinels[0].run("SENTINEL", "OPTIONS", "SET", "tls-ca-cert-file", tls.path("both.crt"))
    says("other CAs")
    client.config_set("tls-ca-cert-file", tls.path("both.crt"))
    wait_until(lambda: not advice(status(deployment)), "it trusts both")
    tls.openssl("req -x509 -days 1 -subj /CN=node -key node.key -out short.crt -CA ca.crt -CAkey ca.key")
    client.config_set("tls-cert-file", tls.path("short.crt"))
    says("expires within")
    client.config_set("tls-cert-file", tls.issue_expired())
    says("has expired", "problems")
