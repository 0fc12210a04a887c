import { withMethods } from '../../system/ports.ts';
import type { Repository } from '../repository.ts';

/**
 * Returns a read-only view of the objects that no trusted key has signed, or `undefined` if the repository is not
 * signed. Anyone may have written them, so they can cast doubt on a backup, but never prove anything.
 */
export function viewUntrusted(repository: Repository): Repository | undefined {
  const { signed } = repository;
  return signed && withMethods(repository, { list: signed.listUntrusted, get: signed.getUntrusted });
}
