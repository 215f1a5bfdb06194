"""Runs the scripts that use client libraries from npm."""
import re
import subprocess

from .sandbox import ROOT

PACKAGES = ROOT / "build" / "interop" / "node_modules"
NODE_PATH = "%s:%s" % (PACKAGES, ROOT / "build" / "applications" / "node_modules")


def install_packages(folder="interop"):
    """Does nothing if they are installed."""
    subprocess.run([ROOT / "deps" / "npm", folder], check=True, timeout=400)


def start_script(sandbox, path, env, **popen_options):
    return sandbox.spawn(path.stem, "node", path, env={"NODE_PATH": NODE_PATH, **env}, **popen_options)


def run_checks(sandbox, path, env):
    """Runs a script whose tests use tests/interop/check.js. All of them must pass."""
    script = start_script(sandbox, path, env)
    assert script.wait(120) == 0 and re.search(r"^[1-9]\d* passed, 0 failed$", script.log(), re.M), script.log()
