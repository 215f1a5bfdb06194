"""The servers that Torc is compared with. deps/peers installs them, and knows where they are."""
import os
import pathlib
import subprocess
from dataclasses import dataclass

from .wait import TIMEOUT_S

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "deps" / "peers"
TITLES = {"redis7": "Redis 7.2", "redis8": "Redis 8.8", "valkey": "Valkey 9.1"}


class PeerMissing(Exception):
    """Its text says how to get the peer."""


@dataclass(frozen=True)
class Peer:
    name: str    # a key of TITLES
    server: str  # the path of its server

    @property
    def title(self) -> str:
        return TITLES[self.name]

    def tool(self, name: str) -> str:
        """The path of the program beside the server: "cli", "benchmark", "check-rdb", "check-aof" or "sentinel"."""
        return os.path.join(os.path.dirname(self.server), ("valkey-" if self.name == "valkey" else "redis-") + name)


def find_peer(name: str) -> Peer:
    """Raises PeerMissing if the peer is neither installed nor named by its variable."""
    found = subprocess.run([SCRIPT, "--path", name], capture_output=True, text=True, check=False, timeout=TIMEOUT_S)
    if found.returncode != 0:
        raise PeerMissing(found.stderr.strip())
    return Peer(name, found.stdout.strip())


def module_options(program: str) -> list[str]:
    """If the program is the Redis 8 peer: the options that load the files in REDIS8_MODULES, which colons separate."""
    files = [file for file in os.environ.get("REDIS8_MODULES", "").split(":") if file]
    if not files or str(program) != find_peer("redis8").server:
        return []
    return [word for file in files for word in ("--loadmodule", file)]
