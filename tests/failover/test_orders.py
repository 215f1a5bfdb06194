"""An operator's commands, in a deployment whose servers and sentinels require passwords."""
import concurrent.futures
import contextlib
import json

import pytest
import redis

from lib import GROUP, Counters, Deployment, Events, wait_until


@pytest.fixture
def deployment(sandbox):
    deployment = Deployment(sandbox, use_ctl=True, server_password="for-servers", sentinel_password="for-sentinels")
    deployment.start(info_period_ms=100)
    settle(deployment)
    return deployment


def guard_state(server):
    return server.info("replication").get("guard_state", "free")


def wait_until_free(*servers):
    wait_until(lambda: all(guard_state(server) == "free" for server in servers), "the servers know that they were removed")


def lag_bytes(deployment, replica):
    members = json.loads(deployment.order("--json", "status"))["groups"][0]["members"]
    return {member["port"]: member["lag_bytes"] for member in members if member["role"] == "replica"}[replica.port]


def settle(deployment):
    """Restarts what is down, and waits until the sentinels have seen that the replicas are up to date."""
    deployment.recover()
    deployment.wait_for_writes()
    wait_until(lambda: all(guard_state(replica) == "following" for replica in deployment.replicas()), "the replicas follow")
    primary = deployment.primary().client()
    primary.incr("settled")
    offset = primary.info("replication")["master_repl_offset"]
    wait_until(lambda: all(replica["slave-repl-offset"] >= offset for replica in deployment.sentinel().sentinel_slaves(GROUP)),
               "the sentinels have seen the replicas' offsets")


def remove_group(deployment):
    deployment.order("slots", GROUP, "")
    deployment.order("remove", GROUP)


def create_group_again(deployment):
    deployment.create_groups()
    deployment.order("slots", GROUP, "0-16383")
    settle(deployment)


def test_failover_to_promotes_the_named_replica(deployment):
    """Clients notice nothing. FAILOVER rejects a target that is no replica, and ABORT without a failover."""
    with Counters(deployment) as counters:
        for choice in (0, 1, 1, 0):
            settle(deployment)
            old, candidate = deployment.primary(), deployment.replicas()[choice]
            old.run("FAILOVER", "TO", candidate.host, candidate.port)
            assert deployment.wait_for_failover(old) is candidate
    counters.assert_undisturbed()
    with pytest.raises(redis.ResponseError, match="is not a replica"):
        candidate.run("FAILOVER", "TO", candidate.host, candidate.port)
    with pytest.raises(redis.ResponseError, match="No failover in progress"):
        candidate.run("FAILOVER", "ABORT")


def test_handover_respects_replica_priority(deployment):
    """The lowest replica-priority wins, and 0 excludes a replica."""
    for first, second, winner in ((0, 100, 1), (100, 0, 0), (50, 10, 1)):
        settle(deployment)
        replicas = deployment.replicas()
        wanted = {replicas[0].port: first, replicas[1].port: second}
        for replica in replicas:
            replica.retrying_client().config_set("replica-priority", wanted[replica.port])
        wait_until(lambda w=wanted: w == {r["port"]: r["slave-priority"] for r in deployment.sentinel().sentinel_slaves(GROUP)},
                   "the sentinels know the priorities")
        assert replicas[winner].address + " is the primary now" in deployment.order("failover", GROUP)


def test_handover_sees_a_replica_priority_that_was_just_set(sandbox):
    """The sentinel's last INFO names the other replica as the best."""
    deployment = Deployment(sandbox, sentinels=1, tolerant=True).start(info_period_ms=100)
    excluded, other = deployment.replicas()
    excluded.run("CONFIG", "SET", "replica-priority", 1)
    wait_until(lambda: 1 in [r["slave-priority"] for r in deployment.sentinel().sentinel_slaves(GROUP)], "the sentinel knows it")
    settle(deployment)
    deployment.sentinels[0].run("SENTINEL", "DEBUG", "INFO-PERIOD", 60000)
    excluded.run("CONFIG", "SET", "replica-priority", 0)
    assert deployment.hand_over() is other


