"""Bull and BullMQ share their connection with a program's sessions, while the shard of their queues stays down."""
import itertools
import pathlib
import re
import subprocess

import pytest

from lib import Deployment, javascript, wait_until
from lib.scaling import CLUSTER_MODE
from lib.transactions import key_on

pytestmark = [pytest.mark.usefixtures("npm_packages"), pytest.mark.fixed_slots]

LIBRARIES = "bull", "bullmq"


def test_a_producer_flows_again_and_a_worker_waits(sandbox):
    deployment = Deployment(sandbox, {"a": 1, "b": 1}, use_ctl=True, server_options=(*CLUSTER_MODE, "--appendonly", "yes"))
    deployment.start(replicate=False)
    deployment.order("pin", "bull:*")
    client = deployment.proxy.client()
    client.set("bull:mark", 1)
    queues, sessions = sorted("ab", key=lambda group: not deployment.primary(group).run("DBSIZE"))
    victim, key = deployment.primary(queues), key_on(deployment, sessions, "session")
    env = {"NODE_PATH": javascript.NODE_PATH, "REDIS_URL": "redis://127.0.0.1:%d" % deployment.proxy.port}
    producers, workers = ([sandbox.spawn(f"{library}-{role}", "node", pathlib.Path(__file__).with_name("shared_connection.js"), library, role, key,
                                         env=env, stdin=subprocess.PIPE, bufsize=0) for library in LIBRARIES for role in roles]
                          for roles in (["producer"], ["worker", "reconnector"]))
    wait_until(lambda: all("session" in one.log() for one in producers) and all(one.log().count("begun") == 2 for one in workers),
               "the programs are at work")
    victim.kill()
    for one in itertools.chain(workers, producers):
        one.popen.stdin.write(b"\n")
    for producer in producers:
        wait_until(lambda p=producer: re.search(r"error .*\n(session\n){80}", p.log()), "the sessions flow behind the failed job", pause_s=0.1)
    victim.start()
    for worker in workers:
        wait_until(lambda w=worker: w.log().count("completed") == 4 or "error" in w.log(), "the jobs are done", pause_s=0.1)
        assert "error" not in worker.log()
        assert sorted(re.findall(r"begun (\d+)", worker.log())) == list("1234")
    for producer in producers:
        producer.popen.stdin.write(b"\n")
        wait_until(lambda p=producer: "added" in p.log(), "the producer adds jobs again")
