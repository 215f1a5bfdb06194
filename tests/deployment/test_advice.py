"""What torc-ctl prints can be used as it is."""
import os
import re
import shutil
import subprocess
import time

import yaml

from lib import Deployment, wait_until
from lib.file_deployment import FileDeployment


def test_advice_names_the_file(sandbox):
    d = FileDeployment(sandbox, shards=1, replicas=1)
    machine = d[0]
    machine.file, machine.env = machine.home / "my file.yaml", {}
    d.write()
    d.up()

    def follow(text, name):
        command = re.search("'(torc-ctl [^']*%s)'" % name, text)[1]
        subprocess.run(command, shell=True, input=b"y\n", env={"PATH": str(sandbox.build), "TORC_MACHINE": machine.host},
                       timeout=60, check=True)

    d.settings["options"] = {"maxmemory-samples": 9}
    d.write()
    follow(machine.up(), "apply")
    assert "Ready" in machine.up()
    d[2].ctl("down")
    wait_until(lambda: " up' on" in machine.ctl("status").stdout, "the sentinels miss the machine", pause_s=0.2)
    for words in ["check"], ["--json", "status"], ["top", "--count", 1], ["drill"]:
        following = re.findall(r"'torc-ctl\s+(\S+)", machine.ctl(*words, check=False).stdout)
        assert set(following) == {"-f"}, words


def test_describe_keeps_each_character(sandbox):
    deployment = Deployment(sandbox, {"one": 1}, sentinels=1, use_ctl=True, tolerant=True).start()
    server = deployment.servers[0].client()
    for prefix in "größe", "a\u200c\xa0\U000e0041", "\x1b[2J":
        server.config_set("promise", prefix + "* replicas 1")
        assert yaml.safe_load(deployment.order("describe"))["options"]["promise"] == server.config_get("promise")["promise"]


def test_a_snapshot_is_as_new_as_its_beginning(sandbox):
    """The file's own time is that of its end."""
    server, machine = sandbox.server(program="redis-server"), FileDeployment(sandbox, machines=1, shards=1, replicas=0)[0]
    server.run("SAVE")
    machine.up()
    shutil.copy(server.folder / "dump.rdb", machine.folder)
    (machine.folder / "appendonly.aof").write_text("*1\r\n$4\r\nPING\r\n")
    os.utime(machine.folder / "dump.rdb", (time.time() + 600,) * 2)
    for age_s, name in (0, "appendonly.aof"), (600, "dump.rdb"):
        os.utime(machine.folder / "appendonly.aof", (time.time() - age_s,) * 2)
        assert "/%s' before clients write" % name in machine.up()
