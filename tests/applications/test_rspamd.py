"""The mail filter rspamd keeps a key for each token of the mail that it has learned."""
import http.client
import json
import pathlib
import random
import re
import socket

import pytest

from lib import wait_until
from lib.shards import assert_shards_were_crossed, start_shards
from lib.wait import TIMEOUT_S

CONFIG = pathlib.Path(__file__).with_name("rspamd.conf")


def finished_scans(rspamd):
    """The number of pages of each."""
    assert "cannot perform expiry" not in rspamd.log()
    return [int(pages) for pages in re.findall(r"finished expiry cycle in (\d+) steps", rspamd.log())]


def start_rspamd(sandbox, address):
    """Returns the process and the port of its controller."""
    def is_listening():
        assert rspamd.is_running(), rspamd.log()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    port = sandbox.port()
    (sandbox.folder / "domains").write_text("example\n")
    variables = {**dict.fromkeys(("FOLDER", "DBDIR", "RUNDIR", "CONFDIR", "LOCAL_CONFDIR"), sandbox.folder), "REDIS": address,
                 "CONTROLLER": "127.0.0.1:%d" % port, "RESOLVER": "127.0.0.1:%d" % sandbox.port()}
    rspamd = sandbox.spawn("rspamd", "rspamd", "--no-fork", "--insecure", "--config", CONFIG,
                           *("--var=%s=%s" % pair for pair in variables.items()))
    wait_until(is_listening, "rspamd listens")
    wait_until(lambda: finished_scans(rspamd), "rspamd has loaded its scripts")
    return rspamd, port


def post(port, path, text):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
    connection.request("POST", path, "Content-Type: text/plain\r\n\r\n%s\r\n" % text)
    reply = json.load(connection.getresponse())
    connection.close()
    assert "error" not in reply
    return reply


def for_each(client, command, keys):
    pipeline = client.pipeline(transaction=False)
    for key in keys:
        pipeline.execute_command(command, key)
    return pipeline.execute()


@pytest.mark.fixed_slots
def test_rare_tokens_expire(sandbox, shards):
    """Its script takes a page of SCAN, reads those keys, sets their deadlines, and stores the cursor for its next run."""
    def words(count):
        return "".join("".join(letters.choices("bcdfghklmnprtvw", k=7)) + "x " for _ in range(count))

    letters = random.Random(1)
    deployment = start_shards(sandbox, shards)
    client = deployment.proxy.client()
    rspamd, port = start_rspamd(sandbox, deployment.proxy.address)
    texts = {"spam": words(60), "ham": words(60)}
    for kind, text in 3 * list(texts.items()):
        assert post(port, "/learn" + kind, text + words(100))["success"]
    tokens = client.keys("RS_[0-9]*")
    counts = dict(zip(tokens, for_each(client, "HVALS", tokens)))
    rare, frequent = ([token for token in tokens if counts[token] == [count]] for count in (b"1", b"3"))
    assert len(rare) > 1000 and len(frequent) > 100
    for_each(client, "PERSIST", rare)  # some versions set a deadline when they learn
    before = len(finished_scans(rspamd))
    wait_until(lambda: len(finished_scans(rspamd)) >= before + 2, "a whole scan has passed", timeout_s=2 * TIMEOUT_S)
    assert finished_scans(rspamd)[-1] > 1
    # A token is rare compared with the others of its page, so those of a short last page may stay.
    assert for_each(client, "TTL", rare).count(-1) < 0.1 * len(rare)
    assert for_each(client, "TTL", frequent).count(-1) > 0.9 * len(frequent)
    for kind, text in texts.items():
        assert "BAYES_" + kind.upper() in post(port, "/checkv2", text)["symbols"]
    assert_shards_were_crossed(deployment)
