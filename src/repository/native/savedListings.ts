import { toArray } from '../../system/concurrency.ts';
import { withMethods } from '../../system/ports.ts';
import type { Repository } from '../repository.ts';

/** The folders of restore points, of periods, and of batches. Their listings are always read to the end. */
const FOLDER_OF_CUTS =
  /^(?:restore-points\/|(?:restore-points|moments)\/[^/]+\/|clusters\/[^/]+\/(?:incomplete\/)?(?:moments|batches(?:\/[^/]+)?)\/)$/;
const RECORD_OF_RESTORE = /(?:\.restore|\/origin\.json)$/;

/**
 * Returns a view that lists each folder of cuts, and reads each record of a restore, only once. It misses later
 * changes, so it serves a single decision. A failed request is not saved.
 */
export function withSavedListings(repository: Repository): Repository {
  const listings = new Map<string, Promise<readonly string[]>>();
  const records = new Map<string, Promise<Uint8Array | undefined>>();
  return withMethods(repository, {
    async *list(prefix, range) {
      if (!FOLDER_OF_CUTS.test(prefix)) return yield* repository.list(prefix, range);
      const request = JSON.stringify([prefix, range?.after, range?.before]);
      yield* await once(listings, request, () => toArray(repository.list(prefix, range)));
    },
    get: (key) =>
      RECORD_OF_RESTORE.test(key) ? once(records, key, () => repository.get(key)) : repository.get(key),
  });
}

/** Concurrent callers share one request. */
export function once<Name, T>(
  saved: Map<Name, Promise<T>>,
  name: Name,
  request: () => Promise<T>,
): Promise<T> {
  const result =
    saved.get(name) ??
    request().catch((error: unknown) => {
      saved.delete(name);
      throw error;
    });
  saved.set(name, result);
  return result;
}
