"""Installs packaging/helm with helm into a real control plane. lib/kubernetes.py says what stands in for its nodes."""
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import urllib.parse

import pytest
import redis
import yaml

from lib import ROOT, TIMEOUT_S, Certificates, Counters, succeeds, wait_until
from lib.debian_tree import output
from lib.disk_states import assert_values, fill_beyond_memory
from lib.kubernetes import ASSIGNED_ID, CHART, CORE, NAMESPACE, ControlPlane, Kubelet, helm
from lib.record import Record

REQUIRED = {"image": "torc", "passwordSecret": "passwords"}
PASSWORDS = {"password": "for applications", "internal-password": "for $ervers"}
CTL = ["torc-ctl", "--password-file", "/etc/torc/passwords/internal-password"]
ON = {"enabled": True}
KEYS = {b"key%d" % i: b"%d" % i for i in range(200)}


def render(tools, folder, *words, **values):
    (folder / "values.json").write_text(json.dumps({**REQUIRED, **values}))
    return helm(tools, folder, "template", "torc", CHART, "--namespace", NAMESPACE, "--values", folder / "values.json", *words)


def objects(done):
    assert done.returncode == 0, done.stdout
    return list(filter(None, yaml.safe_load_all(done.stdout)))


def parent_chart(folder, chart, values):
    """It depends on the chart once for each key of the values."""
    shutil.copytree(chart, folder / "charts/torc")
    needs = [{"name": "torc", "version": "*", "alias": alias, "condition": alias + ".enabled"} for alias in values if alias != "global"]
    (folder / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": needs}))
    (folder / "values.yaml").write_text(json.dumps(values))
    return folder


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
            pod.password, pod.tls = self.passwords["password" if kind.endswith("proxy") else "internal-password"], self.tls
        return pods

    @property
    def proxy(self):
        return wait_until(lambda: next((pod for pod in self.pods("proxy") if not pod.pre_stop), None), "a proxy has started")

    def job_log(self, step):
        return "".join(pod.log() for pod in self.pods(step))

    def wait_for_log(self, pattern):
        return wait_until(lambda: re.search(pattern, self.job_log("apply")), "the Job says " + pattern, 3 * TIMEOUT_S, 0.2)

    def wait_for_job(self, step):
        def ended():
            jobs = self.plane.request("GET", "/apis/batch/v1/namespaces/%s/jobs" % NAMESPACE)["items"]
            return [job["status"] for job in jobs if step in job["metadata"]["name"] and {"succeeded", "failed"} & set(job["status"])]

        assert "succeeded" in wait_until(ended, "the Job has ended", 3 * TIMEOUT_S, 0.2)[0], self.job_log(step)

    def make_certificates(self):
        self.tls = Certificates(self.sandbox.folder / "tls", "ec")
        files = {"tls.crt": "node.crt", "tls.key": "node.key", "ca.crt": "ca.crt"}
        self.plane.set_secret("tls", {key: (self.tls.folder / name).read_text() for key, name in files.items()})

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
    done = helm(tools, tmp_path, "lint", "--strict", CHART, "--set", "image=torc,passwordSecret=passwords",
                "--set", "podMonitor.enabled=true,localProxy.enabled=true")
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize("values, message", [
    ({"image": ""}, "image is missing"), ({"passwordSecret": ""}, "passwordSecret is missing"), ({"shard": 3}, "'shard' not allowed"),
    ({"shards": 0}, "minimum"), ({"replicas": 0}, "lower acks"), ({"zones": ["a", "b"]}, "three names"), ({"acksZone": "other"}, "needs zones"),
    ({"server": {"options": {"requirepass": "secret"}}}, "would show a password"),
    ({"server": {"options": {"user": ["app on >secret +@all"]}}}, "would show a password"),
    (yaml.safe_load("server:\n options:\n  user: app on #abc ~* +@all"), "put the line in quotes"),
    (yaml.safe_load("server: {options: {unixsocketperm: 0770}}"), "put it in quotes"),
    ({"tls": {"secret": "tls"}, "proxy": {"options": {"tls-auth-clients": True}}}, "would have no effect"),
    ({"server": {"diskVolume": {"emptyDir": {}}, "options": {"disk-dir": "/data"}}}, "would have no effect"),
    ({"sentinel": {"diskVolume": {"emptyDir": {}}}}, "diskVolume"),
    ({"fullnameOverride": "a.b"}, "part of host names"), ({"jobs": {"podLabel": {}}}, "'podLabel' not allowed"),
    ({"sentinel": {"options": {"sentinel": "auth-pass shard-1 secret"}}}, "would show a password")])
def test_wrong_values_are_refused(tools, tmp_path, values, message):
    done = render(tools, tmp_path, **values)
    assert done.returncode and message in done.stdout


def claim(size):
    return {"ephemeral": {"volumeClaimTemplate": {"spec": {"resources": {"requests": {"storage": size}}}}}}


MANUALS_SERVERS = [yaml.safe_load(text) for text in re.findall("`server: ({.*?})`", (ROOT / "docs/operations/kubernetes.md").read_text())]


@pytest.mark.parametrize("server, advice", [
    *((server, None) for server in MANUALS_SERVERS),
    ({"options": {"maxmemory": "8gb"}}, "limits.memory to at least 9453Mi, or server.options.maxmemory to at most 1307mb"),
    ({"options": {"maxmemory": "8gb"}, "resources": {"limits": {"memory": "9453Mi"}}}, None),
    ({"options": {"maxmemory": "8gb"}, "resources": {"limits": None}}, None),
    ({"options": {"maxmemory": "1307mb"}}, None), ({"options": {"maxmemory": ["1mb", "1308MB"]}}, "1307mb"),
    ({"options": {"maxmemory": 8 << 30}, "resources": {"limits": {"memory": "1.5Gi"}}}, "1307mb"),
    ({"resources": {"limits": {"memory": 10**9}}}, "801mb"), ({"options": {"maxmemory": "1xb"}}, None), ({"options": None}, None),
    ({"options": {"maxdisk": "100gb"}}, "storage.size to at least 204800Mi, or server.options.maxdisk to at most 5120mb"),
    ({"options": {"maxdisk": "100gb"}, "diskVolume": {"emptyDir": {}}}, None),
    ({"options": {"maxdisk": "100gb"}, "diskVolume": {"hostPath": {"path": "/ssd"}}}, None),
    ({"options": {"maxdisk": "100gb"}, "diskVolume": {"emptyDir": {"sizeLimit": "100G"}}}, "sizeLimit to at least 102400Mi"),
    ({"options": {"maxdisk": "100gb"}, "diskVolume": claim("100Gi")}, None),
    ({"options": {"maxdisk": "100gb"}, "diskVolume": claim("99Gi")}, "requests.storage to at least 102400Mi"),
    ({"options": {"maxdisk": "1gb"}, "diskVolume": {"emptyDir": {"medium": "Memory"}}}, "Remove server.diskVolume.emptyDir.medium")])
def test_values_beyond_their_limits_are_warned_of(tools, tmp_path, server, advice):
    done = render(tools, tmp_path, server=server)
    warnings = re.findall("^# WARNING: .*", done.stdout, re.MULTILINE)
    assert objects(done) and len(warnings) == bool(advice) and all(advice in warning for warning in warnings)


@pytest.mark.parametrize("size, argument", [("1Gi", 1 << 30), ("0.5 GB", 1 << 29), ("1gb", "1gb")])
def test_sizes_reach_the_servers_in_a_form_that_they_read(tools, tmp_path, size, argument):
    assert "--maxmemory %s'" % argument in str(objects(render(tools, tmp_path, server={"options": {"maxmemory": size}})))


USUAL = {"nameOverride": "cache", "commonLabels": {"team": "a"}, "commonAnnotations": {"note": "b"}, "podLabels": {"tier": "c"},
         "priorityClassName": "high", "jobs": {"priorityClassName": "low", "podLabels": {"tier": "d"}}, "imagePullPolicy": "Always",
         "imagePullSecrets": [{"name": "own"}], "global": {"imagePullSecrets": ["shared"]}, "serviceAccountName": "account",
         "service": {"type": "NodePort", "port": 6380, "nodePort": 30000, "annotations": {"balancer": "e"}},
         "userId": 1000680000, "podSecurityContext": {"fsGroup": 0}, "securityContext": {"readOnlyRootFilesystem": False}}


@pytest.mark.parametrize("value, status", [(5000, 0), ("soon", 1)])
def test_jobs_check_a_sentinels_options_together_with_its_group(sandbox, value, status):
    script = "".join((CHART / name).read_text() for name in ("settings.sh", "reconcile.sh"))
    options = {"server": [], "proxy": [], "sentinel": ["--sentinel down-after-milliseconds shard-1 %s" % value]}
    variables = {"NAME": "torc", "OPTIONS": json.dumps(options),
                 "PATH": os.path.dirname(sandbox.program("torc-sentinel")) + ":" + os.environ["PATH"]}
    done = subprocess.run(["bash", "-c", script, "reconcile.sh", "true"], env=variables, cwd=sandbox.folder, check=False)
    assert done.returncode == status


def test_usual_values_reach_every_object_but_no_selector(tools, tmp_path):
    items = objects(render(tools, tmp_path, podMonitor={"enabled": True}, localProxy=ON, **USUAL))
    for item in items:
        metadata, spec, is_job = item["metadata"], item.get("spec", {}), item["kind"] == "Job"
        assert metadata["name"].startswith("torc-cache") and (metadata["labels"]["team"], metadata["annotations"]["note"]) == ("a", "b")
        assert "team" not in str(spec.get("selector"))
        if "template" in spec:
            pod, labels = spec["template"]["spec"], spec["template"]["metadata"]["labels"]
            assert (pod["priorityClassName"], labels["tier"]) == (("low", "d") if is_job else ("high", "c"))
            assert pod["imagePullSecrets"] == [{"name": "own"}, {"name": "shared"}] and (pod["serviceAccountName"] == "account") != is_job
            assert pod["securityContext"].items() >= {"runAsUser": 1000680000, "fsGroup": 0, "runAsNonRoot": True}.items()
            (container,) = pod["containers"]
            assert (container["imagePullPolicy"], container["securityContext"]["readOnlyRootFilesystem"]) == ("Always", False)
    (service,) = (item for item in items if item["metadata"]["name"] == "torc-cache")
    assert (service["spec"]["type"], service["metadata"]["annotations"]["balancer"]) == ("NodePort", "e")
    assert service["spec"]["ports"] == [{"name": "redis", "port": 6380, "targetPort": 6379, "nodePort": 30000}]


def test_local_proxies_change_no_other_pod_and_are_not_tied_to_the_nodes_of_the_servers(tools, tmp_path):
    def rendered(**local):
        values = {"nodeSelector": {"pool": "data"}, "tolerations": [{"key": "data"}], "affinity": {"podAntiAffinity": {}}}
        items = objects(render(tools, tmp_path, localProxy=local, **values))
        return {(item["kind"], item["metadata"]["name"]): item for item in items if item["kind"] != "Job"}

    before, after = rendered(), rendered(**ON)
    pod = after.pop(("DaemonSet", "torc-local-proxy"))["spec"]["template"]["spec"]
    assert after.pop(("Service", "torc-local"))["spec"]["internalTrafficPolicy"] == "Local" and after == before
    assert (pod["nodeSelector"], pod["tolerations"], pod.get("affinity")) == ({"kubernetes.io/os": "linux"}, [{"operator": "Exists"}], None)
    assert pod["containers"][0]["args"] == before["Deployment", "torc-proxy"]["spec"]["template"]["spec"]["containers"][0]["args"]

    own = {"nodeSelector": {"pool": "web"}, "tolerations": [], "resources": {"limits": {"memory": "1Gi"}}}
    pod = rendered(**ON, **own)["DaemonSet", "torc-local-proxy"]["spec"]["template"]["spec"]
    assert (pod["nodeSelector"]["pool"], pod.get("tolerations"), pod["containers"][0]["resources"]) == ("web", None, own["resources"])


def test_dependencies_have_names_and_labels_of_their_own(tools, tmp_path):
    values = {alias: {"image": "torc", "passwordSecret": "{{ .Release.Name }}-logins", "enabled": alias != "unused"}
              for alias in ("torc", "queue", "unused")}
    items = objects(helm(tools, tmp_path, "template", "shop", parent_chart(tmp_path / "parent", CHART, values)))
    services = {item["metadata"]["name"]: item["spec"]["selector"]["app.kubernetes.io/instance"] for item in items if item["kind"] == "Service"}
    assert services == {name + end: name for name in ("shop-torc", "shop-queue") for end in ("", "-pods")}
    assert "'secretName': 'shop-logins'" in str(items)


def test_monitors_select_each_process_once_with_the_labels_of_the_alert_rules(tools, tmp_path):
    items = list(yaml.safe_load_all(render(tools, tmp_path, podMonitor={"enabled": True, "labels": {"release": "x"}}, localProxy=ON).stdout))
    monitors = [item for item in items if item["kind"] == "PodMonitor"]
    for pod in (item["spec"]["template"] for item in items if item["kind"] in ("StatefulSet", "Deployment", "DaemonSet")):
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
    status = release.pods("sentinel")[0].execute(*CTL, "status")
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
    release.make_certificates()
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


def test_each_node_keeps_a_local_proxy_through_a_lost_primary_an_update_and_a_new_password(release):
    """With TLS. The nodes are tainted, and the first one has the pods of the other kinds."""
    plane, nodes = release.plane, ["node", "web"]

    def proxy_of(node):
        address = plane.endpoints("torc-local")[node][0]
        return next(pod for pod in release.pods("local-proxy") if pod.host == address)

    def wait_until_replaced(old):
        def are_replaced():
            assert sorted(plane.endpoints("torc-local")) == nodes
            return not set(old) & set(release.pods("local-proxy"))

        wait_until(are_replaced, "each node has a new proxy", 3 * TIMEOUT_S, 0.05)

    for node in nodes:
        plane.add_node(node, [{"key": "reserved", "effect": "NoSchedule"}])
    release.make_certificates()
    release.upgrade(tls={"secret": "tls"}, localProxy=ON)
    wait_until(lambda: sorted(plane.endpoints("torc-local")) == nodes, "the Service has a proxy on each node")
    assert plane.endpoints("torc") == {"node": [release.proxy.host]}

    client = proxy_of("web").client(single_connection_client=True)
    assert client.incr("count") == 1
    release.kubelet.remove(next(pod for pod in release.pods("server") if pod.info("replication")["role"] == "master").pod_name)
    assert client.incr("count") == 2
    release.wait_until_ready(3)

    old = release.pods("local-proxy")
    assert release.try_upgrade(wait=False, proxy={"count": 1, "options": {"timeout": 1000}}).returncode == 0
    wait_until_replaced(old)
    release.wait_for_job("apply")

    old, release.passwords["password"] = release.pods("local-proxy"), "new"
    plane.set_secret("passwords", release.passwords)
    plane.restart("deployment/torc-proxy")
    wait_until(lambda: len(pods := release.pods("proxy")) == 1 and succeeds(lambda: pods[0].client().ping()), "only local proxies are outdated")
    assert release.try_upgrade(wait=False).returncode == 0
    plane.restart(release.wait_for_log("(?s)local-proxy-.* does not accept.*?'kubectl rollout restart .* (daemonset/.*?)'")[1])
    wait_until_replaced(old)
    release.wait_for_job("apply")
    assert [proxy_of(node).client().incr("count") for node in nodes] == [3, 4]


def test_first_sync_of_argo_cd_on_openshift(release, tools):
    """Argo CD runs the hook before anything else exists, even the Secret, and may overwrite the label of the instance."""
    def rendered(shards):
        items = objects(render(tools, release.plane.folder, "--api-versions", "security.openshift.io/v1", replicas=0, acks=0,
                               shards=shards, **release.values))
        for item in items:
            item["metadata"]["labels"]["app.kubernetes.io/instance"] = "application"
        hooks = [item for item in items if "pre-upgrade" in item["metadata"].get("annotations", {}).get("helm.sh/hook", "")]
        hooks.sort(key=lambda item: int(item["metadata"]["annotations"].get("helm.sh/hook-weight", 0)))
        return hooks, [item for item in items if item not in hooks]

    def run(hooks):
        paths = [release.plane.create(item) for item in hooks]
        release.wait_for_job("shrink")
        for path in paths:
            release.plane.request("DELETE", path + "?propagationPolicy=Background")

    hooks, others = rendered(2)
    release.plane.request("DELETE", CORE + "secrets/passwords")
    run(hooks)
    release.plane.set_secret("passwords", PASSWORDS)
    for item in others:
        release.plane.create(item)
    release.wait_for_job("apply")
    wait_until(lambda: succeeds(release.proxy.client().mset, KEYS), "all shards take writes")
    assert {uid for uid, _, _ in release.pods("server")[0].processes()} == {ASSIGNED_ID}
    run(rendered(1)[0])
    assert release.pods("server")[0].client().dbsize() == len(KEYS)


def test_dependency_from_chart_1_0_keeps_its_names(release, tmp_path):
    def upgrade(chart, *words):
        return release.plane.helm("upgrade", "--install", "shop", chart, "--wait", "--wait-for-jobs", *words)

    output("sh", "-c", 'git archive bd89307 packaging/helm | tar -x -C "$0"', tmp_path, cwd=ROOT)
    values = {"torc": {**release.values, "replicas": 0, "acks": 0}}
    assert upgrade(parent_chart(tmp_path / "old", tmp_path / "packaging/helm", values)).returncode == 0
    release.proxy.client().mset(KEYS)
    new, servers = parent_chart(tmp_path / "new", CHART, values), release.pods("server")
    for words in ["--reuse-values"], ["--reset-values"]:
        assert upgrade(new, "--set", "torc.nameOverride=other").returncode and "fullnameOverride to shop." in release.job_log("shrink")
        done = upgrade(new, *words)
        assert done.returncode == 0, done.stdout
    assert release.pods("server") == servers
    release.assert_shape(1, 1)


def test_edited_options_take_effect_or_are_refused(release):
    """The server has no replica, so each restart depends on its files."""
    def options(password, **more):
        return {"options": {"user": "app on #%s ~price$$* +@all" % hashlib.sha256(password).hexdigest(), **more}}

    release.upgrade(replicas=0, acks=0, server=options(b"old", appendonly=False, save="", hz=11))
    client = release.proxy.client()
    client.mset(KEYS)
    assert "~price$$* " in str(release.pods("server")[0].run("ACL", "LIST"))
    client.execute_command("CONFIG", "SET", "maxmemory", "2gb", "hz", 12, "SHARD")
    edit = release.pods("sentinel")[0].execute(*CTL, "--yes", "user", "set", "app", "~more")  # applications may not edit an administrator
    assert edit.returncode == 0, edit.stdout

    for more, step, reason in (({"maxmemory": "1xb"}, "shrink", "must be a memory value"),
                               ({"appendonly": False, "save": ""}, "apply", "neither a replica nor persistence")):
        assert release.try_upgrade(server=options(b"old", **more)).returncode and reason in release.job_log(step)
    release.upgrade(server=options(b"new", maxmemory="3gb", hz=11))
    release.assert_shape(1, 1)
    (server,) = release.pods("server")
    assert [server.run("CONFIG", "GET", name)[1] for name in ("maxmemory", "hz")] == [str(3 << 30), "12"]
    assert [succeeds(server.client(username="app", password=password).ping) for password in ("old", "new")] == [False, True]
    advice = release.wait_for_log("hz was set at run time.*\n'kubectl exec .* -- (.*)'")[1]
    assert release.pods("sentinel")[0].execute("sh", "-c", advice).returncode == 0 and server.run("CONFIG", "GET", "hz")[1] == "11"


def test_values_go_to_a_volume_of_their_own_and_a_maxdisk_that_they_exceed_is_refused(release):
    def server(**options):
        return {"options": {"maxmemory": "16mb", **options}, "diskVolume": {"emptyDir": {}}}

    release.upgrade(replicas=0, acks=0, server=server(maxdisk="128mb"))
    values = fill_beyond_memory(release.proxy.client(), 30)
    assert release.pods("server")[0].run("CONFIG", "GET", "disk-dir")[1] == "/values"
    for options, step, reason in (({"maxdisk": "1mb"}, "shrink", "maxdisk must be"), ({}, "apply", "does not accept the lower maxdisk")):
        assert release.try_upgrade(server=server(**options)).returncode and reason in release.job_log(step)
    release.upgrade(server=server(maxdisk="96mb"))
    assert release.pods("server")[0].info("memory")["maxdisk"] == 96 << 20
    assert_values(release.proxy.client(), values)


def test_job_names_the_restart_that_passwords_and_tls_need_and_then_goes_on(release):
    release.upgrade(replicas=1)
    release.tolerate_busy_machine()
    release.proxy.client().mset(KEYS)
    for edit, cause in (("password", "Secret's password"), ("internal-password", "Secret's internal-password"), ("tls", "without TLS")):
        if edit == "tls":
            release.make_certificates()
            release.values["tls"] = {"secret": "tls"}
        else:
            release.passwords[edit] = "new " + edit
            release.plane.set_secret("passwords", release.passwords)
        assert release.try_upgrade(wait=False).returncode == 0
        advice = release.wait_for_log("(?s)%s.*?'(kubectl .*?)'" % cause)[1].split()
        assert "volumes" not in release.job_log("apply")
        if advice[1:3] == ["rollout", "restart"]:
            release.plane.restart(advice[-1])
        else:
            release.plane.request("DELETE", CORE + "pods?labelSelector=" + urllib.parse.quote(advice[-1]))
        release.wait_for_job("apply")
        release.wait_until_ready(2)
        release.assert_shape(1, 2)
