"""Each tls- option as a client sees it, and certificates that are renewed under server, proxy and sentinel. Part of `run`."""
import contextlib
import os
import pathlib
import shutil
import socket
import ssl
import subprocess
import tempfile
from typing import Any, Callable, NamedTuple

import redis
from world import PATIENCE_S, Process, free_ports, wait_until

V12, V13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
AES128, AES256 = "ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES256-GCM-SHA384"


class Seen(NamedTuple):
    """What a connection agreed on."""
    name: str
    cipher: str
    session: Any
    resumed: bool


class Node(Process):
    """A program with a port of each kind."""
    tls_port = 0

    def set(self, *words: object) -> None:
        self.client().execute_command("CONFIG", "SET", *words)

    def refuses(self, *words: object) -> bool:
        try:
            self.set(*words)
        except redis.ResponseError:
            return True
        return False

    def visit(self, context: ssl.SSLContext, session: Any = None) -> Any:
        """What was Seen, or None where a PING is not answered. Hangs up, and waits until the program has done so, too."""
        try:
            with socket.create_connection(("127.0.0.1", self.tls_port), PATIENCE_S) as raw, \
                    context.wrap_socket(raw, session=session) as link:
                link.sendall(b"PING\r\n")
                if link.recv(64) != b"+PONG\r\n":
                    return None
                seen = Seen(link.getpeercert()["subject"][0][0][1], link.cipher()[0], link.session, link.session_reused)
                link.shutdown(socket.SHUT_WR)
                while link.recv(4096):
                    pass
                return seen
        except (ssl.SSLError, ConnectionError):
            return None


class Stage:
    """Certificates NAME.crt with keys NAME.key, and the programs of one case at a time."""

    def __init__(self, build: str, folder: str, engine: str) -> None:
        self.build, self.folder, self.engine = build, pathlib.Path(folder), engine
        self.stack = contextlib.ExitStack()
        self.folder.mkdir()
        for name, signer in (("ca", ""), ("stranger", ""), ("first", "ca"), ("second", "ca"), ("deep", "second"), ("rsa", "ca")):
            self.openssl("req -x509 -nodes -days 2 -subj /CN=%s -keyout %s.key -out %s.crt -newkey %s %s" % (
                name, name, name, "rsa:2048" if name == "rsa" else "ec -pkeyopt ec_paramgen_curve:P-256",
                "-CA %s.crt -CAkey %s.key" % (signer, signer) if signer else ""))

    def run(self, case: Callable[["Stage"], None]) -> None:
        with self.stack:
            case(self)

    def openssl(self, line: str) -> None:
        subprocess.run(["openssl", *line.split()], check=True, timeout=60, cwd=self.folder, stdin=subprocess.DEVNULL,
                       capture_output=True)

    def file(self, name: str) -> str:
        return str(self.folder / name)

    def pair(self, name: str, prefix: str = "tls-") -> list[str]:
        return [prefix + "cert-file", self.file(name + ".crt"), prefix + "key-file", self.file(name + ".key")]

    def start(self, *options: str, program: str = "server", pair: str = "first") -> Node:
        port, tls_port = free_ports(2)
        folder = tempfile.mkdtemp(dir=self.folder)
        command = [os.path.join(self.build, "torc-" + program), "--port", str(port), "--tls-port", str(tls_port), "--bind", "127.0.0.1",
                   "--io-engine", self.engine, "--tls-ca-cert-file", self.file("ca.crt"), *self.pair(pair, "--tls-"), *options]
        node = Node(program, command + ["--dir", folder] * (program != "proxy"), port, folder)
        node.tls_port = tls_port
        self.stack.callback(node.end)
        return node

    def start_all(self, pair: str) -> list[Node]:
        server = self.start(pair=pair)
        return [server, self.start("--shard", "one", "127.0.0.1:%d" % server.port, "0-16383", program="proxy", pair=pair),
                self.start(program="sentinel", pair=pair)]

    def client(self, version: ssl.TLSVersion = V13, name: str = "first", ciphers: str = "DEFAULT") -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.file("ca.crt"))
        context.check_hostname = False
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.minimum_version = context.maximum_version = version
        context.set_ciphers(ciphers)
        if name:
            context.load_cert_chain(self.file(name + ".crt"), self.file(name + ".key"))
        return context

    def mount(self, cert: str, key: str) -> None:
        """Swaps live/tls.crt and live/tls.key by one symbolic link, as Kubernetes does with a secret."""
        folder = tempfile.mkdtemp(dir=self.folder)
        shutil.copy(self.file(cert + ".crt"), os.path.join(folder, "tls.crt"))
        shutil.copy(self.file(key + ".key"), os.path.join(folder, "tls.key"))
        os.symlink(folder, self.file("next"))
        os.replace(self.file("next"), self.file("live"))


