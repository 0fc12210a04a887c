import { largest } from '../../../core/compare.ts';
import { findExtent, type History } from '../../../core/restate/restore/history.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { KnownDamage } from '../../checks/knownDamage.ts';
import { filterUnlocked, listed } from '../../repository.ts';
import { RestorePoints } from '../../restorePoints.ts';
import { type BaseRef, Bases, type ChunksByBase } from '../bases/bases.ts';
import { findExpiredSets, type SetRetention } from './expiredSets.ts';
import { encodeFloor, type Floor } from './format.ts';
import { listCompacted } from './historyWriter.ts';
import { parseChunkKey, parseNumberedKey } from './keys.ts';
import { RangeStarts } from './lastRecords.ts';
import { ObjectLocks } from './objectLocks.ts';
import { type Outline, OutlineCache, type OutlineItem } from './outlines.ts';
import type { RecordArchive } from './recordArchive.ts';
import { continuesBase } from './restorable.ts';
import { decideRetention, type RetentionInput } from './retention.ts';

export interface PrunePolicy {
  /** Every restorable moment from this time on stays restorable. */
  readonly keepFrom: number;
  readonly now: number;
  /** The days of `repository.retention`. Objects that are still locked are left for a later prune. */
  readonly lockedDays?: number | undefined;
  /** Without it, all register sets are kept. */
  readonly sets?: SetRetention | undefined;
  /** See `RetentionInput`. */
  readonly isSuperseded?: boolean;
  readonly outlines?: OutlineCache | undefined;
}

