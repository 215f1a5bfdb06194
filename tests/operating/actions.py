"""The table of actions. Each begins in a healthy deployment and is followed by the printed advice, so any of them can be left out
of a sequence."""
import concurrent.futures
import contextlib
import copy
import functools
import itertools
import os
import random
import shutil
import signal
import time
import unittest.mock

from lib import succeeds, wait_until
from lib.file_deployment import running_in

from .commands import COMMANDS, Row, run_command
from .conditions import CACHE_SERVER_MB, make_cache
from .load import KEYS, keys_of
from .promises import apply, check_can_take_over, check_served, files_set_aside, follow_advice, is_ready, state_of
from .world import SEVERAL, SHAPES, UP, Machine, require

ACTIONS = {}  # name -> the function, its family, and the shapes that it suits
WRITES_GO_ON_S = 0.5
LATE_BOOT_S = 8


class PowerCut(Exception):
    """Ends an action at a "Done" or "Ready"."""


class Step:
    """What an action works with, and what it tells the checks."""

    def __init__(self, sequence, world, load, seed):
        self.sequence, self.world, self.load, self.rng = sequence, world, load, random.Random(seed)
        self.machine = self.rng.choice(world.machines)
        self.earlier = set(load.acknowledged)
        self.at_risk = set()  # the writes whose loss the fault accounts for
        self.is_cut = False   # a primary may take writes that no replica gets, until the advice has been followed
        self.loss_names = {}  # write -> a pattern that a message must match if the write is lost
        self.accepts_loss = False
        self.may_split = False  # the fault accounts for half a transaction
        self.is_orderly = True
        self.set_aside, self.key_count = files_set_aside(world), world.client().dbsize()
        self.old_settings, self.old_passwords = copy.deepcopy(world.settings), list(world.passwords)

    def shuffled(self):
        return self.rng.sample(self.world.machines, len(self.world.machines))

    def await_copies(self):
        """Until every replica has the writes of earlier steps."""
        for client in self.world.clients("server").values():
            offset = client.info("replication")["master_repl_offset"]
            wait_until(lambda: all(replica["offset"] >= offset for replica in client.info("replication").values()
                                   if isinstance(replica, dict) and "offset" in replica), "the replicas have caught up")

    def cut_begins(self):
        self.await_copies()
        self.is_cut = self.world.settings["replicas"] > 0 and not self.world.settings.get("acks")
        self.is_orderly, self.may_split = False, self.is_cut

    def save_everywhere(self):
        """As the save points do in time."""
        self.await_copies()
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(save, self.world.clients("server").values()))

    def risks_latest_writes(self):
        self.at_risk |= self.load.sent() - self.earlier


def save(client):
    wait_until(lambda: succeeds(client.save), "SAVE works")


def fill(world, names, value_bytes):
    """With values that cost little to send and to save. A cache may refuse some of them."""
    pipeline = world.client().pipeline(transaction=False)
    for name in names:
        pipeline.eval("redis.call('SETRANGE', KEYS[1], ARGV[1], 'x') redis.call('EXPIRE', KEYS[1], 86400)", 1, name, value_bytes)
    pipeline.execute(raise_on_error=not world.has("full-cache"))


def fill_cache(world):
    def evictions():
        return world.client().info("stats")["evicted_keys"]

    before, names = evictions(), ("filling:%d" % i for i in itertools.count())
    wait_until(lambda: fill(world, itertools.islice(names, 100), 30000) or evictions() > before, "the cache is full")


def name_of(function):
    return function.__name__.replace("_", "-")


def action(family, shapes=tuple(SHAPES)):
    def register(function):
        ACTIONS[name_of(function)] = function, family, shapes
        return function
    return register


# --- orderly stops ---

def stop_in_turn(step):
    for machine in step.shuffled():
        if step.rng.random() < 0.7:
            machine.down("--yes")
        else:
            machine.shut_down()
        time.sleep(WRITES_GO_ON_S)


def start_in_turn(step):
    for count, machine in enumerate(step.shuffled()[:-1]):
        machine.ctl("up", "--detach", "--timeout", 7 if count else 1)  # long enough for an election without the others


@action("stop")
def restart_all(step):
    stop_in_turn(step)
    start_in_turn(step)


@action("stop")
def down_at_once(step):
    require(not any(code for code, _ in step.world.on_all("down")), "a procedure works", "down")
    start_in_turn(step)


@action("stop")
def down_all(step):
    step.machine.must("--yes", "down", "--all")
    require(not any(machine.programs() & {"torc-server"} for machine in step.world.machines), "down has its whole effect", "a server runs")
    start_in_turn(step)


