import { toArray } from '../../system/concurrency.ts';
import { withMethods } from '../../system/ports.ts';
import type { Repository } from '../repository.ts';

/** The folders of restore points, of periods, and of one period's batches. Their listings are always read to the end. */
const SAVED =
  /^(?:restore-points\/|(?:restore-points|moments)\/[^/]+\/|clusters\/[^/]+\/(?:incomplete\/)?(?:moments|batches\/[^/]+)\/)$/;

/** Returns a view that lists each folder of cuts only once. It misses later changes, so it serves a single choice. */
export function withSavedListings(repository: Repository): Repository {
  const saved = new Map<string, readonly string[]>();
  return withMethods(repository, {
    async *list(prefix, range) {
      if (!SAVED.test(prefix)) return yield* repository.list(prefix, range);
      const request = JSON.stringify([prefix, range?.after, range?.before]);
      const keys = saved.get(request) ?? (await toArray(repository.list(prefix, range)));
      saved.set(request, keys);
      yield* keys;
    },
  });
}
