# Rules for Prometheus. `severity: page` is urgent; `ticket` can wait for the next working day.
groups:
  - name: vlog-dr-backup
    rules:
      - alert: VlogDrFollowerGone
        expr: absent(vlog_dr_backed_up)
        for: 5m
        labels: { severity: page }
        annotations:
          summary: No follower is being scraped. Chains may not be backed up, and the MetaStore is not monitored.
      - alert: VlogDrMetaStoreLostOrSetBack
        expr: vlog_dr_alarms{kind=~"lost|backwards|diverged|fenced"} > 0
        labels: { severity: page }
        annotations:
          summary: "The MetaStore contradicts the backup ({{ $labels.kind }})."
          action: Write nothing to this cluster. Run `vlog-dr assess`; do not create a log again.
      - alert: VlogDrNotBackedUp
        expr: vlog_dr_behind_seconds > 300
        labels: { severity: page }
        annotations:
          summary: "Versions of log {{ $labels.log }} have been missing in the repository for 5 minutes."
      - alert: VlogDrRepositoryFailing
        expr: vlog_dr_alarms{kind="repositoryFailing"} > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: The repository is not accepting snapshots. Under `mode required`, reconfigurations stop.
      - alert: VlogDrNoRestorePoint
        expr: vlog_dr_alarms{kind="restorePointFailing"} > 0
        for: 15m
        labels: { severity: page }
        annotations:
          summary: Restore points are failing. If the whole cluster is lost, so is everything appended since the newest point.
      - alert: VlogDrArchiveBroken
        expr: vlog_dr_alarms{kind=~"archiveGap|archiveBehind|archiveFailing|baseFailing"} > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: Restate's record archive is not keeping up, so recent moments cannot be restored. Run `vlog-dr assess`.
      - alert: VlogDrMetaStoreUnwell
        expr: vlog_dr_metastore_health < 2
        for: 2m
        labels: { severity: page }
        annotations:
          summary: The MetaStore is degraded (1), or lost or unreachable (0). Appends continue, but reconfigurations may fail.
      - alert: VlogDrMetaStoreFilling
        expr: vlog_dr_metastore_has_room < 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The MetaStore has little room left, or none. Once it is full, no log can be reconfigured.
          action: "`vlog-dr assess` says how to make room."
      # Uses etcd's own metrics, because before 3.6 its API does not report the quota.
      - alert: EtcdFilling
        expr: etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 0.8
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The etcd {{ $labels.instance }} takes no writes once its database has reached its quota."
          action: Compact and defragment it, or raise `--quota-backend-bytes`.
      - alert: VlogDrNoLossLeft
        expr: vlog_dr_losses_until_unsealable <= 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "One more lost server, and the last loglet of log {{ $labels.log }} cannot be sealed ({{ $value }} left)."
      - alert: VlogDrRebuildUnproven
        expr: vlog_dr_rebuild_proven == 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "If the MetaStore were lost now, the chain of log {{ $labels.log }} could not be proven."
          action: "`vlog-dr assess` names the servers whose answer would settle it."
      - alert: VlogDrSecondWriter
        expr: vlog_dr_alarms{kind=~"twoWriters|repositoryUnsafe"} > 0
        labels: { severity: ticket }
        annotations:
          summary: "The bucket does not enforce create-if-absent ({{ $labels.kind }}), so a recovery cannot use it as a fence."
      - alert: VlogDrGap
        expr: increase(vlog_dr_gaps_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "Versions of log {{ $labels.log }} were compacted before they were backed up. Keep MetaStore history for longer than any follower outage."
  - name: vlog-dr-logserver
    rules:
      - alert: VlogDrDiskFilling
        expr: vlog_dr_logserver_has_room < 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The disk of LogServer {{ $labels.instance }} has little room left, or none."
          action: Give it more room, or free some with `vlog-dr log trim LOG`.
      - alert: VlogDrDiskFull
        expr: vlog_dr_logserver_has_room == 0
        labels: { severity: page }
        annotations:
          summary: "The disk of LogServer {{ $labels.instance }} is full. Logs continue on other servers if their rules allow it."
      - alert: VlogDrServerFailed
        expr: vlog_dr_logserver_healthy == 0
        labels: { severity: page }
        annotations:
          summary: "LogServer {{ $labels.instance }} can no longer write. Look at its log, then restart it."