def a_close_notify_or_a_damaged_record_ends_the_connection(stage: Stage) -> None:
    node = stage.start()
    for damaged in (False, True):
        with stage.client().wrap_socket(socket.create_connection(("127.0.0.1", node.tls_port), PATIENCE_S)) as link:
            link.sendall(b"PING\r\n")
            assert link.recv(64) == b"+PONG\r\n"
            if damaged:
                os.write(link.fileno(), b"\x17\x03\x03\x00\x20" + bytes(32))
            else:
                link.unwrap()
            with contextlib.suppress(ssl.SSLError):  # the alert
                assert link.recv(64) == b""


def protocols_are_obeyed(stage: Stage) -> None:
    node = stage.start()
    for words, served in (("TLSv1.2", [V12]), ("TLSv1.3", [V13]), ("", [V12, V13])):
        node.set("tls-protocols", words)
        assert [v for v in (V12, V13) if node.visit(stage.client(v))] == served, words
    assert node.refuses("tls-protocols", "SSLv3")


def ciphers_are_obeyed(stage: Stage) -> None:
    node = stage.start("--tls-ciphers", AES128 + ":" + AES256, "--tls-ciphersuites", "TLS_CHACHA20_POLY1305_SHA256")
    assert node.visit(stage.client()).cipher == "TLS_CHACHA20_POLY1305_SHA256"
    assert not node.visit(stage.client(V12, ciphers="CHACHA20"))
    for prefers, cipher in (("no", AES256), ("yes", AES128)):
        node.set("tls-prefer-server-ciphers", prefers)
        assert node.visit(stage.client(V12, ciphers=AES256 + ":" + AES128)).cipher == cipher
    assert node.refuses("tls-ciphers", "NONE-SUCH") and node.refuses("tls-ciphersuites", "NONE_SUCH")


def dh_parameters_are_read(stage: Stage) -> None:
    """No handshake uses them: a system may have DHE turned off."""
    node = stage.start()
    stage.openssl("genpkey -genparam -algorithm DH -pkeyopt group:ffdhe3072 -out dh.pem")
    node.set("tls-dh-params-file", stage.file("dh.pem"))
    assert node.refuses("tls-dh-params-file", stage.file("ca.crt"))


def tickets_resume_sessions(stage: Stage) -> None:
    node = stage.start("--tls-session-cache-timeout", "777")
    for caching in (True, False):
        node.set("tls-session-caching", "yes" if caching else "no")
        for client in (stage.client(V12), stage.client(V13)):
            session = node.visit(client).session
            assert session.ticket_lifetime_hint == (777 if caching else 0), "lifetime"
            assert node.visit(client, session).resumed == caching, "resumed"


def the_cache_resumes_sessions_and_is_bounded(stage: Stage) -> None:
    node, client = stage.start("--tls-session-cache-size", "3"), stage.client(V12)
    client.options |= ssl.OP_NO_TICKET  # pylint: disable=no-member
    sessions = [node.visit(client).session for _ in range(5)]
    assert node.visit(client, sessions[-1]).resumed, "the newest"
    assert not node.visit(client, sessions[0]).resumed, "the oldest"


def clients_prove_who_they_are(stage: Stage) -> None:
    node, names = stage.start(), ["first", "", "stranger"]
    for mode, count in (("yes", 1), ("optional", 2), ("no", 3)):
        node.set("tls-auth-clients", mode)
        for version in (V12, V13):
            assert [name for name in names if node.visit(stage.client(version, name))] == names[:count], mode


def a_folder_of_cas_is_trusted(stage: Stage) -> None:
    os.mkdir(stage.file("cas"))
    shutil.copy(stage.file("stranger.crt"), stage.file("cas"))
    stage.openssl("rehash cas")
    node = stage.start()
    node.set("tls-ca-cert-file", "", "tls-ca-cert-dir", stage.file("cas"))
    assert node.visit(stage.client(name="stranger")) and not node.visit(stage.client())


