"""A primary that has lost its folder does not become a new deployment, and what belongs to a member stays with it."""
import pytest

from lib import Deployment, succeeds, wait_until
from lib.deployment import GROUP


def wait_for_finding(deployment, text):
    return wait_until(lambda: text in (output := deployment.ctl("check").output) and output, "check says: " + text)


@pytest.mark.parametrize("sign", ["sentinel-managed", "known-replica"])
def test_an_empty_primary_and_empty_sentinels_wait_for_the_data(sandbox, sign):
    deployment = Deployment(sandbox, server_options=["--appendonly", "yes", "--appendfsync", "always"], tolerant=True).start()
    deployment.set_acks(1)
    deployment.proxy.client().set("key", "value")
    first, *others = deployment.servers
    wait_until(lambda: all(server.client().get("key") for server in others), "the replicas have the key")
    old_id = deployment.record().deployment_id
    for node in deployment.sentinels + deployment.servers:
        node.kill()
    if sign == "sentinel-managed":
        first.options += ["--sentinel-managed", "yes"]
    else:
        for sentinel in deployment.sentinels:
            sentinel.options += ["--sentinel", "known-replica", GROUP, others[0].host, others[0].port]
    for node in [first] + deployment.sentinels:
        node.wipe()
        node.start()
    wait_until(lambda: all("is not started as a new group" in s.log() for s in deployment.sentinels), "the logs give the reason")
    assert "torc-ctl recover" in wait_for_finding(deployment, "is not started as a new group")
    assert sign == "known-replica" or not succeeds(first.client().set, "fresh", 1)
    for server in others:
        server.start()
    assert "torc-ctl recover" in deployment.ctl("check").output
    deployment.order("recover", others[0].address)
    deployment.wait_until_rebuilt()
    assert deployment.record().deployment_id == old_id
    wait_until(lambda: first.retrying_client().get("key") == b"value", "the emptied server has the key again")


def test_add_refuses_a_server_of_another_deployment(sandbox):
    ours, theirs = (Deployment(sandbox, {GROUP: count}, sentinels=1, tolerant=True).start() for count in (1, 2))
    (stranger,) = theirs.replicas()
    status, output = ours.ctl("--yes", "add", GROUP, stranger.address)
    assert status == 1 and "belongs to another deployment" in output
    assert len(ours.record().members) == 1
    ours.sentinels[0].run("SENTINEL", "ADD", GROUP, stranger.host, stranger.port)
    wait_for_finding(ours, "belongs to another deployment")
    ours.order("remove", GROUP, stranger.address)
    theirs.order("remove", GROUP, stranger.address)
    wait_until(lambda: ours.ctl("--yes", "add", GROUP, stranger.address).status == 0, "the released server is accepted")


def test_a_sentinel_without_the_password_says_so(sandbox):
    deployment = Deployment(sandbox, {GROUP: 1}, sentinels=1, server_password="secret", tolerant=True).start()
    assert "auth-pass" in wait_for_finding(deployment, "Start another one")
    (server,) = deployment.servers
    newcomer = sandbox.sentinel("--sentinel", "monitor", GROUP, server.host, server.port, 2)
    wait_until(lambda: "requires a password, and this sentinel has none" in newcomer.log(), "the log names the password")


@pytest.mark.no_save_points
def test_shared_options_follow_the_guard_file(sandbox):
    """To another port, and into a folder whose torc.guard belongs to another server."""
    deployment = Deployment(sandbox, {GROUP: 2}, sentinels=1, tolerant=True,
                            server_options=["--enable-protected-configs", "yes"]).start()
    wait_until(lambda: deployment.ctl("config", "set", "maxmemory-samples", 9).status == 0, "the option is shared")
    first, second = deployment.servers
    wait_until(lambda: all((server.folder / "torc.shared").exists() for server in deployment.servers), "the option is stored")
    second.client().config_set("dir", str(first.folder))
    wait_until((first.folder / f"torc-{second.port}.shared").exists, "the second server has a file of its own")
    for node in deployment.sentinels + deployment.servers:
        node.kill()
    for folder, options in (second.folder, []), (first.folder, ["--dbfilename", "other.rdb"]):
        server = sandbox.server("--dir", folder, *options)
        assert server.client().config_get("maxmemory-samples") == {"maxmemory-samples": "5" if options else "9"}
