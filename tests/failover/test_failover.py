"""Primaries are killed, paused and replaced on purpose while clients write through the proxy."""
import contextlib
import json
import signal
import time

import pytest
import redis
import redis.sentinel

from lib import GROUP, LEASE_S, ROUNDS, TIMEOUT_S, Counters, Deployment, Events, ReplyError, succeeds, wait_until


@pytest.fixture
def deployment(sandbox, request):
    """Three servers, three sentinels and a proxy. Quick tests run on a busy machine, so theirs tolerates stalls."""
    return Deployment(sandbox, tolerant=request.node.get_closest_marker("quick") is not None).start()


@pytest.mark.quick
def test_killed_primary_is_replaced(deployment):
    """Writes resume, and the old primary comes back as a replica."""
    old = deployment.primary()
    with Counters(deployment) as counters:
        old.kill()
        deployment.wait_for_failover(old)
        counters.wait_for_progress()
    deployment.recover()
    assert old.client().role()[0] == b"slave"


@pytest.mark.parametrize("acks", [pytest.param(0, marks=pytest.mark.quick), 1], ids="acks={}".format)
def test_planned_handover_is_invisible_to_clients(deployment, acks):
    """SENTINEL FAILOVER causes no error, and every write is applied exactly once."""
    deployment.set_acks(acks)
    with Counters(deployment) as counters:
        for _ in range(3 * ROUNDS):
            deployment.hand_over()
            counters.wait_for_progress()
    counters.assert_undisturbed()
    deployment.set_acks(0)


def test_primary_hands_over_on_sigterm(deployment):
    """It exits only after another server has taken over, and clients notice nothing."""
    old = deployment.primary()
    with Counters(deployment) as counters:
        old.signal(signal.SIGTERM)
        deployment.wait_for_failover(old)
        counters.wait_for_progress()
    counters.assert_undisturbed()
    assert old.wait() == 0
    deployment.recover()


def test_shutdown_failover_hands_over_even_with_now(deployment):
    old = deployment.primary()
    old.client().config_set("shutdown-on-sigterm", "now safe failover")
    old.signal(signal.SIGTERM)
    deployment.wait_for_failover(old)
    assert old.wait() == 0
    assert old.log().count(":S ", old.log().rindex("User requested shutdown")) > 0, "it ended as a replica"
    deployment.recover()


def test_sentinel_filters_its_clients(deployment):
    sentinel = deployment.sentinels[0]
    named = sentinel.client(client_name="filtered", single_connection_client=True)
    named.execute_command("CLIENT", "CAPA", "redirect")
    call = sentinel.client().execute_command
    assert call("CLIENT", "LIST", "NAME", "filtered", "CAPA", "r", "FLAGS", "N", "USER", "default").count(b"\n") == 1
    assert call("CLIENT", "KILL", "NAME", "filtered", "NOT-CAPA", "r") == 0
    assert call("CLIENT", "KILL", "NAME", "filtered", "NOT-TYPE", "pubsub") == 1


def test_failover_command_on_the_primary_hands_over(deployment):
    """Redis's FAILOVER command starts a planned handover through the sentinels."""
    old = deployment.primary()
    with Counters(deployment) as counters:
        old.run("FAILOVER")
        deployment.wait_for_failover(old)
        counters.wait_for_progress()
    counters.assert_undisturbed()
    deployment.wait_until_healthy()


def test_paused_primary_acknowledges_nothing_after_it_resumes(deployment):
    """A write that reached it during the pause is neither acknowledged nor applied once it has been replaced."""
    old = deployment.primary()
    direct = old.connect()
    with Counters(deployment) as counters:
        with old.paused():
            direct.send("SET", "stale", "write")
            deployment.wait_for_failover(old)
            counters.wait_for_progress()
        with contextlib.suppress(ConnectionError, ReplyError):
            assert direct.read() != b"OK"
        counters.wait_for_progress()
    deployment.wait_until_healthy()
    assert deployment.proxy.client().get("stale") is None


