"""The Dockerfile and the Compose file, as far as they can be checked without a container engine. tests/containers runs the entry
point and the Compose file's service."""
import json
import os
import shutil

from lib import ROOT
from lib.debian_tree import dockerfile_stages, output


def test_dockerfile_is_valid():
    assert output("npm", "exec", "--yes", "--silent", "dockerfile-utils@0.16.3", "lint", ROOT / "Dockerfile") == ""


def test_last_stage_of_the_dockerfile_serves(fresh, package, sandbox):
    """Its commands run in a fresh tree, and then its entry point as process 1, with a volume of root as all that it can write."""
    tree, stage = fresh.copy(sandbox.folder / "image"), dockerfile_stages()[-1]
    settings = dict(stage)
    tree.add(package, "/srv")  # systemd-nspawn hides /tmp, where the first COPY puts it
    tree.run_online("groupdel systemd-journal")  # it has the id of the group redis, and the base image has no systemd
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
