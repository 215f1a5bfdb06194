"""Hardened servers restore their own backup, or the backup warns that they cannot."""
import pytest

from backup.test_refusals import ctl, succeed
from deployment.test_ready import edit, start
from lib.datasets import LIBRARY, run_all

USUAL = "FLUSHALL FLUSHDB KEYS CONFIG DEBUG SAVE BGSAVE BGREWRITEAOF DEL PEXPIRE SPOP SREM RENAME"
SAVED = [("SET", "order", "paid"), ("HSET", "doc", "title", "saved"), ("FT.CREATE", "index", "SCHEMA", "title", "TEXT"),
         ("EVAL", "return 1", 0)]
LATER = [("SET", "order", "lost"), ("FT.ALTER", "index", "SCHEMA", "ADD", "body", "TEXT"), ("FT.DICTADD", "words", "later"),
         ("FT.CREATE", "other", "SCHEMA", "title", "TAG"), ("TS.CREATE", "a"), ("TS.CREATE", "b"),
         ("TS.CREATERULE", "a", "b", "AGGREGATION", "max", 10)]


def renamed(commands, prefix=""):
    return [word for command in commands.split() for word in ("--rename-command", command, prefix and prefix + command)]


def change(node):
    for command in LATER:
        node.client().execute_command(*command)
    run_all(node.client(), [("SET", i, i) for i in range(2500)])
    node.client(db=3).set("later", 1)


def assert_restored(node):
    client = node.client()
    assert client.dbsize() == 2 and client.get("order") == b"paid" and node.client(db=3).dbsize() == 0
    assert len(client.execute_command("FT._LIST")) == 1 and not client.execute_command("FT.DICTDUMP", "words")
    assert "body" not in str(client.execute_command("FT.INFO", "index"))


@pytest.mark.parametrize("options, rules, needed", [
    (renamed(USUAL), "", None),
    (renamed(USUAL, "secret-"), "", None),
    (renamed("FUNCTION SCRIPT CLIENT SCAN"), "", None),
    ([], "-flushall -flushdb -keys -config -debug -@scripting -client|list", None),
    (renamed("RESTORE", "secret-"), "", "RESTORE"),
    (renamed("FLUSHALL SCAN"), "", "SCAN"),
    (renamed("MULTI"), "", "MULTI"),
    ([], "-unlink", "UNLINK"),
    ([], "-transfer|import", "TRANSFER"),
    ([], "-function", "FUNCTION"),
])
def test_a_backup_is_restored_or_has_warned(sandbox, options, rules, needed):
    server, folder = sandbox.server(*options), sandbox.folder / "backup"
    run_all(server.client(), SAVED + [("FUNCTION", "LOAD", LIBRARY)] * (needed == "FUNCTION"))
    server.run("ACL", "SETUSER", "default", *rules.split())
    said = succeed(sandbox, server, "backup", folder)
    change(server)
    if needed:
        assert "refuses %s, which a restore needs" % needed in said
        assert "Nothing was changed" in ctl(sandbox, server, "restore", folder).output
        return
    assert "Warning" not in said
    for target in server, sandbox.server(*options):
        succeed(sandbox, target, "restore", folder)
        assert_restored(target)


def test_a_deployment_gets_the_data_and_keeps_the_options_of_its_file(sandbox):
    hardening = {"rename-command": ['FLUSHALL ""', 'FLUSHDB ""']}
    deployment, machine = start(sandbox, shards=2, options={**hardening, "maxmemory-policy": "allkeys-lru", "appendonly": "no"})
    run_all(machine.client(), SAVED)
    assert "Warning" not in machine.ctl("backup", sandbox.folder / "backup").stdout
    edit(deployment, options={**hardening, "appendonly": "yes"})
    machine.ctl("--yes", "apply")
    change(machine)
    assert "the backup has 'maxmemory-policy allkeys-lru'" in machine.ctl("--yes", "restore", sandbox.folder / "backup").stdout
    assert_restored(machine)
    assert machine.client().config_get("maxmemory-policy", "appendonly") == {"maxmemory-policy": "noeviction", "appendonly": "yes"}
