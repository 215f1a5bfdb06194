"""Job queues."""
import time

import pytest
from known.problem import expect, problem
from known.setups import ONE, TWO, has_input, reply, send, start
from lib import wait_until
from lib.resp import replies
from lib.transactions import block, count, multi
from proxy.test_signals import stalled
from transactions import test_queue_pins as queue_pins

pytestmark = pytest.mark.fixed_slots

# Its last run, which finds the jobs, lasts as long as that of a very long queue.
DRAIN = """local found = 0
for i = 1, 2000 do found = found + redis.call('DEL', ARGV[1] .. i) end
local began = os.clock()
while found == 2000 and os.clock() < began + 3 do end
return found"""


@problem("A worker can wake before")
def test_a_job_is_announced_after_its_data(sandbox):
    deployment = start(sandbox)
    observer = deployment.proxy.connect()
    with stalled(deployment.primary("two")):
        send(deployment.proxy, ("GET", ONE), ("HSET", TWO + "job", "to", "ann"), ("ZADD", ONE + "queue", 1, "job")).read()
        expect(observer.run("ZCARD", ONE + "queue"), right=0, known=1)


@problem("An [automatic pin]")
def test_the_first_cluster_client_is_served_while_a_replica_is_down(sandbox):
    deployment = queue_pins.start(sandbox, members=2)
    group, key = queue_pins.other_group(deployment), queue_pins.job_elsewhere(deployment)
    queue_pins.gather(deployment)
    deployment.replicas(group)[0].kill()
    expect(reply(deployment.primary(group), "GET", key), right=queue_pins.JOBS[key].encode(), known="MOVED")


@problem("A script with very many undeclared keys")
def test_a_request_waits_for_a_long_script_with_undeclared_keys(sandbox):
    deployment = start(sandbox, proxy_options=("--request-timeout", 60000))
    deployment.proxy.client().mset({ONE + str(i): "job" for i in range(1, 2001)})
    script = send(deployment.proxy, ("EVAL", DRAIN, 1, TWO, ONE))
    wait_until(lambda: count(deployment.primary("one"), "transaction_locks"), "the jobs are locked")
    seen = reply(deployment.proxy, "EXISTS", ONE + "1")
    assert script.read() == 2000
    expect(seen, right=0, known="TRYAGAIN")


def blocked_worker(deployment):
    worker = send(deployment.proxy, ("BLPOP", "jobs", 0))
    wait_until(lambda: deployment.primary("one").info("clients")["blocked_clients"], "the worker waits")
    return worker


@problem("If a blocked worker disconnects")
def test_the_job_of_a_worker_that_has_left_survives_the_proxy(sandbox):
    deployment = start(sandbox, shards=1)
    server, worker = deployment.primary("one"), blocked_worker(deployment)
    with stalled(deployment.proxy):
        worker.close()
        server.run("RPUSH", "jobs", "job")
        deployment.proxy.kill()
    wait_until(lambda: "torc-proxy" not in server.connect().run("CLIENT", "LIST").decode(), "the server has seen the crash")
    expect(server.run("LLEN", "jobs"), right=1, known=0)


@problem("When the proxy puts an element back")
def test_a_queue_keeps_its_ttl_when_its_job_is_put_back(sandbox):
    deployment = start(sandbox, shards=1)
    server, worker = deployment.primary("one"), blocked_worker(deployment)
    with stalled(deployment.proxy):
        worker.close()
        multi(server.connect(), ("RPUSH", "jobs", "job"), ("EXPIREAT", "jobs", 1 << 33))
    wait_until(lambda: server.run("LLEN", "jobs"), "the job is back")
    expect(server.run("EXPIRETIME", "jobs"), right=1 << 33, known=-1)


@problem("If an XREADGROUP blocks on keys of several shards")
def test_an_entry_that_another_consumer_takes_resets_the_idle_time(sandbox):
    proxy = start(sandbox).proxy
    client = proxy.connect()

    def seen_at(number):
        consumers = client.run("XINFO", "STREAM", ONE, "FULL")[-1][0][-1]
        return consumers and consumers[number][consumers[number].index(b"seen-time") + 1]

    replies(client, [("XGROUP", "CREATE", key, "workers", "$", "MKSTREAM") for key in (ONE, TWO)])
    worker = block(proxy, "XREADGROUP", "GROUP", "workers", "ann", "BLOCK", 0, "STREAMS", ONE, TWO, ">", ">")
    wait_until(lambda: 0 < (seen_at(0) or 0) < 1000 * time.time() - 100, "the consumer is idle")
    multi(client, ("XADD", ONE, "*", "job", 1), ("XREADGROUP", "GROUP", "workers", "bob", "STREAMS", ONE, ">"))
    assert not has_input(worker, 0.5)
    expect(seen_at(0) >= seen_at(1), right=True, known=False)
