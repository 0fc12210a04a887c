import { ignorePortError } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { DAY_MS } from '../../../core/quantities.ts';
import { toArray } from '../../../system/concurrency.ts';
import { type Clock, withMethods } from '../../../system/ports.ts';
import { endOfPrefix } from '../../keyRange.ts';
import { type Repository, readObject } from '../../repository.ts';
import type { ArchiveLocation } from '../location.ts';
import {
  type Catalogue,
  cataloguePrefix,
  decodeCatalogue,
  encodeCatalogue,
  nextCatalogueKey,
  parseCatalogueNumber,
} from './format.ts';

export interface StoredCatalogue {
  readonly key: string;
  /** Absent if it is unreadable or was copied here. An older one is no substitute, because it may be known to be wrong. */
  readonly catalogue: Catalogue | undefined;
}

/** `known` is returned if it is still the newest one. */
export async function readCatalogue(
  { repository, clusterId }: ArchiveLocation,
  known?: StoredCatalogue,
): Promise<StoredCatalogue | undefined> {
  const prefix = cataloguePrefix(clusterId);
  for await (const key of repository.list(prefix, { before: endOfPrefix(prefix) })) {
    if (parseCatalogueNumber(key) === undefined) continue;
    if (key === known?.key) return known;
    const found = await ignorePortError(
      () => readObject(repository, key, (bytes) => decodeCatalogue(key, bytes)),
      'denied',
    );
    return {
      key,
      catalogue: found?.ok && found.value.repository === repository.url ? found.value : undefined,
    };
  }
  return undefined;
}

/**
 * Stores a catalogue unless one of a later listing has appeared since `previous` was read. Older ones are deleted if
 * the account may delete them, except for the last one, which a reader may just have listed.
 */
export async function writeCatalogue(
  location: ArchiveLocation,
  catalogue: Catalogue,
  previous: StoredCatalogue | undefined,
): Promise<void> {
  const { repository, clusterId } = location;
  const newest = await readCatalogue(location, previous);
  if (newest?.key !== previous?.key && (newest?.catalogue?.listedAt ?? 0) > catalogue.listedAt) return;
  const key = nextCatalogueKey(clusterId, catalogue.listedAt, newest?.key);
  await repository.putIfAbsent(key, encodeCatalogue(key, catalogue));
  if (newest === undefined) return;
  await ignorePortError(async () => {
    const older = await toArray(repository.list(cataloguePrefix(clusterId), { after: newest.key }));
    for (const one of older.reverse()) await repository.delete(one);
  });
}

const CACHE_MS = 10_000;

/**
 * Returns a view whose listings of the archive use the catalogue, unless that is older than `maxAgeMs`. Such a
 * listing may miss a recent change among the older objects, so a restore still lists the objects that it needs.
 */
export function withCatalogue(
  repository: Repository,
  clock: Pick<Clock, 'now'>,
  maxAgeMs: number = DAY_MS,
): Repository {
  const cached = new Map<
    ClusterId,
    { readonly readAt: number; readonly stored: Promise<StoredCatalogue | undefined> }
  >();
  const read = (clusterId: ClusterId): Promise<StoredCatalogue | undefined> => {
    const last = cached.get(clusterId);
    if (last !== undefined && Math.abs(clock.now() - last.readAt) <= CACHE_MS) return last.stored;
    const stored = ignorePortError(
      async () => await readCatalogue({ repository, clusterId }, await last?.stored.catch(() => undefined)),
    );
    cached.set(clusterId, { readAt: clock.now(), stored });
    return stored;
  };
  return withMethods(repository, {
    catalogue: async (clusterId) => {
      const { catalogue } = (await read(clusterId)) ?? {};
      return catalogue && Math.abs(clock.now() - catalogue.listedAt) <= maxAgeMs ? catalogue : undefined;
    },
  });
}

/** Returns the time at which the objects were listed that this view leaves out, if it leaves out any. */
export async function findListedAt({ repository, clusterId }: ArchiveLocation): Promise<number | undefined> {
  const catalogue = await repository.catalogue?.(clusterId);
  return catalogue && !isEmpty(catalogue) ? catalogue.listedAt : undefined;
}

export function isEmpty({ loglets, periods }: Catalogue): boolean {
  return loglets.length === 0 && periods.length === 0;
}
