# promtool test rules tests/monitoring/alerts_test.yml
# Thresholds, real durations and texts of rules, with made-up series. test_alerts.py makes each rule fire with real processes.
rule_files: [../../utils/prometheus/torc-alerts.yml]
evaluation_interval: 1m
tests:

  - interval: 1m
    input_series:
      - {series: 'up{job="torc-server",instance="a"}', values: 0x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcProcessDown
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: a cannot be scraped.
              runbook: docs/operations/alerts.md#torcprocessdown
  - interval: 1m
    input_series:
      - {series: 'up{job="torc-server",instance="a"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcProcessDown, exp_alerts: []}]
  - interval: 1m
    input_series:
      - {series: 'up{job="node"}', values: 0x30}
      - {series: 'up{job="ml/pytorch"}', values: 0x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcProcessDown, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_ready{job="torc-server",instance="a"}', values: 0x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcNotReady
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: a is not ready.
              runbook: docs/operations/alerts.md#torcnotready
  - interval: 1m
    input_series:
      - {series: 'torc_ready{job="torc-server",instance="a"}', values: 1x27 0x2}
    alert_rule_test: [{eval_time: 30m, alertname: TorcNotReady, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_health_findings{job="torc-sentinel",instance="a",team="web",group="shop",kind="not-serving"}', values: 1x30}
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="a",team="web"}', values: 1x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcNotServing
        exp_alerts:
          - exp_labels: {job: torc-sentinel, team: web, group: shop, kind: not-serving, severity: critical}
            exp_annotations:
              summary: shop does not serve its clients.
              runbook: docs/operations/alerts.md#torcnotserving
  - interval: 1m
    input_series:
      - {series: 'torc_health_findings{job="torc-sentinel",instance="a",group="shop",kind="not-serving"}', values: 1x30}
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="a"}', values: 0x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcNotServing, exp_alerts: []}]
  - interval: 1m
    input_series:
      - {series: 'torc_health_findings{job="torc-sentinel",instance="a",group="shop",kind="notice"}', values: 1x30}
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="a"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcNotServing, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_health_findings{job="torc-sentinel",instance="a",group="shop",kind="no-failover"}', values: 1x30}
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="a"}', values: 1x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcNoFailover
        exp_alerts:
          - exp_labels: {job: torc-sentinel, group: shop, kind: no-failover, severity: warning}
            exp_annotations:
              summary: shop could not fail over.
              runbook: docs/operations/alerts.md#torcnofailover
  - interval: 1m
    input_series:
      - {series: 'torc_health_findings{job="torc-sentinel",instance="a",group="shop",kind="problem"}', values: 1x30}
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="a"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcNoFailover, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_health_findings{job="torc-sentinel",instance="a",group="shop",kind="problem"}', values: 1x30}
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="a"}', values: 1x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcCheckFails
        exp_alerts:
          - exp_labels: {job: torc-sentinel, group: shop, kind: problem, severity: warning}
            exp_annotations:
              summary: shop has a problem that needs an operator.
              runbook: docs/operations/alerts.md#torccheckfails
  - interval: 1m
    input_series:
      - {series: 'torc_health_findings{job="torc-sentinel",instance="a",group="shop",kind="notice"}', values: 1x30}
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="a"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcCheckFails, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="a"}', values: 0x30}
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="b"}', values: 0x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcSentinelsHaveNoMajority
        exp_alerts:
          - exp_labels: {job: torc-sentinel, severity: critical}
            exp_annotations:
              summary: No sentinel reaches a majority.
              runbook: docs/operations/alerts.md#torcsentinelshavenomajority
  - interval: 1m
    input_series:
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="a"}', values: 0x30}
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="b"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcSentinelsHaveNoMajority, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_guard_epoch{job="torc-server",instance="a"}', values: 1x22 2 3 4x5}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcFrequentFailovers
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: The group of a keeps changing its primary.
              runbook: docs/operations/alerts.md#torcfrequentfailovers
  - interval: 1m
    input_series:
      - {series: 'torc_guard_epoch{job="torc-server",instance="a"}', values: 1x22 2x7}
    alert_rule_test: [{eval_time: 30m, alertname: TorcFrequentFailovers, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'redis_master_link_up{job="torc-server",instance="a"}', values: 0x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcReplicationDown
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: a has no link to its primary.
              runbook: docs/operations/alerts.md#torcreplicationdown
  - interval: 1m
    input_series:
      - {series: 'redis_master_link_up{job="torc-server",instance="a"}', values: 1x27 0x2}
    alert_rule_test: [{eval_time: 30m, alertname: TorcReplicationDown, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'redis_connected_slave_lag_seconds{job="torc-server",instance="a",slave_state="online"}', values: 30x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcReplicaLags
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, slave_state: online, severity: warning}
            exp_annotations:
              summary: A replica of a does not acknowledge writes.
              runbook: docs/operations/alerts.md#torcreplicalags
  - interval: 1m
    input_series:
      - {series: 'redis_connected_slave_lag_seconds{job="torc-server",instance="a",slave_state="wait_bgsave"}', values: 30x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcReplicaLags, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{job="torc-server",instance="a"}', values: 95x30}
      - {series: 'redis_memory_max_bytes{job="torc-server",instance="a"}', values: 100x30}
      - {series: 'redis_instance_info{job="torc-server",instance="a",maxmemory_policy="noeviction"}', values: 1x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcMemoryNearLimit
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: a will soon refuse writes for lack of memory.
              runbook: docs/operations/alerts.md#torcmemorynearlimit
  - interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{job="torc-server",instance="a"}', values: 95x30}
      - {series: 'redis_memory_max_bytes{job="torc-server",instance="a"}', values: 0x30}
      - {series: 'redis_instance_info{job="torc-server",instance="a",maxmemory_policy="noeviction"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcMemoryNearLimit, exp_alerts: []}]
  - interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{job="torc-server",instance="a"}', values: 95x30}
      - {series: 'redis_memory_max_bytes{job="torc-server",instance="a"}', values: 100x30}
      - {series: 'redis_instance_info{job="torc-server",instance="a",maxmemory_policy="allkeys-lru"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcMemoryNearLimit, exp_alerts: []}]
  - interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{job="torc-server",instance="a"}', values: 95x30}
      - {series: 'redis_memory_max_bytes{job="torc-server",instance="a"}', values: 200x30}
      - {series: 'redis_memory_used_bytes{job="torc-server",instance="borrower"}', values: 150x30}
      - {series: 'redis_memory_max_bytes{job="torc-server",instance="borrower"}', values: 100x30}
      - {series: 'torc_machine_used_memory{job="torc-server",instance="borrower"}', values: 160x30}
      - {series: 'torc_machine_maxmemory{job="torc-server",instance="borrower"}', values: 300x30}
      - {series: 'redis_instance_info{job="torc-server",instance="borrower",maxmemory_policy="noeviction"}', values: 1x30}
      - {series: 'redis_instance_info{job="torc-server",instance="a",maxmemory_policy="noeviction"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcMemoryNearLimit, exp_alerts: []}]

  # Each of a and b would fit their shared disk alone.
  - interval: 1m
    input_series:
      - {series: 'torc_file_system_peak_bytes{job="torc-server",instance="a",file_system="1"}', values: 60x30}
      - {series: 'torc_file_system_peak_bytes{job="torc-server",instance="b",file_system="1"}', values: 20x15 40x15}
      - {series: 'torc_file_system_files_bytes{job="torc-server",instance="a",file_system="1"}', values: 20x30}
      - {series: 'torc_file_system_files_bytes{job="torc-server",instance="b",file_system="1"}', values: 10x30}
      - {series: 'torc_file_system_free_bytes{job="torc-server",instance="a",file_system="1"}', values: 70x30}
      - {series: 'torc_file_system_free_bytes{job="torc-server",instance="b",file_system="1"}', values: 70x30}
    alert_rule_test:
      - {eval_time: 15m, alertname: TorcDiskSpaceLow, exp_alerts: []}
      - eval_time: 30m
        alertname: TorcDiskSpaceLow
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, file_system: '1', severity: warning}
            exp_annotations:
              summary: a will refuse writes, because the data files outgrow its disk.
              runbook: docs/operations/alerts.md#torcdiskspacelow
          - exp_labels: {job: torc-server, instance: b, file_system: '1', severity: warning}
            exp_annotations:
              summary: b will refuse writes, because the data files outgrow its disk.
              runbook: docs/operations/alerts.md#torcdiskspacelow

  # Memory is full by design while the disk makes room, and so is the disk of a cache.
  - interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{job="torc-server",instance="a"}', values: 97x30}
      - {series: 'redis_memory_max_bytes{job="torc-server",instance="a"}', values: 100x30}
      - {series: 'torc_disk_makes_room{job="torc-server",instance="a"}', values: 1x15 0x15}
      - {series: 'torc_disk_used_bytes{job="torc-server",instance="a"}', values: 80x30}
      - {series: 'torc_disk_capacity_bytes{job="torc-server",instance="a"}', values: 100x30}
      - {series: 'redis_instance_info{job="torc-server",instance="a",maxmemory_policy="noeviction"}', values: 1x30}
      - {series: 'torc_disk_used_bytes{job="torc-server",instance="cache"}', values: 100x30}
      - {series: 'torc_disk_capacity_bytes{job="torc-server",instance="cache"}', values: 100x30}
      - {series: 'redis_instance_info{job="torc-server",instance="cache",maxmemory_policy="allkeys-lru"}', values: 1x30}
    alert_rule_test:
      - {eval_time: 15m, alertname: TorcMemoryNearLimit, exp_alerts: []}
      - {eval_time: 15m, alertname: TorcDiskNearLimit, exp_alerts: []}
      - eval_time: 30m
        alertname: TorcMemoryNearLimit
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: a will soon refuse writes for lack of memory.
              runbook: docs/operations/alerts.md#torcmemorynearlimit
  - interval: 1m
    input_series:
      - {series: 'torc_disk_used_bytes{job="torc-server",instance="a"}', values: 95x30}
      - {series: 'torc_disk_capacity_bytes{job="torc-server",instance="a"}', values: 100x30}
      - {series: 'torc_disk_info{job="torc-server",instance="a",status="failing"}', values: 1x30}
      - {series: 'torc_disk_damaged_keys{job="torc-server",instance="a"}', values: 1x30}
      - {series: 'torc_disk_read_errors{job="torc-server",instance="a"}', values: 0x10 1x20}
      - {series: 'redis_instance_info{job="torc-server",instance="a",maxmemory_policy="noeviction"}', values: 1x30}
    alert_rule_test:
      - eval_time: 20m
        alertname: TorcDiskNearLimit
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: a will soon refuse writes, because its values reach maxdisk.
              runbook: docs/operations/alerts.md#torcdisknearlimit
      - eval_time: 20m
        alertname: TorcDiskFails
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, status: failing, severity: critical}
            exp_annotations:
              summary: a cannot write values to its disk.
              runbook: docs/operations/alerts.md#torcdiskfails
      - eval_time: 20m
        alertname: TorcKeysDamaged
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: critical}
            exp_annotations:
              summary: a cannot read some values from its disk.
              runbook: docs/operations/alerts.md#torckeysdamaged
      - eval_time: 20m
        alertname: TorcDiskErrors
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: The disk of a has failed to return a value.
              runbook: docs/operations/alerts.md#torcdiskerrors
      - {eval_time: 30m, alertname: TorcDiskErrors, exp_alerts: []}

  - interval: 1m
    input_series:
      - {series: 'redis_rdb_last_bgsave_status{job="torc-server",instance="a"}', values: 1x30}
      - {series: 'redis_aof_last_write_status{job="torc-server",instance="a"}', values: 0x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcPersistenceFails
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: critical}
            exp_annotations:
              summary: a cannot write its data to disk.
              runbook: docs/operations/alerts.md#torcpersistencefails
  - interval: 1m
    input_series:
      - {series: 'redis_rdb_last_bgsave_status{job="torc-server",instance="a"}', values: 1x30}
      - {series: 'redis_aof_last_write_status{job="torc-server",instance="a"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcPersistenceFails, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_data_folder_info{job="torc-server",instance="a",folder="/data"}', values: 1x30}
      - {series: 'torc_data_disk_wait_milliseconds{job="torc-server",instance="a"}', values: 0+60000x30}
      - {series: 'torc_data_folder_info{job="torc-server",instance="b",folder="/data"}', values: 1x30}
      - {series: 'torc_data_disk_wait_milliseconds{job="torc-server",instance="b"}', values: 2000x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcDiskHangs
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, folder: /data, severity: critical}
            exp_annotations:
              summary: The disk of /data on a hangs.
              runbook: docs/operations/alerts.md#torcdiskhangs

  - interval: 1m
    input_series:
      - {series: 'redis_connected_clients{job="torc-server",instance="a"}', values: 95x30}
      - {series: 'redis_config_maxclients{job="torc-server",instance="a"}', values: 100x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcClientsNearLimit
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: a will soon refuse connections.
              runbook: docs/operations/alerts.md#torcclientsnearlimit
  - interval: 1m
    input_series:
      - {series: 'redis_connected_clients{job="torc-server",instance="a"}', values: 80x30}
      - {series: 'redis_config_maxclients{job="torc-server",instance="a"}', values: 100x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcClientsNearLimit, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_proxy_server_timeouts_total{job="torc-server",instance="a"}', values: 0+5x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcProxyTimeouts
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: a keeps getting no replies from a server.
              runbook: docs/operations/alerts.md#torcproxytimeouts
  - interval: 1m
    input_series:
      - {series: 'torc_proxy_server_timeouts_total{job="torc-server",instance="a"}', values: 0x26 9x3}
    alert_rule_test: [{eval_time: 30m, alertname: TorcProxyTimeouts, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_transaction_oldest_lock_ms{job="torc-server",instance="a"}', values: 10000+60000x30}
      - {series: 'redis_instance_info{job="torc-server",instance="a",role="master"}', values: 1x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcTransactionStuck
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: critical}
            exp_annotations:
              summary: A transaction across shards keeps keys of a locked.
              runbook: docs/operations/alerts.md#torctransactionstuck
  - interval: 1m
    input_series:
      - {series: 'torc_transaction_oldest_lock_ms{job="torc-server",instance="a"}', values: 3x30}
      - {series: 'redis_instance_info{job="torc-server",instance="a",role="master"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcTransactionStuck, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_tls_server_cert_expires_in_seconds{job="torc-server",instance="a"}', values: 86400x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcCertificateExpires
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: The certificate of a expires within 14 days.
              runbook: docs/operations/alerts.md#torccertificateexpires
  - interval: 1m
    input_series:
      - {series: 'torc_tls_server_cert_expires_in_seconds{job="torc-server",instance="a"}', values: 2592000x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcCertificateExpires, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_backup_age_seconds{job="torc-server",instance="a"}', values: 5400+60x30}
      - {series: 'torc_backup_max_age_seconds{job="torc-server",instance="a"}', values: 5400x30}
      - {series: 'redis_instance_info{job="torc-server",instance="a",role="master"}', values: 1x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcBackupOverdue
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: critical}
            exp_annotations:
              summary: a has had no good backup for 2h 0m 0s.
              runbook: docs/operations/alerts.md#torcbackupoverdue
  - interval: 1m
    input_series:
      - {series: 'torc_backup_age_seconds{job="torc-server",instance="a"}', values: 3000+60x30}
      - {series: 'torc_backup_max_age_seconds{job="torc-server",instance="a"}', values: 5400x30}
      - {series: 'redis_instance_info{job="torc-server",instance="a",role="master"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcBackupOverdue, exp_alerts: []}]
  - interval: 1m
    input_series:
      - {series: 'torc_backup_age_seconds{job="torc-server",instance="a"}', values: 5400+60x30}
      - {series: 'torc_backup_max_age_seconds{job="torc-server",instance="a"}', values: 5400x30}
      - {series: 'redis_instance_info{job="torc-server",instance="a",role="slave"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcBackupOverdue, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_backup_status{job="torc-server",instance="a"}', values: 0x30}
      - {series: 'redis_instance_info{job="torc-server",instance="a",role="master"}', values: 1x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: TorcBackupFails
        exp_alerts:
          - exp_labels: {job: torc-server, instance: a, severity: warning}
            exp_annotations:
              summary: The scheduled backups of a fail.
              runbook: docs/operations/alerts.md#torcbackupfails
  - interval: 1m
    input_series:
      - {series: 'torc_backup_status{job="torc-server",instance="a"}', values: 1x24 0x5}
      - {series: 'redis_instance_info{job="torc-server",instance="a",role="master"}', values: 1x30}
    alert_rule_test: [{eval_time: 30m, alertname: TorcBackupFails, exp_alerts: []}]

  - interval: 1m
    input_series:
      - {series: 'torc_health_findings{job="torc-sentinel",instance="a",kind="placement"}', values: 1x30}
      - {series: 'torc_sentinel_majority{job="torc-sentinel",instance="a"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS)
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TorcCheckFails",severity="warning"}', value: 1}]

  # At the real durations, a burst of errors, as in a failover, raises no alert, and lasting errors do.
  - interval: 30s
    input_series:
      - {series: 'redis_errors_total{job="torc-server",instance="a",err="UNCONFIRMED"}', values: 0x10 500x50}
      - {series: 'redis_errors_total{job="torc-server",instance="a",err="OOM"}', values: 0+5x60}
      - {series: 'redis_instance_info{job="torc-server",instance="a",role="master"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, err) (max_over_time(ALERTS{alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TorcWritesRefused",err="OOM"}', value: 1}]
