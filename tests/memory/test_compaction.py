"""Compaction changes no data. The same random commands go to a server that compacts all the time and to one that never does,
and their digests must agree: also in a snapshot, on a replica and after a slot move. These tests run with ASan too."""
from lib import Deployment, wait_until
from lib.moves import FollowingClient, plan_status, slot_of, start_move, wait_for_copy, wait_for_plan

EAGER = ("--active-defrag-ignore-bytes", 1, "--active-defrag-threshold-lower", 0, "--active-defrag-cycle-min", 30,
         "--active-defrag-cycle-max", 30, "--active-defrag-max-scan-fields", 5)
TAGS = [tag for tag in map(str, range(200)) if slot_of(tag) < 512][:3]

# ARGV: seed, commands, percentage of deletions. Half go to a few large values, half to many small ones.
CHURN = """
local state, serial = tonumber(ARGV[1]), ARGV[1] * 10000
local function below(n) state = (state * 48271) % 2147483647 return state % n end
for _ = 1, tonumber(ARGV[2]) do
    local kind, large = below(7), below(2) == 0
    local key = KEYS[1] .. kind .. ':' .. (large and 'large' or below(150))
    local member = string.rep('m', below(3) * 9) .. below(large and 150 or 4)
    local value = string.rep(string.char(97 + below(26)), ({8, 30, 30, 30, 90, 90, 1500, 5000})[1 + below(8)])
    serial = serial + 1
    if below(100) < tonumber(ARGV[3]) then
        if not large or kind < 2 then redis.call(below(2) == 0 and 'del' or 'unlink', key)
        elseif kind == 2 then redis.call('hdel', key, member)
        elseif kind == 3 then redis.call('srem', key, member)
        elseif kind == 4 then redis.call('zrem', key, member)
        elseif kind == 5 then redis.call('lpop', key)
        else redis.call('xtrim', key, 'maxlen', math.max(0, redis.call('xlen', key) - 1)) end
    elseif kind == 0 then redis.call('set', key, value, 'pxat', 4102444800000 + below(1000))
    elseif kind == 1 then redis.call('append', key, value)
    elseif kind == 2 then
        redis.call('hset', key, member, value)
        if below(4) == 0 then redis.call('hpexpireat', key, 4102444800000, 'fields', 1, member) end
    elseif kind == 3 then redis.call('sadd', key, member)
    elseif kind == 4 then redis.call('zincrby', key, below(1000), member)
    elseif kind == 5 then redis.call('rpush', key, value)
    else
        redis.call('xadd', key, serial .. '-1', member, value)
        redis.pcall('xgroup', 'create', key, 'workers', 0)
        redis.call('xreadgroup', 'group', 'workers', 'worker' .. below(3), 'count', 1, 'streams', key, '>')
    end
end"""


class Twins:
    """The compacting server and its reference."""

    def __init__(self, sandbox, server, rng):
        self.server, self.reference = server, sandbox.server("--activedefrag", "no")
        self.clients = FollowingClient(server), self.reference.connect()
        self.seed = rng.randrange(1, 1000000)

    def churn(self, deleting_percent, count=2000):
        for tag in TAGS:
            self.seed += 1
            for client in self.clients:
                client.run("EVAL", CHURN, 1, "{%s}" % tag, self.seed, count, deleting_percent)

    def moved(self):
        return self.server.info("stats")["active_defrag_hits"]

    def churn_until_moved(self, allocations):
        """Grows and shrinks the data until compaction has moved so many more allocations."""
        goal = self.moved() + allocations

        def has_moved():
            self.churn(5)
            self.churn(90)
            return self.moved() >= goal

        wait_until(has_moved, "compaction moves %d allocations" % allocations)

    def digest(self):
        return self.reference.run("DEBUG", "DIGEST")

    def assert_equal_to(self, *servers):
        digest = self.digest()
        for server in servers:
            wait_until(lambda s=server: s.run("DEBUG", "DIGEST") == digest, server.name + " has the reference's data")
        assert self.reference.info("stats")["active_defrag_hits"] == 0


def test_random_commands(sandbox, rng):
    twins = Twins(sandbox, sandbox.server(*EAGER), rng)
    for _ in range(3):
        twins.churn_until_moved(300)
        twins.assert_equal_to(twins.server)


def test_a_snapshot_has_the_data_of_its_beginning(sandbox, rng):
    server = sandbox.server(*EAGER, "--rdb-key-save-delay", 50000)
    twins = Twins(sandbox, server, rng)
    twins.churn(5, 5000)
    before = twins.digest()
    server.run("BGSAVE")
    twins.churn_until_moved(1000)
    assert server.info("persistence")["rdb_bgsave_in_progress"] == 1
    server.run("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_until(lambda: server.info("persistence")["rdb_bgsave_in_progress"] == 0, "the snapshot is complete")
    twins.assert_equal_to(server)
    server.run("DEBUG", "RELOAD", "NOSAVE")
    assert server.run("DEBUG", "DIGEST") == before


def test_a_full_sync_and_the_stream_after_it(sandbox, rng):
    """The replica compacts too."""
    primary, replica = sandbox.server(*EAGER, "--rdb-key-save-delay", 50000), sandbox.server(*EAGER)
    twins = Twins(sandbox, primary, rng)
    twins.churn(5, 5000)
    replica.run("REPLICAOF", primary.host, primary.port)
    wait_until(lambda: replica.info("replication")["master_sync_in_progress"] == 1, "the full sync has begun")
    twins.churn_until_moved(1000)
    assert not replica.follows(primary)
    primary.run("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_until(lambda: replica.follows(primary), "the full sync is complete")
    twins.server = replica
    twins.churn_until_moved(500)
    twins.assert_equal_to(primary, replica)
    assert primary.info("stats")["sync_full"] == 1


def test_a_slot_move(sandbox, rng):
    """Source and target compact while the copy is under way."""
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, tolerant=True,
                            server_options=("--cluster-enabled", "yes", *EAGER)).start(replicate=False)
    source, target = deployment.primary("one"), deployment.primary("two")
    deployment.proxy.client().delete("probe")
    twins = Twins(sandbox, source, rng)
    twins.churn(5, 5000)
    start_move(deployment, "two", "0-511", bandwidth=500_000)
    wait_for_copy(source)
    counts = []
    while True:
        twins.churn(rng.choice([5, 90]), 500)
        now = [server.info("stats")["active_defrag_hits"] for server in (source, target)]
        if plan_status(deployment)["state"] != "running":
            break
        counts.append(now)
    assert all(last > first for first, last in zip(counts[0], counts[-1])), counts
    twins.server = target
    assert wait_for_plan(deployment)["retries"] == 0
    twins.churn_until_moved(300)
    twins.assert_equal_to(target)
    wait_until(lambda: source.run("DEBUG", "DIGEST") == "0" * 40, "the source has no keys")
