import { listSetMetrics } from '../../../compat/formats/metrics.ts';
import { listOf } from '../../../plans/text.ts';
import type { Metric } from '../../../system/ports.ts';
import type { FollowStatus, RegistersStatus } from './follow.ts';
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
    'For how long versions have been missing; 0 when none is.',
    (log, now) => (log.behindSince === undefined ? 0 : seconds(now - log.behindSince)),
  ],
  [
    'snapshot_age_seconds',
    'gauge',
    'Age of the newest snapshot. Old is right where nothing was reconfigured.',
    (log, now) => log.held && seconds(now - log.held.takenAt),
  ],
  ['snapshots_total', 'counter', 'Snapshots written by this follower.', (log) => log.snapshots],
  ['bytes_total', 'counter', 'Bytes of them.', (log) => log.bytes],
  ['gaps_total', 'counter', 'Versions that nobody had any more.', (log) => log.gaps],
  [
    'reconstructed_total',
    'counter',
    'Versions made again from what the LogServers hold.',
    (log) => log.reconstructed,
  ],
  ['failures_total', 'counter', 'Tries that failed.', (log) => log.failures],
  [
    'losses_until_unsealable',
    'gauge',
    'Servers that may still be lost before the last loglet cannot be sealed; +Inf where none can do that.',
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
    one(
      'backed_up',
      'Whether everything is backed up as far as is known; the heartbeat follows it.',
      Number(status.isBackedUp),
    ),
    one(
      'metastore_health',
      '2: ok, 1: degraded, 0: lost or silent.',
      { ok: 2, degraded: 1, lost: 0 }[status.metaStore ?? 'lost'],
    ),
    status.metaStoreRoom !== undefined &&
      one(
        'metastore_has_room',
        '1 while it has room for registers, 0.5 while it has little, 0 when it is full.',
        { enough: 1, little: 0.5, none: 0 }[status.metaStoreRoom],
      ),
    {
      name: 'vlog_dr_alarms',
      help: 'Alarms that stand, by kind.',
      type: 'gauge',
      samples: ALARM_KINDS.filter((kind) => kind !== 'gap').map((kind) => ({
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
    ...(status.registers ? listSetMetrics({ ...status.registers, isBackedUp: status.isBackedUp }, now) : []),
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

function one(name: string, help: string, value: number): Metric {
  return { name: `vlog_dr_${name}`, help, type: 'gauge', samples: [{ labels: {}, value }] };
}

function seconds(ms: number): number {
  return Math.max(0, Math.round(ms / 1000));
}
