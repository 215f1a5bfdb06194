"""Requests that conflict keep their order of arrival behind slices and behind the disk, and other requests do not wait."""
import contextlib
import pathlib
import random
import re
import select
import socket

import pytest

from lib import wait_until
from lib.disk_values import LARGE, OPTIONS, send_values_to_disk, store
from lib.resp import encode, read_or_error, replies

UNION = "SUNIONSTORE d a b"
# Each text is one client's pipeline, which arrives after those before it. A text with "!" is answered while the first one still waits.
CASES = [
    [UNION, "EXISTS d", "SADD a new", "SCARD a", "!SET k 1", "!GET k"],
    [UNION, "FLUSHDB", "SET k 1", "!PING"],
    [UNION, "SWAPDB 0 1", "SELECT 1; SCARD d"],
    [UNION, "DBSIZE", "KEYS k", "!GET k", "SET k 1"],
    [UNION, "SCAN 0 MATCH d COUNT 1000", "!SET k 1"],
    [UNION + "; SUNIONSTORE e a b; DEL b", "SADD b new", "EXISTS e"],
    [UNION + "; SET k old", "SET k new; SET j 1", "GET j", "!INCR other"],
    [UNION + "; GET k", "!GET k", "SET k 1", "GET k"],
    [UNION + "; PING" * 600 + "; SET k old", "SET k new"],
    [UNION + "; UNKNOWN; GET; SET k old", "SET k new"],
    [UNION + "; MULTI; SET k 1; SET j 1; EXEC", "MGET k other", "INCR j"],
    [UNION + "; MULTI; SET k 1; DISCARD; MULTI; SET k 2", "!INCR k"],
    [UNION + "; WATCH k; MULTI; SUNIONSTORE e a b; EXEC", "INCR k"],
    ["WATCH k; MULTI; " + UNION + "; SET j 1; EXEC", "GET k", "INCR k", "INCR j"],
    [UNION, "!MULTI; WATCH d; SET k 1; EXEC"],
    [UNION + "; PUBLISH news 1", "PUBLISH news 2", "!PUBLISH other 1"],
    [UNION, "!EVAL return(redis.call('scard',KEYS[1])) 1 e", "EVAL return(redis.call('scard',KEYS[1])) 1 d",
     "!EVAL return(redis.call('incr','k')) 0"],
    [UNION, "EVAL return{redis.call('incr','k'),redis.call('del','d')} 0", "SADD d new"],
    [UNION, "WATCH j; MULTI; INCR k; EVAL return(redis.call('exists','d')) 0; EXEC", "INCR k", "INCR j"],
]
DRAWN = ["SUNIONSTORE %s %s %s", "SDIFFSTORE %s %s %s", "SINTERCARD 2 %s %s", "SADD %s %s", "SCARD %s", "DEL %s", "RENAME %s %s", "EXISTS %s %s",
         "COPY %s %s REPLACE", "SMOVE %s %s 150", "MULTI; SUNIONSTORE %s %s; SREM %s 120; EXEC", "WATCH %s; MULTI; SADD %s %s; EXEC",
         "EVAL return(redis.call('sadd',KEYS[1],ARGV[1])) 1 %s %s", "MULTI", "EXEC", "WATCH %s", "RESET"]


def parse(text):
    return [command.split() for command in text.split(";")]


class Pair:
    """A server on which a request for the keys a and b can be stalled, and one that runs everything at once."""

    def __init__(self, sandbox, cause):
        options = ("--enable-debug-command", "yes", "--set-max-intset-entries", 8, "--save", "")
        self.cause, self.reference = cause, sandbox.server(*options)
        if cause == "disk":
            sandbox.engine = "epoll"
            library = sandbox.preload_library(pathlib.Path(__file__).parents[1] / "disk/stalled_disk.c")
            self.server = sandbox.server(*OPTIONS, *options, env={"LD_PRELOAD": library})
        else:
            self.server = sandbox.server(*options)
        self.admin = self.server.connect()

    @contextlib.contextmanager
    def stalled(self):
        for server in self.server, self.reference:
            replies(server.connect(), [("FLUSHALL",), ("SADD", "a", *range(200)), ("SADD", "b", *range(100, 400))])
        if self.cause == "disk":
            send_values_to_disk([self.server])
            keys = store(self.server.client(), "filler", 2, LARGE)  # so that no buffer has the sets any more
            send_values_to_disk([self.server])
            self.admin.run("DEL", *keys)
            (self.server.folder / "reads-stall").touch()
        else:
            self.admin.run("DEBUG", "SLICES", "PAUSE")
        try:
            yield
        finally:
            (self.server.folder / "reads-stall").unlink(True)
            self.admin.run("DEBUG", "SLICES", "ALL")

    def held(self):
        return sum(map(int, re.findall(rb"waiting_for_hold:clients=(\d+)", self.admin.run("INFO", "clients"))))

    def send(self, text):
        """Returns the connection, and whether it waits, once the server has dealt with the text."""
        connection, held = self.server.connect(), self.held()
        connection.socket.sendall(b"".join(map(encode, parse(text))))
        wait_until(lambda: select.select([connection.socket], [], [], 0)[0] or self.held() > held, "the server has " + text[:80], pause_s=0)
        return connection, self.held() > held

    def compare(self, texts):
        """Returns which of the texts have waited."""
        with self.stalled():
            sent = [self.send(text) for text in texts]
        for text, (connection, _) in zip(texts, sent):
            expected = replies(self.reference.connect(), parse(text))
            assert repr([read_or_error(connection) for _ in expected]) == repr(expected), (text, texts)
            connection.close()
        assert self.admin.run("DEBUG", "DIGEST") == self.reference.connect().run("DEBUG", "DIGEST"), texts
        return [waits for _, waits in sent]


