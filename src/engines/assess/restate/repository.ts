import { DrError, ignorePortError, isPortError } from '../../../core/errors.ts';
import type { Assessment } from '../../../core/findings/assessment.ts';
import type { RegistersBackupState } from '../../../core/findings/restate/clusterState.ts';
import { secondsSince } from '../../../core/quantities.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import type { ArchiveReport } from '../../../core/restate/restore/archiveReport.ts';
import { estimateRestoreMs, fitRates } from '../../../core/restate/restore/restoreTime.ts';
import { CHAINS } from '../../../core/restate/values.ts';
import { withoutKnownDamage } from '../../../repository/checks/knownDamage.ts';
import type { Repository } from '../../../repository/repository.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import type { Base } from '../../../repository/restate/bases/format.ts';
import { measureRestoreSize, readMeasurements } from '../../../repository/restate/bases/measurements.ts';
import { readBaseTimes } from '../../../repository/restate/records/moments.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { describeFollowedArchive } from '../../restate/archive/summary.ts';
import { ClusterClock } from '../../restate/client/clusterClock.ts';
import type { RestateContext } from '../../restate/context.ts';

const NONE: RegistersBackupState = { lastVersion: null, behind: null, ageSeconds: null, without: [] };

export async function assessBackup(
  { backups, clock }: RestateContext,
  fingerprint: bigint | undefined,
  registers: RegisterSet,
): Promise<RegistersBackupState> {
  if (backups === undefined || fingerprint === undefined) return NONE;
  const now = clock.now();
  try {
    const newest = await backups.find(fingerprint);
    if (newest === undefined) return NONE;
    const { set } = newest.document;
    const without = [...registers].flatMap(([key, { version }]) =>
      version > (set.get(key)?.version ?? 0) ? [key] : [],
    );
    const { signed, url } = backups.repository;
    const objects = signed?.passedOver ?? [];
    return {
      ...(objects.length > 0 && { problem: { kind: 'unsigned', url, objects } }),
      lastVersion: set.get(CHAINS)?.version ?? null,
      // Count registers, not versions, because a recovery raises versions by a billion.
      behind: registers.size === 0 ? null : without.length,
      ageSeconds: secondsSince(newest.ref.takenAt, now),
      last: newest.ref.takenAt,
      without,
    };
  } catch (error) {
    const { url } = backups.repository;
    if (isPortError(error)) return { ...NONE, problem: { kind: 'unreachable', url, reason: error.message } };
    if (error instanceof DrError && error.code === 'E_BAD_SNAPSHOT')
      return { ...NONE, problem: { kind: 'damaged', url } };
    throw error;
  }
}

/**
 * Returns nothing if no record was ever archived. An unreachable repository is reported by another finding.
 */
export async function assessArchive(
  context: RestateContext,
  fingerprint: bigint | undefined,
  addresses: readonly string[],
): Promise<Pick<Assessment, 'archive' | 'restoreTime'>> {
  const { repository } = context.backups ?? {};
  if (repository === undefined || fingerprint === undefined) return {};
  const clock = new ClusterClock(context);
  const began = clock.monotonic();
  const report = await ignorePortError(() =>
    describeFollowedArchive(new RecordArchive(repository, fingerprint), context.clock.now()),
  );
  if (report === undefined) return {};
  // The archive is dated by the nodes' clocks. This machine's clock is used only if no node answers.
  await ignorePortError(() => clock.read(addresses));
  const askedAt = clock.now() - Math.round(clock.monotonic() - began);
  const completeUntil = Math.max(...report.histories.map((one) => one.completeUntil ?? 0), 0);
  const since = completeUntil || (report.histories[0]?.startedAt ?? askedAt);
  return {
    archive: {
      ...report,
      checkedAt: askedAt,
      lagSeconds: secondsSince(since, askedAt),
    },
    ...(await assessRestoreTime(repository, fingerprint, report, context.recoveryTimeObjectiveMs)),
  };
}

/**
 * Estimates the time of `restore --to latest`. Returns nothing if the archive has no restorable moment or
 * the repository is unreachable, which other findings report.
 */
export async function assessRestoreTime(
  repository: Repository,
  fingerprint: bigint,
  report: ArchiveReport | undefined,
  objectiveMs: number | undefined,
): Promise<Pick<Assessment, 'restoreTime'>> {
  const range = report?.restorable.at(-1);
  if (report === undefined || range === undefined) return {};
  const [base, measurements] = await Promise.all([
    ignorePortError(() => findLatestBase(repository, fingerprint, range, report.problems.length > 0)),
    ignorePortError(() => readMeasurements(repository, fingerprint)),
  ]);
  if (base === undefined || measurements === undefined) return {};
  const { logs = [] } = report.histories.find(({ number }) => number === range.history) ?? {};
  const size = measureRestoreSize(base, (id) => logs.find(({ logId }) => logId === String(id))?.to);
  const { rates, measured } = fitRates(measurements);
  const hasSnapshots = base.logs.some(({ snapshot }) => snapshot !== undefined);
  return {
    restoreTime: {
      expectedMs: estimateRestoreMs(rates, size),
      freshBaseMs: hasSnapshots ? estimateRestoreMs(rates, { ...size, records: 0 }) : null,
      objectiveMs: objectiveMs ?? null,
      base: { id: base.id, at: base.at },
      ...size,
      rates,
      measured,
      measurements,
    },
  };
}

async function findLatestBase(
  repository: Repository,
  fingerprint: bigint,
  range: ArchiveReport['restorable'][number],
  hasDamage: boolean,
): Promise<Base | undefined> {
  const intact = hasDamage ? await withoutKnownDamage(repository, fingerprint) : repository;
  const bases = new Bases(intact, fingerprint);
  // The records of a base of the first format may have moved the start of the range beyond its `moment`.
  let beforeRange: Base | undefined;
  for (const ref of (await bases.list()).toReversed()) {
    const item = await bases.read(ref);
    if ('problem' in item) continue;
    const { moment, begunAt, history = range.history } = readBaseTimes(item.base);
    if (history !== range.history || moment > range.until) continue;
    if (moment < range.from && (begunAt !== undefined || beforeRange !== undefined)) continue;
    if (hasDamage && (await bases.findMissingChunks(item.base)).length > 0) continue;
    if (moment >= range.from) return item.base;
    beforeRange = item.base;
  }
  return beforeRange;
}
