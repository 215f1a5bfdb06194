"""torc-ctl compare, restore from an RDB file, and how the tools show names."""
import json
import os
import subprocess

from lib.datasets import FAR_MS, large_commands, run_all, run_tool, sharded, small_commands
from lib.imports import cut_over, start_import

HOSTILE = 'größe "\\ \x1b[2J\x9b\u202e\nNothing is wrong.'.encode() + b"\xff\0"


def saved_file(sandbox, commands):
    server = sandbox.server()
    run_all(server.client(), [*commands, ("SAVE",)])
    return server.folder / "dump.rdb"


def test_the_differences_are_a_list_for_restore(sandbox):
    path = saved_file(sandbox, [*small_commands(20), *large_commands(), ("SET", HOSTILE, 1), ("COPY", "set:1", "far", "DB", 3)])
    live, listing = sharded(sandbox, 2), sandbox.folder / "list"
    live.order("restore", path, "--match", "*")
    assert "0 missing, 0 different" in live.order("compare", path)
    run_all(live.proxy.client(), [("DEL", HOSTILE), ("RPUSH", "list:1", "x"), ("SET", "hash:1", 1), ("PEXPIREAT", "set:1", FAR_MS),
                                  ("SET", "newer", 1)])
    live.proxy.client(db=3).delete("far")
    events = [json.loads(line) for line in live.order("--json", "compare", path, "--match", "*:1").splitlines() if line.startswith("{")]
    assert {event["key"]: event["in"] for event in events[:-1]} == {"list:1": "value", "hash:1": "type", "set:1": "ttl"}
    assert events[-1] == {"event": "done", "missing": 0, "different": 3, "equal": 5, "expired": 0}
    listing.write_text(live.order("compare", path) + '\n    "newer"\n', encoding="utf-8")
    assert "Restored 2 keys" in live.order("restore", path, "--keys", listing)
    output = live.order("compare", path, "--keys", listing)
    assert "0 missing, 3 different, 2 equal" in output and "on another shard: 1." in output
    live.order("restore", path, "--keys", listing, "--replace")
    assert "0 missing, 0 different" in live.order("compare", path) and live.proxy.client().get("newer") == b"1"


def test_encoding_and_order_are_no_difference(sandbox):
    writes = [command for i in range(20) for command in (("SADD", "numbers", i), ("SADD", "set", "m%d" % i), ("HSET", "hash", i, i),
                                                         ("ZADD", "sorted", i, i), ("RPUSH", "list", "same"), ("APPEND", "text", 1))]
    path, live = saved_file(sandbox, writes), sandbox.server("--list-max-listpack-size", 2, "--set-max-intset-entries", 0)
    for kind in "set", "hash", "zset":
        live.run("CONFIG", "SET", kind + "-max-listpack-entries", 0)
    run_all(live.client(), writes[::-1])
    assert "0 different, 6 equal" in run_tool(sandbox, "torc-ctl", "--server", live.address, "compare", path).output


def test_replaced_keys_count_by_their_growth(sandbox):
    writes = [("SET", i, os.urandom(4000)) for i in range(1000)]
    path, live = saved_file(sandbox, writes), sandbox.server()
    for present, message in ([("SET", i, 1) for i in range(1000)], "would need about"), (writes, "Restored"):
        run_all(live.client(), [("CONFIG", "SET", "maxmemory", 0), *present])
        live.run("CONFIG", "SET", "maxmemory", live.info("memory")["used_memory"] + 2_500_000)
        assert message in run_tool(sandbox, "torc-ctl", "--yes", "--server", live.address, "restore", path, "--db", 0, "--replace").output


