import type { ClusterId } from '../../../core/ids.ts';
import type { IncompleteMoment } from '../../../core/incompleteMoment.ts';
import { withMethods } from '../../../system/ports.ts';
import type { Repository } from '../../repository.ts';
import { LogArchive } from '../data/logArchive.ts';
import { periodsPrefix } from './format.ts';
import { newestFirst } from './moments.ts';
import { type ArchiveLocation, listPeriods, readBatch } from './periods.ts';

/**
 * Incomplete moments have periods of their own, which hold no entries. They are stored under a separate prefix, so
 * only a reader that asks for them can find them, and releases up to 0.6.0 never do.
 */
export function incompletePrefix(cluster: ClusterId): string {
  return `clusters/${cluster}/incomplete/`;
}

/** Translates a key of `viewIncomplete` into the key in the repository. */
export function toIncompleteKey(cluster: ClusterId, key: string): string {
  const relative = key.replace(periodsPrefix(cluster), 'moments/').replace(`clusters/${cluster}/`, '');
  return incompletePrefix(cluster) + relative;
}

/** Returns an archive whose periods are those of the incomplete moments. Their entries are not in this view. */
export function viewIncomplete({ repository, clusterId }: ArchiveLocation): LogArchive {
  const stored = (key: string): string => toIncompleteKey(clusterId, key);
  const { locks } = repository;
  const view: Repository = {
    url: repository.url,
    locks: locks && withMethods(locks, { isLocked: (key) => locks.isLocked(stored(key)) }),
    putIfAbsent: (key, bytes, digest) => repository.putIfAbsent(stored(key), bytes, digest),
    put: (key, bytes) => repository.put(stored(key), bytes),
    get: (key) => repository.get(stored(key)),
    delete: (key) => repository.delete(stored(key)),
    storedAt: async (key) => await repository.storedAt?.(stored(key)),
    async *list(prefix, { after, before } = {}) {
      const range = { after: after && stored(after), before: before && stored(before) };
      const storedPrefix = stored(prefix);
      for await (const key of repository.list(storedPrefix, range))
        yield prefix + key.slice(storedPrefix.length);
    },
    probe: () => repository.probe(),
    close: () => repository.close(),
  };
  return new LogArchive({ repository: view, clusterId });
}

/** Reads at most one object, and does not check the moment's entries. `entries` is the sum of the logs' ends. */
export async function summarizeNewestIncomplete(
  location: ArchiveLocation,
  after: number,
): Promise<(IncompleteMoment & { readonly entries: bigint }) | undefined> {
  const view = viewIncomplete(location);
  const [period] = newestFirst(await listPeriods(view));
  const key = period?.sources.at(-1);
  if (period === undefined || key === undefined || period.lastAt <= after) return undefined;
  const read = await readBatch(view.repository, key);
  const incomplete = read.ok ? read.value.moments.at(-1)?.incomplete : undefined;
  return incomplete && { at: period.lastAt, incomplete, entries: period.rank[2] };
}
