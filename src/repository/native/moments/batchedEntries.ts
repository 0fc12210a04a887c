import type { LogId } from '../../../core/ids.ts';
import { toArray } from '../../../system/concurrency.ts';
import { withMethods } from '../../../system/ports.ts';
import { isInRange } from '../../keyRange.ts';
import type { Repository } from '../../repository.ts';
import { LogArchive } from '../data/logArchive.ts';
import { type ArchiveLocation, listRecentPeriods, readPeriod } from './periods.ts';
import { storeRuns } from './runs.ts';

/**
 * Stores the entries that exist only in batches as data objects, for all logs or for one. It needs only the
 * repository, is idempotent, and may run beside a follower.
 */
export async function unpackBatches(archive: LogArchive, logId?: LogId): Promise<void> {
  for (const period of await listRecentPeriods(archive)) {
    if (!period.isOpen) continue;
    const runs = (await readPeriod(archive, period)).batches.flatMap((batch) => batch.runs);
    await storeRuns(archive, logId === undefined ? runs : runs.filter((run) => run.logId === logId));
  }
}

/**
 * Returns the archive as it would be after `unpackBatches`, without changing the repository. The result is
 * only for reading: objects that are created in it stay in memory.
 */
export async function viewWithBatches(location: ArchiveLocation, logId?: LogId): Promise<LogArchive> {
  const view = new LogArchive({
    repository: withScratch(location.repository),
    clusterId: location.clusterId,
    compression: false,
  });
  await unpackBatches(view, logId);
  return view;
}

/**
 * Finding a moment reads the batches of its period, and opening it reads them again. This view keeps every batch
 * that it has read, so it should serve only one restore.
 */
export function withSharedBatches(repository: Repository): Repository {
  const saved = new Map<string, Uint8Array>();
  return withMethods(repository, {
    get: async (key) => {
      const bytes = saved.get(key) ?? (await repository.get(key));
      if (bytes !== undefined && key.endsWith('.batch')) saved.set(key, bytes);
      return bytes;
    },
  });
}

function withScratch(repository: Repository): Repository {
  const scratch = new Map<string, Uint8Array>();
  return withMethods(repository, {
    putIfAbsent: async (key, bytes) => {
      scratch.set(key, Buffer.from(bytes));
      return 'created';
    },
    get: async (key) => {
      const bytes = scratch.get(key);
      return bytes === undefined ? await repository.get(key) : Buffer.from(bytes);
    },
    async *list(prefix, range) {
      const own = [...scratch.keys()].filter((key) => key.startsWith(prefix) && isInRange(key, range));
      if (own.length === 0) yield* repository.list(prefix, range);
      else yield* [...new Set([...own, ...(await toArray(repository.list(prefix, range)))])].sort();
    },
  });
}
