"""A Kubernetes control plane in a Network, with a stand-in for its nodes.

etcd, the API server, the controllers and helm are the real programs. Kubelet does the work of the scheduler, the kubelets and the
DNS: it runs each pod as a Container at a new address, and reports its probes. It ignores resources and the choice of nodes,
except for the pods of a DaemonSet. No Service has an address."""
import base64
import http.client
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import threading
import time

import yaml

from .certificates import Certificates
from .containers import Container, Names
from .network import ADDRESS
from .sandbox import ROOT
from .wait import TIMEOUT_S, wait_until

HOST, PORT, NAMESPACE, TOKEN = ADDRESS % 254, 6443, "shop", "token"
CORE = "/api/v1/namespaces/%s/" % NAMESPACE
ASSIGNED_ID = 1000680000  # as OpenShift gives one to a pod that names no user
CHART = ROOT / "packaging/helm"


class ControlPlane:
    """It enforces rights, and the restricted Pod Security Standard."""

    def __init__(self, sandbox, tools):
        self.sandbox, self.tools, self.folder = sandbox, tools, sandbox.folder / "kubernetes"
        key, self.ca, self.config = Certificates(self.folder).path("node.key"), self.folder / "apiserver.crt", self.folder / "config"
        (self.folder / "tokens").write_text(TOKEN + ",admin,admin,system:masters\n")
        self.config.write_text(yaml.safe_dump({
            "apiVersion": "v1", "kind": "Config", "current-context": "test", "users": [{"name": "test", "user": {"token": TOKEN}}],
            "clusters": [{"name": "test", "cluster": {"server": "https://%s:%d" % (HOST, PORT), "certificate-authority": str(self.ca)}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": NAMESPACE}}]}))
        self.spawn("etcd", "--data-dir", self.folder / "etcd")
        self.spawn("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir", self.folder, "--bind-address", HOST,
                   "--advertise-address", HOST, "--service-cluster-ip-range=10.96.0.0/16", "--authorization-mode=RBAC",
                   "--token-auth-file", self.folder / "tokens", "--service-account-issuer=torc", "--watch-cache=false",
                   "--service-account-key-file", key, "--service-account-signing-key-file", key)
        wait_until(self.is_ready, "the API server is ready", 3 * TIMEOUT_S, 0.05)
        self.spawn("kube-controller-manager", "--kubeconfig", self.config, "--leader-elect=false", "--secure-port=0",
                   "--kube-api-qps=200",
                   "--controllers=statefulset,deployment,replicaset,daemonset,job,disruption,endpointslice,garbagecollector,serviceaccount")
        self.request("POST", "/api/v1/namespaces",
                     {"metadata": {"name": NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        wait_until(lambda: self.request("GET", CORE + "serviceaccounts/default"), "the controllers run", pause_s=0.05)

    def spawn(self, program, *arguments):
        self.sandbox.on_close(self.sandbox.spawn(program, self.tools / program, *arguments).kill)

    def is_ready(self):
        try:
            return self.exchange("GET", "/readyz")[0] == 200
        except OSError:
            return False

    def exchange(self, method, path, body=None):
        connection = http.client.HTTPSConnection(HOST, PORT, timeout=TIMEOUT_S, context=ssl.create_default_context(cafile=self.ca))
        try:
            connection.request(method, path, body and json.dumps(body), {
                "Authorization": "Bearer " + TOKEN, "Content-Type": "application/" + ("merge-patch+json" if method == "PATCH" else "json")})
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def request(self, method, path, body=None):
        """None if the object is gone, or has been replaced."""
        status, text = self.exchange(method, path, body)
        assert status < 300 or status in (404, 409), text
        return json.loads(text) if status < 300 else None

    def create(self, item):
        """Returns its path."""
        path = "/%s/%s/namespaces/%s/%ss" % ("apis" if "/" in item["apiVersion"] else "api", item["apiVersion"], NAMESPACE, item["kind"].lower())
        return path + "/" + self.request("POST", path + "?fieldValidation=Strict", item)["metadata"]["name"]

    def add_node(self, name, taints=()):
        self.request("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": {"kubernetes.io/os": "linux"}}, "spec": {"taints": taints}})

    def endpoints(self, service):
        """The addresses of its ready pods, by node. kube-proxy takes them from the same objects."""
        path = "/apis/discovery.k8s.io/v1/namespaces/%s/endpointslices?labelSelector=kubernetes.io/service-name=%s" % (NAMESPACE, service)
        found = {}
        for endpoint in (one for item in self.request("GET", path)["items"] for one in item["endpoints"] or ()):
            if endpoint["conditions"]["ready"]:
                found.setdefault(endpoint["nodeName"], []).extend(endpoint["addresses"])
        return found

    def restart(self, owner):
        """As `kubectl rollout restart` of deployment/NAME or daemonset/NAME."""
        self.request("PATCH", "/apis/apps/v1/namespaces/%s/%s" % (NAMESPACE, owner.replace("/", "s/")),
                     {"spec": {"template": {"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "now"}}}}})

    def set_secret(self, name, values):
        self.request("DELETE", CORE + "secrets/" + name)
        self.request("POST", CORE + "secrets", {"metadata": {"name": name}, "stringData": values})

    def secret(self, name):
        return {key: base64.b64decode(value) for key, value in self.request("GET", CORE + "secrets/" + name)["data"].items()}

    def helm(self, *words):
        return helm(self.tools, self.folder, *words, config=self.config)


def helm(tools, home, *words, config="/dev/null"):
    """It gets no other environment, so it knows no other cluster."""
    return subprocess.run([tools / "helm", *map(str, words)], env={"HOME": home, "KUBECONFIG": config}, timeout=10 * TIMEOUT_S,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def node_for(item):
    """The controller of DaemonSets names the node in an affinity."""
    match item["spec"].get("affinity", {}).get("nodeAffinity", {}).get("requiredDuringSchedulingIgnoredDuringExecution"):
        case {"nodeSelectorTerms": [{"matchFields": [{"values": [name]}]}]}:
            return name
    return "node"


class Pod(Container):
    def __init__(self, kubelet, item):
        self.pod_name, self.uid, self.labels, self.spec = (*(item["metadata"][key] for key in ("name", "uid", "labels")), item["spec"])
        (self.container,) = self.spec["containers"]
        self.ports = {port["name"]: port["containerPort"] for port in self.container.get("ports", [])}
        variables = {"KUBERNETES_SERVICE_HOST": HOST, "KUBERNETES_SERVICE_PORT": str(PORT)}
        for source in self.container.get("envFrom", []):
            variables.update({key: value.decode() for key, value in kubelet.plane.secret(source["secretRef"]["name"]).items()})
        for entry in self.container.get("env", []):
            field = entry.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            variables[entry["name"]] = item["metadata"][field.removeprefix("metadata.")] if field else entry.get("value", "").replace("$$", "$")

        def expanded(key):
            return [re.sub(r"\$(\$)|\$\((\w+)\)", lambda match: match[1] or variables.get(match[2], match[0]), word)
                    for word in self.container.get(key, [])]

        (machine,) = kubelet.network.add_machines(1)
        super().__init__(kubelet.sandbox, kubelet.sandbox.unique_name(self.pod_name), machine, expanded("args"),
                         image=kubelet.images.get(self.container["image"]), entrypoint=expanded("command"),
                         user=self.spec["securityContext"].get("runAsUser", ASSIGNED_ID), environment=variables,
                         read_only=self.container["securityContext"]["readOnlyRootFilesystem"], port=self.ports.get("redis"))
        volumes = {volume["name"]: volume for volume in self.spec.get("volumes", [])}
        for mount in self.container.get("volumeMounts", []):
            self.mounts[mount["mountPath"]] = kubelet.make_volume(self, volumes[mount["name"]])
        self.reported, self.pre_stop, self.is_stopping = None, None, False

    def passes(self, probe):
        request = self.container[probe]["httpGet"]
        connection = http.client.HTTPConnection(self.host, self.ports[request["port"]], timeout=self.container[probe]["timeoutSeconds"])
        try:
            connection.request("GET", request["path"])
            return connection.getresponse().status == 200
        except OSError:
            return False
        finally:
            connection.close()

    def state(self):
        """Its phase, and whether it is ready."""
        if self.spec["restartPolicy"] != "Always":
            return "Running" if self.is_running() else "Failed" if self.wait() else "Succeeded", False
        if not self.is_stopping:
            self.assert_running()
        return "Running", self.passes("readinessProbe")

    def continue_stopping(self):
        hook = self.container.get("lifecycle", {}).get("preStop")
        if hook and not self.pre_stop:
            self.pre_stop = threading.Thread(target=self.execute, args=hook["exec"]["command"])
            self.pre_stop.start()
        if not self.is_stopping and not (hook and self.pre_stop.is_alive()):
            self.is_stopping = True
            self.signal(signal.SIGTERM)


class Kubelet(threading.Thread):
    """pods       name -> the Pod that has it now
    stopped    (name, names of the other pods that were not ready then) for each pod that Kubernetes has had stopped
    held       names of pods that stay pending, as without a node
    images     name -> Image, for those that are not the Dockerfile's"""

    def __init__(self, plane, network):
        super().__init__(daemon=True)
        self.plane, self.network, self.sandbox = plane, network, plane.sandbox
        self.names, self.claims, self.images = Names(self.sandbox), self.sandbox.folder / "claims", {}
        self.pods, self.stopped, self.held, self.lock, self.is_closing = {}, [], set(), threading.RLock(), False

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        was_alive, self.is_closing = self.is_alive(), True
        self.join()
        for pod in self.pods.values():
            pod.kill()
        assert was_alive, "the kubelet has failed"

    def make_volume(self, pod, volume):
        """As with fsGroup, it belongs to root and the pod's group."""
        claim = volume.get("persistentVolumeClaim")
        folder = self.claims / claim["claimName"] if claim else pod.folder / volume["name"]
        folder.mkdir(parents=True, exist_ok=True)
        files, mode = {}, 0o440
        secret = volume.get("secret")
        if secret and (not secret.get("optional") or self.plane.request("GET", CORE + "secrets/" + secret["secretName"])):
            files, mode = self.plane.secret(secret["secretName"]), secret["defaultMode"]
        if "projected" in volume:  # the service account
            token = self.plane.request("POST", CORE + "serviceaccounts/%s/token" % pod.spec["serviceAccountName"], {"spec": {}})
            files = {"token": token["status"]["token"].encode(), "ca.crt": self.plane.ca.read_bytes()}
        for name, content in files.items():
            (folder / name).write_bytes(content)
        for path in folder, *(folder / name for name in files):
            os.chown(path, 0, pod.spec["securityContext"].get("fsGroup", ASSIGNED_ID))
            path.chmod(0o2775 if path is folder else mode)
        return folder

    def publish_names(self):
        self.names.publish({"{0}.{1}.{2}.svc {0}.{1}".format(pod.spec["hostname"], pod.spec["subdomain"], NAMESPACE): pod.host
                            for pod in self.pods.values() if "subdomain" in pod.spec})  # the short name is that of the search list

    def remove(self, name, loses_volume=False):
        """At once, as when its node fails."""
        with self.lock:
            pod = self.pods.pop(name)
            pod.kill()
            pod.machine.power_off()
            self.publish_names()
            if loses_volume:
                shutil.rmtree(pod.mounts["/data"])
            self.plane.request("DELETE", CORE + "pods/" + name, {"gracePeriodSeconds": 0, "preconditions": {"uid": pod.uid}})

    def sync(self, item):
        name = item["metadata"]["name"]
        if name not in self.pods:
            binding = {"metadata": {"name": name, "uid": item["metadata"]["uid"]}, "target": {"name": node_for(item)}}
            if name in self.held or not self.plane.request("POST", CORE + "pods/%s/binding" % name, binding):
                return
            self.pods[name] = self.sandbox.add(Pod(self, item)).start()
            self.publish_names()
        pod = self.pods[name]
        if "deletionTimestamp" in item["metadata"]:
            if not pod.is_stopping and not pod.pre_stop:
                self.stopped.append((name, [other.pod_name for other in self.pods.values()
                                            if other is not pod and other.port in other.ports.values() and not other.state()[1]]))
            if not pod.is_running():
                self.remove(name)
                return
            pod.continue_stopping()
        elif (state := pod.state()) != pod.reported:
            pod.reported = state
            conditions = [{"type": "Ready", "status": str(state[1]), "lastTransitionTime": item["metadata"]["creationTimestamp"]}]
            status = {"phase": state[0], "conditions": conditions, "podIP": pod.host}
            self.plane.request("PATCH", CORE + "pods/%s/status" % name, {"status": status})

    def run(self):
        while not self.is_closing:
            with self.lock:
                items = self.plane.request("GET", CORE + "pods")["items"]
                present = {item["metadata"]["uid"] for item in items}
                for pod in [pod for pod in self.pods.values() if pod.uid not in present]:
                    self.remove(pod.pod_name)
                for item in items:
                    self.sync(item)
            time.sleep(0.3)
