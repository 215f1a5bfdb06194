"""`torc-ctl upgrade`, and the restart of a process by SHUTDOWN RESTART."""
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import threading

import pytest
import redis

from lib import TIMEOUT_S, Counters, Deployment, wait_until
from lib.file_deployment import FileDeployment
from lib.releases import VERSION, write_as_release

OLD = "0.2.9"
PROGRAMS = ["torc-server", "torc-sentinel", "torc-proxy"]


def link(path, target):
    path.unlink(missing_ok=True)
    path.symlink_to(target)


def program_name(node):
    return os.path.basename(node.program)


def end_with_sandbox(sandbox, proxy):
    """The proxy's successors are no children of the test."""
    def kill():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            os.kill(int((proxy.folder / "pid").read_text()), signal.SIGKILL)

    proxy.options += ["--pidfile", proxy.folder / "pid"]
    sandbox.on_close(kill)


class Installation:
    """A deployment whose processes start from links, which `install` points to another release."""

    def __init__(self, sandbox, groups, old=None, **settings):
        self.sandbox, self.old = sandbox, old or sandbox.folder / "old"
        if not old:
            self.old.mkdir()
            for name in PROGRAMS:
                write_as_release(sandbox.program(name), self.old / name, OLD)
        self.deployment = Deployment(sandbox, groups, use_ctl=True, tolerant=True, **settings)
        self.nodes = [*self.deployment.sentinels, *self.deployment.servers, self.deployment.proxy]
        for node in self.nodes:
            node.program = str(node.folder / program_name(node))
        self.install(self.old)
        end_with_sandbox(sandbox, self.deployment.proxy)
        self.deployment.start(replicate=False)
        self.words = ["upgrade", "--proxies", self.deployment.proxy.address]

    def install(self, folder, nodes=None):
        for node in nodes or self.nodes:
            link(pathlib.Path(node.program), folder / program_name(node))

    def field(self, name):
        return [node.info("server")[name] for node in self.nodes]

    def upgrade(self, *words):
        return self.deployment.ctl("--yes", *self.words, *words)

    def assert_refused(self, text, *words):
        before = self.field("run_id")
        status, output = self.upgrade(*words)
        assert status == 1 and text in output and self.field("run_id") == before, output

    @contextlib.contextmanager
    def upgrading(self, *words):
        """Yields the tool, and its events."""
        command = [self.deployment.ctl_program, "-s", self.deployment.sentinel_addresses(), "--yes", "--json", *self.words, *words]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as tool:
            try:
                yield tool, map(json.loads, tool.stdout)
            finally:
                tool.kill()


@contextlib.contextmanager
def newcomers(proxy):
    """Clients that connect for one write each. Yields the list of their errors."""
    errors, stopping = [], threading.Event()

    def run():
        while not stopping.wait(0.005):
            try:
                with contextlib.closing(proxy.client(single_connection_client=True)) as client:
                    client.incr("newcomers")
            except redis.RedisError as error:
                errors.append(str(error))

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield errors
    finally:
        stopping.set()
        thread.join()


def test_an_interrupted_upgrade_is_finished_and_disturbs_no_client(sandbox):
    """The servers have no persistence, so the data survives only on the members that are running."""
    site = Installation(sandbox, {"one": 3, "two": 3}, server_options=["--cluster-enabled", "yes"])
    deployment = site.deployment
    for group in deployment.groups:
        deployment.set_acks(1, group)
    primaries = [deployment.primary(group) for group in deployment.groups]
    site.install(sandbox.build, site.nodes[:-2] + site.nodes[-1:])
    site.assert_refused("installed for the server " + site.nodes[-2].address)
    site.install(sandbox.build)
    assert deployment.ctl("--dry-run", *site.words).output.count(" -> " + VERSION) == len(site.nodes)
    assert set(site.field("torc_version")) == {OLD}

    with Counters(deployment, 4) as counters, newcomers(deployment.proxy) as errors:
        with site.upgrading() as (_, events):
            first = [next(events)["text"] for _ in range(4)]
        assert set(first[:3]) == {sentinel.address for sentinel in deployment.sentinels}
        assert first[3] in {replica.address for replica in deployment.replicas("one")}
        wait_until(lambda: deployment.ctl("check").status == 0, "the step that had begun has ended")
        output = deployment.order(*site.words)
        counters.wait_for_progress()
    assert not any("Restarting the %s %s" % (kind, address) in output for kind in ("sentinel", "server") for address in first)
    counters.assert_undisturbed()
    assert errors == []
    assert set(site.field("torc_version")) == {VERSION}
    assert "did not get its role back" in output or [deployment.primary(group) for group in deployment.groups] == primaries
    assert "Restarting" not in deployment.order(*site.words)


