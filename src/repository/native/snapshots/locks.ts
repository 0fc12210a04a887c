import { coverageOf } from '../../../core/archive.ts';
import { grouped, largest } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import { listed, type Repository } from '../../repository.ts';
import type { NativePoint } from '../../restorePoint.ts';
import { listRetentionKeys } from '../../retentionPolicy.ts';
import { objectKey, objectsIn } from '../data/format.ts';
import { LogArchive } from '../data/logArchive.ts';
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
 * written.
 */
export async function lockPointData(
  repository: Repository,
  { cluster, logs }: Pick<NativePoint, 'cluster' | 'logs'>,
): Promise<void> {
  const { locks } = repository;
  if (locks === undefined) return;
  const archive = new LogArchive({ repository, clusterId: cluster.id });
  const keys = [REPOSITORY_KEY];
  for (const { logId, segments } of logs)
    for (const { logletId, manifest } of segments) {
      keys.push(manifest.key);
      for (const object of (await archive.manifest(manifest.key, manifest.digest)).objects)
        keys.push(objectKey(cluster.id, logId, logletId, object));
    }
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
  const byLoglet = grouped(await toArray(archive.names(logId)), ({ logletId }) => logletId);
  const keys: string[] = [];
  for (const { logletId, start, end, archive: archived } of segments) {
    if (end !== undefined && end <= trimPoint) continue;
    const stored = byLoglet.get(logletId) ?? [];
    const objects = objectsIn(stored);
    const to = objects.map((object) => object.to).reduce(largest, start);
    // Small objects that were merged into a larger one are left out, so that a prune can delete them.
    const needed = new Set(coverageOf(objects, { from: largest(start, trimPoint), to }).used);
    for (const named of stored) {
      if (named.kind === 'object' || (named.kind === 'part' && named.digest !== archived?.manifest)) continue;
      const digest = named.kind === 'segment' ? named.ref.digest : named.digest;
      const manifest = await ignorePortError(
        () => archive.manifest(named.key, digest),
        'corrupt',
        'notFound',
      );
      keys.push(named.key);
      for (const object of manifest?.objects ?? []) if (object.to > trimPoint) needed.add(object);
    }
    // A needed object may be damaged, and have a twin with the same positions.
    const spans = new Set([...needed].map(({ from, to }) => `${from} ${to}`));
    for (const object of objects) if (spans.has(`${object.from} ${object.to}`)) needed.add(object);
    for (const object of needed) keys.push(objectKey(archive.clusterId, logId, logletId, object));
  }
  return [...new Set(keys)];
}
