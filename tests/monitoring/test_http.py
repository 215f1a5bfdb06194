"""What the three programs share: the HTTP port with its limits, the JSON log, and running as a daemon."""
import contextlib
import json
import os
import signal
import socket
import ssl
import subprocess
import time

import pytest
import redis

from lib.certificates import Certificates
from lib.metrics import HttpPort, add_metrics_port
from lib.process import Process
from lib.wait import TIMEOUT_S, succeeds, wait_until

KINDS = ["server", "sentinel", "proxy"]
every_program = pytest.mark.parametrize("kind", KINDS)


def create(sandbox, kind, *options):
    if kind == "proxy":
        options += ("--shard", "one", sandbox.server().address, "0-16383")
    return getattr(sandbox, kind)(*options, start=False)


def start(sandbox, kind, *options):
    node = create(sandbox, kind, *options)
    port = add_metrics_port(sandbox, node)
    return node.start(), port


def connect(port):
    return socket.create_connection(("127.0.0.1", port.port), timeout=TIMEOUT_S)


def status_of(connection):
    return int(connection.recv(100).split()[1])


def exchange(port, request):
    with connect(port) as connection:
        connection.sendall(request)
        return status_of(connection)


def refusals(port, reason):
    return port.metrics()['torc_http_refusals_total{reason="%s"}' % reason]


@pytest.mark.quick
@every_program
def test_large_and_malformed_requests_are_refused_before_they_end(sandbox, kind):
    _, port = start(sandbox, kind)
    head = b"GET /livez HTTP/1.1\r\nPadding: "
    assert exchange(port, head.ljust(8188, b"x") + b"\r\n\r\n") == 200
    assert exchange(port, head.ljust(8189, b"x") + b"\r\n\r\n") == 431
    assert exchange(port, b"GET /" + b"x" * 100000) == 431
    assert exchange(port, b"GET /livez HTTP/1.1\r\n" + b"A: b\r\n" * 65) == 431
    assert exchange(port, b"POST /livez HTTP/1.1\r\nContent-Length: 8193\r\n\r\n") == 413
    assert exchange(port, b"*1\r\n$4\r\nPING\r\n") == 400
    assert (refusals(port, "size"), refusals(port, "malformed")) == (4, 1)
    assert port.request("/nowhere")[0] == 404
    assert port.request("/metrics", "POST")[0] == 405
    assert port.request("/metrics?x=1", "HEAD") == (200, "")


@every_program
def test_frequent_scrapes_are_refused_and_probes_are_not(sandbox, kind):
    _, port = start(sandbox, kind)
    began_s, statuses = time.monotonic(), []
    while 429 not in statuses:
        assert time.monotonic() < began_s + TIMEOUT_S
        with contextlib.ExitStack() as stack:
            burst = [stack.enter_context(connect(port)) for _ in range(30)]
            for connection in burst:
                connection.sendall(b"HEAD /metrics HTTP/1.1\r\n\r\n")
            statuses += map(status_of, burst)
    assert set(statuses) == {200, 429}
    assert 100 <= statuses.count(200) <= 101 + 50 * (time.monotonic() - began_s)
    assert all(port.answers("/livez") for _ in range(150))
    wait_until(lambda: port.answers("/metrics"), "scrapes are served again")


@pytest.mark.quick
@every_program
def test_unfinished_requests_hold_up_neither_clients_nor_probes_nor_the_shutdown(sandbox, kind):
    node, port = start(sandbox, kind)
    client = node.client()
    with contextlib.ExitStack() as stack:
        slow = [stack.enter_context(connect(port)) for _ in range(70)]
        assert [status_of(connection) for connection in slow[:6]] == [503] * 6
        for byte in b"GET /livez HTTP/1.1\r\n":
            for connection in slow[6:]:
                connection.sendall(bytes([byte]))
            assert client.ping()
        assert port.answers("/livez")
        slow[-1].sendall(b"\r\n")
        assert status_of(slow[-1]) == 200  # it was still waiting, so the commands above did not wait for its timeout
        assert node.stop() == 0