def test_it_stops_at_a_process_that_does_not_come_back(sandbox):
    """The servers' program is replaced by another file of the same release, which is damaged."""
    site = Installation(sandbox, {"one": 2}, sandbox.build)
    deployment = site.deployment
    primary, (replica,) = deployment.primary("one"), deployment.replicas("one")
    run_id = primary.info("server")["run_id"]
    write_as_release(sandbox.program("torc-server"), sandbox.folder / "torc-server", VERSION)
    os.truncate(sandbox.folder / "torc-server", 8192)
    site.install(sandbox.folder, deployment.servers)
    deployment.set_acks(1, "one")
    site.assert_refused("one needs all its replicas for each write")
    deployment.set_acks(0, "one")
    with contextlib.closing(primary.connect()) as tool:
        tool.run("TRANSFER", "CLAIM", "restore")
        site.assert_refused("a restore is running")

    deployment.wait_until_check_passes()
    status, output = site.upgrade("--timeout", 3)
    assert status == 1 and "the server %s has not come back" % replica.address in output, output
    assert replica.wait() != 0 and primary.info("server")["run_id"] == run_id
    status, output = site.upgrade("--force", "--timeout", 1)
    assert status == 1 and replica.address + " does not answer" in output, output

    write_as_release(sandbox.program("torc-server"), sandbox.folder / "torc-server", VERSION)
    deployment.recover()
    deployment.wait_until_check_passes()
    assert deployment.order(*site.words).count("Restarting") == 1 and primary.info("server")["run_id"] != run_id


def test_a_group_without_replicas_needs_persistence_and_force(sandbox):
    site = Installation(sandbox, {"one": 1}, sentinels=1)
    site.install(sandbox.build)
    site.deployment.proxy.client().set("key", "value")
    site.assert_refused("only --force accepts", "--timeout", 1)
    site.assert_refused("a restart would lose the data of one", "--force")
    server = site.deployment.servers[0]
    server.client().config_set("appendonly", "yes")  # its command line still says no
    wait_until(lambda: not server.info("persistence")["aof_rewrite_in_progress"], "the AOF is written")
    status, output = site.upgrade("--force")
    assert status == 0 and "with downtime" in output, output
    assert set(site.field("torc_version")) == {VERSION}
    assert site.deployment.proxy.client().get("key") == b"value"


def test_a_deployment_from_a_file_needs_no_arguments(sandbox):
    """Its processes are children of `up`. Writes need the one server in zone b, so there is downtime."""
    def install(version):
        for name in [*PROGRAMS, "torc-ctl"]:
            write_as_release(build / name, sandbox.build / name, version)

    build, sandbox.build = sandbox.build, sandbox.folder / "bin"
    sandbox.build.mkdir()
    install(OLD)
    deployment = FileDeployment(sandbox, zones="aab", acks=1, acks_zone="other", down_after_milliseconds=10000)
    deployment.up()
    deployment[0].client().set("key", "value")
    install(VERSION)
    assert "no replica to spare in another zone" in deployment[0].ctl("--yes", "upgrade", check=False).stdout
    assert deployment[0].ctl("--yes", "upgrade", "--force").stdout.count("Restarting") == 9
    for machine in deployment.machines:
        assert machine.client().info("server")["torc_version"] == VERSION and machine.client().get("key") == b"value"


