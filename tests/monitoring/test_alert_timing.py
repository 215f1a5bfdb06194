"""With its real durations, each alert fires before the series that show its cause have ended. test_alerts.py shortens the durations."""
import itertools
import json
import subprocess

from lib import TIMEOUT_S
from lib.prometheus import RULES, alert_rules

SCRAPE_S, EVALUATION_S = 30, 60  # the slowest that the manual allows, and Prometheus's default
LASTING_S = 1200  # for a state that only an operator ends
PRIMARY = {'redis_instance_info{role="master",maxmemory_policy="noeviction"}': 1}
FULL = {"redis_connected_clients": 100, "redis_config_maxclients": 100}


def finding(kind):
    return {'torc_health_findings{kind="%s"}' % kind: 1, "torc_sentinel_majority": 1}


def causes(repl_timeout_s):
    """alert -> (the seconds for which its series last, their values). A value may be a function of the cause's age in seconds."""
    until_restart_s = 120  # the chart's liveness probe then ends a hung process
    return {
        "TorcAllDown": (until_restart_s, {"up": 0}),
        "TorcNotServing": (LASTING_S, finding("not-serving")),
        "TorcServerNotServing": (LASTING_S, {"torc_standalone_serving": 0}),
        "TorcNoPrimary": (LASTING_S, {"redis_master_link_up": 0}),
        "TorcProxyNotServing": (LASTING_S, {"torc_proxy_serving": 0}),
        "TorcWritesRefused": (LASTING_S, {'redis_errors_total{err="OOM"}': lambda age: age, **PRIMARY}),
        "TorcConnectionsRefused": (LASTING_S, {"redis_rejected_connections_total": lambda age: age, **FULL}),
        "TorcLoginsFail": (LASTING_S, {"redis_acl_access_denied_auth_total": lambda age: 2 * age}),
        "TorcCertificateExpired": (LASTING_S, {"torc_tls_server_cert_expires_in_seconds": 0}),
        "TorcTransactionStuck": (LASTING_S, {"torc_transaction_oldest_lock_ms": lambda age: 1000 * age, **PRIMARY}),
        "TorcSentinelsHaveNoMajority": (LASTING_S, {"torc_sentinel_majority": 0}),
        "TorcPersistenceFails": (LASTING_S, {"redis_rdb_last_bgsave_status": 0}),
        "TorcDiskHangs": (LASTING_S, {'torc_data_folder_info{folder="/data"}': 1, "torc_data_disk_wait_milliseconds": lambda age: 1000 * age}),
        "TorcDiskFails": (LASTING_S, {'torc_disk_info{status="failing"}': 1}),
        "TorcKeysDamaged": (LASTING_S, {"torc_disk_damaged_keys": 1}),
        "TorcBackupOverdue": (LASTING_S, {"torc_backup_age_seconds": lambda age: 90 + age, "torc_backup_max_age_seconds": 90, **PRIMARY}),
        "TorcProcessDown": (until_restart_s, {"up": 0}),
        "TorcNotReady": (LASTING_S, {"torc_ready": 0}),
        "TorcNoFailover": (LASTING_S, finding("no-failover")),
        "TorcCheckFails": (LASTING_S, finding("not-serving")),
        "TorcFrequentFailovers": (LASTING_S, {"torc_guard_epoch": lambda age: min(3, age // 240)}),
        "TorcReplicationDown": (LASTING_S, {"redis_master_link_up": 0}),
        "TorcReplicaLags": (repl_timeout_s, {'redis_connected_slave_lag_seconds{slave_state="online"}': lambda age: age}),
        "TorcMemoryNearLimit": (LASTING_S, {"redis_memory_used_bytes": 95, "redis_memory_max_bytes": 100, **PRIMARY}),
        "TorcDiskNearLimit": (LASTING_S, {"torc_disk_used_bytes": 95, "torc_disk_capacity_bytes": 100, **PRIMARY}),
        "TorcDiskSpaceLow": (LASTING_S, {'torc_file_system_%s_bytes{file_system="a"}' % name: 100 for name in ("peak", "files")}
                             | {'torc_file_system_free_bytes{file_system="a"}': 0}),
        "TorcDiskCannotFreeMemory": (LASTING_S, {"torc_disk_unmovable_bytes": 95, "redis_memory_max_bytes": 100}),
        "TorcDataOutgrowsLimits": (LASTING_S, {"torc_disk_halts_loading": 1}),
        "TorcDiskErrors": (LASTING_S, {"torc_disk_read_errors": lambda age: min(1, age // 60)}),
        "TorcBackupFails": (LASTING_S, {"torc_backup_status": 0, **PRIMARY}),
        "TorcClientsNearLimit": (LASTING_S, FULL),
        "TorcProxyTimeouts": (LASTING_S, {"torc_proxy_server_timeouts_total": lambda age: age // 60}),
        "TorcCertificateExpires": (LASTING_S, {"torc_tls_server_cert_expires_in_seconds": 86400}),
        "TorcDeploymentsShareLabels": (LASTING_S, {'torc_deployment_info{id="a"}': 1, 'torc_deployment_info{id="b"}': 1}),
    }


def scraped(value, start_s, life_s):
    ages = range(-start_s, life_s, SCRAPE_S)
    return " ".join("_" if age < 0 else str(value(age) if callable(value) else value) for age in ages) + " stale"


def test_each_alert_fires_within_the_life_of_its_series(sandbox):
    """Wherever the cause begins between two scrapes and two evaluations."""
    table = causes(int(sandbox.server().run("CONFIG", "GET", "repl-timeout")[1]))
    assert set(table) == set(alert_rules())
    inputs, queries = [], []
    for (alert, (life_s, series)), start_s in itertools.product(table.items(), range(0, EVALUATION_S, 5)):
        case = "%s-from-%d" % (alert, start_s)
        for selector, value in series.items():
            name, _, labels = selector.rstrip("}").partition("{")
            inputs.append({"series": '%s{job="torc",deployment="%s",instance="%s",%s}' % (name, case, case, labels),
                           "values": scraped(value, start_s, life_s)})
        queries.append({"expr": 'absent_over_time(ALERTS{alertstate="firing",alertname="%s",deployment="%s"}[1h])' % (alert, case),
                        "eval_time": "%ds" % (start_s + life_s + EVALUATION_S), "exp_samples": []})
    path = sandbox.folder / "cases.json"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": "%ds" % EVALUATION_S,
                                "tests": [{"interval": "%ds" % SCRAPE_S, "input_series": inputs, "promql_expr_test": queries}]}))
    subprocess.run(["promtool", "test", "rules", path], timeout=TIMEOUT_S, check=True)
