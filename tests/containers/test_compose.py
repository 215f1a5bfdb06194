"""Runs whole deployments: the Compose files in packaging, that of release 0.2.0, and `torc-ctl up` without arguments."""
import pathlib

import pytest
import redis
import yaml

from lib import ROOT, succeeds, wait_until
from lib.containers import USERS, Names, Service, built_image, released_image, run_block
from lib.debian_tree import output
from lib.manual import page_blocks

EXAMPLE = ROOT / "packaging/example"
DATA = {b"key%d" % i: b"%d" % i for i in range(20)}
LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)"


def shipped(name):
    return (ROOT / "packaging" / name).read_text()


class Project:
    """Does the work of Compose. Its containers keep their volumes."""

    def __init__(self, sandbox, network):
        self.sandbox, self.network, self.names = sandbox, network, Names(sandbox)
        self.containers, self.volumes, self.secret = {}, {}, sandbox.folder / "secret"

    def up(self, text, password, image=None, secret=None):
        """As `up --wait`. Each container is new and has a new address. The file lists it after those that it depends on."""
        file = yaml.safe_load(text.replace("${TORC_PASSWORD:?choose a password}", password).replace("$$", "$"))
        self.secret.write_text(secret or password, encoding="utf-8")
        for name, service in file["services"].items():
            assert (service["read_only"], service["cap_drop"], service["security_opt"]) == (True, ["ALL"], ["no-new-privileges:true"])
            if isinstance(service.get("depends_on"), dict):
                for other, need in service["depends_on"].items():
                    self.wait_for(self.containers[other], need["condition"])
            service["environment"] = {**service.get("environment", {}), "HOSTNAME": service.get("hostname", "random")}
            container = Service(self.sandbox, *self.network.add_machines(1), service, image=image, password=password,
                                mounts={"/run/secrets/" + secret: self.secret for secret in service.get("secrets", [])})
            for source, target, *_ in (volume.split(":") for volume in service.get("volumes", [])):
                container.mounts[target] = (EXAMPLE / source if source.startswith("./") else
                                            self.volumes.setdefault((file["name"], source), container.folder))
            self.containers[name] = container
            self.publish_names()
            container.start()
        for container in map(self.containers.get, file["services"]):
            if container.health_check:
                wait_until(container.is_healthy, container.name + " is healthy", pause_s=0.05)
                assert image or not any(password in line for _, _, line in container.processes())  # release 0.2.0 shows it
                status = pathlib.Path("/proc/%d/status" % container.first_process()).read_text()
                assert all(line in status for line in ("Uid:\t6379", "CapPrm:\t0000000000000000", "NoNewPrivs:\t1"))
                assert "Read-only" in container.execute("touch", "/tmp/file").stdout
        return container

    @staticmethod
    def wait_for(container, condition):
        if condition == "service_healthy":
            wait_until(container.is_healthy, container.name + " is healthy", pause_s=0.05)
        else:
            assert (condition, container.wait()) == ("service_completed_successfully", 0)

    def publish_names(self):
        self.names.publish({name: other.host for name, other in self.containers.items()})

    def down(self, names=None):
        for name in names or list(self.containers)[::-1]:
            container = self.containers.pop(name)
            assert not container.is_running() or container.stop() == 0
            container.machine.power_off()
        self.publish_names()

    def run_command(self, words, data):
        match words[2:]:
            case ["stop", name]:
                return self.down([name])
            case ["down"]:
                return self.down([name for name in self.containers if name != "torc"])
            case ["-f", file, "up", "--wait"]:
                return self.up(shipped(file), "for one container")
            case (["exec", "-T", name, *command] | ["exec", name, *command] |
                  ["-f", _, "exec", "-T", name, *command] | ["-f", _, "exec", name, *command]):
                return self.containers[name].pipe(command, data)
        raise AssertionError(words)


@pytest.fixture(name="project")
def project_fixture(sandbox, network):
    return Project(sandbox, network)


def test_one_container_survives_a_crash_and_another_password(project):
    file = shipped("compose.single.yaml")
    service = project.up(file, "with a $pace")
    wait_until(lambda: service.execute("torc-ctl", "check").returncode == 0, "the replicas follow", pause_s=0.05)
    assert service.client().mset(DATA)
    assert service.execute("torc-ctl", "status").stdout.count("  replica ") == 2
    project.down()

    service = project.up(file, "second")
    assert service.client().mget(list(DATA)) == list(DATA.values())
    with pytest.raises(redis.RedisError, match="invalid"):
        service.client(password="with a $pace").ping()
    service.kill()
    client = project.up(file, "second").client()
    wait_until(lambda: succeeds(client.mget, list(DATA)), "all shards serve")
    assert client.mget(list(DATA)) == list(DATA.values())