@action("stop", SEVERAL)
def restart_each(step):
    """The operator goes on as soon as `up` succeeds. After an edit that `up` does not accept, this ends in an outage."""
    world = step.world
    is_rolling = survives_a_machine(world) and world.shape == "three-machines"  # at a site, a machine may have two of three voters
    is_reachable = step.old_passwords == world.passwords and all(
        step.old_settings.get(name) == world.settings.get(name) for name in ("tls", "replicas", "acks"))
    for machine in step.shuffled():
        machine.down(*[] if is_reachable else ["--yes"])
        if is_rolling and is_reachable:
            check_served(world, [other for other in world.machines if other is not machine])
        time.sleep(WRITES_GO_ON_S)
        if not is_reachable:
            machine.ctl("up", "--detach", "--timeout", 5)
            continue
        if is_ready((0, machine.must("up", "--detach", "--timeout", 60))):
            check_can_take_over(world, machine)
        check_served(world, [machine])


# --- each edit of the file, followed in each way ---

def toggle(values, name, *choices):
    values[name] = next(choice for choice in choices if choice != values.get(name))


def edit_options(step, settings):
    settings["options"]["slowlog-max-len"] = str(step.rng.randrange(200, 9999))
    settings["proxy-options"]["maxclients"] = str(step.rng.randrange(200, 900))


def edit_fixed_option(step, settings):
    settings["options"]["tcp-backlog"] = str(step.rng.randrange(200, 500))


def edit_data_files(step, settings):
    option = step.rng.choice(["dbfilename", "dbfilename", "appendfilename", "appenddirname"])
    toggle(settings["options"], option, "shop-" + option, "store-" + option)


def edit_appendonly(step, settings):
    toggle(settings["options"], "appendonly", *step.rng.sample(["yes", "no"], 2))
    step.world.may_shrink |= settings["options"]["appendonly"] == "no"


def edit_ports(step, settings):
    settings["ports"] = {"server": step.rng.randrange(7100, 9000), "sentinel": step.rng.randrange(26400, 27000)}


def edit_second_password(step, _):
    """Adds a line, or removes the older one."""
    old = step.world.passwords
    step.world.passwords = old[1:] or [*old, "password-%d" % len(step.world.used_passwords)]


def edit_password(step, _):
    step.world.passwords = ["password-%d" % len(step.world.used_passwords)]


def edit_tls(step, settings):
    if not settings.pop("tls", None):
        path = step.world.certificates.path
        settings["tls"] = {"cert-file": path("node.crt"), "key-file": path("node.key"), "ca-cert-file": path("ca.crt")}


def edit_shards(step, settings):
    if step.world.has("full-cache"):
        settings["shards"] += 1
        make_cache(step.world)
        step.world.may_shrink = True  # a server that had a larger share than the others may lose it
    else:
        toggle(settings, "shards", *step.rng.sample([1, 2, 3], 2))


