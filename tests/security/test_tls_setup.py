"""Outgoing TLS connections name and verify their peer, and mistakes in the set-up are logged."""
import socket
import ssl
import subprocess

import pytest
import redis

from lib import Deployment, wait_until
from lib.certificates import Certificates
from lib.wait import TIMEOUT_S

KINDS = ["server", "sentinel", "proxy"]


@pytest.fixture(name="certificates")
def certificates_fixture(sandbox):
    return Certificates(sandbox.folder / "certificates", "ec")


def connect_out(sandbox, kind, host, port, *options, **settings):
    """Starts a process that connects to the address with TLS."""
    if kind == "server":
        return sandbox.server("--tls-replication", "yes", "--replicaof", host, port, *options, **settings)
    if kind == "sentinel":
        return sandbox.sentinel("--tls-replication", "yes", "--sentinel", "resolve-hostnames", "yes",
                                "--sentinel", "monitor", "group", host, port, 1, *options, **settings)
    proxy = sandbox.proxy("--server-tls", "yes", "--shard", "one", "%s:%d" % (host, port), "0-16383", *options, **settings)
    connection = proxy.connect()
    sandbox.on_close(connection.close)
    connection.send("GET", "key")
    return proxy


def listener(sandbox, kind, *options, **settings):
    own = ["--shard", "one", "127.0.0.1:%d" % sandbox.port(), "0-16383"] if kind == "proxy" else []
    return getattr(sandbox, kind)(*own, *options, **settings)


def wait_for_log(node, text):
    wait_until(lambda: text in node.log(), "%s logs '%s'" % (node.name, text))


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("host, sent", [("localhost", "localhost"), ("127.0.0.1", None)])
def test_server_name_is_sent(sandbox, certificates, kind, host, sent):
    context, names, port = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), [], sandbox.port()
    context.load_cert_chain(certificates.path("node.crt"), certificates.path("node.key"))
    context.sni_callback = lambda _connection, name, _context: names.append(name)
    with socket.create_server(("127.0.0.1", port)) as peer:
        peer.settimeout(TIMEOUT_S)
        connect_out(sandbox, kind, host, port, *certificates.node_options())
        context.wrap_socket(peer.accept()[0], server_side=True).close()
    assert names == [sent]


@pytest.mark.parametrize("kind", KINDS)
def test_system_cas_need_the_right_name(sandbox, certificates, kind):
    """The certificate is made for "node", and its CA stands for a public one."""
    peer = sandbox.server(tls=certificates)
    node = connect_out(sandbox, kind, "localhost", peer.port, env={"SSL_CERT_FILE": certificates.path("ca.crt")})
    wait_for_log(node, "hostname mismatch")


def test_system_cas_accept_the_right_name(sandbox, certificates):
    certificates.issue("localhost")
    port = sandbox.port()
    sandbox.server("--tls-port", port, "--tls-auth-clients", "no", *certificates.node_options("localhost"))
    replica = connect_out(sandbox, "server", "localhost", port, env={"SSL_CERT_FILE": certificates.path("ca.crt")})
    wait_until(lambda: replica.info("replication")["master_link_status"] == "up", "the replica follows")


@pytest.mark.parametrize("kind", KINDS)
def test_unusable_files_are_explained(sandbox, certificates, kind):
    certificates.openssl("pkcs8 -topk8 -in node.key -passout pass:right -out locked.key")
    locked, missing = certificates.path("locked.key"), certificates.path("missing")
    for options, reason in [(["--tls-cert-file", missing], "No such file"), (["--tls-key-file", missing], "No such file"),
                            (["--tls-ca-cert-file", missing], "No such file"), (["--tls-ca-cert-dir", missing], "No such file"),
                            (["--tls-key-file", certificates.path("ca.key")], "mismatch"),
                            (["--tls-key-file", locked], "no password is configured"),
                            (["--tls-key-file", locked, "--tls-key-file-pass", "wrong"], "password does not decrypt")]:
        node = listener(sandbox, kind, *options, tls=certificates, start=False)
        done = subprocess.run(list(map(str, node.command())), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=TIMEOUT_S, check=False)
        assert done.returncode == 1 and reason in done.stdout, done.stdout


@pytest.mark.parametrize("kind", KINDS)
def test_refused_certificate_is_logged_by_both_sides(sandbox, certificates, kind):
    certificates.issue("stranger", signer=None)
    accepting = listener(sandbox, kind, tls=certificates)
    connecting = connect_out(sandbox, kind, "127.0.0.1", accepting.port, *certificates.node_options("stranger"))
    wait_for_log(accepting, "certificate verify failed (self-signed certificate)")
    wait_for_log(connecting, "the peer does not trust the CA of our certificate")


