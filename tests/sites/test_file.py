"""Sites, homes, the standby and regional keys in the deployment file. These sites are no distance apart."""
import json
import shutil

import pytest
import yaml

from lib import wait_until
from lib.file_deployment import FileDeployment


def status(deployment):
    return json.loads(deployment[0].ctl("--json", "status").stdout)


def placement(deployment):
    """For each shard, the site of its primary and then those of its replicas."""
    return [" ".join(site for _, site in sorted((m["role"], m["site"]) for m in group["members"])) for group in status(deployment)["groups"]]


def assert_matches(deployment):
    output = deployment[0].ctl("apply", "--dry-run").stdout
    assert "The deployment matches the file." in output and "To match" not in output, output
    return output


@pytest.mark.parametrize("places, settings, error", [
    ("eu us", {}, "give every machine a site, or none"),
    ("eu us us", {"zones": "aab"}, "the zone a is in the site eu already"),
    ("eu eu eu", {"acks": 1, "acks_zone": "other-site"}, "servers in at least two sites"),
    ("eu us asia", {"standby": "us"}, "exactly two sites"),
    ("eu eu us", {"standby": "us", "acks": 1}, "needs 2 server(s) in each site, but gets 2 and 1"),
    ("eu eu us", {"standby": "us", "acks": 1, "acks_zone": "other-site"}, "a standby acknowledges no writes"),
    ("eu eu us", {"standby": "us", "homes": [{"site": "eu"}]}, "there are no homes"),
    ("eu us asia", {"homes": [{"site": "mars"}]}, "a home needs a 'site'"),
    ("eu us asia", {"homes": [{"site": "eu", "shards": 2}]}, "the homes have 2 shards, but 'shards' is 1"),
    ("eu us asia", {"homes": [{"site": "eu", "pins": "eu:*", "only": True}, {"site": "us", "pins": "db2"}]}, "cannot have different homes"),
    ("eu us asia", {"regional": ["a b"]}, "patterns without blanks"),
    ("eu us asia", {"options": {"site": "eu"}}, "a machine's 'site' sets it"),
])
def test_mistakes(sandbox, places, settings, error):
    done = FileDeployment(sandbox, sites=places, **settings)[0].ctl("up", "--dry-run", check=False)
    assert done.returncode and error in done.stdout, done.stdout


def test_homes_are_created_and_changed(sandbox):
    homes = [{"site": "eu", "shards": 1, "pins": ["eu:*"], "only": True}, {"site": "us", "shards": 1, "pins": ["us:*"], "only": False}]
    deployment = FileDeployment(sandbox, 5, sites="eu eu eu us asia", shards=2, acks=1, acks_zone="other-site", homes=homes,
                                regional=["views:*", "hits:*"])
    deployment.up()
    assert placement(deployment) == ["eu eu eu", "us asia eu"]
    assert [group["acks_zone"] for group in status(deployment)["groups"]] == ["any", "other-site"]
    wait_until(lambda: deployment[0].ctl("check", check=False).returncode == 0, "check passes")
    assert "The keys of eu:* are stored only in eu, on shard-1" in deployment[0].ctl("check").stdout
    assert deployment[3].client().config_get("site", "regional-keys") == {"site": "us", "regional-keys": "views:* hits:*"}
    assert yaml.safe_load(deployment[0].ctl("describe").stdout)["homes"] == homes
    assert_matches(deployment)

    deployment[0].client().set("us:1", "kept")
    homes[1]["site"] = "asia"
    deployment.write()
    assert "add --shrink" in deployment[0].ctl("apply", "--yes", check=False).stdout
    deployment[0].ctl("apply", "--yes", "--shrink")
    assert placement(deployment) == ["eu eu eu", "asia eu us"]
    assert {pin["pin"]: pin["home"] for pin in status(deployment)["pins"]} == {"eu:*": "eu", "us:*": "asia"}
    assert deployment[0].client().get("us:1") == b"kept"

    homes.append({"site": "us", "pins": ["ca:*"], "only": True})
    deployment.settings["shards"] = 3
    deployment.write()
    deployment.up()
    deployment[0].ctl("apply", "--yes")
    assert "The keys of ca:* are stored only in us, on shard-3" in deployment[0].ctl("status").stdout
    del homes[1]
    deployment.settings["shards"] = 2
    deployment.write()
    deployment[0].ctl("apply", "--yes", "--shrink")
    assert placement(deployment) == ["eu eu eu", "us us us"] and deployment[0].client().get("us:1") == b"kept"


def test_a_running_deployment_gets_a_standby(sandbox):
    deployment = FileDeployment(sandbox, 2, sentinels=1)
    deployment.up()
    for machine, site in zip(deployment.settings["machines"], ["eu", "us"]):
        machine["site"] = site
    deployment.settings["standby"] = "us"
    deployment.write()
    deployment.up()
    deployment[0].ctl("apply", "--yes")
    assert ["standby", "us"] in deployment.record()
    assert_matches(deployment)


