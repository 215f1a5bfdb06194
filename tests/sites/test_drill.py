"""`torc-ctl drill` passes only if the standby site could take over, and changes nothing."""
from lib.repair import alter
from lib.scaling import fill
from lib.takeover import TwoSites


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
