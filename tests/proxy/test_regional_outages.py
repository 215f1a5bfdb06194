"""A command that needs the owner of a regional key waits for a failover, as other requests do (docs/guides/clients.md)."""
import pytest
from lib import Deployment, ReplyError, wait_until
from lib.regional import wait_until_settled
from lib.resp import encode

TIMEOUT_S = 5  # the default request-timeout
REGIONAL = ("--regional-keys", "n:*", "--regional-offline-after", 0, "--threads", 2)


def send(proxy, *commands):
    connection = proxy.connect()
    connection.socket.sendall(b"".join(map(encode, commands)))
    return connection


def test_a_regional_key_waits_for_a_failover(sandbox):
    deployment = Deployment(sandbox, {"one": 3}, use_ctl=True, proxy_options=REGIONAL).start(replicate=False)
    proxy = deployment.proxy
    deployment.set_down_after((TIMEOUT_S + 2) * 1000, "one")
    deployment.set_acks(1, "one")
    deployment.primary("one").pause()
    clients = [send(proxy, ["INCR", "n:%d" % n], ["DEL", "n:%d" % n]) for n in range(4)]
    leaver = send(proxy, ["INCR", "n:left"])
    wait_until(lambda: proxy.run("CLIENT", "LIST").count("wait=regional") == 5, "all commands wait")
    leaver.close()
    assert [[client.read(), client.read()] for client in clients] == 4 * [[1, 1]]
    wait_until_settled(proxy)
    assert deployment.primary("one").run("GET", "n:left") is None


def test_a_regional_key_does_not_wait_for_a_lost_shard(sandbox):
    deployment = Deployment(sandbox, {"one": 1}, use_ctl=True, proxy_options=REGIONAL).start(replicate=False)
    deployment.primary("one").kill()
    with pytest.raises(ReplyError, match="CLUSTERDOWN .* Nothing was executed"):
        send(deployment.proxy, ["INCR", "n:a"]).read()
