import { Semaphore } from '../system/concurrency.ts';
import { type Clock, withMethods } from '../system/ports.ts';
import type { Repository, RepositoryGuarantees } from './Repository.ts';

/**
 * Wraps a repository so that at most `most` reads and writes of objects run at once. A request that waits here has not
 * started its timeout, whereas one that waits for a connection of the storage client has.
 */
export function limitRequests(repository: Repository, most: number): Repository {
  const turns = new Semaphore(most);
  return withMethods(repository, {
    get: (key) => turns.take(() => repository.get(key)),
    putIfAbsent: (...args) => turns.take(() => repository.putIfAbsent(...args)),
    async *list(prefix) {
      // Hold a concurrency slot only for the first key, and release it before yielding: the caller may need a slot to
      // process a key.
      const keys = repository.list(prefix)[Symbol.asyncIterator]();
      try {
        for (let key = await turns.take(() => keys.next()); key.done !== true; key = await keys.next())
          yield key.value;
      } finally {
        await keys.return?.();
      }
    },
  });
}

/** A slow request delays the other callers by at most this long. */
const LONGEST_HOLD_MS = 2_000;

/**
 * Wraps a repository so that concurrent reads and writes of objects return together, when none is left in progress.
 * Callers that entered together then leave together, and their next calls to the servers can share a batch. Otherwise
 * they leave one at a time, and each needs its own requests. A single caller never waits.
 */
export function answerTogether(repository: Repository, clock: Pick<Clock, 'sleep'>): Repository {
  const held: (() => void)[] = [];
  let running = 0;
  let timer: AbortController | undefined;
  const release = (): void => {
    timer?.abort();
    timer = undefined;
    for (const resume of held.splice(0)) resume();
  };
  const together = async <T>(request: () => Promise<T>): Promise<T> => {
    running += 1;
    try {
      return await request();
    } finally {
      running -= 1;
      const released = new Promise<void>((resume) => held.push(resume));
      if (running === 0) release();
      else if (timer === undefined) {
        timer = new AbortController();
        clock.sleep(LONGEST_HOLD_MS, timer.signal).then(release, () => undefined);
      }
      await released;
    }
  };
  return withMethods(repository, {
    get: (key) => together(() => repository.get(key)),
    putIfAbsent: (...args) => together(() => repository.putIfAbsent(...args)),
  });
}

/**
 * Wraps a repository so that a successful probe is reused for `forMs`. A probe writes objects, which stay forever if
 * objects are locked. A failed probe is not reused, so a repository that recovers is noticed at once.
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
