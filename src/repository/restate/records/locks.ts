import { ignoreDrError } from '../../../core/errors.ts';
import type { History } from '../../../core/restate/restore/history.ts';
import { listed } from '../../repository.ts';
import { listRetentionKeys } from '../../retentionPolicy.ts';
import { Bases, listChunks } from '../bases/bases.ts';
import type { Base } from '../bases/format.ts';
import { listLineage, originKey } from '../bases/origins.ts';
import type { SetBackups } from '../registerSets.ts';
import { parseChunkKey, parseNumberedKey } from './keys.ts';
import { RecordArchive } from './recordArchive.ts';
import { continuesBase } from './restorable.ts';

export interface LockScope {
  /** Also covers the moments of this length of time before the newest one. */
  readonly coverMs?: number;
  /** A follower soon copies its batches into chunks, so it need not extend their locks. */
  readonly skipsBatches?: boolean;
}

/**
 * Extends the locks of everything that a recovery from the newest backup of a Restate cluster reads, however
 * long ago it was written. Without Object Lock, it makes no request.
 */
export async function lockNewestMoment(
  backups: SetBackups,
  fingerprint: bigint,
  scope: LockScope = {},
): Promise<void> {
  const { repository } = backups;
  if (repository.locks === undefined) return;
  const archive = new RecordArchive(repository, fingerprint);
  const store = new Bases(repository, fingerprint);
  const { history, bases } = await findNewestRestorable(archive, store, scope);
  const sets = await backups.list(fingerprint);
  const neededSets = [
    ...sets.filter(({ takenAt }) => takenAt >= (bases.at(-1)?.at ?? Infinity)),
    // A rebuild of the metadata store needs the newest backup of the store itself.
    ...sets.filter(({ source }) => source === 'store').slice(-1),
    ...sets.slice(-1),
  ];
  await repository.locks.extend([
    ...neededSets.map(({ key }) => key),
    ...(await listLineageKeys(archive)),
    ...bases.flatMap((base) => [
      store.refOf(base).key,
      ...listChunks(base).map((one) => store.chunkKey(one)),
    ]),
    ...(history === undefined ? [] : await listHistoryKeys(archive, history, bases, scope)),
  ]);
}

/** Finds the newest history that has a base, and the bases that the scope needs, newest first. */
async function findNewestRestorable(
  archive: RecordArchive,
  store: Bases,
  { coverMs = 0 }: LockScope,
): Promise<{ readonly history?: History; readonly bases: readonly Base[] }> {
  const { histories } = await archive.summarize();
  const refs = (await store.list()).toReversed();
  for (const history of histories.toReversed()) {
    const bases: Base[] = [];
    for (const ref of refs) {
      const item = await store.read(ref);
      if (!('base' in item) || !continuesBase(history, item.base)) continue;
      bases.push(item.base);
      if (coverMs === 0 || item.base.at <= (history.completeUntil ?? 0) - coverMs) break;
    }
    if (bases.length > 0) return { history, bases };
  }
  return { bases: [] };
}

/**
 * Lists the origins that lead to the earlier backups, and the retention that the cluster has stored or
 * inherited.
 */
async function listLineageKeys({ repository, fingerprint }: RecordArchive): Promise<string[]> {
  const keys: string[] = [];
  // A damaged origin must not leave the rest of the backup unlocked. `backups verify` reports it.
  await ignoreDrError(async () => {
    for await (const ancestor of listLineage(repository, fingerprint)) {
      keys.push(...(await listRetentionKeys(repository, String(ancestor.fingerprint))).slice(-1));
      if (ancestor.replaces !== undefined) keys.push(originKey(ancestor.fingerprint));
    }
  }, 'E_BAD_SNAPSHOT');
  return keys;
}

async function listHistoryKeys(
  archive: RecordArchive,
  history: History,
  bases: readonly Base[],
  { skipsBatches = false }: LockScope,
): Promise<string[]> {
  const { repository } = archive;
  const names = archive.keys(history.number);
  const checkpoints = [0, ...(await listed(repository, names.checkpoints, parseNumberedKey))].slice(-2);
  const floors = await listed(repository, names.floors, (key) => key);
  const keys = [[0, ...checkpoints].map((number) => names.checkpoint(number)), floors.slice(-1)];
  for (const { logId } of history.logs) {
    const starts = bases.flatMap(({ logs }) => logs.find((log) => log.logId === logId)?.from ?? 0n);
    const chunks = await listed(repository, names.chunks(logId), parseChunkKey);
    keys.push(chunks.filter(({ to }) => starts.some((from) => to > from)).map(({ key }) => key));
  }
  for (const number of skipsBatches ? [] : checkpoints)
    keys.push(await listed(repository, names.batchesAfter(number), (key) => key));
  return keys.flat();
}
