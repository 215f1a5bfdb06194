"""Each tls- option as a client sees it, and the renewal of certificates in a running server, proxy and sentinel."""
import collections
import contextlib
import os
import shutil
import socket
import ssl
import tempfile

import pytest
import redis

from lib import TIMEOUT_S, Certificates, wait_until

V12, V13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
AES128, AES256 = "ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES256-GCM-SHA384"
Handshake = collections.namedtuple("Handshake", "name cipher session resumed")  # name: the common name of the server


class Endpoint:
    """A node with a TLS port to test, and a clear-text port to configure it through."""

    def __init__(self, node, tls_port):
        self.node, self.tls_port = node, tls_port

    def set(self, *words):
        self.node.run("CONFIG", "SET", *words)

    def rejects(self, *words):
        try:
            self.set(*words)
        except redis.ResponseError:
            return True
        return False

    def connect(self, context, session=None):
        return context.wrap_socket(socket.create_connection((self.node.host, self.tls_port), TIMEOUT_S), session=session)

    def handshake(self, context, session=None):
        """Returns a Handshake, or None if PING is not answered. Waits until the node has closed its side too."""
        try:
            with self.connect(context, session) as link:
                link.sendall(b"PING\r\n")
                if link.recv(64) != b"+PONG\r\n":
                    return None
                result = Handshake(link.getpeercert()["subject"][0][0][1], link.cipher()[0], link.session, link.session_reused)
                link.shutdown(socket.SHUT_WR)
                while link.recv(4096):
                    pass
                return result
        except (ssl.SSLError, ConnectionError):
            return None


class Setup(Certificates):
    """Starts nodes and makes clients. "ca" signs "node" and "second", and "stranger" is self-signed."""

    def __init__(self, sandbox):
        super().__init__(sandbox.folder / "certificates", key_type="ec")
        self.sandbox = sandbox
        self.issue("second")
        self.issue("stranger", signer=None)

    def pair(self, name):
        """The arguments of CONFIG SET for a certificate and its key."""
        return ["tls-cert-file", self.path(name + ".crt"), "tls-key-file", self.path(name + ".key")]

    def start(self, *options, kind="server", name="node"):
        tls_port = self.sandbox.port()
        return Endpoint(getattr(self.sandbox, kind)("--tls-port", tls_port, *self.node_options(name), *options), tls_port)

    def start_each_kind(self, name):
        server = self.start(name=name)
        return [server, self.start("--shard", "one", server.node.address, "0-16383", kind="proxy", name=name),
                self.start(kind="sentinel", name=name)]

    def client(self, version=V13, name="node", ciphers="DEFAULT"):
        context = ssl.create_default_context(cafile=self.path("ca.crt"))
        context.check_hostname = False
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.minimum_version = context.maximum_version = version
        context.set_ciphers(ciphers)
        if name:
            context.load_cert_chain(self.path(name + ".crt"), self.path(name + ".key"))
        return context

    def mount(self, certificate, key):
        """Replaces live/tls.crt and live/tls.key through one symbolic link, as Kubernetes does with a secret."""
        folder = tempfile.mkdtemp(dir=self.folder)
        shutil.copy(self.path(certificate + ".crt"), os.path.join(folder, "tls.crt"))
        shutil.copy(self.path(key + ".key"), os.path.join(folder, "tls.key"))
        os.symlink(folder, self.path("next"))
        os.replace(self.path("next"), self.path("live"))


@pytest.fixture
def tls(sandbox):
    return Setup(sandbox)


def test_close_notify_and_a_damaged_record_close_the_connection(tls):
    """The server closes its side in both cases."""
    server = tls.start()
    for damaged in (False, True):
        with server.connect(tls.client()) as link:
            link.sendall(b"PING\r\n")
            assert link.recv(64) == b"+PONG\r\n"
            if damaged:
                os.write(link.fileno(), b"\x17\x03\x03\x00\x20" + bytes(32))
            else:
                link.unwrap()
            with contextlib.suppress(ssl.SSLError):  # the server's alert
                assert link.recv(64) == b""


