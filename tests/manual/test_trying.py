"""Runs the commands of docs/getting-started/try-your-application.md as they are printed, in a private network for the page's ports."""
import hashlib
import json
import re

import pytest
import redis

from lib import Operator, page_blocks, page_text, wait_until
from lib.manual import Block

PAGE = "../getting-started/try-your-application.md"
SESSIONS = 50000


def session(number):
    token = hashlib.sha1(b"%d" % number).hexdigest()
    return json.dumps({"user": number, "token": token, "roles": ["customer"],
                       "last_page": "https://shop.example/products/%d" % (number * 7),
                       "agent": "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/%d" % (number % 40)})


def session_store(sandbox, program):
    server = sandbox.server("--appendonly", "yes", "--appendfsync", "always", "--save", "3600 1 300 100 60 10000",
                            "--repl-diskless-sync-delay", 5, program=program, port=6379)
    client = server.client()
    for first in range(0, SESSIONS, 1000):
        client.mset({"session:%d" % number: session(number) for number in range(first, first + 1000)})
    client.eval("return redis.call('EXPIRE', KEYS[1], 3600)", 1, "session:0")
    client.save()
    return server


def without_figures(text):
    return re.sub(r"\d[\d.,]*", "N", text)


@pytest.mark.usefixtures("network")
def test_assess_and_run_on_a_copy(sandbox, redis8):
    source, operator = session_store(sandbox, redis8.server), Operator(sandbox)
    operator.variables.update(SOURCE=source.address)
    of_server, of_files, start, inspect, stop, _ = page_blocks(PAGE)

    printed = re.search(r"(?s)```text\n(.*?)```", page_text(PAGE))[1]
    output = operator.run(of_server)
    assert without_figures(printed) in without_figures(output), output

    (sandbox.folder / "dump.rdb").symlink_to(source.folder / "dump.rdb")
    (sandbox.folder / "redis.conf").write_text("maxmemory 1gb\n")
    assert "Memory in Torc" in operator.run(of_files)

    try:
        operator.run(start, answer="y\n")
        client = redis.Redis(port=6380, decode_responses=True)
        assert client.dbsize() == SESSIONS and client.get("session:7") == session(7)
        assert "used_memory_human" in operator.run(inspect)
    finally:
        operator.run(stop)


@pytest.mark.usefixtures("network")
def test_the_next_commands_allow_for_many_databases(sandbox, redis8):
    source, operator = sandbox.server("--databases", "32", "--repl-diskless-sync-delay", "0", program=redis8.server), Operator(sandbox)
    source.client(db=20).set("key", "value")
    commands = operator.run(Block(None, "torc-ctl assess %s\n" % source.address)).split("Next:\n")[1]
    try:
        operator.run(Block(None, commands), answer="y\ny\n")
        assert redis.Redis(port=6380, db=20).get("key") == b"value"
    finally:
        operator.run(page_blocks(PAGE)[-2])


@pytest.mark.usefixtures("network")
def test_a_source_with_a_replica_leads_to_a_shard_with_its_options_and_the_predicted_memory(sandbox, redis8):
    source, operator = session_store(sandbox, redis8.server), Operator(sandbox)
    source.run("CONFIG", "SET", "timeout", 500, "maxmemory", "200mb", "repl-diskless-sync-delay", 0)
    source.run("ACL", "SETUSER", "app", "on", "~cart:*", "+get")  # the prediction is then without compression
    sandbox.server(program=redis8.server).follow(source)
    operator.variables.update(SOURCE=source.address)
    report = json.loads(operator.run(Block(None, "torc-ctl --json assess $SOURCE --max-keys 5000\n")).splitlines()[-1])
    (sandbox.folder / "next.sh").write_text("\n".join(report["next"]) + "\n")
    try:
        operator.run(Block(None, "bash -e next.sh\n"), answer="y\n")
        primary = redis.Redis(port=7001, decode_responses=True)
        assert primary.config_get("appendfsync") == {"appendfsync": "always"} and primary.info()["connected_slaves"] == 2
        assert "\ntimeout 500\n" in next((sandbox.folder / "trial/proxy").glob("*.conf")).read_text()
        assert redis.Redis(port=6380).dbsize() == SESSIONS
        primary.config_set("string-compression", "no")
        wait_until(lambda: primary.info()["compression_strings"] == 0, "no value is compressed")
        assert report["memory_bytes"] == pytest.approx(primary.info()["used_memory"], rel=0.08)
    finally:
        operator.run(page_blocks(PAGE)[-1])