def test_slow_command_causes_no_failover(deployment):
    """The primary keeps sending heartbeats while a command runs for longer than a lease."""
    epoch, primary = deployment.epoch(), deployment.primary()
    primary.run("DEBUG", "SLEEP", "1.5")
    assert (deployment.epoch(), deployment.primary()) == (epoch, primary)


def test_endless_script_causes_no_failover(deployment):
    """The primary stays in place until SCRIPT KILL ends the script."""
    epoch, primary = deployment.epoch(), deployment.primary()
    connection = primary.connect()
    connection.send("EVAL", "while true do end", 0)
    time.sleep(1.5)  # several leases
    assert (deployment.epoch(), deployment.primary()) == (epoch, primary)
    wait_until(lambda: succeeds(primary.client().script_kill), "the script can be killed")
    deployment.wait_for_writes()
    assert deployment.epoch() == epoch


def test_server_that_denies_guard_is_not_mistaken_for_redis(deployment):
    """An ACL error for GUARD does not make the sentinels treat the server as one without that command."""
    epoch, primary = deployment.epoch(), deployment.primary()
    client, log_start = primary.client(single_connection_client=True), len(primary.log())
    client.execute_command("ACL", "SETUSER", "default", "-guard")
    client.client_kill_filter(_type="normal", skipme=True)
    wait_until(lambda: client.info("stats")["acl_access_denied_cmd"] >= 6, "the sentinels have retried")
    client.execute_command("ACL", "SETUSER", "default", "+@all")
    assert deployment.epoch() == epoch
    assert "does not watch this server" not in primary.log()[log_start:]
    deployment.wait_until_check_passes()


def survives_short_pauses(deployment):
    """Pauses the primary for 200 ms again and again. False: it was replaced after a pause that the machine had stretched."""
    epoch, primary = deployment.epoch(), deployment.primary()
    pauses_s = []
    for _ in range(17 * ROUNDS):
        began_s = time.monotonic()
        with primary.paused():
            time.sleep(0.2)
        primary.answers()
        pauses_s.append(time.monotonic() - began_s)
        time.sleep(0.1)
        if deployment.epoch() != epoch:
            assert max(pauses_s[-3:]) > 0.25, "a short pause has caused a failover"
            return False
    return True


def test_short_pauses_cause_no_failover(sandbox):
    """Each attempt has a new deployment, because a group is more patient after a needless failover."""
    assert any(survives_short_pauses(Deployment(sandbox).start()) for _ in range(4))


@pytest.mark.quick
def test_acknowledged_writes_survive_killed_primaries(deployment):
    """With acks 1, no acknowledged write is lost in any of several failovers."""
    deployment.set_acks(1)
    with Counters(deployment) as counters:
        for _ in range(3 * ROUNDS):
            old = deployment.primary()
            old.kill()
            deployment.wait_for_failover(old)
            counters.wait_for_progress()
            deployment.recover()
    deployment.set_acks(0)
    counters.assert_nothing_lost()


def test_failover_works_when_a_sentinel_dies_with_the_primary(deployment):
    """The two remaining sentinels are a majority."""
    old = deployment.primary()
    with Counters(deployment) as counters:
        deployment.sentinels[0].kill()
        old.kill()
        deployment.wait_for_failover(old)
        counters.wait_for_progress()
    deployment.recover()


def test_writes_continue_without_any_sentinel(deployment):
    """The replicas renew the primary's lease when all sentinels are dead."""
    with Counters(deployment) as counters:
        for sentinel in deployment.sentinels:
            sentinel.kill()
        time.sleep(2.5 * LEASE_S)
        counters.wait_for_progress()
    counters.assert_undisturbed()
    deployment.recover()


