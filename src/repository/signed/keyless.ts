import { DrError } from '../../core/errors.ts';
import { withMethods } from '../../system/ports.ts';
import type { Repository } from '../Repository.ts';
import { splitName } from './names.ts';

/**
 * A repository for whoever has no key. To him, what was written since it is signed does not exist: it would look like one that ends
 * where signing began, and prove that nothing came later. So a cluster with signed objects is not read at all.
 */
export function keyless(repository: Repository): Repository {
  if (repository.signed !== undefined) return repository;
  return withMethods(repository, { list: (prefix) => unsignedNames(repository, prefix) });
}

async function* unsignedNames(repository: Repository, prefix: string): AsyncIterable<string> {
  const isOfOne = clusterIn(prefix) !== undefined;
  const unsigned = new Set<string | undefined>();
  let hasSigned = false;
  for await (const name of repository.list(prefix)) {
    const cluster = clusterIn(name);
    if (splitName(name) === undefined) {
      unsigned.add(cluster);
      yield name;
    } else if (isOfOne || unsigned.has(cluster)) throw isSigned(repository);
    // Another cluster beside ours may have a key of its own.
    else hasSigned = true;
  }
  if (hasSigned && unsigned.size === 0) throw isSigned(repository);
}

/** `clusters/ID/…`, `restore-points/ID/…`, `restate/ID/…` */
function clusterIn(name: string): string | undefined {
  return /^[^/]+\/([^/]+)\//.exec(name)?.[1];
}

export function isSigned({ url }: Repository): DrError {
  return new DrError('E_CONFIG', {
    message: `${url} is signed, and the configuration names no key. Nothing was written to it.`,
    hint: 'Copy `repository.keys` from the configuration of another machine, and the file that it names.',
  });
}
