"""Scripts that use tens of thousands of undeclared keys, as when a job queue is drained."""
import concurrent.futures

import pytest
import redis
from lib import wait_until
from lib.random_scripts import start, total
from lib.transactions import count, wait_until_settled

JOBS = 8000
DRAIN = """local deleted = 0
for _, id in ipairs(redis.call('lrange', KEYS[1], 0, -1)) do
  local job = 'job:' .. id
  redis.call('strlen', job)
  deleted = deleted + redis.call('del', job, job .. ':a', job .. ':b', job .. ':c', job .. ':d', job .. ':e')
end
redis.call('del', KEYS[1])
"""
ADD = "redis.call('set', 'job:' .. ARGV[1], 'new') redis.call('lpush', KEYS[1], ARGV[1])"


def fill(client, queue, job_bytes=10):
    client.mset({"job:%d" % i: "j" * job_bytes for i in range(JOBS)})
    client.rpush(queue, *range(JOBS))


@pytest.mark.parametrize("job_bytes, most_rounds", [(500, 1), (4000, 12)])
def test_a_queue_is_drained_in_few_runs(sandbox, job_bytes, most_rounds):
    """Small jobs are copied, and large ones are called. A busy machine takes more attempts than two."""
    deployment, (a, _, c) = start(sandbox)
    client = deployment.proxy.client()
    fill(client, a, job_bytes)
    assert client.eval(DRAIN + "return deleted", 2, a, c) == JOBS
    assert client.dbsize() == 0
    assert total(deployment, "transaction_call_rounds") <= most_rounds
    assert total(deployment, "transaction_retries") <= 6


def test_a_drain_outlasts_the_timeout_of_the_proxy(sandbox):
    """The timeout is lowered once the first run has found the keys."""
    deployment, (a, _, _) = start(sandbox)
    admin = deployment.proxy.client()
    fill(admin, a)
    slow_end = "if deleted == %d then local stop = os.clock() + 0.5 repeat until os.clock() > stop end return deleted" % JOBS
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        drained = pool.submit(deployment.proxy.client().eval, DRAIN + slow_end, 1, a)
        wait_until(lambda: count(deployment.primary("c"), "transaction_prepares"), "the keys are being locked")
        admin.config_set("request-timeout", 200)
        assert drained.result() == JOBS


def test_a_drain_ends_although_jobs_keep_coming(sandbox):
    deployment, (a, _, _) = start(sandbox)
    client = deployment.proxy.client()
    fill(client, a)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        drained, added = pool.submit(deployment.proxy.client().eval, DRAIN + "return deleted", 1, a), 0
        while not drained.done():
            client.eval(ADD, 1, a, JOBS + added)
            added += 1
    assert drained.result() >= JOBS
    assert JOBS + added - drained.result() == client.llen(a) == len(client.keys("job:*"))


def test_endless_keys_end_with_an_error(sandbox):
    deployment, (a, _, _) = start(sandbox)
    client = deployment.proxy.client()
    with pytest.raises(redis.ResponseError, match="too many undeclared keys"):
        client.eval("local name = ('x'):rep(10000) for i = 1, math.huge do redis.call('incr', KEYS[1]) redis.call('get', i .. name) end", 1, a)
    wait_until_settled(deployment)
    assert client.dbsize() == 0
