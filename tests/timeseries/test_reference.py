"""Time series beside Redis 8 with its module, if REDIS8_MODULES names that."""
import pytest

from lib import wait_until
from lib.datasets import run_tool
from lib.imports import cut_over, start_import
from lib.resp import replies
from lib.series import Workload, answer, contents
from lib.shards import start_shards


@pytest.mark.parametrize("protocol", [2, 3])
def test_random_commands_get_the_same_replies(sandbox, redis8_with, rng, protocol):
    connections = [sandbox.server().connect(), redis8_with("TS.ADD").connect()]
    workload = Workload(rng, as_redis=True)
    for connection in connections:
        connection.run("HELLO", protocol)
    for command in workload.setup() + [rng.choice([workload.write, workload.read])() for _ in range(4000)]:
        ours, theirs = (answer(connection, command) for connection in connections)
        assert ours == theirs, " ".join(map(str, command))


def test_series_with_open_buckets_move_in_and_back(sandbox, redis8_with, rng):
    """Each server gets half of the writes in a snapshot, and the rest as commands."""
    options = ("--repl-diskless-sync-delay", 0)
    servers = [redis8_with("TS.ADD", *options), sandbox.server("--redis-replicas-have-modules", "yes", *options), redis8_with("TS.ADD")]
    workload, source = Workload(rng, as_redis=True), servers[0].connect()
    for command in workload.setup() + [workload.write() for _ in range(500)]:
        answer(source, command)
    servers[1].follow(servers[0])
    servers[2].follow(servers[1])
    for command in [workload.write() for _ in range(500)] + [("SET", "done", 1)]:
        answer(source, command)
    wait_until(lambda: servers[2].client().get("done"), "the last server has all writes")
    assert contents(servers[0]) == contents(servers[1]) == contents(servers[2])


def test_server_starts_with_every_option_of_the_modules(sandbox, redis8_with):
    words = [word.decode() for word in redis8_with("TS.ADD").connect().run("CONFIG", "GET", "ts-*", "bf-*", "cf-*", "search-*", "vset-*")]
    server = sandbox.server(*(word if i % 2 else "--" + word for i, word in enumerate(words)))
    assert len(server.connect().run("CONFIG", "GET", *words[::2])) == len(words) >= 20


def test_import_follows_writes_to_several_slots(sandbox, redis8_with, rng):
    """Unlike Torc, Redis replicates TS.MADD as one command."""
    source, deployment, workload = redis8_with("TS.ADD", "--repl-diskless-sync-delay", 0), start_shards(sandbox, 2), Workload(rng, as_redis=True)
    replies(source.connect(), workload.setup())
    process, connection = start_import(sandbox, "-s", deployment.sentinel_addresses(), source.address, "--quiet-for", 1), source.connect()
    for _ in range(300):
        answer(connection, workload.write())
    cut_over(process)
    assert contents(deployment.proxy) == contents(source)


@pytest.mark.parametrize("samples", [20, 25000], ids=["as RESTORE", "in chunks"])
def test_redis_follows_a_restore(sandbox, redis8_with, samples):
    source, redis = sandbox.server(), redis8_with("TS.ADD")
    target = sandbox.server("--redis-replicas-have-modules", "yes", "--repl-diskless-sync-delay", 0)
    redis.follow(target)
    replies(source.connect(), [*(("TS.CREATE", key, "LABELS", "all", "yes") for key in "ab"), ("TS.CREATERULE", "a", "b", "AGGREGATION", "max", 10),
                               ("EVAL", "for i = 1, ARGV[1] do redis.call('TS.ADD', 'a', i, math.random(999) / 10) end", 0, samples), ("SAVE",)])
    status, output = run_tool(sandbox, "torc-ctl", "--yes", "--server", target.address, "import", source.folder / "dump.rdb")
    assert status == 0, output
    assert replies(target.connect(), [("TS.ADD", "a", 30000, 1), ("WAIT", 1, 0)]) == [30000, 1]
    assert contents(redis) == contents(target) and ("Redis cannot apply" in target.log()) == (samples > 20)
