"""torc-ctl waits for silent servers side by side."""
import contextlib
import os
import signal
import time

from lib import Deployment
from lib.file_deployment import FileDeployment

SILENT, TIMEOUT_S = 8, 5


def test_silent_replicas_cost_one_timeout(sandbox):
    """In turn they would cost twice the limit of this test."""
    deployment = Deployment(sandbox, {"one": 1 + SILENT}, sentinels=1, use_ctl=True, tolerant=True).start()
    replicas = deployment.replicas("one")
    deployment.wait_until_healthy()
    with contextlib.ExitStack() as stack:
        for replica in replicas:
            stack.enter_context(replica.paused())
        for words in (("config", "set", "maxmemory", "1gb"), ("backup", sandbox.folder / "backup"),
                      ("restore", sandbox.folder / "backup"), ("verify",)):
            began_s = time.monotonic()
            status, output = deployment.ctl("--yes", *words)
            assert status == 0 or words[0] in ("config", "verify"), output
            assert time.monotonic() - began_s < SILENT * TIMEOUT_S / 2, output
        assert all(replica.address in output for replica in replicas)
    assert deployment.primary("one").client().config_get("maxmemory") == {"maxmemory": str(1 << 30)}


def test_apply_waits_once_for_a_silent_machine(sandbox):
    d = FileDeployment(sandbox, shards=SILENT, replicas=2, down_after_milliseconds=60000)
    d.up()
    d.settings["options"] = {"maxmemory-samples": 9}
    d.write()
    with contextlib.ExitStack() as stack:
        for pid in d[2].pids().values():
            os.kill(pid, signal.SIGSTOP)
            stack.callback(os.kill, pid, signal.SIGCONT)
        began_s = time.monotonic()
        output = d[0].ctl("--yes", "apply", check=False).stdout
        assert time.monotonic() - began_s < SILENT * TIMEOUT_S / 2 and d[2].host in output, output
