"""The libraries that Torc can be built without. The machine is asked, not the server, so a build that overlooks one fails its tests."""
import functools
import subprocess

import pytest

from . import ROOT

SHAPES = {"libgeos-dev"}
CHINESE = {"libfriso-dev", "friso-dict", "libopencc-dev"}


@functools.cache
def missing():
    return set(subprocess.check_output([ROOT / "deps/install", "--missing", "optional"], text=True).split())


def needs(packages):
    """A mark for a test."""
    lacking = sorted(packages & missing())
    return pytest.mark.skipif(bool(lacking), reason="it needs " + ", ".join(lacking))
