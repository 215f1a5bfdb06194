"""Passwords can come from files, and show neither in ps, in a log nor in a rewritten configuration."""
import pathlib
import signal
import socket
import subprocess
import urllib.request

import pytest
import redis

from lib import Deployment, wait_until
from lib.view import View, make_big_and_hot
from lib.wait import TIMEOUT_S, succeeds

OLD, NEW = "first-s3cret", "second-s3cret"


def password_file(sandbox, content, name="secret"):
    path = sandbox.folder / name
    path.write_bytes(content.encode())
    return path


def with_config(node, *lines):
    """Starts a server or proxy with a configuration file, and returns the file."""
    path = node.folder / "torc.conf"
    path.write_text("".join(line + "\n" for line in lines))
    leading = node.leading_arguments()
    node.leading_arguments = lambda: [path, *leading]
    node.start()
    return path


def server_or_proxy(sandbox, program):
    if program == "server":
        return sandbox.server(start=False)
    return sandbox.proxy("--shard", "one", sandbox.server().address, "0-16383", start=False)


def accepts(node, password):
    return succeeds(node.client(password=password).ping)


def rewrite(node, password):
    node.client(password=password).execute_command("CONFIG", "REWRITE")


@pytest.mark.parametrize("content", ["a b ", "a b \n", "a b \r\n", "\ufeffa b \r\n", "a b \r\r", "a b \n\n \t\r\n"])
def test_the_line_break_is_no_part_of_the_password(sandbox, content):
    server = sandbox.server("--requirepass", "overridden", "--requirepass-file", password_file(sandbox, content))
    assert accepts(server, "a b ") and not accepts(server, "overridden")


@pytest.mark.parametrize("end", ["\r", "\r\n"])
@pytest.mark.parametrize("program", ["server", "proxy"])
def test_a_password_after_a_comment_holds_with_any_line_end(sandbox, program, end):
    node = server_or_proxy(sandbox, program)
    with_config(node, end.join(["# saved by another editor", "requirepass " + OLD, "maxclients 99"]))
    assert accepts(node, OLD) and not accepts(node, None)
    rewrite(node, OLD)
    node.stop()
    node.start()
    assert accepts(node, OLD) and not accepts(node, None)


def test_a_stray_cr_in_a_line_is_white_space(sandbox):
    """A template leaves it there, if the password comes from a file with CRLF."""
    server = sandbox.server("--aclfile", password_file(sandbox, "user default on >%s\r ~* +@all\n" % OLD))
    assert not accepts(server, None) and server.client(password=OLD).set("key", 1)


def test_an_acl_file_with_a_byte_order_mark_and_cr(sandbox):
    users = password_file(sandbox, "\ufeff# users\ruser app on >%s +ping\ruser default on >%s +@all\r" % (NEW, OLD))
    server = sandbox.server("--aclfile", users)
    assert not accepts(server, None) and server.client(password=OLD).acl_users() == ["app", "default"]


@pytest.mark.parametrize("content, reason", [(None, "cannot be read"), ("", "is empty"), ("\r\n", "is empty"),
                                             (OLD + "\n" + NEW, "must have one line"), (OLD + "\r\r" + NEW, "must have one line")])
def test_a_bad_file_stops_every_program(sandbox, content, reason):
    path = sandbox.folder / "absent" if content is None else password_file(sandbox, content)
    listen = ["--bind", "127.0.0.1", "--port", sandbox.port()]
    for words in (["torc-server", *listen, "--masterauth-file", path], ["torc-proxy", *listen, "--server-password-file", path],
                  ["torc-sentinel", *listen, "--sentinel", "sentinel-pass-file", path],
                  ["torc-ctl", "-s", "127.0.0.1:%d" % listen[-1], "--password-file", path, "status"]):
        done = subprocess.run([sandbox.program(words[0]), *map(str, words[1:])], cwd=sandbox.folder, capture_output=True, text=True,
                              timeout=TIMEOUT_S, check=False)
        assert done.returncode != 0 and "%s %s" % (path, reason) in done.stderr and OLD not in done.stderr, done


@pytest.mark.parametrize("program", ["server", "proxy"])
def test_reading_again_and_rewriting(sandbox, program):
    secret, node = password_file(sandbox, OLD + "\n"), server_or_proxy(sandbox, program)
    config = with_config(node, "requirepass-file %s" % secret)
    secret.write_text(NEW + "\n")
    rewrite(node, OLD)
    assert OLD not in config.read_text() and accepts(node, OLD)

    client = node.client(password=OLD, decode_responses=True)
    with pytest.raises(redis.ResponseError, match="only the configured file"):
        client.config_set("requirepass-file", str(config))
    client.config_set("requirepass-file", str(secret))
    assert accepts(node, NEW) and not accepts(node, OLD)
    assert node.client(password=NEW).config_get("requirepass-file") == {"requirepass-file": str(secret)}

    secret.write_text("")
    with pytest.raises(redis.ResponseError, match="is empty"):
        node.client(password=NEW).config_set("requirepass-file", str(secret))
    node.client(password=NEW).config_set("requirepass", "direct")
    rewrite(node, "direct")
    assert "requirepass-file" not in config.read_text()  # or the next start would undo CONFIG SET
    secret.write_text(NEW)
    node.client(password="direct").config_set("requirepass", NEW)
    rewrite(node, NEW)
    assert NEW not in config.read_text() and "direct" not in config.read_text()
    node.restart()
    assert accepts(node, NEW) and "s3cret" not in node.log()


