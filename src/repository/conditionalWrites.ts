import { randomUUID } from 'node:crypto';
import { attempt, ignorePortError, isPortError, UnsuitableStore } from '../core/errors.ts';
import { withMethods } from '../system/ports.ts';
import type { Repository } from './repository.ts';

/**
 * Refuses every change to a store that ignores or rejects conditional writes. Such a store would let a writer
 * replace another writer's backup, and report success to both. The store is tested before the first change, and
 * can still be read if it fails. Unlike `probe`, the test needs only three requests, because it runs no races.
 */
export async function requireConditionalWrites(
  store: Repository,
  { testsNow }: { readonly testsNow: boolean },
): Promise<Repository> {
  let tested: Promise<void> | undefined;
  let testedForDeletion: Promise<void> | undefined;
  const test = (): Promise<void> => {
    tested ??= testConditionalWrites(store).catch((error: unknown) => {
      tested = undefined;
      throw error;
    });
    return tested;
  };

  if (testsNow) await test().catch(throwIfUnsuitable);

  return withMethods(store, {
    async putIfAbsent(key, bytes, digest) {
      await test();
      return await store.putIfAbsent(key, bytes, digest);
    },
    async put(key, bytes) {
      await test();
      await store.put(key, bytes);
    },
    async delete(key) {
      // A full store accepts no test object, and must be pruned nevertheless.
      testedForDeletion ??= test().catch(throwIfUnsuitable);
      await testedForDeletion;
      await store.delete(key);
    },
    async probe() {
      const found = await attempt(() => store.probe(), 'denied');
      if (!isPortError(found) && found.createIfAbsent) tested = Promise.resolve();
      else await test().catch(throwIfUnsuitable);
      if (isPortError(found)) throw found;
      return found;
    },
  });
}

function throwIfUnsuitable(error: unknown): void {
  if (error instanceof UnsuitableStore || !isPortError(error)) throw error;
}

async function testConditionalWrites(store: Repository): Promise<void> {
  const key = `probe/${randomUUID()}`;
  const first = await attempt(() => store.putIfAbsent(key, Buffer.from('the first writer')), 'denied');
  // If a plain write is denied too, the condition was not the reason.
  if (isPortError(first)) await store.put(key, Buffer.from('a plain write'));
  try {
    if (isPortError(first)) throw new UnsuitableStore(store.url, 'rejects', first);
    if ((await store.putIfAbsent(key, Buffer.from('a second writer'))) === 'created')
      throw new UnsuitableStore(store.url, 'ignores');
  } finally {
    await ignorePortError(() => store.delete(key));
  }
}
