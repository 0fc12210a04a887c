/** The state of a Restate cluster's backups, as its follower reports it. */
interface SetStatus {
  readonly isBackedUp: boolean;
  readonly versions: ReadonlyMap<string, number>;
  readonly snapshots: number;
  readonly failures: number;
  readonly savedAt?: number;
}

interface SetMetric {
  readonly name: string;
  readonly type: 'gauge' | 'counter';
  readonly help: string;
  readonly samples: readonly { readonly labels: Readonly<Record<string, string>>; readonly value: number }[];
}

/** The metrics that dda11f9d exported for Restate. Existing dashboards and alert rules still use these names. */
export function listSetMetrics(status: SetStatus, now: number): SetMetric[] {
  const single = (value: number) => [{ labels: {}, value }];
  return [
    {
      name: 'vlog_dr_set_backed_up',
      type: 'gauge',
      help: 'Deprecated: use vlog_dr_backed_up.',
      samples: single(Number(status.isBackedUp)),
    },
    {
      name: 'vlog_dr_set_backups_total',
      type: 'counter',
      help: 'Deprecated: use vlog_dr_snapshots_total.',
      samples: single(status.snapshots),
    },
    {
      name: 'vlog_dr_set_failures_total',
      type: 'counter',
      help: 'Deprecated: use vlog_dr_failures_total.',
      samples: single(status.failures),
    },
    {
      name: 'vlog_dr_set_checked_seconds',
      type: 'gauge',
      help: 'Seconds since the registers were last written to the repository or found there.',
      samples: status.savedAt === undefined ? [] : single((now - status.savedAt) / 1_000),
    },
    {
      name: 'vlog_dr_set_register_version',
      type: 'gauge',
      help: 'Deprecated: use vlog_dr_snapshot_version.',
      samples: [...status.versions].map(([register, value]) => ({ labels: { register }, value })),
    },
  ];
}
