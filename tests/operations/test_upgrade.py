"""`torc-ctl upgrade`, and the restart of a process by SHUTDOWN RESTART."""
import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import threading

import pytest
import redis

from lib import TIMEOUT_S, Counters, Deployment, page_blocks, wait_until
from lib.certificates import Certificates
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


@pytest.mark.no_save_points
def test_it_stops_at_a_process_that_does_not_come_back(sandbox):
    """The servers' program is replaced by another file of the same release, which is damaged at first. Then the data is."""
    site = Installation(sandbox, {"one": 2}, sandbox.build)
    deployment = site.deployment
    primary, (replica,) = deployment.primary("one"), deployment.replicas("one")
    run_id = primary.info("server")["run_id"]
    write_as_release(sandbox.program("torc-server"), sandbox.folder / "torc-server", VERSION)
    os.truncate(sandbox.folder / "torc-server", 8192)
    site.install(sandbox.folder, deployment.servers)
    site.assert_refused("would not start again")
    write_as_release(sandbox.program("torc-server"), sandbox.folder / "torc-server", VERSION)
    deployment.set_acks(1, "one")
    site.assert_refused("one needs all its replicas for each write")
    deployment.set_acks(0, "one")
    with contextlib.closing(primary.connect()) as tool:
        tool.run("TRANSFER", "CLAIM", "restore")
        site.assert_refused("a restore is running")

    deployment.wait_until_check_passes()
    (replica.folder / "dump.rdb").write_text("damaged")
    status, output = site.upgrade("--timeout", 3)
    assert status == 1 and "the server %s has not come back" % replica.address in output, output
    assert replica.wait() != 0 and primary.info("server")["run_id"] == run_id
    status, output = site.upgrade("--force", "--timeout", 1)
    assert status == 1 and replica.address + " does not answer" in output, output

    (replica.folder / "dump.rdb").unlink()
    deployment.recover()
    deployment.wait_until_check_passes()
    assert deployment.order(*site.words).count("Restarting") == 1 and primary.info("server")["run_id"] != run_id


@pytest.mark.no_save_points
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
    """Its processes are children of `up`. Writes need the one server in zone b, so there is downtime. All ports have TLS."""
    def install(version):
        for name in [*PROGRAMS, "torc-ctl"]:
            write_as_release(build / name, sandbox.build / name, version)

    build, sandbox.build = sandbox.build, sandbox.folder / "bin"
    sandbox.build.mkdir()
    install(OLD)
    tls = Certificates(sandbox.folder / "tls", "ec")
    deployment = FileDeployment(sandbox, zones="aab", acks=1, acks_zone="other", down_after_milliseconds=10000,
                                tls={"cert-file": tls.path("node.crt"), "key-file": tls.path("node.key"), "ca-cert-file": tls.path("ca.crt")})
    deployment.up()
    deployment[0].client(**tls.client_options()).set("key", "value")
    deployment.password = "another secret"
    (sandbox.folder / "password").write_text("a secret\nanother secret\n")
    deployment.settings.update({key: {"timeout": 1000} for key in ("options", "sentinel-options", "proxy-options")})
    deployment.write()
    deployment[0].ctl("--yes", "apply")
    install(VERSION)
    assert "no replica to spare in another zone" in deployment[0].ctl("--yes", "upgrade", check=False).stdout
    assert deployment[0].ctl("--yes", "upgrade", "--force").stdout.count("Restarting") == 9
    for machine in deployment.machines:
        client = machine.client(**tls.client_options())
        assert client.info("server")["torc_version"] == VERSION and client.get("key") == b"value"

    assert "The loss of the zone" in deployment[0].ctl("check").stdout
    page = "".join(block.commands for block in page_blocks("upgrade.md", "Restart by hand"))
    sentinel_loop, server_loop = re.findall(r"until \$CTL.*", page)
    sentinel = "%s:%d" % (deployment[0].host, deployment.settings["ports"]["sentinel"])
    subprocess.run(["sh", "-c", sentinel_loop.replace("127.0.0.1:26379", sentinel) + "\n" + server_loop], timeout=TIMEOUT_S, check=True,
                   env={**os.environ, "CTL": " ".join(deployment[0].command()), "SENTINELS": sentinel})


