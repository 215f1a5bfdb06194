"""A proxy that stops answering, because its machine is lost or short of CPU (server/net/proxies.h). `far` is that proxy, of this
release or of 0.6.0."""
import time

import pytest
from lib import Deployment, wait_until
from lib.resp import ErrorText, read_or_error, replies

pytestmark = pytest.mark.fixed_slots

NOTICED_S = 3
SILENT = "does not answer. Until it does"
POPS = {  # how a worker waits, and how a job is added
    "list": (("BRPOP", "list", 0), ("LPUSH", "list", "job")),
    "lists": (("BLMPOP", 0, 1, "lists", "LEFT"), ("LPUSH", "lists", "job")),
    "moved": (("BLMOVE", "moved", "{moved}:taken", "LEFT", "LEFT", 0), ("LPUSH", "moved", "job")),
    "sorted": (("BZPOPMIN", "sorted", 0), ("ZADD", "sorted", 1, "job")),
    "stream": (("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "stream", ">"), ("XADD", "stream", "*", "job", 1)),
}


@pytest.fixture(params=["current", "sixth"])
def program(request):
    return request.getfixturevalue("sixth_release") / "torc-proxy" if request.param == "sixth" else None


def start(sandbox, program, *options, groups=None, machine=None, server_options=(), **settings):
    deployment = Deployment(sandbox, groups or {"one": 1}, sentinels=1, use_ctl=True, tolerant=True, server_options=server_options,
                            **settings)
    deployment.start(replicate=False)
    far = sandbox.proxy("--threads", 2, "--protected-mode", "no", *options, start=False, machine=machine)
    far.program = str(program or far.program)
    wait_until(lambda: all(sum(client["cmd"] == "ping" and client["lib-name"] == "torc-proxy" for client in server.client().client_list()) >= 2
                           for server in deployment.servers), "both threads of the other proxy are connected")
    first_ids = {server: server.run("CLIENT", "ID") for server in deployment.servers}
    deployment.start_proxy(far)
    if "--health-check-interval" not in options:
        for server, first_id in first_ids.items():
            wait_for_checks(server, first_id, 2 if program else 0)
    return deployment, deployment.primary("one"), far


def wait_for_checks(server, first_id, age_s):
    """A proxy is watched from its first health check on, and one of 0.6.0 from its second."""
    wait_until(lambda: any(int(client["id"]) > first_id and int(client["age"]) >= age_s and client["cmd"] == "ping"
                           and client["lib-name"] == "torc-proxy" for client in server.client().client_list()), "the proxy is watched")


def block(server, proxy, *words):
    before, worker = server.info("clients")["blocked_clients"], proxy.connect()
    worker.send(*words)
    wait_until(lambda: server.info("clients")["blocked_clients"] > before, "the worker waits")
    return worker


def silent_proxies(server):
    return server.info("clients")["silent_proxies"]


def wait_for_silence(server):
    wait_until(lambda: silent_proxies(server) == 1, "the server has noticed the proxy")


def test_no_kind_of_pop_takes_a_job_for_a_stopped_proxy(sandbox, program):
    deployment, primary, far = start(sandbox, program)
    near = deployment.proxy
    near.run("XGROUP", "CREATE", "stream", "g", "$", "MKSTREAM")
    stalled = {name: block(primary, far, *pop) for name, (pop, _) in POPS.items()}
    living = {name: block(primary, near, *pop) for name, (pop, _) in POPS.items()}
    reader = block(primary, far, "XREAD", "BLOCK", 0, "STREAMS", "stream", "$")
    with far.paused():
        wait_for_silence(primary)
        assert sum("s" in client["flags"] and "b" in client["flags"] for client in primary.client().client_list()) == len(POPS) + 1
        for name, (_, add) in POPS.items():
            near.run(*add)
            assert "job" in str(living[name].read())
            near.run(*add)
        assert primary.info("clients")["blocked_clients"] == len(POPS), "a read takes nothing, so it is answered"
    for worker in (*stalled.values(), reader):
        assert "job" in str(worker.read())
    assert silent_proxies(primary) == 0 and "answers again" in primary.log()


def test_the_workers_of_a_returned_proxy_are_served_in_their_old_order(sandbox, program):
    deployment, primary, far = start(sandbox, program)
    workers = [block(primary, far, "BLPOP", "jobs", 0) for _ in range(8)]
    workers.append(block(primary, deployment.proxy, "BLPOP", "jobs", 0))
    with far.paused():
        wait_for_silence(primary)
    wait_until(lambda: silent_proxies(primary) == 0, "the proxy is heard")
    deployment.proxy.run("RPUSH", "jobs", *range(len(workers)))
    assert [int(worker.read()[1]) for worker in workers] == list(range(len(workers)))


def test_a_silent_proxy_that_is_killed_takes_no_job(sandbox, program):
    deployment, primary, far = start(sandbox, program)
    workers = [block(primary, far, "BLPOP", "jobs", 0) for _ in range(8)]
    far.pause()
    wait_for_silence(primary)
    deployment.proxy.run("RPUSH", "jobs", *range(len(workers)))
    far.kill()
    wait_until(lambda: silent_proxies(primary) == 0, "its connections have ended")
    assert deployment.proxy.run("LLEN", "jobs") == len(workers)


def test_its_subscribers_are_not_counted_and_miss_no_message(sandbox, program):
    deployment, _, far = start(sandbox, program, groups={"one": 2, "two": 1}, server_options=("--cluster-enabled", "yes"))
    near, listeners = deployment.proxy.connect(), [far.connect() for _ in range(3)]
    for listener, words in zip(listeners, [("SUBSCRIBE", "news"), ("PSUBSCRIBE", "n*"), ("SSUBSCRIBE", "local")]):
        listener.run(*words)

    def counts():
        in_script = "return redis.call('PUBSUB', 'NUMSUB', 'news')[2]"
        return replies(near, [("PUBSUB", "NUMSUB", "news"), ("PUBSUB", "SHARDNUMSUB", "local"), ("PUBSUB", "CHANNELS", "n*"),
                              ("EVAL", in_script, 1, "{a}"), ("EVAL", in_script, 1, "{b}")]) + [deployment.primary("one").run("PUBSUB", "NUMPAT")]

    def publish(text):
        return replies(near, [("PUBLISH", "news", text), ("SPUBLISH", "local", text)])

    heard = [[b"news", 1], [b"local", 1], [b"news"], 1, 1, 1]
    wait_until(lambda: counts() == heard, "all servers count them")
    with far.paused():
        for server in deployment.servers:
            wait_for_silence(server)
        assert counts() == [[b"news", 0], [b"local", 0], [], 0, 0, 0]
        assert publish("meanwhile") == [0, 0]
    wait_until(lambda: counts() == heard, "all servers count them again")
    assert publish("later") == [2, 1]
    for listener in listeners:
        assert [listener.read()[-1] for _ in range(2)] == [b"meanwhile", b"later"]


@pytest.mark.parametrize("transport", ["yes", "no"], ids=["shared memory", "tcp"])
def test_requests_that_arrive_during_a_stall_run_once_and_without_an_error(sandbox, program, transport):
    _, primary, far = start(sandbox, program, "--shared-memory", transport)
    requests = [[("INCR", "n")] * 20, [("MULTI",), ("INCR", "n"), ("EXEC",)], [("EVAL", "return redis.call('INCR', 'n')", 0)],
                [("DBSIZE",)], [("INFO", "keyspace")], [("PUBLISH", "news", 1)], [("MGET", "a", "b")], [("SCAN", 0)], [("KEYS", "*")],
                [("CONFIG", "GET", "maxmemory")], [("SCRIPT", "LOAD", "return 1")], [("TIME",)], [("WAIT", 0, 0)],
                [("SLOWLOG", "LEN")], [("LASTSAVE",)], [("RANDOMKEY",)]]
    clients = [far.connect() for _ in requests]
    for client in clients:
        client.run("GET", "n")
    with far.paused():
        for client, pipeline in zip(clients, requests):
            for words in pipeline:
                client.send(*words)
        wait_for_silence(primary)
    answers = [read_or_error(client) for client, pipeline in zip(clients, requests) for _ in pipeline]
    assert [answer for answer in answers if isinstance(answer, ErrorText)] == []
    assert far.run("GET", "n") == "22"


def test_proxy_timeout_closes_only_what_no_client_notices(sandbox, program):
    deployment, primary, far = start(sandbox, program, server_options=("--proxy-timeout", 1))
    worker, reader = block(primary, far, "BLPOP", "jobs", 0), block(primary, far, "XREAD", "BLOCK", 0, "STREAMS", "stream", "$")
    watcher, listener = far.connect(), far.connect()
    watcher.run("WATCH", "key")
    listener.run("SUBSCRIBE", "news")
    with far.paused():
        wait_until(lambda: primary.info("clients")["blocked_clients"] == 0, "the server has closed the blocked connections")
        for words in ("RPUSH", "jobs", "job"), ("XADD", "stream", "*", "job", 1), ("PUBLISH", "news", "meanwhile"):
            deployment.proxy.run(*words)
        assert silent_proxies(primary) == 1
    assert worker.read() == [b"jobs", b"job"] and "job" in str(reader.read())
    assert listener.read()[-1] == b"meanwhile"
    assert replies(watcher, [("MULTI",), ("INCR", "key"), ("EXEC",)])[-1] == [1]


@pytest.mark.parametrize("how", ["rests", "pauses", "stalls", "stops its health checks", "checks rarely"])
def test_a_healthy_proxy_is_never_taken_for_silent(request, sandbox, program, how):
    if program and how == "stops its health checks":
        request.applymarker(pytest.mark.xfail(strict=True, reason="a proxy of 0.6.0 cannot be asked; see the next test"))
    _, primary, far = start(sandbox, program, "--request-timeout", 60000, *["--health-check-interval", 60000] * (how == "checks rarely"))
    worker = block(primary, far, "BLPOP", "jobs", 0)
    if how == "pauses":
        primary.run("CLIENT", "PAUSE", 1000 * NOTICED_S + 500, "ALL")
    elif how == "stalls":
        primary.run("DEBUG", "SLEEP", NOTICED_S + 0.5)
    elif how == "stops its health checks":
        far.run("CONFIG", "SET", "health-check-interval", 0)
    time.sleep(NOTICED_S + 1)  # no state shows that nothing happens
    primary.run("RPUSH", "jobs", "job")
    assert worker.read() == [b"jobs", b"job"]
    assert SILENT not in primary.log()


def test_an_old_proxy_that_stops_its_health_checks_is_silent_only_once(sandbox, sixth_release):
    _, primary, far = start(sandbox, sixth_release / "torc-proxy", server_options=("--proxy-timeout", 1))
    worker = block(primary, far, "BLPOP", "jobs", 0)
    far.run("CONFIG", "SET", "health-check-interval", 0)
    wait_until(lambda: "answers again" in primary.log(), "the proxy has repeated the command")
    time.sleep(NOTICED_S + 1)  # no state shows that nothing happens
    primary.run("RPUSH", "jobs", "job")
    assert worker.read() == [b"jobs", b"job"]
    assert primary.log().count(SILENT) == 1


@pytest.mark.parametrize("form", ["--shard", "--pool"])
def test_a_proxy_without_sentinels_is_noticed_too(sandbox, form):
    server = sandbox.server()
    words = ["one", server.address, *["0-16383"] * (form == "--shard")]
    proxies = [sandbox.proxy("--threads", 1, form, *words) for _ in range(2)]
    workers = [block(server, proxy, "BLPOP", "jobs", 0) for proxy in proxies]
    wait_until(lambda: sum(int(client["tot-cmds"]) > 6 for client in server.client().client_list()) == 2, "both have checked the server")
    with proxies[0].paused():
        wait_for_silence(server)
        server.run("RPUSH", "jobs", 1, 2)
        assert workers[1].read()[1] == b"1"
    assert workers[0].read()[1] == b"2"


def start_on_machines(sandbox, network, program):
    servers, application = network.add_machines(2)
    return start(sandbox, program, machine=application, machines=[servers])


def test_a_lost_machine_costs_no_job_three_seconds_later_nor_after_its_restart(sandbox, network, program):
    deployment, primary, far = start_on_machines(sandbox, network, program)
    lost = [block(primary, far, "BLPOP", "jobs", 0) for _ in range(4)]
    far.machine.power_off()
    time.sleep(NOTICED_S)
    deployment.proxy.run("RPUSH", "jobs", *range(len(lost)))
    assert deployment.proxy.run("LLEN", "jobs") == len(lost)
    far.machine.power_on()
    worker = far.start().wait_for_map().connect()
    assert [int(worker.run("BLPOP", "jobs", 1)[1]) for _ in lost] == list(range(len(lost)))


def test_workers_go_on_when_a_cut_link_returns(sandbox, network, program):
    deployment, primary, far = start_on_machines(sandbox, network, program)
    workers = [block(primary, far, "BLPOP", "jobs", 0) for _ in range(4)]
    far.machine.disconnect()
    wait_for_silence(primary)
    deployment.proxy.run("RPUSH", "jobs", *range(len(workers)))
    far.machine.reconnect()
    assert sorted(int(worker.read()[1]) for worker in workers) == list(range(len(workers)))
