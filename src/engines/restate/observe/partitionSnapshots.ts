import { z } from 'zod';
import { tryDecodeJson } from '../../../core/codec/chain.ts';
import { DrError } from '../../../core/errors.ts';
import type { ForeignSnapshot, SnapshotDefect } from '../../../core/findings/restate/clusterState.ts';
import { listed, type Repository } from '../../../repository/repository.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import {
  decodeNewest,
  decodeOwner,
  encodeAsNewest,
  type PartitionSnapshot,
} from '../format/partitionSnapshots.ts';

const latestOf = (partitionId: number) => `${partitionId}/latest.json`;

/**
 * Returns the snapshot that Restate would start a partition from now. That snapshot was complete before this
 * call began.
 */
export async function readNewest(
  repository: Repository,
  partitionId: number,
): Promise<PartitionSnapshot | undefined> {
  const bytes = await repository.get(latestOf(partitionId));
  if (bytes === undefined) return undefined;
  const decoded = decodeNewest(bytes);
  if (decoded.ok) return decoded.value;
  throw unreadable(repository, latestOf(partitionId), decoded.problem);
}

/** Throws `PortError` unless the snapshots can be read and listed. No snapshot needs to exist. */
export async function probeSnapshots(repository: Repository): Promise<void> {
  await repository.get(latestOf(0));
  for await (const _ of repository.list('0/')) return;
}

/** Whether the snapshot's files exist. Restate deletes the files of a snapshot that it no longer retains. */
export async function isThere(
  repository: Repository,
  partitionId: number,
  { path }: PartitionSnapshot,
): Promise<boolean> {
  for await (const _ of repository.list(`${partitionId}/${path}/`)) return true;
  return false;
}

/**
 * Makes Restate start a partition from this snapshot, or from its log if none is given. The current
 * `latest.json` is saved next to it, because a later restore may need a snapshot that this one drops.
 * Idempotent: a run that was killed midway finds its own copy.
 */
export async function beginWith(
  repository: Repository,
  { partitionId, snapshot, runId }: { partitionId: number; snapshot?: PartitionSnapshot; runId: string },
): Promise<void> {
  const key = latestOf(partitionId);
  const bytes = await repository.get(key);
  if (bytes !== undefined) await repository.putIfAbsent(`${partitionId}/latest.${runId}.json`, bytes);
  if (snapshot === undefined) return await repository.delete(key);
  const lists = await toArray(repository.list(`${partitionId}/latest.`));
  let problem = 'It does not exist.';
  // Try the current file first, then the copies that earlier restores saved, newest first.
  for (const one of lists.reverse()) {
    const changed = encodeAsNewest((await repository.get(one)) ?? new Uint8Array(), snapshot);
    if (changed.ok) return await repository.put(key, changed.value);
    problem = changed.problem;
  }
  throw unreadable(repository, key, problem);
}

function unreadable({ url }: Repository, key: string, problem: string): DrError {
  return new DrError('E_BAD_SNAPSHOT', {
    message: `${key} in ${url} cannot be used. ${problem} It was not changed.`,
    hint:
      'Check that `partitionSnapshots` matches `worker.snapshots.destination` in ' +
      'Restate’s configuration.',
  });
}

const PARTITIONS_AT_A_TIME = 16;
const METADATA = 'metadata.json';
const metadataSchema = z.looseObject({ files: z.array(z.looseObject({ name: z.string() })) });

/**
 * Checks that the newest snapshot of each partition has all its files and reaches the trim point of its log.
 * Only names are listed; the files are not read. `trimmed` maps each partition to its last trimmed LSN.
 * Throws `PortError`.
 */
export async function findSnapshotDefects(
  repository: Repository,
  trimmed: ReadonlyMap<number, bigint>,
): Promise<SnapshotDefect[]> {
  const found = await TaskPool.each([...trimmed], PARTITIONS_AT_A_TIME, async ([partitionId, lsn]) => {
    const check = () => checkPartition(repository, partitionId, lsn);
    // Restate deletes a snapshot when it has written the next one, which may happen during the first check.
    const reason = (await check()) && (await check());
    return reason === undefined ? [] : [{ partitionId, reason }];
  });
  return found.flat();
}

/** Restate refuses to start a partition from the snapshot of another cluster. Throws `PortError`. */
export async function findForeignSnapshots(
  repository: Repository,
  partitionIds: readonly number[],
  fingerprint: bigint,
): Promise<ForeignSnapshot[]> {
  const found = await TaskPool.each(partitionIds, PARTITIONS_AT_A_TIME, async (partitionId) => {
    const bytes = await repository.get(latestOf(partitionId));
    const owner = bytes && decodeOwner(bytes);
    return owner === undefined || owner === fingerprint ? [] : [{ partitionId, owner }];
  });
  return found.flat();
}

async function checkPartition(
  repository: Repository,
  partitionId: number,
  trimmed: bigint,
): Promise<string | undefined> {
  let snapshot: PartitionSnapshot | undefined;
  try {
    snapshot = await readNewest(repository, partitionId);
  } catch (error) {
    if (error instanceof DrError && error.code === 'E_BAD_SNAPSHOT') return 'its latest.json is damaged';
    throw error;
  }
  if (snapshot === undefined)
    return trimmed > 0n ? `it has no snapshot, and its log is trimmed up to LSN ${trimmed}` : undefined;
  if (snapshot.lsn < trimmed)
    return `its newest snapshot ends at LSN ${snapshot.lsn}, but its log is trimmed up to LSN ${trimmed}`;
  const isComplete = await hasAllFiles(repository, `${partitionId}/${snapshot.path}/`);
  return isComplete ? undefined : 'files of its newest snapshot are missing';
}

async function hasAllFiles(repository: Repository, directory: string): Promise<boolean> {
  const [bytes, names] = await Promise.all([
    repository.get(`${directory}${METADATA}`),
    listed(repository, directory, (key) => key.slice(directory.length)),
  ]);
  const metadata = tryDecodeJson(metadataSchema, new TextDecoder().decode(bytes));
  if (metadata === undefined) return false;
  return metadata.files.every(({ name }) => names.includes(name.replace(/^\//, '')));
}
