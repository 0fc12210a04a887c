import { largest } from '../../../core/compare.ts';
import { toMissing } from '../../../repository/checks/problem.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import { findArchiveEnd } from '../../../repository/restate/records/archiveEnd.ts';
import type { ArchiveProblem } from '../../../repository/restate/records/format.ts';
import { OutlineCache } from '../../../repository/restate/records/outlines.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Clock } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';
import { decodeSet } from '../format/decode.ts';

/** A follower's archive reaches a new segment within seconds, and a small point is finished by then. */
const NEXT_RECORDS = { forMs: 10_000, everyMs: 1_000 };
const BASES_AT_A_TIME = 8;
const PROBLEM =
  'The repository has the chunks of a later restore point or base, but not its document, so `restore --to latest` ' +
  'would return an older state. That backup has not finished, or has lost objects.';

/**
 * Finds a newest restore point whose document and base are both gone. It leaves two traces: chunks that no base lists,
 * and saved chains whose segments begin where the point ended. Either alone is normal. Both also remain after a
 * failed base that is followed by a backup of only the metadata, until the next backup of the records.
 */
export async function findLostPoint(
  backups: SetBackups,
  fingerprint: bigint,
  clock: Clock,
): Promise<ArchiveProblem[]> {
  const ref = (await backups.list(fingerprint)).at(-1);
  const item = ref && (await backups.read(ref));
  if (item === undefined || !('document' in item)) return [];
  const { chains } = decodeSet('backup', item.ref.key, item.document.set).set;
  const starts = [...(chains?.logs ?? [])].map(([logId, segments]) => ({
    logId,
    start: segments.at(-1)?.base ?? 1n,
  }));
  const bases = new Bases(backups.repository, fingerprint);
  const outlines = new OutlineCache();
  const isLost = async (): Promise<boolean> => {
    const { history } = await findArchiveEnd(new RecordArchive(backups.repository, fingerprint));
    const ends = new Map(history?.logs.map(({ logId, next }) => [logId, next]));
    const isCovered = (): boolean => starts.every(({ logId, start }) => start <= (ends.get(logId) ?? 1n));
    if (isCovered()) return false;
    const unlisted = await bases.storedChunks();
    const items = await TaskPool.each(await bases.list(), BASES_AT_A_TIME, (one) =>
      outlines.read(bases, one),
    );
    // An unreadable base may list any chunk, and is reported by itself.
    if (items.some((one) => 'problem' in one)) return false;
    for (const { chunks, logs } of items.flatMap((one) => ('base' in one ? one.base : []))) {
      for (const digest of chunks) unlisted.delete(digest);
      for (const { logId, end } of logs) ends.set(logId, largest(end, ends.get(logId) ?? 1n));
    }
    return unlisted.size > 0 && !isCovered();
  };
  return (await pollUntil(clock, NEXT_RECORDS, isLost, (found) => !found))
    ? [toMissing(bases.documentsPrefix, PROBLEM)]
    : [];
}
