"""Runs the manifests of packaging/kubernetes without Kubernetes. Each pod is a process on a machine of a Network, and
a private /etc/hosts has the names that the headless Services would publish."""
import http.client
import os
import re
import subprocess

import pytest
import yaml

from lib import ROOT, TIMEOUT_S, Counters, succeeds, wait_until
from lib.containers import Names
from lib.nodes import Node
from lib.process import Process
from lib.record import Record

SECRET = {"SERVER_PASSWORD": "for-servers", "SENTINEL_PASSWORD": "for-sentinels", "PROXY_PASSWORD": "for-proxies"}


class Pod(Node):
    """The container of one pod. Its folder is its volume."""

    def __init__(self, sandbox, name, workload):
        (self.container,) = workload["spec"]["template"]["spec"]["containers"]
        self.service = workload["spec"].get("serviceName")
        assert self.container["envFrom"] == [{"secretRef": {"name": "torc"}}]
        self.ports = {port["name"]: port["containerPort"] for port in self.container.get("ports", [])}
        fields = {"metadata.name": name}
        env = {entry["name"]: fields[entry["valueFrom"]["fieldRef"]["fieldPath"]] for entry in self.container.get("env", [])}
        super().__init__(sandbox, name, self.container["command"][0], password=SECRET.get(self.container["name"].upper() + "_PASSWORD"),
                         port=self.ports.get("redis"),
                         env={**SECRET, **env, "PATH": str(sandbox.build) + os.pathsep + os.environ["PATH"]})

    def command(self):
        volumes = {mount["mountPath"]: self.folder for mount in self.container.get("volumeMounts", [])}
        words = [re.sub(r"\$\((\w+)\)", lambda match: self.env[match[1]], word) for word in self.container["command"]]
        return self.machine.prefix() + [volumes.get(word, word) for word in words]

    def start(self, **popen_options):
        return Process.start(self, cwd=self.folder, **popen_options)

    def passes(self, probe):
        """Asks from outside the pod, as the kubelet does."""
        self.assert_running()
        request = self.container[probe]["httpGet"]
        connection = http.client.HTTPConnection(self.host, self.ports[request["port"]], timeout=TIMEOUT_S)
        try:
            connection.request("GET", request["path"])
            return connection.getresponse().status == 200
        except ConnectionRefusedError:
            return False
        finally:
            connection.close()

    def is_ready(self):
        return self.passes("readinessProbe")


class Cluster:
    """The pods of the manifest. It has what Counters needs of a deployment."""

    def __init__(self, sandbox, network):
        self.sandbox, self.network, self.pods = sandbox, network, {}
        for item in (item for path in sorted(ROOT.glob("packaging/kubernetes/*.yaml")) for item in yaml.safe_load_all(path.read_text())):
            if item["kind"] in ("StatefulSet", "Deployment", "Job"):
                name = item["metadata"]["name"]
                self.pods[name] = [sandbox.add(Pod(sandbox, "%s-%d" % (name, i), item)) for i in range(item["spec"].get("replicas", 1))]
        self.servers, self.sentinels, self.proxies, (self.job,) = (self.pods["torc-" + name]
                                                                   for name in ("server", "sentinel", "proxy", "setup"))
        self.services = self.servers + self.sentinels + self.proxies
        self.proxy = self.proxies[0]
        self.names = Names(sandbox)

    def publish_names(self):
        self.names.publish({"%s.%s" % (pod.name, pod.service): pod.host for pod in self.services if pod.service and pod.machine})

    def create(self, pods):
        """Starts each pod at a new address. Its name resolves only once it has started."""
        for pod in pods:
            (pod.machine,) = self.network.add_machines(1)
            pod.start()
            self.publish_names()

    def delete(self, pods, gracefully=False):
        for pod in pods:
            if gracefully:
                assert pod.stop() == 0
            pod.machine.power_off()
            pod.machine = None
        self.publish_names()

    @staticmethod
    def wait_until_ready(pods):
        for pod in pods:
            wait_until(pod.is_ready, pod.name + " is ready", pause_s=0.05)
            assert pod.passes("livenessProbe")

    def wait_for_writes(self):
        wait_until(lambda: succeeds(self.proxy.client().set, "probe", 1), "the proxy accepts writes")

    def wait_until_healthy(self):
        """All pods are ready, the check passes, and the record has no member too many."""
        def is_healthy():
            check = [self.sandbox.program("torc-ctl"), "-s", self.sentinels[0].address, "-a", self.sentinels[0].password, "check"]
            record = Record(self.sentinels[0].run("SENTINEL", "RECORD"))
            return ((len(record.members), len(record.sentinels)) == (3, 3) and
                    subprocess.run(check, capture_output=True, timeout=TIMEOUT_S, check=False).returncode == 0)

        self.wait_until_ready(self.services)
        wait_until(is_healthy, "the deployment is healthy", pause_s=0.05)

    def primary(self):
        return wait_until(lambda: next((s for s in self.servers if s.info("replication").get("guard_state") == "leading"), None),
                          "a server is the primary")


@pytest.fixture(name="cluster")
def applied_manifest(sandbox, network, rng):
    """The pods have started in a random order, and the Job has completed."""
    cluster = Cluster(sandbox, network)
    pods = cluster.services + [cluster.job]
    cluster.create(rng.sample(pods, len(pods)))
    assert cluster.job.wait() == 0
    cluster.wait_until_healthy()
    return cluster


def test_pod_that_waits_for_the_others_is_alive_and_not_ready(sandbox, network):
    """Kubernetes neither restarts it nor sends it clients."""
    cluster = Cluster(sandbox, network)
    for pod in cluster.servers[1], cluster.sentinels[0], cluster.proxy:
        cluster.create([pod])
        wait_until(lambda pod=pod: pod.passes("livenessProbe"), pod.name + " is alive")
        assert not pod.is_ready()


def test_rolling_update_disturbs_no_client(cluster):
    """As a StatefulSet does it: from the last pod to the first, waiting only for readiness."""
    cluster.sentinels[0].run("SENTINEL", "SET", "shop", "down-after-milliseconds", 10000)  # the test's machine may be busy
    with Counters(cluster, 2, pause_s=0.002) as counters:
        for pod in cluster.sentinels[::-1] + cluster.servers[::-1]:
            cluster.delete([pod], gracefully=True)
            cluster.create([pod])
            cluster.wait_until_ready([pod])
        counters.wait_for_progress()
    counters.assert_undisturbed()
    cluster.wait_until_healthy()


def test_pods_crash_and_lose_their_volumes(cluster):
    """First the primary, then a sentinel, and then the new primary, which keeps its volume."""
    with Counters(cluster, 2, pause_s=0.002) as counters:
        for choose, keeps_volume in ((cluster.primary, False), (lambda: cluster.sentinels[0], False), (cluster.primary, True)):
            pod = choose()
            cluster.delete([pod])
            if not keeps_volume:
                pod.wipe()
            cluster.create([pod])
            cluster.wait_until_healthy()
            counters.wait_for_progress()
    counters.assert_nothing_lost()


def test_all_pods_are_replaced_at_once(cluster, rng):
    """No address that any process has stored is valid any more."""
    cluster.proxy.client().set("key", "value")
    cluster.delete(cluster.services)
    cluster.create(rng.sample(cluster.services, len(cluster.services)))
    cluster.wait_until_healthy()
    assert [proxy.client().get("key") for proxy in cluster.proxies] == [b"value", b"value"]