def test_redis_py_finds_the_primary_through_sentinels(deployment):
    """Its Sentinel client finds the primary and a replica, and the new primary after a failover."""
    old = deployment.primary()
    sentinels = redis.sentinel.Sentinel([(s.host, s.port) for s in deployment.sentinels], socket_timeout=TIMEOUT_S)
    primary, replica = sentinels.master_for(GROUP), sentinels.slave_for(GROUP)
    assert primary.set("key", "first") is True
    assert sentinels.discover_master(GROUP) == (old.host, old.port)
    wait_until(lambda: replica.get("key") == b"first", "a replica has the key")
    old.kill()
    wait_until(lambda: succeeds(primary.set, "key", "second"), "the client finds the new primary")
    deployment.recover()


def test_switch_master_names_the_old_and_new_primary(deployment):
    """The event has the text that Redis Sentinel publishes."""
    old = deployment.primary()
    subscription = deployment.sentinel().pubsub()
    subscription.subscribe("+switch-master")
    subscription.get_message(timeout=TIMEOUT_S)
    deployment.request_handover()
    message = subscription.get_message(timeout=TIMEOUT_S)
    assert message["data"] == "%s 127.0.0.1 %d 127.0.0.1 %d" % (GROUP, old.port, deployment.primary().port)
    deployment.wait_until_healthy()


def test_handover_publishes_every_step_in_order(deployment):
    """The leading sentinel publishes the events that Redis Sentinel publishes."""
    steps = ["+try-failover", "+vote-for-leader", "+elected-leader", "+failover-state-select-slave", "+selected-slave",
             "+failover-state-send-slaveof-noone", "+failover-state-wait-promotion", "+new-epoch", "+switch-master",
             "+promoted-slave", "+failover-state-reconf-slaves", "+slave-reconf-sent", "+slave-reconf-inprog",
             "+slave-reconf-done", "+failover-end"]
    old = deployment.primary()
    with Events(deployment.sentinels[0]) as events:
        deployment.request_handover()
        events.wait_for("+failover-end", "master %s 127.0.0.1 %d" % (GROUP, old.port))
    names = [name for name, _ in events.received if name in steps]
    assert names[names.index("+try-failover"):] == steps
    deployment.wait_until_healthy()


def test_dead_sentinel_is_reported_down_and_up_again(deployment):
    """Another sentinel publishes +sdown and -sdown for it."""
    with Events(deployment.sentinels[0]) as events:
        deployment.sentinels[2].kill()
        events.wait_for("+sdown", "sentinel ")
        deployment.recover()
        events.wait_for("-sdown", "sentinel ")


def test_ctl_check_reports_a_dead_replica(deployment):
    """It does so in its text, its JSON and its exit status."""
    deployment.wait_until_check_passes()
    replica = deployment.replicas()[0]
    replica.kill()
    complaint = "The replica %s of %s does not answer." % (replica.address, GROUP)
    wait_until(lambda: complaint in deployment.ctl("check").output, "torc-ctl reports the replica")
    status, output = deployment.ctl("--json", "check")
    answers = {member["port"]: member["answers"] for member in json.loads(output)["groups"][0]["members"]}
    assert (status, answers[replica.port]) == (1, False)
    deployment.recover()


def test_sentinel_rejects_invalid_commands(deployment):
    """Unknown groups, duplicates, values out of range and data commands get errors."""
    for error, command in (("No such master", ("SENTINEL", "FAILOVER", "unknown")),
                           ("Duplicate", ("SENTINEL", "MONITOR", GROUP, "127.0.0.1", "1", "1")),
                           (None, ("SENTINEL", "ACKS", GROUP, "17")),
                           (None, ("SENTINEL", "SLOTS", GROUP, "5-1")),
                           ("unknown command", ("GET", "a"))):
        with pytest.raises(redis.ResponseError, match=error):
            deployment.sentinels[0].run(*command)


