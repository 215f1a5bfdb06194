"""The proxy's INFO beside that of one server under the same load. TABLE has a rule for every field of either."""
import fnmatch
import os
import re
from typing import NamedTuple

import pytest
from lib import wait_until
from lib.datasets import FAR_MS, LIBRARY, sharded, small_commands
from lib.resp import TextConnection, replies
from lib.scaling import CLUSTER_MODE

MB = 1 << 20
OPTIONS = ("--appendonly", "yes", "--appendfsync", "no")


class Sample(NamedTuple):
    proxy: dict
    one: dict
    before: list[dict]  # of each shard
    after: list[dict]


def number(text):
    return float(text.rstrip("%"))


def same(s, name):
    return s.proxy[name] == s.one[name]


def same_items(*ignored):
    def items(text):
        return [item for item in text.split(",") if not item.startswith(ignored)]
    return lambda s, name: items(s.proxy[name]) == items(s.one[name])


def near(s, name):
    return 0.7 < number(s.proxy[name]) / number(s.one[name]) < 1.4


def combined(function, slack=0.0, own=False):
    """Between what the shards showed before and afterwards."""
    def check(s, name):
        ranges = [sorted((number(before[name]), number(after[name]))) for before, after in zip(s.before, s.after)]
        low, high = map(function, zip(*ranges))
        return low - slack <= number(s.proxy[name]) - (number(s.proxy["proxy_" + name]) if own else 0) <= high + slack
    return check


def ratio(of, to, scale=1, less=None):
    def check(s, name):
        base = number(s.proxy[to]) - number(s.proxy.get(less, "0"))
        return abs(number(s.proxy[name]) - scale * number(s.proxy[of]) / base) < 0.011
    return check


def with_unit(s, name):
    text, exact = s.proxy[name], number(s.proxy[name.removesuffix("_human")])
    return abs(float(text[:-1]) * 1024 ** "BKMGT".index(text[-1]) - exact) <= exact / 100


def same_form(s, name):
    return re.sub(r"\d+", "0", s.proxy[name]) == re.sub(r"\d+", "0", s.one[name])


def shown(s, name):
    return name in s.proxy


def proxy_only(s, name):
    return name not in s.one


def server_only(s, name):
    return name not in s.proxy


# The first row with a matching pattern counts. "#name" stands for a section. All other fields are the same as on one server.
TABLE = [
    ("proxy_* servers_used_memory* torc_role threads monitor_clients protocol_errors #shards #transactions #hotcache #regional #reads #heat",
     proxy_only),
    ("waiting_for_reply", proxy_only),
    ("shared_memory_connections", same_form),
    ("container_memory_limit* silent_proxies", server_only),
    ("*_human", with_unit),
    ("process_id run_id tcp_port server_time_usec uptime_in_seconds executable config_file master_replid master_repl_offset repl_backlog_size",
     shown),
    ("instantaneous_ops_per_sec instantaneous_??put_kbps instantaneous_output_kbps client_recent_max_* total_net_output_bytes maxclients", same_form),
    ("used_memory_dataset total_net_input_bytes aof_current_size rdb_changes_since_last_save", near),
    ("used_memory_peak_perc", ratio("used_memory", "used_memory_peak", 100)),
    ("used_memory_dataset_perc", ratio("used_memory_dataset", "used_memory", 100, "used_memory_startup")),
    ("allocator_frag_ratio", ratio("allocator_active", "allocator_allocated")),
    ("allocator_rss_ratio", ratio("allocator_resident", "allocator_active")),
    ("rss_overhead_ratio", ratio("used_memory_rss", "allocator_resident")),
    ("mem_fragmentation_ratio", ratio("used_memory_rss", "used_memory")),
    ("used_memory_peak_time used_cpu_*_main_thread slowlog_commands_time_ms_max rdb_last_bgsave_time_sec aof_last_rewrite_time_sec "
     "expired_stale_perc", combined(max)),
    ("rdb_last_save_time", combined(min)),
    ("used_cpu_sys used_cpu_user", combined(sum, 0.02, own=True)),
    ("mem_clients_normal", combined(sum, MB / 4, own=True)),
    ("used_memory used_memory_rss used_memory_overhead allocator_* rss_overhead_bytes mem_fragmentation_bytes mem_not_counted_for_evict "
     "working_memory_*",
     combined(sum, MB)),
    ("used_memory_* mem_cluster_links mem_replication_backlog mem_total_replication_buffers *_last_cow_size aof_base_size turns_over_5ms "
     "slowlog_commands_* expire_cycle_cpu_milliseconds expired_time_cap_reached_count search_used_memory_indexes", combined(sum, 0.02)),
    ("hash_template*", combined(sum)),
    ("db[0-9]*", same_items("avg_ttl")),
    ("search_index[0-9]*", same_items("bytes")),
    ("cmdstat_*", same_items("usec", "slowlog_")),  # on a busy machine, any call can be slow
    ("latency_percentiles_usec_*", lambda s, name: "cmdstat_" + name.removeprefix("latency_percentiles_usec_") in s.proxy),
    # Details of one process, for which there is INFO SHARD.
    ("#tls #threads #scriptingengines monotonic_clock io_engine_reason atomicvar_api gcc_version *hz lru_clock io_thread* availability_zone site "
     "listener* active_clients waiting_for_* not_ready_reason maxmemory_fits mem_replica_full_sync_buffer "
     "mem_replicas_repl_buffer mem_overhead_* compression_dictionaries compression_trainings compression_swept_keys compression_margin_bytes "
     "snapshot_* slot_migration_* operations_running data_incomplete aof_*_bytes aof_groups aof_syncs aof_failures aof_*position libraries_digest "
     "promise_* config_* sync_catch_up replica_uses_* expired_keys_with_* own_requests keyspace_chain_max watching_keys total_reads_processed "
     "total_writes_processed reply_buffer_* *eventloop_* turn_max_* total_client_processing_events avg_pipeline_* acl_access_denied_tls_cert "
     "indexes_* takeover_* acl_users_version replicas_waiting_psync feature_level* used_active_time_main_thread "
     "file_system* data_folder data_disk_wait_milliseconds", server_only),
    ("*", same),
]


