import { isPortError, refusal } from '../../../core/errors.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';

export interface FoundBackups {
  readonly found: readonly { readonly name: string; readonly set: RegisterSet }[];
  readonly problems: readonly string[];
}

/**
 * If the repository is unreachable, the recovery continues without its evidence, unless the operator named a
 * backup.
 */
export async function observeBackups(
  deps: { readonly backups?: SetBackups },
  extra: { readonly useRepository: boolean; readonly backups: readonly string[] },
  known: bigint | undefined,
): Promise<FoundBackups> {
  if (deps.backups === undefined || !extra.useRepository) return { found: [], problems: [] };
  try {
    return await readBackups(deps.backups, extra.backups, known);
  } catch (error) {
    if (!isPortError(error, 'unavailable', 'denied') || extra.backups.length > 0) throw error;
    return { found: [], problems: [`The backups could not be read: ${error.message}.`] };
  }
}

async function readBackups(
  backups: SetBackups,
  ids: readonly string[],
  known: bigint | undefined,
): Promise<FoundBackups> {
  const there = await backups.clusters();
  const own = known ?? (there.length === 1 ? there[0] : undefined);
  const newest = own === undefined ? { sound: [], problems: [] } : await newestBackups(backups, own);
  // A named backup is included whichever cluster it belongs to, so that a foreign one is refused explicitly
  // instead of ignored.
  const named = await Promise.all(ids.map((id) => namedBackup(backups, there, id)));
  const found = [...newest.sound, ...named].map(({ ref, document }) => ({
    name: `the backup of ${new Date(ref.takenAt).toISOString()}`,
    set: document.set,
  }));
  return { found, problems: newest.problems };
}

/**
 * Returns the newest readable backup. If it was taken from the nodes' caches, also returns the newest backup
 * of the store, because no node caches epochs and rules. A damaged backup is reported and skipped.
 */
async function newestBackups(backups: SetBackups, fingerprint: bigint) {
  const sound: Extract<Awaited<ReturnType<SetBackups['read']>>, { readonly document: unknown }>[] = [];
  const problems: string[] = [];
  for (const ref of (await backups.list(fingerprint)).reverse()) {
    if (sound.length > 0 && ref.source !== 'store') continue;
    const item = await backups.read(ref);
    if ('problem' in item) problems.push(`The backup ${ref.key} is not used. ${item.problem}`);
    else sound.push(item);
    if ('document' in item && ref.source === 'store') break;
  }
  return { sound, problems };
}

async function namedBackup(backups: SetBackups, clusters: readonly bigint[], id: string) {
  for (const fingerprint of clusters) {
    const found = await backups.find(fingerprint, id);
    if (found !== undefined) return found;
  }
  throw refusal('E_BAD_SNAPSHOT', {
    message: `Backup ${id} does not exist in ${backups.repository.url}.`,
    hint: 'Run `vlog-dr backups list` to see the available backups.',
  });
}
