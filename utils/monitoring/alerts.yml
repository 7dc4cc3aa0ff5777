# Alert rules for Tarn. Name this file in rule_files of Prometheus.
# Made by `tarn-server --print-alerts` from the table in src/node/server/metrics/metric_table.c.
groups:
  - name: tarn
    rules:
      - alert: TarnDown
        expr: "up == 0 and on (job, instance) last_over_time(tarn_workers[1d])"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The node does not answer."
          description: "On {{ $labels.instance }}. See TarnDown in docs/operations.md."
      - alert: TarnCertificateExpiring
        expr: "tarn_certificate_expires_in_seconds / 86400 < 14"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.use }} certificate ends in {{ $value | printf \"%.0f\" }} days."
          description: "On {{ $labels.instance }}. See TarnCertificateExpiring in docs/operations.md."
      - alert: TarnWorkerStuck
        expr: "tarn_worker_silent_seconds > 10"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "Worker {{ $labels.worker }} is held by a long script or command."
          description: "On {{ $labels.instance }}. See TarnWorkerStuck in docs/operations.md."
      - alert: TarnClientsNearLimit
        expr: "redis_connected_clients / redis_config_maxclients > 0.9"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "More than 90 % of maxclients are connected."
          description: "On {{ $labels.instance }}. See TarnClientsNearLimit in docs/operations.md."
      - alert: TarnConnectionsRejected
        expr: "increase(redis_rejected_connections_total[5m]) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "Connections are refused."
          description: "On {{ $labels.instance }}. See TarnConnectionsRejected in docs/operations.md."
      - alert: TarnCommandsWaiting
        expr: "rate(tarn_wait_seconds_sum[5m]) / rate(tarn_wait_seconds_count[5m]) > 0.1"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Waits for {{ $labels.cause }} take {{ $value | humanizeDuration }} on average."
          description: "On {{ $labels.instance }}. See TarnCommandsWaiting in docs/operations.md."
      - alert: TarnHotKey
        expr: "tarn_hot_key_share > 0.5 and tarn_hot_key_commands_per_second > 20000"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One key of slot {{ $labels.slot }} gets most of the node's commands."
          description: "On {{ $labels.instance }}. See TarnHotKey in docs/operations.md."
      - alert: TarnMemoryNearLimit
        expr: "(redis_memory_used_bytes - redis_mem_not_counted_for_eviction_bytes) / (redis_memory_max_bytes > 0) > 0.9 and on (job, instance) redis_instance_info{maxmemory_policy=\"noeviction\"} unless on (job, instance) tarn_cold_enabled == 1"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "More than 90 % of maxmemory is used, and no key may be evicted."
          description: "On {{ $labels.instance }}. See TarnMemoryNearLimit in docs/operations.md."
      - alert: TarnContainerMemory
        expr: "tarn_memory_limit_used_bytes / (tarn_memory_limit_bytes > 0) > 0.9 or tarn_memory_limit_used_bytes / (tarn_memory_limit_bytes > 0) > 0.75 unless (redis_memory_max_bytes > 0) <= 0.9 * tarn_memory_limit_bytes"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The container uses {{ $value | humanizePercentage }} of the memory limit at which the kernel kills the server."
          description: "On {{ $labels.instance }}. See TarnContainerMemory in docs/operations.md."
      - alert: TarnColdKeysFillMemory
        expr: "last_over_time(tarn_cold_status{status=\"memory_full\"}[3m]) and on (job, instance) redis_instance_info{maxmemory_policy=\"noeviction\"}"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Keys, and values that cannot go to disk, fill maxmemory."
          description: "On {{ $labels.instance }}. See TarnColdKeysFillMemory in docs/operations.md."
      - alert: TarnColdNearLimit
        expr: "tarn_cold_bytes >= 0.9 * tarn_cold_share_bytes and tarn_cold_enabled == 1 and on (job, instance) redis_instance_info{maxmemory_policy=\"noeviction\"}"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Values take over 90 % of their room on disk, and no key may be evicted."
          description: "On {{ $labels.instance }}. See TarnColdNearLimit in docs/operations.md."
      - alert: TarnColdReadsSlow
        expr: "rate(tarn_cold_read_seconds_total[5m]) / (rate(tarn_cold_timed_reads_total[5m]) > 1) > 0.02"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Reads of values on disk take {{ $value | humanizeDuration }} on average."
          description: "On {{ $labels.instance }}. See TarnColdReadsSlow in docs/operations.md."
      - alert: TarnColdReadsFailing
        expr: "increase(tarn_cold_read_errors_total[1h]) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "A read of cold-dir has failed, and had to be repeated."
          description: "On {{ $labels.instance }}. See TarnColdReadsFailing in docs/operations.md."
      - alert: TarnColdWritesFailing
        expr: "increase(tarn_cold_write_errors_total[5m]) > 0"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "Values cannot be written to cold-dir, so maxmemory-policy applies."
          description: "On {{ $labels.instance }}. See TarnColdWritesFailing in docs/operations.md."
      - alert: TarnSnapshotFailed
        expr: "redis_rdb_last_bgsave_status * redis_aof_last_bgrewrite_status == 0"
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The last snapshot has failed."
          description: "On {{ $labels.instance }}. See TarnSnapshotFailed in docs/operations.md."
      - alert: TarnLogFailing
        expr: "increase(tarn_log_failures_total[5m]) > 0 or redis_aof_last_write_status == 0"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "The disk refuses writes to the log."
          description: "On {{ $labels.instance }}. See TarnLogFailing in docs/operations.md."
      - alert: TarnWritesRefused
        expr: "tarn_log_is_at_max == 1"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Writes are refused: the log has no room."
          description: "On {{ $labels.instance }}. See TarnWritesRefused in docs/operations.md."
      - alert: TarnDiskLow
        expr: "tarn_disk_free_bytes / tarn_disk_size_bytes < 0.1"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Less than a tenth of the disk is free."
          description: "On {{ $labels.instance }}. See TarnDiskLow in docs/operations.md."
      - alert: TarnDiskFullSoon
        expr: "tarn_disk_full_in_seconds < 6 * 3600"
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "The disk will be full in {{ $value | humanizeDuration }}."
          description: "On {{ $labels.instance }}. See TarnDiskFullSoon in docs/operations.md."
      - alert: TarnReplicaLagging
        expr: "tarn_replica_lag_seconds{slave_state=\"online\"} > 5"
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Replica {{ $labels.slave_ip }}:{{ $labels.slave_port }} is {{ $value | humanizeDuration }} behind."
          description: "On {{ $labels.instance }}. See TarnReplicaLagging in docs/operations.md."
      - alert: TarnReplicaLinkDown
        expr: "redis_master_link_up == 0 and redis_master_sync_in_progress == 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The replica has no link to {{ $labels.master_host }}:{{ $labels.master_port }}."
          description: "On {{ $labels.instance }}. See TarnReplicaLinkDown in docs/operations.md."
      - alert: TarnQuorumTimeouts
        expr: "increase(tarn_quorum_timeouts_total[5m]) > 0"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "Replicas do not confirm writes in time."
          description: "On {{ $labels.instance }}. See TarnQuorumTimeouts in docs/operations.md."
      - alert: TarnDivergence
        expr: "increase(tarn_divergences_total[1h]) > 0 or (tarn_divergences_total > 0 and redis_uptime_in_seconds < 3600)"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "Writes that the new primary lacks are kept in divergence/."
          description: "On {{ $labels.instance }}. See TarnDivergence in docs/operations.md."
      - alert: TarnCopiesDiffer
        expr: "increase(tarn_digest_differences_total[1h]) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "A replica's data differed from its primary's."
          description: "On {{ $labels.instance }}. See TarnCopiesDiffer in docs/operations.md."
      - alert: TarnClusterDown
        expr: "redis_cluster_state == 0 unless on (job, instance) (redis_cluster_known_nodes == 1 and redis_cluster_slots_assigned == 0)"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The cluster is down, as this node sees it."
          description: "On {{ $labels.instance }}. See TarnClusterDown in docs/operations.md."
      - alert: TarnClusterWeakness
        expr: "tarn_cluster_weaknesses{kind!~\".*_differ\"} > 0 unless on (job, instance) (redis_cluster_known_nodes == 1 and redis_cluster_slots_assigned == 0)"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The cluster has the weakness {{ $labels.kind }}."
          description: "On {{ $labels.instance }}. See TarnClusterWeakness in docs/operations.md."
      - alert: TarnConfigDiffers
        expr: "tarn_cluster_config_differs == 1"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has other users or options than the rest of its cluster."
          description: "On {{ $labels.instance }}. See TarnConfigDiffers in docs/operations.md."
      - alert: TarnMoveStuck
        expr: "tarn_slots_moving{direction=\"out\"} > 0 and changes(tarn_slots_moving[30m]) == 0 and on (job, instance) changes(tarn_shard_slots[30m]) == 0"
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Slots are to leave the shard, and none has left for half an hour."
          description: "On {{ $labels.instance }}. See TarnMoveStuck in docs/operations.md."
      - alert: TarnForwardingFails
        expr: "increase(tarn_forward_timeouts_total[5m]) > 0"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "Clients of the standalone port get errors for the keys of some shard."
          description: "On {{ $labels.instance }}. See TarnForwardingFails in docs/operations.md."
      - alert: TarnTransactionStuck
        expr: "tarn_prepared_transaction_age_seconds > 10"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "Slots are pinned by a transaction whose deciding shard does not answer."
          description: "On {{ $labels.instance }}. See TarnTransactionStuck in docs/operations.md."
