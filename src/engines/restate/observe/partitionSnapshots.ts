import { DrError } from '../../../core/errors.ts';
import type { Repository } from '../../../repository/repository.ts';
import { toArray } from '../../../system/concurrency.ts';
import { decodeNewest, encodeAsNewest, type PartitionSnapshot } from '../format/partitionSnapshots.ts';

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
