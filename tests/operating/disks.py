"""The actions that need real disks: hung, slow and filling ones, and a restart after a long history. Their keys are ballast."""
import contextlib
import re
import time

import redis

from lib import succeeds, wait_until
from lib.disks import MB
from lib.process import peak_memory_bytes

from .actions import action, down_all, down_at_once
from .promises import check_served, follow_advice

UNSYNCED_S = 3  # for so long after a disk has hung, a server may still acknowledge writes
RESUME_S = 10
STALL_S = 12
POLL_S = 0.5
VALUE_BYTES = 256 << 10
LAST_FREE_MB = 12
UNIONS = "for i = 1, 500 do redis.call('ZADD', KEYS[1], i, i) end for i = 1, 50 do redis.call('ZUNIONSTORE', KEYS[2], 1, KEYS[1]) end"


@contextlib.contextmanager
def released_afterwards(machines):
    try:
        yield [machine.device for machine in machines]
    finally:
        for machine in machines:
            machine.device.release()


def servers_of(world):
    return [(machine, port) for machine in world.machines for port in machine.ports("server")]


def log_of(machine, port):
    return (machine.folder / ("server-%d.log" % port)).read_text(errors="replace")


def count_promotions(world):
    return sum(log_of(*server).count("MASTER MODE enabled") for server in servers_of(world))


def overwrite(step, client, count, value_bytes=VALUE_BYTES):
    """With values that do not compress. From 16 keys on, each shard gets some."""
    pipeline = client.pipeline(transaction=False)
    for number in range(count):
        pipeline.set("ballast:%d" % number, step.rng.randbytes(value_bytes))
    pipeline.execute()


def holds_within(condition, timeout_s):
    deadline_s = time.monotonic() + timeout_s
    while not condition():
        time.sleep(POLL_S)
        if time.monotonic() > deadline_s:
            return False
    return True


def findings_about_disks(machine):
    """The words of `check` count, not the paths that it names."""
    return [line for line in machine.ctl("check")[1].splitlines() if re.search(r"(?i)\b(disks?|space)\b", re.sub(r"\S*/\S*", "", line))]


def is_ready_to_take_over(client):
    with contextlib.suppress(redis.RedisError):
        info = client.info()
        return info["role"] == "slave" and info["takeover_obstacle"] == "none"
    return False


@action("disk", ["three-machines"])
def disk_of_a_primary_hangs(step):
    world = step.world
    hung = step.rng.choice([machine for machine, port in servers_of(world) if world.client(machine, port).info()["role"] == "master"])
    healthy = next(machine for machine in step.shuffled() if machine is not hung)
    servers = [world.client(hung, port, socket_timeout=1) for port in hung.ports("server")]
    has_file = any(server.info("persistence")["aof_enabled"] for server in servers)
    step.cut_begins()
    with released_afterwards([hung]) as (disk,):
        world.note("the disk of %s hangs" % hung.host)
        disk.hang()
        deadline_s = time.monotonic() + RESUME_S

        def takes_writes():
            return succeeds(overwrite, step, world.client(healthy, socket_timeout=max(0.1, deadline_s - time.monotonic())), 16, 1)

        takes_writes()  # so each server has something to sync
        time.sleep(max(0, deadline_s - RESUME_S + UNSYNCED_S - time.monotonic()))
        has_resumed = holds_within(takes_writes, deadline_s - time.monotonic())
        world.expect(has_resumed or not world.settings["replicas"], "writes resume after a disk hangs", "not within %d s" % RESUME_S)
        if has_file:
            world.expect(holds_within(lambda: not any(map(is_ready_to_take_over, servers)), RESUME_S),
                         "a replica with a hung disk is not ready to take over", hung.host)
            world.expect(holds_within(lambda: any(hung.host in line for line in findings_about_disks(healthy)), RESUME_S),
                         "check names a hung disk", world.messages[-600:])


@action("disk", ["one-machine", "three-machines"])
def all_disks_stall(step):
    world, before = step.world, count_promotions(step.world)
    step.cut_begins()
    with released_afterwards(world.machines) as disks:
        world.note("all disks hang")
        for disk in disks:
            disk.hang()
        time.sleep(STALL_S)
    follow_advice(world)
    promotions = count_promotions(world) - before
    world.expect(promotions <= world.settings["shards"], "stalled disks cause no chain of failovers", "%d promotions" % promotions)


@action("disk")
def snapshots_on_slow_disks(step):
    world, before = step.world, count_promotions(step.world)
    overwrite(step, world.client(), 32 * world.settings["shards"])
    step.await_copies()
    servers = world.clients("server").values()

    def have_saved():
        check_served(world, [step.machine])
        return not any(server.info("persistence")["rdb_bgsave_in_progress"] for server in servers)

    with released_afterwards(world.machines) as disks:
        for disk in disks:
            disk.slow_down(2 * MB * world.servers_per_machine())
        for server in servers:
            succeeds(server.bgsave)  # it may be saving already
        wait_until(have_saved, "the snapshots are complete")
    world.expect(count_promotions(world) == before, "a slow disk causes no failover", "a replica was promoted")


@action("disk")
def disk_fills_up(step):
    """Another program leaves little space, and the applications overwrite a few keys until that is gone too."""
    world, disk = step.world, step.machine.device
    client = world.client(socket_timeout=2)
    step.cut_begins()
    disk.fill(LAST_FREE_MB * MB)
    try:
        was_warned = holds_within(lambda: any("maxdisk" not in line for line in findings_about_disks(step.machine)), RESUME_S)
        for _ in range(2 * LAST_FREE_MB * world.settings["shards"]):
            if not succeeds(overwrite, step, client, 16, MB // 16) or disk.free_bytes() < MB:
                world.expect(was_warned, "check warns before a disk is full", world.messages[-600:])
                break
    finally:
        disk.unfill()


@action("disk")
def restart_after_a_long_history(step):
    """Large keys have come and gone, and a board was united again and again. Little data is left."""
    world = step.world
    peaks = {server: peak_memory_bytes(server[0].pid_of(server[1])) for server in servers_of(world)}
    limits = [int(client.config_get("maxmemory")["maxmemory"]) for client in world.clients("server").values()]
    passing_mb = min([40, *(limit // 2 // MB for limit in limits if limit)])
    keys, client = ["ballast:{history}:%d" % number for number in range(passing_mb)], world.client()
    for key in keys:
        client.set(key, step.rng.randbytes(MB - 100))
    client.delete(*keys)
    client.eval(UNIONS, 2, *keys[:2])
    step.await_copies()
    log_lengths = {server: len(log_of(*server)) for server in peaks}
    step.rng.choice([down_all, down_at_once])(step)
    follow_advice(world)
    for (machine, port), before in peaks.items():
        growth_mb = (peak_memory_bytes(machine.pid_of(port)) - before) // MB
        replayed = re.findall(r"DB loaded from append only file.* ([1-9]\d*) commands", log_of(machine, port)[log_lengths[machine, port]:])
        world.expect(growth_mb < max(16, passing_mb // 2), "the memory of a start follows from the data",
                     "%s:%d took %d MB more than before the history" % (machine.host, port, growth_mb))
        world.expect(not replayed, "nothing is replayed after an orderly stop", "%s:%d ran %s commands" % (machine.host, port, replayed))
