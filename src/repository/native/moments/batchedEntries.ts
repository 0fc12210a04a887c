import type { LogId } from '../../../core/ids.ts';
import { MEMORY_BYTES } from '../../../system/budget.ts';
import { toArray } from '../../../system/concurrency.ts';
import { withMethods } from '../../../system/ports.ts';
import { isInRange } from '../../keyRange.ts';
import type { Repository } from '../../repository.ts';
import { listInParts } from '../catalogue/listData.ts';
import { LogArchive } from '../data/logArchive.ts';
import { once } from '../savedListings.ts';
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
 * only for reading: objects that are created in it stay in memory. Batches also replace the objects that `intact` hides.
 */
export async function viewWithBatches(
  { repository, clusterId }: ArchiveLocation,
  logId?: LogId,
  intact: Repository = repository,
): Promise<LogArchive> {
  const scratch = new Map<string, Uint8Array>();
  const open = (stored: Repository) =>
    new LogArchive({ repository: withScratch(stored, scratch), clusterId, compression: false });
  await unpackBatches(open(intact), logId);
  return open(repository);
}

/**
 * Finding a moment reads the batches of its period, and opening it reads them again. This view keeps every batch
 * that it has read, and the first data objects, so it should serve only one restore.
 */
export function withSharedBatches(repository: Repository): Repository {
  const saved = new Map<string, Uint8Array>();
  let room = MEMORY_BYTES.readByPlan;
  return withMethods(repository, {
    get: async (key) => {
      const known = saved.get(key);
      const bytes = known ?? (await repository.get(key));
      if (known !== undefined || bytes === undefined) return bytes;
      if (key.endsWith('.entries')) room -= bytes.length;
      if (key.endsWith('.batch') || (key.endsWith('.entries') && room >= 0)) saved.set(key, bytes);
      return bytes;
    },
  });
}

/**
 * Like `viewWithBatches`, but lists the data of each log only once, unless a read shows that an object has gone since.
 * `hideDamage` returns a view without the objects that batches should replace.
 */
export async function viewForRestore(
  location: ArchiveLocation,
  hideDamage: (repository: Repository) => Repository,
): Promise<LogArchive> {
  const { repository, clusterId } = location;
  const listings = new Map<string | undefined, Promise<readonly string[]>>();
  const toLogPrefix = (key: string): string | undefined => /^clusters\/[^/]+\/data\/[^/]+\//.exec(key)?.[0];
  const saved = withMethods(repository, {
    get: async (key) => {
      const bytes = await repository.get(key);
      if (bytes !== undefined) return bytes;
      // A compaction may have moved the batch's entries into objects that the saved listings lack.
      if (key.endsWith('.batch')) listings.clear();
      else listings.delete(toLogPrefix(key));
      return undefined;
    },
    async *list(prefix, range) {
      const log = toLogPrefix(prefix);
      if (log === undefined) return yield* repository.list(prefix, range);
      const keys = await once(listings, log, () => listInParts(location, log));
      yield* keys.filter((key) => key.startsWith(prefix) && isInRange(key, range));
    },
  });
  return await viewWithBatches({ repository: saved, clusterId }, undefined, hideDamage(saved));
}

function withScratch(repository: Repository, scratch: Map<string, Uint8Array>): Repository {
  return withMethods(repository, {
    scratchKeys: () => scratch.keys(),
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
