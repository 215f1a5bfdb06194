"""Deployments at the sites `eu` and `us`, of which one is the standby."""
from .manual import Operator, page_blocks
from .record import Record
from .wait import succeeds, wait_until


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
