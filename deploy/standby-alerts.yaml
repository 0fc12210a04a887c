# Prometheus alert rules for `vlog-dr standby follow`. Load them in the standby's region, so that they outlive production.
groups:
  - name: vlog-dr-standby
    rules:
      - alert: VlogDrProductionSilent
        expr: vlog_dr_standby_archive_age_seconds > 30
        labels: { severity: page }
        annotations:
          summary: The standby receives nothing from production. Production, its follower or the repository may be down.
          action: Run `vlog-dr guide` with the configuration of the standby.
      - alert: VlogDrStandbyNotReady
        expr: vlog_dr_standby_ready == 0 or absent(vlog_dr_standby_ready)
        for: 10m
        labels: { severity: page }
        annotations:
          summary: The standby is not being fed, or could not be promoted.
          action: Run `vlog-dr standby status`.
      - alert: VlogDrStandbyBehind
        expr: vlog_dr_standby_lag_seconds > 60 or vlog_dr_standby_unapplied_records > 100000
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The standby is behind, so a promotion would take longer or lose more.
      - alert: VlogDrStandbyNeedsOperator
        expr: vlog_dr_standby_alarms{kind=~"seedAgain|promotionUnfinished"} > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The standby has stopped following ({{ $labels.kind }})."
          action: Run `vlog-dr standby status`.
      - alert: VlogDrStandbyDegraded
        expr: vlog_dr_standby_alarms{kind=~"standbyDegraded|standbyUnfit|trimFailing"} > 0 or rate(vlog_dr_standby_failures_total[5m]) > 0.1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: The standby lacks a node or a setting, cannot trim its logs, or keeps retrying.
