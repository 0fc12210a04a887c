import { findExtent, type History } from '../../core/restate/history.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { listed } from '../Repository.ts';
import { type BaseRef, Bases } from '../restateBases/Bases.ts';
import { RestorePoints } from '../snapshots/restorePoints.ts';
import { encodeFloor, type Floor } from './format.ts';
import { listCompacted } from './HistoryWriter.ts';
import { parseChunkKey, parseNumberedKey } from './keys.ts';
import type { RecordArchive } from './RecordArchive.ts';
import { decideRetention } from './retention.ts';

/** What a prune deletes from one cluster's bases and record archive. */
export interface ArchivePrune {
  readonly bases: readonly BaseRef[];
  readonly histories: readonly HistoryPrune[];
  /** Why nothing is deleted. */
  readonly skipped?: string;
}

interface HistoryPrune {
  readonly number: number;
  /** Whether the whole history is deleted. */
  readonly isExpired: boolean;
  /** Written before any record is deleted, so that readers can tell pruned records from missing ones. */
  readonly floor?: { readonly number: number; readonly logs: Floor };
  readonly keys: readonly string[];
}

const PARALLEL_REQUESTS = 8;

/** Plans a prune without changing anything. See `decideRetention` for what is kept. */
export async function planArchivePrune(
  archive: RecordArchive,
  { keepFrom, now }: { readonly keepFrom: number; readonly now: number },
): Promise<ArchivePrune> {
  const { repository, fingerprint } = archive;
  const store = new Bases(repository, fingerprint);
  const bases = await TaskPool.each(await store.list(), PARALLEL_REQUESTS, (ref) => store.read(ref));
  const { histories, problems } = await archive.summarize();
  const [problem] = problems;
  if (problem !== undefined) {
    const skipped = `${problem.key} is ${problem.state}, so it is not known which objects are still needed.`;
    return { bases: [], histories: [], skipped };
  }
  const points = new Set((await new RestorePoints(repository).list(String(fingerprint))).map(({ id }) => id));
  const { expiredBases, expiredHistories, floors } = decideRetention({
    histories,
    bases,
    points,
    keepFrom,
    now,
  });
  const plans: HistoryPrune[] = [];
  for (const history of histories) {
    const { number } = history;
    const keys = archive.keys(number);
    plans.push(
      expiredHistories.includes(history)
        ? { number, isExpired: true, keys: await listed(repository, keys.prefix, (key) => key) }
        : await planHistory(archive, history, floors.get(number) ?? []),
    );
  }
  return {
    bases: expiredBases,
    histories: plans.filter(({ isExpired, keys }) => isExpired || keys.length > 0),
  };
}

async function planHistory(archive: RecordArchive, history: History, logs: Floor): Promise<HistoryPrune> {
  const { repository } = archive;
  const { number } = history;
  const keys = archive.keys(number);
  const chunks = await TaskPool.each(logs, PARALLEL_REQUESTS, async ({ logId, from }) => {
    const below: string[] = [];
    for await (const key of repository.list(keys.chunks(logId))) {
      const chunk = parseChunkKey(key);
      if (chunk !== undefined && chunk.from >= from) break;
      if (chunk !== undefined && chunk.to <= from) below.push(key);
    }
    return below;
  });
  const compacted = await listCompacted(repository, keys);
  const isRaised = logs.some(({ logId, from }) => from > (findExtent(history, logId)?.from ?? from));
  if (!isRaised || chunks.flat().length === 0)
    return { number, isExpired: false, keys: [...chunks.flat(), ...compacted] };
  const floors = await listed(repository, keys.floors, parseNumberedKey);
  return {
    number,
    isExpired: false,
    floor: { number: (floors.at(-1) ?? 0) + 1, logs },
    keys: [...chunks.flat(), ...compacted, ...floors.map((old) => keys.floor(old))],
  };
}

/**
 * Deletes bases first and records afterwards, so that an interrupted prune never leaves a base without its records.
 * Returns the deleted keys.
 */
export async function applyArchivePrune(archive: RecordArchive, plan: ArchivePrune): Promise<string[]> {
  const { repository, fingerprint } = archive;
  const deleted = await new Bases(repository, fingerprint).remove(plan.bases);
  const remove = async (keys: readonly string[]): Promise<void> => {
    await TaskPool.each(keys, PARALLEL_REQUESTS, (key) => repository.delete(key));
    for (const key of keys) deleted.push(key);
  };
  for (const { number, isExpired, floor, keys } of plan.histories) {
    const names = archive.keys(number);
    if (floor !== undefined) {
      const key = names.floor(floor.number);
      // A concurrent prune has written another floor, which may be lower.
      if ((await repository.putIfAbsent(key, encodeFloor(key, floor.logs))) === 'exists') continue;
    }
    // Without its checkpoints and batches, an expired history reads as empty rather than as damaged.
    const isState = (key: string): boolean => isExpired && parseChunkKey(key) === undefined;
    await remove(keys.filter((key) => isState(key) && key.startsWith(names.batches)));
    await remove(keys.filter((key) => isState(key) && !key.startsWith(names.batches)));
    await remove(keys.filter((key) => !isState(key)));
    if (isExpired) await remove([names.checkpoint(0)]);
  }
  return deleted;
}
