import { ignorePortError } from '../../../core/errors.ts';
import { describeMissedObjective, estimateRestoreMs, fitRates } from '../../../core/restate/restoreTime.ts';
import type { ArchiveReport } from '../../../engines/restate/archive/summary.ts';
import { withoutKnownDamage } from '../../../repository/checks/knownDamage.ts';
import type { Repository } from '../../../repository/repository.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import type { Base } from '../../../repository/restate/bases/format.ts';
import { measureRestoreSize, readMeasurements } from '../../../repository/restate/bases/measurements.ts';
import { readBaseTimes } from '../../../repository/restate/records/moments.ts';
import type { Assessment } from '../result.ts';
import type { Found } from './state.ts';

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
  for (const ref of (await bases.list()).toReversed()) {
    const item = await bases.read(ref);
    if ('problem' in item) continue;
    const { moment, history = range.history } = readBaseTimes(item.base);
    if (history !== range.history || moment < range.from || moment > range.until) continue;
    if (!hasDamage || (await bases.findMissingChunks(item.base)).length === 0) return item.base;
  }
  return undefined;
}

export function findSlowRestore(time: Assessment['restoreTime']): Found | undefined {
  if (time === undefined || time.objectiveMs === null || time.expectedMs <= time.objectiveMs)
    return undefined;
  return { message: describeMissedObjective(time, time.objectiveMs) };
}
