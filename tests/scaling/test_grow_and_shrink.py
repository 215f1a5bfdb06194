"""Three shards become four and three again under a checked load, with a huge sorted set among the keys."""
import subprocess
import threading

import redis

from lib import ROUNDS, TIMEOUT_S, Counters, wait_until
from lib.moves import plan_status, slot_of
from lib.scaling import assert_holds, fill, new_shard, slot_counts, start_cluster, stored_keys

ZSET = next(name for name in ("ranking:%d" % i for i in range(1000)) if 4700 < slot_of(name) < 5400)  # it moves both times
BATCH = 5000
ADD_BATCH = """local words = {}
for i = tonumber(ARGV[1]), ARGV[1] + ARGV[2] - 1 do
    words[#words + 1] = tostring(i)
    words[#words + 1] = 'member:' .. i
    if #words == 2000 then redis.call('ZADD', KEYS[1], unpack(words)); words = {} end
end"""


class Ranker(threading.Thread):
    """Adds members with negative scores to the sorted set, and notes which were acknowledged."""

    def __init__(self, client):
        super().__init__(daemon=True)
        self.client, self.stopping = client, threading.Event()
        self.acknowledged, self.errors = set(), []

    def run(self):
        number = 0
        while not self.stopping.wait(0.005):
            number += 1
            try:
                self.client.zadd(ZSET, {"late:%d" % number: -number})
                self.acknowledged.add(b"late:%d" % number)
            except redis.RedisError as error:
                self.errors.append(repr(error))


class Cluster:
    """The deployment with its data."""

    def __init__(self, sandbox):
        self.sandbox = sandbox
        self.members = 200000 * min(ROUNDS, 25) if sandbox.build.name == "release" else 20000
        self.deployment = start_cluster(sandbox, members=3)
        for name in self.deployment.groups:
            self.deployment.set_acks(1, name)
        self.data = fill(self.deployment, 5000)
        client = self.deployment.proxy.client()
        for first in range(0, self.members, BATCH):
            client.eval(ADD_BATCH, 1, ZSET, first, BATCH)
        self.ranker = None

    def start_ranker(self):
        client = self.deployment.proxy.client()
        client.zremrangebyscore(ZSET, "-inf", "(0")
        self.ranker = Ranker(client)
        self.sandbox.on_close(self.ranker.stopping.set)
        self.ranker.start()

    def spawn_ctl(self, *words):
        return self.sandbox.spawn("ctl", self.deployment.ctl_program, "-s", self.deployment.sentinel_addresses(), "--yes", *words,
                                  stdin=subprocess.DEVNULL)

    def wait_for_copy_of_zset(self):
        def is_copying():
            move = plan_status(self.deployment)["move"]
            move = dict(zip(move[::2], move[1::2])) if move else {}
            if move.get("state") != "copy" or not move["bytes-done"]:
                return False
            ranges = [piece.split("-") for piece in move["slots"].split(",")]
            return any(int(piece[0]) <= slot_of(ZSET) <= int(piece[-1]) for piece in ranges)

        wait_until(is_copying, "the sorted set is being copied")

    def assert_complete(self):
        """Every key is there once, on the primary and the replicas of its shard."""
        self.ranker.stopping.set()
        self.ranker.join(TIMEOUT_S)
        deployment, client = self.deployment, self.deployment.proxy.client()
        assert sorted(slot_counts(deployment).values()) == [5461, 5461, 5462]
        assert_holds(deployment, self.data)
        assert self.ranker.acknowledged and self.ranker.acknowledged <= set(client.zrangebyscore(ZSET, "-inf", "(0"))
        assert client.zcount(ZSET, 0, "+inf") == self.members
        for i in range(0, self.members, self.members // 100):
            assert client.zrevrange(ZSET, i, i, withscores=True) == [(b"member:%d" % (self.members - 1 - i), self.members - 1 - i)]
        for name, servers in deployment.groups.items():
            served = deployment.primary(name).client().dbsize()
            wait_until(lambda group=servers, count=served: all(stored_keys(server) == count for server in group),
                       "the servers of %s hold only its keys" % name)


def round_without_faults(cluster):
    deployment = cluster.deployment
    cluster.start_ranker()
    with Counters(deployment, 16, prefix="load:", pause_s=0.005) as counters:
        deployment.order("add-shard", new_shard(deployment, "four", 3))
        assert set(slot_counts(deployment).values()) == {4096}
        assert deployment.primary("four").client().zcard(ZSET) >= cluster.members
        counters.wait_for_progress()
        deployment.order("remove-shard", "four")
        assert [stored_keys(server) for server in deployment.groups.pop("four")] == [0, 0, 0]
        counters.wait_for_progress()
    counters.assert_undisturbed()
    assert not cluster.ranker.errors
    cluster.assert_complete()


def round_with_kills(cluster):
    """The kills hit the copy of the sorted set: on the way out its source, and on the way back its target."""
    deployment = cluster.deployment
    limit = ["--bandwidth", max(10 * cluster.members, 200000)]  # the copy takes about two seconds

    def run_with_kills(sentinel, *words):
        ctl = cluster.spawn_ctl(*words, *limit)
        cluster.wait_for_copy_of_zset()
        victims = [deployment.primary("one"), sentinel, deployment.proxy]
        for victim in victims:
            victim.kill()
        deployment.proxy.start()
        wait_until(lambda: not ctl.is_running(), "torc-ctl has ended", 2 * TIMEOUT_S)
        assert ctl.wait() == 0, ctl.log()
        assert plan_status(deployment)["retries"] > 0
        for victim in victims[:2]:
            victim.start()
        wait_until(lambda: plan_status(deployment)["state"] == "done", "the restarted sentinel has caught up")

    cluster.start_ranker()
    with Counters(deployment, 16, prefix="kills:", pause_s=0.005) as counters:
        run_with_kills(deployment.sentinels[0], "add-shard", new_shard(deployment, "four", 3))
        assert set(slot_counts(deployment).values()) == {4096}
        assert deployment.record().groups["four"].acks == 1
        deployment.wait_until_healthy()
        counters.wait_for_progress()
        run_with_kills(deployment.sentinels[1], "remove-shard", "four")
        assert [stored_keys(server) for server in deployment.groups.pop("four")] == [0, 0, 0]
        deployment.wait_until_healthy()
        counters.wait_for_progress()
    counters.assert_nothing_lost()
    cluster.assert_complete()
    deployment.wait_until_check_passes()


def test_three_shards_to_four_and_back(sandbox):
    """First no client sees an error. Then a primary, a sentinel and a proxy are killed, and nothing acknowledged is lost."""
    cluster = Cluster(sandbox)
    round_without_faults(cluster)
    round_with_kills(cluster)
