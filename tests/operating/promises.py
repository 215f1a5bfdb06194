"""The operator who follows the printed advice, and the promises that are checked after each step."""
import contextlib
import functools
import re
import shlex
import shutil
import tempfile
import time

import redis

from lib import TIMEOUT_S, wait_until
from lib.file_deployment import running_in

from .world import UP, Violation, require

ONLY_SHOWS = ("status", "check", "watch", "top", "compare")
ACCEPTS_LOSS = re.compile(r"--new|failover \S+ --force|abandon|recover|takeover|accept")
# Advice for a machine that is gone for good, which is never the case here.
GIVES_UP = re.compile(r"remove|acks|cancel")
# The operator has no more cores, and cannot undelete a folder.
NOT_AN_OPTION = re.compile(r".*machine's cores.*|To bring the files back.*?\. ")
# A deployment that is smaller than the manual recommends always has these problems.
TOO_SMALL = re.compile(r"no replica|only one sentinel|fewer than three|[Nn]o failover|cannot fail over")


def is_ready(result):
    return result[0] == 0 and re.search("^Ready", result[1], re.M) and "differs" not in result[1]


def advice_in(text, accepts_loss):
    """The commands of a message that an operator can run as they are printed."""
    commands = re.findall(r"'torc-ctl (?:-f \S+ )?([^']+)'", NOT_AN_OPTION.sub("", text))
    return [command for command in dict.fromkeys(commands)
            if not command.startswith(ONLY_SHOWS) and not re.search(r"\b[A-Z]{3}", command) and not GIVES_UP.match(command) and
            (accepts_loss or not ACCEPTS_LOSS.search(command))]


def apply(world, *flags, machine=None):
    """Repeats it with each flag that it asks for."""
    code, text = (machine or world.machines[0]).ctl("--yes", "apply", *flags)
    asked = [flag for flag in ("--shrink", "--revert", "--force") if code and flag in text.splitlines()[-1] and flag not in flags]
    if asked:
        return apply(world, *flags, *asked, machine=machine)
    if code == 0:
        check_file_is_in_force(world, "apply")
    return code, text


def follow(world, machine, command):
    words = shlex.split(command)
    if words[0] == "apply":
        return apply(world, *words[1:], machine=machine)[1]
    if words[0] == "up":
        return "".join(text for _, text in world.on_all(*UP, *words[1:])) if words[1:] else ""  # each round begins with `up`
    return machine.ctl("--yes", *words)[1]


def find_trouble(world):
    """Returns what `up` or `check` has said, for each machine that is not satisfied."""
    results = dict(zip(world.machines, world.on_all(*UP)))
    trouble = {machine: result[1] for machine, result in results.items() if not is_ready(result)}
    if trouble:
        return trouble
    check_file_is_in_force(world, "up")
    code, text = world.machines[0].ctl("--json", "check", "--ignore-placement")
    problems = [line for line in re.findall(r'\{[^{}]*"fix"[^{}]*\}', text) if not re.search('"(notice|placement)"', line)]
    is_healthy = code == 0 or (problems and all(TOO_SMALL.search(line) for line in problems))
    return {} if is_healthy else {world.machines[0]: "\n".join(problems) or text}


def follow_advice(world, accepts_loss=False):
    """Runs `up` everywhere, and does what the messages say, until all machines are ready and `check` passes."""
    deadline_s, rounds = time.monotonic() + TIMEOUT_S, 0
    while trouble := find_trouble(world):
        rounds += 1
        require(rounds < 5 or time.monotonic() < deadline_s, "the advice works", "".join(trouble.values()))
        followed = set()
        for machine, text in trouble.items():
            for folder in re.findall(r"(\S+) has files that .* Move them away", text):
                shutil.move(folder, tempfile.mkdtemp(dir=machine.home))
            commands = advice_in(text, accepts_loss)
            while commands:
                command = commands.pop(0)
                if (key := (command, machine if command == "down" else None)) not in followed:
                    followed.add(key)
                    commands += advice_in(follow(world, machine, command), accepts_loss)
        time.sleep(0 if followed else 0.5)


