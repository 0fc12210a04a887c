import type { ClusterId } from '../../../core/ids.ts';
import { withMethods } from '../../../system/ports.ts';
import type { Repository } from '../../repository.ts';
import { isPossibleSize } from './compression.ts';
import { allDataPrefix, objectOfKey } from './format.ts';

/** Returns a view whose listings report the data objects with an impossible size. */
export function watchSizes(
  repository: Repository,
  clusterId: ClusterId,
  onSuspect: (key: string) => void,
): Repository {
  const list: Repository['list'] = (prefix, options) => {
    const onSize = (key: string, sizes: readonly number[]): void => {
      const object = objectOfKey(key);
      if (object && !sizes.some((size) => isPossibleSize(object.sizeBytes, size))) onSuspect(key);
      options?.onSize?.(key, sizes);
    };
    return repository.list(
      prefix,
      prefix.startsWith(allDataPrefix(clusterId)) ? { ...options, onSize } : options,
    );
  };
  return withMethods(repository, { list });
}

/** Returns a view for a report, in which a data object is missing if its size is impossible and it cannot be read. */
export function withoutTruncated(
  repository: Repository,
  clusterId: ClusterId,
  isUnreadable: (key: string) => Promise<boolean>,
): Repository {
  const names = new Set<string>();
  const verdicts = new Map<string, Promise<boolean>>();
  const watched = watchSizes(repository, clusterId, (key) => names.add(nameOf(key)));
  return withMethods(repository, {
    async *list(prefix, options) {
      for await (const key of watched.list(prefix, options)) {
        // A listing reports the size of an inherited object under the key of its holder, which has the same name.
        const isSuspect = names.has(nameOf(key));
        if (isSuspect && !verdicts.has(key)) verdicts.set(key, isUnreadable(key));
        if (!(verdicts.has(key) && (await verdicts.get(key)))) yield key;
      }
    },
  });
}

function nameOf(key: string): string {
  return key.slice(key.lastIndexOf('/') + 1);
}
