"""Installs packaging/helm with helm into a real control plane. lib/kubernetes.py says what stands in for its nodes."""
import json
import pathlib

import pytest
import redis
import yaml

from lib import Certificates, Counters, succeeds, wait_until
from lib.debian_tree import output
from lib.kubernetes import CHART, CORE, ControlPlane, Kubelet, helm
from lib.record import Record

REQUIRED = {"image": "torc", "passwordSecret": "passwords"}
PASSWORDS = {"password": "for applications", "internal-password": "for $ervers"}
KEYS = {b"key%d" % i: b"%d" % i for i in range(200)}


def render(tools, folder, **values):
    (folder / "values.json").write_text(json.dumps({**REQUIRED, **values}))
    return helm(tools, folder, "template", "torc", CHART, "--values", folder / "values.json")


class Release:
    """It has what Counters needs of a deployment."""

    def __init__(self, kubelet):
        self.kubelet, self.plane, self.sandbox = kubelet, kubelet.plane, kubelet.sandbox
        self.values, self.passwords, self.tls = {**REQUIRED, "proxy": {"count": 1}}, dict(PASSWORDS), None
        self.plane.set_secret("passwords", self.passwords)

    def try_upgrade(self, wait=True, **values):
        self.values.update(values)
        (self.plane.folder / "values.json").write_text(json.dumps(self.values))
        return self.plane.helm("upgrade", "--install", "torc", CHART, "--values", self.plane.folder / "values.json", "--timeout", "3m",
                               *(["--wait", "--wait-for-jobs"] if wait else []))

    def upgrade(self, **values):
        done = self.try_upgrade(**values)
        assert done.returncode == 0, done.stdout

    def pods(self, kind):
        with self.kubelet.lock:
            pods = [pod for _, pod in sorted(self.kubelet.pods.items()) if pod.labels["app.kubernetes.io/component"] == kind]
        for pod in pods:
            pod.password, pod.tls = self.passwords["password" if kind == "proxy" else "internal-password"], self.tls
        return pods

    @property
    def proxy(self):
        return wait_until(lambda: next((pod for pod in self.pods("proxy") if not pod.pre_stop), None), "a proxy has started")

    def job_log(self, step):
        return "".join(pod.log() for pod in self.pods(step))

    def record(self):
        return Record(self.pods("sentinel")[0].run("SENTINEL", "RECORD"))

    def tolerate_busy_machine(self):
        """New shards copy the setting."""
        self.pods("sentinel")[0].run("SENTINEL", "SET", "shard-1", "down-after-milliseconds", 5000)

    def wait_for_writes(self):
        wait_until(lambda: succeeds(self.proxy.client().set, "probe", 1), "the proxy accepts writes")

    def wait_until_ready(self, servers):
        def is_ready():
            pods = self.pods("server") + self.pods("sentinel") + self.pods("proxy")
            return len(pods) == servers + 4 and all(pod.passes("readinessProbe") and pod.passes("livenessProbe") for pod in pods)

        wait_until(is_ready, "all pods are ready", pause_s=0.05)

    def assert_shape(self, shards, size):
        """All pods are members, and each shard has some of the keys."""
        wait_until(lambda: len(self.pods("server")) == shards * size, "the surplus pods are gone")
        assert len(self.record().members) == shards * size
        assert all(server.client().dbsize() > len(KEYS) / shards / 2 for server in self.pods("server"))
        assert self.proxy.client().mget(list(KEYS)) == list(KEYS.values())

    def restart_all(self, loses_volume=False):
        with self.kubelet.lock:
            for pod in self.pods("server") + self.pods("sentinel") + self.pods("proxy"):
                self.kubelet.remove(pod.pod_name, loses_volume)


@pytest.fixture(name="release")
def release_fixture(sandbox, network, tools):
    with Kubelet(ControlPlane(sandbox, tools), network) as kubelet:
        yield Release(kubelet)


