"""The sentinels' record, parsed from the reply to SENTINEL RECORD."""
import collections

Member = collections.namedtuple("Member", "group id address port flags")
Group = collections.namedtuple("Group", "epoch primary_id run_id acks acks_are_changing")


class Record:
    """groups     name -> Group
    members    a list of Member
    sentinels  id -> address
    slots      group name -> slot ranges
    settings   group name -> {option: value}
    zones      id of a server or sentinel -> zone
    standby    the standby site or None; standby_sentinels is like sentinels, and standby_members a set of ids
    generation 0 until the register is first rebuilt"""

    def __init__(self, text):
        self.text = text
        self.groups, self.members, self.sentinels, self.slots = {}, [], {}, {}
        self.settings = collections.defaultdict(dict)
        self.zones = {}
        self.standby, self.standby_sentinels, self.standby_members = None, {}, set()
        self.generation, self.deployment_id = 0, None
        for kind, name, *rest in map(str.split, (text or "").splitlines()):
            if kind == "group":
                fields = dict(zip(rest, rest[1:]))
                self.groups[name] = Group(int(fields["epoch"]), fields["primary"], fields.get("run"), int(fields["acks"]),
                                          "coming" in rest)
            elif kind == "member":
                self.members.append(Member(name, rest[0], rest[1], int(rest[1].rsplit(":", 1)[1]), rest[2:]))
            elif kind == "sentinel":
                self.sentinels[name] = rest[0]
            elif kind == "standby":
                self.standby = name
            elif kind == "standby-sentinel":
                self.standby_sentinels[name] = rest[0]
            elif kind == "standby-member":
                self.standby_members.add(rest[0])
            elif kind == "zone":
                self.zones[rest[0]] = rest[1]
            elif kind == "sentinel-zone":
                self.zones[name] = rest[0]
            elif kind == "generation":
                self.generation = int(name)
            elif kind == "deployment":
                self.deployment_id = name
            elif kind == "slots":
                self.slots[name] = " ".join(rest)
            elif kind == "setting":
                self.settings[name][rest[0]] = " ".join(rest[1:])

    def primary_port(self, group):
        return next(member.port for member in self.members if member.id == self.groups[group].primary_id)

    def member_ports(self):
        return {member.port for member in self.members}

    def ids(self):
        """The ids of all servers and sentinels."""
        return {member.id for member in self.members} | set(self.sentinels)
