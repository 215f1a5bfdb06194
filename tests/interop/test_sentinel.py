"""The proxy follows Redis's own Sentinel, which monitors a primary and two replicas (Torc, or the program of --server)."""
import threading
import time

import redis

from lib import GROUP, ROUNDS, TIMEOUT_S, wait_until


class RedisSentinelGroup:
    """Three servers, three sentinels of Redis, and a proxy."""

    def __init__(self, sandbox, redis_server):
        self.servers = [sandbox.server() for _ in range(3)]
        first = self.servers[0]
        for server in self.servers[1:]:
            server.client().replicaof(first.host, first.port)
        config = ["sentinel monitor %s %s %d 2" % (GROUP, first.host, first.port),
                  "sentinel down-after-milliseconds %s 500" % GROUP, "sentinel failover-timeout %s 1000" % GROUP]
        self.sentinels = [sandbox.sentinel(program=redis_server, config=config) for _ in range(3)]
        wait_until(self.can_fail_over, "all sentinels know each other and both replicas")
        self.proxy = sandbox.proxy("--threads", 2, "--sentinels", ",".join(sentinel.address for sentinel in self.sentinels),
                                   "--shard", "one", "@" + GROUP, "0-16383")

    def primary(self):
        """The server that most sentinels name, or None."""
        ports = [sentinel.client().sentinel_master(GROUP)["port"] for sentinel in self.sentinels]
        return next((server for server in self.servers if ports.count(server.port) > 1), None)

    def can_fail_over(self):
        """Every sentinel knows the others, and a replica that can take over."""
        for sentinel in self.sentinels:
            client = sentinel.client(decode_responses=True)
            state = client.sentinel_master(GROUP)
            if (state["num-other-sentinels"], state["num-slaves"], state["flags"]) != (2, 2, "master"):
                return False
            if "slave" not in [replica["flags"] for replica in client.sentinel_slaves(GROUP)]:
                return False
        primary = self.primary()
        state = primary.info("replication") if primary else {}
        return "online" in [state.get("slave%d" % i, {}).get("state") for i in range(2)]


class Writer(threading.Thread):
    """A plain client with one connection. It writes numbered values to its own key, and reads them back."""

    def __init__(self, key, proxy, stopping):
        super().__init__(daemon=True)
        self.key, self.proxy, self.stopping = key, proxy, stopping
        self.written, self.errors, self.wrong, self.last_write_s = 0, [], [], 0.0

    def run(self):
        connection = redis.Connection(host=self.proxy.host, port=self.proxy.port, socket_timeout=TIMEOUT_S)
        while not self.stopping.is_set():
            value = b"%s:%d" % (self.key, self.written + 1)
            try:
                for words, wanted in ((("SET", self.key, value), b"OK"), (("GET", self.key), value), (("ECHO", value), value),
                                      (("MULTI",), b"OK"), (("SET", self.key, value), b"QUEUED"), (("EXEC",), [b"OK"])):
                    connection.send_command(*words)
                    reply = connection.read_response()
                    # A killed primary loses its latest writes, so GET may return an older value of this client.
                    if reply != wanted and (words[0] != "GET" or not (reply or value).startswith(self.key)):
                        self.wrong.append((words, reply))
                self.written += 1
                self.last_write_s = time.monotonic()
            except redis.ResponseError as error:
                self.errors.append(str(error))
            except (redis.ConnectionError, redis.TimeoutError) as error:
                self.wrong.append("disconnected: %s" % error)
                return


def kill_primary(group, writers):
    """Returns when each writer has written to its successor."""
    wait_until(group.can_fail_over, "a replica can take over")
    old = wait_until(group.primary, "the sentinels agree on the primary")
    old.kill()
    wait_until(lambda: group.primary() not in (None, old), "Sentinel chooses another primary")
    decided_s = time.monotonic()
    wait_until(lambda: all(w.last_write_s > decided_s or not w.is_alive() for w in writers), "all clients write again")
    new = wait_until(group.primary, "the sentinels agree on the primary")
    old.options = ["--replicaof", "%s %d" % (new.host, new.port)]  # Sentinel would do this itself, some ten seconds later
    old.start()


def test_proxy_follows_failovers_of_redis_sentinel(sandbox, redis_server):
    """The primary is killed several times. Writes resume, no client is disconnected, every reply goes to the client
    that asked, and the only errors are those of writes that were in flight."""
    group = RedisSentinelGroup(sandbox, redis_server)
    stopping = threading.Event()
    sandbox.on_close(stopping.set)
    writers = [Writer(b"writer-%d" % i, group.proxy, stopping) for i in range(8)]
    for writer in writers:
        writer.start()
    wait_until(lambda: all(any(int(client["sub"]) for client in sentinel.client().client_list()) for sentinel in group.sentinels),
               "the proxy has subscribed to the sentinels' events, so that it need not wait for its next poll")
    for _ in range(3 * ROUNDS):
        kill_primary(group, writers)
    stopping.set()
    for writer in writers:
        writer.join(TIMEOUT_S)
    assert [reply for writer in writers for reply in writer.wrong] == []
    assert [error for writer in writers for error in writer.errors if "may have happened" not in error] == []
