"""What an operator asks and sets: options, INFO, logs, metrics, the map."""

import http.client
import os
import re
import signal
import socket
import tempfile
import threading
import urllib.request

import pytest
import redis

from proxy.checks import equal, on_both_threads, refused
from proxy.world import NAMES, PATIENCE_S, ROOT, SLOTS, Process, free_ports, proxy_of, wait_until


@pytest.mark.quick
def test_options_belong_to_the_proxy_or_to_the_shards(world):
    r = world.client()
    servers = [redis.Redis(port=s.port) for s in world.servers]
    equal(r.config_get("port"), {"port": str(world.port)})
    equal(r.config_get("request-timeout"), {"request-timeout": "0"})
    both = r.config_get("*")
    assert both["port"] == str(world.port) and "maxmemory" in both and both["threads"] == "2", both
    r.config_set("hash-max-listpack-entries", 77)
    equal([s.config_get("hash-max-listpack-entries")["hash-max-listpack-entries"] for s in servers], ["77"] * 3)
    r.config_set("timeout", 1234)
    equal(r.config_get("timeout"), {"timeout": "1234"})
    equal([s.config_get("timeout")["timeout"] for s in servers], ["0"] * 3)
    equal(r.execute_command("CONFIG", "SET", "timeout", 4321, "SHARD"), b"OK")
    equal([s.config_get("timeout")["timeout"] for s in servers], ["4321"] * 3)
    equal(r.execute_command("CONFIG", "GET", "timeout", "SHARD", "two"), [b"timeout", b"4321"])
    equal(r.execute_command("CONFIG", "SET", "timeout", 0, "SHARD", "two"), b"OK")
    equal([s.config_get("timeout")["timeout"] for s in servers], ["4321", "0", "4321"])
    equal(r.execute_command("CONFIG", "SET", "timeout", 0, "SHARD"), b"OK")
    refused("there is no shard", r.execute_command, "CONFIG", "GET", "timeout", "SHARD", "nine")
    refused("Unknown option", r.config_set, "no-such-option", 1)
    equal(r.execute_command("CONFIG", "SET", "timeout", 5, "hash-max-listpack-entries", 128), b"OK")
    equal((r.config_get("timeout")["timeout"], servers[1].config_get("hash-max-listpack-entries")),
          ("5", {"hash-max-listpack-entries": "128"}))
    refused("immutable", r.config_set, "port", 1)
    refused("config file", r.execute_command, "CONFIG", "REWRITE")
    r.config_set("timeout", 0)
    r.config_set("requirepass", "pw")
    try:
        world.client().get("x")
        raise AssertionError("nobody asked for the password")
    except redis.AuthenticationError:
        pass
    r = world.client(password="pw")
    equal(r.get("x"), None)
    stranger = world.raw()
    stranger.sendall(b"GET a\r\n")
    equal(stranger.recv(100), b"-NOAUTH Authentication required.\r\n")
    r.config_set("requirepass", "")
    stranger.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$20000\r\n%s\r\n" % (b"x" * 20000))  # more than a stranger may send
    equal(stranger.recv(100), b"+OK\r\n")
    stranger.close()
    for _ in range(100):
        r.get("a")
    before = r.info("stats")["total_commands_processed"]
    assert before > 100, before
    r.config_resetstat()
    assert r.info("stats")["total_commands_processed"] < 100


@pytest.mark.quick
def test_info_adds_up_the_threads(world):
    r = on_both_threads(world)
    r[0].config_resetstat()
    for c in r:
        for _ in range(10):
            c.get("counted")
    stats = r[0].info("commandstats")
    equal(stats["cmdstat_get"]["calls"], 80)
    assert "latency_percentiles_usec_get" in r[0].info("latencystats")
    equal(r[0].execute_command("LATENCY", "HISTOGRAM", "get")[1][1], 80)
    assert "torc_version" in r[0].info("server") and "cmdstat_get" not in r[0].info()
    equal(int(r[0].execute_command("INFO", "SHARD", "two", "server")["tcp_port"]), world.servers[1].port)
    refused("wants the name", r[0].execute_command, "INFO", "SHARD")
    refused("wants the name", r[0].execute_command, "INFO", "SHARD", "nine")


