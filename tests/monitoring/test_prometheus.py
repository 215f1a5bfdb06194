"""Torc with Debian's Prometheus, promtool and redis_exporter."""
import functools
import json
import re
import subprocess
import textwrap
import urllib.parse

import pytest
import redis
import yaml

from lib.deployment import Deployment
from lib.metrics import HttpPort, add_metrics_port, parse_metrics
from lib.sandbox import ROOT
from lib.scaling import CLUSTER_MODE
from lib.wait import TIMEOUT_S, wait_until

RULES = ROOT / "utils/prometheus/torc-alerts.yml"
CASES = ROOT / "tests/monitoring/alerts_test.yml"
# What redis_exporter's Grafana dashboard and its monitoring mixin ask of a primary.
DASHBOARD_SERIES = """redis_up redis_uptime_in_seconds redis_connected_clients redis_blocked_clients redis_commands_total
    redis_commands_processed_total redis_commands_duration_seconds_total redis_db_keys redis_db_keys_expiring redis_evicted_keys_total
    redis_expired_keys_total redis_keyspace_hits_total redis_keyspace_misses_total redis_memory_max_bytes redis_memory_used_bytes
    redis_memory_used_rss_bytes redis_net_input_bytes_total redis_net_output_bytes_total redis_connected_slaves
    redis_total_system_memory_bytes redis_cluster_state redis_cluster_slots_fail redis_cluster_slots_pfail""".split()
# The exporter's series that Torc does not have: about the exporter, or from other commands than INFO.
NOT_SERVED = re.compile(r"redis_(exporter_|target_|last_key_groups|last_slow_exec|config_io_threads|db_keys_cached|commands_latencies|"
                        r"latency_percentiles_usec_(sum|count)|sentinel_master_(ok_|ckquorum)|cluster_stats_|total_cluster_links)")


def rules():
    return yaml.safe_load(RULES.read_text())["groups"][0]["rules"]


def promtool(*arguments):
    done = subprocess.run(["promtool", *arguments], capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_each_rule_passes_its_cases_and_has_a_section_in_the_manual():
    promtool("check", "rules", RULES)
    promtool("test", "rules", CASES)
    names = [rule["alert"] for rule in rules()]
    cases = [test["alert_rule_test"][0] for test in yaml.safe_load(CASES.read_text())["tests"]]
    assert {(case["alertname"], bool(case["exp_alerts"])) for case in cases} == {(n, fires) for n in names for fires in (True, False)}
    assert re.findall(r"^## (.*)", (ROOT / "docs/operations/alerts.md").read_text(), re.M) == names
    assert [rule["annotations"]["runbook"] for rule in rules()] == ["docs/operations/alerts.md#" + name.lower() for name in names]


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


class Prometheus:
    """Runs with the manual's configuration and the alert rules. Only targets and intervals are changed."""

    def __init__(self, sandbox, jobs):
        page = (ROOT / "docs/operations/monitoring.md").read_text()
        config = yaml.safe_load(textwrap.dedent(re.search(r"^    rule_files:.*?\n\n", page, re.M | re.S)[0]))
        config["global"] = {"scrape_interval": "1s", "evaluation_interval": "1s"}
        for job in config["scrape_configs"]:
            job["static_configs"][0]["targets"] = [port.address for port in jobs[job["job_name"]]]
        (sandbox.folder / RULES.name).write_text(RULES.read_text())
        (sandbox.folder / "prometheus.yml").write_text(yaml.safe_dump(config))
        self.port = HttpPort(sandbox.port())
        sandbox.spawn("prometheus", "prometheus", "--config.file", sandbox.folder / "prometheus.yml", "--web.listen-address",
                      self.port.address, "--storage.tsdb.path", sandbox.folder / "tsdb")
        wait_until(lambda: self.port.answers("/-/ready"), "Prometheus is ready")

    def query(self, expression):
        return json.loads(self.port.request("/api/v1/query?query=" + urllib.parse.quote(expression))[1])["data"]["result"]

    def wait_for(self, expression):
        wait_until(lambda: self.query(expression), "Prometheus finds " + expression, pause_s=0.05)


def test_prometheus_scrapes_a_cluster_and_its_alerts_follow_failures(sandbox):
    deployment = Deployment(sandbox, {"one": 2, "two": 2}, use_ctl=True, server_options=CLUSTER_MODE)
    nodes = {"torc-server": deployment.servers, "torc-sentinel": deployment.sentinels, "torc-proxy": [deployment.proxy]}
    jobs = {job: [add_metrics_port(sandbox, node) for node in members] for job, members in nodes.items()}
    deployment.start(replicate=False)
    prometheus = Prometheus(sandbox, jobs)
    client = deployment.proxy.client()
    client.flushall()
    for i in range(100):
        client.set("key:%d" % i, i)

    prometheus.wait_for("sum(up) == 8 and sum(torc_ready) == 8 and sum(torc_health_problems) == 0 and absent(ALERTS)")
    prometheus.wait_for('sum(redis_db_keys and on (instance) redis_instance_info{role="master"}) == 100')
    for name in DASHBOARD_SERIES:
        assert prometheus.query('count(count by (instance) (%s{job="torc-server"})) == 4' % name), name
    assert prometheus.query("count(redis_master_last_io_seconds_ago) == 2")
    used_by_rules = {name for rule in rules() for name in re.findall(r"\b(?:redis|torc)_\w+", rule["expr"])}
    absent = {name for name in used_by_rules if not prometheus.query(name)}
    assert absent <= {"torc_health_findings", "torc_tls_server_cert_expires_in_seconds",  # seen below, and in test_http.py
                      "torc_backup_age_seconds", "torc_backup_max_age_seconds", "torc_backup_status"}  # in test_schedule.py

    for server, alert in ((deployment.replicas("one")[0], "TorcNoFailover"), (deployment.primary("one"), "TorcNotServing")):
        server.kill()
        prometheus.wait_for('ALERTS{alertname="%s",group="one"} and on () ALERTS{alertname="TorcProcessDown"}' % alert)
    assert not prometheus.query('ALERTS{alertname="TorcNotServing",group="two"}')
    deployment.recover()
    prometheus.wait_for("absent(ALERTS)")
