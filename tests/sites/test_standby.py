"""A standby site, and the procedures of docs/operations/standby.md as they are printed."""
import shutil

from lib import Operator, page_blocks, wait_until
from lib.counters import Counters
from lib.record import Record
from lib.releases import VERSION, write_as_release
from lib.wait import succeeds


def follow(deployment, heading, answer="y", status=0):
    (block,) = page_blocks("standby.md", heading)
    operator = Operator(deployment.sandbox)
    operator.variables["SENTINELS"] = deployment.sentinel_addresses()
    return operator.run(block, answer=answer + "\n", expected_status=status)


def start(sites, groups, sentinels="eu eu eu us us us", acks=0, **settings):
    deployment = sites.deployment(groups, sentinels, proxies="eu us", tolerant=True, **settings).start()
    for group in groups if acks else []:
        deployment.set_acks(acks, group)
    deployment.order("standby", "us")
    return deployment


def record_of(sentinel):
    return Record(sentinel.run("SENTINEL", "RECORD"))


def sentinels_at(deployment, site):
    return [node for node in deployment.nodes_at(site) if node in deployment.sentinels]


def wait_until_main_site(deployment, site):
    """That site has all votes and all primaries, and every other process is recorded as a standby."""
    def holds():
        here = {node.address for node in deployment.nodes_at(site)}
        everywhere = {sentinel.address for sentinel in deployment.sentinels}
        return all(set(record.sentinels.values()) == everywhere & here and set(record.standby_sentinels.values()) == everywhere - here and
                   record.standby_members == {member.id for member in record.members if member.address not in here}
                   for record in map(record_of, deployment.sentinels))

    wait_until(holds, site + " is the main site")
    deployment.wait_until_healthy()


def begin_switch(deployment, site):
    """This is all that an interrupted `torc-ctl switch` has done."""
    def has_begun():
        succeeds(deployment.sentinel().execute_command, "SENTINEL", "STANDBY", "SWITCH", site)
        return all(record_of(sentinel).standby != site for sentinel in deployment.sentinels)

    wait_until(has_begun, "the votes have moved")


def write_everywhere(deployment, key):
    assert deployment.primary("shop").client().pipeline(False).set(key, 1).wait(len(deployment.servers) - 1, 0).execute()[0]


def wait_for_key(deployment, site, key):
    client = deployment.proxies[site].client(socket_timeout=1)
    wait_until(lambda: succeeds(client.set, "probe", 1) and client.exists(key), "the proxy at %s serves %s" % (site, key))


def test_a_switch_and_back_disturb_no_client(sites):
    deployment = start(sites, {"shop": "eu eu us us", "cart": "us us eu eu"}, acks=1)
    wait_until_main_site(deployment, "eu")
    deployment.wait_until_check_passes()
    follow(deployment, "Name the standby")
    sites.shape(round_trip_ms=200)
    with Counters(deployment) as counters:
        follow(deployment, "Switch sites")
        assert {deployment.primary_site(group) for group in deployment.groups} == {"us"}
        wait_until_main_site(deployment, "us")
        counters.wait_for_progress()
        begin_switch(deployment, "eu")
        assert "already" in deployment.order("switch", "eu")
        wait_until_main_site(deployment, "eu")
        counters.wait_for_progress()
    counters.assert_undisturbed()
    sites.shape(round_trip_ms=0)
    deployment.order("standby", "--none")
    wait_until(lambda: len(deployment.record().sentinels) == 6, "all sentinels vote")
    assert not deployment.record().standby_members


def test_the_main_site_does_not_need_the_standby(sites):
    deployment = start(sites, {"shop": "eu eu eu us us"}, "eu eu eu us", acks=1, server_options=["--appendonly", "yes"])
    voters, (far,) = sentinels_at(deployment, "eu"), sentinels_at(deployment, "us")
    write_everywhere(deployment, "key")
    with Counters(deployment, prefix="c") as counters:
        sites.cut("us")
        wait_until(lambda: "does not answer" in deployment.ctl("check").output, "the loss is reported")
        assert "does not answer" in deployment.ctl("--yes", "switch", "us").output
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


def test_a_takeover_ends_a_switch_whose_old_site_is_lost(sites):
    deployment = start(sites, {"shop": "eu us"}, "eu us")
    write_everywhere(deployment, "key")
    deployment.wait_until_healthy()
    old = deployment.primary("shop")
    with old.paused():
        begin_switch(deployment, "us")
        sites.cut("eu")
    deployment.order("takeover", "us")
    wait_for_key(deployment, "us", "key")
    sites.heal()
    wait_until_main_site(deployment, "us")


def test_an_empty_main_site_does_not_erase_the_standby(sites):
    deployment = start(sites, {"shop": "eu us"}, "eu us", server_options=["--save", ""])
    write_everywhere(deployment, "key")
    primary = deployment.primary("shop")
    primary.kill()
    (primary.folder / "dump.rdb").unlink(missing_ok=True)
    primary.start()
    wait_until(lambda: "Only standby servers" in deployment.ctl("check").output, "check names the way out")
    follow(deployment, "If one group is lost at the main site")
    wait_until_main_site(deployment, "eu")
    wait_for_key(deployment, "eu", "key")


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


def test_refusals(sites):
    def refusal(*words):
        status, output = deployment.ctl("--yes", *words)
        assert status == 1, output
        return output

    deployment = sites.deployment({"shop": "eu eu us"}, "eu us", tolerant=True).start()
    deployment.set_acks(1, "shop")
    assert "no standby site" in refusal("switch", "us")
    assert "not at a standby site" in refusal("takeover", "us")
    assert "exactly two sites" in refusal("standby", "asia")
    assert "too few replicas at us" in refusal("standby", "eu")
    deployment.order("standby", "us")
    assert "torc-ctl switch us" in refusal("standby", "eu")
    assert "no such site" in refusal("switch", "asia")
    assert "needs 2 of its servers at us" in refusal("switch", "us")
    assert "at the main site" in refusal("-s", deployment.sentinels[1].address, "acks", "shop", 2)
    assert "is alive" in refusal("takeover", "us")
    assert deployment.record().generation == 0
