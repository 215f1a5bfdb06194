"""Replies keep the shapes of the last release, and libraries that misread an added field do not get it."""
import sys

import pytest

from lib import ROOT
from lib.resp import TextConnection, replies
from lib.shards import start_shards

sys.path += [str(ROOT / "common/commands"), str(ROOT / "utils/commands")]
import command_examples  # noqa: E402
import command_notes  # noqa: E402
import gen  # noqa: E402

IDMP = {"idmp-duration", "idmp-maxsize", "pids-tracked", "iids-tracked", "iids-added", "iids-duplicates"}
NACKED, ARGC = {"nacked-count"}, {"the number of arguments"}
GO_REDIS = "go-redis(,go1.24)"
LIBRARIES = [  # LIB-NAME, LIB-VER, and what is left out
    (GO_REDIS, "9.2.0", IDMP | NACKED | ARGC),
    ("go-redis(shop_v1,go1.25.1)", "9.17.3", IDMP | NACKED | ARGC),
    (GO_REDIS, "9.18.0-beta.2", IDMP | NACKED | ARGC),
    (GO_REDIS, "", IDMP | NACKED | ARGC),
    (GO_REDIS, "9.18.0", NACKED | ARGC),
    (GO_REDIS, "9.19.0", ARGC),
    (GO_REDIS, "9.21.0", ARGC),
    (GO_REDIS, "9.22.0", set()),
    (GO_REDIS, "10.0.0", set()),
    ("go-redis-other", "1.0.0", set()),
    ("redis-py", "5.0.1", set()),
    ("", "", set()),
]
# Both forms of XINFO STREAM come first. The keys are on several shards.
READS = [("XINFO", "STREAM", "s"), ("XINFO", "STREAM", "s", "FULL"), ("XINFO", "STREAM", "none"), ("GET", "a"), ("GET", "b"),
         ("EVAL", "return #redis.call('XINFO', 'STREAM', KEYS[1])", 1, "s")]


def without(fields, names):
    pairs = fields.items() if isinstance(fields, dict) else zip(fields[::2], fields[1::2])
    kept = {name: [without(group, names) for group in value] if name == "groups" and isinstance(value, list) else value
            for name, value in pairs if name not in names}
    return kept if isinstance(fields, dict) else [word for pair in kept.items() for word in pair]


@pytest.mark.parametrize("shard_count", [pytest.param(0, marks=pytest.mark.quick), 1, 3])
def test_each_library_gets_the_fields_that_it_reads(sandbox, shard_count):
    node = start_shards(sandbox, shard_count).proxy if shard_count else sandbox.server()
    for command in ["CONFIG SET slowlog-log-slower-than 0", "MSET a A b B", "XADD s 1 idmp-duration 1 nacked-count " + "x" * 200_000,
                    "XGROUP CREATE s g 0", "XGROUP CREATE s nacked-count 0", "XREADGROUP GROUP g c STREAMS s >",
                    "CONFIG SET slowlog-log-slower-than -1"]:
        node.connect().run(*command.split())
    for protocol in 2, 3:
        connection = TextConnection(node.host, node.port, protocol)
        full_log, *full = replies(connection, [("SLOWLOG", "GET"), *READS])
        assert {len(entry) for entry in full_log} == {7} and all(without(full[1], {name}) != full[1] for name in IDMP | NACKED)
        for name, version, left_out in LIBRARIES:
            log = [entry[:6] if left_out & ARGC else entry for entry in full_log]
            expected = [without(reply, left_out) for reply in full[:2]] + full[2:]
            greeting = [("CLIENT", "SETINFO", "LIB-NAME", name), ("CLIENT", "SETINFO", "LIB-VER", version)]
            assert replies(connection, [*greeting, ("SLOWLOG", "GET"), *READS])[2:] == [log, *expected], version
            assert [connection.run(*command) for command in READS] == expected, version
            for watch in [], [("WATCH", "s")]:
                for count in 2, len(READS):
                    assert replies(connection, [*watch, ("MULTI",), *READS[:count], ("EXEC",)])[-1] == expected[:count], version
            if not shard_count:  # the proxy refuses it
                assert replies(connection, [("MULTI",), ("SLOWLOG", "GET"), ("EXEC",)])[-1] == [log], version
        connection.close()


# --- the last release ---

# Commands whose replies list things that vary between runs or releases. The number of their elements is not compared.
LISTINGS = {"ACL CAT", "COMMAND LIST", "LATENCY HISTORY", "LATENCY LATEST"}
# Forms that the examples lack, as further steps of a command's example.
MORE_STEPS = {
    "XINFO STREAM": ["XADD s 1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", "XINFO STREAM s FULL"],
}


def shape(reply):
    """The types, the lengths of arrays, and the names in maps."""
    tag, value = reply
    if tag == "%":
        return tag, {key if isinstance(key, bytes) else index: shape(item) for index, ((_, key), item) in enumerate(value)}
    if isinstance(value, list):
        return tag, [shape(item) for item in value]
    return tag + ("null" if value is None else "")


def shapes_of_examples(program):
    pages = command_notes.read(gen.load(False)[0])
    for name, lines in MORE_STEPS.items():
        pages[name].steps += [(pages[name].steps[0][0], ">", line) for line in lines]
    problems = command_examples.run_all(program, pages)
    shapes = {}
    for name, page in pages.items():
        for protocol, exchanges in page.runs.items():
            for step, exchange in enumerate(exchanges, 1):
                found = shape(exchange.reply)
                if exchange.command in LISTINGS or exchange.command.endswith(" HELP"):
                    found = found[0], set(map(repr, found[1]))
                shapes[name, protocol, step] = found
    return shapes, problems


def test_replies_keep_the_shapes_of_the_last_release(sandbox, latest_release):
    """Runs the example of each command's page on both. An example that the release cannot run is of something new."""
    old, _ = shapes_of_examples(latest_release / "torc-server")
    new, problems = shapes_of_examples(sandbox.build / "torc-server")
    assert not problems and len(old) > 0.8 * len(new)
    changed = ["%s, RESP%d, step %d: %s became %s" % (*step, old[step], new[step]) for step in old if old[step] != new[step]]
    assert not changed, "\n".join(changed)
