import { DrError, ignoreDrError, PortError } from '../../../src/core/errors.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import {
  applyBranchesPrune,
  planBranchesPrune,
} from '../../../src/repository/restate/records/pruneBranches.ts';
import { SetBackups } from '../../../src/repository/restate/registerSets.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { keysWith } from '../../support/restateRecords.ts';
import { assertBest } from './checks.ts';
import { checkRestore } from './oracle.ts';
import { KEEP_MS, type World } from './world.ts';

/** A machine whose keys are from before a rotation. It cannot verify, or cannot decrypt, the later objects. */

export type StaleKey = 'signing key' | 'identity';

/** Rotates a key now. Returns the view of the repository that the old key will give. */
export async function rotateKey({ repository }: World, kind: StaleKey): Promise<Repository> {
  const earlier = new Set(await keysWith(repository, '/'));
  if (kind === 'identity')
    return withMethods<Repository>(repository, {
      get: async (key) => {
        const bytes = await repository.get(key);
        if (bytes === undefined || earlier.has(key)) return bytes;
        throw new PortError('corrupt', { subject: `read ${key}`, message: 'it cannot be decrypted' });
      },
    });
  const listWhere = (isEarlier: boolean): Repository['list'] =>
    async function* (prefix, range) {
      for await (const key of repository.list(prefix, range)) if (earlier.has(key) === isEarlier) yield key;
    };
  return withMethods<Repository>(repository, {
    get: async (key) => (earlier.has(key) ? await repository.get(key) : undefined),
    list: listWhere(true),
    signed: { passedOver: [], listUntrusted: listWhere(false), getUntrusted: (key) => repository.get(key) },
  });
}

/** With a stale key, `latest` is refused unless it restores as much as the current keys do. */
export async function checkStaleRestore(world: World, view: Repository): Promise<void> {
  const best = await checkRestore(world, { at: Infinity });
  // An origin that cannot be decrypted ends the restore with an error of its own.
  const stale = await ignoreDrError(() => checkRestore(world, { at: Infinity, view }), 'E_BAD_SNAPSHOT');
  if (stale === undefined) return;
  world.count(`stale key: ${stale instanceof DrError ? 'refused' : 'restored'}`);
  assertBest(world, stale, best, 'with a stale key');
}

/** `backups prune` on a machine with a stale key. */
export async function pruneWithStaleKey(world: World, view: Repository, keepMs = KEEP_MS): Promise<string> {
  const backups = new SetBackups({ repository: view, clock: world.spawn(0).clock, writtenBy: 'model' });
  const plan = await planBranchesPrune(backups, world.truth.line.fingerprint, {
    keepMs,
    now: world.time.now,
  });
  return `${(await applyBranchesPrune(plan)).flat().length} deleted. ${plan.skipped.join(' ')}`;
}