@pytest.mark.quick
def test_it_says_what_libraries_ask_of_a_server(world):
    r = world.client()
    equal((r.info("replication")["role"], r.info("memory")["maxmemory_policy"]), ("master", "noeviction"))
    equal((r.info("cluster"), r.info()["cluster_enabled"]), ({"cluster_enabled": 0}, 0))
    r.execute_command("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "SHARD", "two")
    equal(r.info("memory")["maxmemory_policy"], "mixed")
    r.config_set("maxmemory-policy", "noeviction")
    equal((r.execute_command("ACL", "WHOAMI"), r.execute_command("MODULE", "LIST")[0][1]), (b"default", b"ReJSON"))
    for name in "SLOTS", "NODES", "SHARDS", "INFO":
        refused("cluster support disabled", r.execute_command, "CLUSTER " + name)
    refused("unknown subcommand", r.execute_command, "COMMAND", "FOO")


@pytest.mark.quick
def test_logs_of_all_shards_are_one(world):
    r = world.client()
    r.slowlog_reset()
    r.config_set("latency-monitor-threshold", 1)
    r.config_set("slowlog-log-slower-than", 0)
    try:
        for i in range(20):
            r.set("log:%d" % i, 1)
        r.execute_command("DEBUG", "SLEEP", 0.01)
        for count, wanted in ((None, 10), (5, 5)):
            entries = r.slowlog_get(count)
            equal(len(entries), wanted)
            times = [e["start_time"] for e in entries]
            equal(times, sorted(times, reverse=True))
        assert len(r.slowlog_get(-1)) >= 20
        refused("count should be", r.execute_command, "SLOWLOG", "GET", "x")
        latest = r.execute_command("LATENCY", "LATEST")
        equal([e[0] for e in latest], [b"command"])
        assert latest[0][3] >= 10, latest
        history = r.execute_command("LATENCY", "HISTORY", "command")
        assert len(history) >= 3 and history == sorted(history, key=lambda e: e[0]), history
    finally:
        r.config_set("latency-monitor-threshold", 0)
        r.config_set("slowlog-log-slower-than", 10000)


@pytest.mark.quick
def test_command_logs_and_hot_keys_of_all_shards_are_one(world):
    r = world.client()
    call = r.execute_command
    keys = ["wide:%d" % i for i in range(8)]
    call("COMMANDLOG", "RESET", "large-request")
    r.config_set("commandlog-request-larger-than", 5000)
    call("HOTKEYS", "START", "METRICS", 2, "CPU", "NET")
    call("ACL", "SETUSER", "operator", "on", ">secret", "+hotkeys")
    try:
        for i, key in enumerate(keys):
            r.set(key, "x" * (5000 + i))
        assert len({id(world.owner(r, key)) for key in keys}) > 1
        equal(call("COMMANDLOG", "LEN", "large-request"), len(keys))
        equal(len(call("COMMANDLOG", "GET", 3, "large-request")), 3)
        call("HOTKEYS", "STOP")
        (flat,) = call("HOTKEYS", "GET")
        report = dict(zip(flat[::2], flat[1::2]))
        equal([name.decode() for name in report[b"by-net-bytes"][:16:2]], keys[::-1])
        equal(report[b"total-net-bytes"], sum(report[b"by-net-bytes"][1::2]))
        equal((report[b"tracking-active"], report[b"sample-ratio"], report[b"selected-slots"]), (0, 1, [[0, 16383]]))
        hidden = str(world.client(username="operator", password="secret").execute_command("HOTKEYS", "GET"))
        assert "wide" not in hidden and "redacted" in hidden
        world.servers[0].client().execute_command("HOTKEYS", "RESET")
        refused("not all shards", call, "HOTKEYS", "GET")
    finally:
        r.config_set("commandlog-request-larger-than", 1048576)
        call("ACL", "DELUSER", "operator")
        call("HOTKEYS", "STOP")
        call("HOTKEYS", "RESET")
        r.delete(*keys)
    equal(call("HOTKEYS", "GET"), None)


@pytest.mark.quick
def test_client_filters_reach_all_threads(world):
    call = world.client().execute_command
    others = [world.client(client_name="filtered", db=i % 2, single_connection_client=True) for i in range(6)]
    others[0].execute_command("CLIENT", "CAPA", "redirect")

    def count(*filters):
        return call("CLIENT", "LIST", "NAME", "filtered", *filters).count(b"\n")

    equal([count(), count("DB", 1), count("NOT-CAPA", "r"), count("IP", "127.0.0.1", "FLAGS", "N")], [6, 3, 5, 6])
    refused("No such user", count, "NOT-USER", "nosuch")
    refused("Unknown flags", count, "FLAGS", "Z")
    equal(call("CLIENT", "KILL", "NAME", "filtered", "NOT-DB", 1), 3)
    equal(count(), 3)
    refused("cluster support disabled", call, "CLUSTERSCAN", 0)
    refused("ask the server itself", call, "CLIENT", "IMPORT-SOURCE", "ON")


@pytest.mark.quick
def test_tools_find_the_fields_that_they_read(world):
    """By name, as agents of monitoring and libraries do."""
    r = world.client()
    r.set("field", 1)
    wanted = {
        "server": "redis_version redis_mode os arch_bits multiplexing_api process_id run_id tcp_port uptime_in_seconds "
                  "uptime_in_days executable config_file",
        "clients": "connected_clients blocked_clients maxclients",
        "memory": "used_memory used_memory_human used_memory_rss used_memory_rss_human used_memory_peak used_memory_peak_human "
                  "used_memory_overhead used_memory_startup used_memory_dataset used_memory_lua total_system_memory maxmemory "
                  "maxmemory_human maxmemory_policy mem_fragmentation_ratio mem_replication_backlog mem_allocator "
                  "servers_used_memory",
        "persistence": "loading rdb_changes_since_last_save rdb_bgsave_in_progress rdb_last_save_time rdb_last_bgsave_status "
                       "rdb_last_bgsave_time_sec aof_enabled aof_rewrite_in_progress aof_last_rewrite_time_sec "
                       "aof_last_bgrewrite_status aof_last_write_status",
        "stats": "total_connections_received total_commands_processed instantaneous_ops_per_sec total_net_input_bytes "
                 "total_net_output_bytes instantaneous_input_kbps instantaneous_output_kbps rejected_connections sync_full "
                 "sync_partial_ok sync_partial_err expired_keys evicted_keys keyspace_hits keyspace_misses pubsub_channels "
                 "pubsub_patterns latest_fork_usec total_error_replies",
        "replication": "role connected_slaves master_replid master_repl_offset repl_backlog_active repl_backlog_size "
                       "repl_backlog_histlen",
        "cpu": "used_cpu_sys used_cpu_user used_cpu_sys_children used_cpu_user_children",
        "cluster": "cluster_enabled",
        "keyspace": "db0"}
    info = r.info()
    for section, names in wanted.items():
        seen = r.info(section)
        equal([name for name in names.split() if name not in seen or name not in info], [])
    equal((info["executable"], info["tcp_port"], len(info["run_id"])), (world.proxy.command[0], world.port, 40))
    wait_until(lambda: r.get("field") and r.info("stats")["instantaneous_ops_per_sec"] > 0, "the rate is known")
    stats = r.memory_stats()
    names = ("peak.allocated total.allocated startup.allocated replication.backlog clients.slaves clients.normal cluster.links "
             "aof.buffer lua.caches functions.caches hash.templates overhead.total keys.count keys.bytes-per-key dataset.bytes "
             "dataset.percentage peak.percentage allocator.allocated allocator.active allocator.resident fragmentation "
             "fragmentation.bytes")
    equal([name for name in names.split() if name not in stats], [])


@pytest.mark.quick
def test_the_reference_names_all(world):
    """docs/operations/monitoring.md: each metric. tests/manual/test_reference.py covers the options and INFO."""
    with open(os.path.join(ROOT, "docs", "operations", "monitoring.md")) as f:
        text = f.read()
    named = set(re.findall(r"`([\w-]+)`", text))
    families = tuple(re.findall(r"`(torc_proxy_\w+_)…`", text))  # of metrics that repeat a section of INFO
    metrics = free_ports(1)[0]
    at = "127.0.0.1:%d" % world.servers[0].port
    for way in ("--pool", "a", at), ("--shard", "a", at, "0-16383"):
        with proxy_of(world, "--metrics-port", str(metrics), *way) as proxy:
            r = proxy.client()
            r.get("reference")
            with urllib.request.urlopen("http://127.0.0.1:%d/metrics" % metrics, timeout=PATIENCE_S) as page:
                seen = re.findall(r"^# TYPE (\w+)", page.read().decode(), re.M)
            equal([name for name in seen if name not in named and not name.startswith(families)], [])


@pytest.mark.quick
def test_the_metrics_page_is_text_whatever_names_are(world):
    """And has each series once, though two names may look alike."""
    metrics = free_ports(1)[0]
    shards = []
    for server, name, slots in zip(world.servers, (b"caf\xe9", b"caf\xea", 'a"b'), SLOTS):
        shards += ["--shard", name, "127.0.0.1:%d" % server.port, slots]
    with proxy_of(world, "--metrics-port", str(metrics), *shards) as proxy:
        proxy.client().set(b"\xff\xfe{hot}", 1)
        connection = http.client.HTTPConnection("127.0.0.1", metrics, timeout=PATIENCE_S)
        connection.request("GET", "/metrics")
        text = connection.getresponse().read().decode("utf-8")
        connection.close()
        series = [line.rsplit(" ", 1)[0] for line in text.splitlines() if not line.startswith("#")]
        equal([s for s in series if series.count(s) > 1], [])
        heads = [line for line in text.splitlines() if line.startswith("# TYPE")]
        equal(len(heads), len(set(heads)))


@pytest.mark.quick
def test_prometheus_reads_the_numbers(world):
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        port, metrics = free_ports(2)
        proxy = Process("metrics-proxy", [world.proxy.command[0], "--port", str(port), "--bind", "127.0.0.1", "--threads", "2",
                                          "--io-engine", world.engine, "--metrics-port", str(metrics),
                                          "--metrics-key-names", "yes",
                                          "--shard", 'o"ne', "127.0.0.1:%d" % world.servers[0].port, "0-16383"], port, folder)
        try:
            r = redis.Redis(port=port, socket_timeout=PATIENCE_S)
            r.config_resetstat()
            r.set("metrics", 1)
            for _ in range(10):
                r.get("metrics")
            refused("WRONGTYPE", r.lpush, "metrics", 1)

            def fetch(path, method="GET"):
                connection = http.client.HTTPConnection("127.0.0.1", metrics, timeout=PATIENCE_S)
                connection.request(method, path)
                reply = connection.getresponse()
                text = reply.read().decode()
                connection.close()
                return reply.status, text

            hot = 'hot"key\n'
            p = r.pipeline(transaction=False)
            for i in range(20000):
                p.get(hot if i % 2 else "cold:%d" % i)
            p.execute()
            slot = r.execute_command("CLUSTER KEYSLOT", hot)
            status, text = fetch("/metrics")
            equal(status, 200)
            seen = re.findall(r'^torc_proxy_hot_slot_requests_per_second\{slot="(\d+)",shard="o\\"ne"\} ', text, re.M)
            assert len(seen) == 10 and int(seen[0]) == slot, (slot, seen)
            seen = re.findall(r'^torc_proxy_hot_key_hits\{key="(.*)",db="0"\} \d+$', text, re.M)
            assert 1 <= len(seen) <= 10 and seen[0] == r'hot\"key\\x0a', seen
            r.config_resetstat()
            assert "torc_proxy_hot_slot_requests_per_second{" not in fetch("/metrics")[1]
            for _ in range(10):
                r.get("metrics")
            refused("WRONGTYPE", r.lpush, "metrics", 1)
            status, text = fetch("/metrics")
            equal(status, 200)
            for line in ('redis_up 1', 'redis_commands_total{cmd="get"} 10', 'redis_commands_failed_calls_total{cmd="lpush"} 1',
                         'torc_proxy_command_seconds_bucket{cmd="get",le="+Inf"} 10', 'redis_config_maxclients 10000',
                         'torc_proxy_server_up{shard="o\\"ne",addr="127.0.0.1:%d",role="primary"} 1' % world.servers[0].port):
                assert line in text.split("\n"), (line, text)
            for line in text.strip().split("\n"):
                assert re.match(r"# (HELP|TYPE) \w+ .+$|\w+(\{.*\})? -?[0-9.e+-]+$", line), line
            equal(fetch("/nowhere")[0], 404)
            equal(fetch("/metrics", "POST")[0], 405)
            equal(fetch("/metrics", "HEAD"), (200, ""))
            for nonsense, status in ((b"nonsense\r\n\r\n", b"400"), (b"GET /" + b"x" * 100000 + b" HTTP/1.1\r\n\r\n", b"431")):
                s = socket.create_connection(("127.0.0.1", metrics))
                s.settimeout(PATIENCE_S)
                s.sendall(nonsense)
                equal(s.recv(1000)[:12], b"HTTP/1.1 " + status)
                s.close()
            equal(fetch("/metrics")[0], 200)
        finally:
            proxy.end()


@pytest.mark.quick
def test_what_is_hot_is_told(world):
    clients = on_both_threads(world)
    r = clients[0]
    r.config_resetstat()
    equal(r.execute_command("MEMORY", "HOTKEYS"), [])
    for c in clients:
        p = c.pipeline(transaction=False)
        for i in range(4000):
            p.get("heat:hot")
            p.set("heat:%d" % i, "x" * 100)
            if i % 4 == 0:
                p.mget("heat:warm", "heat:%d" % i, "heat:x%d" % i)
        p.execute()
        p = c.pipeline()
        for _ in range(100):
            p.get("heat:hot")
        p.execute()
    found = [dict(zip(x[::2], x[1::2])) for x in r.execute_command("MEMORY", "HOTKEYS", "COUNT", 2)]
    equal([x[b"key"] for x in found], [b"heat:hot", b"heat:warm"])
    hits, wanted = found[0][b"hits"], 8 * 4100
    assert wanted * 0.6 < hits < wanted * 1.5, hits
    slot = r.execute_command("CLUSTER KEYSLOT", "heat:hot")
    rows = r.execute_command("CLUSTER SLOT-STATS", "ORDERBY", "requests-per-sec", "LIMIT", 3, "DESC")
    equal((len(rows), rows[0][0]), (3, slot))
    row = dict(zip(rows[0][1][::2], rows[0][1][1::2]))
    equal(set(row), {b"requests-per-sec", b"network-bytes-in-per-sec", b"network-bytes-out-per-sec"})
    assert row[b"requests-per-sec"] > 100, row
    ratio = row[b"network-bytes-in-per-sec"] / row[b"requests-per-sec"]
    assert 20 < ratio < 60, row
    equal([x[0] for x in r.execute_command("CLUSTER SLOT-STATS", "SLOTSRANGE", slot - 1 if slot else 0, slot)][-1], slot)
    equal(len(r.execute_command("CLUSTER SLOT-STATS", "ORDERBY", "network-bytes-out-per-sec", "ASC")), 16384)
    refused("sort metric", r.execute_command, "CLUSTER SLOT-STATS", "ORDERBY", "key-count")
    refused("syntax error", r.execute_command, "CLUSTER SLOT-STATS", "ORDERBY", "requests-per-sec", "LIMIT")
    refused("Limit has to", r.execute_command, "CLUSTER SLOT-STATS", "ORDERBY", "requests-per-sec", "LIMIT", 0)
    refused("out of range slot", r.execute_command, "CLUSTER SLOT-STATS", "SLOTSRANGE", 0, 16384)
    refused("greater than end", r.execute_command, "CLUSTER SLOT-STATS", "SLOTSRANGE", 2, 1)
    refused("syntax error", r.execute_command, "CLUSTER SLOT-STATS", "SLOTSRANGE", 2)
    refused("greater than 0", r.execute_command, "MEMORY", "HOTKEYS", "COUNT", 0)
    refused("syntax error", r.execute_command, "MEMORY", "HOTKEYS", "COUNT")
    info = r.info("heat")
    equal((info["hot_slot0"]["slot"], info["hot_key0"]["key"]), (slot, '"heat:hot"'))
    assert info["hot_slot0"]["shard"] in NAMES and 0.3 < info["hot_slot0"]["share"] < 0.6, info
    assert "hot_slot0" not in r.info() and "hot_slot10" not in info
    r.config_resetstat()
    assert "hot_slot0" not in r.info("heat")


@pytest.mark.quick
def test_the_map_is_set_and_written(world):
    """CONFIG SET of shards and replicas under load, with the checks of a file, and CONFIG REWRITE, which a restart reads."""
    world.client().flushall()
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        port = free_ports(1)[0]
        path = os.path.join(folder, "proxy.conf")
        at = ["127.0.0.1:%d" % s.port for s in world.servers]
        head = "# ours\nport %d\nbind 127.0.0.1\nthreads 2\nio-engine %s\n" % (port, world.engine)
        with open(path, "w") as f:
            f.write(head + "shard one %s 0-16383\n# the end\n" % at[0])
        proxy = Process("map-proxy", [world.proxy.command[0], path], port, folder)
        r = redis.Redis(port=port, socket_timeout=PATIENCE_S, single_connection_client=True)
        ident = r.client_id()
        stop, failures, rounds = threading.Event(), [], [0] * 4

        def work(number):
            try:
                c = redis.Redis(port=port, socket_timeout=PATIENCE_S, single_connection_client=True)
                while not stop.is_set():
                    p = c.pipeline(transaction=False)
                    for i in range(50):
                        p.set("map:%d:%d" % (number, i), i)
                        p.echo(str(i))
                    equal(p.execute(), [x for i in range(50) for x in (True, b"%d" % i)])
                    rounds[number] += 1
            except Exception as e:
                failures.append(e)

        threads = [threading.Thread(target=work, args=(i,)) for i in range(4)]
        for t in threads:
            t.start()
        try:
            equal(r.config_get("shard"), {"shard": "one %s 0-16383" % at[0]})
            equal(r.config_get("replica"), {"replica": ""})
            both = r.config_get("*")
            assert both["shard"] and "replica" in both and "maxmemory" in both, both
            equal(r.execute_command("CONFIG", "REWRITE"), b"OK")
            equal(open(path).read(), head + "shard one %s 0-16383\n# the end\n" % at[0])
            wrong = (("slot 7 belongs", "one %s 0-16383 two %s 7" % (at[0], at[1])),
                     ("is shard 'one' already", "one %s 0-99 two %s" % (at[0], at[0])),
                     ("there is a shard 'one' already", "one %s one %s" % (at[0], at[1])), ("there is no shard", ""),
                     ("not host:port", "one nowhere 0-16383"), ("are not slots", "one %s 0-16384" % at[0]),
                     ("has no address", "one %s 0-16382 two %s 16383 three" % (at[0], at[1])))
            for why, value in wrong:
                refused(why, r.config_set, "shard", value)
            refused("there is no shard 'nine'", r.config_set, "replica", "nine " + at[1])
            refused("is not a weight", r.config_set, "replica", "one %s 1001" % at[1])
            refused("duplicate parameter", r.execute_command, "CONFIG", "SET", "shard", "a b:1", "SHARD", "a b:1")
            refused("failed", r.execute_command, "CONFIG", "SET", "shard", "one %s 0-99" % at[0], "timeout", "x")
            equal(r.config_get("shard"), {"shard": "one %s 0-16383" % at[0]})

            value = "one %s 0-5000,16000 two %s 5001-10000 three %s 10001-15999,16001-16383" % tuple(at)
            equal(r.execute_command("CONFIG", "SET", "shard", value, "timeout", 99, "replica", "one %s 3" % at[1]), b"OK")
            equal(r.config_get("shard"), {"shard": value})
            equal((r.config_get("timeout"), r.config_get("replica")), ({"timeout": "99"}, {"replica": "one %s 3" % at[1]}))
            equal(r.info("shards")["proxy_shards"], 3)
            before = list(rounds)
            wait_until(lambda: failures or all(n > b + 2 for n, b in zip(rounds, before)), "all go on")
            equal(r.config_set("replica", ""), True)
            value = "two %s 0-8191 three %s 8192-16383" % (at[1], at[2])
            equal(r.config_set("shard", value), True)
            equal(r.config_set("server-user", "default"), True)
            equal(r.config_set("server-user", ""), True)
            before = list(rounds)
            wait_until(lambda: failures or all(n > b + 2 for n, b in zip(rounds, before)), "all go on")
            equal(r.client_id(), ident)
            equal(r.execute_command("CONFIG", "REWRITE"), b"OK")
            text = open(path).read()
            lines = "shard two %s 0-8191\nshard three %s 8192-16383\n" % (at[1], at[2])
            assert text.startswith(head + lines + "# the end\n") and "timeout 99" in text and "replica" not in text, text
            proxy.process.send_signal(signal.SIGHUP)
            wait_until(lambda: "The configuration was loaded again" in open(os.path.join(folder, "map-proxy.log")).read(), "it is loaded")
            equal(r.config_get("shard"), {"shard": value})
        finally:
            stop.set()
            for t in threads:
                t.join()
            proxy.end()
        if failures:
            raise failures[0]
        proxy.start()
        try:
            r = redis.Redis(port=port, socket_timeout=PATIENCE_S)
            equal((r.config_get("shard")["shard"], r.config_get("timeout")["timeout"]), (value, "99"))
        finally:
            proxy.end()
