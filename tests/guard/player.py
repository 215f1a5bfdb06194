"""Plays the sentinels of one group: writes the record, answers heartbeats or does not, and fails over."""

import os
import socket
import sys
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "proxy"))
from world import PATIENCE_S, Process, free_ports, wait_until  # noqa: E402

LEASE_S = 0.4


def id_of(number):
    return "%040x" % number


class Watcher:
    """One sentinel's connection to one server. It renews as long as `renews`; `heard` is the last heartbeat."""

    def __init__(self, sentinel, port, configuration):
        self.renews, self.heard, self.asked, self.ended = True, {}, [], False
        self.configuration = configuration
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.file = self.socket.makefile("rb")
        self.say("GUARD", "WATCH", sentinel)
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def say(self, *words):
        self.socket.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w.encode()) for w in map(str, words)))

    def read(self):
        line = self.file.readline()
        if not line.startswith(b"*"):
            raise ConnectionError("the connection ended, or it said %r" % line)
        return [self.file.read(int(self.file.readline()[1:]) + 2)[:-2].decode() for _ in range(int(line[1:]))]

    def run(self):
        names = ("seq", "role", "epoch", "version", "offset", "turn-ms", "state", "run-id")
        try:
            while True:
                word, *rest = self.read()
                if word != "BEAT":
                    self.asked.append((word, *rest))
                    continue
                self.heard = dict(zip(names, rest))
                if not self.renews:
                    continue
                if self.heard["state"] == "leading":
                    self.say("RENEWED", self.heard["seq"], self.configuration)
                else:
                    self.say("SEEN", self.heard["seq"])
        except (OSError, ValueError):
            self.ended = True

    def close(self):
        try:
            self.socket.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
        self.thread.join()
        self.file.close()
        self.socket.close()


class Group:
    """Servers of one group, and the sentinels that watch them. The first server is its primary."""

    def __init__(self, folder, server, count, acks=0, sentinels=3, options=(), slots=""):
        self.folder, self.server, self.options = folder, server, options
        self.epoch, self.version, self.acks, self.primary, self.slots = 0, 0, acks, 0, slots
        self.runs = {}  # of members, as they told them when they were last asked
        self.ports = free_ports(count)
        self.processes = [self.start(i) for i in range(count)]
        self.sentinels = [id_of(100 + i) for i in range(sentinels)]
        self.watchers = {}
        for i in range(count):
            self.watch(i)

    def start(self, number):
        folder = os.path.join(self.folder, str(number))
        os.makedirs(folder, exist_ok=True)
        port = self.ports[number]
        command = [self.server, "--port", str(port), "--bind", "127.0.0.1", "--dir", folder, "--repl-diskless-sync-delay", "0",
                   "--enable-debug-command", "local", "--save", "", *self.options]
        return Process("server-%d" % number, command, port, self.folder)

    def watch(self, number):
        self.watchers[number] = [Watcher(s, self.ports[number], 1) for s in self.sentinels]

    def head(self):
        """The lines of the record that are about no group."""
        lines = ["version %d" % self.version, "configuration 1"]
        return lines + ["sentinel %s 127.0.0.1:%d" % (s, 1 + i) for i, s in enumerate(self.sentinels)]

    def record(self):
        lines = self.head()
        run = "run %s " % self.runs[self.primary] if self.primary in self.runs else ""  # the founding primary's is unknown
        lines += ["group g epoch %d primary %s %sacks %d changed %d" % (self.epoch, id_of(self.primary), run, self.acks,
                                                                        self.version)]
        lines += ["member g %s 127.0.0.1:%d" % (id_of(i), port) for i, port in enumerate(self.ports)]
        if self.slots:
            lines.append("slots g " + self.slots)
        return "\n".join(lines) + "\n"

    def client(self, number, **more):
        return self.processes[number].client(decode_responses=True, **more)

    def status(self, number):
        flat = self.client(number).execute_command("GUARD", "STATUS")
        return dict(zip(flat[::2], flat[1::2]))

    def adopt(self, *numbers):
        """Hands the record to these members, or to all."""
        for i in numbers or range(len(self.ports)):
            answer = self.client(i).execute_command("GUARD", "ADOPT", id_of(i), self.record())
            assert answer in ("OK", True), answer

    def lead(self, primary, epoch=None, tell=()):
        """The next record: this primary, under the next epoch."""
        self.epoch = epoch or self.epoch + 1
        self.version += 1
        self.primary = primary
        self.adopt(*tell)
        self.runs.setdefault(primary, self.status(primary)["run-id"])

    def dissolve(self):
        """The next record has no group, and all hear of it."""
        self.version += 1
        for i in range(len(self.ports)):
            self.client(i).execute_command("GUARD", "ADOPT", id_of(i), "\n".join(self.head()) + "\n")

    def settled(self):
        others = [i for i in range(len(self.ports)) if i != self.primary]
        wait_until(lambda: self.status(self.primary)["state"] == "leading", "the primary leads")
        wait_until(lambda: all(self.status(i)["state"] == "following" for i in others), "all others follow it")

    def refuse(self, number, epoch=None):
        return self.client(number).execute_command("GUARD", "REFUSE", "g", epoch or self.epoch + 1)

    def detach(self, number, epoch=None):
        said = self.client(number).execute_command("GUARD", "DETACH", "g", epoch or self.epoch + 1)
        self.runs[number] = said[3]
        return said

    def renew(self, number, renews):
        for w in self.watchers[number]:
            w.renews = renews

    def fail_over(self, numbers, tell=()):
        """Of these members the one that has most becomes primary, as sentinels do it."""
        for i in numbers:
            self.refuse(i)
        time.sleep(LEASE_S)  # time itself is the matter: the old lease has to be over
        said = {i: self.detach(i) for i in numbers}
        best = max(numbers, key=lambda i: (said[i][0], said[i][1]))
        self.lead(best, tell=tell or numbers)
        return best

    def hand_over(self):
        """A planned one: the primary is fenced first, and the others get what it has."""
        old, others = self.primary, [i for i in range(len(self.ports)) if i != self.primary]
        self.refuse(old)
        end = self.detach(old)[1]
        wait_until(lambda: int(self.status(others[0])["offset"]) >= end, "the next primary has everything")
        for i in others:
            self.refuse(i)
            self.detach(i)
        self.lead(others[0], tell=(*others, old))

    def kill(self, number):
        self.processes[number].process.kill()
        self.processes[number].process.wait()

    def restart(self, number):
        for w in self.watchers.pop(number, []):
            w.close()
        self.processes[number].start()
        self.watch(number)

    def close(self):
        for watchers in self.watchers.values():
            for w in watchers:
                w.close()
        for p in self.processes:
            if p.process.poll() is None:
                p.end()
            p.log.close()


__all__ = ["Group", "PATIENCE_S", "Watcher", "id_of", "wait_until"]
