"""Scripts that use tens of thousands of undeclared keys, as when a job queue is drained."""
import concurrent.futures
import itertools

import pytest
import redis
from lib import Deployment, wait_until
from lib.moves import slot_of, wait_for_plan
from lib.random_scripts import start, total
from lib.scaling import CLUSTER_MODE
from lib.transactions import count, wait_until_settled

pytestmark = pytest.mark.fixed_slots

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
    """Small jobs are copied, and large ones are called. A stall of the machine cuts a run or a round short, so the best drain counts."""
    deployment, (a, _, c) = start(sandbox)
    client = deployment.proxy.client()

    def takes_few_runs():
        fill(client, a, job_bytes)
        rounds, retries = total(deployment, "transaction_call_rounds"), total(deployment, "transaction_retries")
        assert client.eval(DRAIN + "return deleted", 2, a, c) == JOBS
        assert client.dbsize() == 0
        rounds, retries = total(deployment, "transaction_call_rounds") - rounds, total(deployment, "transaction_retries") - retries
        print("%d rounds, %d retries" % (rounds, retries))
        return rounds <= most_rounds and retries <= 6

    assert any(takes_few_runs() for _ in range(5))


def test_a_script_with_many_keys_outlasts_the_timeout_of_the_proxy(sandbox):
    """One call names all keys, so the first run finds them. The timeout is lowered then. Their long names earn about 20 seconds."""
    deployment, (a, _, c) = start(sandbox)
    admin = deployment.proxy.client()
    admin.set(c, 1)
    script = """local keys = {ARGV[1]}
    for i = 2, 2000 do keys[i] = i .. ARGV[2] end
    local deleted = redis.call('del', unpack(keys))
    local stop = os.clock() + deleted / 2
    repeat until os.clock() > stop
    return deleted"""
    prepares = count(deployment.primary("c"), "transaction_prepares")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        deleted = pool.submit(deployment.proxy.client().eval, script, 1, a, c, "x" * 4000)
        wait_until(lambda: count(deployment.primary("c"), "transaction_prepares") > prepares, "the keys are being locked")
        admin.config_set("request-timeout", 200)
        assert deleted.result() == 1


def test_a_drain_ends_although_jobs_keep_coming(sandbox):
    deployment, (a, _, _) = start(sandbox)
    client = deployment.proxy.client()
    fill(client, a)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        drained, added = pool.submit(deployment.proxy.client().eval, DRAIN + "return deleted", 1, a), 0
        while not drained.done():
            try:
                client.eval(ADD, 1, a, JOBS + added)
                added += 1
            except redis.ResponseError as error:  # a slow drain holds its locks, or its shard, for seconds
                assert str(error).startswith(("TRYAGAIN", "BUSY"))
    assert drained.result() >= JOBS
    assert JOBS + added - drained.result() == client.llen(a) == len(client.keys("job:*"))


@pytest.mark.parametrize("queue, producer, drainer", ["aca", "abc", "bac", "cac"])
def test_jobs_from_another_coordinator_do_not_starve_a_drain(sandbox, queue, producer, drainer):
    """Each request uses the queue's shard and one of its own. The last of the two coordinates it."""
    deployment, keys = start(sandbox)
    a, b, c = (keys["abc".index(shard)] for shard in (queue, producer, drainer))
    client, ids = deployment.proxy.client(), itertools.count(JOBS)

    def add_until(drained):
        while not drained.done():
            try:
                client.pipeline().lpush(a, next(ids)).incr(b).execute()
            except redis.ResponseError as error:
                assert "TRYAGAIN" in str(error) or "BUSY" in str(error)

    def takes_few_runs():
        fill(client, a)
        deployment.primary(drainer).run("CONFIG", "RESETSTAT")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            drained = pool.submit(deployment.proxy.client().eval, "redis.call('echo', 'a run') " + DRAIN + "return deleted", 2, a, c)
            add_until(drained)
        assert drained.result() == JOBS
        return deployment.primary(drainer).client().info("commandstats")["cmdstat_echo"]["calls"] <= 12

    assert any(takes_few_runs() for _ in range(5))


def test_an_automatic_move_gives_way_to_a_script_with_many_keys(sandbox):
    """The slot of "b" leaves "one", which lends to the script."""
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, sentinels=1, use_ctl=True, tolerant=True, automatic_moves=True,
                            server_options=CLUSTER_MODE).start(replicate=False)
    client, source = deployment.proxy.retrying_client(), deployment.primary("one")

    def waits_after_script():
        client.eval("local keys = {} for i = 1, 3000 do keys[i] = 'job:' .. i end redis.call('del', unpack(keys))", 1, "a")
        return "many undeclared keys" in source.info("cluster").get("migration_reason", "")

    assert not waits_after_script()
    deployment.sentinels[0].run("SENTINEL", "CROSSINGS", "crossing " + ",".join(str(slot_of(tag)) for tag in "badehilmp"))
    wait_until(waits_after_script, "the move gives way")
    wait_for_plan(deployment)


def test_the_limit_of_keys_grows_with_the_queue(sandbox):
    """The names take 70 MB, so the machine needs 3 GB. Saying that the keys are absent takes more than transaction-max-bytes."""
    deployment, (a, _, c) = start(sandbox, options=["--transaction-max-bytes", "1kb"])
    client = deployment.proxy.client()
    ids = ["%s%0100d" % (c, i) for i in range(2000)]
    suffix = "x" * 35000
    client.rpush(a, *ids)
    client.set(ids[-1] + suffix, 1)
    script = """local keys = redis.call('lrange', KEYS[1], 0, -1)
    for i, id in ipairs(keys) do keys[i] = id .. ARGV[1] end
    return redis.call('del', KEYS[1], unpack(keys))"""
    assert client.eval(script, 1, a, suffix) == 2
    assert client.dbsize() == 0


@pytest.mark.parametrize("value_bytes", [1, 100000], ids=["missed", "guessed"])
def test_a_script_that_looks_ahead_can_be_killed(sandbox, value_bytes):
    """Each run begins with a new key, so it looks ahead all the time."""
    deployment, (a, _, c) = start(sandbox, options=["--busy-reply-threshold", "10"])
    client, coordinator = deployment.proxy.client(), deployment.primary("c").client()
    client.set(a, "v" * value_bytes)
    script = "redis.call('strlen', KEYS[1]) redis.call('get', KEYS[1] .. os.clock()) redis.call('incr', KEYS[2]) while true do end"

    def kills():
        try:
            return coordinator.script_kill()
        except redis.ResponseError as error:
            assert "No scripts in execution" in str(error)
            return False

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        reply = pool.submit(client.eval, script, 2, a, c)
        wait_until(kills, "the script is killed")
        with pytest.raises(redis.ResponseError, match="killed by user"):
            reply.result()
    wait_until_settled(deployment)
    assert client.delete(a, c) == 1


def test_endless_keys_end_with_an_error(sandbox):
    deployment, (a, _, _) = start(sandbox)
    client = deployment.proxy.client()
    with pytest.raises(redis.ResponseError, match="too many undeclared keys"):
        client.eval("local name = ('x'):rep(10000) for i = 1, math.huge do redis.call('incr', KEYS[1]) redis.call('get', i .. name) end", 1, a)
    wait_until_settled(deployment)
    assert client.dbsize() == 0