def test_one_container_starts_with_any_password_that_its_file_holds(project):
    """Also with one that was replaced, with the two lines of a change, and after a change at run time."""
    file = shipped("compose.single.yaml")
    steps = [("first", None), ("second", None), ("first", "\ufefffirst\r\n"), ("second", "third\nsecond\n")]
    for count, (password, secret) in enumerate(steps, 1):
        service = project.up(file, password, secret=secret)
        wait_until(lambda: "2 shards at" in service.log(), "`up` has noted the password")
        assert service.client().incr("starts") == count
        with pytest.raises(redis.RedisError, match="invalid"):
            service.client(password={"first": "second", "second": "first"}[password]).ping()
        if count == 3:
            assert service.execute("redis-cli", "-e", "-a", password, "-p", "7001", "CONFIG", "SET", "requirepass", "other").returncode == 0
        project.down()


def test_new_project_fails_over_and_returns_without_volumes_of_sentinels(project, rng):
    client = project.up(shipped("compose.yaml"), "with a $pace").client()
    servers = [project.containers["server%d" % i] for i in (1, 2, 3, 4)]
    next(server for server in servers if server.info("replication")["role"] == "master").kill()
    wait_until(lambda: succeeds(client.mset, DATA), "the replica has taken over")
    project.down()
    for number in rng.sample([1, 2, 3], rng.randint(1, 3)):
        del project.volumes["torc", "sentinel%d" % number]
    assert project.up(shipped("compose.yaml"), "with a $pace").client().mget(list(DATA)) == list(DATA.values())
    assert "Created" not in project.containers["setup"].log()
    assert project.containers["sentinel1"].execute("torc-ctl", "check").returncode == 0


def test_application_of_the_example_counts_on_through_the_loss_of_the_primary(project):
    """And after `down` and `up`, which give every container a new address."""
    def wait_for_counts(application):
        seen = len(application.log().split())
        wait_until(lambda: application.assert_running() or len(application.log().split()) > seen + 1, "the application counts")

    def stop(application):
        application.stop()
        return [int(count) for count in application.log().split()]

    file = shipped("example/compose.yaml")
    application = project.up(file, "with a $pace")
    wait_for_counts(application)
    wait_until(lambda: project.containers["torc1"].execute("torc-ctl", "check").returncode == 0, "the replicas follow", pause_s=0.05)
    name = next(name for name in ("torc1", "torc2", "torc3") if project.containers[name].client(port=7001).info()["role"] == "master")
    lost = project.containers.pop(name)
    lost.machine.disconnect()
    lost.kill()
    project.publish_names()
    wait_for_counts(application)
    counts = stop(application)
    assert counts == list(range(1, len(counts) + 1))

    project.down()
    application = project.up(file, "with a $pace")
    wait_for_counts(application)
    assert stop(application)[0] - counts[-1] in (1, 2)  # the stop may have come before a reply


def test_project_of_the_second_release_goes_on_and_moves_into_one_container(sandbox, project, second_release):
    """First only the image is new, and then also the file and the password."""
    def assert_whole(service, starts):
        client = service.client(username="app", password="own")
        assert client.mget(list(DATA)) == list(DATA.values()) and client.ttl("expiring") > 0
        assert (client.execute_command("FCALL", "answer", 0), client.incr("starts")) == (42, starts)

    old_file = output("git", "show", "4e80c21:packaging/compose.yaml", cwd=ROOT)
    proxy = project.up(old_file, "with a $pace", released_image(second_release))
    assert proxy.client().mset(DATA) and proxy.client().set("expiring", 1, ex=1000)
    proxy.run("FUNCTION", "LOAD", LIBRARY)
    proxy.run("ACL", "SETUSER", "app", "on", ">own", "~*", "+@all")
    assert_whole(proxy, 1)
    project.down()
    assert_whole(project.up(old_file, "with a $pace"), 2)
    project.down()
    assert_whole(project.up(shipped("compose.yaml"), "second"), 3)

    (move,) = page_blocks("../reference/older-releases.md", "Upgrade Compose from 0.2.0")
    run_block(move, project.run_command)
    (service,) = project.containers.values()
    assert_whole(service, 4)
    project.down()
    assert_whole(project.up(shipped("compose.single.yaml"), "for one container"), 5)


def test_up_leaves_root_and_needs_only_its_volume(sandbox, network):
    settings = {"command": "torc-ctl up", "read_only": True}
    service = Service(sandbox, *network.add_machines(1), settings, image=built_image(sandbox, "redis")).start_deployment()
    assert service.execute("redis-cli", "MSET", "a", "1", "b", "2").stdout == "OK\n"
    assert service.users() == {USERS["redis"]}
    assert service.stop() == 0
