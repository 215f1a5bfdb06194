"""Processes are known by their ids, never by their addresses or folders, and deployments do not mix."""
import subprocess

import pytest
import redis

from lib import TIMEOUT_S, Deployment, succeeds, wait_until
from lib.deployment import GROUP


def small_deployment(sandbox, servers=1, **settings):
    return Deployment(sandbox, {GROUP: servers}, sentinels=1, tolerant=True, **settings).start()


def error_of(client, *words):
    try:
        client.execute_command(*words)
    except redis.RedisError as error:
        return str(error)
    return ""


def status(server):
    flat = server.run("GUARD", "STATUS")
    return dict(zip(flat[::2], flat[1::2]))


def restart_impatient_proxy(deployment):
    deployment.proxy.stop()
    deployment.proxy.options += ["--request-timeout", 300]
    return deployment.proxy.start().client()


def wait_for_map_file(proxy):
    wait_until((proxy.folder / "map").exists, "the proxy has stored its map")


# --- the proxy ---

@pytest.mark.quick
def test_proxy_does_not_use_a_primary_that_lost_its_folder(sandbox):
    """No sentinel is there to fence the empty server."""
    deployment = small_deployment(sandbox)
    wait_for_map_file(deployment.proxy)
    primary = deployment.primary()
    deployment.sentinels[0].kill()
    primary.kill()
    primary.wipe()
    primary.start()
    client = restart_impatient_proxy(deployment)
    wait_until(lambda: "no record from the sentinels" in error_of(client, "SET", "a", 1), "the proxy names the reason")
    assert primary.client().dbsize() == 0


def test_proxy_does_not_use_another_deployments_server_at_a_known_address(sandbox):
    """The group names and epochs of the two deployments are the same."""
    ours, theirs = small_deployment(sandbox), small_deployment(sandbox)
    gone, stranger = ours.primary(), theirs.primary()
    gone.kill()
    wait_until(lambda: succeeds(stranger.client().config_set, "port", gone.port), "the kernel has freed the port")
    stranger.port = gone.port
    client = restart_impatient_proxy(ours)
    wait_until(lambda: "another deployment" in error_of(client, "SET", "a", 1), "the proxy names the reason")
    wait_until(lambda: "belongs to another deployment" in ours.sentinels[0].log(), "the sentinel names it too")


def test_proxy_changes_its_deployment_only_at_start(sandbox):
    """The deployment is made anew at the same addresses, and its record has a lower version."""
    deployment = small_deployment(sandbox)
    wait_for_map_file(deployment.proxy)
    nodes = deployment.servers + deployment.sentinels
    for node in nodes:
        node.kill()
        node.wipe()
    for node in nodes:
        node.start()
    wait_until(lambda: "but this proxy serves" in deployment.proxy.log(), "the running proxy declines")
    deployment.proxy.restart()
    deployment.wait_for_writes()


def test_proxy_keeps_its_map_while_its_servers_contradict_the_sentinels(sandbox):
    """Another deployment's sentinel has taken the only configured address."""
    ours, theirs = small_deployment(sandbox), small_deployment(sandbox)
    ours.proxy.client().set("owner", "ours")
    wait_for_map_file(ours.proxy)
    ours.proxy.stop()
    for deployment in ours, theirs:
        deployment.sentinels[0].kill()
    theirs.sentinels[0].options += ["--sentinel", "announce-port", ours.sentinels[0].port]
    for state in list(theirs.sentinels[0].folder.glob("sentinel-*.state*")):
        state.rename(state.with_name("sentinel-%d%s" % (ours.sentinels[0].port, state.suffix)))
    theirs.sentinels[0].port = ours.sentinels[0].port
    theirs.sentinels[0].start()
    ours.proxy.start()
    wait_until(lambda: "but this proxy serves" in ours.proxy.log(), "the proxy declines")
    assert ours.proxy.client().get("owner") == b"ours"


def test_proxies_of_two_deployments_share_a_folder(sandbox):
    """Each serves its own deployment, also when it finds the other's file at start."""
    deployments = small_deployment(sandbox), small_deployment(sandbox)
    shared = sandbox.folder / "shared.map"
    for number, deployment in enumerate(deployments):
        deployment.proxy.client().set("owner", number)
        deployment.proxy.options += ["--sentinels-map", shared]
        deployment.proxy.restart()
    own = shared.with_name("shared.map.%d" % deployments[1].proxy.port)
    wait_until(lambda: shared.exists() and own.exists(), "each proxy has a file")
    for deployment in deployments:
        deployment.proxy.stop()
    own.unlink()
    client = deployments[1].proxy.start().client()
    wait_until(lambda: succeeds(client.get, "owner"), "the proxy serves")
    assert client.get("owner") == b"1"


def test_unrelated_groups_do_not_concern_the_proxy(sandbox):
    """They take no slots, and FLUSHALL does not reach them."""
    deployment = small_deployment(sandbox, use_ctl=True)
    others = [sandbox.server(), sandbox.server()]
    others[0].client().set("unrelated", 1)
    deployment.order("create", "a=" + others[0].address, "b=" + others[1].address)
    client = deployment.proxy.client()
    wait_until(lambda: "serves only the first one" in deployment.proxy.log(), "the proxy knows the new groups")
    wait_until(lambda: client.get("probe") == b"1", "the first group is served")
    client.flushall()
    assert others[0].client().get("unrelated") == b"1"


# --- sentinel-managed ---

