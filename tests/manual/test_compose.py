"""Runs packaging/compose.yaml without Docker. Each container is a process on a machine of a Network, and its folder is its volume."""
import os
import re
import subprocess

import yaml

from lib import ROOT, TIMEOUT_S, succeeds, wait_until
from lib.containers import Names
from lib.nodes import Node
from lib.process import Process

PASSWORD = "with a $pace"


def interpolated(text):
    """What Compose makes of a value."""
    return re.sub(r"\$\$|\$\{TORC_PASSWORD[^}]*\}", lambda match: "$" if match[0] == "$$" else PASSWORD, text)


class Container(Node):
    def __init__(self, sandbox, name, service):
        self.service = service
        env = {variable: interpolated(value) for variable, value in service["environment"].items()}
        super().__init__(sandbox, name, "sh", port=6379, password=PASSWORD,
                         env={**env, "HOSTNAME": service.get("hostname", ""), "PATH": str(sandbox.build) + os.pathsep + os.environ["PATH"]})

    def command(self):
        return self.machine.prefix() + [interpolated(word) for word in self.service["command"]]

    def is_healthy(self):
        self.assert_running()
        kind, *command = self.service["healthcheck"]["test"]
        assert kind == "CMD"
        return subprocess.run(self.machine.prefix() + command, capture_output=True, timeout=TIMEOUT_S, check=False).returncode == 0


class Project:
    def __init__(self, sandbox, network):
        services = yaml.safe_load((ROOT / "packaging/compose.yaml").read_text())["services"]
        self.containers = {name: Container(sandbox, name, service) for name, service in services.items()}
        self.network, self.names = network, Names(sandbox)

    def up(self):
        """As `up --wait`. Each container gets a new address, and the file lists it after those that it depends on."""
        for container in self.containers.values():
            dependencies = container.service.get("depends_on", [])
            for name in dependencies:
                assert self.containers[name].machine, name + " has not started"
                if isinstance(dependencies, dict):
                    assert dependencies[name] == {"condition": "service_completed_successfully"}
                    assert self.containers[name].wait() == 0
            (container.machine,) = self.network.add_machines(1)
            Process.start(container, cwd=container.folder)
            self.names.publish({name: other.host for name, other in self.containers.items() if other.machine})
        for container in self.containers.values():
            if "healthcheck" in container.service:
                wait_until(container.is_healthy, container.name + " is healthy", pause_s=0.05)

    def down(self):
        for container in reversed(self.containers.values()):
            if container.is_running():
                assert container.stop() == 0
            container.machine.power_off()
            container.machine = None
        self.names.publish({})


def test_cluster_survives_a_crash_and_being_recreated(sandbox, network):
    project = Project(sandbox, network)
    project.up()
    proxy = project.containers["proxy"]
    data = {b"key%d" % i: b"%d" % i for i in range(20)}
    assert proxy.client().mset(data)
    servers = [project.containers["server%d" % i] for i in (1, 2, 3, 4)]
    wait_until(lambda: sum(server.client().dbsize() for server in servers) == 2 * len(data), "the replicas have the keys")
    assert all(server.client().dbsize() for server in servers)

    next(server for server in servers if server.info("replication")["role"] == "master").kill()
    wait_until(lambda: succeeds(proxy.client().mset, data), "the replica has taken over")

    project.down()
    project.up()
    assert proxy.client().mget(list(data)) == list(data.values())
