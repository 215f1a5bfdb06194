"""The images that packaging/make-image builds, started in further build steps. TORC_IMAGES names a folder that it has filled before."""
import json
import os
import pathlib
import shlex

import pytest

from lib import ROOT
from lib.containers import PUBLIC, mounted_files
from lib.debian_tree import output

# A build step that starts a service, counts its starts in its data, and stops it as an engine does.
STEP = """
check=$1 expected=$2
shift 2
"$@" &
service=$!
trap 'kill $service' EXIT
cli() { REDISCLI_AUTH=${REDIS_PASSWORD:-} valkey-cli "$@" 2>/dev/null; }
until sh -c "$check" && [ "$(cli PING)" = PONG ]; do
    kill -0 $service
    ((SECONDS < 600))
    sleep 0.2
done
found="start $(cli INCR starts) of user $(stat --format %u /proc/$service)"
[ "$found" = "$expected" ] || { echo "$found, instead of $expected"; exit 1; }
trap - EXIT
kill $service
wait $service
"""


@pytest.fixture(name="images", scope="module")
def images_fixture(request, folder):
    if "TORC_IMAGES" in os.environ:
        return pathlib.Path(os.environ["TORC_IMAGES"])
    output(ROOT / "packaging/make-image", request.getfixturevalue("package"), folder)
    return folder


@pytest.fixture(name="buildah", scope="module")
def buildah_fixture(folder, images):
    """The words that run buildah with a storage that has only the two images."""
    words = ["buildah", "--root", folder / "storage", "--runroot", folder / "run", "--storage-driver", "vfs"]
    for path in images.glob("*.oci.tar"):
        output(*words, "pull", "--quiet", "oci-archive:%s" % path)
    return words


def start_twice(sandbox, buildah, image, uid, service, mounts):
    """Build steps share the network of buildah, so that gets its own."""
    settings = json.loads(output(*buildah, "inspect", "--type", "image", image))["OCIv1"]["config"]
    command = service.get("command", settings["Cmd"])
    command = shlex.split(command) if isinstance(command, str) else command
    context, volume = sandbox.folder / "context", sandbox.folder / "volume"
    context.mkdir()
    volume.mkdir()
    owner = int(settings.get("User", "0").split(":")[0])
    os.chown(volume, owner, owner)
    lines = ["FROM " + image, *("ENV %s=%s" % item for item in service.get("environment", {}).items())]
    for count in (1, 2):
        lines.append("RUN " + json.dumps(["bash", "-ec", STEP, "step", service.get("healthcheck", {}).get("test", "true"),
                                          f"start {count} of user {uid}", *settings["Entrypoint"], *command]))
    (context / "Dockerfile").write_text("\n".join(lines))
    options = [f"--volume={volume}:/data", *(f"--volume={source}:{target}:ro" for target, source in mounts.items()),
               *(f"--ulimit={name}={limit}:{limit}" for name, limit in service.get("ulimits", {}).items())]
    output("unshare", "--net", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", 'ip link set lo up; "$@"', "sh",
           *buildah, "bud", "--isolation", "chroot", "--pull-never", *options, context)
    assert [path for path in volume.rglob("*") if path.suffix in (".rdb", ".aof")]


@pytest.mark.parametrize("image, uid", [("torc:latest", 6379), ("torc:redis", 999)])
def test_image_keeps_its_data_with_its_own_command(sandbox, buildah, image, uid):
    start_twice(sandbox, buildah, image, uid, {}, {})


@pytest.mark.parametrize("name", [name for name in PUBLIC if name.endswith("-valkey")])
def test_public_service_starts_in_the_image_and_keeps_its_data(sandbox, buildah, name):
    service = PUBLIC[name]["service"]
    start_twice(sandbox, buildah, "torc:redis", 0 if "-c" in service["command"] else 999, service, mounted_files(sandbox, name))
