import { type CertificateValidity, expiresSoon } from '../../../core/certificates.ts';
import { RESTORE_PARTS } from '../../../core/restate/restore/restoreTime.ts';
import { listOf } from '../../../core/text.ts';
import type { Metric } from '../../../system/ports.ts';
import type { FollowStatus, RegistersStatus } from './follower.ts';
import { ALARM_KINDS, type LogStatus } from './status.ts';

type OfLog = readonly [
  name: string,
  type: Metric['type'],
  help: string,
  value: (log: LogStatus, now: number) => number | undefined,
];

const OF_LOG: readonly OfLog[] = [
  ['register_version', 'gauge', 'Version of the register.', (log) => log.registerVersion],
  ['snapshot_version', 'gauge', 'Version of the newest snapshot.', (log) => log.held?.version],
  [
    'versions_behind',
    'gauge',
    'Versions of the register that are not in the repository.',
    (log) => log.behind,
  ],
  [
    'behind_seconds',
    'gauge',
    'How long versions have been missing from the repository; 0 if none is missing.',
    (log, now) => (log.behindSince === undefined ? 0 : seconds(now - log.behindSince)),
  ],
  [
    'snapshot_age_seconds',
    'gauge',
    'Age of the newest snapshot. A high value is normal if the log was not reconfigured.',
    (log, now) => log.held && seconds(now - log.held.takenAt),
  ],
  ['snapshots_total', 'counter', 'Snapshots written by this follower.', (log) => log.snapshots],
  ['bytes_total', 'counter', 'Bytes of the snapshots written by this follower.', (log) => log.bytes],
  [
    'gaps_total',
    'counter',
    'Versions that could not be backed up because they no longer existed anywhere.',
    (log) => log.gaps,
  ],
  [
    'reconstructed_total',
    'counter',
    'Versions that were reconstructed from the LogServers.',
    (log) => log.reconstructed,
  ],
  ['failures_total', 'counter', 'Failed attempts.', (log) => log.failures],
  [
    'losses_until_unsealable',
    'gauge',
    'Server losses until the last loglet cannot be sealed; +Inf if no loss can cause that.',
    (log) => (log.margin === null ? Number.POSITIVE_INFINITY : log.margin),
  ],
  [
    'rebuild_proven',
    'gauge',
    'Whether a rebuild would be proven if the MetaStore were lost now.',
    (log) => (log.verdict === undefined ? undefined : Number(log.verdict === 'proven')),
  ],
];

/** Everything that can be scraped. Pure. */
export function listMetrics(status: FollowStatus, now: number): Metric[] {
  return listOf(
    gauge(
      'backed_up',
      'Whether everything is known to be backed up. The heartbeat is sent only while this is 1.',
      Number(status.isBackedUp),
    ),
    gauge(
      'metastore_health',
      '2: ok, 1: degraded, 0: lost or unreachable.',
      { ok: 2, degraded: 1, lost: 0 }[status.metaStore ?? 'lost'],
    ),
    status.metaStoreRoom !== undefined &&
      gauge(
        'metastore_has_room',
        'Space for registers. 1: enough, 0.5: nearly full, 0: full.',
        { enough: 1, little: 0.5, none: 0 }[status.metaStoreRoom],
      ),
    {
      name: 'vlog_dr_alarms',
      help: 'Active alarms, by kind.',
      type: 'gauge',
      samples: ALARM_KINDS.filter((kind) => kind !== 'gap' && kind !== 'olderBackupDamaged').map((kind) => ({
        labels: { kind },
        value: status.alarms.filter((alarm) => alarm.kind === kind).length,
      })),
    },
    ...OF_LOG.map(([name, type, help, value]) => ({
      name: `vlog_dr_${name}`,
      help,
      type,
      samples: [
        ...status.logs.flatMap((log) => {
          const found = value(log, now);
          return found === undefined ? [] : [{ labels: { log: String(log.logId) }, value: found }];
        }),
        ...ofRegisters(name, status.registers),
      ],
    })),
    status.registers && describeLastSave(status.registers, now),
    ...(status.records ? listArchiveMetrics(status.records, now) : []),
    ...(status.restore ? listRestoreMetrics(status.restore) : []),
    ...(status.checks ? listCheckMetrics(status.checks, now) : []),
    ...(status.testRestore ? listTestMetrics(status.testRestore, now) : []),
  );
}

function describeLastSave({ savedAt }: RegistersStatus, now: number): Metric {
  return {
    name: 'vlog_dr_set_checked_seconds',
    type: 'gauge',
    help: 'Seconds since the registers were last written to the repository or found there.',
    samples: savedAt === undefined ? [] : [{ labels: {}, value: (now - savedAt) / 1_000 }],
  };
}