def test_chart_passes_lint(tools, tmp_path):
    done = helm(tools, tmp_path, "lint", "--strict", CHART, "--set", "image=torc,passwordSecret=passwords,podMonitor.enabled=true")
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize("values, message", [
    ({"image": ""}, "image is missing"), ({"passwordSecret": ""}, "passwordSecret is missing"), ({"shard": 3}, "'shard' not allowed"),
    ({"shards": 0}, "minimum"), ({"replicas": 0}, "lower acks"), ({"zones": ["a", "b"]}, "three names"), ({"acksZone": "other"}, "needs zones"),
    ({"server": {"options": {"requirepass": "secret"}}}, "would show a password"),
    ({"server": {"options": {"user": ["app on >secret +@all"]}}}, "would show a password"),
    ({"sentinel": {"options": {"sentinel": "auth-pass shard-1 secret"}}}, "would show a password")])
def test_wrong_values_are_refused(tools, tmp_path, values, message):
    done = render(tools, tmp_path, **values)
    assert done.returncode and message in done.stdout


def test_monitors_select_each_process_once_with_the_labels_of_the_alert_rules(tools, tmp_path):
    items = list(yaml.safe_load_all(render(tools, tmp_path, podMonitor={"enabled": True, "labels": {"release": "x"}}).stdout))
    monitors = [item for item in items if item["kind"] == "PodMonitor"]
    for pod in (item["spec"]["template"] for item in items if item["kind"] in ("StatefulSet", "Deployment")):
        (container,) = pod["spec"]["containers"]
        (monitor,) = (m for m in monitors if m["spec"]["selector"]["matchLabels"].items() <= pod["metadata"]["labels"].items())
        (endpoint,) = monitor["spec"]["podMetricsEndpoints"]
        assert monitor["metadata"]["name"].endswith(container["args"][0]) and monitor["metadata"]["labels"]["release"] == "x"
        assert endpoint["port"] in [port["name"] for port in container["ports"]]
        assert {"action": "replace", "targetLabel": "deployment", "replacement": "torc"} in endpoint["relabelings"]


def test_monitors_fit_the_schema_of_the_prometheus_operator(tools, tmp_path):
    output("npm", "install", "--silent", "--ignore-scripts", "--prefix", tmp_path, "@kubernetes-models/prometheus-operator@6.0.0")
    items = yaml.safe_load_all(render(tools, tmp_path, podMonitor={"enabled": True}).stdout)
    script = """import {PodMonitor} from "@kubernetes-models/prometheus-operator/monitoring.coreos.com/v1/PodMonitor";
                console.log(%s.map(item => new PodMonitor(item).validate()).length)"""
    monitors = json.dumps([item for item in items if item["kind"] == "PodMonitor"])
    assert output("node", "--input-type=module", "--eval", script % monitors, cwd=tmp_path) == "3"


def test_shards_and_replicas_come_and_go_under_load(release):
    """Also by a rollback, and with the volumes that removed servers have left."""
    release.upgrade(replicas=1)
    release.tolerate_busy_machine()
    release.proxy.client().mset(KEYS)
    with Counters(release, 4, "load:", pause_s=0.02) as counters:
        release.upgrade(shards=3)
        release.assert_shape(3, 2)
        assert release.plane.helm("rollback", "torc", 1, "--wait", "--wait-for-jobs").returncode == 0
        release.assert_shape(1, 2)
        release.pods("sentinel")[0].run("SENTINEL", "FAILOVER", "shard-1")  # the server that leaves next
        release.upgrade(shards=1, replicas=0, acks=0)
        release.assert_shape(1, 1)
        release.upgrade(shards=2, replicas=1, acks=1)
        release.assert_shape(2, 2)
        counters.wait_for_progress()
    counters.assert_undisturbed()


def test_shard_stays_if_its_keys_cannot_move(release):
    release.upgrade(shards=2, replicas=0, acks=0)
    release.proxy.client().mset(KEYS)
    release.pods("server")[0].client().config_set("maxmemory", 1)
    assert release.try_upgrade(shards=1).returncode and "maxmemory" in release.job_log("shrink")
    release.pods("server")[0].client().config_set("maxmemory", 0)
    release.assert_shape(2, 1)
    assert not release.kubelet.stopped


