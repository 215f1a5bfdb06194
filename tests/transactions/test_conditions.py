"""The conditions of EXEC, on one server and across shards."""
import concurrent.futures
import itertools

import pytest

from lib import Deployment
from lib.resp import read_or_error
from lib.scaling import CLUSTER_MODE
from lib.transactions import key_on, wait_until_settled

pytestmark = pytest.mark.fixed_slots

LONG = "x" * 20_000  # it stays on its shard
# The command that makes the key K, the conditions, and whether they hold or the error.
CASES = [
    ("DEL K", "NX K IFNE K EMPTY", True), ("DEL K", "XX K", False), ("DEL K", "IFEQ K EMPTY", False),
    ("SET K EMPTY", "IFEQ K EMPTY", True), ("SET K 7", "XX K IFEQ K 7 IFNE K 07", True), ("SET K 7", "XX K IFNE K 7", False),
    ("SET K LONG", "IFEQ K LONG", True), ("SET K LONG", "IFNE K LONG", False), ("RPUSH K LONG", "XX K", True),
    ("RPUSH K LONG", "NX K IFEQ K 1", False), ("RPUSH K LONG", "IFNE K 1", "WRONGTYPE"), ("RPUSH K 1", "IFEQ K 1", "WRONGTYPE"),
    ("DEL K", "NX K IFEQ K", "invalid check"), ("DEL K", "NX K NX secret", "NOPERM"),
]
USER = ("app", "on", "nopass", "~key:*", "+@all", "-get", "-exists")


def run_if(connection, conditions, *commands):
    requests = [["MULTI"], *commands, ["EXEC", *conditions]]
    for words in requests:
        connection.send(*words)
    return [read_or_error(connection) for _ in requests][-1]


def check_cases(node, key, counter):
    connection, names = node.connect(), {"K": key, "EMPTY": "", "LONG": LONG}
    connection.run("AUTH", "app", "any")
    for create, conditions, outcome in CASES:
        connection.run("DEL", key, counter)
        connection.run(*(names.get(word, word) for word in create.split()))
        words = [names.get(word, word) for word in conditions.split()]
        alone, reply = run_if(connection, words), run_if(connection, words, ["INCR", counter], ["SET", key, "new"])
        if isinstance(outcome, str):
            assert "discarded because of: " + outcome in str(reply)
        else:
            assert (alone, reply) == (([], [1, b"OK"]) if outcome else (None, None)), (create, conditions)
        assert (connection.run("MGET", counter, key) == [b"1", b"new"]) == connection.run("DEL", counter) == (outcome is True)


def test_one_server(sandbox):
    server = sandbox.server("--user", *USER)
    check_cases(server, "key:1", "key:2")


def test_across_shards(sandbox):
    deployment = Deployment(sandbox, {"a": 1, "b": 1}, sentinels=1, use_ctl=True, tolerant=True,
                            server_options=[*CLUSTER_MODE, "--user", *USER]).start(replicate=False)
    for first, second in itertools.product("ab", repeat=2):
        check_cases(deployment.proxy, key_on(deployment, first), key_on(deployment, second, "key:counter"))

    def claim(own, other):
        """Each key is set only while the other is absent, so both never exist."""
        connection = deployment.proxy.connect()
        for _ in range(50):
            if run_if(connection, ["NX", other], ["SET", own, 1]) is not None:
                assert (connection.run("EXISTS", other), connection.run("DEL", own)) == (0, 1)

    keys = [key_on(deployment, group, "claim") for group in "ab"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(claim, keys, reversed(keys)))
    wait_until_settled(deployment)
