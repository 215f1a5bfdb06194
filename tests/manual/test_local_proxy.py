"""Attaches a machine without systemd, as the page prints it. tests/package/test_attach.py does the same with systemd."""
import shlex

from lib import Operator, page_blocks
from lib.file_deployment import FileDeployment
from lib.local_proxy import LocalProxy
from lib.manual import Host


def test_attach_change_and_detach(sandbox):
    deployment = FileDeployment(sandbox, zones="abc", acks=1)
    deployment.up()
    local = LocalProxy(deployment)
    operator = Operator(sandbox, [Host(folder=local.home)])

    def adapted(block):
        commands = block.commands.replace("/etc/torc/", "").replace("redis-cli", "redis-cli -p %d" % local.port)
        for number, machine in enumerate(deployment.machines, 1):
            commands = commands.replace("10.0.0.%d" % number, "%s:%d" % (machine.host, deployment.settings["ports"]["sentinel"]))
        return block._replace(commands=commands)

    attach, connect, again, detach = map(adapted, page_blocks("local-proxy.md"))
    assert "Ready." in local.start(*shlex.split(attach.commands)[1:], "--port", local.port)
    assert operator.run(connect).startswith("OK\n") and deployment[0].client().get("greeting") == b"hello"
    assert "Ready." in operator.run(again)
    operator.run(detach)
    assert local.parent.wait() == 0 and not local.folder.exists()
