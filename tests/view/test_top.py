"""torc-ctl top."""
import fcntl
import json
import os
import pty
import re
import select
import struct
import subprocess
import termios

import pytest

from lib import TIMEOUT_S, Certificates, Deployment, wait_until
from lib.metrics import add_metrics_port
from lib.scaling import start_cluster
from lib.view import HOSTILE_KEYS, add_view_port, make_big_and_hot

ROWS, COLUMNS = 40, 80


class Terminal:
    """Runs torc-ctl on a pseudo-terminal."""

    def __init__(self, sandbox, *words, rows=ROWS):
        self.outer, self.inner = pty.openpty()
        sandbox.on_close(os.close, self.outer)
        sandbox.on_close(os.close, self.inner)
        fcntl.ioctl(self.inner, termios.TIOCSWINSZ, struct.pack("HHHH", rows, COLUMNS, 0, 0))
        self.mode, self.output = termios.tcgetattr(self.inner), b""
        self.process = sandbox.spawn("top", "env", "-i", "LANG=C.UTF-8", sandbox.program("torc-ctl"), *words,
                                     stdin=self.inner, stdout=self.inner)

    def screen(self):
        """The last one that was drawn to its end."""
        while select.select([self.outer], [], [], 0)[0]:
            self.output += os.read(self.outer, 65536)
        screens = re.findall(rb"\x1b\[H(.*?)\x1b\[J", self.output, re.DOTALL)
        return re.sub(r"\x1b\[\d*[Km]|\r", "", screens[-1].decode()) if screens else ""


def test_follows_a_deployment_on_a_terminal(sandbox):
    deployment = start_cluster(sandbox, ["one", "two"], members=2)
    make_big_and_hot(deployment.proxy.client(), HOSTILE_KEYS)
    terminal = Terminal(sandbox, "-s", deployment.sentinel_addresses(), "top")
    wait_until(lambda: "Nothing is wrong." in terminal.screen() and r"binary:\x00\xff\x1b[2J" in terminal.screen(), "all is shown")
    assert all(server.address in terminal.screen() for server in deployment.servers)

    old = deployment.primary("one")
    old.kill()
    new = deployment.wait_for_failover(old)
    wait_until(lambda: "from %s to %s" % (old.address, new.address) in terminal.screen(), "the failover is listed")
    heading = terminal.screen().splitlines()[0]
    asked = next(sentinel for sentinel in deployment.sentinels if "sentinel " + sentinel.address in heading)
    asked.kill()
    wait_until(lambda: any("sentinel " + other.address in terminal.screen().splitlines()[0]
                           for other in deployment.sentinels if other is not asked), "it asks another sentinel")
    lines = terminal.screen().splitlines()
    assert len(lines) < ROWS and max(map(len, lines)) <= COLUMNS and b"\x1b[2J" not in terminal.output

    os.write(terminal.outer, b"q")
    wait_until(lambda: terminal.screen() and not terminal.process.is_running(), "it has ended")
    assert terminal.process.wait() == 0
    terminal.screen()
    assert terminal.output.endswith(b"\x1b[?1049l") and termios.tcgetattr(terminal.inner) == terminal.mode


def test_one_server_in_a_pipe(sandbox):
    server = sandbox.server(password="secret")
    make_big_and_hot(server.client(), ["größe"])

    def top(*words):
        return subprocess.run([sandbox.program("torc-ctl"), "--server", server.address, "top", *words], env={"LANG": "C"},
                              capture_output=True, text=True, timeout=TIMEOUT_S, check=False)

    refused = top()
    assert refused.returncode == 1 and "--server-password" in refused.stderr and refused.stdout == ""
    text = top("--server-password", "secret").stdout
    assert r"gr\xc3\xb6\xc3\x9fe" in text and text.isascii() and "\x1b" not in text
    overviews = [json.loads(line) for line in top("-a", "secret", "--json", "--count", "2").stdout.splitlines()]
    assert [overview["big_keys"]["rows"][0]["key"] for overview in overviews] == ["größe"] * 2
    assert overviews[0]["history"][-1]["requests"] == 0
    assert top("--count", "many").returncode == 2


def run_top(sandbox, option, node):
    return subprocess.run([sandbox.program("torc-ctl"), option, node.address, "top"], capture_output=True, text=True,
                          timeout=TIMEOUT_S, check=False)


