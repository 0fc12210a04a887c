import { z } from 'zod';
import { tryDecodeJson } from '../../../core/codec/chain.ts';
import { DrError } from '../../../core/errors.ts';
import type { SnapshotDefect } from '../../../core/findings/restate/clusterState.ts';
import { listed, type Repository } from '../../../repository/repository.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { PartitionSnapshot } from '../format/partitionSnapshots.ts';
import { readNewest } from './partitionSnapshots.ts';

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
