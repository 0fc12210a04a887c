import { sha256 } from '../../../core/canonical.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { formatSnapshotId } from '../../../core/restate/application/invocationId.ts';
import { listed, type Repository } from '../../../repository/repository.ts';
import { listFileParts } from '../../../repository/restate/bases/bases.ts';
import type { BaseFile, BaseLog, BaseSnapshot } from '../../../repository/restate/bases/format.ts';
import { hasSmallChunks } from '../../../repository/restate/bases/format.ts';
import type { SnapshotCache } from '../../../repository/restate/bases/snapshotCache.ts';
import type { SetOwner } from '../../../repository/restate/registerSets.ts';
import { processBudget } from '../../../system/budget.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { withProgress } from '../../../system/progress.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { encodeAdopted, type PartitionSnapshot } from '../format/partitionSnapshots.ts';
import {
  countSnapshotBytes,
  type Progress,
  SnapshotDamage,
  type Source,
  toDamage,
} from '../moments/source.ts';

/**
 * Puts the snapshots of a base into Restate's snapshot destination, from which new nodes start their
 * partitions.
 */

interface Staging {
  readonly source: Source;
  readonly destination: Repository;
  readonly cache?: SnapshotCache | undefined;
  readonly runId: string;
}

const FILES_AT_A_TIME = 32;

/**
 * Gives the copy of a snapshot its own id and directory. The new cluster eventually prunes the copy, and
 * would otherwise delete a snapshot of the old cluster. The id depends only on the run and the log, so a
 * resumed run finds its own files.
 */
function nameCopy(runId: string, { logId }: BaseLog, { lsn }: BaseSnapshot): PartitionSnapshot {
  const id = formatSnapshotId(BigInt(`0x${sha256(Buffer.from(`${runId} ${logId}`)).slice(0, 32)}`));
  return { id, lsn, path: `lsn_${String(lsn).padStart(20, '0')}-${id}` };
}

/**
 * Copies the data files, inside the store if it can, and compares the SHA-256 of every copied chunk with the
 * base. Restate does not see the files until `publishSnapshots` has run. If a chunk is missing or damaged,
 * this deletes the copies and throws `SnapshotDamage`.
 */
export async function stageSnapshots(
  { source, destination, cache, runId }: Staging,
  progress: Progress,
): Promise<void> {
  const files = source.base.logs.flatMap((log) => {
    const { snapshot, logId } = log;
    if (snapshot === undefined) return [];
    const { path } = nameCopy(runId, log, snapshot);
    return snapshot.files.map((file) => ({ key: `${logId}/${path}/${file.name}`, file }));
  });
  const work = {
    title: 'verifying and copying the snapshots',
    total: countSnapshotBytes(source.base),
    unit: 'bytes',
  } as const;
  // The largest files go first, so that none of them is left to be copied alone at the end.
  files.sort((a, b) => b.file.bytes - a.file.bytes);
  try {
    // An object appears only when it is complete and verified, so a resumed run skips it.
    const directories = [...new Set(files.map(({ key }) => key.replace(/[^/]*$/, '')))];
    const lists = await TaskPool.each(directories, FILES_AT_A_TIME, (one) =>
      listed(destination, one, (key) => key),
    );
    const staged = new Set(lists.flat());
    await withProgress(progress, work, (advance) =>
      TaskPool.each(files, FILES_AT_A_TIME, async ({ key, file }) => {
        if (staged.has(key)) return advance(file.bytes);
        const copy = () => copyFile({ source, destination, cache, advance }, key, file);
        await processBudget.take(2 * file.bytes, copy);
      }),
    );
  } catch (error) {
    const damage = toDamage(error);
    await ignorePortError(() => TaskPool.each(files, FILES_AT_A_TIME, ({ key }) => destination.delete(key)));
    throw new SnapshotDamage(damage);
  }
}

async function copyFile(
  copying: Omit<Staging, 'runId'> & { readonly advance: (bytes: number) => void },
  key: string,
  file: BaseFile,
): Promise<void> {
  const { source, destination, cache, advance } = copying;
  const { bases } = source;
  if (await cache?.copy(bases, file, destination, key)) return advance(file.bytes);
  const parts = await listFileParts(bases, file, advance);
  if (parts.length > 1 && !hasSmallChunks(file) && destination.putInParts !== undefined)
    return await destination.putInParts(key, parts);
  await destination.put(key, Buffer.concat(await TaskPool.each(parts, 2, ({ read }) => read())));
}

/**
 * Makes the staged snapshots the newest ones of the new cluster. The previous `latest.json` of each partition
 * is saved next to it. No snapshot of the old cluster is changed, and the new cluster never prunes one.
 */
export async function publishSnapshots(
  { source, destination, runId }: Staging,
  owner: SetOwner,
): Promise<void> {
  await TaskPool.each(source.base.logs, FILES_AT_A_TIME, async (log) => {
    const { logId, snapshot } = log;
    const latestKey = `${logId}/latest.json`;
    const previous = await destination.get(latestKey);
    if (previous !== undefined) await destination.putIfAbsent(`${logId}/latest.${runId}.json`, previous);
    if (snapshot === undefined) return await destination.delete(latestKey);
    const copy = nameCopy(runId, log, snapshot);
    const { metadata, latest } = encodeAdopted(snapshot.metadata, copy, owner);
    await destination.put(`${logId}/${copy.path}/metadata.json`, metadata);
    await destination.put(latestKey, latest);
  });
}

const SNAPSHOTS_AT_A_TIME = 4;
const RETRYING = { forMs: 30_000, everyMs: 250 };

/**
 * Old records can allow a leader to trim its log beyond the restored snapshot, so new ones follow.
 */
export async function takeSnapshots(
  { cluster, clock }: RestateContext,
  logs: readonly { readonly logId: LogId }[],
): Promise<void> {
  await TaskPool.each(logs, SNAPSHOTS_AT_A_TIME, ({ logId }) =>
    retry(clock, RETRYING, () => cluster.snapshotPartition(Number(logId))),
  );
}
