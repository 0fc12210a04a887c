import { Semaphore } from '../system/concurrency.ts';
import { type Clock, withMethods } from '../system/ports.ts';
import type { Repository, RepositoryGuarantees } from './repository.ts';

/**
 * Wraps a repository so that at most `most` reads and writes of objects run at once. A request that waits
 * here has not started its timeout, whereas one that waits for a connection of the storage client has.
 */
export function limitRequests(repository: Repository, most: number): Repository {
  const turns = new Semaphore(most);
  return withMethods(repository, {
    get: (key) => turns.take(() => repository.get(key)),
    putIfAbsent: (...args) => turns.take(() => repository.putIfAbsent(...args)),
    async *list(prefix, range) {
      // Hold a concurrency slot only for the first key, and release it before yielding: the caller may need a
      // slot to process a key.
      const keys = repository.list(prefix, range)[Symbol.asyncIterator]();
      try {
        for (let key = await turns.take(() => keys.next()); key.done !== true; key = await keys.next())
          yield key.value;
      } finally {
        await keys.return?.();
      }
    },
  });
}

/**
 * Wraps a repository so that a successful probe is reused for `forMs`. A probe writes objects, which stay
 * forever if objects are locked. A failed probe is not reused, so a repository that recovers is noticed at
 * once.
 */
export function limitProbes(repository: Repository, clock: Pick<Clock, 'now'>, forMs: number): Repository {
  let last: { readonly guarantees: RepositoryGuarantees; readonly at: number } | undefined;
  return withMethods(repository, {
    probe: async () => {
      if (last === undefined || clock.now() - last.at >= forMs)
        last = { guarantees: await repository.probe(), at: clock.now() };
      return last.guarantees;
    },
  });
}

/** Wraps a repository so that its probe sends no request and guarantees nothing. */
export function withoutProbes(repository: Repository): Repository {
  const guarantees = { createIfAbsent: false, readAfterWrite: false, listAfterWrite: false };
  return withMethods(repository, {
    probe: async () => ({ ...guarantees, problems: ['It was not tested.'] }),
  });
}