def test_handover_to_a_lagging_replica_can_be_aborted(deployment):
    """torc-ctl shows the lag of a paused replica, and FAILOVER ABORT leaves the primary in place."""
    old, epoch, candidate = deployment.primary(), deployment.epoch(), deployment.replicas()[0]
    deployment.set_down_after(60000)
    assert "60000" in deployment.order("export")
    with candidate.paused():
        old.client().set("large", "x" * 10000)
        wait_until(lambda: lag_bytes(deployment, candidate) > 10000, "the replica lags")
        with Events(*deployment.sentinels) as events:
            old.run("FAILOVER", "TO", candidate.host, candidate.port)
            events.wait_for("+elected-leader")
            old.run("FAILOVER", "ABORT")
            wait_until(lambda: deployment.epoch() > epoch, "the handover has ended")
    wait_until(lambda: lag_bytes(deployment, candidate) == 0, "the replica has caught up")
    assert deployment.primary() is old


def test_only_force_promotes_a_replica_that_may_lack_writes(deployment):
    """With acks 1 the dead replica may be the only one with a write. torc-ctl warns of the loss, and asks first."""
    deployment.set_acks(1)
    old, (dead, survivor) = deployment.primary(), deployment.replicas()
    with Events(*deployment.sentinels) as events:
        dead.kill()
        old.kill()
        events.wait_for("-failover-abort-no-good-slave")
    assert "--force" in deployment.ctl("check").output
    status, output = deployment.ctl("failover", GROUP, "--force", answer="n")
    assert (status, deployment.primary()) == (1, old)
    assert "lost for good" in output
    deployment.order("failover", GROUP, "--force")
    assert deployment.primary() is survivor
    deployment.set_acks(0)
    deployment.wait_for_writes()


def restart_only_an_empty_replica(deployment):
    """Kills all servers when only the primary has saved. Returns the primary, and the replica that is running again."""
    old, replicas = deployment.primary(), deployment.replicas()
    old.client().set("saved", "once")
    old.client().save()
    (replicas[0].folder / "dump.rdb").unlink(missing_ok=True)
    with Events(*deployment.sentinels) as events:
        for server in (*replicas, old):
            server.kill()
        replicas[0].start()
        events.wait_for("-failover-abort-no-good-slave")
    assert "--force" in deployment.ctl("check").output
    return old, replicas[0]


def test_empty_replica_is_not_promoted_while_others_may_have_data(deployment):
    """The data is back when the other servers are."""
    restart_only_an_empty_replica(deployment)
    settle(deployment)
    assert deployment.proxy.client().get("saved") == b"once"


def test_server_keeps_its_data_when_an_empty_one_was_promoted_by_force(deployment):
    """It does not sync from the empty primary until the operator removes it and adds it again."""
    old, empty = restart_only_an_empty_replica(deployment)
    deployment.order("failover", GROUP, "--force")
    assert deployment.primary() is empty
    old.start()
    wait_until(lambda: "'torc-ctl remove'" in old.log(), "its log says what to do")
    deployment.order("remove", GROUP, old.address)
    wait_until_free(old)
    assert old.client().get("saved") == b"once"
    deployment.order("add", GROUP, old.address)
    settle(deployment)
    assert old.client().get("saved") is None


def test_server_authenticates_to_announce_its_new_address(deployment, sandbox):
    """It logs in to the sentinels with sentinel-password."""
    old = deployment.primary()
    old.kill()
    old.port = sandbox.port()
    deployment.recover()


def test_removed_replica_stays_out_until_it_is_added(deployment):
    """The sentinels do not rediscover it, although it still replicates."""
    replica = deployment.replicas()[0]
    deployment.order("remove", GROUP, replica.address)
    wait_until_free(replica)
    replica.retrying_client().config_resetstat()
    wait_until(lambda: replica.info("commandstats").get("cmdstat_ping", {}).get("calls", 0) > 20, "the sentinels have polled it")
    assert replica.port not in deployment.record().member_ports()
    deployment.order("add", GROUP, replica.address)
    settle(deployment)


