"""Servers answer each verb of their feature level as common/protocol/verbs.h declares it."""
import re

import pytest

from lib import ROOT, Deployment
from lib.scaling import CLUSTER_MODE

TABLE = (ROOT / "common/protocol/verbs.h").read_text().replace("VERB_UNDERSTOOD", '"UNDERSTOOD"')
VERBS = re.findall(r'X\(\w+, "(.*?)", (\d+), (\w+), "(.*?)"\)', TABLE)
ARGUMENTS = {"torc-name": "sender 1", "torc-receipt": "sender 1", "torc-feed": "0", "torc-subscribers": "\0"}


@pytest.mark.parametrize("release", [None, "released"])
def test_each_verb_gets_its_declared_answer(sandbox, request, release):
    if release:
        sandbox.build = request.getfixturevalue(release)
    deployment = Deployment(sandbox, {"a": 2}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE,
                            server_program=sandbox.program("torc-server")).start(replicate=False)
    deployment.set_acks(1, "a")
    server = deployment.primary("a")
    assert len(VERBS) >= 13
    for word, level, works_in_exec, answer in VERBS:
        words = ["CLIENT", "CAPA", word, ARGUMENTS.get(word, "")]
        if int(level) > server.info("replication")["feature_level"]:
            answer = "OK"
        connection = server.connect()
        connection.run("HELLO", 3)
        if word == "torc-tail":
            connection.run("CLIENT", "CAPA", "torc-feed", 0)
        connection.run("MULTI")
        connection.run(*words)
        assert connection.run("EXEC")[0].decode().startswith(answer if works_in_exec == "true" else "OK"), word
        assert connection.run(*words).decode().startswith(answer), word
        assert connection.run(*words[:3]) == b"OK", word
