"""The loss of either site, with the procedures of docs/operations/standby.md as they are printed."""
import shutil

import pytest
import redis
from lib import Counters, succeeds, wait_until
from lib.releases import VERSION, write_as_release
from lib.repair import wait_until_caught_up
from lib.two_sites import follow, record_of, sentinels_at, start, wait_for_key, wait_until_main_site, write_everywhere


def test_the_main_site_does_not_need_the_standby(sites):
    deployment = start(sites, {"shop": "eu eu eu us us"}, "eu eu eu us", acks=1, server_options=["--appendonly", "yes"])
    voters, (far,) = sentinels_at(deployment, "eu"), sentinels_at(deployment, "us")
    write_everywhere(deployment, "key")
    with Counters(deployment, prefix="c") as counters:
        sites.cut("us")
        wait_until(lambda: "does not answer" in deployment.ctl("check").output, "the loss is reported")
        assert "does not answer" in deployment.ctl("--yes", "switch", "us").output
        wait_until(lambda: "0 of 2 servers up" in deployment.ctl("status").output, "its servers count as down")
        assert "failovers would wait" in deployment.ctl("standby", "--none").output
        counters.wait_for_progress()
    counters.assert_undisturbed()

    old = deployment.primary("shop")
    old.kill()
    assert sites.site_of(deployment.wait_for_failover(old)) == "eu"
    old.start()
    for sentinel in deployment.sentinels:
        near = deployment.servers[-1 if sentinel is far else 0]
        sentinel.options += ["--sentinel", "monitor", "shop", near.host, near.port, 2]
    deployment.empty_sentinels()
    wait_until(lambda: all(record_of(voter).generation for voter in voters), "the main site has rebuilt its record")
    wait_for_key(deployment, "eu", "key")
    assert not record_of(far).groups
    sites.heal()
    wait_until_main_site(deployment, "eu")


def test_a_sentinel_that_joined_the_standby_does_not_undo_later_settings(sites, sandbox):
    deployment = start(sites, {"shop": "eu us"}, "eu us")
    primary, voter = deployment.primary("shop"), deployment.sentinels[0]
    voter.run("SENTINEL", "SET", "shop", "quorum", 2)
    wait_until(lambda: "shop quorum 2" in record_of(voter).text, "the quorum is recorded")
    late = sandbox.sentinel("--site", "us", "--sentinel", "monitor", "shop", primary.host, primary.port, 3, machine=sites["us"])
    wait_until(lambda: late.address in record_of(late).standby_sentinels.values(), "it has joined")
    voter.run("SENTINEL", "SET", "shop", "quorum", 1)
    wait_until(lambda: late.client().sentinel_master("shop")["quorum"] == 1, "it has the new quorum")
    with pytest.raises(redis.ResponseError, match="set 'quorum' at one of the main site"):
        late.run("SENTINEL", "SET", "shop", "quorum", 3)


def test_a_takeover_wins_against_a_site_that_is_alive(sites, sandbox):
    deployment = start(sites, {"shop": "eu eu us us"}, acks=1)
    write_everywhere(deployment, "before")
    old = deployment.primary("shop")
    sites.cut("eu")
    output = follow(deployment, "Take over after a disaster", answer="n", status=1)
    assert "AT RISK" in output and "Nothing was changed" in output
    assert not any("promised" in (server.folder / "torc.guard").read_text() for server in deployment.servers)
    follow(deployment, "Take over after a disaster")
    assert "already" in follow(deployment, "Take over after a disaster")
    wait_for_key(deployment, "us", "before")
    for site, proxy in deployment.proxies.items():
        proxy.client().set("at " + site, 1)

    sites.heal()
    wait_until_main_site(deployment, "us")
    wait_for_key(deployment, "eu", "at us")
    follow(deployment, "Bring the old site back")
    wait_until_main_site(deployment, "eu")
    assert [deployment.proxy.client().exists(key) for key in ("before", "at us", "at eu")] == [1, 1, 0]
    reader = sandbox.server(start=False)
    shutil.copy(old.folder / old.info("everything")["discarded_last_file"], reader.folder / "dump.rdb")
    reader.start()
    assert reader.retrying_client().exists("at eu")


