"""Time series beside Redis 8 with its module, if REDIS8_MODULES names that."""
import pytest

from lib import wait_until
from lib.series import Workload, answer, contents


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
