"""Starts a deployment with `torc-ctl up`, for the programs that measure through its address."""

import contextlib
import pathlib
import subprocess
import tempfile
from typing import NamedTuple

import benchlib as b
from lib import ports
from lib.file_deployment import running_in

# What `up` writes on one core, but on loopback and with free ports.
FILE = """machines: [127.0.0.1]
folder: .
shards: {shards}
replicas: 0
memory: 75%
ports:
  proxy: {ports[0]}
  sentinel: {ports[1]}
  server: {ports[4]}
options:
  save: '""'
  appendonly: '{appendonly}'
proxy-options:
  bind: 127.0.0.1
  threads: {threads}
"""


class Address(NamedTuple):
    """A peer or a deployment."""
    title: str
    port: int
    pids: tuple[int, ...]  # the first one has the port
    shards: int = 0  # 0 for a peer
    server_port: int = 0  # of the first shard


def share_priority(pids: list[int]) -> None:
    """Unlike the peers, the processes of `up` have sessions of their own, so they do not inherit the priority of ours."""
    with contextlib.suppress(OSError, IndexError):
        nice = pathlib.Path("/proc/self/autogroup").read_text("ascii").split()[-1]
        for pid in pids:
            pathlib.Path(f"/proc/{pid}/autogroup").write_text(nice, "ascii")


def start_deployment(stack: contextlib.ExitStack, build: str, title: str, shards: int, colocates: bool = True,
                     **settings: object) -> Address:
    folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="address-", dir=b.build_dir())))
    program, file, claimed = pathlib.Path(build, "torc-ctl").absolute(), folder / "deployment.yaml", ports.claim(4 + shards)
    if not program.exists():
        raise b.BenchError(f"{program} is not there (build it with make)")
    file.write_text(FILE.format(shards=shards, ports=claimed, **settings), "ascii")

    def ctl(*words: str) -> None:
        done = subprocess.run([program, "-f", file, *words], capture_output=True, text=True, timeout=120, check=False)
        if done.returncode:
            raise b.BenchError(f"torc-ctl {words[0]}: {done.stdout}{done.stderr}")

    stack.callback(ctl, "down")
    ctl("up", "--detach", "--timeout", "60")
    if not colocates:
        ctl("colocate", "off")
    pids = running_in(folder)
    parent = int(pathlib.Path(f"/proc/{pids['proxy']}/stat").read_text("ascii").split()[3])
    share_priority([*pids.values(), parent])
    return Address(title, claimed[0], (pids.pop("proxy"), *pids.values(), parent), shards, claimed[4])