def test_repeated_failures_are_logged_once(sandbox, certificates):
    server = sandbox.server(tls=certificates)
    for _ in range(5):
        with pytest.raises(redis.ConnectionError):
            server.client(ssl=False).ping()
    assert server.log().count("does not seem to use TLS") == 1


def test_ctl_explains_failures(sandbox, certificates):
    sentinel = sandbox.sentinel(tls=certificates)
    authority = ["--cacert", certificates.path("ca.crt")]
    for options, reason in [(authority, "need --tls"), (["--tls"], "certificate verify failed"),
                            (["--tls", "--cacert", certificates.path("missing")], "No such file"),
                            (["--tls", *authority], "requires a client certificate")]:
        done = subprocess.run([sandbox.program("torc-ctl"), "-s", sentinel.address, *options, "status"], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=TIMEOUT_S, check=False)
        assert done.returncode != 0 and reason in done.stdout, done.stdout


@pytest.mark.quick
def test_one_port_for_both_protocols(sandbox, certificates):
    server = sandbox.server("--tls-allow-plaintext", "yes", tls=certificates)
    plain, encrypted, value = server.client(ssl=False), server.client(), bytes(range(256)) * 8000
    plain.set("key", value)
    assert encrypted.get("key") == plain.get("key") == value
    assert encrypted.info("clients")["plaintext_connections"] == 1
    encrypted.config_set("tls-allow-plaintext", "no")
    assert plain.ping()
    with pytest.raises(redis.ConnectionError):
        server.client(ssl=False).ping()


def test_idle_plaintext_client_outlives_the_handshake_timeout(sandbox, certificates):
    server = sandbox.server("--tls-allow-plaintext", "yes", tls=certificates)
    idle = server.connect()
    wait_until(lambda: server.info("clients")["plaintext_connections"] == 1, "the silent connection counts as plaintext")
    assert idle.run("PING") == b"PONG"


@pytest.mark.parametrize("option", ["tls-replication", "tls-cluster"])
def test_server_reports_unusable_files_before_it_connects(sandbox, certificates, option):
    """A primary would otherwise find the mistake only when it becomes a replica."""
    missing = ["--tls-ca-cert-file", certificates.path("missing")]
    assert "No such file" in sandbox.server("--" + option, "yes", *missing).log()
    with pytest.raises(redis.ResponseError, match="No such file"):
        sandbox.server(*missing).client().config_set(option, "yes")


def test_no_message_is_lost_when_tls_cluster_changes(sandbox, certificates):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, tolerant=True, tls=certificates,
                            server_options=["--cluster-enabled", "yes", "--tls-allow-plaintext", "yes"]).start()
    subscriber, pipeline = deployment.primary("two").connect(), deployment.primary("one").client().pipeline(transaction=False)
    subscriber.run("SUBSCRIBE", "news")
    for i in range(5000):
        pipeline.publish("news", i)
        if i % 1000 == 500:
            pipeline.config_set("tls-cluster", "no" if i // 1000 % 2 else "yes")
        if i % 250 == 249:
            pipeline.execute()
    assert [int(subscriber.read()[2]) for _ in range(5000)] == list(range(5000))
    wait_until(lambda: deployment.primary("two").info("clients")["plaintext_connections"] == 1, "only the subscriber is plaintext")


def test_each_reason_is_logged_once(sandbox, certificates):
    """One reason must not hide another, and a reload of the certificates must not repeat them."""
    certificates.issue("foreign", signer=None)
    certificates.issue("stranger", signer="foreign")
    certificates.openssl("req -new -key node.key -subj /CN=expired -out expired.csr")
    certificates.openssl("x509 -req -in expired.csr -CA ca.crt -CAkey ca.key -days -1 -out expired.crt")
    server = sandbox.server(tls=certificates)
    for _ in range(2):
        for name, key in [("stranger", "stranger"), ("expired", "node"), ("foreign", "foreign")]:
            with pytest.raises(redis.ConnectionError):
                server.client(ssl_certfile=certificates.path(name + ".crt"), ssl_keyfile=certificates.path(key + ".key")).ping()
        server.client().config_set("tls-cert-file", certificates.path("node.crt"))
    for reason in ["unable to get local issuer certificate", "certificate has expired", "self-signed certificate"]:
        assert server.log().count(reason) == 1, reason


def test_plaintext_peers_suggest_tls(sandbox, certificates):
    server = sandbox.server(tls=certificates)
    wait_for_log(sandbox.server("--replicaof", "127.0.0.1", server.port), "set tls-replication yes")
    proxy = sandbox.proxy("--shard", "one", server.address, "0-16383")
    with pytest.raises(redis.RedisError):
        proxy.client().get("key")
    wait_for_log(proxy, "set server-tls yes")
