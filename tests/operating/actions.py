"""The table of actions. Each begins in a healthy deployment and is followed by the printed advice, so any of them can be left out
of a sequence."""
import contextlib
import functools
import random
import shutil
import time

from lib import succeeds, wait_until

from .commands import COMMANDS, Row, run_command
from .promises import apply, follow_advice, state_of
from .world import SHAPES, UP, Machine, require

SEVERAL = ("three-machines", "two-sites")
ACTIONS = {}  # name -> the function, its family, and the shapes that it suits
WRITES_GO_ON_S = 0.5


class Step:
    """What an action works with, and what it tells the checks."""

    def __init__(self, world, load, seed):
        self.world, self.load, self.rng = world, load, random.Random(seed)
        self.machine = self.rng.choice(world.machines)
        self.earlier = set(load.acknowledged)
        self.at_risk = set()  # the keys whose loss the fault accounts for
        self.is_cut = False   # a primary may take writes that no replica gets, until the advice has been followed
        self.loss_names = {}  # key -> a pattern that a message must match if the key is lost
        self.accepts_loss = False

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

    def risks_latest_writes(self):
        self.at_risk |= self.load.sent() - self.earlier


def action(family, shapes=tuple(SHAPES)):
    def register(function):
        ACTIONS[function.__name__.replace("_", "-")] = function, family, shapes
        return function
    return register


# --- orderly stops ---

def stop_in_turn(step):
    for machine in step.shuffled():
        if step.rng.random() < 0.7:
            machine.must("down")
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
    for machine in step.shuffled():
        machine.must("down")
        time.sleep(WRITES_GO_ON_S)
        machine.ctl("up", "--detach", "--timeout", 5)


# --- each edit of the file, followed in each way ---

def toggle(values, name, *choices):
    values[name] = next(choice for choice in choices if choice != values.get(name))


def edit_options(step, settings):
    settings["options"]["slowlog-max-len"] = str(step.rng.randrange(200, 9999))
    settings["proxy-options"]["maxclients"] = str(step.rng.randrange(200, 900))


def edit_fixed_option(step, settings):
    settings["options"]["tcp-backlog"] = str(step.rng.randrange(200, 500))


def edit_data_files(step, settings):
    toggle(settings["options"], step.rng.choice(["dbfilename", "dbfilename", "appendfilename", "appenddirname"]), "shop", "store")


def edit_appendonly(step, settings):
    toggle(settings["options"], "appendonly", "yes", "no")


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
    toggle(settings, "shards", *step.rng.sample([1, 2, 3], 2))


def edit_copies(step, settings):
    if step.world.shape != "two-sites":
        toggle(settings, "replicas", *step.rng.sample([0, 1, 2], 2))
    settings["acks"] = step.rng.randrange(2) if settings["replicas"] >= 2 else 0


def edit_maxdisk(step, settings):
    toggle(settings, "maxdisk", *step.rng.sample(["1gb", "2gb", None], 2))
    if settings["maxdisk"] is None:
        del settings["maxdisk"]


def interrupted_apply(step):
    step.world.on_all(*UP)
    step.machine.ctl("--yes", "apply", "--shrink", "--force", interrupt_after_s=step.rng.uniform(0.1, 2))


def nothing(_):
    pass


EDITS = [edit_options, edit_fixed_option, edit_data_files, edit_appendonly, edit_second_password, edit_password, edit_tls, edit_shards,
         edit_copies, edit_ports, edit_maxdisk]
# What the operator does before the edit, and after it.
WAYS = {"apply": (nothing, lambda step: apply(step.world, machine=step.machine)), "interrupted-apply": (nothing, interrupted_apply),
        "up": (nothing, nothing), "restart-each": (nothing, restart_each), "restart-all": (nothing, restart_all),
        "while-down": (stop_in_turn, nothing)}


def edit_file(edit, before, after, step):
    before(step)
    edit(step, step.world.settings)
    step.world.write()
    after(step)


ACTIONS.update({"%s+%s" % (edit.__name__.replace("_", "-"), name): (functools.partial(edit_file, edit, *way), "edit", tuple(SHAPES))
                for edit in EDITS for name, way in WAYS.items()})


@action("edit")
def cache_gets_an_append_only_file(step):
    options = step.world.settings["options"]
    options.update(save="", appendonly="no")
    step.world.write()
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


@action("edit")
def mistake_in_the_file(step):
    before, undo = state_of(step.world), step.world.undoer()
    step.world.settings["options"].update({"slowlog-max-len": "7", "maxmemory-policy": "none-such"})
    step.world.write()
    codes = [step.machine.ctl(*UP)[0], step.machine.ctl("--yes", "apply")[0]]
    undo()
    require(all(codes) and state_of(step.world) == before, "a refusal changes nothing", codes)


# --- machines and their addresses ---

def move(step, machines, stops_first):
    if not stops_first:
        step.cut_begins()  # to the others it is a cut link
    for machine in machines if stops_first else []:
        machine.must("down")
    for machine in machines:
        step.world.change_address(machine)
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
    follow_advice(world)
    old.must("down")


# --- faults ---

def survives_a_machine(world):
    return len(world.machines) > 1 and world.settings["replicas"] > 0


def crash(step, machines):
    step.await_copies()
    step.world.note("crash of %s" % [machine.host for machine in machines])
    for machine in machines:
        machine.crash()
    options = step.world.settings["options"]
    is_on_disk = (options.get("appendonly"), options.get("appendfsync")) == ("yes", "always")
    if not is_on_disk and (len(machines) > 1 or not survives_a_machine(step.world)):
        step.at_risk, step.accepts_loss = step.load.sent(), True  # as with Redis, a crash loses what was not saved
    elif step.world.settings["replicas"] and not step.world.settings.get("acks"):
        step.risks_latest_writes()


@action("fault")
def crash_one(step):
    crash(step, [step.machine])


@action("fault", SEVERAL)
def crash_all(step):
    crash(step, step.shuffled())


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
            step.at_risk.update(keys)
            step.loss_names.update(dict.fromkeys(keys, member.group + " has lost data|all data is lost"))
    step.accepts_loss = not has_copy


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
    with contextlib.suppress(OSError):
        filler.write_bytes(bytes(step.world.disk_mb << 20))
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
    step.loss_names = dict.fromkeys(step.at_risk, "AT RISK: writes that have not reached")
    standby[0].must("--yes", "takeover", standby[0].site)
    wait_until(lambda: succeeds(step.load.write, world.client(standby[0])), "the standby takes writes")


@action("site", ["two-sites"])
def main_site_reboots_before_its_link(step):
    main, _ = sites_of(step.world)
    step.await_copies()
    step.accepts_loss = True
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
    folder, client = back_up(step), step.world.client()
    key = step.rng.choice(sorted(step.earlier))
    client.delete(key)
    require(key in step.machine.must("compare", *folder.glob("*.rdb")), "compare has its whole effect", key)
    step.machine.must("--yes", "restore", *folder.glob("*.rdb"), "--match", key)


@action("transfer")
def restore_of_a_damaged_backup(step):
    path = max(back_up(step).glob("*.rdb"))
    path.write_bytes(path.read_bytes()[:-20])
    run_command("restore", step, Row(str(path.parent), works=False, cause=path.name))