def test_sentinel_reset_forgets_a_dead_replica_until_it_returns(deployment):
    """It is discovered again after its restart."""
    replica = deployment.replicas()[0]
    with Events(deployment.sentinels[0]) as events:
        replica.kill()
        events.wait_for("+sdown", "slave " + replica.address)
    deployment.sentinel().execute_command("SENTINEL", "RESET", "*")
    wait_until(lambda: replica.port not in deployment.record().member_ports(), "the replica is forgotten")
    settle(deployment)


def test_sentinel_reset_begins_no_removal_that_cannot_finish(deployment):
    """It would finish when the replicas return, and drop a healthy one."""
    deployment.set_acks(1)
    for replica in deployment.replicas():
        with Events(deployment.sentinels[0]) as events:
            replica.kill()
            events.wait_for("+sdown", "slave " + replica.address)
    deployment.sentinel().execute_command("SENTINEL", "RESET", "*")
    deployment.set_down_after(9000)  # changes are applied in order
    assert [member.flags for member in deployment.record().members] == [[]] * len(deployment.servers)


def test_servers_of_a_removed_group_run_on_their_own(deployment):
    """A group that owns slots cannot be removed. Its servers take writes afterwards, and can form a group again."""
    primary = deployment.primary()
    deployment.order("slots", GROUP, "0-16383")
    with pytest.raises(redis.ResponseError, match="owns 16384 slots"):
        deployment.sentinel().execute_command("SENTINEL", "REMOVE", GROUP)
    remove_group(deployment)
    wait_until_free(*deployment.servers)
    primary.client().set("without", "sentinels")
    create_group_again(deployment)
    deployment.order("failover", GROUP)
    assert deployment.proxy.client().get("without") == b"sentinels"


def test_replica_that_missed_the_removal_of_its_group_joins_the_next(deployment):
    """Its stored epoch is higher than that of the new group."""
    deployment.order("failover", GROUP)
    settle(deployment)
    primary, replica = deployment.primary(), deployment.replicas()[0]
    replica.kill()
    remove_group(deployment)
    wait_until_free(primary)
    replica.start()
    create_group_again(deployment)


def test_new_sentinels_bootstrap_one_deployment_in_any_order_of_groups(deployment, sandbox):
    """Each sentinel lists the groups in another order. The servers were released by an earlier deployment."""
    remove_group(deployment)
    servers = deployment.servers
    wait_until_free(*servers)
    for sentinel in deployment.sentinels:
        sentinel.kill()
    groups = [("--sentinel", "monitor", server.name, server.host, server.port, 2,
               "--sentinel", "auth-pass", server.name, server.password) for server in servers]
    with contextlib.ExitStack() as pauses:  # so that no sentinel gets ahead of the others
        for server in servers:
            server.retrying_client().replicaof("NO", "ONE")
            pauses.enter_context(server.paused())
        deployment.sentinels = [sandbox.sentinel(*sum(groups[i:] + groups[:i], ()), port=old.port, password=old.password)
                                for i, old in enumerate(deployment.sentinels)]
    wait_until(lambda: len(deployment.record().sentinels) == 3, "the sentinels form one deployment")
    wait_until(lambda: all(guard_state(server) == "leading" for server in servers), "each server leads a group")


def test_acks_is_done_only_when_it_is_in_force(sandbox):
    """The primary's restart cancels the pending change."""
    deployment = Deployment(sandbox, {GROUP: 2}, use_ctl=True, server_options=["--appendonly", "yes"]).start(info_period_ms=100)
    primary, replica = deployment.primary(), deployment.replicas()[0]
    replica.kill()
    primary.client().set("key", "not on the replica")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        order = pool.submit(deployment.order, "acks", GROUP, 1)
        wait_until(lambda: deployment.record().groups[GROUP].acks_are_changing, "the change is pending")
        epoch = deployment.epoch()
        primary.kill()
        primary.start()
        replica.start()
        wait_until(lambda: deployment.epoch() > epoch, "a primary is promoted")
        output = order.result()
    state = deployment.record().groups[GROUP]
    assert "Sending it again" in output and output.endswith("Done.\n") and (state.acks, state.acks_are_changing) == (1, False)
