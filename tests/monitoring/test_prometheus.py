"""The rules' form and made-up cases, with promtool; a server's series, compared with those of Debian's redis_exporter."""
import functools
import re
import subprocess

import pytest
import redis

from lib.metrics import HttpPort, add_metrics_port, parse_metrics
from lib.prometheus import RULES, alert_rules
from lib.sandbox import ROOT
from lib.wait import TIMEOUT_S, wait_until

CASES = ROOT / "tests/monitoring/alerts_test.yml"
# The exporter's series that Torc does not have: about the exporter, or from other commands than INFO.
NOT_SERVED = re.compile(r"redis_(exporter_|target_|last_key_groups|last_slow_exec|config_io_threads|db_keys_cached|commands_latencies|"
                        r"latency_percentiles_usec_(sum|count)|sentinel_master_(ok_|ckquorum)|cluster_stats_|total_cluster_links)")


def promtool(*arguments):
    done = subprocess.run(["promtool", *arguments], capture_output=True, text=True, timeout=5 * TIMEOUT_S, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_rules_pass_their_cases_and_the_manual_explains_each():
    promtool("check", "rules", RULES)
    promtool("test", "rules", CASES)
    assert re.findall(r"^### (.*)", (ROOT / "docs/operations/alerts.md").read_text(), re.M) == list(alert_rules())
    for name, rule in alert_rules().items():
        assert rule["annotations"]["runbook"] == "docs/operations/alerts.md#" + name.lower()


def test_released_names_stay_beside_those_of_newer_exporters(sandbox, released):
    servers = [sandbox.server(program=program, start=False) for program in (None, released / "torc-server")]
    ports = [add_metrics_port(sandbox, server) for server in servers]
    for server in servers:
        server.start().client().save()
    now, before = ({series.split("{")[0]: value for series, value in port.metrics().items()} for port in ports)
    assert sorted(set(before) - set(now)) == []
    assert now["redis_rdb_saves_total"] == now["torc_rdb_saves"] == 1
    assert {"redis_acl_access_denied_auth_total", "redis_evicted_clients_total", "redis_max_clients"} <= set(now)


def test_the_start_time_changes_only_with_a_restart(sandbox):
    server = sandbox.server(start=False)
    port, seen = add_metrics_port(sandbox, server), set()
    server.start()

    def has_run_for_two_seconds():
        metrics = port.metrics()
        seen.add(metrics["redis_start_time_seconds"])
        return metrics["redis_uptime_in_seconds"] >= 2

    wait_until(has_run_for_two_seconds, "it has run for a while", pause_s=0.05)
    (first,) = seen
    server.restart()
    assert port.metrics()["redis_start_time_seconds"] >= first + 2


def scrape_both(exporter, node, port):
    """The exporter's series and Torc's, or None if a label such as a group's status has changed meanwhile."""
    before = port.metrics()
    theirs = parse_metrics(exporter.request("/scrape?target=" + node.address)[1])
    ours = port.metrics()
    if set(before) != set(ours):
        return None
    return theirs, {re.sub(r',torc_version="[^"]*"', "", series): value for series, value in ours.items()}


def test_series_are_those_of_redis_exporter(sandbox):
    primary, replica = sandbox.server("--appendonly", "yes", "--maxmemory", "100mb", start=False), sandbox.server(start=False)
    watched = sandbox.server()
    sentinel = sandbox.sentinel("--sentinel", "monitor", "shop", "127.0.0.1", watched.port, 1, start=False)
    ports = {node: add_metrics_port(sandbox, node) for node in (primary, replica, sentinel)}
    for node in ports:
        node.start()
    replica.follow(primary)
    client = primary.client(db=3)
    client.set("a", 1, ex=1000)
    client.set("b", 1)
    client.mget("a", "b", "c")
    with pytest.raises(redis.ResponseError):
        client.lpop("a")
    wait_until(lambda: replica.client(db=3).dbsize() == 2 and primary.info("replication")["slave0"]["state"] == "online", "it has the keys")
    wait_until(lambda: watched.info("replication").get("guard_state") == "leading"
               and sentinel.info("sentinel")["master0"]["status"] == "nofailover", "the sentinel's group serves")
    exporter = HttpPort(sandbox.port())
    sandbox.spawn("exporter", "prometheus-redis-exporter", "-web.listen-address", exporter.address, "-redis.addr", "",
                  "-redis-only-metrics", "-include-system-metrics")
    wait_until(lambda: exporter.answers("/health"), "the exporter listens")
    steady = re.compile(r'redis_(db_keys|keyspace_|memory_max|config_|master_link_up|connected_slaves|slave_info|aof_enabled|.*_status|'
                        r'sentinel_master|process_id|total_system|.*cmd="(set|mget|lpop)"|.*WRONGTYPE)')
    for node, port in ports.items():
        theirs, ours = wait_until(functools.partial(scrape_both, exporter, node, port), "the state stays the same during a scrape")
        expected = {series: value for series, value in theirs.items() if not NOT_SERVED.match(series)
                    and not (node is sentinel and series.startswith("redis_db_"))}
        assert len(expected) > 20
        assert sorted(set(expected) - set(ours)) == [], node.name
        compared = [series for series in expected if steady.match(series)]
        assert {series: ours[series] for series in compared} == pytest.approx({series: expected[series] for series in compared})
    assert ports[primary].metrics()['redis_db_keys{db="db3"}'] == 2
    assert "torc_tls_server_cert_expires_in_seconds" not in ports[primary].metrics()
