import { within } from '../../../core/archive.ts';
import { largest } from '../../../core/compare.ts';
import { type ClusterId, MAX_POSITION } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { listed, type Repository } from '../../repository.ts';
import type { NativePoint } from '../../restorePoint.ts';
import { listRetentionKeys } from '../../retentionPolicy.ts';
import { LogArchive } from '../data/logArchive.ts';
import { listArchivedNeeds, listNeeds, type Need, narrowNeed } from '../resolve/needs.ts';
import { Resolver } from '../resolve/resolver.ts';
import {
  configPrefix,
  documentKey,
  generationsPrefix,
  partKeys,
  REPOSITORY_KEY,
  type SnapshotRef,
} from './format.ts';
import { findDocument, findLastSnapshot, refsByLog, type SnapshotStore } from './read.ts';

/**
 * Extends the locks of everything that a recovery from the newest backup of a native cluster reads, however
 * long ago it was written. Without Object Lock, it makes no request.
 */
export async function lockNewestBackup(store: SnapshotStore): Promise<void> {
  const { repository, clusterId } = store;
  const { locks } = repository;
  if (locks === undefined) return;
  await locks.extend(await listClusterKeys(repository, clusterId));
  const pool = new TaskPool(LOGS_AT_A_TIME);
  for await (const [, refs] of refsByLog(store))
    await pool.begin(async () => locks.extend(await listLogKeys(store, refs)));
  await pool.end();
}

/**
 * Extends the locks of the manifests and entries that a restore point lists. Call it before the point is
 * written, because a point must not stay locked for longer than the objects that it needs.
 */
export async function lockPointData(
  { repository, clusterId }: SnapshotStore,
  logs: NativePoint['logs'],
): Promise<void> {
  const { locks } = repository;
  if (locks === undefined) return;
  const archive = new LogArchive({ repository, clusterId });
  const keys = [REPOSITORY_KEY];
  for (const log of logs)
    for (const key of await listNeededKeys(openOwn(archive), listNeeds(log))) keys.push(key);
  await locks.extend(keys);
}

const LOGS_AT_A_TIME = 4;

async function listClusterKeys(repository: Repository, clusterId: ClusterId): Promise<string[]> {
  return [
    REPOSITORY_KEY,
    ...(await listed(repository, configPrefix(clusterId), (key) => key)),
    ...(await listed(repository, generationsPrefix(clusterId), (key) => key)),
    ...(await listRetentionKeys(repository, clusterId)).slice(-1),
  ];
}

async function listLogKeys(store: SnapshotStore, refs: readonly SnapshotRef[]): Promise<string[]> {
  const { repository, clusterId } = store;
  const newest = await findLastSnapshot(store, refs);
  // A prune keeps the opening of each generation and the fence at its end, because they prove where it begins
  // and ends.
  const bounds = refs.filter((ref, index) => ref.version === 0 || (refs[index + 1]?.version ?? 0) === 0);
  const keys: string[] = [];
  for (const ref of bounds) {
    const found = ref.version === 0 ? undefined : await findDocument(store, ref);
    const isSnapshot = found !== undefined && 'document' in found && found.document.kind === 'snapshot';
    if (!isSnapshot) keys.push(documentKey(clusterId, ref));
  }
  if (newest === undefined) return keys;
  return [
    ...keys,
    documentKey(clusterId, newest),
    ...(newest.parts ?? []).flatMap((part) => partKeys(clusterId, newest, part)),
    ...(await listDataKeys(new LogArchive({ repository, clusterId }), newest.chain)),
  ];
}

/** Lists the manifests of the chain's segments, and the objects that hold its untrimmed entries. */
async function listDataKeys(archive: LogArchive, chain: Chain): Promise<string[]> {
  const { logId, trimPoint, segments } = chain;
  const resolver = openOwn(archive);
  const index = await resolver.listLog(logId);
  const needs = index.listWholeSegments(chain);
  for (const segment of segments) {
    const { logletId, start, end } = segment;
    if (end !== undefined && end <= trimPoint) continue;
    const untrimmed = { from: largest(start, trimPoint), to: MAX_POSITION };
    for (const need of listArchivedNeeds(archive, logId, segment))
      needs.push(...narrowNeed(need, [untrimmed]));
    for (const span of within(untrimmed, index.listHeld(logletId)))
      needs.push(await resolver.toCurrentNeed({ logId, logletId, ...span }));
  }
  return await listNeededKeys(resolver, needs);
}

/** A backup stores the entries again that only another cluster has, so that cluster's objects need no lock. */
function openOwn(archive: LogArchive): Resolver {
  return new Resolver(archive, { purpose: 'repair' });
}

async function listNeededKeys(resolver: Resolver, needs: readonly Need[]): Promise<string[]> {
  return [...new Set((await TaskPool.each(needs, 1, (need) => resolver.listKeys(need))).flat())];
}