def test_tls_protocols_selects_the_versions(tls):
    """An empty value allows both, and SSLv3 is rejected."""
    server = tls.start()
    for value, served in (("TLSv1.2", [V12]), ("TLSv1.3", [V13]), ("", [V12, V13])):
        server.set("tls-protocols", value)
        assert [version for version in (V12, V13) if server.handshake(tls.client(version))] == served, value
    assert server.rejects("tls-protocols", "SSLv3")


def test_cipher_options_select_the_ciphers(tls):
    """tls-ciphers, tls-ciphersuites and tls-prefer-server-ciphers apply, and unknown names are rejected."""
    server = tls.start("--tls-ciphers", AES128 + ":" + AES256, "--tls-ciphersuites", "TLS_CHACHA20_POLY1305_SHA256")
    assert server.handshake(tls.client()).cipher == "TLS_CHACHA20_POLY1305_SHA256"
    assert not server.handshake(tls.client(V12, ciphers="CHACHA20"))
    for prefers, cipher in (("no", AES256), ("yes", AES128)):
        server.set("tls-prefer-server-ciphers", prefers)
        assert server.handshake(tls.client(V12, ciphers=AES256 + ":" + AES128)).cipher == cipher
    assert server.rejects("tls-ciphers", "NONE-SUCH")
    assert server.rejects("tls-ciphersuites", "NONE_SUCH")


def test_dh_parameters_are_validated(tls):
    """No handshake uses them here, because a system may have DHE turned off."""
    server = tls.start()
    tls.openssl("genpkey -genparam -algorithm DH -pkeyopt group:ffdhe3072 -out dh.pem")
    server.set("tls-dh-params-file", tls.path("dh.pem"))
    assert server.rejects("tls-dh-params-file", tls.path("ca.crt"))


def test_tickets_resume_sessions(tls):
    """They have the configured lifetime, and tls-session-caching turns them off."""
    server = tls.start("--tls-session-cache-timeout", "777")
    for caching in (True, False):
        server.set("tls-session-caching", "yes" if caching else "no")
        for client in (tls.client(V12), tls.client(V13)):
            session = server.handshake(client).session
            assert session.ticket_lifetime_hint == (777 if caching else 0)
            assert server.handshake(client, session).resumed == caching


def test_session_cache_is_bounded(tls):
    """Without tickets the newest session is resumed, and the oldest has been evicted."""
    server, client = tls.start("--tls-session-cache-size", "3"), tls.client(V12)
    client.options |= ssl.OP_NO_TICKET  # pylint: disable=no-member
    sessions = [server.handshake(client).session for _ in range(5)]
    assert server.handshake(client, sessions[-1]).resumed
    assert not server.handshake(client, sessions[0]).resumed


def test_tls_auth_clients_decides_which_clients_are_served(tls):
    """The clients have a trusted certificate, none, and an untrusted one."""
    server, names = tls.start(), ["node", "", "stranger"]
    for mode, count in (("yes", 1), ("optional", 2), ("no", 3)):
        server.set("tls-auth-clients", mode)
        for version in (V12, V13):
            assert [name for name in names if server.handshake(tls.client(version, name))] == names[:count], mode


def test_ca_directory_is_trusted(tls):
    """tls-ca-cert-dir can replace tls-ca-cert-file."""
    os.mkdir(tls.path("cas"))
    shutil.copy(tls.path("stranger.crt"), tls.path("cas"))
    tls.openssl("rehash cas")
    server = tls.start()
    server.set("tls-ca-cert-file", "", "tls-ca-cert-dir", tls.path("cas"))
    assert server.handshake(tls.client(name="stranger"))
    assert not server.handshake(tls.client())


def test_whole_certificate_chain_is_sent(tls):
    """A client can verify the server only when the file includes the intermediate certificate."""
    tls.issue("leaf", signer="second")
    server = tls.start(name="leaf")
    assert not server.handshake(tls.client())
    (tls.folder / "chain.crt").write_bytes(b"".join((tls.folder / name).read_bytes() for name in ("leaf.crt", "second.crt")))
    server.set("tls-cert-file", tls.path("chain.crt"))
    assert server.handshake(tls.client()).name == "leaf"


