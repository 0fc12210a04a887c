import { logIdSchema } from '../../../core/codec/common.ts';
import { DrError } from '../../../core/errors.ts';
import { type LogId, recoveryId } from '../../../core/ids.ts';
import type { SnapshotRef } from '../../../repository/native/snapshots/format.ts';
import type { SnapshotItem } from '../../../repository/native/snapshots/read.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { BackedUpCluster } from '../cluster.ts';

/** The chain snapshots of a cluster, which may be an earlier one whose servers are gone. */
export type ChainBackups = Pick<BackedUpCluster, 'metaStore' | 'snapshots' | 'reporter'>;

/** `<log>:<generation>-<recovery>:<version>`. */
export function formatId({ logId, generation, version }: SnapshotRef): string {
  return `${logId}:${generation.number}-${generation.recoveryId}:${version}`;
}

/**
 * Resolves a snapshot reference from the user: a full id, `<log>:<version>` (in the highest generation that
 * has that version), or `<log>` alone (the newest). Throws `E_UNKNOWN_LOG` if there is no such snapshot.
 */
export async function findSnapshot(
  { snapshots }: Pick<BackedUpCluster, 'snapshots'>,
  text: string,
): Promise<SnapshotRef> {
  const parts = /^([^:]+)(?::(?:(\d{1,15})-([0-9A-Z]{26}):)?(\d{1,15}))?$/.exec(text) ?? [];
  const [, log, number, recovery = '', version] = parts;
  const { data: id } = logIdSchema.safeParse(log);
  if (id !== undefined && number !== undefined)
    return {
      logId: id,
      generation: { number: Number(number), recoveryId: recoveryId(recovery) },
      version: Number(version),
    };
  let found: SnapshotItem | undefined;
  if (id !== undefined && version === undefined) found = await snapshots.newest(id);
  else if (id !== undefined)
    for await (const item of snapshots.list(id)) if (item.ref.version === Number(version)) found = item;
  if (found !== undefined) return found.ref;
  throw new DrError('E_UNKNOWN_LOG', {
    message: `${snapshots.repository.url} has no snapshot "${text}".`,
    hint: 'An id is LOG, LOG:VERSION or LOG:GENERATION-RECOVERY:VERSION; `vlog-dr backups list` shows them.',
  });
}

/** The work on one log may read many long chains. */
const LOGS_AT_A_TIME = 24;

/**
 * Runs `work` for several logs at a time, and returns the results in order. Without `logs`, it covers every
 * log in the repository, and `work` also receives the log's documents as they were listed.
 */
export async function mapLogs<R>(
  deps: ChainBackups,
  logs: readonly LogId[] | undefined,
  work: (deps: ChainBackups, logId: LogId, listed?: readonly SnapshotRef[]) => Promise<R>,
): Promise<R[]> {
  if (logs !== undefined) return await TaskPool.each(logs, LOGS_AT_A_TIME, (logId) => work(deps, logId));
  const pool = new TaskPool(LOGS_AT_A_TIME);
  const results: R[] = [];
  let count = 0;
  try {
    for await (const [logId, listed] of deps.snapshots.listDocuments()) {
      const index = count++;
      await pool.begin(async () => {
        results[index] = await work(deps, logId, listed);
      });
    }
  } finally {
    await pool.end();
  }
  return results;
}
