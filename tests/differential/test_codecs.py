"""cjson, cmsgpack and struct give the results and errors of Redis 7.2, for the calls that codecs.lua generates."""
import pathlib

import pytest

SCRIPT = pathlib.Path(__file__).with_name("codecs.lua").read_text()
SEED = 1
ROUNDS = 2000
KEYS_MAX = 1  # the order of several keys may differ from Redis's


@pytest.mark.parametrize("library", ["cjson", "cmsgpack", "struct"])
def test_generated_calls_end_as_in_redis(sandbox, redis7, monkeypatch, library):
    monkeypatch.setenv("LC_ALL", "C")  # Redis sorts strings by the locale
    found, expected = (server.connect().run("EVAL", SCRIPT, 0, library, SEED, ROUNDS, KEYS_MAX)
                       for server in (sandbox.server(), sandbox.server(program=redis7.server)))
    for outcome in (b" returns ", b" raises "):
        assert sum(outcome in line for line in expected) > ROUNDS / 2
    assert len(found) == len(expected)
    for ours, theirs in zip(found, expected):
        assert ours == theirs