def test_concurrent_settings_at_different_sentinels_all_take_effect(deployment):
    """Each sentinel gets SENTINEL SET for a different option, again and again. A sentinel always shows the value that it was
    given last, and the record ends up with all three."""
    defaults = {"failover-timeout": 180000, "parallel-syncs": 1, "master-reboot-down-after-period": 0}
    clients = [sentinel.client(decode_responses=True) for sentinel in deployment.sentinels]

    def recorded():
        return {name: value for name, value in deployment.record().settings[GROUP].items() if name in defaults}

    for step in (*range(1, 30), 0) * ROUNDS:
        for client, (name, default) in zip(clients, defaults.items()):
            client.execute_command("SENTINEL", "SET", GROUP, name, default + step)
        assert clients[0].sentinel_master(GROUP)["failover-timeout"] == 180000 + step
        if step % 10 == 0:
            wanted = {name: str(default + step) for name, default in defaults.items() if step}  # defaults are not recorded
            wait_until(lambda wanted=wanted: recorded() == wanted, "the record has %s" % wanted)


def test_setting_is_recorded_after_its_first_attempt_timed_out(deployment):
    """SENTINEL SET answers OK before the record has the value. The sentinel must keep trying, even if no other change follows."""
    first, *others = deployment.sentinels
    with others[0].paused(), others[1].paused():
        first.run("SENTINEL", "SET", GROUP, "parallel-syncs", 7)
        time.sleep(6)  # a sentinel gives up a change of the record after five seconds
    wait_until(lambda: all(s.client().sentinel_master(GROUP)["parallel-syncs"] == 7 for s in others), "all sentinels have it")


def test_sentinel_enforces_acl_users(deployment):
    """A user can be limited to subcommands and channels, and cannot log in after it is deleted."""
    sentinel = deployment.sentinels[0]
    sentinel.run("ACL", "SETUSER", "app", "on", ">secret", "&+switch-master", "+subscribe", "+sentinel|get-master-addr-by-name")
    app = sentinel.client(username="app", password="secret", decode_responses=True)
    assert app.execute_command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", GROUP) == ["127.0.0.1", str(deployment.primary().port)]
    with pytest.raises(redis.ResponseError, match=r"no permissions to run the 'sentinel\|failover' command"):
        app.execute_command("SENTINEL", "FAILOVER", GROUP)
    with pytest.raises(redis.ResponseError, match="No permissions to access a channel"):
        app.execute_command("SUBSCRIBE", "+sdown")
    assert sentinel.run("ACL", "DELUSER", "app") == 1
    with pytest.raises(redis.ResponseError, match="WRONGPASS"):
        sentinel.client(username="app", password="secret").ping()


def test_sentinels_authenticate_to_each_other(deployment):
    """sentinel-user and sentinel-pass take effect at run time, and +peer is all that a handover needs."""
    def log_in_as(user, password):
        for sentinel in deployment.sentinels:
            sentinel.run("SENTINEL", "CONFIG", "SET", "sentinel-user", user)
            sentinel.run("SENTINEL", "CONFIG", "SET", "sentinel-pass", password)

    for sentinel in deployment.sentinels:
        sentinel.run("ACL", "SETUSER", "peer", "on", ">secret", "+peer")
    log_in_as("peer", "secret")
    wait_until(lambda: all(s.run("CLIENT", "LIST").count("user=peer") == 2 for s in deployment.sentinels),
               "the sentinels have reconnected as the new user")
    deployment.hand_over()
    log_in_as("", "")
    for sentinel in deployment.sentinels:
        sentinel.run("ACL", "DELUSER", "peer")
    deployment.wait_until_healthy()


def test_sentinel_that_lost_its_disk_rejoins_with_a_new_id(deployment):
    """The new id replaces the old one, so there are still three sentinels."""
    sentinel = deployment.sentinels[1]
    old_id = sentinel.run("SENTINEL", "MYID")
    sentinel.kill()
    sentinel.wipe()
    sentinel.start()
    new_id = sentinel.run("SENTINEL", "MYID")
    assert new_id != old_id
    wait_until(lambda: new_id in deployment.record().sentinels, "the record has the new id")
    assert len(deployment.record().sentinels) == 3
    assert deployment.sentinel().sentinel_master(GROUP)["num-other-sentinels"] == 2