def test_bad_input_changes_nothing(sandbox):
    path, live = saved_file(sandbox, [*small_commands(1), ("SADD", "many", *("m%d" % i for i in range(300)))]), sandbox.server()
    cut, plain, unclosed = (sandbox.folder / name for name in ("cut.rdb", "plain", "unclosed"))
    cut.write_bytes(path.read_bytes()[:-12])
    plain.write_text("set:0\n")
    unclosed.write_text('"set:0"\n"list:0\n')
    for words, message in [(("restore", path), "choose the keys"), (("restore", cut, "--db", 0), "cut.rdb"), (("compare", cut), "cut.rdb"),
                           (("restore", path, path, "--db", 0), "is in both"), (("restore", path, "--keys", plain), "lists no chosen key"),
                           (("compare", path, "--keys", unclosed), "unclosed:2"), (("compare", sandbox.folder), "is not a file")]:
        status, output = run_tool(sandbox, "torc-ctl", "--yes", "--server", live.address, *words)
        assert status in (1, 2) and message in output and live.run("DBSIZE") == 0, output


def test_names_cannot_control_the_terminal(sandbox):
    path, live = saved_file(sandbox, [("ARSET", HOSTILE, 0, 1)]), sandbox.server()
    ctl, check = [sandbox.program("torc-ctl"), "--yes", "--server", live.address], sandbox.program("torc-check")
    live.run("TRANSFER", "MARK", "restore", HOSTILE)
    for command in ([check, "--describe", path], [check, "--for", "valkey", "--output", sandbox.folder / "copy", path],
                    [*ctl, "compare", path], [*ctl, "--json", "compare", path], [*ctl, "import", path, path], [*ctl, "abandon"],
                    [*ctl, "größe\x1b[2J" + "€" * 9000]):
        text = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60, check=False).stdout.decode()
        assert "größe" in text and "\nNothing is wrong" not in text and text.replace("\n", "").isprintable(), text
    assert "€" * 9000 in text


def test_no_restore_takes_keys_out_of_their_only_site(sites):
    deployment, sandbox = sites.deployment({"europe": "eu", "world": "us"}, "eu us asia", tolerant=True).start(), sites.sandbox
    folder, abroad = sandbox.folder / "backup", sandbox.server("--site", "us")
    deployment.order("home", "europe", "eu", "--only")
    deployment.order("home", "--pin", "eu:*", "eu", "--only")
    deployment.proxy.client().set("eu:1", 1)
    deployment.order("backup", folder)
    status, output = deployment.ctl("--yes", "restore", folder, "--prefix", "old:")
    assert status == 1 and "--prefix that begins with 'eu:'" in output and "Nothing was changed" in output, output
    deployment.order("restore", folder, "--match", "eu:*", "--prefix", "eu:old:")
    assert deployment.primary("europe").run("GET", "eu:old:eu:1") == "1"
    deployment.order("import", *folder.glob("*.rdb"))
    ctl = (sandbox, "torc-ctl", "--yes", "--server", abroad.address)
    live = ("import", deployment.primary("world").address, "--no-follow")
    for words in ("restore", folder), live, (*live, "--scan"):
        status, output = run_tool(*ctl, *words)
        assert status == 1 and "was stored only in eu" in output and not abroad.run("EXISTS", "eu:1"), output
    assert run_tool(*ctl, "restore", folder, "--data-only", "--ignore-saved-homes").status == 0 and abroad.run("EXISTS", "eu:1")

    deployment.proxy.client().flushall()
    tool = start_import(sandbox, "--server", abroad.address, live[1])
    deployment.proxy.client().set("eu:later", 1)
    assert tool.wait() == 1 and "was stored only in eu" in tool.log() and not abroad.run("EXISTS", "eu:later"), tool.log()

    assert run_tool(*ctl, "abandon").status == 0
    tool = start_import(sandbox, "-s", deployment.sentinel_addresses(), abroad.address, "--quiet-for", 0)
    copies = deployment.primary("europe").client(), deployment.primary("world").client()
    for client in copies:
        client.config_resetstat()
    run_all(abroad.client(), [("SADD", "eu:set", 1), ("SUNIONSTORE", "eu:all", "eu:set", "b")])
    cut_over(tool)
    assert ["cmdstat_sunionstore" in client.info("commandstats") for client in copies] == [True, False]