@pytest.fixture(params=["slices", "disk"])
def pair(request, sandbox):
    return Pair(sandbox, request.param)


def test_only_conflicting_requests_wait(pair):
    for texts in CASES:
        assert pair.compare([text.lstrip("!") for text in texts]) == [text[0] != "!" for text in texts], texts


def test_drawn_pipelines_run_as_on_a_server_without_waits(pair):
    draw = random.Random(1)
    for _ in range(25):
        forms = ["; ".join(draw.choices(DRAWN, k=draw.randint(1, 4))) for _ in range(10)]
        pair.compare([UNION] + [form % tuple(draw.choices("abdefghijk", k=form.count("%s"))) for form in forms])


def test_a_request_keeps_its_place_when_it_comes_later_or_its_client_closes(pair):
    with pair.stalled():
        first, _ = pair.send(UNION + "; RPUSH k 1")
        pair.send("RPUSH k 2")[0].close()
        first.send("RPUSH", "k", 3)
        first.close()
        last, _ = pair.send("RPUSH k 4; LRANGE k 0 -1")
    assert [last.read(), last.read()] == [4, [b"1", b"2", b"3", b"4"]]


@pytest.mark.parametrize("form", ["%s", "MULTI; %s; EXEC", "SCARD d; %s"])
def test_an_abandoned_script_is_not_overtaken_on_a_key_that_it_has_not_declared(pair, form):
    with pair.stalled():
        pair.send(UNION)
        pair.send(form % "EVAL redis.call('set','job:'..ARGV[1],'old') 1 a 7")[0].close()
        writer, waits = pair.send("SET job:7 new")
    assert waits and writer.read() == b"OK" and writer.run("GET", "job:7") == b"new"


@pytest.mark.parametrize("obstacle", ["BLPOP empty 0", "WAIT 1 0", "QUIT"])
def test_no_request_waits_for_a_pipeline_that_has_stopped(pair, obstacle):
    with pair.stalled():
        sent = [pair.send(text) for text in (UNION + "; " + obstacle + "; SET k 5", "INCR k")]
    assert sent[1][1] and sent[1][0].read() == 1


def test_a_message_waits_for_an_earlier_subscription(pair):
    with pair.stalled():
        sent = [pair.send(text) for text in (UNION + "; SUBSCRIBE news", "PUBLISH news 1")]
    assert sent[1][0].read() == 1


def test_the_pop_of_a_closed_client_takes_no_later_job(pair):
    with pair.stalled():
        pair.send(UNION + "; BLPOP jobs 0")[0].close()
        pusher, _ = pair.send("RPUSH jobs 1; LLEN jobs")
    assert [pusher.read(), pusher.read()] == [1, 1]


def test_writes_that_backpressure_holds_run_when_their_client_closes(sandbox):
    server = sandbox.server("--save", "", "--rdb-key-save-delay", 100000000, "--snapshot-buffer-max", "1kb")
    admin, writer = server.connect(), server.connect()
    replies(admin, [("SETRANGE", key, 100000, "x") for key in "abc"] + [("BGSAVE",)])
    wait_until(lambda: server.info("persistence")["current_save_keys_processed"], "the buffers are full")
    writer.socket.sendall(b"DEL a b c\r\nSET done 1\r\n")
    wait_until(lambda: server.info("clients")["blocked_clients"] or admin.run("EXISTS", "done"), "the server has the writes")
    writer.socket.shutdown(socket.SHUT_WR)
    assert [writer.read(), writer.read()] == [3, b"OK"]
    admin.run("CONFIG", "SET", "rdb-key-save-delay", 0)


def test_the_slow_pipeline_of_a_closed_client_is_not_overtaken(sandbox):
    """Each sleep ends the pipeline's turn."""
    server = sandbox.server("--enable-debug-command", "yes")
    first, second = server.connect(), server.connect()
    first.socket.sendall(b"INCR begun\r\n" + b"DEBUG SLEEP 0.01\r\n" * 100 + b"SET k old\r\n")
    first.socket.shutdown(socket.SHUT_WR)
    wait_until(lambda: second.run("GET", "begun"), "the pipeline runs")
    assert [second.run("PING") for _ in range(3)] == [b"PONG"] * 3  # meanwhile, the server sees the end
    second.run("SET", "k", "new")
    assert first.file.read().count(b"OK") == 101 and second.run("GET", "k") == b"new"