def test_the_last_release_is_restarted_by_hand(sandbox, released):
    site = Installation(sandbox, {"one": 3}, released)
    deployment = site.deployment
    deployment.set_acks(1, "one")
    site.install(sandbox.build)
    site.assert_refused("which cannot restart itself")
    with Counters(deployment, 4) as counters, site.upgrading("--by-hand") as (tool, events):
        for event in events:
            if event["event"] != "restart-by-hand":
                continue
            (node,) = (node for node in site.nodes if node.address == event["text"])
            assert node is not deployment.primary("one")
            if node is deployment.proxy:
                node.signal(signal.SIGUSR2)
            else:
                node.stop()
                node.start_listening()
        assert tool.wait(TIMEOUT_S) == 0
    counters.assert_nothing_lost()
    assert [error for error in counters.errors if "was replaced" not in error] == []
    assert set(site.field("torc_version")) == {VERSION}


@pytest.mark.parametrize("kind", ["server", "sentinel"])
def test_a_restart_keeps_the_process_id_and_leaks_nothing(sandbox, kind):
    """The file is named relative to a folder that the process has left. The sentinel is started through torc-server."""
    port = sandbox.port()
    (sandbox.folder / "data").mkdir()
    (sandbox.folder / "torc.conf").write_text("bind 127.0.0.1\nport %d\ndir %s\n" % (port, sandbox.folder / "data"))
    words = ["--sentinel"] if kind == "sentinel" else ["--oom-score-adj", "relative", "--oom-score-adj-values", 7, 7, 7]
    process = sandbox.spawn(kind, sandbox.program("torc-server"), "torc.conf", *words, cwd=sandbox.folder)
    client, runs, states = redis.Redis("127.0.0.1", port), [], []

    def new_run():
        with contextlib.suppress(redis.RedisError):
            return client.ping() and {client.info("server")["run_id"]} - set(runs)

    for _ in range(3):
        runs += wait_until(new_run, "it runs anew")
        info, own = client.info("server"), pathlib.Path("/proc/%d" % process.pid)
        states.append((info["process_id"], info["redis_mode"], (own / "oom_score_adj").read_text()))
        assert all(int((own / "fdinfo" / fd).read_text().split()[3], 8) & os.O_CLOEXEC for fd in lasting_files(own))
        with pytest.raises(redis.ConnectionError):
            client.execute_command("SHUTDOWN", "RESTART")
    assert len(set(states)) == 1 and states[0][0] == process.pid
    wait_until(new_run, "it runs anew")
    (sandbox.folder / "torc.conf").unlink()
    with pytest.raises(redis.ResponseError, match="cannot restart itself: its configuration file"):
        client.execute_command("SHUTDOWN", "RESTART")
    assert process.stop() == 0


@pytest.mark.parametrize("at_start, name, value", [("yes", "appendonly", "no"), ("no", "appendonly", "yes"),
                                                   ("no", "dbfilename", "other.rdb"), ("no", "dir", "other")])
def test_a_restart_loads_the_files_that_config_set_has_chosen(sandbox, at_start, name, value):
    server = sandbox.server("--appendonly", at_start, "--save", "" if value == "yes" else "3600 1", "--enable-protected-configs", "yes")
    client = server.client()
    (server.folder / "other").mkdir()
    client.config_set(name, str(server.folder / value) if name == "dir" else value)
    wait_until(lambda: not server.info("persistence")["aof_rewrite_in_progress"], "the AOF is written")

    def runs_anew():
        with contextlib.suppress(redis.RedisError):
            return client.ping() and client.info("server")["run_id"] != run

    for count in (1, 2):
        assert client.incr("count") == count
        run = client.info("server")["run_id"]
        with pytest.raises(redis.ConnectionError):
            client.execute_command("SHUTDOWN", "RESTART")
        wait_until(runs_anew, "it runs anew")
    assert client.get("count") == b"2"


def lasting_files(process_folder):
    """The descriptors of sockets, rings and the like. A file may be open only for a moment."""
    found = []
    for path in (process_folder / "fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            if int(path.name) > 2 and not os.readlink(path).startswith("/"):
                found.append(path.name)
    return found