def a_chain_is_shown_whole(stage: Stage) -> None:
    node = stage.start(pair="deep")
    assert not node.visit(stage.client())
    (stage.folder / "chain.crt").write_bytes(b"".join((stage.folder / name).read_bytes() for name in ("deep.crt", "second.crt")))
    node.set("tls-cert-file", stage.file("chain.crt"))
    assert node.visit(stage.client()).name == "deep"


def a_key_may_have_a_password(stage: Stage) -> None:
    stage.openssl("pkey -in first.key -aes128 -passout pass:sesame -out locked.key")
    node, words = stage.start(), ("tls-key-file", stage.file("locked.key"), "tls-key-file-pass")
    for wrong in ("", "barley", "x" * 100_000):
        assert node.refuses(*words, wrong)
    node.set(*words, "sesame")
    assert node.visit(stage.client()) and "sesame" not in node.said()


def a_replica_shows_its_client_certificate(stage: Stage) -> None:
    stage.openssl("pkey -in stranger.key -aes128 -passout pass:sesame -out client.key")
    primary = stage.start("--tls-ca-cert-file", stage.file("stranger.crt"), "--repl-diskless-sync-delay", "0")
    replica = stage.start("--tls-client-cert-file", stage.file("stranger.crt"), "--tls-client-key-file", stage.file("client.key"),
                          "--tls-client-key-file-pass", "sesame", "--tls-replication", "yes",
                          "--replicaof", "127.0.0.1 %d" % primary.tls_port)
    wait_until(lambda: replica.client().info("replication")["master_link_status"] == "up", "the replica follows")
    assert replica.visit(stage.client()).name == "first"


def a_replica_verifies_its_primary(stage: Stage) -> None:
    primary = stage.start(pair="stranger")
    for trust in ((), ("--tls-ca-cert-file", "", "--tls-auth-clients", "no")):
        replica = stage.start(*trust, "--tls-replication", "yes", "--replicaof", "127.0.0.1 %d" % primary.tls_port)
        wait_until(lambda node=replica: "certificate verify failed" in node.said(), "the primary is refused")


def the_port_opens_moves_and_closes(stage: Stage) -> None:
    node = stage.start("--tls-port", "0")
    for port in free_ports(2):
        node.set("tls-port", port)
        assert not node.visit(stage.client())
        node.tls_port = port
        assert node.visit(stage.client())
    node.set("tls-port", 0)
    assert not node.visit(stage.client())


def config_set_renews_at_once(stage: Stage) -> None:
    stage.mount("first", "first")
    for node in stage.start_all("live/tls")[:2]:  # a sentinel has no CONFIG
        stage.mount("second", "second")
        node.set(*stage.pair("live/tls"))
        assert node.visit(stage.client()).name == "second", node.name + ": the same path"
        stage.mount("first", "second")
        assert node.refuses(*stage.pair("live/tls")) and node.refuses("tls-key-file", stage.file("rsa.key")), node.name
        assert node.visit(stage.client()).name == "second", node.name + ": a broken pair"
        node.set(*stage.pair("rsa"))
        assert node.visit(stage.client()).name == "rsa", node.name + ": another path"


def swapped_files_are_noticed(stage: Stage) -> None:
    stage.mount("first", "first")
    nodes, client = stage.start_all("live/tls"), stage.client()
    stage.mount("second", "first")
    wait_until(lambda: all("cannot be used" in node.said() for node in nodes), "all refuse the broken pair")
    assert all(node.visit(client).name == "first" for node in nodes)
    stage.mount("second", "second")
    wait_until(lambda: all(node.visit(client).name == "second" for node in nodes), "all show the new certificate")


CASES = (a_close_notify_or_a_damaged_record_ends_the_connection,
         protocols_are_obeyed, ciphers_are_obeyed, dh_parameters_are_read, tickets_resume_sessions,
         the_cache_resumes_sessions_and_is_bounded, clients_prove_who_they_are, a_folder_of_cas_is_trusted, a_chain_is_shown_whole,
         a_key_may_have_a_password, a_replica_shows_its_client_certificate, a_replica_verifies_its_primary,
         the_port_opens_moves_and_closes, config_set_renews_at_once, swapped_files_are_noticed)