def test_a_proxy_reads_the_file_on_sighup(sandbox):
    secret, proxy = password_file(sandbox, OLD), server_or_proxy(sandbox, "proxy")
    config = with_config(proxy, "requirepass-file %s" % secret)
    secret.write_text(NEW)
    proxy.signal(signal.SIGHUP)
    wait_until(lambda: accepts(proxy, NEW), "the proxy has the new password")
    secret.write_text("staged")
    rewrite(proxy, NEW)
    assert "s3cret" not in config.read_text()


def test_sentinels_keep_no_copy(sandbox):
    """Neither of their own password nor of the servers', although `create` hands them that one."""
    own, servers = password_file(sandbox, "own-s3cret\n", "own"), password_file(sandbox, OLD + "\n")
    deployment = Deployment(sandbox, {"one": 2}, use_ctl=True, tolerant=True, server_password=OLD, sentinel_password="own-s3cret")
    by_default, by_group, without_config = deployment.sentinels
    primary = deployment.servers[0]
    by_default.config_path.write_text("server-password-file %s\nsentinel sentinel-pass-file %s\n" % (servers, own))
    by_group.config_path.write_text("sentinel monitor one %s %d 2\nsentinel auth-pass-file one %s\n" % (primary.host, primary.port, servers))
    without_config.options += ["--server-password-file", servers]
    for sentinel in deployment.sentinels:
        sentinel.options += ["--requirepass-file", own]
    deployment.start()

    servers.write_text(NEW)
    own.write_text("own-new-s3cret")
    for server in deployment.servers:
        server.run("ACL", "SETUSER", "default", ">" + NEW)
        server.run("CONFIG", "SET", "masterauth", NEW, "requirepass", NEW, "sentinel-password", "own-new-s3cret")
        server.password = NEW
    with pytest.raises(redis.ResponseError, match="only the configured file"):
        by_group.run("SENTINEL", "SET", "one", "auth-pass-file", str(own))
    by_group.run("SENTINEL", "SET", "one", "auth-pass-file", str(servers))
    by_default.run("SENTINEL", "CONFIG", "SET", "sentinel-pass-file", str(own))
    for sentinel in by_default, without_config:
        sentinel.run("SENTINEL", "CONFIG", "SET", "server-password-file", str(servers))
    for sentinel in deployment.sentinels:
        sentinel.run("SENTINEL", "CONFIG", "SET", "requirepass-file", str(own))
        sentinel.password = "own-new-s3cret"
    deployment.proxy.run("CONFIG", "SET", "server-password", NEW, "sentinel-password", "own-new-s3cret")
    deployment.sentinel_password = None
    wait_until(lambda: all(deployment.ctl("-s", s.address, "--password-file", own, "--server-password-file", servers, "check").status == 0
                           for s in deployment.sentinels), "all logins work")
    for sentinel in deployment.sentinels:
        assert "s3cret" not in sentinel.log()
        assert [path for path in sentinel.folder.iterdir() if b"s3cret" in path.read_bytes()] == []


def test_no_password_shows_in_ps(sandbox):
    server = sandbox.server("--set-proc-title", "no", password=OLD)
    proxy = sandbox.proxy("--server-password " + OLD, "--shard", "one", server.address, "0-16383")
    sentinel = sandbox.sentinel("--sentinel", "monitor", "one", server.host, server.port, 1, "--sentinel", "auth-pass", "one", OLD)
    with socket.create_server(("127.0.0.1", sandbox.port())) as silent:
        silent.settimeout(TIMEOUT_S)
        ctl = sandbox.spawn("ctl", sandbox.program("torc-ctl"), "-s", "%s:%d" % silent.getsockname(), "-a", OLD, "status")
        with silent.accept()[0], ctl.paused():
            shown = [pathlib.Path("/proc/%d/cmdline" % process.pid).read_text() for process in (server, proxy, sentinel, ctl)]
    ctl.wait()
    assert all("torc-" in line and OLD not in line for line in shown), shown


@pytest.mark.parametrize("asked", ["no", "yes"])
def test_metrics_name_keys_only_on_request(sandbox, asked):
    port = sandbox.port()
    proxy = sandbox.proxy("--shard", "one", sandbox.server().address, "0-16383", "--metrics-port", port,
                          *(["--metrics-key-names", "yes"] if asked == "yes" else []))
    pipeline = proxy.client().pipeline(transaction=False)
    for _ in range(5000):
        pipeline.get("session:1234")
    pipeline.execute()
    assert "session:1234" in str(proxy.info("heat"))
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open("http://127.0.0.1:%d/metrics" % port, timeout=30) as page:
        assert (b"session:1234" in page.read()) == (asked == "yes")


@pytest.mark.parametrize("password", [None, OLD])
def test_the_live_view_names_keys_only_after_a_real_login(sandbox, password):
    """Without a password, the user default accepts any."""
    view = View(sandbox.port())
    server = sandbox.server("--view-port", view.port, "--slowlog-log-slower-than", 0, password=password)
    make_big_and_hot(server.client(), [b"session:1234"])
    view.log_in("default", OLD)
    if password:
        wait_until(lambda: view.column("big_keys", "key") == ["session:1234"], "the key is listed")
    else:
        wait_until(lambda: view.data() and "cmdstat_slowlog|get" in server.info("commandstats"),
                   "the view has fetched the lists")
        assert "session:1234" not in str(view.data()) and "view-key-names" in view.data()["hot_keys"]["note"]
