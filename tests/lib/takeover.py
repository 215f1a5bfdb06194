"""A deployment with the main site "eu" and the standby "us", whose copies of the shards can be stopped one by one."""
from .repair import wait_until_caught_up
from .scaling import events
from .wait import wait_until


class TwoSites:
    """`main[group]` is the first of a group's `places`, and `copies[group]` the last."""

    def __init__(self, sites, groups=("shard1", "shard2", "shard3"), places="eu us", **settings):
        self.sites = sites
        self.deployment = sites.deployment(dict.fromkeys(groups, places), "eu us", proxies="eu us", tolerant=True, **settings).start()
        self.main = {name: servers[0] for name, servers in self.deployment.groups.items()}
        self.copies = {name: servers[-1] for name, servers in self.deployment.groups.items()}
        self.deployment.order("standby", "us")
        self.catch_up(*groups)

    def catch_up(self, *groups):
        for group in groups:
            wait_until_caught_up(self.main[group], self.copies[group])

    def stall(self, group):
        """The copy gets all writes so far, and no later one. It still gets the record."""
        self.catch_up(group)
        self.copies[group].run("CONFIG", "SET", "masteruser", "unknown", "masterauth", "wrong")
        self.copies[group].run("CLIENT", "KILL", "TYPE", "master")
        wait_until(lambda: not self.copies[group].follows(self.main[group]), "the copy has lost its link")

    def end_stalls(self):
        for copy in self.copies.values():
            copy.run("CONFIG", "SET", "masteruser", "", "masterauth", "")

    def destroy_main_site(self):
        self.sites.cut("eu")
        for node in self.deployment.nodes_at("eu"):
            node.kill()
        self.end_stalls()

    def take_over(self):
        """Returns the events that the command has printed."""
        self.deployment.ctl_machine = self.sites["us"]
        self.deployment.sentinels.sort(key=lambda sentinel: self.sites.site_of(sentinel) != "us")
        self.deployment.proxy = self.deployment.proxies["us"]
        output = self.deployment.order("--json", "takeover", "us")
        self.deployment.wait_for_writes()
        return events(output)

    def listed_findings(self):
        wait_until(lambda: "may grow" not in self.deployment.ctl("transactions").output, "all audits have ended")
        return findings(events(self.deployment.order("--json", "transactions")))


def findings(printed):
    """The sentence and the key names of each half-applied change among the events."""
    return [(event["finding"], [key["name"] for key in event["keys"]]) for event in printed if "finding" in event]