def test_the_old_site_can_overrule_a_takeover(sites):
    deployment = start(sites, {"shop": "eu eu us us"}, "eu us", acks=1)
    write_everywhere(deployment, "before")
    sites.cut("eu")
    follow(deployment, "Take over after a disaster")
    for site, proxy in deployment.proxies.items():
        wait_for_key(deployment, site, "before")
        proxy.client().set("at " + site, 1)
    deployment.ctl_machine = sites["eu"]
    assert "--overrule" in deployment.ctl("--yes", "takeover", "eu").output
    assert "ALL WRITES" in deployment.order("takeover", "eu", "--overrule")
    sites.heal()
    wait_until_main_site(deployment, "eu")
    wait_for_key(deployment, "us", "at eu")
    assert not deployment.proxy.client().exists("at us") and list(deployment.servers[2].folder.glob("discarded-*.rdb"))


def test_users_and_options_from_after_a_takeover_outrank_the_old_sites(sites):
    def change(site, *words):
        wait_until(lambda: succeeds(deployment.proxies[site].run, *words), "the change is taken at " + site)

    deployment = start(sites, {"shop": "eu us"}, "eu us")
    write_everywhere(deployment, "key")
    deployment.order("user", "set", "former", "on", ">password")
    sites.cut("eu")
    follow(deployment, "Take over after a disaster")
    wait_for_key(deployment, "us", "key")
    change("us", "ACL", "DELUSER", "former")
    change("us", "CONFIG", "SET", "maxmemory-policy", "volatile-ttl")
    change("eu", "ACL", "SETUSER", "former", "+get")
    change("eu", "CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory-samples", 7)
    sites.heal()
    wait_until_main_site(deployment, "us")
    merged = {"maxmemory-policy": "volatile-ttl", "maxmemory-samples": "7"}
    wait_until(lambda: all(server.client().config_get(*merged) == merged and server.client().acl_users() == ["default"]
                           for server in deployment.servers), "both sites have the same")


def test_an_empty_standby_does_not_erase_the_old_site(sites):
    deployment = start(sites, {"shop": "eu us"}, "eu us", server_options=["--save", ""])
    write_everywhere(deployment, "key")
    old, new = deployment.servers
    old.run("SAVE")
    for node in (deployment.sentinels[0], old, new):
        node.kill()
    (new.folder / "dump.rdb").unlink(missing_ok=True)
    new.start()
    assert "torc-ctl takeover" in deployment.ctl("--yes", "switch", "us").output
    assert "needs no drill" in deployment.ctl("drill", "--quick").output
    deployment.order("takeover", "us")
    deployment.sentinels[0].start()
    old.start()
    wait_until(lambda: "and 'torc-ctl add shop " + old.address in deployment.ctl("check").output, "check names the way out")
    wait_until(lambda: list(old.folder.glob("discarded-*.rdb")), "the data is saved")
    deployment.order("remove", "shop", old.address)
    deployment.order("add", "shop", old.address)
    wait_until_main_site(deployment, "us")


def test_an_empty_main_site_does_not_erase_the_standby(sites):
    deployment = start(sites, {"shop": "eu us"}, "eu us", server_options=["--save", ""])
    write_everywhere(deployment, "key")
    primary = deployment.primary("shop")
    primary.kill()
    (primary.folder / "dump.rdb").unlink(missing_ok=True)
    primary.start()
    wait_until(lambda: "waiting does not help" in deployment.ctl("check").output, "the finding that `up` prints names the way out")
    wait_until(lambda: "Only standby servers" in deployment.ctl("check").output, "check names the way out")
    follow(deployment, "If one group is lost at the main site")
    wait_until_main_site(deployment, "eu")
    wait_for_key(deployment, "eu", "key")


def save_before_a_ping(primary):
    primary.run("SAVE")
    saved = primary.info("replication")["master_repl_offset"]
    primary.run("CONFIG", "SET", "repl-ping-replica-period", 1)
    wait_until(lambda: primary.info("replication")["master_repl_offset"] > saved, "a PING follows the snapshot")


