import type { Inheritance } from '../../../core/native/inheritance.ts';
import { mayBeRestored } from '../../../core/native/restorePoint.ts';
import { withMethods } from '../../../system/ports.ts';
import type { Inheritances, Locks, Repository } from '../../repository.ts';
import { objectKey, objectOfKey } from '../data/format.ts';
import { listWithInherited } from './listing.ts';
import { listRecordKeys, readInheritance, toLocation, toPrefix } from './record.ts';

/**
 * Returns a view in which inherited objects also appear among the objects of the restored loglet, for as long as they
 * exist. Writes and deletions affect only that loglet's own objects.
 *
 * An own object hides the inherited one with its name, so a
 * backup can replace a damaged one as usual.
 */
export function withInheritance(stored: Repository): Repository {
  const known = new Map<string, Inheritance>();
  const inheritances: Inheritances = {
    stored,
    // The absence of a record is not cached, because a restore may write it at any time.
    async find(restored) {
      if (!mayBeRestored(restored.logletId)) return undefined;
      const found = known.get(toPrefix(restored)) ?? (await readInheritance(stored, restored));
      if (found !== undefined) known.set(toPrefix(restored), found);
      return found;
    },
  };
  const readThrough = async <T>(
    key: string,
    read: (key: string) => Promise<T | undefined>,
  ): Promise<T | undefined> => {
    const own = await read(key);
    if (own !== undefined) return own;
    const restored = toLocation(key);
    const inherited = restored && toInheritedKey(await inheritances.find(restored), key);
    return inherited === undefined ? undefined : await readThrough(inherited, read);
  };
  return withMethods(stored, {
    inheritances,
    get: (key) => readThrough(key, (one) => stored.get(one)),
    list: (prefix, range) =>
      /^clusters\/[^/]+\/data\//.test(prefix)
        ? listWithInherited(inheritances, prefix, range)
        : stored.list(prefix, range),
    ...(stored.storedAt && {
      storedAt: (key) => readThrough(key, async (one) => await stored.storedAt?.(one)),
    }),
    get locks() {
      return stored.locks && lockInherited(stored.locks, inheritances);
    },
  });
}

function toInheritedKey(inheritance: Inheritance | undefined, key: string): string | undefined {
  const object = objectOfKey(key);
  const holder = object && inheritance?.findHolder(object);
  return object && holder && objectKey(holder.clusterId, holder.logId, holder.logletId, object);
}

/** Extending the lock of an inherited object also extends those of the records that lead to it. */
function lockInherited(locks: Locks, inheritances: Inheritances): Locks {
  return withMethods(locks, {
    async extend(keys) {
      const found = new Map<string, Inheritance | undefined>();
      // The loop also visits the keys that it adds.
      const all = new Set(keys);
      for (const key of all) {
        const restored = toLocation(key);
        if (restored === undefined) continue;
        if (!found.has(toPrefix(restored))) found.set(toPrefix(restored), await inheritances.find(restored));
        const inherited = toInheritedKey(found.get(toPrefix(restored)), key);
        if (inherited !== undefined) for (const one of [inherited, ...listRecordKeys(restored)]) all.add(one);
      }
      await locks.extend([...all]);
    },
  });
}
