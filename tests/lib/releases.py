"""The folders with the programs of earlier releases, which utils/build-released builds."""
import os
import pathlib

from .sandbox import ROOT

LAST_RELEASE = pathlib.Path(os.environ.get("TORC_RELEASED") or ROOT / "build/released").resolve()
FIRST_RELEASE = pathlib.Path(os.environ.get("TORC_FIRST_RELEASE") or ROOT / "build/first-release").resolve()
