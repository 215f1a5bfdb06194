"""docs/operations/troubleshooting.md quotes the programs' real messages, and the example of security.md does what it says."""
import re
import subprocess

import pytest

from lib import ROOT, TIMEOUT_S, ReplyError, page_blocks, page_text, wait_until


def messages():
    """The quotations that open a row of a table whose first column holds messages."""
    tables = re.findall(r"^\| Message.*\n((?:\|.*\n)+)", page_text("troubleshooting.md"), re.M)
    return [message for table in tables for message in re.findall(r"^\| `([^`]+)`", table, re.M)]


def assert_explained(section, output):
    quoted = re.findall(r"^\| `([^`]+)`", page_text("troubleshooting.md", section), re.M)
    patterns = [".*".join(map(re.escape, message.split("…"))) for message in quoted]
    assert any(re.search(pattern, output) for pattern in patterns), "'%s' does not explain: %s" % (section, output)


def reply(connection, *words):
    try:
        return str(connection.run(*words))
    except ReplyError as error:
        return str(error)


@pytest.mark.quick
def test_messages_are_in_the_sources():
    code = "".join(path.read_text() for folder in ("common", "proxy", "sentinel", "server") for path in (ROOT / folder).rglob("*.[ch]"))
    code = re.sub(r'"[\s\\]*\n\s*"', "", code)  # joins the lines of a long literal
    assert len(messages()) > 30
    assert [message for message in messages() if not all(part.strip() in code for part in message.split("…"))] == []


def test_failed_starts_are_explained(sandbox):
    running = sandbox.server("--save", "3600 1")
    (sandbox.folder / "cut.rdb").write_bytes(b"REDIS0010\xfe")
    for program, *options in (["server", "--maxmemroy", "1"], ["server", "--loadmodule", "json.so"], ["server", "--port", running.port],
                              ["server", "--dir", running.folder, "--appendonly", "yes"], ["server", "--dbfilename", "cut.rdb"], ["proxy"],
                              ["sentinel", "--logfile", "missing/log"],
                              ["sentinel", "--sentinel", "monitor", "a", "localhost", running.port, 1]):
        command = [sandbox.program("torc-" + program), "--bind", "127.0.0.1", "--port", sandbox.port(), *options]
        done = subprocess.run(list(map(str, command)), cwd=sandbox.folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=TIMEOUT_S, check=False)
        assert done.returncode == 1, done.stdout
        assert_explained("A program does not start", done.stdout)


def test_refused_writes_are_explained(sandbox):
    for options in (["--maxmemory", 1], ["--min-replicas-to-write", 1], ["--min-replicas-ack", 1, "--min-replicas-ack-timeout", 1],
                    ["--replicaof", "127.0.0.1", sandbox.port()]):
        assert_explained("Writes are refused", reply(sandbox.server(*options).connect(), "SET", "key", "value"))


def test_writes_resume_after_a_snapshot(sandbox):
    server = sandbox.server("--save", "3600 1")
    connection, obstacle = server.connect(), server.folder / "dump.rdb"
    obstacle.mkdir()
    connection.run("BGSAVE")
    wait_until(lambda: server.info("persistence")["rdb_last_bgsave_status"] == "err", "the snapshot fails")
    assert_explained("Writes are refused", reply(connection, "SET", "key", "value"))
    obstacle.rmdir()
    connection.run("BGSAVE")
    wait_until(lambda: "MISCONF" not in reply(connection, "SET", "key", "value"), "writes resume")


@pytest.mark.quick
def test_locked_down_server(sandbox):
    """Each row of the page's table, against a server with the page's configuration."""
    section = "Lock down one server"
    (_, config), = page_blocks("security.md", section)
    (sandbox.folder / "locked.conf").write_text(config)
    server = sandbox.server("--include", sandbox.folder / "locked.conf", "--enable-debug-command", "no")
    rows = re.findall(r"^\| (?:no login|`(\w+)`) \| `(.+)` \| `(\w+)` \|$", page_text("security.md", section), re.M)
    assert len(rows) == 7
    for user, command, expected in rows:
        connection = server.connect()
        if user:
            connection.run("AUTH", user, user + "-secret")
        assert re.match(r"(b')?%s\b" % expected, reply(connection, *command.split())), command
