# Prometheus rules for Torc. docs/operations/monitoring.md shows how to load them, and each `runbook` says what to do.
#
# Targets with the same `namespace` and `deployment` are one deployment; either label may be absent. Each kind of process has its own
# job. The rules about findings listen only to sentinels that reach a majority, because the others may be cut off.
# Alerts about a whole deployment keep its targets' other labels, by which they may be routed.
groups:
  - name: torc
    rules:
      # A process that is down cannot say so itself. This keeps redis_exporter's alert `redis_up == 0` working.
      - record: redis_up
        expr: up{job=~"torc.*|.*[-/]torc(-.*)?"} == 0
        labels: {source: rule}

      # --- critical: clients are not served ---

      # Kubernetes drops the target of a pod that cannot be scheduled, so there the last hour counts too.
      - alert: TorcAllDown
        expr: >-
          (group by (namespace, deployment, job) (up{job=~"torc.*|.*[-/]torc(-.*)?"})
          or group by (namespace, deployment, job) (last_over_time(up{job=~"torc.*|.*[-/]torc(-.*)?",namespace!=""}[1h])))
          unless group by (namespace, deployment, job) (up == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No process of {{ $labels.job }} can be scraped.'
          runbook: docs/operations/alerts.md#torcalldown

      # Two sentinels must agree, unless only one is scraped: a single one may be cut off from the primary.
      - alert: TorcNotServing
        expr: >-
          max without (instance, pod, node) (torc_health_findings{kind="not-serving"}) and on (namespace, deployment, job, group)
          count by (namespace, deployment, job, group)
          (torc_health_findings{kind="not-serving"} and on (job, instance) torc_sentinel_majority == 1)
          >= on (namespace, deployment, job) group_left () clamp_max(count by (namespace, deployment, job) (torc_sentinel_majority == 1), 2)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ or $labels.group "The deployment" }} does not serve its clients.'
          runbook: docs/operations/alerts.md#torcnotserving

      # Behind a proxy, other servers may stand in for one that is down.
      - alert: TorcServerNotServing
        expr: >-
          torc_standalone_serving == 0
          or (up == 0 and on (job, instance) last_over_time(torc_standalone_serving[1d])
          unless on (namespace, deployment) torc_proxy_serving)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} does not serve its clients, and has no sentinels.'
          runbook: docs/operations/alerts.md#torcservernotserving

      - alert: TorcNoPrimary
        expr: >-
          redis_master_link_up == 0 unless on (job, instance) torc_sentinel_managed
          unless on (namespace, deployment) redis_instance_info{role="master"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has lost its primary, and has no sentinels.'
          runbook: docs/operations/alerts.md#torcnoprimary

      - alert: TorcProxyNotServing
        expr: torc_proxy_serving == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot serve some or all keys.'
          runbook: docs/operations/alerts.md#torcproxynotserving

      - alert: TorcWritesRefused
        expr: >-
          rate(redis_errors_total{err=~"OOM|MISCONF|NOREPLICAS|UNCONFIRMED"}[1m]) > 0
          and on (job, instance) redis_instance_info{role="master"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} keeps answering writes with {{ $labels.err }}.'
          runbook: docs/operations/alerts.md#torcwritesrefused

      - alert: TorcConnectionsRefused
        expr: >-
          rate(redis_rejected_connections_total[1m]) > 0
          and (redis_connected_clients + (redis_connected_slaves or 0 * redis_connected_clients)) / redis_config_maxclients > 0.9
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} keeps refusing connections at maxclients.'
          runbook: docs/operations/alerts.md#torcconnectionsrefused

      # One forgotten client does not count while the others work.
      - alert: TorcLoginsFail
        expr: >-
          (rate(redis_acl_access_denied_auth_total[1m]) > 1 or ignoring (err) rate(redis_errors_total{err="NOAUTH"}[1m]) > 1)
          unless on (namespace, deployment) (rate(redis_keyspace_hits_total[1m]) > 0 or changes(redis_rdb_changes_since_last_save[1m]) > 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Logins at {{ $labels.instance }} keep failing, and no client reads or writes a key.'
          runbook: docs/operations/alerts.md#torcloginsfail

      - alert: TorcCertificateExpired
        expr: torc_tls_server_cert_expires_in_seconds == 0 or torc_tls_client_cert_expires_in_seconds == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The certificate of {{ $labels.instance }} has expired.'
          runbook: docs/operations/alerts.md#torccertificateexpired

      - alert: TorcTransactionStuck
        expr: torc_transaction_oldest_lock_ms > 10000 and on (job, instance) redis_instance_info{role="master"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'A transaction across shards keeps keys of {{ $labels.instance }} locked.'
          runbook: docs/operations/alerts.md#torctransactionstuck

      # --- critical: the next failure would stop clients for long, or lose data ---

      - alert: TorcSentinelsHaveNoMajority
        expr: max without (instance, pod, node) (torc_sentinel_majority) unless on (namespace, deployment, job) torc_sentinel_majority == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No sentinel reaches a majority.'
          runbook: docs/operations/alerts.md#torcsentinelshavenomajority

      - alert: TorcPersistenceFails
        expr: redis_rdb_last_bgsave_status == 0 or redis_aof_last_write_status == 0 or redis_aof_last_bgrewrite_status == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot write its data to disk.'
          runbook: docs/operations/alerts.md#torcpersistencefails

      - alert: TorcDiskHangs
        expr: torc_data_folder_info and ignoring (folder) torc_data_disk_wait_milliseconds >= 5000
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The disk of {{ $labels.folder }} on {{ $labels.instance }} hangs.'
          runbook: docs/operations/alerts.md#torcdiskhangs

      - alert: TorcDiskFails
        expr: torc_disk_info{status="failing"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot write values to its disk.'
          runbook: docs/operations/alerts.md#torcdiskfails

      - alert: TorcKeysDamaged
        expr: torc_disk_damaged_keys > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot read some values from its disk.'
          runbook: docs/operations/alerts.md#torckeysdamaged

      - alert: TorcBackupOverdue
        expr: >-
          torc_backup_age_seconds > torc_backup_max_age_seconds
          and on (job, instance) redis_instance_info{role="master"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has had no good backup for {{ $value | humanizeDuration }}.'
          runbook: docs/operations/alerts.md#torcbackupoverdue

      # --- warnings ---

      - alert: TorcProcessDown
        expr: up{job=~"torc.*|.*[-/]torc(-.*)?"} == 0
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

      - alert: TorcNoFailover
        expr: >-
          max without (instance, pod, node)
          (torc_health_findings{kind="no-failover"} and on (job, instance) torc_sentinel_majority == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.group "The deployment" }} could not fail over.'
          runbook: docs/operations/alerts.md#torcnofailover

      - alert: TorcCheckFails
        expr: >-
          max without (instance, pod, node)
          (torc_health_findings{kind!~"notice|no-failover|capacity"} and on (job, instance) torc_sentinel_majority == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.group "The deployment" }} has a problem that needs an operator.'
          runbook: docs/operations/alerts.md#torccheckfails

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

      # After repl-timeout the primary drops a silent replica, and its series. So the rule looks back instead of waiting.
      - alert: TorcReplicaLags
        expr: max_over_time(redis_connected_slave_lag_seconds{slave_state="online"}[5m]) > 20
        labels: {severity: warning}
        annotations:
          summary: 'A replica of {{ $labels.instance }} does not acknowledge writes.'
          runbook: docs/operations/alerts.md#torcreplicalags

      - alert: TorcMemoryNearLimit
        expr: >-
          (torc_machine_used_memory / torc_machine_maxmemory or redis_memory_used_bytes / (redis_memory_max_bytes > 0)) > 0.9
          and on (job, instance) redis_instance_info{maxmemory_policy="noeviction"}
          unless on (job, instance) min_over_time(torc_disk_makes_room[1m]) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} will soon refuse writes for lack of memory.'
          runbook: docs/operations/alerts.md#torcmemorynearlimit

      - alert: TorcDiskSpaceLow
        expr: >-
          torc_file_system_peak_bytes > 0 and on (file_system)
          sum by (file_system) (torc_file_system_peak_bytes)
          > 0.9 * (max by (file_system) (torc_file_system_free_bytes) + sum by (file_system) (torc_file_system_files_bytes))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} will refuse writes, because the data files outgrow its disk.'
          runbook: docs/operations/alerts.md#torcdiskspacelow

      - alert: TorcDiskNearLimit
        expr: >-
          torc_disk_used_bytes / (torc_disk_reachable_bytes > 0 or torc_disk_capacity_bytes > 0) > 0.9
          and on (job, instance) redis_instance_info{maxmemory_policy="noeviction"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} will soon refuse writes, because its values reach maxdisk.'
          runbook: docs/operations/alerts.md#torcdisknearlimit

      - alert: TorcDiskCannotFreeMemory
        expr: torc_disk_unmovable_bytes / (torc_maxmemory_reachable or redis_memory_max_bytes > 0) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The memory of {{ $labels.instance }} is nearly full of data that cannot go to its disk.'
          runbook: docs/operations/alerts.md#torcdiskcannotfreememory

      - alert: TorcDataOutgrowsLimits
        expr: >-
          torc_disk_halts_loading == 1
          or (redis_memory_used_bytes - redis_mem_not_counted_for_eviction_bytes)
          / (torc_maxmemory_reachable or redis_memory_max_bytes > 0) > 1.125
          and on (job, instance) torc_disk_info{status="full"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} gets more data than its maxdisk and maxmemory hold.'
          runbook: docs/operations/alerts.md#torcdataoutgrowslimits

      # A repair ends the damage, but not its cause.
      - alert: TorcDiskErrors
        expr: increase(torc_disk_read_errors[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} has failed to return a value.'
          runbook: docs/operations/alerts.md#torcdiskerrors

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

      # A CA file may keep an expired certificate beside its successor.
      - alert: TorcCertificateExpires
        expr: >-
          torc_tls_server_cert_expires_in_seconds < 14 * 86400 or torc_tls_client_cert_expires_in_seconds < 14 * 86400
          or 0 < torc_tls_ca_cert_expires_in_seconds < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.instance }} expires within 14 days.'
          runbook: docs/operations/alerts.md#torccertificateexpires

      - alert: TorcDeploymentsShareLabels
        expr: count by (namespace, deployment) (group by (namespace, deployment, id) (torc_deployment_info)) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Several deployments have the same labels, so one can hide the outage of another.'
          runbook: docs/operations/alerts.md#torcdeploymentssharelabels