def crash_main_site(deployment):
    crashing = deployment.servers[:2] + sentinels_at(deployment, "eu")
    for node in reversed(crashing):
        node.kill()
    for node in crashing:
        node.start()


@pytest.mark.parametrize("acks", [0, 1])
def test_old_snapshots_do_not_roll_the_standby_back(sites, acks):
    """The standby has too few servers for acks 1, and must hand back all the same."""
    deployment = start(sites, {"shop": "eu eu us"}, "eu us", acks=acks)
    deployment.servers[2].run("CONFIG", "SET", "replica-priority", 0)
    for server in deployment.servers:
        server.run("SAVE")
    write_everywhere(deployment, "key")
    crash_main_site(deployment)
    wait_until(lambda: deployment.servers[2].info("everything")["guard_epoch"] > deployment.epoch("shop"), "a failover asks the standby")
    wait_until(lambda: "standby has newer data" in deployment.ctl("check").output, "check names the way out")
    follow(deployment, "If one group is lost at the main site")
    wait_until_main_site(deployment, "eu")
    wait_for_key(deployment, "eu", "key")


@pytest.mark.parametrize("link_returns", [True, False])
def test_a_main_site_that_reboots_before_its_link_waits(sites, link_returns):
    deployment = start(sites, {"shop": "eu eu us"}, "eu us")
    write_everywhere(deployment, "saved")
    deployment.primary("shop").run("SAVE")
    write_everywhere(deployment, "later")
    sites.cut("us")
    crash_main_site(deployment)
    wait_until(lambda: "waits for its servers at the standby site" in deployment.ctl("check").output, "check names the cause")
    if link_returns:
        sites.heal()
        wait_until(lambda: "standby has newer data" in deployment.ctl("check").output, "check names the way out")
    follow(deployment, "If one group is lost at the main site")
    wait_for_key(deployment, "eu", "later" if link_returns else "saved")
    assert "shop may have lost acknowledged writes" in deployment.ctl("status").output


def test_a_dead_standby_server_is_named_after_a_crash_of_the_main_site(sites):
    deployment = start(sites, {"shop": "eu eu us us"}, "eu us")
    write_everywhere(deployment, "key")
    save_before_a_ping(deployment.primary("shop"))
    wait_until_caught_up(deployment.primary("shop"), deployment.servers[2])
    deployment.servers[3].stop()
    crash_main_site(deployment)
    wait_until(lambda: ":%d does not answer." % deployment.servers[3].port in deployment.ctl("check").output, "check names the server")
    deployment.order("failover", "shop", "--force")
    wait_for_key(deployment, "eu", "key")


def test_a_site_that_returns_after_a_takeover_elects_no_primary(sites):
    deployment = start(sites, {"shop": "eu us"}, "eu us", server_options=["--appendonly", "yes"])
    write_everywhere(deployment, "key")
    old, voter = deployment.servers[0], deployment.sentinels[0]
    voter.stop()
    old.stop()
    deployment.order("takeover", "us")
    sites.shape(round_trip_ms=200)
    old.start()
    promotions = old.log().count("MASTER MODE")
    voter.start()
    wait_until_main_site(deployment, "us")
    assert old.log().count("MASTER MODE") == promotions


def test_a_main_site_that_has_lost_no_write_needs_no_operator(sites):
    deployment = start(sites, {"shop": "eu eu us"}, "eu us", acks=1)
    deployment.proxy.run("INCR", "key")
    primary = deployment.primary("shop")
    save_before_a_ping(primary)
    deployment.order("verify")
    wait_until_caught_up(primary, deployment.servers[2])
    crash_main_site(deployment)
    wait_for_key(deployment, "eu", "key")
    wait_until_main_site(deployment, "eu")
    assert not list(deployment.servers[2].folder.glob("discarded-*"))


@pytest.mark.parametrize("is_replica_dead", [False, True])
def test_a_standby_of_two_servers_hands_back(sites, is_replica_dead):
    deployment = start(sites, {"shop": "eu eu us us"}, "eu us", acks=1)
    deployment.primary("shop").run("SAVE")
    write_everywhere(deployment, "key")
    if is_replica_dead:
        deployment.servers[3].kill()
    crash_main_site(deployment)
    wait_until(lambda: "standby has newer data" in deployment.ctl("check").output, "check names the way out")
    follow(deployment, "If one group is lost at the main site")
    wait_for_key(deployment, "eu", "key")
    wait_until(lambda: deployment.primary_site("shop") == "eu", "the primary is back")


