import { ignorePortError } from '../../core/errors.ts';
import { listed, type Repository } from '../repository.ts';

/** A store that walks a directory tree lists `a/b` before `a-b`, although `-` sorts before `/`. */
const NAMES = ['a/b', 'b', 'a-b'];

/** Readers rely on ascending listings, for example to find the newest backup. */
export async function probeListingOrder(repository: Repository, prefix: string): Promise<string[]> {
  const keys = NAMES.map((name) => prefix + name);
  try {
    await Promise.all(keys.map((key) => repository.putIfAbsent(key, Buffer.from('is it in order?'))));
    const found = await listed(repository, prefix, (key) => key);
    return found.toSorted().every((key, index) => key === found[index])
      ? []
      : ['It does not list objects in ascending order, so an older backup could be taken for the newest.'];
  } finally {
    await Promise.all(keys.map((key) => ignorePortError(() => repository.delete(key))));
  }
}
