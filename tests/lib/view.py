"""The live view's port, as a browser without JavaScript would use it."""
import http.client
import json
import ssl
import urllib.parse
from typing import Any, NamedTuple, Optional

from .nodes import Node
from .sandbox import Sandbox
from .wait import TIMEOUT_S, wait_until

# Key names that must stay text, and how they are shown.
HOSTILE_KEYS = {
    b"<img src=x onerror=\"document.title='owned'\">": "<img src=x onerror=\"document.title='owned'\">",
    b"</td><script>document.title='owned'</script>": "</td><script>document.title='owned'</script>",
    b"binary:\x00\xff\x1b[2J\xc2\x9b\\\xe2\x80\xae": r"binary:\x00\xff\x1b[2J\xc2\x9b\\\xe2\x80\xae",
}


class Response(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    text: str


class View:
    """Keeps the session's cookie."""

    def __init__(self, port: int, tls: Optional[ssl.SSLContext] = None, source: str = "", host: str = "127.0.0.1") -> None:
        self.host, self.port, self.tls, self.source, self.cookie = host, port, tls, source, ""
        self.url = "http://%s:%d/" % (host, port)

    def request(self, path: str, form: Optional[dict[str, str]] = None, **headers: str) -> Response:
        """Sends a POST if there is a form, and repeats a request that exceeds the port's rate."""
        def attempt() -> Optional[Response]:
            options: dict[str, Any] = {"timeout": TIMEOUT_S, "source_address": (self.source, 0)}
            connection = (http.client.HTTPSConnection(self.host, self.port, context=self.tls, **options) if self.tls
                          else http.client.HTTPConnection(self.host, self.port, **options))
            try:
                connection.request("GET" if form is None else "POST", path, form and urllib.parse.urlencode(form),
                                   {"Cookie": self.cookie, **headers})
                reply = connection.getresponse()
                response = Response(reply.status, reply.headers, reply.read().decode())
            finally:
                connection.close()
            return None if response.status == 429 and "logins" not in response.text else response

        response: Response = wait_until(attempt, "the rate allows a request")
        self.cookie = response.headers.get("Set-Cookie", self.cookie).split(";")[0]
        return response

    def log_in(self, user: str, password: str, sentinel_password: str = "") -> Response:
        return self.request("/login", {"user": user, "password": password, "sentinel-password": sentinel_password})

    def data(self) -> Any:
        response = self.request("/data")
        assert response.status == 200, response.text
        return json.loads(response.text)

    def column(self, table: str, field: str) -> list[Any]:
        return [row[field] for row in self.data()[table]["rows"]]


def add_view_port(sandbox: Sandbox, node: Node) -> View:
    """Takes effect at the node's next start."""
    port = sandbox.port()
    node.options += ["--view-port", port, "--view-key-names", "yes"]
    return View(port)


def make_big_and_hot(client: Any, keys: Any) -> None:
    """The server samples one use in 128."""
    pipeline = client.pipeline(transaction=False)
    for key in keys:
        pipeline.setrange(key, 200000, "x")
        for _ in range(1500):
            pipeline.strlen(key)
    pipeline.execute()