def test_a_standby_whose_replica_cannot_follow_hands_back_with_acks_0(sites):
    deployment = start(sites, {"shop": "eu eu us us"}, "eu us", acks=1)
    deployment.primary("shop").run("SAVE")
    write_everywhere(deployment, "key")
    deployment.servers[3].run("CONFIG", "SET", "masteruser", "unknown", "masterauth", "wrong")
    deployment.servers[3].run("CLIENT", "KILL", "TYPE", "master")
    deployment.proxy.run("SET", "later", 1)
    wait_until_caught_up(deployment.primary("shop"), deployment.servers[2])
    crash_main_site(deployment)
    wait_until(lambda: "standby has newer data" in deployment.ctl("check").output, "check names the way out")
    follow(deployment, "If one group is lost at the main site")
    wait_until(lambda: "torc-ctl acks shop 0" in deployment.ctl("check").output, "check names the next step")
    deployment.order("acks", "shop", 0)
    wait_until(lambda: deployment.primary_site("shop") == "eu", "the primary is back")
    deployment.order("acks", "shop", 1)
    wait_for_key(deployment, "eu", "key")


def test_a_new_replica_replaces_the_one_that_writes_wait_for(sites, sandbox):
    deployment = start(sites, {"shop": "eu eu us"}, "eu us", acks=1)
    write_everywhere(deployment, "key")
    lost, new = deployment.servers[1], sandbox.server("--site", "eu", machine=sites["eu"])
    lost.kill()
    wait_until(lambda: "shop takes no writes" in deployment.ctl("check").output, "the loss is reported")
    wait_until(lambda: "1 of 2 servers up" in deployment.ctl("status").output, "it counts as down")
    assert "servers are down" in deployment.ctl("standby", "--none").output
    deployment.order("add", "shop", new.address)
    wait_for_key(deployment, "eu", "key")
    deployment.order("remove", "shop", lost.address)


def test_a_standby_does_not_end_while_an_unannounced_server_is_down(sites):
    deployment = start(sites, {"shop": "eu us us"}, "eu us")
    unannounced = deployment.servers[2]
    unannounced.run("CONFIG", "SET", "replica-announced", "no")
    deployment.ctl("check")  # makes the sentinel read INFO
    wait_until(lambda: len(deployment.sentinels[0].run("SENTINEL", "REPLICAS", "shop")) == 1, "it is not listed")
    unannounced.kill()
    assert "servers are down" in deployment.ctl("standby", "--none").output
    unannounced.start()
    wait_until(lambda: "2 of 2 servers up" in deployment.ctl("status").output, "it counts as up")
    deployment.order("standby", "--none")


def test_a_new_shard_and_an_upgrade_include_the_standby(sites, sandbox):
    def install(version):
        for name in ("torc-server", "torc-sentinel", "torc-proxy", "torc-ctl"):
            write_as_release(build / name, sandbox.build / name, version)

    build, sandbox.build = sandbox.build, sandbox.folder / "bin"
    sandbox.build.mkdir()
    install("0.2.9")
    deployment = start(sites, {"shop": "eu eu us"}, "eu eu eu us", acks=1, server_options=["--appendonly", "yes"])
    new = [sandbox.server(*deployment.servers[0].options, "--site", site, machine=sites[site]) for site in ("us", "eu", "eu")]
    deployment.proxy.client().set("key", 1)
    deployment.order("add-shard", "cart=" + ",".join(server.address for server in new), "--slot-of", "key")
    deployment.groups["cart"] = new
    wait_until_main_site(deployment, "eu")
    assert deployment.record().groups["cart"].acks == 1
    install(VERSION)
    deployment.order("upgrade", "--force")
    assert {node.info("server")["torc_version"] for node in deployment.servers + deployment.sentinels} == {VERSION}
    wait_until_main_site(deployment, "eu")
    wait_for_key(deployment, "us", "key")
