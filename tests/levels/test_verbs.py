"""Servers answer each verb of their feature level as common/protocol/verbs.h declares it."""
import re

import pytest

from lib import ROOT, Deployment
from lib.scaling import CLUSTER_MODE

TABLE = (ROOT / "common/protocol/verbs.h").read_text().replace("VERB_UNDERSTOOD", '"UNDERSTOOD"').replace("VERB_ABSENT", '"ABSENT"')
VERBS = re.findall(r'X\(\w+, "(.*?)", (\d+), (\w+), "(.*?)"\)', TABLE)
ARGUMENTS = {"torc-name": "sender 1", "torc-receipt": "sender 1", "torc-feed": "0", "torc-subscribers": "\0",
             "torc-outcome": "8 1 0 0"}
# These count the requests of their connection, so they run at once, also after MULTI.
NUMBERING = {"torc-sender": "7 1", "torc-received": "1", "torc-repeat": "7 1 0"}


@pytest.mark.parametrize("release", [None, "released"])
def test_each_verb_gets_its_declared_answer(sandbox, request, release):
    if release:
        sandbox.build = request.getfixturevalue(release)
    deployment = Deployment(sandbox, {"a": 2}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE,
                            server_program=sandbox.program("torc-server")).start(replicate=False)
    deployment.set_acks(1, "a")
    server = deployment.primary("a")
    assert len(VERBS) >= 13
    numbered = server.connect()
    numbered.run("MULTI")
    for word, argument in NUMBERING.items():
        answer = next(verb[3] for verb in VERBS if verb[0] == word)
        assert numbered.run("CLIENT", "CAPA", word, argument).decode() == ("QUEUED" if release else answer), word
    for word, level, works_in_exec, answer in (verb for verb in VERBS if verb[0] not in NUMBERING):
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
