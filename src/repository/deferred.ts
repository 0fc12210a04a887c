import type { Repository } from './repository.ts';

/**
 * Opens a bucket at its first request. Loading a store's SDK takes longer than a short command that may never need it.
 * The result has only the methods that a log's client uses.
 */
export function openAtFirstUse(url: string, open: () => Promise<Repository>): Repository {
  let opened: Promise<Repository> | undefined;
  const store = (): Promise<Repository> => {
    opened ??= open();
    return opened;
  };
  return {
    url,
    putIfAbsent: async (key, bytes, digest) => await (await store()).putIfAbsent(key, bytes, digest),
    put: async (key, bytes) => await (await store()).put(key, bytes),
    get: async (key) => await (await store()).get(key),
    async *list(prefix, options) {
      yield* (await store()).list(prefix, options);
    },
    delete: async (key) => await (await store()).delete(key),
    probe: async () => await (await store()).probe(),
    timesWritten: async (key) => await (await store()).timesWritten?.(key),
    storedAt: async (key) => await (await store()).storedAt?.(key),
    // The request that opened the store has reported any failure.
    close: async () => await (await opened?.catch(() => undefined))?.close(),
  };
}
