"""The processes of a deployment that `torc-ctl up` runs. Their parents restart them."""
import os
import pathlib
import signal
from collections.abc import Sequence
from typing import NamedTuple

import redis

from lib import TIMEOUT_S
from lib.failures import kill
from lib.file_deployment import running_in
from lib.stops import parent_of


class Child(NamedTuple):
    """It stands in for a Node."""
    folder: pathlib.Path  # its machine's
    name: str
    host: str
    port: int
    password: str | None

    @property
    def pid(self) -> int:
        return int((self.folder / (self.name + ".pid")).read_text() or 0)

    def client(self) -> redis.Redis:
        return redis.Redis(self.host, self.port, password=self.password, socket_timeout=TIMEOUT_S)

    def info(self, section: str) -> dict:
        return self.client().info(section)

    def pause(self) -> None:
        os.kill(self.pid, signal.SIGSTOP)

    def resume(self) -> None:
        os.kill(self.pid, signal.SIGCONT)


def children_in(folder: pathlib.Path, host: str, proxy_port: int, password: str | None = None) -> list[Child]:
    return [Child(folder, name, host, int(name.partition("-")[2] or proxy_port), password) for name in sorted(running_in(folder))]


def kill_with_parents(children: Sequence[Child]) -> None:
    pids = [pid for folder in {child.folder for child in children} for pid in running_in(folder).values()]
    kill([*pids, *set(map(parent_of, pids))])