@pytest.mark.parametrize("option, value, problem", [("--sentinel-managed", "yes", "waits for its sentinels"),
                                                    ("--cluster-enabled", "yes", "no map of the slots"),
                                                    ("--min-replicas-to-write", 1, "refuses writes")])
def test_a_server_that_refuses_commands(sandbox, option, value, problem):
    text = run_top(sandbox, "--server", sandbox.server(option, value)).stdout
    assert problem in text and "no problem" not in text


def test_another_kind_of_program_is_named(sandbox):
    server, sentinel = sandbox.server(), sandbox.sentinel()
    proxy = sandbox.proxy("--shard", "one", server.address, "0-16383")
    for option, node, kind in (("--server", sentinel, "sentinel"), ("--server", proxy, "proxy"), ("-s", server, "server"),
                               ("-s", proxy, "proxy")):
        done = run_top(sandbox, option, node)
        assert done.returncode == 1 and "this is a " + kind in done.stderr
    assert "The server reports no problem." in run_top(sandbox, "--server", server).stdout


def test_an_idle_deployment_shows_no_requests_and_all_three_name_a_full_primary(sandbox):
    """The policy would evict, but no key has a TTL."""
    deployment = Deployment(sandbox, {"shop": 2}, tolerant=True, server_options=["--maxmemory-policy", "volatile-lru"])
    view = add_view_port(sandbox, deployment.sentinels[0])
    deployment.start()
    primary, proxy = deployment.primary("shop"), deployment.proxy
    proxy.stop()
    add_metrics_port(sandbox, proxy)
    settled = wait_until(lambda: view.data()["history"], "the charts begin")[-1]["time_ms"] + 2000
    wait_until(lambda: view.data()["history"][-1]["time_ms"] >= settled, "the write of the start has been shown")
    before = primary.info("commandstats")
    proxy.start()
    wait_until(lambda: all(primary.info("commandstats").get(name) != before.get(name) for name in ("cmdstat_get", "cmdstat_publish")),
               "the proxy and a sentinel have sent their requests")
    shown = view.data()["history"][-1]["time_ms"] + 2000
    wait_until(lambda: view.data()["history"][-1]["time_ms"] >= shown, "that time has been shown")
    assert {(point["requests"], point["p99_us"]) for point in view.data()["history"] if point["time_ms"] > settled} == {(0, None)}

    def problems(findings):
        return [finding["text"] for finding in findings if finding["kind"] != "notice"]

    primary.client().config_set("maxmemory", 1)
    expected = "The primary of shop, %s, has reached maxmemory, and refuses writes." % primary.address
    wait_until(lambda: expected in problems(view.data()["findings"]), "the view names the problem")
    for command in ("check", "top"):
        assert problems(json.loads(deployment.ctl("--json", command).output)["findings"]) == problems(view.data()["findings"])


def test_a_small_terminal_and_a_dead_sentinel(sandbox):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, sentinels=1, tolerant=True, use_ctl=True,
                            server_options=["--cluster-enabled", "yes", "--slowlog-log-slower-than", 0]).start()
    make_big_and_hot(deployment.proxy.client(), [b"key"])
    terminal = Terminal(sandbox, "-s", deployment.sentinel_addresses(), "top", rows=24)
    lines = wait_until(lambda: "Slow commands" in (screen := terminal.screen()) and screen.splitlines(), "the lists are shown")
    for line, below in zip(lines, [*lines[1:], ""]):
        assert line not in ("Slow commands", "Hot keys, by recent uses", "Big keys") or below.startswith(" "), lines
    deployment.sentinels[0].kill()
    wait_until(lambda: "Recent failovers: Not known" in terminal.screen(), "it does not claim that there were none")


def test_an_expired_certificate_is_named(sandbox):
    tls = Certificates(sandbox.folder / "tls", "ec")
    server = sandbox.server("--tls-port", sandbox.port(), *tls.node_options())
    assert "certificate" not in run_top(sandbox, "--server", server).stdout
    server.run("CONFIG", "SET", "tls-cert-file", tls.issue_expired())
    assert "has an expired certificate" in run_top(sandbox, "--server", server).stdout
