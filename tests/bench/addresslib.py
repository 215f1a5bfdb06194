"""Starts deployments, for the programs that measure through their addresses."""

import contextlib
import os
import pathlib
import subprocess
import tempfile
from collections.abc import Iterator
from typing import NamedTuple

import benchlib as b
from lib import Sandbox, ports
from lib.file_deployment import running_in

CORES = sorted(os.sched_getaffinity(0))[:2]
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
    roles: tuple[str, ...] = ("server",)  # of each process: proxy, server, sentinel or ctl
    hosts: tuple[str, ...] = ("127.0.0.1",)


@contextlib.contextmanager
def on_server_core() -> Iterator[None]:
    os.sched_setaffinity(0, CORES[:1])  # children inherit it
    yield
    os.sched_setaffinity(0, CORES[-1:])


def resident_bytes(address: Address) -> int:
    """Of all its processes. The memory that they share, and the code of each program, count once."""
    def kb(pid: int, file: str, field: str) -> int:
        return int(pathlib.Path(f"/proc/{pid}/{file}").read_text("utf-8").partition(f"\n{field}:")[2].split()[0])

    code = {role: kb(pid, "status", "RssFile") for pid, role in zip(address.pids, address.roles, strict=True)}
    return 1024 * (sum(code.values()) + sum(kb(pid, "status", "RssAnon") + kb(pid, "smaps_rollup", "Pss_Shmem") for pid in address.pids))


def share_priority(pids: list[int]) -> None:
    """Unlike the peers, the processes of `up` have sessions of their own, so they do not inherit the priority of ours."""
    with contextlib.suppress(OSError, IndexError):
        nice = pathlib.Path("/proc/self/autogroup").read_text("ascii").split()[-1]
        for pid in pids:
            pathlib.Path(f"/proc/{pid}/autogroup").write_text(nice, "ascii")


def parent_of(pid: int) -> int:
    return int(pathlib.Path(f"/proc/{pid}/stat").read_text("ascii").split()[3])


def processes_in(folder: pathlib.Path) -> dict[int, str]:
    """The role of each process that `up` runs in this folder, with the proxy first."""
    pids = running_in(folder)
    return {pids["proxy"]: "proxy", **{pid: name.partition("-")[0] for name, pid in pids.items()}, parent_of(pids["proxy"]): "ctl"}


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
    roles = processes_in(folder)
    share_priority(list(roles))
    return Address(title, claimed[0], tuple(roles), shards, claimed[4], tuple(roles.values()))


def open_sandbox(stack: contextlib.ExitStack, build: str) -> Sandbox:
    return stack.enter_context(Sandbox(stack.enter_context(tempfile.TemporaryDirectory(prefix="machines-", dir=b.build_dir())), build))
