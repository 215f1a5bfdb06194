"""Runs the section "Pins" of docs/guides/proxy.md as it is printed."""
from lib import Deployment, Operator, page_blocks
from lib.scaling import CLUSTER_MODE


def test_pin_and_unpin(sandbox):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    operator = Operator.of(deployment)
    deployment.start(replicate=False)
    pin, unpin = page_blocks("../guides/proxy.md", "Pins")
    status = operator.run(pin).split("pins:\n")[1]
    assert "  rsmq:*  slot " in status and "  db2  slot " in status

    def write_and_count():
        client = deployment.proxy.client(db=2)
        for i in range(50):
            client.set("key:%d" % i, i)
        return sorted(server.client(db=2).dbsize() for server in deployment.servers)

    assert write_and_count() == [0, 50]
    operator.run(unpin, operator.host_of(deployment.proxy))
    assert 0 not in write_and_count() and deployment.proxy.client(db=2).dbsize() == 50
