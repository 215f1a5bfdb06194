"""Certificates for TLS, made with the openssl program."""
import subprocess

from .wait import TIMEOUT_S

KEY_TYPES = {"rsa": "rsa:2048", "ec": "ec -pkeyopt ec_paramgen_curve:P-256"}
KEY_USAGE = "keyUsage=digitalSignature,keyEncipherment,keyCertSign"  # Python 3.13 refuses an authority without it


class Certificates:
    """A folder of certificates NAME.crt with keys NAME.key. It starts with the authority "ca" and the certificate "node",
    which nodes and their clients both present."""

    def __init__(self, folder, key_type="rsa"):
        self.folder, self.key_type = folder, key_type
        folder.mkdir(exist_ok=True)
        self.issue("ca", signer=None)
        self.issue("node")

    def issue(self, name, signer="ca", key_type=None):
        """Without a signer the certificate is self-signed."""
        self.openssl("req -x509 -nodes -days 2 -subj /CN={0} -keyout {0}.key -out {0}.crt -newkey {1} -addext {2} {3}".format(
            name, KEY_TYPES[key_type or self.key_type], KEY_USAGE, "-CA {0}.crt -CAkey {0}.key".format(signer) if signer else ""))

    def issue_expired(self):
        """Returns the path of a certificate for the key of "node", whose last second is the present one."""
        self.openssl("req -new -key node.key -subj /CN=node -out node.csr")
        self.openssl("x509 -req -in node.csr -CA ca.crt -CAkey ca.key -days 0 -out expired.crt")
        return self.path("expired.crt")

    def openssl(self, arguments):
        subprocess.run(["openssl", *arguments.split()], check=True, timeout=TIMEOUT_S, cwd=self.folder, stdin=subprocess.DEVNULL,
                       capture_output=True)

    def path(self, name):
        return str(self.folder / name)

    def node_options(self, name="node"):
        return ["--tls-cert-file", self.path(name + ".crt"), "--tls-key-file", self.path(name + ".key"),
                "--tls-ca-cert-file", self.path("ca.crt")]

    def client_options(self):
        """For redis.Redis."""
        return {"ssl": True, "ssl_ca_certs": self.path("ca.crt"), "ssl_certfile": self.path("node.crt"),
                "ssl_keyfile": self.path("node.key"), "ssl_check_hostname": False}

    def cli_options(self):
        """For redis-cli and torc-ctl."""
        return ["--tls", "--cacert", self.path("ca.crt"), "--cert", self.path("node.crt"), "--key", self.path("node.key")]
