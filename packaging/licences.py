"""The licences that accompany the programs. As a script, it prints Torc's own copyright file.

Each installed file is named "copyright", because Debian's slim images discard all other documentation."""
from __future__ import annotations

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent


def own() -> str:
    opening = "Torc is under this licence. licenses/ has those of the libraries that are linked into it.\n"
    return "\n".join([opening, *((ROOT / name).read_text("utf-8") for name in ("LICENSE", "NOTICES"))])


def linked_packages(build: pathlib.Path) -> list[str]:
    """The Debian packages whose code is in the programs. A shared library comes with its own licence."""
    rows = re.findall(r"^build +(\S+) +\S+\.h:(\S+)", (ROOT / "deps/packages").read_text("utf-8"), re.MULTILINE)
    packages = {library: package for package, library in rows}
    static = [packages[library] for library in re.findall(r"-l:lib(\S+)\.a", (build / "libs").read_text("utf-8"))]
    return static + (["node-llhttp"] if (build / "obj/llhttp").exists() else [])


def files(build: pathlib.Path) -> dict[str, str | pathlib.Path]:
    """For each path below the prefix, its text or the file to copy."""
    found: dict[str, str | pathlib.Path] = {"share/doc/torc/copyright": own()}
    for package in linked_packages(build):
        source = pathlib.Path("/usr/share/doc", package, "copyright")
        if source.exists():
            found[f"share/doc/torc/licenses/{package}/copyright"] = source
        else:
            print(f"Warning: {source} is missing. Add that library's licence before you distribute the programs.", file=sys.stderr)
    return found


if __name__ == "__main__":
    print(own(), end="")
