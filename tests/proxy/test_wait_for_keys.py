"""The patterns of `wait-for-keys`. test_outages.py has the rules of the waits."""
import pytest
from lib import Deployment
from lib.resp import ReplyError

CELERY = ["celery", "celery\x06\x163", "celery:9", "celery-task-meta-5f", "app:celery-taskset-meta-5f.j", "unacked_index",
          "_kombu.binding.celery", "5f.reply.celery.pidbox\x06\x166", "/0.celery.pidbox", "/0.celeryev/worker.heartbeat", "celeryev.5f"]
OTHERS = ["product:celery", "search:celery soup", "celery-soup", "celery:recipes"]


def start(sandbox, *lines):
    options = [word for line in lines for word in ("--wait-for-keys", line)]
    return sandbox.proxy("--shard", "one", sandbox.server().address, "0-16383", *options)


def patterns(proxy):
    return proxy.run("CONFIG", "GET", "wait-for-keys")[1].split()


def test_the_default_matches_the_keys_of_celery_and_not_the_vegetable(sandbox):
    proxy = start(sandbox)
    for key in CELERY + OTHERS:
        proxy.run("SET", key, 1)
    assert {key for pattern in patterns(proxy) for key in proxy.run("KEYS", pattern)} == set(CELERY)


@pytest.mark.parametrize("lines, expected", [(["a* b*"], "a* b*"), (["a*", "b* c*"], "a* b* c*"), (["a*", "", "b*"], "b*"), ([""], "")])
def test_lines_add_up_and_the_first_replaces_the_default(sandbox, lines, expected):
    assert patterns(start(sandbox, *lines)) == expected.split()


def test_a_pattern_is_added_to_the_default(sandbox):
    proxy = start(sandbox)
    default = patterns(proxy)
    for pattern in ("shop:*", "mail:*"):
        proxy.run("CONFIG", "SET", "wait-for-keys", "defaults " + pattern)
        assert patterns(proxy) == [*default, pattern]


@pytest.mark.parametrize("line, awaited", [("defaults", CELERY), ("?x:* **mail [ab]c q", ["ax:1", "shop:mail", "bc", "q"])])
def test_exactly_the_matching_keys_are_awaited(sandbox, line, awaited):
    deployment = Deployment(sandbox, {"one": 1}, use_ctl=True, server_options=("--appendonly", "yes"), proxy_options=("--wait-for-keys", line))
    deployment.start(replicate=False)
    server, clients = deployment.primary("one"), {key: deployment.proxy.connect() for key in awaited + OTHERS}
    server.kill()
    for key, client in clients.items():
        client.send("GET", key)
    for key in OTHERS:
        with pytest.raises(ReplyError, match="CLUSTERDOWN"):
            clients[key].read()
    server.start()
    assert [clients[key].read() for key in awaited] == [None] * len(awaited)
