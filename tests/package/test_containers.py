"""The container files, as far as they can be checked without a container engine. tests/manual runs the commands and probes of the
Compose file and of the Kubernetes manifests."""
import json
import os
import shutil
import subprocess

import pytest

from lib import ROOT, TIMEOUT_S, Certificates, wait_until
from lib.debian_tree import dockerfile_stages, output

TOOLS = ["docker-compose=5.5.1", "etcd=3.4.16", "kubernetes-server=1.34", "kubernetes-client=1.34"]


@pytest.fixture(name="tools", scope="module")
def tools_fixture():
    """A folder of programs from conda-forge."""
    prefix = ROOT / "build/container-tools"
    if not (prefix / "complete").exists():
        if not shutil.which("micromamba"):
            pytest.skip("it needs micromamba, to install " + ", ".join(TOOLS))
        shutil.rmtree(prefix, ignore_errors=True)
        output("micromamba", "create", "--yes", "--quiet", "--root-prefix", ROOT / "build/peers/cache", "--prefix", prefix,
               "--override-channels", "--channel", "conda-forge", *TOOLS)
        (prefix / "complete").touch()
    return prefix / "bin"


def test_dockerfile_is_valid():
    assert output("npm", "exec", "--yes", "--silent", "dockerfile-utils@0.16.3", "lint", ROOT / "Dockerfile") == ""


def test_last_stage_of_the_dockerfile_serves(fresh, package, sandbox):
    """Its commands run in a fresh tree, and then its entry point as process 1, with a volume of root as all that it can write."""
    tree, stage = fresh.copy(sandbox.folder / "image"), dockerfile_stages()[-1]
    settings = dict(stage)
    tree.add(package, "/srv")  # systemd-nspawn hides /tmp, where the first COPY puts it
    tree.run_online("mv /srv/torc_*.deb /tmp; " + settings["RUN"])
    source, target = settings["COPY"].split()
    shutil.copytree(ROOT / source, tree.path(target), symlinks=True, dirs_exist_ok=True)
    (sandbox.folder / "volume").mkdir()
    arguments = ["--read-only", "--bind=%s:%s" % (sandbox.folder / "volume", settings["VOLUME"]), "--chdir", settings["WORKDIR"],
                 *json.loads(settings["ENTRYPOINT"]), *json.loads(settings["CMD"]), "--appendonly", "yes", "--metrics-port", 9121]
    for count in ("1", "2"):
        with tree.started(sandbox.folder / "container.log", *arguments):
            tree.wait_for("curl --fail http://127.0.0.1:9121/readyz")
            assert tree.run("redis-cli -e -p %s INCR starts" % settings["EXPOSE"]) == count
            assert tree.run("ps -o uid=,comm= -p 1").split() == ["999", "tini"]
            tree.run("redis-check-aof /data/appendonlydir/*.manifest; jq --version; sh -c 'test $BASH'")
    shutil.rmtree(tree.folder)


def test_compose_accepts_the_file(tools):
    command = [tools / "docker-compose", "--file", ROOT / "packaging/compose.yaml", "config", "--quiet"]
    assert output(*command, env={**os.environ, "TORC_PASSWORD": "secret"}) == ""
    with pytest.raises(AssertionError, match="choose a password"):
        output(*command, env={**os.environ, "TORC_PASSWORD": ""})


@pytest.mark.usefixtures("network")
def test_api_server_accepts_the_manifests(tools, sandbox):
    """With strict validation, and without a warning of the restricted Pod Security Standard."""
    certificates = Certificates(sandbox.folder / "certificates")
    (sandbox.folder / "tokens").write_text("token,admin,admin,system:masters\n")
    sandbox.spawn("etcd", tools / "etcd", "--data-dir", sandbox.folder / "etcd-data")
    key = certificates.path("node.key")
    sandbox.spawn("api", tools / "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir", sandbox.folder,
                  "--bind-address=127.0.0.1", "--advertise-address=10.9.0.254", "--service-cluster-ip-range=10.96.0.0/16",
                  "--token-auth-file", sandbox.folder / "tokens", "--service-account-issuer=torc",
                  "--service-account-key-file", key, "--service-account-signing-key-file", key)
    kubectl = [tools / "kubectl", "--kubeconfig=/dev/null", "--server=https://127.0.0.1:6443", "--token=token",
               "--certificate-authority", sandbox.folder / "apiserver.crt", "--cache-dir", sandbox.folder / "cache"]
    wait_until(lambda: subprocess.run([*kubectl, "get", "--raw=/readyz"], capture_output=True, timeout=TIMEOUT_S,
                                      check=False).returncode == 0, "the API server is ready", 3 * TIMEOUT_S, 0.05)
    output(*kubectl, "create", "namespace", "torc")
    output(*kubectl, "label", "namespace", "torc", "pod-security.kubernetes.io/warn=restricted")
    apply = [*kubectl, "--namespace=torc", "--warnings-as-errors", "apply", "--validate=strict"]
    assert output(*apply, "-k", ROOT / "packaging/kubernetes").count("poddisruptionbudget") == 3
    output(*apply, "-f", ROOT / "packaging/kubernetes/setup.yaml")
    for process in reversed(sandbox.processes):
        process.kill()