/** The objects that a prune deletes from one cluster's bases, record archive and register sets. */
export interface ArchivePrune {
  readonly bases: readonly BaseRef[];
  /** The digests of the chunks that failed bases and interrupted prunes have left behind. */
  readonly orphans: readonly string[];
  readonly chunksByBase?: ChunksByBase;
  readonly histories: readonly HistoryPrune[];
  /** The keys of the register sets. */
  readonly sets: readonly string[];
  /** Why nothing is deleted. */
  readonly skipped?: string;
  /** Why the chunks of the deleted bases stay. */
  readonly chunksSkipped?: string;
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
/** A younger chunk may belong to a base that is still being taken. */
const ORPHAN_AFTER_MS = 86_400_000;

/** Plans a prune without changing anything. See `decideRetention` for what is kept. */
export async function planArchivePrune(archive: RecordArchive, policy: PrunePolicy): Promise<ArchivePrune> {
  const { repository, fingerprint } = archive;
  const { now, sets, isSuperseded } = policy;
  const locks = new ObjectLocks(repository, policy);
  const store = new Bases(repository, fingerprint);
  const bases = await readOutlines(store, policy);
  const { histories, problems } = await archive.summarize();
  // A machine that has missed a rotation of the key does not see the newer bases, which share chunks with older ones.
  const [doubt] = [
    ...problems.map(({ key, state }) => `${key} is ${state}`),
    ...(await store.listUntrusted()).map(({ key }) => `${key} is not signed by a trusted key`),
  ];
  if (doubt !== undefined) {
    const skipped = `${doubt}, so it is not known which objects are still needed.`;
    return { bases: [], orphans: [], histories: [], sets: [], skipped };
  }
  const points = new Set((await new RestorePoints(repository).list(String(fingerprint))).map(({ id }) => id));
  const keepFrom = Math.min(policy.keepFrom, locks.lockedFrom);
  const broken = await findBrokenBases(archive, bases);
  const confirmed = await confirmOldBases(archive, { histories, bases, broken, keepFrom });
  const retention = decideRetention({ histories, ...confirmed, points, keepFrom, now, isSuperseded });
  const plans: HistoryPrune[] = [];
  for (const history of histories)
    plans.push(
      retention.expiredHistories.includes(history)
        ? await planExpiredHistory(archive, locks, history)
        : await planHistory(archive, { locks, now }, history, retention.floors.get(history.number) ?? []),
    );
  const unlockedSets = sets && { ...sets, keepFrom: Math.min(sets.keepFrom, locks.lockedFrom) };
  const expiredSets = unlockedSets ? await findExpiredSets(unlockedSets, fingerprint, retention.ranges) : [];
  const oldBases = retention.expiredBases.filter(({ at }) => at < locks.lockedFrom);
  const expiredBases = await filterUnlocked(repository, oldBases, ({ key }) => key);
  const chunksByBase = new Map(
    bases.flatMap((item) => ('base' in item ? [[item.ref.key, item.base.chunks]] : [])),
  );
  // An unreadable base may list any chunk.
  const orphans =
    chunksByBase.size < bases.length
      ? []
      : await store.findOrphans(chunksByBase, Math.min(now - ORPHAN_AFTER_MS, locks.lockedFrom));
  const unreadable = bases.find((item) => 'problem' in item && !expiredBases.includes(item.ref));
  return {
    bases: expiredBases,
    chunksByBase,
    orphans: await filterUnlocked(repository, orphans, (digest) => store.chunkKey(digest)),
    histories: plans.filter(({ isExpired, keys }) => isExpired || keys.length > 0),
    sets: await filterUnlocked(repository, expiredSets, (key) => key),
    ...(unreadable && {
      chunksSkipped: `${unreadable.ref.key} is damaged and may list any snapshot chunk, so no chunk is deleted.`,
    }),
  };
}

/**
 * A base at or before `keepFrom` lets older objects expire, so it is read again in case it was damaged. A
 * later base only keeps objects, and its remembered outline is enough for that.
 */
async function readOutlines(
  store: Bases,
  { keepFrom, outlines = new OutlineCache() }: PrunePolicy,
): Promise<OutlineItem[]> {
  return await TaskPool.each(await outlines.list(store), PARALLEL_REQUESTS, async (ref) => {
    const base = outlines.get(ref);
    const isLater = base !== undefined && Math.min(base.moment, base.at) > keepFrom;
    return isLater ? { ref, base } : await outlines.read(store, ref);
  });
}

/**
 * A base replaces the older ones only if it can really restore `keepFrom`. This checks each history's bases
 * against their last records, from that time backwards, until it finds such a base.
 */
async function confirmOldBases(
  archive: RecordArchive,
  input: Pick<RetentionInput, 'histories' | 'bases' | 'broken' | 'keepFrom'>,
): Promise<Pick<RetentionInput, 'bases' | 'broken'>> {
  const { histories, keepFrom } = input;
  const old = input.bases.flatMap((item) =>
    'base' in item && item.base.moment <= keepFrom ? [item.base] : [],
  );
  old.sort((a, b) => a.moment - b.moment).reverse();
  const moments = new Map<Outline, number>();
  const broken = new Set(input.broken);
  for (const history of histories) {
    const starts = new RangeStarts(archive, history.number);
    for (const base of old.filter((one) => continuesBase(history, one))) {
      const from = await starts.find(base);
      if (from === undefined) broken.add(base.id);
      else moments.set(base, from);
      if (from !== undefined && from <= keepFrom && !broken.has(base.id)) break;
    }
  }
  const bases = input.bases.map((item) =>
    'base' in item
      ? { ...item, base: { ...item.base, moment: moments.get(item.base) ?? item.base.moment } }
      : item,
  );
  return { bases, broken };
}

async function findBrokenBases(
  { repository, fingerprint }: RecordArchive,
  items: readonly OutlineItem[],
): Promise<Set<string>> {
  const { intact } = await KnownDamage.read(repository, fingerprint);
  const usable = await new Bases(intact, fingerprint).storedChunks();
  const broken = items.filter((item) => 'base' in item && !item.base.chunks.every((one) => usable.has(one)));
  return new Set(broken.map(({ ref }) => ref.id));
}

/**
 * A history is deleted as a whole, so it stays while its start, or its newest object of any kind, is locked.
 */
async function planExpiredHistory(
  archive: RecordArchive,
  locks: ObjectLocks,
  { number, logs }: History,
): Promise<HistoryPrune> {
  const names = archive.keys(number);
  const keys = await listed(archive.repository, names.prefix, (key) => key);
  const prefixes = [
    names.checkpoints,
    names.floors,
    names.batches,
    ...logs.map(({ logId }) => names.chunks(logId)),
  ];
  const newest = prefixes.flatMap((prefix) => keys.findLast((key) => key.startsWith(prefix)) ?? []);
  for (const key of [names.checkpoint(0), ...newest])
    if (await locks.isLocked(key)) return { number, isExpired: false, keys: [] };
  return { number, isExpired: true, keys };
}

async function planHistory(
  archive: RecordArchive,
  { locks, now }: { readonly locks: ObjectLocks; readonly now: number },
  history: History,
  needed: Floor,
): Promise<HistoryPrune> {
  const { repository } = archive;
  const { number } = history;
  const keys = archive.keys(number);
  const byLog = await TaskPool.each(needed, PARALLEL_REQUESTS, async ({ logId, from }) => {
    const below: string[] = [];
    for await (const key of repository.list(keys.chunks(logId), { before: keys.chunksFrom(logId, from) })) {
      const chunk = parseChunkKey(key);
      if (chunk !== undefined && chunk.to <= from) below.push(key);
    }
    return await locks.takeUnlocked(below, (key) => key);
  });
  const unused = byLog.flat();
  const hasChunks = unused.length > 0;
  for await (const key of listCompacted(repository, keys, { locks, now })) unused.push(key);
  const isRaised = needed.some(({ logId, from }) => from > (findExtent(history, logId)?.from ?? from));
  if (!isRaised || !hasChunks) return { number, isExpired: false, keys: unused };
  const floors = await listed(repository, keys.floors, parseNumberedKey);
  const oldFloors = await locks.takeUnlocked(floors, (old) => keys.floor(old));
  // Readers use only the newest floor, so it must not be below an earlier one.
  const logs = history.logs.map(({ logId, from }) => ({
    logId,
    from: largest(from, needed.find((log) => log.logId === logId)?.from ?? from),
  }));
  return {
    number,
    isExpired: false,
    floor: { number: (floors.at(-1) ?? 0) + 1, logs },
    keys: [...unused, ...oldFloors.map((old) => keys.floor(old))],
  };
}

/**
 * Deletes bases first and records afterwards, so that an interrupted prune never leaves a base without its
 * records. Returns the deleted keys.
 */
export async function applyArchivePrune(archive: RecordArchive, plan: ArchivePrune): Promise<string[]> {
  const { repository, fingerprint } = archive;
  const deleted = await new Bases(repository, fingerprint).remove(
    plan.bases,
    plan.orphans,
    plan.chunksByBase,
  );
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
  await remove(plan.sets);
  return deleted;
}
