import { ignoreDrError, ignorePortError } from '../../../core/errors.ts';
import { processBudget } from '../../../system/budget.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { toMissing } from '../../checks/problem.ts';
import { type PointRef, RestorePoints } from '../../restorePoints.ts';
import type { Bases } from '../bases/bases.ts';
import { CHUNK_BYTES } from '../bases/format.ts';
import { type ArchiveProblem, readCheckpoint, toProblem } from './format.ts';
import type { HistoryReader } from './historyReader.ts';
import type { OutlineItem } from './outlines.ts';
import type { RecordArchive } from './recordArchive.ts';
import type { Hole } from './restorable.ts';

/** Finds every unusable object, whether or not a moment needs it. `ArchiveCheck` decides what that means for the moments. */

/** The budget limits the downloads of chunks further. */
const PARALLEL_REQUESTS = 32;
const PARALLEL_HOLES = 4;

/** Checks the documents of the bases and of the restore points. */
export async function findBadDocuments(
  { repository }: RecordArchive,
  store: Bases,
  items: readonly OutlineItem[],
  pointRefs: readonly PointRef[],
): Promise<ArchiveProblem[]> {
  const points = new RestorePoints(repository);
  const problems = items.flatMap((item) => ('problem' in item ? [toProblem(item.ref.key, item)] : []));
  for (const item of await TaskPool.each(pointRefs, PARALLEL_REQUESTS, (ref) => points.read(ref))) {
    if ('problem' in item) problems.push(toProblem(item.ref.key, item));
    const base = 'point' in item && item.point.engine === 'restate' ? item.point.base : undefined;
    if (base !== undefined && !items.some(({ ref }) => ref.id === base.id))
      problems.push(toMissing(store.refOf(base).key, `Restore point ${item.ref.id} needs it.`));
  }
  return problems;
}

/** Returns the problems of the bases' chunks, by digest. With `readsContent`, it downloads every chunk that is stored. */
export async function findBadChunks(
  store: Bases,
  items: readonly OutlineItem[],
  { stored, readsContent }: { readonly stored: ReadonlySet<string>; readonly readsContent: boolean },
): Promise<Map<string, ArchiveProblem>> {
  const bases = items.flatMap((item) => ('base' in item ? [item.base] : []));
  const problems = new Map<string, ArchiveProblem>();
  await TaskPool.each(
    [...new Set(bases.flatMap(({ chunks }) => chunks))],
    PARALLEL_REQUESTS,
    async (digest) => {
      if (stored.has(digest) && (!readsContent || (await isIntact(store, digest)))) return;
      const users = bases.filter(({ chunks }) => chunks.includes(digest)).map(({ id }) => id);
      problems.set(digest, {
        key: store.chunkKey(digest),
        state: stored.has(digest) ? 'damaged' : 'missing',
        problem: `These bases need it: ${users.join(', ')}.`,
      });
    },
  );
  return problems;
}

async function isIntact(store: Bases, digest: string): Promise<boolean> {
  return await processBudget.take(
    CHUNK_BYTES,
    async () => (await ignoreDrError(() => store.readChunk(digest), 'E_BAD_DATA')) !== undefined,
  );
}

/** Checks all records of a history through the reader that a restore uses. */
export async function findBadRecords(
  archive: RecordArchive,
  reader: HistoryReader,
  readsContent: boolean,
): Promise<{ readonly problems: ArchiveProblem[]; readonly holes: Hole[] }> {
  const found = await TaskPool.each(reader.history.logs, PARALLEL_REQUESTS, async ({ logId }) =>
    readsContent ? await reader.verify(logId) : (await reader.coverage(logId)).missing,
  );
  const holes = await TaskPool.each(
    found.flat().flatMap((problem) => (problem.records ? [{ ...problem.records, problem }] : [])),
    PARALLEL_HOLES,
    async (hole) => ({ ...hole, intactUntil: await findTimeBefore(reader, hole) }),
  );
  return { problems: [...(await verifyStart(archive, reader)), ...found.flat()], holes };
}

/**
 * Readers do not need a history's start once it has another checkpoint, so they do not notice damage to it.
 */
async function verifyStart(archive: RecordArchive, { history }: HistoryReader): Promise<ArchiveProblem[]> {
  const keys = archive.keys(history.number);
  const found = await readCheckpoint(archive.repository, keys, 0);
  return found?.ok ? [] : [toProblem(keys.checkpoint(0), found)];
}

/**
 * Returns the last millisecond that is certainly before a hole. It is the millisecond before the record that
 * precedes the hole was created.
 */
async function findTimeBefore(
  reader: HistoryReader,
  { logId, from }: { readonly logId: number; readonly from: bigint },
): Promise<number> {
  const createdAt = await ignorePortError(() => reader.readCreationTime(logId, from - 1n), 'corrupt');
  // If the preceding record is unreadable too, the hole that contains it sets the limit for older bases.
  return createdAt === undefined ? 0 : Number(createdAt / 1_000_000n) - 1;
}
