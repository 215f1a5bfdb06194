"""deps/install on imitated machines: scripts stand in for dpkg, apt and sudo, so nothing is installed."""
import os
import shutil
import subprocess

import pytest

from lib import ROOT, TIMEOUT_S


def imitate(folder, **programs):
    for name, script in programs.items():
        path = folder / name.replace("_", "-")
        path.write_text("#!/bin/sh\n" + script)
        path.chmod(0o755)


def install(folder, *arguments, **programs):
    imitate(folder, **programs)
    return subprocess.run([ROOT / "deps/install", *arguments], capture_output=True, text=True, timeout=TIMEOUT_S, check=False,
                          env={"PATH": f"{folder}:{os.environ['PATH']}", "CC": str(folder / "gcc"), "CFLAGS": f"-I{folder}"})


def test_each_old_part_is_named(tmp_path):
    (tmp_path / "xxhash.h").write_text("#define XXH_VERSION_NUMBER 703\n")
    (tmp_path / "liburing.h").touch()
    done = install(tmp_path, "--check", gcc=f'exec {shutil.which("gcc")} -U__GNUC__ -D__GNUC__=15 "$@"')
    needs = [line.split("Torc needs ")[1] for line in done.stderr.splitlines() if "too old" in line]
    assert done.returncode == 1 and needs == ["gcc 16 or later.", "liburing 0.7 or later.", "xxHash 0.8 or later."], done.stderr


@pytest.mark.parametrize("package, in_apt, has_sudo, outcome", [
    ("libyaml-dev", True, True, "Installing"), ("libyaml-dev", True, False, "installed first:"),
    ("libfriso-dev", True, True, "Installing"), ("libfriso-dev", True, False, "cannot install:"),
    ("libfriso-dev", False, True, "cannot install:"), ("redis-tools", False, False, "cannot install:")])
def test_an_ordinary_user_lacks_a_package(tmp_path, package, in_apt, has_sudo, outcome):
    sudo = f'case "$*" in tee*) cat ;; *"install {package}") touch {tmp_path}/done ;; esac'
    done = install(tmp_path, "build", "cluster", id="echo 1000", gcc="false", sudo=sudo if has_sudo else "false", apt_get="echo lists",
                   apt_cache=r"shift; printf '%s:\n  Candidate: 1\n' $*" if in_apt else "",
                   dpkg_query=f'case $3 in {package}) [ -e {tmp_path}/done ] || exit 1 ;; esac; echo installed')
    assert f"{outcome} {package}\n" in done.stdout + done.stderr and done.returncode == (outcome == "installed first:"), done


def test_another_package_manager(tmp_path):
    done = install(tmp_path, "cluster", dpkg_query="false", apt_get="false", id="echo 1000", sudo="false")
    assert done.returncode == 0 and "its own form of these Debian packages: redis-tools" in done.stderr


@pytest.mark.parametrize("tool, version, complaint", [
    ("gcc", "16", ""), ("gcc", "17.1.0", ""), ("gcc", "12", "GCC 16 or later, and this system has 12."),
    ("gcc", "", "GCC 16 or later, and this system has none."),
    ("node", "v26.0.0", ""), ("node", "v18.20.4", "Node.js 26 or later, and this system has 18.20.4.")])
def test_a_toolchain_without_micromamba(tmp_path, tool, version, complaint):
    (tmp_path / "deps").mkdir()
    for name in ("bash", "dirname", "tr", "uname"):
        (tmp_path / name).symlink_to(shutil.which(name))
    if version:
        imitate(tmp_path, **{tool: "echo " + version})
    done = subprocess.run([shutil.copy(ROOT / "deps/toolchain", tmp_path / "deps"), tool], capture_output=True, text=True,
                          timeout=TIMEOUT_S, check=False, env={"PATH": str(tmp_path)})
    assert done.returncode == bool(complaint) and complaint in done.stderr and not (tmp_path / "build").exists(), done