def edit_memory(step, settings):
    """The data always fits."""
    if step.world.has("full-cache"):
        settings["memory"] = "%dmb" % (int(settings["memory"].removesuffix("mb")) + CACHE_SERVER_MB // 2)
    else:
        toggle(settings, "memory", "240mb", "18gb")


def edit_copies(step, settings):
    if step.world.shape != "two-sites":
        toggle(settings, "replicas", *step.rng.sample([0, 1, 2], 2))
    settings["acks"] = step.rng.randrange(2) if settings["replicas"] >= 2 else 0
    step.world.may_shrink |= any(settings[name] < step.old_settings.get(name, 0) for name in ("replicas", "acks"))


def edit_maxdisk(step, settings):
    toggle(settings, "maxdisk", *step.rng.sample(["1gb", "2gb", None], 2))
    if settings["maxdisk"] is None:
        del settings["maxdisk"]


def interrupted_apply(step):
    step.world.on_all(*UP)
    step.machine.ctl("--yes", "apply", *["--shrink"] * step.world.may_shrink, "--force", interrupt_after_s=step.rng.uniform(0.1, 2))


def nothing(_):
    pass


EDITS = [edit_options, edit_fixed_option, edit_data_files, edit_appendonly, edit_second_password, edit_password, edit_tls, edit_shards,
         edit_copies, edit_ports, edit_maxdisk, edit_memory]
# What the operator does before the edit, and after it.
WAYS = {"apply": (nothing, lambda step: apply(step.world, machine=step.machine)), "interrupted-apply": (nothing, interrupted_apply),
        "up": (nothing, nothing), "restart-each": (nothing, restart_each), "restart-all": (nothing, restart_all),
        "while-down": (stop_in_turn, nothing)}


def edit_file(edit, before, after, step):
    before(step)
    edit(step, step.world.settings)
    if step.world.has("two-edits"):
        others = [other for other in EDITS if other is not edit and step.sequence.suits(name_of(other) + "+up")]
        step.rng.choice(others)(step, step.world.settings)
    step.world.write()
    after(step)


ACTIONS.update({"%s+%s" % (name_of(edit), name): (functools.partial(edit_file, edit, *way), "edit", tuple(SHAPES))
                for edit in EDITS for name, way in WAYS.items()})


@action("edit")
def cache_gets_an_append_only_file(step):
    options = step.world.settings["options"]
    options.update(save="", appendonly="no")
    step.world.write()
    step.world.may_shrink = True
    with unittest.mock.patch.object(step.world, "on_done"):  # a power cut would rightly empty the cache
        follow_advice(step.world)
    del options["save"]
    options["appendonly"] = "yes"
    step.world.write()
    step.rng.choice([down_all, down_at_once, nothing])(step)


@action("edit")
def wrong_folder_in_the_file(step):
    undo = step.world.undoer()
    step.world.settings["folder"] = "disk/elsewhere"
    step.world.write()
    step.machine.ctl(*step.rng.choice([UP, ["down"], ["--yes", "down", "--all"]]))
    undo()


# --- edits that must be refused; each returns the option of the servers that it would change ---

def unknown_policy(world):
    world.settings["options"]["maxmemory-policy"] = "none-such"
    return "maxmemory-policy"


def one_socket_for_all(world):
    if world.servers_per_machine() == 1:
        return unknown_policy(world)
    world.settings["options"]["unixsocket"] = str(world.sandbox.folder / "redis.sock")
    return "unixsocket"


def too_little_memory(world):
    if world.is_cold:
        return unknown_policy(world)
    if not world.has("full-cache"):
        fill(world, ["ballast:%d" % i for i in range(8 * world.settings["shards"])], 2 << 20)
    world.settings["memory"] = "%dmb" % (CACHE_SERVER_MB // 2 * world.servers_per_machine())
    return "maxmemory"


def refused_edit(mistake, step):
    """The machine then restarts with that file. Its `up` may refuse too, or start the servers as they were."""
    world, undo = step.world, step.world.undoer()
    machine = max(step.shuffled(), key=lambda one: len(one.ports("server")))
    option, before = mistake(world), state_of(world)

    def values():
        return {(port, world.client(machine, port).config_get(option)[option]) for port in machine.ports("server")}

    old_values = values()
    world.settings["options"]["slowlog-max-len"] = "7"
    world.write()
    code, text = machine.ctl("--yes", "apply", "--force")
    redo = world.undoer()
    undo()
    require(code == 1 and state_of(world) == before and values() == old_values, "a refusal changes nothing", text)
    redo()
    if step.rng.random() < 0.7:
        machine.ctl("--yes", "down")
    code, text = machine.ctl(*UP)
    world.expect(not is_ready((code, text)) and values() <= old_values, "a restart does not apply a refused edit", (values(), text))
    undo()


ACTIONS.update({name_of(mistake): (functools.partial(refused_edit, mistake), "mistake", tuple(SHAPES))
                for mistake in (unknown_policy, one_socket_for_all, too_little_memory)})


# --- machines and their addresses ---

def move(step, machines, stops_first):
    if not stops_first:
        step.cut_begins()  # to the others it is a cut link
    for machine in machines if stops_first else []:
        machine.down()
    for machine in machines:
        step.world.change_address(machine)
    if not step.world.passwords:
        edit_password(step, None)  # a machine on a network needs one
    step.world.write()


@action("address")
def new_address(step):
    move(step, [step.machine], stops_first=False)


@action("address")
def new_address_while_down(step):
    move(step, [step.machine], stops_first=True)


@action("address", SEVERAL)
def new_addresses(step):
    move(step, step.shuffled(), stops_first=False)


@action("address", SEVERAL)
def new_addresses_while_down(step):
    move(step, step.shuffled(), stops_first=True)
    start_in_turn(step)


@action("address", SEVERAL)
def replace_machine(step):
    world, old = step.world, step.machine
    with step.load.paused():
        world.machines[world.machines.index(old)] = Machine(world, old.site)
    world.write()
    try:
        follow_advice(world)
    except PowerCut:
        old.crash()
        raise
    old.must("down")


# --- faults ---

def survives_a_machine(world):
    return len(world.machines) > 1 and world.settings["replicas"] > 0


def save_and_write(step):
    """Leaves the primaries with newer snapshots than their replicas, and with writes that no snapshot has."""
    step.save_everywhere()
    step.load.write(step.world.client(), 8)
    step.earlier = set(step.load.acknowledged)
    step.await_copies()
    save(step.world.client())
    step.load.write(step.world.client(), 24)


def account_for_crash(step):
    """The earlier writes are saved, and must stay with any settings."""
    step.is_orderly = False
    for settings in (step.old_settings, step.world.settings):
        options = settings["options"]
        if options.get("appendonly") == "no":
            step.accepts_loss = step.may_split = True
        if options.get("appendonly") == "no" or options.get("appendfsync") != "always" or (settings["replicas"] and not settings.get("acks")):
            step.risks_latest_writes()


def cut_power(step):
    world = step.world
    world.note("all machines crash")
    for machine in world.machines:
        machine.signal(signal.SIGSTOP, machine.net.pids())
    for machine in world.machines:
        machine.crash()
    account_for_crash(step)
    if world.has("late-boot"):
        world.on_all("up", "--detach", "--timeout", LATE_BOOT_S, machines=step.shuffled()[1:])


@action("crash")
def crash_a_server(step):
    save_and_write(step)
    machine, port = step.rng.choice([(machine, port) for machine in step.world.machines for port in machine.ports("server")])
    step.world.note("%s:%d crashes" % (machine.host, port))
    step.world.expects_restarts = True
    (pid,) = machine.signal(signal.SIGKILL, [machine.pid_of(port)])
    wait_until(lambda: pid not in running_in(machine.folder).values(), "the server has ended")
    account_for_crash(step)


@action("crash", SEVERAL)
def crash_one(step):
    save_and_write(step)
    step.world.note(step.machine.host + " crashes")
    step.machine.crash()
    step.is_orderly = False
    if not step.world.settings.get("acks"):
        account_for_crash(step)


@action("crash")
def crash_all(step):
    save_and_write(step)
    cut_power(step)


def hang(kind, step):
    """All processes of a kind stand still, so no application is served."""
    pids = [pid for machine in step.world.machines for name, pid in running_in(machine.folder).items() if name.startswith(kind)]
    if kind == "server":
        step.cut_begins()
    step.machine.signal(signal.SIGSTOP, pids)
    code, text = step.machine.ctl("check")
    step.machine.signal(signal.SIGCONT, pids)
    step.world.expect(code == 1, "check fails in an outage", text)


ACTIONS.update({"each-%s-hangs" % kind: (functools.partial(hang, kind), "outage", tuple(SHAPES)) for kind in ("proxy", "server")})


def delete_folder(step, pattern):
    folders = sorted(path for path in step.machine.disk.glob(pattern) if path.is_dir())
    if not folders:
        return None
    folder = step.rng.choice(folders)
    wait_until(lambda: shutil.rmtree(folder, ignore_errors=True) or not folder.exists(), "the folder is deleted")
    step.world.note("%s is deleted" % folder)
    return folder


def lose(step, pattern, has_copy):
    """Without a copy, just the keys in that folder may be lost."""
    members = [member for member in step.world.record().members if member.address.startswith(step.machine.host + ":") and not has_copy]
    with contextlib.nullcontext() if has_copy else step.load.paused():
        held = [(member, step.world.client(step.machine, member.port).keys()) for member in members]
        step.machine.must("down")
    folder = delete_folder(step, pattern)
    for member, keys in held:
        if folder.name in ("torc", "server-%d" % member.port):
            writes = {number for number in step.load.sent() if set(keys_of(number)) & set(keys)}
            step.at_risk |= writes
            step.loss_names.update(dict.fromkeys(writes, member.group + " has lost data|all data is lost"))
    step.accepts_loss = step.may_split = not has_copy


@action("fault")
def lose_machines_folder(step):
    lose(step, "torc", survives_a_machine(step.world))
    step.accepts_loss |= step.world.shape == "two-sites"  # a machine there may have two of the three voters


@action("fault")
def lose_servers_folder(step):
    lose(step, "torc/server-*", step.world.settings["replicas"] > 0)


@action("fault")
def lose_sentinels_folder(step):
    lose(step, "torc/sentinel-*", True)


@action("fault")
def lose_folder_while_running(step):
    """The data is still in memory."""
    delete_folder(step, "torc/server-*")
    if step.rng.random() < 0.5:
        step.machine.ctl("down")


@action("fault")
def down_with_full_disk(step):
    filler = step.machine.disk / "filler"
    with contextlib.suppress(OSError), open(filler, "wb", buffering=0) as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(step.machine.disk).free - (1 << 20))
        file.seek(0, os.SEEK_END)
        while file.write(bytes(1 << 20)):
            pass
    step.machine.ctl("down", interrupt_after_s=8)
    filler.unlink()


@action("fault", SEVERAL)
def cut_link(step):
    step.cut_begins()
    step.machine.net.disconnect()
    step.rng.choice(step.world.machines).ctl("up", "--detach", "--timeout", 4)
    time.sleep(step.rng.uniform(0, 3))
    step.machine.net.reconnect()


@action("fault")
def interrupted_down_and_up(step):
    step.machine.ctl("down", interrupt_after_s=step.rng.uniform(0.02, 0.5))
    step.machine.ctl(*UP, interrupt_after_s=step.rng.uniform(0.02, 1))


# --- sites ---

def sites_of(world):
    """The machines of the main site, and of the standby."""
    standby = world.record().standby
    return world.at("eu" if standby == "us" else "us"), world.at(standby)


@action("site", ["two-sites"])
def takeover_and_return(step):
    """What the old site acknowledges after its return must stay."""
    world = step.world
    main, standby = sites_of(world)
    standby[0].must("drill", "--quick")
    step.await_copies()
    if step.rng.random() < 0.5:
        world.on_all("down", machines=main)
    for machine in main:
        machine.crash()
    step.risks_latest_writes()
    step.is_orderly, step.may_split = False, True
    step.loss_names = dict.fromkeys(step.at_risk, "AT RISK: writes that have not reached")
    standby[0].must("--yes", "takeover", standby[0].site)
    wait_until(lambda: succeeds(step.load.write, world.client(standby[0])), "the standby takes writes")


@action("site", ["two-sites"])
def main_site_reboots_before_its_link(step):
    main, _ = sites_of(step.world)
    step.await_copies()
    step.is_orderly, step.accepts_loss, step.may_split = False, True, True
    step.world.sites.cut()
    for machine in main:
        machine.crash()
    step.risks_latest_writes()
    step.world.on_all("up", "--detach", "--timeout", 10, machines=main)
    step.world.sites.heal()


@action("site", ["two-sites"])
def restart_a_site(step):
    step.world.on_all("down", machines=step.world.at(step.machine.site))
    time.sleep(WRITES_GO_ON_S)


# --- the other commands ---

ACTIONS.update({name: (functools.partial(run_command, name), "command", tuple(SHAPES)) for name in COMMANDS})
ACTIONS["switch"] = (ACTIONS["switch"][0], "site", ["two-sites"])


def back_up(step):
    folder = step.world.sandbox.folder / "backup"
    shutil.rmtree(folder, ignore_errors=True)
    step.machine.must("--yes", "backup", folder)
    return folder


def replace_data(step, name, paths, interrupt_after_s=None):
    with step.load.paused():
        step.at_risk = step.load.acknowledged - step.earlier
        step.world.client().set("after-the-backup", 1)
        if interrupt_after_s:
            step.machine.ctl("--yes", name, *paths, interrupt_after_s=interrupt_after_s)
        run_command(name, step, Row(" ".join(map(str, paths)), lambda *_: not step.world.client().exists("after-the-backup")))


@action("transfer")
def backup_and_restore(step):
    replace_data(step, "restore", [back_up(step)])


@action("transfer")
def interrupted_restore(step):
    replace_data(step, "restore", [back_up(step)], step.rng.uniform(0.05, 1))


@action("transfer")
def import_files(step):
    replace_data(step, "import", sorted(back_up(step).glob("*.rdb")))


@action("transfer")
def restore_missing_keys(step):
    with step.load.paused():
        folder, client = back_up(step), step.world.client()
        key = step.rng.choice([key for key in KEYS if client.exists(key)])
        client.delete(key)
        require(key in step.machine.must("compare", *folder.glob("*.rdb")), "compare has its whole effect", key)
        step.machine.must("--yes", "restore", *folder.glob("*.rdb"), "--match", key)


@action("transfer")
def restore_of_a_damaged_backup(step):
    path = max(back_up(step).glob("*.rdb"))
    path.write_bytes(path.read_bytes()[:-20])
    run_command("restore", step, Row(str(path.parent), works=False, cause=path.name))