function listCheckMetrics(status: NonNullable<FollowStatus['checks']>, now: number): Metric[] {
  const { checkedAt, checks, everyMs, readSince = checkedAt, problems, problemsTotal } = status;
  return [
    gauge(
      'verify_age_seconds',
      'Time since the objects were last checked to exist.',
      seconds(now - checkedAt),
    ),
    counter('verify_checks_total', 'Completed checks of the repository.', checks),
    gauge('verify_interval_seconds', 'The current pause between two checks.', seconds(everyMs)),
    gauge(
      'verify_read_age_seconds',
      'The longest time for which an object has not been read.',
      seconds(now - readSince),
    ),
    gauge('unusable_objects', 'Objects of the backups that are missing or damaged.', problems),
    counter(
      'lost_objects_total',
      'Objects found missing or damaged, even if they were replaced.',
      problemsTotal,
    ),
  ];
}

function listTestMetrics(status: NonNullable<FollowStatus['testRestore']>, now: number): Metric[] {
  const { everyMs, since, last } = status;
  return listOf(
    gauge('test_restore_interval_seconds', 'The value of --test-restore.', seconds(everyMs)),
    gauge(
      'test_restore_age_seconds',
      'Time since the last test restore began, or since the follower started if there has been none.',
      seconds(now - since),
    ),
    last !== undefined && gauge('test_restore_ok', 'Whether the last test restore passed.', Number(last.ok)),
    last !== undefined &&
      gauge('test_restore_duration_seconds', 'Duration of the last test restore.', last.durationMs / 1000),
  );
}

function listRestoreMetrics(status: NonNullable<FollowStatus['restore']>): Metric[] {
  const { expectedMs, objectiveMs, measured } = status;
  return listOf(
    gauge('restore_expected_seconds', 'Expected time of a restore of the latest moment.', expectedMs / 1000),
    gauge(
      'restore_unmeasured_parts',
      'Parts of that estimate that use built-in rates instead of measured ones.',
      RESTORE_PARTS.length - measured.length,
    ),
    objectiveMs !== undefined &&
      gauge('restore_objective_seconds', 'The recovery time objective.', objectiveMs / 1000),
  );
}

function listArchiveMetrics(status: NonNullable<FollowStatus['records']>, ownTime: number): Metric[] {
  const { history, completeUntil, records, storedBytes, gaps, failures, baseAt, momentAt, skewMs } = status;
  const now = ownTime - skewMs;
  return listOf(
    gauge(
      'clock_skew_seconds',
      "How far this machine's clock is ahead of Restate's nodes, or of a native cluster's repository.",
      skewMs / 1000,
    ),
    gauge(
      'archive_lag_seconds',
      'Time since the archive was last complete. It stays below 6 while the logs are idle.',
      Math.max(0, now - completeUntil) / 1000,
    ),
    counter(
      'archive_gaps_total',
      'Ranges of records that were trimmed or lost before they were archived.',
      gaps,
    ),
    counter('archive_records_total', 'Records archived by this follower.', records),
    counter('archive_bytes_total', 'Compressed bytes of those records.', storedBytes),
    counter('archive_failures_total', 'Attempts to archive records that failed.', failures),
    momentAt !== undefined &&
      gauge(
        'archive_moment_age_seconds',
        'The period of appends that a restore of the latest complete moment would lose.',
        Math.max(0, now - momentAt) / 1000,
      ),
    history !== undefined &&
      gauge('archive_history', 'Number of the history that is being archived.', history.number),
    baseAt !== undefined &&
      gauge('archive_base_age_seconds', 'Age of the newest base.', seconds(now - baseAt)),
  );
}

/** Returns the samples of the same metric for a Restate cluster, whose registers are backed up together. */
function ofRegisters(name: string, registers: RegistersStatus | undefined): Metric['samples'] {
  if (registers === undefined) return [];
  const { versions, snapshots, failures } = registers;
  if (name === 'snapshot_version')
    return [...versions].map(([register, value]) => ({ labels: { register }, value }));
  const total = { snapshots_total: snapshots, failures_total: failures }[name];
  return total === undefined ? [] : [{ labels: {}, value: total }];
}

export function listCertificateMetrics(certificates: readonly CertificateValidity[], now: number): Metric[] {
  const ofEach = (name: string, help: string, measure: (one: CertificateValidity) => number): Metric => ({
    ...gauge(name, help, 0),
    samples: certificates.map((one) => ({ labels: { source: one.source }, value: measure(one) })),
  });
  return [
    ofEach(
      'certificate_remaining_seconds',
      'Time until the certificate of this file or server expires.',
      ({ until }) => seconds(until - now),
    ),
    ofEach(
      'certificate_expires_soon',
      'Whether the certificate has less than a fifth of its lifetime and less than 30 days left.',
      (one) => Number(expiresSoon(one, now)),
    ),
  ];
}

export function gauge(name: string, help: string, value: number): Metric {
  return { name: `vlog_dr_${name}`, help, type: 'gauge', samples: [{ labels: {}, value }] };
}

export function counter(name: string, help: string, value: number): Metric {
  return { ...gauge(name, help, value), type: 'counter' };
}

function seconds(ms: number): number {
  return Math.max(0, Math.round(ms / 1000));
}
