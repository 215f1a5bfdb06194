"""Torc builds and runs on an imitation of the oldest supported systems, Ubuntu 22.04 and RHEL 9: glibc 2.34, Python 3.9 and the
libraries of Debian 11. All libraries are shared, and llhttp and the optional ones are missing.

TORC_DEBIAN_11_MIRROR names a source of Debian 11, if this machine's mirror no longer has that release."""
import json
import os
import platform
import shutil

import pytest
import redis

from lib import ROOT
from lib.debian_tree import output

FOLDER = ROOT / "build/old-system"
CONDA, DEBIAN, BUILD = FOLDER / "conda", FOLDER / "debian", FOLDER / "quick"
CONDA_PACKAGES = ["sysroot_linux-64=2.34", "python=3.9", "openssl=3.0"]
DEBIAN_11_PACKAGES = """libcmocka-dev libhttp-parser-dev libjemalloc-dev libluajit-5.1-dev liblz4-dev libpcre2-dev libstemmer-dev liburing-dev
    libutf8proc-dev libxxhash-dev libyaml-dev libzstd-dev libstdc++6 libgcc-s1 linux-libc-dev""".split()
SYSROOT = CONDA / "x86_64-conda-linux-gnu/sysroot"
LIBRARIES = [SYSROOT / "lib64", SYSROOT / "usr/lib64", DEBIAN / "usr/lib/x86_64-linux-gnu", DEBIAN / "lib/x86_64-linux-gnu", CONDA / "lib"]
UBUNTU_DEFAULTS = "-D_FORTIFY_SOURCE=2 -fstack-protector-strong -fstack-clash-protection -fcf-protection"


def make(*words):
    """The programs also run with the old C library, because they name its loader."""
    includes = "".join(f" -isystem {path}" for path in (DEBIAN / "usr/include", DEBIAN / "usr/include/x86_64-linux-gnu", CONDA / "include"))
    paths = "".join(f" -L{path} -Wl,-rpath,{path},-rpath-link,{path}" for path in LIBRARIES)
    return output("make", "-sk", f"-j{len(os.sched_getaffinity(0))}", "BUILD=quick", f"OUT={BUILD.relative_to(ROOT)}", "LLHTTP_SRC=", "MOLD=",
                  "STATIC_LIBS=", f"PYTHON={CONDA}/bin/python3", f"CC=gcc --sysroot={SYSROOT}", f"CFLAGS={UBUNTU_DEFAULTS}{includes}",
                  f"LDFLAGS=-B{SYSROOT}/usr/lib64 -Wl,--disable-new-dtags,--dynamic-linker={SYSROOT}/lib64/ld-linux-x86-64.so.2{paths}",
                  *words, cwd=ROOT)


@pytest.fixture(scope="module", autouse=True)
def built():
    if platform.machine() != "x86_64" or not shutil.which("micromamba"):
        pytest.skip("it needs x86-64 and micromamba")
    mirrors = output("apt-get", "indextargets", "--format", "$(REPO_URI)", "Created-By: Packages", "Label: Debian").split()
    mirror = os.environ.get("TORC_DEBIAN_11_MIRROR") or mirrors[0]
    output(ROOT / "deps/unpack", DEBIAN, "amd64", f"deb {mirror} bullseye main", *DEBIAN_11_PACKAGES)
    if not (CONDA / "complete").exists():
        shutil.rmtree(CONDA, ignore_errors=True)
        output("micromamba", "create", "--yes", "--quiet", "--root-prefix", ROOT / "build/peers/cache", "--prefix", CONDA,
               "--override-channels", "--channel", "conda-forge", *CONDA_PACKAGES)
        (CONDA / "complete").touch()
    make("programs")


@pytest.fixture(name="server")
def server_fixture(sandbox):
    return sandbox.server(program=BUILD / "torc-server")


def test_the_server_uses_only_the_old_libraries(server):
    with open(f"/proc/{server.pid}/maps", encoding="utf-8") as maps:
        mapped = {line.split()[-1] for line in maps if ".so" in line}
    assert [path for path in mapped if not path.startswith(str(FOLDER.resolve()))] == []
    assert [name for name in ("libc.so", "liburing", "liblz4", "libluajit", "libhttp_parser") if name not in " ".join(mapped)] == []


def test_all_programs_can_be_installed(tmp_path):
    make("install", f"PREFIX={tmp_path}")
    assert len(list(tmp_path.glob("share/man/man1/torc-*"))) == len(list(tmp_path.glob("bin/torc-*"))) == 5


def test_the_other_http_parser_passes_the_unit_test():
    program = BUILD / "tests/unit/http/parser_test"
    make("UNIT_HELPERS=$(BASIC_UNIT_HELPERS)", program.relative_to(ROOT))
    output(program)


@pytest.mark.parametrize("engine, unit", [("epoll", "networking"), *(("io_uring", unit) for unit in (
    "networking", "scripts", "script_language", "functions", "slow_scripts", "hostile_scripts", "json"))])
def test_behaviour(engine, unit):
    output(ROOT / "tests/tcl/run", "--quiet", "--server", BUILD / "torc-server", "--engine", engine, "--single", "unit/" + unit)


@pytest.mark.parametrize("test", [
    "compression/test_compression.py::test_sessions_take_less_than_half_the_memory",
    "compression/test_compression.py::test_full_sync_and_append_only_file",
    "deployment/test_machines.py::test_machines_come_up_in_any_order_and_keep_their_data",
    "monitoring/test_http.py::test_large_and_malformed_requests_are_refused_before_they_end",
    "security/test_tls_setup.py::test_one_port_for_both_protocols"])
def test_with_processes(test):
    output("pytest-3", "tests/" + test, "--build", BUILD, cwd=ROOT)


def test_only_the_features_of_missing_libraries_fail(server):
    for definition, package in ("SCHEMA g GEOSHAPE", "libgeos-dev"), ("LANGUAGE chinese SCHEMA t TEXT", "libfriso-dev"):
        with pytest.raises(redis.ResponseError, match=package + ". Install it and build Torc again"):
            server.run("FT.CREATE", "i", *definition.split())
    server.run(*"FT.CREATE i ON JSON SCHEMA $.t AS t TEXT".split())
    server.run("JSON.SET", "k", "$", json.dumps({"t": "Running CAFÉ"}))
    assert server.run("FT.SEARCH", "i", "runs café", "NOCONTENT") == [1, "k"]