def test_a_lost_standby_is_retired_in_one_run(sandbox):
    deployment = FileDeployment(sandbox, 2, sites="eu us", standby="us")
    deployment.up()
    deployment[1].ctl("down")
    wait_until(lambda: "0 of 1 server" in deployment[0].ctl("status", check=False).stdout, "its server counts as down")
    del deployment.settings["standby"], deployment.settings["machines"][1]
    deployment.settings.update(replicas=0, sentinels=3)
    deployment.write()
    deployment[0].ctl("apply", "--yes", "--shrink")
    assert placement(deployment) == ["eu"] and ["standby", "us"] not in deployment.record()
    assert ["setting", "shard-1", "quorum", "2"] in deployment.record()


def test_a_site_that_was_dropped_after_a_takeover_gets_no_vote(sandbox):
    deployment = FileDeployment(sandbox, 2, sites="eu us", standby="us", sentinels=3, replicas=3)
    deployment.up()
    old, new = deployment.machines
    stale_file = old.file.read_text()
    old.ctl("down")
    new.ctl("takeover", "us", "--yes")
    del deployment.settings["standby"], deployment.settings["machines"][0]
    deployment.settings["replicas"] = 1
    deployment.write()
    new.ctl("apply", "--yes", "--shrink")
    old.file.write_text(stale_file)
    old.ctl("up", "--detach", "--timeout", 5, check=False)
    sentinel = "%s:%d" % (old.host, deployment.settings["ports"]["sentinel"])
    wait_until(lambda: "SENTINEL FORGET" in old.ctl("-s", sentinel, "check", check=False).stdout, "its request to join is refused")
    assert old.host + ":" not in new.ctl("export").stdout


def test_a_standby_ends_before_a_machine_without_a_site_joins(sandbox):
    deployment = FileDeployment(sandbox, 2, sites="eu us", standby="us")
    deployment.up()
    deployment.add_machine()
    del deployment.settings["standby"]
    for machine in deployment.settings["machines"]:
        machine.pop("site", None)
    deployment.write()
    deployment.up(deployment[2])
    deployment[0].ctl("apply", "--yes", "--shrink")
    assert ["standby", "us"] not in deployment.record()


def test_a_standby_becomes_one_of_three_sites(sandbox):
    deployment = FileDeployment(sandbox, 2, sites="eu us", standby="us")
    deployment.up()
    deployment.add_machine()
    deployment.settings["machines"][2]["site"] = "asia"
    del deployment.settings["standby"]
    deployment.write()
    deployment.up(deployment[2])
    deployment[0].ctl("apply", "--yes", "--shrink")
    assert placement(deployment) == ["eu asia us"] and ["standby", "us"] not in deployment.record()


def test_a_main_site_that_returns_empty_does_not_hide_the_standby(sandbox):
    deployment = FileDeployment(sandbox, 2, sites="eu us", standby="us")
    deployment.up()
    main, standby = deployment.machines
    main.client().set("key", "kept")
    wait_until(standby.client(deployment.settings["ports"]["server"]).dbsize, "the standby has the key")
    main.ctl("down")
    shutil.rmtree(main.folder)
    assert main.ctl("up", "--detach", "--timeout", 3, check=False).returncode
    sentinel = "%s:%d" % (standby.host, deployment.settings["ports"]["sentinel"])
    wait_until(lambda: "us (standby)" in standby.ctl("-s", sentinel, "status", check=False).stdout, "the standby knows its role")

    def follows_advice():
        """The new sentinels may have found the standby's record by themselves."""
        advice = main.ctl("check", check=False).stdout
        if "to continue with the standby's copy" in advice:
            return main.ctl("failover", "shard-1", "--force", "--yes", check=False).returncode == 0
        return "torc-ctl takeover" in advice and standby.ctl("takeover", "us", "--yes", check=False).returncode == 0

    wait_until(follows_advice, "the advice of check has worked")
    deployment.up()
    assert main.client().get("key") == b"kept"


def test_a_stale_file_undoes_neither_a_switch_nor_a_takeover(sandbox):
    deployment = FileDeployment(sandbox, 2, sites="eu us", standby="us")
    deployment.up()
    assert placement(deployment) == ["eu us"] and len(status(deployment)["sentinels"]) == 6
    deployment[0].client().set("key", "kept")
    deployment[0].ctl("switch", "us", "--yes")
    deployment.up()
    assert "since a switch or a takeover it is eu" in deployment[0].ctl("apply", "--yes", "--revert").stdout
    assert placement(deployment) == ["us eu"]

    deployment.settings["standby"] = "eu"
    deployment.write()
    assert "since a switch" not in assert_matches(deployment)
    deployment[1].ctl("down")
    deployment[0].ctl("takeover", "eu", "--yes")
    assert "Ready" in deployment[1].up()
    for port in range(deployment.settings["ports"]["sentinel"], deployment.settings["ports"]["sentinel"] + 3):
        assert "standby us" in deployment[1].client(port, decode_responses=True).execute_command("SENTINEL", "RECORD")
    assert "since a switch or a takeover it is us" in deployment[1].ctl("apply", "--yes").stdout
    assert placement(deployment) == ["eu us"] and deployment[1].client().get("key") == b"kept"
