# Alert rules for Prometheus: rule_files: [alerts.yml]. The names of metrics are those of
# redis_exporter, so most rules serve Redis and Valkey nodes behind it, too.
# Nodes with the same labels job, namespace and service count as one deployment.
groups:
  - name: skein
    rules:
      - alert: SlotsNotServed
        # A node without slots counts if its target, or its pod at another address, has known some.
        # It does not if a cluster that still has slots has removed a member, or misses one: that may be this node.
        expr: >-
          ((redis_cluster_state == 0 or redis_cluster_slots_fail > 0 or redis_cluster_slots_assigned < 16384)
          and on (job, instance) redis_cluster_slots_assigned > 0)
          or (((redis_cluster_slots_assigned == 0 and max_over_time(redis_cluster_slots_assigned[1d]) > 0)
          or (redis_cluster_slots_assigned{pod!=""} == 0 and on (job, namespace, pod) max_over_time(redis_cluster_slots_assigned[1d]) > 0))
          unless on (job, namespace, service)
          (redis_cluster_slots_assigned > 0 and (resets(redis_cluster_known_nodes[25h]) > 0 or redis_skein_unreachable_nodes > 0)))
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "The cluster does not serve all keys, as seen by {{ $labels.instance }}"
          description: A primary is down and no replica has taken over, some slots have no owner, or a node is cut off. Run `skein status`.
          runbook: docs/oncall/node-down.md
      - alert: PrimaryDown
        # Outside a cluster, the replication IDs that a node has had link it to a lost primary. That primary
        # has been replaced if one of those nodes is now a primary with replicas, which may still be in a full sync.
        expr: >-
          max by (job, namespace, service, instance) (
          (max_over_time(redis_instance_info{role="master", redis_mode="standalone"}[1d]) unless on (job, instance) redis_up == 1)
          and on (job, master_replid) (max_over_time(redis_instance_info[1d]) and on (job, instance) redis_master_link_up == 0)
          unless on (job, master_replid)
          (max_over_time(redis_instance_info[1d]) and on (job, instance) (redis_connected_slaves > 0 unless redis_master_link_up)))
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "The primary {{ $labels.instance }} is down, and its replica is still waiting for it"
          description: Start the primary again, or promote a replica.
          runbook: docs/oncall/node-down.md
      - alert: AllNodesDown
        # A new deployment, whose nodes have never answered, pages nobody.
        expr: max by (job, namespace, service) (up{job="skein"}) == 0 and on (job, namespace, service) max_over_time(up{job="skein"}[1d]) == 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: No node answers
          description: All nodes are down, or Prometheus cannot scrape any of them. Run `skein status`.
          runbook: docs/oncall/node-down.md
      - alert: NodeDown
        expr: up{job="skein"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: One more failure in its shard can stop the cluster.
          runbook: docs/oncall/node-down.md
      - alert: NodeMissing
        # Service discovery drops the target of a pod that has no address, so NodeDown cannot match it.
        expr: >-
          (max by (job, namespace, service) (redis_skein_unreachable_nodes) > 0 unless on (job, namespace, service) up == 0)
          or (max by (job, namespace, service) (max_over_time(up{job="skein"}[1h])) unless on (job, namespace, service) up)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node is missing, and Prometheus has no failing target for it
          description: Its pod may be Pending, or the other nodes cannot reach it. `skein status` names it.
          runbook: docs/oncall/node-down.md
      - alert: NodeNotJoined
        expr: redis_cluster_slots_assigned == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not a member of a cluster"
          description: Add the node with `skein cluster add`, or stop it.
          runbook: docs/oncall/node-down.md
      - alert: ClientsRefused
        expr: redis_skein_refusing == 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "The primary {{ $labels.instance }} refuses or holds its clients ({{ $labels.reason }})"
          description: Run `skein status`, which names the cause and the command that ends it.
          runbook: docs/oncall/errors.md
      - alert: WritesRefused
        # The restart of a shard's only replica causes NOREPLICAS, so that error pages only after more than two minutes.
        # A shorter time can touch three minutes in a row, but not four.
        expr: >-
          increase(redis_errors_total{err=~"OOM|MISCONF"}[5m]) > 0
          or (redis_errors_total{err="NOREPLICAS"} > redis_errors_total offset 1m
          and redis_errors_total offset 1m > redis_errors_total offset 2m
          and redis_errors_total offset 2m > redis_errors_total offset 3m
          and redis_errors_total offset 3m > redis_errors_total offset 4m)
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} refuses writes ({{ $labels.err }})"
          description: OOM means that a memory limit is reached, MISCONF that the disk cannot be written, and NOREPLICAS that too few replicas are in sync.
          runbook: docs/oncall/errors.md
      - alert: WritesRefused
        expr: increase(redis_errors_total{err="NOREPLICAS"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has refused writes ({{ $labels.err }})"
          description: Too few replicas were in sync.
          runbook: docs/oncall/errors.md
      - alert: MemoryNearlyUsed
        expr: >-
          redis_memory_used_bytes / (redis_memory_max_bytes > 0) > 0.9
          unless on (job, instance) (redis_maxdisk_bytes > 0 and redis_disk_nothing_to_move == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has used more than 90% of maxmemory"
          description: Raise maxmemory, delete keys or add a shard.
          runbook: docs/oncall/memory-full.md
      - alert: ContainerMemoryNearlyUsed
        expr: >-
          redis_memory_used_bytes / (redis_skein_container_room_bytes > 0) > 0.9 unless on (job, instance) redis_instance_info{maxmemory_policy=~"allkeys-.*"}
          unless on (job, instance) (redis_maxdisk_bytes > 0 and redis_disk_nothing_to_move == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has used more than 90% of the memory that its container allows for data"
          description: Raise the container's memory limit, delete keys or add a shard.
          runbook: docs/oncall/memory-full.md
      - alert: MaxDiskNearlyUsed
        expr: redis_disk_used_bytes / (redis_disk_capacity_bytes > 0) > 0.9 unless on (job, instance) redis_instance_info{maxmemory_policy=~"allkeys-.*"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has used more than 90% of the room that maxdisk has for values"
          description: Raise maxdisk, delete keys or add a shard.
          runbook: docs/oncall/memory-full.md
      - alert: MaxDiskWritesFail
        expr: redis_disk_write_failing == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write the file of maxdisk"
          description: The node evicts keys or refuses writes when its memory is full. Free space on that disk, or check it.
          runbook: docs/oncall/memory-full.md
      - alert: ReplicaDataDoesNotFit
        expr: >-
          (redis_memory_used_bytes - redis_mem_not_counted_for_eviction_bytes > 1.05 * (redis_memory_max_bytes > 0) + 2^20
          or redis_memory_used_bytes - redis_mem_not_counted_for_eviction_bytes > 1.05 * (redis_skein_container_room_bytes > 0) + 2^20)
          and on (job, instance) redis_master_link_up
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The data of the replica {{ $labels.instance }} exceeds its memory limit"
          description: After a failover it would evict keys or refuse writes. Give it the limit and the settings of its primary.
          runbook: docs/oncall/memory-full.md
      - alert: ReplicaWithoutPrimary
        expr: redis_master_link_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no link to its primary"
          description: The replica's data is getting old. Its log says why the link is down.
          runbook: docs/oncall/replica-keeps-syncing.md
      - alert: ReplicaLagging
        expr: redis_skein_replica_lag_seconds > 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.replica }} is more than 5 seconds behind {{ $labels.instance }}"
          description: A failover to it would lose writes. Check its processor and its link, or add shards.
          runbook: docs/oncall/slow.md
      - alert: MajorityInOnePlace
        expr: max by (job, namespace, service) (redis_cluster_majority_at_risk) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The loss of one zone or host would stop the cluster
          description: It has half of the voters or more. `skein status` names it, with a command that helps.
          runbook: docs/guides/zones.md#act-on-a-warning
      - alert: ShardInOnePlace
        expr: max by (job, namespace, service) (redis_cluster_shards_at_risk) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The loss of one zone or host would take a primary together with its replicas
          description: Add a replica elsewhere. `skein status` names the shard.
          runbook: docs/guides/zones.md#act-on-a-warning
      - alert: ClientsWait
        # The average also catches a cause that lets up now and then.
        expr: avg_over_time(redis_skein_delayed[5m]) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clients of {{ $labels.instance }} wait noticeably ({{ $labels.cause }})"
          description: Run `skein status`, which says for how long, who or what causes it, and what to do.
          runbook: docs/oncall/slow.md
      - alert: PrimaryUnreachable
        expr: redis_cluster_slots_pfail > 0 or redis_master_last_io_seconds_ago > 20
        for: 20s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a primary"
          description: The cluster bus or the replication link is silent. Check the network and the firewalls of both machines.
          runbook: docs/oncall/node-down.md
      - alert: SafeWritesStalled
        expr: redis_cluster_safe_stalled == 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "The clients of {{ $labels.instance }} wait, because no write is confirmed"
          description: Look for a long command, a stalled disk or a broken replication link in its shard.
          runbook: docs/oncall/slow.md
      - alert: SafeWritesGap
        expr: increase(redis_cluster_safe_gaps_total[1h]) > 0 or time() - (redis_cluster_safe_last_gap_timestamp_seconds > 0) < 3600
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has become a primary although acknowledged writes may be missing"
          description: Its log says why. Another node may have set the missing writes aside.
          runbook: docs/oncall/recover.md#go-back-to-data-that-was-set-aside
      - alert: SaveFailed
        expr: redis_rdb_last_bgsave_status == 0 or redis_aof_last_write_status == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write its data to disk"
          description: Check the free space and permissions of its data directory. Do not restart the node.
          runbook: docs/oncall/errors.md
      - alert: ManyFullSyncs
        expr: increase(redis_replica_resyncs_full[1h]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has sent more than five full syncs in an hour"
          description: Its replicas may need a larger repl-backlog-size, or be too slow.
          runbook: docs/oncall/replica-keeps-syncing.md
      - alert: CertificateExpires
        expr: (redis_tls_server_cert_expires_in_seconds != 0) < 14 * 86400 or (redis_tls_client_cert_expires_in_seconds != 0) < 14 * 86400 or (redis_tls_ca_cert_expires_in_seconds > 0) < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within 14 days, or has expired"
          description: Run `skein status` to see which. Write the new file, and reload it with CONFIG SET tls-cert-file.
          runbook: docs/guides/security.md#rotate-a-certificate
      - alert: BackupTooOld
        expr: >-
          skein_backup_last_restorable_age_seconds > skein_backup_max_age_seconds or up{job="skein-backup"} == 0
          or (max_over_time(up{job="skein-backup"}[1h]) unless on (job, namespace, service) up)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup that {{ $labels.instance }} watches is too old, or cannot be checked"
          description: Recent writes cannot be restored. Read the log of `skein backup`.
          runbook: docs/oncall/backup-fails.md
      - alert: BackupSnapshotTooOld
        expr: skein_backup_snapshot_age_seconds > skein_backup_max_snapshot_age_seconds and skein_backup_last_restorable_age_seconds <= skein_backup_max_age_seconds
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup that {{ $labels.instance }} watches gets no new snapshots"
          description: Restores get slower, and old changes cannot be pruned. Read the log of `skein backup`.
          runbook: docs/oncall/backup-fails.md
      - alert: BackupGap
        expr: time() - (skein_backup_last_gap_timestamp_seconds > 0) < 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup that {{ $labels.instance }} watches has a new gap"
          description: A recent period cannot be restored. `skein backup list` shows why.
          runbook: docs/oncall/backup-fails.md
      - alert: BackupFilesMissing
        expr: skein_backup_missing_files > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup that {{ $labels.instance }} watches has lost files"
          description: Some listed times may not be restorable. Run `skein backup verify`.
          runbook: docs/oncall/backup-fails.md
