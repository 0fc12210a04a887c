import { sumBy } from '../../../core/compare.ts';
import { UnknownVersion } from '../../../core/errors.ts';
import {
  listMeasurableParts,
  RESTORE_PARTS,
  type RestoreMeasurement,
  type RestorePart,
  type RestoreSize,
  restoreMeasurementSchema,
} from '../../../core/restate/restore/restoreTime.ts';
import { CheckResults } from '../../checks/documents.ts';
import type { Repository } from '../../repository.ts';
import { listAncestry } from './branches.ts';
import { type Base, listFiles } from './format.ts';

/** Each main part has its own series, so that many small restores never displace a large one. */
function openSeries(
  repository: Repository,
  fingerprint: bigint,
  part: RestorePart,
): CheckResults<RestoreMeasurement> {
  return new CheckResults(repository, fingerprint, `restore-time-${part}`, restoreMeasurementSchema);
}

export async function addMeasurement(
  repository: Repository,
  fingerprint: bigint,
  measurement: RestoreMeasurement,
): Promise<void> {
  const [main] = listMeasurableParts(measurement);
  await openSeries(repository, fingerprint, main).add(measurement, measurement.at);
}

/** Reads the newest measurement of each part, from this cluster or else from those that it has replaced. */
export async function readMeasurements(
  repository: Repository,
  fingerprint: bigint,
): Promise<RestoreMeasurement[]> {
  const ancestry = await listAncestry(repository, fingerprint);
  const readNewest = async (part: RestorePart): Promise<RestoreMeasurement[]> => {
    for (const branch of ancestry)
      try {
        const found = await openSeries(repository, branch.fingerprint, part).newest();
        if (found !== undefined) return [found];
      } catch (error) {
        if (!(error instanceof UnknownVersion)) throw error;
      }
    return [];
  };
  return (await Promise.all(RESTORE_PARTS.map(readNewest))).flat();
}

/** The size of a restore from this base up to the given end of each log. */
export function measureRestoreSize(
  base: Pick<Base, 'logs'>,
  findEnd: (logId: number) => bigint | undefined,
): RestoreSize {
  return {
    snapshotBytes: sumBy(listFiles(base), ({ bytes }) => bytes),
    records: sumBy(base.logs, ({ logId, from, end }) => Math.max(0, Number((findEnd(logId) ?? end) - from))),
  };
}
