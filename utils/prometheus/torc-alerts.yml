# Prometheus alert rules for Torc. docs/operations/monitoring.md shows how to load them.
# Each `runbook` is a section of the manual that says what to do.
#
# The rules about findings listen only to sentinels that reach a majority, because the others may be cut off.
groups:
  - name: torc
    rules:
      - alert: TorcProcessDown
        expr: up{job=~"torc.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot be scraped.'
          runbook: docs/operations/alerts.md#torcprocessdown

      - alert: TorcNotReady
        expr: torc_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is not ready.'
          runbook: docs/operations/alerts.md#torcnotready

      - alert: TorcNotServing
        expr: >-
          max without (instance) (torc_health_findings{kind="not-serving"} and ignoring (group, kind) torc_ready == 1) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ or $labels.group "The deployment" }} does not serve its clients.'
          runbook: docs/operations/alerts.md#torcnotserving

      - alert: TorcNoFailover
        expr: >-
          max without (instance) (torc_health_findings{kind="no-failover"} and ignoring (group, kind) torc_ready == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.group "The deployment" }} could not fail over.'
          runbook: docs/operations/alerts.md#torcnofailover

      - alert: TorcCheckFails
        expr: max without (instance) (torc_health_findings{kind="problem"} and ignoring (group, kind) torc_ready == 1) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.group "The deployment" }} has a problem that needs an operator.'
          runbook: docs/operations/alerts.md#torccheckfails

      - alert: TorcSentinelsHaveNoMajority
        expr: max without (instance) (torc_sentinel_majority) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No sentinel reaches a majority.'
          runbook: docs/operations/alerts.md#torcsentinelshavenomajority

      - alert: TorcFrequentFailovers
        expr: changes(torc_guard_epoch[15m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: 'The group of {{ $labels.instance }} keeps changing its primary.'
          runbook: docs/operations/alerts.md#torcfrequentfailovers

      - alert: TorcReplicationDown
        expr: redis_master_link_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has no link to its primary.'
          runbook: docs/operations/alerts.md#torcreplicationdown

      - alert: TorcReplicaLags
        expr: redis_connected_slave_lag_seconds{slave_state="online"} > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'A replica of {{ $labels.instance }} does not acknowledge writes.'
          runbook: docs/operations/alerts.md#torcreplicalags

      - alert: TorcMemoryNearLimit
        expr: >-
          redis_memory_used_bytes / (redis_memory_max_bytes > 0) > 0.9
          and on (job, instance) redis_instance_info{maxmemory_policy="noeviction"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} will soon refuse writes for lack of memory.'
          runbook: docs/operations/alerts.md#torcmemorynearlimit

      - alert: TorcPersistenceFails
        expr: redis_rdb_last_bgsave_status == 0 or redis_aof_last_write_status == 0 or redis_aof_last_bgrewrite_status == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot write its data to disk.'
          runbook: docs/operations/alerts.md#torcpersistencefails

      - alert: TorcBackupOverdue
        expr: >-
          torc_backup_age_seconds > torc_backup_max_age_seconds
          and on (job, instance) redis_instance_info{role="master"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has had no good backup for {{ $value | humanizeDuration }}.'
          runbook: docs/operations/alerts.md#torcbackupoverdue

      - alert: TorcBackupFails
        expr: torc_backup_status == 0 and on (job, instance) redis_instance_info{role="master"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The scheduled backups of {{ $labels.instance }} fail.'
          runbook: docs/operations/alerts.md#torcbackupfails

      - alert: TorcClientsNearLimit
        expr: redis_connected_clients / redis_config_maxclients > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} will soon refuse connections.'
          runbook: docs/operations/alerts.md#torcclientsnearlimit

      - alert: TorcProxyTimeouts
        expr: rate(torc_proxy_server_timeouts_total[5m]) > 0
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps getting no replies from a server.'
          runbook: docs/operations/alerts.md#torcproxytimeouts

      - alert: TorcTransactionStuck
        expr: torc_transaction_oldest_lock_ms > 10000
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'A transaction across shards keeps keys of {{ $labels.instance }} locked.'
          runbook: docs/operations/alerts.md#torctransactionstuck

      - alert: TorcCertificateExpires
        expr: torc_tls_server_cert_expires_in_seconds < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.instance }} expires within 14 days.'
          runbook: docs/operations/alerts.md#torccertificateexpires
