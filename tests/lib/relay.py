"""Relays between torc-ctl and the processes that it talks to. They count its commands, and can stop it before any of them.

    torc-ctl ─► relay ─► sentinel     in its replies, each address is replaced by that of a relay
             └► relay ─► server"""
import collections
import contextlib
import socket
import threading
from collections.abc import Iterator
from typing import NamedTuple, Optional

from .nodes import Node, Sentinel
from .sandbox import Sandbox

CONTAINERS = {"ACL", "CLIENT", "CLUSTER", "CONFIG", "FUNCTION", "GUARD", "MEMORY", "SCRIPT", "SENTINEL", "TRANSFER", "VERIFY"}
# To be killed before one of these is the same as to be killed before the next other command.
READS = ("PING", "HELLO", "INFO", "DBSIZE", "SELECT", "MULTI", "DISCARD", "TYPE", "RANDOMKEY", "MEMORY", "CONFIG GET", "GUARD STATUS",
         "CLUSTER", "SENTINEL RECORD", "SENTINEL INFO-CACHE", "TRANSFER HELP", "VERIFY STATUS")


class Step(NamedTuple):
    """The n-th command of a kind, such as "TRANSFER MARK", that goes to the relays with this label."""
    label: str
    kind: str
    number: int


def commands(source: socket.socket) -> Iterator[tuple[str, bytes]]:
    """The kind and the bytes of each command."""
    with source.makefile("rb") as file:
        while line := file.readline():
            parts, words = [line], []
            for _ in range(int(line[1:]) if line.startswith(b"*") else 0):
                if not (head := file.readline()).endswith(b"\n"):
                    return
                parts += [head, file.read(int(head[1:]) + 2)]
                words.append(parts[-1][:-2][:20].decode("latin-1").upper())
            yield " ".join(words[:2] if words and words[0] in CONTAINERS else words[:1]) or "PING", b"".join(parts)


class Relays:
    """`labels` maps each node to a name for its steps. Nodes may share one."""

    def __init__(self, sandbox: Sandbox, labels: dict[Node, str]) -> None:
        self.labels, self.ports = labels, {node: sandbox.port() for node in labels}
        self.changed = threading.Condition()
        self.counts: collections.Counter[tuple[str, str]] = collections.Counter()
        self.stop: Optional[Step] = None
        self.has_stopped = False
        self.run = 0  # connections of an earlier run forward nothing
        for node, port in self.ports.items():
            listener = socket.create_server((node.host, port))
            sandbox.on_close(listener.close)
            sandbox.on_close(listener.shutdown, socket.SHUT_RDWR)
            threading.Thread(target=self.accept, args=(listener, node), daemon=True).start()
        sandbox.on_close(self.begin_run)

    def address(self, node: Node) -> str:
        return "%s:%d" % (node.host, self.ports[node])

    def begin_run(self, stop: Optional[Step] = None) -> None:
        """Drops what is withheld, and counts anew. From `stop` on, each connection is held at its next step."""
        with self.changed:
            self.run += 1
            self.counts.clear()
            self.stop, self.has_stopped = stop, False
            self.changed.notify_all()

    def resume(self) -> None:
        with self.changed:
            self.stop, self.has_stopped = None, False
            self.changed.notify_all()

    def steps(self) -> list[Step]:
        """The first, middle and last command of each kind and label in this run."""
        with self.changed:
            return [Step(*key, number) for key, count in self.counts.items() for number in sorted({1, (count + 1) // 2, count})]

    def accept(self, listener: socket.socket, node: Node) -> None:
        while True:
            try:
                tool = listener.accept()[0]
            except OSError:
                return
            threading.Thread(target=self.serve, args=(tool, node, self.run), daemon=True).start()

    def serve(self, tool: socket.socket, node: Node, run: int) -> None:
        with contextlib.suppress(OSError), tool, socket.create_connection((node.host, node.port)) as target:
            for end in tool, target:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.forward_replies, args=(target, tool, node), daemon=True).start()
            try:
                self.forward_commands(tool, target, self.labels[node], run)
            finally:
                target.shutdown(socket.SHUT_RDWR)

    def forward_commands(self, tool: socket.socket, target: socket.socket, label: str, run: int) -> None:
        is_queued = False
        for kind, data in commands(tool):
            is_queued = kind == "MULTI" or (is_queued and kind not in ("EXEC", "DISCARD"))
            if not is_queued and not kind.startswith(READS) and not self.admit(label, kind, run):
                return
            target.sendall(data)

    def admit(self, label: str, kind: str, run: int) -> bool:
        with self.changed:
            if run == self.run:
                self.counts[label, kind] += 1
                self.has_stopped |= self.stop == (label, kind, self.counts[label, kind])
            self.changed.wait_for(lambda: not self.has_stopped or run != self.run)
            return run == self.run

    def forward_replies(self, target: socket.socket, tool: socket.socket, node: Node) -> None:
        """A sentinel's replies are short enough to arrive whole. All ports have five digits, so their lengths stay right."""
        with contextlib.suppress(OSError):
            while data := target.recv(1 << 20):
                for other in self.ports if isinstance(node, Sentinel) else ():
                    data = data.replace(other.address.encode(), self.address(other).encode())
                tool.sendall(data)
        with contextlib.suppress(OSError):
            tool.shutdown(socket.SHUT_RDWR)