def info(connection, sections=None):
    """Also notes each field's section."""
    fields = {}
    for line in connection.run("INFO", "everything").splitlines():
        if line.startswith("#"):
            section = line.replace(" ", "").lower()
        elif line:
            name, _, value = line.partition(":")
            assert name not in fields or name == "module" or section == "#clusterinfo"
            fields[name] = value
            if sections is not None:
                sections[name] = section
    return fields


def connect(node):
    return TextConnection(node.host, node.port, 2)


def run_load(node):
    """Returns its connections. The keys a, b and c are on three shards."""
    client = connect(node)
    replies(client, [("CLIENT", "KILL", "TYPE", "normal"), ("FLUSHALL",), ("ACL", "SETUSER", "ann", "on", "nopass", "~a", "+get")])
    watcher, restricted, subscriber, tracker, *blocked = others = [connect(node) for _ in range(6)]
    wait_until(lambda: info(client)["connected_clients"] == "7", "earlier clients have left")
    for connection, command in zip(blocked, [("BLPOP", "queue", 0), ("BLPOP", "other", 999)]):
        connection.send(*command)
    wait_until(lambda: info(client)["total_blocking_keys"] == info(client)["blocked_clients"] == "2", "the clients are blocked")
    client.run("CONFIG", "RESETSTAT")
    for command in [
            ("SAVE",), ("FT.CREATE", "index", "PREFIX", 1, "hash:", "SCHEMA", "a", "NUMERIC"), *small_commands(20), ("HSET", "hash:bad", "a", "x"),
            ("SET", "brief", 1, "PX", 1), *(("SET", "large:%d" % i, os.urandom(50000)) for i in range(200)), ("FT.SEARCH", "index", "*"),
            ("SELECT", 3), ("HSETEX", "h", "PXAT", FAR_MS, "FIELDS", 1, "f", 1), ("SELECT", 0), ("FUNCTION", "LOAD", LIBRARY),
            ("MSET", "a", 1, "b", "text"), ("MGET", "a", "b", "c"), ("GET", "missing"), ("DBSIZE",), ("PUBLISH", "news", 1),
            ("LPUSH", "a", 1), ("GET",), ("NOSUCH",), ("SELECT", 99), ("EVALSHA", "0" * 40, 0), ("EVAL", "return {err='OWN:code x'}", 0),
            ("MULTI",), ("INCR", "a"), ("LPOP", "a"), ("EXEC",), ("MULTI",), ("INCR", "a"), ("INCR", "b"), ("EXEC",),
            ("MULTI",), ("INCR", "a"), ("INCR",), ("EXEC",), ("MULTI",), ("INCR", "a"), ("DISCARD",), ("EXEC",)]:
        client.run(*command)
    watcher.run("WATCH", "a", "b")
    replies(restricted, [("AUTH", "bob", "x"), ("AUTH", "ann", "x"), ("GET", "b"), ("DEL", "a")])
    replies(subscriber, [("SUBSCRIBE", "news"), ("PSUBSCRIBE", "n*"), ("SSUBSCRIBE", "local")])
    replies(tracker, [("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("GET", "a"), ("PING", 1, 2)])
    return [client, *others]


@pytest.mark.no_save_points
def test_every_field(sandbox):
    deployment = sharded(sandbox, 3, options=(*CLUSTER_MODE, *OPTIONS, "--maxmemory", "100mb"))
    proxy, one = run_load(deployment.proxy), run_load(sandbox.server(*OPTIONS, "--maxmemory", "300mb"))
    shards, sections = [connect(server) for server in deployment.servers], {}
    # Both get the same number of calls.
    wait_until(lambda: info(proxy[0])["expired_keys"] + info(one[0])["expired_keys"] == "11", "a key has expired")
    before = [info(shard) for shard in shards]
    s = Sample(info(proxy[0], sections), info(one[0], sections), before, [info(shard) for shard in shards])

    def holds(name):
        rule = next(rule for patterns, rule in TABLE if any(p == sections[name] or fnmatch.fnmatch(name, p) for p in patterns.split()))
        try:
            return rule(s, name)
        except KeyError:
            return False

    wrong = ["%s: %s, but %s on one server" % (name, s.proxy.get(name), s.one.get(name)) for name in sections if not holds(name)]
    assert not wrong, "\n".join(wrong)
    stats = deployment.proxy.client().memory_stats()
    assert abs(stats["total.allocated"] - int(s.proxy["used_memory"])) < MB and stats["keys.count"] == proxy[0].run("DBSIZE") + 1


def test_redirects_full_shards_and_missing_shards(sandbox):
    deployment = sharded(sandbox, 2)
    proxy, client, (first, second) = deployment.proxy, connect(deployment.proxy), deployment.servers
    client.run("CONFIG", "RESETSTAT")
    assert client.run("EVAL", "return redis.call('incr', 'a') + redis.call('incr', 'b')", 0) == 2
    assert proxy.info("errorstats") == {}
    assert client.run("GET", "torc:ready:0") is None and proxy.info("stats")["keyspace_misses"] == 0
    blocked = connect(proxy)
    blocked.send("BLPOP", "{a}queue", "{b}queue", 999)
    wait_until(lambda: proxy.info("clients")["total_blocking_keys"] == 2, "a client waits in the proxy")
    assert proxy.info("clients")["clients_in_timeout_table"] == 1

    client.run("CONFIG", "SET", "maxmemory", 1000)
    assert client.run("SET", "a", 1).startswith("OOM")
    fields = proxy.info("everything")
    assert fields["used_memory"] > fields["maxmemory"] == 2000 and fields["proxy_fullest_shard_perc"] > 100
    assert (fields["cmdstat_set"]["calls"], fields["cmdstat_set"]["rejected_calls"], fields["total_error_replies"]) == (0, 1, 1)

    unequal = sandbox.proxy("--pool", "a", sandbox.server(*OPTIONS, "--maxmemory", "1gb").address, "--pool", "b", sandbox.server().address)
    assert (unequal.info("memory")["maxmemory"], unequal.info("persistence")["aof_enabled"]) == (0, 0)
    for missing, server in enumerate((first, second), 1):
        server.kill()
        assert proxy.info("memory")["proxy_shards_missing"] == missing
    assert proxy.info("memory")["used_memory"] == 0


def test_readable_applies_the_rights_of_the_proxys_client(sandbox):
    server = sandbox.server("--slowlog-log-slower-than", 0, "--slowlog-max-len", 10000)
    client = sandbox.proxy("--shard", "a", server.address, "0-16383").connect()
    client.run("SET", "hidden", "x" * 200000)
    client.run("ACL", "SETUSER", "watcher", "on", ">secret", "~cart:*", "+slowlog|get", "+memory|bigkeys")
    client.run("AUTH", "watcher", "secret")
    for command in ("SLOWLOG", "GET", -1), ("MEMORY", "BIGKEYS"):
        assert "hidden" in str(client.run(*command)) and "hidden" not in str(client.run(*command, "READABLE"))