def check_passwords(world, members):
    def works(client):
        try:
            return client.ping()
        except (redis.AuthenticationError, redis.ResponseError) as error:
            return not re.search("password|WRONGPASS|NOAUTH|Authentication", str(error))

    for password in [None, *world.used_passwords]:
        for address, client in world.clients("", password=password).items():
            if address in members or address.endswith(":6379"):
                require(works(client) == (password in world.passwords), "only the current passwords work",
                        "%s at %s" % (password, address))


def check_file_is_in_force(world, command):
    promise, record, settings = command + " has its whole effect", world.record(), world.settings
    members = {member.address for member in record.members} | {*record.sentinels.values(), *record.standby_sentinels.values()}
    require(len(record.slots) == settings["shards"] and len(record.members) == settings["shards"] * (settings["replicas"] + 1) and
            {group.acks for group in record.groups.values()} == {settings.get("acks", 0)} and
            {address.split(":")[0] for address in members} <= {machine.host for machine in world.machines}, promise, record.text)
    require(members <= set(world.clients("")) and all(machine.ports("proxy") for machine in world.machines), promise, "a process is down")
    first_port = settings.get("ports", {}).get("server", 7001)
    require(all(first_port <= member.port < first_port + 50 for member in record.members), promise, record.text)
    try:
        check_passwords(world, members)
        servers = {address: client for address, client in world.clients("server").items() if address in members}
        for clients, options in ((servers, settings["options"]), (world.clients("proxy"), settings["proxy-options"])):
            for address, client in clients.items():
                actual = {name: client.config_get(name)[name] for name in options}
                require(actual == options, promise, "%s has %s" % (address, actual))
        limit = int(settings.get("maxdisk", "0gb").removesuffix("gb")) << 30
        for machine in world.machines:
            shares = [int(client.config_get("maxdisk")["maxdisk"]) for address, client in servers.items()
                      if address.startswith(machine.host + ":")]
            require(not shares or limit - (len(shares) << 20) <= sum(shares) <= limit, promise, "maxdisk is %s" % shares)
    except redis.RedisError as error:
        raise Violation(promise, repr(error)) from error


def check_values_are_cold(world):
    """So the writes are read back from disk. The latest ones may still be on their way there."""
    members = {member.address for member in world.record().members} if world.is_cold else ()

    def is_in_force(client):
        on_disk = client.info("memory").get("disk_keys", 0)
        return 2 * on_disk >= client.dbsize() if "maxdisk" in world.settings else on_disk == 0

    for address, client in world.clients("server").items():
        if address in members:
            wait_until(functools.partial(is_in_force, client), "the values of %s are where maxdisk says" % address)


def check_writes(world, load, at_risk, loss_names):
    def read():
        with contextlib.suppress(redis.RedisError):
            for machine in world.machines:
                load.write(world.client(machine))
            return [load.missing()]
        return None

    (missing,) = wait_until(read, "every proxy serves")
    wrong = sorted(missing - at_risk)
    require(not wrong, "no acknowledged write is lost", "%d of %d, such as %s" % (len(wrong), len(load.acknowledged), wrong[:5]))
    for pattern in {loss_names[key] for key in missing if key in loss_names}:
        require(re.search(pattern, world.messages), "a loss is named", pattern)
    load.acknowledged -= missing


def check_no_crash(world):
    signs = b"BUG REPORT|panic: " + (b"" if world.has_interrupted_down else b"|has ended, and will be started again")
    for path in (path for machine in world.machines for path in machine.folder.glob("*.log")):
        require(not re.search(signs, path.read_bytes()), "no process crashes", path)


def state_of(world):
    """What a command that refuses must leave as it is."""
    record = world.record()
    return (sorted((member.group, member.address) for member in record.members), record.slots, record.standby,
            {name: group.acks for name, group in record.groups.items()}, re.findall("^(?:pins|home) .*", record.text, re.M),
            [running_in(machine.folder) for machine in world.machines],
            {path: path.read_text() for machine in world.machines for path in machine.folder.glob("*/torc.conf")})
