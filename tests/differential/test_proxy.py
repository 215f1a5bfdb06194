"""Generated commands through the proxy of a deployment, and to one Redis 7.2."""
import subprocess

import pytest
from lib import ROOT, ROUNDS
from lib.cold import ALL_COLD, fetched_values
from lib.shards import assert_shards_were_crossed, start_shards


@pytest.mark.parametrize("env", [None, ALL_COLD], ids=["warm", "cold"])
@pytest.mark.fixed_slots
def test_shards_reply_as_one_redis(sandbox, redis7, shards, env):
    """Commands, transactions and scripts over untagged keys get the same replies, and leave the same data."""
    options = "--proto-max-bulk-len", "1mb", "--redis-version", "7.2.6", "--rdb-version-check", "strict"
    deployment = start_shards(sandbox, shards, server_options=options, env=env)
    done = subprocess.run([sandbox.program("differential"), "--proxy-port", str(deployment.proxy.port), "--redis", redis7.server,
                           "--differences", ROOT / "tests" / "differences.tsv", "--commands", str(100000 * ROUNDS),
                           "--seconds", str(200 * ROUNDS), "--failures", "1"],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", timeout=300 * ROUNDS, check=False)
    print("\n".join(line[:500] for line in done.stdout.splitlines()))
    assert done.returncode == 0
    assert_shards_were_crossed(deployment)
    assert not env or fetched_values(deployment.servers) > 10000
