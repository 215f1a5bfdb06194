"""The HTTP port of a node: requests, and its page of metrics."""
import http.client
import re
import ssl
from typing import Optional

from .nodes import Node
from .sandbox import Sandbox
from .wait import TIMEOUT_S


def parse_metrics(page: str) -> dict[str, float]:
    """Maps each series, with its labels sorted, to its value."""
    samples = {}
    for line in page.splitlines():
        if not line.startswith("#"):
            series, value = line.rsplit(" ", 1)
            labels = sorted(re.findall(r'\w+="(?:[^"\\]|\\.)*"', series))
            series = series.split("{")[0] + ("{%s}" % ",".join(labels) if labels else "")
            assert series not in samples, series + " occurs twice"
            samples[series] = float(value)
    return samples


class HttpPort:
    """A port on loopback. With `tls` it speaks HTTPS."""

    def __init__(self, port: int, tls: Optional[ssl.SSLContext] = None) -> None:
        self.port, self.tls = port, tls
        self.address = "127.0.0.1:%d" % port

    def request(self, path: str, method: str = "GET") -> tuple[int, str]:
        connection = (http.client.HTTPSConnection("127.0.0.1", self.port, timeout=TIMEOUT_S, context=self.tls) if self.tls
                      else http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_S))
        try:
            connection.request(method, path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def answers(self, path: str) -> bool:
        try:
            return self.request(path)[0] == 200
        except ConnectionError:
            return False

    def is_ready(self) -> bool:
        return self.answers("/readyz")

    def is_unready_because(self, reason: str) -> bool:
        status, text = self.request("/readyz")
        return status == 503 and reason in text

    def metrics(self) -> dict[str, float]:
        status, page = self.request("/metrics")
        assert status == 200, page
        return parse_metrics(page)


def add_metrics_port(sandbox: Sandbox, node: Node) -> HttpPort:
    """Takes effect at the node's next start."""
    port = sandbox.port()
    node.options += ["--metrics-port", port]
    return HttpPort(port)
