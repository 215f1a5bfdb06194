"""Takes packaging/kubernetes from the image of release 0.2.0 to today's, and then to the chart. lib/kubernetes.py says what is real."""
import yaml

from lib import ROOT, TIMEOUT_S, Counters, succeeds, wait_until
from lib.containers import released_image, run_block
from lib.kubernetes import CHART, NAMESPACE, ControlPlane, Kubelet
from lib.manual import page_blocks

SECRET = {"SERVER_PASSWORD": "for-servers", "SENTINEL_PASSWORD": "for-sentinels", "PROXY_PASSWORD": "for-proxies"}
KEYS = {b"key%d" % i: b"%d" % i for i in range(200)}
LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)"


def collection(version, kind):
    return "/%s/%s/namespaces/%s/%ss/" % ("api" if version == "v1" else "apis", version, NAMESPACE, kind.lower())


def wait_for_setup(plane):
    path = collection("batch/v1", "Job") + "torc-setup"
    wait_until(lambda: plane.request("GET", path)["status"].get("succeeded"), "the Job has completed", 3 * TIMEOUT_S, 0.2)


class Manifests:
    """It has what Counters needs of a deployment."""

    def __init__(self, kubelet):
        self.kubelet, self.plane, self.sandbox = kubelet, kubelet.plane, kubelet.sandbox
        self.plane.set_secret("torc", SECRET)

    def apply(self, image, *names):
        for name in names:
            for item in yaml.safe_load_all((ROOT / "packaging/kubernetes" / name).read_text().replace("image: torc", "image: " + image)):
                path = collection(item["apiVersion"], item["kind"])
                if self.plane.request("GET", path + item["metadata"]["name"]):
                    assert self.plane.request("PATCH", path + item["metadata"]["name"], item)
                else:
                    assert self.plane.request("POST", path + "?fieldValidation=Strict", item)

    def pods(self, *kinds):
        with self.kubelet.lock:
            pods = [pod for _, pod in sorted(self.kubelet.pods.items()) if pod.labels.get("app", "").removeprefix("torc-") in kinds]
        for pod in pods:
            pod.password = SECRET[pod.container["name"].upper() + "_PASSWORD"]
        return pods

    @property
    def proxy(self):
        return self.pods("proxy")[0]

    def wait_for_writes(self):
        wait_until(lambda: succeeds(self.proxy.client().set, "probe", 1), "the proxy accepts writes")

    def wait_until_ready(self, image, kinds=("server", "sentinel", "proxy")):
        def is_ready():
            pods = self.pods(*kinds)
            return len(pods) == sum(2 if kind == "proxy" else 3 for kind in kinds) and all(
                pod.container["image"] == image and pod.passes("readinessProbe") and pod.passes("livenessProbe") for pod in pods)

        wait_until(is_ready, "all pods are ready with " + image, 3 * TIMEOUT_S, 0.2)

    def run_command(self, words, data):
        match words[1:]:
            case ["delete", "deployment", name, "--cascade", "foreground"]:
                path = collection("apps/v1", "Deployment") + name
                assert self.plane.request("DELETE", path, {"propagationPolicy": "Foreground"})
                wait_until(lambda: not self.plane.request("GET", path), "the deployment is gone", pause_s=0.2)
                assert not self.pods("proxy")
                return b""
            case ["exec", "-i", name, "--", *command] | ["exec", name, "--", *command]:
                return self.kubelet.pods[name].pipe(command, data)
        raise AssertionError(words)


def test_manifests_create_a_deployment(sandbox, network, tools):
    with Kubelet(ControlPlane(sandbox, tools), network) as kubelet:
        manifests = Manifests(kubelet)
        manifests.apply("torc", "servers.yaml", "sentinels.yaml", "proxies.yaml", "setup.yaml")
        wait_for_setup(kubelet.plane)
        manifests.wait_until_ready("torc")
        with Counters(manifests, 2, pause_s=0.02) as counters:
            for name in ("torc-server-0", "torc-sentinel-0"):
                kubelet.remove(name, loses_volume=True)
                manifests.wait_until_ready("torc")
                counters.wait_for_progress()
        counters.assert_nothing_lost()

        manifests.proxy.client().mset(KEYS)
        with kubelet.lock:
            for pod in manifests.pods("server", "sentinel", "proxy"):
                kubelet.remove(pod.pod_name)
        manifests.wait_until_ready("torc")
        assert manifests.proxy.client().mget(list(KEYS)) == list(KEYS.values())


def test_deployment_of_the_second_release_is_updated_under_load_and_moves_to_the_chart(sandbox, network, tools, second_release):
    with Kubelet(ControlPlane(sandbox, tools), network) as kubelet:
        manifests, plane, kubelet.images["old"] = Manifests(kubelet), kubelet.plane, released_image(second_release)
        manifests.apply("old", "servers.yaml", "sentinels.yaml", "proxies.yaml", "setup.yaml")
        wait_for_setup(plane)
        manifests.wait_until_ready("old")
        manifests.pods("sentinel")[0].run("SENTINEL", "SET", "shop", "down-after-milliseconds", 10000)  # the machine may be busy
        manifests.proxy.client().mset(KEYS)
        manifests.proxy.run("FUNCTION", "LOAD", LIBRARY)
        manifests.proxy.run("ACL", "SETUSER", "app", "on", ">own", "~*", "+@all")

        manifests.apply("torc", "proxies.yaml")  # first, because their clients must reconnect
        manifests.wait_until_ready("torc", ["proxy"])
        with Counters(manifests, 2, "load:", pause_s=0.02) as counters:
            manifests.apply("torc", "servers.yaml", "sentinels.yaml")
            manifests.wait_until_ready("torc")
            counters.wait_for_progress()
        counters.assert_undisturbed()
        keys = manifests.proxy.client().keys()
        values = manifests.proxy.client().mget(keys)
        assert KEYS.items() < dict(zip(keys, values)).items()

        plane.set_secret("torc2", {"password": "new", "internal-password": "new for servers"})
        done = plane.helm("install", "torc2", CHART, "--set", "image=torc,passwordSecret=torc2,shards=2,replicas=1,proxy.count=1",
                          "--wait", "--wait-for-jobs")
        assert done.returncode == 0, done.stdout
        (move,) = page_blocks("../reference/older-releases.md", "Upgrade the Kubernetes manifests of 0.2.0")
        run_block(move, manifests.run_command)
        (proxy,) = (pod for name, pod in kubelet.pods.copy().items() if name.startswith("torc2-proxy"))
        assert proxy.client(password="new").dbsize() == len(keys)
        client = proxy.client(username="app", password="own")
        assert client.mget(keys) == values and client.execute_command("FCALL", "answer", 0) == 42
