"""Real applications in their default configuration, which are told nothing but the address of a deployment's proxy."""
import os
import pathlib
import sys

import pytest

from lib import ROOT, javascript, wait_until
from lib.jobs import Jobs
from lib.scaling import start_cluster
from lib.shards import assert_shards_were_crossed, start_shards, transactions_across

pytestmark = pytest.mark.fixed_slots

HERE = pathlib.Path(__file__).parent
SCRIPTS = ROOT / "tests" / "interop" / "scripts"


@pytest.fixture
def deployment(sandbox, shards):
    return start_shards(sandbox, shards)


def start(deployment, kind, *command):
    env = {"REDIS_URL": "redis://%s/0" % deployment.proxy.address, "PYTHONPATH": "%s:%s" % (HERE, HERE.parent),
           "PYTHONDONTWRITEBYTECODE": "1"}
    return deployment.sandbox.spawn(kind, *command, env=env, cwd=deployment.sandbox.folder)


def assert_succeeds(deployment, client, worker=None, timeout_s=120):
    """The client checks the results itself. A worker may retry for ever after an error, so its log is watched too."""
    def refusals():
        return [line for process in (client, worker) if process for line in process.log().splitlines() if "CROSSSLOT" in line][:3]

    def has_ended():
        assert not worker or worker.is_running(), "the worker has exited"
        return not client.is_running() or refusals()

    wait_until(has_ended, client.name + " has finished", timeout_s)
    status = None if client.is_running() else client.wait()
    assert not refusals()
    assert status == 0, client.log()


def test_celery(deployment):
    """A chord, a chain and a retry, with the proxy as broker and as result backend."""
    worker = start(deployment, "worker", sys.executable, "-m", "celery", "-A", "celery_app", "worker", "--concurrency", 2,
                   "--queues", "celery,reports")
    assert_succeeds(deployment, start(deployment, "client", sys.executable, "-c", "import celery_app; celery_app.main()"), worker)
    assert_shards_were_crossed(deployment)


def test_sidekiq(deployment):
    """Two queues in their order of priority, a scheduled job, and one that ends among the dead."""
    worker = start(deployment, "worker", "sidekiq", "-r", HERE / "sidekiq_app.rb", "-c", 1, "-q", "critical", "-q", "default")
    assert_succeeds(deployment, start(deployment, "client", "ruby", HERE / "sidekiq_app.rb"), worker)
    assert_shards_were_crossed(deployment)


def test_rq(deployment):
    """Two queues, a job that depends on another, and a failed job that is queued again."""
    worker = start(deployment, "worker", sys.executable, "-c", "import rq_app; rq_app.work()")
    assert_succeeds(deployment, start(deployment, "client", sys.executable, "-c", "import rq_app; rq_app.main()"), worker)
    assert_shards_were_crossed(deployment)


@pytest.mark.skipif("DRAMATIQ_PYTHON" not in os.environ, reason="Debian has no Dramatiq: set DRAMATIQ_PYTHON to a Python that has it")
def test_dramatiq_with_a_killed_worker(deployment):
    assert_succeeds(deployment, start(deployment, "client", os.environ["DRAMATIQ_PYTHON"], HERE / "dramatiq_app.py"))
    assert_shards_were_crossed(deployment)


def test_django_cache(deployment):
    """set_many, get_many, delete_many and delete_pattern."""
    assert_succeeds(deployment, start(deployment, "client", sys.executable, HERE / "django_cache.py"))
    assert_shards_were_crossed(deployment)


def pin_prefix(deployment, prefix):
    deployment.order("pin", prefix + "*")
    client = deployment.proxy.client()
    wait_until(lambda: client.execute_command("CLUSTER KEYSLOT", prefix + "a") == client.execute_command("CLUSTER KEYSLOT", prefix + "b"),
               "the proxy knows the pin")


@pytest.mark.parametrize("program", ["django_channels.py", "flask_limiter_app.py"])
def test_a_reset_finds_the_keys_of_all_shards(deployment, program):
    """Django Channels and Flask-Limiter search for their keys to delete them all."""
    assert_succeeds(deployment, start(deployment, "client", sys.executable, HERE / program))


@pytest.mark.parametrize("part", ["queue", "cache"])
def test_laravel(deployment, part):
    """Jobs that are immediate, delayed and released; batches of cache entries, tags and a lock."""
    assert_succeeds(deployment, start(deployment, "client", "php", HERE / "laravel_app.php", part))
    assert_shards_were_crossed(deployment)


def run_script(deployment, path, timeout_s=120, **env):
    script = javascript.start_script(deployment.sandbox, path, {"TORC_PORT": str(deployment.proxy.port), "TORC_PROXIED": "1", **env})
    assert_succeeds(deployment, script, timeout_s=timeout_s)


@pytest.mark.usefixtures("npm_packages")
def test_bee_queue(deployment):
    """Its scripts declare their keys, so the default prefix works."""
    run_script(deployment, SCRIPTS / "bee_queue.js", TORC_UNTAGGED="1")
    assert_shards_were_crossed(deployment)


@pytest.mark.usefixtures("npm_packages")
@pytest.mark.parametrize("path", [SCRIPTS / "bullmq.js", HERE / "bull_app.js", HERE / "rsmq_app.js"], ids=lambda path: path.stem)
def test_scripts_that_make_up_keys(deployment, path):
    run_script(deployment, path, TORC_UNTAGGED="1")
    assert_shards_were_crossed(deployment)


@pytest.mark.usefixtures("npm_packages")
def test_bullmq_with_one_pin(deployment):
    pin_prefix(deployment, "bull:")
    run_script(deployment, SCRIPTS / "bullmq.js", TORC_UNTAGGED="1")


@pytest.mark.parametrize("name, pin", [("bullmq", "bull:*"), ("bull", "bull:*"), ("rq", "rq:*")])
def test_a_busy_queue_stops_crossing_shards(sandbox, request, name, pin):
    """The workers run while the sentinels add the pin, and while they remove it."""
    if name != "rq":
        request.getfixturevalue("npm_packages")
    deployment = start_cluster(sandbox, automatic_moves=True)
    jobs = Jobs(sandbox, name, deployment.proxy.address)
    workers = jobs.start_workers()

    def crossings_of_100_jobs():
        before = transactions_across(deployment)
        jobs.add(100)
        wait_until(lambda: len(jobs.file.read_text().split()) >= jobs.count, "the jobs are done")
        return transactions_across(deployment) - before

    def work_until(state):
        wait_until(lambda: crossings_of_100_jobs() >= 0 and f"queue-pin {pin} {state}" in deployment.record().text, state, 120)

    assert crossings_of_100_jobs() > 50
    work_until("kept 1")
    wait_until(lambda: crossings_of_100_jobs() == 0, "no job crosses shards")
    deployment.sentinels[0].run("SENTINEL", "COLOCATE", "OFF")
    work_until("off 0")
    assert sorted(map(int, jobs.file.read_text().split())) == list(range(jobs.count))
    assert all(worker.is_running() for worker in workers)


@pytest.mark.usefixtures("npm_packages")
def test_bullmq_with_100000_waiting_jobs(sandbox, shards):
    deployment = start_cluster(sandbox, ["shard%d" % i for i in range(shards)], automatic_moves=True)
    deployment.order("unpin", "bull:*")  # or the sentinels would pin it
    run_script(deployment, HERE / "bullmq_backlog.js", timeout_s=900)
    assert_shards_were_crossed(deployment)


@pytest.mark.usefixtures("npm_packages")
def test_aedes_with_two_brokers(deployment):
    run_script(deployment, HERE / "aedes_app.js")
