"""What a service manager learns when a program cannot work, and how the manual rescues a server's data."""
import os
import shutil
import signal
import socket
import subprocess

import pytest

from lib import TIMEOUT_S, page_blocks


def test_a_server_whose_dir_is_not_writable(sandbox):
    folder, port, log = sandbox.folder / "read-only", sandbox.port(), sandbox.folder / "server.log"
    folder.mkdir(0o555)
    manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    sandbox.on_close(manager.close)
    manager.bind(str(sandbox.folder / "notify"))
    manager.settimeout(TIMEOUT_S)
    obey_modes = ["setpriv", "--bounding-set=-dac_override"] if os.geteuid() == 0 else []
    command = [*obey_modes, sandbox.program("torc-server"), "--bind", "127.0.0.1", "--port", port, "--dir", folder, "--logfile", log,
               "--supervised", "systemd", "--repl-diskless-sync-delay", 0]
    server = sandbox.spawn("supervised", *command, env={"NOTIFY_SOCKET": manager.getsockname()})
    sandbox.on_close(server.kill)

    def shell(commands):
        path = "%s:%s" % (os.path.dirname(sandbox.program("torc-check")), os.environ["PATH"])
        subprocess.run(["sh", "-ec", commands.replace("6379", str(port))], cwd=sandbox.folder, env={"PATH": path}, timeout=TIMEOUT_S,
                       check=True)

    assert b"READY=1" in manager.recv(1000)
    assert b"dir was not writable" in manager.recv(1000) and "dir is not writable" in log.read_text()
    shell("redis-cli -p 6379 SET key value")
    server.signal(signal.SIGTERM)
    assert b"STATUS=A shutdown was refused" in manager.recv(1000)

    (_, rescue), = page_blocks("troubleshooting.md", "The server does not stop")
    shell(rescue)
    assert server.wait() == 0
    restored = sandbox.server(start=False)
    shutil.copy(sandbox.folder / "rescued.rdb", restored.folder / "dump.rdb")
    restored.start()
    assert restored.run("STRLEN", "key") == len("value")


def run(sandbox, kind, *words, **environment):
    return subprocess.run([sandbox.program("torc-" + kind), *words], cwd=sandbox.folder, env=environment, capture_output=True, text=True,
                          timeout=TIMEOUT_S, check=False)


@pytest.mark.parametrize("kind", ["server", "sentinel", "proxy"])
def test_a_bad_configuration_has_its_own_exit_code_under_systemd(sandbox, kind):
    assert run(sandbox, kind, "--requirepas", "x").returncode == 1
    assert run(sandbox, kind, "--requirepas", "x", NOTIFY_SOCKET=str(sandbox.folder / "notify")).returncode == os.EX_CONFIG


def test_the_proxy_checks_its_file(sandbox):
    path = sandbox.folder / "proxy.conf"
    path.write_text("bind 127.0.0.1\nport %d\nshard one 127.0.0.1:%d 0-16383\n" % (sandbox.port(), sandbox.port()))
    assert run(sandbox, "proxy", path, "--check").returncode == 0
    path.write_text(path.read_text() + "requirepas x\n")
    done = run(sandbox, "proxy", path, "--check")
    assert done.returncode == 1 and "requirepas" in done.stderr


@pytest.mark.parametrize("kind", ["server", "sentinel", "proxy"])
def test_a_failed_start_is_explained_and_repeated_only_if_something_is_missing(sandbox, kind):
    """Another start would take the port as soon as its owner stops for a moment."""
    port = sandbox.port()
    words = ["--port", str(port), "--logfile", "log", *(["--sentinels", "127.0.0.1:%d" % port] if kind == "proxy" else [])]
    systemd = {"NOTIFY_SOCKET": str(sandbox.folder / "notify")}
    with socket.create_server(("127.0.0.1", port)):
        done = run(sandbox, kind, *words, "--bind", "127.0.0.1", **systemd)
    assert done.returncode == os.EX_CONFIG and "Address already in use" in done.stderr
    done = run(sandbox, kind, *words, "--bind", "203.0.113.1", **systemd)
    assert done.returncode == 1 and "Cannot assign requested address" in done.stderr and "already in use" not in done.stderr
    if kind == "server":
        done = run(sandbox, kind, *words, "--bind", "127.0.0.1", "--aclfile", "missing.acl", **systemd)
        assert done.returncode == os.EX_CONFIG and "missing.acl" in done.stderr
    missing = [["--logfile", "unmounted/log"], ["--include", "unmounted/more.conf"], ["--requirepass-file", "unmounted/password"],
               ["--tls-port", str(sandbox.port()), "--tls-cert-file", "unmounted/crt", "--tls-key-file", "unmounted/key",
                "--tls-auth-clients", "no"]]
    for more in missing + ([] if kind == "proxy" else [["--dir", "unmounted"]]):
        done = run(sandbox, kind, *words, "--bind", "127.0.0.1", *more, **systemd)
        assert done.returncode == 1 and "unmounted" in done.stderr, more
