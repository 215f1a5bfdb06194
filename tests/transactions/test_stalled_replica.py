"""With `acks 0`, a replica that is linked but applies nothing does not stop transactions across shards."""
import signal

import pytest
from lib import Deployment, wait_until
from lib.scaling import CLUSTER_MODE
from lib.transactions import key_on, multi

pytestmark = pytest.mark.fixed_slots


@pytest.mark.parametrize("cause", ["its last snapshot", "a pause"])
def test_transactions_go_on(sandbox, cause):
    deployment = Deployment(sandbox, {"a": 2, "b": 2}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE).start(replicate=False)
    (replica,), connection = deployment.replicas("a"), deployment.proxy.connect()
    deployment.proxy.client().mset({"key%d" % n: "x" * 10000 for n in range(1000)})
    if cause == "a pause":
        replica.run("CLIENT", "PAUSE", 600000, "WRITE")
    else:
        replica.run("CONFIG", "SET", "save", "3600 1", "rdb-key-save-delay", 1000000)
        replica.signal(signal.SIGTERM)
        wait_until(lambda: "Saving the final" in replica.log(), "it saves")
    commands = [["INCR", key_on(deployment, group, "count")] for group in "ab"]
    for count in range(1, 31):
        assert multi(connection, *commands) == [count, count]
    replica.kill()
