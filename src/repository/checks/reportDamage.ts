import { grouped } from '../../core/compare.ts';
import { isFailure, messageOf } from '../../core/errors.ts';
import { plural } from '../../core/text.ts';
import type { Clock, Reporter } from '../../system/ports.ts';
import { withMethods } from '../../system/ports.ts';
import { locateObject, logletOfKey, objectOfKey } from '../native/data/format.ts';
import { toLocation } from '../native/inheritance/record.ts';
import { listInheritances } from '../native/resolve/restoredLoglets.ts';
import type { Repository } from '../repository.ts';
import { findUnreadable } from './content.ts';
import type { CheckedCluster } from './documents.ts';
import { KnownDamage } from './knownDamage.ts';

interface Reporting {
  readonly clock: Clock;
  readonly reporter: Reporter;
}

/**
 * Stores the results of reading objects, so that `assess` stops counting the damaged ones and the next backup
 * uploads them again. `results` has the problem of each key, or `undefined` if the object is intact. Nothing is
 * written unless a report changes, and an account that may only read gets a warning.
 */
export async function reportDamage(
  { clock, reporter }: Reporting,
  { repository, clusterId }: { readonly repository: Repository; readonly clusterId: CheckedCluster },
  results: ReadonlyMap<string, string | undefined>,
): Promise<void> {
  if (results.size === 0) return;
  await tryToRecord(reporter, repository, async () => {
    const damage = await KnownDamage.read(repository, clusterId);
    const added: string[] = [];
    for (const [key, problem] of results) {
      if (problem !== undefined && !damage.has(key)) added.push(key);
      if (problem === undefined) damage.forget(key);
      else await damage.add(key, problem);
    }
    await damage.save(clusterId, clock.now());
    await recordIfDamaged(clock, repository, added);
  });
}

/** The data objects that one command has found damaged, whatever it has read them for. */
export interface DamageWatch {
  readonly repository: Repository;
  /** Records and reports the objects that are still damaged, unless they are known already. */
  save(reporting: Reporting): Promise<void>;
}

export function watchDamage(repository: Repository): DamageWatch {
  const seen = new Set<string>();
  return {
    repository: withMethods(repository, { onDamage: async (key) => void seen.add(key) }),
    async save({ clock, reporter }) {
      const keys = [...seen];
      seen.clear();
      await tryToRecord(reporter, repository, async () => {
        const [first, ...others] = await recordIfDamaged(clock, repository, keys);
        if (first === undefined) return;
        reporter.warn(
          `${first} is damaged${others.length === 0 ? '' : ` (and ${plural(others.length, 'other object')})`}. ` +
            (toFingerprint(first) === undefined
              ? '`vlog-dr backup` uploads the entries again if the LogServers still have them.'
              : '`vlog-dr backup` uploads the data again if the cluster still has it.'),
        );
      });
    },
  };
}

/**
 * Reads these objects again, and records the damaged ones in every cluster whose backups include them. Returns the
 * keys that were not known before.
 */
export async function recordIfDamaged(
  clock: Clock,
  repository: Repository,
  keys: readonly string[],
): Promise<string[]> {
  const added: string[] = [];
  for (const [clusterId, own] of grouped(
    [...(await listAliases(repository, keys)), ...keys.filter((key) => toFingerprint(key) !== undefined)],
    (key) => toLocation(key)?.clusterId ?? toFingerprint(key),
  )) {
    if (clusterId === undefined) continue;
    const damage = await KnownDamage.read(repository, clusterId);
    for (const key of own) {
      const problem = damage.has(key) ? undefined : await findUnreadable(repository, key);
      if (problem === undefined) continue;
      await damage.add(key, problem);
      if (keys.includes(key)) added.push(key);
    }
    await damage.save(clusterId, clock.now());
  }
  return added;
}

/** Returns the Restate cluster to which a chunk of a base or of the record archive belongs. */
function toFingerprint(key: string): bigint | undefined {
  const [, fingerprint] = /^restate-(?:bases|records)\/(\d+)\//.exec(key) ?? [];
  return fingerprint === undefined ? undefined : BigInt(fingerprint);
}

/** Lists the keys under which these data objects appear in the clusters that have written or inherited them. */
async function listAliases(repository: Repository, keys: readonly string[]): Promise<string[]> {
  const objects = keys.filter((key) => objectOfKey(key) !== undefined);
  if (objects.length === 0) return [];
  const inheritances = await listInheritances(
    repository,
    new Set(objects.flatMap((key) => logletOfKey(key)?.logId ?? [])),
  );
  const aliases = new Set(objects);
  for (const key of objects) {
    const object = objectOfKey(key);
    for (const inheritance of inheritances) {
      const holder = object && inheritance.findHolder(object);
      if (object && holder)
        aliases.add(locateObject(holder, object)).add(locateObject(inheritance.restored, object));
    }
  }
  return [...aliases];
}

async function tryToRecord(
  reporter: Reporter,
  { url, signed }: Repository,
  write: () => Promise<void>,
): Promise<void> {
  // Other machines may be able to read the objects that this one has failed to decrypt.
  if (signed?.lacksIdentity()) return;
  try {
    await write();
  } catch (error) {
    if (!isFailure(error)) throw error;
    reporter.warn(`The list of damaged objects in ${url} was not updated: ${messageOf(error)}`);
  }
}
