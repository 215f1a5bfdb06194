"""`torc-ctl drill` passes only if the standby site could take over, and changes nothing."""
import re
import shlex

import pytest
from lib import wait_until
from lib.repair import alter
from lib.scaling import fill
from lib.takeover import TwoSites
from lib.two_sites import wait_for_key, write_everywhere


def test_each_defect_fails_the_drill(sites):
    pair = TwoSites(sites, ("shard1", "shard2"))
    deployment, copy = pair.deployment, pair.copies["shard1"]
    fill(deployment, 1000, 4000)
    epochs = [deployment.epoch(group) for group in pair.main]

    def assert_fails(text, *options):
        status, output = deployment.ctl("drill", *options)
        assert status == 1 and text in output and "could take over" not in output, output

    output = deployment.order("drill")
    assert "could take over" in output and "shard2: the writes since" in output
    for server, option, value, text in [(copy, "replica-priority", 0, "replica-priority is above 0"),
                                        (copy, "maxmemory", 1000, "below the size of the data"),
                                        (copy, "min-replicas-to-write", 1, "min-replicas-to-write demands 1 replica"),
                                        (copy, "min-replicas-ack", 1, "min-replicas-ack demands 1 replica"),
                                        (pair.main["shard2"], "discarded-data-files", 0, "would destroy the writes")]:
        before = server.client().config_get(option)[option]
        server.client().config_set(option, value)
        assert_fails(text, "--quick")
        server.client().config_set(option, before)

    copy.run("ACL", "SETUSER", "default", "-guard|report")
    assert_fails("gets no record from " + copy.address)
    copy.run("ACL", "SETUSER", "default", "+@all")
    alter(copy, ("FLUSHALL",))
    assert "not compared" in deployment.order("drill", "--quick")
    assert_fails("differs from its primary")
    pair.stall("shard1")
    assert_fails("does not follow its primary")
    deployment.sentinels[1].kill()
    assert_fails("cannot plan a takeover")
    assert [deployment.epoch(group) for group in pair.main] == epochs and deployment.accepts_writes()


@pytest.mark.parametrize("need", ["acks", "promise"])
def test_all_tools_name_what_writes_would_lack(sites, need):
    """The takeover's advice makes writes work."""
    pair = TwoSites(sites, ("shop",), "eu eu us us")
    deployment = pair.deployment
    write_everywhere(deployment, "key")
    if need == "acks":
        for server, zone in zip(deployment.servers, "abcc"):
            server.run("CONFIG", "SET", "availability-zone", zone)
        deployment.ctl("check")  # makes the sentinel read INFO
        wait_until(lambda: deployment.record().text.count(" c\n") == 2 and " b\n" in deployment.record().text, "the zones are recorded")
        deployment.order("acks", "shop", 1, "--other-zone")
    else:
        for server in deployment.servers[2:]:
            server.run("CONFIG", "SET", "promise", "cart:* replicas 1 probe replicas 2")
        deployment.ctl("check")
    for words in ("drill", "--quick"), ("--yes", "switch", "us"):
        status, output = deployment.ctl(*words)
        assert status == 1 and need in output, output

    pair.destroy_main_site()
    deployment.ctl_machine = sites["us"]
    deployment.sentinels.reverse()
    before, after = deployment.order("takeover", "us").split("Taken over")
    assert "writes fail: %s demands" % need in before and "clients get errors" in after.splitlines()[-1]
    problem = re.search("PROBLEM: (.*?\\.) .*'torc-ctl (.*?)'", after)
    assert problem[1] in deployment.ctl("check").output
    status, output = deployment.ctl("--yes", *shlex.split(problem[2]))
    assert status == 0 or "the change is made" in output, output
    wait_for_key(deployment, "us", "key")


def test_a_deployment_of_the_last_release(sites, released):
    """Its sentinels make no forecast."""
    build, sites.sandbox.build = sites.sandbox.build, released
    pair = TwoSites(sites, ("shop",), server_program=released / "torc-server")
    deployment, copy = pair.deployment, pair.copies["shop"]
    deployment.ctl_program = str(build / "torc-ctl")
    assert "could take over" in deployment.order("drill")
    for command, text in [(("CONFIG", "SET", "min-replicas-to-write", 1), "min-replicas-to-write demands 1"),
                          (("CONFIG", "SET", "min-replicas-ack", 1), "min-replicas-ack demands 1"),
                          (("CONFIG", "SET", "promise", "a* replicas 1 b* replicas 2"), "promise demands 2"),
                          (("ACL", "SETUSER", "default", "-guard|report"), "gets no record from " + copy.address)]:
        copy.run(*command)
        status, output = deployment.ctl("drill", "--quick")
        assert status == 1 and text in output, output
