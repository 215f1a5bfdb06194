"""Memory comes back to the system, as the options say, and the server knows its container's limit."""
import shutil
import subprocess

import pytest

from lib import wait_until
from lib.network import FakeContainer

MB = 1 << 20
BATCH = 20  # keys of one script, which is then as short as a turn
KINDS = {
    "strings": "redis.call('set', 'key:' .. i, value)",
    "expiring": "redis.call('set', 'key:' .. i, value, 'ex', 100000)",
    "members": "redis.call('hset', 'hash', i, value) redis.call('zadd', 'zset', i, value .. i) redis.call('sadd', 'set', value .. i)",
}
REMOVALS = {
    "strings": "redis.call('del', 'key:' .. i)",
    "expiring": "redis.call('pexpire', 'key:' .. i, 1)",
    "members": "redis.call('hdel', 'hash', i) redis.call('zrem', 'zset', value .. i) redis.call('srem', 'set', value .. i)",
}


class Measured:
    """A server, and its resident memory beyond that of its start."""

    def __init__(self, sandbox, *options):
        self.server = sandbox.server("--string-compression", "no", *options)
        self.client = self.server.client()
        if self.client.info("memory")["mem_allocator"] == "libc":
            pytest.skip("resident memory means nothing with a sanitizer")
        self.each(1000, "redis.call('exists', i)")
        self.empty = self.rss()

    def each(self, count, action, size=0, first=0):
        script = "local value = string.rep('v', ARGV[3]) for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do %s end" % action
        sha, pipeline = self.client.script_load(script), self.client.pipeline(transaction=False)
        for start in range(first, first + count, BATCH):
            pipeline.evalsha(sha, 0, start, min(start + BATCH, first + count) - 1, size)
        pipeline.execute()

    def fragment(self, kind="strings", count=100000, size=400):
        self.each(count, KINDS[kind], size)
        self.each(count, "if i %% 5 > 0 then %s end" % REMOVALS[kind], size)

    def field(self, name):
        return self.client.info("everything")[name]

    def rss(self):
        with open("/proc/%d/status" % self.field("process_id"), encoding="ascii") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("RssAnon:")) * 1024

    def wait_until_tight(self):
        wait_until(lambda: self.rss() <= 1.15 * (self.field("used_memory") + self.empty), "resident memory is near the used", 60, 0.1)


@pytest.mark.parametrize("kind", [pytest.param("strings", marks=pytest.mark.quick), "expiring", "members"])
def test_memory_returns_after_most_data_is_gone(sandbox, kind):
    m = Measured(sandbox)
    m.fragment(kind, 50000 if kind == "members" else 100000)
    wait_until(lambda: m.field("used_memory") < 20 * MB, "the data is gone")
    m.wait_until_tight()
    assert m.field("active_defrag_hits") > 10000


def test_memory_returns_after_values_shrank(sandbox):
    m = Measured(sandbox)
    m.each(50000, KINDS["strings"], 1000)
    m.each(50000, "if i %% 10 > 0 then %s end" % KINDS["strings"], 200)
    m.wait_until_tight()


def test_a_few_values_of_many_sizes_take_little_more_than_their_bytes(sandbox):
    m = Measured(sandbox)
    sizes = [round(1000 * 1.002 ** i) for i in range(2000)]
    for size in sizes:
        m.client.set(size, bytes(size))
    wait_until(lambda: m.rss() < m.empty + sum(sizes) + 5 * MB, "the prepared pages are released", 30, 0.1)


def test_a_large_value_returns_what_its_table_prepared_for_growth(sandbox):
    """Its buckets take 3 MB, the last of them in a huge page, and another huge page is prepared."""
    m = Measured(sandbox)
    m.each(300000, "redis.call('sadd', 'set', struct.pack('i4', i))")  # members this short take only their slots
    wait_until(lambda: m.rss() < m.empty + 5 * MB, "the unused pages are released", 30, 0.1)


def test_a_flush_returns_memory_without_compaction(sandbox):
    m = Measured(sandbox, "--activedefrag", "no")
    m.each(100000, KINDS["strings"], 400)
    m.client.flushall(asynchronous=True)
    wait_until(lambda: m.rss() < m.empty + 5 * MB, "the memory is back")


