"""The temporary files of crashed saves and rewrites do not pile up."""
import pytest

from lib import wait_until

SNAPSHOT, REWRITE = "temp-%s.rdb", "appendonlydir/temp-rewriteaof-bg-%s.aof"


def interrupt(server, command, pattern):
    """Returns the temporary file of a command that does not end."""
    server.run("DEBUG", "POPULATE", 2000)
    server.run("CONFIG", "SET", "rdb-key-save-delay", 100000000)
    command()
    path = server.folder / (pattern % server.pid)
    wait_until(lambda: path.exists() and path.stat().st_size, "the file has its header")
    return path


@pytest.mark.parametrize("command, pattern", [("BGSAVE", SNAPSHOT), ("BGREWRITEAOF", REWRITE)])
def test_a_start_removes_only_its_own_unfinished_files(sandbox, command, pattern):
    """A complete file goes once a later one of the same data is saved."""
    server, other = sandbox.server("--appendonly", "yes"), sandbox.server()
    server.run("SAVE")
    abandoned = interrupt(server, lambda: server.run(command), pattern)
    server.kill()
    other.run("SAVE")
    kept = {"1": (other.folder / "dump.rdb").read_bytes(), "2": b"REDIS0011", "3-other": abandoned.read_bytes()}
    for name, content in {**kept, "4": (server.folder / "dump.rdb").read_bytes()}.items():
        (server.folder / (pattern % name)).write_bytes(content)
    server.start()
    assert not abandoned.exists() and abandoned.name in server.log() and (server.folder / (pattern % 4)).exists()
    server.run(command)
    wait_until(lambda: "successfully" in server.log() or "with success" in server.log(), "it is complete")
    assert set(server.folder.glob(pattern % "*")) == {server.folder / (pattern % name) for name in kept}


def test_the_file_for_a_replica_goes_only_once_its_writer_has_ended(sandbox):
    primary = sandbox.server("--repl-diskless-sync", "no")
    replica = primary.connect()
    spool = interrupt(primary, lambda: replica.send("SYNC"), "temp-sync-%s.rdb")
    neighbour = sandbox.server("--dir", primary.folder, "--dbfilename", "other.rdb")
    assert spool.exists()
    primary.kill()
    neighbour.restart()
    assert not spool.exists()
