import { endOfPrefix, FIRST_PAGE_SIZE } from './keyRange.ts';
import type { Repository } from './repository.ts';
import { unlessSigned } from './signed/keyless.ts';

/**
 * Lists the folders directly below a prefix, without listing all their objects. `toFolder` returns the name of a
 * key's folder, or `undefined` if the key does not count.
 */
export async function listFolders<T extends string>(
  repository: Repository,
  prefix: string,
  toFolder: (key: string) => T | undefined,
  after?: string,
): Promise<T[]> {
  const folders = new Set<T>();
  let keys = 0;
  for await (const key of repository.list(prefix, { after, before: endOfPrefix(prefix) })) {
    keys += 1;
    const folder = toFolder(key);
    if (folder === undefined) continue;
    folders.add(folder);
    if (keys < FIRST_PAGE_SIZE) continue;
    const later = await unlessSigned(
      listFolders(repository, prefix, toFolder, endOfPrefix(`${prefix}${folder}/`)),
    );
    return [...folders, ...later];
  }
  return [...folders];
}