def test_unsaved_settings_are_found_before_any_restart(sandbox):
    """The processes have no configuration file, and speak only TLS."""
    site = Installation(sandbox, {"one": 2}, tls=Certificates(sandbox.folder / "tls", "ec"))
    deployment, server = site.deployment, site.deployment.servers[1]
    site.install(sandbox.build)
    wait_until(lambda: deployment.ctl("--yes", "user", "set", "shop", "on", ">secret", "+@all").status == 0, "the user is shared")
    deployment.order("config", "set", "maxmemory-samples", 9)
    for node, name, change, undo in [
            (server, "user guest", "ACL SETUSER guest on", "ACL DELUSER guest"),
            (server, "replica-priority", "CONFIG SET replica-priority 7", "CONFIG SET replica-priority 100"),
            (deployment.sentinels[2], "timeout", "SENTINEL OPTIONS SET timeout 900", "SENTINEL OPTIONS SET timeout 0"),
            (deployment.proxy, "timeout", "CONFIG SET timeout 900", "CONFIG SET timeout 0")]:
        node.run(*change.split())
        site.assert_refused("%s would undo what was changed at run time: %s." % (node.address, name), "--force")
        node.run(*undo.split())
    server.run("ACL", "SETUSER", "shop", "off")
    assert check_restart(server.client())["unsaved"] == "user shop"
    server.run("ACL", "SETUSER", "shop", "on")

    deployment.wait_until_check_passes()
    with Counters(deployment, 2) as counters:
        deployment.order(*site.words)
        counters.wait_for_progress()
    counters.assert_undisturbed()
    assert set(site.field("torc_version")) == {VERSION}
    assert server.client(username="shop", password="secret").config_get("maxmemory-samples") == {"maxmemory-samples": "9"}


def check_restart(client):
    words = [word.decode() for word in client.execute_command("SHUTDOWN RESTART", "CHECK")]
    return dict(zip(words[::2], words[1::2]))


def start_from_file(sandbox, kind, lines="", words=()):
    """Returns the file, and a client that keeps one connection."""
    port, path = sandbox.port(), sandbox.folder / "torc.conf"
    shard = "threads 2\nshard one %s 0-16383\n" % sandbox.server().address if kind == "proxy" else ""
    path.write_text("bind 127.0.0.1\nport %d\n%s%s" % (port, shard, lines))
    sandbox.spawn(kind, sandbox.program("torc-" + kind), path.name, *words, cwd=sandbox.folder)

    def connect():
        with contextlib.suppress(redis.RedisError):
            client = redis.Redis("127.0.0.1", port, single_connection_client=True, socket_timeout=TIMEOUT_S)
            return client.ping() and client

    return path, wait_until(connect, "it answers")


@pytest.mark.parametrize("kind", ["server", "sentinel", "proxy"])
def test_the_check_finds_what_would_stop_the_start(sandbox, kind):
    path, client = start_from_file(sandbox, kind)
    good = path.read_text()
    (sandbox.folder / "users.acl").write_text("user shop on +no-such-command\n")
    cases = {"requirepas swordfish": "requirepas", "logfile absent/log": "absent/log",
             "tls-port 1\ntls-cert-file absent.crt\ntls-key-file absent.key\ntls-auth-clients no": "absent."}
    if kind != "proxy":
        cases.update({"dir absent": "absent", "aclfile users.acl": "users.acl"})
    for lines, text in cases.items():
        path.write_text(good + lines + "\n")
        problem = check_restart(client)["problem"]
        assert text in problem and "swordfish" not in problem, lines
    path.write_text(good)
    assert check_restart(client)["problem"] == ""


@pytest.mark.parametrize("kind", ["server", "sentinel", "proxy"])
def test_a_process_serves_and_stops_cleanly_during_a_slow_check(sandbox, kind):
    path, client = start_from_file(sandbox, kind)
    pid, address = client.info("server")["process_id"], client.connection_pool.connection_kwargs
    os.mkfifo(sandbox.folder / "slow.conf")
    path.write_text(path.read_text() + "include slow.conf\n")
    with socket.create_connection((address["host"], address["port"]), TIMEOUT_S) as asking:
        asking.sendall(b"SHUTDOWN RESTART CHECK\r\n")
        with open(sandbox.folder / "slow.conf", "wb"):  # returns when the installed program reads it
            assert client.ping()
            os.kill(pid, signal.SIGTERM)
            if kind == "sentinel":  # a server leaves its connections to the end of the process
                assert asking.recv(1) == b""
            elif kind == "proxy":  # it answers what it has received
                assert re.search(rb"problem\r\n\$[1-9]", asking.makefile("rb").read())
    assert os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT).si_status == 0


