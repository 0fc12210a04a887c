import { DrError, ignoreDrError } from '../../core/errors.ts';
import { withMethods } from '../../system/ports.ts';
import type { KeyRange } from '../keyRange.ts';
import type { Repository } from '../repository.ts';
import { splitName } from './names.ts';

/**
 * Wraps a repository for a machine that has no key, and refuses to list a cluster that has signed objects.
 * Such a machine cannot see signed objects, so the repository would appear to end when signing began, and
 * would falsely prove that nothing was written later.
 */
export function keyless(repository: Repository): Repository {
  if (repository.signed !== undefined) return repository;
  return withMethods(repository, { list: (prefix, range) => unsignedNames(repository, prefix, range) });
}

async function* unsignedNames(
  repository: Repository,
  prefix: string,
  range?: KeyRange,
): AsyncIterable<string> {
  const isOfOne = clusterIn(prefix) !== undefined;
  const unsigned = new Set<string | undefined>();
  let hasSigned = false;
  for await (const name of repository.list(prefix, range)) {
    const cluster = clusterIn(name);
    if (splitName(name) === undefined) {
      unsigned.add(cluster);
      yield name;
    } else if (isOfOne || unsigned.has(cluster)) throw isSigned(repository);
    // Another cluster in the same repository may have its own key.
    else hasSigned = true;
  }
  if (hasSigned && unsigned.size === 0) throw isSigned(repository);
}

/** Returns the ID in a name such as `clusters/ID/…`, `restore-points/ID/…` or `restate/ID/…`. */
function clusterIn(name: string): string | undefined {
  return /^[^/]+\/([^/]+)\//.exec(name)?.[1];
}

/**
 * For a listing that looks for other clusters' objects. If all that it finds is signed with their own keys,
 * it is empty.
 */
export async function unlessSigned<T>(listing: Promise<T[]>): Promise<T[]> {
  return (await ignoreDrError(() => listing, 'E_CONFIG')) ?? [];
}

export function isSigned({ url }: Repository): DrError {
  return new DrError('E_CONFIG', {
    message: `${url} is signed, but the configuration has no keys. Nothing was written to it.`,
    hint: 'Copy `repository.keys` and the key file from another machine.',
  });
}
