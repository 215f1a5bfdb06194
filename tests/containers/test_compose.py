"""Runs a whole deployment in one container: the service of packaging/compose.yaml, and `torc-ctl up` without arguments."""
import pytest
import redis
import yaml

from lib import ROOT, succeeds, wait_until
from lib.containers import USERS, Service

DATA = {b"key%d" % i: b"%d" % i for i in range(20)}


def test_deployment_survives_a_crash_and_a_new_container_with_another_password(sandbox, network):
    (settings,) = yaml.safe_load((ROOT / "packaging/compose.yaml").read_text().replace("$$", "$"))["services"].values()
    secret = sandbox.folder / "secret"
    service = Service(sandbox, None, settings, mounts={"/run/secrets/" + settings["secrets"][0]: secret})

    def up(password):
        secret.write_text(password)
        service.password, (service.machine,) = password, network.add_machines(1)
        service.start()
        wait_until(service.is_healthy, "the service is healthy", pause_s=0.05)
        return service.client()

    client = up("with a $pace")
    wait_until(lambda: service.execute("torc-ctl", "check").returncode == 0, "the replicas follow", pause_s=0.05)
    assert client.mset(DATA)
    assert service.execute("torc-ctl", "status").stdout.count("  replica ") == 2
    assert not any(service.password in line for _, _, line in service.processes())
    assert service.stop() == 0

    assert up("second").mget(list(DATA)) == list(DATA.values())
    with pytest.raises(redis.RedisError, match="invalid"):
        service.client(password="with a $pace").ping()
    service.kill()
    client = up("second")
    wait_until(lambda: succeeds(client.mget, list(DATA)), "all shards serve")
    assert client.mget(list(DATA)) == list(DATA.values())


def test_volumes_of_the_released_compose_file_are_not_hidden_by_an_empty_deployment(sandbox, network):
    (settings,) = yaml.safe_load((ROOT / "packaging/compose.yaml").read_text())["services"].values()
    old = sandbox.folder / "server1"
    (old / "appendonlydir").mkdir(parents=True)
    old.chmod(0o755)
    target = dict(volume.split(":")[:2] for volume in settings["volumes"])["server1"]
    service = Service(sandbox, *network.add_machines(1), settings, mounts={target: old}).start()
    assert service.wait() == 1 and "volumes of Torc 0.2.0" in service.log()


def test_up_leaves_root_and_needs_only_its_volume(sandbox, network):
    service = Service(sandbox, *network.add_machines(1), {"command": "torc-ctl up", "read_only": True}).start()
    wait_until(lambda: service.assert_running() or "Ready: " in service.log(), "it is ready")
    assert service.execute("redis-cli", "MSET", "a", "1", "b", "2").stdout == "OK\n"
    assert {uid for uid, _, _ in service.processes()} == {USERS["redis"]}
    assert service.stop() == 0
