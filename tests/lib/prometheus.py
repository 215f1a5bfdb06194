"""Debian's Prometheus with the shipped rules, whose durations are shortened.

It scrapes each node twice: as the manual configures a plain host, and with the labels that a PodMonitor gives a pod."""
import json
import re
import textwrap
import time
import urllib.parse
from collections.abc import Iterable, Sequence
from pathlib import Path

import yaml

from .metrics import HttpPort
from .nodes import Node
from .sandbox import ROOT, Sandbox
from .wait import wait_until

RULES = ROOT / "utils/prometheus/torc-alerts.yml"
NAMESPACES = {"a plain host": "", "Kubernetes": "shop"}
FOR_S = 3  # in place of each rule's `for`
SHORTER = {"[1m]": "[3s]", "[5m]": "[3s]", "lock_ms > 10000": "lock_ms > 1000", "]) > 20": "]) > 1"}


def alert_rules() -> dict[str, dict]:
    return {rule["alert"]: rule for rule in yaml.safe_load(RULES.read_text())["groups"][0]["rules"] if "alert" in rule}


def shortened_rules() -> str:
    text = re.sub(r"for: \w+", "for: %ds" % FOR_S, RULES.read_text())
    for long, short in SHORTER.items():
        assert long in text, long
        text = text.replace(long, short)
    return text


class Prometheus:
    """First watch() the nodes, then start them and it. `deployment` is the value of that label, and "" leaves it out."""

    def __init__(self, sandbox: Sandbox) -> None:
        self.sandbox, self.port = sandbox, HttpPort(sandbox.port())
        self.targets: dict[Node, tuple[str, str]] = {}
        self.started_s = time.time()

    def watch(self, nodes: Iterable[Node], deployment: str = "") -> None:
        for node in nodes:
            port = self.sandbox.port()
            node.options += ["--metrics-port", port, "--metrics-bind", node.host]
            self.targets[node] = ("%s:%d" % (node.host, port), deployment)

    def delete_pod(self, node: Node) -> None:
        """Kubernetes no longer lists it, while a plain host's target stays."""
        node.kill()
        del self.targets[node]
        self.write_pods()

    def write_pods(self) -> None:
        pods = [{"targets": [address],
                 "labels": {"job": "shop/db-torc-" + kind_of(node), "namespace": "shop", "deployment": deployment or "db", "pod": node.name,
                            "container": kind_of(node), "endpoint": "metrics", "node": "node-of-" + node.name}}
                for node, (address, deployment) in self.targets.items()]
        (self.sandbox.folder / "pods.new").write_text(json.dumps(pods))
        (self.sandbox.folder / "pods.new").replace(self.sandbox.folder / "pods.json")

    def start(self, shortens: bool = True) -> None:
        """Returns when every target has been scraped."""
        folder, page = self.sandbox.folder, (ROOT / "docs/operations/monitoring.md").read_text()
        config = yaml.safe_load(textwrap.dedent(re.search(r"^    rule_files:.*?\n\n", page, re.M | re.S)[0]))
        config["global"] = {"scrape_interval": "1s", "evaluation_interval": "500ms"} if shortens else {"scrape_interval": "15s"}
        for job in config["scrape_configs"]:
            job["static_configs"] = [{"targets": [address], "labels": {"deployment": deployment}}
                                     for node, (address, deployment) in self.targets.items() if job["job_name"] == "torc-" + kind_of(node)]
        config["scrape_configs"].append({"job_name": "pods", "file_sd_configs": [{"files": ["pods.json"], "refresh_interval": "1s"}]})
        self.write_pods()
        (folder / RULES.name).write_text(shortened_rules() if shortens else RULES.read_text())
        (folder / "prometheus.yml").write_text(yaml.safe_dump(config))
        self.sandbox.spawn("prometheus", "prometheus", "--config.file", folder / "prometheus.yml", "--web.listen-address",
                           self.port.address, "--storage.tsdb.path", folder / "tsdb")
        wait_until(lambda: self.port.answers("/-/ready"), "Prometheus is ready", pause_s=0.05)
        self.wait_for("count(last_over_time(torc_ready[1h])) == %d" % (len(NAMESPACES) * len(self.targets)))

    def get(self, path: str, **parameters: object) -> dict:
        status, text = self.port.request("/api/v1/%s?%s" % (path, urllib.parse.urlencode(parameters)))
        assert status == 200, (parameters, text)
        return json.loads(text)["data"]

    def query(self, expression: str) -> list[dict]:
        return self.get("query", query=expression)["result"]

    def wait_for(self, expression: str) -> None:
        wait_until(lambda: self.query(expression), "Prometheus finds " + expression, pause_s=0.2)

    def fired(self, since_s: float, namespace: str, selector: str = "") -> set[str]:
        """The alerts that have fired at any time since then."""
        return {series["metric"]["alertname"] for series in self.query('last_over_time(ALERTS{alertstate="firing",namespace="%s",%s}[%dms])'
                                                                        % (namespace, selector, 1 + 1000 * (time.time() - since_s)))}

    def missing(self, alerts: Sequence[str], since_s: float, selector: str = "") -> list[str]:
        return ["%s on %s" % (alert, place) for place, namespace in NAMESPACES.items()
                for alert in set(alerts) - self.fired(since_s, namespace, selector)]

    def pages(self, since_s: float, selector: str = "") -> set[str]:
        return set().union(*(self.fired(since_s, namespace, 'severity="critical",' + selector) for namespace in NAMESPACES.values()))

    def pages_while_scraped(self, since_s: float, deployment: str) -> set[str]:
        """Leaves out the moments at which a running node has missed a scrape: on a busy machine a second can be too short for that."""
        running = "|".join(address for node, (address, _) in self.targets.items() if node.is_running() and not is_paused(node))
        # Only fresh samples count. A starved Prometheus would show an alert until its next evaluation, long after the missed scrape.
        firing = 'last_over_time(ALERTS{alertstate="firing",severity="critical",deployment="%s"}[500ms])' % deployment
        missed = 'min_over_time(up{instance=~"%s"}[%ds]) == 0' % (running, FOR_S)
        return {series["metric"]["alertname"] for series in self.query(
            "last_over_time((%s unless on (namespace, deployment) %s)[%dms:500ms])" % (firing, missed, 1 + 1000 * (time.time() - since_s)))}

    def has_evaluated_since(self, moment_s: float) -> bool:
        """Whether a state that has lasted since that moment has had the time to make any rule fire."""
        return bool(self.query("min(timestamp(up)) > %f" % (moment_s + FOR_S + 1.5)))

    def assert_rules_are_healthy(self) -> None:
        assert [rule for rule in self.get("rules")["groups"][0]["rules"] if rule["health"] != "ok"] == []


def is_paused(node: Node) -> bool:
    return "State:\tT" in Path("/proc/%d/status" % node.pid).read_text()


def kind_of(node: Node) -> str:
    return type(node).__name__.lower()