def test_update_waits_for_a_member_that_is_down_and_disturbs_no_client(release):
    release.upgrade()
    release.tolerate_busy_machine()
    kubelet = release.kubelet
    with Counters(release, 2, pause_s=0.02) as counters:
        for name, policy in (("torc-shard-1-2-0", "allkeys-lru"), ("torc-sentinel-1-0", "volatile-lru")):
            kubelet.held = {name}
            kubelet.remove(name)
            assert release.try_upgrade(server={"options": {"maxmemory-policy": policy}}, sentinel={"options": {"timeout": 1000}},
                                       patienceSeconds=3).returncode
            assert "Gave up" in release.job_log("apply")
            assert [name for name, _ in kubelet.stopped if "-apply-" not in name and "-shrink-" not in name] == []
            kubelet.held = set()
            release.wait_until_ready(3)
        release.upgrade(patienceSeconds=60)
        counters.wait_for_progress()
    counters.assert_undisturbed()
    assert [others for name, others in kubelet.stopped if "-shard-" in name or "-sentinel-" in name] == [[]] * 5
    assert {server.run("CONFIG", "GET", "maxmemory-policy")[1] for server in release.pods("server")} == {"volatile-lru"}


def test_lost_volumes_are_refilled_but_never_start_an_empty_deployment(release):
    release.upgrade(shards=2)
    with Counters(release, 4, pause_s=0.02) as counters:
        for name in ("torc-shard-1-1-0", "torc-sentinel-1-0"):
            release.kubelet.remove(name, loses_volume=True)
            release.wait_until_ready(6)
            counters.wait_for_progress()
    counters.assert_nothing_lost()

    release.proxy.client().mset(KEYS)
    assert release.plane.helm("uninstall", "torc").returncode == 0
    wait_until(lambda: not release.pods("server") + release.pods("sentinel") + release.pods("proxy"), "the pods are gone")
    selector = "?labelSelector=app.kubernetes.io/name=torc,app.kubernetes.io/instance=torc"
    assert [len(release.plane.request("GET", CORE + kind + selector)["items"]) for kind in ("persistentvolumeclaims", "configmaps")] == [9, 1]
    release.upgrade()
    release.assert_shape(2, 3)
    status = release.pods("sentinel")[0].execute("torc-ctl", "--password-file", "/etc/torc/passwords/internal-password", "status")
    assert status.returncode == 0, status.stdout

    release.restart_all(loses_volume=True)
    assert release.try_upgrade(wait=False, patienceSeconds=5).returncode == 0
    wait_until(lambda: "Gave up" in release.job_log("apply"), "the Job fails")
    assert "If volumes were lost" in release.job_log("apply")
    assert not succeeds(release.proxy.client().set, "key", "value")
    release.plane.request("DELETE", CORE + "configmaps/torc-created")
    release.upgrade(patienceSeconds=60)
    assert release.proxy.client().dbsize() == 0


def test_tls_zones_and_new_passwords(release):
    """New passwords need a restart of all pods at once, after which no stored address is valid."""
    release.tls = Certificates(release.sandbox.folder / "tls", "ec")
    files = {"tls.crt": "node.crt", "tls.key": "node.key", "ca.crt": "ca.crt"}
    release.plane.set_secret("tls", {key: (release.tls.folder / name).read_text() for key, name in files.items()})
    release.upgrade(shards=2, replicas=1, tls={"secret": "tls"}, zones=["a", "b", "c"], acksZone="other")
    release.proxy.client(ssl_certfile=None, ssl_keyfile=None).mset(KEYS)
    with pytest.raises(redis.ConnectionError):
        release.proxy.client(ssl=False).ping()
    zones = [pod.spec["nodeSelector"]["topology.kubernetes.io/zone"] for pod in release.pods("sentinel") + release.pods("server")]
    assert zones == list("abc" "bc" "ca")
    assert [pod.run("CONFIG", "GET", "availability-zone")[1] for pod in release.pods("server")] == zones[3:]
    shown = release.plane.helm("get", "all", "torc").stdout + "".join(process.log() for process in release.sandbox.processes)
    shown += "".join(pathlib.Path("/proc/%d/cmdline" % pod.first_process()).read_text() for pod in release.pods("server"))
    assert "kind: StatefulSet" in shown and not any(password in shown for password in PASSWORDS.values())

    release.passwords = {key: "new " + value for key, value in PASSWORDS.items()}
    release.plane.set_secret("passwords", release.passwords)
    release.restart_all()
    release.wait_until_ready(4)
    wait_until(lambda: succeeds(release.proxy.client().mset, KEYS), "all shards take writes")
    release.assert_shape(2, 2)
