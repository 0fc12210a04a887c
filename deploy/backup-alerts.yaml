# Prometheus alert rules. Alerts with `severity: page` are urgent; alerts with `severity: ticket` can wait for the next working day.
groups:
  - name: vlog-dr-backup
    rules:
      - alert: VlogDrFollowerGone
        expr: absent(vlog_dr_backed_up)
        for: 5m
        labels: { severity: page }
        annotations:
          summary: Prometheus is not receiving metrics from any backup follower. Backups may have stopped, and the MetaStore is not monitored.
      - alert: VlogDrMetaStoreLostOrSetBack
        expr: vlog_dr_alarms{kind=~"lost|backwards|diverged|fenced"} > 0
        labels: { severity: page }
        annotations:
          summary: "The MetaStore contradicts the backup ({{ $labels.kind }})."
          action: Do not write to this cluster, and do not recreate any log. Run `vlog-dr assess`.
      - alert: VlogDrCriticalFinding
        expr: vlog_dr_alarms{kind="criticalFinding"} > 0
        labels: { severity: page }
        annotations:
          summary: The follower's assessment of the cluster reports a critical finding.
          action: Run `vlog-dr guide`.
      - alert: VlogDrConfigNotLoaded
        expr: vlog_dr_alarms{kind="configNotLoaded"} > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: The follower cannot use its edited configuration, so the repository still has the previous one.
          action: Read the reason in the follower's output.
      - alert: VlogDrConfigOutdated
        expr: vlog_dr_alarms{kind="configOutdated"} > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: The cluster differs from the configuration of vlog-dr, so a recovery could miss data.
          action: Run `vlog-dr doctor`, which says what to change.
      - alert: VlogDrClusterReplaced
        expr: vlog_dr_alarms{kind="replaced"} > 0
        labels: { severity: page }
        annotations:
          summary: A standby was promoted in place of this follower's cluster.
          action: Stop the old Restate nodes and this follower.
      - alert: VlogDrNotBackedUp
        expr: vlog_dr_behind_seconds > 300
        labels: { severity: page }
        annotations:
          summary: "The backup of the chain of log {{ $labels.log }} has been behind for more than 5 minutes."
      - alert: VlogDrRepositoryFailing
        expr: vlog_dr_alarms{kind="repositoryFailing"} > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: The repository is not accepting snapshots. Logs whose snapshots use `mode required` cannot be reconfigured.
      - alert: VlogDrLocksNotExtended
        expr: vlog_dr_alarms{kind="lockFailing"} > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: The follower cannot extend the Object Lock of older objects that new backups need, so those backups are protected for less than the configured period.
      - alert: VlogDrCertificateExpiring
        expr: vlog_dr_certificate_expires_soon > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The certificate of {{ $labels.source }} expires soon."
          action: Renew it. `vlog-dr doctor` shows the date.
      - alert: VlogDrNoRestorePoint
        expr: vlog_dr_alarms{kind="restorePointFailing"} > 0
        for: 15m
        labels: { severity: page }
        annotations:
          summary: The follower cannot create restore points. Losing the whole cluster would lose everything appended since the newest point.
      - alert: VlogDrArchiveBroken
        expr: vlog_dr_alarms{kind=~"archiveGap|archiveBehind|archiveFailing|baseFailing"} > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: The archive is not keeping up, so the cluster cannot be restored to a recent point in time. Run `vlog-dr assess`.
      - alert: VlogDrTrimmedUnarchived
        expr: increase(vlog_dr_archive_gaps_total[15m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: Entries were trimmed before they were archived. The follower's log names them.
      - alert: VlogDrNotRestorable
        expr: vlog_dr_alarms{kind="backupDamaged"} > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: Objects of the newest backup are missing or damaged, and the follower has not replaced them.
          action: Run `vlog-dr assess`.
      - alert: VlogDrObjectsLost
        expr: increase(vlog_dr_lost_objects_total[1h]) > 0 or vlog_dr_unusable_objects > 0
        labels: { severity: ticket }
        annotations:
          summary: Something deletes or damages objects in the repository. Older backups may be lost.
          action: Run `vlog-dr doctor` to check the lifecycle rules, and `vlog-dr backups verify` to see what is left.
      - alert: VlogDrBackupsUnchecked
        expr: vlog_dr_verify_age_seconds > 3 * vlog_dr_verify_interval_seconds
        for: 15m
        labels: { severity: page }
        annotations:
          summary: The follower cannot check the repository, so it is unknown whether the backups can be restored.
      - alert: VlogDrTestRestoreFailed
        expr: vlog_dr_test_restore_ok == 0
        labels: { severity: page }
        annotations:
          summary: The last test restore failed, or its check command did.
          action: Run `vlog-dr assess` to see the reason.
      - alert: VlogDrTestRestoreOverdue
        expr: vlog_dr_test_restore_age_seconds > 2 * vlog_dr_test_restore_interval_seconds + 3600
        labels: { severity: ticket }
        annotations:
          summary: The follower has missed at least two scheduled test restores.
      - alert: VlogDrRestoreTooSlow
        expr: vlog_dr_restore_expected_seconds > vlog_dr_restore_objective_seconds
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: A restore of Restate is expected to take longer than the recovery time objective.
          action: Read the follower's alarm `restoreTooSlow`, which says whether a new base would help.
      - alert: VlogDrLogRolledBack
        expr: vlog_dr_alarms{kind="rolledBack"} > 0
        labels: { severity: page }
        annotations:
          summary: A log has gone back in time, and has lost acknowledged records. Run `vlog-dr assess`.
      - alert: VlogDrClockSkew
        expr: vlog_dr_alarms{kind="clockSkew"} > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: The follower's clock differs from that of Restate's nodes or of the repository. Run `vlog-dr doctor`.
      - alert: VlogDrMetaStoreUnwell
        expr: vlog_dr_metastore_health < 2
        for: 2m
        labels: { severity: page }
        annotations:
          summary: The MetaStore is degraded (value 1), or is lost or unreachable (value 0). Appends continue, but reconfigurations may fail.
      - alert: VlogDrMetaStoreFilling
        expr: vlog_dr_metastore_has_room < 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The MetaStore is full or nearly full. Once it is full, no log can be reconfigured.
          action: Run `vlog-dr assess` to see how to free space.
      # This rule uses etcd's own metrics, because etcd's API does not report the quota before version 3.6.
      - alert: EtcdFilling
        expr: etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 0.8
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The database of etcd member {{ $labels.instance }} is above 80% of its quota. etcd rejects writes once the quota is reached."
          action: Compact and defragment the database, or raise `--quota-backend-bytes`.
      - alert: VlogDrNoLossLeft
        expr: vlog_dr_losses_until_unsealable <= 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "The last loglet of log {{ $labels.log }} is unsealable, or becomes unsealable if one more server fails (failures until unsealable: {{ $value }})."
      - alert: VlogDrRebuildUnproven
        expr: vlog_dr_rebuild_proven == 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "If the MetaStore were lost now, a rebuild could not prove that the chain of log {{ $labels.log }} is complete."
          action: Run `vlog-dr assess` to see which servers are needed for the proof.
      - alert: VlogDrSecondWriter
        expr: vlog_dr_alarms{kind=~"twoWriters|repositoryUnsafe"} > 0
        labels: { severity: ticket }
        annotations:
          summary: "The bucket does not enforce create-if-absent ({{ $labels.kind }}), so a recovery cannot use it as a fence."
      - alert: VlogDrGap
        expr: increase(vlog_dr_gaps_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "The MetaStore compacted chain versions of log {{ $labels.log }} before they were backed up. Keep MetaStore history for longer than any follower outage."
  - name: vlog-dr-logserver
    rules:
      - alert: VlogDrDiskFilling
        expr: vlog_dr_logserver_has_room < 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The disk of LogServer {{ $labels.instance }} is full or nearly full."
          action: Add disk space, or free space with `vlog-dr log trim LOG`.
      - alert: VlogDrDiskFull
        expr: vlog_dr_logserver_has_room == 0
        labels: { severity: page }
        annotations:
          summary: "The disk of LogServer {{ $labels.instance }} is full. Logs continue on other servers if their rules allow it."
      - alert: VlogDrServerFailed
        expr: vlog_dr_logserver_healthy == 0
        labels: { severity: page }
        annotations:
          summary: "LogServer {{ $labels.instance }} can no longer write. Check its process log, then restart it."