def test_a_request_that_never_ends_times_out(sandbox):
    _, port = start(sandbox, "server")
    assert exchange(port, b"GET /metrics HTTP/1.1\r\n") == 408
    assert refusals(port, "timeout") == 1


@every_program
def test_https_asks_for_a_certificate(sandbox, kind):
    certificates = Certificates(sandbox.folder / "tls")
    _, plain = start(sandbox, kind, "--metrics-tls", "yes", *certificates.node_options())
    files = certificates.client_options()
    context = ssl.create_default_context(cafile=files["ssl_ca_certs"])
    context.check_hostname = False
    for refused in plain, HttpPort(plain.port, context):
        with pytest.raises(Exception, match="(?i)certificate|closed|reset|\\\\x15|EOF|pipe"):
            refused.request("/livez")
    context.load_cert_chain(files["ssl_certfile"], files["ssl_keyfile"])
    port = HttpPort(plain.port, context)
    assert port.metrics()["redis_up"] == 1
    assert port.request("/" + "x" * 9000)[0] == 431
    assert port.metrics()["torc_tls_server_cert_expires_in_seconds"] > 0


@every_program
def test_a_port_that_cannot_be_opened_as_configured_ends_the_start(sandbox, kind):
    _, taken = start(sandbox, kind)
    for options, reason in ((("--metrics-port", taken.port), "Address already in use"),
                            (("--metrics-port", sandbox.port(), "--metrics-tls", "yes"), "Cannot serve HTTPS")):
        node = create(sandbox, kind, *options)
        Process.start(node, cwd=node.folder)
        assert node.wait() == 1
        assert reason in node.log()


@pytest.mark.quick
@every_program
def test_every_line_of_the_log_is_json(sandbox, kind):
    node, _ = start(sandbox, kind, "--log-format", "json", *(["--always-show-logo", "yes"] if kind == "server" else []))
    if kind == "server":
        node.signal(signal.SIGALRM)
        wait_until(lambda: "STACK TRACE" in node.log(), "it logs a stack trace")
    node.stop()
    records = [json.loads(line) for line in node.log().splitlines()]
    assert {record["role"] for record in records} == {"primary" if kind == "server" else kind}
    assert any(record["message"].startswith("Ready to accept") for record in records)


@every_program
def test_a_daemon_has_a_pid_file_while_it_serves(sandbox, kind):
    node = create(sandbox, kind, "--daemonize", "yes", "--pidfile", "pid")
    pidfile = node.folder / "pid"

    def pid():
        return int(wait_until(lambda: pidfile.exists() and pidfile.read_text(), "the pid file is written"))

    subprocess.run(list(map(str, node.command())), cwd=node.folder, env={}, check=True, timeout=TIMEOUT_S)
    first = pid()
    try:
        assert node.info("server")["process_id"] == first
        if kind == "proxy":
            os.kill(first, signal.SIGUSR2)
            wait_until(lambda: first != pid() == node.info("server")["process_id"], "the pid file names its successor")
        else:
            run = node.info("server")["run_id"]
            with pytest.raises(redis.ConnectionError):
                node.client().execute_command("SHUTDOWN", "RESTART")
            wait_until(lambda: succeeds(node.client().ping) and node.info("server")["run_id"] != run, "it runs anew")
            assert pid() == node.info("server")["process_id"] == first
    finally:
        os.kill(pid(), signal.SIGTERM)
    wait_until(lambda: not pidfile.exists(), "the pid file is removed")


@every_program
def test_systemd_hears_of_the_start_and_the_end(sandbox, kind):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        name = "torc-test-%d" % sandbox.port()
        manager.bind("\0" + name)
        manager.settimeout(TIMEOUT_S)
        node = create(sandbox, kind, "--supervised", "systemd")
        node.env = {"NOTIFY_SOCKET": "@" + name}
        node.start()
        wait_until(lambda: b"READY=1" in manager.recv(1000), "it reports that it is ready")
        assert node.info("server")["process_supervised"] == "systemd"
        node.stop()
        assert b"STOPPING=1" in manager.recv(1000)
