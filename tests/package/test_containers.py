"""The Dockerfile and the Compose files, as far as they can be checked without a container engine. tests/containers runs the entry
point and the Compose files' services, and test_dist.py the built images."""
import json
import os
import shutil

import pytest

from lib import ROOT
from lib.debian_tree import image_instructions, output


def test_dockerfile_is_valid():
    assert output("npm", "exec", "--yes", "--silent", "dockerfile-utils@0.16.3", "lint", ROOT / "Dockerfile") == ""


@pytest.mark.parametrize("target, uid", [(None, 6379), ("redis", 999)])
def test_image_serves(fresh, package, sandbox, target, uid):
    """Its commands run in a fresh tree, and then its entry point as process 1, with a volume as all that it can write. In place of
    Redis's image, that is a folder of root."""
    tree, instructions = fresh.copy(sandbox.folder / "image"), image_instructions(target)
    settings = dict(instructions)
    tree.add(package, "/srv")  # systemd-nspawn hides /tmp, where the first COPY puts it
    tree.run_online("groupdel systemd-journal")  # it has the id of the group redis, and the base image has no systemd
    tree.path("/etc/dpkg/dpkg.cfg.d/slim").write_text("path-exclude /usr/share/doc/*\npath-include /usr/share/doc/*/copyright\n")
    source, folder = settings["COPY"].split()
    shutil.copytree(ROOT / source, tree.path(folder), symlinks=True, dirs_exist_ok=True)
    tree.run_online("mv /srv/torc_*.deb /tmp; " + " && ".join(argument for instruction, argument in instructions if instruction == "RUN"))
    assert (ROOT / "NOTICES").read_text() in tree.path("/usr/share/doc/torc/copyright").read_text()
    assert "Mike Pall" in tree.path("/usr/share/doc/torc/licenses/libluajit-5.1-dev/copyright").read_text()
    assert tree.path(settings["VOLUME"]).stat().st_uid == uid
    user = int(settings.get("USER", "0").split(":")[0])
    (sandbox.folder / "volume").mkdir()
    os.chown(sandbox.folder / "volume", user, user)
    arguments = ["--read-only", "--bind=%s:%s" % (sandbox.folder / "volume", settings["VOLUME"]), "--chdir", settings["WORKDIR"],
                 *(["--user", user] if user else []), *json.loads(settings["ENTRYPOINT"]), *json.loads(settings["CMD"]),
                 "--appendonly", "yes", "--metrics-port", 9121]
    for count in ("1", "2"):
        with tree.started(sandbox.folder / "container.log", *arguments):
            tree.wait_for("curl --fail http://127.0.0.1:9121/readyz")
            assert tree.run("redis-cli -e -p %s INCR starts" % settings["EXPOSE"]) == count
            assert tree.run("ps -o uid=,comm= -p 1").split() == [str(uid), "tini"]
            tree.run("redis-check-aof /data/appendonlydir/*.manifest; jq --version; sh -c 'test $BASH'")
            tree.run("nc -z 127.0.0.1 6379; /usr/local/bin/redis-cli -e -t 60 PING")
    shutil.rmtree(tree.folder)


@pytest.mark.parametrize("file, variable", [("compose.yaml", "TORC_PASSWORD"), ("compose.single.yaml", "TORC_PASSWORD_FILE"),
                                            ("example/compose.yaml", "TORC_PASSWORD_FILE")])
def test_compose_accepts_the_file_only_with_a_password(tools, file, variable):
    command = [tools / "docker-compose", "--file", ROOT / "packaging" / file, "config", "--quiet"]
    assert output(*command, env={**os.environ, variable: "/secret"}) == ""
    with pytest.raises(AssertionError, match=variable + " is missing"):
        output(*command, env={**os.environ, variable: ""})
