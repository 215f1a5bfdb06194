"""The tools, the fresh tree and the package, which are made once for all tests here."""
import os
import pathlib
import platform
import shutil
import tempfile

import pytest

from lib import ROOT
from lib.debian_tree import Tree, dockerfile_stages, output

TOOLS = ["docker-compose=5.5.1", "etcd=3.4.16", "kubernetes-server=1.34", "kubernetes-helm=4.2.0"]


def conda_prefix(name, packages):
    """A folder in build with those packages of conda-forge."""
    prefix = ROOT / "build" / name
    if not (prefix / "complete").exists():
        if not shutil.which("micromamba"):
            pytest.skip("it needs micromamba, to install " + ", ".join(packages))
        shutil.rmtree(prefix, ignore_errors=True)
        output("micromamba", "create", "--yes", "--quiet", "--root-prefix", ROOT / "build/peers/cache", "--prefix", prefix,
               "--override-channels", "--channel", "conda-forge", *packages)
        (prefix / "complete").touch()
    return prefix


@pytest.fixture(name="tools", scope="session")
def tools_fixture():
    """A folder of programs."""
    return conda_prefix("container-tools", TOOLS) / "bin"


@pytest.fixture(name="old_glibc", scope="session")
def old_glibc_fixture():
    """The folder of the oldest supported C library."""
    if platform.machine() != "x86_64":
        pytest.skip("it needs x86-64")
    return conda_prefix("old-glibc", ["sysroot_linux-64=2.34", "libgcc"]) / "x86_64-conda-linux-gnu/sysroot/lib64"


@pytest.fixture(name="folder", scope="session")
def folder_fixture():
    assert os.geteuid() == 0, "these tests need root"
    with tempfile.TemporaryDirectory(prefix="torc-package.") as name:
        yield pathlib.Path(name)


@pytest.fixture(name="fresh", scope="session")
def fresh_fixture(folder):
    """Tests change only copies of it."""
    return Tree(os.environ["TORC_TREE"]) if "TORC_TREE" in os.environ else Tree.bootstrap(folder / "fresh")


@pytest.fixture(name="package", scope="session")
def package_fixture(folder, fresh):
    """Built by the commands of the Dockerfile's first stage, so a dependency that is not declared is missing."""
    if "TORC_DEB" in os.environ:
        return pathlib.Path(os.environ["TORC_DEB"]).resolve()
    tree, stage = fresh.copy(folder / "build"), dockerfile_stages()[0]
    source = dict(stage)["WORKDIR"]
    tree.add_source(source, "--depth=1")
    tree.add_micromamba()
    for instruction, argument in stage:
        if instruction == "RUN":
            tree.run_online(argument, source)
    (built,) = tree.path(source).glob("build/torc_*.deb")
    (ROOT / "build").mkdir(exist_ok=True)
    kept = pathlib.Path(shutil.copy(built, ROOT / "build"))
    shutil.rmtree(tree.folder)
    return kept


@pytest.fixture(name="prepared", scope="session")
def prepared_fixture(folder, fresh, package):
    """apt has downloaded all that the tests install, so they need no network."""
    tree = fresh.copy(folder / "prepared")
    tree.add(package, "/srv")
    tree.run_online("apt-get update; apt-get install -y --no-install-recommends redis-tools; "
                    "apt-get install -y --no-install-recommends --download-only redis-server redis-sentinel /srv/torc_*.deb")
    return tree