@pytest.mark.parametrize("kind", ["server", "proxy"])
def test_a_change_is_unsaved_until_the_next_start_would_have_it(sandbox, kind):
    path, client = start_from_file(sandbox, kind, words=["--timeout", 800])
    client.config_set("requirepass", "secret")
    client.auth("secret")
    assert check_restart(client)["unsaved"] == ("requirepass, user default" if kind == "server" else "requirepass")
    path.write_text(path.read_text() + "requirepass secret\n")
    assert check_restart(client)["unsaved"] == ""
    client.config_set("loglevel", "warning", "timeout", 900)
    client.config_rewrite()
    path.write_text(path.read_text().replace("warning", "verbose"))  # a later edit is meant to take effect
    assert check_restart(client)["unsaved"] == "timeout"  # the argument overrides the file


@pytest.mark.parametrize("kind, has_acl_file", [("server", False), ("server", True), ("sentinel", True)])
def test_users_are_unsaved_until_their_file_is_written(sandbox, kind, has_acl_file):
    users = sandbox.folder / "users.acl"
    users.write_text("user former on\n")
    path, client = start_from_file(sandbox, kind, "aclfile users.acl\n" if has_acl_file else users.read_text())
    client.execute_command("ACL", "SETUSER", "shop", "on", ">secret")
    client.execute_command("ACL", "DELUSER", "former")
    assert check_restart(client)["unsaved"] == "user former, user shop"
    client.execute_command(*(("CONFIG", "REWRITE") if kind == "server" else ("SENTINEL", "FLUSHCONFIG")))
    if has_acl_file:
        assert check_restart(client)["unsaved"] == "user former, user shop"
        client.execute_command("ACL", "SAVE")
    edited = users if has_acl_file else path
    edited.write_text(edited.read_text().replace("user shop on", "user shop off"))
    assert check_restart(client)["unsaved"] == ""


def test_temporary_users_leave_nothing_behind(sandbox):
    _, client = start_from_file(sandbox, "server")
    before, pipeline = client.info("memory")["used_memory"], client.pipeline(transaction=False)
    for number in range(2000):
        name = "%0500d" % number
        pipeline.execute_command("ACL", "SETUSER", name, "on").execute_command("ACL", "DELUSER", name)
    pipeline.execute()
    wait_until(lambda: client.info("memory")["used_memory"] < before + 500_000, "the users' memory is free")
    client.execute_command("ACL", "SETUSER", "saved", "on")
    client.config_rewrite()
    client.execute_command("ACL", "DELUSER", "saved")
    assert check_restart(client)["unsaved"] == "user saved"


def test_the_proxy_restarts_only_for_a_user_with_that_right(sandbox):
    server = sandbox.server(password="secret")
    server.run("ACL", "SETUSER", "shop", "on", ">shop", "+@all", "-@dangerous")
    server.run("ACL", "SETUSER", "admin", "on", ">admin", "+@all")
    proxy = sandbox.proxy("--shard", "one", server.address, "0-16383", "--server-password", "secret")
    for client in (proxy.client(), proxy.client(username="shop", password="shop")):
        for words in ((), ("CHECK",)):
            with pytest.raises(redis.exceptions.NoPermissionError):
                client.execute_command("SHUTDOWN RESTART", *words)
    admin = proxy.client(username="admin", password="admin")
    assert check_restart(admin)["problem"] == ""
    with pytest.raises(redis.ResponseError, match="does not pass on"):
        admin.execute_command("SHUTDOWN")


def test_the_second_release_is_restarted_by_hand(sandbox, second_release):
    site = Installation(sandbox, {"one": 3}, second_release)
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


@pytest.mark.quick
def test_a_process_finds_the_release_in_its_installed_program(sandbox):
    """That depends on where the linker has put the note."""
    words = sandbox.server().connect().run("SHUTDOWN", "RESTART", "CHECK")
    assert words[words.index(b"installed") + 1].startswith(VERSION.encode())
