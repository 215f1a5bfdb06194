"""The benchmark programs of Redis 8.8 and Valkey 9.1 run their default tests to the end, as against their own server."""
import csv
import subprocess

from lib import TIMEOUT_S


def finished_tests(peer, node):
    done = subprocess.run([peer.tool("benchmark"), "-h", node.host, "-p", str(node.port), "-n", "200", "-c", "4", "--csv"],
                          capture_output=True, text=True, timeout=4 * TIMEOUT_S, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return [row["test"] for row in csv.DictReader(done.stdout.splitlines())]


def test_default_tests_run_against_server_and_proxy(sandbox, peer):
    expected = finished_tests(peer, sandbox.server(program=peer.server))
    assert len(expected) >= 20
    servers = [sandbox.server() for _ in range(2)]
    proxy = sandbox.proxy("--shard", "one", servers[0].address, "0-8191", "--shard", "two", servers[1].address, "8192-16383")
    assert finished_tests(peer, proxy) == expected
    assert finished_tests(peer, sandbox.server()) == expected
