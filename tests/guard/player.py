"""Scripted sentinels for one group: they write the record, renew leases or withhold them, and fail over."""
import threading
import time

from lib import LEASE_S, Connection, ReplyError, succeeds, wait_until

HEARTBEAT_FIELDS = ("seq", "role", "epoch", "version", "offset", "turn-ms", "state", "run-id")


def id_of(number):
    return "%040x" % number


class Watcher:
    """One sentinel's GUARD WATCH connection to one server. It answers heartbeats while `renews` is true."""

    def __init__(self, sentinel_id, server):
        self.renews = True
        self.heartbeat = {}  # the latest one
        self.requests = []  # all other messages of the server
        self.connection = Connection(server.host, server.port, timeout_s=None)
        self.connection.send("GUARD", "WATCH", sentinel_id)
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        try:
            while True:
                self.handle(*(word.decode() for word in self.connection.read()))
        except (OSError, ValueError, ReplyError):
            pass  # the server or the test has closed the connection

    def handle(self, kind, *fields):
        if kind != "BEAT":
            self.requests.append((kind, *fields))
            return
        self.heartbeat = dict(zip(HEARTBEAT_FIELDS, fields))
        if self.renews and self.heartbeat["state"] == "leading":
            self.connection.send("RENEWED", self.heartbeat["seq"], 1)  # 1 is the record's configuration number
        elif self.renews:
            self.connection.send("SEEN", self.heartbeat["seq"])

    def close(self):
        self.connection.close()
        self.thread.join()


class Group:
    """The servers of the group "g", each watched by three scripted sentinels. Methods name a server by its index."""

    def __init__(self, sandbox, count, *options, acks=0, slots=""):
        self.epoch, self.version, self.acks, self.primary, self.slots = 0, 0, acks, 0, slots
        self.run_ids = {}  # as each server reported it last
        self.servers = [sandbox.server(*options) for _ in range(count)]
        self.sentinel_ids = [id_of(100 + i) for i in range(3)]
        self.watchers = {}
        sandbox.on_close(self.close)
        for i in range(count):
            self.watch(i)

    def close(self):
        for i, server in enumerate(self.servers):
            self.unwatch(i)
            if server.is_running():  # otherwise a primary might answer SIGTERM by waiting for a handover
                succeeds(server.client().config_set, "shutdown-timeout", 0)

    def watch(self, index):
        self.watchers[index] = [Watcher(sentinel_id, self.servers[index]) for sentinel_id in self.sentinel_ids]

    def unwatch(self, index):
        for watcher in self.watchers.pop(index, []):
            watcher.close()

    def record(self, with_group=True):
        lines = ["version %d" % self.version, "configuration 1"]
        lines += ["sentinel %s 127.0.0.1:%d" % (sentinel_id, 1 + i) for i, sentinel_id in enumerate(self.sentinel_ids)]
        if with_group:
            run = "run %s " % self.run_ids[self.primary] if self.primary in self.run_ids else ""  # unknown at bootstrap
            lines.append("group g epoch %d primary %s %sacks %d changed %d" % (self.epoch, id_of(self.primary), run, self.acks,
                                                                               self.version))
            lines += ["member g %s %s" % (id_of(i), server.address) for i, server in enumerate(self.servers)]
            if self.slots:
                lines.append("slots g " + self.slots)
        return "\n".join(lines) + "\n"

    def client(self, index):
        return self.servers[index].client(decode_responses=True)

    def guard(self, index, *words):
        return self.servers[index].run("GUARD", *words)

    def status(self, index):
        flat = self.guard(index, "STATUS")
        return dict(zip(flat[::2], flat[1::2]))

    def replicas(self):
        return [i for i in range(len(self.servers)) if i != self.primary]

    def send_record(self, *indexes):
        """Sends the record to these servers, or to all."""
        for i in indexes or range(len(self.servers)):
            assert self.guard(i, "ADOPT", id_of(i), self.record()) == "OK"

    def promote(self, primary, epoch=None, tell=()):
        """Makes the next record, with this primary under the next epoch, and sends it to the servers in `tell`, or to all."""
        self.epoch = epoch or self.epoch + 1
        self.version += 1
        self.primary = primary
        self.send_record(*tell)
        self.run_ids.setdefault(primary, self.status(primary)["run-id"])

    def remove(self):
        """Sends all servers a record without the group."""
        self.version += 1
        for i in range(len(self.servers)):
            self.guard(i, "ADOPT", id_of(i), self.record(with_group=False))

    def wait_until_settled(self):
        wait_until(lambda: self.status(self.primary)["state"] == "leading", "the primary leads")
        wait_until(lambda: all(self.status(i)["state"] == "following" for i in self.replicas()), "all replicas follow")

    def wait_until_lease_expires(self):
        wait_until(lambda: self.status(self.primary)["lease-ms"] == "0", "the primary's lease has expired")

    def fence(self, index, epoch=None):
        """GUARD REFUSE. Returns [the epoch of the server's fence, milliseconds since it last renewed a lease]."""
        return self.guard(index, "REFUSE", "g", epoch or self.epoch + 1)

    def detach(self, index, epoch=None):
        """GUARD DETACH. The reply starts with the last epoch in the server's data and its offset, and has the run id fourth."""
        reply = self.guard(index, "DETACH", "g", epoch or self.epoch + 1)
        self.run_ids[index] = reply[3]
        return reply

    def set_renewing(self, index, renews):
        for watcher in self.watchers[index]:
            watcher.renews = renews

    def fail_over(self, indexes):
        """Promotes the most advanced of these servers, by the same steps as real sentinels. Returns its index."""
        for i in indexes:
            self.fence(i)
        time.sleep(LEASE_S)  # the old primary's lease has to expire
        positions = {i: self.detach(i)[:2] for i in indexes}
        best = max(indexes, key=positions.get)
        self.promote(best, tell=indexes)
        return best

    def hand_over(self):
        """A planned handover: the primary is fenced first, and the first replica catches up before it is promoted."""
        old, replicas = self.primary, self.replicas()
        self.fence(old)
        offset = self.detach(old)[1]
        wait_until(lambda: int(self.status(replicas[0])["offset"]) >= offset, "the candidate has caught up")
        for i in replicas:
            self.fence(i)
            self.detach(i)
        self.promote(replicas[0], tell=(*replicas, old))

    def kill(self, index):
        self.servers[index].kill()

    def restart(self, index):
        """Kills the server if it is running, and starts it again."""
        self.kill(index)
        self.unwatch(index)
        self.servers[index].start()
        self.watch(index)