def test_managed_server_without_a_record_serves_nobody(sandbox):
    """Neither clients nor replicas, until it is adopted. It serves again after its removal, also after a restart."""
    server = sandbox.server("--sentinel-managed", "yes")
    for words in ("GET", "a"), ("SET", "a", 1), ("PSYNC", "?", -1):
        assert "waits for its sentinels" in error_of(server.client(), *words)
    assert server.info("replication")["sentinel_managed"] == 1
    sentinel = sandbox.sentinel("--sentinel", "monitor", GROUP, server.host, server.port, 1)
    subprocess.run([sandbox.program("torc-ctl"), "-s", sentinel.address, "--yes", "create", GROUP + "=" + server.address], check=True,
                   timeout=TIMEOUT_S)
    wait_until(lambda: succeeds(server.client().set, "a", 1), "the adopted server takes writes")
    subprocess.run([sandbox.program("torc-ctl"), "-s", sentinel.address, "--yes", "remove", GROUP], check=True, timeout=TIMEOUT_S)
    wait_until(lambda: status(server)["state"] == "free", "the server is unmanaged")
    assert server.client().get("a") == b"1"
    server.client().save()
    server.restart()
    assert server.retrying_client().get("a") == b"1"
    assert server.client().set("a", 2)


@pytest.mark.parametrize("mode", ["no", "yes"])
def test_create_writes_sentinel_managed_where_it_can(sandbox, mode):
    """The rewritten file of a replica still starts, also in cluster mode. A server without a file is named."""
    deployment = Deployment(sandbox, {GROUP: 2}, sentinels=1, server_options=["--cluster-enabled", mode])
    primary, replica = deployment.servers
    config = sandbox.folder / "replica.conf"
    config.write_text("")
    options = replica.leading_arguments()
    replica.leading_arguments = lambda: [config, *options]
    for node in deployment.servers + deployment.sentinels:
        node.start()
    output = deployment.order("create", "%s=%s,%s" % (GROUP, primary.address, replica.address))
    assert "configuration of " + primary.address in output and "configuration of " + replica.address not in output
    assert [server.info("replication")["sentinel_managed"] for server in deployment.servers] == [0, 1]
    deployment.sentinels[0].kill()
    replica.kill()
    replica.wipe()
    assert "waits for its sentinels" in error_of(replica.start().client(), "DBSIZE")


# --- state files ---

def test_servers_in_one_folder_keep_their_ids(sandbox):
    """The server that starts first after a restart does not take the file of one that is still down."""
    deployment = Deployment(sandbox, {GROUP: 2}, sentinels=1, tolerant=True)
    for number, server in enumerate(deployment.servers):
        server.options += ["--dir", sandbox.folder, "--dbfilename", "%d.rdb" % number]
    deployment.start()
    wait_until(lambda: all(status(server)["member-id"] for server in deployment.servers), "both are adopted")
    ids = [status(server)["member-id"] for server in deployment.servers]
    for node in deployment.sentinels + deployment.servers:
        node.kill()
    for number in 1, 0:
        assert status(deployment.servers[number].start())["member-id"] == ids[number]


def test_second_sentinel_refuses_the_state_files_of_a_running_one(sandbox):
    """Both have the same folder and port, on different addresses."""
    first = sandbox.sentinel()
    second = sandbox.spawn("second", first.program, "--bind", "127.0.0.2", "--port", first.port, "--dir", first.folder)
    assert second.wait() == 1
    assert "belongs to another sentinel" in second.log()


def test_sentinel_starts_after_a_torn_first_write(sandbox):
    """It cannot have promised anything. Damage after later writes still stops it."""
    sentinel = sandbox.sentinel(start=False)
    first, second = (sentinel.folder / ("sentinel-%d.%s" % (sentinel.port, suffix)) for suffix in ("state2", "state"))
    first.write_text("torc-sentinel 1 2")
    sentinel.start().stop()
    for path in first, second:
        path.write_text("torc-sentinel 1 2")
    damaged = sandbox.spawn("damaged", *sentinel.command())
    assert damaged.wait() == 1
    assert "damaged" in damaged.log()


# --- sentinels ---

def test_sentinel_rejects_a_peer_id_that_is_not_hexadecimal(sandbox):
    """Such an id would otherwise be listed to clients."""
    sentinel = sandbox.sentinel()
    assert "PEER is for" in error_of(sentinel.client(), "PEER", "z" * 40, "127.0.0.1", sandbox.port(), "join")


@pytest.mark.parametrize("monitors", [False, True])
def test_empty_sentinel_does_not_join_the_former_owner_of_its_address(sandbox, monitors):
    """The other deployment keeps contacting that address, and has a group of the same name."""
    theirs = Deployment(sandbox, {GROUP: 1}, tolerant=True).start()
    gone = theirs.sentinels.pop()
    gone.kill()
    server = sandbox.server(start=False)
    new = sandbox.sentinel(*(["--sentinel", "monitor", GROUP, server.host, server.port, 1] if monitors else []),
                           "--loglevel", "verbose", port=gone.port)
    if monitors:
        wait_until(lambda: "monitors other servers" in new.log(), "the sentinel declines")
    else:
        wait_until(lambda: len(new.client().client_list()) >= 3, "both former peers are connected")
        new.run("SENTINEL", "MONITOR", GROUP, server.host, server.port, 1)
    server.start()
    wait_until(lambda: status(server)["state"] == "leading", "the sentinel has its own deployment")
    assert status(server)["deployment"] != status(theirs.primary())["deployment"]
    assert new.client().sentinel_sentinels(GROUP) == []