def test_key_may_have_a_password(tls):
    """Wrong passwords are rejected, and the right one is not logged."""
    tls.openssl("pkey -in node.key -aes128 -passout pass:sesame -out locked.key")
    server, words = tls.start(), ("tls-key-file", tls.path("locked.key"), "tls-key-file-pass")
    for wrong in ("", "barley", "x" * 100_000):
        assert server.rejects(*words, wrong)
    server.set(*words, "sesame")
    assert server.handshake(tls.client())
    assert "sesame" not in server.node.log()


def test_replica_presents_its_client_certificate(tls):
    """It uses tls-client-cert-file towards its primary, and tls-cert-file towards its own clients."""
    tls.openssl("pkey -in stranger.key -aes128 -passout pass:sesame -out client.key")
    primary = tls.start("--tls-ca-cert-file", tls.path("stranger.crt"))
    replica = tls.start("--tls-client-cert-file", tls.path("stranger.crt"), "--tls-client-key-file", tls.path("client.key"),
                        "--tls-client-key-file-pass", "sesame", "--tls-replication", "yes",
                        "--replicaof", "127.0.0.1 %d" % primary.tls_port)
    wait_until(lambda: replica.node.info("replication")["master_link_status"] == "up", "the replica follows")
    assert replica.handshake(tls.client()).name == "node"


def test_replica_verifies_its_primary(tls):
    """It rejects an untrusted certificate, also when it has no CA configured."""
    primary = tls.start(name="stranger")
    for trust in ((), ("--tls-ca-cert-file", "", "--tls-auth-clients", "no")):
        replica = tls.start(*trust, "--tls-replication", "yes", "--replicaof", "127.0.0.1 %d" % primary.tls_port)
        wait_until(lambda node=replica.node: "certificate verify failed" in node.log(), "the replica rejects the primary")


def test_tls_port_can_be_opened_moved_and_closed(tls, sandbox):
    """After CONFIG SET tls-port only the new port is served."""
    server = tls.start("--tls-port", "0")
    for port in (sandbox.port(), sandbox.port()):
        server.set("tls-port", port)
        assert not server.handshake(tls.client())
        server.tls_port = port
        assert server.handshake(tls.client())
    server.set("tls-port", 0)
    assert not server.handshake(tls.client())


def test_config_set_renews_the_certificate_at_once(tls):
    """This works with the same paths and with new ones. A key that does not match is rejected, and the old pair stays."""
    tls.issue("rsa", key_type="rsa")
    tls.mount("node", "node")
    for endpoint in tls.start_each_kind("live/tls")[:2]:  # a sentinel has no CONFIG
        tls.mount("second", "second")
        endpoint.set(*tls.pair("live/tls"))
        assert endpoint.handshake(tls.client()).name == "second", endpoint.node
        tls.mount("node", "second")
        assert endpoint.rejects(*tls.pair("live/tls")), endpoint.node
        assert endpoint.rejects("tls-key-file", tls.path("rsa.key")), endpoint.node
        assert endpoint.handshake(tls.client()).name == "second", endpoint.node
        endpoint.set(*tls.pair("rsa"))
        assert endpoint.handshake(tls.client()).name == "rsa", endpoint.node


def test_replaced_certificate_files_are_reloaded(tls):
    """Server, proxy and sentinel notice new files by themselves, and ignore a pair that does not match."""
    tls.mount("node", "node")
    endpoints, client = tls.start_each_kind("live/tls"), tls.client()
    tls.mount("second", "node")
    wait_until(lambda: all("cannot be used" in endpoint.node.log() for endpoint in endpoints), "all reject the broken pair")
    assert all(endpoint.handshake(client).name == "node" for endpoint in endpoints)
    tls.mount("second", "second")
    wait_until(lambda: all(endpoint.handshake(client).name == "second" for endpoint in endpoints), "all use the new certificate")
