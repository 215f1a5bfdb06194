"""The temporary files of crashed saves and rewrites do not pile up."""
import pytest

from lib import wait_until


@pytest.mark.parametrize("command, pattern", [("BGSAVE", "temp-%s.rdb"), ("BGREWRITEAOF", "appendonlydir/temp-rewriteaof-bg-%s.aof")])
def test_the_next_one_removes_only_its_own_predecessor(sandbox, command, pattern):
    server, other = sandbox.server("--appendonly", "yes"), sandbox.server()
    server.run("MSET", "a", 1, "b", 2)
    server.run("CONFIG", "SET", "rdb-key-save-delay", 100000000)
    server.run(command)
    abandoned = server.folder / (pattern % server.pid)
    wait_until(lambda: abandoned.exists() and abandoned.stat().st_size, "the file has its header")
    server.kill()
    other.run("SAVE")
    kept = {"1": (other.folder / "dump.rdb").read_bytes(), "2": b"REDIS0011", "3-other": abandoned.read_bytes()}
    for name, content in kept.items():
        (server.folder / (pattern % name)).write_bytes(content)
    server.start()
    assert abandoned.exists()
    server.run(command)
    wait_until(lambda: "successfully" in server.log() or "with success" in server.log(), "it is complete")
    assert set(server.folder.glob(pattern % "*")) == {server.folder / (pattern % name) for name in kept}
