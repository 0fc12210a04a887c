import type { ClusterId } from '../../../core/ids.ts';
import { withMethods } from '../../../system/ports.ts';
import type { Repository } from '../../repository.ts';
import { LogArchive } from '../data/logArchive.ts';
import { periodsPrefix } from './format.ts';
import { type FoundMoment, findArchivedMoment } from './moments.ts';
import { type ArchiveLocation, listPeriods } from './periods.ts';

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

/** Finds the newest readable incomplete moment after `after` and up to `at`, and the damage that may hide a later one. */
export async function findIncompleteMoment(
  location: ArchiveLocation,
  after: number,
  at = Infinity,
): Promise<FoundMoment> {
  const view = viewIncomplete(location);
  const periods = await listPeriods(view);
  if (!periods.some(({ firstAt, lastAt }) => lastAt > after && firstAt <= at))
    return { moment: undefined, damage: [] };
  const { moment, damage } = await findArchivedMoment(view, { at });
  return {
    moment: moment !== undefined && moment.at > after ? moment : undefined,
    damage: damage.map((one) => ({ ...one, key: toIncompleteKey(location.clusterId, one.key) })),
  };
}
