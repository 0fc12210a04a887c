import { ignoreDrError, ignorePortError } from '../../../core/errors.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { toMissing } from '../../checks/problem.ts';
import { RestorePoints } from '../../restorePoints.ts';
import { type BaseItem, Bases, listChunks } from '../bases/bases.ts';
import type { Base } from '../bases/format.ts';
import { type ArchiveProblem, readCheckpoint, toProblem } from './format.ts';
import { ArchiveDamage, type HistoryReader } from './historyReader.ts';
import { RangeStarts } from './lastRecords.ts';
import { findHistoryEnd, sortByMoment } from './moments.ts';
import type { RecordArchive } from './recordArchive.ts';
import { addRange, continuesBase, findHolesAhead, type RestorableRange } from './restorable.ts';

export interface ArchiveVerdict {
  /** The moments that can be restored without any of the damaged or missing objects. */
  readonly restorable: readonly RestorableRange[];
  readonly problems: readonly ArchiveProblem[];
}

const PARALLEL_REQUESTS = 4;

/**
 * Checks that every object of the bases and of the record archive exists. With `isDeep`, it also downloads
 * each one and checks its content.
 */
export async function verifyArchive(archive: RecordArchive, isDeep: boolean): Promise<ArchiveVerdict> {
  const { bases, problems } = await verifyBases(archive, isDeep);
  const restorable: RestorableRange[] = [];
  for (const number of await archive.listNumbers()) {
    let reader: HistoryReader;
    try {
      reader = await archive.open(number);
    } catch (error) {
      if (!(error instanceof ArchiveDamage)) throw error;
      problems.push(error.damage);
      continue;
    }
    const found = await TaskPool.each(reader.history.logs, PARALLEL_REQUESTS, async ({ logId }) =>
      isDeep ? await reader.verify(logId) : (await reader.coverage(logId)).missing,
    );
    problems.push(...(await verifyStart(archive, reader)), ...reader.problems, ...found.flat());
    restorable.push(...(await findIntactRanges(archive, reader, bases, found.flat())));
  }
  return { restorable, problems };
}

/**
 * Returns the verdict's problems, or a problem of its own if the newest records cannot be restored. An incomplete copy
 * of a repository can be in that state although each of its objects is intact.
 */
export async function requireRestorable(
  archive: RecordArchive,
  { restorable, problems }: ArchiveVerdict,
): Promise<readonly ArchiveProblem[]> {
  if (problems.length > 0) return problems;
  const newest = (await archive.listNumbers()).at(-1);
  if (newest === undefined || restorable.some(({ history }) => history === newest)) return [];
  const problem =
    'No base is continued by the newest archived records, so they cannot be restored. If this repository is a ' +
    'copy, synchronize it again. Otherwise run `vlog-dr backup`.';
  return [toMissing(archive.keys(newest).prefix, problem)];
}

/**
 * Readers do not need a history's start once it has another checkpoint, so they do not notice damage to it.
 */
async function verifyStart(archive: RecordArchive, { history }: HistoryReader): Promise<ArchiveProblem[]> {
  const keys = archive.keys(history.number);
  const found = await readCheckpoint(archive.repository, keys, 0);
  return found?.ok ? [] : [toProblem(keys.checkpoint(0), found)];
}

async function verifyBases(
  { repository, fingerprint }: RecordArchive,
  isDeep: boolean,
): Promise<{ bases: Base[]; problems: ArchiveProblem[] }> {
  const store = new Bases(repository, fingerprint);
  const points = new RestorePoints(repository);
  const pointRefs = await points.list(String(fingerprint));
  const items: BaseItem[] = await TaskPool.each(await store.list(), PARALLEL_REQUESTS, (ref) =>
    store.read(ref),
  );
  const problems = items.flatMap((item) => ('problem' in item ? [toProblem(item.ref.key, item)] : []));
  for (const item of await TaskPool.each(pointRefs, PARALLEL_REQUESTS, (ref) => points.read(ref))) {
    if ('problem' in item) problems.push(toProblem(item.ref.key, item));
    const base = 'point' in item && item.point.engine === 'restate' ? item.point.base : undefined;
    if (base !== undefined && !items.some(({ ref }) => ref.id === base.id))
      problems.push(toMissing(store.refOf(base).key, `Restore point ${item.ref.id} needs it.`));
  }
  const bases = items.flatMap((item) => ('base' in item ? [item.base] : []));
  const stored = await store.storedChunks();
  const unusable = new Set<string>();
  await TaskPool.each([...new Set(bases.flatMap(listChunks))], PARALLEL_REQUESTS, async (digest) => {
    if (stored.has(digest) && (!isDeep || (await isIntact(store, digest)))) return;
    const state = stored.has(digest) ? 'damaged' : 'missing';
    unusable.add(digest);
    const users = bases.filter((base) => listChunks(base).includes(digest)).map(({ id }) => id);
    problems.push({
      key: store.chunkKey(digest),
      state,
      problem: `These bases need it: ${users.join(', ')}.`,
    });
  });
  return {
    bases: bases.filter((base) => !listChunks(base).some((digest) => unusable.has(digest))),
    problems,
  };
}

async function isIntact(store: Bases, digest: string): Promise<boolean> {
  return (await ignoreDrError(() => store.readChunk(digest), 'E_BAD_DATA')) !== undefined;
}

/**
 * Each base serves the moments from its own time up to the first unreadable record that it would have to
 * replay.
 */
async function findIntactRanges(
  archive: RecordArchive,
  reader: HistoryReader,
  bases: readonly Base[],
  problems: readonly ArchiveProblem[],
): Promise<RestorableRange[]> {
  const { history } = reader;
  const holes = await TaskPool.each(
    problems.flatMap((problem) => (problem.records ? [{ ...problem.records, problem }] : [])),
    PARALLEL_REQUESTS,
    async (hole) => ({ ...hole, intactUntil: await findTimeBefore(reader, hole) }),
  );
  const ranges: RestorableRange[] = [];
  const continued = sortByMoment(bases.filter((one) => continuesBase(history, one)));
  const end = findHistoryEnd(history, continued);
  const starts = new RangeStarts(archive, history.number, { reader });
  for (const base of continued)
    await addRange(ranges, { ...history, end, starts }, base, findHolesAhead(base, holes));
  return ranges;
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
