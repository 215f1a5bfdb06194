"""The table of the commands that need no action of their own: when each must work, and what shows its effect."""
import collections
import dataclasses
from typing import Callable

import yaml

from .promises import state_of
from .world import require


@dataclasses.dataclass
class Row:
    """`has_effect` gets the new record and the output. A command that does not work must refuse, and name `cause`."""
    arguments: str = ""
    has_effect: Callable = None
    works: bool = True
    cause: str = ""


def says(*parts):
    return lambda _, text: all(part in text for part in parts)


def count_slots(ranges):
    return sum(int(part.split("-")[-1]) - int(part.split("-")[0]) + 1 for part in ranges.replace(",", " ").split())


def is_spread(record):
    """No primary has a replica on a machine with two primaries fewer than its own."""
    host = {member.id: member.address.split(":")[0] for member in record.members}
    primaries = collections.Counter(host[group.primary_id] for group in record.groups.values())
    return all(primaries[host[record.groups[member.group].primary_id]] - primaries[host[member.id]] < 2
               for member in record.members if member.id not in record.standby_members)


def rows(step):
    world, old = step.world, step.world.record()
    group, number = step.rng.choice(sorted(old.groups)), step.rng.randrange(1, 9999)
    members = [member for member in old.members if member.group == group]
    chosen, primary_id = step.rng.choice(members), old.groups[group].primary_id
    member, addresses = chosen.address, [one.address for one in old.members]
    replicas = [one for one in members if one.id != primary_id and one.id not in old.standby_members]
    primary_ids = {one.primary_id for one in old.groups.values()}
    servers = [client for address, client in world.clients("server").items() if address in addresses]
    run_ids = {server.info("server")["run_id"] for server in servers}
    main_site, other_site = ("us", "eu") if old.standby == "eu" else ("eu", "us")
    has_standby = old.standby is not None
    return {
        "abandon": Row("", says("No restore or import")),
        "acks": Row(group + " 1", lambda new, _: new.groups[group].acks == 1, bool(replicas), "replica"),
        "add": Row("%s %s" % (min(old.groups), member), lambda new, _: len(new.members) == len(old.members),
                   group == min(old.groups), "group"),
        "add-shard": Row("again=" + member, works=False, cause="member of " + group),
        "cancel": Row("", says("No migration")),
        "colocate": Row("on --lapse %d" % (number + 60), lambda new, _: "\ncolocation %d " % (number + 60) in new.text),
        "config": Row("set slowlog-max-len %d" % number,
                      lambda *_: all(one.config_get("slowlog-max-len") == {"slowlog-max-len": str(number)} for one in servers)),
        "create": Row("again=" + member, works=False, cause="member of " + group),
        "describe": Row("", lambda _, text: all(yaml.safe_load(text)[name] == world.settings[name] for name in ("shards", "replicas"))),
        "drill": Row("", says(*old.groups), has_standby, "no standby"),
        "failover": Row(group, lambda new, _: new.groups[group].primary_id != primary_id, bool(replicas), "replica"),
        "home": Row("%s %s" % (group, main_site), lambda new, _: "\nhome %s %s" % (group, main_site) in new.text, has_standby, "site"),
        "locate": Row(member, lambda new, _: [one.address for one in new.members] == addresses),
        "move": Row(group + " 0-999", lambda new, _: new.slots[group].startswith("0-")),
        "pin": Row("order:1*", lambda new, _: "\npins order:1*" in new.text),
        "rebalance": Row("", lambda new, _: all(abs(count_slots(ranges) - 16384 / len(new.slots)) < 2 for ranges in new.slots.values())),
        "reclaim": Row("", says("has reclaimed its space")),
        "recover": Row(works=False, cause="not lost"),
        "remove": Row("%s %s" % (group, member), lambda new, _: member not in [one.address for one in new.members],
                      chosen.id != primary_id and len(replicas) - (chosen in replicas) >= old.groups[group].acks,
                      "primary" if chosen.id == primary_id else "ack"),
        "remove-shard": Row(group, lambda new, _: group not in new.groups, len(old.groups) > 1, "shard"),
        "role": Row("set role%d +ping" % number,
                    lambda *_: all(world.client(one).execute_command("ACL", "GETROLE", "role%d" % number) for one in world.machines)),
        "slots": Row("%s %s" % (group, old.slots[group].replace(" ", ",")), lambda new, _: new.slots == old.slots),
        "spread": Row("", lambda new, _: is_spread(new)),
        "standby": Row("--none", lambda new, _: new.standby is None),
        "status": Row("", says(*addresses)),
        "switch": Row(other_site, lambda new, _: new.standby == main_site, has_standby, "no standby"),
        "takeover": Row(other_site, works=False, cause="site"),
        "top": Row("--count 1", says(*addresses)),
        "transactions": Row("", says("No transaction")),
        "unpin": Row("order:1*", lambda new, _: "\npins order:1*" not in new.text),
        "upgrade": Row("--force", lambda *_: {one.info("server")["run_id"] for one in servers} == run_ids),  # no new release is installed
        "user": Row("set app%d on >secret +ping" % number,
                    lambda *_: all(world.client(one, username="app%d" % number, password="secret").ping() for one in world.machines)),
        "verify": Row("", says(*(one.address + " equals" for one in old.members if one.id not in primary_ids)), len(members) > 1, "replica"),
        "watch": Row("", says("migration")),
    }


COMMANDS = ("abandon acks add add-shard cancel colocate config create describe drill failover home locate move pin rebalance reclaim recover "
            "remove remove-shard role slots spread standby status switch takeover top transactions unpin upgrade user verify watch").split()


def run_command(name, step, row=None):
    """If it makes the deployment differ from the file, the advice brings it back."""
    row, before = row or rows(step)[name], state_of(step.world)
    step.world.may_shrink |= name in ("acks", "home")  # the file takes back what they have added
    code, text = step.machine.ctl("--yes", name, *row.arguments.split())
    if row.works:
        require(code == 0 and row.has_effect(step.world.record(), text), name + " has its whole effect", text)
        step.world.on_done()
    else:
        require(code == 1 and row.cause in text, name + " refuses, and names the cause", text)
        require(state_of(step.world) == before, "a refusal changes nothing", text)
