"""The generated reference (utils/reference) says what running programs show: no field or option more, and none less."""
import re
import sys

import pytest
import redis

from lib import ROOT, Deployment, wait_until
from lib.scaling import CLUSTER_MODE

sys.path.append(str(ROOT / "utils"))
import declarations  # noqa: E402

SECTIONS = {"Cluster Info": "cluster_info"}  # titles that do not spell their section's name
UNITS = {"kb": 1 << 10, "mb": 1 << 20, "gb": 1 << 30}


def shown_fields(node):
    """Pairs of section and field. Sections that `everything` leaves out are asked for by name."""
    client = node.client(decode_responses=True)
    client.set_response_callback("INFO", str)
    found, section = set(), None
    for line in client.execute_command("INFO", "everything", *{field.section for field in declarations.fields()}).splitlines():
        if line.startswith("#"):
            section = SECTIONS.get(line[2:], line[2:].replace(" ", "").lower())
        elif line:
            found.add((section, line.partition(":")[0].removesuffix("_human")))
    return found


@pytest.mark.quick
def test_info_fields(sandbox):
    """Over a managed primary and replica, a single server, both kinds of proxy and a sentinel."""
    deployment = Deployment(sandbox, {"one": 2}, sentinels=1, use_ctl=True, tolerant=True,
                            server_options=[*CLUSTER_MODE, "--appendonly", "yes"]).start(replicate=False)
    single = sandbox.server()
    pool = sandbox.proxy("--pool", "a", single.address)
    for proxy in deployment.proxy, pool:
        proxy.client().set("key", "text")
        proxy.client().pipeline(transaction=False).incr("key").execute(raise_on_error=False)  # for errorstats
    nodes = {"server": [*deployment.servers, single], "proxy": [deployment.proxy, pool], "sentinel": deployment.sentinels}
    wait_until(lambda: any(server.info("replication").get("master_link_status") == "up" for server in deployment.servers),
               "the replica is in sync")

    problems = []
    for program, group in nodes.items():
        shown = set().union(*map(shown_fields, group))
        declared = [field for field in declarations.fields() if program in field.programs]
        problems += ["the %s shows %s in %s, which is not declared" % (program, name, section) for section, name in sorted(shown)
                     if not any(field.section == section and field.matches(name) for field in declared)]
        problems += ["the %s does not show %s in %s" % (program, field.name, field.section) for field in declared
                     if field.is_always_shown and not any(field.section == section and field.matches(name) for section, name in shown)]
    assert not problems, "correct %s and run utils/reference:\n%s" % (declarations.FIELDS, "\n".join(problems))


@pytest.mark.quick
def test_fields_of_rare_states_are_in_the_code():
    """The test above cannot see that a field such as `loading_eta_seconds` was removed."""
    code = "".join(declarations.sources().values())
    rare = [field.name.partition("<")[0] for field in declarations.fields() if not field.is_always_shown]
    assert rare and [name for name in rare if name not in code] == []


@pytest.mark.quick
@pytest.mark.parametrize("program", ["server", "proxy"])
def test_options_and_defaults(sandbox, program):
    """CONFIG GET has exactly the declared options, with their declared defaults."""
    node = server = sandbox.server()
    if program == "proxy":
        node = sandbox.proxy("--shard", "a", server.address, "0-16383")
    declared = declarations.options(program)
    names = {name for option in declared for name in (option.name, option.alias)}
    shown = node.client().config_get("*")
    forwarded = server.client().config_get("*") if program == "proxy" else {}
    assert [name for name in shown if name not in names and name not in forwarded] == []

    given = {str(word)[2:] for word in node.command()} | {"maxclients"}  # the limit of open files may lower it
    for option in declared:
        if option.kind == "LINE":
            continue
        value = (node.client().config_get(option.name) if option.is_hidden else shown)[option.name]
        if option.name not in given and option.kind not in ("CUSTOM", "WORDS"):
            size = re.fullmatch(r"(\d+)([kmg]b)", option.default)
            assert value == (str(int(size[1]) * UNITS[size[2]]) if size else option.default), option.name


def test_fixed_options(sandbox):
    """CONFIG SET refuses to flip a server's yes/no option exactly if the page says Fixed."""
    client = sandbox.server().client()
    for option in declarations.options("server"):
        if option.kind == "BOOL" and not option.refused and not option.name.startswith("tls-"):  # those need certificates
            try:
                is_changed = client.config_set(option.name, "no" if option.default == "yes" else "yes")
                client.config_set(option.name, option.default)
            except redis.ResponseError:
                is_changed = False
            assert is_changed != option.is_fixed, option.name


@pytest.mark.quick
def test_sentinel_takes_its_declared_options(sandbox):
    """A sentinel has no CONFIG GET, so it is started with the declared default of each option."""
    defaults = ["%s %s" % (option.name, option.default) for option in declarations.options("sentinel") if option.default]
    assert len(defaults) > 20
    assert sandbox.sentinel(config=defaults).info("clients")["connected_clients"] >= 1


@pytest.mark.quick
def test_proxy_conf_has_every_option():
    described = re.findall(r"^(?:# )?([a-z-]+) ", (ROOT / "proxy" / "proxy.conf").read_text(), re.M)
    own = [option.name for option in declarations.options("proxy") if not option.name.startswith("tls-")]  # it refers to redis.conf
    assert [name for name in own if name not in described] == []
