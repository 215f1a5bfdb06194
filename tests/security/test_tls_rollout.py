"""Runs the procedure "Turn TLS on without downtime" of docs/operations/tls.md as it is printed."""
import os
import pathlib
import re
import signal
import subprocess
import types

import pytest
import redis

from lib import Counters, Deployment, wait_until
from lib.certificates import Certificates
from lib.process import Process
from lib.wait import TIMEOUT_S

PAGE = pathlib.Path(__file__).parents[2] / "docs/operations/tls.md"
PORTS = {"server": "6379", "sentinel": "26379", "proxy": "7379"}


def procedure():
    """Returns the line that sets variables, and (kind of process, commands) for each step."""
    text = PAGE.read_text().split("## Turn TLS on without downtime")[1].split("\n## ")[0]
    steps = re.findall(r"On each (server|sentinel|proxy)[^\n]*\n\n((?:    .*\n)+)", text)
    assert len(steps) + 1 == len(re.findall(r"\n\n    ", text)), "a block of commands would not be run"
    return re.search(r"    (TLS=.*\n)", text)[1], steps


def config_path(node):
    return node.folder / (node.name.split("-")[0] + ".conf")


def use_config_file(node):
    """Moves the node's port from its command line into a configuration file."""
    path, command = config_path(node), node.command
    path.write_text("port %d\n" % node.port)

    def with_file():
        program, *words = [word for word in command() if word != path]
        at = words.index("--port")
        return [program, path, *words[:at], *words[at + 2:]]

    node.command = with_file


class Operator:
    """Runs the page's commands for one process, with the test's paths and ports. It does the work of systemctl itself."""

    def __init__(self, sandbox, certificates, variables):
        self.sandbox, self.certificates, self.variables = sandbox, certificates, variables

    def run(self, node, kind, commands):
        for i, part in enumerate(re.split(r"    systemctl (\w+) .*\n", commands)):
            if i % 2:
                {"stop": Process.stop, "start": Process.start, "reload": self.reload}[part](node)
                continue
            script = re.sub(r"\b%s\b" % PORTS[kind], str(node.port), self.variables + part)
            script = re.sub(r"/etc/torc/\w+\.conf|/etc/torc",
                            lambda m: str(config_path(node) if m[0].endswith(".conf") else self.certificates.folder), script)
            path = os.path.dirname(self.sandbox.program("torc-ctl")) + ":" + os.environ["PATH"]
            done = subprocess.run(["bash", "-ec", script], env={**os.environ, "PATH": path}, text=True, capture_output=True,
                                  timeout=TIMEOUT_S, check=False)
            assert done.returncode == 0 and "ERR" not in done.stdout, script + done.stdout + done.stderr

    def reload(self, proxy):
        proxy.signal(signal.SIGUSR2)
        pid = wait_until(lambda: {proxy.info("server")["process_id"]} - {proxy.pid}, "the new proxy serves").pop()
        self.sandbox.on_close(os.kill, pid, signal.SIGKILL)


def counters_for(deployment, prefix):
    """Counters that leave the keys of other counters alone."""
    counters = Counters(deployment, 2)
    quiet = types.SimpleNamespace(flushall=lambda: None, get=lambda key: deployment.proxy.client().get(key))
    counters.deployment = types.SimpleNamespace(proxy=types.SimpleNamespace(client=lambda: quiet), sandbox=deployment.sandbox,
                                                wait_for_writes=deployment.wait_for_writes)
    for thread in counters.threads:
        thread.key = prefix + thread.key
    return counters


def test_tls_is_turned_on_under_load(sandbox):
    """No client sees an error, no role changes, and in the end nothing accepts plaintext."""
    certificates = Certificates(sandbox.folder / "certificates", "ec")
    deployment = Deployment(sandbox, {"one": 2, "two": 2}, use_ctl=True, tolerant=True, server_options=["--cluster-enabled", "yes"])
    nodes = {"server": deployment.servers, "sentinel": deployment.sentinels, "proxy": [deployment.proxy]}
    everything = sum(nodes.values(), [])
    for node in everything:
        use_config_file(node)
    deployment.start(replicate=False)
    variables, steps = procedure()
    operator = Operator(sandbox, certificates, variables)

    def run(some_steps):
        for kind, commands in some_steps:
            for node in nodes[kind]:
                operator.run(node, kind, commands)

    def history():
        return [deployment.epoch(name) for name in deployment.groups], [s.info("stats")["sync_full"] for s in deployment.servers]

    before = history()
    with counters_for(deployment, "plain:") as plain:
        run(steps[:5])
        deployment.proxy.tls = certificates
        encrypted = counters_for(deployment, "tls:").__enter__()  # pylint: disable=unnecessary-dunder-call
        plain.wait_for_progress()
    assert deployment.proxy.wait() == 0, "the old proxy exits with its last client"
    run(steps[5:])
    encrypted.wait_for_progress()
    encrypted.__exit__(None)
    plain.assert_undisturbed()
    encrypted.assert_undisturbed()

    for node in everything:
        node.tls = certificates
        with pytest.raises(redis.ConnectionError):
            node.client(ssl=False).ping()
    assert history() == before
    subscriber = deployment.primary("two").client().pubsub()
    subscriber.subscribe("news")
    assert subscriber.get_message(timeout=TIMEOUT_S)["type"] == "subscribe"
    deployment.primary("one").client().publish("news", "encrypted")
    assert subscriber.get_message(timeout=TIMEOUT_S)["data"] == b"encrypted"
    deployment.hand_over("one")