def test_the_buffers_of_a_long_reply_are_freed_while_commands_run(sandbox):
    server = sandbox.server()
    client = server.client()
    client.rpush("list", *[b"v" * 1000] * 3000)
    before = client.info("memory")["used_memory"]
    assert len(client.lrange("list", 0, -1)) == 3000
    wait_until(lambda: client.info("memory")["used_memory"] < before + MB // 2, "the buffers are freed", 10, 0.001)


def test_resident_memory_stays_near_maxmemory_while_sizes_shift(sandbox):
    """Slabs are compacted in step with the writes. Values of 100,000 bytes are in the heap, whose pages a helper returns."""
    limit = 96 * MB
    m = Measured(sandbox, "--maxmemory", limit, "--maxmemory-policy", "allkeys-random")
    bound, written = 1.15 * limit + m.empty, 0
    for size, is_in_slabs in ((900, True), (2500, True), (100000, False), (1500, False)):
        batch = 2 * MB // size
        for _ in range(55):
            m.each(batch, KINDS["strings"], size, written)
            written += batch
            if is_in_slabs:
                assert m.rss() <= bound
            wait_until(lambda: m.rss() <= bound, "resident memory is near the limit")
    assert m.field("evicted_keys") > written / 2


@pytest.mark.parametrize("removal", ["DEL", "FLUSHALL"])
def test_a_purge_replies_when_the_pages_are_returned(sandbox, removal):
    m = Measured(sandbox)
    m.each(5000, KINDS["strings"], 10000)
    keys = ["key:%d" % i for i in range(5000)] if removal == "DEL" else []
    m.client.pipeline(transaction=False).execute_command(removal, *keys).memory_purge().execute()
    assert m.rss() < m.empty + 10 * MB


def test_a_long_reply_to_a_script_is_copied_in_one_piece(sandbox):
    m = Measured(sandbox)
    m.each(40000, "redis.call('rpush', 'list', value)", 500)
    before = m.rss()
    assert m.client.eval("return #redis.call('lrange', 'list', 0, -1)", 0) == 40000
    assert m.rss() < before + 60 * MB  # the reply's chunks and one copy take 45


@pytest.mark.parametrize("is_full", [True, False])
def test_a_small_full_cache_compacts_a_few_percent_with_full_effort(sandbox, is_full):
    m = Measured(sandbox, "--activedefrag", "no")
    m.each(40000, KINDS["strings"], 1000)
    m.each(40000, "if i %% 20 == 0 then %s end" % REMOVALS["strings"])
    limit = m.field("used_memory") * (1 if is_full else 2)
    pipeline = m.client.pipeline(transaction=True)
    pipeline.config_set("maxmemory", limit, "activedefrag", "yes").memory_purge().info("everything")  # a purge also starts a due pass
    effort = pipeline.execute()[-1]["active_defrag_running"]
    assert effort in ([75] if is_full else range(1, 5))


def test_no_pass_begins_while_expiry_is_behind(sandbox):
    m = Measured(sandbox, "--activedefrag", "no")
    m.fragment(count=40000)
    m.server.run("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    m.client.set("due", "value", px=1)
    set_at = m.field("server_time_usec")
    wait_until(lambda: m.field("server_time_usec") > set_at + 200000, "the key is overdue")

    pipeline = m.client.pipeline(transaction=True)
    pipeline.execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 1).config_set("activedefrag", "yes").memory_purge().info("everything")
    assert pipeline.execute()[-1]["active_defrag_running"] == 0
    wait_until(lambda: m.field("active_defrag_hits") > 0, "a pass follows the expiry")


def test_new_holes_end_the_pause_after_a_useless_pass(sandbox):
    m = Measured(sandbox, "--activedefrag", "no")
    m.each(1500, KINDS["strings"], 40000)
    m.each(1500, "if i %% 8 == 0 then %s end" % REMOVALS["strings"])
    m.each(30000, KINDS["strings"], 1000, first=1500)
    reader = m.server.connect()
    reader.send("MGET", *("key:%d" % i for i in range(1500)))  # an unread reply keeps its strings in place
    wait_until(lambda: "cmdstat_mget" in m.client.info("commandstats"), "the reply waits")
    m.client.config_set("activedefrag", "yes", "active-defrag-cycle-min", 50)
    wait_until(lambda: m.field("active_defrag_key_misses") > 100000 and m.field("active_defrag_running") == 0, "passes were in vain")

    pipeline = m.client.pipeline(transaction=True)
    pipeline.delete(*("key:%d" % i for i in range(1500, 31500) if i % 5)).memory_purge().info("everything")
    assert pipeline.execute()[-1]["active_defrag_running"] > 0


def test_memory_returns_after_large_values_are_gone(sandbox):
    m = Measured(sandbox)
    m.fragment(count=1000, size=250000)  # eight of them leave a tenth of a huge page unused
    m.wait_until_tight()


@pytest.mark.parametrize("option, blocking, allowing", [
    ("activedefrag", "no", "yes"), ("active-defrag-ignore-bytes", "100mb", "5mb"), ("active-defrag-threshold-lower", 1000, 100)])
def test_options_decide_when_compaction_begins(sandbox, option, blocking, allowing):
    m = Measured(sandbox, "--" + option, blocking, "--active-defrag-cycle-min", 7, "--active-defrag-cycle-max", 7)
    m.fragment(count=40000)
    uptime = m.field("uptime_in_seconds")
    wait_until(lambda: m.field("uptime_in_seconds") > uptime + 1, "the server has had time to begin", pause_s=0.1)
    assert (m.field("active_defrag_running"), m.field("active_defrag_hits"), m.field("active_defrag_misses")) == (0, 0, 0)
    assert m.field("allocator_frag_bytes") > 12 * MB

    m.client.config_set(option, allowing)
    efforts = set()

    def is_compact():
        info = m.client.info("everything")
        efforts.add(info["active_defrag_running"])
        return info["active_defrag_running"] == 0 and info["allocator_frag_bytes"] < 4 * MB

    wait_until(is_compact, "the pass is complete")
    assert efforts <= {0, 7}
    stats = m.client.info("stats")
    assert stats["active_defrag_key_hits"] > 5000 and stats["active_defrag_key_misses"] > 500
    assert stats["active_defrag_hits"] >= stats["active_defrag_key_hits"]
    assert stats["total_active_defrag_time"] > 0 and stats["current_active_defrag_time"] == 0
    m.client.config_resetstat()
    assert not any(value for name, value in m.client.info("stats").items() if "active_defrag" in name)


def test_the_server_warns_when_maxmemory_does_not_fit_its_container(sandbox):
    container = FakeContainer(sandbox.folder / "cgroup")
    if not shutil.which("unshare") or subprocess.run([*container.prefix(), "true"], check=False).returncode:
        pytest.skip("no mount namespaces")
    (container.folder / "memory.max").write_text("%d\n" % (1000 * MB))
    server = sandbox.server("--maxmemory", 950 * MB, "--bind", "127.0.0.1", machine=container)
    warning = "does not fit into the container's memory limit of 1000 MB"
    assert "maxmemory (950 MB) " + warning in server.log() and "at most 841 MB" in server.log()
    assert server.info("memory")["container_memory_limit"] == 1000 * MB
    assert server.info("memory")["maxmemory_fits"] == 0
    assert warning in server.run("MEMORY DOCTOR")

    server.run("CONFIG", "SET", "maxmemory", 841 * MB)
    assert server.info("memory")["maxmemory_fits"] == 1
    assert warning not in server.run("MEMORY DOCTOR")
    server.run("CONFIG", "SET", "maxmemory", 2000 * MB)
    wait_until(lambda: "maxmemory (2000 MB) " + warning in server.log(), "the server warns again")

    (container.folder / "memory.max").write_text("%d\n" % (3000 * MB))
    wait_until(lambda: server.info("memory")["maxmemory_fits"] == 1, "the server sees the new limit", pause_s=0.1)


def test_the_server_sees_the_first_limit_of_its_container(sandbox):
    container = FakeContainer(sandbox.folder / "cgroup")
    if not shutil.which("unshare") or subprocess.run([*container.prefix(), "true"], check=False).returncode:
        pytest.skip("no mount namespaces")
    (container.folder / "memory.max").write_text("max\n")
    server = sandbox.server("--bind", "127.0.0.1", machine=container)
    (container.folder / "memory.max").write_text("%d\n" % (1000 * MB))
    wait_until(lambda: server.info("memory")["container_memory_limit"] == 1000 * MB, "the server sees the limit", pause_s=0.1)
