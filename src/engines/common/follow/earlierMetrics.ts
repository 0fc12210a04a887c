import type { Metric } from '../../../system/ports.ts';
import type { RegistersStatus } from './follower.ts';

/** The state of a Restate cluster's backups, as its follower reports it. */
type SetStatus = RegistersStatus & { readonly isBackedUp: boolean };

/**
 * The metrics that 0.1.0 exported for Restate. Existing dashboards and alert rules still use these names.
 */
export function listSetMetrics(status: SetStatus, now: number): Metric[] {
  const single = (value: number) => [{ labels: {}, value }];
  const renamed = (name: string, successor: string, type: Metric['type'], samples: Metric['samples']) => ({
    name,
    type,
    help: `Deprecated: use ${successor}.`,
    samples,
  });
  const versions = [...status.versions].map(([register, value]) => ({ labels: { register }, value }));
  return [
    renamed('vlog_dr_set_backed_up', 'vlog_dr_backed_up', 'gauge', single(Number(status.isBackedUp))),
    renamed('vlog_dr_set_backups_total', 'vlog_dr_snapshots_total', 'counter', single(status.snapshots)),
    renamed('vlog_dr_set_failures_total', 'vlog_dr_failures_total', 'counter', single(status.failures)),
    {
      name: 'vlog_dr_set_checked_seconds',
      type: 'gauge',
      help: 'Seconds since the registers were last written to the repository or found there.',
      samples: status.savedAt === undefined ? [] : single((now - status.savedAt) / 1_000),
    },
    renamed('vlog_dr_set_register_version', 'vlog_dr_snapshot_version', 'gauge', versions),
  ];
}
